//! Chooses records by `--key` and `--where`. Only commands use it: a filter can read the environment, and run for ever.
//!
//! | module | content |
//! |---|---|
//! | `choice` | decides whether a record is chosen, and counts the records on which the filter fails |
//! | `program`, `syntax` | compiles and runs a filter; parses and checks it |
//! | `builtins`, `regex`, `rewriting` | the functions and operators that replace those of jaq |
//! | `fields` | finds the fields that a filter reads |
//! | `input`, `parsing` | the record as a filter sees it; parses only the needed fields of JSON |
//! | `comparisons`, `scalars` | decides filters that only compare fields without jaq; reads these fields |
//! | `hints`, `times` | notices fields that no record has, and times of another form |
//! | `variables` | `--arg` and `--argjson` |
//!
//! Only the fields that a filter reads are parsed. Plain comparisons are decided here, and each doubtful record is left to jaq.

mod builtins;
mod choice;
mod comparisons;
mod fields;
mod hints;
mod input;
mod parsing;
mod program;
mod regex;
mod rewriting;
mod scalars;
mod syntax;
mod times;
mod variables;

pub(crate) use choice::{Chooser, Condition, MissingSchemas};
pub(crate) use variables::Variable;
