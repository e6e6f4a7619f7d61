//! Notices the mistakes for which jq has no error: a field that no record has, and a comparison with another type or form of time.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use jaq_json::Val;
use jaq_std::ValT as _;

use super::fields::{Expectations, Expected, Step, is_timestamp};
use super::times;

pub(super) struct Hints(Vec<Expectation>);

struct Expectation {
    path: Vec<Step>,
    expected: Expected,
    /// Whether any record agrees with it, and whether any contradicts it.
    is_met: AtomicBool,
    is_missed: AtomicBool,
    /// A time of another shape.
    example: OnceLock<String>,
}

impl Hints {
    pub(super) fn new(all: Expectations) -> Self {
        let unseen = |(path, expected)| Expectation {
            path,
            expected,
            is_met: false.into(),
            is_missed: false.into(),
            example: OnceLock::new(),
        };
        Self(all.into_iter().map(unseen).collect())
    }

    pub(super) fn observe(&self, record: &Val) {
        self.unmet().for_each(|one| one.observe(record, &one.path));
    }

    pub(super) fn texts(&self) -> impl Iterator<Item = String> {
        self.unmet().filter(|one| one.is_missed.load(Ordering::Relaxed)).map(Expectation::text)
    }

    pub(super) fn are_all_met(&self) -> bool {
        self.unmet().next().is_none()
    }

    fn unmet(&self) -> impl Iterator<Item = &Expectation> {
        self.0.iter().filter(|one| !one.is_met.load(Ordering::Relaxed))
    }
}

impl Expectation {
    /// Only the first missing step of a path counts as missed, so a typing error gets one hint.
    fn observe(&self, value: &Val, rest: &[Step]) {
        if let [Step::Member(name), rest @ ..] = rest
            && let Some(member) = member_of(value, name)
        {
            return self.observe(member, rest);
        }
        let verdict = match (rest, value, &self.expected) {
            ([], _, Expected::Present)
            | ([], Val::Num(_), Expected::Number)
            | ([], Val::TStr(_), Expected::Text) => &self.is_met,
            ([], Val::Num(_), Expected::Seconds) if value.as_f64() < Some(times::LIKELY_SECONDS.end) => {
                &self.is_met
            }
            ([], _, Expected::Milliseconds) => match value.as_f64() {
                Some(number) if times::LIKELY_SECONDS.contains(&number) => &self.is_missed,
                Some(_) => &self.is_met,
                None => return,
            },
            ([], Val::TStr(text), Expected::TimeLike { shape, may_be_longer }) => {
                let text = String::from_utf8_lossy(text);
                let Some(own) = times::shape(&text) else { return };
                if own == *shape || *may_be_longer && own.starts_with(shape) {
                    &self.is_met
                } else {
                    self.example.get_or_init(|| format!("{text:.40}"));
                    &self.is_missed
                }
            }
            ([], Val::Null, _) | ([], _, Expected::TimeLike { .. }) => return,
            ([], ..) => &self.is_missed,
            ([Step::Each, rest @ ..], Val::Arr(items), _) => {
                return items.iter().for_each(|item| self.observe(item, rest));
            }
            ([Step::Each, rest @ ..], Val::Obj(members), _) => {
                return members.values().for_each(|item| self.observe(item, rest));
            }
            ([Step::Member(_)], _, Expected::Present) => &self.is_missed,
            _ => return,
        };
        // A store for each record would slow the other threads down.
        if !verdict.load(Ordering::Relaxed) {
            verdict.store(true, Ordering::Relaxed);
        }
    }

    fn text(&self) -> String {
        let step = |step: &Step| match step {
            Step::Member(name) => format!(".{name}"),
            Step::Each => "[]".to_owned(),
        };
        let path: String = self.path.iter().map(step).collect();
        match (&self.expected, self.path.len()) {
            (Expected::Seconds | Expected::Text, _) if is_timestamp(&self.path) => {
                ".timestamp is in milliseconds, but is compared with seconds or a text; --from last-1h and --to 2026-11-28T10:05 choose by time".to_owned()
            }
            (Expected::Seconds, _) => format!(
                "{path} is compared with seconds, but no record has seconds there; ({path} / 1000) converts milliseconds, and (now | todate) is a text"
            ),
            (Expected::Milliseconds, _) => format!("{path} is compared with milliseconds, but all records seem to have seconds there"),
            (Expected::TimeLike { .. }, _) => format!(
                "{path} is compared letter by letter with a time of another form; write it as the records do, such as \"{}\"",
                self.example.get().map_or("", String::as_str)
            ),
            (Expected::Present, 1) => format!("no record has the field {path}; did you mean .value{path}?"),
            (Expected::Present, _) => format!("no record has the field {path}; --pretty shows the fields"),
            (Expected::Number, _) => format!(
                "{path} is compared with a number, but no record has a number there; ({path} | tonumber) converts text"
            ),
            (Expected::Text, _) => format!("{path} is compared with a text, but no record has a text there"),
        }
    }
}

fn member_of<'a>(value: &'a Val, name: &str) -> Option<&'a Val> {
    let Val::Obj(members) = value else { return None };
    members
        .iter()
        .find(|(own, _)| matches!(own, Val::TStr(text) if ***text == *name.as_bytes()))
        .map(|(_, member)| member)
}
