//! Asks a live cluster for the first visible record at each of many positions.
//!
//! Hundreds of groups stand at different places of the same partitions, and a request names a partition once. So the requests for a broker
//! are sent in waves, without waiting for each answer. Each position gets room for about one batch. Nothing goes through the cache.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;

use crate::client::{ClientError, Cluster, FetchPosition, Fetched, Isolation, Target};
use crate::format::batch::{Batch, BatchError, Decoder, Header, Limits};
use crate::threads::side_by_side::Crew;
use crate::units::{Offset, ProducerId, Timestamp, TopicPartition};

/// The memory for the answers of one wave, and the number of brokers that are asked at the same time.
const WAVE_BYTES: usize = 24 << 20;
const SIDE_BY_SIDE: usize = 4;
/// The guess for a batch until the topic has sent one, and the most that is fetched at once behind invisible records.
const LARGE_BYTES: usize = 512 << 10;
/// After this many answers without progress, a position is given up.
const ATTEMPTS: u32 = 4;

/// The first record that a consumer gets from a position on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Next {
    Record(Offset, Timestamp),
    /// Only markers, aborted records or gaps follow.
    Nothing,
    Unknown(Arc<str>),
}

/// The results by partition and position.
pub(crate) type NextRecords = HashMap<(TopicPartition, Offset), Next>;

/// The positions to look at in one partition.
#[derive(Debug)]
pub(crate) struct Positions {
    pub(crate) name: TopicPartition,
    pub(crate) isolation: Isolation,
    /// In rising order.
    pub(crate) offsets: Vec<Offset>,
    pub(crate) end: Offset,
}

struct PartitionSearch<'a> {
    wanted: &'a Positions,
    /// By the offset to fetch next.
    open: BTreeMap<Offset, Probe>,
    found: Vec<(Offset, Next)>,
}

/// The positions that have no visible record before the same offset.
#[derive(Default)]
struct Probe {
    positions: Vec<Offset>,
    /// The invisible bytes that were passed. As many are fetched next.
    passed_bytes: usize,
    /// After an answer without progress, the probe gets a request of its own: only the first batch of an answer may exceed the limit.
    failures: u32,
}

/// The sums over the batches that a topic has sent.
#[derive(Default, Clone, Copy)]
struct BatchSizes {
    count: usize,
    bytes: usize,
    offsets: i64,
}

/// A fetch for the partition with this index.
type Ask = (usize, Offset, i32);

pub(super) fn find(cluster: &Cluster, limits: Limits, wanted: &[Positions]) -> NextRecords {
    let mut by_broker: HashMap<_, Vec<_>> = HashMap::new();
    for one in wanted {
        by_broker
            .entry((cluster.broker_of(&one.name), one.isolation == Isolation::ReadCommitted))
            .or_default()
            .push(one);
    }
    let (shares, mut all): (Vec<_>, _) = (by_broker.into_values().collect(), NextRecords::new());
    let search = |share: &Vec<&Positions>| search(cluster, limits, share);
    let Ok(()) = Crew::of(SIDE_BY_SIDE).each(&shares, search, |found| {
        all.extend(found);
        Ok::<_, Infallible>(())
    });
    all
}

/// Searches partitions with the same isolation. They have one leader, unless that changes meanwhile.
fn search(cluster: &Cluster, limits: Limits, share: &[&Positions]) -> NextRecords {
    let mut searches: Vec<_> = share.iter().map(|wanted| PartitionSearch::new(wanted)).collect();
    let (mut sizes, mut decoder) = (HashMap::new(), Decoder::default());
    while searches.iter().any(|search| !search.open.is_empty()) {
        let wave = || next_wave(cluster, &mut searches, &mut sizes, (&mut decoder, &limits));
        // The other positions have the same leader, and each of their waves would wait as long.
        if let Err(error) = cluster.keep_trying(wave) {
            searches.iter_mut().for_each(|search| search.give_up(&error));
        }
    }
    let results = |PartitionSearch { wanted, found, .. }| {
        found.into_iter().map(|(at, next)| ((wanted.name.clone(), at), next))
    };
    searches.into_iter().flat_map(results).collect()
}

