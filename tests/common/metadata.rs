//! A data directory of a KRaft node, with cluster metadata that a test writes record by record.

use std::fs;
use std::path::Path;

use kafka_protocol::records::Compression;
use tempfile::TempDir;

use super::batches::{self, Plan};
use super::shown::ShownRecord;

#[derive(Debug)]
pub struct MetadataDirectory {
    directory: TempDir,
    next: i64,
}

impl MetadataDirectory {
    /// Creates the directory for node 7, with no metadata yet.
    pub fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("__cluster_metadata-0")).unwrap();
        let meta = "version=1\nnode.id=7\ncluster.id=AAAAAAAAAAAAAAAAAAAAfw\n";
        fs::write(directory.path().join("meta.properties"), meta).unwrap();
        Self { directory, next: 0 }
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Appends a batch of records.
    pub fn append(&mut self, values: &[Vec<u8>]) {
        let record = |(offset, value): (i64, &Vec<u8>)| ShownRecord::new(offset, 1, value.clone());
        let records: Vec<_> = (self.next..).zip(values).map(record).collect();
        self.next += i64::try_from(values.len()).unwrap();
        let log = self.path().join("__cluster_metadata-0/00000000000000000000.log");
        let mut bytes = fs::read(&log).unwrap_or_default();
        for entry in batches::encode(&Plan::of(records, Compression::None)) {
            bytes.extend(entry.bytes);
        }
        fs::write(&log, bytes).unwrap();
    }
}

fn compact(text: &str) -> Vec<u8> {
    [&[u8::try_from(text.len() + 1).unwrap()][..], text.as_bytes()].concat()
}

/// Encodes a TopicRecord. All bytes of the topic id are `id`.
pub fn topic(name: &str, id: u8) -> Vec<u8> {
    [&[1, 2, 0][..], &compact(name), &[id; 16], &[0]].concat()
}

/// Encodes the PartitionRecord of a topic's partition 0. All replicas are in sync, and the first one leads.
pub fn partition(topic_id: u8, replicas: &[i32]) -> Vec<u8> {
    let mut list = vec![u8::try_from(replicas.len() + 1).unwrap()];
    list.extend(replicas.iter().flat_map(|id| id.to_be_bytes()));
    [&[1, 3, 0, 0, 0, 0, 0][..], &[topic_id; 16], &list, &list, &[1, 1], &list[1..5], &[0; 9]].concat()
}

/// Encodes a RemoveTopicRecord.
pub fn removal_of_topic(id: u8) -> Vec<u8> {
    [&[1, 9, 0][..], &[id; 16], &[0]].concat()
}

/// Encodes a ConfigRecord. `kind` is 2 for a topic and 4 for a broker.
pub fn config(kind: u8, resource: &str, name: &str, value: Option<&str>) -> Vec<u8> {
    let value = value.map_or_else(|| vec![0], compact);
    [&[1, 4, 0, kind][..], &compact(resource), &compact(name), &value, &[0]].concat()
}

/// Encodes a record without fields, such as the begin and end records of metadata transactions.
pub fn marker(kind: u8) -> Vec<u8> {
    vec![1, kind, 0, 0]
}

/// Encodes the beginning of a RegisterBrokerRecord, which is all that topicfs reads.
pub fn broker(id: i32) -> Vec<u8> {
    [&[1, 0, 4][..], &id.to_be_bytes(), &[0]].concat()
}
