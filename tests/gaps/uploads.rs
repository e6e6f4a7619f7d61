//! Tiered stores into which several leaders have uploaded overlapping segments.

use std::fs;
use std::path::Path;

use kafka_protocol::records::Compression;

use super::history::{Batch, Log};
use super::readers::{READERS, Source};
use crate::common::batches::Plan;
use crate::common::fixtures;
use crate::common::model::Numbers;
use crate::common::process::lossy;
use crate::common::shown::ShownRecord;
use crate::common::size::scaled;
use crate::common::store::Store;

/// Lets five leaders upload their segments. Returns the values of the last one.
fn upload_history(seed: u64, store: &Path) -> Vec<String> {
    let directory = store.join("t-0-cvoAGWZORPu0OBAxRN_ePg");
    fs::create_dir_all(&directory).unwrap();
    let mut numbers = Numbers::new(seed);
    let mut leader = Log::new();
    for epoch in 0..5 {
        // After an unclean election, the new leader lacks some records.
        let lost = numbers.below(2) * numbers.below(6);
        leader.written.truncate(leader.written.len().saturating_sub(lost));
        let uploaded = leader.end();
        let mut next = Log::new();
        next.follow(&leader, &mut numbers);
        leader = next;
        for offset in uploaded..=uploaded + numbers.below(8) as i64 {
            // Some batches are larger than the first look at the end of an upload.
            let key = vec![b'k'; numbers.below(2) * 40_000];
            let record = ShownRecord::new(offset, 1_700_000_000_000 + offset, format!("{offset}-{epoch}"))
                .with_key(key);
            leader.push(
                Batch { serial: 0, epoch, plan: Plan::of(vec![record], Compression::None) },
                &mut numbers,
            );
        }
        for segment in leader
            .segments
            .iter()
            .filter(|one| one.batches.last().is_some_and(|last| last.plan.last >= uploaded))
        {
            let bytes: Vec<_> = segment.batches.iter().flat_map(Batch::bytes).collect();
            let name = format!("{:020}-{:020}{epoch}A.log", segment.base, numbers.below(1000));
            fs::write(directory.join(name), bytes).unwrap();
        }
    }
    leader.committed().iter().map(|record| lossy(record.value.as_ref().unwrap())).collect()
}

fn check(seed: u64, store: Option<&Store>) {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("store");
    let expected = upload_history(seed, &path);
    store.inspect(|store| store.upload(&path, &seed.to_string()));
    let spec = store.map_or_else(|| path.display().to_string(), |_| format!("s3://logs/{seed}"));
    let source = Source { spec, directory: scratch.path(), store };
    let mut answers: Vec<_> =
        READERS.iter().filter_map(|(reader, _)| Some((*reader, source.read(reader, "error")?))).collect();
    // A scan for transactions compares all uploads first, so these readers go without.
    let each_offset =
        format!("for n in $(seq 0 {}); do topicfs cat $U $S t/0/by-offset/$n.txt; done", expected.len() - 1);
    for script in [
        "topicfs cat $U $S t",
        "topicfs tail -n 99 $U $S t/0/log",
        "topicfs grep --format txt - $U $S",
        &each_offset,
    ] {
        answers.push((
            script,
            source.run(&format!("U=\"-o $O,isolation=read_uncommitted\"; {script}"), "error"),
        ));
    }
    for (reader, answer) in answers {
        let is_silent = answer.status == 0 && answer.messages.is_empty();
        assert!(is_silent && answer.lines == expected, "seed {seed}, {reader}: {answer:?}, not {expected:?}");
    }
    // These readers compare only the uploads that they need.
    let from = Numbers::new(seed).below(expected.len());
    let count = expected.len() - from;
    for reader in [
        format!("tail -n {count} $S t"),
        format!("tail -n {count} $S t/0/log"),
        format!("cat $S t/0/tail-{count}"),
        format!("cat --from {from} $S t"),
    ] {
        let answer = source.run(&format!("topicfs {reader} -o $O,isolation=read_uncommitted"), "error");
        let is_silent = answer.status == 0 && answer.messages.is_empty();
        assert!(is_silent && answer.lines == expected[from..], "seed {seed}, {reader}: {answer:?}");
    }
    let verified = source.run("topicfs verify -o $O $S", "skip");
    assert_eq!(verified.status, 0, "seed {seed}: {verified:#?}");
}

#[test]
fn a_store_on_disk_has_the_records_of_the_last_leader() {
    (0..scaled(20)).for_each(|seed| check(seed, None));
}

#[test]
#[ignore = "needs an S3 server"]
fn a_store_in_a_bucket_has_the_records_of_the_last_leader() {
    let Some(store) = Store::start() else { return };
    (0..scaled(6)).for_each(|seed| check(seed, Some(&store)));
}

#[test]
fn the_manifests_of_a_real_store_prove_the_loss_of_its_first_and_last_log() {
    let losses = [
        ("rm $1", "the log begins at 0"),
        ("rm $4", "an index without its log"),
        (": > $4", "the manifest of its last segment"),
    ];
    for (loss, message) in losses {
        let directory = fixtures::copy(&fixtures::dir().join("aiven/plain"));
        let (_, said) =
            super::run(&directory, 2, &format!("set -- remote/*/0/*.log; {loss}; topicfs grep -c '' remote"));
        assert!(said.contains(message), "{loss}: {said}");
    }
}
