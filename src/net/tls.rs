//! TLS: which certificates are trusted, and which one the client shows.
//!
//! Files are told apart by their content, so that the settings of Java and librdkafka need no types: PEM,
//! PKCS12, or JKS, which is refused with the command that converts it.
//!
//! The errors of the libraries that parse keys and stores can quote their input. So no text of theirs is shown.

use std::io::{self, Read, Write};
use std::sync::Arc;

use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, ClientConnection, DigitallySignedStruct, RootCertStore, SignatureScheme,
    StreamOwned,
};

use super::ec_key;
use super::secret::{Secret, SecretFile};

/// The first bytes of a JKS and of a JCEKS key store.
const JAVA_STORES: [[u8; 4]; 2] = [[0xfe, 0xed, 0xfe, 0xed], [0xce, 0xce, 0xce, 0xce]];

/// The content of a file with certificates or a key. It has no `Debug`, which would print the key.
pub(crate) struct Store {
    /// For messages: the file, or the key of the setting that has the content.
    pub(crate) name: String,
    pub(crate) bytes: Vec<u8>,
    /// Only key stores need one.
    pub(crate) password: Option<Secret>,
}

/// How much of the server's certificate is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Check {
    /// The signatures up to a trusted certificate, and the server's name.
    #[default]
    Name,
    /// Only the signatures (`ssl.endpoint.identification.algorithm=`).
    Signatures,
    /// Nothing (`enable.ssl.certificate.verification=false`).
    Nothing,
}

/// What the settings say about TLS.
#[derive(Default)]
pub(crate) struct TlsFiles {
    /// Without any, the system's certificates are trusted.
    pub(crate) trusted: Vec<Store>,
    /// The client's certificates and its key, in one file or in two.
    pub(crate) identity: Vec<Store>,
    pub(crate) check: Check,
}

/// Certificates and keys of a file.
#[derive(Default)]
struct Contents {
    certificates: Vec<CertificateDer<'static>>,
    key: Option<PrivateKeyDer<'static>>,
}

impl TlsFiles {
    /// Makes the configuration of the library.
    ///
    /// # Errors
    /// A message for the user if a file can't be used. It contains no password and no key.
    pub(crate) fn config(&self) -> Result<Arc<ClientConfig>, String> {
        #[expect(deprecated, reason = "the other provider is larger, and needs CMake and a C compiler")]
        let provider = Arc::new(ring::default_provider());
        let verifier = Arc::new(Verifier {
            signatures: match self.check {
                Check::Nothing => None,
                _ => Some(self.trusted_signatures(&provider)?),
            },
            check: self.check,
            provider: Arc::clone(&provider),
        });
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        if self.identity.is_empty() {
            return Ok(Arc::new(builder.with_no_client_auth()));
        }
        let mut own = Contents::default();
        for store in &self.identity {
            let found = store.contents()?;
            own.certificates.extend(found.certificates);
            own.key = own.key.or(found.key);
        }
        let names: Vec<_> = self.identity.iter().map(|store| store.name.as_str()).collect();
        let key = own.key.ok_or_else(|| format!("{}: there is no private key", names.join(", ")))?;
        let completed = match (&key, own.certificates.first()) {
            (PrivateKeyDer::Pkcs8(key), Some(certificate)) => {
                ec_key::with_public_key(key.secret_pkcs8_der(), certificate)
            }
            _ => None,
        };
        let key = completed.map_or(key, |key| PrivatePkcs8KeyDer::from(key).into());
        let config = builder.with_client_auth_cert(own.certificates, key);
        Ok(Arc::new(config.map_err(|error| format!("{}: {}", names.join(", "), identity_fault(&error)))?))
    }

