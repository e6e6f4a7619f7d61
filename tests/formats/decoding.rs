//! The stage between records and formats, with a decoder whose schemas and outages the test controls. Also the scan on all cores.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};

use kafka_protocol::records::Compression;
use topicfs::internals::catalog::Catalog;
use topicfs::internals::decode::{Decoded, IdKind, Part, RecordDecoder, SchemaId, Schemas};
use topicfs::internals::format::record::Record;
use topicfs::internals::fs::error::FsError;
use topicfs::internals::log::sidecar::Sidecars;
use topicfs::internals::opened::options::Options;
use topicfs::internals::units::Offset;
use topicfs::internals::view::caches::reply_bytes::ReplyBytes;
use topicfs::internals::view::caches::shared::Shared;
use topicfs::internals::view::error::ViewError;
use topicfs::internals::view::files::record_file::RecordFile;
use topicfs::internals::view::formats::encoding::{Encoding, Encodings};
use topicfs::internals::view::formats::format::Format;
use topicfs::internals::view::formats::renderer::Rendering;
use topicfs::internals::view::records::partition_view::PartitionView;
use topicfs::internals::view::scope::{Effort, Isolation, Scope};

use crate::common::batches::{Plan, encode};
use crate::common::shown::ShownRecord;

/// The schemas that the values of each segment name, one after the other. A value's first byte is its schema's id.
const SEGMENTS: [&[u8]; 3] = [b"ab", b"bc", b"aab"];
const RECORDS_PER_BATCH: usize = 10;
const BATCHES_PER_SCHEMA: usize = 70;

/// A decoder that shows a value as the name of its schema.
#[derive(Debug, Default)]
struct Registry {
    names: BTreeMap<u8, &'static str>,
    /// Asking for this schema fails.
    failing: Mutex<Option<u8>>,
    prepared: Mutex<BTreeSet<SchemaId>>,
    /// Reports each request, and then waits until the test drops its sender.
    gate: Option<Mutex<(Sender<()>, Receiver<()>)>>,
}

impl Registry {
    fn new(names: &[(u8, &'static str)]) -> Self {
        Self { names: names.iter().copied().collect(), ..Self::default() }
    }

    fn name(&self, id: SchemaId) -> Option<&'static str> {
        self.names.get(&u8::try_from(id.number).unwrap()).copied()
    }

    fn expected(&self) -> Vec<u8> {
        let ids = SEGMENTS.concat().into_iter();
        let line = |id: u8| self.names.get(&id).map_or(value(id), |name| format!("\"{name}\"").into_bytes());
        ids.flat_map(|id| [line(id), b"\n".to_vec()].concat().repeat(RECORDS_PER_BATCH * BATCHES_PER_SCHEMA))
            .collect()
    }
}

impl RecordDecoder for Registry {
    fn decode(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> Option<Decoded<'_>> {
        let id = named_by(record, part)?;
        assert!(self.fingerprint(id).is_some(), "{id:?} was not prepared");
        out.extend_from_slice(format!("\"{}\"", self.name(id)?).as_bytes());
        Some(Decoded::default())
    }

    fn schemas(&self) -> Option<&dyn Schemas> {
        Some(self)
    }
}

impl Schemas for Registry {
    fn add_needed(&self, record: &Record<'_>, part: Part, ids: &mut BTreeSet<SchemaId>) {
        ids.extend(named_by(record, part));
    }

    fn fingerprint(&self, id: SchemaId) -> Option<u64> {
        let checksum = || crc32c::crc32c(self.name(id).unwrap_or_default().as_bytes()).into();
        self.prepared.lock().unwrap().contains(&id).then(checksum)
    }

