//! Requests about many topics or groups, each of which gets a result of its own.

use std::collections::HashMap;

use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, unanswered};

/// A broker's result for each name.
pub(super) type ByName<T> = HashMap<String, Result<T, ClientError>>;

impl Cluster {
    /// Calls `ask` for all items, and again for those with an error that passes. The results have their order.
    pub(super) fn about_each<I, T>(
        &self,
        api: &str,
        items: &[&I],
        name_of: fn(&I) -> &String,
        ask: impl Fn(&Attempt, &[&I]) -> Result<ByName<T>, ClientError>,
    ) -> Vec<Result<T, ClientError>> {
        let mut results = ByName::new();
        let mut open = items.to_vec();
        let finished = self.repeat(self.deadline(), |attempt| {
            let answers = ask(attempt, &open)?.into_iter();
            results
                .extend(answers.map(|(name, one)| (name, one.map_err(|error| attempt.name_broker(error)))));
            let passing =
                |item: &I| results.get(name_of(item))?.as_ref().err().filter(|error| error.is_passing());
            open.retain(|item| passing(item).is_some());
            open.first().and_then(|item| passing(item)).cloned().map_or(Ok(()), Err)
        });
        let unknown = finished.err().unwrap_or_else(unanswered);
        let results = items.iter().map(|item| {
            let result = results.remove(name_of(item)).unwrap_or_else(|| Err(unknown.clone()));
            result.map_err(|error| error.in_request(api, Some(name_of(item))))
        });
        results.collect()
    }
}
