//! Removes the parts of a `.proto` file that don't change the bytes of a message or its JSON: most options, and `reserved`.
//!
//! The parser refuses some of them although `protoc` takes them, such as `-inf` as a value. All other text stays on its line.

/// The options that change how messages are read or written.
pub(super) const KEPT_OPTIONS: [&str; 4] = ["allow_alias", "json_name", "map_entry", "packed"];

/// Whether the file begins with `edition`.
pub(super) fn has_edition(text: &str) -> bool {
    tokens(text).find(|token| !is_blank(token)) == Some("edition")
}

pub(super) fn without_options(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut tokens = tokens(text);
    let mut begins_statement = true;
    while let Some(token) = tokens.next() {
        match token {
            "option" | "reserved" if begins_statement => {
                let (rest, end) = take_until(&mut tokens, &[";"]);
                match is_kept(&rest) || end.is_empty() {
                    true => out.extend([token, &rest, end]),
                    false => out.extend(rest.matches('\n')),
                }
            }
            "[" => push_kept_of_list(&mut tokens, &mut out),
            _ => {
                out.push_str(token);
                begins_statement =
                    if is_blank(token) { begins_statement } else { [";", "{", "}"].contains(&token) };
            }
        }
    }
    out
}

/// Reads the options of a field, from behind their `[`.
fn push_kept_of_list<'a>(tokens: &mut impl Iterator<Item = &'a str>, out: &mut String) {
    let mut separator = "[";
    loop {
        let (option, end) = take_until(tokens, &[",", "]"]);
        if is_kept(&option) || end.is_empty() {
            out.extend([separator, &option]);
            separator = ",";
        } else {
            out.extend(option.matches('\n'));
        }
        if end != "," {
            return out.push_str(if separator == "," { end } else { "" });
        }
    }
}

fn is_kept(option: &str) -> bool {
    tokens(option).find(|token| !is_blank(token)).is_some_and(|name| KEPT_OPTIONS.contains(&name))
}

/// Returns the text before the first of `ends` that is not within brackets, and that token. It is empty at the end of the file.
fn take_until<'a>(tokens: &mut impl Iterator<Item = &'a str>, ends: &[&str]) -> (String, &'a str) {
    let mut text = String::new();
    let mut depth = 0;
    for token in tokens {
        match token {
            _ if depth == 0 && ends.contains(&token) => return (text, token),
            "{" | "[" => depth += 1,
            "}" | "]" => depth -= 1,
            _ => {}
        }
        text.push_str(token);
    }
    (text, "")
}

fn is_blank(token: &str) -> bool {
    token.trim().is_empty() || token.starts_with("//") || token.starts_with("/*")
}

/// Splits the text into comments, strings, words and single characters.
fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let is_word = |letter: char| letter.is_ascii_alphanumeric() || letter == '_' || letter == '.';
        let len = match rest.chars().next()? {
            '/' if rest.starts_with("//") => rest.find('\n'),
            '/' if rest.starts_with("/*") => rest[2..].find("*/").map(|at| at + 4),
            quote @ ('"' | '\'') => {
                let mut is_escaped = false;
                let is_end = |letter| {
                    let is_end = letter == quote && !is_escaped;
                    is_escaped = letter == '\\' && !is_escaped;
                    is_end
                };
                rest[1..].find(is_end).map(|at| at + 2)
            }
            first if is_word(first) => rest.find(|letter| !is_word(letter)),
            other => Some(other.len_utf8()),
        };
        let (token, behind) = rest.split_at(len.unwrap_or(rest.len()));
        rest = behind;
        Some(token)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_options_that_change_a_message_stay() {
        for (text, expected) in [
            ("option a = {\nb: [1, \"};\"] }; message M {}", "\n message M {}"),
            (
                "int32 a = 1 [(x) = -inf, packed = true,\ndefault = '\\']'];",
                "int32 a = 1 [ packed = true\n];",
            ),
            ("extensions 1 [a = B]; // [\n", "extensions 1 ; // [\n"),
            ("{ option allow_alias = true; reserved 1; }", "{ option allow_alias = true;  }"),
            ("string option = 1; a.option reserved = 2;", "string option = 1; a.option reserved = 2;"),
            ("int32 a = 1 [b = 1", "int32 a = 1 [b = 1"),
        ] {
            assert_eq!(without_options(text), expected);
        }
    }
}
