//! What each example of the help texts and the README must do. `help_examples` runs them.

/// The outcome of the examples that contain `words`. The first entry that fits counts.
pub struct Outcome {
    pub words: &'static str,
    /// A script that makes what the example takes for granted.
    pub before: &'static str,
    pub end: End,
    /// A script that succeeds if the example has done its work. It is repeated for an example that never ends.
    pub check: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum End {
    Status(i32),
    /// It exits with 0 after the user has typed `yes` at a terminal.
    AfterConfirmation,
    /// It runs until ^C.
    Never,
}

const fn example(words: &'static str, check: &'static str) -> Outcome {
    Outcome { words, before: "", end: End::Status(0), check }
}

impl Outcome {
    const fn after(self, before: &'static str) -> Self {
        Self { before, ..self }
    }

    const fn ends(self, end: End) -> Self {
        Self { end, ..self }
    }
}

/// The functions for the scripts below. These also have the variables `$cluster` and `$new_cluster`.
pub const FUNCTIONS: &str = r#"
printed() { grep -q -e "$1" stdout; }
said() { grep -q -e "$1" stderr; }
lines() { test "$(wc -l < stdout)" = "$1"; }
last_of() { topicfs cat "$1" "$2" | tail -n 1 | grep -q -e "$3"; }
has_key() { topicfs cat "$1" "$2/by-key/$3.jsonl" | grep -q -e "$4"; }
same() { topicfs cat "$1" "$2/0/log" > one && topicfs cat "$3" "$4/0/log" > other && test -s one && cmp one other; }
produce() { echo '{"new":"record"}' | topicfs append --key order-4711 $cluster orders; }
corrupt() { printf XXXX | dd of="$1"/orders-0/00000000000000000000.log bs=1 seek=100000 conv=notrunc status=none; }
two_disks() { mkdir -p data-a data-b; cp -r data/orders-0 data-a; cp -r data/customers-0 data-b; }
old_backup() { DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 faketime -m -f -3h topicfs backup $cluster srv/backup orders; }
"#;

const YAML: &str =
    "echo '{tail_records: 5, topics: {order*: {timezone: UTC}}}' | tee topicfs.yaml > /etc/topicfs.yaml";
const MOUNTED: &str = "grep -q order-4711 /mnt/k/orders/*/log";
const SINGLE_NODE: &str = "printf '%s\\n' process.roles=broker,controller node.id=1 controller.quorum.voters=1@localhost:9093 \
    controller.listener.names=CONTROLLER log.dirs=$PWD/data > /etc/kafka/server.properties";
const NO_OUT: &str = "rm -rf out";
const DIVERGED: &str = "cp -r data data-1; cp -r data data-2; echo a | topicfs append data-1 orders/0; echo b | topicfs append data-2 orders/0";

#[rustfmt::skip]
pub const OUTCOMES: &[Outcome] = &[
    // Only in the README and the guide
    example("mkdir live", "test -d live"),
    example("mkdir dead", "test -d dead"),
    example("9092 live", "test -d live/orders/3"),
    example("tar.gz dead", "test -d dead/sensors").after("cp -r data disk; corrupt disk; tar -czf broker-1.tar.gz disk"),
    example("dead/orders/0/problems", "printed '^1498 ' && printed 'offset 487'"),
    example("cat live/orders/follow", "produce; printed 'new.*record'").ends(End::Never),
    example(">> live/orders/0/append", "last_of $cluster orders/0 '^{.status.:.paid.}$'"),
    example("tail -n 3 live/", "lines 3 && printed order-"),
    example("cat live/orders/by-key/", r#"printed '"key":"order-5511".*delivered'"#),
    example("jq .value dead/", "printed '^18.3$'"),
    example("tail -qf --key", r#"produce; printed '"new":"record"' && printed captured"#).ends(End::Never),
    example("by-time/10:00..10:05", "printed order-4711"),
    example("append --key order-4711 $k", r#"topicfs cat $cluster orders/by-key/order-4711 | grep -qx '{"status":"paid"}'"#),
    example("now $k orders/append.jsonl", "has_key $cluster orders order-1 'a dead letter'"),
    example("billing --skip orders/3 --execute", "topicfs groups $cluster billing | grep -q 'orders  *3  *11 '"),
    example("backup $k snapshots", "same $cluster orders snapshots orders"),
    example("restore snapshots", "same $cluster orders $cluster orders-restored"),
    example("backup $k s3:", "same $cluster orders s3://backups/kafka orders"),

    // Mount
    example("mount -o up_to", "test -d /mnt/k/orders -a -d /mnt/k/customers").after("two_disks"),
    example("mount --config", "test $(wc -l < /mnt/k/orders/0/tail) = 5")
        .after("echo 'tail_records: 5' > topicfs.yaml; echo log.dirs=$PWD/data > /etc/kafka/server.properties"),
    example("mount -f", "test -s /mnt/k/orders/0/log").after("cp -r data/orders-0 .").ends(End::Never),
    example("topicfs mount", MOUNTED),
    example("mount.topicfs", "test $(wc -l < /mnt/k/orders/0/tail) = 5").after(YAML),
    example("topicfs umount", "test ! -e /mnt/k/orders").after("topicfs mount data /mnt/k"),
    example("demo --tour", "printed order-"),
    example("topicfs demo", "printed 'is mounted on'").ends(End::Never),
    example("topicfs index", "printed '^[0-9][0-9] partitions, [1-9][0-9]* bytes measured'"),

    // Read and search
    example("topics --sort", "lines 2 && printed '^app-logs'"),
    example("topics data orders", "printed '^2026-11-22T00:00Z .*##'"),
    example("topics --json", "printed '^orders$' && ! printed _schemas"),
    example("topicfs topics", "printed '^orders  *4 '"),
    example("ls -lh", "printed 'K .* orders/2/tail'"),
    example("sensors/schemas", "printed avsc"),
    example("topicfs ls", "printed '^orders$'"),
    example("--where '.value.total?", "printed total && ! printed shipped"),
    example("orders/follow.jsonl", "produce; printed 'new.*record'").ends(End::Never),
    example("--bookmark", "printed order-4711 && test -s orders.mark"),
    example("customers/table.jsonl", "printed 'Rosa Ulrich'"),
    example("> out.csv", "head -n 1 out.csv | grep -q key,value && grep -q order-4711 out.csv"),
    example("jq -r .key", "lines 4259 && printed '^order-4711$'"),
    example("by-offset/42.json", "printed '\"offset\": 42,'"),
    example(".value == null", r#"printed '"value":null' && ! printed '"value":"'"#),
    example("grep --in key", "printed order-4711 && ! printed order-5511"),
    example("orders/info", "printed '^partitions  *3$'"),
    example("brokers.tsv", "printed 127.0.0.1"),
    example("tail-10.jsonl", "lines 10"),
    example("by-time/2026-11-27T10:00", "printed 2026-11-27T11 && ! printed 2026-11-27T13"),
    example("payments/0@uncommitted", r#"printed '"topic":"payments"'"#),
    example("--format arrow", "grep -q weightGrams shipments.arrows"),
    example("next.jsonl", "lines 3 && printed order-5077"),
    example("head --pretty", "test $(grep -c '^orders/.  offset' stdout) = 10"),
    example("head -n 1 --from 42", r#"lines 1 && printed '"offset":42,'"#),
    example("tail -5 --pretty", "test $(grep -c '^orders/.  offset' stdout) = 5"),
    example("tail -5 --format", "lines 5 && printed order-4711"),
    example("tail -f", "produce; printed 'new.*record'").ends(End::Never),
    example("tail -qf", "lines 20").ends(End::Never),
    example("grep order-5511", "printed '^orders/./by-offset/.*order-5511'"),
    example("grep -i", "printed '^app-logs/'"),
    example("grep --newest-first", "lines 1 && printed source=carrier"),
    example("grep -F", "printed order-4711 && printed order-4712").after("printf 'order-%s\\n' 4711 4712 > ids.txt"),
    example("topicfs grep", "printed order-4711"),
    example("topicfs splits", "test $(wc -l < splits) = 4"),
    example("xargs -a splits", "test $(cat part-* | wc -l) = $(topicfs cat --count s3://backups/kafka orders)"),
    example("--summary", "printed '^warehouse .* orders/./by-offset/10'"),
    example("groups data --topic", "printed '^warehouse  *orders  *0  *1000 ' && ! printed payments"),
    example("groups data", "printed '^warehouse  *orders  *0  *1000  *1506  *506 '"),
    example("warehouse --skip", "printed '^orders  *1  *10  *11 '"),
    example("warehouse --to", "grep -qx orders,1,10 old-offsets.csv && topicfs groups $cluster warehouse | grep -q 'orders  *1  *0 '"),

    // Write, copy and back up
    example("append --key order-1", "has_key $cluster orders order-1 shipped"),
    example("orders events.json", "has_key $cluster orders order-4 tea").after(r#"echo '{"key":"order-4","value":{"item":"tea"}}' > events.json"#),
    example("notes notes.txt", "topicfs topics $cluster notes | grep -q '^notes  *6  *3 '").after("seq 3 > notes.txt"),
    example("< values.txt", "last_of data orders/0 '^3$'").after("seq 3 > values.txt"),
    example("append -K", "has_key data orders order-2 paid").after("echo order-2:paid > keys-and-values.txt"),
    example("append --input json", "topicfs grep -q indented data orders").after(r#"printf '{\n  "indented": true\n}\n' > indented.json"#),
    example("< sheet.csv", "has_key $cluster customers customer-1 Ada").after(r"printf 'key,value\ncustomer-1,Ada\n' > sheet.csv"),
    example("value_schema=latest", r#"last_of data shipments/0/tail-1.jsonl 'order-2.*"value_schema":8'"#)
        .after(r#"echo '{"order":"order-2","status":"SHIPPED"}' > shipments.json"#),
    example("append --tombstone", r#"last_of $cluster customers/0/tail-1.jsonl 'u0000[*]","value":null'"#),
    example("append @prod", "has_key $cluster orders order-3 again").after("echo again | topicfs append -k order-3 $cluster orders-dlt"),
    example("cat /var/tmp/cut", r#"printed '"offset":1505,'"#),
    example("topicfs cat", "printed order-4711"),
    example("copy --resume --follow", "produce; ! topicfs cat saved orders/by-key/order-4711.jsonl | cmp -s - copied")
        .after("topicfs cat saved orders/by-key/order-4711.jsonl > copied").ends(End::Never),
    example("9092 orders-restored", "same saved orders $cluster orders-restored"),
    example("test.properties", "same $cluster orders $new_cluster orders"),
    example("copy --create", "same $cluster orders saved orders"),
    example("backup --keep", "same $cluster orders s3://backups/prod orders"),
    example("--list -o last_runs", "lines 2"),
    example("backup --list", "lines 3"),
    example("backup --shard", "printed 'shard 0/4 has uploaded .* for run 3'"),
    example("backup --prune", "printed 'run'"),
    example("topicfs backup", "same $cluster payments /srv/backup payments").after("old_backup"),
    example("restore --execute --acls", "printed 'ALLOW\\|allow' && topicfs topics $new_cluster orders | grep -q forever"),
    example("--rename orders=old", "same /srv/backup orders $cluster old"),
    example("restore --execute", "same /srv/backup orders $new_cluster orders && topicfs groups $new_cluster billing"),
    example("topicfs restore", "printed orders && ! topicfs topics $new_cluster orders").after("old_backup"),

    // Inspect files
    example("verify --json", "printed '^damaged$'").after("two_disks; corrupt data-a").ends(End::Status(1)),
    example("verify -q", "printed '^orders-0/'")
        .after("cp -r data/orders-0 data/payments-0 .; corrupt .").ends(End::Status(1)),
    // The sample data has no metadata log.
    example("verify /etc/kafka", "said 'will start, and drop records of 13 partitions'").after(SINGLE_NODE).ends(End::Status(1)),
    example("verify -o last_runs", "said ' 0 problems'").after("old_backup"),
    example("topicfs verify", "said ' 0 problems'"),
    example("dump --print-data-log", "printed 'payload: {.order'").after("cp -r data/orders-0 data/meta.properties ."),
    example("dump --verify-index-only", "printed 'Dumping orders-0/.*timeindex'"),
    example("topicfs dump", "printed epoch && printed cluster.id"),
    example("diff old/", "printed '^orders.0: .*1506'").after("cp -r data-1 old; cp -r data-2 new").ends(End::Status(1)),
    example("broker-1", "printed '^orders.3: '"),
    example("diff --ignore-offsets", "printed 'orders.3'")
        .after("topicfs backup $cluster /srv/backup orders; topicfs restore --execute /srv/backup $new_cluster"),
    example("diff --json", r#"test $(grep -c '^{' stdout) = 1 && printed 1506"#).ends(End::Status(1)),
    example("data-2 orders", "printed 1506 && ! printed customers").ends(End::Status(1)),
    example("topicfs diff", "printed 1506 && printed customers").after(DIVERGED).ends(End::Status(1)),
    example("> evidence.txt", "grep -q data/orders-0/00000000000000000000.log evidence.txt"),
    example("manifest --json", "lines 1 && printed data/orders-0/").after("corrupt data").ends(End::Status(1)),
    example("> SHA256SUMS", "test -s SHA256SUMS"),
    example("sha256sum -c", "printed 'orders-0/00000000000000000000.log: OK'"),

    // Repair and clean
    example("salvage --dry-run", "printed orders && test ! -e /mnt/new/data").after("mkdir /mnt/new"),
    example("salvage -o /mnt/new", "same data orders /mnt/new/data orders"),
    example("orders/0.stray", "same data orders out orders")
        .after("rm -rf out; cp -r data/orders-0 data/orders-0.0123456789abcdef0123456789abcdef-stray"),
    example("salvage --json", "same data orders out orders && jq -e . report.json").after(NO_OUT),
    example("topicfs salvage", "same data orders out orders && test ! -e out/customers-0").after(NO_OUT),
    example("recover --dry-run", "printed 'would be cut: data/orders-0/'")
        .after("corrupt data; rm data/.kafka_cleanshutdown data/recovery-point-offset-checkpoint").ends(End::Status(1)),
    example("recover --quarantine", "test -s /var/tmp/cut/orders-0/*.cut-at-*"),
    example("recover --repair", "printed 'lost: offsets' && test -s /var/tmp/corrupt/orders-0/*.log")
        .after("printf XXXX | dd of=data/orders-0/00000000000000000000.log bs=1 seek=50000 conv=notrunc status=none"),
    example("reindex --dry-run", "printed 'would be rebuilt: data/orders-0/' && ! ls data/orders-0/*.index").after("rm data/orders-0/*.index"),
    example("reindex --into", "test -s indexes/orders-0/00000000000000000000.index"),
    example("topicfs reindex", "printed 'data/orders-0/00000000000000000000.index'"),
    example("truncate --dry-run", "printed orders && last_of data orders/0/offsets/latest 1506"),
    example("--keep /var/tmp/cut", "last_of data orders/0/offsets/latest '^12[23].$'").ends(End::AfterConfirmation),
    example("truncate --yes", "last_of data orders/0/offsets/latest '^12[23].$'").after("seq 20 | topicfs append data orders/0"),
    example("clean --dry-run -o", "printed 'retention.ms=7d (mount configuration)'"),
    example("clean --dry-run", "printed 'until you set a policy'"),
    example("clean --config", "last_of data app-logs/0/offsets/earliest 10693")
        .after("echo 'topics: {app-logs: {cleanup.policy: delete, retention.ms: -1, retention.bytes: 200KiB}}' > upkeep.yaml"),

    // Set up
    example("topicfs.yaml /var/lib/kafka/data", "printed '^order.: orders$'"),
    example("config check", "printed ': fine$'").after(YAML),
    example("cache --clear", "test -z \"$(find cache -type f -size +0)\""),
    example("cache -o", "printed /srv/cache"),
    example("topicfs cache", "printed cache/topicfs").after("topicfs index data/orders-0"),
    example("mkdir -p ~/.local", "test -d ~/.config/fish/completions"),
    example("completions bash", "source ~/.local/share/bash-completion/completions/topicfs && complete -p topicfs"),
    example("completions fish", "grep -q 'complete .*topicfs' ~/.config/fish/completions/topicfs.fish"),
    example("completions zsh", "zsh -fc 'compdef() { echo $2; }; source ~/.zshrc' | grep -qx topicfs"),
    example("man -l", "printed SYNOPSIS"),
    example("man --out", "test -s /usr/local/share/man/man1/topicfs-mount.1"),
];
