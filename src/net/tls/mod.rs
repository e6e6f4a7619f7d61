//! TLS: which certificates are trusted, and which one the client shows.
//!
//! The errors of the libraries that parse keys and stores can quote their input. So no text of theirs is shown.
//!
//! | module | content |
//! |---|---|
//! | `store` | files with certificates and keys, told apart by their content |
//! | `pem`, `jks`, `pkcs12` | the three formats of these files |
//! | `encrypted_key`, `ciphers` | PEM keys with a password; the encryptions that are refused |
//! | `identity`, `ec_key` | the client's key and its certificates |
//! | `verifier`, `revocation` | the check of the server's certificate |
//! | `algorithms` | the versions and cipher suites that the settings allow |
//! | `der` | elements of ASN.1 |

pub(crate) mod algorithms;
mod ciphers;
mod der;
mod ec_key;
mod encrypted_key;
mod identity;
mod jks;
mod pem;
mod pkcs12;
mod revocation;
pub(crate) mod store;
mod verifier;

use std::io::{self, Read, Write};
use std::sync::Arc;

use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::secret::SecretFile;
use algorithms::Algorithms;
use store::Store;
pub(crate) use verifier::Check;
use verifier::Verifier;

/// The settings of TLS.
#[derive(Default)]
pub(crate) struct TlsSettings {
    /// Without it, the system's certificates are trusted.
    pub(crate) trusted: Option<Store>,
    /// A file with lists of revoked certificates.
    pub(crate) revoked: Option<SecretFile>,
    /// The client's certificates and its key, in one file or in two.
    pub(crate) identity: Vec<Store>,
    pub(crate) check: Check,
    pub(crate) algorithms: Algorithms,
}

impl TlsSettings {
    /// Makes the configuration of the library.
    ///
    /// # Errors
    /// A message for the user if a file can't be used. It contains no password and no key.
    pub(crate) fn config(self) -> Result<Arc<ClientConfig>, String> {
        let provider = Arc::new(self.algorithms.provider);
        let verifier = Verifier::new(self.check, self.trusted.as_ref(), self.revoked, &provider)?;
        let identity = identity::load(&self.identity, &provider)?;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        Ok(Arc::new(match identity {
            Some(identity) => builder.with_client_cert_resolver(Arc::new(identity)),
            None => builder.with_no_client_auth(),
        }))
    }
}

/// Returns the first private key of a PEM text. `None` if there is none, or it needs a password.
pub(crate) fn private_key(text: &[u8]) -> Option<PrivateKeyDer<'static>> {
    pem::parse(text, None).ok()?.key?.ok()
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
    let hint = verifier::hint(error).or_else(|| algorithms::hint(error));
    Some(hint.map_or_else(|| error.to_string(), |hint| format!("{error}. {hint}")))
}
