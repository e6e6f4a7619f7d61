//! A simulated cluster of three brokers: readers stay exact whatever it does, and cost it little.

mod copy;
mod costs;
mod faults;
mod followers;
mod freshness;
mod history;
mod kept_keys;
mod lasting;
mod model;
mod newcomers;
mod overtaken;
mod periods;
mod permissions;
mod reader;
mod retention;
mod search;
mod second_mount;
mod sharing;
mod tombstones;
mod writers;

use std::path::Path;
use std::time::Duration;

use kafka_protocol::records::Compression;
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::opened::options::{Cache, CacheOptions, Options};

use crate::common::batches::Plan;
use crate::common::mounted::Mounted;
use crate::common::script::bash;
use crate::common::shown;
use crate::common::shown::{ShownRecord, text};
use crate::common::simulated::SimulatedCluster;

/// A new reader sees changes of the log after this time.
const PROMISED_AGE: Duration = Duration::from_millis(100);

/// Later calls find the records of earlier ones in `cache`.
fn open(cluster: &SimulatedCluster, cache: &Path) -> Fs {
    shown::open(
        &cluster.spec(),
        Options {
            cache: CacheOptions {
                mode: Cache::On,
                directory: Some(cache.to_owned()),
                ..CacheOptions::default()
            },
            ..Options::default()
        },
    )
}

/// Runs a script in new processes, with the mount in `$M`. Returns the exit code, the output and the messages.
fn run_in(mounted: &Mounted, script: &str) -> (i32, String, String) {
    let directory = tempfile::tempdir().unwrap();
    bash(directory.path(), &format!("set -e; M={}; {script}", mounted.point().display()))
}

/// Returns the offsets that a script prints as JSON lines. It must succeed.
#[track_caller]
fn printed_offsets(mounted: &Mounted, script: &str) -> Vec<i64> {
    let (code, output, said) = run_in(mounted, script);
    assert_eq!((code, said.as_str()), (0, ""), "{script}: {}", mounted.log());
    shown::offsets(output)
}

/// A batch of the producer 7 within a transaction.
fn in_transaction(record: ShownRecord) -> Plan {
    Plan { producer: 7, is_transactional: true, ..Plan::of(vec![record], Compression::None) }
}
