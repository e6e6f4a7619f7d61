//! The settings of `OAUTHBEARER`, with the names of Java's client, Strimzi's login handler and librdkafka.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustls::ClientConfig;

use super::{Keys, value};
use crate::client::settings::SettingsError;
use crate::client::token::{Provider, Token};
use crate::net::http::Endpoint;
use crate::net::secret::{Secret, SecretFile};
use crate::net::tls::{Store, TlsFiles};

const ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";
const CLIENT_ID: &str = "sasl.oauthbearer.client.id";
const CLIENT_SECRET: &str = "sasl.oauthbearer.client.secret";

/// The lifetime of an unsecured token, as in Java and librdkafka.
const UNSECURED_LIFETIME_S: u64 = 3600;

impl Keys<'_> {
    pub(super) fn token(&self) -> Result<Token, SettingsError> {
        let Some(url) = self.first_of(&["oauth.token.endpoint.uri"], &[ENDPOINT]) else {
            return self.unsecured_token();
        };
        let endpoint = match url.split_once(':').map(|(scheme, rest)| (scheme, rest.trim_start_matches("//")))
        {
            Some(("file", path)) => return Ok(Token::File(SecretFile::new(ENDPOINT, path, self.directory))),
            Some(("http", rest)) => Endpoint::new(rest, None),
            Some(("https", rest)) => Endpoint::new(rest, Some(self.provider_tls()?)),
            _ => None,
        };
        let expected = "expected an https, http or file URL without credentials";
        let provider = self.provider(endpoint.ok_or_else(|| value(ENDPOINT, expected))?)?;
        Ok(Token::Provider(Arc::new(provider)))
    }

    pub(super) fn extensions(&self) -> Vec<(String, String)> {
        let java =
            self.jaas.iter().filter_map(|(name, value)| Some((name.strip_prefix("extension_")?, &**value)));
        let list = self.get("sasl.oauthbearer.extensions").unwrap_or_default();
        let librdkafka = list.split(',').filter_map(|pair| pair.split_once('='));
        java.chain(librdkafka)
            .map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()))
            .collect()
    }

    fn provider(&self, endpoint: Endpoint) -> Result<Provider, SettingsError> {
        let missing = |key| value(key, "set it, or clientId and clientSecret in sasl.jaas.config");
        let id = self
            .first_of(
                &["clientId", "oauth.client.id"],
                &[CLIENT_ID, "sasl.oauthbearer.client.credentials.client.id"],
            )
            .ok_or_else(|| missing(CLIENT_ID))?;
        let secret = self
            .first_of(
                &["clientSecret", "oauth.client.secret"],
                &[CLIENT_SECRET, "sasl.oauthbearer.client.credentials.client.secret"],
            )
            .ok_or_else(|| missing(CLIENT_SECRET))?;
        let scope = self.first_of(&["scope", "oauth.scope"], &["sasl.oauthbearer.scope"]);
        // RFC 6749 demands this encoding, but Java and librdkafka leave it out by default.
        let encoded = |text: &str| match self.get("sasl.oauthbearer.header.urlencode") {
            Some("true") => form_urlencoded::byte_serialize(text.as_bytes()).collect(),
            _ => text.to_owned(),
        };
        Ok(Provider::new(endpoint, &encoded(id), &encoded(secret), scope))
    }

    /// The provider has a trust store of its own, or else the system's. The brokers' settings don't apply to it.
    fn provider_tls(&self) -> Result<Arc<ClientConfig>, SettingsError> {
        let path = self
            .first_of(&["ssl.truststore.location", "oauth.ssl.truststore.location"], &["https.ca.location"]);
        let password = self.first_of(&["ssl.truststore.password", "oauth.ssl.truststore.password"], &[]);
        let file = |path| SecretFile::new("the identity provider's trust store", path, self.directory);
        let read = |path| Store::read(&file(path), password.map(Secret::new));
        let store = path.filter(|path| *path != "probe").map(read).transpose().map_err(SettingsError::Tls)?;
        TlsFiles { trusted: store.into_iter().collect(), ..TlsFiles::default() }
            .config()
            .map_err(SettingsError::Tls)
    }

    fn unsecured_token(&self) -> Result<Token, SettingsError> {
        let config = self.get("sasl.oauthbearer.config").unwrap_or_default();
        let config: BTreeMap<_, _> =
            config.split_whitespace().filter_map(|one| one.split_once('=')).collect();
        let claim =
            |option: &str, name: &str| self.first_of(&[option], &[]).or_else(|| config.get(name).copied());
        let principal = claim("unsecuredLoginStringClaim_sub", "principal");
        let missing = "there is no token: set it to the identity provider's URL, or to file:///PATH";
        let scope = claim("unsecuredLoginListClaim_scope", "scope").unwrap_or_default();
        let lifetime = claim("unsecuredLoginLifetimeSeconds", "lifeSeconds");
        Ok(Token::Unsecured {
            principal: principal.ok_or_else(|| value(ENDPOINT, missing))?.to_owned(),
            scope: scope.split([',', ' ', '|']).filter(|one| !one.is_empty()).map(str::to_owned).collect(),
            lifetime_s: lifetime.and_then(|text| text.parse().ok()).unwrap_or(UNSECURED_LIFETIME_S),
        })
    }
}
