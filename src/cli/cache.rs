//! `topicfs cache`: shows or empties the cache directory.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use indicatif::HumanBytes;
use serde_json::{Value, json};

use super::args::CacheArgs;
use super::columns::{cell, duration, table};
use crate::config::{Config, WrittenBy};
use crate::reader::opening::cache_dir;
use crate::storage::cache::contents::{self, Contents, Usage};
use crate::units::printable::Printable;

pub(super) fn run(args: &CacheArgs) -> anyhow::Result<ExitCode> {
    let config = Config::load(args.config.as_deref(), &args.options, WrittenBy::Person)?;
    let directory = cache_dir(&config.options)
        .context("the cache directory is unknown; set HOME, XDG_CACHE_HOME or -o cache_dir=DIR")?;
    let found = contents::list(&directory);
    if args.clear {
        // Even if one folder can't be listed, the others are deleted.
        contents::clear(&directory)?;
    }
    let found = found?;
    let bytes = found.records.values().chain([&found.measurements]).map(|usage| usage.bytes).sum();
    let place = directory.display().to_string();
    if args.clear {
        println!("{}: deleted {}", Printable(&place), HumanBytes(bytes));
    } else if args.json {
        println!("{}", as_json(&directory, &found));
    } else if bytes == 0 {
        println!("{}: empty", Printable(&place));
    } else {
        print!("{}: {}\n\n{}", Printable(&place), HumanBytes(bytes), as_table(&found));
    }
    Ok(ExitCode::SUCCESS)
}

fn as_table(found: &Contents) -> String {
    let ago = |time: Option<Duration>| {
        cell(time.map(|time| format!("{} ago", duration(time.as_secs().cast_signed()))))
    };
    let row = |name: &str, usage: &Usage| {
        let (shortest, longest) = usage.unused.unzip();
        vec![name.to_owned(), HumanBytes(usage.bytes).to_string(), ago(shortest), ago(longest)]
    };
    let sources = found.records.iter().map(|(name, usage)| row(name, usage));
    table(
        &["SOURCE", "SIZE", "LAST USE", "OLDEST PART"],
        sources.chain([row("(measurements and schemas)", &found.measurements)]),
    )
}

fn as_json(directory: &Path, found: &Contents) -> Value {
    let object = |usage: &Usage| {
        let (shortest, longest) =
            usage.unused.map(|(shortest, longest)| (shortest.as_secs(), longest.as_secs())).unzip();
        json!({"bytes": usage.bytes, "last_use_s": shortest, "oldest_part_s": longest})
    };
    let sources: Value = found.records.iter().map(|(name, usage)| (name, object(usage))).collect();
    json!({"directory": directory.to_string_lossy(), "sources": sources, "measurements": object(&found.measurements)})
}
