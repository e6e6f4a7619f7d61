//! What the first release did and the user docs still show must keep working. Output and exit statuses are compared
//! with the recorded ones.
//!
//! `tests/data/first-release/*.session` are shell sessions in a directory with the sample data, one file for
//! each test. A mark in front of each command says how its answer is compared. `README.md` in the same
//! directory has the rules, and explains how to record sessions from another binary.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use crate::common::mounted;
use crate::common::process::Run;
use crate::common::script::sh;
use serde_json::Value;
use sha2::{Digest, Sha256};
use tempfile::TempDir;

/// If this variable names a binary, its answers are written to the sessions instead of being compared.
const RECORD: &str = "RECORD_FIRST_RELEASE";
/// Longer answers are recorded as their first lines, length and checksum.
const MAX_LINES: usize = 12;
const MAX_BYTES: usize = 2000;
const FIRST_LINES: usize = 3;
const MAX_LINE: usize = 160;

/// How an answer is compared with the recorded one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    /// `$`: the output must be the same.
    Exactly,
    /// `+`: the output must contain each recorded line, in the same order, and each member of recorded JSON.
    WithAdditions,
    /// `?`: only the exit status must be the same.
    ByStatus,
    /// `!`: the answer is not compared. Instead, for each of its lines some recorded command must contain all
    /// words.
    ByCoverage,
}

impl Comparison {
    fn of_mark(mark: &str) -> Option<Self> {
        match mark {
            "$" => Some(Self::Exactly),
            "+" => Some(Self::WithAdditions),
            "?" => Some(Self::ByStatus),
            "!" => Some(Self::ByCoverage),
            _ => None,
        }
    }
}

/// A command of a session, with its recorded answer.
#[derive(Debug)]
struct Step {
    /// The comments and empty lines before the command.
    remarks: String,
    compared: Comparison,
    command: String,
    answer: String,
}

/// The result of a command.
struct CommandResult {
    output: Vec<u8>,
    status: i32,
    stderr: String,
}

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/first-release")
}

fn parse(session: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut remarks = String::new();
    for line in session.split_inclusive('\n') {
        let compared = line.split_once(' ').and_then(|(mark, rest)| Some((Comparison::of_mark(mark)?, rest)));
        if let Some((compared, command)) = compared {
            let command = command.trim_end().to_owned();
            let remarks = std::mem::take(&mut remarks);
            steps.push(Step { remarks, compared, command, answer: String::new() });
        } else if line.starts_with("  ") || line.starts_with("= ") {
            steps.last_mut().expect("a command before its answer").answer.push_str(line);
        } else {
            assert!(line == "\n" || line.starts_with('#'), "neither command, answer nor remark: {line}");
            remarks.push_str(line);
        }
    }
    steps
}

/// Formats an answer as it is recorded in a session.
fn written(ran: &CommandResult, compared: Comparison) -> String {
    let mut text = String::new();
    if compared != Comparison::ByStatus {
        let lines: Vec<&[u8]> = ran.output.split_inclusive(|byte| *byte == b'\n').collect();
        let is_long = lines.len() > MAX_LINES || ran.output.len() > MAX_BYTES;
        let is_cut = compared == Comparison::Exactly && is_long;
        for line in lines.iter().take(if is_cut { FIRST_LINES } else { usize::MAX }) {
            let line = escaped(line.strip_suffix(b"\n").unwrap_or(line));
            match line.char_indices().nth(MAX_LINE).filter(|_| is_cut) {
                Some((end, _)) => text.push_str(&format!("  {}[...]\n", &line[..end])),
                None => text.push_str(&format!("  {line}\n")),
            }
        }
        if is_cut {
            let checksum = Sha256::digest(&ran.output);
            let digits: String = checksum[..8].iter().map(|byte| format!("{byte:02x}")).collect();
            text.push_str(&format!("= {} bytes, SHA-256 begins with {digits}\n", ran.output.len()));
        } else if ran.output.last().is_some_and(|byte| *byte != b'\n') {
            text.push_str("= no newline at the end\n");
        }
    }
    if ran.status != 0 {
        text.push_str(&format!("= exit status {}\n", ran.status));
    }
    text
}

/// The line, with escapes if it contains control characters or isn't UTF-8.
fn escaped(line: &[u8]) -> String {
    let is_plain = |text: &&str| !text.chars().any(|c| c.is_control() && c != '\t');
    match std::str::from_utf8(line).ok().filter(is_plain) {
        Some(text) => text.to_owned(),
        None => line.escape_ascii().to_string(),
    }
}

