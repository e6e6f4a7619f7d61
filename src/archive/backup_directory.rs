//! Shows a run of a backup as the data directory `BACKUP/run-N`, or all runs as `BACKUP/history`, so that all readers work on it.
//!
//! The segments are the backup's files. Checkpoints, topic ids, time indexes and notes are made from the run's documents.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::archive::backup::opening::OpenRun;
use crate::archive::backup::shown::ShownLogs;
use crate::archive::backup::topics::{Log, Topic};
use crate::archive::backup_segments::{MadeFile, SegmentFiles, system_time};
use crate::archive::object::Remote;
use crate::format::names::{self, FileType, SegmentFile};
use crate::format::{checkpoint, partition_metadata};
use crate::log::LogError;
use crate::log::notes::{Loss, Notes, TopicNote};
use crate::log::transactions::outcomes::TransactionOutcomes;
use crate::storage::files;
use crate::storage::files::attached::tree::{Member, Tree, hash};
use crate::storage::files::attached::{self, Archive};
use crate::units::{Offset, ProducerId, Timestamp, TopicPartition};

/// The transactions that backups have saved, by the real path of the partition's directory.
#[derive(Debug, Clone, Default)]
pub(crate) struct SavedTransactions(HashMap<PathBuf, SavedLog>);

#[derive(Debug, Clone)]
pub(crate) struct SavedLog {
    /// `None` if only a scan can tell.
    pub(crate) outcomes: Option<Arc<TransactionOutcomes>>,
    pub(crate) cut: BTreeMap<ProducerId, Offset>,
}

/// The data directory while it is made.
struct Directory<'a> {
    run: &'a Arc<OpenRun>,
    tree: Tree,
}

/// Adds the run's transactions to `transactions`.
pub(super) fn open(
    run: &Arc<OpenRun>,
    ShownLogs { logs, warnings, fault }: ShownLogs,
    remote: Option<&Arc<Remote>>,
    transactions: &mut SavedTransactions,
) -> Result<Archive, LogError> {
    let store = &run.runs.store;
    let topics = &run.topics.current;
    if let Some(name) = topics.keys().find(|name| !names::is_valid_topic(name)) {
        return Err(
            store.fault(&run.holder.contents.topics.path, format!("{name} is not the name of a topic"))
        );
    }
    let real = files::real(&store.root);
    let mut directory = Directory { run, tree: Tree::new(hash((&real, remote.map(|remote| remote.id)))) };
    let name = run.name();
    for (partition, log) in logs {
        let folder = PathBuf::from(partition.to_string());
        let newest =
            log.segments.iter().map(|segment| segment.saved.name.newest.0).max().unwrap_or(Timestamp::NONE);
        let segments = SegmentFiles::new(run.clone(), remote.cloned(), &partition, log.segments);
        directory.tree.add_computed(&folder, Arc::new(segments), system_time(newest));
        let saved = topics.get(&partition.topic).and_then(|topic| topic.logs.get(&partition.partition));
        let cut = saved.iter().flat_map(|log| &log.cut).copied().collect();
        transactions
            .0
            .insert(real.join(&name).join(&folder), SavedLog { outcomes: log.outcomes.map(Arc::new), cut });
    }
    for (name, topic) in topics.iter().filter(|(name, _)| warnings.contains_key(*name)) {
        directory.add_topic(name, topic);
    }
    fault.into_iter().for_each(|fault| directory.tree.note(0, 0, fault));
    directory.add_top(warnings).map_err(|error| store.fault("", error.to_string()))?;
    let tree = Arc::new(directory.tree);
    Ok(Archive {
        root: store.root.join(&name),
        real_root: real.join(&name),
        scope: PathBuf::new(),
        bucket: remote.map(|remote| remote.id).or_else(|| attached::locate(&store.root)?.archive.bucket),
        is_backup: true,
        tree: Box::new(move || tree.clone()),
    })
}

