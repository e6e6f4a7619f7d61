//! With no option, a read is right or it fails. `@salvaged` has every valid record, and never fails.

use std::fs;
use std::path::Path;

use super::run;
use super::selections::{FIRST_SECOND, KEYS, whole_and_broken};
use super::table::{FIRST, LAST, MIDDLE, data};
use crate::common::batches::spoil_records;
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, has};
use crate::common::salvaged::scratch;
use crate::common::sample;
use crate::common::script::bash;
use crate::common::size::scaled;

/// Programs that copy `$F`. All but the first take the size, and never read behind it.
const COPIERS: [&str; 4] = [
    "cat $F",
    "tar -cPf - $F | tar -xPO",
    "dd if=$F iflag=count_bytes,fullblock count=$(wc -c < $F) bs=4096 status=none",
    "busybox cat $F",
];

#[test]
fn a_file_of_a_mount_is_whole_or_fails_behind_the_records_before_its_fault() {
    if has("tar") && has("busybox") {
        // With seed 39, the marker of an open transaction is lost with the log's end. With 62, the last marker can't be read.
        // With 138, only the index knows of an aborted transaction that spans two segments.
        (0..scaled(15)).chain([39, 62, 138]).for_each(check_files);
    }
}

fn check_files(seed: u64) {
    let mut numbers = Numbers::new(seed);
    let directory = scratch();
    let (place, fault) = whole_and_broken(directory.path(), seed, &mut numbers);
    let Some(mounted) = Mounted::new(directory.path().join("broken")) else { return };
    let from = (place - numbers.below(4) as i64).max(0);
    let to = place + numbers.below(4) as i64;
    let [since, until] = [from, to].map(|offset| FIRST_SECOND + offset);
    let range = format!("by-offset/{from}..{to}.txt");
    let period = format!("by-time/{since}..{until}.txt");
    let key = format!("by-key/k{}.txt", place % KEYS);
    let files = [
        ("0", "log"),
        ("1", "log"),
        ("1", &range),
        ("1", &period),
        ("1", &key),
        ("all", "log"),
        ("all", &period),
    ];
    for (label, name) in files {
        let context = format!("seed {seed}, {fault} at offset {place}, {label}/{name}");
        let whole = bash(directory.path(), &format!("topicfs cat whole t/{label}/{name}")).1;
        let (code, valid, _) = bash(mounted.point(), &format!("cat t/{label}@salvaged/{name}"));
        // Only a key can lack a file, if all of its records are aborted or lost.
        if code != 0 && name == key {
            continue;
        }
        assert_eq!(code, 0, "{context}");
        let (status, printed, _) = bash(directory.path(), &format!("topicfs cat broken t/{label}/{name}"));
        assert!(printed == valid && (status == 1 || status == 0 && printed == whole), "{context}: {status}");
        for copier in COPIERS {
            let script = format!("set -o pipefail; F=t/{label}/{name}; {copier}");
            let (code, copy, said) = bash(mounted.point(), &script);
            assert!(code != 0 || copy == whole, "{context}, {copier}: {copy}");
            assert_eq!(code != 0, status != 0, "{context}, {copier}: {said}");
            if copier == COPIERS[0] && (label, name) == ("1", "log") {
                let is_in_doubt = mounted.log().contains("markers may be lost");
                assert!(whole.starts_with(&copy), "{context}: {copy}");
                // A lost segment has eight offsets, and a transaction may be open before it.
                assert!(
                    offsets_in(&whole[copy.len()..]).all(|offset| offset >= place - 8 || is_in_doubt),
                    "{context}: {copy}"
                );
            }
        }
        // A program that stops early never comes to the end of the file, nor to a lost marker.
        for count in [1, valid.lines().count() / 2, valid.lines().count()] {
            let (code, first, _) = bash(mounted.point(), &format!("head -n {count} t/{label}/{name}"));
            let expected = String::from_iter(whole.split_inclusive('\n').take(count));
            assert!(code != 0 || first == expected, "{context}, head -n {count}: {first}");
        }
        assert!(label != "0" || status == 0, "{context}");
    }
}

