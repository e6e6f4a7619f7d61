//! Finds out from the arguments of `tail` how much of a file's end it prints at most.

const DEFAULT_LINES: u64 = 10;

/// The most that a `tail` prints before it follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct TailOptions {
    pub(super) lines: u64,
    pub(super) bytes: u64,
    pub(super) follows: bool,
    /// Whether it may open a name again, and print that file from its start.
    pub(super) reopens: bool,
}

impl TailOptions {
    /// `None` if it counts from the start, or if any option is unknown.
    pub(super) fn parse(arguments: &[&str]) -> Option<Self> {
        let mut options = Self::default();
        let mut has_count = false;
        let mut words = arguments.iter().copied();
        while let Some(word) = words.next().filter(|word| *word != "--") {
            match word.as_bytes() {
                [b'+', ..] => return None,
                [b'-', b'-', ..] => has_count |= options.add_long(&word[2..], &mut words)?,
                [b'-', b'0'..=b'9', ..] => {
                    options.follows |= word.ends_with('f');
                    options.add_lines(word.strip_suffix('f').unwrap_or(word))?;
                    has_count = true;
                }
                [b'-', _, ..] => has_count |= options.add_short(&word[1..], &mut words)?,
                // With POSIXLY_CORRECT, the options after a file are files too.
                _ if !has_count => options.lines = DEFAULT_LINES,
                _ => {}
            }
        }
        if !has_count {
            options.lines = DEFAULT_LINES;
        }
        Some(options)
    }

    /// Returns whether the option is a count.
    fn add_long<'a>(&mut self, option: &'a str, words: &mut impl Iterator<Item = &'a str>) -> Option<bool> {
        let (name, attached) =
            option.split_once('=').map_or((option, None), |(name, value)| (name, Some(value)));
        let mut value = || attached.or_else(|| words.next());
        match name {
            "lines" => self.add_lines(value()?)?,
            "bytes" => self.add_bytes(value()?)?,
            "follow" => {
                self.follows = true;
                self.reopens |= attached.is_some_and(|how| how != "descriptor");
            }
            "retry" => self.reopens = true,
            "pid" | "sleep-interval" | "max-unchanged-stats" => _ = value()?,
            "quiet" | "silent" | "verbose" | "-disable-inotify" => {}
            _ => return None,
        }
        Some(matches!(name, "lines" | "bytes"))
    }

    /// Takes letters such as `qfn20`. Returns whether they have a count.
    fn add_short<'a>(&mut self, letters: &'a str, words: &mut impl Iterator<Item = &'a str>) -> Option<bool> {
        let rest = letters.trim_start_matches(['f', 'F', 'q', 'v']);
        let flags = &letters[..letters.len() - rest.len()];
        self.follows |= flags.contains(['f', 'F']);
        self.reopens |= flags.contains('F');
        if rest.is_empty() {
            return Some(false);
        }
        let (letter, attached) = rest.split_at_checked(1)?;
        let value = if attached.is_empty() { words.next()? } else { attached };
        match letter {
            "n" => self.add_lines(value)?,
            "c" => self.add_bytes(value)?,
            "s" => return Some(false),
            _ => return None,
        }
        Some(true)
    }

    fn add_lines(&mut self, text: &str) -> Option<()> {
        count_in(text).map(|count| self.lines = self.lines.max(count))
    }

    fn add_bytes(&mut self, text: &str) -> Option<()> {
        count_in(text).map(|count| self.bytes = self.bytes.max(count))
    }
}

/// Returns a number that is at least the one which `tail` reads from `20`, `-20` or `4k`.
fn count_in(text: &str) -> Option<u64> {
    let text = text.strip_prefix('-').unwrap_or(text);
    let (digits, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let factor = match unit {
        "" => 1,
        "b" | "k" | "K" | "kB" | "KB" | "KiB" => 1 << 10,
        "m" | "M" | "MB" | "MiB" => 1 << 20,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Option<TailOptions> {
        TailOptions::parse(&Vec::from_iter(line.split(' ')))
    }

    #[test]
    fn counts_are_never_too_low() {
        for (line, lines, bytes) in [
            ("log", 10, 0),
            ("-n 3 log", 3, 0),
            ("-qfn-30 log", 30, 0),
            ("-200f log", 200, 0),
            ("--lines 2k -n 1 log", 2048, 0),
            ("log -n 3", 10, 0),
            ("log -n 30 other", 30, 0),
            ("-s 50 --pid 70 -- -n3", 10, 0),
            ("--bytes=5 log", 0, 5),
        ] {
            assert_eq!(
                parse(line).map(|options| (options.lines, options.bytes)),
                Some((lines, bytes)),
                "{line}"
            );
        }
    }

    #[test]
    fn counts_from_the_start_and_unknown_options_need_the_whole_file() {
        for line in [
            "-n +3 log",
            "-c+3 log",
            "+3 log",
            "--lines=+3 log",
            "-z log",
            "-fz log",
            "--li=30 log",
            "-n 0x20 log",
            "-c log",
            "-ä log",
            "-n",
        ] {
            assert_eq!(parse(line), None, "{line}");
        }
    }

    #[test]
    fn each_way_to_follow_a_name_is_noticed() {
        for (line, reopens) in
            [("-qF", true), ("--follow=n", true), ("-f --retry", true), ("-f", false), ("--follow", false)]
        {
            assert_eq!(
                parse(line).map(|options| (options.follows, options.reopens)),
                Some((true, reopens)),
                "{line}"
            );
        }
    }
}
