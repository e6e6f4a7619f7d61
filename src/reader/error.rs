//! The errors of reading topics.

use crate::config::ConfigError;
use crate::log::gap::Gap;
use crate::opened::error::LookUpError;

/// The reason why records can't be read. Its text names the place and the cause.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct Error(Box<Reason>);

#[derive(Debug, thiserror::Error)]
enum Reason {
    #[error("{0}")]
    Argument(String),
    #[error(transparent)]
    Config(ConfigError),
    #[error(transparent)]
    Source(LookUpError),
    #[error("{0}")]
    Gap(Gap),
}

impl Error {
    /// Returns the gap at which reading has stopped; `None` for other errors.
    pub fn gap(&self) -> Option<&Gap> {
        if let Reason::Gap(gap) = &*self.0 { Some(gap) } else { None }
    }

    pub(super) fn argument(text: impl Into<String>) -> Self {
        Self(Box::new(Reason::Argument(text.into())))
    }

    pub(super) fn of_config(error: ConfigError) -> Self {
        Self(Box::new(Reason::Config(error)))
    }

    pub(super) fn of_source(error: impl Into<LookUpError>) -> Self {
        Self(Box::new(Reason::Source(error.into())))
    }

    pub(super) fn of_gap(gap: Gap) -> Self {
        Self(Box::new(Reason::Gap(gap)))
    }
}
