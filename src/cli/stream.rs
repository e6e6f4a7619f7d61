//! `topicfs head`; and `cat` and `tail` with flags that choose or count records, for a split, or in Arrow.

use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, anyhow, ensure};
use parking_lot::Mutex;

use super::args::{PrintArgs, ProgramArgs};
use super::arrow;
use super::choice::{read_committed, report_filter, watch_filter};
use super::output::{self, Stdout};
use super::paths::{Followed, file_to_stream, open_for, paths_to_print};
use super::pretty::Look;
use super::printer::FilePrinter;
use super::status::{FOUND_WRONG, after_reading};
use crate::config::{self, Config};
use crate::decode::Part;
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::ViewName;
use crate::fs::names::walk::{ExistingPath, are_read_once};
use crate::jobs::bookmark::{Bookmark, Purpose};
use crate::jobs::splits::Split;
use crate::jobs::stream::{self, Lanes, Request, Start};
use crate::log::source::live::Reads;
use crate::mount::sys;
use crate::query::columns::Types;
use crate::reader::bounds::Bounds;
use crate::units::printable::Printable;
use crate::view::scope::Isolation;

pub(super) struct Stream<'a> {
    pub(super) source: &'a str,
    /// The source, if the caller has opened it.
    pub(super) opened: Option<Arc<Fs>>,
    pub(super) paths: Vec<&'a String>,
    pub(super) print: &'a PrintArgs,
    pub(super) program: &'a ProgramArgs,
    pub(super) start: Start,
    pub(super) limit: u64,
    pub(super) only_counts: bool,
    pub(super) follows: bool,
    /// Whether several files get titles, as in `tail`.
    pub(super) has_titles: bool,
}

impl<'a> Stream<'a> {
    /// Prints all chosen records, and ends.
    pub(super) const fn new(
        source: &'a str,
        paths: Vec<&'a String>,
        print: &'a PrintArgs,
        program: &'a ProgramArgs,
    ) -> Self {
        Self {
            source,
            opened: None,
            paths,
            print,
            program,
            start: Start::After(0),
            limit: u64::MAX,
            only_counts: false,
            follows: false,
            has_titles: false,
        }
    }

    pub(super) fn run(&self, mut config: Config) -> anyhow::Result<ExitCode> {
        let print = self.print;
        ensure!(
            print.bookmark.is_none() || !matches!(self.start, Start::After(1..)),
            "with --bookmark, -n +N would leave out records in each run"
        );
        let condition = &print.choice.condition()?;
        let types = self.types(&config)?;
        let split = self.program.split.as_deref().map(|text| Split::parse(&text_or_file(text)?));
        let split = split.transpose().context("--split")?;
        if types.is_some() || split.is_some() {
            config.options.stops_at_faults = true;
        }
        sys::keep_large_buffers();
        let (fs, bounds) = self.open(config, split.as_ref())?;
        let mut code = ExitCode::SUCCESS;
        let of_split = split.as_ref().map(Split::path);
        let patterns = self.paths.iter().copied().chain(&of_split);
        let found = Vec::from_iter(patterns.flat_map(|pattern| paths_to_print(&fs, pattern, &mut code)));
        let files =
            &Vec::from_iter(found.iter().filter_map(|found| file_to_stream(&fs, found, print, &mut code)));
        if (print.bookmark.is_some() || types.is_some() || self.only_counts) && code != ExitCode::SUCCESS {
            return Ok(code);
        }
        if let Some(other) = files.iter().find(|file| file.node.format().is_none()) {
            anyhow::bail!("{}: expected a topic, a partition or a file of records", other.path);
        }
        let bookmark = print.open_bookmark(&fs, condition, self.purpose())?;
        let follows = self.follows || files.iter().any(|file| file.node.follow_start().is_some());
        if follows {
            ensure!(!self.only_counts, "--count needs a file that ends, so it can't follow new records");
            watch_filter(condition)?;
            output::end_with_reader()?;
        }
        let followed = Mutex::new(Followed::new(&self.paths, &found));
        // The search for the last records reads them twice. A table for a program is filled faster from large fetches.
        let reads_all = matches!(self.start, Start::After(_)) && self.limit == u64::MAX && !follows;
        if reads_all && types.is_none() && split.is_none() && are_read_once(files, &[]) {
            fs.source.expect_reads(Reads::Once);
        }
        let all_files = Mutex::new(Vec::new());
        let select = |new: &[ExistingPath]| {
            all_files.lock().extend_from_slice(new);
            Vec::from_iter(new.iter().map(|file| fs.select(file)))
        };
        let request = Request {
            files: &select(files),
            bounds: &bounds,
            condition,
            start: self.start,
            limit: self.limit,
            only_counts: self.only_counts,
            new_files: &|| select(&followed.lock().take_new(&fs, print)),
            follows,
            keeps_aborted_batches: false,
            types: None,
            split: split.as_ref(),
            on_fault: &|text| eprintln!("topicfs: {text}"),
        };
        let is_whole = match types {
            Some(types) => arrow::print(&fs, &request, bookmark, print, types)?,
            None if self.only_counts => print_count(&fs, &request)?,
            None => self.print_text(&fs, &all_files, &request, bookmark)?,
        };
        Ok(after_reading(
            &fs,
            if is_whole || code != ExitCode::SUCCESS { code } else { ExitCode::from(FOUND_WRONG) },
        ))
    }

