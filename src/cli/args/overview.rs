//! Lists the commands by job in `topicfs --help`. clap has only one heading for all of them.

use std::fmt::Write as _;

use clap::Command;

const JOBS: [(&str, &[&str]); 6] = [
    ("Read and search", &["topics", "cat", "head", "tail", "grep", "ls", "groups", "splits"]),
    ("Mount", &["mount", "umount", "demo", "index"]),
    ("Write, copy and back up", &["append", "copy", "backup", "restore"]),
    ("Inspect files", &["verify", "dump", "diff", "manifest"]),
    ("Repair and clean", &["salvage", "recover", "reindex", "truncate", "clean"]),
    ("Set up", &["config", "cache", "completions", "man"]),
];

pub(in crate::cli) fn by_job(topicfs: Command) -> Command {
    let heading = topicfs.get_styles().get_header();
    let literal = topicfs.get_styles().get_literal();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (job, names) in JOBS {
        let _ = writeln!(template, "\n{heading}{job}:{heading:#}");
        for name in names {
            let about =
                topicfs.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
            let _ = writeln!(template, "  {literal}{name:12}{literal:#} {about}");
        }
    }
    let _ = write!(template, "\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");
    topicfs.help_template(template)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use crate::cli::args::TopicFs;

    #[test]
    fn each_command_has_one_job() {
        let topicfs = TopicFs::command();
        let mut commands = Vec::from_iter(topicfs.get_subcommands().map(clap::Command::get_name));
        let mut listed = super::JOBS.map(|(_, names)| names).concat();
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands);
    }
}
