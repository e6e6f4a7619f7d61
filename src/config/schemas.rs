//! The options that say where schemas are.

use std::path::PathBuf;

use super::Config;
use super::kind::Texts;
use crate::fs::options::topic_options::TopicChoices;

pub(super) const REGISTRY: Texts<Config> = Texts {
    syntax: "=URL",
    is_list: false,
    show: |config| config.options.client.schema_registry.iter().cloned().collect(),
    set: |config, urls| {
        urls.iter().flat_map(|urls| urls.split(',')).try_for_each(check_url)?;
        config.options.client.schema_registry = urls.map(str::to_owned);
        Ok(())
    },
};

pub(super) const FOLDER: Texts<Config> = Texts {
    syntax: "=DIR",
    is_list: false,
    show: |config| config.options.schemas.iter().map(|path| path.display().to_string()).collect(),
    set: |config, path| {
        config.options.schemas = path.map(PathBuf::from);
        Ok(())
    },
};

pub(super) const TOPIC: Texts<Config> = Texts {
    syntax: "=TOPIC",
    is_list: false,
    show: |config| vec![config.options.schemas_topic.clone()],
    set: |config, topic| {
        config.options.schemas_topic = topic.unwrap_or_default().to_owned();
        Ok(())
    },
};

pub(super) const OF_KEYS: Texts<TopicChoices> = Texts {
    syntax: "=NAME",
    is_list: false,
    show: |choices| choices.key_schema.iter().cloned().collect(),
    set: |choices, name| {
        choices.key_schema = Some(name.unwrap_or_default().to_owned());
        Ok(())
    },
};

pub(super) const OF_VALUES: Texts<TopicChoices> = Texts {
    syntax: "=NAME",
    is_list: false,
    show: |choices| choices.value_schema.iter().cloned().collect(),
    set: |choices, name| {
        choices.value_schema = Some(name.unwrap_or_default().to_owned());
        Ok(())
    },
};

pub(super) const OF_READER: Texts<TopicChoices> = Texts {
    syntax: "=NAME",
    is_list: false,
    show: |choices| choices.reader_schema.iter().cloned().collect(),
    set: |choices, name| {
        choices.reader_schema = Some(name.unwrap_or_default().to_owned());
        Ok(())
    },
};

fn check_url(url: &str) -> Result<(), &'static str> {
    match url.trim().split_once("://") {
        _ if url.contains(['@', '?']) => Err(
            "other users could see a login here. Set basic.auth.user.info in a client's file, and give it as --command-config",
        ),
        Some(("http" | "https", rest)) if !rest.is_empty() => Ok(()),
        _ => Err("expected http://HOST:PORT or https://HOST:PORT"),
    }
}
