//! The commands and flags of kcat, kafkactl, rpk, kubectl and Kafka's own tools, each with what topicfs has in its place.

use Effect::{Advice, Beginning, Command, Flags, Input, Name, Output, Partition, Source};

/// The first words of a line, and our command for them. It may come with one flag.
#[rustfmt::skip]
pub(super) const COMMANDS: [(&str, &str); 12] = [
    ("topic consume, console consumer, consume, read, logs, get, fetch, print, view, less", "cat"),
    ("count, wc", "cat --count"),
    ("topic produce, console producer, produce, send, write, publish, put, import, load", "append"),
    ("follow, watch, stream", "tail -f"),
    ("search, find", "grep"),
    ("reset offset, reset offsets, group seek, consumer groups, consumers, group, lag", "groups"),
    ("list, describe, partitions, stat, stats, status, du", "topics"),
    ("cp", "copy"),
    ("snapshots, runs", "backup --list"),
    ("check, fsck, validate, doctor", "verify"),
    ("repair", "recover"),
    ("compact", "clean"),
];

/// The verbs with which other tools show topics and groups. Our commands do that by default.
pub(super) const LOOKING_VERBS: [&str; 5] = ["list", "ls", "get", "show", "describe"];

/// The commands in which it applies, the flags, a regular expression for their value, and the effect.
pub(super) type Habit = (&'static str, &'static str, &'static str, Effect);

/// In the texts, `$0` is the flag's value, and `$1` its first group.
#[derive(Clone, Copy)]
pub(super) enum Effect {
    Flags(&'static str),
    /// Another command, and its flags.
    Command(&'static str, &'static str),
    Source(&'static str),
    /// The value is a topic, a group or a destination.
    Name,
    Partition,
    /// From the first record, as all commands but `tail` read anyway.
    Beginning,
    /// The program that gives the value to standard input.
    Input(&'static str),
    /// The value is the file for standard output.
    Output,
    /// No line does the same.
    Advice(&'static str),
}

/// A line that begins with a flag.
pub(super) const KCAT: &str = "kcat";
pub(super) const ALL: &str = "";
const READ: &str = "cat head tail grep";
const UNTIL: &str = "cat head tail grep copy restore";
const PRINT: &str = "cat head tail";
const RECORDS: &str = "cat head tail grep append";

/// A habit with one of these two values gives way to our own flag of that name.
pub(super) const NO_VALUE: &str = "";
pub(super) const ANY: &str = ".*";

/// The first row that fits counts.
#[rustfmt::skip]
pub(super) const HABITS: &[Habit] = &[
    (KCAT, "-b", ANY, Source("kafka://$0")),
    (KCAT, "-F", ANY, Source("$0")),
    (KCAT, "-C -P -L", NO_VALUE, Flags("")),
    (KCAT, "-Q", NO_VALUE, Advice("`topicfs cat SOURCE TOPIC/0/offsets/TIME` prints the offset of a time")),
    (ALL, "-b", r"(?:kafka://)?(.+:\d+)", Source("kafka://$1")),
    (ALL, "--brokers --broker --bootstrap-server --bootstrap-servers --broker-list", "(?:kafka://)?(.+)", Source("kafka://$1")),
    (ALL, "--source --cluster --server --log-dirs --data-dir", ANY, Source("$0")),
    (ALL, "--destination --dest --target --include", ANY, Name),
    ("copy backup restore", "--from", ".*/.*", Source("$0")),
    ("copy backup restore", "--to", ".*/.*", Name),
    ("backup", "--to --output -r --repo", ANY, Name),
    ("backup", "-o", "[^=]*/[^=]*", Name),
    ("restore verify", "-r --repo", ANY, Source("$0")),
    (ALL, "-X", "brokers=(.+)", Source("kafka://$1")),
    (ALL, "--consumer.config --producer.config", ANY, Flags("--command-config $0")),
    ("groups verify", "-t --topics", ANY, Flags("--topic $0")),
    ("cat head tail grep append topics copy backup restore", "-t", "[^-].*", Name),
    (ALL, "--topic --topics", ANY, Name),
    ("cat head tail grep append groups copy truncate", "-p --partition", r"\d+(,\d+)*", Partition),
    (READ, "--partitions", r"\d+(,\d+)*", Partition),
    (READ, "-r --schema-registry --schema-registry-url", ".+:.+", Flags("--decoded -o schema_registry=$0")),
    (ALL, "--schema-registry --schema-registry-url", ANY, Flags("-o schema_registry=$0")),
    (RECORDS, "--key-encoding", ANY, Flags("-o key=$0")),
    (RECORDS, "--value-encoding", ANY, Flags("-o value=$0")),
    (ALL, "-o --output --format -f", "json|json-raw|yaml", Flags("--json")),
    (ALL, "-o --output --format", "wide|table", Flags("")),
    (READ, "-o --output --out", r"[^=,]+\.(jsonl?|csv|tsv|txt|log)", Output),
    (READ, "--format --key-format --value-format", "avro|protobuf|proto", Flags("--decoded")),
    (ALL, "-J", NO_VALUE, Flags("--json")),

    (READ, "-e --exit -q -u", NO_VALUE, Flags("")),
    (READ, "-b --from-beginning", NO_VALUE, Beginning),
    (READ, "-o --offset", "beginning|start|earliest|(start)?:end", Beginning),
    (PRINT, "-o --offset", "end|latest", Command("tail", "-f -n 0")),
    (PRINT, "-o --offset", r"-(\d+)", Command("tail", "-n $1")),
    (READ, "-o --offset", r"(\d+)(:end)?", Flags("--from $1")),
    (READ, "-o --offset", r"(\d+):(\d+)", Flags("--from $1 --to $2")),
    (READ, "-o --offset", r"s?@(\d+)(:end)?", Flags("--from @$1")),
    (READ, "-o --offset", r"e@(\d+)", Flags("--to @$1")),
    (READ, "-o --offset", r"@-(\w+)(:end)?", Flags("--from last-$1")),
    (READ, "--offset", ANY, Advice("--from and --to take offsets and times, and TOPIC/0 names a partition")),
    (READ, "--since --last --from", r"(\d+[a-z]+)+", Flags("--from last-$0")),
    (UNTIL, "--until", r"(\d+[a-z]+)+", Flags("--to last-$0")),
    (READ, "--since --from-timestamp", r"\d+", Flags("--from @$0")),
    (UNTIL, "--until --to-timestamp", r"\d+", Flags("--to @$0")),
    (READ, "--since --since-time --from-timestamp", ANY, Flags("--from $0")),
    (UNTIL, "--until --to-timestamp", ANY, Flags("--to $0")),
    ("cat head", "-c -n --num --max --max-messages --limit", ANY, Command("head", "-n $0")),
    (PRINT, "--tail --last", ANY, Command("tail", "-n $0")),
    (READ, "-G -g --group", ANY, Flags("--from group-$0")),
    (READ, "--read-committed", NO_VALUE, Flags("--committed")),
    (READ, "--isolation-level", "read_committed|ReadCommitted", Flags("--committed")),
    (READ, "--isolation-level", "read_uncommitted|ReadUncommitted", Flags("-o isolation=read_uncommitted")),
    (PRINT, "--filter-key --filter-value --filter-header --filter --grep", NO_VALUE, Advice("`topicfs grep PATTERN SOURCE TOPIC` searches, and --key and --where filter")),
    (PRINT, "-f --format", "(.*)%v(.*)", Flags("--format ${1}%s${2}")),
    (PRINT, "-f", ".*%.*", Flags("--format $0")),
    (PRINT, "-f -F --follow", NO_VALUE, Command("tail", "-f")),
    (PRINT, "-K --separator", ANY, Flags(r"--format %k${0}%s\n")),
    (READ, "--print-keys --print-key --print-headers --print-timestamps --print-partitions --print-schema --print-all", NO_VALUE, Flags("--json")),
    (PRINT, "--header", NO_VALUE, Advice(r#"--pretty and --json show headers, and --where '.headers.NAME == "VALUE"' filters by one"#)),
    (READ, "--property --formatter-property", r"print\..*", Flags("--json")),
    (READ, "-s", "(key=|value=)?avro", Flags("--decoded")),
    (READ, "--use-schema-registry", NO_VALUE, Flags("--decoded")),
    (READ, "-s --key-deserializer --value-deserializer", NO_VALUE, Advice("-o key=long and -o value=int name plain types, and --decoded uses schemas")),
    (RECORDS, "--proto-file --protoset-file --key-proto-type --value-proto-type", NO_VALUE, Advice("-o schemas=DIRECTORY,value_schema=MESSAGE names a Protobuf type")),

    ("cat", "-l", NO_VALUE, Flags("")),
    ("grep", "--query --pattern --regex", ANY, Flags("-e $0")),
    ("grep", "-r -R -n -E -P -H -a --recursive --line-number --extended-regexp", NO_VALUE, Flags("")),

    ("append", "--separator", ANY, Flags("-K $0")),
    ("append", "--property --reader-property", r"(parse\.key|key\.separator)=.*", Advice("-K SEPARATOR splits the keys off")),
    ("append", "-H --header", "([^=:]+):([^=]*)", Flags("-H $1=$2")),
    ("append", "-z --compression", ANY, Flags("-o compression.type=$0")),
    ("append", "-v --value", ANY, Input("echo")),
    ("append", "-l -f --file", ANY, Name),
    ("append", "--null-value", NO_VALUE, Flags("--tombstone")),
    ("append", "--null", NO_VALUE, Advice("--tombstone appends a null value, and --input nul reads values that end with a NUL byte")),
    ("append", "-Z", NO_VALUE, Advice("`topicfs append --tombstone --key KEY SOURCE TOPIC` deletes a key")),
    ("append", "--input-format --json", NO_VALUE, Advice("--input json takes values, and --input jsonl whole records")),

    ("topics groups", "--list --describe --all-groups --all-topics --reset-offsets --dry-run", NO_VALUE, Flags("")),
    ("topics", "-p --print-partitions", NO_VALUE, Flags("")),
    ("groups", "-g --group", ANY, Name),
    ("groups", "--oldest --to-earliest", NO_VALUE, Flags("--to earliest")),
    ("groups", "--newest --to-latest", NO_VALUE, Flags("--to latest")),
    ("groups", "--to", "start", Flags("--to earliest")),
    ("groups", "--to", "end", Flags("--to latest")),
    ("groups", "--to-datetime", r"\d+", Flags("--to @$0")),
    ("groups", "--to-datetime --to-offset --offset", ANY, Flags("--to $0")),

    ("clean recover reindex salvage truncate", "-n", NO_VALUE, Flags("--dry-run")),
    ("mount", "-u", NO_VALUE, Command("umount", "")),

    (ALL, "--json", NO_VALUE, Advice("this command reports only as text")),
];
