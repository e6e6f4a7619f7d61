//! With scp and rsync, a host and a path mean that host's files. `-o ssh` is only a tunnel, and each broker has the same paths.

use std::path::Path;
use std::sync::Once;

use crate::config::Config;
use crate::live::names_cluster;
use crate::storage::files::archive_paths::is_bucket;
use crate::units::printable::Printable;

/// Whether a tunnel can lead to this SOURCE or DESTINATION.
fn is_remote(spec: &str) -> bool {
    names_cluster(spec) || is_bucket(spec)
}

/// Warns if `-o ssh` is given for files. It may be meant for a registry, or for the other side of a copy.
pub(in crate::cli) fn warn_if_local(spec: &str, config: &Config) {
    static WARNED: Once = Once::new();
    let Some(ssh) = config.options.client.route.ssh.as_ref().filter(|_| !is_remote(spec)) else { return };
    // A mistyped address may have a password.
    let place = if Path::new(spec).exists() { spec } else { "a path" };
    WARNED.call_once(|| {
        eprintln!(
            "topicfs: {} is on this machine, and not on {}: -o ssh only reaches brokers, buckets and registries",
            Printable(place),
            Printable(ssh.destination())
        );
    });
}
