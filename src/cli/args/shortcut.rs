//! Parses a valid line of a common command without defining the other commands.
//!
//! Defining all commands with their help is half of the work of a short `topicfs cat`, and scripts run thousands of
//! those. clap's `defer` would do the same, but it would take the arguments out of the released `TopicFs::command`.

use std::ffi::OsString;

use clap::Args;

use crate::cli::args::{Command, TopicFs};

/// Returns `None` if the line needs the whole parser: for help, an error, `--log-level` or another command.
pub(in crate::cli) fn parse(words: &[OsString]) -> Option<TopicFs> {
    let words = words.get(1..)?;
    let command = match words.first()?.to_str()? {
        "append" => Command::Append(arguments(words)?),
        "backup" => Command::Backup(arguments(words)?),
        "cat" => Command::Cat(arguments(words)?),
        "copy" => Command::Copy(arguments(words)?),
        "dump" => Command::Dump(arguments(words)?),
        "grep" => Command::Grep(arguments(words)?),
        "groups" => Command::Groups(arguments(words)?),
        "head" => Command::Head(arguments(words)?),
        "ls" => Command::Ls(arguments(words)?),
        "manifest" => Command::Manifest(arguments(words)?),
        "mount" => Command::Mount(arguments(words)?),
        "tail" => Command::Tail(arguments(words)?),
        "topics" => Command::Topics(arguments(words)?),
        "umount" => Command::Umount(arguments(words)?),
        _ => return None,
    };
    Some(TopicFs { log_level: None, command })
}

fn arguments<A: Args>(words: &[OsString]) -> Option<A> {
    let mut matches = A::augment_args(clap::Command::new("topicfs")).try_get_matches_from(words).ok()?;
    A::from_arg_matches_mut(&mut matches).ok()
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, FromArgMatches};

    use super::*;

    #[test]
    fn a_random_line_means_what_it_means_to_the_whole_parser() {
        let mut whole = TopicFs::command();
        whole.build();
        let mut random = fastrand::Rng::with_seed(1);
        let mut compared = 0;
        for command in whole.clone().get_subcommands() {
            let long = command.get_arguments().filter_map(|flag| Some(format!("--{}", flag.get_long()?)));
            let short = command.get_arguments().filter_map(|flag| Some(format!("-{}", flag.get_short()?)));
            for flag in long.chain(short).flat_map(|flag| vec![flag; 4]) {
                let mut words = vec!["topicfs", command.get_name()];
                for _ in 0..random.usize(1..4) {
                    words.extend(random.choice(["data", "7", "-5", "info", "--"]));
                }
                words.insert(random.usize(2..=words.len()), &flag);
                let Some(quick) = parse(&Vec::from_iter(words.iter().map(OsString::from))) else { continue };
                let expected = TopicFs::from_arg_matches(&whole.try_get_matches_from_mut(&words).unwrap());
                assert_eq!(format!("{quick:?}"), format!("{:?}", expected.unwrap()), "{words:?}");
                compared += 1;
            }
        }
        assert!(compared > 100, "{compared} valid lines");
    }
}
