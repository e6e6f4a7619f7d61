//! The state of a partition that outlives a request: its renderer, its caches, and the damage that was found.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};

use crate::decode::{PlainType, SchemaId, ends_in_window, may_be_envelope, may_have_framed_key};
use crate::format::record::Record;
use crate::log::LogError;
use crate::log::keys::{KeyIndex, Keying, Misfits};
use crate::log::partition::Partition;
use crate::log::transactions::nearby::NearbyTransactions;
use crate::log::transactions::{TransactionOutcomes, Transactions};
use crate::units::{Offset, ProducerId};
use crate::view::caches::shared::Shared;
use crate::view::caches::suspect_batches::FoundSuspects;
use crate::view::formats::format::Format;
use crate::view::formats::renderer::{Renderer, Rendering};
use crate::view::records::damage::Problems;
use crate::view::scope::Scope;

/// The types of keys that the index serves, in the order of their bits in [`Misfits`]. Saved indexes depend on this order.
pub(in crate::view) const KEY_TYPES: [PlainType; 4] =
    [PlainType::Int, PlainType::Long, PlainType::Uuid, PlainType::BinaryUuid];

/// The state of a partition that outlives a request. A request reads the partition through a `Snapshot`.
#[derive(Debug)]
pub struct PartitionView {
    /// The partition, which has the segments.
    pub partition: Arc<Partition>,
    /// The damage that was found.
    pub problems: Arc<Problems>,
    /// Says which records are shown.
    pub scope: Scope,
    /// Renders this partition's records.
    pub renderer: Renderer,
    /// The memory and the caches that all partitions share.
    pub(crate) shared: Arc<Shared>,
    found: Arc<Findings>,
    /// See [`Self::salvaged`].
    salvaged: OnceLock<Arc<Self>>,
    /// When a look-up of a key has last found that no loss concerns it. That check takes far longer than a look-up.
    pub(in crate::view) keys_checked: Mutex<Option<Instant>>,
    /// The last checkpoint of the high watermark that readers have got although the cleaner may have passed it.
    pub(super) doubted_end: Arc<Mutex<Option<Offset>>>,
}

/// What scans of the log have found. It doesn't depend on `on_damage`.
#[derive(Debug, Default)]
struct Findings {
    transactions: Transactions,
    /// Created by the first read under `read_committed`, if the source knows the last stable offset.
    nearby: OnceLock<Box<NearbyTransactions>>,
    suspects: Mutex<FoundSuspects>,
    /// Created by the first look-up of a key, since there may be 10,000 partitions.
    keys: OnceLock<Box<KeyIndex>>,
    /// Created by the first look-up of a decoded key.
    shown_keys: OnceLock<Box<KeyIndex>>,
}

impl PartitionView {
    /// Creates the state of a partition, without reading anything.
    pub fn new(partition: Arc<Partition>, scope: Scope, rendering: Rendering, shared: Arc<Shared>) -> Self {
        Self {
            renderer: Renderer::new(&partition.name, rendering),
            partition,
            problems: Arc::default(),
            scope,
            shared,
            found: Arc::default(),
            salvaged: OnceLock::new(),
            keys_checked: Mutex::default(),
            doubted_end: Arc::default(),
        }
    }

    /// Returns the view that skips faults, for paths with `@salvaged`. It shares all that is known of the log.
    pub(crate) fn salvaged(self: Arc<Self>) -> Arc<Self> {
        if self.scope.skips_faults() {
            return self;
        }
        let skipping = || Self {
            partition: self.partition.clone(),
            problems: self.problems.clone(),
            scope: self.scope.salvaged(),
            renderer: self.renderer.clone(),
            shared: self.shared.clone(),
            found: self.found.clone(),
            salvaged: OnceLock::new(),
            keys_checked: Mutex::default(),
            doubted_end: self.doubted_end.clone(),
        };
        self.salvaged.get_or_init(|| Arc::new(skipping())).clone()
    }

    /// Returns a view for reading batches, which also has those before the log start offset that are still on disk.
    pub(crate) fn with_deleted_records(&self) -> Self {
        let scope = Scope { from_first_segment: true, ..self.scope };
        Self::new(self.partition.clone(), scope, Rendering::default(), self.shared.clone())
    }

