//! Names the record that a destination refuses, its true limit, and the way to lift that.

use super::loading::Step;
use super::writing::Transfer;
use crate::write::append::appender::AppendError;
use crate::write::append::load::Stored;
use crate::write::append::topic_producer::{code, is_content_refused};

impl Transfer<'_> {
    /// Returns `None` unless a record itself is the cause of the failure.
    pub(super) fn explain_refusal(&self, stored: &Stored, steps: &[Step]) -> Option<String> {
        let cause = match stored.error.as_ref()? {
            AppendError::TooLarge { limit } if self.destination.cluster.is_none() => {
                format!(
                    "record too large: max.message.bytes is {limit}; raise -o max.message.bytes and segment.bytes"
                )
            }
            AppendError::TooLarge { limit } => self.too_large(limit + 1),
            error @ AppendError::RequestTooLarge { .. } => error.to_string(),
            AppendError::Cluster(error) if error.code() == Some(code::INVALID_TIMESTAMP) => {
                let limits =
                    ["after", "before"].map(|side| format!("message.timestamp.{side}.max.ms={}", i64::MAX));
                format!("{error}; {}", self.advice(&limits.join(",")))
            }
            AppendError::Cluster(error) if is_content_refused(error) => error.to_string(),
            _ => return None,
        };
        let id = stored.failed_partition?;
        let ranges = steps.iter().filter(|step| step.id == id).flat_map(|step| &step.records.0);
        let index = usize::try_from(stored.partitions.get(&id)?.records).ok()?;
        let offset = ranges.flat_map(|range| range.start.0..range.end.0).nth(index)?;
        Some(format!(
            "{} refuses the record at offset {offset} of {}/{id}: {cause}",
            self.topic, self.source.topic
        ))
    }

    fn too_large(&self, bytes: usize) -> String {
        let configs = self.destination.own_configs(self.topic).configs;
        let exceeded = ["max.message.bytes", "segment.bytes"].into_iter().find_map(|name| {
            let limit: usize = configs.get(name)?.0.parse().ok()?;
            (limit < bytes).then_some((name, format!("{name} = {limit}")))
        });
        let (name, limit) = exceeded.unwrap_or(("max.message.bytes", "the topic accepts".to_owned()));
        format!(
            "it needs {bytes} bytes, which is more than {limit}; {}",
            self.advice(&format!("{name}=BYTES"))
        )
    }

    fn advice(&self, configs: &str) -> String {
        format!("`kafka-configs --alter --topic {} --add-config {configs}` allows it", self.topic)
    }
}
