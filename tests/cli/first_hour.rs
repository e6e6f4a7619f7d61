//! What newcomers type in their first hour does what they expect.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Output;
use std::sync::Arc;

use topicfs::fs::options::Options;
use topicfs::fs::options::topic_options::TopicOptions;
use topicfs::view::format::Formats;
use topicfs::view::record_file::Effort;
use topicfs::view::template::Template;

use crate::common::events::Log;
use crate::common::model::Numbers;
use crate::common::mounted::{self, Mounted, topicfs};
use crate::common::process::Run;
use crate::common::{sample, shown};

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn lines(path: &Path) -> usize {
    mounted::read(path).iter().filter(|byte| **byte == b'\n').count()
}

/// Runs topicfs in a directory where `data` is the sample data.
fn run(directory: &Path, words: &[&str]) -> Output {
    let cache = directory.join("cache");
    topicfs().args(words).current_dir(directory).env("XDG_CACHE_HOME", cache).output().expect("topicfs runs")
}

#[test]
fn globs_and_searches_meet_each_record_once() {
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    let once: usize = (0..3).map(|partition| lines(&mount.path(&format!("orders/{partition}/log")))).sum();
    let count = |command: &str| {
        let output = sample::shell(command, mount.point()).output().expect("sh runs");
        text(&output.stdout)
            .trim()
            .parse::<usize>()
            .unwrap_or_else(|_| panic!("{command}: {}", text(&output.stderr)))
    };
    assert_eq!(count("cat orders/*/log | wc -l"), once);
    assert_eq!(count("grep -rh --include=log '' orders | wc -l"), once);
    assert_eq!(count("cat orders/all/log | wc -l"), once);
    assert!(!mounted::names(&mount.path("orders")).contains(&"all".to_owned()));
    if mounted::has("rg") {
        assert_eq!(count("rg --no-filename '' orders | wc -l"), once);
        assert_eq!(count("cd orders && rg --no-filename '' | wc -l"), once);
        assert_eq!(count("cd orders/0 && rg --no-filename '' | wc -l"), lines(&mount.path("orders/0/log")));
        assert_eq!(count("rg --no-filename --no-ignore -g log.jsonl '' orders | wc -l"), once);
        assert_eq!(
            count("rg --no-filename '' -g '*.txt' orders/0/by-time/2026-11-28 | wc -l"),
            lines(&mount.path("orders/0/by-time/2026-11-28.txt"))
        );
    }
}

