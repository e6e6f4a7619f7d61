//! The settings of a schema registry, with the names of Confluent's clients. The brokers' TLS settings don't apply to it.

use std::path::Path;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;

use super::keys::{Keys, value};
use super::{file, oauth, tls};
use crate::client::login::token::Token;
use crate::client::login::token_provider::Provider;
use crate::client::options::ClientOptions;
use crate::client::registry::{ApicurioId, Login, Registry, Server};
use crate::client::settings::SettingsError;
use crate::net::http::Endpoint;
use crate::net::secret::Secret;
use crate::net::tls::store::Passwords;
use crate::net::tls::{Check, TlsSettings};

const URL: &str = "schema.registry.url";
const APICURIO_URL: &str = "apicurio.registry.url";
const USE_ID: &str = "apicurio.registry.use-id";
const ID_HANDLER: &str = "apicurio.registry.id-handler";
const AS_CONFLUENT: &str = "apicurio.registry.as-confluent";
/// The beginnings of all keys that are read here.
pub(super) const PREFIXES: [&str; 7] =
    ["schema.registry.", "basic.auth.", "bearer.auth.", APICURIO_URL, USE_ID, ID_HANDLER, AS_CONFLUENT];

/// Returns the value of a key that may also begin with `schema.registry.`.
macro_rules! either {
    ($keys:expr, $key:literal) => {
        $keys.first_of(&[], &[concat!("schema.registry.", $key), $key])
    };
}

/// Finds one of some keys that begin with `schema.registry.ssl.`.
macro_rules! ssl {
    ($keys:expr, $($key:literal),+) => {
        $keys.find(&[$(concat!("schema.registry.ssl.", $key)),+])
    };
}

impl Registry {
    /// Combines the `text` of a client's file with the options. `None` if they name no registry.
    pub(crate) fn assemble(
        text: &[u8],
        directory: &Path,
        options: &ClientOptions,
    ) -> Result<Option<Self>, SettingsError> {
        let keys = &Keys::new(file::parse(text)?, directory, options)?;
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
        let headers = [
            ("target-sr-cluster", either!(keys, "bearer.auth.logical.cluster")),
            ("confluent-identity-pool-id", either!(keys, "bearer.auth.identity.pool.id")),
        ];
        let headers =
            headers.into_iter().filter_map(|(name, value)| Some((name, Secret::new(value?)))).collect();
        let login = login(keys, in_url.as_deref())?;
        let registry =
            Self { servers, login, headers, id_in_prefix: id_in_prefix(keys)?, preferred: 0.into() };
        if registry.id_in_prefix == Some(ApicurioId::Global) && !registry.is_apicurio() {
            return Err(value(
                USE_ID,
                "global ids need Apicurio's own API, whose URL ends in /apis/registry/v2 or v3",
            ));
        }
        Ok(Some(registry))
    }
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
        _ => return Some(Server { confluent: endpoint(address)?, apicurio: None }),
    };
    Some(Server {
        confluent: endpoint(&format!("{root}/apis/{confluent}"))?,
        apicurio: endpoint(&format!("{root}/apis/registry/v2")),
    })
}

fn login(keys: &Keys<'_>, in_url: Option<&str>) -> Result<Option<Login>, SettingsError> {
    const BASIC: &str = "basic.auth.credentials.source";
    let inherited = || {
        let find = |option, key| keys.first_of(&[option], &[key]);
        let pair = find("username", "sasl.username").zip(find("password", "sasl.password"));
        pair.map(|(user, password)| format!("{user}:{password}"))
            .ok_or_else(|| value(BASIC, "the brokers' login has no password"))
    };
    let user_info = either!(keys, "basic.auth.user.info");
    let pair = match either!(keys, "basic.auth.credentials.source").map(str::to_ascii_uppercase).as_deref() {
        Some("SASL_INHERIT") => Some(inherited()?),
        Some("URL") => in_url.or(user_info).map(str::to_owned),
        Some("USER_INFO") | None => user_info.or(in_url).map(str::to_owned),
        Some(_) => return Err(value(BASIC, "expected USER_INFO, URL or SASL_INHERIT")),
    };
    match pair {
        Some(pair) => Ok(Some(Login::Fixed(Secret::new(format!("Basic {}", STANDARD.encode(pair)))))),
        None => Ok(token(keys)?.map(Login::Bearer)),
    }
}

fn token(keys: &Keys<'_>) -> Result<Option<Token>, SettingsError> {
    const BEARER: &str = "bearer.auth.credentials.source";
    match either!(keys, "bearer.auth.credentials.source").map(str::to_ascii_uppercase).as_deref() {
        Some("STATIC_TOKEN") | None => {
            Ok(either!(keys, "bearer.auth.token").map(|token| Token::Fixed(Secret::new(token))))
        }
        Some("SASL_OAUTHBEARER_INHERIT") => oauth::token(keys).map(Some),
        Some("OAUTHBEARER") => {
            let missing =
                || value(BEARER, "it needs bearer.auth.issuer.endpoint.url, .client.id and .client.secret");
            let endpoint = match either!(keys, "bearer.auth.issuer.endpoint.url")
                .and_then(|url| url.split_once("://"))
            {
                Some(("http", rest)) => Endpoint::new(rest, None, keys.options.route.clone()),
                Some(("https", rest)) => {
                    Endpoint::new(rest, Some(tls_config(keys)?), keys.options.route.clone())
                }
                _ => None,
            };
            let client =
                either!(keys, "bearer.auth.client.id").zip(either!(keys, "bearer.auth.client.secret"));
            let (endpoint, (id, secret)) = endpoint.zip(client).ok_or_else(missing)?;
            Ok(Some(Token::Provider(Arc::new(Provider::new(
                endpoint,
                id,
                secret,
                either!(keys, "bearer.auth.scope"),
            )))))
        }
        Some(_) => Err(value(BEARER, "expected STATIC_TOKEN, OAUTHBEARER or SASL_OAUTHBEARER_INHERIT")),
    }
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
    let trusted = ssl!(keys, "truststore.location", "ca.location", "truststore.certificates");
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
        check: if keys.is_empty(NAME_CHECK) || keys.get(NAME_CHECK) == Some("none") {
            Check::Signatures
        } else {
            Check::Name
        },
        algorithms: tls::algorithms(ssl!(keys, "enabled.protocols"), ssl!(keys, "cipher.suites"))?,
    };
    settings.config().map_err(SettingsError::Tls)
}
