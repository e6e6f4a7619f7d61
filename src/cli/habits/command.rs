//! Finds our command for the first words of a line.

use std::collections::VecDeque;

use super::Line;
use super::kinds::{self, is_place};
use super::table::{COMMANDS, LOOKING_VERBS};

impl Line {
    /// Takes the words that name the command. Returns `None` if they name none.
    pub(super) fn begin(words: &mut VecDeque<String>, topicfs: &clap::Command) -> Option<Self> {
        let own = |word: &str| topicfs.find_subcommand(word).map(clap::Command::get_name);
        let first = words.front()?.clone();
        let second = words.get(1).cloned().unwrap_or_default();
        if first == "config" && words.iter().any(|word| is_place(word)) && second != "check" {
            words.pop_front();
            return Some(Self::foreign("topics"));
        }
        if let Some(command) = own(&first) {
            // In `backup verify DIR`, the second word says what to do.
            let action = own(&second).filter(|_| command == "backup" && !is_place(&second));
            words.drain(..1 + usize::from(action.is_some()));
            return Some(Self { is_changed: action.is_some(), ..Self::of(action.unwrap_or(command)) });
        }
        if first.starts_with('-') || is_place(&first) {
            let is_command = |position: &usize| {
                own(&words[*position]).is_some()
                    && !["-t", "--topic", "-G"].contains(&words[position - 1].as_str())
            };
            let Some(position) = (1..words.len()).find(is_command) else {
                return Self::without_command(words);
            };
            // Only `--log-level` may come before the command.
            return Some(Self {
                is_changed: !first.starts_with("--log-level"),
                ..Self::of(own(&words.remove(position)?)?)
            });
        }
        let of_two = command_for(&format!("{first} {second}")).or_else(|| list_of(&first, &second));
        let of_hyphen = || {
            first
                .split_once('-')
                .and_then(|(one, other)| command_for(&format!("{one} {other}")).or(list_of(one, other)))
        };
        let meant = of_two.or_else(|| command_for(&first)).or_else(of_hyphen)?;
        words.drain(..1 + usize::from(of_two.is_some()));
        let (command, flag) = meant.split_once(' ').unwrap_or((meant, ""));
        words.extend(Some(flag.to_owned()).filter(|flag| !flag.is_empty() && !words.contains(flag)));
        Some(Self::foreign(command))
    }

    /// Takes a line of kcat, or one that begins with its source.
    fn without_command(words: &VecDeque<String>) -> Option<Self> {
        let first = words.front()?;
        if is_place(first) {
            let names_log = kinds::split(first).or(kinds::of_log(first)).is_some();
            return Some(Self::foreign(if words.len() > 1 || names_log { "cat" } else { "topics" }));
        }
        let modes: [(&[&str], _); 3] = [
            (&["-P", "-H", "-z", "-l"], "append"),
            (&["-L", "--list"], "topics"),
            (&["-t", "--topic", "-G"], "cat"),
        ];
        let (_, command) =
            modes.into_iter().find(|(flags, _)| words.iter().any(|word| flags.contains(&word.as_str())))?;
        Some(Self { is_of_kcat: true, ..Self::foreign(command) })
    }

    fn of(command: &str) -> Self {
        Self { command: command.to_owned(), ..Self::default() }
    }

    fn foreign(command: &str) -> Self {
        Self { is_foreign: true, is_changed: true, ..Self::of(command) }
    }
}

fn command_for(phrase: &str) -> Option<&'static str> {
    COMMANDS.iter().find(|(phrases, _)| phrases.split(", ").any(|own| own == phrase)).map(|(_, ours)| *ours)
}

/// Recognises `list groups`, `topic describe` and the like.
fn list_of(first: &str, second: &str) -> Option<&'static str> {
    let (_, object) =
        [(first, second), (second, first)].into_iter().find(|(verb, _)| LOOKING_VERBS.contains(verb))?;
    match object.trim_end_matches('s') {
        "topic" => Some("topics"),
        "group" | "consumer" | "consumer-group" | "cg" | "lag" => Some("groups"),
        _ => None,
    }
}
