//! PEM, as people put it into settings: its line breaks may be blanks, backslashes or `\n`, or be missing.
//!
//! Java reads all of these forms, but the parser of the TLS library needs real lines.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer};

use super::encrypted_key;
use super::store::Contents;

const BEGIN: &str = "-----BEGIN ";

/// The text between `-----BEGIN LABEL-----` and `-----END LABEL-----`.
pub(super) struct Section {
    pub(super) label: String,
    /// The header `DEK-Info` of a key in OpenSSL's older encryption.
    encryption: Option<String>,
    pub(super) der: Vec<u8>,
}

pub(super) fn is_pem(bytes: &[u8]) -> bool {
    memchr::memmem::find(bytes, BEGIN.as_bytes()).is_some()
}

/// Returns the certificates and the first key. `password` is that of the key.
pub(super) fn parse(bytes: &[u8], password: Option<&str>) -> Result<Contents, &'static str> {
    let mut contents = Contents::default();
    for section in sections(bytes)? {
        if section.label == "CERTIFICATE" {
            contents.certificates.push(section.der.into());
        } else if section.label.ends_with("PRIVATE KEY") {
            contents.key.get_or_insert_with(|| section.key(password));
        }
    }
    if contents.certificates.is_empty() && contents.key.is_none() {
        return Err("there is neither a certificate nor a private key in it");
    }
    Ok(contents)
}

pub(super) fn sections(bytes: &[u8]) -> Result<Vec<Section>, &'static str> {
    let text = String::from_utf8_lossy(bytes).replace("\\r", " ").replace("\\n", " ").replace('\\', " ");
    text.split(BEGIN).skip(1).map(Section::parse).collect()
}

impl Section {
    /// Parses the text that follows `-----BEGIN `.
    fn parse(text: &str) -> Result<Self, &'static str> {
        const CUT_OFF: &str = "its PEM text is cut off. In a client configuration, write it on one line, or end \
            each line but the last with a backslash";
        let (label, rest) = text.split_once("-----").ok_or(CUT_OFF)?;
        let (body, _) = rest.split_once(&format!("-----END {label}-----")).ok_or(CUT_OFF)?;
        let (mut words, mut encryption, mut base64) = (body.split_whitespace(), None, String::new());
        while let Some(word) = words.next() {
            match word {
                "Proc-Type:" => drop(words.next()),
                "DEK-Info:" => encryption = words.next().map(str::to_owned),
                _ => base64.push_str(word),
            }
        }
        let der = STANDARD.decode(base64).map_err(|_| "its PEM text has lines that are not base64")?;
        Ok(Self { label: label.to_owned(), encryption, der })
    }

    fn key(self, password: Option<&str>) -> Result<PrivateKeyDer<'static>, &'static str> {
        let password = password.ok_or("its key is encrypted: set ssl.key.password");
        let der = match &self.encryption {
            Some(header) => encrypted_key::decrypt_traditional(header, &self.der, password?)?,
            None if self.label == "ENCRYPTED PRIVATE KEY" => {
                encrypted_key::decrypt_pkcs8(&self.der, password?)?
            }
            None => self.der,
        };
        Ok(match self.label.as_str() {
            "RSA PRIVATE KEY" => PrivatePkcs1KeyDer::from(der).into(),
            "EC PRIVATE KEY" => PrivateSec1KeyDer::from(der).into(),
            _ => PrivatePkcs8KeyDer::from(der).into(),
        })
    }
}
