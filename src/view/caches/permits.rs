//! Limits the memory for decoding large batches in several threads at once.
//!
//! Small batches need no permit, since the number of threads is limited. For a larger batch, a thread reserves as many
//! bytes as decoding may need, or the whole limit if it may need more. Requests are served in the order in which they
//! arrive, so that a large one is not delayed for ever. A thread that has a permit never waits for another one.

use std::cell::Cell;

use parking_lot::{Condvar, Mutex};

/// Batches that decode to at most this many bytes need no permit. A decoder keeps that much memory anyway.
pub const SMALL_BYTES: usize = 4 << 20;
/// The limit for all larger batches together.
pub const LARGE_BYTES: usize = 64 << 20;

thread_local! {
    static HAS_PERMIT: Cell<bool> = const { Cell::new(false) };
}

/// The memory that can be reserved.
#[derive(Debug)]
pub struct Permits {
    room: usize,
    pub(in crate::view) state: Mutex<Reservations>,
    changed: Condvar,
}

#[derive(Debug, Default)]
pub(in crate::view) struct Reservations {
    pub(in crate::view) taken: usize,
    /// The number of the next request that arrives, and of the next one that is served.
    next: u64,
    served: u64,
}

/// Reserved memory. It is released when the permit is dropped, by the thread that took it.
#[derive(Debug)]
pub struct Permit<'a> {
    of: Option<(&'a Permits, usize)>,
    /// Prevents the permit from being sent to another thread.
    _of_thread: std::marker::PhantomData<*const ()>,
}

impl Permits {
    /// Creates a limit of `room` bytes.
    pub const fn new(room: usize) -> Self {
        let state = Reservations { taken: 0, next: 0, served: 0 };
        Self { room, state: Mutex::new(state), changed: Condvar::new() }
    }

    /// Reserves `bytes`. Waits if necessary, unless the batch is small or this thread has a permit already.
    pub fn take(&self, bytes: usize) -> Permit<'_> {
        let _of_thread = std::marker::PhantomData;
        if bytes <= SMALL_BYTES || HAS_PERMIT.get() {
            return Permit { of: None, _of_thread };
        }
        let bytes = bytes.min(self.room);
        let mut state = self.state.lock();
        let number = state.next;
        state.next += 1;
        while state.served != number || state.taken + bytes > self.room {
            self.changed.wait(&mut state);
        }
        state.served += 1;
        state.taken += bytes;
        drop(state);
        // There may also be enough memory for the next request.
        self.changed.notify_all();
        HAS_PERMIT.set(true);
        Permit { of: Some((self, bytes)), _of_thread }
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        if let Some((permits, bytes)) = self.of {
            permits.state.lock().taken -= bytes;
            HAS_PERMIT.set(false);
            permits.changed.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn permits_never_exceed_the_limit_and_all_threads_are_served() {
        const MIB: usize = 1 << 20;
        let (permits, taken, served) = (Permits::new(16 * MIB), AtomicUsize::new(0), AtomicUsize::new(0));
        std::thread::scope(|scope| {
            for thread in 0..8 {
                let (permits, taken, served) = (&permits, &taken, &served);
                scope.spawn(move || {
                    for round in 0..50 {
                        // Some requests are larger than the limit.
                        let bytes = (5 + (thread + round) % 20) * MIB;
                        let permit = permits.take(bytes);
                        let counted = bytes.min(16 * MIB);
                        assert!(taken.fetch_add(counted, Ordering::SeqCst) + counted <= 16 * MIB);
                        // A thread with a permit must not wait here, since no other thread could release the memory.
                        drop(permits.take(16 * MIB));
                        taken.fetch_sub(counted, Ordering::SeqCst);
                        drop(permit);
                        served.fetch_add(1, Ordering::SeqCst);
                    }
                });
            }
        });
        assert_eq!(served.into_inner(), 400);
        assert_eq!(permits.state.lock().taken, 0);
    }

    #[test]
    fn small_batches_do_not_wait() {
        let permits = Permits::new(16 << 20);
        let all = permits.take(usize::MAX);
        std::thread::scope(|scope| scope.spawn(|| drop(permits.take(SMALL_BYTES))).join()).unwrap();
        drop(all);
    }
}
