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
pub(crate) mod configs;
pub(crate) mod coordinators;
pub(crate) mod info;
pub(crate) mod manifest;
pub(crate) mod overview;
pub(crate) mod problems;
mod suspects;
