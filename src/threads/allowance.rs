//! Limits the bytes that one request of a mount downloads before it answers (`download_limit`), and tells whether its program still waits.
//!
//! A request reaches the network through layers that all requests share. So the allowance belongs to its thread, and helper threads
//! take it over. A source refuses a download only where a network error could occur too, so no caller takes that for the end of a log.

use std::cell::RefCell;
use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use indicatif::HumanBytes;

/// Names the files that need no long download.
pub(crate) const CHEAP_PATHS: &str = "Read a part, such as tail-100, by-offset/A..B.jsonl or by-time/last-15m...jsonl, \
    or stream the log with `cat log | PROGRAM`";

thread_local!(static CURRENT: RefCell<Allowance> = const { RefCell::new(Allowance::UNLIMITED) });

/// The downloads of one request. Clones share their count.
#[derive(Debug, Clone)]
pub(crate) struct Allowance {
    account: Option<Arc<Account>>,
    caller: Option<Arc<dyn Caller>>,
}

/// The program that has sent a request.
pub(crate) trait Caller: Debug + Send + Sync {
    fn is_waiting(&self) -> bool;
}

#[derive(Debug, Default)]
struct Account {
    limit_bytes: u64,
    spent_bytes: AtomicU64,
    /// The probable total, if the cache has none of the rest.
    expected_bytes: AtomicU64,
}

/// Gives the thread its former allowance back when it is dropped.
pub(crate) struct Entered(Allowance);

impl Allowance {
    pub(crate) const UNLIMITED: Self = Self { account: None, caller: None };

    pub(crate) fn new(limit_bytes: Option<u64>, caller: Arc<dyn Caller>) -> Self {
        let account = limit_bytes.map(|limit_bytes| Arc::new(Account { limit_bytes, ..Account::default() }));
        Self { account, caller: Some(caller) }
    }

    pub(crate) fn of_thread() -> Self {
        CURRENT.with_borrow(Self::clone)
    }

    /// Makes this the thread's allowance while the result is kept.
    pub(crate) fn enter(&self) -> Entered {
        Entered(CURRENT.replace(self.clone()))
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0.clone());
    }
}

/// Whether the program of the thread's request has stopped waiting.
pub(crate) fn is_abandoned() -> bool {
    Allowance::of_thread().caller.is_some_and(|caller| !caller.is_waiting())
}

/// Says how many more stored bytes the thread's request has to read. Too many are refused only at the next download, since the cache
/// may have them all.
pub(crate) fn expect(rest_bytes: impl FnOnce() -> u64) {
    let Some(account) = Allowance::of_thread().account else { return };
    let total = rest_bytes().saturating_add(account.spent_bytes.load(Ordering::Relaxed));
    account.expected_bytes.store(total, Ordering::Relaxed);
}

/// Counts a download. A request doesn't choose the size of a fetch, so the one that crosses the limit is still allowed.
pub(crate) fn spend(bytes: u64) -> io::Result<()> {
    let Some(account) = Allowance::of_thread().account else { return Ok(()) };
    let expected_bytes = account.expected_bytes.load(Ordering::Relaxed);
    let amount = if expected_bytes > account.limit_bytes {
        format!("about {}, which is more", HumanBytes(expected_bytes))
    } else if account.spent_bytes.fetch_add(bytes, Ordering::Relaxed) > account.limit_bytes {
        "more".to_owned()
    } else {
        return Ok(());
    };
    let limit = HumanBytes(account.limit_bytes);
    let cause =
        format!("the answer needs a download of {amount} than download_limit ({limit}). {CHEAP_PATHS}");
    Err(io::Error::new(io::ErrorKind::FileTooLarge, cause))
}
