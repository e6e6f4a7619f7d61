//! The warnings about the types of one writer's keys and values.

use std::cell::{Cell, RefCell};

use crate::decode::ids::Part;

/// The kinds of warnings. Each is given once for keys, and once for values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Concern {
    /// The input is stored as it is, although it doesn't have its option's type.
    Misfit,
    /// The form of an export may have changed the bytes.
    Lossy,
    /// Several types fit.
    Choice,
    /// Another tool means other bytes by this text.
    Spelling,
    /// A missing field gets its default, but may have been null.
    Default,
    /// The schema may be the wrong one.
    Schema,
    /// The topic's other records name a schema, or another one.
    Unlike,
    /// No record shows how the topic's producers name a schema.
    Framing,
    /// Text has U+FFFD, which an export may have put in place of other bytes.
    Replaced,
    /// A line says that its record has no timestamp.
    Undated,
    /// The key separator is inside of the JSON that a line begins with.
    CutKey,
    /// Some objects in a field stand for bytes, and others for themselves.
    MixedObjects,
    /// A dead letter comes from another topic.
    OtherOrigin,
    /// A dead letter has no value.
    OnlyHeaders,
    /// An export may have left this part out.
    Missing,
    /// An export may have changed the bytes of a header.
    BinaryHeader,
    /// The first line may be the header of a table.
    HeaderRow,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Warnings {
    /// Two bits for each concern.
    given: Cell<u64>,
    /// The same bits, for the warnings that the current file has shown to be needless.
    dismissed: Cell<u64>,
    new: RefCell<Vec<String>>,
}

impl Warnings {
    pub(crate) fn add(&self, part: Part, concern: Concern, text: impl FnOnce() -> String) {
        if !self.has(part, concern) {
            self.given.set(self.given.get() | bit(part, concern));
            self.new.borrow_mut().push(text());
        }
    }

    /// Prevents a warning until the next file begins.
    pub(crate) fn dismiss(&self, part: Part, concern: Concern) {
        self.dismissed.set(self.dismissed.get() | bit(part, concern));
    }

    pub(crate) fn begin_file(&self) {
        self.dismissed.set(0);
    }

    pub(crate) fn has(&self, part: Part, concern: Concern) -> bool {
        (self.given.get() | self.dismissed.get()) & bit(part, concern) != 0
    }

    /// Returns the warnings since the last call.
    pub(crate) fn take(&self) -> Vec<String> {
        self.new.take()
    }
}

const fn bit(part: Part, concern: Concern) -> u64 {
    1 << (2 * concern as u64 + part as u64)
}
