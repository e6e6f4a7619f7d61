//! The status and the message of each reader for each kind of gap, and the ranges that a gap concerns.

use crate::questions::HAS_NOT_ENDED;
use tempfile::TempDir;
use topicfs::internals::write::append::lock::DirectoryLock;

use super::readers::{DEFAULT, ON_DAMAGE, READERS, Source};
use super::run;
use crate::common::fixtures;
use crate::common::mounted::{Mounted, has};
use crate::common::script::made_by;
use crate::common::size::some_of;
use crate::common::store::Store;

pub(super) const FIRST: &str = "d/t-1/00000000000000000000";
pub(super) const MIDDLE: &str = "d/t-1/00000000000000000010";
pub(super) const LAST: &str = "d/t-1/00000000000000000020";
/// Lets a leader epoch begin behind the end of `t/1`.
const LATE_EPOCH: &str = r"printf '0\n2\n0 0\n1 35\n' > d/t-1/leader-epoch-checkpoint";

/// Makes `d` with two partitions, and runs `change`. `t/1` has three segments of ten records, one record a second.
pub(super) fn data(change: &str) -> TempDir {
    made_by(&format!(
        r#"mkdir d; topicfs append --create --partitions 2 d t </dev/null; echo zero | topicfs append d t/0
        for tens in 0 1 2; do
            for n in "$tens"{{0..9}}; do echo '{{"timestamp":17000000'$n'000,"key":"k'$n'","value":"'$n'"}}'; done > lines
            topicfs append -o segment.bytes=300 d t/1/append.jsonl < lines
        done
        test -s {MIDDLE}.log; {change}"#
    ))
}

fn source<'a>(directory: &'a TempDir, name: &str) -> Source<'a> {
    Source {
        spec: directory.path().join(name).display().to_string(),
        directory: directory.path(),
        store: None,
    }
}

#[test]
fn each_reader_names_each_fault_and_ends_with_its_documented_status() {
    let faults = [
        ("rm d/t-1/*.log d/t-1/*index".to_owned(), "it has no segments"),
        (format!("rm {MIDDLE}.* {LAST}.*; : > {FIRST}.log"), "its segments are empty"),
        (format!("rm {FIRST}.log"), "the log begins at 0"),
        (
            format!(r"rm {FIRST}.*; printf '0\n1\nt 1 4\n' > d/log-start-offset-checkpoint"),
            "the log begins at 4",
        ),
        (format!("rm {MIDDLE}.*"), "offsets 10 to 19 are missing"),
        (format!("rm {LAST}.*"), "its log ends at offset 20"),
        (format!("rm d/*-checkpoint d/t-1/*.snapshot {LAST}.log"), "an index without its log"),
        (format!("rm d/*-checkpoint d/t-1/0*; {LATE_EPOCH}"), "leader-epoch-checkpoint says"),
        (
            format!(r": > {MIDDLE}.log; printf '0\n1\nt 1 20\n' > d/cleaner-offset-checkpoint"),
            "offsets 10 to 19 are missing",
        ),
        (format!("truncate -s -9 {MIDDLE}.log"), "00000000000000000010.log"),
        (
            format!(
                "rm d/*-checkpoint d/t-1/*.snapshot; echo X | dd of={LAST}.log bs=1 seek=99 conv=notrunc"
            ),
            "checksum",
        ),
        ("echo nonsense > d/log-start-offset-checkpoint".to_owned(), "deleted records may be shown"),
        ("tar -b1 -cf a d; rm -r d; head -c -1024 a > d".to_owned(), "the archive is truncated"),
    ];
    for (change, message) in
        some_of(faults.into_iter().filter(|(change, _)| !change.starts_with("tar") || has("tar")))
    {
        let directory = data(&change);
        for (reader, statuses) in READERS {
            for (on_damage, status) in ON_DAMAGE.into_iter().zip(statuses) {
                let Some(answer) = source(&directory, "d").read(reader, on_damage) else { continue };
                let is_named = answer.messages.iter().any(|line| line.contains(message));
                assert!(
                    is_named && answer.status == status,
                    "{change}: {reader}, on_damage={on_damage}: {answer:#?}"
                );
            }
        }
        run(&directory, 1, "topicfs verify d");
    }
}

