//! `topicfs head`: prints the first records of topics and files.

use std::process::ExitCode;

use anyhow::ensure;

use super::args::{HeadArgs, ProgramArgs};
use super::paths::Operands;
use super::stream::Stream;

pub(super) fn run(args: &HeadArgs) -> anyhow::Result<ExitCode> {
    let print = &args.print;
    ensure!(
        print.bookmark.is_none(),
        "head would move a bookmark past records that it doesn't print; use --bookmark with cat"
    );
    let Operands { source, paths, count } = Operands::of("head", &args.source, &args.paths)?;
    let (source, config) = print.load(&args.options, source)?;
    let program = ProgramArgs::default();
    let all = Stream::new(&source, paths, print, &program);
    Stream { limit: count.unwrap_or(args.records), has_titles: !args.quiet && !print.pretty, ..all }
        .run(config)
}
