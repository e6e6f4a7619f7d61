//! The functions that a filter can call: those of jaq, of `builtins.jq`, and of this file.

use jaq_core::data::JustLut;
use jaq_core::load::parse::Def;
use jaq_core::load::{self, Parser};
use jaq_core::native::{self, Fun, bome, v};
use jaq_core::{Cv, Error, RunPtr, ValXs};
use jaq_json::{Val, ValR, read};
use jaq_std::ValT as _;

use super::fields::Needed;
use super::parsing::{self, text_of};
use super::regex;

pub(super) type Data = JustLut<Val>;

pub(super) fn definitions() -> Option<Vec<Def<&'static str>>> {
    let own = load::parse(include_str!("builtins.jq"), |parser| Parser::defs(parser))?;
    Some(jaq_core::defs().chain(jaq_std::defs()).chain(jaq_json::defs()).chain(own).collect())
}

pub(super) fn functions() -> impl Iterator<Item = Fun<Data>> {
    let own: [native::Filter<RunPtr<Data>>; 7] = [
        ("fromjson", v(0), |(_, input)| bome(from_json(&input))),
        ("_tonumber", v(0), |(_, input)| bome(to_number(input))),
        ("_position", v(1), |(mut context, input)| bome(position_in(&input, context.pop_var()))),
        ("_test", v(2), |call| with_pattern(call, regex::test)),
        // jaq defines `match`, `capture`, `scan`, `splits` and `sub` by these three.
        ("matches", v(2), |call| {
            with_pattern(call, |search| regex::pieces(search).into_iter().skip(1).step_by(2).collect())
        }),
        ("split_", v(2), |call| {
            with_pattern(call, |search| regex::pieces(search).into_iter().step_by(2).collect())
        }),
        ("split_matches", v(2), |call| with_pattern(call, |search| Val::from_iter(regex::pieces(search)))),
    ];
    let replaced = own.each_ref().map(|(name, ..)| *name);
    let of_jaq = jaq_core::funs().chain(jaq_std::funs()).chain(jaq_json::funs());
    of_jaq.filter(move |(name, ..)| !replaced.contains(name)).chain(own.map(native::run::<Data>))
}

fn with_pattern<'a>(
    (mut context, input): Cv<'a, Data>,
    find: fn(&regex::Search<'_>) -> Val,
) -> ValXs<'a, Val> {
    let flags = context.pop_var();
    let pattern = context.pop_var();
    bome(regex::Search::new(&input, &pattern, &flags).map(|search| find(&search)))
}

/// Checks an index as jq does, and rounds it down. Written in jq's language, this would make `.items[0]` slower than jq.
fn position_in(container: &Val, index: Val) -> ValR {
    match (container, &index) {
        (_, Val::TStr(_)) => Ok(index),
        (Val::Obj(_), _) | (_, Val::Null | Val::Bool(_)) => {
            Err(Error::str(format_args!("cannot index {container} with {index}")))
        }
        _ if index.is_int() => Ok(index),
        _ => Ok(index.as_f64().map_or(index, |number| Val::from(number.floor() as isize))),
    }
}

/// jaq's `fromjson` has no limit for the depth.
fn from_json(input: &Val) -> ValR {
    let parsed = parsing::needed_of(&String::from_utf8_lossy(text_of(input)?), &Needed::All);
    parsed.unwrap_or_else(|| Err(format!("cannot parse {input} as JSON"))).map_err(Error::str)
}

/// jaq's `tonumber` gives no result and no error for an empty text.
fn to_number(input: Val) -> ValR {
    if matches!(input, Val::Num(_)) {
        return Ok(input);
    }
    let text = text_of(&input)?;
    let lenient = || std::str::from_utf8(text).ok()?.parse::<f64>().ok().map(Val::from);
    let number = read::parse_single_num(text).map(Val::Num).or_else(lenient);
    number.ok_or_else(|| Error::str(format_args!("cannot parse {input} as a number")))
}
