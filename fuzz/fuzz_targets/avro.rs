//! A schema of Avro, and a value.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| topicfs_fuzz::targets::schemas::avro(data));
