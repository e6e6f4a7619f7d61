//! Parses a filter, and refuses one that could exhaust the stack.

use jaq_core::load::lex::{StrPart, Token};
use jaq_core::load::parse::{BinaryOp, Def, Pattern};
use jaq_core::load::{Lexer, Parser, span};
use jaq_core::path::Part;

/// jaq compiles and runs terms by recursion.
const MAX_DEPTH: usize = 100;

pub(super) type Term<'a> = jaq_core::load::parse::Term<&'a str>;

/// The reason why a filter can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FilterError {
    #[error("expected {expected} at character {column}")]
    Syntax { expected: String, column: usize },
    #[error(
        "`{name}` at character {column} is not defined; a field begins with a dot, and text needs double quotes"
    )]
    Undefined { name: String, column: usize },
    #[error("the function `{0}` calls itself, so a record could exhaust the stack; use `..` or `recurse`")]
    Recursive(String),
    #[error("the filter has more than {MAX_DEPTH} levels")]
    TooDeep,
    #[error(
        "`=` assigns a value, so each record would pass; `==` compares, as in '.value.status == \"paid\"'"
    )]
    Assignment,
    #[error("the built-in functions can't be loaded")]
    Builtins,
}

impl FilterError {
    /// Returns jq's spelling for a habit of another language that the filter shows.
    pub(crate) fn advice(&self, filter: &str) -> Option<String> {
        match self {
            Self::Undefined { name, .. } if name.starts_with('$') => {
                Some(format!("--arg {} VALUE defines it", &name[1..]))
            }
            Self::Undefined { name, .. } => {
                let mut words = filter.split(|one: char| !one.is_alphanumeric() && !"_-".contains(one));
                let word = words.find(|word| word.split('-').skip(1).any(|part| part == name))?;
                Some(format!("a name with a hyphen is written as .\"{word}\""))
            }
            Self::Syntax { .. } if ["&&", "||", " AND ", " OR "].iter().any(|word| filter.contains(word)) => {
                Some("jq writes `and` and `or`".to_owned())
            }
            Self::Syntax { .. } if filter.contains('\'') => Some("text needs double quotes".to_owned()),
            _ => None,
        }
    }
}

pub(super) fn parse(text: &str) -> Result<Term<'_>, FilterError> {
    let expected = |expected: &str, found| FilterError::Syntax {
        expected: expected.to_owned(),
        column: column_of(text, found),
    };
    let tokens = Lexer::new(text).lex().map_err(|errors| expected(errors[0].0.as_str(), errors[0].1))?;
    let parsed = Parser::new(&tokens).parse(Parser::term);
    let mut term =
        parsed.map_err(|errors| expected(errors[0].0.as_str(), Token::opt_as_str(errors[0].1, text)))?;
    check(&mut term, 0)?;
    if is_assignment(&term) { Err(FilterError::Assignment) } else { Ok(term) }
}

/// Returns the place of a slice of `text`, counted from 1.
pub(super) fn column_of(text: &str, part: &str) -> usize {
    text.get(..span(text, part).start).unwrap_or(text).chars().count() + 1
}

fn check(term: &mut Term<'_>, depth: usize) -> Result<(), FilterError> {
    if depth > MAX_DEPTH {
        return Err(FilterError::TooDeep);
    }
    balance(term);
    children(term).into_iter().try_for_each(|child| check(child, depth + 1))?;
    if let Term::Def(definitions, _) = term {
        for Def { name, args, body } in definitions {
            if calls(body, name, args.len()) {
                return Err(FilterError::Recursive((*name).to_owned()));
            }
        }
    }
    Ok(())
}

/// Turns a chain such as `IN(1, 2, 3, ..)` into a balanced tree, so that it may have thousands of items.
fn balance(term: &mut Term<'_>) {
    let Term::BinOp(_, operator @ (BinaryOp::Comma | BinaryOp::Or | BinaryOp::And), _) = term else { return };
    let operator = operator.clone();
    let mut items = Vec::new();
    let mut unvisited = vec![std::mem::take(term)];
    while let Some(next) = unvisited.pop() {
        match next {
            Term::BinOp(left, own, right)
                if std::mem::discriminant(&own) == std::mem::discriminant(&operator) =>
            {
                unvisited.extend([*right, *left]);
            }
            item => items.push(item),
        }
    }
    *term = joined(&mut items, &operator);
}

