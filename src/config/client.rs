//! The options that say how a cluster is reached. Their values may contain secrets, so no error quotes them.

use std::path::{Path, PathBuf};

use super::Config;
use super::kind::{Kind, Texts};
use crate::format::key_hash::KeyHash;
use crate::net::route::Redirect;
use crate::net::secret::Secret;
use crate::net::socks::Socks;
use crate::net::ssh::Ssh;

/// Stands for the command in `.topicfs/config.yaml`. It is harmless if somebody uses a copy of that file.
const HIDDEN_COMMAND: &str = "false # hidden";

pub(super) const FILE: Texts<Config> = Texts {
    syntax: "=FILE",
    is_list: false,
    show: |config| config.options.client.file.iter().map(|path| path.display().to_string()).collect(),
    set: |config, path| {
        config.options.client.file = path.map(PathBuf::from);
        Ok(())
    },
};

pub(super) const PROPERTY: Texts<Config> = Texts {
    syntax: "=KEY=VALUE",
    is_list: true,
    show: |config| {
        config.options.client.properties.iter().map(|(key, value)| format!("{key}={value}")).collect()
    },
    set: |config, pair| {
        let Some(pair) = pair else {
            config.options.client.properties.clear();
            return Ok(());
        };
        config.options.client.add_property(pair)
    },
};

pub(super) const TOKEN_COMMAND: Texts<Config> = Texts {
    syntax: "=COMMAND",
    is_list: false,
    show: |config| config.options.client.token_command.iter().map(|_| HIDDEN_COMMAND.to_owned()).collect(),
    set: |config, command| {
        config.options.client.token_command = command.map(Secret::new);
        Ok(())
    },
};

pub(super) const CONNECT_TO: Texts<Config> = Texts {
    syntax: "=ADVERTISED=REACHABLE",
    is_list: true,
    show: |config| config.options.client.route.redirects.iter().map(ToString::to_string).collect(),
    set: |config, pair| {
        let redirects = &mut config.options.client.route.redirects;
        match pair {
            Some(pair) => redirects.push(Redirect::new(pair)?),
            None => redirects.clear(),
        }
        Ok(())
    },
};

pub(super) const PROXY: Texts<Config> = Texts {
    syntax: "=socks5://HOST:PORT",
    is_list: false,
    show: |config| config.options.client.route.proxy.iter().map(ToString::to_string).collect(),
    set: |config, url| {
        config.options.client.route.proxy = url.map(Socks::new).transpose()?;
        Ok(())
    },
};

pub(super) const SSH: Texts<Config> = Texts {
    syntax: "=USER@HOST",
    is_list: false,
    show: |config| config.options.client.route.ssh.iter().map(|ssh| ssh.destination().to_owned()).collect(),
    set: |config, destination| {
        config.options.client.route.ssh = destination.map(Ssh::new).transpose()?;
        Ok(())
    },
};

pub(super) const GID: Texts<Config> = Texts {
    syntax: "=GROUP",
    is_list: false,
    show: |config| config.options.sharing.group.iter().cloned().collect(),
    set: |config, group| {
        config.options.sharing.group = group.map(str::to_owned);
        Ok(())
    },
};

pub(super) const KEY_PARTITIONER: Kind<Config> = Kind::Choice(
    &["none", KeyHash::Murmur2.name(), KeyHash::Crc32.name(), KeyHash::Fnv1a.name()],
    |config| Some(config.options.reading.key_partitioner.map_or("none", KeyHash::name)),
    |config, name| {
        let hash = KeyHash::ALL.into_iter().find(|hash| hash.name() == name);
        (hash.is_some() || name == "none").then(|| config.options.reading.key_partitioner = hash)
    },
);

pub(super) const OMIT_CONFIG: Texts<Config> = Texts {
    syntax: "=NAME",
    is_list: true,
    show: |config| config.options.appending.omitted_configs.clone(),
    set: |config, name| {
        let names = &mut config.options.appending.omitted_configs;
        match name {
            Some(name) => names.push(name.to_owned()),
            None => names.clear(),
        }
        Ok(())
    },
};

/// Makes the paths of the client's file, of the folder of schemas and of keys absolute. Relative ones start from `directory`.
pub(super) fn anchor_paths(config: &mut Config, directory: &Path) {
    let options = &mut config.options;
    for path in options.client.file.iter_mut().chain(&mut options.schemas).chain(&mut options.archives.keys) {
        *path = anchored(path, directory);
    }
}

/// Makes a path absolute. No shell has expanded its `~/`, since it stands in a file or after `=`.
pub(super) fn anchored(path: &Path, directory: &Path) -> PathBuf {
    let in_home = path.strip_prefix("~").ok().and_then(|rest| Some(home()?.join(rest)));
    let path = in_home.unwrap_or_else(|| directory.join(path));
    std::path::absolute(&path).unwrap_or(path)
}

/// `std::env::home_dir` would look the user up, which can abort a static binary.
pub(super) fn home() -> Option<PathBuf> {
    std::env::var_os("HOME").map(PathBuf::from).filter(|path| path.is_absolute())
}
