//! The names, times and hints that people meet every day.

use std::path::Path;

use crate::common::mounted::{Mounted, can_mount, has, is_root, wait_until};
use crate::common::reader::Reader;
use crate::common::sample;
use crate::common::script::{bash, made_by};
use crate::common::simulated::SimulatedCluster;

#[track_caller]
fn output(directory: &Path, script: &str) -> String {
    let (code, output, said) = bash(directory, &format!("set -eo pipefail; {script}"));
    assert_eq!(code, 0, "{script}: {output}{said}");
    output
}

/// Returns what a terminal shows.
fn on_terminal(directory: &Path, command: &str) -> String {
    output(directory, &format!("TERM=xterm script -qec '{command}' /dev/null | tr -d '\\r'"))
}

#[test]
fn a_topic_has_the_unlisted_names_of_all() {
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    for name in
        ["log", "tail.tsv", "tail-10.jsonl", "head-3", "by-key/order-4711.jsonl", "by-time/2026-11-28/10.txt"]
    {
        output(mount.point(), &format!("test -s orders/{name}; cmp orders/{name} orders/all/{name}"));
    }
    assert_eq!(
        output(mount.point(), "test -f orders/follow; ls orders"),
        "0\n1\n2\nREADME.txt\ngroups.tsv\ninfo\ninfo.json\n"
    );
    for (named, file) in [("orders", "orders/all/log"), ("app-logs/", "app-logs/all/log")] {
        let file = mount.path(file).display().to_string();
        output(
            data.path(),
            &format!(
                "topicfs cat data {named} | cmp - {file}; topicfs tail -7 data {named} | cmp - <(tail -7 {file})"
            ),
        );
    }
}

#[test]
fn a_topic_is_followed_from_a_time_on() {
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    let expected = output(mount.point(), "cat orders/by-time/2026-11-28T23...txt");
    assert!(expected.starts_with('{') && expected.lines().count() > 3, "{expected}");
    assert_ne!(bash(mount.point(), "ls orders/by-time/2026-11-28T23..").0, 0, "it must not look empty");
    let follower = Reader::start(&["cat"], &mount.path("orders/by-time/2026-11-28T23../follow"));
    wait_until("the records of the last hour are printed", || follower.has_printed(expected.as_bytes()));
}

#[test]
fn pretty_records_name_a_missing_schema() {
    let data = sample::data();
    for command in ["cat --pretty data sensors/head-1", "tail -1 --pretty data sensors"] {
        assert!(
            on_terminal(data.path(), &format!("topicfs {command} -o schemas_topic=")).contains("They need"),
            "{command}"
        );
        assert!(!on_terminal(data.path(), &format!("topicfs {command}")).contains("topicfs:"), "{command}");
    }
}

