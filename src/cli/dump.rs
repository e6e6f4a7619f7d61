//! `topicfs dump`: prints files like kafka-dump-log.

use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::bail;

use super::args::{DecoderArgs, DumpArgs};
use super::output::{Stderr, Stdout};
use super::status::{COULD_NOT_RUN, FOUND_WRONG};
use crate::archive::Archives;
use crate::client::Settings;
use crate::config::WrittenBy;
use crate::format::batch::Limits;
use crate::format::schema::InternalTopic;
use crate::live::CLUSTER_SCHEME;

use crate::log::segment::beside::{MAX_INDEX_BYTES, SiblingFiles};
use crate::log::source::CLUSTER_HAS_NO_FILES;
use crate::reader::opening::archive_access;
use crate::storage::files::{self, archive_paths};
use crate::units::Position;
use crate::units::printable::Printable;
use crate::view::dump::entry::{Decoding, Level, ShownParts};
use crate::view::dump::index::{IndexFile, Mode};
use crate::view::dump::kind::{self, Kind};
use crate::view::dump::log::LogDump;
use crate::view::dump::{self, push_dumping};

/// Output is written in pieces of this size, in bytes.
const PIECE: usize = 256 * 1024;

/// The parsed options.
struct DumpOptions {
    shown: ShownParts,
    mode: Mode,
    max_bytes: Option<u64>,
    limits: Limits,
}

/// Reports that are printed on stderr after all files, in the same order as kafka-dump-log, and the overall
/// result.
#[derive(Default)]
struct Outcome {
    offset_indexes: Vec<u8>,
    time_indexes: Vec<u8>,
    gaps: Vec<u8>,
    is_damaged: bool,
    has_failed: bool,
}

/// Runs `topicfs dump`. If a file can't be read, the command reports it and continues with the next one.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub(crate) fn run(args: &DumpArgs) -> anyhow::Result<ExitCode> {
    let options = DumpOptions::of(args)?;
    let mut out = Stdout;
    let mut outcome = Outcome::default();
    let config = args.options.load(WrittenBy::Person)?;
    let access = archive_access(&config.options);
    let mut archives = Archives::default();
    for path in args.paths.iter().chain(&args.files) {
        if let Some(address) = path.to_str().filter(|path| path.starts_with(CLUSTER_SCHEME)) {
            let shown = Settings::shown_address(address);
            bail!("{shown}: {CLUSTER_HAS_NO_FILES}; `topicfs cat SOURCE TOPIC/0/log.dump` dumps its batches");
        }
        super::args::tunnel::warn_if_local(&path.to_string_lossy(), &config);
        // A tar file itself is no file that Kafka's tool knows.
        if !path.exists() {
            archives.attach(path, &access)?;
        }
        let name = Printable(path.file_name().unwrap_or_default().display()).to_string();
        let result = match Kind::of(&name) {
            None => unknown(path, &mut outcome, &mut out),
            Some(kind) if kind.is_log() => log(path, &name, kind, &options, &mut outcome, &mut out),
            Some(kind) => small(path, &name, kind, &options, &mut outcome, &mut out),
        };
        match result {
            Ok(()) => {}
            Err(Failure::Read(error)) => {
                outcome.has_failed = true;
                eprintln!("topicfs: {}: {error}", path.display());
            }
            Err(Failure::Write(error)) => return Err(error.into()),
        }
    }
    for reports in [&outcome.offset_indexes, &outcome.time_indexes, &outcome.gaps] {
        let _ = Stderr.write_all(reports);
    }
    Ok(match (outcome.has_failed, outcome.is_damaged) {
        (true, _) => ExitCode::from(COULD_NOT_RUN),
        (false, true) => ExitCode::from(FOUND_WRONG),
        (false, false) => ExitCode::SUCCESS,
    })
}

/// The reason why a file was not dumped completely.
enum Failure {
    Read(io::Error),
    Write(io::Error),
}

impl DumpOptions {
    fn of(args: &DumpArgs) -> anyhow::Result<Self> {
        let topic = decoded_topic(&args.decoders);
        let has_class = args.key_decoder_class.is_some() || args.value_decoder_class.is_some();
        let prints = args.print_data_log || has_class || topic.is_some();
        let level = match (prints, args.deep_iteration) {
            (true, _) => Level::Contents,
            (false, true) => Level::Records,
            (false, false) => Level::Batches,
        };
        let shown = ShownParts {
            level,
            skip_record_metadata: args.skip_record_metadata,
            keys: decoding(args.key_decoder_class.as_deref())?,
            values: decoding(args.value_decoder_class.as_deref())?,
            topic,
        };
        let mode = match (args.index_sanity_check, args.verify_index_only) {
            (true, _) => Mode::Sanity,
            (false, true) => Mode::Verify,
            (false, false) => Mode::Print,
        };
        let max_bytes =
            args.max_bytes.filter(|bytes| *bytes != i32::MAX).and_then(|bytes| u64::try_from(bytes).ok());
        Ok(Self { shown, mode, max_bytes, limits: Limits::default() })
    }
}

