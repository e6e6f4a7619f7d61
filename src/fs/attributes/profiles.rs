//! Keeps the samples of each topic, and limits their number. A partition that isn't sampled goes by the longest one that is.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;

use crate::decode::places::without_waiting;
use crate::log::partition::{ALL_OFFSETS, Places};
use crate::storage::bounded;
use crate::view::files::profile::{Excerpt, Profile, Sizes};
use crate::view::formats::format::Format;
use crate::view::records::snapshot::Snapshot;

const KEPT_TOPICS: usize = 1024;
/// So many partitions of a topic are sampled for a program that may copy.
const LOCAL_PARTITIONS: usize = 16;
const REMOTE_PARTITIONS: usize = 4;
/// A partition that is this many times as long as the sampled ones is sampled too.
const MUCH_LONGER: u64 = 8;
/// Samples are taken again after this time, or when the length of their log has changed by an eighth.
const MAX_AGE: Duration = Duration::from_secs(600);
const MAX_AGE_OF_FAILURE: Duration = Duration::from_secs(30);

/// Where an estimate may take new samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::fs) enum Sampling {
    /// Nothing is downloaded or unpacked, and no registry is asked.
    Local,
    Anywhere,
}

type TopicInFormat = (String, Format);

#[derive(Debug)]
pub(crate) struct Profiles(Mutex<LruCache<TopicInFormat, Vec<Arc<SampledLog>>>>);

#[derive(Debug)]
struct SampledLog {
    label: String,
    generation: u64,
    places: u64,
    expires: Instant,
    /// `None` if the log could not be read.
    profile: Option<Profile>,
}

impl Default for Profiles {
    fn default() -> Self {
        Self(Mutex::new(bounded::lru(KEPT_TOPICS)))
    }
}

impl Profiles {
    /// Predicts the sizes of a part of a log. `None` if the topic has no samples.
    pub(super) fn predict(
        &self,
        log: &Snapshot,
        format: Format,
        excerpt: &Excerpt,
        sampling: Sampling,
    ) -> Option<Sizes> {
        let places = Places::new(&log.partition, log.segments().ok()?).ok()?;
        if places.count() == 0 {
            return Some(Sizes { output: 0.0, stored: 0.0 });
        }
        let sampled = self.choose(log, &places, format, sampling)?;
        let profile = sampled.profile.as_ref()?;
        let sizes = profile.predict(&places, excerpt);
        // This partition may have larger records than the sampled one. A smaller reported size proves nothing, since it leaves tiered
        // segments out.
        let is_borrowed = sampled.label != log.partition.label && log.partition.is_live();
        let reported = is_borrowed.then(|| log.partition.stored_bytes(0)).flatten().unwrap_or(0);
        let whole = Excerpt { offsets: ALL_OFFSETS, last_records: None };
        let factor = (reported as f64 / profile.predict(&places, &whole).stored).max(1.0);
        Some(Sizes { output: sizes.output * factor, stored: sizes.stored * factor })
    }

    /// Returns the log by whose samples `log` goes. Samples `log` itself if that is due.
    fn choose(
        &self,
        log: &Snapshot,
        places: &Places<'_>,
        format: Format,
        sampling: Sampling,
    ) -> Option<Arc<SampledLog>> {
        let key = (log.partition.name.topic.clone(), format);
        let label = &log.partition.label;
        let generation = log.generation().ok()?;
        let is_current = |old: &Arc<SampledLog>| {
            let is_alike =
                old.generation == generation && old.places.abs_diff(places.count()) <= old.places / 8;
            Instant::now() < old.expires && (is_alike || old.label != *label)
        };
        let mut known = self.0.lock().get(&key).cloned().unwrap_or_default();
        known.retain(is_current);
        if let Some(own) = known.iter().find(|old| old.label == *label) {
            return Some(own.clone());
        }
        let is_local = log.segments().ok()?.iter().all(|segment| segment.is_on_disk());
        let has_room = match sampling {
            // `du` of a whole broker must not read from each of its partitions.
            Sampling::Local => known.is_empty(),
            Sampling::Anywhere => known.len() < if is_local { LOCAL_PARTITIONS } else { REMOTE_PARTITIONS },
        };
        let is_due = has_room || known.iter().all(|old| old.places < places.count() / MUCH_LONGER);
        let profile = match sampling {
            Sampling::Anywhere if is_due => Profile::sample(log, places, format),
            Sampling::Local if is_due && is_local => {
                without_waiting(|| Profile::sample(log, places, format))?
            }
            _ => return known.into_iter().max_by_key(|old| (old.profile.is_some(), old.places)),
        };
        let expires = Instant::now() + if profile.is_some() { MAX_AGE } else { MAX_AGE_OF_FAILURE };
        let own = Arc::new(SampledLog {
            label: label.clone(),
            generation,
            places: places.count(),
            expires,
            profile,
        });
        let mut all = self.0.lock();
        let known = all.get_or_insert_mut(key, Vec::new);
        known.retain(|old| is_current(old) && old.label != *label);
        known.push(own.clone());
        Some(own)
    }
}
