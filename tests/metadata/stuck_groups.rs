//! Groups and transactions in trouble, in logs that are written by hand.

use std::fs::{self, File};
use std::io::Write as _;
use std::time::{SystemTime, UNIX_EPOCH};

use kafka_protocol::records::Compression;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::batches::Plan;
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, has, wait_until};
use crate::common::process::Run;
use crate::common::script::{bash, sh};
use crate::common::shown::ShownRecord;

const OFFSETS: &str = "__consumer_offsets-0";
const MINUTE: i64 = 60_000;

/// A key and a value.
type Entry = (Vec<u8>, Option<Vec<u8>>);

/// A directory with the data directory `d`.
struct Data(TempDir);

/// A partition that is being written.
struct Log {
    file: File,
    next: i64,
    time: i64,
}

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

fn string(text: &str) -> Vec<u8> {
    [&(text.len() as i16).to_be_bytes()[..], text.as_bytes()].concat()
}

fn commit(group: &str, topic: &str, partition: i32, offset: Option<i64>) -> Entry {
    let value = |offset: i64| {
        [&[0, 3][..], &offset.to_be_bytes(), &[0xff; 4], &string(""), &now().to_be_bytes()].concat()
    };
    ([&[0, 1][..], &string(group), &string(topic), &partition.to_be_bytes()].concat(), offset.map(value))
}

/// A classic group with one member that reads these partitions.
fn group(name: &str, topic: &str, partitions: &[i32]) -> Entry {
    let int = |number: i32| number.to_be_bytes().to_vec();
    let sized = |bytes: Vec<u8>| [int(bytes.len() as i32), bytes].concat();
    let topics = [vec![0, 0], int(1), string(topic)].concat();
    let numbers = partitions.iter().flat_map(|number| int(*number)).collect();
    let assignment = [topics.clone(), int(partitions.len() as i32), numbers, int(-1)].concat();
    let member = [
        string("m"),
        vec![0xff; 2],
        string("app"),
        string("/h"),
        int(1),
        int(1),
        sized([topics, int(-1)].concat()),
        sized(assignment),
    ];
    let head = [
        vec![0, 3],
        string("consumer"),
        int(1),
        string("range"),
        string("m"),
        now().to_be_bytes().to_vec(),
        int(1),
    ];
    ([vec![0, 2], string(name)].concat(), Some([head.concat(), member.concat()].concat()))
}

/// The transaction of producer 7, with a time limit of a minute. It is open if it has a partition.
fn transaction(id: &str, topic: Option<&str>) -> Entry {
    let partitions = topic.map_or(vec![4, 0, 0, 0, 0], |topic| {
        [&[1, 0, 0, 0, 1][..], &string(topic), &[0, 0, 0, 1, 0, 0, 0, 0]].concat()
    });
    let value = [
        &[0, 0][..],
        &7_i64.to_be_bytes(),
        &[0, 0],
        &60_000_i32.to_be_bytes(),
        &partitions,
        &now().to_be_bytes(),
        &now().to_be_bytes(),
    ];
    ([vec![0, 0], string(id)].concat(), Some(value.concat()))
}

fn values(count: usize) -> Vec<Entry> {
    (0..count).map(|number| (b"key".to_vec(), Some(format!("value {number}").into_bytes()))).collect()
}

impl Data {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// Begins a partition whose records are so many minutes old.
    fn log(&self, name: &str, base: i64, minutes: i64) -> Log {
        let directory = self.0.path().join("d").join(name);
        fs::create_dir_all(&directory).unwrap();
        Log {
            file: File::create(directory.join(format!("{base:020}.log"))).unwrap(),
            next: base,
            time: now() - minutes * MINUTE,
        }
    }

    /// Returns the output and the messages of a script that must end with this status.
    #[track_caller]
    fn run(&self, code: i32, script: &str) -> (String, String) {
        let (got, output, said) = bash(self.0.path(), &format!("set -f -o pipefail; {script}"));
        assert_eq!(got, code, "{script}: {output}{said}");
        (output, said)
    }

    /// Returns some members of each line of JSON.
    #[track_caller]
    fn json(&self, script: &str, members: &[&str]) -> Value {
        let pick =
            |line: Value| members.iter().map(|member| line.get(member).unwrap().clone()).collect::<Value>();
        self.run(0, script).0.lines().map(|line| pick(serde_json::from_str(line).unwrap())).collect()
    }
}