/// Whether `new` contains everything in `old`. Objects may have more members, and arrays more elements.
fn has_all_of(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => {
            old.iter().all(|(name, value)| new.get(name).is_some_and(|new| has_all_of(new, value)))
        }
        (Value::Array(new), Value::Array(old)) => {
            let mut new = new.iter();
            old.iter().all(|value| new.any(|new| has_all_of(new, value)))
        }
        _ => new == old,
    }
}

/// The recorded lines that the new answer doesn't have.
fn missing<'a>(new: &str, old: &'a str) -> Vec<&'a str> {
    let json = |text: &str| serde_json::from_str::<Value>(text).ok().filter(Value::is_object);
    if let (Some(new), Some(old)) = (json(new), json(old))
        && has_all_of(&new, &old)
    {
        return Vec::new();
    }
    let new: Vec<&str> = new.lines().collect();
    let mut rest = new.as_slice();
    let mut missing = Vec::new();
    for line in old.lines() {
        let parsed = json(line);
        let is_it = |new: &&str| {
            *new == line
                || parsed.as_ref().is_some_and(|old| json(new).is_some_and(|new| has_all_of(&new, old)))
        };
        match rest.iter().position(is_it) {
            Some(index) => rest = &rest[index + 1..],
            None => missing.push(line),
        }
    }
    missing
}

/// Intended differences to the first release: a part of the command, the recorded line (`*` stands for any
/// text), and the reason.
struct IntendedDifferences(Vec<[String; 3]>);

impl IntendedDifferences {
    fn read() -> Self {
        let path = directory().join("permitted.txt");
        let text = fs::read_to_string(&path).expect("the permitted changes");
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let parts = |line: &str| {
            let parts: Vec<String> = line.split(" :: ").map(|part| part.trim().to_owned()).collect();
            parts.try_into().unwrap_or_else(|_| panic!("{}: not three parts: {line}", path.display()))
        };
        Self(lines.map(parts).collect())
    }

    fn has(&self, command: &str, line: &str) -> bool {
        self.0.iter().any(|[part, old, _]| command.contains(part) && is_like(line.trim(), old))
    }
}

/// Whether the text matches the pattern, in which `*` stands for any text.
fn is_like(text: &str, pattern: &str) -> bool {
    let Some((beginning, rest)) = pattern.split_once('*') else { return text == pattern };
    text.strip_prefix(beginning).is_some_and(|text| {
        text.char_indices().map(|(at, _)| &text[at..]).chain([""]).any(|end| is_like(end, rest))
    })
}

/// Describes the difference to the recorded answer, unless it is permitted.
fn difference(step: &Step, ran: &CommandResult, permitted: &IntendedDifferences) -> Option<String> {
    let new = written(ran, step.compared);
    let is_same = match step.compared {
        Comparison::Exactly | Comparison::ByStatus => new == step.answer,
        Comparison::WithAdditions => {
            let missing = missing(&new, &step.answer);
            let status =
                |answer: &str| answer.lines().find(|line| line.starts_with("= exit")).map(str::to_owned);
            status(&new) == status(&step.answer)
                && missing.iter().all(|line| permitted.has(&step.command, line))
        }
        Comparison::ByCoverage => true,
    };
    let said = if ran.stderr.is_empty() { String::new() } else { format!("stderr:\n{}", ran.stderr) };
    let Step { command, answer, .. } = step;
    (!is_same && !permitted.has(&format!("{command}$"), "*"))
        .then(|| format!("{command}\nfirst release:\n{answer}now:\n{new}{said}"))
}

/// A directory with the sample data, the binary, and the files that the sessions use.
struct Scratch(TempDir);

impl Drop for Scratch {
    fn drop(&mut self) {
        // If a step has failed, its mount may still be there.
        let mountpoint = self.0.path().join("mnt");
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        if mounts.contains(&format!(" {} ", mountpoint.display())) {
            let _ = mounted::topicfs().args(["umount", "--lazy"]).arg(&mountpoint).status();
        }
    }
}

fn scratch(binary: &Path) -> Scratch {
    let scratch = crate::common::sample::data();
    // The sessions were recorded on sample data without these topics.
    let newer = "rm -r _schemas-0 shipments-0
        sed -i '/^_schemas /d; /^shipments /d; 2s/13/11/' recovery-point-offset-checkpoint replication-offset-checkpoint
        touch -r meta.properties recovery-point-offset-checkpoint replication-offset-checkpoint";
    sh(&scratch.path().join("data"), newer).succeed();
    for name in ["bin", "home", "mnt", "tmp"] {
        fs::create_dir(scratch.path().join(name)).expect("a directory can be made");
    }
    for name in ["topicfs", "mount.topicfs"] {
        symlink(binary, scratch.path().join("bin").join(name)).expect("a link can be made");
    }
    for name in ["options.yaml", "topics.yaml"] {
        fs::copy(directory().join(name), scratch.path().join(name)).expect("a copy");
    }
    Scratch(scratch)
}