#[test]
#[ignore = "starts many programs"]
fn healthy_oddities_raise_no_alarm() {
    let oddities = [
        (format!("rm {FIRST}.*"), 21),
        (format!("for file in {FIRST}.*; do mv $file $file.deleted; done"), 21),
        (
            format!(
                r"truncate -s 0 {MIDDLE}.log {MIDDLE}.*index; printf '0\n1\nt 1 20\n' > d/cleaner-offset-checkpoint"
            ),
            21,
        ),
        (r"printf '0\n1\nt 1 99\n' > d/log-start-offset-checkpoint".to_owned(), 31),
        (
            "for file in d/* d/*/*; do echo attributes > ${file%/*}/._${file##*/}; done; topicfs verify d"
                .to_owned(),
            31,
        ),
    ];
    for (change, count) in oddities {
        let directory = data(&change);
        for (reader, _) in READERS {
            let Some(answer) = source(&directory, "d").read(reader, "error") else { continue };
            // A search names the deleted segments that it leaves out, which is no alarm.
            let is_note = |message: &String| message.contains(".log.deleted: not searched");
            let is_silent = answer.status == 0 && answer.messages.iter().all(is_note);
            assert!(is_silent && answer.lines.len() == count, "{change}: {reader}: {answer:#?}");
        }
    }
}

#[test]
fn the_sound_fixtures_raise_no_alarm() {
    let scratch = tempfile::tempdir().unwrap();
    for case in some_of(fixtures::cases()).filter(|case| !["damaged", "torn"].contains(&&*case.name)) {
        for data in case.data_dirs() {
            let script = format!(
                "topicfs cat --log-level warn -o on_damage=error,isolation=read_committed {data:?} '*/[0-9]*/log' >/dev/null"
            );
            let (_, said) = run(&scratch, 0, &script);
            assert!(said.lines().all(|line| line.contains(HAS_NOT_ENDED)), "{}: {said}", data.display());
        }
    }
}

#[test]
fn a_directory_with_some_partitions_fails_a_read_of_the_whole_topic_and_says_so_once() {
    for (absent, on_damage) in [(0, "skip"), (1, "error"), (0, DEFAULT)] {
        let directory = data(&format!("rm -r d/t-{absent}"));
        for (reader, statuses) in READERS {
            let Some(answer) = source(&directory, "d").read(reader, on_damage) else { continue };
            let context = format!("{reader}, on_damage={on_damage}: {answer:#?}");
            let is_whole = reader != "cat of each partition";
            let message = format!("t/{absent}, which the source doesn't hold; 't/*' means the others");
            let notes = answer.messages.iter().filter(|line| line.contains(&message));
            assert_eq!(notes.count(), usize::from(is_whole), "{context}");
            let fails = is_whole && on_damage != "skip" || ["copy", "backup", "example"].contains(&reader);
            assert_eq!(answer.status, if fails { statuses[2] } else { 0 }, "{context}");
        }
        run(
            &directory,
            0,
            "topicfs cat d 't/*'; topicfs grep '' d 't/*'; topicfs grep '' d; topicfs topics d",
        );
        run(&directory, 1, "topicfs verify d");
    }
}