    fn trusted_signatures(
        &self,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Arc<WebPkiServerVerifier>, String> {
        let mut roots = RootCertStore::empty();
        if self.trusted.is_empty() {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            if roots.is_empty() {
                return Err("this system has no certificates to trust: set ssl.ca.location".to_owned());
            }
        }
        for store in &self.trusted {
            let certificates = store.contents()?.certificates;
            let count = certificates.len();
            let (added, _) = roots.add_parsable_certificates(certificates);
            if added == 0 {
                return Err(format!("{}: none of its {count} certificates can be used", store.name));
            }
        }
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider))
            .build()
            .map_err(|_| "the trusted certificates can't be used".to_owned())
    }
}

/// Starts TLS on a connection to `host`, which is a name or an address.
pub(super) fn handshake<S: Read + Write>(
    mut socket: S,
    host: &str,
    config: &Arc<ClientConfig>,
) -> io::Result<StreamOwned<ClientConnection, S>> {
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
    let name = name.map_err(|error| rustls::Error::General(error.to_string()));
    let mut session =
        name.and_then(|name| ClientConnection::new(Arc::clone(config), name)).map_err(io::Error::other)?;
    // Without this the handshake would fail in the first request, and the server's reason would be lost.
    while session.is_handshaking() {
        session.complete_io(&mut socket)?;
    }
    Ok(StreamOwned::new(session, socket))
}

/// Describes `error` if it is one of TLS. It concerns the server's certificate or the protocol, so it has no secret.
pub(crate) fn explain(error: &io::Error) -> Option<String> {
    let error = error.get_ref()?.downcast_ref::<rustls::Error>()?;
    Some(certificate_hint(error).map_or_else(|| error.to_string(), |hint| format!("{error}. {hint}")))
}

/// Java and OpenSSL accept some certificates that the library refuses. Says what to do about them.
fn certificate_hint(error: &rustls::Error) -> Option<&'static str> {
    let rustls::Error::InvalidCertificate(cause) = error else { return None };
    Some(match cause {
        CertificateError::UnknownIssuer => "The trust store lacks the issuer's certificate",
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "Only subjectAltName counts, not the CN. For brokers, ssl.endpoint.identification.algorithm=none skips this check"
        }
        // The library has no variants of its own for these two.
        _ if format!("{cause:?}").contains("UnsupportedCertVersion") => {
            "X.509 version 1 is not supported. Issue the certificate again with a subjectAltName"
        }
        _ if format!("{cause:?}").contains("CaUsedAsEndEntity") => {
            "The server shows the certificate of a CA. Issue one with basicConstraints=CA:FALSE"
        }
        _ => return None,
    })
}

/// Says why the client's key and certificate can't be used.
fn identity_fault(error: &rustls::Error) -> &'static str {
    match error {
        rustls::Error::NoCertificatesPresented => "there is no certificate for the private key",
        rustls::Error::InconsistentKeys(_) => "the private key doesn't belong to the first certificate",
        rustls::Error::InvalidCertificate(_) => {
            certificate_hint(error).unwrap_or("the certificate is damaged")
        }
        _ => "the private key is damaged, or is none of RSA (2048 to 4096 bits), P-256, P-384 and Ed25519",
    }
}

const fn pem_fault(error: &pem::Error) -> &'static str {
    match error {
        pem::Error::MissingSectionEnd { .. } | pem::Error::IllegalSectionStart { .. } => {
            "its PEM text is cut off, or -----BEGIN and -----END don't stand on lines of their own. In a client's \
             file, write each line break as \\n"
        }
        _ => "its PEM text has lines that are not base64",
    }
}

const fn key_store_fault(error: &p12_keystore::error::Error) -> &'static str {
    use p12_keystore::error::Error;
    match error {
        Error::MacError(_) | Error::UnpadError | Error::Pkcs5Error(_) => {
            "the password is wrong, or the PKCS12 store is damaged"
        }
        Error::UnsupportedEncryptionScheme | Error::UnsupportedMacAlgorithm => {
            "the PKCS12 store uses an algorithm that is not supported. Export it again with openssl pkcs12"
        }
        _ => "it is neither PEM nor a sound PKCS12 store. Convert a key or a certificate in DER to PEM",
    }
}

