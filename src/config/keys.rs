//! The tables of all options.
//!
//! To add an option, add a row here. The sections `topics:` and `formats:` of the configuration file are not
//! options; `yaml` reads them.

use std::fmt::Write as _;

use super::Config;
use super::kind::Kind;
use crate::fs::options::topic_options::{TopicChoices, TopicOptions};
use crate::fs::options::{
    ByTime, CleanupPolicy, CompressionType, From, Isolation, Listing, OnDamage, Passthrough, TimestampType,
    UpTo,
};
use crate::view::encoding::Encoding;

/// An option that is stored in a `T`.
pub(super) struct Key<T> {
    /// The name in the configuration file and after `-o`.
    pub(super) name: &'static str,
    /// One line of help.
    about: &'static str,
    pub(super) kind: Kind<T>,
}

/// A [`Kind`] whose value is stored in a field of `TopicChoices`.
macro_rules! of_topic {
    ($kind:ident, $place:ident) => {
        Kind::$kind(|choices| choices.$place.clone(), |choices, value| choices.$place = Some(value))
    };
}

/// A [`Kind::Integer`] with a range, stored in a field of `TopicChoices`.
macro_rules! in_range {
    ($range:expr, $place:ident) => {
        Kind::Integer($range, |choices| choices.$place, |choices, value| choices.$place = Some(value))
    };
}

/// A [`Kind::Choice`] of an enum, stored in a field of `TopicChoices`.
macro_rules! choice {
    ($type:ident, $place:ident) => {
        Kind::Choice(
            $type::NAMES,
            |choices| choices.$place.map($type::name),
            |choices, name| $type::from_name(name).map(|choice| choices.$place = Some(choice)),
        )
    };
}

/// A [`Kind`] whose value is stored in a field of `Config`.
macro_rules! of_mount {
    ($kind:ident, $($place:ident).+) => {
        Kind::$kind(|config| Some(config.$($place).+), |config, value| config.$($place).+ = value)
    };
}

/// Like `of_mount`, for an `Option` field.
macro_rules! optional {
    ($kind:ident, $($place:ident).+) => {
        Kind::$kind(|config| config.$($place).+.clone(), |config, value| config.$($place).+ = value)
    };
}