/// Asks the leader of the first open partition. Fails if the broker doesn't answer, or if the error of a partition may pass.
fn next_wave<'a>(
    cluster: &Cluster,
    searches: &mut [PartitionSearch<'a>],
    sizes: &mut HashMap<&'a str, BatchSizes>,
    (decoder, limits): (&mut Decoder, &Limits),
) -> Result<(), ClientError> {
    let Some(first) = searches.iter().find(|search| !search.open.is_empty()).map(|search| search.wanted)
    else {
        return Ok(());
    };
    let broker = cluster.broker_of(&first.name);
    let wave = plan(searches, sizes, |name| cluster.broker_of(name) == broker || *name == first.name);
    let position = |&(index, from, max_bytes): &Ask| FetchPosition {
        target: Target { partition: &searches[index].wanted.name, epoch: None },
        from,
        max_bytes,
    };
    let requests: Vec<Vec<_>> = wave.iter().map(|request| request.iter().map(position).collect()).collect();
    let (answers, mut result) =
        (cluster.fetch_all(broker.unwrap_or(-1), &requests, first.isolation)?, Ok(()));
    for ((index, from, _), answer) in wave.into_iter().flatten().zip(answers) {
        let search = &mut searches[index];
        match answer {
            Ok(Some(fetched)) => {
                search.take(
                    from,
                    &fetched,
                    (decoder, limits),
                    sizes.entry(&search.wanted.name.topic).or_default(),
                );
            }
            Ok(None) => search.fail(from, "the broker's answer lacks the partition"),
            Err(error) if error.is_passing() => result = Err(error),
            Err(error) => search.give_up(&error),
        }
    }
    result
}