impl Log {
    fn add_by(&mut self, producer: i64, entries: Vec<Entry>) -> &mut Self {
        let count = entries.len() as i64;
        let record = |(offset, (key, value))| ShownRecord {
            offset,
            timestamp: self.time,
            key: Some(key),
            value,
            headers: Vec::new(),
        };
        let plan = Plan::of((self.next..).zip(entries).map(record).collect(), Compression::None);
        self.write(&Plan { producer, is_transactional: producer >= 0, ..plan }, count)
    }

    fn add(&mut self, entries: Vec<Entry>) -> &mut Self {
        self.add_by(-1, entries)
    }

    fn marker(&mut self, producer: i64, commits: bool) -> &mut Self {
        self.write(&Plan::marker(self.next, producer, commits), 1)
    }

    fn write(&mut self, plan: &Plan, count: i64) -> &mut Self {
        self.file.write_all(&plan.bytes()).unwrap();
        self.next += count;
        self
    }
}

/// Groups that are behind in different ways.
fn troubled() -> Data {
    let data = Data::new();
    data.log("orders-0", 0, 90).add(values(1000));
    data.log("orders-1", 0, 5).add(values(10));
    data.log("orders-2", 0, 0);
    data.log("trimmed-0", 150, 30).add(values(50));
    data.log("paid-0", 0, 2).add_by(1, values(2)).marker(1, true).add_by(1, values(3)).marker(1, false);
    let commits = [
        ("stuck", "orders", 1, 10),
        ("fine", "orders", 1, 10),
        ("slow.app+1", "orders", 1, 4),
        ("ahead", "orders", 0, 5000),
        ("ahead", "orders", 1, 10),
        ("overtaken", "trimmed", 0, 10),
        ("at-marker", "paid", 0, 6),
        ("at-aborted", "paid", 0, 2),
        ("wraps", "orders", 0, i64::MIN + 2000),
        ("wraps", "trimmed", 0, i64::MIN + 2000),
        ("wraps", "orders", 1, i64::MIN),
    ];
    let commits =
        commits.map(|(group, topic, partition, offset)| commit(group, topic, partition, Some(offset)));
    let groups = vec![
        group("stuck", "orders", &[0, 1]),
        group("fine", "orders", &[1, 2]),
        group("idle", "orders", &[]),
    ];
    data.log(OFFSETS, 0, 0).add(groups).add(commits.to_vec());
    data
}

#[test]
fn a_sum_with_an_unknown_part_is_unknown() {
    let lags = troubled().run(0, "topicfs cat d groups.tsv | cut -f 1,6 | tr '\t\n' '= '").0;
    assert_eq!(
        lags,
        "ahead=- at-aborted=5 at-marker=1 fine=0 idle=- overtaken=190 slow.app+1=6 stuck=- wraps=- "
    );
}

#[test]
fn the_summary_begins_with_the_oldest_unread_record() {
    let data = troubled();
    let expected = json!([
        ["stuck", true, "orders/0/by-offset/0", 1, 0],
        ["wraps", true, "orders/0/by-offset/0", 0, 0],
        ["overtaken", true, "trimmed/0/by-offset/150", 0, 1],
        ["slow.app+1", true, "orders/1/by-offset/4", 0, 0],
        ["at-aborted", true, "paid/0/by-offset/3", 0, 0],
        ["ahead", null, null, 0, 0],
        ["at-marker", false, null, 0, 0],
        ["fine", false, null, 0, 0],
        ["idle", null, null, 0, 0],
    ]);
    let members = ["group", "waiting", "oldest_unread", "uncommitted_partitions", "overtaken_partitions"];
    assert_eq!(data.json("topicfs groups d --summary --json", &members), expected);
    let committed = "topicfs groups -o isolation=read_committed d at-aborted --summary --json";
    assert_eq!(data.json(committed, &["lag", "waiting"]), json!([[5, false]]));
    let (table, said) = data.run(0, "topicfs groups d --summary | tr -s ' ' | sed -n 1,2p");
    let header = "GROUP STATE MEMBERS LAG WAITING AGE OLDEST-UNREAD NOTE";
    assert_eq!(
        table,
        format!("{header}\nstuck Stable 1 - yes 1h30m orders/0/by-offset/0 no commit in 1 partition\n")
    );
    assert_eq!(
        said,
        "topicfs: orders/0 is unknown: the committed offset 5000 is past the log end offset (1000)\n"
    );
    assert!(
        data.run(0, "topicfs groups d overtaken")
            .1
            .contains("retention has deleted 140 unread offsets in 1 partition")
    );
}

