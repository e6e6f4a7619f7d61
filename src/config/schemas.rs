//! The options that say where schemas are.

use std::cell::LazyCell;
use std::path::{Path, PathBuf};

use super::Config;
use super::client::anchored;
use super::kind::Texts;
use crate::decode::places::{Folder, is_file_name};
use crate::opened::options::topic_options::TopicChoices;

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

/// Makes each schema that is given as a path absolute, starting from `directory`. A name in the folder of schemas stays as it is.
pub(super) fn anchor_files(config: &mut Config, directory: &Path) {
    let options = &mut config.options;
    let folder =
        LazyCell::new(|| options.schemas.as_deref().map(|path| Folder::open(&anchored(path, Path::new("")))));
    for choices in options.topics.iter_mut().map(|rule| &mut rule.choices).chain([&mut options.topic]) {
        let names = [&mut choices.key_schema, &mut choices.value_schema, &mut choices.reader_schema];
        for name in
            names.into_iter().flatten().filter(|name| is_file_name(name) && !name.starts_with("subject:"))
        {
            let path = anchored(Path::new(name), directory);
            if path.is_file() && !folder.iter().flatten().any(|folder| folder.has(name)) {
                *name = path.to_string_lossy().into_owned();
            }
        }
    }
}

fn check_url(url: &str) -> Result<(), &'static str> {
    match url.trim().split_once("://") {
        _ if url.contains(['@', '?']) => Err(
            "other users could see credentials in this URL; set basic.auth.user.info in a client configuration, and pass that with --command-config",
        ),
        Some(("http" | "https", rest)) if !rest.is_empty() => Ok(()),
        _ => Err("expected http://HOST:PORT or https://HOST:PORT"),
    }
}
