//! Messages never contain control characters that a terminal would interpret, although names and ids in a
//! source can contain anything.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::common::batches::{Plan, encode};
use crate::common::mounted::{Mounted, has};
use crate::common::script::{Scripts, bash};
use crate::common::shown::ShownRecord;
use crate::common::users::{open_directory, topicfs_as, users};
use kafka_protocol::records::Compression;
use tempfile::TempDir;

/// Colours, a window title, a line that looks like a message of topicfs, and a character that reverses the
/// direction of text.
const NASTY: &str = "\u{1b}[31mred\u{1b}]0;title\u{7}\ntopicfs: FORGED\r\u{202e}txt\u{9b}2J";

/// A data directory with one intact partition, and with [`NASTY`] in file names and ids.
fn nasty_source() -> (TempDir, PathBuf) {
    let directory = open_directory();
    let data = directory.path().join(format!("data {NASTY}"));
    fs::create_dir(&data).expect("a directory can be made");
    let partition = data.join("t-0");
    fs::create_dir(&partition).expect("a directory can be made");
    let log = "00000000000000000000.log";
    let sound = crate::common::fixtures::case("4.4.0", "codecs").data().join("codec-none-0").join(log);
    fs::copy(sound, partition.join(log)).expect("a log can be copied");
    fs::create_dir(data.join(format!("foreign {NASTY}"))).expect("a directory can be made");
    fs::write(partition.join(format!("odd {NASTY}.log")), "text").expect("a file can be made");
    let meta =
        format!("version=1\ncluster.id=c\u{1b}[31m\u{202e}\nnode.id=1\ndirectory.id={}\n", "A".repeat(22));
    fs::write(data.join("meta.properties"), meta).expect("a file can be made");
    (directory, data)
}

/// Fails if the output has control characters, or if a part of a name stands on a line of its own.
fn assert_printable(what: &str, bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let is_bad = |c: char| (c.is_control() && !"\n\t".contains(c)) || c == '\u{202e}';
    assert_eq!(text.chars().find(|c| is_bad(*c)), None, "{what}: {text:?}");
    assert!(!text.lines().any(|line| line.starts_with("topicfs: FORGED")), "{what}: {text}");
}

fn run(command: &mut Command) -> Output {
    let output = command.output().expect("a command can be started");
    assert_printable(&format!("{command:?}, stdout"), &output.stdout);
    assert_printable(&format!("{command:?}, stderr"), &output.stderr);
    output
}

#[test]
fn errors_of_all_commands_show_names_escaped() {
    let missing = format!("/no such/{NASTY}");
    let missing = missing.as_str();
    let commands: &[&[&str]] = &[
        &["mount", "/proc", missing],
        &["umount", missing],
        &["ls", missing],
        &["cat", missing, "t/0/log"],
        &["tail", missing, "t/0/log"],
        &["index", missing],
        &["manifest", missing],
        &["salvage", missing, "-o", "/no such/out"],
        &["recover", missing],
        &["clean", missing],
        &["reindex", missing],
        &["diff", missing, missing],
        &["verify", missing],
        &["config", "check", missing],
        &["ls", "--config", missing, "/"],
        &["ls", "-o", missing, "/"],
        &[missing],
    ];
    for user in users() {
        for args in commands {
            let output = run(topicfs_as(user).args(*args));
            let text = String::from_utf8_lossy(&output.stderr).into_owned();
            assert_ne!(output.status.code(), Some(0), "{args:?}");
            // clap removes escape sequences from its messages.
            let name = if *args == [missing] { "FORGED" } else { "\\u{1b}[31mred" };
            assert!(text.contains(name), "{args:?}: the message lacks the name: {text}");
            assert_eq!(text.lines().count(), 1, "{args:?}: {text}");
        }
    }
}

