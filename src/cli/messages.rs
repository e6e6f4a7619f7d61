//! Prints lines for people. Names in them are escaped, so that each message stays one line.
//!
//! In all modules of `cli`, the macros `println!` and `eprintln!` call these functions (see `cli/mod.rs`).
//! They return no errors, since a command that changes files must finish its work. If its output could not be
//! written, it fails afterwards (see `output`).

use std::fmt::Arguments;
use std::io::{self, Write};

use super::output::{Stderr, Stdout};
pub(super) use crate::jobs::observer::{counted, with_causes};
use crate::units::printable::{Printable, escape_lines};

/// Prints one line of a command's result to stdout.
pub(super) fn result_line(text: Arguments<'_>) {
    result_bytes(format!("{}\n", Printable(text)));
}

/// Prints a part of a command's result that needs no escaping.
pub(super) fn result_bytes(bytes: impl AsRef<[u8]>) {
    let _ = Stdout.write_all(bytes.as_ref());
}

/// Prints an error, a warning or a summary to stderr.
pub(super) fn side_line(text: Arguments<'_>) {
    // Write the line at once, so that lines of several threads or processes don't mix.
    let line = format!("{}\n", Printable(text));
    let _ = Stderr.write_all(line.as_bytes());
}

/// Prints several lines of a command's result to stdout. Names in `text` must be escaped already, since a
/// newline always ends a line here.
pub(super) fn result_text(text: Arguments<'_>) {
    result_bytes(escape_lines(&text.to_string()));
}

/// Prints a help text, with its colours if the terminal and the environment allow them.
pub(super) fn print_help(text: &clap::builder::StyledStr) {
    result_bytes(if has_colours() { text.ansi().to_string() } else { text.to_string() });
}

/// Whether standard output is a terminal with colours. `NO_COLOR` and `CLICOLOR_FORCE` override that.
pub(super) fn has_colours() -> bool {
    anstream::AutoStream::choice(&io::stdout()) != anstream::ColorChoice::Never
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_named_once() {
        let error = anyhow::Error::from(io::Error::other("disk full"));
        assert_eq!(with_causes(&error.context("out: disk full")), "out: disk full");
        let error = anyhow::Error::from(io::Error::other("disk full"));
        assert_eq!(with_causes(&error.context("out")), "out: disk full");
    }
}
