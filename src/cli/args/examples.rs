//! The texts below the options in the help of each command: examples, and facts that the options don't tell.
//!
//! Each line below `Examples:` is a line for a shell, and `tests/manual/help_examples.rs` runs it. A paragraph has no line
//! breaks of its own, since clap wraps it to the width of the terminal.

use super::sections::{Sources, all_options, below_flags};

pub(super) const EXAMPLES: &str = "\
Examples:
  topicfs topics kafka://localhost:9092                    # list the topics
  topicfs tail -f --pretty kafka://localhost:9092 orders   # the last records, then new ones
  topicfs mount kafka://localhost:9092 /mnt/k              # then use ls, cat, grep, tail -f, jq
  topicfs mount /var/lib/kafka/data /mnt/k                 # the same from a disk, without a broker
  topicfs umount /mnt/k
  topicfs demo                                             # try it on sample data

Exit status of all commands:
  0  success
  1  the command ran and found something: corrupt data, a difference, a path that does not exist
  2  the command could not run, or did not do what it was told

`topicfs COMMAND --help` explains a command, and -h gives a summary. `topicfs help options` lists the options for -o.";

const MOUNT_EXAMPLES: &str = "\
Examples:
  topicfs mount kafka://localhost:9092 /mnt/k
  topicfs mount /var/lib/kafka/data /mnt/k   # read-only, in the background
  topicfs mount -o up_to=high-watermark data-a,data-b /mnt/k
  topicfs mount --config topicfs.yaml /etc/kafka/server.properties /mnt/k
  topicfs mount -f orders-0/00000000000000000000.log /mnt/k

The command returns as soon as the files are available. The mount stays until `topicfs umount` or a signal ends it. To list the mounts, run `findmnt -t fuse.topicfs`.";

const YAML_EXAMPLE: &str = "\
A YAML file can also set options for single topics, and define formats with kcat's format strings. This file adds \
`log.line`, `by-offset/12.line` and so on:

  up_to: high-watermark
  topics:
    'audit-*':
      timezone: Europe/Berlin
  formats:
    line: '%o %{T:iso} %k=%s\\n'";

pub(super) fn mount_help() -> String {
    below_flags(Sources::All, &[], &format!("{MOUNT_EXAMPLES}\n\n{}\n\n{YAML_EXAMPLE}", all_options()))
}

const FSTAB_EXAMPLE: &str = "\
In /etc/fstab:
  /var/lib/kafka/data  /mnt/k  fuse.topicfs  ro,nofail,allow_other,config=/etc/topicfs.yaml  0 0";

pub(super) fn mount_helper_help() -> String {
    below_flags(Sources::All, &[], &format!("{FSTAB_EXAMPLE}\n\n{}", all_options()))
}

pub(super) const UMOUNT_EXAMPLES: &str = "\
Examples:
  topicfs umount /mnt/k
  topicfs umount --lazy /mnt/k   # even if programs still have files open";

pub(super) const DEMO_EXAMPLES: &str = "\
Examples:
  topicfs demo          # mount the sample data until ^C
  topicfs demo --tour

The sample data is unpacked into a new directory in TMPDIR, and is removed when the command exits.";

pub(super) const TOPICS_EXAMPLES: &str = "\
Examples:
  topicfs topics kafka://localhost:9092     # health: NOTE has offline, under-replicated partitions
  topicfs topics data orders                # its partitions, start and end offsets, and statistics
  topicfs topics --sort size data 'app-*'   # disk usage, as with du, for a pattern
  topicfs topics --json data | jq -r 'select(.records > 1000) | .topic'   # only names

RECORDS counts offsets; `<=` says that some of them are transaction markers, or records that compaction has removed. `-` means \
unknown. To create a topic, run `topicfs append --create --partitions 3 SOURCE TOPIC < /dev/null`. To delete, purge or alter a topic, use kafka-topics, kafka-delete-records or kafka-configs. To rename a topic, copy it. To list ACLs, use kafka-acls.

The exit status is 1 if no topic matches, or if a partition can't be read.";

pub(super) const LS_EXAMPLES: &str = "\
Examples:
  topicfs ls kafka://localhost:9092
  topicfs ls -lh data orders/0 'orders/*/tail'
  topicfs ls data sensors/schemas   # the schemas of a topic; `cat` prints them";

