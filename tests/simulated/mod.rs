//! A simulated cluster of three brokers: readers stay exact whatever it does, and cost it little.

mod copy;
mod costs;
mod faults;
mod history;
mod kept_keys;
mod lasting;
mod model;
mod overtaken;
mod reader;
mod retention;
mod search;
mod second_mount;
mod tombstones;

use std::path::Path;

use topicfs::fs::mounted::Fs;
use topicfs::fs::options::Options;

use crate::common::shown;
use crate::common::shown::text;
use crate::common::simulated::SimulatedCluster;

fn open(cluster: &SimulatedCluster, cache: &Path) -> Fs {
    shown::open(&cluster.spec(), Options { cache_dir: Some(cache.to_owned()), ..Options::default() })
}
