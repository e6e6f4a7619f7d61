//! The options of a JAAS login module, as Java's `StreamTokenizer` reads them.
//!
//! ```text
//! sasl.jaas.config   Class required name="value" other = 'value' /* comment */;  // comment
//! jaas.conf          KafkaClient { Class required name="value"; };
//! ```
//!
//! Java refuses a few forms that are read here: a missing `;`, and values without quotes that have punctuation. No
//! message quotes the text, since any part of it may be a password.

use super::file::Values;

/// The section of a `jaas.conf` that clients use.
const SECTION: &str = "KafkaClient";

#[derive(PartialEq, Eq)]
enum Token {
    /// A word, or a text in quotes.
    Text(String),
    /// One of `=;{}`.
    Mark(char),
}

/// Returns the options of the first module.
pub(super) fn of_entry(text: &str) -> Result<Values, &'static str> {
    options(&tokens(text)?)
}

/// Returns the options of the first module in the section of clients.
pub(super) fn of_file(text: &str) -> Result<Values, &'static str> {
    let tokens = tokens(text)?;
    let header = [Token::Text(SECTION.to_owned()), Token::Mark('{')];
    let start = tokens.windows(header.len()).position(|pair| pair == header);
    options(&tokens[start.ok_or("it has no section KafkaClient { ... }")? + header.len()..])
}

fn options(mut tokens: &[Token]) -> Result<Values, &'static str> {
    let mut options = Values::new();
    loop {
        tokens = match tokens {
            [] | [Token::Mark(';' | '}'), ..] => return Ok(options),
            [Token::Text(name), Token::Mark('='), Token::Text(value), rest @ ..] => {
                options.insert(name.clone(), value.clone());
                rest
            }
            // The class and its flag.
            [Token::Text(_), rest @ ..] => rest,
            _ => return Err("expected CLASS required NAME=\"VALUE\" ...;"),
        };
    }
}

fn tokens(mut rest: &str) -> Result<Vec<Token>, &'static str> {
    let mut tokens = Vec::new();
    loop {
        rest = rest.trim_start();
        let mut letters = rest.chars();
        let is_value = tokens.last() == Some(&Token::Mark('='));
        rest = match letters.next() {
            None => return Ok(tokens),
            Some('/') if rest.starts_with("/*") => {
                rest[2..].split_once("*/").ok_or("a comment is not closed")?.1
            }
            Some('/') if !is_value || rest.starts_with("//") => {
                rest.split_once(['\n', '\r']).map_or("", |(_, next)| next)
            }
            Some(quote @ ('"' | '\'')) => {
                tokens.push(Token::Text(quoted(&mut letters, quote).ok_or("a value has no closing quote")?));
                letters.as_str()
            }
            Some(mark @ ('=' | ';' | '{' | '}')) if !is_value || mark == ';' => {
                tokens.push(Token::Mark(mark));
                letters.as_str()
            }
            Some(_) => {
                let ends = if is_value { ";" } else { "=;{}/\"'" };
                let is_end = |(at, letter): &(usize, char)| {
                    letter.is_whitespace() || ends.contains(*letter) || rest[*at..].starts_with("/*")
                };
                let (word, after) =
                    rest.split_at(rest.char_indices().find(is_end).map_or(rest.len(), |(at, _)| at));
                tokens.push(Token::Text(word.to_owned()));
                after
            }
        };
    }
}

/// Reads up to the closing quote.
fn quoted(letters: &mut std::str::Chars<'_>, quote: char) -> Option<String> {
    let mut text = String::new();
    loop {
        text.push(match letters.next()? {
            letter if letter == quote => return Some(text),
            '\\' => escaped(letters)?,
            letter => letter,
        });
    }
}

/// Reads the rest of an escape after its backslash.
fn escaped(letters: &mut std::str::Chars<'_>) -> Option<char> {
    Some(match letters.next()? {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        first @ '0'..='7' => {
            // An octal number is at most 377.
            let mut code = first.to_digit(8)?;
            for _ in 0..if first <= '3' { 2 } else { 1 } {
                let Some(digit) = letters.as_str().chars().next().and_then(|next| next.to_digit(8)) else {
                    break;
                };
                code = code * 8 + digit;
                letters.next();
            }
            char::from_u32(code)?
        }
        letter => letter,
    })
}
