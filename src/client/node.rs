//! The connections to one broker.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::api::Api;
use super::connection::{Answer, Connection};
use super::error::{ClientError, ErrorKind};
use super::settings::Settings;
use super::traffic::Traffic;

/// Idle connections that are kept for each broker. More are used at the same time if there are more requests.
const MAX_IDLE: usize = 8;

/// One address of a cluster, with its idle connections.
#[derive(Debug)]
pub(super) struct Node {
    /// `host:port`.
    address: String,
    idle: Mutex<Vec<Connection>>,
    /// When requests of an API may be sent again. Quotas belong to the client and not to a connection, so
    /// another connection doesn't help.
    throttled: Mutex<HashMap<i16, Instant>>,
    /// When the last byte of an answer arrived, for each API.
    heard: Mutex<HashMap<i16, Instant>>,
    is_silent: AtomicBool,
    /// Shared by all nodes of the cluster.
    traffic: Arc<Mutex<Traffic>>,
}

impl Node {
    pub(super) fn new(address: String, traffic: Arc<Mutex<Traffic>>) -> Self {
        Self {
            address,
            idle: Mutex::default(),
            throttled: Mutex::default(),
            heard: Mutex::default(),
            is_silent: false.into(),
            traffic,
        }
    }

    /// Whether the last request got no answer.
    pub(super) fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Relaxed)
    }

    /// When the last byte of an answer of this API arrived, or the end of its throttling if that is later.
    pub(super) fn last_heard(&self, api_key: i16) -> Option<Instant> {
        let heard = self.heard.lock().get(&api_key).copied();
        heard.max(self.throttled.lock().get(&api_key).copied())
    }

    /// Sends requests and waits for their answers, on a connection that nobody else uses.
    pub(super) fn ask_all<R: Api>(
        &self,
        requests: &[R],
        settings: &Settings,
        deadline: Instant,
    ) -> Result<Vec<R::Answer>, ClientError> {
        let heard = || {
            self.heard.lock().insert(R::KEY, Instant::now());
        };
        let answer = self.connection(R::KEY, settings, deadline).and_then(|mut connection| {
            let answer = connection.ask_all(requests, settings, deadline, &heard);
            if !answer.as_ref().is_err_and(|error| error.kind() != ErrorKind::Unsupported) {
                self.keep(connection);
            }
            answer
        });
        let answers = answer.map_err(|error| self.note_error(R::NAME, error))?;
        let messages = answers.into_iter().map(|Answer { message, len, throttle }| {
            self.note_answer(R::KEY, len, throttle);
            message
        });
        Ok(messages.collect())
    }

    /// Returns a connection for a request, once the broker no longer throttles its API.
    fn connection(
        &self,
        api_key: i16,
        settings: &Settings,
        deadline: Instant,
    ) -> Result<Connection, ClientError> {
        self.wait_while_throttled(api_key, deadline)?;
        self.idle_connection().map_or_else(|| Connection::open(&self.address, settings, deadline), Ok)
    }

    fn keep(&self, connection: Connection) {
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE {
            idle.push(connection);
        }
    }

    fn note_answer(&self, api_key: i16, len: usize, throttle: Duration) {
        self.is_silent.store(false, Ordering::Relaxed);
        if !throttle.is_zero()
            && let Some(until) = Instant::now().checked_add(throttle)
        {
            self.throttled.lock().insert(api_key, until);
        }
        let mut traffic = self.traffic.lock();
        traffic.requests += 1;
        traffic.received_bytes += len as u64;
        traffic.throttled += throttle;
    }

    /// Returns the error with the names of the request and the broker.
    fn note_error(&self, api: &str, error: ClientError) -> ClientError {
        self.is_silent.store(error.is_passing(), Ordering::Relaxed);
        let mut traffic = self.traffic.lock();
        traffic.requests += 1;
        traffic.unanswered += u64::from(error.is_passing());
        error.in_request(api, None).at_broker(&self.address)
    }

    /// Takes the connection that was used last, without those that the broker has closed meanwhile.
    fn idle_connection(&self) -> Option<Connection> {
        let mut idle = self.idle.lock();
        while let Some(index) = idle.iter().rposition(|connection| !connection.is_muted()) {
            let connection = idle.remove(index);
            if connection.is_open() {
                return Some(connection);
            }
        }
        None
    }

    fn wait_while_throttled(&self, api_key: i16, deadline: Instant) -> Result<(), ClientError> {
        let Some(until) = self.throttled.lock().get(&api_key).copied() else { return Ok(()) };
        let now = Instant::now();
        std::thread::sleep(until.min(deadline).saturating_duration_since(now));
        if until > deadline {
            let rest: Duration = until.saturating_duration_since(deadline);
            let reason = format!("the broker throttles this client for another {} ms", rest.as_millis());
            return Err(ClientError::new(ErrorKind::TimedOut, reason));
        }
        Ok(())
    }
}