pub(super) const CAT_EXAMPLES: &str = "\
Examples:
  topicfs cat kafka://localhost:9092 orders | grep 4711
  topicfs cat kafka://localhost:9092 orders --from last-1h --where '.value.total? > 100'
  topicfs cat kafka://localhost:9092 orders/by-time/last-10m.txt   # from all partitions
  topicfs cat kafka://localhost:9092 orders/follow.jsonl           # new records, until ^C
  topicfs cat --pretty --key order-4711 data orders   # with keys, headers and timestamps
  topicfs cat --format csv data orders > out.csv   # export
  topicfs cat --json data orders | jq -r .key      # select fields or columns, such as keys only
  topicfs cat data orders/0/by-offset/42.json      # show one record by its offset
  topicfs cat --where '.value == null' --json data customers   # tombstones, or deleted keys
  topicfs cat data orders/info                     # a topic's configuration and offsets
  topicfs cat kafka://localhost:9092 brokers.tsv   # info on the cluster and its brokers
  topicfs cat --bookmark orders.mark data orders   # only what is new since the last run
  topicfs cat data customers/table.jsonl           # the latest record of each key
  topicfs cat data orders/0/tail-10.jsonl          # the last ten
  topicfs cat -o timezone=local data orders/by-time/2026-11-27T10:00..12:00.txt
  topicfs cat --format jsonl data payments/0@uncommitted   # with aborted transactions
  topicfs cat --format arrow --decoded data shipments > shipments.arrows   # for SQL in DuckDB";

pub(super) const HEAD_EXAMPLES: &str = "\
Examples:
  topicfs head --pretty kafka://localhost:9092 orders
  topicfs head -n 1 --from 42 --json data orders/1";

pub(super) const TAIL_EXAMPLES: &str = "\
Examples:
  topicfs tail -5 --pretty kafka://localhost:9092 orders   # with keys, headers and timestamps
  topicfs tail -f -n 0 kafka://localhost:9092 orders   # only new records, from all partitions
  topicfs tail -5 --format jsonl --key order-4711 data orders   # the last records of a key
  topicfs tail -qf data orders/log.jsonl payments/log.jsonl | jq --unbuffered .value

To print the newest record first, pipe the output through tac, which reverses it.";

pub(super) const GREP_EXAMPLES: &str = "\
Examples:
  topicfs grep order-4711 kafka://localhost:9092
  topicfs grep -i --from last-1h timeout kafka://localhost:9092 'app-*'
  topicfs grep --newest-first -m 1 --in headers source=carrier data orders   # find a header
  topicfs grep --key order-4711 '' data orders   # all records of a key
  topicfs grep --in key '^order-47' data orders   # search only in keys, as for a prefix
  topicfs grep -F -f ids.txt --format jsonl data orders | jq .value

Times are in UTC, unless you pass --pretty or -o timezone=local.

The exit status is 0 if a record matches, 1 if none does, and 2 if the search is incomplete.";

// With `>>`, a process that gets the id of an earlier one doesn't overwrite that one's records.
pub(super) const SPLITS_EXAMPLES: &str = "\
Examples:
  topicfs splits --from last-1d s3://backups/kafka orders > splits
  xargs -a splits -d '\\n' -P 8 -n 1 sh -c 'topicfs cat --split \"$0\" s3://backups/kafka >> part-$$'

Each line describes one split as JSON, and contains no secret. Together the splits have each record exactly once. \
Give each parallel reader its own output file: in a shared pipe, their output would be mixed in the middle of records.

A compressed tar file can't be split.

The exit status is 1 if records are known to be missing, unless you set -o on_damage=skip.";

pub(super) const GROUPS_EXAMPLES: &str = "\
Examples:
  topicfs groups kafka://localhost:9092 --summary   # each group's lag, in offsets and in time
  topicfs groups data warehouse                     # its offsets and members, as in Kafka's tools
  topicfs groups data --topic orders                # the consumers of a topic
  topicfs cat data groups/warehouse/next.jsonl      # the records that the group gets next
  topicfs groups kafka://localhost:9092 warehouse --skip orders/1   # print the plan
  topicfs groups kafka://localhost:9092 warehouse --to last-1h --execute > old-offsets.csv

Only --execute changes anything, and it needs a live cluster. To delete a group or its offsets, use kafka-consumer-groups --delete or --delete-offsets. To shift offsets by a number, use kafka-consumer-groups --shift-by. To clone or copy a group, export its offsets with --json, and load them with --from-file; docs/cookbook.md has the lines.

