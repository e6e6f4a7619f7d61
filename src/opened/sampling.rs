//! Finds out how a topic's newest records are encoded, for a writer.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::decode::{Sampler, TopicSchemas, Usage};
use crate::view::find::newest::for_each_newest;
use crate::view::records::partition_view::PartitionView;

/// A writer goes on without the sample after this time. A partition without a leader must not hold up the others.
const PATIENCE: Duration = Duration::from_secs(5);
/// A script may open an append file for each line.
const FRESH: Duration = Duration::from_secs(60);

/// The last sample of a topic that had records.
#[derive(Debug, Default)]
pub(crate) struct LastSample(Mutex<Option<(Instant, Arc<Usage>)>>);

impl LastSample {
    pub(crate) fn fresh(&self) -> Option<Arc<Usage>> {
        self.0.lock().clone().filter(|(taken, _)| taken.elapsed() < FRESH).map(|(_, usage)| usage)
    }

    /// Takes a new sample. It is empty if the topic can't be read, since a user may have only the right to write.
    pub(crate) fn renew(&self, schemas: Arc<TopicSchemas>, views: Vec<Arc<PartitionView>>) -> Arc<Usage> {
        let (sender, result) = mpsc::channel();
        let _ = std::thread::Builder::new().name("sample".into()).spawn(move || {
            let mut sampler = Sampler::new(&schemas);
            let read = for_each_newest(&views, |_, record| sampler.add(record));
            let usage = sampler.finish();
            drop((views, schemas));
            let _ = sender.send((usage, read.is_ok()));
        });
        let (usage, is_read) = result.recv_timeout(PATIENCE).unwrap_or_default();
        let usage = Arc::new(usage);
        if !is_read || !usage.is_empty() {
            *self.0.lock() = Some((Instant::now(), usage.clone()));
        }
        usage
    }
}
