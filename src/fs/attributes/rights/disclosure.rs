//! Decides whether `info` may show details that come from elsewhere: transactional ids from `__transaction_state`, and
//! configs from `__cluster_metadata` and `server.properties`. It also decides whether records are decoded with `_schemas`.
//!
//! A file has the same content for all its readers. So a detail is left out unless all of them may read its origin.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::permissions::{has_no_reader_beyond, lets_all_read};
use crate::format::uuid::Uuid;
use crate::fs::attributes::rights::{Origin, Rights};
use crate::fs::call::Call;
use crate::log::metadata::Layer;
use crate::opened::metadata;
use crate::opened::options::Access;
use crate::view::reports::configs::{ConfigRow, ConfigSource};

/// Whether everybody who may read `own` through the mount may also read `other`.
pub(crate) fn may_tell(call: &Call<'_>, rights: &Rights, own: &Origin, other: &Origin) -> bool {
    // Without permissions from local files, only the user who mounted has access. All nodes of an archive have the same.
    if call.options.sharing.access == Access::OwnerOnly
        || !call.source.has_local_files()
        || !call.source.archives.is_empty()
    {
        return true;
    }
    let (Some(own), Some(other)) = (rights.permissions_of(call, own), rights.permissions_of(call, other))
    else {
        return false;
    };
    other.iter().all(|limit| lets_all_read(limit) || own.iter().any(|one| has_no_reader_beyond(one, limit)))
}

/// Keeps the schemas in the registry's topic from the readers of `topic`, unless all of them may read it. The kernel looks up a
/// directory before any file in it, so the look-up of a directory calls this.
pub(crate) fn limit_schemas(call: &Call<'_>, rights: &Rights, topic: &Arc<str>) {
    let registry = &*call.options.schemas_topic;
    if call.options.sharing.access != Access::OwnerOnly && call.tree().topics.contains_key(registry) {
        let is_allowed =
            may_tell(call, rights, &Origin::Topic(topic.clone()), &Origin::Topic(registry.into()));
        call.schemas_of(topic).allow_registry_topic(is_allowed);
    }
}

/// Returns the topic's id in the cluster and its configs, as far as the readers of `own` may know them.
pub(crate) fn configs_for(
    call: &Call<'_>,
    rights: &Rights,
    topic: &str,
    own: &Origin,
) -> (Option<Uuid>, BTreeMap<String, ConfigRow>) {
    let configs = metadata::configs_to_show(call.opened, topic);
    let has_metadata = may_tell(call, rights, own, &Origin::Metadata);
    let has_all = has_metadata && may_tell(call, rights, own, &Origin::ServerProperties);
    let mut rows = configs.rows().clone();
    // A default would tell that no closed file sets the config.
    rows.retain(|_, row| match row.source {
        ConfigSource::Mount => true,
        ConfigSource::Cluster(Layer::Topic | Layer::Broker | Layer::AllBrokers) => has_metadata,
        ConfigSource::Cluster(_) | ConfigSource::Default => has_all,
    });
    (configs.id.filter(|_| has_metadata), rows)
}
