//! A corrupt batch may be a transaction's marker. No command changes the outcome of a transaction without a word.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use tempfile::TempDir;

use crate::common::batches::spoil_control_key;
use crate::common::model::Numbers;
use crate::common::mounted::Mounted;
use crate::common::salvaged::{base_of, batches, files};
use crate::common::sample;
use crate::common::script::bash;
use crate::common::size::scaled;

const REPAIR: &str = "topicfs recover --repair payments --quarantine q data";

/// The type of the marker that decides each batch of records, by the batch's offset. An open transaction has none.
type Outcomes = BTreeMap<i64, Option<u8>>;

fn logs(partition: &Path) -> impl Iterator<Item = std::path::PathBuf> {
    files(partition).into_iter().filter(|(name, _)| name.contains(".log")).map(|(_, path)| path)
}

fn is_marker(batch: &[u8]) -> bool {
    batch[22] & 0x20 != 0
}

/// Kafka's rule: the next marker of a batch's producer decides.
fn outcomes(partition: &Path) -> Outcomes {
    let all = Vec::from_iter(logs(partition).flat_map(|log| batches(&fs::read(log).unwrap())));
    let (mut next_markers, mut outcomes) = (BTreeMap::new(), Outcomes::new());
    for batch in all.iter().rev() {
        let producer = &batch[43..51];
        if is_marker(batch) {
            next_markers.insert(producer, batch[69]);
        } else {
            outcomes.insert(base_of(batch), next_markers.get(producer).copied());
        }
    }
    outcomes
}

/// Corrupts some batches of two interleaved producers. Returns the true outcomes of the others.
fn corrupted(seed: u64) -> (TempDir, Outcomes) {
    let (numbers, directory) = (&mut Numbers::new(seed), sample::data());
    let partition = directory.path().join("data/payments-0");
    let mut expected = outcomes(&partition);
    let [markers, records] = [[1, 2, 20, 200], [2, 20, 200, 1 << 30]].map(|one_in| one_in[numbers.below(4)]);
    for log in logs(&partition) {
        let mut all = batches(&fs::read(&log).unwrap());
        for batch in &mut all {
            if numbers.below(if is_marker(batch) { markers } else { records }) == 0 {
                expected.remove(&base_of(batch));
                batch[62] ^= 1;
            }
        }
        fs::write(log, all.concat()).unwrap();
    }
    (directory, expected)
}

/// Fails if a batch has another outcome than expected, and the report doesn't name its transaction.
fn assert_named(partition: &Path, expected: &Outcomes, report: &str, seed: u64) {
    let (got, mut named) = (outcomes(partition), BTreeSet::new());
    for batch in logs(partition).flat_map(|log| batches(&fs::read(log).unwrap())) {
        let (offset, producer) = (base_of(&batch), i64::from_be_bytes(batch[43..51].try_into().unwrap()));
        if is_marker(&batch) {
            named.remove(&producer);
        } else if report.contains(&format!("producer {producer} from offset {offset} on ")) {
            named.insert(producer);
        } else {
            let is_same = got[&offset] == expected[&offset];
            assert!(is_same || named.contains(&producer), "seed {seed}: offset {offset}\n{report}");
        }
    }
}

#[test]
fn a_repair_keeps_the_outcome_of_each_transaction() {
    for seed in 0..scaled(40) {
        let (directory, expected) = corrupted(seed);
        // An earlier `reindex` must not erase what the broker's files know.
        let before = if seed % 2 == 0 { ":" } else { "topicfs reindex data payments > /dev/null" };
        let (status, report, said) = bash(directory.path(), &format!("{before}; {REPAIR}"));
        assert_eq!(status, 0, "seed {seed}: {report}{said}");
        assert!(outcomes(&directory.path().join("data/payments-0")) == expected, "seed {seed}: {report}");
        let (_, kinds, _) = bash(directory.path(), "topicfs verify -q data | cut -f 5 | sort -u");
        assert!(["", "hole\n"].contains(&&*kinds), "seed {seed}: {kinds}");
    }
}

#[test]
fn a_repair_replaces_markers_whose_keys_are_not_valid() {
    let directory = sample::data();
    let partition = directory.path().join("data/payments-0");
    let expected = outcomes(&partition);
    let log = partition.join("00000000000000000000.log");
    let mut all = batches(&fs::read(&log).unwrap());
    all.iter_mut()
        .filter(|batch| is_marker(batch) && batch[69] == 0)
        .for_each(|abort| spoil_control_key(abort));
    fs::write(&log, all.concat()).unwrap();
    let read = || bash(directory.path(), "topicfs cat data payments > /dev/null").2;
    assert!(read().contains("the key of its control record is not valid"));
    let (status, report, said) = bash(directory.path(), REPAIR);
    assert!(status == 0 && outcomes(&partition) == expected, "{report}{said}");
    assert!(!read().contains("control record"));
}

