//! Gives `reqsign` the environment, files, HTTP, programs and hashes. Its interface is async, but each call here simply blocks.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{CommandExecute, CommandOutput, Context, Env, Error, FileRead, HttpSend, Result};
use ring::{digest, hmac};
use ureq::http::{Request, Response};

use super::AwsError;
use crate::net::http::{Endpoint, HttpError};
use crate::net::program;
use crate::net::route::Route;
use crate::net::tls::TlsSettings;

/// Outside of EC2, nothing answers at the address of the instance's metadata. AWS's own tools wait as briefly.
const METADATA_TIME: Duration = Duration::from_secs(2);

/// The services for one attempt to get credentials.
#[derive(Debug, Clone)]
pub(super) struct Services {
    deadline: Instant,
    /// The first request or program that has failed.
    failure: Arc<Mutex<Option<AwsError>>>,
}

impl Services {
    pub(super) fn new(deadline: Instant) -> Self {
        Self { deadline, failure: Arc::default() }
    }

    pub(super) fn context(&self) -> Context {
        let context =
            Context::new().with_env(self.clone()).with_crypto(self.clone()).with_file_read(self.clone());
        context.with_http_send(self.clone()).with_command_execute(self.clone())
    }

    pub(super) fn failure(&self) -> Option<AwsError> {
        self.failure.lock().take()
    }

    fn fail(&self, failure: AwsError) -> Error {
        let error = Error::unexpected(&failure.reason);
        self.failure.lock().get_or_insert(failure);
        error
    }
}

/// The library's own `OsEnv` would look the user up, which can abort a static binary.
impl Env for Services {
    fn var(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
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
        std::fs::read(path).map_err(|error| Error::unexpected("a file can't be read").with_source(error))
    }
}

impl HttpSend for Services {
    async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let lasting = |reason| self.fail(AwsError { reason, is_passing: false });
        let tls = (request.uri().scheme_str() == Some("https")).then(|| TlsSettings::default().config());
        let endpoint =
            Endpoint::of(request.uri().clone(), tls.transpose().map_err(lasting)?, Route::default());
        let is_metadata = request.uri().path().starts_with("/latest/");
        let deadline =
            if is_metadata { self.deadline.min(Instant::now() + METADATA_TIME) } else { self.deadline };
        let answer = endpoint.send(request.map(Vec::from), deadline).map_err(|error| match error {
            HttpError::Io(error) => {
                self.fail(AwsError { reason: format!("{endpoint}: {error}"), is_passing: true })
            }
            HttpError::Lasting(reason) => lasting(format!("{endpoint}: {reason}")),
        })?;
        let status = answer.status();
        if !status.is_success() {
            let is_passing = status.is_server_error() || status == 429;
            self.fail(AwsError { reason: format!("{endpoint}: HTTP status {status}"), is_passing });
        }
        Ok(answer.map(Bytes::from))
    }
}

impl CommandExecute for Services {
    async fn command_execute(&self, name: &str, words: &[&str]) -> Result<CommandOutput> {
        let stdout = program::output(program::command(name).args(words), self.deadline);
        let failed =
            |error| self.fail(AwsError { reason: format!("credential_process: {error}"), is_passing: false });
        Ok(CommandOutput { status: 0, stdout: stdout.map_err(failed)?, stderr: Vec::new() })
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
