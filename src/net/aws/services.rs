//! Gives `reqsign` the environment, files, HTTP and hashes. Its interface is async, but each call here simply blocks.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{Context, Env, Error, FileRead, HttpSend, Result};
use ring::{digest, hmac};
use ureq::http::{Request, Response};

use super::profiles::{self, variable};
use crate::format::unicode;
use crate::net::http::{self, Endpoint};
use crate::net::retry::{Contact, Failure};
use crate::net::route::Route;
use crate::net::tls::TlsSettings;

/// Outside of EC2, nothing answers at the address of the instance's metadata. AWS's own tools wait as briefly.
const METADATA_TIME: Duration = Duration::from_secs(2);
/// STS reports these with the status 400.
const PASSING_CODES: [&str; 2] = ["<Code>Throttling", "<Code>IDPCommunicationError"];

/// The services for one attempt to get credentials.
#[derive(Debug, Clone)]
pub(super) struct Services {
    pub(super) deadline: Instant,
    pub(super) contact: Contact,
    /// The first request that has failed.
    failure: Arc<Mutex<Option<Failure<String>>>>,
}

impl Services {
    pub(super) fn new(deadline: Instant, contact: Contact) -> Self {
        Self { deadline, contact, failure: Arc::default() }
    }

    pub(super) fn context(&self) -> Context {
        let context =
            Context::new().with_env(self.clone()).with_crypto(self.clone()).with_file_read(self.clone());
        context.with_http_send(self.clone())
    }

    pub(super) fn failure(&self) -> Option<Failure<String>> {
        self.failure.lock().take()
    }

    fn fail(&self, failure: Failure<String>) -> Error {
        let error = Error::unexpected(&failure.error);
        self.failure.lock().get_or_insert(failure);
        error
    }
}

/// The library's own `OsEnv` would look the user up, which can abort a static binary.
impl Env for Services {
    fn var(&self, name: &str) -> Option<String> {
        variable(name)
    }

    fn vars(&self) -> HashMap<String, String> {
        std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
            .collect()
    }

    fn home_dir(&self) -> Option<PathBuf> {
        std::env::var_os("HOME").map(PathBuf::from)
    }
}

impl FileRead for Services {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>> {
        let bytes = std::fs::read(path)
            .map_err(|error| Error::unexpected("a file can't be read").with_source(error))?;
        let text = unicode::decode(&bytes)
            .map_err(|error| self.fail(Failure::lasting(format!("{path}: {error}"))))?;
        let has_profiles = profiles::paths().contains(&Some(path.into()));
        Ok(if has_profiles { profiles::in_strict_syntax(&text) } else { text }.into_bytes())
    }
}

impl HttpSend for Services {
    async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let lasting = |reason| self.fail(Failure::lasting(reason));
        let tls = (request.uri().scheme_str() == Some("https")).then(|| TlsSettings::default().config());
        let endpoint =
            Endpoint::of(request.uri().clone(), tls.transpose().map_err(lasting)?, Route::default());
        let is_metadata = request.uri().path().starts_with("/latest/");
        let deadline =
            if is_metadata { self.deadline.min(Instant::now() + METADATA_TIME) } else { self.deadline };
        let fail = |failure: Failure<String>| self.fail(failure.map(|cause| format!("{endpoint}: {cause}")));
        let answer = endpoint.send(request.map(Vec::from), deadline).map_err(|error| {
            let failure = error.judge(self.contact);
            fail(if is_metadata { self.contact.judge(failure.error) } else { failure })
        })?;
        if !answer.status().is_success() {
            let refusal = http::refusal(&answer);
            let body = String::from_utf8_lossy(answer.body());
            let has_passing_code =
                !refusal.is_passing() && PASSING_CODES.iter().any(|code| body.contains(code));
            fail(if has_passing_code { Failure::passing(refusal.error) } else { refusal });
        }
        Ok(answer.map(Bytes::from))
    }
}

impl CryptoProvider for Services {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20]> {
        array(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input))
    }

    fn sha256(&self, input: &[u8]) -> Result<[u8; 32]> {
        array(digest::digest(&digest::SHA256, input))
    }

    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Result<[u8; 20]> {
        array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input))
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32]> {
        array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input))
    }
}

fn array<const N: usize>(hash: impl AsRef<[u8]>) -> Result<[u8; N]> {
    hash.as_ref().try_into().map_err(|_| Error::unexpected("a hash has another length"))
}
