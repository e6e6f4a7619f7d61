//! Processes items on several threads, and passes on the results in the order of the items.

use std::collections::VecDeque;
use std::sync::LazyLock;

use parking_lot::{Condvar, Mutex};

use crate::caller::Caller;

/// The limits of a group of threads.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Crew {
    /// The number of threads.
    pub threads: usize,
    /// The number of items that may be in work, or wait for the result of an earlier one.
    pub waiting: usize,
}

impl Crew {
    /// For items that wait for the network.
    pub(crate) const FOR_REQUESTS: Self = Self { threads: 32, waiting: 256 };

    /// Uses this many threads, for items with small results.
    pub(crate) const fn of(threads: usize) -> Self {
        Self { threads, waiting: 64 }
    }

    /// Uses one thread per processor. With `TOPICFS_THREADS`, a test stands in for a larger machine.
    pub(crate) fn of_all_processors() -> Self {
        // Counting the processors reads several files, and each round of a reader asks.
        static THREADS: LazyLock<usize> = LazyLock::new(|| {
            let chosen = std::env::var("TOPICFS_THREADS").ok().and_then(|text| text.parse().ok());
            chosen.or_else(|| std::thread::available_parallelism().ok()).map_or(2, usize::from)
        });
        Self::of(*THREADS)
    }

    /// Calls `make` with each item, and `give` with each result in the order of the items.
    ///
    /// # Errors
    /// The first error of `give`. No more items are processed then.
    pub(crate) fn each<T: Sync, R: Send, E: Send>(
        self,
        items: &[T],
        make: impl Fn(&T) -> R + Sync,
        give: impl FnMut(R) -> Result<(), E> + Send,
    ) -> Result<(), E> {
        let crew = Self { threads: self.threads.min(items.len()), ..self };
        let mut indexes = 0..items.len();
        crew.in_order(|| (), |()| indexes.next(), |(), index| make(&items[index]), give)
    }

    /// Like [`Self::each`], but gets the items from `take`, until it returns `None`. Each thread creates its own state with `new`.
    ///
    /// The calling thread works, too. A thread that finishes the next result in order passes it to `give`, together with later results
    /// that are ready. So no thread has to be woken for it.
    ///
    /// # Errors
    /// The first error of `give`. No more items are processed then.
    ///
    /// # Panics
    /// If one of the functions panics.
    pub(crate) fn in_order<W, T, R: Send, E: Send>(
        self,
        new: impl Fn() -> W + Sync,
        mut take: impl FnMut(&mut W) -> Option<T> + Send,
        make: impl Fn(&mut W, T) -> R + Sync,
        mut give: impl FnMut(R) -> Result<(), E> + Send,
    ) -> Result<(), E> {
        self.run(usize::MAX, &new, &mut take, &make, &mut |result| give(result).map(|()| 0))
    }

    /// Like [`Self::each`], but `give` may return further items. They come after all others, and idle threads wait for them.
    pub(crate) fn each_with_sequels<T: Send, R: Send, E: Send>(
        self,
        items: Vec<T>,
        make: impl Fn(T) -> R + Sync,
        mut give: impl FnMut(R) -> Result<Vec<T>, E> + Send,
    ) -> Result<(), E> {
        let count = items.len();
        let items = Mutex::new(VecDeque::from(items));
        let mut add_sequels = |result| {
            let sequels = give(result)?;
            let count = sequels.len();
            items.lock().extend(sequels);
            Ok(count)
        };
        self.run(count, &|| (), &mut |()| items.lock().pop_front(), &|(), item| make(item), &mut add_sequels)
    }

    /// `take` has at most `supply` items, and `give` returns how many it has added.
    ///
    /// This takes trait objects, so that it isn't compiled again for each closure. An item costs far more than an indirect call.
    fn run<W, T, R: Send, E: Send>(
        self,
        supply: usize,
        new: &(dyn Fn() -> W + Sync),
        take: &mut (dyn FnMut(&mut W) -> Option<T> + Send),
        make: &(dyn Fn(&mut W, T) -> R + Sync),
        give: &mut (dyn FnMut(R) -> Result<usize, E> + Send),
    ) -> Result<(), E> {
        let state =
            QueueState { next: 0, due: 0, supply, finished: VecDeque::new(), give: Some(give), ended: None };
        let queue =
            ResultQueue { state: Mutex::new(state), moved: Condvar::new(), most: self.waiting.max(1) };
        let take = Mutex::new(take);
        let caller = Caller::current();
        let work = || {
            let _entered = caller.enter();
            let _end_on_panic = EndOnPanic(&queue);
            let mut own = new();
            let take_next = |own: &mut W| {
                let mut take = take.lock();
                let number = queue.wait_for_room()?;
                Some((number, take(own)?))
            };
            while let Some((number, item)) = take_next(&mut own) {
                queue.add(number, make(&mut own, item));
            }
        };
        self.on_all_threads(&work);
        let state = queue.state.into_inner();
        state.ended.unwrap_or(Ok(()))
    }

    fn on_all_threads(self, work: &(dyn Fn() + Sync)) {
        std::thread::scope(|scope| {
            for _ in 1..self.threads {
                // If a thread can't be started, the others do its work.
                let _ = std::thread::Builder::new().name("side by side".to_owned()).spawn_scoped(scope, work);
            }
            work();
        });
    }
}

/// Results that wait for earlier ones.
struct ResultQueue<R, G, E> {
    state: Mutex<QueueState<R, G, E>>,
    /// Notified when another item may be taken, or the work has ended.
    moved: Condvar,
    /// How many items may be taken before the result of the first one is passed on.
    most: usize,
}

