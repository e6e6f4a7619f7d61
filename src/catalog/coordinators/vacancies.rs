//! Finds the parts of `__consumer_offsets` that no broker of a live cluster coordinates.
//!
//! A broker that has failed to load a partition still leads it, and lists its other groups without an error. Only a question about
//! a group of that partition shows the fault. So each partition without a listed group is asked for a made-up one.

use std::collections::BTreeSet;

use crate::catalog::coordinators::entries::OFFSETS_TOPIC;
use crate::catalog::coordinators::spread::{Spread, Undescribed};
use crate::client::probes::{HIDDEN_PARTITIONS, probe_names};
use crate::client::{ClientError, Cluster, Group};

pub(super) const VACANCY: &str = "a partition of __consumer_offsets has no coordinator. It is offline, or its \
    broker can't load it; see the brokers' logs";
pub(super) const NO_COORDINATOR: &str = "no group has a coordinator: the cluster has never had a group, or all \
    coordinators are unavailable. To tell which, the user needs the DESCRIBE ACL on \
    __consumer_offsets";
const EMPTY_OR_VACANT: &str = "the cluster has never had a group, or this one has no coordinator. To tell \
    which, the user needs the DESCRIBE ACL on __consumer_offsets";

/// Adds the partitions without a coordinator to `spread`. Returns whether there are any.
pub(super) fn add_all(cluster: &Cluster, listed: &[Group], spread: &mut Spread) -> Result<bool, ClientError> {
    let Some(count) = spread.count else { return Ok(false) };
    let mut settled: BTreeSet<_> =
        listed.iter().filter_map(|group| spread.partition_of(&group.name)).collect();
    settled.extend(&spread.missing);
    let mut names = probe_names(if count == 0 { HIDDEN_PARTITIONS } else { count as usize });
    names.retain(|name| spread.partition_of(name).is_none_or(|own| !settled.contains(&own)));
    if names.is_empty() || cluster.may_hide_groups() {
        return Ok(false);
    }
    let mut vacant = cluster.coordinators_of(&names)?;
    vacant.retain(|_, owner| owner.is_err());
    // A cluster has no coordinator before its first group.
    let is_new = count == 0 && listed.is_empty() && vacant.len() == names.len();
    if vacant.is_empty() || is_new {
        return Ok(false);
    }
    vacant.keys().for_each(|name| add_partition_of(name, spread));
    Ok(true)
}

/// Whether a cluster looks new to a user who can't tell that from the failure of all coordinators.
pub(super) fn may_all_be_vacant(cluster: &Cluster, listed: &[Group], spread: &Spread) -> bool {
    listed.is_empty()
        && spread.count == Some(0)
        && !cluster.may_hide_groups()
        && cluster.coordinators_of(&probe_names(1)).is_ok_and(|owners| owners.values().any(Result::is_err))
        && cluster.hides_topic(OFFSETS_TOPIC)
}

/// Adds to `spread` why a group that is not listed may exist. Returns whether its coordinator is known to be missing.
pub(super) fn add_one(
    cluster: &Cluster,
    name: &str,
    listed: &[Group],
    spread: &mut Spread,
) -> Result<bool, ClientError> {
    // Brokers list only the groups that the user may see, and don't say if there are others.
    if let Err(error) = cluster.check_group_right(name) {
        spread.undescribed.push(Undescribed { name: name.to_owned(), error });
        return Ok(false);
    }
    if spread.count.is_none() || spread.missing_for(name).is_some() {
        return Ok(false);
    }
    let Some(Err(error)) = cluster.coordinators_of(&[name.to_owned()])?.remove(name) else {
        return Ok(false);
    };
    let is_vacant = spread.count > Some(0) || !listed.is_empty() || add_all(cluster, listed, spread)?;
    if is_vacant {
        add_partition_of(name, spread);
    }
    if is_vacant || cluster.hides_topic(OFFSETS_TOPIC) {
        let error = error.because(if is_vacant { VACANCY } else { EMPTY_OR_VACANT });
        spread.undescribed.push(Undescribed { name: name.to_owned(), error });
    }
    Ok(is_vacant)
}

/// Whether a group is unknown only because the user can't tell a new cluster from one without coordinators.
pub(crate) fn may_be_new_cluster(spread: &Spread) -> bool {
    spread.undescribed.iter().any(|group| group.error.reason().ends_with(EMPTY_OR_VACANT))
}

fn add_partition_of(name: &str, spread: &mut Spread) {
    match spread.partition_of(name) {
        Some(partition) => spread.missing.push(partition),
        None => spread.count = None,
    }
    spread.missing.sort_unstable();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::coordinators::spread::partition_of;

    #[test]
    fn each_partition_has_a_made_up_group() {
        for count in (1..300).chain([1000, 10_000]) {
            let names = probe_names(count as usize);
            let partitions: BTreeSet<_> = names.iter().map(|name| partition_of(name, count)).collect();
            assert!(partitions.into_iter().eq(0..count), "{count}");
        }
    }
}
