//! Logs of any size, which repeat one batch with other offsets. The checksum of a batch doesn't cover its base offset.

use std::ops::Range;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use kafka_protocol::messages::fetch_request::FetchPartition;

use super::{FIRST_TIME, SimulatedCluster, State};
use crate::common::shown::ShownRecord;

/// A computed record has so many bytes in `log`, and a few more in its batch.
pub const LINE_BYTES: usize = 1000;
pub const BATCH_RECORDS: i64 = 10;
/// The records in a terabyte.
pub const TERABYTE: i64 = 1_000_000_000;

impl SimulatedCluster {
    /// Starts a cluster in which each partition has so many records.
    pub fn computed(partitions: usize, records: i64) -> Self {
        let cluster = Self::start(partitions, 0);
        let record = |offset| ShownRecord::new(offset, FIRST_TIME, "x".repeat(LINE_BYTES - 1));
        cluster.with(|state| {
            state.is_computed = true;
            for log in &mut state.logs {
                log.append((0..BATCH_RECORDS).map(record).collect());
                log.end = records;
            }
        });
        cluster
    }

    /// Adds a batch to the computed partition 0 ten times a second, while `work` runs.
    pub fn growing<T>(&self, work: impl FnOnce() -> T) -> T {
        std::thread::scope(|scope| {
            let (_running, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(Duration::from_millis(100)) == Err(RecvTimeoutError::Timeout) {
                    self.with(|state| state.logs[0].end += BATCH_RECORDS);
                }
            });
            work()
        })
    }
}

/// Returns computed records as `.tsv`.
pub fn lines(offsets: Range<i64>) -> String {
    let value = "x".repeat(LINE_BYTES - 1);
    offsets.map(|offset| format!("{offset}\t{FIRST_TIME}\t\\N\t{value}\n")).collect()
}

impl State {
    /// Returns the batches that fit into `room` bytes, but at least `least`.
    pub(super) fn compute(&mut self, requested: &FetchPartition, room: usize, least: usize) -> Vec<u8> {
        let log = &self.logs[requested.partition as usize];
        let batch = &log.batches[0].bytes;
        let count = room.min(requested.partition_max_bytes as usize) / batch.len();
        let numbers = requested.fetch_offset / BATCH_RECORDS..log.end / BATCH_RECORDS;
        let mut bytes = Vec::new();
        for number in numbers.take(count.max(least)) {
            bytes.extend_from_slice(&(number * BATCH_RECORDS).to_be_bytes());
            bytes.extend_from_slice(&batch[8..]);
        }
        self.traffic.batch_bytes += bytes.len();
        bytes
    }
}
