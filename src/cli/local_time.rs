//! Tells a user at a terminal that a time was taken or is shown as UTC. The records of another hour would look plausible.

use std::io::{self, IsTerminal};
use std::sync::Once;

use jiff::tz::TimeZone;

use crate::config::local_timezone;
use crate::fs::names::grammar::ViewName;
use crate::opened::options::Options;
use crate::opened::time_names::{ByTime, Clock};
use crate::opened::typed_times::argument;

static NOTED: Once = Once::new();

/// Notes a time in a path, which follows `by-time` or `offsets`.
pub(super) fn note_path(options: &Options, path: &str) {
    let mut names = path.split('/').filter(|name| !name.is_empty());
    let topic = ViewName::parse(names.next().unwrap_or_default()).label;
    if let Some(name) = names.skip_while(|name| !["by-time", "offsets"].contains(name)).nth(1) {
        note_name(options, topic, name);
    }
}

/// Notes the values of `--from` and `--to`. Digits alone are an offset there.
pub(super) fn note_bounds<'a>(options: &Options, topic: &str, bounds: impl IntoIterator<Item = &'a String>) {
    let times = bounds.into_iter().filter(|text| !text.bytes().all(|byte| byte.is_ascii_digit()));
    times.for_each(|text| note_name(options, topic, text));
}

/// Says once that `name` would be another period in the user's timezone, unless the user has chosen one.
fn note_name(options: &Options, topic: &str, name: &str) {
    if NOTED.is_completed() || !io::stderr().is_terminal() || options.chosen_for(topic).timezone.is_some() {
        return;
    }
    let Some(local) = local_timezone() else { return };
    let now = jiff::Timestamp::now();
    let period = |zone| {
        let clock = Clock { now: now.to_zoned_datetime(zone) };
        (ByTime::parse(name, &clock, &options.formats), argument(name, &clock))
    };
    if period(TimeZone::UTC) != period(local.clone()) {
        let own = local.iana_name().unwrap_or("your own timezone");
        NOTED.call_once(|| eprintln!("topicfs: {name} is read as UTC; -o timezone=local reads it in {own}"));
    }
}

/// Says once that the lines of `grep` have other times than `--pretty`, unless the user has chosen a timezone.
pub(super) fn note_shown(options: &Options) {
    static SHOWN: Once = Once::new();
    SHOWN.call_once(|| {
        let has_chosen = options
            .topics
            .iter()
            .map(|rule| &rule.choices)
            .chain([&options.topic])
            .any(|choices| choices.timezone.is_some());
        let differs = |local: &TimeZone| local.to_offset(jiff::Timestamp::now()) != jiff::tz::Offset::UTC;
        if let Some(local) = local_timezone().filter(|local| !has_chosen && differs(local)) {
            let own = local.iana_name().unwrap_or("your own timezone");
            eprintln!("topicfs: times are in UTC; --pretty and -o timezone=local show them in {own}");
        }
    });
}