/// The options that can be set for single topics, in the order of the effective configuration.
pub(super) const TOPIC_KEYS: &[Key<TopicChoices>] = &[
    Key {
        name: "isolation",
        about: "which records of transactions are shown",
        kind: choice!(Isolation, isolation),
    },
    Key { name: "up_to", about: "where a partition ends", kind: choice!(UpTo, up_to) },
    Key {
        name: "from",
        about: "where it starts; first-segment shows deleted records too",
        kind: choice!(From, from),
    },
    Key {
        name: "on_damage",
        about: "skip a damaged batch, or fail there",
        kind: choice!(OnDamage, on_damage),
    },
    Key {
        name: "by_time",
        about: "exact reads the rest of a cluster's log for late records",
        kind: choice!(ByTime, by_time),
    },
    Key { name: "tail_records", about: "records in `tail`", kind: of_topic!(Count, tail_records) },
    Key {
        name: "formats_listed",
        about: "formats that `ls` shows; the others work by name",
        kind: of_topic!(Formats, formats_listed),
    },
    Key { name: "listing", about: "full lists directories of records too", kind: choice!(Listing, listing) },
    Key {
        name: "key",
        about: "how keys are written; json: inline in .jsonl, as key_json",
        kind: choice!(Encoding, key),
    },
    Key {
        name: "value",
        about: "how values are written; json: inline in .jsonl, as value_json",
        kind: choice!(Encoding, value),
    },
    Key {
        name: "timezone",
        about: "of names in by-time/ and of times in .json",
        kind: of_topic!(Zone, timezone),
    },
    Key {
        name: "csv_formulas_as_text",
        about: "in .csv: a ' before values that a spreadsheet would run",
        kind: of_topic!(Flag, csv_formulas_as_text),
    },
    Key {
        name: "by_key.listed",
        about: "`ls by-key` lists the keys that have a value",
        kind: of_topic!(Flag, by_key_listed),
    },
    Key {
        name: "compression.type",
        about: "how appended batches are compressed",
        kind: choice!(CompressionType, compression_type),
    },
    Key {
        name: "compression.gzip.level",
        about: "1 to 9, or -1 for its own",
        kind: in_range!(-1..=9, gzip_level),
    },
    Key {
        name: "compression.zstd.level",
        about: "-131072 to 22",
        kind: in_range!(-131_072..=22, zstd_level),
    },
    Key {
        name: "max.message.bytes",
        about: "largest batch that is appended",
        kind: of_topic!(Size, max_message_bytes),
    },
    Key {
        name: "message.timestamp.type",
        about: "which time appended records have",
        kind: choice!(TimestampType, timestamp_type),
    },
    Key { name: "segment.bytes", about: "how large a segment gets", kind: of_topic!(Size, segment_bytes) },
    Key {
        name: "segment.ms",
        about: "how old a segment gets, in milliseconds",
        kind: of_topic!(Milliseconds, segment_ms),
    },
    Key {
        name: "segment.jitter.ms",
        about: "up to how much earlier a new one begins",
        kind: of_topic!(Milliseconds, segment_jitter_ms),
    },
    Key {
        name: "segment.index.bytes",
        about: "how large a segment's indexes get",
        kind: of_topic!(Size, segment_index_bytes),
    },
    Key {
        name: "index.interval.bytes",
        about: "bytes of a log between two index entries",
        kind: of_topic!(Size, index_interval_bytes),
    },
    Key {
        name: "flush.messages",
        about: "records after which a log is synced",
        kind: of_topic!(Count, flush_messages),
    },
    Key {
        name: "flush.ms",
        about: "milliseconds after which a log is synced",
        kind: of_topic!(Milliseconds, flush_ms),
    },
    Key {
        name: "append_to_open_transactions",
        about: "append to a partition with an open transaction",
        kind: of_topic!(Flag, append_to_open_transactions),
    },
    Key {
        name: "cleanup.policy",
        about: "what happens to old records; both: compact:delete",
        kind: Kind::Choice(
            CleanupPolicy::NAMES,
            |choices| choices.cleanup_policy.map(CleanupPolicy::name),
            |choices, list| {
                CleanupPolicy::from_list(list).map(|choice| choices.cleanup_policy = Some(choice))
            },
        ),
    },
    Key {
        name: "retention.ms",
        about: "age at which records are deleted; -1: never",
        kind: of_topic!(MillisecondsOrNever, retention_ms),
    },
    Key {
        name: "retention.bytes",
        about: "size above which old records are deleted; -1: never",
        kind: of_topic!(SizeOrNone, retention_bytes),
    },
    Key {
        name: "file.delete.delay.ms",
        about: "how long deleted segments stay on disk",
        kind: of_topic!(Milliseconds, file_delete_delay_ms),
    },
    Key {
        name: "delete.retention.ms",
        about: "how long compaction keeps tombstones",
        kind: of_topic!(Milliseconds, delete_retention_ms),
    },
    Key {
        name: "min.compaction.lag.ms",
        about: "age at which records may be compacted",
        kind: of_topic!(Milliseconds, min_compaction_lag_ms),
    },
    Key {
        name: "max.compaction.lag.ms",
        about: "age at which they must be",
        kind: of_topic!(Milliseconds, max_compaction_lag_ms),
    },
    Key {
        name: "min.cleanable.dirty.ratio",
        about: "share of new records at which a log is compacted",
        kind: of_topic!(Ratio, min_cleanable_dirty_ratio),
    },
];

