//! The paths of modules and items in earlier releases, so that programs keep compiling.

pub use crate::catalog::Tree;
pub use crate::log::listed::SharedSource;
