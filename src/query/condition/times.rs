//! Recognises times in a filter. jq compares them as mere numbers or texts, which misleads if their units or spellings differ.

use std::ops::Range;

use jaq_core::load::parse::BinaryOp;
use jaq_core::ops::Math;

use super::syntax::Term;

/// The years 2001 to 2286, in seconds since 1970.
pub(super) const LIKELY_SECONDS: Range<f64> = 1e9..1e10;

/// Whether a term such as `now - 3600` gives seconds since 1970.
pub(super) fn gives_seconds(term: &Term<'_>) -> bool {
    match term {
        Term::Call(name, _) => ["now", "fromdate", "fromdateiso8601", "mktime"].contains(name),
        Term::BinOp(left, BinaryOp::Math(Math::Add | Math::Sub), right) => {
            gives_seconds(left) != gives_seconds(right)
        }
        Term::BinOp(left, BinaryOp::Pipe(None), right) => match **right {
            Term::Call("floor" | "ceil" | "round", _) => gives_seconds(left),
            _ => gives_seconds(right),
        },
        _ => false,
    }
}

/// Whether a term such as `now * 1000 - 500` gives milliseconds since 1970.
pub(super) fn gives_milliseconds(term: &Term<'_>) -> bool {
    match term {
        Term::Num(digits) => {
            digits.parse().is_ok_and(|number: f64| LIKELY_SECONDS.contains(&(number / 1000.0)))
        }
        Term::BinOp(left, BinaryOp::Math(Math::Mul), right) => gives_seconds(left) || gives_seconds(right),
        Term::BinOp(left, BinaryOp::Math(Math::Add | Math::Sub), right) => {
            gives_milliseconds(left) != gives_milliseconds(right)
        }
        _ => false,
    }
}

/// Returns `0000-00-00T00:00+01:00` for `2026-11-28T10:05+01:00`. Times of one shape sort as their texts do. `None` if there is no date.
pub(super) fn shape(text: &str) -> Option<String> {
    const DATE: &str = "0000-00-00";
    let zone_start = text.get(DATE.len()..)?.find(['+', '-']).map_or(text.len(), |at| DATE.len() + at);
    let (time, zone) = text.split_at(zone_start);
    Some(time.replace(|one: char| one.is_ascii_digit(), "0") + zone).filter(|shape| shape.starts_with(DATE))
}
