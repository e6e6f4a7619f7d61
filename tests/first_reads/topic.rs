//! A random topic that has been in use: with gaps, transactions, late records and a deleted start.

use std::fs;
use std::path::Path;

use kafka_protocol::records::Compression;

use crate::common::batches::{self, Plan};
use crate::common::model::{Isolation, Model, Numbers, Segment, offset_index};
use crate::common::shown::ShownRecord;
use crate::common::simulated::{FIRST_TIME, SimulatedCluster};

const CODECS: [Compression; 4] =
    [Compression::None, Compression::Lz4, Compression::Zstd, Compression::Snappy];

pub struct Topic {
    pub partitions: Vec<Model>,
    pub cluster: SimulatedCluster,
}

impl Topic {
    /// It has a few megabytes, so that merges render ahead.
    pub fn random(numbers: &mut Numbers, count: usize) -> Self {
        let cluster = SimulatedCluster::start(count, 0);
        let mut partitions = Vec::new();
        for partition in 0..count {
            let bytes = (3 << 20) / count * (2 + numbers.below(3)) / 3;
            let plans = random_batches(numbers, bytes);
            let segment = |plans: &[Plan]| Segment {
                base: plans[0].base,
                entries: plans.iter().flat_map(batches::encode).collect(),
            };
            let segments = Vec::from_iter(plans.chunks(1 + plans.len() / 3).map(segment));
            cluster.with(|state| {
                plans.into_iter().for_each(|plan| state.logs[partition].append_batch(plan));
                state.logs[partition].delete_before(segments[0].base);
            });
            partitions.push(Model { segments, ..Model::default() });
        }
        Self { partitions, cluster }
    }

    pub fn write(&self, data: &Path) {
        for (number, model) in self.partitions.iter().enumerate() {
            let directory = data.join(format!("t-{number}"));
            fs::create_dir_all(&directory).unwrap();
            for segment in &model.segments {
                fs::write(directory.join(format!("{:020}.log", segment.base)), segment.bytes()).unwrap();
                fs::write(directory.join(format!("{:020}.index", segment.base)), offset_index(segment, 1))
                    .unwrap();
            }
        }
    }

    pub fn merged(&self, isolation: Isolation) -> Vec<ShownRecord> {
        merge(self.partitions.iter().map(|model| model.records(isolation)))
    }
}

/// Takes the oldest of the partitions' next records, again and again.
pub fn merge(partitions: impl Iterator<Item = Vec<ShownRecord>>) -> Vec<ShownRecord> {
    let mut rests = Vec::from_iter(partitions.map(Vec::into_iter));
    let next = || {
        rests.iter_mut().filter(|rest| rest.len() > 0).min_by_key(|rest| rest.as_slice()[0].timestamp)?.next()
    };
    std::iter::from_fn(next).collect()
}

fn random_batches(numbers: &mut Numbers, bytes: usize) -> Vec<Plan> {
    let mut plans: Vec<Plan> = Vec::new();
    let mut made = 0;
    let first = numbers.below(3) as i64 * 50;
    while made < bytes {
        let base = plans.last().map_or(first, |last| last.last + 1);
        let most = [1, 10, 10, 300][numbers.below(4)];
        let last = base + numbers.below(most) as i64;
        let step = [1, 1, 1, 7][numbers.below(4)];
        let records =
            Vec::from_iter((base..=last).step_by(step).map(|offset| random_record(numbers, offset)));
        made += records.iter().flat_map(|record| &record.value).map(Vec::len).sum::<usize>();
        let plan = Plan { last, ..Plan::of(records, CODECS[numbers.below(CODECS.len())]) };
        match numbers.below(4) {
            0 => plans.extend([
                Plan { producer: 7, is_transactional: true, ..plan },
                Plan::marker(last + 1, 7, numbers.below(2) == 0),
            ]),
            _ => plans.push(plan),
        }
    }
    plans
}

fn random_record(numbers: &mut Numbers, offset: i64) -> ShownRecord {
    let padding = if numbers.below(2000) == 0 { 400_000 } else { numbers.below(1500) };
    let space = if numbers.below(10) == 0 { "\n" } else { " " };
    let value = format!(r#"{{"n":{},{space}"text":"{offset}{}"}}"#, numbers.below(10), "x".repeat(padding));
    let record = ShownRecord::new(offset, FIRST_TIME + offset + numbers.below(20) as i64, value);
    if numbers.below(30) == 0 { ShownRecord { value: None, ..record } } else { record }
}
