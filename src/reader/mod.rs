//! Reads many partitions side by side, and says which records are missing. `grep`, `copy` and the public API use it.
//!
//! The caller brings a [`work::Work`], which handles batches on any thread, and a [`rounds::Receiver`], which takes the
//! results in order. The reader never prints.
//!
//! | module | content |
//! |---|---|
//! | `opening` | opens a SOURCE |
//! | `names`, `bounds` | the partitions that patterns select; the offsets that `--from` and `--to` mean |
//! | `plan` | where each partition begins and ends, and the gaps that are known before reading |
//! | `work`, `piece` | the caller's work with a batch; one turn of a partition |
//! | `rounds`, `following` | threads and fetching ahead; waiting for new records |
//! | `overtaking` | moves the end if the cleaner has replaced records by later ones |
//! | `key_order` | warns when the index of keys may change the first or last records of a merge |
//! | `stretch` | reads short ranges on the caller's thread |
//! | `topics`, `record`, `error` | the public API |

pub(crate) mod bounds;
pub(crate) mod error;
pub(crate) mod following;
pub(crate) mod key_order;
pub(crate) mod names;
pub(crate) mod opening;
pub(crate) mod overtaking;
pub(crate) mod piece;
pub(crate) mod plan;
pub(crate) mod record;
pub(crate) mod rounds;
pub(crate) mod stretch;
pub(crate) mod topics;
pub(crate) mod work;
