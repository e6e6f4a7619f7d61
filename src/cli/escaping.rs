//! Escapes the bytes that would command a terminal, as `topicfs grep` does in its lines.
//!
//! Line ends, tabs and colours pass. A colour ends with its line, so that one record can't hide the next.

use std::io::Write as _;

use crate::units::printable::{Printable, is_printable};

const COLOUR_START: &[u8] = b"\x1b[";
const RESET: &[u8] = b"\x1b[0m";
/// Enough for two colours of 24 bits, and some styles.
const MAX_PARAMETER_BYTES: usize = 64;

/// The state of the text that a terminal has got so far.
#[derive(Debug)]
pub(super) struct Escaping {
    /// The beginning of a character, a colour or a line end, whose rest may come with the next write.
    unfinished: Vec<u8>,
    has_colour: bool,
}

/// The first thing in some bytes.
enum Token {
    /// So many bytes are displayed as they are.
    Text(usize),
    /// A line end of this length.
    LineEnd(usize),
    /// A colour sequence of this length.
    Colour(usize),
    Control(char),
    NotUtf8(u8),
    /// Later bytes may make it something that passes.
    Unfinished,
}

impl Escaping {
    pub(super) const fn new() -> Self {
        Self { unfinished: Vec::new(), has_colour: false }
    }

    /// Returns what the terminal gets for the next bytes.
    pub(super) fn escape(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut input = std::mem::take(&mut self.unfinished);
        input.extend_from_slice(bytes);
        let (mut rest, mut out) = (input.as_slice(), Vec::with_capacity(input.len()));
        while !rest.is_empty() {
            let len = match Token::first_in(rest) {
                Token::Text(len) => {
                    out.extend_from_slice(&rest[..len]);
                    len
                }
                Token::LineEnd(len) => {
                    self.end_colour(&mut out);
                    out.extend_from_slice(&rest[..len]);
                    len
                }
                Token::Colour(len) => {
                    self.has_colour = !matches!(&rest[..len], RESET | b"\x1b[m");
                    out.extend_from_slice(&rest[..len]);
                    len
                }
                Token::Control(control) => {
                    let _ = write!(out, "{}", Printable(control));
                    control.len_utf8()
                }
                Token::NotUtf8(byte) => {
                    out.extend(byte.escape_ascii());
                    1
                }
                Token::Unfinished => break,
            };
            rest = &rest[len..];
        }
        self.unfinished = rest.to_vec();
        out
    }

    /// Returns what the terminal gets at the end of the output.
    pub(super) fn finish(&mut self) -> Vec<u8> {
        let mut out = Vec::new();
        for chunk in std::mem::take(&mut self.unfinished).utf8_chunks() {
            let _ = write!(out, "{}{}", Printable(chunk.valid()), chunk.invalid().escape_ascii());
        }
        self.end_colour(&mut out);
        out
    }

    fn end_colour(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.has_colour) {
            out.extend_from_slice(RESET);
        }
    }
}

impl Token {
    /// `bytes` must not be empty.
    fn first_in(bytes: &[u8]) -> Self {
        let plain = bytes.iter().take_while(|byte| matches!(byte, b' '..=b'~' | b'\t')).count();
        match bytes {
            _ if plain > 0 => Self::Text(plain),
            [b'\n', ..] => Self::LineEnd(1),
            [b'\r', b'\n', ..] => Self::LineEnd(2),
            [b'\r' | b'\x1b'] => Self::Unfinished,
            [b'\x1b', b'[', rest @ ..] => Self::of_sequence(rest),
            _ => Self::of_character(&bytes[..bytes.len().min(char::MAX_LEN_UTF8)]),
        }
    }

    /// `rest` follows [`COLOUR_START`].
    fn of_sequence(rest: &[u8]) -> Self {
        let is_parameter = |byte: &&u8| byte.is_ascii_digit() || **byte == b';';
        let len = rest.iter().take(MAX_PARAMETER_BYTES).take_while(is_parameter).count();
        match rest.get(len) {
            None => Self::Unfinished,
            Some(b'm') if !conceals(&rest[..len]) => Self::Colour(COLOUR_START.len() + len + 1),
            Some(_) => Self::Control('\x1b'),
        }
    }

    fn of_character(bytes: &[u8]) -> Self {
        match bytes.utf8_chunks().next().and_then(|chunk| chunk.valid().chars().next()) {
            Some(character) if is_printable(character) => Self::Text(character.len_utf8()),
            Some(control) => Self::Control(control),
            None if str::from_utf8(bytes).is_err_and(|error| error.error_len().is_none()) => Self::Unfinished,
            None => Self::NotUtf8(bytes[0]),
        }
    }
}

/// Whether the parameters of a colour sequence have the 8 that makes text invisible.
fn conceals(parameters: &[u8]) -> bool {
    let number = |digits: &[u8]| str::from_utf8(digits).ok()?.parse::<u32>().ok();
    let mut numbers = parameters.split(|byte| *byte == b';').map(number);
    while let Some(next) = numbers.next() {
        // After these, 5 and one number or 2 and three numbers name a colour.
        let skipped = match next {
            Some(8) => return true,
            Some(38 | 48 | 58) => match numbers.next().flatten() {
                Some(5) => 1,
                Some(2) => 3,
                _ => return true,
            },
            _ => 0,
        };
        numbers.by_ref().take(skipped).for_each(drop);
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> String {
        let mut escaping = Escaping::new();
        let mut out = Vec::from_iter(pieces.into_iter().flat_map(|piece| escaping.escape(piece)));
        out.extend(escaping.finish());
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn only_text_line_ends_and_colours_pass_however_the_writes_are_cut() {
        let cases: [(&[u8], &str); 10] = [
            ("größer\t日本語 😀\r\n\\n\n".as_bytes(), "größer\t日本語 😀\r\n\\n\n"),
            (b"a\x1b]52;c;eA==\x07\x1b[2Kb", r"a\u{1b}]52;c;eA==\u{7}\u{1b}[2Kb"),
            (b"a\rb\x08\x7f\r", r"a\rb\u{8}\u{7f}\r"),
            ("\u{9b}2J\u{202e}".as_bytes(), r"\u{9b}2J\u{202e}"),
            (b"\x9b\xff\xe6\x97-\xe6\x97", r"\x9b\xff\xe6\x97-\xe6\x97"),
            (b"\x1b[1;31mred\x1b[0m\n", "\x1b[1;31mred\x1b[0m\n"),
            (b"\x1b[38;5;8mgrey\nnext\x1b[32m", "\x1b[38;5;8mgrey\x1b[0m\nnext\x1b[32m\x1b[0m"),
            (b"\x1b[1;08mhidden", r"\u{1b}[1;08mhidden"),
            (b"\x1b[>4;2m", r"\u{1b}[>4;2m"),
            (b"\x1b\x1b[31", r"\u{1b}\u{1b}[31"),
        ];
        for (bytes, expected) in cases {
            for len in 1..=bytes.len() {
                assert_eq!(shown(bytes.chunks(len)), expected, "in pieces of {len}");
            }
        }
    }
}
