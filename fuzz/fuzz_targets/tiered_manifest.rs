//! The manifests of Aiven's tiered storage.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| topicfs_fuzz::targets::archives::tiered_manifest(data));
