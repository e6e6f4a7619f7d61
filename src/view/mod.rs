//! Renders records as the content of files.
//!
//! Rendering depends only on a record and a format. Measuring remembers where each rendered block begins, so that a
//! read in the middle of a file is cheap. This layer opens no files and knows no inodes.
//!
//! | module | content |
//! |---|---|
//! | [`mod@format`] | the formats, and the renderer that all of them go through |
//! | [`text`], [`jsonl`], [`tsv`], [`csv`], [`record_json`], [`template`] | one format each; the last one for configured formats |
//! | [`encoding`], `json_string` | encodings of keys and values; escapes in JSON |
//! | `table_text` | finds bytes in `.csv` and `.tsv` that are no text |
//! | `internal` | decodes records of Kafka's internal topics |
//! | [`lines`] | parses the lines that are written to append files |
//! | [`layout`] | maps positions in a file to blocks and offsets |
//! | [`snapshot`], [`counts`] | one partition as one request sees it; counters of reading |
//! | [`segment_map`], `frontier` | where the blocks of a segment begin in the output; measures them |
//! | [`summary`] | statistics that are collected while measuring |
//! | [`render`] | reads the blocks of a segment: renders them, or visits their records |
//! | [`reply_bytes`], [`buffers`], [`rendered_blocks`] | the result of a read; memory for reading; a cache of rendered blocks |
//! | `spool` | the output of a huge block, in a file without a name |
//! | [`ahead`], `early_output` | renders blocks ahead of sequential readers: in other threads, or while measuring |
//! | [`record_file`] | the records between two offsets as one file |
//! | [`filtered`], [`passing`] | the records that pass a filter as one file; finds them |
//! | `period_end` | decides where to stop reading a live cluster for a period |
//! | [`following`], `follower` | new records for readers that wait |
//! | [`merged`], `rendered` | records of several partitions, merged by time |
//! | [`times`], `epochs` | finds records by time, and the ends of leader epochs, like a broker |
//! | [`partition_view`], `counting`, `shown` | the state of a partition that outlives a request; the n-th record from any offset; the number of records of a segment |
//! | [`keys`], [`key_history`], [`key_list`] | finds records by key; all records of a key as one file; a list of keys |
//! | [`permits`] | limits the memory for decoding large batches |
//! | [`problems`] | damage that reading has found |
//! | [`info`], [`configs`] | the summary of a partition; its topic's configs |
//! | [`overview`] | one line for each partition |
//! | [`coordinators`] | consumer groups with their lag, and transactions |
//! | [`manifest`] | one line for each file of a source |

pub mod ahead;
pub mod buffers;
pub mod configs;
pub mod coordinators;
mod counting;
pub mod counts;
pub mod csv;
pub mod dump;
mod early_output;
pub mod encoding;
mod epochs;
pub mod filtered;
mod follower;
pub mod following;
pub mod format;
mod frontier;
pub mod info;
mod internal;
mod json_string;
pub mod jsonl;
pub mod key_history;
pub mod key_list;
pub mod keys;
pub mod layout;
pub mod lines;
pub mod manifest;
pub mod merged;
pub mod overview;
pub mod partition_view;
pub mod passing;
mod period_end;
pub mod permits;
pub mod problems;
pub mod record_file;
pub mod record_json;
pub mod render;
mod rendered;
pub mod rendered_blocks;
pub mod reply_bytes;
pub mod segment_map;
pub mod shared;
mod shown;
pub mod snapshot;
mod spool;
pub mod summary;
pub mod suspects;
pub(crate) mod table_text;
pub mod template;
pub mod text;
pub mod times;
pub mod tsv;
