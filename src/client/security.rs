//! How connections are protected: TLS, and who the client is (SASL).

use std::fmt;
use std::sync::Arc;

use rustls::ClientConfig;

use super::login::token::Token;
use crate::net::aws::Credentials;
use crate::net::kerberos::Kerberos;
use crate::net::secret::Secret;

/// How connections are protected. The default is neither TLS nor authentication (`PLAINTEXT`).
#[derive(Clone, Default)]
pub struct Security {
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) sasl: Option<Sasl>,
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Security").field("tls", &self.tls.is_some()).field("sasl", &self.sasl).finish()
    }
}

/// The credentials for one of Kafka's mechanisms.
#[derive(Debug, Clone)]
pub(super) enum Sasl {
    Password {
        mechanism: PasswordMechanism,
        username: String,
        password: Secret,
        /// Whether the two are the id and the HMAC of a delegation token (KIP-48). Only SCRAM has these.
        is_delegation_token: bool,
    },
    /// `OAUTHBEARER`.
    Token {
        token: Token,
        /// Names and values that the broker gets with the token (KIP-342), such as `logicalCluster`.
        extensions: Vec<(String, String)>,
    },
    /// `AWS_MSK_IAM`.
    Iam(Arc<Credentials>),
    /// `GSSAPI`.
    Kerberos {
        user: Arc<Kerberos>,
        /// The first part of the brokers' principals.
        service: String,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PasswordMechanism {
    Plain,
    ScramSha256,
    ScramSha512,
}

impl Sasl {
    /// The name in `SaslHandshake`.
    pub(super) const fn mechanism(&self) -> &'static str {
        match self {
            Self::Password { mechanism: PasswordMechanism::Plain, .. } => "PLAIN",
            Self::Password { mechanism: PasswordMechanism::ScramSha256, .. } => "SCRAM-SHA-256",
            Self::Password { mechanism: PasswordMechanism::ScramSha512, .. } => "SCRAM-SHA-512",
            Self::Token { .. } => "OAUTHBEARER",
            Self::Iam(_) => "AWS_MSK_IAM",
            Self::Kerberos { .. } => "GSSAPI",
        }
    }
}