#[test]
fn a_program_that_stops_early_has_the_first_records_of_the_whole_log_or_fails() {
    // With seed 52, the lost end has replaced the first row of the table.
    for seed in (0..scaled(7)).chain([39, 52]) {
        let mut numbers = Numbers::new(seed);
        let directory = scratch();
        let (place, fault) = whole_and_broken(directory.path(), seed, &mut numbers);
        check_first_records(directory.path(), "broken", place, &format!("seed {seed}, {fault}"));
    }
}

#[test]
fn a_program_that_stops_early_passes_no_file_that_a_cut_archive_lacks() {
    // With seed 17, the batch whose marker is lost is the last one of its segment.
    for seed in (0..scaled(7)).chain([17]).filter(|_| has("tar")) {
        let mut numbers = Numbers::new(seed);
        let directory = scratch();
        let (place, _) = whole_and_broken(directory.path(), seed, &mut numbers);
        let listed = run(&directory, 0, "find whole -type f | sort").0;
        let mut members = Vec::from_iter(listed.lines());
        // The files of a segment or of a partition vanish together, so that none of them tells of the others.
        for _ in 0..=numbers.below(3) {
            let lost = match numbers.below(6) {
                0 => "t-0".to_owned(),
                1 => "checkpoint".to_owned(),
                _ => format!("t-1/{:020}", 8 * numbers.below(4)),
            };
            members.retain(|member| !member.contains(&lost));
        }
        let members = members.join(" ");
        run(&directory, 0, &format!("tar -b1 -c {members} | head -c -1024 > cut.tar"));
        check_first_records(directory.path(), "cut.tar", place, &format!("seed {seed}, {members}"));
    }
}

