//! An index proves that its log was cut, and a damaged index proves nothing.

use tempfile::TempDir;

use super::readers::Source;
use super::run;
use crate::common::script::made_by;
use crate::common::store::Store;

const FIRST: &str = "d/t-1/00000000000000000000";

/// Makes `d` with nine batches of one size in `t/1`. Only the indexes tell its end.
fn indexed(interval: u32) -> TempDir {
    made_by(&format!(
        r#"mkdir d; for n in $(seq 9); do echo '{{"timestamp":170000000'$n'000,"value":"'$n'"}}' |
            topicfs append --create --partitions 2 -o index.interval.bytes={interval} d t/1.jsonl; done
        rm d/*-checkpoint d/t-1/*.snapshot; cp {FIRST}.log whole"#
    ))
}

#[test]
fn an_index_proves_each_cut_between_batches() {
    for (interval, removed) in [(1, "timeindex"), (250, "timeindex"), (4096, "index")] {
        let directory = indexed(interval);
        run(&directory, 0, &format!("rm {FIRST}.{removed}; topicfs grep '' d t"));
        for (kept, zeros) in (0..9).map(|kept| (kept, 0)).chain([(1, 1000), (6, 1000)]) {
            let cut = format!(
                "head -c $(($(stat -c %s whole) / 9 * {kept})) whole > {FIRST}.log; truncate -s +{zeros} {FIRST}.log"
            );
            let (hits, said) = run(&directory, 2, &format!("{cut}; topicfs grep '' d t"));
            let is_named =
                said.contains("the index of its last segment says that it had records below offset 9");
            assert!(is_named && hits.lines().count() == kept, "{interval}, {kept}: {said}");
        }
        run(&directory, 0, "{ topicfs salvage --dry-run d --out out || true; } | grep 'below offset 9'");
    }
}

#[test]
fn an_index_tells_a_cut_within_a_batch_from_an_unfinished_write() {
    let directory = indexed(1);
    for kept in 0..9 {
        let cut = format!(
            "rm -f {FIRST}.timeindex; head -c $(($(stat -c %s whole) / 9 * {kept} + 30)) whole > {FIRST}.log"
        );
        run(&directory, i32::from(kept < 8), &format!("{cut}; topicfs cat -o on_damage=error d t/1/log"));
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn an_index_in_a_bucket_proves_a_cut_of_the_last_or_of_a_compacted_segment() {
    let Some(store) = Store::start() else { return };
    let compacted =
        r": > d/t-1/00000000000000000009.log; printf '0\n1\nt 1 9\n' > d/cleaner-offset-checkpoint";
    let cases = [("true", "its log ends at offset 3"), (compacted, "offsets 3 to 8 are missing")];
    for (interval, directory) in [1, 4096].map(|interval| (interval, indexed(interval))) {
        for (number, (change, message)) in cases.into_iter().enumerate() {
            run(
                &directory,
                0,
                &format!("head -c $(($(stat -c %s whole) / 3)) whole > {FIRST}.log; {change}"),
            );
            store.upload(&directory.path().join("d"), &format!("{interval}/{number}"));
            let bucket = Source {
                spec: format!("s3://logs/{interval}/{number}"),
                directory: directory.path(),
                store: Some(&store),
            };
            let answer = bucket.run("topicfs grep -o $O '' $S t/1", "skip");
            assert!(answer.status == 2 && answer.messages[0].contains(message), "{interval}: {answer:#?}");
        }
    }
}

#[test]
fn an_index_with_a_wrong_byte_proves_no_loss() {
    let directory = indexed(250);
    for suffix in ["index", "timeindex"] {
        let path = directory.path().join(format!("{FIRST}.{suffix}"));
        let sound = std::fs::read(&path).unwrap();
        for at in sound.len() - 16..sound.len() {
            let mut wrong = sound.clone();
            wrong[at] ^= 0x40;
            std::fs::write(&path, wrong).unwrap();
            let (hits, said) = run(&directory, 0, "topicfs grep '' d t");
            assert_eq!((hits.lines().count(), &*said), (9, ""), "{suffix}, byte {at}");
        }
        std::fs::write(&path, sound).unwrap();
    }
}
