//! Who the client is: Kafka's SASL mechanisms.
//!
//! The client names a mechanism in `SaslHandshake`, then exchanges the mechanism's messages in
//! `SaslAuthenticate` (KIP-152). Brokers before 1.0 have another exchange, which isn't supported.

use std::time::Instant;

use bytes::Bytes;
use rsasl::callback::{Context, Request, SessionCallback, SessionData};
use rsasl::prelude::{Mechname, MessageSent, SASLClient, SASLConfig, SessionError, State};
use rsasl::property::{AuthId, OAuthBearerKV, OAuthBearerToken, Password};

use super::error::{ClientError, ErrorKind};
use super::security::{Sasl, Secret};

/// Answers the library's questions for the credentials.
#[derive(Debug)]
struct Credentials {
    sasl: Sasl,
    /// Empty for mechanisms with a password.
    token: Secret,
}

impl SessionCallback for Credentials {
    fn callback(
        &self,
        _: &SessionData,
        _: &Context<'_>,
        request: &mut Request<'_>,
    ) -> Result<(), SessionError> {
        match &self.sasl {
            Sasl::Password { username, password, .. } => {
                request.satisfy::<AuthId>(username)?.satisfy::<Password>(password.reveal().as_bytes())?;
            }
            Sasl::Token { extensions, .. } => {
                let pairs: Vec<_> = extensions.iter().map(|(name, value)| (&**name, &**value)).collect();
                request.satisfy::<OAuthBearerKV>(&pairs)?.satisfy::<OAuthBearerToken>(self.token.reveal())?;
            }
        }
        Ok(())
    }
}

/// Exchanges the messages of the mechanism. `send` sends one to the broker and returns the answer.
pub(super) fn exchange(
    sasl: &Sasl,
    deadline: Instant,
    mut send: impl FnMut(Vec<u8>) -> Result<Bytes, ClientError>,
) -> Result<(), ClientError> {
    let token = match sasl {
        Sasl::Token { token, .. } => token.get(deadline)?,
        Sasl::Password { .. } => Secret::new(""),
    };
    let failed = |error: &dyn std::fmt::Display| {
        ClientError::new(ErrorKind::Authentication, format!("{}: {error}", sasl.mechanism()))
    };
    let credentials = Credentials { sasl: sasl.clone(), token };
    let config = SASLConfig::builder().with_default_mechanisms().with_callback(credentials);
    let client = SASLClient::new(config.map_err(|error| failed(&error))?);
    let name = Mechname::parse(sasl.mechanism().as_bytes()).map_err(|error| failed(&error))?;
    let mut session = client.start_suggested(&[name]).map_err(|error| failed(&error))?;
    let mut answer: Option<Bytes> = None;
    loop {
        if let (Sasl::Token { .. }, Some(refusal)) =
            (sasl, answer.as_ref().filter(|answer| !answer.is_empty()))
        {
            return Err(failed(&format_args!("the broker refuses the token: {}", refusal.escape_ascii())));
        }
        let mut message = Vec::new();
        let state = session.step(answer.as_deref(), &mut message).map_err(|error| failed(&error))?;
        if !matches!(state, State::Finished(MessageSent::No)) {
            answer = Some(send(message)?);
        }
        if state.is_finished() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::security::PasswordMechanism;
    use super::super::token::Token;
    use super::*;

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
    fn a_token_is_read_again_each_time_and_a_refusal_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "first\n").unwrap();
        let extensions = vec![("pool".to_owned(), "7".to_owned())];
        let sasl = Sasl::Token { token: Token::File(file.path().to_owned()), extensions };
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
