//! The kinds of option values: how to parse and format them.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use jiff::tz::{TimeZone, TimeZoneDatabase};

use super::suggestion;
use super::value::{Value, show_duration, show_size};
use crate::view::formats::format::Formats;
use crate::write::upkeep::policy::Ratio;

/// Stands for the user's own timezone.
const LOCAL: &str = "local";
/// A user who gives a lower rate has most likely left out the unit. The command would seem to hang.
const MIN_NETWORK_RATE: u64 = 16 << 10;

/// Gets the value from a `T`. `None` if it is not set.
type Get<T, V> = fn(&T) -> Option<V>;
/// Sets the value in a `T`.
type Set<T, V> = fn(&mut T, V);

/// A kind of value, with the functions that get and set it in a `T`.
pub(super) enum Kind<T> {
    Flag(Get<T, bool>, Set<T, bool>),
    /// Like `Flag`; without a value it has a third meaning.
    OptionalFlag(Get<T, bool>, Set<T, Option<bool>>),
    /// A whole number from 1.
    Count(Get<T, u64>, Set<T, u64>),
    /// A whole number within a range.
    Integer(RangeInclusive<i64>, Get<T, i64>, Set<T, i64>),
    /// A time span that Kafka stores as milliseconds.
    Milliseconds(Get<T, u64>, Set<T, u64>),
    /// Like `Milliseconds`; -1 means never.
    MillisecondsOrNever(Get<T, i64>, Set<T, i64>),
    /// A number from 0 to 1.
    Ratio(Get<T, Ratio>, Set<T, Ratio>),
    Size(Get<T, u64>, Set<T, u64>),
    /// Like `Size`; -1 means unlimited.
    SizeOrNone(Get<T, i64>, Set<T, i64>),
    /// A size in bytes that fits into memory, at least 1.
    Memory(Get<T, usize>, Set<T, usize>),
    /// Bytes per second, at least 1. Unlimited if not set.
    Rate(Get<T, u64>, Set<T, Option<u64>>),
    /// A rate of at least [`MIN_NETWORK_RATE`] that may be unset.
    NetworkRate(Get<T, u64>, Set<T, Option<u64>>),
    /// A size above 0 that may be unset.
    SizeLimit(Get<T, u64>, Set<T, Option<u64>>),
    Time(Get<T, Duration>, Set<T, Duration>),
    /// A time above 0 that may be unset.
    TimeLimit(Get<T, Duration>, Set<T, Option<Duration>>),
    /// An absolute path.
    Directory(Get<T, PathBuf>, Set<T, Option<PathBuf>>),
    Formats(Get<T, Vec<String>>, Set<T, Vec<String>>),
    Zone(Get<T, TimeZone>, Set<T, TimeZone>),
    Choice(&'static [&'static str], Get<T, &'static str>, fn(&mut T, &str) -> Option<()>),
    Texts(Texts<T>),
}

/// A text, or a list of texts, that may contain a secret.
pub(super) struct Texts<T> {
    /// The part after the option's name in the help text.
    pub(super) syntax: &'static str,
    /// Whether each value is added to the earlier ones. Otherwise it replaces them.
    pub(super) is_list: bool,
    /// Returns the values without their secrets.
    pub(super) show: fn(&T) -> Vec<String>,
    /// Takes one value. `None` unsets the option.
    pub(super) set: fn(&mut T, Option<&str>) -> Result<(), String>,
}

impl<T> Texts<T> {
    fn assign(&self, place: &mut T, value: &Value) -> Result<(), String> {
        match value {
            Value::Null => (self.set)(place, None),
            Value::Argument(text) | Value::Text(text) => {
                (self.set)(place, Some(&**text).filter(|text| !text.is_empty()))
            }
            Value::Number(number) => (self.set)(place, Some(&number.to_string())),
            Value::List(items) if self.is_list => {
                items.iter().try_for_each(|item| (self.set)(place, Some(item)))
            }
            _ => Err(format!("expected {}", &self.syntax[1..])),
        }
    }

    fn yaml(&self, place: &T) -> Option<serde_yaml::Value> {
        let mut texts = Some((self.show)(place)).filter(|texts| !texts.is_empty())?;
        if self.is_list { Some(texts.into()) } else { texts.pop().map(Into::into) }
    }
}

impl<T> Kind<T> {
    /// The part after the option's name in the help text, such as `=SIZE`.
    pub(super) fn syntax(&self) -> String {
        match self {
            Self::Flag(..) | Self::OptionalFlag(..) => String::new(),
            Self::Count(..) | Self::Integer(..) => "=N".to_owned(),
            Self::Milliseconds(..) | Self::MillisecondsOrNever(..) => "=MS".to_owned(),
            Self::Ratio(..) => "=RATIO".to_owned(),
            Self::Size(..)
            | Self::SizeOrNone(..)
            | Self::Memory(..)
            | Self::Rate(..)
            | Self::NetworkRate(..)
            | Self::SizeLimit(..) => "=SIZE".to_owned(),
            Self::Time(..) | Self::TimeLimit(..) => "=TIME".to_owned(),
            Self::Directory(..) => "=DIR".to_owned(),
            Self::Formats(..) => "=F:F..".to_owned(),
            Self::Zone(..) => "=ZONE".to_owned(),
            Self::Choice(names, ..) => format!("={}", names.join("|")),
            Self::Texts(texts) => texts.syntax.to_owned(),
        }
    }

