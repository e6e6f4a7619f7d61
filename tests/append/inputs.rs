//! Input files as common programs save them: with a byte-order mark, CRLF, blank lines, UTF-16 or other
//! separators.

use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};

use super::guards::stderr_of;
use super::mount::AppendMount;
use crate::common::mounted::topicfs;

const TSV: &str = "k1\tone\nk2\ttwo\n";
const JSONL: &str = "{\"key\":\"k1\",\"value\":\"one\"}\n{\"key\":\"k2\",\"value\":\"two\"}\n";

/// Appends a file to a new topic with `topicfs append`. Returns the output of the command, and the keys and
/// values that `.tsv` shows.
fn append(target: &str, bytes: &[u8]) -> (Output, String) {
    let data = tempfile::tempdir().unwrap();
    let input = data.path().join("input");
    fs::write(&input, bytes).unwrap();
    let source = data.path().join("data");
    fs::create_dir(&source).unwrap();
    let mut command = topicfs();
    command.args(["append", "--create"]).arg(&source).arg(target);
    let output = command.stdin(Stdio::from(fs::File::open(input).unwrap())).output().unwrap();
    (output, records_of(&source))
}

fn records_of(source: &Path) -> String {
    let output = topicfs().arg("cat").arg(source).arg("t/0/log.tsv").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| line.splitn(3, '\t').nth(2).unwrap().to_owned() + "\n").collect()
}

#[test]
fn byte_order_marks_carriage_returns_and_blank_lines_are_ignored() {
    for (target, text) in [("t/0.tsv", TSV), ("t/0.jsonl", JSONL)] {
        let crlf = text.replace('\n', "\r\n");
        for variant in [
            text.to_owned(),
            format!("\u{feff}{text}"),
            crlf.clone(),
            format!("\u{feff}{crlf}\r\n\r\n"),
            format!("\n{text}\n  \n"),
            text.trim_end().to_owned(),
            crlf.trim_end_matches('\n').to_owned(),
        ] {
            let (output, shown) = append(target, variant.as_bytes());
            assert!(output.status.success(), "{variant:?}: {}", stderr_of(&output));
            assert_eq!(shown, TSV, "{target} {variant:?}");
        }
    }
}

#[test]
fn another_encoding_or_separator_is_refused_before_anything_is_appended() {
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    for (target, bytes, cause) in [
        ("t/0.tsv", utf16(TSV), "UTF-16"),
        ("t/0.tsv", utf16(&format!("\u{feff}{TSV}")), "UTF-16"),
        ("t/0.jsonl", utf16(&format!("\u{feff}{JSONL}")), "UTF-16"),
        ("t/0.tsv", TSV.replace('\t', ";").into_bytes(), "this line has `;`"),
        ("t/0.tsv", TSV.replace('\t', ",").into_bytes(), "this line has `,`"),
        ("t/0.jsonl", b"[{\"value\":\"one\"}]\n".to_vec(), "`jq -c '.[]'`"),
        ("t/0.jsonl", TSV.as_bytes().to_vec(), "expected a JSON object"),
    ] {
        let (output, shown) = append(target, &bytes);
        let said = stderr_of(&output);
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(
            said.contains(cause) && said.contains("line 1: ") && said.contains("Nothing was appended"),
            "{said}"
        );
        assert_eq!(shown, "");
    }
}

#[test]
fn backslashes_of_plain_text_are_refused_until_they_are_doubled() {
    for (line, column) in [
        ("k\tC:\\Users\\Docs", "column 2 of 2 (value): `\\Users\\Docs`"),
        ("CORP\\alice\tv", "column 1 of 2 (key): `\\alice`"),
        ("k\tC:\\xampp", "`\\xampp`"),
        ("k\tD:\\2024", "`\\2024`"),
        ("k\t(\\w+) \\1", "`\\w+) \\1`"),
        ("k\tC:\\New", "`\\New`"),
        ("C:\\\tv", "column 1 of 2 (key): a backslash at its end"),
    ] {
        let (output, shown) = append("t/0.tsv", format!("{TSV}{line}\n").as_bytes());
        let said = stderr_of(&output);
        assert_eq!((output.status.code(), &*shown), (Some(2), TSV), "{said}");
        assert!(said.contains("line 3: ") && said.contains(column), "{said}");
        let doubled = line.replace('\\', "\\\\") + "\n";
        assert_eq!(append("t/0.tsv", doubled.as_bytes()).1, doubled);
    }
}

#[test]
fn plain_lines_are_kept_and_likely_mistakes_are_reported_once() {
    let (output, shown) = append("t/0", b"\xef\xbb\xbfone\r\ntwo\r\n\r\n");
    assert!(output.status.success());
    assert_eq!(shown, "\\N\t\u{feff}one\\r\n\\N\ttwo\\r\n\\N\t\\r\n");
    assert_eq!(stderr_of(&output).matches("carriage return").count(), 1, "{}", stderr_of(&output));
    let seconds = "\\N\t1700000000\tk\tv\n".repeat(2);
    let (output, _) = append("t/0.tsv", seconds.as_bytes());
    assert!(output.status.success());
    assert_eq!(stderr_of(&output).matches("looks like seconds").count(), 1, "{}", stderr_of(&output));
    let (output, _) = append("t/0.tsv", seconds.replace("1700000000", "1700000000000").as_bytes());
    assert!(!stderr_of(&output).contains("seconds;"), "{}", stderr_of(&output));
}

#[test]
fn append_files_accept_the_same_inputs() {
    let Some(own) = AppendMount::new("") else { return };
    for (file, text) in [("append.tsv", TSV), ("append.jsonl", JSONL)] {
        let text = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
        fs::write(own.mount.path(&format!("t/0/{file}")), text).unwrap();
    }
    assert_eq!(own.log(), "one\ntwo\none\ntwo\n");
    let utf16: Vec<u8> = TSV.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let error = fs::write(own.mount.path("t/0/append.tsv"), utf16).unwrap_err();
    assert_eq!((error.raw_os_error(), own.log().lines().count()), (Some(libc::EINVAL), 4));
}
