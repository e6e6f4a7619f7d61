//! Checks once that the addresses which a cluster advertises can be reached from here.
//!
//! Behind Docker or a port-forward, the typed address answers and the advertised ones don't. A cluster with one broker
//! is then reached at the typed address. For a larger one, requests fail at once with the options that would help.
//!
//! One advertised address that works proves the cluster reachable. The others may belong to brokers that have just
//! died, so their requests are repeated as usual.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::context::Context;
use super::error::{ClientError, ErrorKind};
use super::metadata::{Broker, Metadata};

/// The least time in which an advertised address has to answer. On a slow link it is three times as long as the
/// typed address took.
const PATIENCE: Duration = Duration::from_secs(2);

/// Requests fail without another check for so long.
const FAILURE_AGE: Duration = Duration::from_secs(2);

/// Asks brokers for nothing but their cluster's id, and returns when one has answered.
pub(super) type Probe<'a> = &'a dyn Fn(Vec<String>, Duration) -> Result<(), ClientError>;

#[derive(Debug, Default)]
pub(super) struct Reach {
    /// Locked during a check, so that other requests wait for its result.
    state: Mutex<State>,
    /// The advertised address of the only broker, and the typed one that replaces it.
    detour: Mutex<Option<(String, String)>>,
}

#[derive(Debug, Default)]
enum State {
    /// No broker has answered yet.
    #[default]
    New,
    /// This typed address has answered, within this time.
    Unchecked(String, Duration),
    Reachable,
    Failed {
        typed: String,
        error: ClientError,
        at: Instant,
    },
}

impl Reach {
    /// Notes the first answer of the cluster.
    pub(super) fn begin(&self, typed: String, took: Duration) {
        *self.state.lock() = State::Unchecked(typed, took);
    }

    /// Returns the address at which the broker with this address is reached.
    pub(super) fn address(&self, advertised: &str) -> String {
        let detour = self.detour.lock().clone().filter(|(replaced, _)| replaced == advertised);
        detour.map_or_else(|| advertised.to_owned(), |(_, typed)| typed)
    }

    /// Call this before each request to an advertised address. `wanted` is that address.
    pub(super) fn check(
        &self,
        wanted: &str,
        metadata: &Metadata,
        context: &Context,
        probe: Probe<'_>,
    ) -> Result<(), ClientError> {
        let mut state = self.state.lock();
        // The typed address may be that of a load balancer, so it can't stand for one of several brokers.
        let is_outdated =
            |(replaced, _): &mut (String, String)| metadata.brokers.len() > 1 || replaced != wanted;
        if let Some((_, typed)) = self.detour.lock().take_if(is_outdated) {
            *state = State::Unchecked(typed, Duration::ZERO);
        }
        let (typed, patience) = match &*state {
            State::New | State::Reachable => return Ok(()),
            State::Failed { error, at, .. } if at.elapsed() < FAILURE_AGE => return Err(error.clone()),
            State::Failed { typed, .. } => (typed.clone(), PATIENCE),
            State::Unchecked(typed, took) => (typed.clone(), PATIENCE.max(*took * 3)),
        };
        let mut advertised: Vec<_> = metadata.brokers.iter().map(Broker::address).collect();
        advertised.sort_by_key(|address| address != wanted);
        check_distinct(&advertised, context)?;
        let cause =
            if advertised.contains(&typed) { None } else { probe(advertised.clone(), patience).err() };
        let is_slow = |cause: &ClientError| {
            cause.kind() == ErrorKind::TimedOut
                && advertised.len() > 1
                && advertised.iter().any(|one| context.has_connected(one))
        };
        if let Some(cause) = cause.filter(|cause| !is_slow(cause)) {
            // If the typed address fails too, the cluster is down and may come back.
            let outage = probe(vec![typed.clone()], patience).err();
            if let Some(error) =
                outage.or_else(|| (advertised.len() > 1).then(|| unreachable(&typed, &advertised, &cause)))
            {
                *state = State::Failed { typed, error: error.clone(), at: Instant::now() };
                return Err(error);
            }
            tracing::warn!(
                "the only broker advertises {wanted}, but topicfs uses {typed} instead: {}",
                cause.reason()
            );
            *self.detour.lock() = Some((wanted.to_owned(), typed));
        }
        *state = State::Reachable;
        Ok(())
    }
}

/// Without TLS, a listener can't tell which broker is meant. The wrong one would answer `NOT_LEADER_OR_FOLLOWER` forever.
fn check_distinct(advertised: &[String], context: &Context) -> Result<(), ClientError> {
    let mut seen = HashMap::new();
    for address in advertised.iter().filter(|_| context.settings.security.tls.is_none()) {
        let target = context.settings.route.target(address);
        if let Some(other) = seen.insert(target.clone(), address).filter(|other| *other != address) {
            let reason = format!(
                "connect_to maps both {other} and {address} to {target}; each broker needs its own address"
            );
            return Err(ClientError::new(ErrorKind::Other, reason));
        }
    }
    Ok(())
}

fn unreachable(typed: &str, advertised: &[String], cause: &ClientError) -> ClientError {
    const MOST_SHOWN: usize = 6;
    let shown =
        advertised.iter().take(MOST_SHOWN).map(|address| format!("-o connect_to={address}=HOST:PORT"));
    let more = if advertised.len() > MOST_SHOWN { " ..." } else { "" };
    let reason = format!(
        "{typed} answers, but its {} brokers advertise addresses that can't be used from here ({cause}). Use \
         -o ssh=USER@HOST or -o proxy=socks5://HOST:PORT, or forward a port to each broker and add {}{more}",
        advertised.len(),
        shown.collect::<Vec<_>>().join(" ")
    );
    ClientError::new(cause.kind(), reason).lasting()
}