impl SavedTransactions {
    /// `None` if the directory is not in a backup.
    pub(crate) fn of(&self, directory: &Path) -> Option<SavedLog> {
        if self.0.is_empty() { None } else { self.0.get(&files::real(directory)).cloned() }
    }
}

impl Directory<'_> {
    fn add_top(&mut self, mut warnings: BTreeMap<String, Vec<String>>) -> serde_json::Result<()> {
        let OpenRun { topics, holder, .. } = &**self.run;
        let mut starts = BTreeMap::new();
        let mut ends = BTreeMap::new();
        let mut notes = Notes::default();
        for (name, topic) in &topics.current {
            let Some(warnings) = warnings.remove(name) else { continue };
            notes.topics.insert(name.clone(), TopicNote { warnings, ..note(name, topic) });
            for (partition, log) in &topic.logs {
                let partition = TopicPartition { topic: name.clone(), partition: *partition };
                starts.insert(partition.clone(), log.start);
                ends.insert(partition, log.end);
            }
        }
        self.add_made(names::NOTES, serde_json::to_vec(&notes)?);
        self.add_made(names::LOG_STARTS, checkpoint::format_offsets(&starts));
        // The run knows its losses, so the cleaner's checkpoint explains all other missing offsets.
        for name in [names::HIGH_WATERMARKS, names::RECOVERY_POINTS, names::CLEANER_OFFSETS] {
            self.add_made(name, checkpoint::format_offsets(&ends));
        }
        for fault in &topics.source_faults {
            self.tree.note(0, 0, format!("run {} found a fault in its source: {fault}", holder.number));
        }
        Ok(())
    }

    fn add_topic(&mut self, name: &str, topic: &Topic) {
        for (partition, log) in &topic.logs {
            let folder = PathBuf::from(format!("{name}-{partition}"));
            // The empty last segment tells the end without a read.
            self.add_made(file_in(&folder, log.end, FileType::Log), "");
            // An index without its log tells readers that the markers of open transactions may be lost here.
            for loss in log.losses.iter().filter(|loss| loss.offsets.start >= log.start) {
                if self.tree.find(&file_in(&folder, loss.offsets.start, FileType::Log)).is_none() {
                    self.add_made(file_in(&folder, loss.offsets.start, FileType::OffsetIndex), "");
                }
            }
            if let Some(id) = topic.id.as_ref().and_then(|id| id.parse().ok()) {
                self.add_made(folder.join(names::PARTITION_METADATA), partition_metadata::format(id));
            }
        }
    }

    fn add_made(&mut self, path: impl AsRef<Path>, bytes: impl Into<Vec<u8>>) {
        let file = MadeFile(bytes.into()).into_file(path.as_ref(), self.run.stamp.time_ms);
        self.tree.add_unlimited(path.as_ref(), Member::File(file));
    }
}

fn note(name: &str, topic: &Topic) -> TopicNote {
    let mut note = TopicNote { description: topic.description.clone(), ..TopicNote::default() };
    for (partition, Log { losses, faults, missed, .. }) in &topic.logs {
        let faults =
            faults.iter().map(|cause| Loss { offsets: Offset(0)..Offset(i64::MAX), cause: cause.clone() });
        for loss in losses.iter().cloned().chain(faults) {
            let cause = format!("the backup lacks records: {}", loss.cause);
            note.losses.entry(*partition).or_default().push(Loss { cause, ..loss });
        }
        note.remarks.extend(missed.iter().map(|missed| {
            format!(
                "{name}/{partition}: retention has deleted the offsets {}..{} before any run saved them",
                missed.start, missed.end
            )
        }));
    }
    note.remarks.extend(topic.taken_by.map(|run| {
        format!("{name} was last saved in run {}, since later runs have left it out", run.number)
    }));
    note
}

fn file_in(folder: &Path, base: Offset, file_type: FileType) -> PathBuf {
    folder.join(SegmentFile::live(base, file_type).to_string())
}