impl Store {
    /// Reads a file, or the PEM certificates in a directory such as `/etc/ssl/certs`.
    pub(crate) fn read(file: &SecretFile, password: Option<Secret>) -> Result<Self, String> {
        let bytes = match std::fs::read_dir(&file.path) {
            Ok(entries) => {
                let files = entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file());
                let is_certificate = |text: &String| text.contains("BEGIN CERTIFICATE");
                let texts =
                    files.filter_map(|path| std::fs::read_to_string(path).ok()).filter(is_certificate);
                texts.collect::<Vec<_>>().join("\n").into_bytes()
            }
            Err(_) => std::fs::read(&file.path).map_err(|error| format!("{file}: {error}"))?,
        };
        Ok(Self { name: file.to_string(), bytes, password })
    }

    fn contents(&self) -> Result<Contents, String> {
        let fail = |reason: &str| format!("{}: {reason}", self.name);
        if JAVA_STORES.iter().any(|start| self.bytes.starts_with(start)) {
            let name = &self.name;
            return Err(format!(
                "{name} is a JKS store. Convert it: keytool -importkeystore -srckeystore {name} -destkeystore \
                 {name}.p12 -deststoretype PKCS12"
            ));
        }
        // PKCS12 is binary and begins with an ASN.1 sequence. PEM may begin with any text.
        if self.bytes.first() == Some(&0x30) {
            let password = self.password.as_ref().map_or("", Secret::reveal);
            let store = KeyStore::from_pkcs12(&self.bytes, password, Pkcs12ImportPolicy::Relaxed);
            return Ok(Contents::of_key_store(&store.map_err(|error| fail(key_store_fault(&error)))?));
        }
        if memchr::memmem::find(&self.bytes, b"ENCRYPTED").is_some() {
            return Err(fail("its key is encrypted. Decrypt it with openssl pkey, or use a PKCS12 store"));
        }
        let certificates = CertificateDer::pem_slice_iter(&self.bytes).collect::<Result<Vec<_>, _>>();
        let certificates = certificates.map_err(|error| fail(pem_fault(&error)))?;
        let key = match PrivateKeyDer::from_pem_slice(&self.bytes) {
            Ok(key) => Some(key),
            Err(pem::Error::NoItemsFound) => None,
            Err(error) => return Err(fail(pem_fault(&error))),
        };
        if certificates.is_empty() && key.is_none() {
            return Err(fail("there is neither a certificate nor a private key in it"));
        }
        Ok(Contents { certificates, key })
    }
}

impl Contents {
    fn of_key_store(store: &KeyStore) -> Self {
        let mut contents = Self::default();
        let certificate = |one: &p12_keystore::Certificate| CertificateDer::from(one.as_der().to_vec());
        for (_, entry) in store.entries() {
            match entry {
                KeyStoreEntry::Certificate(one) => contents.certificates.push(certificate(one)),
                KeyStoreEntry::PrivateKeyChain(chain) => {
                    contents.certificates.extend(chain.certs().iter().map(certificate));
                    let key = PrivatePkcs8KeyDer::from(chain.key().as_der().to_vec());
                    contents.key.get_or_insert(key.into());
                }
                KeyStoreEntry::Secret(_) => {}
            }
        }
        contents
    }
}

/// Checks as much of the server's certificate as the settings say.
#[derive(Debug)]
struct Verifier {
    /// `None` if nothing is checked.
    signatures: Option<Arc<WebPkiServerVerifier>>,
    check: Check,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(signatures) = &self.signatures else { return Ok(ServerCertVerified::assertion()) };
        match signatures.verify_server_cert(certificate, others, name, ocsp, now) {
            // The library checks the name last.
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.check == Check::Signatures => Ok(ServerCertVerified::assertion()),
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
