//! Reads partitions once and forwards, on all cores, and says which records are missing. All commands that print or copy records
//! use it, and so does the public API. It never prints.
//!
//! The caller brings a [`work::Work`], which handles batches on any thread, and a [`rounds::Receiver`], which takes the
//! results in order.
//!
//! ```text
//!                         round 1                   round 2
//! lane 0: orders/0    [ turn ]                  [ turn ]               one piece for each lane
//! lane 1: orders/1    [ turn ]                  [ turn ]               (Order::Interleaved)
//!
//! lane 0: orders/0    [ piece ][ piece ][ piece ] ...                  one turn for most pieces
//!                      thread 1  thread 2  thread 1                    (Order::Consecutive)
//! ```
//!
//! - A *lane* is the caller's number for a partition. Its *plan* has the offsets to read.
//! - A *piece* is a range of these offsets, with a cursor.
//! - In a *turn*, one thread reads a piece until its output is full. That bounds the memory.
//! - A *round* gives each lane a turn, so that they share their round trips to a cluster. The receiver may *prolong* it
//!   with further turns, so that the threads don't wait for each other at its end.
//!
//! For example, `topicfs cat data orders` merges 24 partitions by time. The plan of lane 3 has the offsets 0..50000. In round 1,
//! its turn renders 0..170, which are 170 KiB. The receiver holds them until every lane has shown its first timestamp. Then it
//! writes the oldest records while the second turns are read. If retention now deletes the offsets below 900, the next turn of lane 3
//! reports a gap for 170..900, and goes on behind it.
//!
//! `topicfs cat data orders/3` has only that lane. It is cut into pieces that each fill about one turn, and the receiver gets
//! their turns in the order of the log.
//!
//! | module | content |
//! |---|---|
//! | `opening` | opens a SOURCE |
//! | `names`, `bounds` | the partitions that patterns select; the offsets that `--from` and `--to` mean |
//! | `plan` | where each partition begins and ends, and the gaps that are known before reading |
//! | `work`, `piece`, `cutting` | the caller's work with a batch; a piece and its turns; where pieces begin |
//! | `rounds`, `following` | threads and fetching ahead; waiting for new records |
//! | `late`, `late_ends` | the search beyond a range of time for its late records; the same before reading |
//! | `overtaking` | moves the end if the cleaner has replaced records by later ones |
//! | `key_order` | warns when the index of keys may change the first or last records of a merge |
//! | `stretch` | reads short ranges on the caller's thread |
//! | `topics`, `record`, `error` | the public API |

pub(crate) mod bounds;
mod cutting;
pub(crate) mod error;
pub(crate) mod following;
pub(crate) mod key_order;
pub(crate) mod late;
pub(crate) mod late_ends;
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
