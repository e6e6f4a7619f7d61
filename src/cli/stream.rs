//! `topicfs cat` and `tail` with flags that choose records.

use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;

use anyhow::ensure;

use super::args::{OptionArgs, PrintArgs};
use super::choice::{report_filter, watch_filter};
use super::mount;
use super::output::Stdout;
use super::paths::{existing_paths, file_to_print};
use super::pretty::Look;
use super::status::FOUND_WRONG;
use crate::fs::names::grammar::ViewName;
use crate::fs::names::walk::ExistingPath;
use crate::jobs::bookmark::Purpose;
use crate::jobs::stream::{self, Request, Start};
use crate::units::printable::Printable;

pub(super) struct Stream<'a> {
    pub(super) source: &'a str,
    pub(super) paths: Vec<&'a String>,
    pub(super) print: &'a PrintArgs,
    pub(super) options: &'a OptionArgs,
    pub(super) start: Start,
    pub(super) follows: bool,
    /// Whether several files get titles, as in `tail`.
    pub(super) has_titles: bool,
}

impl Stream<'_> {
    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        let print = self.print;
        ensure!(
            print.bookmark.is_none() || !matches!(self.start, Start::After(1..)),
            "with --bookmark, -n +N would leave out records in each run"
        );
        let condition = &print.choice.condition()?;
        let (source, config) = print.load(self.options, self.source)?;
        let bounds = print.choice.bounds(&config.options, self.paths.first().map_or("", |path| path))?;
        let fs = mount::open(&source, &config)?;
        let bounds = &bounds.with_groups(&fs)?;
        let mut code = ExitCode::SUCCESS;
        let found =
            Vec::from_iter(self.paths.iter().flat_map(|pattern| existing_paths(&fs, pattern, &mut code)));
        let files =
            &Vec::from_iter(found.iter().filter_map(|found| file_to_print(&fs, found, print, &mut code)));
        if print.bookmark.is_some() && code != ExitCode::SUCCESS {
            return Ok(code);
        }
        let bookmark = print.open_bookmark(&fs, condition, self.purpose())?;
        let follows = self.follows || files.iter().any(|file| file.node.follow_start().is_some());
        if follows {
            watch_filter(condition)?;
        }
        let look = Look::of(print);
        let mut out = look.output(&fs.options);
        let mut titled = None;
        let mut sink = |file: usize, bytes: &[u8]| {
            self.print_title(files, file, titled.replace(file))?;
            out.write_all(bytes)
        };
        let request = Request {
            files,
            bounds,
            condition,
            start: self.start,
            follows,
            on_fault: &|text| eprintln!("topicfs: {text}"),
        };
        let is_whole = stream::run(&fs, &request, bookmark, &mut sink)?;
        let is_judged = report_filter(condition);
        if let Some(hint) =
            files.first().filter(|_| io::stdout().is_terminal()).and_then(|file| look.schema_hint(&fs, file))
        {
            eprintln!("topicfs: {hint}");
        }
        Ok(if is_whole && is_judged || code != ExitCode::SUCCESS {
            code
        } else {
            ExitCode::from(FOUND_WRONG)
        })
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
