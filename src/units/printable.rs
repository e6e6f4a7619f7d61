//! Makes text safe to print: it stays on one line, and a terminal only displays it.
//!
//! File names and the ids that a cluster has stored can contain anything: escape sequences that recolour or
//! clear a terminal, newlines that fake another message, and marks that reverse the order of the following
//! letters. All messages and logs are escaped here. JSON and tables use their own escapes, so that programs
//! still get the exact names.

use std::fmt::{self, Display, Write};

/// Displays a value with control characters, line separators and bidirectional marks escaped as in Rust:
/// `\n`, `\u{1b}`.
///
/// ```
/// use topicfs::internals::units::printable::Printable;
/// assert_eq!(Printable("a\u{1b}[31m\nb").to_string(), r"a\u{1b}[31m\nb");
/// ```
#[derive(Debug, Clone, Copy)]
pub struct Printable<T>(pub T);

impl<T: Display> Display for Printable<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(Escaping(f), "{}", self.0)
    }
}

/// Escapes each line of a text. Names in it must have no newlines.
pub(crate) fn escape_lines(text: &str) -> String {
    text.split('\n').map(|line| Printable(line).to_string()).collect::<Vec<_>>().join("\n")
}

/// Escapes the characters that a JSON library leaves as they are, although they control a terminal.
pub(crate) fn escape_json(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    for character in json.chars() {
        // Newlines in strings are escaped already, so this one stands between tokens.
        if is_printable(character) || character == '\n' {
            out.push(character);
        } else {
            let _ = write!(out, "\\u{:04x}", u32::from(character));
        }
    }
    out
}

/// Escapes all text that is written to it.
struct Escaping<'a, 'b>(&'a mut fmt::Formatter<'b>);

impl Write for Escaping<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut rest = text;
        while let Some((at, unsafe_char)) = rest.char_indices().find(|(_, c)| !is_printable(*c)) {
            let (safe, from) = rest.split_at(at);
            self.0.write_str(safe)?;
            write!(self.0, "{}", unsafe_char.escape_default())?;
            rest = from.get(unsafe_char.len_utf8()..).unwrap_or_default();
        }
        self.0.write_str(rest)
    }
}

/// Whether a terminal displays this character in its place and does nothing else.
pub(crate) fn is_printable(c: char) -> bool {
    let is_bidirectional =
        matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let is_line_end = matches!(c, '\u{2028}' | '\u{2029}');
    !(c.is_control() || is_bidirectional || is_line_end)
}

/// Escapes DEL and U+0080 to U+009F, which can control terminals. The JSON library doesn't escape them.
pub(crate) fn escape_controls(json: &mut Vec<u8>) {
    if !json.iter().any(|byte| matches!(byte, 0x7f | 0xc2)) {
        return;
    }
    let text = String::from_utf8_lossy(json);
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\u{7f}'..='\u{9f}' => out.push_str(&format!("\\u{:04x}", u32::from(character))),
            _ => out.push(character),
        }
    }
    *json = out.into_bytes();
}

/// Quotes a word of a command that the user can paste into a shell. That fails only for a NUL, which no argument can contain.
pub(crate) fn quoted(word: impl AsRef<std::ffi::OsStr>) -> String {
    shlex::try_quote(&word.as_ref().to_string_lossy()).unwrap_or_default().into_owned()
}

/// Returns a number with its noun, such as `1 segment` or `2 batches`.
pub(crate) fn counted<N: Copy + std::fmt::Display + PartialEq + From<u8>>(count: N, noun: &str) -> String {
    let plural = if noun.ends_with("ch") { "es" } else { "s" };
    format!("{count} {noun}{}", if count == N::from(1) { "" } else { plural })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_characters_that_control_a_terminal_are_escaped() {
        let cases = [
            ("", ""),
            ("/data/t-0: größer, 日本語 \\ \"x\"", "/data/t-0: größer, 日本語 \\ \"x\""),
            ("\u{1b}]0;title\u{7}", "\\u{1b}]0;title\\u{7}"),
            ("two\nlines\r\n\tmore", "two\\nlines\\r\\n\\tmore"),
            ("c1 \u{9b}31m", "c1 \\u{9b}31m"),
            ("gpj.\u{202e}exe", "gpj.\\u{202e}exe"),
            ("\u{2066}a\u{2069}\u{200f}\u{2028}", "\\u{2066}a\\u{2069}\\u{200f}\\u{2028}"),
        ];
        for (text, shown) in cases {
            assert_eq!(Printable(text).to_string(), shown);
        }
    }
}