/// All other options, in the order of the effective configuration.
pub(super) const KEYS: &[Key<Config>] = &[
    Key {
        name: "measure_wait",
        about: "how long `stat` of a growing file waits for its new size",
        kind: of_mount!(Time, options.measure_wait),
    },
    Key {
        name: "max_batch_bytes",
        about: "largest batch that is read, on disk",
        kind: of_mount!(Memory, options.max_batch_bytes),
    },
    Key {
        name: "max_decoded_bytes",
        about: "largest batch that is read, decompressed",
        kind: of_mount!(Memory, options.max_decoded_bytes),
    },
    Key {
        name: "cache_dir",
        about: "where measurements are kept",
        kind: optional!(Directory, options.cache_dir),
    },
    Key {
        name: "cache_limit",
        about: "how large cache_dir may grow",
        kind: of_mount!(Size, options.cache_limit),
    },
    Key {
        name: "unpack_limit",
        about: "room in cache_dir for fetched and unpacked segments",
        kind: of_mount!(Size, options.unpack_limit),
    },
    Key {
        name: "page_cache",
        about: "how much of the system's page cache reading may fill",
        kind: of_mount!(Size, options.page_cache),
    },
    Key {
        name: "passthrough",
        about: "when the kernel reads source files directly (needs root)",
        kind: Kind::Choice(
            Passthrough::NAMES,
            |config| Some(config.options.passthrough.name()),
            |config, name| Passthrough::from_name(name).map(|choice| config.options.passthrough = choice),
        ),
    },
    Key {
        name: "by_key.max_memory",
        about: "memory for all by-key indexes; the rest is in files",
        kind: of_mount!(Size, options.by_key_max_memory),
    },
    Key {
        name: "follow_symlinks",
        about: "read partition directories that are links",
        kind: of_mount!(Flag, options.follow_symlinks),
    },
    Key {
        name: "max_read_rate",
        about: "bytes a second that background work may read",
        kind: optional!(Rate, options.max_read_rate),
    },
    Key {
        name: "log.retention.check.interval.ms",
        about: "how often old segments are looked for",
        kind: of_mount!(Milliseconds, options.retention_check_interval_ms),
    },
    Key {
        name: "log.cleaner.backoff.ms",
        about: "how often logs to compact are looked for",
        kind: of_mount!(Milliseconds, options.cleaner_backoff_ms),
    },
    Key {
        name: "log.cleaner.dedupe.buffer.size",
        about: "memory for the keys of a partition that is compacted",
        kind: of_mount!(Memory, options.dedupe_buffer_bytes),
    },
    Key { name: "append", about: "the same as --rw, for fstab", kind: of_mount!(Flag, mount.append) },
    Key {
        name: "allow_delete",
        about: "`rmdir` deletes topics",
        kind: of_mount!(Flag, options.allow_delete),
    },
    Key {
        name: "allow_cluster_topics",
        about: "`mkdir` and `rmdir` work in a cluster's directory too",
        kind: of_mount!(Flag, options.allow_cluster_topics),
    },
    Key {
        name: "allow_create",
        about: "the same option; in a live cluster `mkdir` creates topics",
        kind: of_mount!(Flag, options.allow_cluster_topics),
    },
    Key {
        name: "cluster_timeout",
        about: "how long to wait for a live cluster; else request.timeout.ms or 30s",
        kind: optional!(TimeLimit, options.cluster_timeout),
    },
    Key {
        name: "noxattr",
        about: "no extended attributes, which makes `ls -l` faster",
        kind: of_mount!(Flag, options.noxattr),
    },
    Key {
        name: "allow_other",
        about: "let other users read what they may read in the source",
        kind: of_mount!(Flag, mount.allow_other),
    },
    Key {
        name: "nonempty",
        about: "mount on a directory that isn't empty",
        kind: of_mount!(Flag, mount.nonempty),
    },
];

