//! The headers of tar files.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| topicfs_fuzz::targets::archives::tar_file(data));
