//! Splits in a real S3 server: their requests, and objects that change.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::common::batches::plain_batch;
use crate::common::model::{Directory, Numbers};
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::common::store::{Store, has_secret};

const SEGMENTS: i64 = 12;
const BATCHES: i64 = 100;

fn lines_in(directory: &Path) -> Vec<String> {
    fs::read_to_string(directory.join("lines")).unwrap().lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "needs an S3 server"]
fn a_piece_lists_nothing_fetches_only_itself_and_notices_changes() {
    let Some(store) = Store::start() else { return };
    let data = Directory::default();
    let mut numbers = Numbers::new(64);
    for base in (0..SEGMENTS).map(|segment| segment * BATCHES) {
        let batch =
            |offset| plain_batch([ShownRecord::new(offset, 1_800_000_000_000, numbers.bytes(10_000))]);
        data.write_segment(base, &Vec::from_iter((base..base + BATCHES).flat_map(batch)));
    }
    store.upload(data.path(), "plain");
    let scratch = tempfile::tempdir().unwrap();
    let sh = |script: &str| store.sh(scratch.path(), script);
    sh(&format!(
        "topicfs backup {} s3://logs/backup; tar -C {0} -cf d.tar .; rclone copy d.tar store:logs",
        data.spec()
    ))
    .succeed();
    for source in ["s3://logs/backup", "s3://logs/d.tar", "s3://logs/plain"] {
        sh(&format!("topicfs splits --size 2M {source} t > lines; rm -rf cache")).succeed();
        let mut whole = Vec::new();
        for line in lines_in(scratch.path()) {
            store.front.take_requests();
            whole.extend(
                sh(&format!("topicfs cat --format log --split \"$LINE\" {source}"))
                    .env("LINE", &line)
                    .output()
                    .unwrap()
                    .stdout,
            );
            let requests = store.front.take_requests();
            let fetched: usize = requests.iter().map(|(_, bytes)| bytes).sum();
            let bytes = serde_json::from_str::<Value>(&line).unwrap()["bytes"].as_f64().unwrap();
            assert!(fetched as f64 <= 1.1 * bytes && !has_secret(&line), "{line}: {requests:?}");
            assert!(requests.iter().all(|(request, _)| !request.contains("list-type")), "{requests:?}");
        }
        let stored = (0..SEGMENTS).flat_map(|segment| fs::read(data.file(segment * BATCHES, "log")).unwrap());
        assert!(whole.into_iter().eq(stored) && !scratch.path().join("cache").exists(), "{source}");
    }
    let second = format!("store:logs/plain/t-0/{BATCHES:020}.log");
    let third = data.file(2 * BATCHES, "log");
    for change in
        [format!("rclone copyto {} {second}", third.display()), format!("rclone deletefile {second}")]
    {
        let script =
            format!("{change}; topicfs cat --split \"$(head -1 lines)\" s3://logs/plain > /dev/null");
        let (code, _, said) = sh(&script).outcome();
        assert!(code == 1 && said.contains(&format!("{BATCHES:020}.log")), "{change}: {code} {said}");
    }
}