#[test]
fn results_for_people_show_names_escaped_and_results_for_programs_exactly() {
    let (_directory, data) = nasty_source();
    for user in users() {
        let topicfs = |words: &[&str]| {
            let mut command = topicfs_as(user);
            command.args(words).arg(&data).env("XDG_CACHE_HOME", "/proc/nowhere");
            command
        };
        let text = run(&mut topicfs(&["verify"]));
        assert!(String::from_utf8_lossy(&text.stdout).contains("foreign \\u{1b}[31mred"), "{text:?}");
        run(&mut topicfs(&["reindex", "--dry-run"]));
        run(&mut topicfs(&["recover", "--dry-run"]));
        run(topicfs(&["ls"]).arg("t/0"));
        run(topicfs(&["cat"]).args(["t/0/info", "t/0/problems", ".topicfs/problems", "no/such"]));
        let json = topicfs(&["verify", "--format", "json"]).output().expect("topicfs can be started");
        let lines = String::from_utf8(json.stdout).expect("UTF-8");
        let files: Vec<String> = lines
            .lines()
            .map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"))
            .filter_map(|line| line["file"].as_str().map(str::to_owned))
            .collect();
        let foreign = data.join(format!("foreign {NASTY}"));
        assert!(files.iter().any(|file| Path::new(file) == foreign), "{files:?}");
    }
}

#[test]
fn logs_show_names_escaped() {
    let (_directory, data) = nasty_source();
    // Damage is logged with the file's path.
    let log = data.join("t-0/00000000000000000000.log");
    let mut bytes = fs::read(&log).expect("a log");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&log, bytes).expect("a log can be written");
    let Some(mount) = Mounted::new(&data) else { return };
    fs::read(mount.path("t/0@salvaged/log")).expect("records");
    let logged = mount.log();
    assert_printable("log", logged.as_bytes());
    assert!(logged.contains("corrupt data in the source") && logged.contains("[31mred"), "{logged}");
    assert!(logged.lines().all(|line| line.starts_with("20")), "each line is a message: {logged}");
}

