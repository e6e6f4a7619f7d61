//! Who the client is: Kafka's SASL mechanisms.
//!
//! The client names a mechanism in `SaslHandshake`, then exchanges the mechanism's messages in
//! `SaslAuthenticate` (KIP-152). Brokers before 1.0 have another exchange, which isn't supported.

use std::time::Instant;

use bytes::Bytes;
use rsasl::callback::{Context, Request, SessionCallback, SessionData};
use rsasl::prelude::{Mechname, MessageSent, SASLClient, SASLConfig, Session, SessionError, State};
use rsasl::property::{AuthId, OAuthBearerKV, OAuthBearerToken, Password};

use super::error::{ClientError, ErrorKind};
use super::security::Sasl;
use super::token;
use crate::net::secret::Secret;

const UNUSABLE: &str = "the credentials are empty, or have characters that this mechanism doesn't allow";
const UNVERIFIED: &str = "the password has characters that this mechanism doesn't allow, or the broker's answer doesn't \
                          prove that it knows the password";

/// Answers the library's questions for the credentials.
#[derive(Debug)]
struct Credentials {
    sasl: Sasl,
    /// The password or the token.
    secret: Secret,
}

impl SessionCallback for Credentials {
    fn callback(
        &self,
        _: &SessionData,
        _: &Context<'_>,
        request: &mut Request<'_>,
    ) -> Result<(), SessionError> {
        match &self.sasl {
            Sasl::Password { username, .. } => {
                request.satisfy::<AuthId>(username)?.satisfy::<Password>(self.secret.reveal().as_bytes())?;
            }
            Sasl::Token { extensions, .. } => {
                let pairs: Vec<_> = extensions.iter().map(|(name, value)| (&**name, &**value)).collect();
                request
                    .satisfy::<OAuthBearerKV>(&pairs)?
                    .satisfy::<OAuthBearerToken>(self.secret.reveal())?;
            }
        }
        Ok(())
    }
}

/// The broker's answer to a message: the next message, or an error with the broker's explanation.
pub(super) type Answer = Result<Bytes, (ClientError, String)>;

/// Exchanges the messages of the mechanism. `send` sends one to the broker and returns the answer.
///
/// The library's errors can quote the password or the broker's answer, so their text is never shown.
pub(super) fn exchange(
    sasl: &Sasl,
    deadline: Instant,
    mut send: impl FnMut(Vec<u8>) -> Answer,
) -> Result<(), ClientError> {
    let secret = match sasl {
        Sasl::Token { token, .. } => token.get(deadline)?,
        Sasl::Password { password, .. } => password.clone(),
    };
    let failed =
        |reason: &str| ClientError::new(ErrorKind::Authentication, format!("{}: {reason}", sasl.mechanism()));
    let credentials = Credentials { sasl: sasl.clone(), secret: secret.clone() };
    let mut session = start(credentials).ok_or_else(|| failed(UNUSABLE))?;
    let mut answer: Option<Bytes> = None;
    loop {
        if let (Sasl::Token { .. }, Some(refusal)) =
            (sasl, answer.as_ref().filter(|answer| !answer.is_empty()))
        {
            let refusal: serde_json::Value = serde_json::from_slice(refusal).unwrap_or_default();
            let code = token::error_code(&refusal["status"]).unwrap_or("no error code of OAuth");
            return Err(failed(&format!("the broker refuses the token: {code}")));
        }
        let mut message = Vec::new();
        let fault = if answer.is_none() { UNUSABLE } else { UNVERIFIED };
        let state = session.step(answer.as_deref(), &mut message).map_err(|_| failed(fault))?;
        if !matches!(state, State::Finished(MessageSent::No)) {
            answer = Some(send(message).map_err(|(error, text)| error.because(shown(&text, &secret)))?);
        }
        if state.is_finished() {
            return Ok(());
        }
    }
}

fn start(credentials: Credentials) -> Option<Session> {
    let name = Mechname::parse(credentials.sasl.mechanism().as_bytes()).ok()?;
    let config = SASLConfig::builder().with_default_mechanisms().with_callback(credentials).ok()?;
    SASLClient::new(config).start_suggested(&[name]).ok()
}

/// Returns a broker's explanation if it consists of plain words that are no part of the secret. A login module or a
/// proxy may quote the request, in any encoding.
fn shown<'a>(explanation: &'a str, secret: &Secret) -> &'a str {
    const LONGEST_WORD: usize = 16;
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
    use super::super::security::PasswordMechanism;
    use super::super::token::Token;
    use super::*;
    use crate::net::secret::SecretFile;

    fn password(mechanism: PasswordMechanism) -> Sasl {
        Sasl::Password { mechanism, username: "user".to_owned(), password: Secret::new("pencil") }
    }

    #[test]
    fn plain_sends_user_and_password() {
        let mut sent = Vec::new();
        let send = |message| {
            sent.push(message);
            Ok(Bytes::new())
        };
        exchange(&password(PasswordMechanism::Plain), Instant::now(), send).unwrap();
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
        let error = exchange(&password(PasswordMechanism::ScramSha256), Instant::now(), send).unwrap_err();
        assert_eq!((error.kind(), count), (ErrorKind::Authentication, 2));
        assert!(!error.to_string().contains("pencil"));
    }

    #[test]
    fn a_brokers_explanation_is_shown_unless_it_may_quote_the_password() {
        let refused = |text: &str| {
            let send = |_| Err((ClientError::new(ErrorKind::Authentication, "refused"), text.to_owned()));
            exchange(&password(PasswordMechanism::Plain), Instant::now(), send).unwrap_err().to_string()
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
            let message = exchange(&sasl, Instant::now(), send).unwrap_err().to_string();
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
        exchange(&sasl, Instant::now(), &mut send).unwrap();
        std::fs::write(file.path(), "second").unwrap();
        exchange(&sasl, Instant::now(), &mut send).unwrap();
        assert_eq!(
            sent,
            [
                "n,,\u{1}pool=7\u{1}auth=Bearer first\u{1}\u{1}",
                "n,,\u{1}pool=7\u{1}auth=Bearer second\u{1}\u{1}"
            ]
        );
        let refused =
            exchange(&sasl, Instant::now(), |_| Ok(Bytes::from_static(b"{\"status\":\"invalid_token\"}")))
                .unwrap_err();
        assert!(refused.to_string().contains("invalid_token"), "{refused}");
    }
}
