//! Each way to read the committed records of the topic `t`.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use topicfs::Topics;

use crate::common::mounted::Mounted;
use crate::common::process::Run;
use crate::common::script::sh;
use crate::common::skipping::skip;
use crate::common::store::Store;

/// A reader's name, and its exit status at a fault for each of [`ON_DAMAGE`].
pub type Reader = (&'static str, [i32; 3]);

pub const READERS: [Reader; 16] = [
    ("cat", [0, 1, 1]),
    ("cat of each partition", [0, 1, 1]),
    ("cat of a period", [0, 1, 1]),
    ("cat with a filter", [0, 1, 1]),
    ("cat with a bookmark", [1, 1, 1]),
    ("head", [0, 1, 1]),
    ("tail", [0, 1, 1]),
    ("tail with a filter", [0, 1, 1]),
    ("grep", [2, 2, 2]),
    ("grep backwards", [2, 2, 2]),
    ("splits", [0, 1, 1]),
    ("copy", [1, 2, 1]),
    ("backup", [1, 1, 1]),
    ("mount", [0, 1, 1]),
    ("api", [0, 1, 1]),
    ("example", [1, 1, 1]),
];
/// Stands for a user who doesn't set `on_damage`.
pub const DEFAULT: &str = "default";
pub const ON_DAMAGE: [&str; 3] = ["skip", "error", DEFAULT];

/// Both the run and its readers have to tell of a fault. The run's remarks about groups and configurations are left out.
const BACKUP: &str = "rm -rf backup; topicfs backup -o $O $S backup t >/dev/null 2>said; saved=$?
    grep -Ev 'onsumer_offsets|the configuration of|Groups' said >&2; topicfs cat -o $O backup 't/?/log'
    topicfs cat -o $O,on_damage=error backup t >/dev/null 2>&1 || exit $saved";

/// Either the plan or a piece has to tell of a fault.
const SPLITS: &str = r#"topicfs splits --size 500 -o $O $S t > lines; s=$?
    while read -r line; do topicfs cat --split "$line" -o $O $S || s=$?; done < lines; exit $s"#;

/// A SOURCE, and the directory in which commands run.
pub struct Source<'a> {
    pub spec: String,
    pub directory: &'a Path,
    pub store: Option<&'a Store>,
}

#[derive(Debug, Clone, Default)]
pub struct Answer {
    pub status: i32,
    pub lines: Vec<String>,
    pub messages: Vec<String>,
}

impl Source<'_> {
    /// Returns the values that a reader gets; `None` if it can't run here.
    pub fn read(&self, reader: &str, on_damage: &str) -> Option<Answer> {
        let script = match reader {
            "cat" => "topicfs cat -o $O $S t",
            "cat of each partition" => "topicfs cat -o $O $S 't/?/log'",
            "cat of a period" => "topicfs cat -o $O $S t/all/by-time/2000-01-01..2100-01-01.txt",
            "cat with a filter" => "topicfs cat --where .value -o $O $S t",
            "cat with a bookmark" => "rm -f mark; topicfs cat --bookmark mark -o $O $S t",
            "tail with a filter" => "topicfs tail -n 1000 --where .value -o $O $S t",
            "head" => "topicfs head -n 1000 -o $O $S t",
            "tail" => "topicfs tail -n 1000 -o $O $S t",
            "grep" => "topicfs grep -o $O --format txt '' $S t",
            "grep backwards" => {
                "topicfs grep -o $O --newest-first --format txt '' $S t > hits; s=$?; tac hits; exit $s"
            }
            "copy" => {
                "rm -rf copy state; topicfs copy -o $O --create $S t copy >/dev/null; s=$?; topicfs cat copy 't/?/log' 2>/dev/null; exit $s"
            }
            "splits" => SPLITS,
            "backup" => BACKUP,
            "example" => &format!("{} $S t > rows; s=$?; cut -f3 rows; exit $s", example()?.display()),
            "mount" => return self.read_mount(on_damage),
            // The keys of a bucket are in the environment, so only the example reads one.
            "api" => return self.store.is_none().then(|| self.read_api(on_damage)),
            _ => panic!("{reader} is no reader"),
        };
        Some(self.run(script, on_damage))
    }

    /// Runs a script in which `$S` is the source and `$O` has the options.
    pub fn run(&self, script: &str, on_damage: &str) -> Answer {
        let mut command =
            self.store.map_or_else(|| sh(self.directory, script), |store| store.sh(self.directory, script));
        let (status, output, said) = command.env("S", &self.spec).env("O", self.options(on_damage)).outcome();
        let usual = ["copied ", "topicfs: created ", "Consumer group 'g' has no active"];
        let messages = said.lines().filter(|line| !usual.iter().any(|start| line.starts_with(start)));
        Answer {
            status,
            lines: output.lines().map(str::to_owned).collect(),
            messages: messages.map(str::to_owned).collect(),
        }
    }

    fn options(&self, on_damage: &str) -> String {
        let choice = if on_damage == DEFAULT { String::new() } else { format!(",on_damage={on_damage}") };
        format!("isolation=read_committed{choice},cache_dir={}/cache", self.directory.display())
    }

    fn read_mount(&self, on_damage: &str) -> Option<Answer> {
        let options = self.options(on_damage);
        let mounted = self
            .store
            .map_or_else(|| Mounted::with(&self.spec, &options), |store| store.mount(&self.spec, &options))?;
        let mut answer = self.run(&format!("cat {}", mounted.path("t/all/log").display()), on_damage);
        answer
            .messages
            .extend(mounted.log().lines().filter(|line| line.contains(" WARN ")).map(str::to_owned));
        Some(answer)
    }

    fn read_api(&self, on_damage: &str) -> Answer {
        let topics = Topics::open(&self.spec, &[&self.options(on_damage)]).unwrap();
        let mut lines = Vec::new();
        let selection =
            if on_damage == DEFAULT { topics.select("t") } else { topics.select("t").skip_gaps() };
        let outcome = selection.for_each(|record| {
            lines.push(String::from_utf8_lossy(record.value().unwrap()).into_owned());
            ControlFlow::Continue(())
        });
        match outcome {
            Ok(outcome) => Answer {
                status: 0,
                lines,
                messages: outcome.gaps().iter().map(ToString::to_string).collect(),
            },
            Err(error) => Answer { status: 1, lines, messages: vec![error.gap().unwrap().to_string()] },
        }
    }
}

/// Returns the program of `examples/records.rs`.
pub fn example() -> Option<PathBuf> {
    let path = Path::new(env!("CARGO_BIN_EXE_topicfs")).with_file_name("examples/records");
    if !path.exists() {
        skip("`--test` keeps cargo from building the examples");
    }
    path.exists().then_some(path)
}