/// The internal topic to decode. Like kafka-dump-log, this takes the first one if several decoders are given.
fn decoded_topic(args: &DecoderArgs) -> Option<InternalTopic> {
    let options = [
        (args.offsets_decoder, InternalTopic::Offsets),
        (args.transaction_log_decoder, InternalTopic::Transactions),
        (args.cluster_metadata_decoder, InternalTopic::ClusterMetadata),
        (args.remote_log_metadata_decoder, InternalTopic::RemoteLog),
        (args.share_group_state_decoder, InternalTopic::ShareState),
    ];
    options.iter().find_map(|(is_given, topic)| is_given.then_some(*topic))
}

fn decoding(class: Option<&str>) -> anyhow::Result<Decoding> {
    let Some(class) = class else { return Ok(Decoding::String) };
    Ok(match class.strip_prefix("org.apache.kafka.tools.api.").unwrap_or(class) {
        "StringDecoder" => Decoding::String,
        "IntegerDecoder" => Decoding::Integer,
        "LongDecoder" => Decoding::Long,
        "DefaultDecoder" => Decoding::Bytes,
        _ => bail!(
            "{class} can't be loaded, as there is no JVM: use StringDecoder, IntegerDecoder, LongDecoder or \
             DefaultDecoder of org.apache.kafka.tools.api"
        ),
    })
}

/// Formats a path like Java, without repeated and trailing slashes. Also escapes it.
fn shown_path(path: &Path) -> String {
    let text = Printable(path.display()).to_string();
    let mut shown = String::with_capacity(text.len());
    for part in text.chars() {
        if part != '/' || !shown.ends_with('/') || archive_paths::is_bucket(path) {
            shown.push(part);
        }
    }
    if shown.len() > 1 && shown.ends_with('/') {
        shown.pop();
    }
    shown
}

fn unknown(path: &Path, outcome: &mut Outcome, out: &mut impl Write) -> Result<(), Failure> {
    let mut line = Vec::new();
    push_dumping(&shown_path(path), &mut line);
    out.write_all(&line).map_err(Failure::Write)?;
    files::stat(path).map_err(Failure::Read)?;
    outcome.has_failed = true;
    eprintln!("Ignoring unknown file {}", shown_path(path));
    Ok(())
}

fn log(
    path: &Path,
    name: &str,
    kind: Kind,
    options: &DumpOptions,
    outcome: &mut Outcome,
    out: &mut impl Write,
) -> Result<(), Failure> {
    let (file, metadata) = files::open_with_stat(&files::real(path)).map_err(Failure::Read)?;
    let mut piece = Vec::with_capacity(2 * PIECE);
    push_dumping(&shown_path(path), &mut piece);
    kind::push_heading(name, kind, &mut piece);
    let end = options.max_bytes.map_or(metadata.len(), |most| metadata.len().min(most));
    let mut dump = LogDump::new(Arc::new(file), end, Position(0), name, options.shown, options.limits);
    if options.max_bytes.is_some() {
        dump = dump.silent_about_rest();
    }
    while dump.step(&mut piece).map_err(Failure::Read)? {
        if piece.len() >= PIECE {
            out.write_all(&piece).map_err(Failure::Write)?;
            piece.clear();
            piece.shrink_to(16 * PIECE);
        }
    }
    out.write_all(&piece).map_err(Failure::Write)?;
    let observed = dump.observed();
    outcome.is_damaged |= observed.is_damaged;
    outcome.gaps.extend_from_slice(observed.gaps.report(&shown_path(path)).as_bytes());
    Ok(())
}

fn small(
    path: &Path,
    name: &str,
    kind: Kind,
    options: &DumpOptions,
    outcome: &mut Outcome,
    out: &mut impl Write,
) -> Result<(), Failure> {
    let bytes = files::read_small(&files::real(path), MAX_INDEX_BYTES).map_err(Failure::Read)?;
    let beside = match kind {
        Kind::OffsetIndex | Kind::TimeIndex => SiblingFiles::open(path).map_err(Failure::Read)?,
        _ => SiblingFiles::default(),
    };
    let shown = shown_path(path);
    let file = IndexFile { path: &shown, name, bytes: &bytes };
    let dumped = dump::whole(kind, &file, &beside, options.mode, options.limits).map_err(Failure::Read)?;
    out.write_all(&dumped.text).map_err(Failure::Write)?;
    outcome.is_damaged |= dumped.is_damaged;
    let reports =
        if kind == Kind::TimeIndex { &mut outcome.time_indexes } else { &mut outcome.offset_indexes };
    reports.extend_from_slice(&dumped.reports);
    Ok(())
}