#[test]
fn the_files_and_names_of_a_group_lead_to_its_next_records() {
    let data = troubled();
    let same = |ours: &str, theirs: &str| {
        assert_eq!(
            data.run(0, &format!("topicfs cat d {ours}")).0,
            data.run(0, &format!("topicfs cat d {theirs}")).0
        );
    };
    same("groups/stuck/next.jsonl", "orders/0/by-offset/0.jsonl");
    same("groups/at-aborted/next.jsonl", "paid/0@uncommitted/by-offset/3.jsonl");
    data.run(1, "topicfs cat d trimmed/0/by-offset/group-overtaken...txt");
    same("trimmed/0@salvaged/by-offset/group-overtaken...txt", "trimmed/0/log");
    for name in
        ["N", "N.json", "N+2.txt", "N~3..+5.jsonl", "..N.tsv", "N~1..N+1.txt", "N../00000000000000000005"]
    {
        let path = |offset| format!("orders/1/by-offset/{}", name.replace('N', offset));
        same(&path("group-slow%2Eapp%2B1"), &path("4"));
    }
    assert_eq!(data.run(0, "topicfs cat d orders/1/offsets/group-fine").0, "10\n");
    assert_eq!(
        data.json("topicfs cat d groups/ahead/next.jsonl", &["partition", "offset"]),
        json!([[0, 5000]])
    );
    let Some(mounted) = Mounted::new(data.0.path().join("d")) else { return };
    assert_eq!(
        fs::read_to_string(mounted.path("orders/1/by-offset/group-slow%2Eapp%2B1..+2.txt")).unwrap(),
        "value 4\nvalue 5\n"
    );
    assert_eq!(fs::read_to_string(mounted.path("groups/stuck/offsets.jsonl")).unwrap().lines().count(), 2);
}

#[test]
fn a_consumer_is_not_said_to_wait_behind_damage() {
    let data = Data::new();
    data.log("orders-0", 0, 0).add(values(1)).add(values(1)).add(values(1));
    data.log(OFFSETS, 0, 0).add(vec![commit("g", "orders", 0, Some(1))]);
    data.run(0, "printf X | dd of=d/orders-0/00000000000000000000.log bs=1 seek=150 conv=notrunc");
    assert_eq!(data.json("topicfs cat d groups/g/offsets.jsonl", &["lag", "waiting"]), json!([[2, null]]));
    assert!(data.run(2, "topicfs groups d g --skip orders/0").1.contains("is corrupt at position"));
}

#[test]
fn a_commit_in_a_transaction_is_shown_and_does_not_bring_a_deleted_group_back() {
    if !has("jq") {
        return;
    }
    let data = Data::new();
    data.log("orders-0", 0, 0).add(values(10));
    let (mut log, at) = (data.log(OFFSETS, 0, 0), |group, partition, offset| {
        commit(group, "orders", partition, Some(offset))
    });
    log.add(vec![at("g", 0, 3), at("h", 0, 3)]).add_by(5, vec![at("g", 0, 4)]).marker(5, false);
    log.add_by(7, vec![at("g", 0, 8), at("g", 1, 2), at("deleted", 0, 1)])
        .add(vec![commit("deleted", "orders", 0, None)]);
    let pending = || {
        data.json(
            "topicfs groups d --json",
            &["group", "partition", "offset", "commit_pending", "pending_offset"],
        )
    };
    assert_eq!(pending(), json!([["g", 0, 3, true, 8], ["g", 1, null, true, 2], ["h", 0, 3, false, null]]));
    assert_eq!(data.run(0, "topicfs cat d groups/g/info.json | jq .pending_commits").0, "2\n");
    let history = || data.json("topicfs cat d groups/g/commits.jsonl", &["offset", "transaction", "record"]);
    assert_eq!(history(), json!([[3, null, 0], [4, "aborted", 2], [8, "open", 4], [2, "open", 5]]));
    log.marker(7, true).add(vec![commit("g", "orders", 1, None)]);
    assert_eq!(pending(), json!([["g", 0, 8, false, null], ["h", 0, 3, false, null]]));
    assert_eq!(history().as_array().unwrap()[3..], [json!([2, "committed", 5]), json!([null, null, 9])]);
}

