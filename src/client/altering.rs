//! Changes the configuration and the number of partitions of a topic.

use std::collections::BTreeMap;

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{CreatePartitionsRequest, IncrementalAlterConfigsRequest};
use kafka_protocol::protocol::StrBytes;

use super::admin::{Intent, TOPIC, controller};
use super::api::Api;
use super::cluster::Cluster;
use super::error::{ClientError, check_explained, unanswered};
use crate::units::PartitionId;

const SET: i8 = 0;
const DELETE: i8 = 1;

/// New values by name. `None` goes back to the brokers' default.
pub(crate) type ConfigChanges = BTreeMap<String, Option<String>>;

impl Cluster {
    /// Applies all changes or none. This needs Kafka 2.3.
    pub(crate) fn alter_configs(
        &self,
        topic: &str,
        changes: &ConfigChanges,
        intent: Intent,
    ) -> Result<(), ClientError> {
        let configs = changes.clone().into_iter().map(|(name, value)| {
            AlterableConfig::default()
                .with_name(name.into())
                .with_config_operation(if value.is_some() { SET } else { DELETE })
                .with_value(value.map(StrBytes::from_string))
        });
        let resource = AlterConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(topic.to_owned().into())
            .with_configs(configs.collect());
        let request = IncrementalAlterConfigsRequest::default()
            .with_resources(vec![resource])
            .with_validate_only(intent == Intent::Validate);
        let altered = self.repeat(self.deadline(), |attempt| {
            let answer = self.ask(attempt, controller(&attempt.metadata), &request)?;
            let result = answer.responses.first().ok_or_else(unanswered)?;
            let checked = check_explained(result.error_code, result.error_message.as_deref());
            // A plan also asks about topics that don't exist yet.
            if intent == Intent::Validate { checked.map_err(ClientError::lasting) } else { checked }
        });
        altered.map_err(|error| error.in_request(IncrementalAlterConfigsRequest::NAME, Some(&topic)))
    }

    /// Adds partitions until the topic has `count`.
    pub(crate) fn add_partitions(
        &self,
        topic: &str,
        count: PartitionId,
        intent: Intent,
    ) -> Result<(), ClientError> {
        let wanted = CreatePartitionsTopic::default()
            .with_name(StrBytes::from_string(topic.to_owned()).into())
            .with_count(count)
            .with_assignments(None);
        let request = CreatePartitionsRequest::default()
            .with_topics(vec![wanted])
            .with_timeout_ms(i32::try_from(self.timeout().as_millis()).unwrap_or(i32::MAX))
            .with_validate_only(intent == Intent::Validate);
        let added = self.repeat(self.deadline(), |attempt| {
            let answer = self.ask(attempt, controller(&attempt.metadata), &request)?;
            let result = answer.results.first().ok_or_else(unanswered)?;
            check_explained(result.error_code, result.error_message.as_deref())
        });
        added.map_err(|error| error.in_request(CreatePartitionsRequest::NAME, Some(&topic)))
    }
}
