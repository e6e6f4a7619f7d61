//! `topicfs cat` and `tail` with flags that choose records, for a split, or in Arrow.

use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, anyhow, ensure};

use super::args::{PrintArgs, ProgramArgs};
use super::choice::{fail_at_gaps, read_committed, report_filter, watch_filter};
use super::output::{self, Stdout};
use super::paths::{existing_paths, file_to_print};
use super::pretty::Look;
use super::status::FOUND_WRONG;
use super::{arrow, mount};
use crate::config::{self, Config};
use crate::fs::mounted::Fs;
use crate::fs::names::grammar::ViewName;
use crate::fs::names::walk::ExistingPath;
use crate::jobs::bookmark::{Bookmark, Purpose};
use crate::jobs::splits::Split;
use crate::jobs::stream::{self, Lanes, Request, Start};
use crate::mount::sys;
use crate::reader::bounds::Bounds;
use crate::units::printable::Printable;
use crate::view::columns::Types;

pub(super) struct Stream<'a> {
    pub(super) source: &'a str,
    pub(super) paths: Vec<&'a String>,
    pub(super) print: &'a PrintArgs,
    pub(super) program: &'a ProgramArgs,
    pub(super) start: Start,
    pub(super) follows: bool,
    /// Whether several files get titles, as in `tail`.
    pub(super) has_titles: bool,
}

impl Stream<'_> {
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
            fail_at_gaps(&mut config.options);
        }
        sys::keep_large_buffers();
        let (fs, bounds) = self.open(config, split.as_ref())?;
        let mut code = ExitCode::SUCCESS;
        let of_split = split.as_ref().map(Split::path);
        let patterns = self.paths.iter().copied().chain(&of_split);
        let found = Vec::from_iter(patterns.flat_map(|pattern| existing_paths(&fs, pattern, &mut code)));
        let files =
            &Vec::from_iter(found.iter().filter_map(|found| file_to_print(&fs, found, print, &mut code)));
        if (print.bookmark.is_some() || types.is_some()) && code != ExitCode::SUCCESS {
            return Ok(code);
        }
        let bookmark = print.open_bookmark(&fs, condition, self.purpose())?;
        let follows = self.follows || files.iter().any(|file| file.node.follow_start().is_some());
        if follows {
            watch_filter(condition)?;
            output::end_with_reader()?;
        }
        let request = Request {
            files,
            bounds: &bounds,
            condition,
            start: self.start,
            follows,
            types: None,
            split: split.as_ref(),
            on_fault: &|text| eprintln!("topicfs: {text}"),
        };
        let is_whole = match types {
            Some(types) => arrow::print(&fs, &request, bookmark, print, types)?,
            None => self.print_text(&fs, &request, bookmark)?,
        };
        Ok(if is_whole || code != ExitCode::SUCCESS { code } else { ExitCode::from(FOUND_WRONG) })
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
            let fs = mount::open(self.source, &config)?;
            return Ok((fs.clone(), bounds.with_groups(&fs)?));
        };
        if split.committed {
            read_committed(&mut config.options);
        }
        let bounds = Bounds::parse([split.from, split.to].map(|end| Some(end.to_string())), &config.options)?;
        Ok((split.open(self.source, &config)?, bounds))
    }

    /// Returns whether there was no fault.
    fn print_text(&self, fs: &Fs, request: &Request<'_>, bookmark: Option<Bookmark>) -> anyhow::Result<bool> {
        let files = request.files;
        let look = Look::of(self.print);
        let mut out = look.output(&fs.options);
        let mut titled = None;
        let mut sink = |file: usize, bytes: &[u8]| {
            self.print_title(files, file, titled.replace(file))?;
            out.write_all(bytes)
        };
        let is_whole = stream::run(fs, request, Lanes::of(fs, files), bookmark, &mut sink)?;
        let is_judged = report_filter(request.condition);
        if let Some(hint) =
            files.first().filter(|_| io::stdout().is_terminal()).and_then(|file| look.schema_hint(fs, file))
        {
            eprintln!("topicfs: {hint}");
        }
        Ok(is_whole && is_judged)
    }

    fn print_title(&self, files: &[ExistingPath], file: usize, previous: Option<usize>) -> io::Result<()> {
        if !self.has_titles || files.len() == 1 || previous == Some(file) {
            return Ok(());
        }
        writeln!(
            Stdout,
            "{}==> {} <==",
            if previous.is_some() { "\n" } else { "" },
            Printable(&files[file].path)
        )
    }

    fn purpose(&self) -> Purpose {
        let start = if let Start::Last(count) = self.start { Some(format!("--lines={count}")) } else { None };
        Purpose { selection: self.paths.iter().map(|path| partitions_in(path)).collect(), start }
    }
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
