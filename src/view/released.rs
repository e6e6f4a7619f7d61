//! The paths of modules and items in earlier releases, so that programs keep compiling.

#![allow(missing_docs, reason = "each item has its documentation where it is defined")]

mod methods;

pub use crate::view::caches::{
    buffers, counts, known_times as times, layout, permits, rendered_blocks, reply_bytes, shared, summary,
};
pub use crate::view::files::{render, render as reading};
pub use crate::view::find::{filtered, following, key_history, key_list, keys, merged, passing};
pub use crate::view::formats::{encoding, jsonl, record_json, template, text, tsv};
pub use crate::view::reports::{configs, coordinators, info, manifest, overview};

pub mod ahead {
    pub use crate::view::caches::ahead_queue::Ahead;
    pub use crate::view::files::ahead::*;
}

pub mod csv {
    pub use crate::view::formats::csv::*;
    pub use crate::view::formats::format::CSV_HEADER as HEADER;
}

pub mod env {
    #[deprecated = "use `Snapshot`"]
    pub type Env<'a> = crate::view::records::snapshot::Snapshot;
}

pub mod format {
    pub use crate::view::formats::format::*;
    pub use crate::view::formats::renderer::{Renderer, Rendering};
}

pub mod lines {
    pub use crate::input::*;
}

pub mod partition_view {
    pub use crate::view::error::ViewError;
    pub use crate::view::formats::record_json::RecordPlace;
    pub use crate::view::records::partition_view::*;
    pub use crate::view::scope::{CHEAP_BYTES, Scope};
}

pub mod problems {
    pub use crate::view::records::damage::Problems;
    pub use crate::view::reports::problems::*;
}

pub mod record_file {
    pub use crate::view::files::record_file::*;
    pub use crate::view::scope::Effort;
}

pub mod segment_map {
    pub use crate::view::caches::segment_map::*;
    pub use crate::view::files::measuring::Goal;
}

pub mod snapshot {
    pub use crate::view::formats::record_json::RecordPlace;
    pub use crate::view::records::snapshot::*;
    pub use crate::view::records::visible::Visibility;
    pub use crate::view::scope::Isolation;
}

pub mod suspects {
    pub use crate::view::caches::suspect_batches::Suspects;
}

pub mod blocks {
    pub use crate::view::caches::rendered_blocks::{RenderedBlocks as Blocks, RenderedKey};
}

pub mod pieces {
    pub use crate::view::caches::reply_bytes::ReplyBytes as Pieces;
}

pub mod run {
    pub use crate::view::caches::segment_map::{BlockInFile as Placed, SegmentMap as Run};
    pub use crate::view::files::measuring::Goal;
}

pub mod selection {
    pub use crate::view::files::record_file::RecordFile as Selection;
    pub use crate::view::scope::Effort;
}
