//! Requests that every broker answers alike, such as `Metadata`.
//!
//! A broker that hangs looks like a slow one until the time limit. So after a short wait the next broker gets the
//! request too, and the first answer counts. The broker that has answered is asked first from then on.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::api::Api;
use super::cluster::Cluster;
use super::error::{ClientError, ErrorCode, ErrorKind, unanswered};
use super::time_limit::TimeLimit;

/// The wait before a second broker gets the request. It doubles for each further broker, so that a slow cluster gets
/// few additional requests.
const HEAD_START: Duration = Duration::from_millis(250);

/// Sends a request to an address, and keeps the answer for the caller.
type Ask = Arc<dyn Fn(&str) -> Result<(), ClientError> + Send + Sync>;

impl Cluster {
    /// Returns an answer that `accept` takes. Several brokers may get the request, so repeating it must be harmless.
    pub(super) fn ask_any<R, T: Send + 'static>(
        &self,
        request: &R,
        limit: &TimeLimit,
        accept: fn(R::Answer) -> Result<T, ClientError>,
    ) -> Result<T, ClientError>
    where
        R: Api + Clone + Send + Sync + 'static,
    {
        self.ask_any_of(self.addresses(), request, limit, accept)
    }

    /// Like [`Self::ask_any`], for the brokers at these addresses.
    pub(super) fn ask_any_of<R, T: Send + 'static>(
        &self,
        addresses: Vec<String>,
        request: &R,
        limit: &TimeLimit,
        accept: fn(R::Answer) -> Result<T, ClientError>,
    ) -> Result<T, ClientError>
    where
        R: Api + Clone + Send + Sync + 'static,
    {
        let accepted = Arc::new(Mutex::new(None));
        let (cluster, request, slot, own_limit) =
            (self.clone(), request.clone(), accepted.clone(), limit.clone());
        let ask = move |address: &str| {
            let answer = accept(cluster.ask_at(address, &request, &own_limit)?)?;
            *slot.lock() = Some(answer);
            Ok(())
        };
        self.race(addresses, &(Arc::new(ask) as Ask), limit)?;
        accepted.lock().take().ok_or_else(unanswered)
    }

    /// Calls `ask` for one broker after the other, until one call succeeds or fails for good.
    fn race(&self, addresses: Vec<String>, ask: &Ask, limit: &TimeLimit) -> Result<(), ClientError> {
        let mut addresses = addresses.into_iter();
        let (sender, answers) = mpsc::channel();
        let (mut head_start, mut under_way) = (HEAD_START, 0_usize);
        let mut failure = ClientError::unanswered("no broker has answered in time");
        loop {
            if let Some(address) = addresses.next().filter(|_| Instant::now() < limit.end()) {
                let (ask, sender) = (ask.clone(), sender.clone());
                let ask = move || {
                    let answer = ask(&address).map_err(|error| error.at_broker(&address));
                    // Another broker may have been faster.
                    let _ = sender.send((address, answer));
                };
                let spawned = std::thread::Builder::new().name("any-broker".into()).spawn(ask);
                spawned.map_err(|error| {
                    ClientError::new(ErrorKind::Other, format!("can't start a thread: {error}"))
                })?;
                under_way += 1;
            } else if under_way == 0 || Instant::now() > limit.end() + HEAD_START {
                return Err(failure);
            }
            let Ok((address, answer)) = answers.recv_timeout(head_start.min(limit.remaining() + HEAD_START))
            else {
                head_start = if addresses.len() > 0 { head_start * 2 } else { HEAD_START };
                continue;
            };
            under_way -= 1;
            match answer {
                Err(error) if error.is_passing() => failure = error,
                // One wrong address says nothing about the other brokers.
                Err(error) if error.code() == Some(ErrorCode::INCONSISTENT_CLUSTER_ID) => failure = error,
                result => return result.inspect(|()| self.prefer(address)),
            }
        }
    }
}
