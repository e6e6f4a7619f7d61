//! `topicfs ls`: lists directories without a mount.

use std::cmp::Reverse;
use std::io::Write;
use std::process::ExitCode;

use clap::CommandFactory;
use serde_json::json;

use super::args::{LsArgs, TopicFs};
use super::output::Stdout;
use super::paths::{existing_paths, open_for};
use super::status::{FOUND_WRONG, report_path_error};
use crate::fs::attributes::Attributes;
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::Node;
use crate::fs::names::walk::ExistingPath;
use crate::units::printable::Printable;
use crate::view::reports::coordinators::files::push_json_line;
use crate::view::scope::{CHEAP_BYTES, Effort};

/// A file name, and its attributes if an option needs them.
struct Row {
    name: String,
    attributes: Option<Attributes>,
}

/// Runs `topicfs ls`. The output is like that of `ls -1` in a mount.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub(crate) fn run(args: &LsArgs) -> anyhow::Result<ExitCode> {
    let Some(source) = &args.source else {
        let mut topicfs = TopicFs::command();
        // Without this, the usage line of the help would lack `topicfs`.
        topicfs.build();
        if let Some(command) = topicfs.find_subcommand("ls") {
            super::messages::print_help(&super::args::brief::of(command));
        }
        return Ok(ExitCode::SUCCESS);
    };
    let (source, config) = args.options.load_for(source)?;
    let fs = open_for(&source, &config, &args.paths)?;
    let mut out = Stdout;
    let mut code = ExitCode::SUCCESS;
    let root = [String::new()];
    let patterns = if args.paths.is_empty() { &root[..] } else { &args.paths };
    let (mut files, mut directories) = (Vec::new(), Vec::new());
    for pattern in patterns {
        for found in existing_paths(&fs, pattern, &mut code) {
            if found.node.is_dir() { &mut directories } else { &mut files }.push(found);
        }
    }
    let mut rows = Vec::new();
    for file in &files {
        match row(&fs, &file.path, || Ok(file.node.clone()), args) {
            Ok(row) => rows.push(row),
            Err(error) => code = report_path_error(&file.path, &error),
        }
    }
    out.write_all(&text("", rows, args))?;
    let titled = !args.report.json && (directories.len() > 1 || !files.is_empty());
    for (index, directory) in directories.iter().enumerate() {
        if titled {
            let gap = if index > 0 || !files.is_empty() { "\n" } else { "" };
            writeln!(out, "{gap}{}:", Printable(&directory.path))?;
        }
        match rows_of(&fs, directory, args, &mut code) {
            Ok(rows) => out.write_all(&text(&directory.path, rows, args))?,
            Err(error) => code = report_path_error(&directory.path, &error),
        }
    }
    Ok(code)
}

/// Reports entries whose attributes are needed and can't be read, and then sets `code`.
fn rows_of(
    fs: &Fs,
    directory: &ExistingPath,
    args: &LsArgs,
    code: &mut ExitCode,
) -> Result<Vec<Row>, FsError> {
    let mut rows = Vec::new();
    if args.all {
        let parent = directory.path.rsplit_once('/').map_or("", |(parent, _)| parent);
        rows.push(row(fs, ".", || Ok(directory.node.clone()), args)?);
        rows.push(row(fs, "..", || fs.resolve(parent), args)?);
    }
    let warnings = &fs.views.shared.warnings;
    let faults_before = warnings.passed_faults();
    let entries = fs.list_sorted(&directory.node)?;
    // A partition lists the same names, whatever its log has lost.
    if warnings.passed_faults() > faults_before
        && !matches!(directory.node, Node::Partition(_) | Node::All(_))
    {
        *code = ExitCode::from(FOUND_WRONG);
    }
    for entry in entries {
        let name = entry.name.to_string_lossy();
        if !name.starts_with('.') || args.all || args.almost_all {
            match row(fs, &name, || fs.child(&directory.node, &entry.name), args) {
                Ok(row) => rows.push(row),
                Err(error) => {
                    *code = report_path_error(
                        format!("{}/{name}", directory.path).trim_start_matches('/'),
                        &error,
                    );
                }
            }
        }
    }
    Ok(rows)
}

