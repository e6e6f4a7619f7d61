//! The help of `-h`, and that of `topicfs help options`.
//!
//! `brief.txt` has a page for each command, which fits a terminal of 80 x 24. A page has the flags that most users need, and
//! examples of `--help`. `tests/manual/brief.rs` checks that.

use clap::Command;
use clap::builder::StyledStr;

use super::sections::all_options;

const PAGES: &str = include_str!("brief.txt");

/// `command` must be built, so that it knows its full name.
pub(in crate::cli) fn of(command: &Command) -> StyledStr {
    let name = command.get_bin_name().unwrap_or("topicfs");
    match page(name) {
        Some(page) if name == "topicfs" => page.into(),
        Some(page) => format!("{page}\n`{name} --help` has the whole help.\n").into(),
        None => command.clone().render_help(),
    }
}

fn page(name: &str) -> Option<&'static str> {
    let (_, rest) = PAGES.split_once(&format!("== {name}\n"))?;
    rest.split("== topicfs ").next()
}

pub(in crate::cli) fn of_options() -> StyledStr {
    Command::new("topicfs").max_term_width(100).about(all_options()).help_template("{about}").render_help()
}
