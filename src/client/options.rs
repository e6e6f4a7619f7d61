//! The user's choices for reaching a cluster, apart from SOURCE.

use std::io;
use std::path::PathBuf;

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
}

impl ClientOptions {
    /// Logs in to the tunnel while there is a terminal for its password. Starts no thread.
    pub(crate) fn log_in(&self) -> io::Result<()> {
        self.route.log_in()
    }
}
