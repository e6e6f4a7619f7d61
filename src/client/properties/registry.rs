//! The settings of a schema registry, with the names of Confluent's and Apicurio's clients. The brokers' TLS settings don't apply to it.

use std::path::Path;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;

use super::keys::{Keys, value};
use super::{oauth, tls};
use crate::client::login::token::Token;
use crate::client::login::token_provider::Provider;
use crate::client::options::ClientOptions;
use crate::client::registry::{ApicurioId, Login, MAX_REQUESTS, Registry, Server};
use crate::client::settings::SettingsError;
use crate::net::gate::Gate;
use crate::net::http::Endpoint;
use crate::net::secret::Secret;
use crate::net::tls::store::Passwords;
use crate::net::tls::{Check, TlsSettings};

const URL: &str = "schema.registry.url";
const APICURIO_URL: &str = "apicurio.registry.url";
const USE_ID: &str = "apicurio.registry.use-id";
const ID_HANDLER: &str = "apicurio.registry.id-handler";
const AS_CONFLUENT: &str = "apicurio.registry.as-confluent";

/// Returns a value of the login, by its name in Apicurio 3 or 2.
macro_rules! apicurio_auth {
    ($keys:expr, $key:literal) => {
        $keys.first_of(&[], &[concat!("apicurio.registry.auth.", $key), concat!("apicurio.auth.", $key)])
    };
}

/// Returns the value of a key that may also begin with `schema.registry.`.
macro_rules! either {
    ($keys:expr, $key:literal) => {
        $keys.first_of(&[], &[concat!("schema.registry.", $key), $key])
    };
}

/// Finds one of some keys that begin with `schema.registry.ssl.`, or with the prefix of Apicurio 3 or 2.
macro_rules! ssl {
    ($keys:expr, $($key:literal),+) => {
        $keys.find(&[$(
            concat!("schema.registry.ssl.", $key),
            concat!("apicurio.registry.tls.", $key),
            concat!("apicurio.registry.request.ssl.", $key)
        ),+])
    };
}

impl Registry {
    /// Combines the `text` of a client's file with the options. `None` if they name no registry.
    pub(crate) fn assemble(
        text: &[u8],
        path: &Path,
        options: &ClientOptions,
    ) -> Result<Option<Self>, SettingsError> {
        let keys = &Keys::new(text, path, options)?;
        let urls = options.schema_registry.as_deref().or_else(|| keys.first_of(&[], &[URL, APICURIO_URL]));
        let Some(urls) = urls else { return Ok(None) };
        let (mut servers, mut in_url) = (Vec::new(), None);
        for url in urls.split(',') {
            let (scheme, rest) = url.trim().split_once("://").unwrap_or_default();
            let (login, rest) =
                rest.rsplit_once('@').map_or((None, rest), |(login, rest)| (Some(login), rest));
            let tls = (scheme == "https").then(|| tls_config(keys)).transpose()?;
            let server = server(rest, tls.as_ref(), options).filter(|_| ["http", "https"].contains(&scheme));
            servers.push(server.ok_or_else(|| value(URL, "expected http://HOST:PORT or https://HOST:PORT"))?);
            in_url = in_url.or(login.map(|login| percent_decode_str(login).decode_utf8_lossy()));
        }
        let inherited_pool = inherited_pool(keys);
        let headers = [
            ("target-sr-cluster", either!(keys, "bearer.auth.logical.cluster")),
            (
                "confluent-identity-pool-id",
                either!(keys, "bearer.auth.identity.pool.id").or(inherited_pool.as_deref()),
            ),
        ];
        let headers =
            headers.into_iter().filter_map(|(name, value)| Some((name, Secret::new(value?)))).collect();
        let login = login(keys, in_url.as_deref())?;
        let registry = Self {
            servers,
            login,
            headers,
            id_in_prefix: id_in_prefix(keys)?,
            preferred: 0.into(),
            contact: Default::default(),
            gate: Gate::new(MAX_REQUESTS),
        };
        if registry.id_in_prefix == Some(ApicurioId::Global) && !registry.is_apicurio() {
            return Err(value(
                USE_ID,
                "global ids need Apicurio's own API, whose URL ends in /apis/registry/v2 or v3",
            ));
        }
        Ok(Some(registry))
    }
}

