//! `topicfs demo`, which is often the first command of a new user.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::common::mounted::{self, topicfs};
use crate::common::process::Run;
use crate::questions::HAS_NOT_ENDED;

/// Texts in the output of the tour, one for each command.
const SHOWN: [&str; 10] = [
    "app-logs",
    "by-offset",
    "4259",
    "payment-failed",
    "\"timestamp_type\": \"CreateTime\"",
    ".txnindex",
    "RETENTION",
    "\"order\":\"order-5511\"",
    "\"total\":213.3",
    "OLDEST-UNREAD",
];

fn assert_tour(output: &std::process::Output) {
    let printed = String::from_utf8_lossy(&output.stdout);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{printed}\n{said}");
    for words in SHOWN {
        assert!(printed.contains(words), "no {words} in\n{printed}\n{said}");
    }
    assert_eq!(said, "");
}

#[test]
fn the_tour_runs_through_a_mount_and_leaves_nothing_behind() {
    if !mounted::can_mount() {
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let output = topicfs().args(["demo", "--tour"]).env("TMPDIR", directory.path()).output();
    let output = output.expect("topicfs runs");
    assert_tour(&output);
    assert!(String::from_utf8_lossy(&output.stdout).contains("$ tail -n 3 orders/0/log"));
    assert_eq!(std::fs::read_dir(directory.path()).expect("listed").count(), 0);
}

#[test]
fn without_fuse_the_tour_works_without_a_mount() {
    if !mounted::is_root() || !mounted::has("unshare") {
        return;
    }
    let script = "mount -t tmpfs tmpfs /dev && mknod -m 666 /dev/null c 1 3 && exec \"$0\" demo --tour";
    let output =
        Command::new("unshare").args(["-m", "sh", "-c", script, env!("CARGO_BIN_EXE_topicfs")]).output();
    let output = output.expect("unshare runs");
    assert_tour(&output);
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("can't mount here") && printed.contains("/dev/fuse"), "{printed}");
    assert!(printed.contains("$ topicfs tail -n 3 data orders/0/log"), "{printed}");
}

#[test]
fn the_demo_ends_by_an_interrupt_and_removes_its_files() {
    if !mounted::can_mount() {
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let mut demo =
        mounted::topicfs().arg("demo").env("TMPDIR", directory.path()).stdout(Stdio::piped()).start();
    let lines = BufReader::new(demo.stdout.take().expect("its output")).lines().map_while(Result::ok);
    let mut mountpoint = None;
    for line in lines {
        mountpoint = mountpoint.or_else(|| line.trim().strip_prefix("cd ").map(str::to_owned));
        if line.starts_with("Press Ctrl-C") {
            break;
        }
    }
    let mountpoint = mountpoint.expect("a directory to go to");
    assert!(Path::new(&mountpoint).join("orders/0/log").is_file());
    demo.signal("INT");
    assert!(demo.end().success());
    assert_eq!(std::fs::read_dir(directory.path()).expect("listed").count(), 0);
}

#[test]
fn the_lines_of_the_demo_fit_a_screen_and_work_before_topicfs_is_installed() {
    if !mounted::can_mount() {
        return;
    }
    let directory = tempfile::Builder::new().prefix("a b").tempdir().expect("a directory");
    let mut demo = topicfs();
    demo.arg("demo").env("TMPDIR", directory.path()).env("PATH", "/usr/bin:/bin");
    let mut demo = demo.stdout(Stdio::piped()).start();
    let mut lines = BufReader::new(demo.stdout.take().expect("its output")).lines().map_while(Result::ok);
    let shown = Vec::from_iter(lines.by_ref().take_while(|line| !line.starts_with("Press Ctrl-C")));
    let commands = Vec::from_iter(shown.iter().filter_map(|line| line.strip_prefix("  ")));
    assert!(shown.len() <= 21 && (8..=11).contains(&commands.len()), "{shown:#?}");
    assert!(shown.iter().all(|line| line.len() < 80 || line.contains("export") || line.contains("cd ")));
    let mut shell = Command::new("/bin/sh");
    shell.arg("-ec").arg(commands.join("\n")).env_clear().env("PATH", "/usr/bin:/bin");
    let (code, printed, said) = shell.env("XDG_CACHE_HOME", directory.path().join("cache")).outcome();
    assert!(code == 0 && said.lines().all(|line| line.contains(HAS_NOT_ENDED)), "{said}");
    for words in
        ["by-offset", "orders/0/log:28", "tea-house-2", "schema 8", "payments/0/by-offset", "warehouse"]
    {
        assert!(printed.contains(words), "no {words} in {printed}");
    }
    demo.signal("INT");
    assert!(demo.end().success());
}
