//! Who the client is: Kafka's SASL mechanisms.
//!
//! | module | content |
//! |---|---|
//! | `exchange` | the messages of each mechanism, and the broker's refusals |
//! | `scram`, `iam`, `gssapi` | the messages that need cryptography |
//! | `token`, `token_provider`, `token_command` | the sources of tokens for `OAUTHBEARER` |

pub(super) mod exchange;
mod gssapi;
mod iam;
mod scram;
pub(super) mod token;
pub(super) mod token_command;
pub(super) mod token_provider;