/// Returns the identity pool of the brokers' login, if the registry takes their token.
fn inherited_pool(keys: &Keys<'_>) -> Option<String> {
    either!(keys, "bearer.auth.credentials.source")
        .filter(|source| source.eq_ignore_ascii_case("SASL_OAUTHBEARER_INHERIT"))?;
    oauth::extensions(keys).into_iter().find(|(name, _)| name == "identityPoolId").map(|(_, pool)| pool)
}

/// Without `use-id`, Apicurio 2 writes global ids and Apicurio 3 content ids, also in a prefix of the other one's length.
fn id_in_prefix(keys: &Keys<'_>) -> Result<Option<ApicurioId>, SettingsError> {
    let handler = keys.get(ID_HANDLER).unwrap_or_default();
    let is_short = keys.flag(AS_CONFLUENT)? == Some(true) || handler.contains("4Byte");
    let has_api = |api| keys.get(APICURIO_URL).is_some_and(|url| url.trim_end_matches('/').ends_with(api));
    match keys.get(USE_ID).map(str::to_ascii_lowercase).as_deref() {
        Some("globalid") => Ok(Some(ApicurioId::Global)),
        Some("contentid") => Ok(Some(ApicurioId::Content)),
        Some(_) => Err(value(USE_ID, "expected globalId or contentId")),
        None if has_api("registry/v2") && is_short => Ok(Some(ApicurioId::Global)),
        None if has_api("registry/v3") && handler.contains("8Byte") => Ok(Some(ApicurioId::Content)),
        None => Ok(None),
    }
}

/// A URL of one of Apicurio's APIs tells those of the others.
fn server(address: &str, tls: Option<&Arc<ClientConfig>>, options: &ClientOptions) -> Option<Server> {
    let endpoint = |address: &str| Endpoint::new(address, tls.cloned(), options.route.clone());
    let address = address.trim_end_matches('/');
    let (root, confluent) = match address.rsplit_once("/apis/") {
        Some((root, "registry/v2")) => (root, "ccompat/v6"),
        Some((root, "registry/v3")) => (root, "ccompat/v7"),
        Some((root, api)) if api.starts_with("ccompat/") => (root, api),
        _ => {
            return Some(Server {
                confluent: endpoint(address)?,
                apicurio: None,
                newer_confluent: None,
                is_newer: false.into(),
            });
        }
    };
    Some(Server {
        confluent: endpoint(&format!("{root}/apis/{confluent}"))?,
        apicurio: endpoint(&format!("{root}/apis/registry/v2")),
        newer_confluent: endpoint(&format!("{root}/apis/ccompat/v7"))
            .filter(|_| address.ends_with("registry/v2")),
        is_newer: false.into(),
    })
}

fn login(keys: &Keys<'_>, in_url: Option<&str>) -> Result<Option<Login>, SettingsError> {
    const BASIC: &str = "basic.auth.credentials.source";
    let inherited = || {
        let find = |option, key| keys.first_of(&[option], &[key]);
        let pair = find("username", "sasl.username").zip(find("password", "sasl.password"));
        pair.map(|(user, password)| format!("{user}:{password}"))
            .ok_or_else(|| value(BASIC, "the brokers' SASL settings have no password to inherit"))
    };
    let user_info = either!(keys, "basic.auth.user.info");
    let pair = match either!(keys, "basic.auth.credentials.source").map(str::to_ascii_uppercase).as_deref() {
        Some("SASL_INHERIT") => Some(inherited()?),
        Some("URL") => in_url.or(user_info).map(str::to_owned),
        Some("USER_INFO") | None => user_info.or(in_url).map(str::to_owned),
        Some(_) => return Err(value(BASIC, "expected USER_INFO, URL or SASL_INHERIT")),
    };
    let of_apicurio = || {
        let user = apicurio_auth!(keys, "username").filter(|_| apicurio_issuer(keys).is_none())?;
        Some(format!("{user}:{}", apicurio_auth!(keys, "password").unwrap_or_default()))
    };
    match pair.or_else(of_apicurio) {
        Some(pair) => Ok(Some(Login::Fixed(Secret::new(format!("Basic {}", STANDARD.encode(pair)))))),
        None => Ok(token(keys)?.map(Login::Bearer)),
    }
}

