//! The pages of `-h` fit a screen, and agree with `--help`.

use super::help::{HELPS, Help, unwrapped};
use crate::common::mounted::topicfs;
use crate::common::process::Run;

fn pages() -> impl Iterator<Item = (&'static Help, String)> {
    let of_topicfs = HELPS.iter().filter(|help| help.command.starts_with("topicfs"));
    of_topicfs.map(|help| (help, topicfs().args(help.command.split(' ').skip(1)).arg("-h").succeed()))
}

fn without_remark(example: &str) -> &str {
    example.split_once(" # ").map_or(example, |(command, _)| command).trim()
}

#[test]
fn each_page_fits_a_terminal_with_its_prompt() {
    for (help, page) in pages() {
        assert!(page.lines().count() <= 23 && page.lines().all(|line| line.len() < 80), "{page}");
        assert!(page.contains(&format!("\nUsage: {} ", help.command)), "{page}");
        assert!(page.contains(&format!("`{} --help`", help.command)), "{page}");
    }
}

#[test]
fn each_flag_of_a_page_exists_and_has_a_phrase() {
    let mut count = 0;
    for (help, page) in pages() {
        let whole = unwrapped(&help.text);
        for line in page.lines().filter(|line| line.starts_with("  -")) {
            let (flag, phrase) = line.trim().split_once("  ").expect(line);
            let names =
                flag.split(' ').take_while(|word| word.starts_with('-')).collect::<Vec<_>>().join(" ");
            assert!(
                [" ", ","].iter().any(|end| whole.contains(&format!(" {names}{end}"))),
                "{}: {line}",
                help.command
            );
            assert!(phrase.trim().starts_with(char::is_uppercase) && !phrase.ends_with("..."), "{line}");
            count += 1;
        }
    }
    assert!(count > 100, "{count} flags");
}

/// `help_examples` runs those of `--help`.
#[test]
fn each_example_of_a_page_is_one_of_the_whole_help() {
    for (help, text) in pages().skip(1) {
        let (page, all) = (Help { command: String::new(), text }, help.examples());
        assert!(!page.examples().is_empty(), "{}", help.command);
        for example in page.examples() {
            assert!(all.iter().any(|one| without_remark(one) == without_remark(&example)), "{example}");
        }
    }
}

#[test]
fn topicfs_alone_shows_the_everyday_commands() {
    let (code, _, said) = topicfs().outcome();
    assert_eq!((code, &said), (2, &topicfs().arg("-h").succeed()));
    let names = Vec::from_iter(said.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()));
    assert!((8..=12).contains(&names.len()), "{said}");
    for name in names {
        Help::of(&format!("topicfs {name}"));
    }
}

#[test]
fn help_options_has_all_options() {
    let options = topicfs().args(["help", "options"]).succeed();
    assert!(options.starts_with("Options for -o") && options.contains("unpack_limit="), "{options}");
    assert!(unwrapped(&Help::of("topicfs mount").text).contains(&unwrapped(&options)));
}
