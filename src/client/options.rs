//! The user's choices for reaching a cluster, apart from SOURCE.

use std::io;
use std::path::PathBuf;

use crate::format::key_hash::KeyHash;
use crate::net::route::Route;
use crate::net::secret::Secret;

/// The user's choices for reaching a cluster. They come from the command line or from the user's own configuration.
/// A client's file may come from somebody else, so it can set nothing that starts a program.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientOptions {
    /// A client's file, for a SOURCE that is an address.
    pub(crate) file: Option<PathBuf>,
    /// Keys and values that override those of the file (`-X`). They contain no secret.
    pub(crate) properties: Vec<(String, String)>,
    /// A shell command that prints a token for `OAUTHBEARER`.
    pub(crate) token_command: Option<Secret>,
    pub(crate) route: Route,
    /// Overrides `schema.registry.url`. It contains no login.
    pub(crate) schema_registry: Option<String>,
    /// The bytes that one request of a mount may download before it answers. Like the route, it holds for buckets too.
    pub(crate) download_limit: Option<u64>,
    /// The partitioner that the user says all producers have used. It holds for every kind of source.
    pub(crate) key_partitioner: Option<KeyHash>,
    /// Whether appended input that would cause a warning is refused. It holds for data directories too.
    pub(crate) is_strict: bool,
    /// Whether a write to a cluster's append file returns before the brokers have its records.
    pub(crate) writes_behind: bool,
    /// The name or number of the group whose members use a mount with these credentials. It holds for buckets too.
    pub(crate) shared_with: Option<String>,
    /// Whether that group may also write.
    pub(crate) allow_group_write: bool,
}

impl ClientOptions {
    /// Logs in to the tunnel while there is a terminal for its password. Starts no thread.
    pub(crate) fn log_in(&self) -> io::Result<()> {
        self.route.log_in()
    }
}
