//! The paths of modules and items in earlier releases, so that programs keep compiling.

#![allow(missing_docs, reason = "each item has its documentation where it is defined")]

pub use crate::catalog::Tree;
pub use crate::log::listed::SharedSource;

pub mod cluster {
    pub use crate::live::{CLUSTER_SCHEME, ClusterSource, settings_of};
}
