//! A compiled filter in the language of jq.

use std::panic::{AssertUnwindSafe, catch_unwind};

use jaq_core::load::parse::Def;
use jaq_core::load::{Arena, File, Loader};
use jaq_core::{Compiler, Ctx, Filter, ValT as _, Vars};
use jaq_json::Val;

use super::builtins::{self, Data};
use super::comparisons::Comparisons;
use super::fields::{self, Needed};
use super::hints::Hints;
use super::rewriting::rewrite;
use super::syntax::{self, FilterError};
use super::variables::Variable;

/// jaq loads only text, so the rewritten filter becomes a function of this name.
const MAIN: &str = "_where";

pub(super) struct Program {
    pub(super) text: String,
    pub(super) needed: Needed,
    pub(super) hints: Hints,
    comparisons: Option<Comparisons>,
    filter: Filter<Data>,
}

impl Program {
    pub(super) fn compile(text: &str, variables: &[Variable]) -> Result<Self, FilterError> {
        let mut body =
            variables.iter().try_fold(syntax::parse(text)?, |filter, variable| variable.bind(filter))?;
        let (needed, expected) = fields::read_by(&body);
        let comparisons = Comparisons::of(&body);
        rewrite(&mut body);
        let mut definitions = builtins::definitions().ok_or(FilterError::Builtins)?;
        definitions.push(Def { name: MAIN, args: Vec::new(), body });
        let arena = Arena::default();
        let modules = Loader::new(definitions)
            .load(&arena, File { code: MAIN, path: () })
            .map_err(|_| FilterError::Builtins)?;
        let filter =
            Compiler::default().with_funs(builtins::functions()).compile(modules).map_err(|errors| {
                let first = errors.iter().flat_map(|(_, undefined)| undefined).next();
                first.map_or(FilterError::Builtins, |(name, _)| FilterError::Undefined {
                    name: (*name).to_owned(),
                    column: syntax::column_of(text, name),
                })
            })?;
        Ok(Self { text: text.to_owned(), needed, hints: Hints::new(expected), comparisons, filter })
    }

    /// Returns the quick form of the filter, once the hints need to see no more records.
    pub(super) fn comparisons(&self) -> Option<&Comparisons> {
        self.comparisons.as_ref().filter(|_| self.hints.are_all_met())
    }

    /// Whether `select(FILTER)` would print the record. Fails with the message of the filter's error.
    pub(super) fn passes(&self, record: Val) -> Result<bool, String> {
        self.hints.observe(&record);
        let run = || {
            let context = Ctx::<Data>::new(&self.filter.lut, Vars::new([]));
            for result in self.filter.id.run((context, record)) {
                match result.map_err(jaq_core::Exn::get_err) {
                    Ok(value) if value.as_bool() => return Ok(true),
                    Ok(_) => {}
                    Err(Ok(error)) => return Err(message(error.into_val())),
                    Err(Err(_)) => return Err("the filter has halted".to_owned()),
                }
            }
            Ok(false)
        };
        catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Err("jaq has panicked".to_owned()))
    }
}

fn message(error: Val) -> String {
    match error {
        Val::TStr(text) => String::from_utf8_lossy(&text).into_owned(),
        other => other.to_string(),
    }
}
