//! The texts of the `README.txt` files in a mount, and of `.ignore`.
//!
//! People read them without access to the repository, so they never refer to its files.

/// The first lines of `README.txt` in a mount that only reads.
pub(crate) const READ_ONLY: &str = "\
This is a Kafka data directory, shown as plain files by topicfs. Nothing here can be changed.

";

/// The first lines of `README.txt` in a mount with `--rw`.
pub(crate) const FOR_APPENDING: &str = "\
This is a Kafka data directory, shown as plain files by topicfs and mounted with --rw: lines that you write to an `append` file
become records. Everything else is read-only.

  echo hello >> notes/0/append        append one record; its value is the line
  append.tsv  .jsonl  .csv            lines with key and value, in the formats of log.tsv, log.jsonl and log.csv
  notes/append.tsv                    in a topic's directory, the same files choose each record's partition by its key
  append.nul  append.blob             values that end with a NUL byte; one value for a whole file: cp photo.jpg notes/0/append.blob
  mkdir notes  mkdir notes/1          create a topic with one partition; add the next partition
  cat .topicfs/problems               show why a line was rejected

";

/// The rest of `README.txt` in the root.
pub(crate) const README: &str = "\
Try this (orders is a topic, 0 a partition):

  cat orders/tail-5.jsonl             the last five records with key, headers and time
  tail -n 5 orders/0/log              the last values of one partition, one per line
  cat orders/follow                   print new records as they arrive
  cat orders/by-key/order-4711.jsonl  all records with a key
  cat orders/by-time/last-10m.txt     the last ten minutes of all partitions, in order of time
  grep 4711 orders/*/log              search all partitions
  grep -r --include=log 4711 .        search all topics; without --include, grep finds each record several times

Names marked `not listed` don't appear in ls, but work when you open them.

In the root:
  topics.tsv            one line per partition: topic, partition, start offset, end offset, bytes, time of the last batch (UTC).
                        There is no header line. `-` means unknown.  column -t topics.tsv;  sort -nk5 topics.tsv
  topics.jsonl          the same as JSON objects:  jq -s 'map(.bytes) | add' topics.jsonl
  brokers.tsv           live clusters only. One line per broker: id, host, port, rack, whether it is the controller, partitions,
                        partitions that it leads, out-of-sync replicas, bytes.  brokers.jsonl has the same as JSON objects
  groups.tsv            one line per consumer group: group, type, state, members, topics, lag, last commit.
                        topicfs groups SOURCE --summary sorts them by the age of their oldest unread record
  groups.jsonl          the same as JSON objects
  groups/NAME/          not listed: one group, with offsets.tsv, offsets.jsonl, members.tsv, info.json, next.jsonl (the records
                        that it consumes next) and, unless the source is a live cluster, commits.jsonl
  transactions.tsv      one line per transactional id: id, producer id, epoch, state, start, age in seconds, partitions, whether it hangs, and
                        the command that aborts it if it hangs
  .topicfs/             version, config.yaml (the options in use), problems, builds (indexes being built), metrics (for Prometheus)
  .ignore               makes rg and fd search only `log`, so that they find each record once

In a topic:
  0/ 1/ 2/ ..           its partitions
  info  info.json       partitions, sizes, number of records, configuration
  groups.tsv            the groups that read the topic, and their lag
  all/                  not listed: all partitions merged by time, with log, tail, tail-5.jsonl, follow, by-time/ and by-key/
  log  follow  ..       not listed: the names of all/ work here too
  table.jsonl           not listed: the latest record of each key;  by-time/..2026-11-29/table.jsonl  the same at that time
  0@uncommitted/        not listed: the partition with the records of aborted and open transactions, which are hidden by default
  0@salvaged/           every valid record, where 0/ fails at corrupt or lost ones; `ls` lists it once a fault is known
  0@decoded/            not listed: Avro and Protobuf as JSON; all@decoded/ too, which is also TOPIC@decoded/ in the root
  schemas/              not listed: the schemas that the topic's records use

In a partition:
  log                   all values, one per line
  tail                  the last records (-o tail_records sets how many); grows while it is open
  head-10  tail-10      not listed: the first and the last ten records, or any other number
  follow                not listed: new records only; reading waits for them:  cat follow.jsonl | jq --unbuffered .value
  table                 not listed: the latest value of each key
  by-offset/12345       the value of one record
  by-key/KEY            the latest value of a key;  by-key/KEY.jsonl  all records with that key
  by-time/2026-11-29/   the records of a day;  by-time/last-10m.jsonl  the last ten minutes
  offsets/latest        one number per file;  offsets/2026-11-29T10:00  the first offset at or after a time
  info  info.json       offsets, sizes, times, codecs
  problems              corruption and other problems found so far; an empty file means none
  suspect.jsonl         not listed: the records of corrupt batches, which the other files leave out
  by-segment/           the records of each segment
  segments/             the broker's own files, byte for byte
  dump/                 the same files as kafka-dump-log prints them

Files of records have these extensions. They all work by name, even where ls does not show them:
  none, .txt            values, one per line
  .jsonl                JSON objects with key, value, headers, offset and time
  .tsv                  offset, timestamp, key, value
  .csv                  partition, offset, timestamp, key, value, below a header line
  .log                  whole batches: a valid segment
  .dump                 the output of kafka-dump-log --print-data-log

Each topic, by-offset/, by-key/, by-time/ and offsets/ have a README.txt of their own.
";

/// Adapts the text of `README.txt` to a live cluster, which has no files of a broker.
pub(super) fn of_cluster(text: &str) -> String {
    const ABSENT: [&str; 3] = ["  by-segment/", "  segments/", "  dump/"];
    let lines = text.split_inclusive('\n').filter(|line| !ABSENT.iter().any(|name| line.starts_with(name)));
    lines
        .collect::<String>()
        .replace("a Kafka data directory", "a live Kafka cluster")
        .replace(" and, unless the source is a live cluster, commits.jsonl", "")
        .replace("mkdir notes  mkdir notes/1 ", "mkdir notes                ")
        .replace(
            "create a topic with one partition; add the next partition",
            "create a topic, if mounted with -o allow_create",
        )
}

/// Returns the text of `.ignore`. It leaves only the file `searched` of each partition, and hides files with these
/// `extensions` everywhere.
///
/// The patterns are bare names, because ripgrep 13 resolves paths against the directory that it is given. The last
/// pattern shows topics again whose name matches one of the others.
pub(crate) fn ignore<'a>(searched: &str, extensions: impl Iterator<Item = &'a str>) -> String {
    let mut text = format!(
        "\
# rg and fd read this file. With it they search only `{searched}` of each partition, so they find each record once.
# To search keys and headers too: rg --no-ignore -g log.jsonl PATTERN
README.txt
brokers.*
topics.*
groups.*
transactions.*
info
problems
tail
append
by-*
dump
offsets
segments
tail.*
append.*
*.json
*.future
"
    );
    for extension in extensions {
        text.push_str(&format!("*.{extension}\n"));
    }
    text.push_str("!/[!.]*/\n");
    text
}