    fn prepare(&self, ids: &BTreeSet<SchemaId>) -> io::Result<()> {
        if let Some(gate) = &self.gate {
            let (asked, released) = &*gate.lock().unwrap();
            asked.send(()).unwrap();
            released.recv().unwrap_err();
        }
        if self.failing.lock().unwrap().is_some_and(|id| ids.contains(&schema_id(id))) {
            return Err(io::Error::new(io::ErrorKind::NotFound, "the registry is down"));
        }
        self.prepared.lock().unwrap().extend(ids);
        Ok(())
    }
}

fn schema_id(id: u8) -> SchemaId {
    SchemaId { part: Part::Value, kind: IdKind::Registry, number: id.into() }
}

fn named_by(record: &Record<'_>, part: Part) -> Option<SchemaId> {
    Some(schema_id(record.value.filter(|_| part == Part::Value)?[0]))
}

fn value(id: u8) -> Vec<u8> {
    vec![id; 1000]
}

fn batch(first: usize, id: u8, codec: Compression) -> Vec<u8> {
    let record = |offset| ShownRecord {
        offset: offset as i64,
        timestamp: 7,
        key: None,
        value: Some(value(id)),
        headers: Vec::new(),
    };
    encode(&Plan::of((first..first + RECORDS_PER_BATCH).map(record).collect(), codec)).remove(0).bytes
}

/// Returns a directory with `data` and `cache`. Each segment is large enough for its measurement to be saved.
fn directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let mut next = 0;
    for ids in SEGMENTS {
        let ids = ids.iter().flat_map(|id| [*id; BATCHES_PER_SCHEMA]);
        let batches: Vec<_> = (next..)
            .step_by(RECORDS_PER_BATCH)
            .zip(ids)
            .map(|(first, id)| batch(first, id, Compression::None))
            .collect();
        write_segment(directory.path(), next, &batches.concat());
        next += batches.len() * RECORDS_PER_BATCH;
    }
    directory
}

fn write_segment(directory: &Path, base: usize, bytes: &[u8]) {
    std::fs::create_dir_all(directory.join("data/t-0")).unwrap();
    std::fs::write(directory.join(format!("data/t-0/{base:020}.log")), bytes).unwrap();
}

/// The state of one mount.
struct Mounted {
    view: Arc<PartitionView>,
    shared: Arc<Shared>,
}

impl Mounted {
    fn new(directory: &Path, registry: Arc<Registry>) -> Self {
        let options = Options::default();
        let source = Catalog::open(directory.join("data").to_str().unwrap(), options.of_source()).unwrap();
        let sidecars = Sidecars::open(&directory.join("cache"), 1 << 30).unwrap();
        let shared =
            Arc::new(Shared::new(Some(sidecars), options.key_space(), None, source.pool().unpacked.clone()));
        let rendering = Rendering {
            encodings: Encodings { key: Encoding::Text, value: Encoding::Decoded },
            ..Rendering::default()
        };
        let partition = source.tree().partition("t", "0").unwrap().clone();
        let mut view = PartitionView::new(partition, Scope::default(), rendering, shared.clone());
        view.renderer = view.renderer.with_decoder(registry);
        Self { view: Arc::new(view), shared }
    }

    fn file(&self, format: Format) -> RecordFile {
        RecordFile::new(self.view.clone(), Isolation::ReadUncommitted, format, Offset(0), None)
    }

    fn read(&self, format: Format) -> Result<Vec<u8>, ViewError> {
        let (file, mut out) = (self.file(format), ReplyBytes::default());
        file.read(0, 1 << 30, &mut out)?;
        let bytes = out.iter().collect::<Vec<_>>().concat();
        assert_eq!(file.size(Effort::All)?, Some(bytes.len() as u64));
        Ok(bytes)
    }

    fn measured(&self) -> u64 {
        self.shared.counts.measured_bytes.get()
    }
}

