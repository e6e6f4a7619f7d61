//! Replaces the operators in which jaq differs from jq by the functions of `builtins.jq`.
//!
//! For example, jaq divides by zero and takes `.headers[0]` without an error, and a record could make it repeat a text without a limit.

use std::mem::take;

use jaq_core::load::parse::{BinaryOp, Pattern};
use jaq_core::ops::Math;
use jaq_core::path::{Opt, Part, Path};

use super::fields::constant_text;
use super::syntax::{Term, children};

/// No filter can spell this name.
const RIGHT: &str = "$right side";

pub(super) fn rewrite(term: &mut Term<'_>) {
    children(term).into_iter().for_each(rewrite);
    match term {
        Term::Var("$ENV") => *term = Term::Call("env", Vec::new()),
        Term::Path(head, path) => *term = take(&mut path.0).into_iter().fold(take(head), with_part),
        // If both sides have several results, jq goes through those of the right side in the outer loop.
        Term::BinOp(left, operator @ (BinaryOp::Math(_) | BinaryOp::Cmp(_)), right)
            if !matches!(**right, Term::Num(_)) && constant_text(right).is_none() =>
        {
            let body = applied(take(left), operator, Term::Var(RIGHT));
            *term = Term::BinOp(take(right), BinaryOp::Pipe(Some(Pattern::Var(RIGHT))), body.into());
        }
        Term::BinOp(left, operator, right) => *term = applied(take(left), operator, take(right)),
        _ => {}
    }
}

fn applied<'a>(left: Term<'a>, operator: &BinaryOp<&'a str>, right: Term<'a>) -> Term<'a> {
    let function = match operator {
        BinaryOp::Math(Math::Mul) => "_multiply",
        BinaryOp::Math(Math::Div) => "_divide",
        BinaryOp::Math(Math::Rem) => "_remainder",
        BinaryOp::UpdateMath(Math::Mul) => "_multiply_at",
        BinaryOp::UpdateMath(Math::Div) => "_divide_at",
        BinaryOp::UpdateMath(Math::Rem) => "_remainder_at",
        _ => return Term::BinOp(left.into(), operator.clone(), right.into()),
    };
    Term::Call(function, vec![left, right])
}

fn with_part<'a>(head: Term<'a>, (part, opt): (Part<Term<'a>>, Opt)) -> Term<'a> {
    let name = |essential, optional| if matches!(opt, Opt::Essential) { essential } else { optional };
    let or_null = |end: Option<Term<'a>>| end.unwrap_or(Term::Call("null", Vec::new()));
    match part {
        Part::Index(Term::Str(..)) | Part::Range(None, None) => {
            let (head, mut path) = if let Term::Path(head, path) = head {
                (head, path)
            } else {
                (head.into(), Path(Vec::new()))
            };
            path.0.push((part, opt));
            Term::Path(head, path)
        }
        Part::Index(index) => Term::Call(name("_index", "_try_index"), vec![head, index]),
        Part::Range(from, to) => {
            Term::Call(name("_slice", "_try_slice"), vec![head, or_null(from), or_null(to)])
        }
    }
}
