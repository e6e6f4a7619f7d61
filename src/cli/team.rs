//! Checks the options `gid` and `allow_group_write`, which share the mount of a cluster or a bucket with a Unix group.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use crate::config::Config;
use crate::fs::attributes::rights::Team;
use crate::live::names_cluster;
use crate::net::program;
use crate::storage::files::archive_paths::is_bucket;

/// How long a directory service such as LDAP may take to find a group.
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the group that may use a mount of `source`; `None` if the options name none.
///
/// # Errors
/// If the options can't be obeyed, or the group doesn't exist.
pub(super) fn of(source: &str, config: &Config) -> anyhow::Result<Option<Team>> {
    let may_write = config.options.sharing.allow_group_write;
    let Some(group) = &config.options.sharing.group else {
        ensure!(!may_write, "allow_group_write needs a group: add `-o allow_other,gid=GROUP`");
        return Ok(None);
    };
    ensure!(
        names_cluster(source) || source.split(',').map(str::trim).all(is_bucket),
        "gid works only for a cluster or a bucket. For files on this machine, `-o allow_other` alone admits the users who may read them"
    );
    ensure!(
        config.mount.allow_other,
        "gid needs allow_other, or no other user can enter: add `-o allow_other`"
    );
    ensure!(
        !may_write || config.mount.append,
        "allow_group_write needs a writable mount: add `--rw`, or `append` in fstab"
    );
    let gid = id_of(group)
        .with_context(|| format!("gid: there is no group {group:?}; `id USER` shows the groups of a user"))?;
    Ok(Some(Team { gid, may_write }))
}

/// Returns the id for a group's name or number.
fn id_of(group: &str) -> Option<u32> {
    let in_lines = |text: &[u8]| id_in(&String::from_utf8_lossy(text), group);
    let in_file = || in_lines(&std::fs::read("/etc/group").ok()?);
    // A static binary can't load the system's modules for LDAP and the like, but `getent` can.
    let in_directory_service = || {
        let mut getent = program::command("getent");
        getent.args(["group", "--", group]);
        in_lines(&program::output(&mut getent, Instant::now() + LOOK_UP_TIMEOUT).ok()?)
    };
    // The kernel takes the largest number for "no group".
    group.parse().ok().or_else(in_file).or_else(in_directory_service).filter(|gid| *gid != u32::MAX)
}

/// Finds the id of a group in lines of the form `name:password:id:members`.
fn id_in(text: &str, group: &str) -> Option<u32> {
    let line = text.lines().find(|line| line.split(':').next() == Some(group))?;
    line.split(':').nth(2)?.parse().ok()
}
