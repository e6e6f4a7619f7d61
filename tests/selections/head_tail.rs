//! `head-N` and `tail-N`, of one partition and of all.

use crate::common::{sample, shown};

#[test]
fn head_and_tail_with_a_number_are_so_many_records() {
    let data = sample::data();
    let fs = shown::open_default(data.path().join("data"));
    for format in ["txt", "jsonl", "tsv"] {
        let log = shown::read(&fs, &format!("orders/0/log.{format}"));
        let all: Vec<&[u8]> = log.split_inclusive(|byte| *byte == b'\n').collect();
        for count in [1, 10, 1000, 1_000_000] {
            let some = all.len().min(count);
            let tail = shown::read(&fs, &format!("orders/0/tail-{count}.{format}"));
            assert!(tail == all[all.len() - some..].concat(), "tail-{count}.{format}");
            let head = shown::read(&fs, &format!("orders/0/head-{count}.{format}"));
            assert!(head == all[..some].concat(), "head-{count}.{format}");
        }
    }
    assert_eq!(shown::read(&fs, "orders/0/tail-3"), shown::read(&fs, "orders/0/by-offset/last-3...txt"));
    assert!(fs.resolve("orders/0/tail-0").is_err());
}

#[test]
fn all_partitions_together_have_heads_and_tails_too() {
    let data = sample::data();
    let fs = shown::open_default(data.path().join("data"));
    let log = shown::read(&fs, "orders/all/log.jsonl");
    let all: Vec<&[u8]> = log.split_inclusive(|byte| *byte == b'\n').collect();
    for count in [1, 10, 1000, 1_000_000] {
        let some = all.len().min(count);
        let tail = shown::read(&fs, &format!("orders/all/tail-{count}.jsonl"));
        assert!(tail == all[all.len() - some..].concat(), "tail-{count}");
        let head = shown::read(&fs, &format!("orders/all/head-{count}.jsonl"));
        assert!(head == all[..some].concat(), "head-{count}");
    }
}
