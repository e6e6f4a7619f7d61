//! The sizes of partitions on the brokers' disks.
//!
//! One request returns the sizes of all partitions on a broker. The user may lack the right for it, so every caller
//! can do without.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{BrokerId, Cluster};
use crate::live::walks::Walk;
use crate::units::TopicPartition;

/// Sizes that are older than this are requested again.
const AGE: Duration = Duration::from_secs(5);
/// The pause after a broker has refused the request, or not answered in time.
const AGE_AFTER_ERROR: Duration = Duration::from_secs(60);
/// How long callers wait for an answer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The sizes that the brokers reported last.
#[derive(Debug)]
pub(super) struct Sizes {
    cluster: Cluster,
    /// An entry is locked during its broker's request. So callers share the answer, and wait for no other broker.
    brokers: Mutex<HashMap<BrokerId, Arc<Mutex<BrokerSizes>>>>,
}

#[derive(Debug, Default)]
struct BrokerSizes {
    bytes: HashMap<TopicPartition, u64>,
    until: Option<Instant>,
}

impl BrokerSizes {
    fn lasts_until(&self, time: Instant) -> bool {
        self.until.is_some_and(|until| time < until)
    }
}

impl Sizes {
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.with_timeout(TIMEOUT), brokers: Mutex::default() }
    }

    /// Returns the size of the replica that is read; `None` if its broker doesn't report it. A walk gets the sizes from its
    /// beginning.
    pub(super) fn of(self: &Arc<Self>, partition: &TopicPartition, walk: Option<&Walk>) -> Option<u64> {
        let broker = self.cluster.broker_of(partition)?;
        let since = walk.map_or_else(Instant::now, |walk| walk.began);
        let sizes = self.entry(broker);
        let mut sizes = sizes.lock();
        if !sizes.lasts_until(since) {
            if walk.is_some_and(Walk::is_wide) {
                self.request_all(since);
            }
            *sizes = self.request(broker);
        }
        sizes.bytes.get(partition).copied()
    }

    /// Begins to request the sizes on all brokers side by side, unless they were current at `since`.
    pub(super) fn request_all(self: &Arc<Self>, since: Instant) {
        for broker in self.cluster.last_metadata().brokers.iter().map(|broker| broker.id) {
            let (all, sizes) = (self.clone(), self.entry(broker));
            if sizes.try_lock().is_none_or(|sizes| sizes.lasts_until(since)) {
                continue;
            }
            // Without the thread, the sizes are requested when they are needed.
            let _ = std::thread::Builder::new().name("sizes".into()).spawn(move || {
                let mut sizes = sizes.lock();
                if !sizes.lasts_until(since) {
                    *sizes = all.request(broker);
                }
            });
        }
    }

    fn entry(&self, broker: BrokerId) -> Arc<Mutex<BrokerSizes>> {
        self.brokers.lock().entry(broker).or_default().clone()
    }

    fn request(&self, broker: BrokerId) -> BrokerSizes {
        let replicas = self.cluster.log_dirs(broker);
        let replicas = replicas.inspect_err(|error| tracing::debug!(%error, "sizes are not known"));
        let age = if replicas.is_ok() { AGE } else { AGE_AFTER_ERROR };
        let current = replicas.into_iter().flatten().filter(|replica| !replica.is_future);
        let bytes = current.map(|replica| (replica.partition, replica.size)).collect();
        BrokerSizes { bytes, until: Some(Instant::now() + age) }
    }
}
