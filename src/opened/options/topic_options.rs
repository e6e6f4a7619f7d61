//! The options of topics: values for all topics, and rules for topics whose names match a pattern.
//!
//! Rules are applied in order, and each sets some options. The last matching rule that sets an option wins. Rules
//! override the values for all topics.

use std::sync::OnceLock;

use globset::{Glob, GlobBuilder, GlobMatcher};
use jiff::tz::TimeZone;

use crate::decode::AvroJson;
use crate::opened::options::choices::{
    ByTime, CleanupPolicy, CompressionType, From, Listing, Partitioner, TimestampType, UpTo,
};
use crate::opened::options::config_value::{ConfigValue, NoValue};
use crate::view::formats::csv::Guard;
use crate::view::formats::encoding::Encoding;
use crate::view::scope::{Isolation, OnDamage};
use crate::write::append::config::LogConfig;
use crate::write::upkeep::policy::{Policy, Ratio};

/// Kafka's defaults.
const LOG: LogConfig = LogConfig::KAFKAS;
const POLICY: Policy = Policy::NONE;

/// Declares two structs with the same options: one with a value for each, and one with the values that are set. Options
/// that Kafka also has are followed by `as` and Kafka's name.
macro_rules! topic_options {
    ($($(#[$doc:meta])* $name:ident $(as $kafkas:literal)?: $type:ty = $default:expr,)+) => {
        /// The options of a topic.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct TopicOptions {
            $($(#[$doc])* pub $name: $type,)+
        }

        impl Default for TopicOptions {
            fn default() -> Self {
                Self { $($name: $default,)+ }
            }
        }

        /// The options that are set for a topic or by a rule.
        #[derive(Debug, Clone, PartialEq, Eq, Default)]
        pub struct TopicChoices {
            $($(#[$doc])* pub $name: Option<$type>,)+
        }

        impl TopicOptions {
            /// Replaces the options that are set in `choices`.
            pub fn set(&mut self, choices: &TopicChoices) {
                $(if let Some(choice) = &choices.$name {
                    self.$name = choice.clone();
                })+
            }

            /// Returns all options as if they were set.
            pub fn choices(&self) -> TopicChoices {
                TopicChoices { $($name: Some(self.$name.clone()),)+ }
            }
        }

        /// Kafka's names of the options that are also configs of its topics.
        pub const CONFIGS: &[&str] = &[$($($kafkas,)?)+];

        impl TopicChoices {
            /// Replaces the options that are set in `others`.
            pub fn set(&mut self, others: &Self) {
                $(if others.$name.is_some() {
                    self.$name.clone_from(&others.$name);
                })+
            }

            /// Sets one of Kafka's configs from text in Kafka's form. Configs without effect in topicfs are ignored.
            ///
            /// # Errors
            /// If the value is not valid.
            pub fn set_config(&mut self, name: &str, value: &str) -> Result<(), NoValue> {
                match name {
                    $($($kafkas => self.$name = Some(ConfigValue::parse(value.trim()).ok_or(NoValue)?),)?)+
                    _ => {}
                }
                Ok(())
            }

            /// Returns one of Kafka's configs in Kafka's form; `None` if it isn't set, or has no effect in topicfs.
            pub fn config(&self, name: &str) -> Option<String> {
                match name {
                    $($($kafkas => self.$name.as_ref().map(ConfigValue::text),)?)+
                    _ => None,
                }
            }
        }
    };
}

topic_options! {
    /// Which records of transactions are shown.
    isolation: Isolation = Isolation::default(),
    /// Where partitions end.
    up_to: UpTo = UpTo::default(),
    /// Where partitions start.
    from: From = From::default(),
    /// What happens when a read reaches a damaged batch.
    on_damage: OnDamage = OnDamage::default(),
    /// How far a live cluster is read for the records of a period.
    by_time: ByTime = ByTime::default(),
    /// The number of records in `tail`, at least 1.
    tail_records: u64 = 1000,
    /// The formats that directories list, as extensions. None occurs twice.
    formats_listed: Vec<String> = vec!["txt".to_owned(), "jsonl".to_owned()],
    /// How much directories list.
    listing: Listing = Listing::default(),
    /// The encoding of keys.
    key: Encoding = Encoding::default(),
    /// The encoding of values.
    value: Encoding = Encoding::default(),
    /// The schema of keys that name none: a file or a full name in the folder of schemas, an id, `latest` or `subject:NAME`. Empty for none.
    key_schema: String = String::new(),
    /// The schema of values that name none, like `key_schema`.
    value_schema: String = String::new(),
    /// The schema in which records are shown: `latest`, `writer`, or for values any name that `value_schema` takes. Empty for none.
    reader_schema: String = String::new(),
    /// The form of the JSON for Avro.
    avro_json: AvroJson = AvroJson::default(),
    /// Whether the conventions of Connect, Debezium, Streams and Spring are decoded.
    readable: bool = false,
    /// The time zone of names in `by-time`, and of times that are formatted for people.
    timezone: TimeZone = TimeZone::UTC,
    /// Which values `.csv` marks as text, so that a spreadsheet doesn't run them.
    csv_guard: Guard = Guard::default(),
    /// Whether `by-key` lists the keys.
    by_key_listed: bool = false,
    /// How appended batches are compressed.
    compression_type as "compression.type": CompressionType = CompressionType::default(),
    /// -1 stands for gzip's own default.
    gzip_level as "compression.gzip.level": i64 = -1,
    /// As in Kafka.
    zstd_level as "compression.zstd.level": i64 = 3,
    /// The largest batch that is appended, in bytes after compression.
    max_message_bytes as "max.message.bytes": u64 = LOG.max_message_bytes as u64,
    /// The timestamps of appended records.
    timestamp_type as "message.timestamp.type": TimestampType = TimestampType::default(),
    /// The maximum size of a segment, in bytes.
    segment_bytes as "segment.bytes": u64 = LOG.segment_bytes,
    /// The maximum age of a segment before the next one begins, in milliseconds.
    segment_ms as "segment.ms": u64 = LOG.segment_ms,
    /// By how much a segment may end earlier, in milliseconds.
    segment_jitter_ms as "segment.jitter.ms": u64 = LOG.segment_jitter_ms,
    /// The maximum size of an index, in bytes.
    segment_index_bytes as "segment.index.bytes": u64 = LOG.segment_index_bytes,
    /// The number of bytes in a log between two entries of its indexes.
    index_interval_bytes as "index.interval.bytes": u64 = LOG.index_interval_bytes,
    /// The number of records after which a log is synced.
    flush_messages as "flush.messages": u64 = LOG.flush_messages,
    /// The time after which a log is synced, in milliseconds.
    flush_ms as "flush.ms": u64 = LOG.flush_ms,
    /// Whether records may be appended while a transaction is open.
    append_to_open_transactions: bool = false,
    /// How records that are appended to the topic find their partitions.
    partitioner: Partitioner = Partitioner::default(),
    /// The number of the topic's partitions, for a directory that may hold only some; 0 if it is not given.
    partitions: i64 = 0,
    /// What happens to old records.
    cleanup_policy as "cleanup.policy": CleanupPolicy = CleanupPolicy::default(),
    /// The maximum age of records if old ones are deleted, in milliseconds; -1 for no limit.
    retention_ms as "retention.ms": i64 = 7 * 24 * 60 * 60 * 1000,
    /// The maximum size of a log if old records are deleted, in bytes; -1 for no limit.
    retention_bytes as "retention.bytes": i64 = -1,
    /// How long the files of a deleted segment stay, in milliseconds.
    file_delete_delay_ms as "file.delete.delay.ms": u64 = POLICY.file_delete_delay_ms,
    /// How long a tombstone stays after compaction has first seen it, in milliseconds.
    delete_retention_ms as "delete.retention.ms": u64 = POLICY.delete_retention_ms,
    /// The minimum age of records that are compacted, in milliseconds.
    min_compaction_lag_ms as "min.compaction.lag.ms": u64 = POLICY.min_compaction_lag_ms,
    /// The age at which records must be compacted, in milliseconds.
    max_compaction_lag_ms as "max.compaction.lag.ms": u64 = POLICY.max_compaction_lag_ms,
    /// The share of a log that must be new before it is compacted again.
    min_cleanable_dirty_ratio as "min.cleanable.dirty.ratio": Ratio = POLICY.min_cleanable_dirty_ratio,
}

impl TopicChoices {
    /// Whether a policy for old records is set.
    pub fn names_policy(&self) -> bool {
        self.cleanup_policy.is_some() || self.retention_ms.is_some() || self.retention_bytes.is_some()
    }
}

/// Options for the topics whose names match a pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicRule {
    /// Selects the topics.
    pub pattern: TopicPattern,
    /// The options that the rule sets.
    pub choices: TopicChoices,
}

/// A pattern for names of topics, with the syntax of a shell: `*`, `?`, `[a-z]`, `{a,b}`.
#[derive(Debug, Clone)]
pub struct TopicPattern {
    glob: Glob,
    /// A text that every matching name contains.
    literal: String,
    /// Compiled for the first name that contains `literal`. Compiling 50,000 patterns would take many seconds.
    matcher: OnceLock<GlobMatcher>,
}

impl TopicPattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// A message that says what is wrong with the pattern.
    pub fn parse(text: &str) -> Result<Self, String> {
        let glob = GlobBuilder::new(text).literal_separator(true).backslash_escape(true).build();
        // The message may quote control characters of the pattern.
        let message = |error: globset::Error| error.kind().to_string().replace(char::is_control, " ");
        Ok(Self { glob: glob.map_err(message)?, literal: longest_literal(text), matcher: OnceLock::new() })
    }

    /// Returns the pattern as it was written.
    pub fn text(&self) -> &str {
        self.glob.glob()
    }

    /// Whether a topic of this name is selected.
    pub fn matches(&self, topic: &str) -> bool {
        if self.literal.len() == self.text().len() {
            return topic == self.literal;
        }
        topic.contains(&self.literal)
            && self.matcher.get_or_init(|| self.glob.compile_matcher()).is_match(topic)
    }
}

/// Returns the longest run of plain characters before the first bracket or brace of a pattern, or after the last one.
fn longest_literal(pattern: &str) -> String {
    let before = pattern.split(['[', '{']).next().unwrap_or_default();
    let after = pattern.rsplit([']', '}']).next().unwrap_or_default();
    let runs = [before, after].into_iter().flat_map(|part| part.split(['*', '?', '\\', '/', '[', '{']));
    runs.max_by_key(|run| run.len()).unwrap_or_default().to_owned()
}

impl PartialEq for TopicPattern {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl Eq for TopicPattern {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::opened::options::Options;

    fn rule(pattern: &str, tail_records: Option<u64>, from: Option<From>) -> TopicRule {
        let choices = TopicChoices { tail_records, from, ..TopicChoices::default() };
        TopicRule { pattern: TopicPattern::parse(pattern).unwrap(), choices }
    }

    #[test]
    fn later_rules_win_over_earlier_ones_and_all_over_the_top_level() {
        let options = Options {
            topic: TopicChoices { tail_records: Some(7), ..TopicChoices::default() },
            topics: vec![
                rule("*", None, Some(From::FirstSegment)),
                rule("app-*", Some(1), None),
                rule("app-log?", Some(2), Some(From::LogStart)),
            ],
            ..Options::default()
        };
        let of = |topic| {
            let of = options.of_topic(topic);
            (of.tail_records, of.from)
        };
        assert_eq!(of("orders"), (7, From::FirstSegment));
        assert_eq!(of("app-x"), (1, From::FirstSegment));
        assert_eq!(of("app-logs"), (2, From::LogStart));
    }

    #[test]
    fn patterns_match_as_a_shells() {
        for (pattern, topic, expected) in [
            ("orders", "orders", true),
            ("orders", "orders-2", false),
            ("orders*", "orders-2", true),
            ("*", "__consumer_offsets", true),
            ("*", ".hidden", true),
            ("app-?", "app-1", true),
            ("app-?", "app-12", false),
            ("app-[0-4]", "app-5", false),
            ("app-[!0-4]", "app-5", true),
            ("{orders,payments}.v1", "payments.v1", true),
            ("a.b", "aXb", false),
            ("Orders", "orders", false),
            ("*-long-name-*", "a-long-name-b", true),
            ("x{long-name,b}y", "xby", true),
            ("[long-name]b", "lb", true),
            ("[]long]b", "lb", true),
            ("a\\.long", "a.long", true),
            ("**/orders", "orders", true),
        ] {
            assert_eq!(TopicPattern::parse(pattern).unwrap().matches(topic), expected, "{pattern} {topic}");
        }
        assert!(TopicPattern::parse("a[").is_err());
        assert_eq!(TopicPattern::parse("[b-\n]"), Err("invalid range; 'b' > ' '".to_owned()));
    }
}
