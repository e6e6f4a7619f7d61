//! The client's key, and the certificates that it shows with it.
//!
//! A key store often holds the CA too, in any order. So the client's certificate is the one that fits the key. The
//! library would compare the two itself, but its parser refuses certificates of version 1.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::ec_key;
use super::store::Store;

/// A certificate as it is sent, and parsed.
type Parsed<'a> = (&'a CertificateDer<'static>, X509Certificate<'a>);

/// Returns `None` if the client has no certificate. Java accepts a key store without a key, too.
pub(super) fn load(stores: &[Store], provider: &CryptoProvider) -> Result<Option<SingleCertAndKey>, String> {
    let (mut certificates, mut key) = (Vec::new(), None);
    for store in stores {
        let found = store.contents()?;
        certificates.extend(found.certificates);
        if key.is_none() {
            key = found.key.transpose().map_err(|reason| format!("{}: {reason}", store.name))?;
        }
    }
    let names: Vec<_> = stores.iter().map(|store| store.name.as_str()).collect();
    let fail = |reason: &str| format!("{}: {reason}", names.join(", "));
    match key {
        Some(key) => Ok(Some(certify(&key, &certificates, provider).map_err(fail)?.into())),
        None if stores.iter().all(Store::is_binary) => Ok(None),
        None => Err(fail("there is no private key")),
    }
}

fn certify(
    key: &PrivateKeyDer<'static>,
    certificates: &[CertificateDer<'static>],
    provider: &CryptoProvider,
) -> Result<CertifiedKey, &'static str> {
    let parsed = certificates.iter().map(|der| Some((der, X509Certificate::from_der(der).ok()?.1)));
    let mut parsed: Vec<Parsed<'_>> = parsed.collect::<Option<_>>().ok_or("a certificate is corrupt")?;
    let mut fault = "there is no certificate for the private key";
    let fitting = parsed.iter().enumerate().find_map(|(index, (der, certificate))| {
        let Some(signer) = signer(key, der, provider) else {
            fault = "the private key is corrupt, or is not RSA (2048 to 4096 bits), P-256, P-384 or Ed25519";
            return None;
        };
        fault = "the private key belongs to none of the certificates";
        (signer.public_key()?.as_ref() == certificate.public_key().raw).then_some((index, signer))
    });
    let (index, signer) = fitting.ok_or(fault)?;
    let own = parsed.remove(index);
    Ok(CertifiedKey::new(chain(own, parsed), signer))
}

fn signer(
    key: &PrivateKeyDer<'static>,
    certificate: &[u8],
    provider: &CryptoProvider,
) -> Option<Arc<dyn SigningKey>> {
    let completed = match key {
        PrivateKeyDer::Pkcs8(key) => ec_key::with_public_key(key.secret_pkcs8_der(), certificate),
        _ => None,
    };
    let key = completed.map_or_else(|| key.clone_key(), |key| PrivatePkcs8KeyDer::from(key).into());
    provider.key_provider.load_private_key(key).ok()
}

/// Returns the client's certificate, followed by those of its issuers.
fn chain<'a>(mut last: Parsed<'a>, mut others: Vec<Parsed<'a>>) -> Vec<CertificateDer<'static>> {
    let mut chain = vec![last.0.clone()];
    while let Some(index) = others
        .iter()
        .position(|(der, other)| other.subject().as_raw() == last.1.issuer().as_raw() && !chain.contains(der))
    {
        last = others.remove(index);
        chain.push(last.0.clone());
    }
    chain
}