/// An option from either table.
#[derive(Clone, Copy)]
pub(super) enum AnyKey {
    /// An option that can be set for single topics. Here it is set for all topics.
    Topic(&'static Key<TopicChoices>),
    /// An option of the whole mount.
    Mount(&'static Key<Config>),
}

impl AnyKey {
    /// Finds the option with this name.
    pub(super) fn find(name: &str) -> Option<Self> {
        let of_topic = TOPIC_KEYS.iter().find(|key| key.name == name).map(Self::Topic);
        of_topic.or_else(|| KEYS.iter().find(|key| key.name == name).map(Self::Mount))
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Topic(key) => key.name,
            Self::Mount(key) => key.name,
        }
    }

    /// Sets the option to `value`.
    ///
    /// # Errors
    /// If the value is invalid. The message says what was expected.
    pub(super) fn assign(self, config: &mut Config, value: &super::value::Value) -> Result<(), String> {
        let formats = config.options.formats.clone();
        match self {
            Self::Mount(key) => key.kind.assign(config, value, &formats),
            Self::Topic(key) => key.kind.assign(&mut config.options.topic, value, &formats),
        }
    }
}

/// The names of all options.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    TOPIC_KEYS.iter().map(|key| key.name).chain(KEYS.iter().map(|key| key.name))
}

/// The options in the order of the help text, by group.
const GROUPS: &[(&str, &[&str])] = &[
    (
        "Common",
        &[
            "isolation",
            "timezone",
            "formats_listed",
            "tail_records",
            "key",
            "value",
            "allow_other",
            "nonempty",
        ],
    ),
    (
        "What is shown",
        &[
            "up_to",
            "from",
            "on_damage",
            "by_time",
            "listing",
            "by_key.listed",
            "csv_formulas_as_text",
            "follow_symlinks",
            "noxattr",
        ],
    ),
    (
        "Speed, memory and disk",
        &[
            "measure_wait",
            "cluster_timeout",
            "max_batch_bytes",
            "max_decoded_bytes",
            "max_read_rate",
            "cache_dir",
            "cache_limit",
            "unpack_limit",
            "page_cache",
            "passthrough",
            "by_key.max_memory",
        ],
    ),
    (
        "Appending, with --rw",
        &[
            "append",
            "allow_delete",
            "allow_cluster_topics",
            "allow_create",
            "append_to_open_transactions",
            "compression.type",
            "compression.gzip.level",
            "compression.zstd.level",
            "max.message.bytes",
            "message.timestamp.type",
            "segment.bytes",
            "segment.ms",
            "segment.jitter.ms",
            "segment.index.bytes",
            "index.interval.bytes",
            "flush.messages",
            "flush.ms",
            "cleanup.policy",
            "retention.ms",
            "retention.bytes",
            "file.delete.delay.ms",
            "delete.retention.ms",
            "min.compaction.lag.ms",
            "max.compaction.lag.ms",
            "min.cleanable.dirty.ratio",
            "log.retention.check.interval.ms",
            "log.cleaner.backoff.ms",
            "log.cleaner.dedupe.buffer.size",
        ],
    ),
];

/// Returns the help text of all options, by group. Each line has the name, the values with the default first,
/// and the effect.
pub fn help() -> String {
    let config = Config::default();
    let choices = TopicOptions::default().choices();
    let mut text = String::new();
    for (title, names) in GROUPS {
        let gap = if text.is_empty() { "" } else { "\n" };
        let _ = writeln!(text, "{gap}{title}:");
        for key in names.iter().filter_map(|name| AnyKey::find(name)) {
            match key {
                AnyKey::Topic(key) => key.help(&choices, &mut text),
                AnyKey::Mount(key) => key.help(&config, &mut text),
            }
        }
    }
    text
}

impl<T> Key<T> {
    /// Appends the option's help to `text`. `defaults` contains the default values.
    fn help(&self, defaults: &T, text: &mut String) {
        let left = format!("{}{}", self.name, self.kind.syntax());
        let shown = self.kind.show(defaults).filter(|_| !self.kind.syntax_shows_default());
        let default = shown.map(|default| format!(" ({default})")).unwrap_or_default();
        let gap =
            if left.len() > 25 { format!("\n{:28}", "") } else { format!("{:1$}", "", 26 - left.len()) };
        let _ = writeln!(text, "  {left}{gap}{}{default}", self.about);
    }
}
