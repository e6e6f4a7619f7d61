//! `--bookmark`: each record comes at least once, or the status says why not.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use super::{quiet, run, says};
use crate::common::events::Log;
use crate::common::model::Numbers;
use crate::common::mounted::wait_until;
use crate::common::process::Run;
use crate::common::sample;
use crate::common::script::{made_by, sh};
use crate::common::shown::ShownRecord;
use crate::common::simulated::SimulatedCluster;
use crate::common::size::scaled;

const CAT: &str = "topicfs cat --bookmark mark d t";

#[test]
fn each_kind_of_source_gives_only_its_new_records() {
    for (source, renew) in [("d", "true"), ("d.tar", "tar -cf d.tar d"), ("saved", "topicfs backup d saved")]
    {
        let directory = made_by("mkdir d");
        for (partition, new) in [(0, "1\n2\n"), (0, ""), (1, "3\n"), (0, "4\n")] {
            run(&directory, 0, &format!("printf '{new}' | topicfs append --create d t/{partition}; {renew}"));
            assert_eq!(run(&directory, 0, &format!("topicfs cat --bookmark mark {source} t")).0, new);
            let grep = format!("topicfs grep --bookmark other --format txt . {source}");
            assert_eq!(run(&directory, i32::from(new.is_empty()), &grep).0, new);
        }
    }
}

#[test]
fn nothing_is_lost_under_kill_9() {
    for command in ["cat", "tail -f", "grep --follow --format txt ."] {
        let mut numbers = Numbers::new(9);
        let directory = made_by("mkdir d");
        let mut logs = ["t-0", "t-1"].map(|name| Log::new(&directory.path().join("d"), name));
        let read = |name: &str| fs::read_to_string(directory.path().join(name)).unwrap_or_default();
        let start = || {
            sh(directory.path(), &format!("echo >> out; exec topicfs {command} --bookmark mark d t >> out"))
                .start()
        };
        for round in 0..scaled(30) {
            let before = read("mark");
            logs[0].fill(200, "a");
            let mut process = start();
            logs[1].fill(1 + numbers.below(200), "b");
            // Every other kill comes right after the bookmark has moved.
            if round % 2 == 0 {
                wait_until("the bookmark moves", || read("mark") != before);
            } else {
                std::thread::sleep(Duration::from_millis(numbers.below(40) as u64));
            }
            process.signal("KILL");
            process.end();
        }
        let _last = start();
        let all = logs[0].text(0) + &logs[1].text(0);
        wait_until("each record has come", || {
            BTreeSet::from_iter(all.lines()).is_subset(&read("out").lines().collect())
        });
    }
}

#[test]
fn output_that_nobody_has_taken_leaves_the_bookmark_alone() {
    let directory = made_by(&format!("mkdir d; echo 0 | topicfs append --create d t; {CAT}; cp mark before"));
    for (count, ending) in [(3, "| sleep 0.5"), (0, "> /dev/full"), (100_000, "| head -n 1")] {
        run(
            &directory,
            0,
            &format!("seq {count} | topicfs append d t; if {CAT} {ending}; then exit 9; fi; cmp mark before"),
        );
    }
    assert_eq!(quiet(&directory, &format!("{CAT} | wc -l; {CAT} | wc -l")), "100003\n0\n");
}

#[test]
fn a_gap_fails_one_run_which_prints_all_that_is_left() {
    let recreate = "rm -r d; mkdir d; seq 5 | topicfs append --create d t";
    for (change, message, left) in [
        (
            r"seq 4 6 | topicfs append d t; printf '0\n1\nt 0 5\n' > d/log-start-offset-checkpoint",
            "deleted the offsets 3..5",
            "6\n",
        ),
        (recreate, "created again", "1\n2\n3\n4\n5\n"),
        ("rm -r d; mv short d", "truncated", "1\n"),
        ("rm -r d; mv short d; seq 7 9 | topicfs append d t", "truncated", "1\n7\n8\n9\n"),
    ] {
        let commands = [
            ("cat --bookmark a", 1),
            ("cat --bookmark b --from latest", 1),
            ("grep --bookmark c --format txt .", 2),
        ];
        let directory = made_by(
            "mkdir d; echo 1 | topicfs append --create d t; cp -r d short; seq 2 3 | topicfs append d t",
        );
        commands.iter().for_each(|(command, _)| drop(quiet(&directory, &format!("topicfs {command} d t"))));
        run(&directory, 0, &format!("cp a tail; cp c grep; {change}"));
        let following = [("tail -f --bookmark tail", 1), ("grep --follow --bookmark grep --format txt .", 2)];
        for (command, code) in commands.into_iter().chain(following) {
            assert_eq!(
                says(&directory, code, &format!("topicfs {command} -o on_damage=error d t"), message),
                ""
            );
            assert_eq!(says(&directory, code, &format!("topicfs {command} d t"), message), left);
        }
        assert_eq!(quiet(&directory, "topicfs cat --bookmark a d t; topicfs cat --bookmark tail d t"), "");
    }
    let directory =
        made_by(&format!("mkdir d; seq 2 | topicfs append --create --partitions 2 d t/1; {CAT}; mv d/t-1 ."));
    says(&directory, 1, CAT, "no longer has t/1");
    let (_, said) = run(&directory, 1, CAT);
    assert!(said.contains("the topic also has t/1") && !said.contains("no longer has"), "{said}");
    assert_eq!(run(&directory, 0, &format!("{CAT}/*; mv t-1 d; {CAT}")).0, "");
}