fn token(keys: &Keys<'_>) -> Result<Option<Token>, SettingsError> {
    const BEARER: &str = "bearer.auth.credentials.source";
    match either!(keys, "bearer.auth.credentials.source").map(str::to_ascii_uppercase).as_deref() {
        Some("STATIC_TOKEN") | None => match either!(keys, "bearer.auth.token") {
            Some(token) => Ok(Some(Token::Fixed(Secret::new(token)))),
            None => apicurio_token(keys),
        },
        Some("SASL_OAUTHBEARER_INHERIT") => oauth::token(keys).map(Some),
        Some("OAUTHBEARER") => {
            let missing =
                || value(BEARER, "it needs bearer.auth.issuer.endpoint.url, .client.id and .client.secret");
            let url = either!(keys, "bearer.auth.issuer.endpoint.url").unwrap_or_default();
            let client =
                either!(keys, "bearer.auth.client.id").zip(either!(keys, "bearer.auth.client.secret"));
            provider(keys, url, client, either!(keys, "bearer.auth.scope"))?.ok_or_else(missing).map(Some)
        }
        Some(_) => Err(value(BEARER, "expected STATIC_TOKEN, OAUTHBEARER or SASL_OAUTHBEARER_INHERIT")),
    }
}

/// Returns the URL for tokens. Apicurio 2 also takes the address of a Keycloak and a realm.
fn apicurio_issuer(keys: &Keys<'_>) -> Option<String> {
    apicurio_auth!(keys, "service.token.endpoint").map(str::to_owned).or_else(|| {
        let keycloak = apicurio_auth!(keys, "service.url")?.trim_end_matches('/');
        Some(format!("{keycloak}/realms/{}/protocol/openid-connect/token", apicurio_auth!(keys, "realm")?))
    })
}

fn apicurio_token(keys: &Keys<'_>) -> Result<Option<Token>, SettingsError> {
    let Some(url) = apicurio_issuer(keys) else { return Ok(None) };
    let missing = || {
        value(
            "apicurio.registry.auth.service.token.endpoint",
            "it needs an http or https URL, and .auth.client.id and .auth.client.secret",
        )
    };
    let client = apicurio_auth!(keys, "client.id").zip(apicurio_auth!(keys, "client.secret"));
    provider(keys, &url, client, apicurio_auth!(keys, "client.scope"))?.ok_or_else(missing).map(Some)
}

/// `client` is an id and a secret. Returns `None` without them, or if the URL can't be used.
fn provider(
    keys: &Keys<'_>,
    url: &str,
    client: Option<(&str, &str)>,
    scope: Option<&str>,
) -> Result<Option<Token>, SettingsError> {
    let route = keys.options.route.clone();
    let endpoint = match url.split_once("://") {
        Some(("http", rest)) => Endpoint::new(rest, None, route),
        Some(("https", rest)) => Endpoint::new(rest, Some(tls_config(keys)?), route),
        _ => None,
    };
    Ok(endpoint.zip(client).map(|(endpoint, (id, secret))| {
        Token::Provider(Arc::new(Provider::new(endpoint, id, secret, scope)))
    }))
}

fn tls_config(keys: &Keys<'_>) -> Result<Arc<ClientConfig>, SettingsError> {
    const NAME_CHECK: &str = "schema.registry.ssl.endpoint.identification.algorithm";
    let secret = |found: Option<super::keys::Found<'_>>| found.map(|found| Secret::new(found.value));
    let own = || Passwords {
        store: secret(ssl!(keys, "keystore.password")),
        key: secret(ssl!(keys, "key.password")),
    };
    let identity = [
        ssl!(keys, "keystore.location"),
        ssl!(keys, "certificate.location", "keystore.certificate.chain"),
        ssl!(keys, "key.location", "keystore.key"),
    ];
    let trusted = ssl!(keys, "truststore.location", "ca.location", "truststore.certificates", "certificates");
    let settings = TlsSettings {
        trusted: tls::store(
            trusted,
            Passwords { store: secret(ssl!(keys, "truststore.password")), key: None },
        )?,
        revoked: ssl!(keys, "crl.location").map(|found| found.file()),
        identity: identity
            .into_iter()
            .filter_map(|found| tls::store(found, own()).transpose())
            .collect::<Result<_, _>>()?,
        check: if keys.flag("apicurio.registry.tls.trust-all")? == Some(true) {
            Check::Nothing
        } else if keys.is_empty(NAME_CHECK)
            || keys.get(NAME_CHECK) == Some("none")
            || keys.flag("apicurio.registry.tls.verify-host")? == Some(false)
        {
            Check::Signatures
        } else {
            Check::Name
        },
        algorithms: tls::algorithms(ssl!(keys, "enabled.protocols"), ssl!(keys, "cipher.suites"))?,
    };
    settings.config().map_err(SettingsError::Tls)
}
