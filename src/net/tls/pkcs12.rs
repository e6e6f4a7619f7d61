//! PKCS12, the format of Java's key stores since Java 9.

use p12_keystore::error::Error;
use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

use super::ciphers;
use super::store::Contents;

pub(super) fn parse(bytes: &[u8], password: &str) -> Result<Contents, &'static str> {
    let store = KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Relaxed);
    let mut contents = Contents::default();
    let certificate = |one: &Certificate| CertificateDer::from(one.as_der().to_vec());
    for (_, entry) in
        store.map_err(|error| ciphers::unsupported_in(bytes).unwrap_or(fault(&error)))?.entries()
    {
        match entry {
            KeyStoreEntry::Certificate(one) => contents.certificates.push(certificate(one)),
            KeyStoreEntry::PrivateKeyChain(chain) => {
                contents.certificates.extend(chain.certs().iter().map(certificate));
                contents
                    .key
                    .get_or_insert(Ok(PrivatePkcs8KeyDer::from(chain.key().as_der().to_vec()).into()));
            }
            KeyStoreEntry::Secret(_) => {}
        }
    }
    Ok(contents)
}

const fn fault(error: &Error) -> &'static str {
    match error {
        Error::MacError(_) | Error::UnpadError | Error::Pkcs5Error(_) => {
            "the password is wrong, or the PKCS12 store is corrupt"
        }
        Error::UnsupportedEncryptionScheme | Error::UnsupportedMacAlgorithm => {
            "the PKCS12 store uses an algorithm that is not supported. Export it again with openssl pkcs12"
        }
        _ => "it is neither PEM nor a valid PKCS12 store. Convert a key or a certificate in DER to PEM",
    }
}