/// Returns the requests of the next wave. A position that is probably in the batch of the one before it waits for that answer.
fn plan(
    searches: &[PartitionSearch<'_>],
    sizes: &HashMap<&str, BatchSizes>,
    is_of_broker: impl Fn(&TopicPartition) -> bool,
) -> Vec<Vec<Ask>> {
    let (mut shared, mut alone, mut bytes) = (Vec::<Vec<Ask>>::new(), Vec::new(), 0);
    for (index, search) in
        searches.iter().enumerate().filter(|(_, one)| !one.open.is_empty() && is_of_broker(&one.wanted.name))
    {
        let usual = sizes.get(search.wanted.name.topic.as_str()).and_then(|sizes| sizes.usual());
        let (batch_bytes, batch_offsets) = usual.unwrap_or((LARGE_BYTES, i64::MAX));
        let (mut beyond, mut requests) = (Offset(0), 0);
        for (from, probe) in &search.open {
            if *from < beyond || bytes >= WAVE_BYTES {
                continue;
            }
            let passed = probe.passed_bytes.min(LARGE_BYTES);
            let room = |bytes: usize| i32::try_from(bytes).unwrap_or(i32::MAX);
            (beyond, bytes) = (from.plus(batch_offsets), bytes + batch_bytes + passed);
            if usual.is_none() || probe.failures > 0 {
                alone.push(vec![(index, *from, room(1 + passed))]);
                continue;
            }
            shared.resize_with(shared.len().max(requests + 1), Vec::new);
            shared[requests].push((index, *from, room(batch_bytes + passed)));
            requests += 1;
        }
    }
    shared.into_iter().chain(alone).collect()
}

impl BatchSizes {
    fn add(&mut self, batch: &Batch<'_>) {
        let offsets = batch.header.last_offset.next().0.saturating_sub(batch.header.first_known().0);
        *self = Self {
            count: self.count + 1,
            bytes: self.bytes + batch.bytes.len(),
            offsets: self.offsets.saturating_add(offsets),
        };
    }

    /// The bytes that most batches fit into, and the offsets in an average one.
    fn usual(self) -> Option<(usize, i64)> {
        let bytes = self.bytes.checked_div(self.count)?;
        Some((bytes + bytes / 8, self.offsets.checked_div(self.count.try_into().ok()?)?))
    }
}

impl<'a> PartitionSearch<'a> {
    fn new(wanted: &'a Positions) -> Self {
        let probe = |offset: &Offset| (*offset, Probe { positions: vec![*offset], ..Probe::default() });
        Self { wanted, open: wanted.offsets.iter().map(probe).collect(), found: Vec::new() }
    }

    fn remove(&mut self, offsets: Range<Offset>) -> Vec<Probe> {
        let within =
            self.open.range(offsets.start..).map(|(from, _)| *from).take_while(|from| *from < offsets.end);
        within.collect::<Vec<_>>().iter().filter_map(|from| self.open.remove(from)).collect()
    }

    fn settle(&mut self, offsets: Range<Offset>, next: &Next) {
        let positions = self.remove(offsets).into_iter().flat_map(|probe| probe.positions);
        self.found.extend(positions.map(|position| (position, next.clone())));
    }

    fn give_up(&mut self, error: &ClientError) {
        self.settle(Offset(0)..Offset(i64::MAX), &Next::Unknown(error.to_string().into()));
    }

    fn fail(&mut self, from: Offset, cause: &str) {
        let Some(probe) = self.open.get_mut(&from) else { return };
        probe.failures += 1;
        if probe.failures >= ATTEMPTS {
            self.settle(from..from.next(), &Next::Unknown(cause.into()));
        }
    }

    /// Settles the positions that the answer to a fetch at `from` has a record for, and moves the others behind it.
    fn take(
        &mut self,
        from: Offset,
        fetched: &Fetched,
        (decoder, limits): (&mut Decoder, &Limits),
        sizes: &mut BatchSizes,
    ) {
        let (mut rest, mut next, mut aborted) = (&fetched.records[..], from, Aborted::new(fetched));
        loop {
            let searched = Batch::parse(rest).and_then(|batch| {
                let is_wanted = self
                    .open
                    .range(from..)
                    .next()
                    .is_some_and(|(first, _)| *first <= batch.header.last_offset);
                if !aborted.hides(&batch.header) && is_wanted {
                    sizes.add(&batch);
                    // A consumer gets no record of a batch unless all of them can be read.
                    let places = batch
                        .records(decoder, limits)?
                        .map(|record| record.map(|one| (one.offset, one.timestamp)));
                    for (offset, time) in places.collect::<Result<Vec<_>, _>>()? {
                        self.settle(from..offset.next(), &Next::Record(offset, time));
                    }
                }
                Ok(batch)
            });
            match searched {
                Ok(batch) => {
                    (rest, next) = (&rest[batch.bytes.len()..], next.max(batch.header.last_offset.next()));
                }
                Err(BatchError::Short { .. } | BatchError::Truncated { .. }) => break,
                Err(error) => {
                    return self.settle(
                        from..next.next(),
                        &Next::Unknown(format!("the batch at offset {next} is corrupt: {error}").into()),
                    );
                }
            }
        }
        let is_stable = self.wanted.isolation == Isolation::ReadCommitted && next >= fetched.last_stable;
        if next >= self.wanted.end || is_stable {
            return self.settle(from..Offset(i64::MAX), &Next::Nothing);
        }
        if next == from {
            return self.fail(from, "the broker sends no batch");
        }
        for Probe { positions, passed_bytes, .. } in self.remove(from..next) {
            let behind = self.open.entry(next).or_default();
            behind.positions.extend(positions);
            behind.passed_bytes = behind.passed_bytes.max(passed_bytes + fetched.records.len());
        }
    }
}

/// Follows the aborted transactions that an answer lists, as a consumer does.
struct Aborted {
    /// The last one begins first.
    later: Vec<(ProducerId, Offset)>,
    current: HashSet<ProducerId>,
}

impl Aborted {
    fn new(fetched: &Fetched) -> Self {
        let mut later = fetched.aborted.clone();
        later.sort_unstable_by_key(|(_, first)| std::cmp::Reverse(*first));
        Self { later, current: HashSet::new() }
    }

    /// Call it with each batch in order.
    fn hides(&mut self, header: &Header) -> bool {
        while let Some((producer, _)) = self.later.pop_if(|(_, first)| *first <= header.last_offset) {
            self.current.insert(producer);
        }
        let producer = header.producer_id.filter(|_| header.is_transactional);
        if header.is_control {
            producer.map(|producer| self.current.remove(&producer));
        }
        header.is_control || producer.is_some_and(|producer| self.current.contains(&producer))
    }
}
