//! The program that has sent a request to a mount. This layer imports no other one.
//!
//! | module | content |
//! |---|---|
//! | `thread` | what `/proc` says of another program; no other module asks it |
//! | `allowance` | counts the downloads of a request against `download_limit` |
//!
//! `fuse` makes one [`Caller`] for each request, and `fs` takes it as an argument. The layers below `fs` are shared by all requests,
//! and reach the network from within each read of a segment. So the serving thread [enters](Caller::enter) the caller, and the code that
//! sends to a broker or a bucket asks for the [current](Caller::current) one. A thread that helps with a request enters it too.

mod allowance;
mod thread;

pub(crate) use allowance::CHEAP_PATHS;
pub use thread::ThreadId;
pub(crate) use thread::{Life, Process};

use std::cell::RefCell;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use allowance::{Allowance, OverLimit};

thread_local!(static CURRENT: RefCell<Caller> = const { RefCell::new(Caller::NONE) });

/// The sender of one request. Clones share what is known of the program, and the count of downloads.
#[derive(Debug, Clone)]
pub struct Caller {
    /// `None` without a mount.
    request: Option<Arc<Request>>,
    /// `None` if the work goes on without the program.
    reply: Option<Arc<dyn AwaitedReply>>,
    allowance: Option<Arc<Allowance>>,
    freshness: Freshness,
}

/// The program is read anew for each request, since a shell's child becomes another program by `exec`.
#[derive(Debug)]
struct Request {
    thread: ThreadId,
    began: Instant,
    name: OnceLock<Option<String>>,
    command_line: OnceLock<Option<String>>,
}

/// The reply that a program waits for.
pub(crate) trait AwaitedReply: Debug + Send + Sync {
    /// Whether the reply has not been sent. A program that is killed gets its reply at once.
    fn is_awaited(&self) -> bool;
}

/// Says how new the offsets of a live cluster have to be for a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// An answer may be about a second old. In an outage, the last known one has to do.
    Loose,
    /// An answer must be at most a tenth of a second older than the caller's first question. In an outage, the last known one has to do.
    Recent,
    /// Like `Recent`, but the request waits for an outage to end, or fails.
    Current,
}

/// Why the work for a request has stopped, although the source would answer.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub enum Stopped {
    /// The program was killed.
    #[error("the program no longer waits for the answer")]
    Abandoned,
    /// The request has downloaded all that it may.
    #[error(transparent)]
    OverLimit(OverLimit),
}

/// Gives the thread its former caller back when it is dropped.
#[derive(Debug)]
#[must_use]
pub(crate) struct Entered(Caller);

impl Caller {
    /// The caller of a command's own work. It has no limit, and waits for ever.
    pub const NONE: Self = Self { request: None, reply: None, allowance: None, freshness: Freshness::Loose };

    /// Begins a request of a thread.
    pub fn new(thread: ThreadId) -> Self {
        let request =
            Request { thread, began: Instant::now(), name: OnceLock::new(), command_line: OnceLock::new() };
        Self { request: Some(Arc::new(request)), ..Self::NONE }
    }

    /// Lets the caller wait only until this reply is sent.
    pub(crate) fn awaiting(self, reply: Arc<dyn AwaitedReply>) -> Self {
        Self { reply: Some(reply), ..self }
    }

    /// Limits the bytes that the request may download from now on. `None` lifts the limit.
    pub(crate) fn with_download_limit(self, limit_bytes: Option<u64>) -> Self {
        Self { allowance: limit_bytes.map(|limit_bytes| Arc::new(Allowance::new(limit_bytes))), ..self }
    }

    /// Demands fresh offsets. A command is one process, so it may always reuse what it has seen.
    pub(crate) fn demanding(self, freshness: Freshness) -> Self {
        if self.request.is_some() { Self { freshness, ..self } } else { self }
    }

    /// Returns the caller for work that goes on after the reply, such as reading ahead. Its downloads still count.
    pub(crate) fn detached(self) -> Self {
        Self { reply: None, freshness: Freshness::Loose, ..self }
    }

    /// Returns the caller that this thread works for.
    pub(crate) fn current() -> Self {
        CURRENT.with_borrow(Self::clone)
    }

    /// Lets this thread work for the caller while the result is kept.
    pub(crate) fn enter(&self) -> Entered {
        Entered(CURRENT.replace(self.clone()))
    }

    pub(crate) fn thread(&self) -> ThreadId {
        self.request.as_ref().map_or(ThreadId::UNKNOWN, |request| request.thread)
    }

    /// Returns when the request began. `None` without a mount.
    pub(crate) fn began(&self) -> Option<Instant> {
        self.request.as_ref().map(|request| request.began)
    }

    pub(crate) const fn freshness(&self) -> Freshness {
        self.freshness
    }

    /// Returns the program's name as `ps` shows it. `None` if the mount can't see the program.
    pub(crate) fn name(&self) -> Option<&str> {
        let request = self.request.as_ref()?;
        request.name.get_or_init(|| request.thread.name()).as_deref()
    }

    /// Returns the program's command line, with the program itself as the first word.
    pub(crate) fn words(&self) -> Option<Vec<&str>> {
        let request = self.request.as_ref()?;
        let line = request.command_line.get_or_init(|| request.thread.command_line()).as_ref()?;
        Some(line.split_terminator('\0').collect())
    }

    /// Whether the program still waits for the reply.
    pub(crate) fn is_waiting(&self) -> bool {
        self.reply.as_ref().is_none_or(|reply| reply.is_awaited())
    }

    /// Fails if the program has stopped waiting. Long work calls this between its steps.
    pub(crate) fn check_waiting(&self) -> Result<(), Stopped> {
        if self.is_waiting() { Ok(()) } else { Err(Stopped::Abandoned) }
    }

    /// Says how many more stored bytes the request has to read. Too many are refused only at the next download, since the cache
    /// may have them all.
    pub(crate) fn expect_download(&self, rest_bytes: impl FnOnce() -> u64) {
        if let Some(allowance) = &self.allowance {
            allowance.expect(rest_bytes());
        }
    }

    /// Counts a download. Call this only where a network error could occur too, so that no reader takes a refusal for the end of a log.
    pub(crate) fn count_download(&self, bytes: u64) -> Result<(), Stopped> {
        let Some(allowance) = &self.allowance else { return Ok(()) };
        allowance.spend(bytes).map_err(Stopped::OverLimit)
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(std::mem::replace(&mut self.0, Caller::NONE));
    }
}

impl Stopped {
    /// Returns the cause of an error that was made from one.
    pub(crate) fn cause_of(error: &std::io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().copied()
    }
}

/// The traits for reading files know only `io::Error`.
impl From<Stopped> for std::io::Error {
    fn from(stopped: Stopped) -> Self {
        Self::other(stopped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_works_for_a_caller_only_while_it_has_entered_it() {
        let caller = Caller::new(ThreadId(7)).demanding(Freshness::Current).with_download_limit(Some(10));
        let entered = caller.enter();
        let current = Caller::current();
        assert_eq!((current.thread(), current.freshness()), (ThreadId(7), Freshness::Current));
        assert!(current.count_download(11).is_ok(), "the download that crosses the limit is allowed");
        assert!(matches!(caller.count_download(1), Err(Stopped::OverLimit(_))));
        drop(entered);
        assert_eq!(Caller::current().began(), None);
        assert!(Caller::current().count_download(1).is_ok());
    }
}
