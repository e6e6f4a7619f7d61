//! The sources of tokens for `OAUTHBEARER`.

use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use super::iam;
use super::token_command::{Bearer, TokenCommand};
use super::token_provider::Provider;
use crate::client::error::{ClientError, ErrorKind};
use crate::net::aws::Credentials;
use crate::net::secret::{Secret, SecretFile};

/// Where a token comes from.
#[derive(Debug, Clone)]
pub(in crate::client) enum Token {
    Provider(Arc<Provider>),
    Command(Arc<TokenCommand>),
    /// Amazon MSK's token is signed for each authentication.
    Iam(Arc<Credentials>),
    Fixed(Secret),
    /// The file is read for each authentication, since another program may renew the token.
    File(SecretFile),
    /// A token without a signature, which only brokers for tests accept. It is made for each authentication.
    Unsecured {
        principal: String,
        scope: Vec<String>,
        lifetime_s: u64,
    },
}

impl Token {
    /// Returns a token that is valid now, for the broker with this name.
    pub(in crate::client) fn get(&self, broker: &str, deadline: Instant) -> Result<Bearer, ClientError> {
        let token = match self {
            Self::Command(command) => return command.token(deadline),
            Self::Provider(provider) => provider.token(deadline)?,
            Self::Iam(credentials) => iam::token(credentials, broker, deadline)?,
            Self::Fixed(token) => token.clone(),
            Self::File(file) => {
                let text =
                    file.read_text().map_err(|reason| ClientError::new(ErrorKind::Authentication, reason))?;
                Secret::new(text.trim())
            }
            Self::Unsecured { principal, scope, lifetime_s } => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
                let expiry = now.saturating_add(*lifetime_s);
                let claims = json!({"sub": principal, "iat": now, "exp": expiry, "scope": scope});
                let part = |json: Value| URL_SAFE_NO_PAD.encode(json.to_string());
                // The third part would be the signature.
                Secret::new(format!("{}.{}.", part(json!({"alg": "none"})), part(claims)))
            }
        };
        Ok(Bearer { token, extensions: Vec::new() })
    }
}
