//! Finds the line to type for a command that has failed, if it has the words of another tool or its operands in another order.
//! It never runs that line.
//!
//! | module | content |
//! |---|---|
//! | `table` | the commands and flags of other tools |
//! | `kinds` | tells sources from topics and files |
//! | `lookup` | searches the help texts if no line can be put together |

mod kinds;
pub(super) mod lookup;
mod table;

use std::collections::VecDeque;
use std::path::Path;

use clap::{CommandFactory as _, Parser as _};
use regex_automata::meta::Regex;

use super::args::TopicFs;
use crate::config::{self, Caller, Config};
use crate::inspect::verify::is_single_file;
use kinds::is_place;
use lookup::{CHANGING, is_changing_option};
use table::{ALL, ANY, COMMANDS, Effect, HABITS, KCAT, LOOKING_VERBS, NO_VALUE};

/// Stands for the source if the user has named none.
const ANY_CLUSTER: &str = "kafka://HOST:PORT";

/// A value with one of these may be a secret, and messages end up in logs.
const SECRET_MARKS: [&str; 6] = ["pass", "secret", "jaas", "user.info", "token", "key.pem"];

/// A command of topicfs while it is put together.
#[derive(Default)]
struct Line {
    /// The words before a pipe.
    input: Vec<String>,
    command: String,
    /// Each with its values.
    flags: Vec<Vec<String>>,
    source: Option<String>,
    operands: Vec<String>,
    /// The operands that the user has given as values of flags.
    names: Vec<String>,
    partitions: Vec<String>,
    is_from_beginning: bool,
    is_of_kcat: bool,
    /// Whether the user has typed no command of ours, and so perhaps no source.
    is_foreign: bool,
    has_habit: bool,
    advice: Option<&'static str>,
}

/// `words` follow the program's name.
pub(super) fn advice(words: &[String]) -> Option<String> {
    let mut words = VecDeque::from(words.to_vec());
    let mut topicfs = TopicFs::command();
    topicfs.build();
    let mut line = Line::begin(&mut words, &topicfs)?;
    let ours = topicfs.find_subcommand(&line.command)?;
    while let Some(word) = words.pop_front() {
        match word.parse::<i64>() {
            _ if !word.starts_with('-') || word == "-" => line.operands.push(word),
            Ok(_) => line.flags.push(vec![word]),
            Err(_) => line
                .add_flag(&word, &mut words, ours)
                .or_else(|| line.add_option(&word, &mut words, &topicfs))?,
        }
        if let Some(advice) = line.advice {
            return Some(advice.to_owned());
        }
    }
    let is_source_first = line.operands.first().is_some_and(|word| is_place(word)) && line.names.is_empty();
    let source_position = line.arrange(ours);
    let words = line.words(source_position);
    if !(line.has_habit || line.is_foreign) || TopicFs::try_parse_from(&words).is_err() {
        return None;
    }
    let pipe = if line.input.is_empty() { String::new() } else { format!("{} | ", for_shell(&line.input)) };
    let advice = format!("try `{pipe}{}`", for_shell(&words));
    // In `grep SOURCE A B`, either word may be the pattern.
    if is_source_first && source_position == 1 && line.operands.len() == 3 && is_place(&line.operands[1]) {
        line.operands.swap(0, 2);
        return Some(format!(
            "the pattern comes first: {advice} or `{}`",
            for_shell(&line.words(source_position))
        ));
    }
    Some(advice)
}

/// Returns our command for a phrase of another tool.
fn command_for(phrase: &str) -> Option<&'static str> {
    COMMANDS.iter().find(|(phrases, _)| phrases.contains(&phrase)).map(|(_, ours)| *ours)
}