#[test]
fn a_new_schema_renews_only_the_measurements_that_it_concerns() {
    let directory = directory();
    let measured_with = |names: &[(u8, &'static str)]| {
        let registry = Arc::new(Registry::new(names));
        let mount = Mounted::new(directory.path(), registry.clone());
        mount.read(Format::Log).unwrap();
        assert!(registry.prepared.lock().unwrap().is_empty(), "a format without schemas asks for none");
        let plain = mount.measured();
        assert!(mount.read(Format::Text).unwrap() == registry.expected());
        (plain, mount.measured() - plain)
    };
    let len = |ids: &[u8]| (ids.len() * BATCHES_PER_SCHEMA * batch(0, 0, Compression::None).len()) as u64;
    let (all, second) = (len(&SEGMENTS.concat()), len(SEGMENTS[1]));
    assert_eq!(measured_with(&[(b'a', "order"), (b'b', "payment")]), (all, all));
    assert_eq!(measured_with(&[(b'a', "order"), (b'b', "payment")]), (0, 0));
    assert_eq!(measured_with(&[(b'a', "order"), (b'b', "payment"), (b'z', "unused")]), (0, 0));
    assert_eq!(measured_with(&[(b'a', "order"), (b'b', "payment"), (b'c', "refund")]), (0, second));
    assert_eq!(measured_with(&[(b'a', "other"), (b'b', "payment"), (b'c', "refund")]), (0, all - second));
}

#[test]
fn an_outage_gives_eio_and_saves_nothing() {
    let registry = |failing| {
        Arc::new(Registry {
            failing: Mutex::new(failing),
            ..Registry::new(&[(b'a', "order"), (b'b', "payment")])
        })
    };
    // The outage meets a log that is unmeasured, measured in another format, and measured in the same one.
    for measured in [None, Some(Format::Log), Some(Format::Text)] {
        let (directory, down) = (directory(), registry(Some(b'b')));
        measured
            .inspect(|format| drop(Mounted::new(directory.path(), registry(None)).read(*format).unwrap()));
        let mount = Mounted::new(directory.path(), down.clone());
        for format in [Format::Text, Format::Jsonl, Format::Tsv, Format::Csv] {
            let error = FsError::from(mount.read(format).unwrap_err());
            assert_eq!(error.errno(), libc::EIO);
            assert!(error.to_string().ends_with("t-0: load a schema: the registry is down"), "{error}");
        }
        assert_eq!(mount.shared.counts.measurements_saved.get(), 0, "{measured:?}");
        assert!(mount.view.problems.is_empty(), "an outage is no damage");
        *down.failing.lock().unwrap() = None;
        assert!(mount.read(Format::Text).unwrap() == down.expected(), "{measured:?}");
    }
}

#[test]
fn a_reader_that_waits_for_a_schema_delays_no_other_format() {
    for is_measured in [false, true] {
        let ((asked, has_asked), (release, released)) = (channel(), channel());
        let registry = Arc::new(Registry {
            gate: Some(Mutex::new((asked, released))),
            ..Registry::new(&[(b'a', "order")])
        });
        let directory = directory();
        let mount = Mounted::new(directory.path(), registry.clone());
        if is_measured {
            mount.read(Format::Dump).unwrap();
        }
        std::thread::scope(|scope| {
            let (release, waiting) = (release, scope.spawn(|| mount.read(Format::Text).unwrap()));
            has_asked.recv().unwrap();
            let (done, is_done) = channel();
            let mount = &mount;
            scope.spawn(move || done.send(mount.read(Format::Log).is_ok()));
            assert_eq!(is_done.recv_timeout(std::time::Duration::from_secs(120)), Ok(true));
            drop(release);
            assert!(waiting.join().unwrap() == registry.expected());
        });
    }
}

#[test]
fn a_scan_on_all_cores_finds_the_same_records_and_damage_as_on_one() {
    let codecs = [Compression::None, Compression::None, Compression::Lz4, Compression::Zstd];
    // More than one step on all cores, with a batch that is too large to be copied.
    let mut batches: Vec<_> =
        (0..8000).map(|index| batch(index * RECORDS_PER_BATCH, b'x', codecs[index % 4])).collect();
    let large = ShownRecord {
        offset: 40_000,
        timestamp: 7,
        key: None,
        value: Some(vec![b'x'; 3 << 20]),
        headers: Vec::new(),
    };
    batches[4000] = encode(&Plan::of(vec![large], Compression::None)).remove(0).bytes;
    let damaged = [1, 50, 3999, 6400, 6650, 7990];
    damaged.iter().for_each(|index| batches[*index][70] ^= 1);
    batches[7999].truncate(65);
    let size = ((8000 - 2 - damaged.len()) * RECORDS_PER_BATCH * 1001 + (3 << 20) + 1) as u64;
    let directory = tempfile::tempdir().unwrap();
    write_segment(directory.path(), 0, &batches.concat());
    write_segment(directory.path(), 80_000, &[]);
    let [on_one, on_all] = [Effort::Background, Effort::All].map(|effort| {
        let mount = Mounted::new(directory.path(), Arc::default());
        assert_eq!(mount.file(Format::Text).size(effort).unwrap(), Some(size));
        let snapshot = mount.view.snapshot(Isolation::ReadUncommitted).unwrap();
        (snapshot.segment_map(&snapshot.segments().unwrap()[0]).blocks(), mount.view.problems.met())
    });
    assert_eq!(on_all.1.len(), damaged.len() + 1, "{:?}", on_all.1);
    assert!(on_all == on_one);
}
