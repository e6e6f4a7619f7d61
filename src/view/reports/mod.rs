//! Files that describe a source.
//!
//! | module | content |
//! |---|---|
//! | `brokers` | the brokers of a live cluster |
//! | [`info`], [`configs`] | the summary of a partition; its topic's configs |
//! | [`overview`] | one line for each partition |
//! | [`coordinators`] | consumer groups with their lag, and transactions |
//! | [`problems`], `suspects` | the damage that is known; the records of damaged batches |
//! | [`manifest`] | one line for each file of a source |

pub(crate) mod brokers;
pub mod configs;
pub mod coordinators;
pub mod info;
pub mod manifest;
pub mod overview;
pub mod problems;
mod suspects;