impl Line {
    /// Takes the words that name the command.
    fn begin(words: &mut VecDeque<String>, topicfs: &clap::Command) -> Option<Self> {
        let foreign =
            |command: &str| Self { command: command.to_owned(), is_foreign: true, ..Self::default() };
        let first = words.front()?.clone();
        if first.starts_with('-') || is_place(&first) && topicfs.find_subcommand(&first).is_none() {
            let is_command = |position: &usize| {
                topicfs.find_subcommand(&words[*position]).is_some()
                    && !["-t", "--topic", "-G"].contains(&words[position - 1].as_str())
            };
            if let Some(command) =
                (1..words.len()).find(is_command).and_then(|position| words.remove(position))
            {
                // `--log-level` may come before the command.
                return Some(Self {
                    has_habit: !first.starts_with("--log-level"),
                    command,
                    ..Self::default()
                });
            }
            let has = |flags: &[&str]| words.iter().any(|word| flags.contains(&word.as_str()));
            if is_place(&first) {
                let names_log = kinds::split(&first).or(kinds::of_log(&first)).is_some();
                return Some(foreign(if words.len() > 1 || names_log { "cat" } else { "topics" }));
            }
            let modes: [(&[&str], _); 3] = [
                (&["-P", "-H", "-z", "-l"], "append"),
                (&["-L", "--list"], "topics"),
                (&["-t", "--topic", "-G"], "cat"),
            ];
            let (_, command) = modes.into_iter().find(|(flags, _)| has(flags))?;
            return Some(Self { is_of_kcat: true, ..foreign(command) });
        }
        let second = words.get(1).cloned().unwrap_or_default();
        // As in `list groups` and `describe topic`.
        let object = ["topics", "groups"]
            .into_iter()
            .find(|ours| second.trim_end_matches('s') == ours.trim_end_matches('s'));
        let of_two = command_for(&format!("{first} {second}"))
            .or(object.filter(|_| LOOKING_VERBS.contains(&first.as_str())));
        let count = if of_two.is_some() { 2 } else { 1 };
        words.drain(..count);
        Some(
            of_two
                .or(command_for(&first))
                .map_or_else(|| Self { command: first, ..Self::default() }, foreign),
        )
    }

    /// Takes a flag that has the name of an option for `-o`, as in `--timezone UTC`.
    fn add_option(&mut self, word: &str, rest: &mut VecDeque<String>, topicfs: &clap::Command) -> Option<()> {
        let name = word.strip_prefix("--")?.split('=').next()?;
        // Somebody who types the flag of another command doesn't mean the option of that name.
        let mut flags = topicfs.get_subcommands().flat_map(clap::Command::get_arguments);
        if flags.any(|flag| flag.get_long() == Some(name)) || self.command == "salvage" {
            return None;
        }
        let is_named = |option: &String| {
            option.trim_end_matches('=').replace(['_', '.'], "-") == name.replace(['_', '.'], "-")
        };
        let mut option = config::option_words("")
            .into_iter()
            .find(is_named)
            .filter(|option| !is_changing_option(option))?;
        if option.ends_with('=') {
            option += &rest.pop_front()?;
        }
        Config::load(None, std::slice::from_ref(&option), Caller::Person).ok()?;
        self.flags.push(vec!["-o".to_owned(), option]);
        self.has_habit = true;
        Some(())
    }

    /// Takes the flag's values from `rest`. Returns `None` if no tool has it.
    fn add_flag(&mut self, word: &str, rest: &mut VecDeque<String>, ours: &clap::Command) -> Option<()> {
        let is_long = word.starts_with("--");
        let (flag, attached) =
            if is_long { word.split_once('=').unwrap_or((word, "")) } else { word.split_at_checked(2)? };
        let own = ours.get_arguments().find(|own| {
            if is_long { own.get_long() == flag.get(2..) } else { own.get_short() == flag.chars().nth(1) }
        });
        if !attached.is_empty() {
            rest.push_front(attached.to_owned());
        }
        let values = self.add_habit(flag, rest.front(), own).or_else(|| {
            let count = own?.get_num_args()?.min_values();
            self.flags.push([flag.to_owned()].into_iter().chain(rest.iter().take(count).cloned()).collect());
            Some(count)
        })?;
        rest.drain(..values.min(rest.len()));
        // In `-qe`, the rest of the word is another flag.
        if values == 0 && !attached.is_empty() {
            rest.front_mut()?.insert(0, '-');
        }
        Some(())
    }

