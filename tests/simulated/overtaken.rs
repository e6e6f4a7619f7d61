//! A key is written again during a reading, and the cleaner removes its old record. Each reader has one of the two, or warns.

use std::io::Read;
use std::ops::ControlFlow;
use std::process::Stdio;
use std::time::Duration;

use super::tombstones::{Case, clean_once, compacted};
use crate::common::process::{Run, lossy};
use crate::common::script::{bash, made_by, sh};
use crate::common::simulated::{Log, SimulatedCluster, record};
use crate::common::size::scaled;

const RECORDS: i64 = 6000;
/// The offset of the key's old record. Readers from either end need several answers to reach it.
const OLD: i64 = 500;
/// The line of the record that replaces it.
const NEW: &str = "0 6000 \n";
/// Runs a command while the directory `d` is locked, as by a broker.
pub(super) const WITH_BROKER: &str = "python3 -c 'import fcntl, subprocess, sys; lock = open(\"d/.lock\", \"w\"); \
                                      fcntl.lockf(lock, fcntl.LOCK_EX); sys.exit(subprocess.call(sys.argv[1:]))'";

/// The cleaner runs after the first answer.
fn overtaking_cluster() -> SimulatedCluster {
    let cluster = SimulatedCluster::start(1, 0);
    let keyed = |offset| record(0, offset, 0).with_key(if offset == OLD { "moved" } else { "other" });
    cluster.with(|state| {
        state.fetch_max_bytes = 2000;
        for batch in Vec::from_iter((0..RECORDS).map(keyed)).chunks(50) {
            state.logs[0].append(batch.to_vec());
        }
        let change = |logs: &mut [Log]| {
            logs[0].append(vec![record(0, RECORDS, 0).with_key("moved")]);
            // A gap at the old end makes a reader look at the batch after it.
            logs[0]
                .compact(|record| record.offset == OLD || (RECORDS - 50..RECORDS).contains(&record.offset));
        };
        state.change = Some((1, Box::new(change)));
    });
    cluster
}

fn run(words: &str) -> (i32, String, String) {
    let (cluster, directory) = (overtaking_cluster(), tempfile::tempdir().unwrap());
    bash(directory.path(), &format!("S={}; topicfs {words}", cluster.spec()))
}

#[test]
fn a_search_finds_the_record_that_has_replaced_its_hit() {
    for words in [
        "cat $S t --key moved",
        "cat --committed $S t --key moved",
        "cat $S t --where '.key == \"moved\"'",
        "head -n 1 $S t --key moved",
        "tail -n 1 $S t --key moved",
        "tail $S t --where '.key == \"moved\"'",
        "grep --in key moved --format txt $S t",
    ] {
        assert_eq!(run(words), (0, NEW.to_owned(), String::new()), "{words}");
    }
}

#[test]
fn a_whole_log_ends_with_the_later_record() {
    for words in ["t", "t/0", "t/0@committed", "--where true t", "--where true t/0"] {
        let (status, output, said) = run(&format!("cat $S {words}"));
        assert!(status == 0 && output.ends_with(NEW), "{words}: {said}");
    }
    assert_eq!(run("cat --count --key moved $S t").1, "1\n");
}

#[test]
fn an_older_hit_does_not_pass_for_the_last_one() {
    const FILTER: &str = "--where '.key == \"moved\" or .offset == 7' $S t";
    assert_eq!(run(&format!("tail -n 1 {FILTER}")), (0, NEW.to_owned(), String::new()));
    let (status, _, said) = run(&format!("grep --newest-first -m 1 '' {FILTER}"));
    assert!(status == 2 && said.contains("Repeat the search"), "{said}");
}

#[test]
fn an_end_that_the_user_has_named_stays() {
    for words in
        ["--to 6000 $S t", "--to latest $S t", "--to 2100-01-01 $S t", "$S t/0/by-offset/0..6000.txt"]
    {
        assert_eq!(run(&format!("cat --key moved {words}")), (0, String::new(), String::new()), "{words}");
    }
}

#[test]
fn a_backward_search_fails_only_for_a_later_hit() {
    let (status, _, said) = run("grep --newest-first --in key moved $S t");
    assert!(status == 2 && said.contains("Repeat the search"), "{said}");
    let (status, output, _) = run(
        "grep --newest-first --in key moved $S t; topicfs grep --newest-first --in key moved --format txt $S t",
    );
    assert_eq!((status, &*output), (0, NEW));
    assert_eq!(run("grep --newest-first --in key absent $S t"), (1, String::new(), String::new()));
}

#[test]
fn a_program_gets_the_later_record() {
    let (cluster, cache) = (overtaking_cluster(), tempfile::tempdir().unwrap());
    let option = format!("cache_dir={}", cache.path().display());
    let topics = topicfs::Topics::open(&cluster.spec(), &[&option]).unwrap();
    let mut offsets = Vec::new();
    let visited = topics.select("t").for_each(|record| {
        offsets.extend((record.key() == Some(b"moved")).then(|| record.offset()));
        ControlFlow::Continue(())
    });
    assert_eq!((visited.unwrap().records(), offsets), (5950, vec![RECORDS]));
}

#[test]
fn an_export_has_the_keys_of_one_state_of_each_log() {
    const LAST_OF_KEYS: &str =
        "jq -c -s 'group_by(.key) | map(max_by(.offset) | select(.value != null)) | sort_by(.offset) | .[]'";
    for seed in 0..scaled(16) {
        let case = Case::cleaned_by(seed, clean_once);
        let script =
            format!("topicfs cat --from 0 --format jsonl {} t | {LAST_OF_KEYS}", case.cluster.spec());
        let (status, table, said) = bash(case.directory.path(), &script);
        assert!((status, &*said) == (0, "") && case.has_values(&table), "seed {seed}: {said}");
    }
}