/// `README.txt` of a topic. It has no sample keys or values, since `grep -r` would find them in each topic.
pub(super) const TOPIC: &str = "\
This directory is a Kafka topic, and 0/, 1/ and so on are its partitions. These names show the records of all partitions.
They work when you open them. ls does not list them, because grep -r would find each record twice, or wait for ever.

  log                   all values, one per line;  log.jsonl  with key, headers, offset and time
  tail-10.jsonl         the last ten records, or any other number
  follow                new records as they arrive:  cat follow
  by-key/KEY            the latest value of a key;  by-key/KEY.jsonl  all records with that key
  by-time/last-10m.txt  the last ten minutes;  by-time/today.jsonl  the records of today

The same names work in each partition, as in 0/log. ../README.txt explains all names.
";

/// `by-offset/README.txt`.
pub(crate) const BY_OFFSET: &str = "\
Names in this directory work when you open them. They are not listed, because there would be one per record.

  12345                 the value of record 12345, its exact bytes
  12345.json            the record and its batch, with all metadata;  12345.key  its key
  12345.txt .jsonl .tsv .csv .log .dump
                        the record in one of the formats of log
  last-1  last-7        the last record; the seventh from the end (one record each)
  12345~7  12345+7      the seventh record before offset 12345; the seventh after it
  group-NAME            stands for the offset that a group has committed, as in group-billing..+5.jsonl

  100..200.jsonl        records 100 to 199
  100...txt             record 100 to the end: the range 100.. and the extension .txt
  ..200.tsv             from the start to record 199
  100..+50.jsonl        fifty records from offset 100 on
  12345~3..+7.jsonl     the seven records around 12345
  100..200/             a directory with one file per record
  100../follow.jsonl    from record 100 to the end, then new records as they arrive

