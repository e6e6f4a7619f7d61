//! The settings of TLS, with the names of Java's client and of librdkafka.

use std::sync::Arc;

use rustls::ClientConfig;

use super::file::CANNOT_OBEY;
use super::keys::{Found, Keys, value};
use crate::client::settings::SettingsError;
use crate::net::secret::Secret;
use crate::net::tls::algorithms::Algorithms;
use crate::net::tls::store::{Passwords, Store};
use crate::net::tls::{Check, TlsSettings};

/// Keys that restrict or replace parts of TLS in ways that topicfs can't follow.
const UNSUPPORTED: [&str; 5] =
    ["ssl.bundle", "ssl.curves.list", "ssl.engine.factory.class", "ssl.engine.location", "ssl.sigalgs.list"];

const FILE_TYPES: [&str; 4] = ["JKS", "P12", "PEM", "PKCS12"];

const TRUSTED: [&str; 4] =
    ["ssl.truststore.location", "ssl.ca.location", "ssl.truststore.certificates", "ssl.ca.pem"];
/// The client's key store, its certificates and its key.
const IDENTITY: [&[&str]; 3] = [
    &["ssl.keystore.location"],
    &["ssl.certificate.location", "ssl.keystore.certificate.chain", "ssl.certificate.pem"],
    &["ssl.key.location", "ssl.keystore.key", "ssl.key.pem"],
];

pub(super) fn config(keys: &Keys<'_>) -> Result<Arc<ClientConfig>, SettingsError> {
    if let Some(found) = keys.find(&UNSUPPORTED) {
        return Err(value(found.key, CANNOT_OBEY));
    }
    for (key, location) in
        [("ssl.keystore.type", "ssl.keystore.location"), ("ssl.truststore.type", "ssl.truststore.location")]
    {
        // The content of a file tells its type, whatever this key says.
        let is_file = |kind: &str| FILE_TYPES.iter().any(|known| kind.eq_ignore_ascii_case(known));
        if keys.get(key).is_some_and(|kind| !is_file(kind)) && keys.get(location).is_none() {
            return Err(value(key, "only files of the types JKS, PKCS12 and PEM are supported"));
        }
    }
    if let Some(found) = keys.find(&["security.providers", "ssl.provider", "ssl.providers"]) {
        tracing::warn!("{} is ignored: topicfs has its own cryptography", found.key);
    }
    let password = |key| keys.get(key).map(Secret::new);
    let trusted = Passwords { store: password("ssl.truststore.password"), key: None };
    let own = || Passwords { store: password("ssl.keystore.password"), key: password("ssl.key.password") };
    let identity = IDENTITY.iter().filter_map(|names| store(keys.find(names), own()).transpose());
    let settings = TlsSettings {
        trusted: store(keys.find(&TRUSTED), trusted)?,
        revoked: keys.find(&["ssl.crl.location"]).map(|found| found.file()),
        identity: identity.collect::<Result<_, _>>()?,
        check: check(keys)?,
        algorithms: algorithms(keys.find(&["ssl.enabled.protocols"]), keys.find(&["ssl.cipher.suites"]))?,
    };
    settings.config().map_err(SettingsError::Tls)
}

/// Reads the file that a key names, or takes the text that it contains.
pub(super) fn store(found: Option<Found<'_>>, passwords: Passwords) -> Result<Option<Store>, SettingsError> {
    // `probe` is librdkafka's word for the system's certificates.
    let Some(found) = found.filter(|found| found.value != "probe") else { return Ok(None) };
    if found.key.ends_with(".location") {
        return Store::read(&found.file(), passwords).map(Some).map_err(SettingsError::Tls);
    }
    Ok(Some(Store { name: found.key.to_owned(), bytes: found.value.into(), passwords }))
}

fn check(keys: &Keys<'_>) -> Result<Check, SettingsError> {
    const NAME_CHECK: &str = "ssl.endpoint.identification.algorithm";
    let skips_name = keys.is_empty(NAME_CHECK) || keys.get(NAME_CHECK) == Some("none");
    Ok(match keys.flag("enable.ssl.certificate.verification")? {
        Some(false) => Check::Nothing,
        _ if skips_name => Check::Signatures,
        _ => Check::Name,
    })
}

pub(super) fn algorithms(
    versions: Option<Found<'_>>,
    suites: Option<Found<'_>>,
) -> Result<Algorithms, SettingsError> {
    let mut algorithms = Algorithms::default();
    if let Some(found) = versions {
        algorithms.keep_versions(found.value).map_err(|reason| value(found.key, reason))?;
    }
    if let Some(found) = suites {
        algorithms.keep_suites(found.value).map_err(|reason| value(found.key, reason))?;
    }
    Ok(algorithms)
}
