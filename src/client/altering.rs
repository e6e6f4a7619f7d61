//! Creates topics, and changes their configurations and their numbers of partitions.

use std::collections::BTreeMap;

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::admin::{Intent, TOPIC, controller};
use super::api::Api;
use super::cluster::{Attempt, Cluster};
use super::error::{ClientError, ErrorKind, check_explained, unanswered};
use crate::units::PartitionId;

const SET: i8 = 0;
const DELETE: i8 = 1;
/// A controller refuses a request that makes more than 10,000 records of metadata.
const RECORDS_PER_REQUEST: usize = 1000;

/// New values by name. `None` goes back to the brokers' default.
pub(crate) type ConfigChanges = BTreeMap<String, Option<String>>;

/// A topic to create. `None` takes the brokers' default.
#[derive(Debug)]
pub(crate) struct WantedTopic {
    pub(crate) name: String,
    pub(crate) partitions: Option<PartitionId>,
    pub(crate) replicas: Option<i16>,
    pub(crate) configs: BTreeMap<String, String>,
}

/// A new topic with the brokers' defaults. They tell these from Kafka 2.4 on, to a user with the right `DESCRIBE_CONFIGS`.
#[derive(Debug)]
pub(crate) struct GrantedTopic {
    pub(crate) replicas: Option<i16>,
    pub(crate) configs: BTreeMap<String, String>,
}

impl Cluster {
    /// Creates a topic. Without a number of partitions or replicas, the broker's defaults apply, which needs
    /// Kafka 2.4.
    ///
    /// # Errors
    /// If the broker refuses it, for example with `TOPIC_ALREADY_EXISTS`.
    pub fn create_topic(
        &self,
        topic: &str,
        partitions: Option<i32>,
        replicas: Option<i16>,
        configs: &[(&str, &str)],
    ) -> Result<(), ClientError> {
        self.request_topic(topic, partitions, replicas, configs, Intent::Change).map(drop)
    }

    /// Like [`Self::create_topic`]. From Kafka 2.4 on, it returns the topic's whole configuration to a user who may see that.
    pub(crate) fn request_topic(
        &self,
        topic: &str,
        partitions: Option<i32>,
        replicas: Option<i16>,
        configs: &[(&str, &str)],
        intent: Intent,
    ) -> Result<BTreeMap<String, String>, ClientError> {
        let configs = configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let wanted = WantedTopic { name: topic.to_owned(), partitions, replicas, configs };
        Ok(self.request_topics(&[wanted], intent).pop().ok_or_else(unanswered)??.configs)
    }

    /// Creates topics in few requests. The results have their order.
    pub(crate) fn request_topics(
        &self,
        topics: &[WantedTopic],
        intent: Intent,
    ) -> Vec<Result<GrantedTopic, ClientError>> {
        let ask = |attempt: &Attempt, topics: &[&WantedTopic]| {
            let request = CreateTopicsRequest::default()
                .with_topics(topics.iter().copied().map(creatable).collect())
                .with_timeout_ms(i32::try_from(self.timeout().as_millis()).unwrap_or(i32::MAX))
                .with_validate_only(intent == Intent::Validate);
            let answer = self.ask(attempt, controller(&attempt.metadata), &request)?;
            Ok(answer.topics.iter().map(|result| (result.name.to_string(), granted(result))).collect())
        };
        let records =
            |topic: &WantedTopic| topic.configs.len() + topic.partitions.unwrap_or(1).unsigned_abs() as usize;
        let send = |part: &Vec<_>| self.about_each(CreateTopicsRequest::NAME, part, |topic| &topic.name, ask);
        by_request(topics, records).iter().flat_map(send).collect()
    }

    /// Applies all changes of a topic, or none. The results have the order of the topics. This needs Kafka 2.3.
    pub(crate) fn alter_configs(
        &self,
        topics: &[(String, ConfigChanges)],
        intent: Intent,
    ) -> Vec<Result<(), ClientError>> {
        let ask = |attempt: &Attempt, topics: &[&(String, ConfigChanges)]| {
            let request = IncrementalAlterConfigsRequest::default()
                .with_resources(topics.iter().copied().map(alterable).collect())
                .with_validate_only(intent == Intent::Validate);
            let answer = self.ask(attempt, controller(&attempt.metadata), &request)?;
            let results = answer.responses.iter().map(|result| {
                let checked = check_explained(result.error_code, result.error_message.as_deref());
                // A plan also asks about topics that don't exist yet.
                let checked =
                    if intent == Intent::Validate { checked.map_err(ClientError::lasting) } else { checked };
                (result.resource_name.to_string(), checked)
            });
            Ok(results.collect())
        };
        let send = |part: &Vec<_>| {
            self.about_each(IncrementalAlterConfigsRequest::NAME, part, |(name, _)| name, ask)
        };
        by_request(topics, |(_, changes)| changes.len()).iter().flat_map(send).collect()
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

/// Divides topics among requests. `records` counts the records of metadata that a topic makes, apart from its own.
fn by_request<T>(topics: &[T], records: impl Fn(&T) -> usize) -> Vec<Vec<&T>> {
    let mut requests: Vec<Vec<&T>> = Vec::new();
    let mut left = 0;
    for topic in topics {
        let needed = 1 + records(topic);
        match requests.last_mut().filter(|_| needed <= left) {
            Some(open) => open.push(topic),
            None => {
                requests.push(vec![topic]);
                left = RECORDS_PER_REQUEST;
            }
        }
        left = left.saturating_sub(needed);
    }
    requests
}

fn creatable(topic: &WantedTopic) -> CreatableTopic {
    let config = |(name, value): (String, String)| {
        CreatableTopicConfig::default().with_name(name.into()).with_value(Some(value.into()))
    };
    CreatableTopic::default()
        .with_name(StrBytes::from_string(topic.name.clone()).into())
        .with_num_partitions(topic.partitions.unwrap_or(-1))
        .with_replication_factor(topic.replicas.unwrap_or(-1))
        .with_configs(topic.configs.clone().into_iter().map(config).collect())
}

fn granted(result: &CreatableTopicResult) -> Result<GrantedTopic, ClientError> {
    // After a time-out the controller goes on creating the topic, and would refuse a second request.
    check_explained(result.error_code, result.error_message.as_deref())
        .map_err(|error| if error.kind() == ErrorKind::TimedOut { error.lasting() } else { error })?;
    let configs = result.configs.iter().flatten();
    Ok(GrantedTopic {
        replicas: Some(result.replication_factor).filter(|replicas| *replicas > 0),
        configs: configs
            .filter_map(|one| Some((one.name.to_string(), one.value.as_ref()?.to_string())))
            .collect(),
    })
}

fn alterable((topic, changes): &(String, ConfigChanges)) -> AlterConfigsResource {
    let configs = changes.clone().into_iter().map(|(name, value)| {
        AlterableConfig::default()
            .with_name(name.into())
            .with_config_operation(if value.is_some() { SET } else { DELETE })
            .with_value(value.map(StrBytes::from_string))
    });
    AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(topic.clone().into())
        .with_configs(configs.collect())
}
