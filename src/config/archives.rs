//! The options for buckets, backups and encrypted segments.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use jiff::tz::TimeZone;

use super::Config;
use super::kind::Texts;
use crate::opened::time_names::Clock;
use crate::opened::typed_times::argument;

pub(super) const ENDPOINT: Texts<Config> = Texts {
    syntax: "=URL",
    is_list: false,
    show: |config| config.options.archives.s3.endpoint.iter().cloned().collect(),
    set: |config, url| {
        config.options.archives.s3.endpoint = match url.map(|url| (url, url.split_once("://"))) {
            Some((url, Some(("http" | "https", rest)))) if !rest.is_empty() && !rest.contains(['@', '?']) => {
                Some(url.to_owned())
            }
            Some(_) => {
                return Err("expected http://HOST:PORT or https://HOST:PORT, without credentials".into());
            }
            None => None,
        };
        Ok(())
    },
};

pub(super) const REGION: Texts<Config> = Texts {
    syntax: "=REGION",
    is_list: false,
    show: |config| config.options.archives.s3.region.iter().cloned().collect(),
    set: |config, region| {
        config.options.archives.s3.region = region.map(str::to_owned);
        Ok(())
    },
};

pub(super) const PROFILE: Texts<Config> = Texts {
    syntax: "=NAME",
    is_list: false,
    show: |config| config.options.archives.s3.profile.iter().cloned().collect(),
    set: |config, profile| {
        config.options.archives.s3.profile = profile.map(str::to_owned);
        Ok(())
    },
};

pub(super) const TIERED_KEY: Texts<Config> = Texts {
    syntax: "=FILE",
    is_list: true,
    show: |config| config.options.archives.keys.iter().map(|path| path.display().to_string()).collect(),
    set: |config, path| {
        let keys = &mut config.options.archives.keys;
        match path {
            Some(text) if text.contains("-----") => {
                return Err("expected the path of a PEM file, and not its content".into());
            }
            Some(path) => keys.push(PathBuf::from(path)),
            None => keys.clear(),
        }
        Ok(())
    },
};

pub(super) const AS_OF: Texts<Config> = Texts {
    syntax: "=TIME",
    is_list: false,
    show: |config| config.options.archives.as_of.iter().cloned().collect(),
    set: |config, time| set_time(&mut config.options.archives.as_of, time),
};

pub(super) const RUNS_SINCE: Texts<Config> = Texts {
    syntax: "=TIME",
    is_list: false,
    show: |config| config.options.archives.runs_since.iter().cloned().collect(),
    set: |config, time| set_time(&mut config.options.archives.runs_since, time),
};

pub(super) const LAST_RUNS: Texts<Config> = Texts {
    syntax: "=N",
    is_list: false,
    show: |config| config.options.archives.last_runs.iter().map(ToString::to_string).collect(),
    set: |config, text| {
        let count = text.map(str::parse::<NonZeroUsize>).transpose();
        config.options.archives.last_runs =
            count.map_err(|_| "expected a whole number from 1")?.map(usize::from);
        Ok(())
    },
};

fn set_time(option: &mut Option<String>, time: Option<&str>) -> Result<(), String> {
    if time.is_some_and(|time| argument(time, &Clock::now(TimeZone::UTC)).is_none()) {
        return Err("expected a time such as 2026-11-28T10:05, yesterday, last-1h or @1795391861".into());
    }
    *option = time.map(str::to_owned);
    Ok(())
}
