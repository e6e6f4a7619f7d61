//! Finds sizes and indexes in the background if they take long.
//!
//! All requests for the same size share one measurement. The threads have idle I/O priority, so that a broker on the
//! same disk isn't slowed down.

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use crate::caller::Caller;
use crate::fs::metrics::requests::Requests;
use crate::fs::open_files::handles::Content;
use crate::log::retry::retry_if_overtaken;
use crate::threads::background::Kind;
use crate::threads::signal::Signal;
use crate::units::Timestamp;
use crate::view::caches::reply_bytes::ReplyBytes;
use crate::view::error::ViewError;
use crate::view::records::partition_view::PartitionView;
use crate::view::scope::{Effort, Isolation};

/// Two threads can measure segments of the same partition side by side.
const MEASURE: Kind = Kind { threads: 2, has_idle_priority: true, ..Kind::serial("measure") };

/// A size or an index that may take long to find.
#[derive(Debug, Clone)]
pub enum Measurable {
    /// The size of a file.
    File(Content),
    /// A position in a file, if so much lies before it that finding it takes long.
    Position(Content, u64),
    /// The first record at or after a time.
    Time(Arc<PartitionView>, Isolation, Timestamp),
    /// The index of a partition's keys. It has no size, but building it takes as long.
    Keys(Arc<PartitionView>),
}

impl Measurable {
    fn measure(&self, direction: Direction) -> Result<(), ViewError> {
        let mut byte = ReplyBytes::default();
        match (self, direction) {
            (Self::File(Content::RecordFile(record_file, _)), Direction::Backward) => {
                record_file.measure_backward()
            }
            // Everything else can only be measured from the start.
            (_, Direction::Backward) => Ok(()),
            (Self::Position(Content::RecordFile(record_file, _), at), _) => {
                record_file.read(*at, 1, &mut byte)
            }
            (Self::Position(Content::Filtered(filtered), at), _) => filtered.read(*at, 1, &mut byte),
            (Self::Position(Content::Merged(merged), at), _) => merged.read(*at, 1, byte.own()),
            (Self::File(content) | Self::Position(content, _), _) => {
                content.size(Effort::Background).map(|_| ())
            }
            (Self::Time(view, isolation, time), _) => {
                Ok(view.snapshot(*isolation)?.first_at(*time).map(|_| ())?)
            }
            (Self::Keys(view), _) => view.index_keys(),
        }
    }
}

/// A size or an index that is being found.
#[derive(Debug)]
pub struct Measurement {
    measurable: Measurable,
    done: AtomicBool,
}

impl Measurement {
    /// Whether the measurement has ended, successfully or not.
    pub fn is_done(&self) -> bool {
        self.done.load(Ordering::Acquire)
    }
}

/// The measurements that are running.
#[derive(Debug)]
pub struct Measuring {
    shared: Arc<Measurements>,
}

/// The state that the threads share.
#[derive(Debug)]
struct Measurements {
    signal: Arc<Signal>,
    /// By inode.
    running: Mutex<HashMap<u64, Arc<Measurement>>>,
    is_closed: AtomicBool,
}

/// A data directory; `None` for a file that shows several.
type Directory = Option<Arc<Path>>;

/// The end from which a thread measures. The measurement is complete when both meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forward,
    Backward,
}

impl Measuring {
    /// `signal` is raised whenever a measurement ends.
    pub fn new(signal: Arc<Signal>) -> Self {
        Self { shared: Arc::new(Measurements { signal, running: Mutex::default(), is_closed: false.into() }) }
    }

    /// Starts to measure the content of inode `ino`, unless that is happening already. `directory` is the data
    /// directory that has to be read.
    pub fn begin(&self, ino: u64, directory: &Directory, measurable: Measurable) -> Arc<Measurement> {
        let mut running = self.shared.running.lock();
        if let Some(running) = running.get(&ino) {
            return running.clone();
        }
        let measurement = Arc::new(Measurement { measurable, done: AtomicBool::new(false) });
        running.insert(ino, measurement.clone());
        drop(running);
        let queue = MEASURE.queue((Arc::as_ptr(&self.shared), directory));
        for direction in [Direction::Forward, Direction::Backward] {
            let (shared, measurement) = (self.shared.clone(), measurement.clone());
            let caller = Caller::current();
            queue.run(move || {
                let _entered = caller.enter();
                shared.measure(ino, &measurement, direction);
            });
        }
        measurement
    }
}

impl Drop for Measuring {
    fn drop(&mut self) {
        self.shared.is_closed.store(true, Ordering::Relaxed);
    }
}

impl Measurements {
    fn measure(&self, ino: u64, measurement: &Measurement, direction: Direction) {
        if self.is_closed.load(Ordering::Relaxed) {
            return;
        }
        let begun = Instant::now();
        // Even after a panic, the waiting requests must be answered.
        let measured = catch_unwind(AssertUnwindSafe(|| {
            retry_if_overtaken(|| measurement.measurable.measure(direction))
        }));
        match measured {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::info!(%error, "a size could not be measured"),
            Err(_) => {
                Requests::of_process().count_panic();
                tracing::error!("measuring panicked");
            }
        }
        if direction == Direction::Forward {
            tracing::debug!(ino, elapsed = ?begun.elapsed(), "measured");
            self.running.lock().remove(&ino);
            measurement.done.store(true, Ordering::Release);
            self.signal.raise();
        }
    }
}
