//! The messages of a login.
//!
//! The client names a mechanism in `SaslHandshake`, then exchanges the mechanism's messages in
//! `SaslAuthenticate` (KIP-152). Brokers before 1.0 have another exchange, which isn't supported.

use std::time::Instant;

use bytes::Bytes;

use super::scram::{self, Scram};
use super::token_command::Bearer;
use super::{gssapi, iam, token_provider};
use crate::client::error::{ClientError, ErrorKind};
use crate::client::security::{PasswordMechanism, Sasl};
use crate::net::kerberos::Service;
use crate::net::secret::Secret;

const UNUSABLE: &str = "the credentials are empty, or have characters that this mechanism doesn't allow";
const UNVERIFIED: &str = "the broker's answer doesn't prove that it knows the password";

/// The broker's answer to a message: the next message, or an error with the broker's explanation.
pub(in crate::client) type Answer = Result<Bytes, (ClientError, String)>;

/// Exchanges the messages of the mechanism with the broker of this name. `send_bytes` sends one and returns the answer.
pub(in crate::client) fn exchange(
    sasl: &Sasl,
    broker: &str,
    deadline: Instant,
    mut send_bytes: impl FnMut(Vec<u8>) -> Answer,
) -> Result<(), ClientError> {
    let failed =
        |reason: &str| ClientError::new(ErrorKind::Authentication, format!("{}: {reason}", sasl.mechanism()));
    let mut send = |message: &str, secret: &Secret| {
        send_bytes(message.into()).map_err(|(error, explanation)| error.because(shown(&explanation, secret)))
    };
    match sasl {
        Sasl::Password { username, password, .. } if !are_fields(&[username, password.reveal()]) => {
            Err(failed(UNUSABLE))
        }
        Sasl::Password { mechanism: PasswordMechanism::Plain, username, password, .. } => {
            send(&format!("\0{username}\0{}", password.reveal()), password).map(drop)
        }
        Sasl::Password { mechanism, username, password, is_delegation_token } => {
            let hash =
                if *mechanism == PasswordMechanism::ScramSha256 { scram::SHA_256 } else { scram::SHA_512 };
            let scram = Scram::new(hash, username, if *is_delegation_token { ",tokenauth=true" } else { "" });
            let scram = scram.ok_or_else(|| failed("the system has no random numbers"))?;
            let proof = scram.prove(&send(&scram.first_message(), password)?, password);
            let proof = proof.ok_or_else(|| failed("the broker's challenge is malformed or too weak"))?;
            let answer = send(&proof.message, password)?;
            let is_proved = answer.split(|byte| *byte == b',').next() == Some(proof.expected.as_bytes());
            if is_proved { Ok(()) } else { Err(failed(UNVERIFIED)) }
        }
        Sasl::Token { token, extensions } => {
            let bearer = token.get(broker, deadline)?;
            let refusal =
                send(&bearer_message(&bearer, extensions).ok_or_else(|| failed(UNUSABLE))?, &bearer.token)?;
            if refusal.is_empty() {
                return Ok(());
            }
            let refusal: serde_json::Value = serde_json::from_slice(&refusal).unwrap_or_default();
            let code = token_provider::error_code(&refusal["status"]).unwrap_or("no OAuth error code");
            Err(failed(&format!("the broker refuses the token: {code}")))
        }
        Sasl::Kerberos { user, service } => {
            gssapi::exchange(user, Service::new(service, broker), deadline, |message| {
                send_bytes(message).map_err(|(error, _)| error)
            })
        }
        Sasl::Iam(credentials) => {
            let message = iam::message(credentials, broker, deadline)?;
            send(message.reveal(), &message).map(drop)
        }
    }
}

/// Builds the message of `OAUTHBEARER` (RFC 7628).
fn bearer_message(bearer: &Bearer, extensions: &[(String, String)]) -> Option<String> {
    let pair =
        |(name, value): &(String, String)| are_fields(&[name, value]).then(|| format!("{name}={value}\u{1}"));
    let pairs: String = extensions.iter().chain(&bearer.extensions).map(pair).collect::<Option<_>>()?;
    let token = bearer.token.reveal();
    are_fields(&[token]).then(|| format!("n,,\u{1}{pairs}auth=Bearer {token}\u{1}\u{1}"))
}

/// Whether no text is empty or has a byte that separates the fields of a message.
fn are_fields(texts: &[&str]) -> bool {
    texts.iter().all(|text| !text.is_empty() && !text.contains(['\0', '\u{1}']))
}

