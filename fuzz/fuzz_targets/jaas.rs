//! Entries of JAAS.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| topicfs_fuzz::targets::client_files::jaas(data));
