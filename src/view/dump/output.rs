//! The result of a dump, and the lines that are not from Kafka's tool.

use crate::units::printable::Printable;

/// The beginning of lines that are not from Kafka's tool.
pub const MARK: &str = "topicfs: ";

/// The dump of a small file, and the problems found in it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpOutput {
    /// The lines that Kafka prints on standard output, and our own ones.
    pub text: Vec<u8>,
    /// The lines that Kafka prints on standard error, without its false alarms.
    pub reports: Vec<u8>,
    /// Whether any problem was found.
    pub is_damaged: bool,
}

impl DumpOutput {
    /// Adds a line of our own about a problem.
    pub(super) fn fault(&mut self, text: impl std::fmt::Display) {
        push_mark(text, &mut self.text);
        self.is_damaged = true;
    }

    /// Adds a line like Kafka prints it on standard error.
    pub(super) fn report(&mut self, text: impl std::fmt::Display) {
        self.reports.extend_from_slice(format!("{text}\n").as_bytes());
        self.is_damaged = true;
    }
}

/// Appends a line that begins with [`MARK`]. If the line before it is incomplete, ends it first.
pub(super) fn push_mark(text: impl std::fmt::Display, out: &mut Vec<u8>) {
    if out.last().is_some_and(|byte| *byte != b'\n') {
        out.push(b'\n');
    }
    out.extend_from_slice(format!("{MARK}{text}\n").as_bytes());
}

/// Appends the first line of each dump.
pub fn push_dumping(path: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(format!("Dumping {}\n", Printable(path)).as_bytes());
}
