//! Keeps track of running requests, so that the callers of hanging requests can be killed.
//!
//! A request can wait for a source that never answers. The kernel blocks the caller until the request is
//! answered, even after SIGKILL. So there are two ways to answer a request. Normally the thread that serves
//! it replies. If the caller has a deadly signal, another thread replies earlier with `EINTR`. The first
//! thread can't be stopped; its result is dropped.
//!
//! A look-up also blocks programs whose requests the kernel hasn't sent. So it gets a substitute answer when it is
//! overdue, or when its caller is killed.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use fuser::{
    Errno, ReplyAttr, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyLseek, ReplyOpen, ReplyPoll,
    ReplyWrite, ReplyXattr, Request, RequestId,
};
use parking_lot::Mutex;

use super::calls::count_error;
use crate::caller::{AwaitedReply, Caller, ThreadId};
use crate::fs::metrics::requests::Operation;

/// How often to check the signals of interrupted callers. The kernel only reports the first signal of a
/// caller, which may be harmless, so later ones must be polled.
///
/// This is also the time that a request has to finish normally. A working source is faster, and programs
/// don't expect `EINTR` when they read a file.
const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(30);
/// After this time any signal ends the request of a caller whose signals can't be checked. It is in another
/// container, or hidden by `hidepid`.
const UNKNOWN_CALLER_TIMEOUT: Duration = Duration::from_secs(1);

/// After this time a request gets its substitute answer.
const SUBSTITUTE_TIMEOUT: Duration = Duration::from_millis(800);
/// How often to look for overdue requests.
const OVERDUE_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The thread that looks for overdue requests ends after this many checks without any that could be.
const IDLE_CHECKS: u32 = 50;

/// A reply that can also be an error.
pub(super) trait Reply: Send + 'static {
    /// Answers with an error.
    fn error(self, errno: Errno);
}

/// Implements [`Reply`] for fuser's types, which all have a method `error`.
macro_rules! replies {
    ($($reply:ty),+) => {
        $(impl Reply for $reply {
            fn error(self, errno: Errno) {
                Self::error(self, errno);
            }
        })+
    };
}
replies!(
    ReplyAttr,
    ReplyData,
    ReplyDirectory,
    ReplyEmpty,
    ReplyEntry,
    ReplyLseek,
    ReplyOpen,
    ReplyPoll,
    ReplyWrite,
    ReplyXattr
);

/// The running requests.
#[derive(Debug, Default, Clone)]
pub(super) struct Requests(Arc<Mutex<Table>>);

#[derive(Debug, Default)]
struct Table {
    served: HashMap<RequestId, RunningRequest>,
    /// Set while a thread checks whether interrupted callers have a pending signal.
    is_watched: bool,
    /// Set while a thread looks for overdue requests.
    is_timed: bool,
}

#[derive(Debug)]
struct RunningRequest {
    reply: Arc<dyn FailReply>,
    operation: Operation,
    thread: ThreadId,
    interrupted: Option<Instant>,
    /// When the request gets its substitute answer, if it has one.
    due: Option<Instant>,
    /// Whether any signal ends the request, as for reads of a pipe. Otherwise only deadly signals do.
    ends_by_any_signal: bool,
}

/// A reply that may have been sent already. Then `fail` does nothing.
trait FailReply: Send + Sync + fmt::Debug {
    fn fail(&self, errno: Errno);

    /// Sends the substitute answer, if there is one.
    fn substitute(&self);
}

/// Sends a reply without waiting for anything, or gives it back.
type Substitute<R> = Box<dyn FnOnce(R) -> Option<R> + Send>;

/// The reply of a request. It is taken out when it is sent.
struct PendingReply<R> {
    operation: Operation,
    reply: Mutex<Option<R>>,
    substitute: Mutex<Option<Substitute<R>>>,
}

impl<R: Reply> FailReply for PendingReply<R> {
    fn fail(&self, errno: Errno) {
        let reply = self.reply.lock().take();
        if let Some(reply) = reply {
            reply.error(count_error(self.operation, errno));
        }
    }

    fn substitute(&self) {
        let Some(substitute) = self.substitute.lock().take() else { return };
        // Locked meanwhile, so that the serving thread finds a reply that is given back.
        let mut reply = self.reply.lock();
        *reply = reply.take().and_then(substitute);
    }
}

impl<R: Reply> AwaitedReply for PendingReply<R> {
    fn is_awaited(&self) -> bool {
        self.reply.lock().is_some()
    }
}

impl<R> fmt::Debug for PendingReply<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingReply").field("operation", &self.operation).finish_non_exhaustive()
    }
}

/// Lets the serving thread reply, unless the caller was killed before. If it is dropped without a reply, the
/// answer is `EIO`.
#[derive(Debug)]
pub(super) struct Answer<R: Reply> {
    pub(super) caller: Caller,
    pending: Arc<PendingReply<R>>,
    request: RequestId,
    requests: Requests,
}

impl<R: Reply> Answer<R> {
    /// Takes the reply in order to send it. `None` if the caller was killed and has been answered.
    pub(super) fn take(&self) -> Option<R> {
        self.pending.reply.lock().take()
    }

    /// Replies with a result: `send` gets the reply and the value. The caller must have counted an error in the metrics.
    pub(super) fn send<T>(&self, result: Result<T, Errno>, send: impl FnOnce(R, T)) {
        match (result, self.take()) {
            (Ok(value), Some(reply)) => send(reply, value),
            (Err(errno), Some(reply)) => reply.error(errno),
            (_, None) => {}
        }
    }

    /// Replies with an error. The caller must have counted the error in the metrics.
    pub(super) fn error(&self, errno: Errno) {
        self.send(Err(errno), |_, ()| {});
    }

