//! `brokers.tsv` and `brokers.jsonl` in the root of a live cluster.

use std::collections::BTreeMap;
use std::convert::Infallible;

use crate::client::{Broker, ErrorKind};
use crate::fs::call::Call;
use crate::fs::error::FsError;
use crate::fs::names::node::{Node, OverviewForm};
use crate::threads::side_by_side::Crew;
use crate::view::reports::brokers;

pub(crate) fn names(call: &Call<'_>) -> impl Iterator<Item = (&'static str, Node)> {
    let names = [
        ("brokers.jsonl", Node::Brokers(OverviewForm::Json)),
        ("brokers.tsv", Node::Brokers(OverviewForm::Text)),
    ];
    call.source.brokers().map(|_| names).into_iter().flatten()
}

pub(super) fn text(call: &Call<'_>, form: OverviewForm) -> Result<Vec<u8>, FsError> {
    let cluster = call.source.brokers().ok_or(FsError::NotFound)?;
    let metadata = cluster.metadata().map_err(|error| FsError::Source {
        path: call.source.spec.clone(),
        source: std::io::Error::other(error),
    })?;
    let mut bytes = BTreeMap::new();
    let ask = |broker: &Broker| (broker.id, cluster.log_dirs(broker.id));
    let Ok(()) = Crew::FOR_REQUESTS.each(&metadata.brokers, ask, |(id, replicas)| {
        match replicas {
            Ok(replicas) => _ = bytes.insert(id, replicas.iter().map(|replica| replica.size).sum()),
            // Most users lack the right, and the file says that the size is unknown.
            Err(error) if error.kind() == ErrorKind::NotAuthorized => {}
            Err(error) => tracing::warn!("the size of broker {id} is unknown: {error}"),
        }
        Ok::<(), Infallible>(())
    });
    let rows = brokers::rows(&metadata, &bytes);
    Ok(match form {
        OverviewForm::Text => brokers::tsv(&rows),
        OverviewForm::Json => brokers::jsonl(&rows),
    })
}
