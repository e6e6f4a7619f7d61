//! Tar files, buckets and encrypted tiered stores as SOURCE.

mod alike;
mod buckets;
mod encrypted;
mod failures;
mod large_stores;
mod tars;

use std::path::Path;
use std::process::Command;

use crate::common::process::Run;
use crate::common::script::sh;
use crate::common::store::Store;

/// Prepares a script that stops at its first error. In it, `t` runs topicfs with a cache in `directory`, which root has to name.
fn script(store: Option<&Store>, directory: &Path, text: &str) -> Command {
    let cache = directory.join("cache");
    let option = "[ $1 = salvage ] && echo --option || echo -o";
    let text =
        format!("t() {{ topicfs \"$@\" $({option}) cache_dir='{}'; }}; set -e; {text}", cache.display());
    store.map_or_else(|| sh(directory, &text), |store| store.sh(directory, &text))
}

/// Runs a script that must end with `code`. Returns its output followed by its messages.
#[track_caller]
fn ends_with(code: i32, store: Option<&Store>, directory: &Path, text: &str) -> String {
    let (status, output, said) = script(store, directory, text).outcome();
    assert_eq!(status, code, "{text}: {output}{said}");
    output + &said
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in: {text}");
}
