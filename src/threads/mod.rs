//! Runs work on other threads, and lets threads wait for each other. This layer opens no files.
//!
//! | module | content |
//! |---|---|
//! | [`signal`] | wakes threads that wait |
//! | `background`, [`side_threads`] | the pool of background threads; waits for work that may hang |
//! | [`side_by_side`] | processes items on several threads, with results in order |
//! | [`counter`] | counters for `.topicfs/metrics` |
//! | `pace` | limits the rate of all threads together |
//! | `progress` | how far the work of a command is |
//! | `sys` | the I/O priority, the descriptors and the processor cache of a thread |

pub(crate) mod background;
pub(crate) mod counter;
pub(crate) mod pace;
pub(crate) mod progress;
pub(crate) mod side_by_side;
pub(crate) mod side_threads;
pub(crate) mod signal;
pub(crate) mod sys;