    /// Returns the types that the user has chosen; `None` unless the output is Arrow.
    fn types(&self, config: &Config) -> anyhow::Result<Option<Types>> {
        if !self.print.is_arrow(&config.options.formats) {
            ensure!(self.program.types.is_none(), "--types needs --format arrow");
            return Ok(None);
        }
        arrow::prepare()?;
        let parse = |text| Types::parse(&text_or_file(text)?).map_err(|cause| anyhow!(cause));
        Ok(Some(self.program.types.as_deref().map(parse).transpose().context("--types")?.unwrap_or_default()))
    }

    fn open(&self, mut config: Config, split: Option<&Split>) -> anyhow::Result<(Arc<Fs>, Bounds)> {
        let Some(split) = split else {
            let bounds = self
                .print
                .choice
                .range
                .bounds(&config.options, self.paths.first().map_or("", |path| path))?;
            let open = || open_for(self.source, &config, self.paths.iter().copied());
            let fs = self.opened.clone().map_or_else(open, Ok)?;
            return Ok((fs.clone(), bounds.with_groups(&fs.opened)?));
        };
        if split.committed {
            read_committed(&mut config.options);
        } else {
            config.options.topic.isolation.get_or_insert(Isolation::ReadUncommitted);
        }
        let bounds = Bounds::parse([split.from, split.to].map(|end| Some(end.to_string())), &config.options)?;
        Ok((Arc::new(Fs::showing(split.open(self.source, &config)?, String::new())), bounds))
    }

    /// Returns whether there was no fault. `files` also gets those that a pattern matches later.
    fn print_text(
        &self,
        fs: &Fs,
        files: &Mutex<Vec<ExistingPath>>,
        request: &Request<'_>,
        bookmark: Option<Bookmark>,
    ) -> anyhow::Result<bool> {
        let mut printer = FilePrinter::new(fs, self.print);
        let mut titled = None;
        let mut sink = |file: usize, bytes: &[u8]| {
            let files = files.lock();
            if self.has_titles && !printer.is_one_table {
                print_title(&files, file, titled.replace(file))?;
            }
            printer.write_streamed(file, &files[file].node, bytes)
        };
        let outcome = stream::run(&fs.opened, request, Lanes::of_request(request), bookmark, &mut sink)?;
        let is_judged = report_filter(request.condition);
        // A user whose filter sees fields expects them in a pipe too.
        let wants_fields = io::stdout().is_terminal() || request.condition.parts().contains(&Part::Value);
        if wants_fields
            && let Some(hint) =
                files.lock().first().and_then(|file| Look::of(self.print).schema_hint(fs, file))
        {
            eprintln!("topicfs: {hint}");
        }
        Ok(outcome.is_whole && is_judged)
    }

    fn purpose(&self) -> Purpose {
        let start = if let Start::Last(count) = self.start { Some(format!("--lines={count}")) } else { None };
        Purpose { selection: self.paths.iter().map(|path| partitions_in(path)).collect(), start }
    }
}

/// Prints all records of the files. Returns whether there was no fault.
pub(super) fn print_whole(
    fs: &Fs,
    files: &[ExistingPath],
    print: &PrintArgs,
    printer: &mut FilePrinter<'_>,
) -> anyhow::Result<bool> {
    printer.begin_stream();
    let sink = &mut |file: usize, bytes: &[u8]| printer.write_streamed(file, &files[file].node, bytes);
    let request = Request {
        files: &Vec::from_iter(files.iter().map(|file| fs.select(file))),
        bounds: &Bounds::parse([None, None], &fs.options)?,
        condition: &*print.choice.condition()?,
        start: Start::After(0),
        limit: u64::MAX,
        only_counts: false,
        new_files: &Vec::new,
        follows: false,
        keeps_aborted_batches: true,
        types: None,
        split: None,
        on_fault: &|text| eprintln!("topicfs: {text}"),
    };
    Ok(stream::run(&fs.opened, &request, Lanes::of_request(&request), None, sink)?.is_whole)
}

/// Returns whether there was no fault.
fn print_count(fs: &Fs, request: &Request<'_>) -> anyhow::Result<bool> {
    let outcome = stream::run(&fs.opened, request, Lanes::of_request(request), None, &mut |_, _| Ok(()))?;
    println!("{}", outcome.records);
    Ok(report_filter(request.condition) && outcome.is_whole)
}

fn print_title(files: &[ExistingPath], file: usize, previous: Option<usize>) -> io::Result<()> {
    if files.len() == 1 || previous == Some(file) {
        return Ok(());
    }
    writeln!(Stdout, "{}==> {} <==", if previous.is_some() { "\n" } else { "" }, Printable(&files[file].path))
}

/// Returns `orders` for `orders/all@decoded/log.jsonl`, so that a bookmark works in any format.
fn partitions_in(path: &str) -> String {
    let names =
        path.split('/').filter(|name| !["", "."].contains(name)).map(|name| ViewName::parse(name).label);
    let chooses = |(index, name): &(usize, &str)| *index == 0 || *name != "all" && !name.starts_with("log");
    Vec::from_iter(names.enumerate().filter(chooses).map(|(_, name)| name)).join("/")
}

/// Returns an argument, or the content of the file that it names behind `@`.
fn text_or_file(argument: &str) -> anyhow::Result<String> {
    let Some(file) = argument.strip_prefix('@') else { return Ok(argument.to_owned()) };
    config::read_text(Path::new(file)).with_context(|| file.to_owned())
}