    /// From now on, any signal ends the request, as for reads of a pipe.
    pub(super) fn end_by_any_signal(&self) {
        let mut table = self.requests.0.lock();
        let served = table.served.get_mut(&self.request);
        let was_interrupted = served.is_some_and(|served| {
            served.ends_by_any_signal = true;
            served.interrupted.is_some()
        });
        drop(table);
        if was_interrupted {
            self.pending.fail(Errno::EINTR);
        }
    }

    /// Lets `substitute` answer if the request takes long, or if its caller is killed.
    pub(super) fn set_substitute(&self, substitute: impl FnOnce(R) -> Option<R> + Send + 'static) {
        *self.pending.substitute.lock() = Some(Box::new(substitute));
        let mut table = self.requests.0.lock();
        if let Some(served) = table.served.get_mut(&self.request) {
            served.due = Some(Instant::now() + SUBSTITUTE_TIMEOUT);
        }
        if !table.is_timed {
            let shared = Arc::downgrade(&self.requests.0);
            let timer = thread::Builder::new().name("overdue".into()).spawn(move || answer_overdue(&shared));
            table.is_timed = timer.is_ok();
        }
    }
}

impl<R: Reply> Drop for Answer<R> {
    fn drop(&mut self) {
        self.pending.fail(Errno::EIO);
        self.requests.0.lock().served.remove(&self.request);
    }
}

impl Requests {
    /// Registers a request. From now on its caller can be killed.
    pub(super) fn begin<R: Reply>(&self, request: &Request, operation: Operation, reply: R) -> Answer<R> {
        let pending = Arc::new(PendingReply {
            operation,
            reply: Mutex::new(Some(reply)),
            substitute: Mutex::default(),
        });
        let id = request.request_id();
        let thread = ThreadId(request.pid());
        let caller = Caller::new(thread).awaiting(pending.clone());
        let served = RunningRequest {
            reply: pending.clone(),
            operation,
            thread,
            interrupted: None,
            due: None,
            ends_by_any_signal: false,
        };
        self.0.lock().served.insert(id, served);
        Answer { caller, pending, request: id, requests: self.clone() }
    }

    /// Must be called when the caller of a request has got a signal.
    pub(super) fn interrupt(&self, request: RequestId) {
        let mut table = self.0.lock();
        // If the request isn't registered yet, fuser repeats the interrupt.
        let Some(served) = table.served.get_mut(&request) else { return };
        served.interrupted.get_or_insert_with(Instant::now);
        if served.ends_by_any_signal {
            let reply = served.reply.clone();
            drop(table);
            return reply.fail(Errno::EINTR);
        }
        if !table.is_watched {
            let shared = Arc::downgrade(&self.0);
            let watcher = thread::Builder::new().name("signals".into()).spawn(move || watch(&shared));
            table.is_watched = watcher.is_ok();
        }
    }
}

/// Answers callers that have a deadly signal. Ends when there are no interrupted callers.
fn watch(requests: &Weak<Mutex<Table>>) {
    loop {
        thread::sleep(SIGNAL_CHECK_INTERVAL);
        let Some(requests) = requests.upgrade() else { return };
        let interrupted: Vec<_> = {
            let mut table = requests.lock();
            let interrupted = table.served.iter().filter_map(|(id, served)| {
                let since = served.interrupted?;
                Some((*id, served.thread, served.operation, since))
            });
            let interrupted: Vec<_> = interrupted.collect();
            if interrupted.is_empty() {
                table.is_watched = false;
                return;
            }
            interrupted
        };
        for (id, thread, operation, since) in interrupted {
            let is_ended = match thread.pending_signals() {
                Some(pending) => pending & deadly_signals(operation) != 0,
                None => since.elapsed() >= UNKNOWN_CALLER_TIMEOUT,
            };
            if is_ended {
                let reply = requests.lock().served.get(&id).map(|served| served.reply.clone());
                if let Some(reply) = reply {
                    reply.substitute();
                    reply.fail(Errno::EINTR);
                }
            }
        }
    }
}

/// Sends the substitute answers of overdue requests. Ends when no request has had one for a while.
fn answer_overdue(requests: &Weak<Mutex<Table>>) {
    let mut idle_checks = 0;
    loop {
        thread::sleep(OVERDUE_CHECK_INTERVAL);
        let Some(requests) = requests.upgrade() else { return };
        let (mut table, now) = (requests.lock(), Instant::now());
        idle_checks =
            if table.served.values().any(|served| served.due.is_some()) { 0 } else { idle_checks + 1 };
        if idle_checks == IDLE_CHECKS {
            table.is_timed = false;
            return;
        }
        let take =
            |served: &mut RunningRequest| served.due.take_if(|due| *due <= now).map(|_| served.reply.clone());
        let overdue: Vec<_> = table.served.values_mut().filter_map(take).collect();
        drop(table);
        overdue.iter().for_each(|reply| reply.substitute());
    }
}

const SIGHUP: u64 = 1;
const SIGINT: u64 = 1 << 1;
const SIGQUIT: u64 = 1 << 2;
const SIGKILL: u64 = 1 << 8;
const SIGTERM: u64 = 1 << 14;

/// The signals that end a request. For changes it is only SIGKILL: a caller that survives must learn whether
/// its data was written.
const fn deadly_signals(operation: Operation) -> u64 {
    match operation {
        Operation::Write | Operation::Flush | Operation::Fsync | Operation::Mkdir | Operation::Rmdir => {
            SIGKILL
        }
        _ => SIGHUP | SIGINT | SIGQUIT | SIGKILL | SIGTERM,
    }
}
