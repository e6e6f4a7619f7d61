//! The checks of all fuzz targets. They don't depend on libFuzzer: `fuzz_targets/` contains a small program
//! for each function of [`targets`].
//!
//! Each check accepts any bytes, and panics if an invariant is violated. `README.md` lists the invariants.

pub mod archive;
pub mod codecs;
pub mod damage;
pub mod memory;
pub mod oracle;
#[path = "../../tests/schemas/oracle.rs"]
mod protobuf_oracle;
pub mod seeds;
pub mod targets;
pub mod tree;

use topicfs::internals::format::batch::Limits;

/// The limits are small, so that inputs of a few kilobytes can reach them.
pub const LIMITS: Limits = Limits { max_batch_bytes: 64 << 10, max_decoded_bytes: 256 << 10 };

/// The largest amount of memory for decoding one batch: the output buffer, its copy, and the state of a
/// codec.
pub const MEMORY: usize = 1 << 20;

/// A target: its name, its check, and the maximum length of its inputs.
pub type Target = (&'static str, fn(&[u8]), usize);

/// All targets. Each also has a program in `fuzz_targets/`.
pub const TARGETS: [Target; 33] = [
    ("batch", targets::batch::check, 512),
    ("message_set", targets::message_set::check, 512),
    ("gzip", targets::compressed::gzip, 512),
    ("snappy", targets::compressed::snappy, 512),
    ("lz4", targets::compressed::lz4, 512),
    ("zstd", targets::compressed::zstd, 512),
    ("offset_index", targets::indexes::offset_index, 256),
    ("time_index", targets::indexes::time_index, 256),
    ("txn_index", targets::indexes::txn_index, 256),
    ("snapshot", targets::small_files::producer_snapshot, 512),
    ("offset_checkpoint", targets::small_files::offset_checkpoint, 256),
    ("leader_epochs", targets::small_files::leader_epochs, 128),
    ("properties", targets::small_files::properties, 128),
    ("topic_id", targets::small_files::topic_id, 64),
    ("uuid", targets::small_files::uuid, 64),
    ("control", targets::small_files::control, 64),
    ("metadata_record", targets::small_files::metadata_record, 128),
    ("disk_names", targets::grammars::disk_names, 128),
    ("by_offset", targets::grammars::by_offset, 64),
    ("by_key", targets::grammars::by_key, 256),
    ("paths", targets::grammars::paths, 64),
    ("config_yaml", targets::config::yaml, 256),
    ("config_words", targets::config::words, 64),
    ("jaas", targets::client_files::jaas, 128),
    ("jks", targets::client_files::jks, 256),
    ("template", targets::template::check, 128),
    ("append_lines", targets::append_lines::check, 256),
    ("avro", targets::schemas::avro, 1024),
    ("protobuf", targets::schemas::protobuf, 1024),
    ("answers", targets::answers::check, 512),
    ("tar_file", targets::archives::tar_file, 8192),
    ("tiered_manifest", targets::archives::tiered_manifest, 512),
    ("directory", targets::directory::check, 8192),
];