/// Returns a broker's explanation if it consists of plain words that are no part of the secret. A login module or a
/// proxy may quote the request, in any encoding.
fn shown<'a>(explanation: &'a str, secret: &Secret) -> &'a str {
    const LONGEST_WORD: usize = 16;
    // Amazon MSK puts the id of the request in front.
    let without_id = explanation.strip_prefix('[').and_then(|rest| rest.split_once("]: "));
    let explanation = without_id.map_or(explanation, |(_, rest)| rest);
    let is_plain = |word: &str| {
        let letters = word.trim_end_matches([':', ',', '.']);
        let is_ordinary = letters.len() <= LONGEST_WORD
            && letters.bytes().all(|byte| byte.is_ascii_alphabetic())
            && letters.bytes().skip(1).all(|byte| byte.is_ascii_lowercase());
        let is_name = ["SASL", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"].contains(&letters);
        (is_ordinary || is_name) && (letters.len() < 4 || !secret.reveal().contains(letters))
    };
    let is_safe = explanation.split_whitespace().all(is_plain) && !explanation.contains(secret.reveal());
    if is_safe || explanation.is_empty() {
        return explanation;
    }
    "the broker's explanation is not shown, since it may quote the credentials"
}

#[cfg(test)]
mod tests {
    use super::super::token::Token;
    use super::*;
    use crate::net::secret::SecretFile;

    fn password(mechanism: PasswordMechanism) -> Sasl {
        Sasl::Password {
            mechanism,
            username: "user".to_owned(),
            password: Secret::new("pencil"),
            is_delegation_token: false,
        }
    }

    #[test]
    fn plain_sends_user_and_password() {
        let mut sent = Vec::new();
        let send = |message| {
            sent.push(message);
            Ok(Bytes::new())
        };
        exchange(&password(PasswordMechanism::Plain), "broker", Instant::now(), send).unwrap();
        assert_eq!(sent, [b"\0user\0pencil"]);
    }

    #[test]
    fn a_scram_server_has_to_know_the_password_too() {
        let mut count = 0;
        let send = |message: Vec<u8>| {
            count += 1;
            let text = String::from_utf8(message).unwrap();
            let nonce = text.rsplit("r=").next().unwrap().split(',').next().unwrap();
            Ok(match count {
                1 => Bytes::from(format!("r={nonce}more,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")),
                _ => Bytes::from_static(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="),
            })
        };
        let error =
            exchange(&password(PasswordMechanism::ScramSha256), "broker", Instant::now(), send).unwrap_err();
        assert_eq!((error.kind(), count), (ErrorKind::Authentication, 2));
        assert!(!error.to_string().contains("pencil"));
    }

    #[test]
    fn a_brokers_explanation_is_shown_unless_it_may_quote_the_password() {
        let refused = |text: &str| {
            let send = |_| Err((ClientError::new(ErrorKind::Authentication, "refused"), text.to_owned()));
            exchange(&password(PasswordMechanism::Plain), "broker", Instant::now(), send)
                .unwrap_err()
                .to_string()
        };
        for kafkas in [
            "Authentication failed: Invalid username or password",
            "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256",
        ] {
            assert_eq!(refused(kafkas), format!("refused: {kafkas}"));
        }
        for quote in
            ["pencil", "penc", "xpencilx", "PENCIL", "AHVzZXIAcGVuY2ls", "70656e63696c", "[112, 101, 110]"]
        {
            let message = refused(&format!("Wrong: {quote}"));
            assert!(message.contains("is not shown") && !message.contains(quote), "{message}");
        }
    }

    #[test]
    fn a_refusal_that_quotes_the_token_is_not_shown() {
        let token = Token::Unsecured { principal: "a".to_owned(), scope: Vec::new(), lifetime_s: 1 };
        let sasl = Sasl::Token { token, extensions: Vec::new() };
        for form in [r#"{"status":"invalid_token","got":"TOKEN"}"#, r#"{"status":"TOKEN"}"#, "TOKEN"] {
            let send = |sent: Vec<u8>| {
                Ok(form.replace("TOKEN", &String::from_utf8(sent).unwrap().replace('\u{1}', "")).into())
            };
            let message = exchange(&sasl, "broker", Instant::now(), send).unwrap_err().to_string();
            assert!(message.contains("refuses the token") && !message.contains("eyJ"), "{message}");
        }
    }

    #[test]
    fn a_token_is_read_again_each_time_and_a_refusal_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "first\n").unwrap();
        let extensions = vec![("pool".to_owned(), "7".to_owned())];
        let token = Token::File(SecretFile::new("", file.path().to_str().unwrap(), "".as_ref()));
        let sasl = Sasl::Token { token, extensions };
        let mut sent = Vec::new();
        let mut send = |message| {
            sent.push(String::from_utf8(message).unwrap());
            Ok(Bytes::new())
        };
        exchange(&sasl, "broker", Instant::now(), &mut send).unwrap();
        std::fs::write(file.path(), "second").unwrap();
        exchange(&sasl, "broker", Instant::now(), &mut send).unwrap();
        assert_eq!(
            sent,
            [
                "n,,\u{1}pool=7\u{1}auth=Bearer first\u{1}\u{1}",
                "n,,\u{1}pool=7\u{1}auth=Bearer second\u{1}\u{1}"
            ]
        );
        let refused = exchange(&sasl, "broker", Instant::now(), |_| {
            Ok(Bytes::from_static(b"{\"status\":\"invalid_token\"}"))
        })
        .unwrap_err();
        assert!(refused.to_string().contains("invalid_token"), "{refused}");
    }
}
