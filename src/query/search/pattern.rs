//! Compiles patterns as ripgrep does: `^` and `$` match at each line of a text, and no match spans two lines.
//!
//! One search of a whole batch is much faster than one for each field. But an anchor or a word boundary means something else there,
//! since other bytes surround the field. So batches are searched for the pattern without its assertions, which matches more.

use std::ops::Range;

use grep_matcher::Matcher;
use grep_regex::{RegexMatcher, RegexMatcherBuilder};
use regex_syntax::ParserBuilder;
use regex_syntax::ast::{self, Ast, GroupKind};
use regex_syntax::hir::{Hir, HirKind, Repetition};

/// The memory of each matcher in each thread. ripgrep allows a gigabyte.
const DFA_BYTES: usize = 8 << 20;
/// The size of the compiled patterns, as in ripgrep.
const COMPILED_BYTES: usize = 100 << 20;
/// A sample has one of so many patterns. Fewer patterns than `MIN_SAMPLED` are refused quickly without a sample.
const SAMPLE_STEP: usize = 64;
const MIN_SAMPLED: usize = 4096;

/// The patterns of a search. A text matches if one of them does.
#[derive(Debug)]
pub(crate) struct Pattern {
    exact: RegexMatcher,
    /// Matches each text that has a match of `exact` in any of its parts.
    loose: RegexMatcher,
}

/// How patterns are read. The members are ripgrep's flags.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Syntax {
    pub(crate) ignore_case: bool,
    pub(crate) fixed_strings: bool,
    pub(crate) word_regexp: bool,
    pub(crate) line_regexp: bool,
}

/// The reason why patterns can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PatternError {
    #[error("the pattern `{pattern}` is invalid at character {column}: {cause}; -F searches for plain text")]
    Syntax { pattern: String, column: usize, cause: String },
    #[error("{0} patterns of this kind are too many for one search; split them, or use -F without -i and -w")]
    TooMany(usize),
    #[error("the pattern can't be used: {0}")]
    Matcher(#[from] grep_regex::Error),
}

impl Pattern {
    /// `patterns` must not be empty.
    pub(crate) fn new(patterns: &[String], syntax: Syntax) -> Result<Self, PatternError> {
        if are_too_many(patterns, syntax) {
            return Err(PatternError::TooMany(patterns.len()));
        }
        Self::within(COMPILED_BYTES, patterns, syntax)
    }

    fn within(compiled_bytes: usize, patterns: &[String], syntax: Syntax) -> Result<Self, PatternError> {
        let mut patterns = patterns.to_vec();
        let mut loosened = patterns.clone();
        for (exact, loose) in patterns.iter_mut().zip(&mut loosened).filter(|_| !syntax.fixed_strings) {
            *loose = without_captures(&loosen(exact, syntax)?);
            *exact = without_captures(exact);
        }
        let mut builder = RegexMatcherBuilder::new();
        builder
            .multi_line(true)
            .line_terminator(Some(b'\n'))
            .dfa_size_limit(DFA_BYTES)
            .size_limit(compiled_bytes);
        builder.case_insensitive(syntax.ignore_case).fixed_strings(syntax.fixed_strings);
        let loose = builder.build_many(&loosened)?;
        if loosened == patterns && !syntax.word_regexp && !syntax.line_regexp {
            return Ok(Self { exact: loose.clone(), loose });
        }
        let exact = builder.word(syntax.word_regexp).whole_line(syntax.line_regexp).build_many(&patterns)?;
        Ok(Self { exact, loose })
    }

    pub(super) fn is_match(&self, text: &[u8]) -> bool {
        self.exact.is_match(text).unwrap_or(true)
    }

    /// Returns false if no part of `bytes` matches.
    pub(super) fn may_match_within(&self, bytes: &[u8]) -> bool {
        self.loose.find_candidate_line(bytes).map_or(true, |candidate| candidate.is_some())
    }

    /// Whether a match may contain this byte.
    pub(super) fn may_contain(&self, byte: u8) -> bool {
        self.loose.non_matching_bytes().is_none_or(|others| !others.contains(byte))
    }

    /// Returns the positions of the matches in `text[part]`, without empty ones.
    pub(super) fn matches(&self, text: &[u8], part: Range<usize>) -> Vec<Range<usize>> {
        let (mut all, start) = (Vec::new(), part.start);
        let _ = self.exact.find_iter(&text[part], |found| {
            all.extend((!found.is_empty()).then(|| start + found.start()..start + found.end()));
            true
        });
        all
    }
}

/// Whether two samples both exceed their share of the limit by far. The library would parse all patterns first, which may take gigabytes.
fn are_too_many(patterns: &[String], syntax: Syntax) -> bool {
    let is_too_large = |first: usize| {
        let sample = Vec::from_iter(patterns[first..].iter().step_by(SAMPLE_STEP).cloned());
        let is_text = |pattern: &String| {
            syntax.fixed_strings
                || regex_syntax::parse(pattern).is_ok_and(|hir| hir.properties().is_literal())
        };
        // Plain texts share their beginnings or need no automaton, so a sample says nothing about them.
        let is_telling = syntax.ignore_case || !sample.iter().all(is_text);
        let share = COMPILED_BYTES / SAMPLE_STEP;
        is_telling
            && Pattern::within(share + share / 4, &sample, syntax)
                .is_err_and(|error| error.to_string().contains("exceeds size limit"))
    };
    patterns.len() >= MIN_SAMPLED && is_too_large(0) && is_too_large(1)
}

