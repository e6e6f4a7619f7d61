//! Sends requests to a schema registry. It takes the same tunnel as the connections to brokers.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use ureq::http::Response;

use super::error::ClientError;
use super::login::token::Token;
use crate::net::gate::Gate;
use crate::net::http::{self, Endpoint, HttpError};
use crate::net::retry::{self, Contact, Failure, Pauses};
use crate::net::secret::Secret;

/// Confluent Cloud allows 75 requests a second for all clients of a registry together.
pub(super) const MAX_REQUESTS: usize = 8;
/// A registry also answers with the status 500 if one schema is broken. The others must not wait long for that one.
const INTERNAL_ERROR_ATTEMPTS: u32 = 3;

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
    pub(super) contact: Mutex<Contact>,
    pub(super) gate: Gate,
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
    /// Apicurio 3 has Confluent's API at another root than Apicurio 2, and a URL that ends in `registry/v2` fits both.
    pub(super) newer_confluent: Option<Endpoint>,
    /// Set once only the newer root has known a path.
    pub(super) is_newer: AtomicBool,
}

/// A request, apart from its server.
#[derive(Clone, Copy)]
struct Request<'a> {
    api: Api,
    method: &'a str,
    path: &'a str,
    json: Option<&'a str>,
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
        self.request(api, "GET", path, None, timeout)
    }

    /// Like [`Self::get`], with any method and a body. The request must do no harm if it is repeated.
    pub(crate) fn request(
        &self,
        api: Api,
        method: &str,
        path: &str,
        json: Option<&str>,
        timeout: Duration,
    ) -> Result<(u16, Vec<u8>), String> {
        let result = self.gate.pass(|| {
            let deadline = Instant::now() + timeout;
            let mut pauses = Pauses::new();
            let mut attempts = 0;
            loop {
                attempts += 1;
                match self.ask_servers(Request { api, method, path, json }, deadline, attempts) {
                    Err(failure) if pauses.sleep_after(&failure, deadline) => {}
                    result => return result,
                }
            }
        });
        let answer =
            result.ok_or_else(|| format!("{self}: earlier requests have failed"))?.map_err(|failure| {
                if failure.is_unanswered {
                    retry::timeout_advice(&failure.error, timeout)
                } else {
                    failure.error
                }
            })?;
        Ok((answer.status().as_u16(), answer.into_body()))
    }

    /// Asks one server after the other. `attempts` includes this one.
    fn ask_servers(
        &self,
        request: Request<'_>,
        deadline: Instant,
        attempts: u32,
    ) -> Result<Response<Vec<u8>>, Failure<String>> {
        let headers = self.request_headers(deadline).map_err(|error| Failure {
            error: format!("{self}: {error}"),
            retry_after: error.is_passing().then_some(Duration::ZERO),
            is_unanswered: error.is_unanswered(),
        })?;
        let count = self.servers.len();
        let share =
            deadline.saturating_duration_since(Instant::now()) / u32::try_from(count).unwrap_or(u32::MAX);
        let mut last = Failure::lasting(String::new());
        for (index, server) in
            self.servers.iter().enumerate().cycle().skip(self.preferred.load(Ordering::Relaxed)).take(count)
        {
            let failure = match server.ask(request, &headers, Instant::now() + share) {
                Ok(answer) if answer.status() == 500 && attempts >= INTERNAL_ERROR_ATTEMPTS => {
                    Failure::lasting(http::refusal(&answer).error)
                }
                Ok(answer) if answer.status().is_server_error() || http::retry_after(&answer).is_some() => {
                    http::refusal(&answer)
                }
                Ok(answer) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    *self.contact.lock() = Contact::Proven;
                    return Ok(answer);
                }
                Err(error) => error.judge(*self.contact.lock()),
            };
            last.error = format!("the registry {}: {}", server.confluent, failure.error);
            last.retry_after = last.retry_after.max(failure.retry_after);
            last.is_unanswered = failure.is_unanswered;
        }
        Err(last)
    }

    fn request_headers(&self, deadline: Instant) -> Result<Vec<(&'static str, Secret)>, ClientError> {
        let authorization = self.login.as_ref().map(|login| match login {
            Login::Fixed(value) => Ok(value.clone()),
            Login::Bearer(token) => {
                let bearer = token.get("", deadline)?;
                Ok::<_, ClientError>(Secret::new(format!("Bearer {}", bearer.token.reveal())))
            }
        });
        let authorization = authorization.transpose()?.map(|value| ("authorization", value));
        Ok(self.headers.iter().cloned().chain(authorization).collect())
    }
}

impl Server {
    fn ask(
        &self,
        request: Request<'_>,
        headers: &[(&str, Secret)],
        deadline: Instant,
    ) -> Result<Response<Vec<u8>>, HttpError> {
        // Karapace lists all schemas in one answer.
        let limit =
            if request.path.starts_with("schemas?") { http::LISTING_LIMIT } else { http::DOCUMENT_LIMIT };
        let ask = |root: &Endpoint| {
            root.request(request.method, request.path, headers, request.json, limit, deadline)
        };
        let Some(newer) = self.newer_confluent.as_ref().filter(|_| request.api == Api::Confluent) else {
            return ask(self.root(request.api));
        };
        if self.is_newer.load(Ordering::Relaxed) {
            return ask(newer);
        }
        let answer = ask(&self.confluent)?;
        if answer.status() != 404 {
            return Ok(answer);
        }
        let second = ask(newer)?;
        self.is_newer.fetch_or(second.status().is_success(), Ordering::Relaxed);
        // Only a root that exists says what it lacks, with a code of five digits.
        let names_cause = serde_json::from_slice::<serde_json::Value>(answer.body())
            .is_ok_and(|body| body["error_code"].as_u64() > Some(9999));
        Ok(if second.status() == 404 && names_cause { answer } else { second })
    }

    fn root(&self, api: Api) -> &Endpoint {
        self.apicurio.as_ref().filter(|_| api == Api::Apicurio).unwrap_or(&self.confluent)
    }
}

impl fmt::Display for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.servers.iter().take(1).try_for_each(|server| write!(f, "the registry {}", server.confluent))
    }
}
