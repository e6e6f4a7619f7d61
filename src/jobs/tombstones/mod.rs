//! Judges whether a job that keeps records may have a value whose tombstone it has missed.
//!
//! A missed tombstone shows only as an offset without a record, and each compacted log has many of those. So the answer depends on
//! what may have happened between the reading of the values and that of such an offset.
//!
//! | module | content |
//! |---|---|
//! | `recount` | settles a doubt about a small log by reading it again |

pub(super) mod recount;

use std::hash::{Hash, Hasher};
use std::time::Duration;

use siphasher::sip::SipHasher13;

use crate::client::Cluster;
use crate::log::cleaner::Cleaner;
use crate::log::partition::Partition;
use crate::opened::source::Opened;
use crate::units::Timestamp;
use crate::write::append::now;

/// The things that lie between a job's earlier records of a partition and a missing offset.
#[derive(Debug, Clone, Copy)]
pub(super) enum Interval {
    /// The job has not reached the log's end yet. So the tombstone may be old, and only its value has kept it.
    FirstPass(Duration),
    /// The job had all records this long ago. So the tombstone is younger.
    SinceEnd(Duration),
    /// No clock tells what a cleaner has done: the records come from another replica, or from other files.
    Unknown,
}

impl Interval {
    /// `origin` is the result of [`origins`] before the first record. Returns `None` if no cleaner has begun a pass since.
    pub(super) fn in_first_pass(
        opened: &Opened,
        partition: &Partition,
        origin: u64,
        time: Duration,
    ) -> Option<Self> {
        let is_same = origin == origin_of(opened, partition);
        if partition.is_live() {
            return Some(if is_same { Self::FirstPass(time) } else { Self::Unknown });
        }
        (!is_same).then(|| if partition.is_in_use() { Self::FirstPass(time) } else { Self::Unknown })
    }

    /// The job has all records that the source had at the time `caught_up`.
    pub(super) fn since_end(opened: &Opened, partition: &Partition, caught_up: Option<Timestamp>) -> Self {
        // A backup may have read the partition at the end of its run. Other files may be a copy of any age.
        let read = match opened.source.backup() {
            Some(run) => Some(run.holder.end_time()),
            None => partition.has_running_broker().then(now),
        };
        let time =
            |(read, caught_up): (Timestamp, Timestamp)| Duration::from_millis(read.0.abs_diff(caught_up.0));
        read.zip(caught_up).map(time).map_or(Self::Unknown, Self::SinceEnd)
    }

    /// Returns the reason why a tombstone may be missing, if there is one.
    pub(super) fn risk(self, opened: &Opened, mut cleaner: Cleaner) -> Option<String> {
        cleaner.is_old |= opened.source.brokers().is_some_and(Cluster::has_old_cleaner);
        let reason = match (self, cleaner.tombstone_time) {
            (Self::FirstPass(_) | Self::Unknown, _) if cleaner.is_off => return None,
            (Self::FirstPass(time), _) if time < cleaner.time_after_values() => return None,
            (Self::SinceEnd(time), Some(limit)) if time < limit => return None,
            (Self::Unknown, _) => "its earlier records may come from another replica, or from other files".to_owned(),
            (_, None) if opened.source.brokers().is_some() => {
                "its delete.retention.ms is not known without the ACL DESCRIBE_CONFIGS".to_owned()
            }
            (_, None) => "its delete.retention.ms is not known".to_owned(),
            (Self::SinceEnd(_), Some(limit)) => {
                format!("more than delete.retention.ms={} has passed since it was last read to its end", limit.as_millis())
            }
            (Self::FirstPass(_), _) if cleaner.is_old => {
                "a broker before Kafka 3.1, or with an old message format, may not wait for delete.retention.ms".to_owned()
            }
            (Self::FirstPass(_), Some(limit)) => format!(
                "delete.retention.ms={} is less than twice the time it takes to read the topic, or exceeds that time by less than an hour",
                limit.as_millis()
            ),
        };
        Some(reason)
    }
}

/// Returns the warning for a result of [`Interval::risk`]. `place` has the job's records.
pub(super) fn warning(name: &str, reason: &str, place: &str) -> String {
    format!(
        "{name} is compacted, and {reason}. So tombstones may have expired, and deleted keys may keep their values in {place}"
    )
}

/// Identifies the logs as the next reader will get them. Each number is the same in another process.
pub(super) fn origins(opened: &Opened, partitions: &[&Partition]) -> Vec<u64> {
    if let Some(live) = partitions.first().and_then(|first| first.live()) {
        live.find_replicas(&Vec::from_iter(partitions.iter().map(|one| &***one)));
    }
    partitions.iter().map(|one| origin_of(opened, one)).collect()
}

fn origin_of(opened: &Opened, partition: &Partition) -> u64 {
    if partition.is_live() {
        return partition.known_compaction().origin;
    }
    if let Some(run) = opened.source.backup() {
        // A log in a backup only grows, until a run takes it anew.
        return run.log(&partition.name).map_or(0, |log| log.since_run.into());
    }
    // A broker adds segments, but each pass of its cleaner replaces the first one. The reader reports a failed listing.
    let count = if partition.is_in_use() { 1 } else { usize::MAX };
    let mut hasher = SipHasher13::new();
    for segment in partition.segments().unwrap_or_default().iter().take(count) {
        segment.id.hash(&mut hasher);
    }
    hasher.finish()
}
