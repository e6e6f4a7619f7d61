//! `diff --ignore-offsets` accepts what a topic's retention and cleaner may have done, and nothing else.

use std::fs;

use serde_json::json;

use super::Session;
use super::law::table;
use crate::common::batches::plain_batch;
use crate::common::model::Numbers;
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::common::simulated::FIRST_TIME;
use crate::common::size::scaled;

const DIFF: &str = "topicfs diff --ignore-offsets a b";
/// The year 2100.
const FUTURE: i64 = 4_102_444_800_000;

fn write(session: &Session, name: &str, policy: &str, start: i64, records: &[ShownRecord]) {
    let directory = session.path(name);
    session.run(&format!("rm -rf {name}; mkdir -p {name}/t-0"));
    let batches: Vec<_> = records.chunks(500).map(|chunk| plain_batch(chunk.to_vec())).collect();
    fs::write(directory.join(format!("t-0/{start:020}.log")), batches.concat()).unwrap();
    let description =
        json!({"partitions": 1, "configs": {"own": {"cleanup.policy": policy}, "inherited": {}}});
    let notes = json!({"version": 1, "topics": {"t": {"description": description}}});
    fs::write(directory.join("topicfs-notes.json"), notes.to_string()).unwrap();
}

/// Few records differ in more than their offsets. The first half has expired.
fn records(count: i64, numbers: &mut Numbers) -> Vec<ShownRecord> {
    let record = |offset| ShownRecord {
        value: (numbers.below(5) > 0).then(|| numbers.below(2).to_string().into()),
        ..ShownRecord::new(offset, if offset < count / 2 { FIRST_TIME } else { FUTURE } + offset / 4, "")
            .with_key(numbers.below(5).to_string())
    };
    (0..count).map(record).collect()
}

fn cleaned(all: &[ShownRecord], below: usize) -> Vec<ShownRecord> {
    let mut kept: Vec<_> = table(&all[..below]).into_iter().chain(&all[below..]).cloned().collect();
    kept.sort_by_key(|record| record.offset);
    kept
}

#[test]
fn retention_explains_only_the_first_records_and_only_expired_ones() {
    let session = Session::new();
    for seed in 0..scaled(60) {
        let mut numbers = Numbers::new(seed);
        let all = records(40, &mut numbers);
        let start = 1 + numbers.below(25);
        let mut rest = all[start..].to_vec();
        let diff = format!("{DIFF} # seed {seed}");
        write(&session, "a", "delete", 0, &all);
        write(&session, "b", "delete", start as i64, &rest);
        match start {
            ..=20 => session.says(0, &diff, &format!("retention has removed {start} from B")),
            _ => session.says(1, &diff, "they differ"),
        }
        if start <= 20 {
            session.says(0, &diff, "retention.ms is not known");
            write(&session, "b", "delete", start as i64, &rest[..rest.len() - 1]);
            session.says(1, &diff, "they differ from offset 39 of A and the end of B on");
        }
        rest.remove(4 + numbers.below(rest.len() - 4));
        write(&session, "b", "delete", start as i64, &rest);
        session.says(1, &diff, "they differ");
    }
}

#[test]
fn compaction_explains_a_missing_record_only_if_each_key_ends_the_same() {
    let session = Session::new();
    for seed in 0..scaled(60) {
        let mut numbers = Numbers::new(seed);
        let all = records(40, &mut numbers);
        let mut copy = cleaned(&all, 10 + numbers.below(30));
        let diff = format!("{DIFF} # seed {seed}");
        write(&session, "a", "compact", 0, &cleaned(&all, numbers.below(2) * numbers.below(40)));
        write(&session, "b", "compact", 0, &copy);
        session.says(0, &diff, "equal");
        let key = table(&all)[0].key.clone();
        copy.retain(|record| record.key != key);
        write(&session, "b", "compact", 0, &copy);
        session.says(1, &diff, "they differ");
    }
}

#[test]
fn a_long_stretch_may_be_missing_but_only_if_its_offsets_are_unused() {
    let session = Session::new();
    let all = records(90_000, &mut Numbers::new(1));
    let copy = cleaned(&all, 89_990);
    write(&session, "a", "compact", 0, &all);
    write(&session, "b", "compact", 0, &copy);
    session.says(0, DIFF, &format!("compaction has removed {} from B", all.len() - copy.len()));
    let renumbered: Vec<_> =
        (0..).zip(copy).map(|(offset, record)| ShownRecord { offset, ..record }).collect();
    write(&session, "b", "compact", 0, &renumbered);
    session.says(1, DIFF, "they differ");
}

#[test]
fn a_renamed_topic_is_compared_with_its_original_and_never_silently_with_itself() {
    let session = Session::new();
    session.run("add t 1 3; add copy 1 3; add other 1 4; add t-2 1 3");
    for flag in ["", "--ignore-offsets"] {
        let diff = format!("topicfs diff {flag}");
        session.run("cp d/t-0/0*.log d/copy-0; cp d/t-0/0*.log d/t-2-0; rm -f d/{copy,t-2}-0/*index");
        for words in ["t --rename t=copy", "--rename t=copy", "t/0 --rename t=copy", "t --rename '*=*-2'"] {
            let report = session.run(&format!("{diff} d d {words} 2>&1"));
            assert!(report.starts_with("t/0: ") && report.lines().count() == 1, "{words}: {report}");
        }
        session.says(1, &format!("{diff} d d t --rename t=other"), "t/0: ");
        session.says(1, &format!("{diff} d d t --rename t=absent"), "t/0: only in A");
        session.says(1, &format!("rm -rf e; cp -r d e; {diff} d e --rename t=copy"), "copy/0: only in A");
        session.says(2, &format!("{diff} d d --rename typo=copy"), "typo");
        session.says(0, &format!("{diff} d ./d t"), "the same copy of t/0");
        session.says(2, &format!("{diff} d d t other"), "`t --rename t=other`");
        let (_, _, said) = session.command(&format!("{diff} d t d other")).outcome();
        let offered = said.split('`').find(|line| line.starts_with("topicfs diff")).expect(&said);
        session.says(1, offered, "t/0: ");
    }
}
