//! Configurations of topics, and sizes of replicas.

use std::collections::HashMap;

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use kafka_protocol::protocol::StrBytes;

use super::cluster::Cluster;
use super::error::{ClientError, check, check_explained, unanswered};
use super::metadata::{BrokerId, Metadata};
use super::partial::Partial;
use crate::units::TopicPartition;

/// The number of topics among the resources of `DescribeConfigs`.
pub(super) const TOPIC: i8 = 2;
/// The configuration of a topic takes about 2 kB in an answer.
const TOPICS_PER_REQUEST: usize = 1000;

/// Whether a request changes the cluster, or only asks if it could.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent {
    Change,
    Validate,
}

/// A value of a topic's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// For example `retention.ms`.
    pub name: String,
    /// `None` if the value is secret or not set.
    pub value: Option<String>,
    /// The level at which the value is set.
    pub source: ConfigSource,
}

/// Where the value of a configuration comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigSource {
    /// The topic's own configuration.
    Topic,
    /// A dynamic configuration of the broker.
    Broker,
    /// A dynamic configuration of all brokers.
    AllBrokers,
    /// The broker's `server.properties`.
    File,
    /// Kafka's default.
    Default,
    /// A source that this version doesn't know, with Kafka's number.
    Other(i8),
}

/// A copy of a partition on a broker's disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    /// The partition.
    pub partition: TopicPartition,
    /// The data directory on the broker.
    pub directory: String,
    /// The size of its segments in bytes, without indexes.
    pub size: u64,
    /// Whether the copy will replace another one on the same broker when it is complete.
    pub is_future: bool,
}

impl Cluster {
    /// The configuration of a topic: all values, also those that are defaults.
    ///
    /// # Errors
    /// Of the kind `Gone` if there is no such topic, `NotAuthorized` without the right `DescribeConfigs`.
    pub fn configs(&self, topic: &str) -> Result<Vec<Config>, ClientError> {
        let request = DescribeConfigsRequest::default().with_resources(vec![resource(topic)]);
        let configs = |answer: DescribeConfigsResponse| {
            configs_in(answer.results.into_iter().next().ok_or_else(unanswered)?)
        };
        self.repeat(self.deadline(), |attempt| self.ask_any(&request, &attempt.limit, configs))
            .map_err(|error| error.in_request("DescribeConfigs", Some(&topic)))
    }

    /// Like [`Self::configs`], for many topics in one request.
    pub(crate) fn configs_of_all(
        &self,
        topics: &[&str],
    ) -> Result<HashMap<String, Result<Vec<Config>, ClientError>>, ClientError> {
        let mut all = HashMap::new();
        for topics in topics.chunks(TOPICS_PER_REQUEST) {
            let request = DescribeConfigsRequest::default()
                .with_resources(topics.iter().copied().map(resource).collect());
            let answer = self.repeat(self.deadline(), |attempt| self.ask_any(&request, &attempt.limit, Ok));
            let results = answer.map_err(|error| error.in_request("DescribeConfigs", None))?.results;
            all.extend(
                results.into_iter().map(|result| (result.resource_name.to_string(), configs_in(result))),
            );
        }
        Ok(all)
    }

    /// Returns the configurations of topics as each broker knows them. Brokers learn of a change one by one.
    pub(crate) fn configs_at_each_broker(
        &self,
        topics: &[&str],
    ) -> Result<Partial<(String, Vec<Config>)>, ClientError> {
        let request =
            DescribeConfigsRequest::default().with_resources(topics.iter().copied().map(resource).collect());
        self.each_broker("DescribeConfigs", |attempt, broker| {
            let results = self.ask(attempt, broker, &request)?.results.into_iter();
            results.map(|result| Ok((result.resource_name.to_string(), configs_in(result)?))).collect()
        })
    }

    /// Returns some configurations of many topics, by topic and name, in one request. Topics that the user may not ask about
    /// are missing.
    pub(crate) fn some_configs(
        &self,
        topics: &[&str],
        names: &[&'static str],
    ) -> Result<HashMap<String, HashMap<String, String>>, ClientError> {
        let names: Vec<_> = names.iter().copied().map(StrBytes::from_static_str).collect();
        let resources =
            topics.iter().map(|topic| resource(topic).with_configuration_keys(Some(names.clone())));
        let request = DescribeConfigsRequest::default().with_resources(resources.collect());
        let configs = |answer: DescribeConfigsResponse| {
            let allowed = answer.results.into_iter().filter(|result| result.error_code == 0);
            let by_topic = allowed.map(|result| {
                let values = result
                    .configs
                    .into_iter()
                    .filter_map(|one| Some((one.name.to_string(), one.value?.to_string())));
                (result.resource_name.to_string(), values.collect())
            });
            Ok(by_topic.collect())
        };
        self.repeat(self.deadline(), |attempt| self.ask_any(&request, &attempt.limit, configs))
            .map_err(|error| error.in_request("DescribeConfigs", None))
    }

    /// The replicas on a broker, with their sizes. Replicas in offline directories are missing.
    ///
    /// # Errors
    /// If the broker doesn't answer, or the user may not describe the cluster.
    pub fn log_dirs(&self, broker: BrokerId) -> Result<Vec<Replica>, ClientError> {
        let request = DescribeLogDirsRequest::default().with_topics(None);
        self.repeat(self.deadline(), |attempt| replicas(self.ask(attempt, broker, &request)?))
            .map_err(|error| error.in_request("DescribeLogDirs", None))
    }
}

impl ConfigSource {
    const fn of(number: i8) -> Self {
        match number {
            1 => Self::Topic,
            2 => Self::Broker,
            3 => Self::AllBrokers,
            4 => Self::File,
            5 => Self::Default,
            other => Self::Other(other),
        }
    }
}

/// Returns the broker that takes changes of topics.
pub(super) fn controller(metadata: &Metadata) -> BrokerId {
    metadata.controller.or(metadata.brokers.first().map(|broker| broker.id)).unwrap_or(-1)
}

fn configs_in(result: DescribeConfigsResult) -> Result<Vec<Config>, ClientError> {
    // Every broker knows all topics, so a missing one isn't a matter of time.
    check_explained(result.error_code, result.error_message.as_deref()).map_err(ClientError::lasting)?;
    let configs = result.configs.into_iter().map(|config| Config {
        name: config.name.to_string(),
        value: config.value.map(|value| value.to_string()),
        source: ConfigSource::of(config.config_source),
    });
    Ok(configs.collect())
}

/// Asks for all configurations of a topic.
fn resource(topic: &str) -> DescribeConfigsResource {
    DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configuration_keys(None)
}

fn replicas(answer: DescribeLogDirsResponse) -> Result<Vec<Replica>, ClientError> {
    let mut replicas = Vec::new();
    check(answer.error_code)?;
    for directory in answer.results {
        for topic in directory.topics {
            replicas.extend(topic.partitions.iter().map(|one| Replica {
                partition: TopicPartition { topic: topic.name.to_string(), partition: one.partition_index },
                directory: directory.log_dir.to_string(),
                size: u64::try_from(one.partition_size).unwrap_or(0),
                is_future: one.is_future_key,
            }));
        }
    }
    Ok(replicas)
}
