//! Chooses records by their content, and turns them into columns. A module imports only from those above it.
//!
//! | module | content |
//! |---|---|
//! | `condition` | the records that `--key` and `--where` choose |
//! | `columns` | records as an Arrow stream |
//! | `search` | the records that match a pattern of `grep` |

pub(crate) mod columns;
pub(crate) mod condition;
pub(crate) mod search;
