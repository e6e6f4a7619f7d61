//! The arguments `--from` and `--to`, and the offsets that they mean in each partition.

use crate::fs::names::time_names::{Clock, argument, end_of_range};
use crate::log::LogError;
use crate::log::source::on_demand::Detail;
use crate::reader::error::Error;
use crate::units::{Offset, Timestamp};
use crate::view::records::snapshot::Snapshot;

/// An end of a range of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    Offset(Offset),
    Time(Timestamp),
    Latest,
}

impl Bound {
    /// Parses the values of `--from` and `--to`.
    pub(crate) fn parse_range(texts: [Option<&str>; 2], clock: &Clock) -> Result<[Option<Self>; 2], Error> {
        let parse = |flag, text: Option<&str>| text.map(|text| Self::parse(flag, text, clock)).transpose();
        let mut range = [parse("--from", texts[0])?, parse("--to", texts[1])?];
        if let ([Some(from), Some(to)], [_, Some(Self::Time(end))]) = (texts, &mut range) {
            *end = end_of_range(from, to, clock).unwrap_or(*end);
        }
        match range {
            [Some(Self::Offset(Offset(from))), Some(Self::Offset(Offset(to)))]
            | [Some(Self::Time(Timestamp(from))), Some(Self::Time(Timestamp(to)))]
                if from > to =>
            {
                Err(Error::argument("--from lies behind --to"))
            }
            range => Ok(range),
        }
    }

    pub(crate) fn parse(flag: &str, text: &str, clock: &Clock) -> Result<Self, Error> {
        let bound = match text {
            "earliest" => Some(Self::Offset(Offset(0))),
            "latest" => Some(Self::Latest),
            _ if text.bytes().all(|byte| byte.is_ascii_digit()) => {
                text.parse().ok().map(Offset).map(Self::Offset)
            }
            _ => argument(text, clock).map(Self::Time),
        };
        bound.ok_or_else(|| {
            Error::argument(format!("{flag} {text}: expected an offset, or a time such as 2026-11-28T10:05, today, last-1h or @1795391861"))
        })
    }

    /// Returns the question that a live cluster has to answer for each partition.
    pub(crate) const fn detail(self) -> Detail {
        match self {
            Self::Time(time) => Detail::Time(time),
            Self::Offset(_) | Self::Latest => Detail::Offsets,
        }
    }

    /// Returns the offset in a partition. A time means the first record at or after it, as for a consumer.
    pub(crate) fn offset(self, snapshot: &Snapshot) -> Result<Offset, LogError> {
        match self {
            Self::Offset(offset) => Ok(offset),
            Self::Time(time) => snapshot.first_at(time)?.map_or_else(|| snapshot.end(), Ok),
            Self::Latest => snapshot.end(),
        }
    }
}
