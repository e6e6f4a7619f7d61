//! Finds the fields that a filter reads, so that the others needn't be parsed.
//!
//! The analysis follows constant paths such as `.value.total`. A term that it doesn't know needs all of its input.

use std::collections::{BTreeMap, BTreeSet};

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{BinaryOp, Pattern};
use jaq_core::ops::{Cmp, Math};
use jaq_core::path::{Opt, Part};

use super::syntax::Term;
use super::times;
use crate::decode::FieldPath;

/// The parts of a value that a filter may read.
#[derive(Debug)]
pub(super) enum Needed {
    All,
    /// These members of an object, and all of any other value.
    Members(BTreeMap<String, Needed>),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Member(String),
    /// Any item or member.
    Each,
}

/// An assumption that a filter makes about the value at a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Expected {
    Present,
    Number,
    Text,
    /// A time in seconds since 1970.
    Seconds,
    /// A number that is no time in seconds.
    Milliseconds,
    /// A time of this [`times::shape`], or of one that begins with it.
    TimeLike {
        shape: String,
        may_be_longer: bool,
    },
}

pub(super) type Expectations = BTreeSet<(Vec<Step>, Expected)>;

struct Analysis {
    needed: Needed,
    expected: Expectations,
}

pub(super) fn read_by(filter: &Term<'_>) -> (Needed, Expectations) {
    let mut analysis = Analysis { needed: Needed::NOTHING, expected: BTreeSet::new() };
    // An object counts as true with any members, so the result itself needs none.
    analysis.follow(filter, &[]);
    (analysis.needed, analysis.expected)
}

impl Needed {
    const NOTHING: Self = Self::Members(BTreeMap::new());

    /// Returns the paths of the innermost members that are needed.
    pub(super) fn paths(&self) -> Vec<FieldPath> {
        match self {
            Self::Members(members) if !members.is_empty() => members
                .iter()
                .flat_map(|(name, inner)| {
                    inner.paths().into_iter().map(|rest| [vec![name.clone()], rest].concat())
                })
                .collect(),
            _ => vec![FieldPath::new()],
        }
    }

    pub(super) fn member(&self, name: &str) -> Option<&Self> {
        match self {
            Self::All => Some(self),
            Self::Members(members) => members.get(name),
        }
    }

    /// Adds a path, and returns its end.
    fn add(&mut self, path: &[Step]) -> &mut Self {
        match (self, path) {
            (end, []) => end,
            (Self::Members(members), [Step::Member(name), rest @ ..]) => {
                members.entry(name.clone()).or_insert(Self::NOTHING).add(rest)
            }
            (end, _) => {
                *end = Self::All;
                end
            }
        }
    }
}

impl Analysis {
    /// Notes the needs of a term whose input lies at `input`. Returns the path of its results, or `None` if it computes them.
    fn follow(&mut self, term: &Term<'_>, input: &[Step]) -> Option<Vec<Step>> {
        match term {
            Term::Id => return Some(input.to_vec()),
            Term::Path(head, path) => return self.follow_path(head, &path.0, input),
            Term::Call(name, args) => return self.follow_call(name, args, input),
            Term::TryCatch(body, None) => return self.follow(body, input),
            Term::BinOp(left, BinaryOp::Pipe(None), right) => {
                let middle = self.follow(left, input)?;
                return self.follow(right, &middle);
            }
            Term::BinOp(left, BinaryOp::Pipe(Some(Pattern::Var(_))), right) => {
                self.consume(left, input);
                return self.follow(right, input);
            }
            Term::BinOp(left, BinaryOp::Cmp(operator), right) => {
                // A longer spelling of the same time sorts after the constant, so `==` and `<=` would miss it.
                let is_order = !matches!(operator, Cmp::Eq | Cmp::Ne);
                self.compare(left, right, input, is_order && !matches!(operator, Cmp::Le));
                self.compare(right, left, input, is_order && !matches!(operator, Cmp::Ge));
            }
            Term::BinOp(left, BinaryOp::Math(Math::Sub), right) if times::gives_seconds(left) => {
                self.consume(left, input);
                self.compare(right, left, input, false);
            }
            Term::BinOp(
                left,
                BinaryOp::And | BinaryOp::Or | BinaryOp::Comma | BinaryOp::Alt | BinaryOp::Math(_),
                right,
            ) => {
                self.consume_all([&**left, right], input);
            }
            Term::Neg(inner) | Term::Arr(Some(inner)) | Term::TryCatch(inner, Some(_)) => {
                self.consume_all([&**inner], input);
            }
            Term::IfThenElse(branches, otherwise) => {
                let branches = branches.iter().flat_map(|(test, then)| [test, then]);
                self.consume_all(branches.chain([otherwise.as_deref().unwrap_or(&Term::Id)]), input);
            }
            Term::Num(_) | Term::Var(_) | Term::Arr(None) => {}
            _ if constant_text(term).is_some() => {}
            _ => *self.needed.add(input) = Needed::All,
        }
        None
    }

