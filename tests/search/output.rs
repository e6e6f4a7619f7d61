//! The arguments of a search, and the form of its output.

use std::os::unix::process::ExitStatusExt;

use super::{offsets, run};
use crate::common::mounted::{has, wait_until};
use crate::common::process::Run;
use crate::common::sample;
use crate::common::script::{made_by, sh};

#[test]
fn the_path_of_a_hit_opens_its_record() {
    let data = sample::data();
    let script = "topicfs grep -w order-4800 data orders > hits; test $(wc -l < hits) = 5
                  for path in $(cut -d: -f1 hits); do topicfs cat data $path.txt; done | cmp - <(cut -d: -f5- hits)";
    run(data.path(), 0, &format!("set -e; {script}"));
}

#[test]
fn values_with_a_schema_are_searched_as_json() {
    if !has("rg") {
        return;
    }
    let data = sample::data();
    for (topic, pattern) in
        [("sensors", r#"^\{"sensor":"[^"]*humidity".*"battery":9.\}$"#), ("shipments", r#""weightGrams":15"#)]
    {
        let ours = format!("topicfs grep -o value=decoded --format txt '{pattern}' data {topic}");
        let theirs = run(
            data.path(),
            0,
            &format!("topicfs cat -o value=decoded data '{topic}/*/log' | rg '{pattern}'"),
        )
        .0;
        assert_eq!(run(data.path(), 0, &ours).0, theirs);
        assert_eq!(
            run(data.path(), 0, &format!("topicfs grep '{pattern}' data {topic} | cut -d: -f5-")).0,
            theirs
        );
    }
}

#[test]
fn hits_in_each_format_are_lines_of_that_file_and_can_be_appended() {
    if !has("rg") {
        return;
    }
    let data = sample::data();
    for (format, header) in [("jsonl", ""), ("tsv", ""), ("txt", ""), ("csv", "^partition,|")] {
        let theirs =
            run(data.path(), 0, &format!("topicfs cat data orders/1/log.{format} | rg '{header}cancelled'"))
                .0;
        assert_eq!(
            run(data.path(), 0, &format!("topicfs grep --format {format} cancelled data orders/1")).0,
            theirs
        );
    }
    let script = "set -e; mkdir new; topicfs grep --format jsonl cancelled data orders | topicfs append --create --partitions 3 new t/append.jsonl
                  topicfs cat new 't/*/log' | cmp - <(topicfs cat data 'orders/*/log' | rg cancelled)";
    run(data.path(), 0, script);
}

#[test]
fn names_and_patterns_select_topics_and_only_they_reach_internal_ones() {
    let data = sample::data();
    let listed =
        |names: &str| run(data.path(), 0, &format!("topicfs grep -l . data {names}")).0.replace('\n', " ");
    assert!(!listed("").contains("__") && listed("").contains("_schemas/0"));
    assert_eq!(listed("*"), listed(""));
    assert_eq!(listed("__c*"), "__consumer_offsets/0 ");
    assert_eq!(listed("orders/2 pay* orders/[02] orders/2/"), "orders/0 orders/2 payments/0 ");
    assert_eq!(listed("orders/all"), listed("orders"));
}

#[test]
fn from_to_and_key_narrow_a_search() {
    if !has("rg") {
        return;
    }
    let data = sample::data();
    let period = run(data.path(), 0, "topicfs cat data 'orders/*/by-time/2026-11-26.txt' | rg paid").0;
    assert_eq!(
        run(data.path(), 0, "topicfs grep --from 2026-11-26 --to 2026-11-27 --format txt paid data orders").0,
        period
    );
    let history =
        run(data.path(), 0, "topicfs cat data 'orders/*/log.tsv' | awk -F '\t' '$3 == \"order-4800\"'").0;
    assert_eq!(run(data.path(), 0, "topicfs grep --key order-4800 --format tsv '' data orders").0, history);
    run(data.path(), 1, "topicfs grep --key order-480 '' data orders");
    // The record is in a partition that no hash names.
    let other = made_by(
        "mkdir d; topicfs append --create --partitions 8 d t < /dev/null; for n in 0 1 2 3 4 5 6 7; do echo v | topicfs append -k key d t/$n; done",
    );
    let found = run(other.path(), 0, "topicfs grep -l --key key v d | tr -d 't/\n'").0;
    assert!(found.len() == 8 && found != "01234567", "{found}");
}

#[test]
fn the_newest_hits_of_all_partitions_come_first() {
    let data = sample::data();
    let sorted =
        run(data.path(), 0, "topicfs grep --format tsv shipped data orders | sort -k2,2nr | cut -f2").0;
    assert_eq!(
        run(data.path(), 0, "topicfs grep --newest-first --format tsv shipped data orders | cut -f2").0,
        sorted
    );
    let newest =
        run(data.path(), 0, "topicfs grep --newest-first -m 2 --format tsv shipped data orders | cut -f2").0;
    assert_eq!(newest.lines().collect::<Vec<_>>(), sorted.lines().take(2).collect::<Vec<_>>());
}

#[test]
fn a_record_stays_on_its_line_and_cannot_drive_a_terminal() {
    let made = made_by(
        r"mkdir d; printf 'a\033[2Jb\nc\xff\xe2\x80\xae \\ é' | topicfs append --create -k $'k\r' -H h=$'\a' d t/0.blob",
    );
    let text = |flags: &str| run(made.path(), 0, &format!("topicfs grep {flags} d | sed 's/^.*Z[^:]*://'")).0;
    let value = "a\\u{1b}[2Jb\\nc\\xff\\u{202e} \\ é\n";
    assert_eq!(text("^c"), value);
    assert_eq!(text("-e ^k -e ^h$"), format!("[key k\\r] [header h=\\u{{7}}] {value}"));
    assert_eq!(text("--only-matching '[abk]'"), "k\na\nb\n");
    assert_eq!(text("--color always -i É"), value.replace('é', "\x1b[1;31mé\x1b[0m"));
    assert_eq!(text("-o value=hex --only-matching ffe2"), "ffe2\n");
}

#[test]
fn files_of_patterns_work_as_people_save_them() {
    let data = sample::data();
    let expected = run(data.path(), 0, "topicfs grep -e order-4800 -e order-4900 data orders").0;
    for text in [
        r"order-4800\norder-4900",
        r"\xef\xbb\xbforder-4800\r\n\r\norder-4900\r\n\r\n",
        r"order-4800\rorder-4900\r",
    ] {
        assert_eq!(
            run(data.path(), 0, &format!("printf '{text}' | topicfs grep -F -f - data orders")).0,
            expected
        );
    }
}

#[test]
fn mistakes_are_refused_with_their_cause() {
    let data = sample::data();
    for (arguments, cause) in [
        ("x", "grep needs a pattern and a source"),
        ("-o 'order-[0-9]+' data orders", "--only-matching"),
        ("'a(b' data", "invalid at character 2: unclosed group; -F"),
        ("x data order", "did you mean orders?"),
        ("x data orders orders/3", "orders/3: the source has no such topic or partition"),
        ("x data orders/0/log", "expected TOPIC or TOPIC/PARTITION"),
        ("--format json x data", "expected one of txt, jsonl"),
        ("--format log x data orders", "one partition"),
        ("--from soon x data", "--from soon: expected an offset"),
        ("-f /dev/null data", "the file has no pattern"),
        (r"-f <(printf 'x\n\xe9') data", "not UTF-8 in line 2"),
        ("-C 10001 x data", "10000"),
    ] {
        let (output, said) = run(data.path(), 2, &format!("topicfs grep {arguments}"));
        assert!(output.is_empty() && said.contains(cause), "{arguments}: {said}");
    }
}

#[test]
fn a_search_follows_new_records_partitions_and_topics() {
    let made = made_by("mkdir d; printf 'hit 0\nother\n' | topicfs append --create d t/0");
    let mut search = sh(made.path(), "exec topicfs grep --follow hit d > hits 2> said").start();
    let hits = || std::fs::read_to_string(made.path().join("hits")).unwrap_or_default();
    for (count, target) in (1..).zip(["t/0", "t/1", "u/0", "t/0"]) {
        wait_until("the hit is printed", || search.has_ended() || hits().lines().count() == count);
        run(made.path(), 0, &format!("cp -r d/t-0 copy; mv copy d/gone-{count}.{count:032}-delete"));
        run(made.path(), 0, &format!("printf 'other\nhit\n' | topicfs append --create d {target}"));
    }
    wait_until("the hit is printed", || search.has_ended() || hits().lines().count() == 5);
    search.signal("INT");
    assert_eq!(search.end().signal(), Some(libc::SIGINT));
    assert_eq!(offsets(&hits()), [0, 3, 1, 1, 5]);
    assert!(run(made.path(), 0, "cat said").0.starts_with("topicfs: interrupted"));
    run(made.path(), 0, "topicfs grep --follow -q hit d");
}
