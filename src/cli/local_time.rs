//! Tells a user at a terminal that a time was taken as UTC. The records of another hour would look plausible.

use std::io::{self, IsTerminal};
use std::sync::Once;

use jiff::tz::TimeZone;

use crate::config::local_timezone;
use crate::fs::names::time_names::{ByTime, Clock};
use crate::fs::options::Options;

static NOTED: Once = Once::new();

/// Notes a time in a path, which follows `by-time` or `offsets`.
pub(super) fn note_path(options: &Options, path: &str) {
    let mut names = path.split('/').filter(|name| !name.is_empty());
    let topic = names.next().unwrap_or_default();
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
    let period = |zone| ByTime::parse(name, &Clock { now: now.to_zoned_datetime(zone) }, &options.formats);
    if period(TimeZone::UTC) != period(local.clone()) {
        let own = local.iana_name().unwrap_or("your own timezone");
        NOTED.call_once(|| eprintln!("topicfs: {name} is taken as UTC; -o timezone=local takes it in {own}"));
    }
}
