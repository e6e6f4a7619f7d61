//! The tables of all options.
//!
//! To add an option, add a row here, and its name in `help_groups`. The sections `topics:` and `formats:` of the configuration file are not
//! options; `yaml` reads them.

use std::fmt::Write as _;

use super::help_groups::GROUPS;
use super::kind::Kind;
use super::{Config, archives, client, schemas};
use crate::decode::AvroJson;
use crate::net::s3::Addressing;
use crate::opened::options::topic_options::{TopicChoices, TopicOptions};
use crate::opened::options::{
    ByTime, Cache, CleanupPolicy, CompressionType, From, Isolation, Listing, OnDamage, Partitioner,
    Passthrough, TimestampType, UpTo,
};
use crate::view::formats::csv::Guard;
use crate::view::formats::encoding::Encoding;

/// An option that is stored in a `T`.
pub(super) struct Key<T> {
    /// The name in the configuration file and after `-o`.
    pub(super) name: &'static str,
    /// One line of help.
    about: &'static str,
    pub(super) kind: Kind<T>,
}

const fn key<T>(name: &'static str, about: &'static str, kind: Kind<T>) -> Key<T> {
    Key { name, about, kind }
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
    key("isolation", "which records of transactions are shown", choice!(Isolation, isolation)),
    key("up_to", "where a partition ends", choice!(UpTo, up_to)),
    key("from", "where a partition starts; first-segment shows deleted records too", choice!(From, from)),
    key(
        "on_damage",
        "fail after corrupt or lost records, skip them, or stop at them",
        choice!(OnDamage, on_damage),
    ),
    key("by_time", "how far to search beyond a time range for late records", choice!(ByTime, by_time)),
    key("tail_records", "the number of records in the file `tail`", of_topic!(Count, tail_records)),
    key(
        "formats_listed",
        "formats that `ls` shows; the others work by name",
        of_topic!(Formats, formats_listed),
    ),
    key("listing", "full lists directories of records too", choice!(Listing, listing)),
    key("key", "how keys are shown and appended; json: as key_json in .jsonl", choice!(Encoding, key)),
    key(
        "value",
        "how values are shown and appended; json: as value_json in .jsonl",
        choice!(Encoding, value),
    ),
    key(
        "key_schema",
        "the schema of new keys, and of stored keys without a schema id",
        Kind::Texts(schemas::OF_KEYS),
    ),
    key(
        "value_schema",
        "the same for values: latest, subject:NAME, an id, a file or a type",
        Kind::Texts(schemas::OF_VALUES),
    ),
    key(
        "reader_schema",
        "latest: show old records in the newest version of their schema",
        Kind::Texts(schemas::OF_READER),
    ),
    key("avro_json", "tagged: as kafka-avro-console-consumer prints it", choice!(AvroJson, avro_json)),
    key(
        "readable",
        "decode Debezium's types, windowed keys and dead-letter headers",
        of_topic!(Flag, readable),
    ),
    key("timezone", "for by-time/, --from, .json and .csv; local: this machine's", of_topic!(Zone, timezone)),
    key(
        "csv_formulas_as_text",
        "in .csv, put ' also before +49 170 and @bob; =false: nowhere",
        Kind::OptionalFlag(
            |choices| {
                choices.csv_guard.filter(|guard| *guard != Guard::Harmful).map(|guard| guard == Guard::All)
            },
            |choices, flag| {
                choices.csv_guard = Some(match flag {
                    None => Guard::Harmful,
                    Some(true) => Guard::All,
                    Some(false) => Guard::Off,
                });
            },
        ),
    ),
    key("by_key.listed", "`ls by-key` lists the keys that have a value", of_topic!(Flag, by_key_listed)),
    key(
        "compression.type",
        "how appended batches are compressed",
        choice!(CompressionType, compression_type),
    ),
    key("compression.gzip.level", "1 to 9, or -1 for gzip's default", in_range!(-1..=9, gzip_level)),
    key("compression.zstd.level", "-131072 to 22", in_range!(-131_072..=22, zstd_level)),
    key("max.message.bytes", "largest batch that is appended", of_topic!(Size, max_message_bytes)),
    key("message.timestamp.type", "which timestamp new records get", choice!(TimestampType, timestamp_type)),
    key("segment.bytes", "size at which a segment is rolled", of_topic!(Size, segment_bytes)),
    key("segment.ms", "age at which a segment is rolled", of_topic!(Milliseconds, segment_ms)),
    key(
        "segment.jitter.ms",
        "maximum random time subtracted from segment.ms",
        of_topic!(Milliseconds, segment_jitter_ms),
    ),
    key("segment.index.bytes", "maximum size of a segment's index", of_topic!(Size, segment_index_bytes)),
    key("index.interval.bytes", "log bytes between two index entries", of_topic!(Size, index_interval_bytes)),
    key("flush.messages", "records after which a log is synced", of_topic!(Count, flush_messages)),
    key("flush.ms", "milliseconds after which a log is synced", of_topic!(Milliseconds, flush_ms)),
    key(
        "append_to_open_transactions",
        "append to a partition with an open transaction",
        of_topic!(Flag, append_to_open_transactions),
    ),
    key("partitioner", "which partition a key goes to", choice!(Partitioner, partitioner)),
    key(
        "partitions",
        "a topic's partition count, if a directory may hold only some",
        in_range!(0..=100_000, partitions),
    ),
    key(
        "cleanup.policy",
        "what happens to old records; both: compact:delete",
        Kind::Choice(
            CleanupPolicy::NAMES,
            |choices| choices.cleanup_policy.map(CleanupPolicy::name),
            |choices, list| {
                CleanupPolicy::from_list(list).map(|choice| choices.cleanup_policy = Some(choice))
            },
        ),
    ),
    key(
        "retention.ms",
        "age at which records are deleted; -1: never",
        of_topic!(MillisecondsOrNever, retention_ms),
    ),
    key(
        "retention.bytes",
        "size above which old records are deleted; -1: never",
        of_topic!(SizeOrNone, retention_bytes),
    ),
    key(
        "file.delete.delay.ms",
        "how long deleted segments stay on disk",
        of_topic!(Milliseconds, file_delete_delay_ms),
    ),
    key(
        "delete.retention.ms",
        "how long compaction keeps tombstones",
        of_topic!(Milliseconds, delete_retention_ms),
    ),
    key(
        "min.compaction.lag.ms",
        "age at which records may be compacted",
        of_topic!(Milliseconds, min_compaction_lag_ms),
    ),
    key(
        "max.compaction.lag.ms",
        "age at which records must be compacted",
        of_topic!(Milliseconds, max_compaction_lag_ms),
    ),
    key(
        "min.cleanable.dirty.ratio",
        "share of uncompacted bytes at which a log is compacted",
        of_topic!(Ratio, min_cleanable_dirty_ratio),
    ),
];