#[test]
fn without_the_brokers_files_a_changed_outcome_is_reported() {
    let accidents = [
        "rm *index",
        "rm *.txnindex",
        "rm *.snapshot",
        "rm *647.*index",
        "rm *1294.*",
        "rm *000.txnindex",
        "truncate -s 0 *647.txnindex",
        "truncate -s 68 *.txnindex",
        "rm *.txnindex; topicfs reindex .. payments >&2",
    ];
    for seed in 0..scaled(72) {
        let (directory, expected) = corrupted(seed);
        let accident = accidents[seed as usize % accidents.len()];
        let (status, report, _) =
            bash(directory.path(), &format!("(cd data/payments-0; {accident}); {REPAIR}"));
        assert_eq!(status, i32::from(report.contains("in doubt")), "seed {seed}: {report}");
        assert_named(&directory.path().join("data/payments-0"), &expected, &report, seed);
        let (read, _, said) = bash(directory.path(), "topicfs cat --committed data payments > /dev/null");
        assert!(read >= status, "seed {seed}: {said}");
        assert_eq!(said.contains("may have lost its marker"), status == 1, "seed {seed}: {said}");
    }
}

#[test]
fn a_commit_that_rests_on_a_missing_index_is_named_to_its_readers() {
    let directory = sample::data();
    let log = directory.path().join("data/payments-0/00000000000000000000.log");
    let mut all = batches(&fs::read(&log).unwrap());
    all.iter_mut().filter(|batch| is_marker(batch) && batch[69] == 0).for_each(|abort| abort[62] ^= 1);
    fs::write(&log, all.concat()).unwrap();
    fs::remove_file(log.with_extension("txnindex")).unwrap();
    let script =
        format!("cp -r data/payments-0 before; {REPAIR}; topicfs cat --committed data payments > /dev/null");
    let (_, report, said) = bash(directory.path(), &script);
    // Eight transactions have lost their markers, and one of the other producer spans a loss.
    assert_eq!(
        [&report, &said].map(|text| text.matches("no .txnindex has its abort").count()),
        [9, 9],
        "{report}"
    );
    let compare =
        "set -e; for file in before/*.txnindex before/*.snapshot; do cmp $file q/payments-0/${file#*/}; done";
    assert_eq!(bash(directory.path(), compare).0, 0);
}

#[test]
fn reindex_replaces_a_corrupt_transaction_index_and_warns_of_the_marker() {
    let (directory, _) = corrupted(0);
    let script = "printf XXXX | dd of=data/payments-0/00000000000000002590.txnindex conv=notrunc status=none
        topicfs reindex data payments";
    let (_, report, said) = bash(directory.path(), script);
    assert!(report.contains("2590.txnindex (differed)"), "{report}");
    assert_eq!(said.matches("may have lost its marker").count(), 1, "{said}");
}

#[test]
fn salvage_names_the_transactions_whose_outcomes_change() {
    for seed in 0..scaled(16) {
        let (directory, expected) = corrupted(seed);
        let (_, report, _) = bash(directory.path(), "topicfs salvage -o new data payments");
        assert_named(&directory.path().join("new/payments-0"), &expected, &report, seed);
        if report.contains("`topicfs recover --repair` on a copy") {
            bash(directory.path(), "cp -a data copy; topicfs recover --repair payments --quarantine q copy");
            assert!(outcomes(&directory.path().join("copy/payments-0")) == expected, "seed {seed}");
        }
    }
}

#[test]
fn a_salvaged_copy_hides_a_transaction_that_has_lost_its_marker_until_its_note_is_deleted() {
    let directory = sample::data();
    let log = directory.path().join("data/payments-0/00000000000000000000.log");
    let mut all = batches(&fs::read(&log).unwrap());
    all.iter_mut().filter(|batch| is_marker(batch) && batch[69] == 0).for_each(|abort| abort[62] ^= 1);
    fs::write(&log, all.concat()).unwrap();
    fs::remove_file(log.with_extension("txnindex")).unwrap();
    assert_eq!(bash(directory.path(), "topicfs salvage -o new data payments").0, 1);
    let read = |options: &str| {
        let script = format!("topicfs cat --from 118 --to 120 {options} new payments/0");
        let (status, records, said) = bash(directory.path(), &script);
        (status, records.lines().count(), said.contains("topicfs-notes.json"))
    };
    assert_eq!(read(""), (1, 0, true));
    assert_eq!(read("-o isolation=read_uncommitted"), (0, 2, false));
    let of_segment = |base: i64| {
        bash(directory.path(), &format!("topicfs cat new/payments-0/{base:020}.log payments/0")).2
    };
    assert!(of_segment(0).contains("topicfs-notes.json") && !of_segment(647).contains("topicfs-notes.json"));
    if let Some(mounted) = Mounted::new(directory.path().join("new")) {
        let script = format!("cat {}", mounted.path("payments/0/log.jsonl").display());
        let (status, records, _) = bash(directory.path(), &script);
        let (_, before, _) = bash(directory.path(), "topicfs cat --json --to 118 new payments/0");
        assert!(status == 1 && !before.is_empty() && records == before, "{records}");
    }
    fs::remove_file(directory.path().join("new/payments-0/topicfs-notes.json")).unwrap();
    assert_eq!(read(""), (0, 2, false));
}
