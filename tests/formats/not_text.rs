//! A `.csv` or `.tsv` that databases can't load keeps its bytes, and a warning names the first such record.

use std::fs;

use tempfile::TempDir;

use crate::common::mounted::Mounted;
use crate::common::script::{bash, made_by};

/// Partition 0 has a bad value at offset 2, a bad key at 4 and a zero byte at 6. Partition 1 has text of several
/// reads, and then a long value of many lines that ends badly.
fn source() -> TempDir {
    made_by(
        r#"mkdir d
        printf 'a\tgood\nb\tcafé\nc\tcaf\351\nd\tgood\n\377\tgood\nf\tgood\ng\tze\\x00ro\n' | topicfs append --create d t/0.tsv
        seq -f 'k	日本語😀 %g' 60000 | topicfs append --create d t/1.tsv
        { yes '1,2,3' | head -n 150000; printf '\377'; } | topicfs append d t/1.blob"#,
    )
}

#[test]
#[ignore = "a long load"]
fn commands_warn_of_the_first_record_that_is_in_the_file() {
    let directory = source();
    let cases = [
        ("cat d t/0/log", "value at offset 2", "value=base64"),
        ("cat d t/0/by-offset/3..", "key at offset 4", "key=base64"),
        ("cat d t/0/by-offset/6", "offset 6", "zero byte"),
        ("cat d t/0/by-key/c", "offset 2", "not UTF-8"),
        ("cat d t/0/by-time/2020..", "offset 2", "not UTF-8"),
        ("cat d t/all/log", "offset 2", "t/all"),
        ("tail -n 3 d t/0/log", "offset 4", "not UTF-8"),
        ("cat d t/1/log", "value at offset 60000", "t/1"),
    ];
    for extension in ["csv", "tsv"] {
        let run = |command: &str| bash(directory.path(), &format!("topicfs {command}.{extension}"));
        for (command, record, word) in cases {
            let (code, _, said) = run(command);
            assert_eq!((code, said.lines().count()), (0, 1), "{command}.{extension}: {said}");
            assert!(said.contains(record) && said.contains(word), "{command}.{extension}: {said}");
        }
        for command in ["cat d t/0/head-2", "cat d t/1/head-60000", "cat -o key=hex,value=base64 d t/all/log"]
        {
            assert_eq!(run(command).2, "", "{command}.{extension}");
        }
    }
    assert_eq!(bash(directory.path(), "topicfs cat d t/0/log t/0/log.jsonl").2, "");
}

#[test]
fn a_mount_keeps_the_bytes_and_notes_the_record_once() {
    let directory = source();
    let Some(mount) = Mounted::new(directory.path().join("d")) else { return };
    for _ in 0..2 {
        assert!(fs::read(mount.path("t/1/log.csv")).unwrap().ends_with(b"\xff\"\n"));
    }
    let problems = fs::read_to_string(mount.path(".topicfs/problems")).unwrap();
    for text in [problems, mount.log()] {
        assert_eq!(
            text.matches("the value at offset 60000 of partition 1 is not UTF-8").count(),
            1,
            "{text}"
        );
    }
}
