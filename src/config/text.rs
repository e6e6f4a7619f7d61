//! Reads the text of a configuration file, and recognizes files that are not one.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::format::properties::Properties;
use crate::format::unicode;

/// The largest accepted file. A file with a rule for each of 100,000 topics is smaller.
const MAX_BYTES: u64 = 16 * 1024 * 1024;

/// Keys of brokers' configurations. Each broker has at least one of them.
const BROKER_KEYS: [&str; 7] =
    ["broker.id", "listeners", "log.dir", "log.dirs", "node.id", "process.roles", "zookeeper.connect"];

/// Reads a text file.
///
/// # Errors
/// If the file can't be read, is larger than 16 MiB, or is malformed text.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(io::Error::other(
            "the file is larger than 16 MiB, which is too large for a configuration file",
        ));
    }
    unicode::decode(&bytes).map_err(io::Error::other)
}

/// Returns true for a broker's `server.properties`. Some users pass that file to `--config`, but it describes SOURCE.
pub(super) fn is_broker_config(text: &str) -> bool {
    has_any_property(text, &BROKER_KEYS)
}

/// Returns true for a `client.properties` or a `kcat.conf`, which `--command-config` takes.
pub(super) fn is_client_config(text: &str) -> bool {
    has_any_property(text, &["bootstrap.servers", "metadata.broker.list", "security.protocol"])
}

fn has_any_property(text: &str, keys: &[&str]) -> bool {
    let properties = Properties::parse(text.as_bytes());
    properties.is_ok_and(|properties| keys.iter().any(|key| properties.get(key).is_some()))
}

/// Finds the first place where more lists and mappings are nested than any option needs. Returns its line and
/// column, counted from 1. The YAML parser would need minutes for 100,000 nested brackets.
pub(super) fn find_excessive_nesting(text: &str) -> Option<(usize, usize)> {
    /// More open brackets than any format string or pattern contains.
    const MOST: usize = 100;
    let mut open = 0_usize;
    for (number, line) in text.lines().enumerate() {
        // Brackets in quotes and comments don't nest. So only lines that begin with a bracket or comma
        // continue the count of the previous line.
        if !line.trim_start().starts_with(['[', '{', ',', ']', '}']) {
            open = 0;
        }
        for (at, char) in line.char_indices() {
            match char {
                '[' | '{' => open += 1,
                ']' | '}' => open = open.saturating_sub(1),
                _ => {}
            }
            if open > MOST {
                return Some((number + 1, at + 1));
            }
        }
    }
    None
}
