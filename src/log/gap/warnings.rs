//! Logs each gap once, and counts the faults that reads have passed. Threads that read ahead hold their warnings back, so that these come in the order of the output.

use std::cell::RefCell;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

/// After so many warnings, a mount forgets them and may repeat one.
const MAX_REMEMBERED: usize = 10_000;

thread_local! {
    /// `None` if this thread logs at once.
    static HELD: RefCell<Option<HeldWarnings>> = const { RefCell::new(None) };
}

/// The gaps that the log has named.
#[derive(Debug, Default, Clone)]
pub(crate) struct Warnings(Arc<Given>);

#[derive(Debug, Default)]
struct Given {
    texts: Mutex<HashSet<String>>,
    faults: AtomicU64,
}

/// Warnings that don't count as given yet. If their output is dropped, a later reader of the same offsets gives them.
#[derive(Default)]
#[must_use]
pub(crate) struct HeldWarnings(Vec<Box<dyn FnOnce() + Send>>);

impl Warnings {
    /// Calls `log` with the text of a gap, unless an earlier call had the same text.
    pub(crate) fn once(&self, text: String, log: impl FnOnce(&str) + Send + 'static) {
        self.in_order(move |given| {
            let mut texts = given.texts.lock();
            if texts.contains(&text) {
                return;
            }
            if texts.len() >= MAX_REMEMBERED {
                texts.clear();
            }
            log(&text);
            texts.insert(text);
        });
    }

    /// Notes that an answer goes on behind a fault.
    pub(crate) fn pass_fault(&self) {
        self.in_order(|given| _ = given.faults.fetch_add(1, Ordering::Relaxed));
    }

    /// Returns how often [`Self::pass_fault`] was called.
    pub(crate) fn passed_faults(&self) -> u64 {
        self.0.faults.load(Ordering::Relaxed)
    }

    /// Calls `give` at once, or when the output of this thread is due.
    fn in_order(&self, give: impl FnOnce(&Given) + Send + 'static) {
        let given = self.0.clone();
        HELD.with_borrow_mut(|held| match held {
            Some(held) => held.0.push(Box::new(move || give(&given))),
            None => give(&given),
        });
    }
}

impl HeldWarnings {
    /// Runs `work`, and holds back the warnings that it gives on this thread.
    pub(crate) fn of<T>(work: impl FnOnce() -> T) -> (T, Self) {
        let outer = HELD.replace(Some(Self::default()));
        let result = work();
        (result, HELD.replace(outer).unwrap_or_default())
    }

    pub(crate) fn give(self) {
        self.0.into_iter().for_each(|give| give());
    }
}
