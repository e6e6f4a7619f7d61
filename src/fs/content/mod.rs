//! Makes the contents of files: rendered records, single records, source files, and small texts.
//!
//! | module | content |
//! |---|---|
//! | `brokers` | the brokers of a live cluster |
//! | `opening` | chooses the content for each kind of node |
//! | `content_cache` | makes and keeps the files of records, which all their readers share |
//! | `record`, `merging` | the file of a single record; the merged partitions of a topic |
//! | `texts` | small texts, with those of [`readmes`], [`overview`] and [`files`] |
//! | [`manifest`] | `.topicfs/manifest` |
//! | `not_text` | warns of tables with bytes that are no text |

pub(crate) mod brokers;
pub(super) mod content_cache;
pub(crate) mod files;
pub(crate) mod manifest;
pub(super) mod merging;
pub(crate) mod not_text;
pub(super) mod opening;
pub(crate) mod overview;
pub(crate) mod readmes;
pub(super) mod record;
pub(super) mod texts;
