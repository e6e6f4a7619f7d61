//! The one way from batches to records.
//!
//! | module | content |
//! |---|---|
//! | [`partition_view`], [`damage`] | the state of a partition that outlives a request; the damage that was found in it |
//! | [`snapshot`] | a partition as one request sees it |
//! | [`visible`] | turns a batch into its visible records |

pub mod damage;
pub mod partition_view;
pub mod snapshot;
pub mod visible;
