//! Sends requests to a schema registry. It takes the same tunnel as the connections to brokers.

use std::fmt;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::login::token::Token;
use crate::net::http::{Endpoint, HttpError};
use crate::net::secret::Secret;

/// The pauses before the second and the third attempt. A load balancer drops single requests.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(200)];

/// The addresses of one registry, and the login.
#[derive(Debug)]
pub(crate) struct Registry {
    /// Never empty.
    pub(super) servers: Vec<Server>,
    pub(super) login: Option<Login>,
    /// The headers with which Confluent Cloud chooses a registry and an identity pool.
    pub(super) headers: Vec<(&'static str, Secret)>,
    /// The id that Apicurio's serializers put before a payload, if the settings tell it.
    pub(crate) id_in_prefix: Option<ApicurioId>,
    /// The index of the server that has answered last.
    pub(super) preferred: AtomicUsize,
}

/// Apicurio numbers each version, and each distinct text. Its API for Confluent's clients takes only the second kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ApicurioId {
    Global,
    Content,
}

/// The roots of a server's APIs.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) confluent: Endpoint,
    pub(super) apicurio: Option<Endpoint>,
}

#[derive(Debug)]
pub(super) enum Login {
    /// The value of the header `Authorization`.
    Fixed(Secret),
    Bearer(Token),
}

/// The APIs of a registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Api {
    Confluent,
    /// Version 2 of Apicurio's own, which its releases 2 and 3 serve.
    Apicurio,
}

impl Registry {
    pub(crate) fn is_apicurio(&self) -> bool {
        self.servers.iter().all(|server| server.apicurio.is_some())
    }

    /// Identifies a request in the cache. The way to the server counts, since behind each tunnel there may be another `localhost`.
    pub(crate) fn key(&self, api: Api, path: &str) -> String {
        let servers: Vec<_> = self.servers.iter().map(|server| server.root(api).identity()).collect();
        format!("{servers:?} {:?} {path}", self.headers.first().map(|(_, cluster)| cluster.reveal()))
    }

    /// Returns the status and the body of the answer for a path below the API's root. Each server gets a part of the time.
    ///
    /// # Errors
    /// If no server answers. The message names the last one.
    pub(crate) fn get(&self, api: Api, path: &str, timeout: Duration) -> Result<(u16, Vec<u8>), String> {
        self.request(api, path, None, timeout)
    }

    /// Like [`Self::get`], but posts `json` if there is one. The request must do no harm if it is repeated.
    pub(crate) fn request(
        &self,
        api: Api,
        path: &str,
        json: Option<&str>,
        timeout: Duration,
    ) -> Result<(u16, Vec<u8>), String> {
        let (deadline, count) = (Instant::now() + timeout, self.servers.len());
        let headers = self.request_headers(deadline).map_err(|cause| format!("{self}: {cause}"))?;
        let (first, mut last) = (self.preferred.load(Ordering::Relaxed), String::new());
        for pause in PAUSES.into_iter().map(Some).chain([None]) {
            let mut may_pass = false;
            for (index, server) in self.servers.iter().enumerate().cycle().skip(first).take(count) {
                let share = timeout / u32::try_from(count).unwrap_or(u32::MAX);
                let (cause, passes) = match server.root(api).request(
                    path,
                    &headers,
                    json,
                    deadline.min(Instant::now() + share),
                ) {
                    Ok((status @ (429 | 500..), _)) => (format!("HTTP status {status}"), true),
                    Ok(answer) => {
                        self.preferred.store(index, Ordering::Relaxed);
                        return Ok(answer);
                    }
                    Err(HttpError::Io(error)) => {
                        (error.to_string(), error.kind() != ErrorKind::ConnectionRefused)
                    }
                    Err(HttpError::Lasting(cause)) => (cause.to_owned(), false),
                };
                (last, may_pass) = (format!("the registry {}: {cause}", server.confluent), may_pass | passes);
            }
            match pause.filter(|pause| may_pass && Instant::now() + *pause < deadline) {
                Some(pause) => std::thread::sleep(pause),
                None => break,
            }
        }
        Err(last)
    }

    fn request_headers(&self, deadline: Instant) -> Result<Vec<(&'static str, Secret)>, String> {
        let authorization = self.login.as_ref().map(|login| match login {
            Login::Fixed(value) => Ok(value.clone()),
            Login::Bearer(token) => {
                let bearer = token.get("", deadline).map_err(|error| error.to_string())?;
                Ok::<_, String>(Secret::new(format!("Bearer {}", bearer.token.reveal())))
            }
        });
        let authorization = authorization.transpose()?.map(|value| ("authorization", value));
        Ok(self.headers.iter().cloned().chain(authorization).collect())
    }
}

impl Server {
    fn root(&self, api: Api) -> &Endpoint {
        self.apicurio.as_ref().filter(|_| api == Api::Apicurio).unwrap_or(&self.confluent)
    }
}

impl fmt::Display for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.servers.iter().take(1).try_for_each(|server| write!(f, "the registry {}", server.confluent))
    }
}