#[test]
fn a_topic_of_leftovers_does_not_look_empty() {
    let data = made_by(
        "mkdir data; echo x | topicfs append --create data t/0; mv data/t-0 data/t-0.0123456789abcdef0123456789abcdef-delete",
    );
    let json = output(data.path(), "topicfs topics --json data");
    assert!(json.contains(r#""partitions":0,"records":null,"bytes":null"#), "{json}");
}

#[test]
fn tail_gives_advice_for_the_records_that_it_shows() {
    let data = sample::data();
    output(
        data.path(),
        "mkdir new; topicfs copy --create data sensors/0 new t; echo text | topicfs append new t/0",
    );
    assert_eq!(on_terminal(data.path(), "topicfs tail -1 new t/0/log"), "text\n");
}

#[test]
fn a_topic_with_an_unreadable_partition_stays_in_a_pattern() {
    let data = made_by("mkdir data; for t in a b; do echo $t | topicfs append --create data $t/0; done");
    std::fs::create_dir(data.path().join("data/b-1")).unwrap();
    std::fs::set_permissions(
        data.path().join("data/b-1"),
        std::os::unix::fs::PermissionsExt::from_mode(0o000),
    )
    .unwrap();
    let mut command = crate::common::mounted::topicfs();
    if is_root() {
        command = std::process::Command::new("setpriv");
        command.args(["--bounding-set=-dac_override,-dac_read_search", env!("CARGO_BIN_EXE_topicfs")]);
    }
    let Some(mount) = Mounted::by(command, data.path().join("data"), "noxattr") else { return };
    let (code, printed, said) = bash(mount.point(), "cat [ab]/log");
    assert!(code == 1 && printed == "a\n" && said.contains("b/log"), "{code}: {printed}{said}");
}

#[test]
fn followed_topics_print_only_records() {
    let cluster = SimulatedCluster::start(3, 0);
    let old: Vec<_> = (0..3).map(|partition| cluster.fill(partition, 0..2, 1)).collect();
    let spec = cluster.spec();
    let tail = |more: &[&str], path| {
        let words = [&[env!("CARGO_BIN_EXE_topicfs"), "tail", "-f", "-n", "6", &spec], more].concat();
        Reader::start(&words, Path::new(path))
    };
    let (quiet, merged) = (tail(&["-q"], "t/*/log.tsv"), tail(&[], "t/log.tsv"));
    wait_until("the old records are printed", || {
        quiet.has_printed(old.concat().as_bytes()) && merged.printed().len() == old.concat().len()
    });
    let (before, new) = (merged.printed(), cluster.fill(1, 2..4, 1));
    wait_until("no title precedes the new records", || quiet.has_printed((old.concat() + &new).as_bytes()));
    wait_until("the topic shows them too", || merged.has_printed(&[&before, new.as_bytes()].concat()));
}

#[test]
fn local_time_is_that_of_date() {
    let data = made_by(
        r#"mkdir data
        for zone in UTC Asia/Kolkata EST5EDT,M3.2.0,M11.1.0; do
            printf '{"timestamp":%s000,"value":"%s"}\n' "$(TZ=$zone date -d '2026-07-01 10:02' +%s)" $zone
        done | topicfs append --create data t/append.jsonl"#,
    );
    for zone in ["UTC", "Asia/Kolkata", "EST5EDT,M3.2.0,M11.1.0"] {
        let script =
            format!("TZ={zone} topicfs cat -o timezone=local data t/by-time/2026-07-01T10:00..10:05.txt");
        assert_eq!(output(data.path(), &script), format!("{zone}\n"));
    }
    let searched = "topicfs grep --format txt --from 2026-07-01T10:00 --to 10:05 UTC data";
    assert_eq!(output(data.path(), searched), "UTC\n");
    assert_eq!(bash(data.path(), "TZ=Nowhere/Land topicfs ls -o timezone=local data").0, 2);

    let notes = |command: &str| on_terminal(data.path(), command).matches("is read as UTC").count();
    let two_files = "data t/by-time/2026-07-01T10.txt t/0/by-time/today.txt";
    assert_eq!(notes(&format!("TZ=Asia/Kolkata topicfs cat {two_files}")), 1);
    assert_eq!(notes(&format!("TZ=Asia/Kolkata {searched}")), 1);
    assert_eq!(notes(&format!("TZ=UTC topicfs cat {two_files}")), 0);
    assert_eq!(notes(&format!("TZ=Asia/Kolkata topicfs cat -o timezone=UTC {two_files}")), 0);
    assert_eq!(
        notes("TZ=Asia/Kolkata topicfs cat data t/by-time/2026-07-01T10Z.txt t/by-time/last-1h.txt"),
        0
    );
    assert_eq!(bash(data.path(), &format!("TZ=Asia/Kolkata topicfs cat {two_files}")).2, "");
}

#[test]
fn pretty_records_can_not_drive_the_terminal() {
    let lines = r#"
{"timestamp":0,"key":"k\u001b[2J","value":"one\u009b\r\nt/0  offset 9\u202e","headers":[["h\n",{"base64":"/xs="}],["bare",null]]}
{"timestamp":1,"key":"{\"id\":1}","value":"{\"a\" :[1.10, {}, \"x\\\"\u009b,\"],\n\"a\":12345678901234567890123}"}
{"timestamp":2,"key":"gone","value":null}
{"timestamp":3,"value":{"base64":"G1sw/w=="}}"#;
    let data = made_by(&format!("mkdir data; topicfs append --create data t/0.jsonl <<'END'{lines}\nEND"));
    let expected = r#"t/0  offset 0  1970-01-01 05:30:00.000 IST
key     k\u{1b}[2J
header  h\n=\xff\u{1b}
header  bare
value   one\u{9b}\r
        t/0  offset 9\u{202e}

t/0  offset 1  1970-01-01 05:30:00.001 IST
key     {
          "id": 1
        }
value   {
          "a": [
            1.10,
            {},
            "x\"\u009b,"
          ],
          "a": 12345678901234567890123
        }

t/0  offset 2  1970-01-01 05:30:00.002 IST
key     gone
tombstone

t/0  offset 3  1970-01-01 05:30:00.003 IST
value   \u{1b}[0\xff

"#;
    for words in ["cat data t", "tail -4 data t/0/log.csv", "cat -o value=json data t/0/by-offset/{0..3}"] {
        assert_eq!(
            output(data.path(), &format!("TZ=Asia/Kolkata topicfs {words} --pretty")),
            expected,
            "{words}"
        );
    }
    let command = "TZ=Asia/Kolkata topicfs cat --pretty data t";
    assert_eq!(on_terminal(data.path(), &format!("NO_COLOR=1 {command}")), expected);
    assert!(on_terminal(data.path(), &format!("NO_COLOR= {command}")).contains("\x1b[1;34m\"id\"\x1b[0m"));
    let (code, printed, said) = bash(data.path(), "topicfs cat --pretty data t/0/segments/*.log t/info");
    assert!(code == 2 && printed.is_empty() && said.contains("needs a file of records"), "{said}");
}

#[test]
fn pretty_values_are_indented_as_by_jq() {
    if has("jq") {
        let ours = "topicfs cat --pretty data shipments/head-300 | sed -n 's/^\\(value   \\|        \\)//p'";
        output(
            sample::data().path(),
            &format!("cmp <({ours}) <(topicfs cat data shipments/all@decoded/head-300 | jq .)"),
        );
    }
}

#[test]
fn tail_prints_whole_records() {
    let data = made_by(r"mkdir data; printf 'a\nb\0c\nd\0e\nf\0' | topicfs append --create data t/0.nul");
    for file in
        ["t", "t/0", "t/0/log", "t/log", "t/0/tail", "t/0/by-offset/0..3.txt", "t/by-time/last-1h...txt"]
    {
        for (command, expected) in [
            ("tail -n 1", "e\nf\n"),
            ("tail -n 2", "c\nd\ne\nf\n"),
            ("tail -n 4", "a\nb\nc\nd\ne\nf\n"),
            ("tail -n +3", "e\nf\n"),
            ("tail -n 0", ""),
            ("head -n 1", "a\nb\n"),
        ] {
            let answer = bash(data.path(), &format!("topicfs {command} data {file}"));
            assert_eq!(answer, (0, expected.to_owned(), String::new()), "{command} {file}");
        }
    }
    assert_eq!(bash(data.path(), "topicfs tail -n 1 data t/0/info | wc -l").1, "1\n");
}

#[test]
fn tail_prints_no_more_records_if_the_log_grows_meanwhile() {
    for words in ["t", "t/0/log", "t/log", "t/0/tail.jsonl", "--where true t", "t/0/log.csv | sed 1d"] {
        let add = r"head -c 900000 /dev/zero | tr '\0' x | topicfs append --create data t/0";
        let data = made_by(&format!("mkdir data; for _ in 1 2 3 4 5 6 7 8; do {add}; done"));
        // The pipe is full long before the last record, so `tail` waits while the log grows.
        let script = format!("topicfs tail -n 7 data {words} | {{ head -c 1; {add}; cat; }} | wc -l");
        assert_eq!(bash(data.path(), &script).1, "7\n", "{words}");
    }
}

#[test]
fn habits_of_other_tools_get_a_hint() {
    let data = sample::data();
    std::fs::create_dir(data.path().join("k")).unwrap();
    let mut cases = vec![
        ("mount k kafka://host:1", "`topicfs mount kafka://host:1 k`"),
        ("mount k kafka://me:secret@host", "`topicfs mount kafka://... k`"),
        ("mount k data", "`topicfs mount data k`"),
        ("topics kafka:host:1", "a live cluster is kafka://host:1\n"),
        ("topics kafka:9092", "a live cluster is kafka://kafka:9092\n"),
        ("topics kafka:/host", "a live cluster is kafka://host\n"),
        ("topics PLAINTEXT://host:1", "a live cluster is kafka://host:1\n"),
        ("topics SASL_SSL://host:1", "kafka://host:1 -X security.protocol=SASL_SSL\n"),
        ("topics PLAINTEXT://me:secret@host:1", "can't contain credentials"),
        ("topics kafka://host:1/orders", "`topicfs cat kafka://host:1 orders`"),
        ("consume data orders", "`topicfs cat data orders`"),
        ("produce data orders", "`topicfs append data orders`"),
    ];
    cases.extend(can_mount().then_some(("mount host:1 k", "a live cluster is kafka://host:1\n")));
    for (words, hint) in cases {
        let (code, _, said) = bash(data.path(), &format!("topicfs {words}"));
        assert!(code == 2 && said.contains(hint) && !said.contains("secret"), "{words}: {said}");
    }
}

#[test]
fn a_cluster_is_described_as_one() {
    let (cluster, scratch) = (SimulatedCluster::start(2, 0), tempfile::tempdir().unwrap());
    cluster.fill(1, 0..50, 10);
    let bytes = cluster.with(|state| state.logs[1].size());
    let indexed =
        output(scratch.path(), &format!("topicfs index -o cache_dir=$PWD/cache {}", cluster.spec()));
    assert_eq!(indexed, format!("2 partitions, {bytes} bytes measured\n"));

    let readme = output(scratch.path(), &format!("topicfs cat {} README.txt", cluster.spec()));
    assert!(
        readme.starts_with("This is a live Kafka cluster") && !readme.contains("commits.jsonl"),
        "{readme}"
    );
    let (_, rest) = readme.split_once("In a partition:\n").unwrap();
    let names =
        rest.lines().take_while(|line| !line.is_empty()).filter_map(|line| line.split([' ', '/']).nth(2));
    let paths: Vec<_> = names.map(|name| format!("t/1/{name}")).collect();
    assert!(paths.len() > 10, "{paths:?}");
    output(
        scratch.path(),
        &format!("topicfs ls -o cache_dir=$PWD/cache {} {}", cluster.spec(), paths.join(" ")),
    );
}

#[test]
fn a_mount_without_syslog_keeps_a_log_and_says_who_can_read_a_cluster() {
    if !(is_root() && can_mount()) {
        return;
    }
    let (cluster, scratch) = (SimulatedCluster::start(1, 0), tempfile::tempdir().unwrap());
    // In this namespace there is no syslog, and the machine's /var/log stays as it is.
    let script = format!(
        "unshare -m sh -ec 'mount -t tmpfs none /var/log; mount -t tmpfs none /run; mkdir k
        topicfs mount -o allow_other {} k; topicfs umount k; stat -c %a /var/log/topicfs/mount.log; cat /var/log/topicfs/mount.log'",
        cluster.spec()
    );
    let (code, log, said) = bash(scratch.path(), &script);
    assert!(code == 0 && log.starts_with("600\n") && log.contains("is mounted on"), "{log}{said}");
    assert!(said.starts_with("topicfs: only root can read") && said.lines().count() == 1, "{said}");
}

#[test]
fn a_misspelt_client_property_is_refused() {
    let data = made_by("mkdir data; echo a | topicfs append --create data t");
    for flag in ["-X ", "-o client_property="] {
        let (code, _, said) =
            bash(data.path(), &format!("topicfs cat {flag}isolation.levle=read_committed data t"));
        assert!(code == 2 && said.contains("isolation.levle is no client property"), "{said}");
    }
}