#[test]
fn a_transaction_hangs_only_beyond_its_time_limit() {
    for (producer, minutes, hangs) in [(7, 0, "-"), (7, 2, "yes"), (8, 2, "-"), (8, 16, "yes")] {
        let data = Data::new();
        data.log("__transaction_state-0", 0, 0).add(vec![transaction("known", None)]);
        data.log("orders-0", 0, minutes).add_by(producer, values(1));
        let line = data.run(0, "topicfs cat d transactions.tsv | grep orders-0 | cut -f 8-").0;
        assert_eq!(
            (line.split('\t').next(), line.contains("abort")),
            (Some(hangs), hangs == "yes"),
            "{producer} {minutes}"
        );
    }
}

#[test]
fn info_of_a_large_log_names_the_transaction_that_holds_it() {
    let data = Data::new();
    data.log("__transaction_state-0", 0, 0).add(vec![transaction("open-1", Some("pay"))]);
    for name in ["pay-0", "other-0"] {
        let mut log = data.log(name, 0, 0);
        log.add_by(7, values(1));
        (0..20).for_each(|_| _ = log.add(vec![(Vec::new(), Some(vec![b'x'; 100_000]))]));
    }
    let held =
        |topic| data.run(0, &format!("topicfs cat -o cache_dir=$PWD/cache d {topic}/0/info | grep held")).0;
    assert_eq!(held("pay"), "held by transaction     open-1\n");
    assert!(held("other").contains("unknown; offsets/last-stable and transactions.tsv"));
}

#[test]
fn a_partition_that_has_lost_its_segments_makes_groups_and_lags_unknown() {
    let data = Data::new();
    // Of two partitions, `b` belongs into the first and `a` into the second.
    data.log(OFFSETS, 0, 0).add(vec![commit("b", "orders", 0, Some(0))]);
    let checkpoint =
        r"printf '0\n2\norders 0 1000\n__consumer_offsets 1 1000\n' > d/recovery-point-offset-checkpoint";
    data.run(0, &format!("mkdir d/orders-0 d/__consumer_offsets-1; {checkpoint}"));
    assert!(
        data.run(2, "topicfs groups d a")
            .1
            .contains("group a is not known: it belongs to partition 1 of __consumer_offsets")
    );
    assert!(data.run(1, "topicfs cat d groups/a/offsets.tsv").1.contains("group a is not known"));
    let (table, said) = data.run(0, "topicfs groups d b | tr -s ' '");
    assert!(table.ends_with("b orders 0 0 - - - - -\n"), "{table}");
    assert_eq!(said, "Consumer group 'b' has no active members.\n");
}

#[test]
fn one_line_says_why_a_table_is_empty_or_a_file_is_missing() {
    let (data, empty) = (troubled(), Data::new());
    empty.log(OFFSETS, 0, 0);
    for (data, code, command, cause) in [
        (&empty, 0, "groups d", "there is no group"),
        (&empty, 0, "groups d --summary", "there is no group"),
        (&empty, 0, "cat d groups.tsv", "there is no group"),
        (&data, 0, "groups d idle", "idle: the group has no commit and no assignment"),
        (&data, 0, "cat d groups/fine/next.jsonl", "the group has no unread records"),
        (&data, 0, "cat d groups/ahead/members.tsv", "no members"),
        (&data, 1, "cat d transactions.tsv", "no topic __transaction_state"),
        (&data, 1, "cat d/orders-0 groups/g/offsets.tsv", "no topic __consumer_offsets"),
        (&data, 1, "cat d trimmed/0/by-offset/10.json", "the log begins at offset 150"),
        (&data, 1, "cat d paid/0/by-offset/2", "a transaction marker"),
        (
            &data,
            1,
            "cat d orders/0/by-offset/group-stuck...txt",
            "the group stuck has no commit for this partition",
        ),
    ] {
        let (output, said) = data.run(code, &format!("topicfs {command}"));
        assert!(
            output.is_empty() && said.lines().count() == 1 && said.contains(cause),
            "{command}: {output}{said}"
        );
    }
}

