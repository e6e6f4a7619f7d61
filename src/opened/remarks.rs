//! Warnings about calls that have succeeded. The program that made the call can't get them, so they go to the log and `.topicfs/problems`.

use std::collections::VecDeque;
use std::path::Path;

use parking_lot::Mutex;

use crate::log::problem::{Kind, Problem};

const KEPT_REMARKS: usize = 100;

/// The most recent remarks.
#[derive(Debug, Default)]
pub(crate) struct Remarks(Mutex<VecDeque<Problem>>);

impl Remarks {
    /// Adds a remark about a topic or partition. Returns whether it is new.
    pub(crate) fn add(&self, path: &Path, text: &str) -> bool {
        let remark = Problem::of_file(path, Kind::Remark, text);
        let mut recent = self.0.lock();
        let is_new = !recent.contains(&remark);
        if is_new {
            if recent.len() == KEPT_REMARKS {
                recent.pop_front();
            }
            recent.push_back(remark);
        }
        is_new
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        self.0.lock().iter().cloned().collect()
    }
}