    /// Loads the schemas for a format. This may wait for a registry, so the caller must hold no permit, and no lock that other formats need.
    pub(in crate::view) fn prepare(
        &self,
        format: Option<Format>,
        ids: &BTreeSet<SchemaId>,
    ) -> Result<(), LogError> {
        let Some(schemas) =
            format.filter(|_| !ids.is_empty()).and_then(|format| self.renderer.schemas_for(format))
        else {
            return Ok(());
        };
        // Readers get EIO for every cause. Another errno would tell of the log, which is sound.
        let failed =
            |error| LogError::io(self.partition.origin.path(), "load a schema", io::Error::other(error));
        schemas.prepare(ids).map_err(|error| failed(error.to_string()))?;
        match ids.iter().find(|id| schemas.fingerprint(**id).is_none()) {
            Some(id) => Err(failed(format!("there is no answer for the id {id}"))),
            None => Ok(()),
        }
    }

    /// The index of keys. Creates it if needed.
    pub(in crate::view) fn keys(&self) -> &KeyIndex {
        // `--key` has to see windowed keys too, or it could not warn that it leaves them out.
        let may_be_framed =
            |record: &Record<'_>| may_have_framed_key(record) || record.key.is_some_and(ends_in_window);
        let keying = Keying::Stored { may_be_framed, may_be_envelope, misfits };
        self.found.keys.get_or_init(|| Box::new(KeyIndex::new(self.shared.key_space.clone(), keying)))
    }

    /// The index of decoded keys. Creates it if needed.
    pub(in crate::view) fn shown_keys(&self) -> &KeyIndex {
        self.found.shown_keys.get_or_init(|| {
            let renderer = self.renderer.clone();
            let keying = Keying::Shown(Box::new(move |record, out| {
                renderer.prepare_key(record).map(|()| renderer.push_indexed_key(record, out))
            }));
            Box::new(KeyIndex::new(self.shared.key_space.clone(), keying))
        })
    }

    /// The indexes of keys that a look-up has created.
    pub(in crate::view) fn known_keys(&self) -> impl Iterator<Item = &KeyIndex> {
        [&self.found.keys, &self.found.shown_keys].into_iter().filter_map(|keys| Some(&**keys.get()?))
    }

    pub(in crate::view) fn lock_suspects(&self) -> MutexGuard<'_, FoundSuspects> {
        self.found.suspects.lock()
    }

    /// See [`Transactions::assume`].
    pub(crate) fn assume_transactions(&self, outcomes: Arc<TransactionOutcomes>) {
        self.found.transactions.assume(outcomes);
    }

    /// See [`Transactions::set_cut`].
    pub(crate) fn set_cut(&self, firsts: BTreeMap<ProducerId, Offset>) {
        self.found.transactions.set_cut(firsts);
    }

    /// See [`Transactions::stop_at_cut`].
    pub(crate) fn stop_at_cut(&self) {
        self.found.transactions.stop_at_cut();
    }

    /// Returns the transactions that have ended. The first call scans the log.
    pub(crate) fn transactions_now(&self) -> Result<Arc<TransactionOutcomes>, LogError> {
        let outcomes = self.found.transactions.outcomes(&self.partition, self.shared.sidecars.as_ref())?;
        Ok(outcomes.hiding(&self.partition.own_notes()?.in_doubt))
    }

    pub(super) fn nearby_transactions(&self) -> &NearbyTransactions {
        self.found.nearby.get_or_init(Box::default)
    }

    /// See [`NearbyTransactions::expired_below`].
    pub(super) fn expired_below(&self) -> Offset {
        self.found.nearby.get().map_or(Offset(i64::MIN), |nearby| nearby.expired_below())
    }

    pub(crate) fn log_transactions(&self) -> &Transactions {
        &self.found.transactions
    }

    /// Whether the log was scanned for transactions before. Then `read_committed` is cheap.
    pub fn knows_transactions(&self) -> bool {
        self.found.transactions.is_known()
    }
}

fn misfits(key: &[u8]) -> Misfits {
    KEY_TYPES.iter().rfold(0, |bits, plain| bits << 1 | Misfits::from(!plain.is_surely(key)))
}
