//! Every answer is whole, or says what it lacks.
//!
//! | module | content |
//! |---|---|
//! | `history`, `disks` | a model of three brokers; their data directories, and the loss of files |
//! | `readers`, `law` | each way to read a topic; the law that all of them keep |
//! | `selections` | the law for ranges, times, keys and counts |
//! | `producers` | the law for random logs with transactions, late records, retention and damage, with no option |
//! | `defaults` | what a user gets with no option, and under `@salvaged` |
//! | `table` | the exit status of each command for each kind of gap |
//! | `indexes` | cuts that only an index shows |
//! | `replicas`, `uploads` | copies that can't be told apart; the segments of several leaders in a tiered store |
//! | `resume`, `api` | `copy --resume` of a source that has changed; the public API |

mod api;
mod defaults;
mod disks;
mod history;
mod indexes;
mod law;
mod producers;
mod readers;
mod replicas;
mod resume;
mod selections;
mod table;
mod uploads;

use std::path::Path;

use crate::common::script::bash;

/// Returns the output and the messages of a script that must end with this status.
#[track_caller]
fn run(directory: impl AsRef<Path>, status: i32, script: &str) -> (String, String) {
    let (code, output, said) = bash(directory.as_ref(), &format!("set -e -o pipefail; {script}"));
    assert_eq!(code, status, "{script}: {output}{said}");
    (output, said)
}
