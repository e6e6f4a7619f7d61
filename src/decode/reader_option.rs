//! The value of the option `reader_schema`, and the versions that it stands for in this process.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::decode::ids::Part;
use crate::decode::rule::Rule;

/// The value of the option that shows each record in its own schema, without a warning.
pub(crate) const AS_WRITTEN: &str = "writer";

/// The id of the newest version of each subject, or `None` if there is no such subject. The tasks of one job share them.
pub(crate) type LatestIds = BTreeMap<String, Option<u64>>;

#[derive(Debug, Default)]
pub(super) struct ReaderSchema {
    pub(super) setting: Setting,
    pub(super) latest: Mutex<Latest>,
}

#[derive(Debug, Default)]
pub(super) enum Setting {
    #[default]
    Unset,
    AsWritten,
    Latest,
    OfValues(Rule),
}

#[derive(Debug, Default)]
pub(super) struct Latest {
    pub(super) ids: LatestIds,
    /// Whether other processes read with these ids too.
    pub(super) is_shared: bool,
}

impl ReaderSchema {
    pub(super) fn parse(topic: &str, option: &str) -> Self {
        let setting = match option {
            "" => Setting::Unset,
            AS_WRITTEN => Setting::AsWritten,
            "latest" => Setting::Latest,
            name => Setting::OfValues(Rule::parse(topic, Part::Value, name)),
        };
        Self { setting, latest: Mutex::default() }
    }
}