    /// Returns the number of values that the habit takes; `None` if there is no such habit.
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
                self.has_habit |= !own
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
            Effect::Advice(advice) => self.advice = Some(advice),
        }
    }

    /// Recognises the operands by their kind, and puts them in the command's order. Returns the position of the source.
    fn arrange(&mut self, ours: &clap::Command) -> usize {
        let has_pattern =
            self.flags.iter().any(|flag| ["-e", "-f", "--regexp", "--file"].contains(&flag[0].as_str()));
        let slots = if self.command == "grep" && has_pattern { vec![0] } else { kinds::slots(ours) };
        let Some(&first_slot) = slots.first() else { return 0 };
        let typed = self.operands.clone();
        self.take_verb(ours);
        self.operands.append(&mut self.names);
        let lacks_source = self.is_foreign
            && !self.operands.iter().any(|word| is_place(word) || kinds::split(word).is_some());
        if let Some(source) = self.source.take().or(lacks_source.then(|| ANY_CLUSTER.to_owned())) {
            self.operands.insert(first_slot.min(self.operands.len()), source);
        }
        let parts = |word: &String| kinds::split(word).map_or_else(|| vec![word.clone()], Vec::from);
        self.operands = self.operands.iter().flat_map(parts).collect();
        match (self.command.as_str(), self.operands.as_slice()) {
            ("cat" | "head" | "tail", [file]) if is_single_file(Path::new(file)) => {
                "dump".clone_into(&mut self.command);
                self.flags.clear();
                self.has_habit = true;
            }
            ("cat" | "head" | "tail" | "truncate", [log]) => {
                self.operands = kinds::of_log(log).map_or_else(|| vec![log.clone()], Vec::from);
            }
            ("verify", all) if all.iter().any(|word| is_place(word)) => {
                let topics =
                    self.operands.extract_if(.., |word| !is_place(word) && !Path::new(word).exists());
                self.flags.extend(topics.map(|topic| vec!["--topic".to_owned(), topic]));
            }
            _ => kinds::arrange(&self.command, &slots, &mut self.operands),
        }
        self.has_habit |= self.operands != typed;
        for slot in slots {
            if let Some(place) = self.operands.get_mut(slot) {
                *place = kinds::with_scheme(place);
            }
        }
        first_slot
    }

    /// Takes the word that other tools have in place of a flag, as in `backup list` or `groups describe`.
    fn take_verb(&mut self, ours: &clap::Command) {
        let Some(verb) = self.operands.first().filter(|word| !is_place(word) && self.command != "grep")
        else {
            return;
        };
        let is_flag = ours
            .get_arguments()
            .any(|flag| flag.get_long() == Some(verb) && !flag.get_action().takes_values());
        if is_flag && !CHANGING.contains(&verb.as_str()) {
            self.flags.push(vec![format!("--{verb}")]);
        } else if !LOOKING_VERBS.contains(&verb.as_str()) {
            return;
        }
        self.operands.remove(0);
        self.is_foreign = true;
    }

    fn words(&self, source_position: usize) -> Vec<String> {
        // A guess shows its plan first.
        let flags = self.flags.concat().into_iter().filter(|flag| flag != "--execute");
        let mut words = Vec::from_iter(["topicfs".to_owned(), self.command.clone()].into_iter().chain(flags));
        if self.is_from_beginning && self.command == "tail" {
            words.extend(["-n", "+1"].map(str::to_owned));
        }
        for (position, name) in self.operands.iter().enumerate() {
            match position <= source_position || self.partitions.is_empty() || Path::new(name).is_file() {
                true => words.push(name.clone()),
                false => words.extend(self.partitions.iter().map(|partition| format!("{name}/{partition}"))),
            }
        }
        words
    }
}

fn for_shell(words: &[String]) -> String {
    let shown = |word: &String| {
        let has_login = word.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
        let is_secret = word.contains('=') && SECRET_MARKS.iter().any(|mark| word.contains(mark));
        if has_login || is_secret {
            format!("{}...", word.split_inclusive(['=', ':']).next().unwrap_or_default())
        } else if !word.is_empty()
            && word.chars().all(|one| one.is_ascii_alphanumeric() || "+,-./:=@_".contains(one))
        {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', r"'\''"))
        }
    };
    Vec::from_iter(words.iter().map(shown)).join(" ")
}
