//! The requests to one broker.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::api::Api;
use super::connection::{Answer, Connection};
use super::context::Context;
use super::error::{ClientError, ErrorKind};
use super::pool::Pool;
use super::time_limit::TimeLimit;

/// The longest pause for a quota. A pause is no time-out, so a damaged number could stop readers for weeks. A broker
/// that wants a longer pause says so again in its next answer.
const LONGEST_THROTTLE: Duration = Duration::from_secs(30);

/// One address of a cluster, with its connections.
#[derive(Debug)]
pub(super) struct Node {
    /// `host:port`.
    address: String,
    pool: Pool,
    /// When requests of an API may be sent again. Quotas belong to the client and not to a connection, so
    /// another connection doesn't help.
    throttled: Mutex<HashMap<i16, Instant>>,
    /// When the last byte of an answer arrived, for each API.
    heard: Mutex<HashMap<i16, Instant>>,
    is_silent: AtomicBool,
    advised: Once,
    context: Arc<Context>,
}

impl Node {
    pub(super) fn new(address: String, context: Arc<Context>) -> Self {
        Self {
            address,
            pool: Pool::default(),
            throttled: Mutex::default(),
            heard: Mutex::default(),
            is_silent: false.into(),
            advised: Once::new(),
            context,
        }
    }

    /// Whether the last request got no answer.
    #[cfg(feature = "internals")]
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
        limit: &TimeLimit,
    ) -> Result<Vec<R::Answer>, ClientError> {
        self.wait_while_throttled(R::KEY, limit);
        let answers = self.exchange(requests, limit).map_err(|error| self.note_error(R::NAME, error))?;
        let messages = answers.into_iter().map(|Answer { message, len, throttle }| {
            self.note_answer(R::KEY, len, throttle);
            message
        });
        Ok(messages.collect())
    }

    /// Uses an idle connection. Opens one if there is none, if it has died while it was idle, or if its second login fails.
    fn exchange<R: Api>(
        &self,
        requests: &[R],
        limit: &TimeLimit,
    ) -> Result<Vec<Answer<R::Answer>>, ClientError> {
        let first_byte = OnceCell::new();
        let heard = || {
            let now = Instant::now();
            limit.excuse(*first_byte.get_or_init(|| now), now);
            self.heard.lock().insert(R::KEY, now);
        };
        let (permit, mut idle) = self.pool.take(R::KEY, &self.context, limit)?;
        loop {
            let is_reused = idle.is_some();
            let open = || Connection::open(&self.address, self.context.clone(), limit.end());
            let mut connection = idle.take().map_or_else(open, Ok)?;
            let answers = connection.ask_all(requests, limit, &heard);
            match &answers {
                Ok(_) => permit.keep(connection),
                Err(error) if error.kind() == ErrorKind::Unsupported => permit.keep(connection),
                Err(error) if is_reused => {
                    if error.is_passing() {
                        self.context.retire_idle();
                    }
                    let has_died = error.is_passing() && connection.has_died_idle();
                    if (has_died || connection.has_failed_to_renew()) && !limit.remaining().is_zero() {
                        continue;
                    }
                }
                Err(_) => {}
            }
            return answers;
        }
    }

    fn note_answer(&self, api_key: i16, len: usize, throttle: Duration) {
        self.is_silent.store(false, Ordering::Relaxed);
        if !throttle.is_zero() {
            self.throttled.lock().insert(api_key, Instant::now() + throttle.min(LONGEST_THROTTLE));
        }
        let mut traffic = self.context.traffic.lock();
        traffic.requests += 1;
        traffic.received_bytes += len as u64;
        traffic.throttled += throttle;
    }

    /// Returns the error with the names of the request and the broker.
    fn note_error(&self, api: &str, error: ClientError) -> ClientError {
        self.is_silent.store(error.is_passing(), Ordering::Relaxed);
        let mut traffic = self.context.traffic.lock();
        traffic.requests += 1;
        traffic.unanswered += u64::from(error.is_passing());
        error.in_request(api, None).at_broker(&self.address)
    }

    /// Adds a remedy to the error of an advertised address that has never answered. The first time it also warns, since
    /// the request is repeated until its time limit.
    pub(super) fn advise(&self, error: ClientError) -> ClientError {
        let address = &self.address;
        if !error.is_passing()
            || self.context.settings.bootstrap.contains(address)
            || !self.heard.lock().is_empty()
        {
            return error;
        }
        let error = error.with_advice(&format!(
            "The broker advertises this address. If it is running, use -o connect_to={address}=HOST:PORT"
        ));
        self.advised.call_once(|| tracing::warn!("{error}"));
        error
    }

    fn wait_while_throttled(&self, api_key: i16, limit: &TimeLimit) {
        let now = Instant::now();
        let until = self.throttled.lock().get(&api_key).copied();
        if let Some(until) = until.filter(|until| *until > now) {
            limit.excuse(now, until);
            std::thread::sleep(until - now);
        }
    }
}
