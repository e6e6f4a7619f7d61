//! The state that all connections to a cluster share.

use std::collections::HashSet;
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::error::{ClientError, ErrorCode};
use super::settings::Settings;
use super::time_limit::TimeLimit;
use super::traffic::Traffic;
use crate::net::socket::{Socket, uptime};

/// Brokers in the same data centre answer a small request sooner.
const NEAR_ROUND_TRIP: Duration = Duration::from_millis(3);

#[derive(Debug)]
pub(super) struct Context {
    pub(super) settings: Settings,
    pub(super) traffic: Mutex<Traffic>,
    /// Whether a broker has answered within [`NEAR_ROUND_TRIP`].
    pub(super) is_near: AtomicBool,
    /// See [`Cluster::has_old_cleaner`](super::Cluster::has_old_cleaner).
    pub(super) has_old_cleaner: AtomicBool,
    /// The id in the first answer that had one.
    cluster_id: OnceLock<String>,
    /// The [`uptime`] at which a connection was last found dead.
    found_dead: Mutex<Duration>,
    /// The addresses that have accepted a connection.
    connected: Mutex<HashSet<String>>,
}

impl Context {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            settings,
            traffic: Mutex::default(),
            is_near: AtomicBool::new(false),
            has_old_cleaner: AtomicBool::new(false),
            cluster_id: OnceLock::new(),
            found_dead: Mutex::default(),
            connected: Mutex::default(),
        }
    }

    /// Opens a socket to `host:port`, through the user's tunnel.
    pub(super) fn connect(&self, address: &str, deadline: Instant) -> io::Result<Socket> {
        let socket = self.settings.route.connect(address, deadline)?;
        self.connected.lock().insert(address.to_owned());
        Ok(socket)
    }

    /// Moves a deadline by the time since `began`, if the user has limited the rate. A transfer may take any time then.
    pub(super) fn excuse_if_limited(&self, limit: &TimeLimit, began: Instant) {
        if self.settings.route.max_rate.is_some() {
            limit.excuse(began, Instant::now());
        }
    }

    pub(super) fn note_round_trip(&self, took: Duration) {
        self.is_near.fetch_or(took < NEAR_ROUND_TRIP, Ordering::Relaxed);
    }

    /// Whether this address has ever accepted a connection.
    pub(super) fn has_connected(&self, address: &str) -> bool {
        self.connected.lock().contains(address)
    }

    /// Checks that a broker belongs to the cluster that has answered first. A cluster that advertises `localhost:9092`
    /// would otherwise lead the client to another one on the user's machine.
    pub(super) fn check_cluster_id(&self, id: &str) -> Result<(), ClientError> {
        let expected = self.cluster_id.get_or_init(|| id.to_owned());
        if id == expected {
            return Ok(());
        }
        Err(ClientError::of_code(ErrorCode::INCONSISTENT_CLUSTER_ID).because(&format!(
            "this address leads to cluster {id:?}, but the source is cluster {expected:?}. Check that the brokers' \
             advertised.listeners are right for this machine. If the cluster was replaced, start topicfs again"
        )))
    }

    /// Stops the reuse of all idle connections. A network change that broke one connection has probably broken the
    /// others too.
    pub(super) fn retire_idle(&self) {
        *self.found_dead.lock() = uptime();
    }

    /// Whether a connection that was last used at this [`uptime`] must not be used again.
    pub(super) fn is_retired(&self, used: Duration) -> bool {
        used <= *self.found_dead.lock() || uptime().saturating_sub(used) >= self.settings.max_idle
    }
}
