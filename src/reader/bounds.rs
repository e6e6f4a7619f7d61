//! The arguments `--from` and `--to`, and the offsets that they mean in each partition.

use std::ops::Range;
use std::sync::Arc;

use crate::catalog::coordinators::groups::Group;
use crate::log::LogError;
use crate::log::source::live::Detail;
use crate::opened::error::LookUpError;
use crate::opened::groups::{self, GROUP_PREFIX};
use crate::opened::options::Options;
use crate::opened::source::Opened;
use crate::opened::time_names::{Clock, end_of_range};
use crate::opened::typed_times::{argument, as_name};
use crate::reader::error::Error;
use crate::units::{Offset, Period, Timestamp, TopicPartition};
use crate::view::records::snapshot::Snapshot;

/// The years 2011 to 2096, in seconds since 1970.
const LIKELY_SECONDS: Range<i64> = 1_300_000_000..4_000_000_000;

/// An end of a range of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    Offset(Offset),
    Time(Timestamp),
    Latest,
    /// The commit of a group. Without one, the group has read nothing.
    Commit(Option<Offset>),
}

/// The values of `--from` and `--to`, before the topic and its timezone are known.
#[derive(Debug, Clone)]
pub(crate) struct Bounds {
    texts: [Option<String>; 2],
    groups: [Option<Arc<Group>>; 2],
    now: jiff::Timestamp,
}

/// The values of `--from` and `--to` in one topic.
#[derive(Debug, Default)]
pub(crate) struct TopicBounds {
    fixed: [Option<Bound>; 2],
    groups: [Option<Arc<Group>>; 2],
}

impl Bounds {
    /// Needs no source, so that a mistake is reported at once.
    pub(crate) fn parse(texts: [Option<String>; 2], options: &Options) -> Result<Self, Error> {
        let bounds = Self { texts, groups: [None, None], now: jiff::Timestamp::now() };
        bounds.in_topic(options, "").map(|_| bounds)
    }

    /// Gets the commits for each `group-NAME`. Call it before [`Self::in_topic`].
    pub(crate) fn with_groups(mut self, opened: &Opened) -> Result<Self, Error> {
        for (text, group) in self.texts.iter().zip(&mut self.groups) {
            let Some(name) = text.as_ref().and_then(|text| text.strip_prefix(GROUP_PREFIX)) else { continue };
            let found = groups::checked(opened, name).map_err(|error| match error {
                LookUpError::NoGroups | LookUpError::NoSuchGroup => {
                    Error::argument(format!("the source has no group {name}, or none that this user may see"))
                }
                other => Error::of_source(other),
            })?;
            *group = Some(Arc::new(found));
        }
        Ok(self)
    }

    pub(crate) const fn has_start(&self) -> bool {
        self.texts[0].is_some()
    }

    pub(crate) fn in_topic(&self, options: &Options, topic: &str) -> Result<TopicBounds, Error> {
        let clock = Clock { now: self.now.to_zoned_datetime(options.of_topic(topic).timezone) };
        let texts =
            self.texts.each_ref().map(|text| text.as_deref().filter(|text| !text.starts_with(GROUP_PREFIX)));
        Ok(TopicBounds { fixed: Bound::parse_range(texts, &clock)?, groups: self.groups.clone() })
    }
}

impl TopicBounds {
    pub(crate) fn between(times: [Option<Timestamp>; 2]) -> Self {
        Self { fixed: times.map(|time| time.map(Bound::Time)), groups: [None, None] }
    }

    pub(crate) const fn has_end(&self) -> bool {
        self.fixed[1].is_some() || self.groups[1].is_some()
    }

    /// See [`Bound::period`].
    pub(crate) fn period(&self) -> Option<Period> {
        Bound::period(self.fixed)
    }

    /// Returns the start and the end.
    pub(crate) fn of(&self, partition: &TopicPartition) -> [Option<Bound>; 2] {
        let commit = |group: &Group| {
            Bound::Commit(group.offset_in(partition).filter(|offset| *offset >= 0).map(Offset))
        };
        [0, 1].map(|end| self.groups[end].as_deref().map(commit).or(self.fixed[end]))
    }
}

impl Bound {
    /// Returns the timestamps that a start and an end select; `None` if neither is a time.
    pub(crate) fn period(range: [Option<Self>; 2]) -> Option<Period> {
        let [from, to] =
            range.map(|bound| if let Some(Self::Time(time)) = bound { Some(time) } else { None });
        from.or(to)
            .map(|_| Period { from: from.unwrap_or(Period::ALL.from), to: to.unwrap_or(Period::ALL.to) })
    }

    /// Parses the values of `--from` and `--to`.
    fn parse_range(texts: [Option<&str>; 2], clock: &Clock) -> Result<[Option<Self>; 2], Error> {
        let parse = |flag, text: Option<&str>| text.map(|text| Self::parse(flag, text, clock)).transpose();
        let mut range = [parse("--from", texts[0])?, parse("--to", texts[1])?];
        let names = texts.map(|text| as_name(text?, clock));
        if let ([Some(from), Some(to)], [_, Some(Self::Time(end))]) = (&names, &mut range) {
            *end = end_of_range(from, to, clock).unwrap_or(*end);
        }
        match range {
            [Some(Self::Offset(Offset(from))), Some(Self::Offset(Offset(to)))]
            | [Some(Self::Time(Timestamp(from))), Some(Self::Time(Timestamp(to)))]
                if from > to =>
            {
                Err(Error::argument("--from is after --to"))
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
            Error::argument(format!("{flag} {text}: expected an offset, or a time such as 2026-11-28T10:05, today, last-1h or @1795391861. A timezone is written as +01:00"))
        })
    }

    /// Returns an offset that could also be seconds or milliseconds since 1970.
    pub(super) fn offset_like_time(self) -> Option<Offset> {
        let Self::Offset(offset) = self else { return None };
        [offset.0, offset.0 / 1000].iter().any(|seconds| LIKELY_SECONDS.contains(seconds)).then_some(offset)
    }

    /// Returns the question that a live cluster has to answer for each partition.
    pub(crate) const fn detail(self) -> Detail {
        match self {
            Self::Time(time) => Detail::Time(time),
            Self::Offset(_) | Self::Latest | Self::Commit(_) => Detail::Offsets,
        }
    }

    /// Returns the offset in a partition. A time means the first record at or after it, as for a consumer.
    pub(crate) fn offset(self, snapshot: &Snapshot) -> Result<Offset, LogError> {
        match self {
            Self::Offset(offset) => Ok(offset),
            Self::Time(time) => snapshot.first_at(time)?.map_or_else(|| snapshot.end(), Ok),
            Self::Latest => snapshot.end(),
            Self::Commit(offset) => Ok(offset.unwrap_or(Offset(0))),
        }
    }
}