fn row(
    fs: &Fs,
    name: &str,
    node: impl FnOnce() -> Result<Node, FsError>,
    args: &LsArgs,
) -> Result<Row, FsError> {
    let is_needed = args.long || args.by_time || args.by_size;
    // A listing never downloads records.
    let effort = if fs.source.read_cost().is_far() { Effort::Bytes(CHEAP_BYTES) } else { Effort::All };
    let find = || fs.listed_attributes(&node()?, effort);
    let attributes = is_needed.then(find).transpose()?;
    Ok(Row { name: name.to_owned(), attributes })
}

/// Formats rows as lines. They keep their order unless an option sorts them.
fn text(directory: &str, mut rows: Vec<Row>, args: &LsArgs) -> Vec<u8> {
    if args.by_size {
        rows.sort_by_key(|row| Reverse(row.attributes.map(|attributes| attributes.size)));
    } else if args.by_time {
        rows.sort_by_key(|row| Reverse(row.attributes.map(|attributes| attributes.mtime)));
    }
    if args.reverse {
        rows.reverse();
    }
    let format =
        |row| if args.report.json { json_line(directory, row) } else { line(row, args).into_bytes() };
    rows.iter().flat_map(format).collect()
}

fn json_line(directory: &str, Row { name, attributes }: &Row) -> Vec<u8> {
    let path = format!("{}/{name}", directory.trim_end_matches('/'));
    let mut object = json!({"path": path.trim_start_matches('/')});
    if let Some(Attributes { is_dir, mode, size, mtime, .. }) = *attributes {
        object["is_directory"] = json!(is_dir);
        object["mode"] = json!(permissions(mode));
        object["bytes"] = json!(size);
        object["modified"] =
            json!(jiff::Timestamp::try_from(mtime).ok().map(jiff::Timestamp::as_millisecond));
    }
    let mut line = Vec::new();
    push_json_line(&object, &mut line);
    line
}

fn line(Row { name, attributes }: &Row, args: &LsArgs) -> String {
    let name = Printable(name);
    let Some(Attributes { is_dir, mode, size, mtime, .. }) = attributes.filter(|_| args.long) else {
        return format!("{name}\n");
    };
    let kind = if is_dir { 'd' } else { '-' };
    let time = jiff::Timestamp::try_from(mtime).map(|time| time.strftime("%Y-%m-%d %H:%M").to_string());
    let (time, permissions) = (time.unwrap_or_default(), permissions(mode));
    if args.human_readable {
        return format!("{kind}{permissions} {:>5} {time} {name}\n", human(size));
    }
    format!("{kind}{permissions} {size:>12} {time} {name}\n")
}

/// Formats a size for a sentence, as in `989 bytes` and `2.0KiB`.
pub(super) fn with_unit(size: u64) -> String {
    if size < 1024 { super::messages::counted(size, "byte") } else { format!("{}iB", human(size)) }
}

/// Formats a size like `ls -h`: rounded up, with one decimal below 10.
pub(super) fn human(size: u64) -> String {
    let (size, mut unit) = (u128::from(size), 1024);
    if size < unit {
        return size.to_string();
    }
    let mut letters = "KMGTPE".chars();
    let mut letter = letters.next();
    while size.div_ceil(unit) >= 1024 {
        unit *= 1024;
        letter = letters.next();
    }
    let (tenths, letter) = ((size * 10).div_ceil(unit), letter.unwrap_or_default());
    match tenths {
        0..100 => format!("{}.{}{letter}", tenths / 10, tenths % 10),
        _ => format!("{}{letter}", size.div_ceil(unit)),
    }
}

/// Formats a mode, for example as `r--------`.
fn permissions(mode: u16) -> String {
    let letter = |(index, letter): (usize, char)| if mode & (0o400 >> index) != 0 { letter } else { '-' };
    "rwxrwxrwx".chars().enumerate().map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_look_like_those_of_ls() {
        assert_eq!(permissions(0o400), "r--------");
        assert_eq!(permissions(0o755), "rwxr-xr-x");
    }

    #[test]
    fn sizes_look_like_those_of_gnu_ls() {
        for (size, expected) in [
            (0, "0"),
            (1023, "1023"),
            (1024, "1.0K"),
            (1025, "1.1K"),
            (10_188, "10K"),
            (10_241, "11K"),
            (1_047_552, "1023K"),
            (1_047_553, "1.0M"),
            (123_456_789, "118M"),
            (u64::MAX, "16E"),
        ] {
            assert_eq!(human(size), expected, "{size}");
        }
    }
}