    fn follow_path(
        &mut self,
        head: &Term<'_>,
        parts: &[(Part<Term<'_>>, Opt)],
        input: &[Step],
    ) -> Option<Vec<Step>> {
        let mut path = self.follow(head, input);
        for (part, _) in parts {
            let step = match part {
                Part::Index(index) => {
                    self.consume(index, input);
                    constant_text(index).map_or(Step::Each, Step::Member)
                }
                Part::Range(None, None) => Step::Each,
                Part::Range(from, to) => {
                    self.consume_all(from.iter().chain(to), input);
                    path.take().inspect(|sliced| *self.needed.add(sliced) = Needed::All);
                    continue;
                }
            };
            if let Some(path) = &mut path {
                path.push(step);
                self.needed.add(path);
                self.expected.insert((path.clone(), Expected::Present));
            }
        }
        path
    }

    /// A filter's own definitions need all of their input, so these names always mean the built-in functions.
    fn follow_call(&mut self, name: &str, args: &[Term<'_>], input: &[Step]) -> Option<Vec<Step>> {
        match (name, args) {
            ("true" | "false" | "null" | "empty" | "not" | "now" | "env", []) => {}
            ("select", [test]) => {
                self.consume(test, input);
                return Some(input.to_vec());
            }
            ("any" | "all", [items, test]) => {
                let item = self.follow(items, input)?;
                self.consume(test, &item);
            }
            ("any" | "all" | "map", [each]) => {
                *self.needed.add(input) = Needed::All;
                self.consume(each, &[input, &[Step::Each]].concat());
            }
            ("IN", [_, _]) => self.consume_all(args, input),
            _ => *self.needed.add(input) = Needed::All,
        }
        None
    }

    /// Like [`Self::follow`], for a term of whose results anything may be read.
    fn consume(&mut self, term: &Term<'_>, input: &[Step]) -> Option<Vec<Step>> {
        self.follow(term, input).inspect(|path| *self.needed.add(path) = Needed::All)
    }

    fn consume_all<'t>(&mut self, terms: impl IntoIterator<Item = &'t Term<'t>>, input: &[Step]) {
        for term in terms {
            self.consume(term, input);
        }
    }

    fn compare(&mut self, term: &Term<'_>, other: &Term<'_>, input: &[Step], may_be_longer: bool) {
        let Some(path) = self.consume(term, input) else { return };
        let is_like_seconds =
            |digits: &str| digits.parse().is_ok_and(|number| times::LIKELY_SECONDS.contains(&number));
        let expected = match other {
            _ if times::gives_seconds(other) => Expected::Seconds,
            Term::Num(digits) if is_timestamp(&path) && is_like_seconds(digits) => Expected::Seconds,
            Term::Num(_) | Term::Neg(_) => Expected::Number,
            _ if times::gives_milliseconds(other) => Expected::Number,
            Term::Str(..) => Expected::Text,
            Term::BinOp(_, BinaryOp::Pipe(None), last)
                if matches!(**last, Term::Call("todate" | "todateiso8601" | "strftime", _)) =>
            {
                Expected::Text
            }
            _ => return,
        };
        if times::gives_milliseconds(other) {
            self.expected.insert((path.clone(), Expected::Milliseconds));
        }
        if let Some(shape) = constant_text(other).as_deref().and_then(times::shape) {
            self.expected.insert((path.clone(), Expected::TimeLike { shape, may_be_longer }));
        }
        self.expected.insert((path, expected));
    }
}

/// Whether a path leads to the record's own timestamp.
pub(super) fn is_timestamp(path: &[Step]) -> bool {
    matches!(path, [Step::Member(name)] if name == "timestamp")
}

pub(super) fn constant_text(term: &Term<'_>) -> Option<String> {
    let Term::Str(None, parts) = term else { return None };
    let text = |part: &StrPart<&str, _>| match part {
        StrPart::Str(text) => Some((*text).to_owned()),
        StrPart::Char(escaped) => Some(escaped.to_string()),
        StrPart::Term(_) => None,
    };
    parts.iter().map(text).collect()
}
