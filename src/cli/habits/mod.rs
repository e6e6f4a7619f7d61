//! Finds the line to type for a command that has failed, if it has the words of another tool. It never runs that line.

mod table;

use std::collections::VecDeque;
use std::path::Path;

use clap::{CommandFactory as _, Parser as _};
use regex_automata::meta::Regex;

use super::args::TopicFs;
use table::{ALL, ANY, COMMANDS, Effect, HABITS, KCAT, NO_VALUE};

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
    partitions: Vec<String>,
    is_from_beginning: bool,
    is_of_kcat: bool,
    /// Whether the user has typed no command of ours, and so perhaps no source.
    is_foreign: bool,
    has_habit: bool,
    advice: Option<&'static str>,
}

/// `words` follow the program's name.
pub(super) fn advice(mut words: VecDeque<String>) -> Option<String> {
    let mut topicfs = TopicFs::command();
    topicfs.build();
    let mut line = Line::begin(&mut words)?;
    let ours = topicfs.find_subcommand(&line.command)?;
    while let Some(word) = words.pop_front() {
        if !word.starts_with('-') || word.parse::<i64>().is_ok() {
            line.operands.push(word);
            continue;
        }
        line.add_flag(&word, &mut words, ours)?;
        if let Some(advice) = line.advice {
            return Some(advice.to_owned());
        }
    }
    let words = line.words();
    let pipe = if line.input.is_empty() { String::new() } else { format!("{} | ", for_shell(&line.input)) };
    ((line.has_habit || line.is_foreign) && TopicFs::try_parse_from(&words).is_ok())
        .then(|| format!("try `{pipe}{}`", for_shell(&words)))
}

/// Returns our command for a word of another tool.
pub(super) fn command_for(word: &str) -> Option<&'static str> {
    COMMANDS.iter().find(|(phrases, _)| phrases.contains(&word)).map(|(_, ours)| *ours)
}

impl Line {
    /// Takes the words that name the command.
    fn begin(words: &mut VecDeque<String>) -> Option<Self> {
        let has = |flags: &[&str]| words.iter().any(|word| flags.contains(&word.as_str()));
        if words.front()?.starts_with('-') {
            let modes: [(&[&str], _); 3] = [
                (&["-P", "-H", "-z", "-l"], "append"),
                (&["-L", "--list"], "topics"),
                (&["-t", "--topic", "-G"], "cat"),
            ];
            let (_, command) = modes.into_iter().find(|(flags, _)| has(flags))?;
            return Some(Self {
                command: command.to_owned(),
                is_of_kcat: true,
                is_foreign: true,
                ..Self::default()
            });
        }
        for count in [2, 1] {
            if let Some(command) =
                words.make_contiguous().get(..count).and_then(|phrase| command_for(&phrase.join(" ")))
            {
                words.drain(..count);
                return Some(Self { command: command.to_owned(), is_foreign: true, ..Self::default() });
            }
        }
        Some(Self { command: words.pop_front()?, ..Self::default() })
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
            Effect::Name => self.operands.push(fill("$0")),
            Effect::Partition => self.partitions.extend(fill("$0").split(',').map(str::to_owned)),
            Effect::Input(program) => self.input = vec![program.to_owned(), fill("$0")],
            Effect::Advice(advice) => self.advice = Some(advice),
        }
    }

    fn words(&self) -> Vec<String> {
        let mut operands = self.operands.iter().cloned().peekable();
        let mut words = [vec!["topicfs".to_owned(), self.command.clone()], self.flags.concat()].concat();
        if self.is_from_beginning && self.command == "tail" {
            words.extend(["-n", "+1"].map(str::to_owned));
        }
        words.extend(operands.next_if(|_| self.command == "grep"));
        let is_source =
            |word: &String| !self.is_foreign || word.contains([':', '@']) || Path::new(word).exists();
        words.push(
            self.source
                .clone()
                .or_else(|| operands.next_if(is_source))
                .unwrap_or_else(|| "kafka://HOST:PORT".to_owned()),
        );
        for name in operands {
            words.extend(self.partitions.iter().map(|partition| format!("{name}/{partition}")));
            words.extend(self.partitions.is_empty().then_some(name));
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
