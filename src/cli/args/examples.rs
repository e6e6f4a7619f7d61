//! The texts below the options in the help of each command: examples, and facts that the options don't tell.

use crate::config;

pub(super) const RECOVER_EXAMPLES: &str = "\
Examples:
  topicfs recover --dry-run data
  topicfs recover --quarantine /var/tmp/cut data

Without --quarantine only an incomplete last batch, or zeros at the end, are cut off. The exit status is 1 if more
has to be cut.";

pub(super) const GREP_EXAMPLES: &str = "\
Examples:
  topicfs grep order-4711 kafka://localhost:9092
  topicfs grep -i --from last-1h timeout data 'app-*'
  topicfs grep --newest-first -m 1 --in headers source=carrier data orders
  topicfs grep --key order-4711 '' data orders           all records of a key
  topicfs grep -F -f ids.txt --format jsonl data | jq .value

Times are in UTC, unless you give --pretty or -o timezone=local.
The exit status is 0 if a record matches, 1 if none does, and 2 if the search is incomplete.";

pub(super) const COPY_EXAMPLES: &str = "\
Examples:
  topicfs copy --create kafka://localhost:9092 orders saved
  topicfs copy --create -o retention.ms=-1 saved orders kafka://localhost:9092 orders-restored
  topicfs copy --create --from last-1h prod.properties orders test.properties
  topicfs copy --resume --follow prod.properties orders saved

Partitions, order, keys, headers and timestamps stay. Offsets differ, and groups and schemas are left out: `topicfs backup` keeps them. \
Only committed records are copied, unless you set -o isolation=read_uncommitted.

The exit status is 1 if the copy is known to lack records.";

pub(super) const BACKUP_EXAMPLES: &str = "\
Examples:
  topicfs backup kafka://localhost:9092 /srv/backup
  topicfs backup --keep 30d prod.properties s3://backups/prod
  topicfs backup --list /srv/backup
  topicfs backup --prune --keep 7d /srv/backup            prints a plan
  topicfs cat -o as_of=last-2h /srv/backup orders         a backup is a SOURCE
  topicfs grep 4711 /srv/backup/history                   the records of all runs

Each run is a snapshot of records, configurations, groups and schemas, and fetches only what is new.

The exit status is 1 if the run is committed but incomplete, and 2 if it has failed.";

pub(super) const RESTORE_EXAMPLES: &str = "\
Examples:
  topicfs restore /srv/backup kafka://localhost:9092                print the plan
  topicfs restore --execute /srv/backup kafka://localhost:9092
  topicfs restore --execute --acls -o orders:retention.ms=-1 /srv/backup kafka://localhost:9092
  topicfs restore --execute -o as_of=last-2h --rename orders=old --no-groups /srv/backup @ orders

Topics get their partitions and configuration, which options such as -o retention.ms=-1 override. Without --keep-offsets, records get new offsets. Each \
group goes on at the record that it would have read next.

The exit status is 1 if records or groups are missing, and 2 if the restore is refused or has failed.";

pub(super) const APPEND_EXAMPLES: &str = "\
Examples:
  echo shipped | topicfs append --key order-1 kafka://localhost:9092 orders
  topicfs append --create --partitions 6 data notes < notes.txt
  topicfs append data notes/0 < notes.txt                one partition
  topicfs append -K : data notes < keys-and-values.txt
  topicfs append --input json --strict data orders < indented.json
  topicfs append data customers/append.csv < sheet.csv
  topicfs append -o value_schema=latest data orders < orders.json    JSON becomes Avro or Protobuf
  topicfs append --tombstone -o key=long --key 42 data customers
  topicfs cat data orders-dlt/all/log.jsonl | topicfs append data orders/append.jsonl

A record goes where Java's producer would put its key; -o partitioner=crc32, fnv1a or keep choose another rule.
.nul and .blob take values that end with a NUL byte, and one value for the whole input. When the command ends with
exit status 0, all records are on disk.";

pub(super) const EXAMPLES: &str = "\
Examples:
  topicfs topics kafka://localhost:9092                  what is there
  topicfs tail -f --pretty kafka://localhost:9092 orders the last records, and new ones
  topicfs mount kafka://localhost:9092 /mnt/k            then ls, cat, grep, tail -f, jq ...
  topicfs mount /var/lib/kafka/data /mnt/k               the same from a disk, without a broker
  topicfs umount /mnt/k
  topicfs demo                                           try it on sample data

Exit status of all commands:
  0  success
  1  the command ran and found something: damage, a difference, a path that does not exist
  2  the command could not run, or did not do what it was told";

pub(super) const TAIL_EXAMPLES: &str = "\
Examples:
  topicfs tail -5 --pretty kafka://localhost:9092 orders
  topicfs tail -f -n 0 data orders                 only new records, from all partitions
  topicfs tail -5 --format jsonl --key order-4711 data orders
  topicfs tail -qf data orders/log.jsonl payments/log.jsonl | jq .value";

pub(super) const TOPICS_EXAMPLES: &str = "\
Examples:
  topicfs topics kafka://localhost:9092
  topicfs topics --sort size data 'app-*'
  topicfs topics data orders                       also partitions, and records over time
  topicfs topics --json data | jq -r 'select(.records == 0) | .topic'

RECORDS counts offsets, so it includes the markers of transactions and what compaction has removed. `-` means unknown.
The exit status is 1 if no topic matches, or if a partition can't be read.";

