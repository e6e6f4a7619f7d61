//! Topic ids and configurations that a source reports itself.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::log::source::services::{TopicConfigs, TopicInCluster};

/// Configurations that are older than this are requested again.
const AGE: Duration = Duration::from_secs(2);

/// Caches the configurations of recently requested topics.
#[derive(Debug)]
pub(super) struct ReportedConfigs {
    source: Arc<dyn TopicConfigs>,
    topics: Mutex<HashMap<String, (TopicInCluster, Instant)>>,
}

impl ReportedConfigs {
    pub(super) fn new(source: Arc<dyn TopicConfigs>) -> Self {
        Self { source, topics: Mutex::default() }
    }

    /// Returns the id and the configurations of a topic, without configurations that the user may not see.
    pub(super) fn of_topic(&self, topic: &str) -> TopicInCluster {
        self.topics.lock().retain(|_, (_, at)| at.elapsed() < AGE);
        if let Some((known, _)) = self.topics.lock().get(topic) {
            return known.clone();
        }
        let answer = self.source.topic(topic);
        self.topics.lock().insert(topic.to_owned(), (answer.clone(), Instant::now()));
        answer
    }
}