#[test]
#[ignore = "reads hundreds of partitions"]
fn a_thousand_partitions_share_the_requests_for_their_later_ends() {
    for words in [
        "cat --committed --key new $S t",
        "tail --committed -n 1000 --key new $S t",
        "copy --create $S t d >/dev/null; topicfs cat --key new d t",
    ] {
        let (cluster, directory) = (compacted(1000), tempfile::tempdir().unwrap());
        let write =
            |(partition, log): (_, &mut Log)| log.append(vec![record(partition, 15, 0).with_key("new")]);
        cluster.with(|state| {
            state.round_trip = Duration::from_millis(40);
            state.fetch_max_bytes = 100_000;
            state.configs.push(("delete.retention.ms", "86400000".to_owned()));
            state.change =
                Some((1, Box::new(move |logs: &mut [Log]| logs.iter_mut().enumerate().for_each(write))));
        });
        let (status, output, said) =
            bash(directory.path(), &format!("S={}; topicfs {words}", cluster.spec()));
        // The partitions in the first answer of each broker may be read before the change.
        let (records, traffic) = (output.lines().count(), cluster.take_traffic());
        assert!(
            status == 0 && records > 850 && traffic.requests < 200,
            "{words}: {records}, {traffic:?}: {said}"
        );
    }
}

/// Returns the short lines of a `cat`, during which a key is written again and `clean` runs. A full pipe holds the reader back.
fn short_lines_after(clean_options: &str) -> String {
    const APPEND: &str = "topicfs append --create -K : -o segment.bytes=1M d t/0";
    const LARGE: &str = "seq -f '%g:'$(printf %01000d 0)";
    let directory = made_by(&format!("mkdir d; ({LARGE} 80000; echo moved:old) | {APPEND}"));
    let mut cat = sh(directory.path(), "exec topicfs cat --from 0 d t").stdout(Stdio::piped()).start();
    // Retention only takes records that are printed.
    cat.stdout.as_mut().unwrap().read_exact(&mut vec![0; 4 << 20]).unwrap();
    let later = format!("(echo moved:new; {LARGE} 90001 92000; echo active:later) | {APPEND}");
    sh(directory.path(), &format!("{later} && topicfs clean -o {clean_options} d")).succeed();
    sh(directory.path(), "test $(topicfs cat d t | wc -l) -lt 82003").succeed();
    let ended = cat.output();
    assert!(ended.status.success(), "{}", ended.status);
    // The first line is cut.
    Vec::from_iter(lossy(&ended.stdout).lines().skip(1).filter(|line| line.len() < 1000)).join(" ")
}

#[test]
fn a_reader_of_a_directory_goes_on_after_compaction_but_not_after_retention() {
    assert_eq!(short_lines_after("cleanup.policy=compact,min.cleanable.dirty.ratio=0"), "new later");
    assert_eq!(short_lines_after("cleanup.policy=delete,retention.bytes=80000000"), "old");
}

#[test]
fn plain_cat_goes_on_when_a_running_broker_replaces_its_segments() {
    const REPLACE: &str = "for f in $(ls d/t-0/*.log | head -n -1); do cp $f new; mv new $f; done";
    let directory = made_by(
        "mkdir d; seq -f '%g:'$(printf %01000d 0) 30000 | topicfs append --create -K : -o segment.bytes=1M d t/0; \
         printf '0\\n1\\nt 0 100\\n' > d/cleaner-offset-checkpoint",
    );
    for path in ["t", "t/0", "'t/*/log.csv'", "t/0/log.log"] {
        let script = format!(
            "set -eo pipefail; topicfs cat d {path} > expected; \
             {WITH_BROKER} topicfs cat d {path} | (dd bs=1 count=1 status=none; {REPLACE}; cat) | cmp - expected"
        );
        assert_eq!(bash(directory.path(), &script), (0, String::new(), String::new()), "{path}");
    }
}

#[test]
fn a_salvage_warns_if_a_running_broker_has_cleaned_a_log_that_has_grown() {
    const STOPPING: &str =
        "strace -o /dev/null -e trace=mkdir,mkdirat -e inject=mkdir,mkdirat:signal=STOP:when=1";
    const GROW: &str = "cp later/t-0/*1.log d/t-0/";
    const CLEAN: &str = "cp d/t-0/*0.log new; mv new d/t-0/*0.log";
    let both = format!("{GROW}; {CLEAN}");
    for (flag, change) in [("", GROW), ("", CLEAN), ("", &both), ("--flatten", &both)] {
        let directory = made_by(
            "mkdir d; echo a | topicfs append --create d t/0; cp -r d later; \
             touch later/t-0/00000000000000000001.log; echo b | topicfs append later t/0",
        );
        let salvage = format!("bash -c 'echo $$ > pid; exec topicfs salvage {flag} d --out out'");
        let script = format!(
            "{WITH_BROKER} {STOPPING} {salvage} & until test -d out; do sleep 0.01; done; {change}; \
             while kill -CONT $(cat pid) 2>/dev/null; do sleep 0.01; done; wait $!"
        );
        let (status, _, said) = bash(directory.path(), &script);
        assert_eq!((status, said.contains("has compacted t-0")), (0, change == both), "{script}: {said}");
        let again = format!(
            "topicfs salvage {flag} d --out again >/dev/null; cmp <(topicfs cat d t) <(topicfs cat again t)"
        );
        assert_eq!(bash(directory.path(), &again), (0, String::new(), String::new()));
    }
}
