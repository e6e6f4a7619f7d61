//! The place at which the current thread's range of offsets ends, so that a bucket doesn't read ahead of it.
//!
//! An object sees only reads of bytes, through layers that all sources share. So the place belongs to the thread.

use std::cell::{LazyCell, RefCell};
use std::path::PathBuf;
use std::rc::Rc;

use crate::units::Position;

thread_local!(static CURRENT: RefCell<Option<Rc<End>>> = const { RefCell::new(None) });

/// Limits reading ahead until it is dropped.
pub(crate) struct Horizon {
    outer: Option<Rc<End>>,
}

type FindPosition = Box<dyn FnOnce() -> Option<Position>>;

/// The last log of a range, and about where the range ends in it.
pub(crate) struct End {
    path: PathBuf,
    /// Finding it may take a request for the index. `None` if no index tells it.
    pub(crate) position: LazyCell<Option<Position>, FindPosition>,
}

impl Horizon {
    pub(crate) fn set(path: PathBuf, position: impl FnOnce() -> Option<Position> + 'static) -> Self {
        let end = End { path, position: LazyCell::new(Box::new(position)) };
        Self { outer: CURRENT.replace(Some(Rc::new(end))) }
    }
}

impl Drop for Horizon {
    fn drop(&mut self) {
        CURRENT.set(self.outer.take());
    }
}

/// Returns the end of this thread's range if it lies in the object with this key.
pub(crate) fn in_object(key: &str) -> Option<Rc<End>> {
    CURRENT.with_borrow(|end| end.clone().filter(|end| end.path.ends_with(key)))
}
