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
            is_silent: false.into(),
            traffic,
        }
    }

    /// Whether the last request got no answer.
    pub(super) fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Relaxed)
    }

    /// Sends a request and waits for its answer, on a connection that nobody else uses.
    pub(super) fn ask<R: Api>(
        &self,
        request: &R,
        settings: &Settings,
        deadline: Instant,
    ) -> Result<R::Answer, ClientError> {
        let answer = self.try_ask(request, settings, deadline);
        let is_silent = answer.as_ref().is_err_and(ClientError::is_passing);
        self.is_silent.store(is_silent, Ordering::Relaxed);
        let mut traffic = self.traffic.lock();
        traffic.requests += 1;
        traffic.unanswered += u64::from(is_silent);
        if let Ok(answer) = &answer {
            traffic.received_bytes += answer.len as u64;
            traffic.throttled += answer.throttle;
        }
        let answer = answer.map(|answer| answer.message);
        answer.map_err(|error| error.in_request(R::NAME, None).at_broker(&self.address))
    }

    fn try_ask<R: Api>(
        &self,
        request: &R,
        settings: &Settings,
        deadline: Instant,
    ) -> Result<Answer<R::Answer>, ClientError> {
        self.wait_while_throttled(R::KEY, deadline)?;
        let mut connection = match self.idle_connection() {
            Some(connection) => connection,
            None => Connection::open(&self.address, settings, deadline)?,
        };
        let answer = connection.ask(request, settings, deadline);
        let is_usable = !matches!(&answer, Err(error) if error.kind() != ErrorKind::Unsupported);
        if is_usable {
            let mut idle = self.idle.lock();
            if idle.len() < MAX_IDLE {
                idle.push(connection);
            }
        }
        let answer = answer?;
        if !answer.throttle.is_zero()
            && let Some(until) = Instant::now().checked_add(answer.throttle)
        {
            self.throttled.lock().insert(R::KEY, until);
        }
        Ok(answer)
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