#[test]
fn whatever_a_cluster_does_its_records_come_and_only_gaps_repeat_them() {
    for seed in 0..scaled(10) {
        let mut numbers = Numbers::new(seed);
        let cluster = SimulatedCluster::start(1, seed);
        let directory = tempfile::tempdir().unwrap();
        let mut seen = BTreeSet::new();
        let (mut start, mut end) = (0, 0);
        for round in 0..10 {
            let (is_gap, values) = cluster.with(|state| {
                let log = &mut state.logs[0];
                let mark = end;
                let event = if round == 0 { 9 } else { numbers.below(5) };
                if event == 0 {
                    end = start.max(end - 1 - numbers.below(3) as i64);
                    log.elect_uncleanly(round % 3, end);
                }
                let is_cut = end < mark;
                for _ in 0..2 + numbers.below(4) {
                    log.append(vec![ShownRecord::new(end, 1, format!("{round}-{end}"))]);
                    end += 1;
                }
                match event {
                    1 => log.elect(round % 3),
                    2 => {
                        start = start.max(mark + 1 - numbers.below(3) as i64);
                        log.delete_before(start);
                    }
                    _ => {}
                }
                (
                    is_cut || start > mark,
                    Vec::from_iter(log.records().filter_map(|record| record.value.clone())),
                )
            });
            let output = run(
                &directory,
                i32::from(is_gap),
                &format!("topicfs cat --bookmark mark {} t", cluster.spec()),
            )
            .0;
            let repeated = output.lines().filter(|line| !seen.insert(line.as_bytes().to_vec())).count();
            assert!(
                (is_gap || repeated == 0) && values.iter().all(|value| seen.contains(value)),
                "seed {seed}, round {round}: {output}"
            );
        }
    }
}

#[test]
fn a_follower_holds_the_lock_and_reads_new_partitions_from_their_start() {
    let directory = made_by("mkdir d; seq 5 | topicfs append --create d t");
    let read = |name: &str| fs::read_to_string(directory.path().join(name)).unwrap_or_default();
    let _tail = sh(
        directory.path(),
        "exec topicfs tail -f -n 1 --where '.value % 2 == 0' --bookmark mark d t > out 2> said",
    )
    .start();
    wait_until("the last record is there", || read("out") == "4\n");
    says(&directory, 2, CAT, "another process is using it");
    Log::new(&directory.path().join("d"), "t-1").append(&["6", "text", "7", "8"]);
    wait_until("the new records are there", || {
        read("out") == "4\n6\n8\n" && read("mark").contains("\"next\": 4")
    });
    wait_until("the failure is named", || read("said").contains("first on t/1/by-offset/1"));
}

#[test]
fn a_bookmark_waits_at_an_open_transaction_and_for_a_schema() {
    let data = sample::data();
    quiet(
        &data,
        "topicfs cat --bookmark mark data payments 2> said | cmp - <(topicfs cat --to 2699 data payments); grep 'from 2699 on are held back' said && grep 'next.: 2699' mark",
    );
    let cat = "topicfs cat --bookmark other --decoded --where '.value.weightGrams? > 2000' data shipments";
    assert_eq!(says(&data, 1, &format!("mv data/_schemas-0 .; {cat}"), "--ignore-missing-schemas"), "");
    assert_eq!(quiet(&data, &format!("mv _schemas-0 data; {cat} | wc -l")), "240\n");
}

#[test]
fn a_bookmark_belongs_to_its_source_and_selection() {
    let directory =
        made_by(&format!("mkdir d; seq 3 | topicfs append --create d t; cp -r d e; {CAT}; cp mark before"));
    for (arguments, message) in [
        ("cat e t", "belongs to the source"),
        ("cat d t/0", "another selection"),
        ("cat --key k d t", "another selection"),
        ("grep x d t", "another selection"),
        ("cat -o isolation=read_uncommitted d t", "isolation=read_committed"),
        ("cat --from 1 d t", "needs a new file"),
        ("cat d t t/log", "only once"),
        ("cat d t/head-1", "needs a topic, a partition or their log"),
        ("cat --to 1 d t", "cannot be used with"),
        ("tail d t", "only with -f"),
        ("tail -f -n +2 d t", "would leave out records"),
        ("grep -m 1 x d", "cannot be used with"),
        ("grep -q x d", "cannot be used with"),
        ("grep -l x d", "cannot be used with"),
        ("grep --newest-first x d", "cannot be used with"),
    ] {
        assert_eq!(says(&directory, 2, &format!("topicfs {arguments} --bookmark mark"), message), "");
    }
    assert_eq!(
        quiet(&directory, "cmp mark before; topicfs cat --bookmark mark $PWD/d/ t/all@decoded/log.tsv"),
        ""
    );
    for (content, message) in [
        ("my notes", "not a bookmark"),
        (r#"{"topicfs_bookmark":2}"#, "later release"),
        (r#"{"topicfs_bookmark":1}"#, "corrupt"),
    ] {
        says(&directory, 2, &format!("printf %s '{content}' > mark; {CAT}"), message);
        assert_eq!(quiet(&directory, "cat mark"), content);
    }
}

#[test]
fn the_first_version_of_the_file_keeps_opening() {
    let data = sample::data();
    let source = data.path().join("data").canonicalize().unwrap();
    let mark = format!(
        r#"{{"topicfs_bookmark": 1, "source": {source:?}, "selection": ["--regexp=order", "--where=true", "-i", "orders/0"], "start": "--from=7",
        "partitions": {{"orders/0": {{"next": 1505, "isolation": "read_uncommitted", "topic_id": "4MgYgHIUS8OxUpEJzHJtZQ",
        "last_batch": {{"offset": 1505, "leader_epoch": 2, "crc": 2713802085}}}}}}}}"#
    );
    fs::write(data.path().join("mark"), mark).unwrap();
    assert_eq!(
        quiet(&data, "topicfs grep -c -i --from 7 --where true --bookmark mark order data orders/0"),
        "orders/0:1\n"
    );
}