#[test]
fn a_closed_pipe_does_not_stop_commands_that_change_files() {
    let directory = open_directory();
    let data = directory.path().join("data");
    fs::create_dir(&data).expect("a directory can be made");
    let script = r#"for t in a b c; do echo x | "$0" append --create "$1" "$t/0" 2>/dev/null; done
        rm "$1"/?-0/*.index
        set -o pipefail; "$0" reindex "$1" 2>&1 | true; echo ${PIPESTATUS[0]}; ls "$1"/?-0/*.index | wc -l"#;
    let binary = env!("CARGO_BIN_EXE_topicfs");
    let output = Command::new("bash").args(["-c", script]).arg(binary).arg(&data).output().expect("bash");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "0\n3\n", "{output:?}");
}

#[test]
fn every_command_and_every_file_escapes_the_names_in_a_source() {
    let (directory, data) = nasty_source();
    let log = "00000000000000000000.log";
    for id in ["first", NASTY] {
        fs::create_dir(data.join(format!("t-0.{id}-delete"))).unwrap();
    }
    fs::write(data.join("recovery-point-offset-checkpoint"), "0\n1\nt\u{1b}[2J 0 5\n").unwrap();
    fs::copy(data.join("t-0").join(log), data.join(format!("t-0/copy {NASTY}.log"))).unwrap();
    fs::create_dir_all(directory.path().join("other/t-0")).unwrap();
    fs::write(directory.path().join("other/t-0").join(log), "").unwrap();
    let files = "topics.* t/info* t/0/info* t/0/problems .topicfs/{problems,metrics,config.yaml,manifest,manifest.json}";
    let commands = [
        r#"ls "$D" t t/0/segments t/0/dump"#,
        r#"ls -l "$D" 't/0/segments/*' 't/*'"#,
        &format!(r#"cat "$D" {files}"#),
        r#"tail -n 0 "$D" 't/0/segments/*'"#,
        r#"cat "$D" 't/0/dump/odd*'"#,
        r#"dump "$D"/t-0/*.log "$D"/meta.properties "$D"/*-checkpoint"#,
        r#"diff "$D" other"#,
        r#"manifest "$D""#,
        r#"manifest --format json "$D""#,
        r#"verify --format json "$D""#,
        r#"salvage --dry-run -o out "$D""#,
        r#"salvage --dry-run --format json -o out "$D""#,
        r#"clean --dry-run "$D""#,
        r#"truncate --dry-run --to 1 "$D" t/0"#,
    ];
    for command in commands {
        let (_, output, said) = bash(directory.path(), &format!("D=$(echo data*); topicfs {command}"));
        assert!(!output.is_empty() || said.contains("[31m"), "{command}: {said}");
        assert_printable(command, (output + &said).as_bytes());
    }
}

#[test]
fn the_files_of_groups_and_transactions_escape_names() {
    let text = |text: &str| [&(text.len() as i16).to_be_bytes(), text.as_bytes()].concat();
    let time = 1_700_000_000_000_i64.to_be_bytes();
    let commit = (
        [&[0, 1], &text(NASTY)[..], &text(NASTY), &[0; 4]].concat(),
        [&[0, 3], &[0; 12][..], &text(NASTY), &time].concat(),
    );
    let ongoing = [&[0; 16][..], &[1], &[0, 0, 0, 1], &text(NASTY), &[0, 0, 0, 1], &[0; 4], &time, &time];
    let transaction = ([&[0, 0], &text(NASTY)[..]].concat(), ongoing.concat());
    let directory = open_directory();
    for (topic, (key, value)) in [("__consumer_offsets", commit), ("__transaction_state", transaction)] {
        let record = ShownRecord::new(0, 1, value).with_key(key);
        let partition = directory.path().join(format!("d/{topic}-0"));
        fs::create_dir_all(&partition).unwrap();
        let batch = &encode(&Plan::of(vec![record], Compression::None))[0];
        fs::write(partition.join("00000000000000000000.log"), &batch.bytes).unwrap();
    }
    let files =
        ["groups.tsv", "groups.jsonl", "transactions.tsv", "'groups/*/offsets.tsv'", "'groups/*/info.json'"];
    let commands = files.map(|file| format!("cat d {file}"));
    for command in commands.iter().map(String::as_str).chain(["groups d", "ls d groups"]) {
        let (code, output, said) = bash(directory.path(), &format!("topicfs {command}"));
        assert!(code == 0 && output.contains("FORGED"), "{command}: {output} {said}");
        assert_printable(command, (output + &said).as_bytes());
    }
    let (_, line, _) = bash(directory.path(), "topicfs cat d groups.jsonl | head -n 1");
    assert_eq!(serde_json::from_str::<serde_json::Value>(&line).unwrap()["group"], NASTY);
}

#[test]
fn no_record_commands_a_terminal_and_a_pipe_gets_its_bytes() {
    const PARTS: [&[u8]; 10] = [
        b"\x1b]52;c;eA==\x07",
        b"\x1b[2K",
        b"\x1b",
        b"[",
        b"\rover",
        b"\x08",
        b"\x9b",
        b"\xc2\x9b",
        b"\xe2\x80\xae",
        b"\xc3\xa4",
    ];
    if !has("script") {
        return;
    }
    let (scripts, numbers) = (Scripts::new(), &mut fastrand::Rng::with_seed(1));
    let mut value =
        || [b"v", &*Vec::from_iter((0..6).map(|_| PARTS[numbers.usize(..PARTS.len())])).concat()].concat();
    let values = Vec::from_iter((0..40).map(|_| value()));
    let record = |(offset, value): (i64, &Vec<u8>)| {
        ShownRecord::new(offset, 0, value.clone()).with_key(format!("k{offset}"))
    };
    let batches = encode(&Plan::of((0..).zip(&values).map(record).collect(), Compression::None));
    fs::create_dir_all(scripts.path("d/t-0")).unwrap();
    fs::write(scripts.path("d/t-0/00000000000000000000.log"), &batches[0].bytes).unwrap();
    for command in [
        "cat d t",
        "cat d t/0/by-offset/7",
        "cat --format csv d t",
        "cat --format log d t/0",
        "cat --from 3 d t/table",
        "head d t",
        "tail d t/0/log.tsv",
        "grep --color never --format txt v d",
        "dump --print-data-log d/t-0/00000000000000000000.log",
    ] {
        let shown = scripts.succeed(&format!("script -qec 'topicfs {command}' /dev/null"));
        assert!(shown.contains('v') && shown.contains('\\'), "{command}: {shown}");
        assert_printable(command, shown.replace("\r\n", "\n").as_bytes());
    }
    scripts.succeed("script -qec 'topicfs cat d t | cat > piped' /dev/null");
    assert_eq!(fs::read(scripts.path("piped")).unwrap(), [values.join(&b'\n'), vec![b'\n']].concat());
}