/// All other options, in the order of the effective configuration.
pub(super) const KEYS: &[Key<Config>] = &[
    key(
        "measure_wait",
        "how long `stat` of a growing file waits for its new size",
        of_mount!(Time, options.reading.measure_wait),
    ),
    key(
        "max_batch_bytes",
        "largest batch that is read, on disk",
        of_mount!(Memory, options.reading.max_batch_bytes),
    ),
    key(
        "max_decoded_bytes",
        "largest batch that is read, decompressed",
        of_mount!(Memory, options.reading.max_decoded_bytes),
    ),
    key(
        "cache",
        "what stays on disk: sizes and indexes, records too, or nothing",
        Kind::Choice(
            Cache::NAMES,
            |config| Some(config.options.cache.mode.name()),
            |config, name| Cache::from_name(name).map(|choice| config.options.cache.mode = choice),
        ),
    ),
    key("cache_age", "how long unused records stay in the cache", of_mount!(Time, options.cache.max_age)),
    key(
        "omit_config",
        "a topic config that copy and restore leave out; may be repeated",
        Kind::Texts(client::OMIT_CONFIG),
    ),
    key("cache_dir", "the directory of the cache", optional!(Directory, options.cache.directory)),
    key(
        "cache_limit",
        "cache space for sizes, key indexes and schemas, not records",
        of_mount!(Size, options.cache.limit_bytes),
    ),
    key(
        "unpack_limit",
        "cache space for fetched and unpacked records",
        of_mount!(Size, options.cache.unpack_limit_bytes),
    ),
    key(
        "page_cache",
        "how much of the system's page cache reading may fill",
        of_mount!(Size, options.reading.page_cache),
    ),
    key(
        "passthrough",
        "when the kernel reads source files directly (needs root)",
        Kind::Choice(
            Passthrough::NAMES,
            |config| Some(config.options.reading.passthrough.name()),
            |config, name| {
                Passthrough::from_name(name).map(|choice| config.options.reading.passthrough = choice)
            },
        ),
    ),
    key(
        "by_key.max_memory",
        "memory for all by-key indexes; the rest is in files",
        of_mount!(Size, options.reading.by_key_max_memory),
    ),
    key(
        "key_partitioner",
        "search only the partition that this partitioner gives a key",
        client::KEY_PARTITIONER,
    ),
    key(
        "follow_symlinks",
        "read partition directories that are symlinks",
        of_mount!(Flag, options.reading.follow_symlinks),
    ),
    key(
        "max_read_rate",
        "bytes per second that background work may read",
        optional!(Rate, options.reading.max_read_rate),
    ),
    key(
        "max_rate",
        "bytes per second for clusters and buckets, in each direction",
        optional!(NetworkRate, options.client.route.max_rate),
    ),
    key(
        "download_limit",
        "the most that a mount downloads to answer one request; not for streaming",
        optional!(SizeLimit, options.reading.download_limit),
    ),
    key(
        "log.retention.check.interval.ms",
        "how often retention is checked",
        of_mount!(Milliseconds, options.appending.retention_check_interval_ms),
    ),
    key(
        "log.cleaner.backoff.ms",
        "how often compaction is checked",
        of_mount!(Milliseconds, options.appending.cleaner_backoff_ms),
    ),
    key(
        "log.cleaner.dedupe.buffer.size",
        "memory for the keys of a partition that is compacted",
        of_mount!(Memory, options.appending.dedupe_buffer_bytes),
    ),
    key("append", "the same as --rw, for fstab", of_mount!(Flag, mount.append)),
    key("allow_delete", "`rmdir` deletes topics", of_mount!(Flag, options.appending.allow_delete)),
    key(
        "strict",
        "refuse appended input that would cause a warning",
        of_mount!(Flag, options.appending.is_strict),
    ),
    key(
        "write_behind",
        "writes to a cluster don't wait for the brokers; `close` and `fsync` do",
        of_mount!(Flag, options.appending.writes_behind),
    ),
    key(
        "allow_cluster_topics",
        "`mkdir` and `rmdir` also work in a data directory of a cluster",
        of_mount!(Flag, options.appending.allow_cluster_topics),
    ),
    key(
        "allow_create",
        "`mkdir` creates topics in a live cluster",
        of_mount!(Flag, options.appending.allow_create),
    ),
    key(
        "cluster_timeout",
        "how long to wait for a cluster or bucket (request.timeout.ms, or 30s)",
        optional!(TimeLimit, options.cluster_timeout),
    ),
    key("client_config", "a client configuration; the same as --command-config", Kind::Texts(client::FILE)),
    key("client_property", "one client property; the same as -X", Kind::Texts(client::PROPERTY)),
    key(
        "token_command",
        "a shell command that prints a token for OAUTHBEARER",
        Kind::Texts(client::TOKEN_COMMAND),
    ),
    key(
        "connect_to",
        "replace a broker's advertised address; may be repeated",
        Kind::Texts(client::CONNECT_TO),
    ),
    key("proxy", "connect through a SOCKS proxy", Kind::Texts(client::PROXY)),
    key("ssh", "connect through an ssh tunnel to this host", Kind::Texts(client::SSH)),
    key(
        "s3.endpoint",
        "an S3 server other than AWS, such as MinIO (AWS_ENDPOINT_URL)",
        Kind::Texts(archives::ENDPOINT),
    ),
    key(
        "s3.region",
        "the bucket's region (AWS_REGION, or what the server reports)",
        Kind::Texts(archives::REGION),
    ),
    key(
        "s3.profile",
        "the AWS profile with the credentials (AWS's usual places)",
        Kind::Texts(archives::PROFILE),
    ),
    key(
        "s3.requester_pays",
        "accept the charges of a Requester Pays bucket",
        of_mount!(Flag, options.archives.s3.requester_pays),
    ),
    key(
        "s3.anonymous",
        "read a public bucket without credentials",
        of_mount!(Flag, options.archives.s3.is_anonymous),
    ),
    key(
        "s3.addressing_style",
        "whether the bucket's name is in the URL's path or host",
        Kind::Choice(
            Addressing::NAMES,
            |config| Some(config.options.archives.s3.addressing.name()),
            |config, name| {
                Addressing::from_name(name).map(|choice| config.options.archives.s3.addressing = choice)
            },
        ),
    ),
    key(
        "s3.list_interval",
        "how often a bucket in use is listed again",
        of_mount!(Time, options.archives.list_interval),
    ),
    key(
        "tiered_key",
        "a private key for Aiven's encrypted segments; may be repeated",
        Kind::Texts(archives::TIERED_KEY),
    ),
    key(
        "as_of",
        "read a backup at a point in time, such as last-2h or 2026-11-28T10:05",
        Kind::Texts(archives::AS_OF),
    ),
    key(
        "last_runs",
        "limit `verify` and `backup --list` to a backup's newest runs",
        Kind::Texts(archives::LAST_RUNS),
    ),
    key(
        "runs_since",
        "limit them to the runs from this time on; as_of ends the period",
        Kind::Texts(archives::RUNS_SINCE),
    ),
    key(
        "nocut",
        "ignore a backup's consistent cut; transactions may be partial",
        of_mount!(Flag, options.archives.nocut),
    ),
    key(
        "schema_registry",
        "the schema registry (schema.registry.url of the client configuration)",
        Kind::Texts(schemas::REGISTRY),
    ),
    key("schemas", "a directory of .avsc, .proto and descriptor sets", Kind::Texts(schemas::FOLDER)),
    key("schemas_topic", "the topic of a registry's schemas; empty for none", Kind::Texts(schemas::TOPIC)),
    key(
        "noxattr",
        "no extended attributes, which makes `ls -l` faster",
        of_mount!(Flag, options.reading.noxattr),
    ),
    key(
        "allow_other",
        "let other users read what they may read in the source",
        of_mount!(Flag, mount.allow_other),
    ),
    key("gid", "with allow_other: this Unix group may read a cluster or bucket", Kind::Texts(client::GID)),
    key(
        "allow_group_write",
        "with --rw: the group of gid may also append",
        of_mount!(Flag, options.sharing.allow_group_write),
    ),
    key("nonempty", "mount on a directory that isn't empty", of_mount!(Flag, mount.nonempty)),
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

    /// Whether messages must not quote a value of this option.
    pub(super) const fn may_be_secret(self) -> bool {
        matches!(self, Self::Mount(Key { kind: Kind::Texts(_), .. }))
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

/// Returns the ways to go on with an option that begins with `typed`: `NAME`, `NAME=`, or after that `NAME=VALUE`.
pub(crate) fn option_words(typed: &str) -> Vec<String> {
    let of_topics = TOPIC_KEYS.iter().map(|key| (key.name, key.kind.syntax(), key.kind.choices()));
    let all = of_topics.chain(KEYS.iter().map(|key| (key.name, key.kind.syntax(), key.kind.choices())));
    let words = all.flat_map(|(name, syntax, choices)| match typed.split_once('=') {
        Some(_) => choices.iter().map(|choice| format!("{name}={choice}")).collect(),
        None => vec![format!("{name}{}", if syntax.is_empty() { "" } else { "=" })],
    });
    words.collect()
}

/// Returns the help text of all options, by group. Each line has the name, the values with the default first,
/// and the effect.
pub(crate) fn help() -> String {
    let groups = GROUPS.iter().map(|(title, names)| format!("{title}:\n{}", help_of(names)));
    Vec::from_iter(groups).join("\n")
}

/// Returns the lines of [`help`] for the options with these names.
pub(crate) fn help_of(names: &[&str]) -> String {
    let config = Config::default();
    let choices = TopicOptions::default().choices();
    let mut text = String::new();
    for key in names.iter().filter_map(|name| AnyKey::find(name)) {
        match key {
            AnyKey::Topic(key) => key.help(&choices, &mut text),
            AnyKey::Mount(key) => key.help(&config, &mut text),
        }
    }
    text
}

impl<T> Key<T> {
    /// Appends the option's help to `text`. `defaults` contains the default values.
    fn help(&self, defaults: &T, text: &mut String) {
        let left = format!("{}{}", self.name, self.kind.syntax());
        let shown =
            self.kind.show(defaults).filter(|text| !text.is_empty() && !self.kind.syntax_shows_default());
        let default = shown.map(|default| format!(" ({default})")).unwrap_or_default();
        let gap =
            if left.len() > 25 { format!("\n{:28}", "") } else { format!("{:1$}", "", 26 - left.len()) };
        let _ = writeln!(text, "  {left}{gap}{}{default}", self.about);
    }
}