/// Such a program never comes to the end of a file, nor to a lost marker.
fn check_first_records(directory: &Path, source: &str, place: i64, context: &str) {
    let Some((whole, broken)) =
        Mounted::new(directory.join("whole")).zip(Mounted::new(directory.join(source)))
    else {
        return;
    };
    let from = (place - 2).max(0);
    let (since, key, last) = (FIRST_SECOND + from, place % KEYS, 33 - from);
    let of_both = format!(
        "log tail table by-time/{since}..{}.txt by-time/..{}/table by-key/k{key} by-key/k{key}.txt tail-{last} head-{last}",
        since + 9,
        since + 9
    );
    let of_partition = format!("{of_both} by-offset/{from}...txt offsets/latest offsets/{since}");
    let mut wrong = Vec::new();
    for (label, names) in [("1", &of_partition), ("all", &of_both)] {
        for path in names.split(' ').map(|name| format!("t/{label}/{name}")) {
            let (status, all, _) = bash(whole.point(), &format!("cat {path}"));
            // Only a key can lack a file, if all of its records are aborted.
            assert!(status == 0 || path.contains("by-key"), "{context}, {path}");
            let of_mount = [1, 2, 4, 8, 16, 32]
                .map(|count| (count, format!("head -n {count} {:?}", broken.path(&path))));
            let of_command = [1, 8].map(|count| (count, format!("topicfs head -n {count} {source} {path}")));
            for scripts in [&of_mount[..], &of_command] {
                for (count, script) in scripts {
                    let (0, first, _) = bash(directory, script) else { break };
                    let expected = String::from_iter(all.split_inclusive('\n').take(*count));
                    wrong.extend((first != expected).then(|| format!("{script}: {first:?}")));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{context} at offset {place}: {wrong:#?}");
}

/// Each value ends with its offset.
fn offsets_in(values: &str) -> impl Iterator<Item = i64> {
    values.lines().map(|value| value.rsplit('-').next().unwrap().parse().unwrap())
}

#[test]
fn a_mount_gives_the_records_before_a_lost_end_and_then_an_error() {
    let directory = data(&format!("rm {LAST}.*"));
    let Some(mounted) = Mounted::new(directory.path().join("d")) else { return };
    let (values, said) = run(mounted.point(), 1, "cat t/1/log");
    assert!(values.lines().count() == 20 && said.contains("Input/output error"), "{values}{said}");
    assert_eq!(fs::metadata(mounted.path("t/1/log")).unwrap().len(), values.len() as u64 + 1);
    assert_eq!(fs::metadata(mounted.path("t/1@salvaged/log")).unwrap().len(), values.len() as u64);
    run(mounted.point(), 1, "tail -n 3 t/1/log");
    run(mounted.point(), 1, "tail -n 3 t/1/tail");
    assert_eq!(run(mounted.point(), 0, "cat t/1/by-offset/5..7.txt").0, "05\n06\n");
}

#[test]
fn a_mount_fails_at_unreadable_records_that_end_a_segment() {
    for (segment, before) in [(MIDDLE, 10), (LAST, 20)] {
        let directory = data("");
        let path = directory.path().join(format!("{segment}.log"));
        let mut bytes = fs::read(&path).unwrap();
        // The segment has one batch.
        spoil_records(&mut bytes);
        fs::write(path, bytes).unwrap();
        let Some(mounted) = Mounted::new(directory.path().join("d")) else { return };
        for file in ["1/log", "1/by-time/2023.txt", "1/by-offset/0...txt"] {
            assert_eq!(run(mounted.point(), 1, &format!("cat t/{file}")).0.lines().count(), before, "{file}");
        }
        assert_eq!(run(mounted.point(), 0, "cat t/1@salvaged/log").0.lines().count(), 20);
    }
}

#[test]
fn ls_and_problems_name_salvaged_once_a_fault_is_known() {
    let directory = data(&format!("echo X | dd of={MIDDLE}.log bs=1 seek=99 conv=notrunc"));
    let Some(mounted) = Mounted::new(directory.path().join("d")) else { return };
    let salvaged = || run(mounted.point(), 0, "ls . t | sed -n /@salvaged/p").0;
    assert_eq!(salvaged(), "");
    run(mounted.point(), 1, "cat t/1/log");
    assert_eq!(salvaged(), "t@salvaged\n1@salvaged\n");
    run(mounted.point(), 0, "grep -F t/1@salvaged/ t/1/problems; grep -F t/1@salvaged/ .topicfs/problems");
    run(mounted.point(), 0, "[ -s t/1/problems ]; [ ! -s t/0/problems ]");
    assert_eq!(run(mounted.point(), 0, "cat t@salvaged/log").0.lines().count(), 21);
    // A pattern must not get a partition twice.
    assert_eq!(run(mounted.point(), 0, "echo t/*/tail").0, "t/0/tail t/1/tail\n");
}

#[test]
fn a_walk_through_the_disk_of_one_healthy_broker_succeeds() {
    let directory = data("rm -r d/t-0");
    let Some(mounted) = Mounted::new(directory.path().join("d")) else { return };
    run(&directory, 0, &format!("cp -r {:?} copy; [ ! -s copy/t/1/problems ]", mounted.point()));
    run(mounted.point(), 1, "cat t/log");
    assert_eq!(run(mounted.point(), 0, "cat t@salvaged/log").0.lines().count(), 30);
}

#[test]
fn the_torn_end_of_a_crash_fails_no_read() {
    let directory = data(&format!(
        "cp -r d e; echo torn | topicfs append e t/1; cat e/t-1/*[23]0.log | head -c -9 > {LAST}.log; rm d/.kafka_cleanshutdown"
    ));
    assert_eq!(
        run(&directory, 0, "topicfs cat d t/1; topicfs cat d t/1/by-offset/0...txt").0.lines().count(),
        60
    );
    let Some(mounted) = Mounted::new(directory.path().join("d")).filter(|_| has("tar")) else { return };
    run(
        mounted.point(),
        0,
        "tar -c t/1/log t/1/tail t/log t/table t/1/by-key/k05 t/1/by-time/2023.txt | wc -c",
    );
    assert!(!run(mounted.point(), 0, "ls t").0.contains("salvaged"));
}

#[test]
fn a_reader_fails_at_an_open_transaction_whose_marker_may_be_lost() {
    let home = sample::data();
    let raise = "cp -r data d; sed -i 's/^payments 0 .*/payments 0 2800/' d/replication-offset-checkpoint";
    run(&home, 0, &format!("{raise}; tar -b1 -cf a data; head -c -1024 a > cut.tar"));
    // The transaction has the offsets 2699 to 2702.
    let range = "by-offset/2697...tsv";
    for source in ["d", "cut.tar"] {
        run(&home, 1, &format!("topicfs head -n 2 {source} payments/0/{range}"));
        let Some(mounted) = Mounted::new(home.path().join(source)) else { return };
        let printed = run(mounted.point(), 1, &format!("head -n 2 payments/0/{range}")).0;
        assert!(printed.starts_with("2697\t") && printed.lines().count() == 1, "{source}: {printed}");
        let valid = run(mounted.point(), 0, &format!("head -n 2 payments/0@salvaged/{range} | cut -f1")).0;
        assert_eq!(valid, "2697\n2703\n", "{source}");
        let script = "! cat payments/0@uncommitted/log > /dev/null && cat payments/0/problems";
        assert!(run(mounted.point(), 0, script).0.contains("offset 2699\tlost-marker"), "{source}");
    }
}

#[test]
fn a_mount_of_a_cut_tar_file_says_so_at_once() {
    let directory = data("tar -b1 -cf a d; head -c -1024 a > cut.tar; mkdir m");
    if Mounted::new(directory.path().join("d")).is_none() {
        return;
    }
    let script = "topicfs mount --log-file log cut.tar m; trap 'topicfs umount m' EXIT; ls m";
    let (names, said) = run(&directory, 0, script);
    assert!(said.contains("the archive is truncated") && said.contains("@salvaged"), "{said}");
    assert!(names.contains("t@salvaged"), "{names}");
}

#[test]
fn compaction_explains_no_hole_in_a_cut_archive() {
    let directory = data(&format!(
        r"printf '0\n1\nt 1 20\n' > d/cleaner-offset-checkpoint; rm {MIDDLE}.*; tar -b1 -c d | head -c -1024 > cut.tar"
    ));
    let Some(mounted) = Mounted::new(directory.path().join("cut.tar")) else { return };
    assert_eq!(run(mounted.point(), 1, "head -n 11 t/1/log").0.lines().count(), 10);
    assert_eq!(run(mounted.point(), 0, "cat t/1@salvaged/log").0.lines().count(), 20);
    let (values, said) = run(&directory, 1, "topicfs cat cut.tar t/1");
    assert!(values.lines().count() == 20 && said.matches("is truncated").count() == 1, "{values}{said}");
}

#[test]
fn a_start_offset_that_the_log_lacks_is_a_fault_unless_it_is_zero() {
    let directory = data(&format!("rm {FIRST}.*"));
    let count = |status, script: &str| run(&directory, status, script).0.lines().count();
    for (arguments, status, records) in [
        ("--from 0 d t/1", 0, 20),
        ("--from 2 d t/1", 1, 20),
        ("--from 10 d t/1", 0, 20),
        ("--from 30 d t/1", 0, 0),
        ("--from 25 d t", 0, 5),
        ("--from 31 d t", 1, 0),
        ("d t/1/by-offset/0..12.txt", 0, 2),
        ("d t/1/by-offset/2..12.txt", 1, 2),
    ] {
        assert_eq!(count(status, &format!("topicfs cat {arguments}")), records, "{arguments}");
        assert_eq!(count(0, &format!("topicfs cat -o on_damage=skip {arguments}")), records, "{arguments}");
    }
    let Some(mounted) = Mounted::new(directory.path().join("d")) else { return };
    run(mounted.point(), 1, "cat t/1/by-offset/2..12.txt");
    assert_eq!(run(mounted.point(), 0, "cat t/1@salvaged/by-offset/2..12.txt").0, "10\n11\n");
    assert_eq!(fs::read_to_string(mounted.path("t/1/problems")).unwrap(), "");
}

#[test]
fn damage_fails_only_the_commands_whose_answers_it_could_change() {
    let directory = data(&format!("echo X | dd of={MIDDLE}.log bs=1 seek=99 conv=notrunc"));
    for (status, command) in [
        (1, "cat d t"),
        (1, "cat --count d t/1"),
        (1, "cat d t/table"),
        (1, "cat d t/1/by-key/k05"),
        (1, "head -n 11 d t/1"),
        (1, "tail -n 11 d t/1"),
        (0, "cat d t/0"),
        (0, "cat d t/1/by-key/k25"),
        (0, "cat d t/1/by-offset/5"),
        (0, "cat --to 10 d t/1"),
        (0, "cat --from 20 d t/1"),
        (0, "head -n 3 d t/1"),
        (0, "tail -n 3 d t/1"),
        (0, "ls -l d t/1"),
        (0, "cat d t@salvaged"),
    ] {
        run(&directory, status, &format!("topicfs {command}"));
    }
}
