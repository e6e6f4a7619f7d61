//! Turns the flags of a line into ours.

use std::collections::VecDeque;

use regex_automata::meta::Regex;

use super::changes::is_changing_option;
use super::kinds::is_place;
use super::table::{ALL, ANY, Effect, HABITS, KCAT, NO_VALUE};
use super::{Line, is_secret};
use crate::config::{self, Config, WrittenBy};

impl Line {
    /// Takes the flag's values from `rest`.
    pub(super) fn take_flag(&mut self, word: &str, rest: &mut VecDeque<String>, topicfs: &clap::Command) {
        let is_long = word.starts_with("--");
        let parts = if is_long { word.split_once('=') } else { word.split_at_checked(2) };
        let (flag, attached) = parts.unwrap_or((word, ""));
        if !attached.is_empty() {
            rest.push_front(attached.to_owned());
        }
        let mut own_flags =
            topicfs.find_subcommand(&self.command).into_iter().flat_map(clap::Command::get_arguments);
        let own = own_flags.find(|own| {
            if is_long { own.get_long() == flag.get(2..) } else { own.get_short() == flag.chars().nth(1) }
        });
        let values = self
            .add_habit(flag, rest.front(), own)
            .or_else(|| Some(self.add_own(flag, rest, own?)))
            .or_else(|| self.add_option(flag, rest.front(), topicfs))
            .unwrap_or_else(|| self.skip_unknown(flag, rest.front(), attached));
        rest.drain(..values.min(rest.len()));
        // In `-qe`, the rest of the word is another flag.
        if let Some(others) = rest.front_mut().filter(|_| values == 0 && !attached.is_empty()) {
            others.insert(0, '-');
        }
    }

    /// This and the next functions return the number of values that the flag takes.
    fn add_own(&mut self, flag: &str, rest: &VecDeque<String>, own: &clap::Arg) -> usize {
        let count = own.get_num_args().map_or(0, |count| count.min_values());
        self.flags.push([flag.to_owned()].into_iter().chain(rest.iter().take(count).cloned()).collect());
        count
    }

    /// Takes a flag that has the name of an option for `-o`, as in `--timezone UTC`.
    fn add_option(&mut self, flag: &str, next: Option<&String>, topicfs: &clap::Command) -> Option<usize> {
        let name = flag.strip_prefix("--")?;
        // Somebody who types the flag of another command doesn't mean the option of that name.
        let mut flags = topicfs.get_subcommands().flat_map(clap::Command::get_arguments);
        if flags.any(|flag| flag.get_long() == Some(name)) || self.command == "salvage" {
            return None;
        }
        let as_flag = |name: &str| name.trim_end_matches('=').replace(['_', '.'], "-");
        let mut options = config::option_words("").into_iter().filter(|option| !is_changing_option(option));
        let mut option = options.find(|option| as_flag(option) == as_flag(name))?;
        let has_value = option.ends_with('=');
        if has_value {
            option += next?;
        }
        Config::load(None, std::slice::from_ref(&option), WrittenBy::Person).ok()?;
        self.flags.push(vec!["-o".to_owned(), option]);
        self.is_changed = true;
        Some(usize::from(has_value))
    }

    /// In doubt, the next word is the flag's value: it may be a password, and must not be repeated.
    fn skip_unknown(&mut self, flag: &str, next: Option<&String>, attached: &str) -> usize {
        self.unknown.push(flag.to_owned());
        let lacks_pattern = self.command == "grep" && self.operands.is_empty();
        let is_value = |word: &String| {
            let is_flag = word.starts_with('-') && word.parse::<i64>().is_err();
            !(is_flag || is_place(word) || lacks_pattern)
        };
        usize::from(!attached.is_empty() || is_secret(flag) || next.is_some_and(is_value))
    }

    fn add_habit(&mut self, flag: &str, next: Option<&String>, own: Option<&clap::Arg>) -> Option<usize> {
        for &(commands, flags, values, effect) in HABITS {
            let applies = commands == ALL
                || commands == KCAT && self.is_of_kcat
                || commands.split(' ').any(|one| one == self.command);
            if !applies
                || !flags.split(' ').any(|one| one == flag)
                || own.is_some() && [NO_VALUE, ANY].contains(&values)
            {
                continue;
            }
            let Some(value) = (values == NO_VALUE).then_some("").or(next.map(String::as_str)) else {
                continue;
            };
            let regex = Regex::new(&format!("(?s)^(?:{values})$")).ok()?;
            if let Some(groups) = regex.captures_iter(value).next() {
                self.apply(effect, &|text| groups.interpolate_string(value, text));
                // A valid value of our own flag is not the reason for the failure.
                self.is_changed |= !own
                    .is_some_and(|own| own.get_possible_values().iter().any(|one| one.matches(value, false)));
                return Some(usize::from(values != NO_VALUE));
            }
        }
        None
    }

    /// `fill` puts the flag's value into a text of the table.
    fn apply(&mut self, effect: Effect, fill: &dyn Fn(&str) -> String) {
        match effect {
            Effect::Flags(flags) => {
                for flag in
                    Vec::from_iter(flags.split_whitespace()).chunk_by(|_, next| !next.starts_with('-'))
                {
                    let flag = flag.iter().map(|word| fill(word)).collect();
                    if !self.flags.contains(&flag) {
                        self.flags.push(flag);
                    }
                }
            }
            Effect::Command(command, flags) => {
                command.clone_into(&mut self.command);
                self.apply(Effect::Flags(flags), fill);
            }
            Effect::Source(source) => self.source = Some(fill(source)),
            Effect::Beginning => self.is_from_beginning = true,
            Effect::Name => self.names.extend(fill("$0").split(',').map(str::to_owned)),
            Effect::Partition => self.partitions.extend(fill("$0").split(',').map(str::to_owned)),
            Effect::Input(program) => self.input = vec![program.to_owned(), fill("$0")],
            Effect::Output => self.output = Some(fill("$0")),
            Effect::Advice(advice) => self.advice = Some(advice.to_owned()),
        }
    }
}
