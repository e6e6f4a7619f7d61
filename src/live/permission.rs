//! Remembers whether the brokers let this process read a topic. Each answer to a fetch says so.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;

use crate::client::{BrokerId, ClientError, Fetched};
use crate::live::askers::Askers;
use crate::live::failures::{Failure, is_out_of_range};

/// The right to read one topic.
#[derive(Debug, Default)]
pub(super) struct Permission {
    /// `None` before the first answer.
    last: Mutex<Option<Verdict>>,
    /// The programs that open the topic's files.
    pub(super) openers: Askers,
    /// Programs that open files at the same time share a request. Each broker has its own lock, since it may be silent.
    turns: Mutex<HashMap<BrokerId, Arc<Mutex<()>>>>,
}

#[derive(Debug, Clone)]
pub(super) struct Verdict {
    /// When the answer has arrived.
    pub(super) time: Instant,
    pub(super) refusal: Option<Failure>,
}

impl Permission {
    /// Notes a partition's part of the answer to a fetch. Most errors say nothing about the right to read.
    pub(super) fn note(&self, answer: &Result<Option<Fetched>, ClientError>) {
        let refusal = match answer {
            Ok(Some(_)) => None,
            Ok(None) => return,
            Err(error) if is_out_of_range(error) => None,
            Err(error) => match Failure::from(error) {
                refusal if refusal.kind == io::ErrorKind::PermissionDenied => Some(refusal),
                _ => return,
            },
        };
        *self.last.lock() = Some(Verdict { time: Instant::now(), refusal });
    }

    /// Lets the last verdict count as new, so that the next program doesn't wait for a silent broker again.
    pub(super) fn prolong(&self) {
        if let Some(last) = &mut *self.last.lock() {
            last.time = Instant::now();
        }
    }

    pub(super) fn last(&self) -> Option<Verdict> {
        self.last.lock().clone()
    }

    pub(super) fn is_granted(&self) -> bool {
        self.last().is_some_and(|last| last.refusal.is_none())
    }

    pub(super) fn turn_at(&self, broker: BrokerId) -> Arc<Mutex<()>> {
        self.turns.lock().entry(broker).or_default().clone()
    }
}
