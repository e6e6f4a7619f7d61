//! Takes tokens from an identity provider.

use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::client::error::ClientError;
use crate::net::http::{self, Endpoint};
use crate::net::renewed::{Issued, Renewed};
use crate::net::retry::Contact;
use crate::net::secret::Secret;

/// An identity provider that exchanges a client's id and secret for a token (RFC 6749, section 4.4; KIP-768).
#[derive(Debug)]
pub(in crate::client) struct Provider {
    endpoint: Endpoint,
    authorization: Secret,
    scope: Option<String>,
    current: Renewed<Secret>,
}

impl Provider {
    pub(in crate::client) fn new(endpoint: Endpoint, id: &str, secret: &str, scope: Option<&str>) -> Self {
        let authorization = Secret::new(format!("Basic {}", STANDARD.encode(format!("{id}:{secret}"))));
        Self { endpoint, authorization, scope: scope.map(str::to_owned), current: Renewed::default() }
    }

    pub(super) fn token(&self, deadline: Instant) -> Result<Secret, ClientError> {
        let token = self.current.get(deadline, |contact| self.request(deadline, contact));
        token.map_err(|failure| ClientError::of_issuer(&format!("POST {}", self.endpoint), &failure))
    }

    fn request(&self, deadline: Instant, contact: Contact) -> Issued<Secret> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        form.extend_pairs(self.scope.iter().map(|scope| ("scope", scope)));
        let response = self.endpoint.post(&self.authorization, &form.finish(), deadline);
        let response = response.map_err(|error| error.judge(contact))?;
        let answer: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        if let Some(token) = answer["access_token"].as_str().filter(|_| response.status() == 200) {
            // Some providers write the number as a string.
            let seconds = answer["expires_in"].to_string().trim_matches('"').parse::<u32>();
            let lifetime = seconds.ok().map(|seconds| Duration::from_secs(seconds.into()));
            return Ok((Secret::new(token), lifetime));
        }
        let code = error_code(&answer["error"]).unwrap_or("the answer has no access_token");
        Err(http::refusal(&response).map(|status| format!("{status}: {code}")))
    }
}

/// Returns the error code of OAuth (RFC 6749 and 6750) that `value` is. Other text may quote the request.
pub(super) fn error_code(value: &Value) -> Option<&'static str> {
    const CODES: [&str; 11] = [
        "access_denied",
        "insufficient_scope",
        "invalid_client",
        "invalid_grant",
        "invalid_request",
        "invalid_scope",
        "invalid_token",
        "server_error",
        "temporarily_unavailable",
        "unauthorized_client",
        "unsupported_grant_type",
    ];
    CODES.into_iter().find(|code| value == code)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::mpsc::Receiver;

    use super::*;
    use crate::client::login::token::Token;
    use crate::client::security::Sasl;
    use crate::client::{ErrorKind, Settings};
    use crate::net::fake_server;

    /// Starts a provider that gives these statuses and bodies in turn. Returns its URL and the requests.
    fn provider(answers: &[(u16, &str)]) -> (String, Receiver<String>) {
        let answers = answers.iter().map(|(status, body)| format!("HTTP/1.1 {status} Status\r\n\r\n{body}"));
        let (port, requests) = fake_server::start(answers.collect(), None);
        (format!("http://127.0.0.1:{port}/token"), requests)
    }

    fn token_of(settings: &str) -> (Token, Vec<(String, String)>) {
        let text = format!(
            "bootstrap.servers=a\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n{settings}"
        );
        let settings = Settings::from_properties(text, Path::new("")).unwrap();
        assert!(!format!("{settings:?}").contains("hunter"), "{settings:?}");
        let Some(Sasl::Token { token, extensions }) = settings.security.sasl else { panic!("no token") };
        (token, extensions)
    }

    fn get(token: &Token) -> Result<String, ClientError> {
        Ok(token.get("broker", Instant::now() + Duration::from_secs(20))?.token.reveal().to_owned())
    }

    #[test]
    fn each_clients_settings_make_the_same_request() {
        let key = "sasl.oauthbearer";
        for settings in [
            "KEY.token.endpoint.url=URL\nsasl.jaas.config=M required clientId='ops' clientSecret='hunter+2' scope='a b' \
             extension_logicalCluster='lkc-1';",
            "KEY.token.endpoint.url=URL\nKEY.client.credentials.client.id=ops\nKEY.scope=a b\n\
             KEY.client.credentials.client.secret=hunter+2\nsasl.jaas.config=M required extension_logicalCluster=lkc-1;",
            "sasl.jaas.config=M required oauth.token.endpoint.uri='URL' oauth.client.id=ops oauth.scope='a b' \
             oauth.client.secret='hunter+2' extension_logicalCluster=lkc-1;",
            "KEY.method=oidc\nKEY.token.endpoint.url=URL\nKEY.client.id=ops\nKEY.client.secret=hunter+2\nKEY.scope=a b\n\
             KEY.extensions=logicalCluster=lkc-1",
        ] {
            let (url, requests) = provider(&[(200, r#"{"access_token":"one"}"#)]);
            let (token, extensions) = token_of(&settings.replace("KEY", key).replace("URL", &url));
            assert_eq!(extensions, [("logicalCluster".to_owned(), "lkc-1".to_owned())]);
            assert_eq!(get(&token).unwrap(), "one");
            // Kafka's Java client sends this header, too. It leaves the blank in the form unencoded.
            let request = requests.recv().unwrap();
            assert!(request.starts_with("POST /token HTTP/1.1\r\n"), "{request}");
            assert!(request.contains("\r\nauthorization: Basic b3BzOmh1bnRlcisy\r\n"), "{request}");
            assert!(request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=a+b"), "{request}");
        }
    }

    #[test]
    fn a_token_is_used_until_it_expires_and_a_refusal_shows_no_secret() {
        let (url, _requests) = provider(&[
            (503, "<html>"),
            (401, r#"{"error":"invalid_client","error_description":"hunter2 is wrong"}"#),
            (200, r#"{"access_token":"expired","expires_in":"0"}"#),
            (200, r#"{"access_token":"valid","expires_in":3600}"#),
        ]);
        let (token, _) = token_of(&format!(
            "sasl.oauthbearer.token.endpoint.url={url}?key=hunter2\nsasl.jaas.config=M required clientId=a clientSecret=hunter2;"
        ));
        assert!(get(&token).unwrap_err().is_passing());
        let wait_for_cooldown = || std::thread::sleep(Duration::from_millis(100));
        wait_for_cooldown();
        let refused = get(&token).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Authentication);
        assert_eq!(refused.to_string(), format!("POST {url}: HTTP status 401: invalid_client"));
        wait_for_cooldown();
        assert_eq!([(); 3].map(|()| get(&token).unwrap()), ["expired", "valid", "valid"]);
    }
}
