//! The variables of `--arg` and `--argjson`. They become constants, so that the hints and the quick comparisons see them.

use jaq_core::load::parse::{BinaryOp, Pattern};

use super::syntax::{self, FilterError, Term, children};

#[derive(Debug, Clone)]
pub(crate) struct Variable {
    /// With its `$`.
    pub(crate) name: String,
    pub(crate) json: String,
}

impl Variable {
    pub(super) fn bind<'a>(&'a self, mut filter: Term<'a>) -> Result<Term<'a>, FilterError> {
        let value = syntax::parse(&self.json)?;
        if self.replace_in(&mut filter, &value) {
            return Ok(filter);
        }
        Ok(Term::BinOp(value.into(), BinaryOp::Pipe(Some(Pattern::Var(&self.name))), filter.into()))
    }

    /// Returns whether no use is left. Terms that may give the name another meaning stay as they are.
    fn replace_in<'a>(&self, term: &mut Term<'a>, value: &Term<'a>) -> bool {
        match term {
            Term::Var(name) if *name == self.name => {
                *term = value.clone();
                true
            }
            Term::BinOp(_, BinaryOp::Pipe(Some(_)), _) | Term::Fold(..) | Term::Def(..) | Term::Obj(_) => {
                false
            }
            _ => children(term).into_iter().all(|child| self.replace_in(child, value)),
        }
    }
}
