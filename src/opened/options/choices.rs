//! The options whose value is one of a few words.

/// Declares an enum whose variants have a name in options and configuration files.
macro_rules! choice {
    (
        $(#[$doc:meta])*
        $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $text:literal,)+ }
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)+
        }

        impl $name {
            /// Every name. The default comes first.
            pub const NAMES: &'static [&'static str] = &[$($text),+];

            /// The name in options and configuration files.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }

            /// Returns the variant with this name.
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($text => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }
    };
}

choice! {
    /// Where a partition ends.
    UpTo {
        /// At the log end offset: all records on disk.
        #[default]
        LogEnd = "log-end",
        /// At the high watermark: the records that a consumer can read.
        HighWatermark = "high-watermark",
    }
}

choice! {
    /// How a record that is appended to a topic finds its partition.
    Partitioner {
        /// As `Murmur2`, but a record is refused if its line or the topic's records speak for another rule.
        #[default]
        Auto = "auto",
        /// As Java's producer.
        Murmur2 = "murmur2",
        /// As librdkafka and kcat.
        Crc32 = "crc32",
        /// As Sarama.
        Fnv1a = "fnv1a",
        /// The partition that the line names.
        Keep = "keep",
    }
}

choice! {
    /// Where a partition starts.
    From {
        /// At the log start offset, as for a consumer.
        #[default]
        LogStart = "log-start",
        /// At the first segment. This includes records that were deleted but are still on disk.
        FirstSegment = "first-segment",
    }
}

choice! {
    /// How far a cluster or a bucket is searched for the late records of a period. `Exact` also scans the segments on a disk that
    /// their time indexes would rule out.
    ByTime {
        /// 64 MiB beyond the period. It is a fault if records are seen to arrive later than that.
        #[default]
        Far = "far",
        /// 256 KiB beyond the period. `problems` names the offsets that were not searched.
        Near = "near",
        /// To the end of the log, since a late record may be anywhere.
        Exact = "exact",
    }
}

choice! {
    /// Which source files the kernel reads directly, without a request to the mount. That changes their access times,
    /// and may fill the page cache beyond `page_cache`.
    Passthrough {
        /// Files on read-only file systems, where no broker writes and no access time changes.
        #[default]
        ReadOnly = "read-only",
        /// All files.
        Always = "always",
        /// No files.
        Never = "never",
    }
}

choice! {
    /// How much directories list.
    Listing {
        /// Files and directories with fixed names. Files of single records are not listed.
        #[default]
        Names = "names",
        /// Also directories that contain single records.
        Full = "full",
    }
}

choice! {
    /// How appended batches are compressed: Kafka's `compression.type`.
    CompressionType {
        /// As the producer chose. In topicfs that means no compression.
        #[default]
        Producer = "producer",
        /// No compression.
        Uncompressed = "uncompressed",
        /// gzip (RFC 1952).
        Gzip = "gzip",
        /// Snappy in xerial's framing.
        Snappy = "snappy",
        /// An LZ4 frame.
        Lz4 = "lz4",
        /// A Zstandard frame.
        Zstd = "zstd",
    }
}

choice! {
    /// The timestamps of appended records: Kafka's `message.timestamp.type`.
    TimestampType {
        /// The time in the line, or the time of appending if the line has none.
        #[default]
        CreateTime = "CreateTime",
        /// The time of appending.
        LogAppendTime = "LogAppendTime",
    }
}

choice! {
    /// What happens to old records: Kafka's `cleanup.policy`.
    CleanupPolicy {
        /// They stay, because no policy is set.
        #[default]
        None = "none",
        /// Old segments are deleted.
        Delete = "delete",
        /// Only the last record of each key stays.
        Compact = "compact",
        /// Both.
        CompactAndDelete = "compact,delete",
    }
}

impl CleanupPolicy {
    /// Whether old segments are deleted.
    pub const fn has_delete(self) -> bool {
        matches!(self, Self::Delete | Self::CompactAndDelete)
    }

    /// Whether the log is compacted.
    pub const fn has_compact(self) -> bool {
        matches!(self, Self::Compact | Self::CompactAndDelete)
    }

    /// Parses a list in any order. Colons are allowed between the words, since values in `-o` can't contain commas.
    pub fn from_list(list: &str) -> Option<Self> {
        let words: Vec<&str> =
            list.split([',', ':']).map(str::trim).filter(|word| !word.is_empty()).collect();
        match *words {
            [] => Some(Self::None),
            [word] => Self::from_name(word),
            ["compact", "delete"] | ["delete", "compact"] => Some(Self::CompactAndDelete),
            _ => None,
        }
    }
}

choice! {
    /// Whether later processes find what this one has fetched and measured.
    Cache {
        /// Measurements and indexes are kept in `cache_dir`. Records end with the process.
        #[default]
        Sizes = "sizes",
        /// Records are kept there too.
        On = "on",
        /// Nothing outlives the process.
        Off = "off",
    }
}