pub(super) const CAT_EXAMPLES: &str = "\
Examples:
  topicfs cat kafka://localhost:9092 orders | grep 4711
  topicfs cat data orders --from last-1h --where '.value.total > 100'
  topicfs cat --pretty --key order-4711 data orders
  topicfs cat --bookmark orders.mark data orders   only what is new since the last run
  topicfs cat data customers/table.jsonl           the latest record of each key
  topicfs cat -o timezone=local data orders/by-time/10:00..10:05.txt
  topicfs cat data orders/0/tail-10.jsonl          the last ten records with key, headers and time
  topicfs cat data orders/by-time/last-10m.txt     the last ten minutes of all partitions
  topicfs cat data orders/follow.jsonl             new records as they arrive; ^C ends it
  topicfs cat --committed --format jsonl data orders/0
  topicfs cat --format arrow --decoded data orders > orders.arrows";

pub(super) const SPLITS_EXAMPLES: &str = "\
Examples:
  topicfs splits --from last-1d s3://backups/kafka orders > pieces
  xargs -a pieces -d '\\n' -P 8 -I {} topicfs cat --split {} --key order-4711 s3://backups/kafka

Each line describes one piece as JSON, and holds no secret. Together the pieces have each record once.

The exit status is 1 if records are known to be missing, unless you set -o on_damage=skip.";

pub(super) const GROUPS_EXAMPLES: &str = "\
Examples:
  topicfs groups kafka://localhost:9092 --summary      who is behind, and by how much time
  topicfs groups data billing                          the table of kafka-consumer-groups --describe
  topicfs cat data groups/billing/next.jsonl           the records that it gets next
  topicfs groups kafka://localhost:9092 billing --skip orders/3
  topicfs groups kafka://localhost:9092 billing --to last-1h --execute > old-offsets.csv

Only --execute changes anything. The exit status is 1 if there is no such group, and 2 if that is not known.";

pub(super) const MANIFEST_EXAMPLES: &str = "\
Examples:
  topicfs manifest data > evidence.txt
  topicfs manifest --format json data | jq -r 'select(.damage) | .path'
  topicfs manifest --format sha256sum data > SHA256SUMS     check with: sha256sum -c SHA256SUMS

Every file in the source is read once, from start to end.";

pub(super) const SALVAGE_EXAMPLES: &str = "\
Undamaged batches are copied byte for byte. Indexes, snapshots and epochs are rebuilt. The report lists everything
that was left out, with file, position, length, offsets and cause.

Examples:
  topicfs salvage --dry-run -o /mnt/new/data /var/lib/kafka/data
  topicfs salvage -o /mnt/new/data /var/lib/kafka/data
  topicfs salvage -o out data 'orders/*' payments/0
  topicfs salvage -o out data orders/0.stray              leftovers are copied only if you name them
  topicfs salvage --reset-epochs -o out data 'orders/*'   for a topic that was created again
  topicfs salvage --format json -o out orders-0 > report.json";

pub(super) const DUMP_ABOUT: &str = "\
Print segments, indexes, snapshots and checkpoints as kafka-dump-log does

The output is that of kafka-dump-log 4.4.0, byte for byte. Where kafka-dump-log stops at damage, a line that begins
with `topicfs: ` names place and cause, and the dump goes on. Differences between an index and its log are reported
on standard error in Kafka's words.

Decoder classes are org.apache.kafka.tools.api.StringDecoder, IntegerDecoder, LongDecoder and DefaultDecoder.";

pub(super) const DUMP_EXAMPLES: &str = "\
Examples:
  topicfs dump --print-data-log orders-0/00000000000000000000.log | less
  topicfs dump --verify-index-only orders-0/*.index orders-0/*.timeindex
  topicfs dump orders-0/leader-epoch-checkpoint meta.properties";

pub(super) const VERIFY_HELP: &str = "\
Each problem is one line: file, position, length, offset, kind and cause. The summary goes to standard error. Normal
leftovers of a running or killed broker are not reported, or reported as notes.

Examples:
  topicfs verify /var/lib/kafka/data
  topicfs verify --format json data-a data-b | jq -r 'select(.severity == \"problem\") | .kind'
  topicfs verify -q orders-0 payments-3/00000000000000000042.log
  topicfs verify orders-0/00000000000000000042.index";

pub(super) const CHECK_EXAMPLES: &str = "\
Each mistake is reported with file, line and column. A pattern that matches no topic is not a mistake: the topic may
be created later.

Examples:
  topicfs config check /etc/topicfs.yaml
  topicfs config check /etc/topicfs.yaml /var/lib/kafka/data";

pub(super) const FSTAB_EXAMPLE: &str = "\
In /etc/fstab:
  /var/lib/kafka/data  /mnt/k  fuse.topicfs  ro,nofail,allow_other,config=/etc/topicfs.yaml  0 0";

pub(super) fn mount_examples() -> String {
    format!(
        "\
Examples:
  topicfs mount kafka://localhost:9092 /mnt/k
  topicfs mount /var/lib/kafka/data /mnt/k
  topicfs mount -o isolation=read_committed,up_to=high-watermark data-a,data-b /mnt/k
  topicfs mount --config topicfs.yaml /etc/kafka/server.properties /mnt/k
  topicfs mount -f orders-0/00000000000000000000.log /mnt/k

The command returns when the files are there. The mount stays until `topicfs umount` or a signal ends it.

Options for -o and, in YAML, for --config (the default is the first value, or in brackets):

{}
For /etc/fstab:
  config=FILE, log_file=FILE  like --config and --log-file

SIZE is 64MiB, 2G or bytes, TIME is 10s or 500ms, F:F.. is txt:jsonl, ZONE is Europe/Berlin or local.
A comma in a value is `\\,`.

A YAML file can also set options for some topics only, and define formats with format strings of kcat. This adds
`log.line`, `by-offset/12.line` and so on:

  isolation: read_committed
  topics:
    'audit-*':
      timezone: Europe/Berlin
  formats:
    line: '%o %{{T:iso}} %k=%s\\n'",
        config::help()
    )
}
