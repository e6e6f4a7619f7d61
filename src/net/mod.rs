//! Connections and credentials, apart from any one protocol. Errors of this layer never contain a secret.
//!
//! | module | content |
//! |---|---|
//! | `http` | requests with `ureq` |
//! | `proxy` | the proxy that the environment names for a host |
//! | `stream` | TCP with or without TLS |
//! | `socket` | reads and writes that end in time |
//! | `tls`, `ec_key` | certificates, keys, and the check of the server's certificate |
//! | `secret` | passwords and files that no message may show |
//! | `sys` | look-ups of host names in a static binary |

mod ec_key;
#[cfg(test)]
pub(crate) mod fake_server;
pub(crate) mod http;
mod proxy;
pub(crate) mod secret;
pub(crate) mod socket;
pub(crate) mod stream;
mod sys;
pub(crate) mod tls;