/// The matcher would take memory for each group in each of its states, so 10,000 patterns could take 100 GB.
fn without_captures(pattern: &str) -> String {
    let parsed = pattern.contains('(').then(|| ast::parse::Parser::new().parse(pattern).ok()).flatten();
    let mut openings = Vec::new();
    let mut unvisited = Vec::from_iter(&parsed);
    while let Some(next) = unvisited.pop() {
        match next {
            Ast::Group(group) => {
                let start = group.span.start.offset;
                match &group.kind {
                    GroupKind::CaptureIndex(_) => openings.push(start..=start),
                    GroupKind::CaptureName { name, .. } => openings.push(start..=name.span.end.offset),
                    GroupKind::NonCapturing(_) => {}
                }
                unvisited.push(&group.ast);
            }
            Ast::Repetition(repetition) => unvisited.push(&repetition.ast),
            Ast::Alternation(parts) => unvisited.extend(parts.asts.iter().rev()),
            Ast::Concat(parts) => unvisited.extend(parts.asts.iter().rev()),
            _ => {}
        }
    }
    let mut text = pattern.to_owned();
    openings.into_iter().rev().for_each(|opening| text.replace_range(opening, "(?:"));
    text
}

/// Returns a pattern without its anchors and word boundaries.
fn loosen(pattern: &str, syntax: Syntax) -> Result<String, PatternError> {
    let mut parser = ParserBuilder::new().utf8(false).case_insensitive(syntax.ignore_case).build();
    let hir = parser.parse(pattern).map_err(|error| {
        let (column, cause) = match &error {
            regex_syntax::Error::Parse(error) => (error.span().start.column, error.kind().to_string()),
            regex_syntax::Error::Translate(error) => (error.span().start.column, error.kind().to_string()),
            other => (1, other.to_string()),
        };
        PatternError::Syntax { pattern: pattern.to_owned(), column, cause }
    })?;
    if hir.properties().look_set().is_empty() {
        return Ok(pattern.to_owned());
    }
    // The parser has added the other cases already. Doing so again would make a negated class match less.
    Ok(format!("(?-i:{})", without_assertions(&hir)))
}

fn without_assertions(hir: &Hir) -> Hir {
    let all = |parts: &[Hir]| parts.iter().map(without_assertions).collect();
    // The library prints a repetition of a repetition as `a+?`, which would be a lazy one. A group keeps them apart.
    let grouped = |sub: &Hir| {
        Hir::capture(regex_syntax::hir::Capture {
            index: 1,
            name: None,
            sub: Box::new(without_assertions(sub)),
        })
    };
    match hir.kind() {
        HirKind::Look(_) => Hir::empty(),
        HirKind::Capture(group) => without_assertions(&group.sub),
        HirKind::Repetition(Repetition { min, max, greedy, sub }) => {
            Hir::repetition(Repetition { min: *min, max: *max, greedy: *greedy, sub: Box::new(grouped(sub)) })
        }
        HirKind::Concat(parts) => Hir::concat(all(parts)),
        HirKind::Alternation(parts) => Hir::alternation(all(parts)),
        HirKind::Empty | HirKind::Literal(_) | HirKind::Class(_) => hir.clone(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pattern() -> impl Strategy<Value = String> {
        let atoms = [
            "a",
            "B",
            "é",
            ".",
            "^",
            "$",
            r"\b",
            r"\B",
            r"\A",
            r"\z",
            "[^a]",
            "(?i:b)",
            "(?-i:[^B])",
            r"(?-u:\xff)",
            " ",
        ];
        let atom = proptest::sample::select(atoms.to_vec()).prop_map(str::to_owned);
        atom.prop_recursive(3, 12, 3, |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 2..4).prop_map(|parts| parts.concat()),
                (inner.clone(), inner.clone()).prop_map(|(left, right)| format!("(?:{left}|{right})")),
                (inner, proptest::sample::select(vec!["*", "+", "?", "{2}"]))
                    .prop_map(|(part, count)| format!("(?:{part}){count}")),
            ]
        })
    }

    fn text() -> impl Strategy<Value = Vec<u8>> {
        let pieces: Vec<&[u8]> = vec![b"a", b"A", b"b", b"B", "é".as_bytes(), b" ", b"\n", b"\xff"];
        proptest::collection::vec(proptest::sample::select(pieces), 0..5).prop_map(|pieces| pieces.concat())
    }

    #[test]
    fn only_the_openings_of_capturing_groups_change() {
        assert_eq!(
            without_captures(r"(a(?P<n>é|(b))+)\([(](?i:(?<m>c))"),
            r"(?:a(?:é|(?:b))+)\([(](?i:(?:c))"
        );
    }

    proptest! {
        #![proptest_config(crate::format::testing::seeded(256))]

        #[test]
        fn a_batch_with_a_matching_field_is_never_ruled_out(
            pattern in pattern(),
            texts in proptest::collection::vec([text(), text(), text()], 20),
            ignore_case: bool,
            word_regexp: bool,
        ) {
            let pattern = Pattern::new(&[pattern], Syntax { ignore_case, word_regexp, ..Syntax::default() }).unwrap();
            for [before, field, after] in texts.into_iter().filter(|[_, field, _]| pattern.is_match(field)) {
                prop_assert!(pattern.may_match_within(&[before, field, after].concat()));
            }
        }
    }
}
