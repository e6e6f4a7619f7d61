//! The options for buckets and for encrypted segments.

use std::path::PathBuf;

use super::Config;
use super::kind::Texts;

pub(super) const ENDPOINT: Texts<Config> = Texts {
    syntax: "=URL",
    is_list: false,
    show: |config| config.options.archives.s3.endpoint.iter().cloned().collect(),
    set: |config, url| {
        config.options.archives.s3.endpoint = match url.map(|url| (url, url.split_once("://"))) {
            Some((url, Some(("http" | "https", rest)))) if !rest.is_empty() && !rest.contains(['@', '?']) => {
                Some(url.to_owned())
            }
            Some(_) => return Err("expected http://HOST:PORT or https://HOST:PORT, without a login".into()),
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
