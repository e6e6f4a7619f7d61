//! Decrypts segments of Aiven's plug-in.
//!
//! Each segment has its own key for AES-256-GCM. The manifest has that key, encrypted with RSA-OAEP and SHA3-512. A
//! message is 12 bytes of nonce, the ciphertext and a tag of 16 bytes.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use rsa::PrivateKey;
use rsa::pkcs1::DecodeRsaPrivateKey;
use rsa::pkcs8::DecodePrivateKey;
use rustls::pki_types::PrivateKeyDer;
use sha3::Sha3_512;

use crate::net::secret::SecretFile;
use crate::net::tls;
use crate::storage::error::LogError;
use crate::storage::files::tiered::manifest::Encryption;

/// The user's private keys. OAEP shows whether a key fits, so they need no ids.
#[derive(Default)]
pub(crate) struct Keys(Vec<PrivateKey>);

/// The key of one segment.
pub(super) struct DataKey {
    key: LessSafeKey,
    aad: Vec<u8>,
}

impl Keys {
    /// Reads PEM files.
    ///
    /// # Errors
    /// If one has no RSA key. The message quotes nothing of the file.
    pub(crate) fn read(paths: &[PathBuf]) -> Result<Self, LogError> {
        let read = |path: &PathBuf| {
            let file = SecretFile::new("tiered_key", &path.to_string_lossy(), Path::new(""));
            let key = match tls::private_key(&file.read()?) {
                Some(PrivateKeyDer::Pkcs1(der)) => PrivateKey::from_pkcs1_der(der.secret_pkcs1_der()).ok(),
                Some(PrivateKeyDer::Pkcs8(der)) => PrivateKey::from_pkcs8_der(der.secret_pkcs8_der()).ok(),
                _ => None,
            };
            key.ok_or_else(|| format!("{file}: expected a private RSA key in PEM, without a password"))
        };
        let keys: Result<_, String> = paths.iter().map(read).collect();
        keys.map(Self).map_err(|reason| LogError::NotASource { path: "tiered_key".into(), reason })
    }

    pub(super) fn data_key(&self, encryption: &Encryption) -> io::Result<DataKey> {
        let (id, encrypted) = encryption.data_key.rsplit_once(':').unwrap_or_default();
        let parts = STANDARD.decode(encrypted).ok().zip(STANDARD.decode(&encryption.aad).ok());
        let (encrypted, aad) =
            parts.ok_or_else(|| io::Error::other("the key in its .rsm-manifest is malformed"))?;
        let bytes = self.0.iter().find_map(|key| key.oaep_decrypt::<Sha3_512>(&encrypted).ok());
        let key = bytes.and_then(|bytes| UnboundKey::new(&AES_256_GCM, &bytes).ok()).ok_or_else(|| {
            let remedy = match self.0.len() {
                0 => "pass its private key with -o tiered_key=FILE",
                _ => "no file of tiered_key has its private key",
            };
            io::Error::new(
                io::ErrorKind::Unsupported,
                format!("the segment is encrypted for the key pair {id:?}: {remedy}"),
            )
        })?;
        Ok(DataKey { key: LessSafeKey::new(key), aad })
    }
}

impl DataKey {
    /// Decrypts a message in place. `None` if it was changed.
    pub(super) fn decrypt(&self, mut message: Vec<u8>) -> Option<Vec<u8>> {
        let nonce = Nonce::assume_unique_for_key(*message.first_chunk()?);
        let len = self.key.open_within(nonce, Aad::from(&self.aad), &mut message, NONCE_LEN..).ok()?.len();
        message.truncate(len);
        Some(message)
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} keys", self.0.len())
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DataKey")
    }
}
