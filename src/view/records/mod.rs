//! The one way from batches to records.
//!
//! | module | content |
//! |---|---|
//! | [`partition_view`], [`damage`] | the state of a partition that outlives a request; the damage that was found in it |
//! | [`snapshot`] | a partition as one request sees it |
//! | [`visible`] | turns a batch into its visible records |
//! | `gaps` | the verdict on whether a range of offsets is whole |
//! | `scan` | goes through the batches of a range of offsets, on one core or on all |

pub mod damage;
pub(crate) mod gaps;
pub mod partition_view;
pub(crate) mod scan;
pub mod snapshot;
pub mod visible;
