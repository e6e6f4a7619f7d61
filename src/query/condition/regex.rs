//! Regular expressions for filters. Those of jaq know the cases and classes of ASCII alone, and are compiled for each record.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use jaq_json::{Error, Val};
use regex_automata::meta::Regex;

use super::parsing::text_of;

/// How many compiled expressions each thread keeps. A filter may take them from the records.
const KEPT_EXPRESSIONS: usize = 64;

pub(super) struct Search<'a> {
    text: &'a [u8],
    regex: Rc<Regex>,
    flags: &'a [u8],
}

impl<'a> Search<'a> {
    pub(super) fn new(text: &'a Val, pattern: &Val, flags: &'a Val) -> Result<Self, Error> {
        let flags = if matches!(flags, Val::Null) { &[] } else { text_of(flags)? };
        let mut source = String::new();
        for flag in flags {
            source += match flag {
                b'i' => "(?i)",
                b'x' => "(?x)",
                b'p' => "(?s)",
                b'g' | b'n' | b's' => "",
                _ => return Err(Error::str("the flags of a regular expression are g, i, n, p, s and x")),
            };
        }
        source += &String::from_utf8_lossy(text_of(pattern)?);
        let invalid = || {
            Error::str(format_args!(
                "{pattern} is not a valid regular expression in ripgrep's syntax, or is too large"
            ))
        };
        Ok(Self { text: text_of(text)?, regex: compiled(source).ok_or_else(invalid)?, flags })
    }
}

pub(super) fn test(search: &Search<'_>) -> Val {
    search.regex.find_iter(search.text).any(|found| !found.is_empty() || !search.flags.contains(&b'n')).into()
}

/// Returns the texts around the matches, and between each two of them a match as the array of its groups.
pub(super) fn pieces(&Search { text, ref regex, flags }: &Search<'_>) -> Vec<Val> {
    let string = |bytes: &[u8]| Val::utf8_str(bytes.to_vec());
    let chars = |bytes: &[u8]| String::from_utf8_lossy(bytes).chars().count();
    let matches = regex.captures_iter(text).filter_map(|groups| Some((groups.get_match()?, groups)));
    let wanted = matches.filter(|(whole, _)| !whole.is_empty() || !flags.contains(&b'n'));
    let mut pieces = Vec::new();
    let mut end = 0;
    let mut chars_before_end = 0;
    for (whole, groups) in wanted.take(if flags.contains(&b'g') { usize::MAX } else { 1 }) {
        let named = groups.iter().zip(regex.group_info().pattern_names(whole.pattern()));
        let objects = named.enumerate().map(|(index, (span, name))| {
            let members = [
                (
                    "offset",
                    span.map_or(Val::from(-1_isize), |span| {
                        (chars_before_end + chars(&text[end..span.start])).into()
                    }),
                ),
                ("length", span.map_or(0, |span| chars(&text[span])).into()),
                ("string", span.map(|span| string(&text[span])).unwrap_or_default()),
            ];
            let name =
                (index > 0).then(|| ("name", name.map(|name| string(name.as_bytes())).unwrap_or_default()));
            Val::obj(
                members.into_iter().chain(name).map(|(name, value)| (Val::utf8_str(name), value)).collect(),
            )
        });
        pieces.extend([string(&text[end..whole.start()]), objects.collect()]);
        chars_before_end += chars(&text[end..whole.end()]);
        end = whole.end();
    }
    pieces.push(string(&text[end..]));
    pieces
}

fn compiled(source: String) -> Option<Rc<Regex>> {
    thread_local! {
        static COMPILED: RefCell<HashMap<String, Option<Rc<Regex>>>> = RefCell::default();
    }
    COMPILED.with_borrow_mut(|known| {
        if known.len() > KEPT_EXPRESSIONS {
            known.clear();
        }
        known.entry(source).or_insert_with_key(|source| Regex::new(source).ok().map(Rc::new)).clone()
    })
}