    /// The values that completion offers.
    pub(super) const fn choices(&self) -> &'static [&'static str] {
        match self {
            Self::Choice(names, ..) => names,
            Self::Zone(..) => &[LOCAL, "UTC"],
            _ => &[],
        }
    }

    /// Whether `syntax` shows the default, so that the help text needn't repeat it.
    pub(super) const fn syntax_shows_default(&self) -> bool {
        matches!(self, Self::Flag(..) | Self::OptionalFlag(..) | Self::Choice(..))
    }

    /// Parses `value` and sets it in `place`. `formats` are the available record formats.
    ///
    /// # Errors
    /// If the value is invalid. The message says what was expected.
    pub(super) fn assign(&self, place: &mut T, value: &Value, formats: &Formats) -> Result<(), String> {
        match self {
            Self::Texts(texts) => texts.assign(place, value),
            _ => self.try_assign(place, value, formats).ok_or_else(|| self.expected(value, formats)),
        }
    }

    fn try_assign(&self, place: &mut T, value: &Value, formats: &Formats) -> Option<()> {
        match self {
            Self::Flag(_, set) => set(place, value.flag()?),
            Self::OptionalFlag(_, set) => set(place, optional(value, Value::flag)?),
            Self::Count(_, set) => set(place, value.count().filter(|count| *count > 0)?),
            Self::Integer(range, _, set) => {
                set(place, value.integer().filter(|number| range.contains(number))?);
            }
            Self::Milliseconds(_, set) => set(place, value.milliseconds()?),
            Self::MillisecondsOrNever(_, set) => set(place, or_none(value, Value::milliseconds)?),
            Self::Ratio(_, set) => set(place, value.ratio()?),
            Self::Size(_, set) => set(place, value.size()?),
            Self::SizeOrNone(_, set) => set(place, or_none(value, Value::size)?),
            Self::Memory(_, set) => {
                set(place, usize::try_from(value.size()?).ok().filter(|size| *size > 0)?);
            }
            Self::Rate(_, set) | Self::SizeLimit(_, set) => {
                set(place, optional(value, |value| value.size().filter(|rate| *rate > 0))?);
            }
            Self::NetworkRate(_, set) => {
                set(place, optional(value, |value| value.size().filter(|rate| *rate >= MIN_NETWORK_RATE))?);
            }
            Self::Time(_, set) => set(place, value.duration()?),
            Self::TimeLimit(_, set) => {
                set(place, optional(value, |value| value.duration().filter(|time| !time.is_zero()))?);
            }
            Self::Directory(_, set) => set(place, optional(value, absolute)?),
            Self::Formats(_, set) => set(place, listable(value, formats)?),
            Self::Zone(_, set) => set(place, timezone(value.text()?)?),
            Self::Choice(_, _, set) => set(place, value.text()?)?,
            Self::Texts(_) => return None,
        }
        Some(())
    }

    /// The error message for an invalid `value`.
    fn expected(&self, value: &Value, formats: &Formats) -> String {
        let what = match self {
            Self::Flag(..) | Self::OptionalFlag(..) => "`true` or `false`".to_owned(),
            Self::Count(..) => "a whole number from 1, such as 1000".to_owned(),
            Self::Integer(range, ..) => format!("a whole number from {} to {}", range.start(), range.end()),
            Self::Milliseconds(..) => {
                "milliseconds such as 60000, or a time with its unit such as 1h".to_owned()
            }
            Self::MillisecondsOrNever(..) => {
                "milliseconds such as 60000, a time with its unit such as 7d, or -1".to_owned()
            }
            Self::Ratio(..) => "a number from 0 to 1 such as 0.5".to_owned(),
            Self::Size(..) | Self::Memory(..) => "a size such as 64MiB".to_owned(),
            Self::SizeOrNone(..) => "a size such as 64MiB, or -1".to_owned(),
            Self::SizeLimit(..) => "a size above 0, such as 1GiB".to_owned(),
            Self::Rate(..) => "bytes per second such as 50MiB".to_owned(),
            Self::NetworkRate(..) => {
                format!("bytes per second such as 50MiB, and at least {}", show_size(MIN_NETWORK_RATE))
            }
            Self::Time(..) | Self::TimeLimit(..) => "a time with its unit, such as 10s or 500ms".to_owned(),
            Self::Directory(..) => "an absolute path such as /var/cache/topicfs".to_owned(),
            Self::Formats(..) => {
                let names: Vec<&str> = formats.extensions().collect();
                format!("a list of distinct formats out of {}", names.join(", "))
            }
            Self::Zone(..) => "`local`, or a timezone such as UTC or Europe/Berlin".to_owned(),
            Self::Choice(names, ..) => alternatives(names),
            Self::Texts(texts) => texts.syntax.to_owned(),
        };
        let near = match (self, value.text()) {
            (Self::Choice(names, ..), Some(text)) => suggestion(text, names.iter().copied()),
            _ => String::new(),
        };
        format!("expected {what}, not {value}{near}")
    }

    /// Formats the value in `place` as YAML; null if it is not set.
    pub(super) fn yaml(&self, place: &T) -> serde_yaml::Value {
        let value: Option<serde_yaml::Value> = match self {
            Self::Flag(get, _) | Self::OptionalFlag(get, _) => get(place).map(Into::into),
            Self::Count(get, _) | Self::Milliseconds(get, _) => get(place).map(Into::into),
            Self::Integer(_, get, _) | Self::MillisecondsOrNever(get, _) => get(place).map(Into::into),
            Self::Ratio(get, _) => get(place).map(|ratio| ratio.to_string().into()),
            Self::SizeOrNone(get, _) => get(place).map(|size| match u64::try_from(size) {
                Ok(size) => show_size(size).into(),
                Err(_) => size.into(),
            }),
            Self::Size(get, _) | Self::Rate(get, _) | Self::NetworkRate(get, _) | Self::SizeLimit(get, _) => {
                get(place).map(|size| show_size(size).into())
            }
            Self::Memory(get, _) => get(place).map(|size| show_size(size as u64).into()),
            Self::Time(get, _) | Self::TimeLimit(get, _) => get(place).map(|time| show_duration(time).into()),
            Self::Directory(get, _) => get(place).map(|path| path.display().to_string().into()),
            Self::Formats(get, _) => get(place).map(Into::into),
            Self::Zone(get, _) => get(place).map(|zone| zone.iana_name().unwrap_or(LOCAL).into()),
            Self::Choice(_, get, _) => get(place).map(Into::into),
            Self::Texts(texts) => texts.yaml(place),
        };
        value.unwrap_or_default()
    }

    /// Formats the value in `place` as it would follow `-o NAME=`. `None` if it is not set.
    pub(super) fn show(&self, place: &T) -> Option<String> {
        match self.yaml(place) {
            serde_yaml::Value::Null => None,
            serde_yaml::Value::String(text) => Some(text),
            serde_yaml::Value::Sequence(items) => {
                Some(items.iter().filter_map(serde_yaml::Value::as_str).collect::<Vec<_>>().join(":"))
            }
            other => serde_yaml::to_string(&other).ok().map(|text| text.trim_end().to_owned()),
        }
    }
}

