//! Says why a line wasn't appended, and which lines are stored.

use std::fmt;

use crate::input::LineFormat;
use crate::input::error::LineError;
use crate::write::append::appender::AppendError;

/// The reason why a line wasn't appended.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The line isn't a valid record.
    #[error("{}{error}", shown(line))]
    Line {
        /// The beginning of the line.
        line: Vec<u8>,
        /// Why the line is refused.
        error: LineError,
    },
    /// The record can't be appended to the log.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// A partition of a topic has failed, and later lines may be stored in others.
    #[error("{error}. {lines}")]
    Partly {
        /// The first error.
        error: AppendError,
        /// Says which lines are stored.
        lines: String,
    },
    /// The file takes nothing after [`Self::Partly`], since a repeated write would store lines twice.
    #[error("an earlier write was only partly stored; close the file, and write only the missing lines")]
    Ended,
}

impl WriteError {
    /// Adds the beginning of the line to the error, so that users can find it.
    pub(super) fn of_line(line: &[u8], error: LineError) -> Self {
        /// The number of bytes that are shown.
        const SHOWN: usize = 40;
        Self::Line { line: line.get(..SHOWN).unwrap_or(line).to_vec(), error }
    }

    /// Returns the message for a log, which has no part of a record.
    pub(crate) fn without_quotes(&self) -> String {
        match self {
            Self::Line { error, .. } => error.without_quotes(),
            Self::Append(_) | Self::Partly { .. } | Self::Ended => self.to_string(),
        }
    }

    /// Turns the indexes of records in an error into numbers of lines. `numbers` has the line of each record.
    pub(super) fn of_records(error: AppendError, numbers: &[u64]) -> Self {
        let AppendError::Partly { cause, missing, in_doubt } = error else { return Self::Append(error) };
        let mut lines = format!(
            "Nothing after line {} was sent. The lines up to it are stored, except these.",
            numbers.last().unwrap_or(&0)
        );
        for (label, indexes) in [("Not stored", missing), ("Perhaps stored", in_doubt)] {
            let own: Vec<_> = indexes
                .iter()
                .filter_map(|index| numbers.get(usize::try_from(*index).ok()?))
                .copied()
                .collect();
            if !own.is_empty() {
                lines += &format!(" {label}: {}.", Ranges(&own));
            }
        }
        Self::Partly { error: *cause, lines }
    }

    /// Whether an unfinished line with this error stays invalid, whatever is written after it.
    pub(crate) fn is_final(&self, format: LineFormat) -> bool {
        /// The length of `\377`.
        const LONGEST_ESCAPE: usize = 4;
        match self {
            Self::Line { error: LineError::ColumnCount { got, .. }, .. } => *got > 4,
            Self::Line { error: LineError::UnknownEscape { got, .. }, .. } => got.len() >= LONGEST_ESCAPE,
            Self::Line {
                error:
                    LineError::Syntax { .. }
                    | LineError::NotUtf8 { .. }
                    | LineError::CutEscape { .. }
                    | LineError::Type { .. }
                    | LineError::Table { .. },
                ..
            } => false,
            // Two more columns would make another one the key.
            Self::Append(AppendError::NoKey) => format == LineFormat::Jsonl,
            Self::Line { .. }
            | Self::Append(AppendError::TooLarge { .. } | AppendError::RequestTooLarge { .. }) => true,
            Self::Append(_) | Self::Partly { .. } | Self::Ended => false,
        }
    }

    /// Returns the error if the record is too long.
    pub(super) fn too_long(&self) -> Option<LineError> {
        match self {
            Self::Line { error: error @ LineError::TooLong { .. }, .. } => Some(error.clone()),
            Self::Append(AppendError::TooLarge { limit } | AppendError::RequestTooLarge { limit, .. }) => {
                Some(LineError::TooLong { len: limit.saturating_add(1), most: *limit })
            }
            _ => None,
        }
    }
}

/// Shows ascending numbers like `1,4-6`.
struct Ranges<'a>(&'a [u64]);

impl fmt::Display for Ranges<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, run) in self.0.chunk_by(|one, next| one + 1 == *next).enumerate() {
            let gap = if index == 0 { "" } else { "," };
            match run {
                [first, .., last] => write!(f, "{gap}{first}-{last}")?,
                _ => run.iter().try_for_each(|only| write!(f, "{gap}{only}"))?,
            }
        }
        Ok(())
    }
}

/// Formats the beginning of a line as text in quotes, with a colon behind it.
fn shown(line: &[u8]) -> String {
    if line.is_empty() {
        String::new()
    } else {
        format!("\"{}\": ", String::from_utf8_lossy(line).escape_debug())
    }
}
