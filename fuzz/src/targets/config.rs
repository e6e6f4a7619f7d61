//! Parses configurations from YAML files and from `-o` options. An accepted configuration must stay the same
//! if it is written and parsed again.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use topicfs::internals::config::{Config, WrittenBy};

use crate::tree::scratch;

/// The input is a configuration file.
pub fn yaml(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    match load(text) {
        Ok(config) => comes_back(&config),
        Err(message) => assert!(!message.contains('\n'), "the message has several lines: {message}"),
    }
}

/// The input is the caller (one byte), then one `-o` argument per line.
pub fn words(data: &[u8]) {
    let Some((first, rest)) = data.split_first() else { return };
    let Ok(text) = std::str::from_utf8(rest) else { return };
    // Skip these: a word such as `config=FILE` would open a file.
    if text.contains("config") {
        return;
    }
    let caller =
        [WrittenBy::Person, WrittenBy::MountHelper, WrittenBy::SloppyMountHelper][usize::from(first % 3)];
    let words: Vec<String> = text.lines().map(str::to_owned).collect();
    match Config::load(None, &words, caller) {
        Ok(mut config) => {
            config.mount.log_file = None;
            comes_back(&config);
        }
        Err(error) => {
            let message = error.to_string();
            assert!(!message.contains('\n'), "the message has several lines: {message}");
        }
    }
}

/// Writes and parses a configuration. Recently checked ones are skipped.
fn comes_back(config: &Config) {
    thread_local!(static KNOWN: RefCell<Vec<Config>> = RefCell::default());
    if KNOWN.with_borrow(|known| known.contains(config)) {
        return;
    }
    let text = config.to_yaml();
    let again = load(&text).map(|again| {
        let topic = again.options.of_topic("x");
        (again.to_yaml(), topic, again.mount)
    });
    let expected = (text.clone(), config.options.of_topic("x"), config.mount.clone());
    assert_eq!(again, Ok(expected), "it doesn't come back from\n{text}");
    KNOWN.with_borrow_mut(|known| {
        if known.len() >= 64 {
            known.clear();
        }
        known.push(config.clone());
    });
}

fn load(text: &str) -> Result<Config, String> {
    static FILE: LazyLock<PathBuf> = LazyLock::new(|| scratch().join("topicfs.yaml"));
    let file: &Path = &FILE;
    std::fs::write(file, text).expect("the file can be written");
    Config::load(Some(file), &[], WrittenBy::Person).map_err(|error| error.to_string())
}
