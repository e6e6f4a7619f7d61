//! Questions that every broker answers for itself.

use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, ErrorKind};
use super::metadata::{Broker, BrokerId};

/// What the brokers have answered, and the errors of those that couldn't.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partial<T> {
    /// The answers of all brokers together.
    pub found: Vec<T>,
    /// One error for each broker whose part is missing.
    pub errors: Vec<ClientError>,
}

impl Cluster {
    /// Calls `ask` for all running brokers at the same time, and again for those with an error that passes.
    pub(super) fn each_broker<T: Send>(
        &self,
        api: &str,
        ask: impl Fn(&Attempt, BrokerId) -> Result<Vec<T>, ClientError> + Sync,
    ) -> Result<Partial<T>, ClientError> {
        let deadline = self.deadline();
        let metadata = self.metadata()?;
        let ask = |broker: &Broker| {
            self.repeat(deadline, |attempt| ask(attempt, broker.id))
                .map_err(|error| error.in_request(api, None).at_broker(&broker.address()))
        };
        let answers: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> = metadata.brokers.iter().map(|broker| scope.spawn(|| ask(broker))).collect();
            threads.into_iter().map(std::thread::ScopedJoinHandle::join).collect()
        });
        let mut partial = Partial { found: Vec::new(), errors: Vec::new() };
        for answer in answers {
            match answer {
                Ok(Ok(found)) => partial.found.extend(found),
                Ok(Err(error)) => partial.errors.push(error),
                Err(_) => partial.errors.push(ClientError::new(
                    ErrorKind::Other,
                    "internal error: the request's thread panicked",
                )),
            }
        }
        Ok(partial)
    }
}