/// Parses -1, or a value with `read`.
fn or_none(value: &Value, read: impl Fn(&Value) -> Option<u64>) -> Option<i64> {
    match value.integer() {
        Some(-1) => Some(-1),
        _ => read(value).and_then(|number| i64::try_from(number).ok()),
    }
}

/// Parses `null`, which unsets an option, or a value with `read`.
fn optional<T>(value: &Value, read: impl Fn(&Value) -> Option<T>) -> Option<Option<T>> {
    match value {
        Value::Null => Some(None),
        _ => read(value).map(Some),
    }
}

fn absolute(value: &Value) -> Option<PathBuf> {
    value.text().map(PathBuf::from).filter(|path| path.is_absolute())
}

fn listable(value: &Value, formats: &Formats) -> Option<Vec<String>> {
    let names = value.list()?;
    let fits = |(index, name): (usize, &String)| {
        formats.of_extension(name).is_some() && !names[..index].contains(name)
    };
    names.iter().enumerate().all(fits).then_some(names)
}

/// Finds a timezone in the system's database, or else in the one that is compiled in.
fn timezone(name: &str) -> Option<TimeZone> {
    if name == LOCAL {
        return local_timezone();
    }
    let zone = TimeZone::get(name).or_else(|_| TimeZoneDatabase::bundled().get(name)).ok()?;
    (!zone.is_unknown() && zone.iana_name().is_some()).then_some(zone)
}

/// Returns the timezone of `TZ`, or else of the system. `None` if `TZ` names none.
pub(crate) fn local_timezone() -> Option<TimeZone> {
    // Containers often have no /etc/localtime, and their programs then use UTC.
    TimeZone::try_system().ok().or_else(|| std::env::var_os("TZ").is_none().then_some(TimeZone::UTC))
}

/// Formats a list as "`a`, `b` or `c`".
fn alternatives(names: &[&str]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    match quoted.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} or {last}", rest.join(", ")),
        _ => quoted.concat(),
    }
}