The exit status is 1 if the group does not exist, and 2 if topicfs can't tell whether it exists.";

pub(super) const INDEX_EXAMPLES: &str = "\
Examples:
  topicfs index /var/lib/kafka/data
  topicfs index -o formats_listed=jsonl data
  topicfs index --by-key data

The results go into the cache of topicfs. To rebuild Kafka's own index files, use `topicfs reindex`.";

pub(super) const MANIFEST_EXAMPLES: &str = "\
Examples:
  topicfs manifest data > evidence.txt
  topicfs manifest --json data | jq -r 'select(.damage) | .path'   # the corrupt files
  topicfs manifest --format sha256sum data > SHA256SUMS
  sha256sum -c SHA256SUMS                                          # later: has a file changed?

Every file in the source is read once, from start to end.";

pub(super) const SALVAGE_EXAMPLES: &str = "\
Valid batches are copied byte for byte. Indexes, producer snapshots and leader epochs are rebuilt. The report lists \
everything that was left out, with file, position, length, offsets and cause.

Examples:
  topicfs salvage --dry-run -o /mnt/new/data /var/lib/kafka/data
  topicfs salvage -o /mnt/new/data /var/lib/kafka/data
  topicfs salvage -o out data 'orders/*' payments/0
  topicfs salvage -o out data orders/0.stray              # copied only if you name it
  topicfs salvage --reset-epochs -o out data 'orders/*'   # for a topic that was recreated
  topicfs salvage --json -o out data/orders-0 > report.json";

pub(super) const APPEND_EXAMPLES: &str = "\
Examples:
  echo shipped | topicfs append --key order-1 kafka://localhost:9092 orders
  topicfs append --create --partitions 6 kafka://localhost:9092 notes notes.txt
  topicfs append --input jsonl kafka://localhost:9092 orders events.json   # with keys and headers
  topicfs append data orders/0 < values.txt   # to one partition
  topicfs append -K : -o partitions=3 data orders < keys-and-values.txt
  topicfs append --input json --strict data orders < indented.json
  topicfs append kafka://localhost:9092 customers/append.csv < sheet.csv
  topicfs append -o value_schema=latest data shipments < shipments.json   # as Avro or Protobuf
  topicfs append --tombstone -o key=long --key 42 kafka://localhost:9092 customers
  topicfs cat @prod orders-dlt/log.jsonl | topicfs append @prod orders/append.jsonl

A key goes to the partition that Java's producer would choose, unless you set -o partitioner. A broker's data \
directory may hold only some partitions of a topic, so keys need -o partitions=N there. To preview the records, as a dry run, append them to a new topic in an empty directory. To take each key from a field, pipe the lines through \
`jq -c '{key: .id, value: .}'`, and add --input jsonl.

If the exit status is 0, all records are on disk, or the cluster has acknowledged them.";

pub(super) const COPY_EXAMPLES: &str = "\
Examples:
  topicfs copy --create kafka://localhost:9092 orders saved   # clone or duplicate a topic
  topicfs copy --create -o retention.ms=-1 saved orders kafka://localhost:9092 orders-restored
  topicfs copy --create --from last-1h prod.properties orders test.properties
  topicfs copy --resume --follow prod.properties orders saved   # mirror or replicate

The copy keeps partitions, order, keys, headers and timestamps. Its offsets may differ. Consumer groups and schemas are \
not copied: `topicfs backup` saves those too. Only committed records are copied, unless you set \
-o isolation=read_uncommitted. To copy every topic, use `topicfs backup`. To preview a copy, as a dry run, count its records with `topicfs cat --count`.

The exit status is 1 if the copy is known to lack records.";

pub(super) const BACKUP_EXAMPLES: &str = "\
Examples:
  topicfs backup kafka://localhost:9092 /srv/backup
  topicfs backup --keep 30d prod.properties s3://backups/prod
  topicfs backup --list /srv/backup                 # its runs, or snapshots
  topicfs backup --list -o last_runs=1 /srv/backup
  topicfs backup --shard 0/4 kafka://localhost:9092 /srv/backup   # a quarter of the next run
  topicfs backup --prune --keep 7d /srv/backup      # print the plan to prune old runs
  topicfs cat -o as_of=last-2h /srv/backup orders   # read the backup as it was two hours ago
  topicfs grep 4711 /srv/backup/history             # search the records of all runs

