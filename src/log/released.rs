//! The paths of modules and items in earlier releases, so that programs keep compiling.

pub use crate::inspect::{diff, manifest, salvage, verify};
pub use crate::log::{metadata as cluster, quick_summary as glance};
pub use crate::write::{append, upkeep};
