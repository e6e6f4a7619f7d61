//! Files with certificates and keys. Their content tells the format, so the settings need no types.

use std::path::Path;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::der::SEQUENCE;
use super::{jks, pem, pkcs12};
use crate::format::unicode;
use crate::net::secret::{Secret, SecretFile};

const JCEKS_MAGIC: [u8; 4] = [0xce; 4];

/// The content of a file with certificates or a key. It has no `Debug`, which would print the key.
pub(crate) struct Store {
    /// For messages: the file, or the key of the setting that has the content.
    pub(crate) name: String,
    pub(crate) bytes: Vec<u8>,
    pub(crate) passwords: Passwords,
}

#[derive(Default)]
pub(crate) struct Passwords {
    pub(crate) store: Option<Secret>,
    /// Without it, the key has the password of its store.
    pub(crate) key: Option<Secret>,
}

/// The certificates of a file, and its first key.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    /// The key has an error of its own, since a trust store can be used without it.
    pub(super) key: Option<Result<PrivateKeyDer<'static>, &'static str>>,
}

impl Store {
    /// Reads a file, or the PEM certificates in a directory such as `/etc/ssl/certs`.
    pub(crate) fn read(file: &SecretFile, passwords: Passwords) -> Result<Self, String> {
        let bytes = if file.path.is_dir() { certificates_in(&file.path) } else { file.read()? };
        Ok(Self { name: file.to_string(), bytes, passwords })
    }

    /// Whether it is a JKS or PKCS12 store. PKCS12 begins with an ASN.1 sequence, and PEM with any text.
    pub(super) fn is_binary(&self) -> bool {
        self.bytes.starts_with(&jks::MAGIC)
            || self.bytes.first() == Some(&SEQUENCE) && !pem::is_pem(&self.bytes)
    }

    pub(super) fn contents(&self) -> Result<Contents, String> {
        let Self { name, bytes, passwords } = self;
        if bytes.starts_with(&JCEKS_MAGIC) {
            return Err(format!(
                "{name} is a JCEKS store. Convert it: keytool -importkeystore -srckeystore {name} -destkeystore \
                 {name}.p12 -deststoretype PKCS12"
            ));
        }
        let of_store = passwords.store.as_ref().map(Secret::reveal);
        let of_key = passwords.key.as_ref().map(Secret::reveal).or(of_store);
        let contents = if bytes.starts_with(&jks::MAGIC) {
            jks::parse(bytes, of_store, of_key)
        } else if self.is_binary() {
            // Such a store has one password, which may stand in either setting.
            let with_other = |reason| {
                of_key.filter(|_| of_key != of_store).map_or(Err(reason), |other| pkcs12::parse(bytes, other))
            };
            pkcs12::parse(bytes, of_store.unwrap_or_default()).or_else(with_other)
        } else {
            pem::parse(bytes, of_key)
        };
        contents.map_err(|reason| format!("{name}: {reason}"))
    }
}

fn certificates_in(directory: &Path) -> Vec<u8> {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let texts = files
        .filter(|path| path.is_file())
        .filter_map(|path| unicode::decode(&std::fs::read(path).ok()?).ok());
    texts.filter(|text| text.contains("BEGIN CERTIFICATE")).collect::<Vec<_>>().join("\n").into_bytes()
}