Backups are incremental. Each call of this command adds a run, which can be restored as a full snapshot of records, \
topic configurations, consumer groups and schemas.

The exit status is 1 if the run is committed but incomplete, and 2 if it has failed.";

pub(super) const RESTORE_EXAMPLES: &str = "\
Examples:
  topicfs restore /srv/backup kafka://new-cluster:9092   # print the plan
  topicfs restore --execute /srv/backup kafka://new-cluster:9092
  topicfs restore --execute --acls -o orders:retention.ms=-1 /srv/backup kafka://new-cluster:9092
  topicfs restore --execute -o as_of=last-2h --rename orders=old --no-groups /srv/backup @ orders

Topics get the partitions and the configuration of the source. Options such as -o retention.ms=-1 override that \
configuration. Without --keep-offsets, records get new offsets. Each consumer group continues at the record that it \
would have read next. If you restore a renamed topic while the consumers of the original are running, add --no-groups. To overwrite or replace a topic, delete it first with kafka-topics.

The exit status is 1 if records or consumer groups are missing, and 2 if the restore is refused or has failed.";

pub(super) const RECOVER_EXAMPLES: &str = "\
Examples:
  topicfs recover --dry-run data   # how to fix or repair logs after a crash
  topicfs recover --quarantine /var/tmp/cut data
  topicfs recover --repair orders/0 --quarantine /var/tmp/corrupt data

Without --quarantine, only an incomplete last batch or zeros at the end of a log are truncated. The exit status is 1 if \
more has to be truncated.

--repair reads the whole partition, and keeps all valid batches at their offsets. The quarantine gets the original \
segments. The exit status is 1 if the marker of a transaction may be lost.";

pub(super) const DUMP_ABOUT: &str = "\
Print segments, indexes, snapshots and checkpoints as kafka-dump-log does

The output is that of kafka-dump-log 4.4.0, byte for byte. Where kafka-dump-log stops at corrupt data, a line that \
begins with `topicfs: ` reports the position and the cause, and the dump continues. Differences between an index and \
its log are reported on standard error in Kafka's words.

Decoder classes are org.apache.kafka.tools.api.StringDecoder, IntegerDecoder, LongDecoder and DefaultDecoder.";

pub(super) const DUMP_EXAMPLES: &str = "\
Examples:
  topicfs dump --print-data-log orders-0/00000000000000000000.log | less
  topicfs dump --verify-index-only orders-0/*.index orders-0/*.timeindex
  topicfs dump orders-0/leader-epoch-checkpoint meta.properties";

pub(super) const VERIFY_EXAMPLES: &str = "\
Each problem is one line: file, position, length, offset, kind and cause. The summary goes to standard error. Normal \
leftovers of a running or killed broker are not reported, or are reported as notes.

Examples:
  topicfs verify /var/lib/kafka/data
  topicfs verify --topic orders kafka://localhost:9092
  topicfs verify /etc/kafka/server.properties    # will the broker start?
  topicfs verify --json data-a data-b | jq -r 'select(.severity == \"problem\") | .kind'
  topicfs verify -q orders-0 payments-0/00000000000000000647.log
  topicfs verify payments-0/00000000000000000647.index
  topicfs verify -o last_runs=24 /srv/backup     # the files that the newest runs need

The exit status is 1 if there is a problem.";

pub(super) const CONFIG_EXAMPLES: &str = "\
Examples:
  topicfs config check /etc/topicfs.yaml";

pub(super) const CHECK_EXAMPLES: &str = "\
A mistake is reported with file, line and column. A pattern that matches no topic is not a mistake, since the topic may \
be created later.

Examples:
  topicfs config check /etc/topicfs.yaml
  topicfs config check /etc/topicfs.yaml /var/lib/kafka/data";

pub(super) const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  mkdir -p ~/.local/share/bash-completion/completions ~/.config/fish/completions
  topicfs completions bash > ~/.local/share/bash-completion/completions/topicfs
  topicfs completions fish > ~/.config/fish/completions/topicfs.fish
  echo 'source <(topicfs completions zsh)' >> ~/.zshrc   # it must come after compinit

In these three shells, Tab also completes named sources, topics, files, consumer groups and options.";

pub(super) const MAN_EXAMPLES: &str = "\
Examples:
  topicfs man | man -l -
  topicfs man --out /usr/local/share/man/man1";
