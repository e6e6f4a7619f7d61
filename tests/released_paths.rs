//! Imports each public item of each release, so the suite compiles only while all their paths work.
//!
//! `.ci/list-released-paths` writes this file. If an import fails, add a hidden re-export to the library.

#![allow(unused_imports, deprecated, reason = "the imports are the test")]

use topicfs::Cause::{
    AbsentPartition as _, CutArchive as _, Damage as _, Deleted as _, Lost as _, OtherReplica as _,
    Unexplained as _, UnknownReplica as _, Unreadable as _,
};
use topicfs::cli::append::run as _;
use topicfs::cli::args::Command::{
    Append as _, Backup as _, Cache as _, Cat as _, Clean as _, Completions as _, Config as _, Copy as _,
    Demo as _, Diff as _, Dump as _, Grep as _, Groups as _, Index as _, Ls as _, Man as _, Manifest as _,
    Mount as _, Recover as _, Reindex as _, Restore as _, Salvage as _, Splits as _, Tail as _, Topics as _,
    Truncate as _, Umount as _, Verify as _,
};
use topicfs::cli::args::ConfigCommand::Check as _;
use topicfs::cli::args::Lines::{From as _, Last as _};
use topicfs::cli::args::ManifestFormat::{Json as _, Sha256sum as _, Text as _};
use topicfs::cli::args::ReportFormat::{Json as _, Text as _};
use topicfs::cli::args::upkeep::CleanArgs as _;
use topicfs::cli::args::{
    AppendArgs as _, BackupArgs as _, CacheArgs as _, CatArgs as _, CheckArgs as _, Command as _,
    CompletionsArgs as _, ConfigArgs as _, ConfigCommand as _, CopyArgs as _, DecoderArgs as _,
    DemoArgs as _, DiffArgs as _, DumpArgs as _, GrepArgs as _, GroupsArgs as _, HelperArgs as _,
    IndexArgs as _, Lines as _, LsArgs as _, ManArgs as _, ManifestArgs as _, ManifestFormat as _,
    MountArgs as _, OptionArgs as _, RecoverArgs as _, ReindexArgs as _, ReportFormat as _, RestoreArgs as _,
    SalvageArgs as _, SplitsArgs as _, TRUNCATE_ABOUT as _, TailArgs as _, TopicFs as _, TopicsArgs as _,
    TruncateArgs as _, UmountArgs as _, VerifyArgs as _, upkeep as _,
};
use topicfs::cli::cat::run as _;
use topicfs::cli::clean::run as _;
use topicfs::cli::config::run as _;
use topicfs::cli::demo::run as _;
use topicfs::cli::diff::run as _;
use topicfs::cli::documents::{completions as _, man as _};
use topicfs::cli::dump::run as _;
use topicfs::cli::groups::run as _;
use topicfs::cli::index::run as _;
use topicfs::cli::logging::Level::{Debug as _, Error as _, Info as _, Trace as _, Warn as _};
use topicfs::cli::logging::LogDestination::{File as _, Stderr as _, Syslog as _};
use topicfs::cli::logging::To::{File as _, Stderr as _, Syslog as _};
use topicfs::cli::logging::{
    Entry as _, Level as _, LogDestination as _, Syslog as _, To as _, catch_panics as _, open_file as _,
    start as _,
};
use topicfs::cli::ls::run as _;
use topicfs::cli::manifest::run as _;
use topicfs::cli::mount::{help_mount as _, open as _, run as _, run_as_mount_helper as _, unmount as _};
use topicfs::cli::progress::{bar as _, counter as _};
use topicfs::cli::recover::run as _;
use topicfs::cli::reindex::run as _;
use topicfs::cli::salvage::run as _;
use topicfs::cli::tail::run as _;
use topicfs::cli::truncate::run as _;
use topicfs::cli::verify::run as _;
use topicfs::cli::{
    COULD_NOT_RUN as _, FOUND_WRONG as _, append as _, args as _, cat as _, clean as _, config as _,
    demo as _, diff as _, documents as _, dump as _, groups as _, index as _, logging as _, ls as _,
    main as _, manifest as _, mount as _, progress as _, recover as _, reindex as _, salvage as _, tail as _,
    truncate as _, verify as _,
};
use topicfs::client::At::{Committed as _, End as _, MaxTimestamp as _, Start as _, Time as _};
use topicfs::client::ConfigSource::{
    AllBrokers as _, Broker as _, Default as _, File as _, Other as _, Topic as _,
};
use topicfs::client::ErrorKind::{
    Authentication as _, Gone as _, NotAuthorized as _, Other as _, TimedOut as _, Unreachable as _,
    Unsupported as _,
};
use topicfs::client::Isolation::{ReadCommitted as _, ReadUncommitted as _};
use topicfs::client::SettingsError::{
    Address as _, Credentials as _, Key as _, NoBroker as _, Path as _, Syntax as _, Tls as _, Utf16 as _,
    Value as _,
};
use topicfs::client::{
    ActiveProducer as _, At as _, Broker as _, BrokerId as _, ClientError as _, ClientOptions as _,
    Cluster as _, Committed as _, Config as _, ConfigSource as _, Description as _, ErrorCode as _,
    ErrorKind as _, FetchOptions as _, Fetched as _, Group as _, Isolation as _, Member as _, Metadata as _,
    Partial as _, Partition as _, Replica as _, Security as _, Settings as _, SettingsError as _, Topic as _,
    Traffic as _, Transaction as _,
};
use topicfs::config::Caller::{MountHelper as _, Person as _, SloppyMountHelper as _};
use topicfs::config::ConfigError::{
    BrokerConfig as _, CommandLine as _, File as _, Name as _, Unreadable as _,
};
use topicfs::config::{Caller as _, Config as _, ConfigError as _, MountOptions as _, help as _};
use topicfs::decode::AvroJson::{Plain as _, Tagged as _};
use topicfs::decode::IdKind::{
    ContentHeader as _, Fingerprint as _, Global as _, GlobalHeader as _, Glue as _, Guid as _,
    GuidPrefix as _, Registry as _, Rule as _, Skipped as _, TypeName as _,
};
use topicfs::decode::Part::{Key as _, Value as _};
use topicfs::decode::jackson::{push_json as _, push_json_string as _};
use topicfs::decode::java::push_text as _;
use topicfs::decode::trial::Trial as _;
use topicfs::decode::{
    AvroJson as _, Decoded as _, IdKind as _, Part as _, RecordDecoder as _, SchemaId as _, Schemas as _,
    jackson as _, java as _, trial as _,
};
use topicfs::format::batch::BatchError::{
    Checksum as _, Codec as _, DecodedLimit as _, Decompress as _, EmptySet as _, InnerChecksum as _,
    InnerCodec as _, InnerMagic as _, InnerTruncated as _, LastOffsetDelta as _, LeftOver as _, Magic as _,
    NegativeOffset as _, NoMemory as _, OffsetOrder as _, OffsetRange as _, Record as _, RecordCount as _,
    Short as _, Size as _, Truncated as _, WrapperOffset as _,
};
use topicfs::format::batch::Codec::{Gzip as _, Lz4 as _, None as _, Snappy as _, Zstd as _};
use topicfs::format::batch::RecordFault::{
    Cut as _, HeaderCount as _, HeaderName as _, LeftOver as _, Length as _, Varint as _,
};
use topicfs::format::batch::{
    BadMessages as _, Batch as _, BatchError as _, Codec as _, Decoder as _, HEADER_V2_LEN as _, Header as _,
    Limits as _, MIN_SIZE as _, PREFIX_LEN as _, Prefix as _, RecordFault as _, Records as _,
    SIZE_OVERHEAD as _,
};
use topicfs::format::batch_builder::{BatchBuilder as _, BatchProducer as _, NewRecord as _};
use topicfs::format::batch_rewriter::{BatchRewriter as _, empty as _};
use topicfs::format::checkpoint::CheckpointFault::{
    Count as _, Entries as _, Fields as _, NotText as _, Number as _, Version as _,
};
use topicfs::format::checkpoint::{
    CheckpointError as _, CheckpointFault as _, EpochEntry as _, format_epochs as _, format_offsets as _,
    parse_epochs as _, parse_offsets as _,
};
use topicfs::format::compression::encoder::{Compression as _, Encoder as _};
use topicfs::format::compression::{Decoder as _, encoder as _};
use topicfs::format::control::ControlError::{Short as _, Version as _};
use topicfs::format::control::ControlType::{
    Abort as _, Commit as _, KraftVersion as _, KraftVoters as _, LeaderChange as _, SnapshotFooter as _,
    SnapshotHeader as _, Unknown as _,
};
use topicfs::format::control::{ControlError as _, ControlType as _, EndTxnMarker as _};
use topicfs::format::crc32c::{Crc32c as _, crc32c as _};
use topicfs::format::file_kind::FileKind as _;
use topicfs::format::index::IndexEnd::{Clean as _, Damaged as _, Zeros as _};
use topicfs::format::index::{
    AbortedTxn as _, IndexEnd as _, OFFSET_ENTRY_LEN as _, OffsetEntry as _, OffsetIndex as _,
    StoredOffsetEntry as _, StoredTimeEntry as _, TIME_ENTRY_LEN as _, TXN_ENTRY_LEN as _, TimeEntry as _,
    TimeIndex as _, TxnIndex as _, relative as _,
};
use topicfs::format::kraft_control::{
    Endpoint as _, KraftVersion as _, KraftVoters as _, LeaderChange as _, SnapshotFooter as _,
    SnapshotHeader as _, Voter as _,
};
use topicfs::format::message_set::{BadMessages as _, MessageInfo as _};
use topicfs::format::metadata_record::MetadataFault::{Frame as _, Record as _, Utf8 as _};
use topicfs::format::metadata_record::MetadataRecord::{
    AbortTransaction as _, BeginTransaction as _, Config as _, EndTransaction as _, Other as _,
    RemoveTopic as _, Topic as _,
};
use topicfs::format::metadata_record::Resource::{Broker as _, Other as _, Topic as _};
use topicfs::format::metadata_record::{MetadataFault as _, MetadataRecord as _, Resource as _};
use topicfs::format::names::FileState::{Cleaned as _, Deleted as _, Live as _, Swap as _};
use topicfs::format::names::FileType::{
    Log as _, OffsetIndex as _, Snapshot as _, TimeIndex as _, TxnIndex as _,
};
use topicfs::format::names::Kind::{Current as _, Delete as _, Future as _, Stray as _};
use topicfs::format::names::Packing::{Encrypted as _, Gzip as _, Zstd as _};
use topicfs::format::names::TieredType::{File as _, Indexes as _, LeaderEpochs as _, RsmManifest as _};
use topicfs::format::names::{
    BOOTSTRAP_CHECKPOINT as _, CLEAN_SHUTDOWN as _, CLEANER_OFFSETS as _, FileState as _, FileType as _,
    HIGH_WATERMARKS as _, INTERNAL_TOPICS as _, Kind as _, KraftSnapshot as _, LEADER_EPOCHS as _, LOCK as _,
    LOG_STARTS as _, MAX_DIR_LEN as _, MAX_TOPIC_LEN as _, META_PROPERTIES as _, METADATA_TOPIC as _,
    METADATA_TOPIC_2_8 as _, OFFSET_CHECKPOINTS as _, PARTITION_METADATA as _, PackedSegment as _,
    Packing as _, PartitionDir as _, QUORUM_STATE as _, RECOVERY_POINTS as _, REMOTE_INDEX_CACHE as _,
    RemoteIndexFile as _, SegmentFile as _, TIERED_STORE as _, TieredDir as _, TieredFile as _,
    TieredTopicDir as _, TieredType as _, is_valid_topic as _,
};
use topicfs::format::node_record::NodeRecord as _;
use topicfs::format::node_record::NodeRecord::{Registered as _, Replicas as _, Unregistered as _};
use topicfs::format::partition_metadata::PartitionMetadataError::{
    Empty as _, Line as _, NotText as _, TopicId as _, Version as _, ZeroTopicId as _,
};
use topicfs::format::partition_metadata::{PartitionMetadataError as _, format as _, parse as _};
use topicfs::format::properties::PropertiesError::{
    Escape as _, Missing as _, Number as _, Uuid as _, Version as _,
};
use topicfs::format::properties::{MetaProperties as _, Properties as _, PropertiesError as _};
use topicfs::format::record::TimestampType::{CreateTime as _, LogAppendTime as _, NoTimestamp as _};
use topicfs::format::record::{Header as _, Headers as _, Record as _, TimestampType as _};
use topicfs::format::schema::InternalTopic::{
    ClusterMetadata as _, Offsets as _, RemoteLog as _, ShareState as _, Transactions as _,
};
use topicfs::format::schema::SchemaFault::{Frame as _, Record as _, Type as _, Version as _};
use topicfs::format::schema::Value::{
    Bool as _, Bytes as _, Float as _, List as _, Null as _, Number as _, Struct as _, Text as _, Uuid as _,
};
use topicfs::format::schema::{
    Decoded as _, InternalTopic as _, SchemaFault as _, Value as _, decode_framed as _, decode_key as _,
    decode_value as _,
};
use topicfs::format::snapshot::SnapshotError::{Checksum as _, Count as _, Short as _, Version as _};
use topicfs::format::snapshot::{
    ENTRY_LEN as _, HEADER_LEN as _, LastBatch as _, ProducerEntry as _, SnapshotError as _, format as _,
    has_counted_length as _, parse as _, parse_unchecked as _,
};
use topicfs::format::unchecked::UncheckedHeader::{Batch as _, Message as _};
use topicfs::format::unchecked::{
    BatchHeader as _, MessageHeader as _, UncheckedHeader as _, UncheckedMessage as _,
    UncheckedMessages as _, UncheckedRecord as _, UncheckedRecords as _,
};
use topicfs::format::uuid::{Uuid as _, UuidError as _};
use topicfs::format::{
    batch as _, batch_builder as _, batch_rewriter as _, checkpoint as _, compression as _, control as _,
    crc32c as _, file_kind as _, index as _, kraft_control as _, message_set as _, metadata_record as _,
    names as _, node_record as _, partition_metadata as _, properties as _, record as _, schema as _,
    snapshot as _, unchecked as _, uuid as _,
};
use topicfs::fs::FsError::{
    BadName as _, BadPartition as _, Exists as _, IsADirectory as _, NoAttribute as _, NoAttributes as _,
    NotADirectory as _, NotFound as _, Open as _, ReadOnly as _, Refused as _, Source as _, Topic as _,
    Unknown as _, UnknownHandle as _, View as _, Write as _,
};
use topicfs::fs::Node::{
    All as _, Brokers as _, Control as _, ControlFile as _, Coordinator as _, Ignore as _, Of as _,
    OfAll as _, Partition as _, Readme as _, Root as _, Schema as _, Schemas as _, Topic as _,
    TopicAppend as _, TopicInfo as _, Topics as _,
};
use topicfs::fs::appending::due::ReasonToKeep::{
    DamagedMetadata as _, Internal as _, NeverCompacted as _, OldMetadata as _, OtherTopic as _, Tiered as _,
    UnknownDefaults as _, UnknownPolicy as _, UnknownRetention as _, Unreadable as _,
};
use topicfs::fs::appending::due::Trust::{Full as _, OfOneNode as _};
use topicfs::fs::appending::due::{
    Due as _, Evidence as _, KAFKAS_DEFAULT as _, ReasonToKeep as _, Trust as _, has_own_policy as _,
};
use topicfs::fs::appending::topics::cluster_of as _;
use topicfs::fs::appending::{
    AppendFile as _, Writing as _, chosen_config as _, due as _, replicas_warning as _, topics as _,
};
use topicfs::fs::attributes::caching::Lasting::{AsItsName as _, Changing as _, Final as _};
use topicfs::fs::attributes::caching::ReadMode::{Cached as _, Direct as _, Source as _, Stream as _};
use topicfs::fs::attributes::caching::Reading::{Cached as _, Direct as _, Source as _, Stream as _};
use topicfs::fs::attributes::caching::Validity::{AsItsName as _, Changing as _, Final as _};
use topicfs::fs::attributes::caching::{
    Lasting as _, NAME_TTL as _, ReadMode as _, Reading as _, Validity as _,
};
use topicfs::fs::attributes::rights::{Readers as _, User as _};
use topicfs::fs::attributes::{
    Attributes as _, Owner as _, caching as _, record_time as _, rights as _, sizes as _, source_time as _,
    stat as _,
};
use topicfs::fs::by_key::KeyListing as _;
use topicfs::fs::caching::Lasting::{AsItsName as _, Changing as _, Final as _};
use topicfs::fs::caching::ReadMode::{Cached as _, Direct as _, Source as _, Stream as _};
use topicfs::fs::caching::Reading::{Cached as _, Direct as _, Source as _, Stream as _};
use topicfs::fs::caching::Validity::{AsItsName as _, Changing as _, Final as _};
use topicfs::fs::caching::{Lasting as _, NAME_TTL as _, ReadMode as _, Reading as _, Validity as _};
use topicfs::fs::content::files::{
    BY_KEY_README as _, BY_OFFSET_README as _, BY_TIME_README as _, FOR_APPENDING as _, OFFSETS_README as _,
    READ_ONLY as _, README as _, control_file as _, partition_problems as _,
};
use topicfs::fs::content::manifest::ManifestText as _;
use topicfs::fs::content::overview::OverviewForm as _;
use topicfs::fs::content::overview::OverviewForm::{Json as _, Text as _};
use topicfs::fs::content::readmes::{
    BY_KEY as _, BY_OFFSET as _, BY_TIME as _, FOR_APPENDING as _, OFFSETS as _, READ_ONLY as _, README as _,
    ignore as _,
};
use topicfs::fs::content::{RecordContent as _, files as _, manifest as _, overview as _, readmes as _};
use topicfs::fs::coordinators::CoordinatorNode::{
    Group as _, Groups as _, GroupsJsonl as _, GroupsTsv as _, OfGroup as _, OfTopic as _, Transactions as _,
};
use topicfs::fs::coordinators::GroupFile::{
    Commits as _, Info as _, Members as _, Next as _, Offsets as _, Standing as _,
};
use topicfs::fs::coordinators::{CoordinatorNode as _, GroupFile as _, GroupsNow as _};
use topicfs::fs::error::FsError::{
    BadName as _, BadPartition as _, Exists as _, IsADirectory as _, NoAttribute as _, NoAttributes as _,
    NotADirectory as _, NotFound as _, Open as _, ReadOnly as _, Refused as _, Source as _, Topic as _,
    Unknown as _, UnknownHandle as _, View as _, Write as _,
};
use topicfs::fs::error::{BY_OFFSET as _, BY_TIME as _, FsError as _, OFFSETS as _};
use topicfs::fs::files::{
    BY_KEY_README as _, BY_OFFSET_README as _, BY_TIME_README as _, FOR_APPENDING as _, OFFSETS_README as _,
    READ_ONLY as _, README as _, control_file as _, partition_problems as _,
};
use topicfs::fs::follow::Come::{Bytes as _, Nothing as _};
use topicfs::fs::follow::FollowRead::{Bytes as _, Nothing as _};
use topicfs::fs::follow::{
    Come as _, FollowFile as _, FollowRead as _, Seen as _, SourceChanges as _, is_follow as _,
};
use topicfs::fs::forgetting::Forget as _;
use topicfs::fs::forgetting::Forget::{Name as _, Pages as _};
use topicfs::fs::growing::Growing as _;
use topicfs::fs::handles::Content::{
    Append as _, Bytes as _, Directory as _, Dump as _, Filtered as _, Follow as _, KeyHistory as _,
    Keys as _, Manifest as _, Merged as _, RecordFile as _, Source as _, Suspects as _,
};
use topicfs::fs::handles::Read::{Bytes as _, Waits as _};
use topicfs::fs::handles::{
    Content as _, Entry as _, Handle as _, Handles as _, PinnedSegments as _, Read as _,
};
use topicfs::fs::inodes::{Entry as _, Inodes as _};
use topicfs::fs::key_names::NamedKey::{Cut as _, Whole as _};
use topicfs::fs::key_names::{NamedKey as _, build as _, parse as _, parse_whole as _};
use topicfs::fs::manifest::ManifestText as _;
use topicfs::fs::measuring::Measurable::{File as _, Keys as _, Position as _, Time as _};
use topicfs::fs::measuring::{Measurable as _, Measurement as _, Measuring as _};
use topicfs::fs::metrics::requests::Operation::{
    Access as _, Create as _, Fallocate as _, Flush as _, Forget as _, Fsync as _, Getattr as _,
    Getxattr as _, Ioctl as _, Link as _, Listxattr as _, Lookup as _, Lseek as _, Mkdir as _, Mknod as _,
    Open as _, Opendir as _, Poll as _, Read as _, Readdir as _, Release as _, Releasedir as _,
    Removexattr as _, Rename as _, Rmdir as _, Setattr as _, Setxattr as _, Symlink as _, Unlink as _,
    Write as _,
};
use topicfs::fs::metrics::requests::WaitsFor::{
    Directory as _, Name as _, Place as _, Records as _, Room as _, Size as _,
};
use topicfs::fs::metrics::requests::{Operation as _, Requests as _, Wait as _, WaitsFor as _};
use topicfs::fs::metrics::topics::{TopicCounts as _, Topics as _};
use topicfs::fs::metrics::{RemovalCounts as _, Removed as _, requests as _, topics as _};
use topicfs::fs::mounted::Read::{Bytes as _, Waits as _};
use topicfs::fs::mounted::{Fs as _, IsWanted as _, Read as _};
use topicfs::fs::names::ByOffset::{Range as _, Record as _};
use topicfs::fs::names::Place::{After as _, At as _, Before as _, FromEnd as _};
use topicfs::fs::names::RangeEnd::{Before as _, Count as _, Open as _};
use topicfs::fs::names::RecordForm::{Json as _, Key as _, Rendered as _, Value as _};
use topicfs::fs::names::by_key::KeyListing as _;
use topicfs::fs::names::forgetting::Forget as _;
use topicfs::fs::names::forgetting::Forget::{Name as _, Pages as _};
use topicfs::fs::names::grammar::ByOffset::{Range as _, Record as _};
use topicfs::fs::names::grammar::OffsetExpr::{After as _, At as _, Before as _, FromEnd as _};
use topicfs::fs::names::grammar::RangeEnd::{Before as _, Count as _, Open as _};
use topicfs::fs::names::grammar::RecordForm::{Json as _, Key as _, Rendered as _, Value as _};
use topicfs::fs::names::grammar::{
    ByOffset as _, HeadOrTail as _, OffsetExpr as _, RangeEnd as _, RecordForm as _, format_of as _,
    listed_name as _, padded as _, push_escaped as _, push_hex as _,
};
use topicfs::fs::names::inodes::{Entry as _, Inodes as _};
use topicfs::fs::names::key_names::NamedKey::{Cut as _, Whole as _};
use topicfs::fs::names::key_names::{NamedKey as _, build as _, parse as _, parse_whole as _};
use topicfs::fs::names::node::AllItem::{
    ByKey as _, ByKeyReadme as _, ByTime as _, ByTimeReadme as _, Follow as _, Records as _, Times as _,
    Unreadable as _,
};
use topicfs::fs::names::node::AllKind::{
    Key as _, Log as _, Period as _, Range as _, ShownKey as _, Table as _, Tail as _,
};
use topicfs::fs::names::node::ControlFile::{
    Builds as _, Config as _, Manifest as _, Metrics as _, Problems as _, Version as _,
};
use topicfs::fs::names::node::CoordinatorNode::{
    Group as _, Groups as _, GroupsJsonl as _, GroupsTsv as _, OfGroup as _, OfTopic as _, Transactions as _,
};
use topicfs::fs::names::node::FollowStart::{Now as _, Offset as _, Time as _};
use topicfs::fs::names::node::GroupFile::{
    Commits as _, Info as _, Members as _, Next as _, Offsets as _, Standing as _,
};
use topicfs::fs::names::node::Item::{
    Append as _, ByKey as _, ByKeyReadme as _, ByOffset as _, ByOffsetReadme as _, BySegment as _,
    ByTime as _, ByTimeReadme as _, Dump as _, DumpDir as _, Follow as _, Info as _, KeyRecords as _,
    Number as _, Offsets as _, OffsetsReadme as _, Problems as _, Range as _, Record as _, Records as _,
    Segments as _, SourceFile as _, Suspects as _, Table as _, Timed as _, Times as _, Unreadable as _,
};
use topicfs::fs::names::node::Node::{
    All as _, Brokers as _, Control as _, ControlFile as _, Coordinator as _, Ignore as _, Of as _,
    OfAll as _, Partition as _, Readme as _, Root as _, Schema as _, Schemas as _, Topic as _,
    TopicAppend as _, TopicInfo as _, Topics as _,
};
use topicfs::fs::names::node::Number::{
    Earliest as _, Epoch as _, Exactly as _, HighWatermark as _, LastStable as _, Latest as _,
    MaxTimestamp as _,
};
use topicfs::fs::names::node::OverviewForm::{Json as _, Text as _};
use topicfs::fs::names::node::RecordsKind::{Log as _, Range as _, Segment as _, Tail as _};
use topicfs::fs::names::node::Since::{Now as _, Offset as _, Time as _};
use topicfs::fs::names::node::{
    AllItem as _, AllKey as _, AllKind as _, AllRecords as _, ControlFile as _, CoordinatorNode as _,
    DumpOf as _, Follow as _, FollowStart as _, GroupFile as _, Item as _, KeyRecords as _, Node as _,
    Number as _, OverviewForm as _, PartitionKey as _, PeriodFile as _, ROOT_INO as _, RecordRange as _,
    Records as _, RecordsKind as _, Since as _, Timed as _, Times as _, UnreadableName as _,
};
use topicfs::fs::names::suggest::near as _;
use topicfs::fs::names::time_names::Unit::{Days as _, Hours as _, Records as _};
use topicfs::fs::names::time_names::{ByTime as _, Clock as _, Unit as _, instant as _};
use topicfs::fs::names::walk::ReadError::{Fs as _, Write as _};
use topicfs::fs::names::walk::{ExistingPath as _, Found as _, ReadError as _};
use topicfs::fs::names::{
    ByOffset as _, Names as _, Place as _, RangeEnd as _, RecordForm as _, by_key as _, forgetting as _,
    format_of as _, grammar as _, inodes as _, key_names as _, listed_name as _, listing as _, lookup as _,
    node as _, padded as _, push_escaped as _, push_hex as _, suggest as _, time_names as _, walk as _,
};
use topicfs::fs::node::AllItem::{
    ByKey as _, ByKeyReadme as _, ByTime as _, ByTimeReadme as _, Follow as _, Records as _, Times as _,
    Unreadable as _,
};
use topicfs::fs::node::AllKind::{
    Key as _, Log as _, Period as _, Range as _, ShownKey as _, Table as _, Tail as _,
};
use topicfs::fs::node::ControlFile::{
    Builds as _, Config as _, Manifest as _, Metrics as _, Problems as _, Version as _,
};
use topicfs::fs::node::CoordinatorNode::{
    Group as _, Groups as _, GroupsJsonl as _, GroupsTsv as _, OfGroup as _, OfTopic as _, Transactions as _,
};
use topicfs::fs::node::FollowStart::{Now as _, Offset as _, Time as _};
use topicfs::fs::node::GroupFile::{
    Commits as _, Info as _, Members as _, Next as _, Offsets as _, Standing as _,
};
use topicfs::fs::node::Item::{
    Append as _, ByKey as _, ByKeyReadme as _, ByOffset as _, ByOffsetReadme as _, BySegment as _,
    ByTime as _, ByTimeReadme as _, Dump as _, DumpDir as _, Follow as _, Info as _, KeyRecords as _,
    Number as _, Offsets as _, OffsetsReadme as _, Problems as _, Range as _, Record as _, Records as _,
    Segments as _, SourceFile as _, Suspects as _, Table as _, Timed as _, Times as _, Unreadable as _,
};
use topicfs::fs::node::Node::{
    All as _, Brokers as _, Control as _, ControlFile as _, Coordinator as _, Ignore as _, Of as _,
    OfAll as _, Partition as _, Readme as _, Root as _, Schema as _, Schemas as _, Topic as _,
    TopicAppend as _, TopicInfo as _, Topics as _,
};
use topicfs::fs::node::Number::{
    Earliest as _, Epoch as _, Exactly as _, HighWatermark as _, LastStable as _, Latest as _,
    MaxTimestamp as _,
};
use topicfs::fs::node::OverviewForm::{Json as _, Text as _};
use topicfs::fs::node::RecordsKind::{Log as _, Range as _, Segment as _, Tail as _};
use topicfs::fs::node::Since::{Now as _, Offset as _, Time as _};
use topicfs::fs::node::{
    AllItem as _, AllKey as _, AllKind as _, AllRecords as _, ControlFile as _, CoordinatorNode as _,
    DumpOf as _, Follow as _, FollowStart as _, GroupFile as _, Item as _, KeyRecords as _, Node as _,
    Number as _, OverviewForm as _, PartitionKey as _, PeriodFile as _, ROOT_INO as _, RecordRange as _,
    Records as _, RecordsKind as _, Since as _, Timed as _, Times as _, UnreadableName as _,
};
use topicfs::fs::open_files::follow::Come::{Bytes as _, Nothing as _};
use topicfs::fs::open_files::follow::FollowRead::{Bytes as _, Nothing as _};
use topicfs::fs::open_files::follow::{
    Come as _, FollowFile as _, FollowRead as _, Seen as _, SourceChanges as _, is_follow as _,
};
use topicfs::fs::open_files::growing::Growing as _;
use topicfs::fs::open_files::handles::Content::{
    Append as _, Bytes as _, Directory as _, Dump as _, Filtered as _, Follow as _, KeyHistory as _,
    Keys as _, Manifest as _, Merged as _, RecordFile as _, Source as _, Suspects as _,
};
use topicfs::fs::open_files::handles::Read::{Bytes as _, Waits as _};
use topicfs::fs::open_files::handles::{
    Content as _, Entry as _, Handle as _, Handles as _, PinnedSegments as _, Read as _,
};
use topicfs::fs::open_files::measuring::Measurable::{File as _, Keys as _, Position as _, Time as _};
use topicfs::fs::open_files::measuring::{Measurable as _, Measurement as _, Measuring as _};
use topicfs::fs::open_files::waiting::IsWanted as _;
use topicfs::fs::open_files::{
    OpenFiles as _, follow as _, growing as _, handles as _, measuring as _, waiting as _,
};
use topicfs::fs::options::Access::{FromSource as _, OwnerOnly as _};
use topicfs::fs::options::ByTime::{Exact as _, Near as _};
use topicfs::fs::options::Cache::{Off as _, On as _};
use topicfs::fs::options::CleanupPolicy::{Compact as _, CompactAndDelete as _, Delete as _, None as _};
use topicfs::fs::options::CompressionType::{
    Gzip as _, Lz4 as _, Producer as _, Snappy as _, Uncompressed as _, Zstd as _,
};
use topicfs::fs::options::From::{FirstSegment as _, LogStart as _};
use topicfs::fs::options::Isolation::{ReadCommitted as _, ReadUncommitted as _};
use topicfs::fs::options::Listing::{Full as _, Names as _};
use topicfs::fs::options::OnDamage::{Error as _, Skip as _};
use topicfs::fs::options::Partitioner::{Auto as _, Crc32 as _, Fnv1a as _, Keep as _, Murmur2 as _};
use topicfs::fs::options::Passthrough::{Always as _, Never as _, ReadOnly as _};
use topicfs::fs::options::TimestampType::{CreateTime as _, LogAppendTime as _};
use topicfs::fs::options::UpTo::{HighWatermark as _, LogEnd as _};
use topicfs::fs::options::topic_configs::{
    CLEANUP_POLICY as _, RETENTION_BYTES as _, RETENTION_MS as _, TopicConfigs as _, UnreadableConfig as _,
};
use topicfs::fs::options::topic_options::{
    CONFIGS as _, OfTopic as _, TopicChoices as _, TopicOptions as _, TopicPattern as _, TopicRule as _,
};
use topicfs::fs::options::{
    Access as _, ByTime as _, Cache as _, CleanupPolicy as _, CompressionType as _, From as _,
    Isolation as _, Listing as _, OnDamage as _, Options as _, Partitioner as _, Passthrough as _,
    TimestampType as _, UpTo as _, topic_configs as _, topic_options as _,
};
use topicfs::fs::overview::OverviewForm as _;
use topicfs::fs::overview::OverviewForm::{Json as _, Text as _};
use topicfs::fs::request::Request as _;
use topicfs::fs::time_names::Unit::{Days as _, Hours as _, Records as _};
use topicfs::fs::time_names::{ByTime as _, Clock as _, Unit as _, instant as _};
use topicfs::fs::topic_configs::{
    CLEANUP_POLICY as _, RETENTION_BYTES as _, RETENTION_MS as _, TopicConfigs as _, UnreadableConfig as _,
};
use topicfs::fs::topic_options::{
    CONFIGS as _, OfTopic as _, TopicChoices as _, TopicOptions as _, TopicPattern as _, TopicRule as _,
};
use topicfs::fs::topics::cluster_of as _;
use topicfs::fs::waiting::IsWanted as _;
use topicfs::fs::walk::ReadError::{Fs as _, Write as _};
use topicfs::fs::walk::{ExistingPath as _, Found as _, ReadError as _};
use topicfs::fs::{
    Fs as _, FsError as _, Node as _, appending as _, attributes as _, by_key as _, caching as _,
    content as _, coordinators as _, error as _, files as _, follow as _, forgetting as _, growing as _,
    handles as _, inodes as _, key_names as _, listing as _, lookup as _, manifest as _, measuring as _,
    metrics as _, mounted as _, names as _, node as _, open_files as _, options as _, overview as _,
    request as _, stat as _, time_names as _, topic_configs as _, topic_options as _, topics as _,
    waiting as _, walk as _,
};
use topicfs::fuse::forget::begin as _;
use topicfs::fuse::touch::begin as _;
use topicfs::fuse::{Adapter as _, forget as _, request_threads as _, touch as _};
use topicfs::log::LogError::{Io as _, NotASource as _, Stale as _, TransactionsChanged as _};
use topicfs::log::append::appender::AppendError::{
    Broken as _, Closed as _, Cluster as _, Gone as _, LockLost as _, Log as _, NoKey as _, NoPartition as _,
    OpenTransaction as _, Partly as _, RequestTooLarge as _, TooLarge as _, Truncated as _, Unconfirmed as _,
    Unopened as _,
};
use topicfs::log::append::appender::{AppendError as _, Appender as _, Appending as _};
use topicfs::log::append::config::{LogConfig as _, NEVER as _};
use topicfs::log::append::lock::LockError::{Held as _, Io as _, NoLocks as _};
use topicfs::log::append::lock::{DirectoryLock as _, LockError as _};
use topicfs::log::append::owned::OpenError::{Log as _, NeedsRecovery as _, Recovery as _};
use topicfs::log::append::owned::OwnError::{Checkpoint as _, Lock as _, Log as _};
use topicfs::log::append::owned::{
    OpenError as _, OwnError as _, OwnedDirectory as _, PartitionPlan as _, Recovered as _, known_in as _,
    plan_recovery as _, recovery_input_in as _, survey as _,
};
use topicfs::log::append::producer::{
    ChosenConfig as _, PartitionProducer as _, ProducerConfig as _, Producing as _, is_content_refused as _,
};
use topicfs::log::append::recovery::CutKind::{
    BelowStart as _, Damaged as _, Replaced as _, Torn as _, Zero as _,
};
use topicfs::log::append::recovery::OpenError::{Log as _, NeedsRecovery as _, Recovery as _};
use topicfs::log::append::recovery::RecoveryError::{Log as _, NoFile as _, Packed as _};
use topicfs::log::append::recovery::{
    Cut as _, CutKind as _, Known as _, Lost as _, LostBatches as _, OpenError as _, Plan as _,
    RecoveryError as _, RecoveryInput as _,
};
use topicfs::log::append::remote::RemoteCluster as _;
use topicfs::log::append::sink::Sink::{Cluster as _, Log as _, Topic as _};
use topicfs::log::append::sink::SinkAppending::{Cluster as _, Log as _, Topic as _};
use topicfs::log::append::sink::{Sink as _, SinkAppending as _};
use topicfs::log::append::topics::TopicError::{Collision as _, Log as _, Name as _};
use topicfs::log::append::topics::{TopicError as _, check_name as _, new_topic_id as _, topic_id as _};
use topicfs::log::append::written_down::{
    CheckpointFileError as _, Checkpoints as _, WrittenDown as _, current_partitions as _, partitions as _,
};
use topicfs::log::append::{
    appender as _, config as _, lock as _, now as _, owned as _, producer as _, recovery as _, remote as _,
    sink as _, topics as _, written_down as _,
};
use topicfs::log::archive::ArchiveOptions as _;
use topicfs::log::batches::entries::Resume::{At as _, End as _};
use topicfs::log::batches::entries::Step::{Entry as _, Short as _, TooSmall as _};
use topicfs::log::batches::entries::{Entries as _, Entry as _, Resume as _, Step as _};
use topicfs::log::batches::heads::{
    begins_below as _, begins_with_batch as _, begins_within_set as _, first_offset as _,
    looks_like_batch as _, looks_like_text as _, packing_of as _,
};
use topicfs::log::batches::index_check::TimeFault::{NotFound as _, Timestamp as _};
use topicfs::log::batches::index_check::Verdict::{Right as _, Undecided as _, Wrong as _};
use topicfs::log::batches::index_check::{
    TimeFault as _, TimedBatch as _, Verdict as _, judge_offset as _, judge_time as _,
};
use topicfs::log::batches::scan::Fault::{
    Batch as _, Order as _, OutOfPlace as _, Size as _, Swapped as _, TooLarge as _, Torn as _,
};
use topicfs::log::batches::scan::Step::{Batch as _, Damage as _, End as _};
use topicfs::log::batches::scan::Tail::{Bad as _, Clean as _, Torn as _, Zero as _};
use topicfs::log::batches::scan::{
    BatchHead as _, Context as _, Damage as _, Fault as _, LastBatchRead as _, Scanner as _, Start as _,
    Step as _, Tail as _,
};
use topicfs::log::batches::start::{Context as _, Start as _};
use topicfs::log::batches::suspects::Doubt::{Checksum as _, Frame as _, Place as _};
use topicfs::log::batches::suspects::{Doubt as _, Suspect as _, for_each as _};
use topicfs::log::batches::{
    entries as _, heads as _, index_check as _, scan as _, start as _, suspects as _,
};
use topicfs::log::bounded::lru as _;
use topicfs::log::catalog::{Catalog as _, SourceOptions as _, Tree as _};
use topicfs::log::cluster::Layer::{
    AllBrokers as _, Broker as _, Default as _, ServerProperties as _, Topic as _,
};
use topicfs::log::cluster::broker_files::{BrokerFiles as _, Places as _};
use topicfs::log::cluster::image::{Configs as _, Metadata as _, Replay as _, Replicas as _, Topic as _};
use topicfs::log::cluster::metadata::{Configs as _, Metadata as _, Replay as _, Replicas as _, Topic as _};
use topicfs::log::cluster::metadata_log::MetadataLog as _;
use topicfs::log::cluster::places::{BrokerFiles as _, Places as _};
use topicfs::log::cluster::synonyms::{is_default_of_topics as _, topic_configs as _};
use topicfs::log::cluster::{
    Cluster as _, ClusterConfigs as _, Layer as _, TopicInCluster as _, broker_files as _, image as _,
    metadata as _, metadata_log as _, places as _, synonyms as _,
};
use topicfs::log::coordinators::groups::GroupType::{Classic as _, Consumer as _, Share as _, Streams as _};
use topicfs::log::coordinators::groups::{Committed as _, Group as _, GroupType as _, SharedTopic as _};
use topicfs::log::coordinators::last_records::{
    LastRecord as _, LastRecords as _, OFFSET_COMMITS as _, OwnerRecords as _, Table as _,
};
use topicfs::log::coordinators::members::AssignedTopic::{Id as _, Name as _, Subtopology as _};
use topicfs::log::coordinators::members::{AssignedTopic as _, CurrentAssignment as _, Member as _};
use topicfs::log::coordinators::open_transactions::OpenTransactions as _;
use topicfs::log::coordinators::share_state::{ShareOffset as _, ShareOffsets as _, offsets as _};
use topicfs::log::coordinators::spread::{KnownNames as _, Spread as _, Undescribed as _};
use topicfs::log::coordinators::state_topic::{StateTopic as _, Unreadable as _, copies as _};
use topicfs::log::coordinators::transactional_ids::TransactionalId as _;
use topicfs::log::coordinators::{
    CoordinatorEntries as _, Coordinators as _, LogEnds as _, OFFSETS_TOPIC as _, PartitionCount as _,
    SHARE_TOPIC as _, TRANSACTIONS_TOPIC as _, groups as _, last_records as _, members as _,
    open_transactions as _, share_state as _, spread as _, state_topic as _, transactional_ids as _,
};
use topicfs::log::counter::Counter as _;
use topicfs::log::derived::epochs::{EpochRecovery as _, Epochs as _};
use topicfs::log::derived::indexing::{
    Appended as _, DEFAULT_INTERVAL_BYTES as _, Due as _, IndexBuilder as _, IndexBytes as _,
    MAX_SEGMENT_BYTES as _, NewEntries as _,
};
use topicfs::log::derived::producers::ProducerFault::{NoMarker as _, OutsideTransaction as _};
use topicfs::log::derived::producers::{Contents as _, Marker as _, ProducerFault as _, Producers as _};
use topicfs::log::derived::{epochs as _, indexing as _, producers as _};
use topicfs::log::diff::exchange::{
    Asked as _, EpochQuery as _, OnPaper as _, PredictedTruncation as _, Replica as _, truncation as _,
};
use topicfs::log::diff::{
    Comparison as _, Copy as _, Count as _, Divergence as _, Parting as _, exchange as _,
};
use topicfs::log::error::LogError as _;
use topicfs::log::error::LogError::{Io as _, NotASource as _, Stale as _, TransactionsChanged as _};
use topicfs::log::files::access::{Access as _, copy_to_files as _};
use topicfs::log::files::disk::{
    Disk as _, DiskFile as _, SYNCS as _, SystemDisk as _, TEMPORARY as _, cut as _, failed as _,
    give_to_owner as _, remove_if_there as _, rename_if_there as _, replace as _, sync_directory as _,
    write_all as _, write_whole as _,
};
use topicfs::log::files::durable::{NewFile as _, create_directory as _, sync_directory as _, write as _};
use topicfs::log::files::hashing::{HashedFile as _, Sum as _};
use topicfs::log::files::page_cache::{DEFAULT_LIMIT as _, PageCache as _, Pages as _};
use topicfs::log::files::pool::FilePool as _;
use topicfs::log::files::remote::FileSystem as _;
use topicfs::log::files::remote::FileSystem::{Local as _, Overlay as _, Remote as _};
use topicfs::log::files::sys::{
    begin_writing_out as _, effective_uid as _, is_any_cached as _, lock_on as _, lower_io_priority as _,
    next_data as _, page_size as _, try_lock as _, unlock as _,
};
use topicfs::log::files::unpacked::{Room as _, SetAside as _, UnpackedFiles as _, head as _};
use topicfs::log::files::{
    BYTES_READ as _, Entry as _, FileId as _, FilePool as _, FileState as _, OpenFile as _, ReadAt as _,
    SegmentId as _, Sequential as _, SourceFile as _, access as _, changed as _, disk as _, durable as _,
    hashing as _, head_of as _, is_young as _, open as _, open_with_metadata as _, page_cache as _,
    pool as _, read_dir as _, read_full as _, read_small as _, real as _, remote as _, sys as _,
    unpacked as _,
};
use topicfs::log::glance::{Glance as _, QuickSummary as _};
use topicfs::log::keys::hash::{LONG_KEY as _, hash as _, of_long as _};
use topicfs::log::keys::{
    BuildOptions as _, Entries as _, Entry as _, KeyIndex as _, KeySpace as _, Means as _, Merged as _,
    batch as _, hash as _, index_error as _,
};
use topicfs::log::listed::{Listings as _, SharedSource as _};
use topicfs::log::manifest::Depth::{Checksum as _, Contents as _};
use topicfs::log::manifest::Links::{Followed as _, Listed as _};
use topicfs::log::manifest::{
    Contents as _, DamageSummary as _, Depth as _, Distinct as _, Entry as _, Examination as _, Item as _,
    Links as _, examine as _, list as _, paths as _,
};
use topicfs::log::metadata::Layer::{
    AllBrokers as _, Broker as _, Default as _, ServerProperties as _, Topic as _,
};
use topicfs::log::metadata::broker_files::{BrokerFiles as _, Places as _};
use topicfs::log::metadata::image::{Configs as _, Metadata as _, Replay as _, Replicas as _, Topic as _};
use topicfs::log::metadata::metadata::{Configs as _, Metadata as _, Replay as _, Replicas as _, Topic as _};
use topicfs::log::metadata::metadata_log::MetadataLog as _;
use topicfs::log::metadata::places::{BrokerFiles as _, Places as _};
use topicfs::log::metadata::synonyms::{is_default_of_topics as _, topic_configs as _};
use topicfs::log::metadata::{
    Cluster as _, ClusterConfigs as _, Layer as _, TopicInCluster as _, broker_files as _, image as _,
    metadata as _, metadata_log as _, places as _, synonyms as _,
};
use topicfs::log::partition::Origin::{Directory as _, Elsewhere as _, File as _};
use topicfs::log::partition::{Found as _, LocatedBatch as _, Origin as _, Partition as _};
use topicfs::log::problem::Kind::{
    Backup as _, BadRecords as _, Checkpoint as _, Cluster as _, Copy as _, Damaged as _, Epochs as _,
    Foreign as _, Gap as _, Hole as _, Index as _, Leftover as _, LostEnd as _, MaxTimestamp as _,
    Metadata as _, Misplaced as _, Missing as _, More as _, Name as _, NotDecoded as _, NotText as _,
    Overflow as _, Overlap as _, Packed as _, Preallocated as _, Refused as _, Remark as _, Snapshot as _,
    TimeIndex as _, TooLarge as _, TornTail as _, TxnIndex as _, Unfinished as _, UnknownFormat as _,
    Unread as _, Unreadable as _, ZeroTail as _, Zeros as _,
};
use topicfs::log::problem::Severity::{Note as _, Problem as _};
use topicfs::log::problem::{Kind as _, Problem as _, Severity as _};
use topicfs::log::quick_summary::{Glance as _, QuickSummary as _};
use topicfs::log::salvage::LeaderEpochs::{Keep as _, Reset as _};
use topicfs::log::salvage::Writing::{Files as _, Nothing as _};
use topicfs::log::salvage::copy::partition as _;
use topicfs::log::salvage::plan::PlanError::{
    Conflict as _, Directory as _, Log as _, NoMatch as _, Pattern as _,
};
use topicfs::log::salvage::plan::{
    DataDirectory as _, Job as _, Plan as _, PlanError as _, check_destination as _, plan as _,
};
use topicfs::log::salvage::report::Weight::{Harmless as _, Loss as _};
use topicfs::log::salvage::report::{
    CopiedCounts as _, Kept as _, Left as _, LeftOut as _, LostPart as _, Offsets as _, OmittedFile as _,
    PartitionReport as _, Report as _, Weight as _,
};
use topicfs::log::salvage::{
    LeaderEpochs as _, Options as _, Writing as _, copy as _, plan as _, report as _,
};
use topicfs::log::segment::beside::{
    Beside as _, MAX_INDEX_BYTES as _, SiblingFiles as _, WholeFile as _, base_of_name as _, real as _,
    sibling as _,
};
use topicfs::log::segment::entries::Resume::{At as _, End as _};
use topicfs::log::segment::entries::Step::{Entry as _, Short as _, TooSmall as _};
use topicfs::log::segment::entries::{Entries as _, Entry as _, Resume as _, Step as _};
use topicfs::log::segment::facts::{Facts as _, Shown as _, VisibleRecords as _};
use topicfs::log::segment::file_state::{Farthest as _, Reached as _, may_be_written as _};
use topicfs::log::segment::heads::{
    begins_below as _, begins_with_batch as _, begins_within_set as _, first_offset as _, head_of as _,
    looks_like_batch as _, looks_like_text as _, packing_of as _,
};
use topicfs::log::segment::index_check::TimeFault::{NotFound as _, Timestamp as _};
use topicfs::log::segment::index_check::Verdict::{Right as _, Undecided as _, Wrong as _};
use topicfs::log::segment::index_check::{
    TimeFault as _, TimedBatch as _, Verdict as _, judge_offset as _, judge_time as _,
};
use topicfs::log::segment::scan::Fault::{
    Batch as _, Order as _, OutOfPlace as _, Size as _, Swapped as _, TooLarge as _, Torn as _,
};
use topicfs::log::segment::scan::Step::{Batch as _, Damage as _, End as _};
use topicfs::log::segment::scan::Tail::{Bad as _, Clean as _, Torn as _, Zero as _};
use topicfs::log::segment::scan::{
    BatchHead as _, Context as _, Damage as _, Fault as _, LastBatchRead as _, Scanner as _, Start as _,
    Step as _, Tail as _,
};
use topicfs::log::segment::seen::{Farthest as _, Reached as _, may_be_written as _};
use topicfs::log::segment::start::{Context as _, Start as _};
use topicfs::log::segment::suspects::Doubt::{Checksum as _, Frame as _, Place as _};
use topicfs::log::segment::suspects::{Doubt as _, Suspect as _, for_each as _};
use topicfs::log::segment::time_hint::next_time as _;
use topicfs::log::segment::times::{TimeMatch as _, Timed as _, Times as _};
use topicfs::log::segment::{
    LogFile as _, Segment as _, SegmentEnd as _, SegmentUid as _, base_of_name as _, beside as _,
    entries as _, facts as _, file_state as _, heads as _, index_check as _, scan as _, seen as _,
    start as _, suspects as _, time_hint as _, times as _,
};
use topicfs::log::side_by_side::Crew as _;
use topicfs::log::side_threads::SideThread as _;
use topicfs::log::side_threads::SideThread::{
    Check as _, Close as _, Cluster as _, List as _, Summarize as _,
};
use topicfs::log::sidecar::{Payload as _, Sidecars as _, WORTH_SAVING as _};
use topicfs::log::signal::Signal as _;
use topicfs::log::source::Bound::{HighWatermark as _, LogEnd as _, LogStart as _};
use topicfs::log::source::Cost::{Fetched as _, Local as _, Missing as _};
use topicfs::log::source::Origin::{Directory as _, Elsewhere as _, File as _};
use topicfs::log::source::ReadCost::{Download as _, Local as _, Range as _};
use topicfs::log::source::TimeQuery::{AtOrAfter as _, Largest as _};
use topicfs::log::source::checkpoints::{CheckpointFile as _, Checkpoints as _, Offsets as _};
use topicfs::log::source::cluster::{CLUSTER_SCHEME as _, ClusterSource as _, settings_of as _};
use topicfs::log::source::local::checkpoints::{CheckpointFile as _, Checkpoints as _, Offsets as _};
use topicfs::log::source::local::tiered::{TieredPartition as _, of_directory as _, partitions as _};
use topicfs::log::source::local::{
    LocalSource as _, checkpoints as _, data_directories as _, partition_at as _, segment_at as _,
    tiered as _,
};
use topicfs::log::source::services::Layer::{
    AllBrokers as _, Broker as _, Default as _, ServerProperties as _, Topic as _,
};
use topicfs::log::source::services::{Layer as _, Services as _, TopicConfigs as _, TopicInCluster as _};
use topicfs::log::source::tiered::{TieredPartition as _, of_directory as _, partitions as _};
use topicfs::log::source::{
    Bound as _, CLUSTER_HAS_NO_FILES as _, Cost as _, FileState as _, KnownBound as _, OpenFile as _,
    Origin as _, PartitionInfo as _, PartitionList as _, ReadCost as _, SegmentId as _, SegmentInfo as _,
    SharedSource as _, Source as _, SourceOptions as _, TimeAnswer as _, TimeQuery as _, Tree as _,
    Version as _, checkpoints as _, cluster as _, data_directories as _, local as _, services as _,
    tiered as _,
};
use topicfs::log::touches::Touched::{Any as _, Logs as _};
use topicfs::log::touches::{Touched as _, Touches as _};
use topicfs::log::transactions::decided::{
    Aborted as _, Decided as _, OpenTxn as _, TransactionOutcomes as _,
};
use topicfs::log::transactions::events::TxnEventKind::{Abort as _, Commit as _, Data as _};
use topicfs::log::transactions::events::{TxnEvent as _, TxnEventKind as _, TxnEvents as _};
use topicfs::log::transactions::nearby::NearbyTransactions as _;
use topicfs::log::transactions::outcomes::{
    Aborted as _, Decided as _, OpenTxn as _, TransactionOutcomes as _,
};
use topicfs::log::transactions::{
    Aborted as _, Decided as _, OpenTxn as _, TransactionOutcomes as _, Transactions as _, decided as _,
    events as _, nearby as _, open_at_end as _, outcomes as _,
};
use topicfs::log::upkeep::compaction::CompactionError::{
    Damaged as _, HalfDone as _, Log as _, MapTooSmall as _, Stopped as _, WithoutKey as _,
};
use topicfs::log::upkeep::compaction::range::Limit::{Active as _, LastStable as _, Young as _};
use topicfs::log::upkeep::compaction::range::Verdict::{
    Dirty as _, Nothing as _, Overdue as _, TooClean as _,
};
use topicfs::log::upkeep::compaction::range::{
    Cleanable as _, Limit as _, Log as _, Times as _, Verdict as _,
};
use topicfs::log::upkeep::compaction::{
    Callbacks as _, Compacted as _, Compaction as _, CompactionError as _, DEFAULT_MAP_BYTES as _,
    PRODUCER_EXPIRATION_MS as _, RoundCounts as _, Settings as _, Watcher as _, range as _,
};
use topicfs::log::upkeep::destination::{DestinationError as _, UNFINISHED as _, check as _};
use topicfs::log::upkeep::listing::TimeSource::{File as _, Log as _, TimeIndex as _};
use topicfs::log::upkeep::listing::{
    Largest as _, LargestTimestamp as _, ListedSegment as _, TimeSource as _, segments as _,
};
use topicfs::log::upkeep::policy::{Policy as _, Ratio as _};
use topicfs::log::upkeep::reindex::Output::{Disk as _, Nowhere as _};
use topicfs::log::upkeep::reindex::ReindexError::{Log as _, Recovery as _, Swap as _};
use topicfs::log::upkeep::reindex::To::{Disk as _, Nowhere as _};
use topicfs::log::upkeep::reindex::{
    Made as _, Output as _, RebuiltFile as _, ReindexError as _, Reindexed as _, Sizes as _, To as _,
    elsewhere as _, in_place as _,
};
use topicfs::log::upkeep::removal::Due as _;
use topicfs::log::upkeep::removal::Due::{All as _, Now as _};
use topicfs::log::upkeep::retention::Reason::{BelowStart as _, TooLarge as _, TooOld as _};
use topicfs::log::upkeep::retention::Stay::{
    AboveHighWatermark as _, Empty as _, Future as _, NoPolicy as _, Unlimited as _, Young as _,
};
use topicfs::log::upkeep::retention::StayReason::{
    AboveHighWatermark as _, Empty as _, Future as _, NoPolicy as _, Unlimited as _, Young as _,
};
use topicfs::log::upkeep::retention::{Decision as _, Log as _, Reason as _, Stay as _, StayReason as _};
use topicfs::log::upkeep::survey::{Bounds as _, OpenLog as _, Survey as _};
use topicfs::log::upkeep::tiered::looks_tiered as _;
use topicfs::log::upkeep::truncation::{Gone as _, RemovedBatches as _, Span as _, Truncation as _};
use topicfs::log::upkeep::work::UpkeepError::{
    Append as _, Compaction as _, HalfDone as _, Log as _, Open as _,
};
use topicfs::log::upkeep::work::{Job as _, Retained as _, RetentionResult as _, UpkeepError as _};
use topicfs::log::upkeep::{
    compaction as _, destination as _, listing as _, policy as _, reindex as _, removal as _, retention as _,
    survey as _, tiered as _, truncation as _, work as _,
};
use topicfs::log::verify::epochs::{
    EpochRun as _, add as _, contradiction as _, going_back as _, unsorted as _,
};
use topicfs::log::verify::offset_index::{
    BatchOffsets as _, OffsetIndexCheck as _, Verdict as _, WrongEntries as _, judge_alone as _,
};
use topicfs::log::verify::time_index::{BatchTimes as _, TimeIndexCheck as _, judge_alone as _};
use topicfs::log::verify::txn_index::{
    Carried as _, CarriedTxns as _, FirstMarker as _, OpenTxns as _, TxnIndexCheck as _, WrongTxn as _,
    judge_alone as _,
};
use topicfs::log::verify::{
    Counts as _, Plan as _, Progress as _, Report as _, cheap_checks as _, epochs as _, is_single_file as _,
    offset_index as _, single_file as _, time_index as _, top_checks as _, txn_index as _,
};
use topicfs::log::watch::{Watch as _, Watched as _};
use topicfs::log::{
    LogError as _, append as _, archive as _, batches as _, bounded as _, catalog as _, cluster as _,
    coordinators as _, counter as _, derived as _, diff as _, error as _, files as _, glance as _, keys as _,
    listed as _, manifest as _, metadata as _, partition as _, problem as _, quick_summary as _,
    salvage as _, segment as _, side_by_side as _, side_threads as _, sidecar as _, signal as _, source as _,
    touches as _, transactions as _, upkeep as _, verify as _, watch as _,
};
use topicfs::mount::MountError::{
    AllowOtherRefused as _, AlreadyMounted as _, AlreadyOurs as _, Dead as _, DeviceRefused as _, Ended as _,
    HidesSource as _, InsideSource as _, Missing as _, NoDevice as _, NoHelper as _, NotADirectory as _,
    NotEmpty as _, Refused as _, Silent as _, SourceInMount as _, Unreachable as _,
};
use topicfs::mount::background::Process::{Child as _, Parent as _};
use topicfs::mount::background::Reporter::{Background as _, Foreground as _};
use topicfs::mount::background::{Process as _, Reporter as _, Waiter as _, split as _};
use topicfs::mount::checks::{
    Mountpoint as _, MountpointOptions as _, Wishes as _, apart as _, check_outside_mounts as _,
    check_overlap as _, device as _, mountpoint as _,
};
use topicfs::mount::log_file::LogFile as _;
use topicfs::mount::mountinfo::{Mount as _, Mounts as _};
use topicfs::mount::ready::notify as _;
use topicfs::mount::session::Unmounted::{Detached as _, Gone as _};
use topicfs::mount::session::{
    MountPlan as _, Mounted as _, Plan as _, Unmounted as _, Unmounter as _, mount as _,
};
use topicfs::mount::signals::Hangup::{Reopens as _, Unmounts as _};
use topicfs::mount::signals::{Hangup as _, Signals as _};
use topicfs::mount::sys::ClosedPipe::{Ends as _, Fails as _};
use topicfs::mount::sys::Fork::{Child as _, Parent as _};
use topicfs::mount::sys::{
    ClosedPipe as _, Fork as _, SignalSet as _, ask as _, drop_stdio as _, effective_uid as _,
    fail_at_file_size_limit as _, fork as _, give_large_buffers_back as _, leave_session as _,
    on_closed_pipe as _, replace_descriptor as _, request_attributes as _, return_large_buffers as _,
    stop_ignoring as _, unmount as _, wait_for as _,
};
use topicfs::mount::unmount::How::{Detach as _, IfUnused as _};
use topicfs::mount::unmount::UnmountError::{
    Busy as _, Inside as _, NotMounted as _, NotOurs as _, Refused as _, Unreachable as _,
};
use topicfs::mount::unmount::UnmountMode::{Detach as _, IfUnused as _};
use topicfs::mount::unmount::{How as _, UnmountError as _, UnmountMode as _, unmount as _};
use topicfs::mount::{
    FS_TYPE as _, MountError as _, background as _, checks as _, log_file as _, mountinfo as _, ready as _,
    session as _, signals as _, sys as _, unmount as _,
};
use topicfs::units::printable::Printable as _;
use topicfs::units::{
    LeaderEpoch as _, Offset as _, PartitionId as _, Period as _, Position as _, ProducerId as _,
    Timestamp as _, TopicPartition as _, printable as _,
};
use topicfs::view::ahead::{Ahead as _, Reader as _};
use topicfs::view::blocks::{Blocks as _, RenderedKey as _};
use topicfs::view::buffers::{Buffer as _, Buffers as _};
use topicfs::view::caches::ahead_queue::Ahead as _;
use topicfs::view::caches::buffers::{Buffer as _, Buffers as _};
use topicfs::view::caches::counts::Counts as _;
use topicfs::view::caches::known_times::KnownTimes as _;
use topicfs::view::caches::layout::{
    BATCH_WEIGHT as _, BLOCK_WEIGHT as _, BatchTotals as _, Block as _, Layout as _, OpenBlock as _,
    RECORD_WEIGHT as _,
};
use topicfs::view::caches::permits::{LARGE_BYTES as _, Permit as _, Permits as _, SMALL_BYTES as _};
use topicfs::view::caches::rendered_blocks::{RenderedBlocks as _, RenderedKey as _};
use topicfs::view::caches::reply_bytes::ReplyBytes as _;
use topicfs::view::caches::segment_map::{BlockInFile as _, SegmentMap as _};
use topicfs::view::caches::shared::{Shared as _, Workspace as _};
use topicfs::view::caches::summary::{
    BatchCounts as _, CODECS as _, CodecSizes as _, LastWrite as _, RecordCounts as _, Summary as _,
};
use topicfs::view::caches::suspect_batches::Suspects as _;
use topicfs::view::caches::{
    ahead_queue as _, buffers as _, counts as _, known_times as _, layout as _, permits as _,
    rendered_blocks as _, reply_bytes as _, segment_map as _, shared as _, summary as _,
    suspect_batches as _,
};
use topicfs::view::configs::ConfigSource::{Cluster as _, Default as _, Mount as _};
use topicfs::view::configs::{ConfigRow as _, ConfigSource as _, TopicDetails as _};
use topicfs::view::coordinators::files::{
    groups_jsonl as _, groups_tsv as _, info_json as _, members_tsv as _, offsets_tsv as _,
    topic_groups_tsv as _,
};
use topicfs::view::coordinators::lag::{
    GroupContext as _, GroupLag as _, GroupPartition as _, LogEnds as _, last_commit as _, topic_name as _,
    total_lag as _,
};
use topicfs::view::coordinators::table::render as _;
use topicfs::view::coordinators::transactions::{Orphan as _, abort_command as _, render as _};
use topicfs::view::coordinators::{files as _, gaps as _, lag as _, table as _, transactions as _};
use topicfs::view::counts::Counts as _;
use topicfs::view::csv::{HEADER as _, render as _};
use topicfs::view::dump::control::ControlFault::{Control as _, Null as _, Value as _};
use topicfs::view::dump::control::{ControlFault as _, push as _};
use topicfs::view::dump::entry::Decoding::{Bytes as _, Integer as _, Long as _, String as _};
use topicfs::view::dump::entry::EntryFault::{
    Batch as _, Control as _, Number as _, Outside as _, TooLarge as _,
};
use topicfs::view::dump::entry::Level::{Batches as _, Contents as _, Records as _};
use topicfs::view::dump::entry::{
    Decoding as _, EntryFault as _, EntryInFile as _, EntryProblems as _, Gaps as _, Level as _,
    Observed as _, Placed as _, Shown as _, ShownParts as _, Tools as _, push as _,
};
use topicfs::view::dump::file::{DumpFile as _, Named as _};
use topicfs::view::dump::index::Mode::{Print as _, Sanity as _, Verify as _};
use topicfs::view::dump::index::{IndexFile as _, LogBeside as _, Mode as _, dump as _};
use topicfs::view::dump::java::push_text as _;
use topicfs::view::dump::json::{push_json as _, push_json_string as _};
use topicfs::view::dump::kind::Base::{Plain as _, Tiered as _, Unknown as _};
use topicfs::view::dump::kind::Kind::{
    Checkpoint as _, LeaderEpochs as _, Log as _, MetaProperties as _, OffsetIndex as _, Offsets as _,
    PartitionMetadata as _, QuorumState as _, Snapshot as _, TimeIndex as _, TxnIndex as _,
};
use topicfs::view::dump::kind::{Base as _, Kind as _, push_heading as _, stem as _};
use topicfs::view::dump::log::LogDump as _;
use topicfs::view::dump::measured::{BLOCK_BYTES as _, MeasuredLog as _};
use topicfs::view::dump::small::{producer_snapshot as _, txn_index as _};
use topicfs::view::dump::text_files::dump as _;
use topicfs::view::dump::time_index::dump as _;
use topicfs::view::dump::{
    DumpOutput as _, Dumped as _, MARK as _, control as _, entry as _, file as _, index as _, java as _,
    json as _, kind as _, log as _, measured as _, push_dumping as _, push_sound as _, small as _,
    text_files as _, time_index as _, whole as _,
};
use topicfs::view::encoding::Encoding::{
    Base64 as _, Decoded as _, Double as _, Hex as _, Int as _, Json as _, Long as _, ProtobufRaw as _,
    Text as _, Uuid as _, UuidBinary as _,
};
use topicfs::view::encoding::{Encoding as _, Encodings as _};
use topicfs::view::error::ViewError as _;
use topicfs::view::error::ViewError::{Damaged as _, Incomplete as _, Log as _};
use topicfs::view::files::ahead::Reader as _;
use topicfs::view::files::measuring::Goal as _;
use topicfs::view::files::measuring::Goal::{Byte as _, End as _, Offset as _, Records as _};
use topicfs::view::files::record_file::RecordFile as _;
use topicfs::view::files::render::Edge as _;
use topicfs::view::files::render::Edge::{End as _, Start as _};
use topicfs::view::files::{ahead as _, measuring as _, record_file as _, render as _};
use topicfs::view::filtered::Filtered as _;
use topicfs::view::find::filtered::Filtered as _;
use topicfs::view::find::following::FollowResult::{NotYet as _, Nothing as _, Some as _};
use topicfs::view::find::following::{FollowResult as _, Following as _};
use topicfs::view::find::key_history::KeyHistory as _;
use topicfs::view::find::key_list::{KeyPage as _, KeysAt as _, LiveKey as _};
use topicfs::view::find::keys::{Bounds as _, KeyRange as _, SearchedKey as _, number as _};
use topicfs::view::find::merged::{Merged as _, Share as _};
use topicfs::view::find::passing::Filter::{
    Everything as _, Key as _, Period as _, ShownKey as _, Table as _,
};
use topicfs::view::find::passing::{Filter as _, Passing as _};
use topicfs::view::find::{
    filtered as _, following as _, key_history as _, key_list as _, keys as _, merged as _, passing as _,
};
use topicfs::view::following::FollowResult::{NotYet as _, Nothing as _, Some as _};
use topicfs::view::following::Found::{NotYet as _, Nothing as _, Some as _};
use topicfs::view::following::{FollowResult as _, Following as _, Found as _};
use topicfs::view::format::Encodable::{Csv as _, Jsonl as _, Text as _, Tsv as _};
use topicfs::view::format::Format::{
    Blank as _, Csv as _, Decoded as _, Dump as _, Jsonl as _, Log as _, Template as _, Text as _, Tsv as _,
};
use topicfs::view::format::NameError::{Reserved as _, Shape as _, Taken as _, TooMany as _};
use topicfs::view::format::{
    CSV_HEADER as _, Encodable as _, Format as _, Formats as _, NameError as _, Renderer as _,
    Rendering as _, TemplateId as _,
};
use topicfs::view::formats::csv::render as _;
use topicfs::view::formats::encoding::Encoding::{
    Base64 as _, Decoded as _, Double as _, Hex as _, Int as _, Json as _, Long as _, ProtobufRaw as _,
    Text as _, Uuid as _, UuidBinary as _,
};
use topicfs::view::formats::encoding::{Encoding as _, Encodings as _};
use topicfs::view::formats::format::Encodable::{Csv as _, Jsonl as _, Text as _, Tsv as _};
use topicfs::view::formats::format::Format::{
    Blank as _, Csv as _, Decoded as _, Dump as _, Jsonl as _, Log as _, Template as _, Text as _, Tsv as _,
};
use topicfs::view::formats::format::NameError::{Reserved as _, Shape as _, Taken as _, TooMany as _};
use topicfs::view::formats::format::{
    CSV_HEADER as _, Encodable as _, Format as _, Formats as _, NameError as _, TemplateId as _,
};
use topicfs::view::formats::jsonl::{len as _, render as _};
use topicfs::view::formats::record_json::{
    RecordPlace as _, iso as _, render as _, timestamp_type_name as _,
};
use topicfs::view::formats::renderer::{Renderer as _, Rendering as _};
use topicfs::view::formats::template::TemplateError::{
    CutField as _, Empty as _, NoByte as _, NoDigit as _, TooLong as _, TooManyFields as _,
    TooManyPayloads as _, UnknownField as _,
};
use topicfs::view::formats::template::{
    MAX_FIELDS as _, MAX_LEN as _, MAX_PAYLOADS as _, Template as _, TemplateError as _,
};
use topicfs::view::formats::text::{len as _, render as _};
use topicfs::view::formats::tsv::render as _;
use topicfs::view::formats::{
    csv as _, encoding as _, format as _, jsonl as _, record_json as _, renderer as _, template as _,
    text as _, tsv as _,
};
use topicfs::view::info::{TransactionalIds as _, render as _};
use topicfs::view::jsonl::{len as _, render as _};
use topicfs::view::key_history::KeyHistory as _;
use topicfs::view::key_list::{KeyPage as _, KeysAt as _, LiveKey as _};
use topicfs::view::keys::{Bounds as _, KeyRange as _, SearchedKey as _, Wanted as _, number as _};
use topicfs::view::layout::{
    BATCH_WEIGHT as _, BLOCK_WEIGHT as _, BatchTotals as _, Block as _, Building as _, Layout as _,
    OpenBlock as _, RECORD_WEIGHT as _,
};
use topicfs::view::lines::LineFormat::{Blob as _, Csv as _, Jsonl as _, Nul as _, Text as _, Tsv as _};
use topicfs::view::lines::assembler::{
    Line as _, LineAssembler as _, LineEnd as _, Lines as _, Pending as _, PendingWrite as _,
};
use topicfs::view::lines::error::LineError::{
    BothForms as _, ColumnCount as _, CutEscape as _, Encoded as _, Header as _, HeaderName as _,
    Headers as _, NotAnObject as _, NotUtf8 as _, Number as _, OtherKey as _, Payload as _,
    RepeatedMember as _, Schema as _, Syntax as _, Table as _, Text as _, Timestamp as _, TooLong as _,
    Type as _, UnknownEscape as _, UnknownMember as _, Utf16 as _,
};
use topicfs::view::lines::error::Place::{HeaderName as _, HeaderValue as _, Key as _, Value as _};
use topicfs::view::lines::error::RecordPart::{HeaderName as _, HeaderValue as _, Key as _, Value as _};
use topicfs::view::lines::error::{Column as _, LineError as _, Place as _, RecordPart as _};
use topicfs::view::lines::input::LineWarning as _;
use topicfs::view::lines::input::LineWarning::{
    CarriageReturns as _, Expired as _, LooksLikeJsonl as _, Seconds as _, SeveralPartitions as _,
    Unchecked as _,
};
use topicfs::view::lines::jsonl::parse as _;
use topicfs::view::lines::tsv::parse as _;
use topicfs::view::lines::writer::WriteError::{Append as _, Ended as _, Line as _, Partly as _};
use topicfs::view::lines::writer::{LineWriter as _, WriteError as _, Written as _};
use topicfs::view::lines::{
    LineFormat as _, LineHeader as _, LineRecord as _, assembler as _, error as _, input as _, jsonl as _,
    parse as _, tsv as _, writer as _,
};
use topicfs::view::manifest::Form as _;
use topicfs::view::manifest::Form::{Json as _, Sha256sum as _, Text as _};
use topicfs::view::merged::{Merged as _, Share as _};
use topicfs::view::overview::{PartitionRow as _, topic_json as _, topic_text as _};
use topicfs::view::partition_view::ViewError::{Damaged as _, Incomplete as _, Log as _};
use topicfs::view::partition_view::{
    CHEAP_BYTES as _, PartitionView as _, RecordPlace as _, Scope as _, ViewError as _,
};
use topicfs::view::passing::Filter::{Everything as _, Key as _, Period as _, ShownKey as _, Table as _};
use topicfs::view::passing::{Filter as _, Passing as _};
use topicfs::view::permits::{LARGE_BYTES as _, Permit as _, Permits as _, SMALL_BYTES as _};
use topicfs::view::pieces::Pieces as _;
use topicfs::view::problems::{Problems as _, known as _, of_partition as _};
use topicfs::view::reading::Edge as _;
use topicfs::view::reading::Edge::{End as _, Start as _};
use topicfs::view::record_file::Effort::{All as _, Background as _, Bytes as _};
use topicfs::view::record_file::{Effort as _, RecordFile as _};
use topicfs::view::record_json::{RecordPlace as _, iso as _, render as _, timestamp_type_name as _};
use topicfs::view::records::damage::Problems as _;
use topicfs::view::records::partition_view::PartitionView as _;
use topicfs::view::records::snapshot::Snapshot as _;
use topicfs::view::records::visible::Visibility as _;
use topicfs::view::records::{damage as _, partition_view as _, snapshot as _, visible as _};
use topicfs::view::render::Edge as _;
use topicfs::view::render::Edge::{End as _, Start as _};
use topicfs::view::rendered_blocks::{RenderedBlocks as _, RenderedKey as _};
use topicfs::view::reply_bytes::ReplyBytes as _;
use topicfs::view::reports::configs::ConfigSource::{Cluster as _, Default as _, Mount as _};
use topicfs::view::reports::configs::{ConfigRow as _, ConfigSource as _, TopicDetails as _};
use topicfs::view::reports::coordinators::files::{
    groups_jsonl as _, groups_tsv as _, info_json as _, members_tsv as _, offsets_tsv as _,
    topic_groups_tsv as _,
};
use topicfs::view::reports::coordinators::lag::{
    GroupContext as _, GroupLag as _, GroupPartition as _, LogEnds as _, last_commit as _, topic_name as _,
    total_lag as _,
};
use topicfs::view::reports::coordinators::table::render as _;
use topicfs::view::reports::coordinators::transactions::{Orphan as _, abort_command as _, render as _};
use topicfs::view::reports::coordinators::{files as _, gaps as _, lag as _, table as _, transactions as _};
use topicfs::view::reports::info::{TransactionalIds as _, render as _};
use topicfs::view::reports::manifest::Form as _;
use topicfs::view::reports::manifest::Form::{Json as _, Sha256sum as _, Text as _};
use topicfs::view::reports::overview::{PartitionRow as _, topic_json as _, topic_text as _};
use topicfs::view::reports::problems::{known as _, of_partition as _};
use topicfs::view::reports::{
    configs as _, coordinators as _, info as _, manifest as _, overview as _, problems as _,
};
use topicfs::view::run::Goal::{Byte as _, End as _, Offset as _, Records as _};
use topicfs::view::run::{Goal as _, Placed as _, Run as _};
use topicfs::view::scope::Effort::{All as _, Background as _, Bytes as _};
use topicfs::view::scope::Isolation::{ReadCommitted as _, ReadUncommitted as _};
use topicfs::view::scope::{CHEAP_BYTES as _, Effort as _, Isolation as _, Scope as _};
use topicfs::view::segment_map::Goal::{Byte as _, End as _, Offset as _, Records as _};
use topicfs::view::segment_map::{BlockInFile as _, Goal as _, SegmentMap as _};
use topicfs::view::selection::Effort::{All as _, Background as _, Bytes as _};
use topicfs::view::selection::{Effort as _, Selection as _};
use topicfs::view::shared::{Shared as _, Workspace as _};
use topicfs::view::snapshot::Isolation::{ReadCommitted as _, ReadUncommitted as _};
use topicfs::view::snapshot::{Isolation as _, RecordPlace as _, Snapshot as _, Visibility as _};
use topicfs::view::summary::{
    BatchCounts as _, CODECS as _, CodecSizes as _, Counted as _, LastWrite as _, RecordCounts as _,
    Summary as _,
};
use topicfs::view::suspects::Suspects as _;
use topicfs::view::template::TemplateError::{
    CutField as _, Empty as _, NoByte as _, NoDigit as _, TooLong as _, TooManyFields as _,
    TooManyPayloads as _, UnknownField as _,
};
use topicfs::view::template::{
    MAX_FIELDS as _, MAX_LEN as _, MAX_PAYLOADS as _, Template as _, TemplateError as _,
};
use topicfs::view::text::{len as _, render as _};
use topicfs::view::times::KnownTimes as _;
use topicfs::view::tsv::render as _;
use topicfs::view::{
    ahead as _, blocks as _, buffers as _, caches as _, configs as _, coordinators as _, counts as _,
    csv as _, dump as _, encoding as _, error as _, files as _, filtered as _, find as _, following as _,
    format as _, formats as _, info as _, jsonl as _, key_history as _, key_list as _, keys as _,
    layout as _, lines as _, manifest as _, merged as _, overview as _, partition_view as _, passing as _,
    permits as _, pieces as _, problems as _, reading as _, record_file as _, record_json as _, records as _,
    render as _, rendered_blocks as _, reply_bytes as _, reports as _, run as _, scope as _,
    segment_map as _, selection as _, shared as _, snapshot as _, summary as _, suspects as _, template as _,
    text as _, times as _, tsv as _,
};
use topicfs::{
    Cause as _, Error as _, Gap as _, Outcome as _, Record as _, Selection as _, Topics as _, cli as _,
    client as _, config as _, decode as _, format as _, fs as _, fuse as _, log as _, mount as _, units as _,
    view as _,
};
