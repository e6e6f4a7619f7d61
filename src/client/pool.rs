//! Limits the connections to one broker, and keeps the idle ones.
//!
//! Brokers limit the connections of a host (`max.connections.per.ip`). A client that takes them all locks out every
//! other program on its machine.

use std::time::Instant;

use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use parking_lot::{Condvar, Mutex};

use super::api::Api;
use super::connection::Connection;
use super::context::Context;
use super::error::ClientError;
use super::time_limit::TimeLimit;

/// The most connections to one broker, busy or idle.
const MAX_CONNECTIONS: usize = 8;
/// The most of them that send batches.
pub(super) const PRODUCE_CONNECTIONS: usize = 3;

/// A class of requests. A broker may keep those of the first two waiting, so they never get all connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lane {
    Fetch,
    Produce,
    Other,
}

#[derive(Debug, Default)]
pub(super) struct Pool {
    connections: Mutex<Connections>,
    released: Condvar,
}

#[derive(Debug, Default)]
struct Connections {
    /// The one that was used last comes last.
    idle: Vec<Connection>,
    /// One entry for each [`Permit`].
    busy: Vec<Lane>,
}

/// The right to use one connection.
#[derive(Debug)]
pub(super) struct Permit<'a> {
    pool: &'a Pool,
    lane: Lane,
}

impl Pool {
    /// Waits until a request of this API may use a connection. Without an idle one, the caller may open one.
    pub(super) fn take(
        &self,
        api_key: i16,
        context: &Context,
        limit: &TimeLimit,
    ) -> Result<(Permit<'_>, Option<Connection>), ClientError> {
        let (lane, most) = match api_key {
            FetchRequest::KEY => (Lane::Fetch, 4),
            ProduceRequest::KEY => (Lane::Produce, PRODUCE_CONNECTIONS),
            _ => (Lane::Other, 4),
        };
        let mut connections = self.connections.lock();
        while connections.busy.len() >= MAX_CONNECTIONS
            || connections.busy.iter().filter(|busy| **busy == lane).count() >= most
        {
            if limit.remaining().is_zero() {
                return Err(not_answered_in_time());
            }
            // The earlier requests have their own time limits.
            let began = Instant::now();
            self.released.wait_until(&mut connections, limit.end());
            context.excuse_if_limited(limit, began);
        }
        connections.busy.push(lane);
        let idle = connections.take_idle(context);
        Ok((Permit { pool: self, lane }, idle))
    }
}

pub(super) fn not_answered_in_time() -> ClientError {
    ClientError::unanswered("earlier requests were not answered in time")
}

impl Connections {
    /// Takes the usable connection that was used last. If there is none, makes room for a new one.
    fn take_idle(&mut self, context: &Context) -> Option<Connection> {
        self.idle.retain(|connection| !context.is_retired(connection.used()));
        while let Some(index) = self.idle.iter().rposition(|connection| connection.muted_for().is_zero()) {
            let connection = self.idle.remove(index);
            if connection.is_open() {
                return Some(connection);
            }
        }
        self.idle.truncate(MAX_CONNECTIONS - self.busy.len());
        None
    }
}

impl Permit<'_> {
    /// Keeps a connection for later requests.
    pub(super) fn keep(self, connection: Connection) {
        self.pool.connections.lock().idle.push(connection);
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let busy = &mut self.pool.connections.lock().busy;
        if let Some(index) = busy.iter().position(|lane| *lane == self.lane) {
            busy.swap_remove(index);
        }
        self.pool.released.notify_all();
    }
}