fn joined<'a>(items: &mut [Term<'a>], operator: &BinaryOp<&'a str>) -> Term<'a> {
    if let [only] = items {
        return std::mem::take(only);
    }
    let (left, right) = items.split_at_mut(items.len() / 2);
    Term::BinOp(joined(left, operator).into(), operator.clone(), joined(right, operator).into())
}

fn calls(term: &mut Term<'_>, name: &str, arity: usize) -> bool {
    // From an inner definition on, the name means that one.
    if let Term::Def(definitions, _) = term
        && let Some(inner) =
            definitions.iter().position(|other| other.name == name && other.args.len() == arity)
    {
        return definitions[..inner].iter_mut().any(|earlier| calls(&mut earlier.body, name, arity));
    }
    matches!(term, Term::Call(called, args) if *called == name && args.len() == arity)
        || children(term).into_iter().any(|child| calls(child, name, arity))
}

/// Whether the result of `=` is taken as true or false, as by the habit of SQL.
fn is_assignment(term: &Term<'_>) -> bool {
    match term {
        Term::BinOp(_, BinaryOp::Assign, _) => true,
        Term::BinOp(left, BinaryOp::And | BinaryOp::Or, right) => is_assignment(left) || is_assignment(right),
        Term::BinOp(_, BinaryOp::Pipe(_), right) => is_assignment(right),
        Term::Call("select" | "any" | "all", args) => args.last().is_some_and(is_assignment),
        _ => false,
    }
}

pub(super) fn children<'t, 'a>(term: &'t mut Term<'a>) -> Vec<&'t mut Term<'a>> {
    let mut found: Vec<&mut Term<'_>> = Vec::new();
    match term {
        Term::Id | Term::Recurse | Term::Num(_) | Term::Break(_) | Term::Var(_) | Term::Arr(None) => {}
        Term::Arr(Some(inner)) | Term::Neg(inner) | Term::Label(_, inner) => found.push(inner),
        Term::Call(_, args) => found.extend(args),
        Term::Str(_, parts) => {
            found.extend(
                parts
                    .iter_mut()
                    .filter_map(|part| if let StrPart::Term(inner) = part { Some(inner) } else { None }),
            );
        }
        Term::Obj(members) => {
            found.extend(members.iter_mut().flat_map(|(name, value)| [name].into_iter().chain(value)));
        }
        Term::BinOp(left, operator, right) => {
            found.extend([&mut **left, &mut **right]);
            if let BinaryOp::Pipe(Some(pattern)) = operator {
                found.extend(terms_in(pattern));
            }
        }
        Term::Fold(_, items, pattern, args) => {
            found.push(items);
            found.extend(terms_in(pattern).into_iter().chain(args));
        }
        Term::TryCatch(body, handler) => {
            found.push(body);
            found.extend(handler.as_deref_mut());
        }
        Term::IfThenElse(branches, otherwise) => {
            found.extend(branches.iter_mut().flat_map(|(test, then)| [test, then]));
            found.extend(otherwise.as_deref_mut());
        }
        Term::Def(definitions, rest) => {
            found.extend(definitions.iter_mut().map(|definition| &mut definition.body));
            found.push(rest);
        }
        Term::Path(head, path) => {
            found.push(head);
            for (part, _) in &mut path.0 {
                match part {
                    Part::Index(index) => found.push(index),
                    Part::Range(from, to) => found.extend(from.iter_mut().chain(to)),
                }
            }
        }
    }
    found
}

fn terms_in<'t, 'a>(pattern: &'t mut Pattern<&'a str>) -> Vec<&'t mut Term<'a>> {
    match pattern {
        Pattern::Var(_) => Vec::new(),
        Pattern::Arr(items) => items.iter_mut().flat_map(terms_in).collect(),
        Pattern::Obj(members) => {
            members.iter_mut().flat_map(|(name, value)| [name].into_iter().chain(terms_in(value))).collect()
        }
    }
}
