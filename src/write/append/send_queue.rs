//! Lets the writers of one producer share its round trips.
//!
//! Writers queue their records as parcels. One thread at a time takes the waiting parcels, and sends them as a [round](super::round).
//! That thread is one of the writers that wait. Parcels that nobody waits for get a thread of their own.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::Instant;

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::client::produce_queue::end_of_linger;
use crate::storage::files::disk;
use crate::units::Timestamp;
use crate::write::append::appender::AppendError;
use crate::write::append::backlog::{Backlog, Queued};
use crate::write::append::load::{Load, Packer, Stored};
use crate::write::append::repetition::SentBatch;
use crate::write::append::round::{Parcel, Receipt, Round};
use crate::write::append::topic_producer::{MAX_IN_FLIGHT, TopicProducer};

/// The most bytes of several writes in one round.
const ROUND_BYTES: usize = 16 << 20;
/// A parcel of this size is worth a round of its own.
const WORTH_A_ROUND: usize = 64 << 10;
/// The memory of a parcel apart from its records, roughly.
const PARCEL_OVERHEAD: usize = 2048;

/// A producer, and the records that wait for it.
#[derive(Debug)]
pub(crate) struct SendQueue {
    /// Names the destination in messages.
    path: PathBuf,
    producer: Mutex<TopicProducer>,
    state: Mutex<QueueState>,
    parcel_added: Condvar,
    round_ended: Condvar,
}

#[derive(Debug, Default)]
struct QueueState {
    parcels: VecDeque<Parcel>,
    is_sending: bool,
    has_thread: bool,
    is_closed: bool,
    /// The number of parcels that the next round waits for, and the end of that wait.
    expected: Option<(usize, Instant)>,
    /// The last batch, if it had one writer and it is unknown whether the log has it.
    unconfirmed: Option<Arc<SentBatch>>,
}

impl SendQueue {
    pub(crate) fn new(path: PathBuf, producer: TopicProducer) -> Arc<Self> {
        let (state, parcel_added, round_ended) = Default::default();
        Arc::new(Self { path, producer: Mutex::new(producer), state, parcel_added, round_ended })
    }

    /// Stores complete batches in a round of their own. This is for a job that has the producer to itself.
    pub(super) fn store_batches(&self, load: Load) -> Stored {
        self.producer.lock().store(load)
    }

    /// Stores records, together with those of other writers. `made` is the time of a single batch that its writer may repeat.
    pub(super) fn store(&self, records: Packer, made: Option<Timestamp>) -> Stored {
        let mut state = self.state.lock();
        if state.is_closed {
            return Stored::failed(AppendError::Closed { path: self.path.clone() });
        }
        let (sender, outcome) = mpsc::channel();
        state.parcels.push_back(Parcel {
            bytes: records.size(),
            records,
            receipt: Receipt::Awaited(sender, made),
        });
        self.parcel_added.notify_one();
        loop {
            match outcome.try_recv() {
                Ok(stored) => return stored,
                Err(mpsc::TryRecvError::Empty) => self.advance(&mut state),
                Err(mpsc::TryRecvError::Disconnected) => {
                    return Stored::failed(AppendError::Broken { path: self.path.clone() });
                }
            }
        }
    }

    /// Queues records, and waits only while the writer's backlog is full. The backlog gets the outcome.
    pub(super) fn store_later(
        self: &Arc<Self>,
        mut records: Packer,
        backlog: &Arc<Backlog>,
    ) -> Result<(), AppendError> {
        let mut state = self.state.lock();
        if state.is_closed {
            return Err(AppendError::Closed { path: self.path.clone() });
        }
        let bytes = records.size();
        match state.parcels.back_mut() {
            Some(Parcel { records: last, bytes: last_bytes, receipt: Receipt::Queued(queued) })
                if Arc::ptr_eq(&queued.backlog, backlog) && *last_bytes + bytes <= round_bytes(last) =>
            {
                last.copy_from(&mut records, |_| 0)
                    .map_err(|error| disk::failed(&self.path, "queue", error))?;
                *last_bytes += bytes;
                queued.add(bytes);
            }
            _ => {
                let mut queued = Queued::new(backlog.clone());
                queued.add(bytes + PARCEL_OVERHEAD);
                state.parcels.push_back(Parcel { records, bytes, receipt: Receipt::Queued(queued) });
            }
        }
        self.parcel_added.notify_one();
        if !state.has_thread {
            state.has_thread = self.start_thread();
        }
        if !state.has_thread {
            self.send_all(&mut state);
        }
        drop(state);
        backlog.wait_for_room();
        Ok(())
    }

    pub(super) fn unconfirmed(&self) -> Option<Arc<SentBatch>> {
        self.state.lock().unconfirmed.clone()
    }

    /// Refuses records from now on, and waits for those that are queued.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        self.send_all(&mut state);
    }

    fn start_thread(self: &Arc<Self>) -> bool {
        let queue = self.clone();
        let send = move || {
            let mut state = queue.state.lock();
            queue.send_all(&mut state);
            state.has_thread = false;
        };
        std::thread::Builder::new().name("write-behind".to_owned()).spawn(send).is_ok()
    }

    fn send_all(&self, state: &mut MutexGuard<'_, QueueState>) {
        while state.is_sending || !state.parcels.is_empty() {
            self.advance(state);
        }
    }

    /// Sends the next round, or waits for the end of the one that another thread sends.
    fn advance(&self, state: &mut MutexGuard<'_, QueueState>) {
        if state.is_sending {
            return self.round_ended.wait(state);
        }
        state.is_sending = true;
        if let Some((count, deadline)) = state.expected {
            let is_small = |parcel: &Parcel| parcel.bytes < WORTH_A_ROUND;
            let lacks_writers = |state: &mut QueueState| {
                state.parcels.len() < count && state.parcels.back().is_some_and(is_small)
            };
            self.parcel_added.wait_while_until(state, lacks_writers, deadline);
        }
        let (parcels, is_repeated) = state.take_round();
        let (count, began) = (parcels.len(), Instant::now());
        let send =
            || Round { producer: &mut self.producer.lock(), path: &self.path }.send(parcels, is_repeated);
        // After a panic, the parcels are dropped, which fails their writers. The others must not wait forever.
        let unconfirmed = MutexGuard::unlocked(state, || catch_unwind(AssertUnwindSafe(send)));
        state.unconfirmed = unconfirmed.ok().flatten().map(Arc::new);
        state.expected = Some((count + state.parcels.len(), end_of_linger(began)));
        state.is_sending = false;
        self.round_ended.notify_all();
    }
}

impl QueueState {
    /// Returns the parcels of the next round, and whether that is the unconfirmed batch again. Such a batch goes alone.
    fn take_round(&mut self) -> (Vec<Parcel>, bool) {
        let Some(first) = self.parcels.front() else { return (Vec::new(), false) };
        let is_repeated = (self.unconfirmed.as_ref().zip(first.repeatable()))
            .is_some_and(|(sent, (_, builder, made))| sent.has_records_of(builder, made));
        let (room, mut bytes) = (if is_repeated { 0 } else { round_bytes(&first.records) }, 0);
        let fitting = self.parcels.iter().take_while(|parcel| {
            bytes += parcel.bytes;
            bytes <= room
        });
        let count = fitting.count().max(1);
        (self.parcels.drain(..count).collect(), is_repeated)
    }
}

/// Returns the bytes that one round trip takes to the partitions of these records. A few more would cost another one.
fn round_bytes(records: &Packer) -> usize {
    records.room_of_batches().saturating_mul(MAX_IN_FLIGHT).min(ROUND_BYTES)
}
