//! The paths of modules and items in earlier releases, so that programs keep compiling.

#![allow(missing_docs, reason = "each item has its documentation where it is defined")]

mod methods;

pub use crate::catalog::coordinators;
pub use crate::inspect::{diff, manifest, salvage, verify};
pub use crate::log::{metadata as cluster, quick_summary as glance};
pub use crate::storage::{bounded, error, files, touches, watch};
pub use crate::threads::{counter, side_by_side, side_threads, signal};
pub use crate::write::{append, upkeep};

pub mod catalog {
    pub use crate::catalog::{Catalog, SourceOptions, Tree};
}
