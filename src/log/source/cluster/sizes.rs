//! The sizes of partitions on the brokers' disks.
//!
//! One request returns the sizes of all partitions on a broker. The user may lack the right for it, so every caller
//! can do without.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::{BrokerId, Cluster};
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

impl Sizes {
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.with_timeout(TIMEOUT), brokers: Mutex::default() }
    }

    /// Returns the size of the replica that is read; `None` if its broker doesn't report it.
    pub(super) fn of(&self, partition: &TopicPartition) -> Option<u64> {
        let broker = self.cluster.broker_of(partition)?;
        let sizes = self.brokers.lock().entry(broker).or_default().clone();
        let mut sizes = sizes.lock();
        if sizes.until.is_none_or(|until| until <= Instant::now()) {
            *sizes = self.request(broker);
        }
        sizes.bytes.get(partition).copied()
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