#[test]
fn a_hole_concerns_exactly_the_selections_that_may_have_had_its_records() {
    let directory = data(&format!("rm {MIDDLE}.*"));
    for (from, to) in [(0, 10), (0, 11), (5, 25), (12, 15), (19, 22), (20, 25), (21, 30)] {
        let status = i32::from(from < 20 && to > 10);
        run(&directory, status, &format!("topicfs cat -o on_damage=error d t/1/by-offset/{from}..{to}.txt"));
        run(&directory, status, &format!("topicfs cat d t/1/by-offset/{from}..{to}.txt"));
        run(&directory, 2 * status, &format!("topicfs grep --from {from} --to {to} '' d t/1"));
        run(
            &directory,
            status,
            &format!("topicfs copy --create --from {from} --to {to} d t/1 copy-{from}-{to}"),
        );
    }
    let scripts = [
        (2, "grep --from @1700000012 --to @1700000015 '' d t/1"),
        (1, "cat d t/1/by-time/1700000012..1700000015.txt"),
        (1, "cat d t/1/by-key/k05"),
        (1, "cat d t/1/by-key/k15"),
        (1, "cat d t/1/by-offset/15"),
        (1, "tail -n 11 d t/1/log"),
        (1, "ls d t/1/by-offset/5..25"),
        (1, "copy --resume --to 30 d t/1 copy-5-25"),
    ];
    for (status, script) in scripts {
        let (_, said) = run(&directory, status, &format!("topicfs {script}"));
        assert_eq!(said.matches("offsets 10 to 19 are missing").count(), 1, "{script}: {said}");
    }
    assert_eq!(run(&directory, 0, "topicfs tail -n 10 -o on_damage=error d t/1/log").1, "");
}

#[test]
fn a_program_that_never_reads_the_end_of_a_file_fails_all_the_same() {
    for change in [format!("rm {MIDDLE}.*"), format!("rm {LAST}.*"), format!("truncate -s -9 {MIDDLE}.log")] {
        let directory = data(&change);
        let Some(mounted) = Mounted::with(directory.path().join("d"), "on_damage=error") else { return };
        // `stat` measures the file, so the read that begins at the gap has nothing left to scan.
        run(
            &directory,
            1,
            &format!("cd {}; stat log; dd if=log bs=30 count=2", mounted.path("t/1").display()),
        );
        assert_ne!(std::fs::read_to_string(mounted.path("t/1/problems")).unwrap(), "", "{change}");
    }
}

#[test]
fn offsets_that_nothing_explains_get_a_warning_but_fail_no_reader() {
    let doubts = [
        ("echo >> d/replication-offset-checkpoint".to_owned(), "may go unnoticed: line 5"),
        (format!("rm {MIDDLE}.* d/cleaner-offset-checkpoint"), "offsets 10 to 19 are missing"),
        (LATE_EPOCH.to_owned(), "records below offset 35"),
    ];
    for (change, message) in doubts {
        let directory = data(&change);
        for (reader, _) in READERS {
            let Some(answer) = source(&directory, "d").read(reader, "error") else { continue };
            let warnings = answer.messages.iter().filter(|line| line.contains(message)).count();
            assert!(warnings == 1 && answer.status == 0, "{change}: {reader}: {answer:#?}");
        }
    }
}

#[test]
fn a_period_that_ends_at_damage_is_longer_than_its_readable_bytes() {
    let directory = data(&format!("truncate -s -9 {MIDDLE}.log"));
    let Some(mounted) = Mounted::with(directory.path().join("d"), "on_damage=error") else { return };
    let file = mounted.path("t/1/by-time/2023-11.txt");
    run(&directory, 1, &format!("head -c $(stat -c %s {file:?}) {file:?}"));
}

#[test]
fn a_loss_long_before_a_start_time_is_a_fault_since_timestamps_may_be_out_of_order() {
    for change in
        [format!("rm {FIRST}.log"), format!("rm {MIDDLE}.*"), format!("truncate -s -9 {MIDDLE}.log")]
    {
        let directory = data(&change);
        let (hits, said) = run(&directory, 2, "topicfs grep --from @1700000025 '' d t/1");
        assert!(hits.lines().count() == 5 && said.contains("before the start time"), "{change}: {said}");
        for arguments in ["d t/1@salvaged", "-o on_damage=skip d t/1"] {
            let values = run(&directory, 0, &format!("topicfs cat --from @1700000025 {arguments}")).0;
            assert_eq!(values.lines().count(), 5, "{change}, {arguments}");
        }
    }
}

