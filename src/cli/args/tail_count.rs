//! Tells `tail -n 10` from `tail`. The released field `lines` has the same value for both.

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, Error, FromArgMatches};

/// Where the count of `tail` comes from. It adds no flag, and must be parsed before `lines`, which takes its value away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TailCount {
    Default,
    Typed,
}

impl FromArgMatches for TailCount {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let is_typed = matches.value_source("lines") == Some(ValueSource::CommandLine);
        Ok(if is_typed { Self::Typed } else { Self::Default })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|count| *self = count)
    }
}

impl Args for TailCount {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
