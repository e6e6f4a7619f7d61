//! Records as an Arrow IPC stream, with the columns of Spark's Kafka source. Only commands write it: its bytes have no fixed places.
//!
//! Any thread turns records into rows, which can be merged like lines. One thread then sorts the rows into columns.
//!
//! | module | content |
//! |---|---|
//! | `rows` | a record as a row, with its key and value decoded |
//! | `stream` | the columns, and when they are written |
//! | `column` | the buffers of one column |
//! | `json` | fills a typed column from JSON |
//! | `ipc` | Arrow's two messages |

mod column;
mod ipc;
mod json;
mod rows;
mod stream;

pub(crate) use rows::{RowWriter, Types};
pub(crate) use stream::ArrowStream;
