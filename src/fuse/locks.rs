//! Answers requests for [locks](crate::fs::open_files::locks). A request that has to wait takes no thread.

use fuser::{Errno, LockType, ReplyEmpty, ReplyLock};
use parking_lot::Mutex;

use super::requests::Answer;
use crate::fs::open_files::locks::{Lock, LockFamily, LockMode, LockTable};

/// The longest circle of waiting owners that is noticed, as in Linux.
const MAX_DEADLOCK_STEPS: usize = 10;

/// The locks of a mount, and the requests that wait.
#[derive(Debug, Default)]
pub(super) struct Locks(Mutex<LockState>);

#[derive(Debug, Default)]
struct LockState {
    table: LockTable,
    waiting: Vec<(Lock, Answer<ReplyEmpty>)>,
}

impl Locks {
    /// Answers `F_GETLK`.
    pub(super) fn test(&self, wanted: &Lock, reply: ReplyLock) {
        let Some(held) = self.0.lock().table.conflict(wanted) else {
            return reply.locked(0, 0, LockType::Unlock, 0);
        };
        let kind = if held.mode == LockMode::Shared { LockType::Read } else { LockType::Write };
        reply.locked(held.first, held.last, kind, held.pid);
    }

    /// Takes, changes or releases a lock.
    pub(super) fn set(&self, wanted: Lock, may_wait: bool, answer: Answer<ReplyEmpty>) {
        let mut state = self.0.lock();
        // As in Linux, flock(2) gives up a shared lock before it waits. So two programs that both want more don't block each other.
        if wanted.family == LockFamily::Flock && state.table.conflict(&wanted).is_some() {
            state.table.set(Lock { mode: LockMode::Unlocked, ..wanted });
        }
        match state.table.conflict(&wanted) {
            None => state.waiting.insert(0, (wanted, answer)),
            Some(_) if !may_wait => answer.error(Errno::EAGAIN),
            Some(_) if state.is_deadlock(&wanted) => answer.error(Errno::EDEADLK),
            Some(_) => {
                answer.end_by_any_signal();
                state.waiting.push((wanted, answer));
            }
        }
        state.grant();
    }

    /// Releases the locks that end with a descriptor or an open file.
    pub(super) fn release_if(&self, is_released: impl Fn(&Lock) -> bool) {
        let mut state = self.0.lock();
        state.table.remove_if(is_released);
        state.grant();
    }
}

impl LockState {
    /// Answers the requests that need not wait any more, in their order.
    fn grant(&mut self) {
        self.waiting.retain(|(_, answer)| answer.caller.is_waiting());
        while let Some(index) =
            self.waiting.iter().position(|(wanted, _)| self.table.conflict(wanted).is_none())
        {
            let (wanted, answer) = self.waiting.remove(index);
            if let Some(reply) = answer.take() {
                self.table.set(wanted);
                reply.ok();
            }
        }
    }

    /// Whether the owner in the way waits for the one that asks, also through others. Linux checks that only for fcntl(2).
    fn is_deadlock(&self, wanted: &Lock) -> bool {
        let awaited_by = |held: &Lock| {
            let mut waiting = self.waiting.iter().filter(|(_, answer)| answer.caller.is_waiting());
            let (other, _) =
                waiting.find(|(other, _)| other.owner == held.owner && other.family == held.family)?;
            self.table.conflict(other)
        };
        let mut chain =
            std::iter::successors(self.table.conflict(wanted), awaited_by).take(MAX_DEADLOCK_STEPS);
        wanted.family == LockFamily::Fcntl && chain.any(|held| held.owner == wanted.owner)
    }
}

pub(super) const fn lock_mode(kind: LockType) -> LockMode {
    match kind {
        LockType::Read => LockMode::Shared,
        LockType::Write => LockMode::Exclusive,
        LockType::Unlock => LockMode::Unlocked,
    }
}