For the last ten records, type ../tail-10.jsonl. Ranges never grow: they end with the record that was
the last one when you opened them.
";

/// `by-key/README.txt`.
pub(crate) const BY_KEY: &str = "\
Names in this directory work when you open them. The first one that you open reads the whole partition to build an index, which can
take a while. `cat .topicfs/builds` in the root shows the progress. `topicfs index --by-key SOURCE` builds all indexes beforehand.

  order-4711            the latest value of the key order-4711, its exact bytes
  order-4711.jsonl      all records with that key, in order, tombstones too;  also .txt, .tsv, .csv
  order-4711.json       the latest record with all its metadata;  order-4711.key  the exact bytes of the key
  42  {\"id\":1001}       a key that is a long or an int; a key in Avro or Protobuf, in any version of its schema

There is no such file if the key never existed, or if its latest record is a tombstone (.json and .jsonl exist then).

Some keys need escapes:
  a%2Fb  %C3%A9         %, / and all bytes that are not printable ASCII are written as two hex digits
  %2Ehidden             so is a dot at the start
  report%2Ejson         so is the last dot of a key that ends with a format's extension
  %                     the empty key. Records with a null key can't be found here
  abc%~0123456789abcdef a key whose name is longer than 192 bytes: its first characters, then %~ and the first 16 hex digits of its
                        SHA-256. How many of its first characters you type does not matter

To let ls show the keys, mount with -o by_key.listed=true.
";

/// `by-time/README.txt`.
pub(crate) const BY_TIME: &str = "\
ls shows the days that may have records (for a bucket, only with -o listing=full). All other names work when you open them.

  last-10m.txt          the last ten minutes; the units are w d h m s ms, as in 1h30m
  last-1h..last-30m.txt from one hour ago to half an hour ago
  10:00..10:05.txt      five minutes of today;  today.txt  yesterday.txt  yesterdayT10:00..10:05.txt
  2026-11-29/           a day: a directory with one file per hour
  2026-11-29.jsonl      a day in one file;  2026-11.jsonl  a month;  2026.jsonl  a year
  2026-11-29T10.txt     an hour;  2026-11-29T10:05  a minute;  2026-11-29T10:05:07  a second
  2026-11-29T10Z  2026-11-29T10+02:00
                        times with an offset from UTC; others are in the time zone of the mount (UTC, unless mounted with -o timezone=local)
  1795391861  1795391861357
                        seconds since 1970 (10 digits), milliseconds (13 digits)
  2026-11-29T10..2026-11-30T11:30.jsonl  2026-11-29T10..11:30.jsonl
                        a range; the end is exclusive
  2026-11-29T10...txt   from then on: the range 2026-11-29T10.. and the extension .txt;  ..2026-11-29.txt  up to then
  2026-11-29T10..+90s.jsonl
                        90 seconds from then on
  2026-11-29T10/        a directory with one file per record
  last-1h../follow.jsonl
                        the last hour, then new records as they arrive

The time of a record is its own timestamp. Records are in the order of their offsets, even if their timestamps are not. Ranges never
grow: they end with the record that was the last one when you opened them.
";

/// `offsets/README.txt`.
pub(crate) const OFFSETS: &str = "\
Each file holds one offset, as a broker would report it to a consumer.

  earliest              the log start offset
  latest                the offset of the next record; in PARTITION@committed/, the start of the first open transaction
  high-watermark        the high watermark; in a data directory, as of the broker's last checkpoint
  last-stable           the last stable offset: all transactions before it are committed or aborted
  max-timestamp         the first record with the largest timestamp
  epoch-7               the end offset of leader epoch 7, or else of the latest earlier epoch

These names are not listed:
  2026-11-29T10:05  last-15m  1795391861  1795391861357
                        the first record at or after a time (10 digits are seconds, 13 are milliseconds)
  12345~7  12345+7  last-7
                        the seventh record before offset 12345; the seventh after it; the seventh from the end
  group-NAME            the offset that a group has committed

A file does not exist if there is no such record. As on a broker, transaction markers and records of aborted transactions count too.
";