#[test]
fn head_and_tail_with_a_number_are_so_many_records() {
    let data = sample::data();
    let fs = shown::open(data.path().join("data").to_str().expect("UTF-8"), Options::default());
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
fn du_tells_the_bytes_on_disk() {
    use std::os::unix::fs::MetadataExt;
    let data = sample::data();
    let Some(mount) = Mounted::new(data.path().join("data")) else { return };
    let mut blocks = 0;
    for file in std::fs::read_dir(data.path().join("data/orders-0")).expect("listed") {
        blocks += file.expect("an entry").metadata().expect("attributes").blocks();
    }
    let output = sample::shell("du -s -B512 orders/0 | cut -f 1", mount.point()).output().expect("du runs");
    assert_eq!(text(&output.stdout).trim(), blocks.to_string());
}

#[test]
fn all_partitions_together_have_heads_and_tails_too() {
    let data = sample::data();
    let fs = shown::open(data.path().join("data").to_str().expect("UTF-8"), Options::default());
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

/// Read back by another program's rules: quotes, null and empty.
fn csv_rows(text: &str) -> Vec<Vec<Option<String>>> {
    let (mut rows, mut row, mut chars) = (Vec::new(), Vec::new(), text.chars().peekable());
    while chars.peek().is_some() {
        let (mut field, mut is_quoted, mut has_quotes) = (String::new(), false, false);
        let end = loop {
            match chars.next() {
                Some('"') if is_quoted && chars.peek() == Some(&'"') => field.extend(chars.next()),
                Some('"') => (is_quoted, has_quotes) = (!is_quoted, true),
                Some(end @ (',' | '\n')) if !is_quoted => break end,
                Some(other) => field.push(other),
                None => panic!("a field without an end"),
            }
        };
        row.push((has_quotes || !field.is_empty()).then_some(field));
        if end == '\n' {
            rows.push(std::mem::take(&mut row));
        }
    }
    rows
}

#[test]
fn csv_has_a_header_line_and_the_records_of_the_log() {
    let data = sample::data();
    let fs = shown::open(data.path().join("data").to_str().expect("UTF-8"), Options::default());
    for (csv, jsonl) in [
        ("customers/0/log.csv", "customers/0/log.jsonl"),
        ("customers/0/tail-7.csv", "customers/0/tail-7.jsonl"),
        ("customers/0/by-time/2026-11-28.csv", "customers/0/by-time/2026-11-28.jsonl"),
        ("orders/all/log.csv", "orders/all/log.jsonl"),
        ("orders/all/by-time/2026-11-28.csv", "orders/all/by-time/2026-11-28.jsonl"),
        ("orders/0/by-key/order-5556.csv", "orders/0/by-key/order-5556.jsonl"),
        ("orders/0/by-offset/1000.csv", "orders/0/by-offset/1000.jsonl"),
    ] {
        let bytes = shown::read(&fs, csv);
        let size = fs.attributes(0, &fs.resolve(csv).expect("a path"), Effort::All).expect("a size").size;
        assert_eq!(size, bytes.len() as u64, "{csv}");
        shown::check_slices(&fs, csv, &bytes, &mut Numbers::new(7), 50);
        let rows = csv_rows(&text(&bytes));
        let (header, rows) = rows.split_first().expect("a header");
        let header: Vec<_> = header.iter().flatten().map(String::as_str).collect();
        assert_eq!(header, ["partition", "offset", "timestamp", "key", "value"], "{csv}");
        let records = shown::records(&shown::read(&fs, jsonl));
        assert_eq!(rows.len(), records.len(), "{csv}");
        assert!(!rows.is_empty(), "{csv}");
        for (row, record) in rows.iter().zip(&records) {
            let field = |bytes: &Option<Vec<u8>>| bytes.as_deref().map(text);
            assert_eq!(row[1], Some(record.offset.to_string()), "{csv}");
            assert_eq!((&row[3], &row[4]), (&field(&record.key), &field(&record.value)), "{csv}");
        }
    }
    // Who had a format of this name before there was one keeps it.
    let mut formats = Formats::default();
    formats.add("csv", Template::parse("%o;%k\\n").expect("a template")).expect("a free name");
    let options = Options { formats: Arc::new(formats), ..Options::default() };
    let fs = shown::open(data.path().join("data").to_str().expect("UTF-8"), options);
    let first = &shown::records(&shown::read(&fs, "orders/0/head-1.jsonl"))[0];
    let expected = format!("{};{}\n", first.offset, text(first.key.as_deref().expect("a key")));
    assert_eq!(text(&shown::read(&fs, "orders/0/head-1.csv")), expected);
}

#[test]
fn keys_are_listed_for_all_partitions_together() {
    let data = sample::data();
    let listed = TopicOptions { by_key_listed: true, ..TopicOptions::default() };
    let fs = shown::open(data.path().join("data").to_str().expect("UTF-8"), listed.into());
    let names = |path: &str| shown::names(&fs, path).into_iter().collect::<BTreeSet<_>>();
    let each: BTreeSet<_> = (0..3).flat_map(|number| names(&format!("orders/{number}/by-key"))).collect();
    assert!(each.len() > 100, "{} keys", each.len());
    assert_eq!(names("orders/all/by-key"), each);
    if let Some(mount) = Mounted::with(data.path().join("data"), "by_key.listed=true") {
        let names: BTreeSet<_> = mounted::names(&mount.path("orders/all/by-key")).into_iter().collect();
        assert_eq!(names, each);
    }
}

#[test]
fn a_tail_that_has_nothing_to_follow_ends() {
    let data = sample::data();
    let output = run(data.path(), &["tail", "-f", "data", "typo"]);
    assert_eq!((output.status.code(), text(&output.stdout)), (Some(1), String::new()));
    assert_eq!(text(&output.stderr), "topicfs: typo: no such file or directory\n");
}

#[test]
fn mistyped_paths_get_a_suggestion() {
    let data = sample::data();
    for (source, path, near) in [
        ("data", "order/0/log", "did you mean orders/0/log?"),
        ("data", "order/*/log", "did you mean orders/*/log?"),
        ("data", "Orders/0/log.json", "did you mean orders/0/log.jsonl?"),
        ("data", "orders-0/log", "did you mean orders/0/log?"),
        ("data", "orders/0/by-ofset/1", "did you mean orders/0/by-offset/1?"),
        ("data", "orders/7/log", "orders has partitions 0 to 2"),
        ("data", "customers/7/log", "customers has only partition 0 here"),
        ("data/orders-1", "log", "did you mean orders/1/log?"),
        ("data/orders-1", "orders-1/log", "did you mean orders/1/log?"),
        ("data/orders-1", "0/log", "did you mean orders/1/log?"),
    ] {
        for command in ["cat", "ls", "tail"] {
            let output = run(data.path(), &[command, source, path]);
            let expected = format!("topicfs: {path}: no such file or directory; {near}\n");
            assert_eq!(
                (output.status.code(), text(&output.stderr)),
                (Some(1), expected),
                "{command} {source}"
            );
        }
    }
}

#[test]
fn directories_and_forgotten_words_get_a_suggestion() {
    let data = sample::data();
    let needs = |command: &str| {
        format!(
            "{command} needs a source and a path in it, as in `topicfs {command} /var/lib/kafka/data orders/0/log`"
        )
    };
    for (words, code, said) in [
        ("cat data orders", 1, "orders: is a directory; did you mean orders/all/log?".to_owned()),
        ("tail -5 data orders/", 1, "orders: is a directory; did you mean orders/all/log?".to_owned()),
        ("tail data orders/1", 1, "orders/1: is a directory; did you mean orders/1/log?".to_owned()),
        (
            "cat data orders/log",
            1,
            "orders/log: no such file or directory; did you mean orders/all/log?".to_owned(),
        ),
        ("cat data orders/1/segments", 1, "orders/1/segments: is a directory".to_owned()),
        ("cat data/orders-0", 2, needs("cat")),
        ("tail orders/0/log", 2, needs("tail")),
        ("tail -5 orders/0/log", 2, needs("tail")),
        ("version", 2, "unrecognized subcommand 'version'; see `topicfs --help`".to_owned()),
        (
            "cta data orders/0/log",
            2,
            "unrecognized subcommand 'cta'; a similar subcommand exists: 'cat'; see `topicfs --help`"
                .to_owned(),
        ),
    ] {
        let output = run(data.path(), &words.split(' ').collect::<Vec<_>>());
        let expected = format!("topicfs: {said}\n");
        assert_eq!((output.status.code(), text(&output.stderr)), (Some(code), expected), "{words}");
    }
}

#[test]
fn options_of_ls_and_tail_work_as_people_type_them() {
    let data = sample::data();
    let out = |words: &[&str]| {
        let output = run(data.path(), words);
        assert_eq!((output.status.code(), text(&output.stderr)), (Some(0), String::new()), "{words:?}");
        text(&output.stdout)
    };
    let last = |count: usize| {
        let log = out(&["cat", "data", "orders/0/log"]);
        let lines: Vec<_> = log.split_inclusive('\n').collect();
        lines[lines.len() - count..].concat()
    };
    assert_eq!(out(&["tail", "-5", "data", "orders/0/log"]), last(5));
    assert_eq!(out(&["tail", "data", "orders/0/log", "-12"]), last(12));
    assert_eq!(out(&["tail", "-n", "3", "data", "orders/0/log"]), last(3));
    assert_eq!(out(&["tail", "-n3", "data", "orders/0/log"]), last(3));
    let log = out(&["cat", "data", "orders/0/log"]);
    let from = |line: usize| log.split_inclusive('\n').skip(line - 1).collect::<String>();
    for line in [1, 2, 1500] {
        assert_eq!(out(&["tail", "-n", &format!("+{line}"), "data", "orders/0/log"]), from(line), "+{line}");
    }
    assert_eq!(out(&["tail", "-n", "+99999", "data", "orders/0/log"]), "");

    let listing = out(&["ls", "-lh", "data", "orders/0/segments"]);
    assert!(listing.lines().any(|line| line.contains("K 2") && line.ends_with(".log")), "{listing}");
    let names = |text: String| {
        text.lines().map(|line| line.rsplit(' ').next().expect("a name").to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(names(out(&["ls", "-la", "data"]))[..4], [".", "..", ".ignore", ".topicfs"]);
    assert_eq!(names(out(&["ls", "-A", "data"]))[..2], [".ignore", ".topicfs"]);
    let sorted = names(out(&["ls", "-S", "data", "orders/0/segments"]));
    let mut reversed = names(out(&["ls", "-Sr", "data", "orders/0/segments"]));
    reversed.reverse();
    assert_eq!(sorted, reversed);
    assert!(out(&["ls", "-h"]).contains("Usage: topicfs ls"));
    assert!(out(&["ls", "--help"]).contains("Usage: topicfs ls"));
}

#[test]
fn a_mount_with_f_stays_in_the_foreground() {
    let data = sample::data();
    if !mounted::can_mount() {
        return;
    }
    let point = data.path().join("mnt");
    std::fs::create_dir(&point).expect("a directory");
    let mut mount = topicfs();
    mount.args(["mount", "-f", "-o"]).arg(format!("cache_dir={}", data.path().join("cache").display()));
    mount.arg(data.path().join("data")).arg(&point).stderr(std::process::Stdio::piped());
    let mut mount = mount.start();
    mounted::wait_until("the mount is there", || point.join("orders").is_dir());
    assert!(!mount.has_ended(), "it has gone to the background");
    assert!(topicfs().arg("umount").arg(&point).status().expect("topicfs runs").success());
    assert!(mount.end().success());
}

/// A topic with the name of one of our files wins. `@topicfs`, which no topic can be called, leads to ours all the same.
#[test]
fn topics_with_names_of_our_files_hide_nothing() {
    let data = tempfile::tempdir().expect("a directory");
    for topic in [".topicfs", "topics.tsv", "README.txt"] {
        Log::new(data.path(), &format!("{topic}-0")).fill(1, topic);
    }
    let cat = |path: &str| {
        let output = topicfs().arg("cat").arg(data.path()).arg(path).output().expect("topicfs runs");
        assert!(output.status.success(), "{path}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    };
    assert_eq!(cat(".topicfs/0/log"), ".topicfs 0\n");
    assert_eq!(cat("topics.tsv/0/log"), "topics.tsv 0\n");
    assert!(cat("@topicfs/version").starts_with("topicfs "));
    assert_eq!(cat("@topicfs/topics.tsv").lines().count(), 3);
    assert!(cat("@topicfs/README.txt").contains("topicfs"));
    assert_eq!(cat("@topicfs/problems"), "");
}
