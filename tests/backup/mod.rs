//! `topicfs backup` and `topicfs restore`.
//!
//! | module | content |
//! |---|---|
//! | `sources` | backups of real and of damaged data directories |
//! | `law` | each run shows a changing cluster as it was |
//! | `runs` | topics that come and go; `--keep` and `--forget` |
//! | `year` | hundreds of runs under retention, compaction, kills, lost files and wrong clocks |
//! | `accidents`, `earlier_runs` | records that the source loses; the plan of a restore leads to them |
//! | `rescues` | a year of a real cluster whose topics are wiped, recreated and compacted by mistake |
//! | `cold` | a bucket whose old files are in cold storage |
//! | `losses`, `pruning` | files that a backup loses; `--prune`, clocks and space |
//! | `history` | all runs as one source |
//! | `summaries` | readers get the same with and without them, and need few requests |
//! | `slices` | the check of a large backup; limits for `--list` and `verify` |
//! | `shards` | `backup --shard`, and attempts that resume |
//! | `described` | the plan of a restore is the same with and without reading the segments |
//! | `stores` | shares, gateways and servers with other habits than MinIO |
//! | `lived_in` | a real cluster with applications at work |
//! | `bank` | the consistent cut of that cluster; `jobs/cut` has the seeded model |
//! | `verdicts` | torn disks, hidden groups and transactions that hang |
//! | `old_offsets`, `flatten` | `restore --keep-offsets`; `salvage --flatten` and its recipe |
//! | `crashes`, `buckets` | writers that die, stall or compete; the same with S3 |
//! | `format` | the files of the first version; `verify` |
//! | `stored` | each format as release 0.4.0 wrote it, also bookmarks and repairs |
//! | `notes` | the notes that `copy` leaves in a directory |
//! | `restore`, `drill` | real brokers; `schemas::restoring` has a real registry |
//! | `plans` | the plan of a restore tells the truth under the rules of managed services |
//! | `migration`, `proof` | `--resume` and `diff` after retention and compaction |
//! | `acls` | the ACLs of a cluster, and the rights that a restore needs |

mod accidents;
mod acls;
mod bank;
mod buckets;
mod cold;
mod crashes;
mod described;
mod drill;
mod earlier_runs;
mod flatten;
mod format;
mod history;
mod law;
mod lived_in;
mod losses;
mod migration;
mod notes;
mod old_offsets;
mod plans;
mod proof;
mod pruning;
mod rescues;
pub mod restore;
mod runs;
mod shards;
mod slices;
mod sources;
mod stored;
mod stores;
mod summaries;
mod verdicts;
mod year;

use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::common::process::Run;
use crate::common::salvaged::scratch;
use crate::common::script::shell;
use crate::common::shown::{self, ShownRecord};
use crate::common::store::Store;

/// `add TOPIC FIRST LAST` appends numbers to the data directory `d`. `holds FIRST LAST WORD..` checks that `topicfs cat` prints them.
/// `expire OFFSET` moves the start of `t`. `at HOURS COMMAND..` runs a command with a clock that is so far ahead, such as +5 or -5.
const FUNCTIONS: &str = r#"set -e -o pipefail
    add() { mkdir -p d; seq $2 $3 | topicfs append --create d $1 2>/dev/null; }
    expire() { printf '0\n1\nt 0 %s\n' $1 > d/log-start-offset-checkpoint; }
    at() { DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 faketime -m -f "$1h" "${@:2}"; }
    holds() { topicfs cat -o "on_damage=error,cache_dir=$PWD/cache" "${@:3}" | diff - <(seq $1 $2); }"#;

/// A directory in which bash scripts run, and their variables.
pub struct Session {
    directory: TempDir,
    variables: Vec<(&'static str, String)>,
    store: Option<Store>,
}

impl Session {
    /// `$B` is a directory.
    fn new() -> Self {
        Self { directory: scratch(), variables: Vec::new(), store: None }.with("B", "b")
    }

    /// `$B` is a prefix in a bucket.
    fn with_bucket() -> Option<Self> {
        Some(Self { store: Some(Store::start()?), ..Self::new() }.with("B", "s3://logs/b"))
    }

    fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.variables.push((name, value.into()));
        self
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn command(&self, script: &str) -> Command {
        let mut command = shell("bash", self.directory.path(), &format!("{FUNCTIONS}\n{script}"));
        if let Some(store) = &self.store {
            store.log_in(&mut command);
        }
        command.envs(self.variables.clone());
        command
    }

    /// Returns the output of a script that must succeed.
    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        let (status, output, said) = self.command(script).outcome();
        assert_eq!(status, 0, "{script}: {output}{said}");
        output
    }

    /// Runs a script that must end with this status, and print this text on one of its outputs.
    #[track_caller]
    fn says(&self, status: i32, script: &str, text: &str) {
        let (got, output, said) = self.command(script).outcome();
        let is_said = output.contains(text) || said.contains(text);
        assert!(
            got == status && is_said,
            "{script}: no {text:?} with status {status}, but {got}: {output}{said}"
        );
    }

    /// Returns the records of a `.jsonl` file that has no gap.
    #[track_caller]
    fn records(&self, words: &str) -> Vec<ShownRecord> {
        shown::records(
            self.run(&format!("topicfs cat -o on_damage=error,cache_dir=$PWD/cache {words}")).as_bytes(),
        )
    }
}
