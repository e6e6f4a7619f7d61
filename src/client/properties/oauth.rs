//! The settings of `OAUTHBEARER`, with the names of Java's client, Strimzi's login handler and librdkafka.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustls::ClientConfig;

use super::keys::{Keys, value};
use super::{sasl, tls};
use crate::client::login::token::Token;
use crate::client::login::token_command::TokenCommand;
use crate::client::login::token_provider::Provider;
use crate::client::settings::SettingsError;
use crate::net::http::Endpoint;
use crate::net::secret::Secret;
use crate::net::tls::TlsSettings;
use crate::net::tls::store::Passwords;

const ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";
const CLIENT_ID: &str = "sasl.oauthbearer.client.id";
const CLIENT_SECRET: &str = "sasl.oauthbearer.client.secret";

/// The lifetime of an unsecured token, as in Java and librdkafka.
const UNSECURED_LIFETIME_S: u64 = 3600;

pub(super) fn token(keys: &Keys<'_>) -> Result<Token, SettingsError> {
    if let Some(command) = &keys.options.token_command {
        return Ok(Token::Command(Arc::new(TokenCommand::new(command.clone()))));
    }
    if let Some(found) = keys.find_with(&["oauth.access.token.location"], &[]) {
        return Ok(Token::File(found.file()));
    }
    if let Some(token) = keys.option("oauth.access.token") {
        return Ok(Token::Fixed(Secret::new(token)));
    }
    let Some(url) = keys.find_with(&["oauth.token.endpoint.uri"], &[ENDPOINT]) else {
        return unsecured_token(keys);
    };
    let route = keys.options.route.clone();
    let endpoint =
        match url.value.split_once(':').map(|(scheme, rest)| (scheme, rest.trim_start_matches("//"))) {
            Some(("file", path)) => return Ok(Token::File(url.file_at(path))),
            Some(("http", rest)) => Endpoint::new(rest, None, route),
            Some(("https", rest)) => Endpoint::new(rest, Some(provider_tls(keys)?), route),
            _ => None,
        };
    let expected = "expected an https, http or file URL without credentials";
    Ok(Token::Provider(Arc::new(provider(keys, endpoint.ok_or_else(|| value(ENDPOINT, expected))?)?)))
}

pub(super) fn extensions(keys: &Keys<'_>) -> Vec<(String, String)> {
    let java =
        keys.jaas().iter().filter_map(|(name, value)| Some((name.strip_prefix("extension_")?, &**value)));
    let list = keys.get("sasl.oauthbearer.extensions").unwrap_or_default();
    let librdkafka = list.split(',').filter_map(|pair| pair.split_once('='));
    java.chain(librdkafka).map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect()
}

fn provider(keys: &Keys<'_>, endpoint: Endpoint) -> Result<Provider, SettingsError> {
    // With another grant, the token would belong to another principal.
    let options = ["oauth.refresh.token", "oauth.password.grant.username", "oauth.username"];
    if let Some(found) = keys.find_with(&options, &[]) {
        return Err(value(found.key, "only the grant client_credentials is supported; use -o token_command"));
    }
    let missing = |key| {
        sasl::missing(
            keys,
            key,
            "set it, or clientId and clientSecret in sasl.jaas.config, or use -o token_command",
        )
    };
    let id = keys
        .first_of(
            &["clientId", "oauth.client.id"],
            &[CLIENT_ID, "sasl.oauthbearer.client.credentials.client.id"],
        )
        .ok_or_else(|| missing(CLIENT_ID))?;
    let secret = keys
        .first_of(
            &["clientSecret", "oauth.client.secret"],
            &[CLIENT_SECRET, "sasl.oauthbearer.client.credentials.client.secret"],
        )
        .ok_or_else(|| missing(CLIENT_SECRET))?;
    let scope = keys.first_of(&["scope", "oauth.scope"], &["sasl.oauthbearer.scope"]);
    // RFC 6749 demands this encoding, but Java and librdkafka leave it out by default.
    let encoded = |text: &str| match keys.get("sasl.oauthbearer.header.urlencode") {
        Some("true") => form_urlencoded::byte_serialize(text.as_bytes()).collect(),
        _ => text.to_owned(),
    };
    Ok(Provider::new(endpoint, &encoded(id), &encoded(secret), scope))
}

/// The provider has a trust store of its own, or else the system's. The brokers' settings don't apply to it.
fn provider_tls(keys: &Keys<'_>) -> Result<Arc<ClientConfig>, SettingsError> {
    let found = keys.find_with(
        &["ssl.truststore.location", "oauth.ssl.truststore.location", "oauth.ssl.truststore.certificates"],
        &["https.ca.location", "https.ca.pem"],
    );
    let password = keys.first_of(&["ssl.truststore.password", "oauth.ssl.truststore.password"], &[]);
    let trusted = tls::store(found, Passwords { store: password.map(Secret::new), key: None })?;
    TlsSettings { trusted, ..TlsSettings::default() }.config().map_err(SettingsError::Tls)
}

fn unsecured_token(keys: &Keys<'_>) -> Result<Token, SettingsError> {
    const REMEDY: &str = "there is no token: set it to the identity provider's URL or to file:///PATH, or use -o token_command";
    let config = keys.get("sasl.oauthbearer.config").unwrap_or_default();
    let config: BTreeMap<_, _> = config.split_whitespace().filter_map(|one| one.split_once('=')).collect();
    let claim = |option, name: &str| keys.option(option).or_else(|| config.get(name).copied());
    let principal = claim("unsecuredLoginStringClaim_sub", "principal");
    let scope = claim("unsecuredLoginListClaim_scope", "scope").unwrap_or_default();
    let lifetime = claim("unsecuredLoginLifetimeSeconds", "lifeSeconds");
    Ok(Token::Unsecured {
        principal: principal.ok_or_else(|| sasl::missing(keys, ENDPOINT, REMEDY))?.to_owned(),
        scope: scope.split([',', ' ', '|']).filter(|one| !one.is_empty()).map(str::to_owned).collect(),
        lifetime_s: lifetime.and_then(|text| text.parse().ok()).unwrap_or(UNSECURED_LIFETIME_S),
    })
}