struct QueueState<R, G, E> {
    /// The number of the next item to take.
    next: usize,
    /// The number of the item whose result is passed on next.
    due: usize,
    /// No item has this number or a later one yet.
    supply: usize,
    /// Has a place for the result of each item from `due` up to `next`.
    finished: VecDeque<Option<R>>,
    /// `None` while a thread is calling it.
    give: Option<G>,
    /// The result of the whole work. Once it is set, no more items are taken.
    ended: Option<Result<(), E>>,
}

impl<R, G: FnMut(R) -> Result<usize, E>, E> ResultQueue<R, G, E> {
    /// Waits until another item may be taken, and returns its number. Returns `None` if the work has ended.
    fn wait_for_room(&self) -> Option<usize> {
        let must_wait = |state: &mut QueueState<R, G, E>| {
            let unfinished = state.next - state.due;
            let may_get_sequels = state.next == state.supply && unfinished > 0;
            state.ended.is_none() && (unfinished >= self.most || may_get_sequels)
        };
        let mut state = self.state.lock();
        self.moved.wait_while(&mut state, must_wait);
        if state.ended.is_some() || state.next == state.supply {
            return None;
        }
        state.next += 1;
        state.finished.push_back(None);
        Some(state.next - 1)
    }

    /// Passes on a result and all ready ones behind it. If earlier results are missing, or another thread is passing on results, just
    /// stores it.
    fn add(&self, number: usize, result: R) {
        let mut state = self.state.lock();
        let index = number - state.due;
        state.finished[index] = Some(result);
        let Some(mut give) = state.give.take() else { return };
        while let Some(result) = state.next_due() {
            drop(state);
            let given = give(result);
            state = self.state.lock();
            state.due += 1;
            state.finished.pop_front();
            match given {
                Ok(added) => state.supply += added,
                Err(error) => state.ended = Some(Err(error)),
            }
            self.moved.notify_one();
        }
        state.give = Some(give);
    }
}

impl<R, G, E> QueueState<R, G, E> {
    fn next_due(&mut self) -> Option<R> {
        if self.ended.is_some() { None } else { self.finished.front_mut()?.take() }
    }
}

/// Ends the work if a thread panics, so that the others don't wait for its result.
struct EndOnPanic<'a, R, G, E>(&'a ResultQueue<R, G, E>);

impl<R, G, E> Drop for EndOnPanic<'_, R, G, E> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.state.lock().ended.get_or_insert(Ok(()));
            self.0.moved.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use super::*;

    const CREW: Crew = Crew { threads: 3, waiting: 4 };

    #[test]
    fn results_come_in_order_however_long_each_item_takes() {
        let items: Vec<u64> = (0..200).collect();
        let make = |item: &u64| {
            std::thread::sleep(Duration::from_micros(item * 7919 % 500));
            item * 2
        };
        let mut results = Vec::new();
        let give = |result| -> Result<(), Infallible> {
            results.push(result);
            Ok(())
        };
        CREW.each(&items, make, give).unwrap();
        assert_eq!(results, items.iter().map(|item| item * 2).collect::<Vec<_>>());
        assert_eq!(CREW.each(&[], |(): &()| (), |()| Err(())), Ok(()));
    }

    #[test]
    fn sequels_come_after_all_earlier_items_until_an_error() {
        let make = |item: u64| {
            std::thread::sleep(Duration::from_micros(item * 7919 % 500));
            item
        };
        for (failing, expected) in [(0, Ok(())), (70, Err(70))] {
            let mut results = Vec::new();
            // These are the nodes of a binary tree, level by level.
            let give = |item| {
                results.push(item);
                let children = [2 * item, 2 * item + 1].into_iter().filter(|child| *child < 200);
                if item == failing { Err(item) } else { Ok(children.collect()) }
            };
            assert_eq!(CREW.each_with_sequels(vec![1], make, give), expected);
            assert_eq!(results, Vec::from_iter(1..=expected.err().unwrap_or(199)));
        }
    }

    #[test]
    fn a_limited_number_of_items_begins_behind_a_slow_one() {
        let (begun, most) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let make = |item: &usize| {
            begun.fetch_add(1, Ordering::SeqCst);
            if *item == 0 {
                // The pause gives the other threads a chance to exceed the limit.
                std::thread::sleep(Duration::from_millis(50));
                most.store(begun.load(Ordering::SeqCst), Ordering::SeqCst);
            }
        };
        let items: Vec<usize> = (0..100).collect();
        let given: Result<(), Infallible> = CREW.each(&items, make, |()| Ok(()));
        given.unwrap();
        assert!(most.load(Ordering::SeqCst) <= CREW.waiting);
        assert_eq!(begun.load(Ordering::SeqCst), items.len());
    }

    #[test]
    fn an_error_ends_the_work_early() {
        let (mut taken, mut given) = (0_u64.., 0);
        let give = |number| {
            given += 1;
            if number == 10 { Err(number) } else { Ok(()) }
        };
        let ended = CREW.in_order(|| (), |()| taken.next(), |(), number| number, give);
        assert_eq!((ended, given), (Err(10), 11));
    }

    #[test]
    fn a_panic_ends_the_work() {
        let items: Vec<usize> = (0..1000).collect();
        let on_purpose = |number: usize| assert_ne!(number, 5, "on purpose");
        let of_make = || CREW.each(&items, |number| on_purpose(*number), |()| Ok::<_, Infallible>(()));
        assert!(std::panic::catch_unwind(of_make).is_err());
        let give = |number: usize| {
            on_purpose(number);
            Ok::<_, Infallible>(())
        };
        assert!(std::panic::catch_unwind(|| CREW.each(&items, |number| *number, give)).is_err());
    }
}