#[test]
fn a_plan_shows_the_offsets_that_would_be_skipped_or_repeated() {
    let data = troubled();
    let plan = |arguments: &str| {
        data.json(
            &format!("topicfs groups d {arguments} --json"),
            &["partition", "old_offset", "new_offset", "skipped", "repeated"],
        )
    };
    assert_eq!(plan("stuck --skip orders/0"), json!([[0, null, 1, 1, 0]]));
    assert_eq!(plan("at-aborted --skip paid/0"), json!([[0, 2, 4, 1, 0]]));
    assert_eq!(
        plan("stuck --to latest"),
        json!([[0, null, 1000, 1000, 0], [1, 10, 10, 0, 0], [2, null, 0, 0, 0]])
    );
    assert_eq!(
        plan("stuck --to last-1h"),
        json!([[0, null, 1000, 1000, 0], [1, 10, 0, 0, 10], [2, null, 0, 0, 0]])
    );
    assert_eq!(plan("overtaken --to earliest"), json!([[0, 10, 150, 0, 0]]));
    assert_eq!(plan("ahead --to 990 --topic orders/0"), json!([[0, 5000, 990, 0, 10]]));
    for text in [
        r"\norders,0,-1\norders,1,7\n",
        r#"\xef\xbb\xbfTopic;Partition;Offset;\r\n"orders";0;-1;\r\n;;;\r\norders; 1; 7;\r\n"#,
        r#"stuck,orders,1,7\n"other,""x""",orders,1,8\nstuck,orders,0,-1"#,
    ] {
        assert_eq!(
            plan(&format!("stuck --from-file <(printf '{text}')")),
            json!([[0, null, null, 0, 0], [1, 10, 7, 0, 3]])
        );
    }
    for (arguments, cause) in [
        ("fine --skip orders/1", "orders/1: the group has no unread record to skip"),
        ("fine --skip orders/9", "orders/9: the source has no such partition"),
        ("fine --to 11 --topic orders/1", "offset 11 is past the log end offset (10)"),
        ("fine --to soon", "--to soon: expected"),
        ("fine --to latest --execute", "needs a live cluster"),
        ("fine --execute", "--skip"),
        ("--to latest", "GROUP"),
        ("fine --from-file <(echo orders,1,1.2E+9)", "line 1: expected TOPIC,PARTITION,OFFSET"),
        (
            r"fine --from-file <(printf 'orders,1,1\norders,1,2')",
            "line 2: orders/1 is listed twice, with the offsets 1 and 2",
        ),
        (r"fine --from-file <(printf 'orders,1,1\norders,0,1,005')", "line 2: found 4 columns"),
        (r"fine --from-file <(printf 'a&amp;b,0,1\norders,1,1')", "line 2: found 3 columns"),
        (r"fine --from-file <(printf 'orders,1,1\norders,9,1')", "line 2: orders/9: the source has no such"),
        (
            r"fine --from-file <(printf '\n\norders,1,11')",
            "line 3: orders/1: offset 11 is past the log end offset (10)",
        ),
        ("fine --from-file <(echo other,orders,1,1)", "no offset for the group fine"),
    ] {
        let (output, said) = data.run(2, &format!("topicfs groups d {arguments}"));
        assert!(output.is_empty() && said.contains(cause), "{arguments}: {said}");
    }
}

#[test]
fn a_watch_shows_the_rates_and_when_the_lag_is_gone() {
    let data = Data::new();
    let (mut orders, mut offsets) = (data.log("orders-0", 0, 1), data.log(OFFSETS, 0, 0));
    orders.add(values(100));
    offsets.add(vec![commit("g", "orders", 0, Some(0))]);
    let mut watch = sh(data.0.path(), "exec topicfs groups d --watch --interval 1 --json > looks").start();
    let mut look_with_lag = |lag: i64| {
        let find = || {
            let text = fs::read_to_string(data.0.path().join("looks")).unwrap_or_default();
            text.lines()
                .filter_map(|line| serde_json::from_str::<Value>(line).ok())
                .find(|look| look["lag"] == lag)
        };
        wait_until("the lag is shown", || watch.has_ended() || find().is_some());
        let look = find().unwrap();
        ["produced_per_s", "consumed_per_s", "caught_up_in_s"].map(|name| look[name].as_f64())
    };
    assert_eq!(look_with_lag(100), [None; 3]);
    orders.add(values(20));
    assert!(matches!(look_with_lag(120), [Some(0.001..), Some(0.0), None]));
    offsets.add(vec![commit("g", "orders", 0, Some(60))]);
    let [produced, consumed, seconds] = look_with_lag(60).map(Option::unwrap);
    assert!(
        (consumed / produced - 3.0).abs() < 1e-6 && (seconds * (consumed - produced) - 60.0).abs() < 1e-6
    );
}

