//! Keeps account of how far the work of a command is. `cli::progress` shows it.
//!
//! A command does one thing at a time, but on many threads and in layers that know nothing of each other. So the steps belong to the
//! process: a layer that knows the size of some work begins a [`Step`], and the layers below count for the step that began last.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

/// The steps that are under way, each with its id.
static STEPS: Mutex<Vec<(u64, Standing)>> = Mutex::new(Vec::new());
static NEXT_ID: AtomicU64 = AtomicU64::new(0);

/// A part of a command's work. It ends when it is dropped.
#[derive(Debug)]
pub(crate) struct Step(u64);

/// The size of a step. 0 stands for an unknown one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Total {
    /// [`Step::advance`] counts these three.
    Bytes(u64),
    Offsets(u64),
    Partitions(u64),
    /// [`count_batches`] counts these two.
    ScannedBytes(u64),
    ScannedOffsets(u64),
}

/// Where bytes come from. A fetched batch is counted for both, since it is read from the cache too.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Input {
    Segment,
    Network,
}

/// How far a step is.
#[derive(Debug, Clone)]
pub(crate) struct Standing {
    pub(crate) label: String,
    pub(crate) total: Total,
    /// Says how to make the step smaller.
    pub(crate) advice: Option<&'static str>,
    pub(crate) begun: Instant,
    /// In the unit of `total`.
    done: u64,
    batch_bytes: u64,
    batch_offsets: u64,
    /// By [`Input`].
    input_bytes: [u64; 2],
}

impl Step {
    pub(crate) fn begin(label: &str, total: Total) -> Self {
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        STEPS.lock().push((id, Standing::new(label, total)));
        Self(id)
    }

    /// Adds advice for the user of a large scan.
    pub(crate) fn advising(self, advice: &'static str) -> Self {
        self.change(|standing| standing.advice = Some(advice));
        self
    }

    pub(crate) fn advance(&self, amount: u64) {
        self.change(|standing| standing.done = standing.done.saturating_add(amount));
    }

    pub(crate) fn advance_to(&self, done: u64) {
        self.change(|standing| standing.done = done);
    }

    pub(crate) fn set_label(&self, label: &str) {
        self.change(|standing| label.clone_into(&mut standing.label));
    }

    fn change(&self, change: impl FnOnce(&mut Standing)) {
        if let Some((_, standing)) = STEPS.lock().iter_mut().rfind(|(id, _)| *id == self.0) {
            change(standing);
        }
    }
}

impl Drop for Step {
    fn drop(&mut self) {
        STEPS.lock().retain(|(id, _)| *id != self.0);
    }
}

/// Counts batches whose records a reader has passed. Readers count each batch once, even if they read it twice.
pub(crate) fn count_batches(bytes: u64, offsets: u64) {
    if let Some((_, standing)) = STEPS.lock().last_mut() {
        standing.add_batches(bytes, offsets);
    }
}

/// Counts bytes that were read for any reason. They show that work goes on which has no step of its own.
pub(crate) fn count_input(input: Input, bytes: usize) {
    if let Some((_, standing)) = STEPS.lock().last_mut() {
        standing.input_bytes[input as usize] += bytes as u64;
    }
}

/// Ends all steps, since the command waits for new records from now on.
pub(crate) fn end_all() {
    STEPS.lock().clear();
}

/// Returns the step that began last.
pub(crate) fn current() -> Option<Standing> {
    STEPS.lock().last().map(|(_, standing)| standing.clone())
}

impl Total {
    const fn amount(self) -> u64 {
        let (Self::Bytes(amount)
        | Self::Offsets(amount)
        | Self::Partitions(amount)
        | Self::ScannedBytes(amount)
        | Self::ScannedOffsets(amount)) = self;
        amount
    }
}

impl Standing {
    pub(crate) fn new(label: &str, total: Total) -> Self {
        Self {
            label: label.to_owned(),
            total,
            advice: None,
            begun: Instant::now(),
            done: 0,
            batch_bytes: 0,
            batch_offsets: 0,
            input_bytes: [0; 2],
        }
    }

    pub(crate) const fn add_batches(&mut self, bytes: u64, offsets: u64) {
        self.batch_bytes += bytes;
        self.batch_offsets = self.batch_offsets.saturating_add(offsets);
        self.done = self.done.saturating_add(match self.total {
            Total::ScannedBytes(_) => bytes,
            Total::ScannedOffsets(_) => offsets,
            Total::Bytes(_) | Total::Offsets(_) | Total::Partitions(_) => 0,
        });
    }

    pub(crate) const fn done(&self) -> u64 {
        self.done
    }

    /// Returns the share that is done. `None` if nothing is done yet, or if the total is unknown or has proved too low.
    pub(crate) fn share(&self) -> Option<f64> {
        let total = self.total.amount();
        let passed = (1..=total).contains(&self.done).then(|| self.done as f64 / total as f64)?;
        let Total::ScannedOffsets(_) = self.total else { return Some(passed) };
        // On a slow link, most bytes belong to a fetch that has not arrived whole.
        let arrived = passed * self.bytes() as f64 / self.batch_bytes.max(1) as f64;
        Some(if arrived <= 1.0 { arrived.max(passed) } else { passed })
    }

    /// Returns the bytes that the step has read.
    pub(crate) fn bytes(&self) -> u64 {
        match self.total {
            Total::Bytes(_) if self.done > 0 => self.done,
            _ if self.batch_bytes > 0 && self.total.amount() > 0 => {
                self.batch_bytes.max(self.input_bytes[Input::Network as usize])
            }
            _ => self.input_bytes.into_iter().fold(self.batch_bytes, u64::max),
        }
    }

    /// Estimates the bytes of the whole step, from the size of the offsets that were read. A job may not be done with those yet.
    pub(crate) fn all_bytes(&self) -> Option<u64> {
        match self.total {
            Total::Bytes(bytes) | Total::ScannedBytes(bytes) => self.share().map(|_| bytes),
            Total::Partitions(_) => None,
            Total::Offsets(offsets) | Total::ScannedOffsets(offsets) => {
                let is_believable = self.batch_offsets > 0 && self.done.max(1) <= offsets;
                is_believable
                    .then(|| (self.batch_bytes as f64 * offsets as f64 / self.batch_offsets as f64) as u64)
            }
        }
    }
}