#[test]
fn the_files_of_a_running_broker_prove_a_loss_once_they_are_at_rest() {
    for change in [format!("rm {FIRST}.log"), format!("rm {MIDDLE}.*"), format!("rm {LAST}.*")] {
        let directory = data(&change);
        let _broker = DirectoryLock::acquire(&directory.path().join("d")).unwrap();
        // A time in the future stays recent however slow the test is.
        for (time, status) in [("1 hour", 0), ("1 hour ago", 2)] {
            run(&directory, status, &format!("touch -d '{time}' d/t-1 d/t-1/*; topicfs grep '' d t"));
        }
    }
}

#[test]
fn a_mount_names_a_lost_end_to_tar_which_stops_at_the_size() {
    for change in [
        format!("rm {LAST}.*"),
        format!("truncate -s -9 {LAST}.log"),
        "rm d/t-1/*.log d/t-1/*index".to_owned(),
    ] {
        let directory = data(&change);
        for (on_damage, status) in ON_DAMAGE.into_iter().zip([0, 2, 2]).filter(|_| has("tar")) {
            let options =
                if on_damage == DEFAULT { "ro".to_owned() } else { format!("on_damage={on_damage}") };
            let Some(mounted) = Mounted::with(directory.path().join("d"), &options) else { return };
            run(&directory, status, &format!("tar -cf out -C {:?} log", mounted.path("t/1")));
            assert!(mounted.log().contains("had records below offset 30"), "{change}: {}", mounted.log());
        }
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn a_search_from_a_time_in_a_bucket_names_earlier_and_later_losses() {
    let Some(store) = Store::start() else { return };
    let losses = [
        (format!("rm {MIDDLE}.log"), "before the start time", 2),
        (format!(": > {MIDDLE}.log"), "before the start time", 2),
        (LATE_EPOCH.to_owned(), "records below offset 35", 0),
    ];
    for (number, (change, message, status)) in losses.into_iter().enumerate() {
        let directory = data(&change);
        store.upload(&directory.path().join("d"), &format!("d{number}"));
        let bucket =
            Source { spec: format!("s3://logs/d{number}"), directory: directory.path(), store: Some(&store) };
        let answer = bucket.run("topicfs grep -o $O --from @1700000025 '' $S t/1", "skip");
        let is_named = answer.messages.iter().any(|line| line.contains(message));
        assert!(is_named && answer.status == status && answer.lines.len() == 5, "{change}: {answer:#?}");
    }
}

#[test]
fn the_cache_never_hides_damage_from_a_look_up() {
    let directory = made_by(
        r#"mkdir d; seq 90000 | sed 's/.*/{"timestamp":1700000000000,"key":"k&","value":"& & & & & & & & & &"}/' > lines
        topicfs append --create -o segment.bytes=4500000 d t/0.jsonl < lines
        echo X | dd of=d/t-0/00000000000000000000.log bs=1 seek=99 conv=notrunc"#,
    );
    for (status, name) in [(1, "by-key/k1"), (1, "by-time/2020-01.txt")].repeat(2) {
        let (_, said) = run(&directory, status, &format!("topicfs cat -o cache_dir=$PWD/cache d t/0/{name}"));
        assert!(said.contains("corrupt data in the source"), "{name}: {said}");
    }
    run(&directory, 0, "find cache -name '*keys*' | grep .");
}

#[test]
fn a_high_watermark_that_is_older_than_its_partition_only_gets_a_warning() {
    let directory = data(
        r"rm d/.kafka_cleanshutdown; : > d/recovery-point-offset-checkpoint; printf '0\n1\nt 0 9\n' > d/replication-offset-checkpoint",
    );
    for (time, status) in [("1 hour ago", 0), ("1 hour", 2)] {
        let (_, said) =
            run(&directory, status, &format!("touch -d '{time}' d/replication-*; topicfs grep '' d t"));
        assert!(said.contains("its log ends at offset 1"), "{said}");
    }
}