fn run(command: &str, scratch: &Path) -> CommandResult {
    let path = std::env::var("PATH").unwrap_or_default();
    let functions = "fresh() { rm -rf copy; cp -a data copy; }\n";
    let output = mounted::interruptible("sh")
        .args(["-c", &format!("{functions}{command}")])
        .current_dir(scratch)
        .env_clear()
        .env("PATH", format!("{}:{path}", scratch.join("bin").display()))
        .envs([("LC_ALL", "C"), ("TZ", "UTC")])
        .env("HOME", scratch.join("home"))
        .env("TMPDIR", scratch.join("tmp"))
        .stdin(Stdio::null())
        .output()
        .expect("sh can be started");
    let status = output.status.code().expect("the shell's exit status");
    CommandResult {
        output: output.stdout,
        status,
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

/// Runs a session, and compares or records its answers.
fn check(name: &str) {
    let path = directory().join(format!("{name}.session"));
    let steps = parse(&fs::read_to_string(&path).expect("a session"));
    let recorded = std::env::var_os(RECORD).map(PathBuf::from);
    let binary = recorded.as_deref().unwrap_or(Path::new(env!("CARGO_BIN_EXE_topicfs")));
    let scratch = scratch(binary);
    let permitted = IntendedDifferences::read();
    let (mut new, mut differences) = (String::new(), Vec::new());
    for step in &steps {
        if step.compared == Comparison::ByCoverage && recorded.is_none() {
            continue;
        }
        let ran = run(&step.command, scratch.0.path());
        if recorded.is_some() {
            let mark = match step.compared {
                Comparison::Exactly => '$',
                Comparison::WithAdditions => '+',
                Comparison::ByStatus => '?',
                Comparison::ByCoverage => '!',
            };
            let answer = written(&ran, step.compared);
            new.push_str(&format!("{}{mark} {}\n{answer}", step.remarks, step.command));
        } else {
            differences.extend(difference(step, &ran, &permitted));
        }
    }
    if recorded.is_some() {
        fs::write(&path, new).expect("the session can be written");
    }
    assert!(
        differences.is_empty(),
        "{} of {} answers are not those of the first release; tests/data/first-release/README.md says what to do.\n\n{}",
        differences.len(),
        steps.len(),
        differences.join("\n")
    );
}

#[test]
fn file_names_still_exist() {
    check("names");
}

#[test]
fn records_read_the_same_in_all_formats() {
    check("records");
}

#[test]
fn options_still_work() {
    check("options");
}

#[test]
fn reading_commands_print_the_same() {
    check("reading");
}

#[test]
fn writing_commands_do_the_same() {
    check("writing");
}

#[test]
fn mounts_work_the_same() {
    if mounted::can_mount() {
        check("mounts");
    }
}

/// Checks that the record is complete: each flag and option in the first release's help must occur in a
/// command.
#[test]
fn every_flag_and_option_is_in_the_record() {
    let mut commands = Vec::new();
    let mut listed = BTreeSet::new();
    for entry in fs::read_dir(directory()).expect("the sessions") {
        let path = entry.expect("an entry").path();
        if path.extension().is_some_and(|extension| extension == "session") {
            for step in parse(&fs::read_to_string(path).expect("a session")) {
                match step.compared {
                    Comparison::ByCoverage => {
                        listed.extend(step.answer.lines().map(|line| line.trim().to_owned()));
                    }
                    _ => commands.push(step.command),
                }
            }
        }
    }
    let has_word = |command: &str, word: &str| {
        let is_part = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        command.split(|c| !is_part(c)).any(|part| part == word)
    };
    let is_used =
        |line: &String| commands.iter().any(|command| line.split(' ').all(|word| has_word(command, word)));
    let unused: Vec<_> = listed.iter().filter(|line| !is_used(line)).collect();
    assert!(listed.len() > 100, "{listed:?}");
    assert!(unused.is_empty(), "in no command: {unused:?}");
}

#[test]
fn additions_pass_and_losses_do_not() {
    let old = "  orders\n  {\"a\":1,\"b\":[1,2]}\n  payments\n";
    assert!(missing("  .ignore\n  orders\n  {\"a\":1,\"b\":[1,2,3],\"c\":0}\n  payments\n", old).is_empty());
    assert_eq!(
        missing("  orders\n  {\"a\":1,\"b\":[2,1]}\n", old),
        ["  {\"a\":1,\"b\":[1,2]}", "  payments"]
    );
}
