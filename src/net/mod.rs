//! Connections and credentials, apart from any one protocol. Errors of this layer never contain a secret.
//!
//! | module | content |
//! |---|---|
//! | `retry`, `gate` | when a request is repeated; how many are under way |
//! | `http` | requests with `ureq` |
//! | `proxy` | the HTTP proxy that the environment names for a host |
//! | `aws` | AWS credentials, and signatures with them |
//! | `kerberos` | tickets, from the system's GSSAPI library |
//! | `s3` | lists and reads the objects of a bucket |
//! | `stream` | a connection with or without TLS |
//! | `route`, `socks`, `ssh` | the way to an address: directly, or through a tunnel |
//! | `socket` | reads and writes that end in time |
//! | `rate` | limits the bytes per second of all sockets |
//! | `tls` | certificates, keys, and the check of the server's certificate |
//! | `secret`, `renewed` | passwords and files that no message may show; secrets that expire |
//! | `program` | runs the user's programs, with a time limit |
//! | `sys` | look-ups of host names in a static binary; the signals of a child process |

pub(crate) mod aws;
#[cfg(test)]
pub(crate) mod fake_server;
pub(crate) mod gate;
pub(crate) mod http;
pub(crate) mod kerberos;
pub(crate) mod program;
mod proxy;
pub(crate) mod rate;
pub(crate) mod renewed;
pub(crate) mod retry;
pub(crate) mod route;
pub(crate) mod s3;
pub(crate) mod secret;
pub(crate) mod socket;
pub(crate) mod socks;
pub(crate) mod ssh;
pub(crate) mod stream;
mod sys;
pub(crate) mod tls;