#[test]
fn a_topic_that_no_member_reads_does_not_make_a_group_stuck() {
    let data = Data::new();
    data.log("old-0", 0, 600).add(values(5));
    data.log("new-0", 0, 1).add(values(5));
    let mut offsets = data.log(OFFSETS, 0, 0);
    for name in ["moved", "stuck", "down"] {
        offsets.add(vec![commit(name, "old", 0, Some(1)), commit(name, "new", 0, Some(5))]);
    }
    offsets.add(vec![group("moved", "new", &[0]), group("stuck", "old", &[0])]);
    assert_eq!(
        data.json("topicfs groups d --summary --json", &["group", "lag", "waiting", "left_topics"]),
        json!([["down", 4, true, []], ["stuck", 4, true, ["new"]], ["moved", 4, false, ["old"]]])
    );
    assert!(
        data.run(0, "topicfs groups d moved --summary").0.contains("has left old, which no member reads")
    );
}

/// A snapshot (0) or an update (1) of the share group `g`, with the delivery states of single offsets.
fn share_state(kind: u8, partition: u8, start: i64, states: &[(usize, u8)]) -> Entry {
    let (epochs, times) = if kind == 0 { (12, 16) } else { (8, 0) };
    let mut value = [vec![0; 2 + epochs], start.to_be_bytes().to_vec(), vec![0; times]].concat();
    value.push(states.len() as u8 + 1);
    for (offset, state) in states {
        value.extend([(*offset as i64).to_be_bytes().repeat(2), vec![*state, 0, 1, 0]].concat());
    }
    value.push(0);
    ([vec![0, kind], string("g"), vec![7; 16], vec![0, 0, 0, partition]].concat(), Some(value))
}

/// Each partition has another history of acknowledgements, releases, snapshots and resets. The state of the last one is deleted.
#[test]
fn a_share_group_gets_its_first_unfinished_record() {
    const PARTITIONS: u8 = 60;
    let data = Data::new();
    let numbers = (0..PARTITIONS).flat_map(|number| [0, 0, 0, number]).collect();
    let topics = [vec![0, 0, 1, 2], vec![7; 16], vec![2, b't', PARTITIONS + 1], numbers, vec![0, 1, 0]];
    let key = |kind| [vec![0, kind], string("g")].concat();
    data.log(OFFSETS, 0, 0).add(vec![(key(11), Some(vec![0; 15])), (key(15), Some(topics.concat()))]);
    let mut log = data.log("__share_group_state-0", 0, 0);
    let mut expected = Vec::new();
    for partition in 0..PARTITIONS {
        data.log(&format!("t-{partition}"), 0, 0).add(values(6));
        let mut random = Numbers::new(partition.into());
        let (mut start, mut states) = (0, [0; 6]);
        let mut entries = vec![share_state(0, partition, 0, &[])];
        let next = |states: &[u8]| states.iter().position(|state| *state == 0);
        for _ in 0..partition {
            let offset = random.below(6);
            let action = random.below(20);
            if action == 0 {
                states = [0; 6];
            }
            if action < 6 {
                start = next(&states).unwrap_or(6) as i64;
            }
            if action < 3 {
                entries.push(share_state(
                    0,
                    partition,
                    start,
                    &Vec::from_iter(states.into_iter().enumerate()),
                ));
            } else {
                states[offset] = states[offset].max([0, 2, 4][random.below(3)]);
                entries.push(share_state(
                    1,
                    partition,
                    if action < 15 { start } else { -1 },
                    &[(offset, states[offset])],
                ));
            }
        }
        log.add(entries);
        let lag: i64 = states.iter().map(|state| i64::from(*state == 0)).sum();
        expected.push(json!([start, next(&states), lag, lag > 0]));
    }
    log.add(vec![(share_state(0, PARTITIONS - 1, 0, &[]).0, None)]);
    *expected.last_mut().unwrap() = json!([null, null, null, null]);
    let shown =
        data.json("topicfs cat d groups/g/offsets.jsonl", &["offset", "next_offset", "lag", "waiting"]);
    assert_eq!(shown, json!(expected));
    let (partition, moved) =
        expected.iter().enumerate().find(|(_, one)| one[1].as_i64() > one[0].as_i64()).unwrap();
    let script = format!("topicfs cat d t/{partition}/by-offset/group-g..+1.jsonl");
    assert_eq!(data.json(&script, &["offset"]), json!([[moved[1]]]));
}
