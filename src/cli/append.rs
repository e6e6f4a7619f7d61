//! `topicfs append`: appends lines from files or standard input to a topic or a partition.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use rustix::buffer::spare_capacity;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::args::AppendArgs;
use super::job::with_warnings;
use super::messages::counted;
use super::signals;
use crate::config::Config;
use crate::decode::Encoder;
use crate::format::names::PartitionDir;
use crate::fs::appending::whole_topic::{line_options, topic_sink};
use crate::fs::names::grammar::append_format;
use crate::input::LineFormat;
use crate::input::error::LineError;
use crate::input::reader::LineOptions;
use crate::input::writer::{LineWriter, WriteError};
use crate::jobs::destination::{Destination, LazySource, NewTopic, brokers_for_appending, check_topic};
use crate::jobs::named::rescue_advice;
use crate::opened::options::topic_configs::TopicConfigs;
use crate::threads::progress::{self, Step, Total};
use crate::units::printable::Printable;
use crate::units::{PartitionId, TopicPartition};
use crate::view::find::newest::newest_keys;
use crate::write::append::now;
use crate::write::append::sink::Sink;

/// How many bytes of input are appended to a partition at once. It is about the size of a batch.
const PIECE: usize = 1024 * 1024;
/// A topic gets larger pieces, since it takes several batches in one round trip.
const TOPIC_PIECE: usize = 8 * 1024 * 1024;
/// A pipe gives 64 KiB at a time, and each write to a cluster takes a round trip. So input is collected while more follows
/// within this time, but no longer than [`MAX_COLLECTING`].
const LINGER: Timespec = Timespec { tv_sec: 0, tv_nsec: 5_000_000 };
const MAX_COLLECTING: Duration = Duration::from_millis(100);

/// The append file that the command line names.
#[derive(Debug, PartialEq, Eq)]
struct Target<'a> {
    topic: &'a str,
    partition: Option<PartitionId>,
    format: LineFormat,
}

/// A file to read, or standard input.
struct Input {
    file: File,
    /// What messages about its lines begin with. Empty if standard input is the only input.
    label: String,
}

/// Runs `topicfs append`.
///
/// # Errors
/// If the command can't run, or at the first invalid line. The message says which lines are appended.
pub(crate) fn run(args: &AppendArgs) -> anyhow::Result<ExitCode> {
    crate::mount::sys::keep_large_buffers();
    let (source, config) = args.options.load_for(&args.source)?;
    let target = Target::parse(&args.partition)?;
    let format = input_format(args, &target)?;
    let inputs = open_inputs(&args.files)?;
    let is_strict = args.strict || config.options.appending.is_strict;
    if let Some(warning) = compression_warning(args, format).or_else(|| table_warning(args, format)) {
        if is_strict {
            bail!("{}. Nothing was appended", LineError::Strict { warning });
        }
        eprintln!("topicfs: {warning}");
    }
    config.options.check_schemas()?;
    let destination = match open_destination(&source, &config) {
        Err(_) if args.create && super::copy::is_new_directory(&source) && !source.is_empty() => {
            bail!("{source}: no such data directory; --create makes only the topic, so run `mkdir` first")
        }
        destination => destination?,
    };
    let summary = destination.close_after(|destination| {
        create_if_missing(destination, &target, args)?;
        let configs = destination.configs(target.topic);
        let options = LineOptions {
            key: args.key.clone().map(String::into_bytes),
            headers: args.headers.clone(),
            ignores_times: args.timestamp.is_some(),
            key_separator: args.key_separator.clone().unwrap_or_default().into_bytes(),
            is_strict,
            ..line_options(&config.options, target.topic, &configs)
        };
        let reading = LazySource::new(&source, &config);
        let writer = LineWriter::new(format, open(destination, &reading, &target, args, &configs)?);
        let mut writer = writer.with_options(options).with_encoder(encoder(reading, target.topic));
        match args.tombstone {
            true => append_tombstone(&mut writer),
            false => {
                append_all(&mut writer, &inputs, if target.partition.is_some() { PIECE } else { TOPIC_PIECE })
            }
        }
    })?;
    eprintln!("{summary}");
    Ok(ExitCode::SUCCESS)
}

fn open_destination<'a>(source: &'a str, config: &'a Config) -> anyhow::Result<Destination<'a>> {
    let brokers = brokers_for_appending(source, config)?;
    if brokers.is_none() {
        signals::close_on_signals()?;
    }
    crate::mount::sys::raise_open_files_limit();
    with_warnings(|observer| Destination::open(source, config, brokers, observer))
}

fn input_format(args: &AppendArgs, target: &Target<'_>) -> anyhow::Result<LineFormat> {
    let of_name = |name| match name {
        "json" => LineFormat::Json,
        _ => LineFormat::from_extension(name).unwrap_or(LineFormat::Text),
    };
    let of_flags =
        args.input.as_deref().map(of_name).or(args.key_separator.as_ref().map(|_| LineFormat::Keyed));
    match (of_flags, target.format) {
        _ if args.tombstone => Ok(LineFormat::Jsonl),
        (None, format) | (Some(format), LineFormat::Text) => Ok(format),
        (Some(LineFormat::Json), LineFormat::Jsonl) => Ok(LineFormat::Jsonl),
        (Some(format), of_file) if format == of_file => Ok(format),
        _ => bail!(
            "{}: this append file has a format of its own; with -K and --input, name only the topic or the partition",
            args.partition
        ),
    }
}

/// Opens all inputs, so that a missing one fails before anything is written.
fn open_inputs(paths: &[PathBuf]) -> anyhow::Result<Vec<Input>> {
    crate::mount::sys::raise_open_files_limit();
    let standard = |label: &str| {
        Ok(Input { file: io::stdin().as_fd().try_clone_to_owned()?.into(), label: label.to_owned() })
    };
    let named = |path: &Path| {
        let file = File::open(path)?;
        if file.metadata()?.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        io::Result::Ok(Input { file, label: format!("{}: ", path.display()) })
    };
    let open = |path: &PathBuf| {
        let input = if path == Path::new("-") { standard("standard input: ") } else { named(path) };
        input.map_err(|error| {
            anyhow!(
                "can't read the input file {}: {error}. Nothing was appended. To produce a text, pipe it in: \
                 echo TEXT | topicfs append SOURCE TOPIC",
                path.display()
            )
        })
    };
    if paths.is_empty() { Ok(vec![standard("")?]) } else { paths.iter().map(open).collect() }
}

/// Only a blob can be meant to stay compressed.
fn compression_warning(args: &AppendArgs, format: LineFormat) -> Option<String> {
    const EXTENSIONS: [&str; 7] = ["gz", "tgz", "zst", "bz2", "xz", "lz4", "zip"];
    let is_compressed = |path: &&PathBuf| {
        path.extension().is_some_and(|own| EXTENSIONS.iter().any(|name| own.eq_ignore_ascii_case(name)))
    };
    let path = args.files.iter().find(is_compressed).filter(|_| format != LineFormat::Blob)?;
    Some(format!(
        "{} seems to be compressed, and append doesn't decompress it; decompress it into a pipe, as with zcat",
        path.display()
    ))
}

/// A file's name selects no format. The lines of a table don't show that they have keys, so only its name can cause a warning.
fn table_warning(args: &AppendArgs, format: LineFormat) -> Option<String> {
    let is_default = format == LineFormat::Text && args.input.is_none();
    args.files.iter().filter(|_| is_default).find_map(|path| {
        let extension = ["csv", "tsv"].into_iter().find(|name| path.extension().is_some_and(|own| own.eq_ignore_ascii_case(name)))?;
        Some(format!(
            "each line of {} becomes a value without a key; --input {extension} reads its columns, and --input text keeps whole lines",
            path.display()
        ))
    })
}

fn encoder(reading: Arc<LazySource>, topic: &str) -> Encoder {
    let sample = {
        let (reading, topic) = (reading.clone(), topic.to_owned());
        move || {
            let Ok(fs) = reading.get() else { return Arc::default() };
            fs.of_topic(&topic)
                .last_sample
                .renew(fs.schemas_of(&topic), fs.views_of(&topic).unwrap_or_default())
        }
    };
    let topic = topic.to_owned();
    Encoder::new(move || Ok(reading.get()?.schemas_of(&topic)), sample)
}

impl<'a> Target<'a> {
    /// Parses the path of an append file, `TOPIC`, or `TOPIC/PARTITION[.FORMAT]`.
    fn parse(text: &'a str) -> anyhow::Result<Self> {
        let (topic, rest) = text.split_once('/').unwrap_or((text, ""));
        let (number, format) = match (rest.split_once('/'), rest.split_once('.')) {
            _ if rest.is_empty() => (None, Some(LineFormat::Text)),
            _ if rest.starts_with("append") => (None, append_format(rest)),
            (Some((number, file)), _) => (Some(number), append_format(file)),
            (None, Some((number, extension))) => (Some(number), LineFormat::from_extension(extension)),
            (None, None) => (Some(rest), Some(LineFormat::Text)),
        };
        let expected = || {
            anyhow!(
                "{text:?}: expected TOPIC/PARTITION, TOPIC or TOPIC/append.FORMAT, such as orders/0 or orders/append.jsonl; \
                 the formats are jsonl, tsv, csv, nul and blob"
            )
        };
        let partition = |number| {
            PartitionDir::parse(&format!("t-{number}"))
                .filter(|dir| dir.partition.topic == "t")
                .ok_or_else(expected)
        };
        let partition = number.map(partition).transpose()?.map(|dir| dir.partition.partition);
        check_topic(topic)?;
        Ok(Self { topic, partition, format: format.ok_or_else(expected)? })
    }
}

/// Checks that the topic and the partition exist, or creates them if the user says so.
fn create_if_missing(
    destination: &Destination<'_>,
    target: &Target<'_>,
    args: &AppendArgs,
) -> anyhow::Result<()> {
    let (topic, present) = (target.topic, destination.partitions(target.topic)?);
    let (is_live, next) = (destination.cluster.is_some(), present.last().map_or(0, |last| last + 1));
    if let Some(wanted) = args.layout.partitions.filter(|wanted| next > 0 && next != *wanted) {
        bail!("{topic}: the topic exists with {}, not with {wanted}", counted(next, "partition"));
    }
    if target.partition.map_or(next > 0, |partition| present.contains(&partition)) {
        return Ok(());
    }
    let name = target.partition.map_or_else(|| topic.to_owned(), |partition| format!("{topic}/{partition}"));
    if !is_live
        && !args.create
        && let Some(advice) = rescue_advice(destination.spec, &name)
    {
        bail!("{name}: {advice}; --create starts an empty log");
    }
    let partitions = match (args.layout.partitions, target.partition) {
        (_, Some(partition)) if next > 0 && is_live => {
            bail!(
                "{topic}/{partition}: the cluster has no such partition; the topic has partitions 0 to {}; kafka-topics --alter adds more",
                next - 1
            )
        }
        (_, Some(partition)) if next > 0 && !args.create => {
            bail!(
                "{topic}/{partition}: there is no such partition; --create adds the next one, which is {next}"
            )
        }
        _ if !args.create => bail!("{}", missing_topic(target, is_live)),
        (Some(count), Some(partition)) if partition >= count => {
            bail!("{topic}/{partition}: --partitions {count} creates only partitions 0 to {}", count - 1)
        }
        (Some(count), _) => Some(count),
        (None, Some(partition)) if partition != next => {
            let all = if next == 0 {
                format!(", and --partitions {} creates all up to this one", partition + 1)
            } else {
                String::new()
            };
            bail!("{topic}: partitions are numbered from 0 without gaps: the next one is {next}{all}")
        }
        (None, _) if is_live && !destination.config.options.appending.allow_create => {
            bail!(
                "{topic}: give the partition count with --partitions N, or use the brokers' default with -o allow_create"
            )
        }
        (None, _) => (!is_live).then_some(next + 1),
    };
    // Without `--partitions`, the brokers choose everything.
    let chosen = TopicConfigs::of(&destination.config.options.chosen_for(topic), Default::default());
    let configs = args.layout.partitions.map(|_| chosen.for_new_topic()).unwrap_or_default();
    destination.create(&NewTopic {
        name: topic,
        partitions,
        replicas: args.layout.replicas,
        configs,
        copy_of: None,
    })
}

fn missing_topic(&Target { topic, partition, .. }: &Target<'_>, is_live: bool) -> String {
    let missing = match partition {
        Some(partition) => format!("{topic}/{partition}: there is no such partition, and no such topic"),
        None => format!("{topic}: there is no such topic"),
    };
    let hidden = if is_live { ", or you lack the ACL to describe it" } else { "" };
    let advice = match topic.rsplit_once('.').filter(|(_, end)| LineFormat::from_extension(end).is_some()) {
        Some((name, extension)) => format!("did you mean {name}/append.{extension}?"),
        None if is_live => "create it with --create --partitions N".to_owned(),
        None => "create it with --create (one partition) or --create --partitions N".to_owned(),
    };
    format!("{missing}{hidden}; {advice}")
}

fn open(
    destination: &Destination<'_>,
    reading: &Arc<LazySource>,
    target: &Target<'_>,
    args: &AppendArgs,
    configs: &TopicConfigs,
) -> anyhow::Result<Sink> {
    let topic = target.topic.to_owned();
    if let Some(warning) = destination.replicas_warning(&topic, target.partition.unwrap_or(0)) {
        eprintln!("topicfs: {warning}");
    }
    if let Some(partition) = target.partition {
        return destination.partition(&TopicPartition { topic, partition }, configs);
    }
    let mut options = destination.config.options.of_topic(&topic);
    options.partitions = args.layout.partitions.map_or(options.partitions, i64::from);
    let (path, log) =
        (Path::new(destination.spec).join(&topic), destination.log(&topic, configs.log_config())?);
    let reading = reading.clone();
    let sample = move || {
        let views = reading.get()?.views_of(&topic).map_err(|error| error.to_string())?;
        newest_keys(&views).map_err(|error| error.to_string())
    };
    Ok(topic_sink(path, log, &options, destination.metadata().as_deref(), sample))
}

/// Appends one record without a value. The writer has its key.
fn append_tombstone(writer: &mut LineWriter) -> anyhow::Result<String> {
    let refused = writer.write(b"{\"value\":null}\n", now()).refused;
    warn(writer);
    match refused {
        Some(WriteError::Line { error, .. }) => bail!("{error}. Nothing was appended"),
        Some(error) => bail!("{error}"),
        None => writer.sink().flush()?,
    }
    Ok("appended 1 tombstone".to_owned())
}

/// Appends all lines of the inputs. Returns a summary for the user.
fn append_all(writer: &mut LineWriter, inputs: &[Input], piece_len: usize) -> anyhow::Result<String> {
    let len =
        |input: &Input| input.file.metadata().ok().filter(std::fs::Metadata::is_file).map(|meta| meta.len());
    let step =
        Step::begin("appending", Total::Bytes(inputs.iter().map(len).sum::<Option<u64>>().unwrap_or(0)));
    let begun = Instant::now();
    let mut bytes = 0_u64;
    for Input { file, label } in inputs {
        if file.is_terminal() {
            eprintln!("topicfs: reading lines from the terminal; press Ctrl-D to finish");
            progress::end_all();
        }
        let advance = |len| {
            bytes += len as u64;
            step.advance_to(bytes);
        };
        append_file(writer, file, piece_len, advance).map_err(|error| anyhow!("{label}{error}"))?;
    }
    writer.sink().flush()?;
    let (records, seconds) = (writer.records(), begun.elapsed().as_secs_f64());
    let end = writer.sink().end().map_or_else(String::new, |end| format!(", the next offset is {end}"));
    let megabytes = bytes as f64 / 1e6 / seconds.max(1e-9);
    let rate = if megabytes < 1.0 { String::new() } else { format!(" ({megabytes:.0} MB/s)") };
    Ok(format!(
        "appended {}, {} in {seconds:.1} s{rate}{end}",
        counted(records, "record"),
        counted(bytes, "byte")
    ))
}

/// Appends the lines of one file. `advance` gets the length of each piece.
fn append_file(
    writer: &mut LineWriter,
    file: &File,
    piece_len: usize,
    mut advance: impl FnMut(usize),
) -> anyhow::Result<()> {
    writer.begin_file();
    let unreadable =
        |writer: &LineWriter, error: io::Error| stopped(writer, &format!("can't read the input: {error}"));
    let pieces = read_ahead(file, piece_len).map_err(|error| unreadable(writer, error))?;
    let mut has_more = true;
    while has_more {
        let (piece, read) = pieces.recv()?;
        let mut rest = piece.as_slice();
        while !rest.is_empty() {
            let written = writer.write(rest, now());
            rest = rest.split_at(written.bytes).1;
            warn(writer);
            written.refused.map_or(Ok(()), |error| Err(refused(writer, &error)))?;
        }
        has_more = read.map_err(|error| unreadable(writer, error))?;
        writer.sink().begin_sync();
        advance(piece.len());
    }
    // ^C also ends the program that writes to our pipe, so the input may end within a line.
    if writer.has_unfinished() && signals::is_interrupted() {
        return Err(stopped(writer, &"a signal has ended the input within this record"));
    }
    writer.end_record(now()).map_err(|error| refused(writer, &error))?;
    warn(writer);
    Ok(())
}

/// Reads the next piece while the last one is stored. Each piece comes with the result of [`collect`].
fn read_ahead(input: &File, piece_len: usize) -> io::Result<mpsc::Receiver<(Vec<u8>, io::Result<bool>)>> {
    let (input, (sender, pieces)) = (input.try_clone()?, mpsc::sync_channel(0));
    let read_all = move || {
        let mut has_more = true;
        while has_more {
            let mut piece = Vec::with_capacity(piece_len);
            let read = collect(&input, &mut piece);
            has_more = matches!(read, Ok(true));
            has_more &= sender.send((piece, read)).is_ok();
        }
    };
    std::thread::Builder::new().name("input".to_owned()).spawn(read_all).map(|_| pieces)
}

/// Reads input into the capacity of `piece`. Returns whether more may follow.
fn collect(input: &File, piece: &mut Vec<u8>) -> io::Result<bool> {
    let mut begun = None;
    loop {
        if rustix::io::retry_on_intr(|| rustix::io::read(input, spare_capacity(piece)))? == 0 {
            return Ok(false);
        }
        let is_due = piece.len() == piece.capacity()
            || begun.get_or_insert_with(Instant::now).elapsed() >= MAX_COLLECTING;
        if is_due || poll(&mut [PollFd::new(input, PollFlags::IN)], Some(&LINGER)) != Ok(1) {
            return Ok(true);
        }
    }
}

/// Prints warnings about likely mistakes in the appended lines, each kind once.
fn warn(writer: &mut LineWriter) {
    for warning in writer.take_warnings() {
        eprintln!("topicfs: {warning}");
    }
    for remark in writer.take_remarks() {
        eprintln!("topicfs: {}", Printable(&remark));
    }
}

fn refused(writer: &LineWriter, error: &WriteError) -> anyhow::Error {
    match error {
        WriteError::Partly { .. } => anyhow!("line {}: {error}", writer.next_line()),
        WriteError::Line {
            error: LineError::ColumnCount { got: 1, .. } | LineError::UnknownEscape { .. },
            ..
        } => {
            anyhow!(
                "{}. `topicfs append -K SEPARATOR SOURCE TOPIC` takes keys and values without escapes",
                stopped(writer, error)
            )
        }
        _ => stopped(writer, error),
    }
}

/// Formats the error for the next line, which is not appended.
fn stopped(writer: &LineWriter, error: &dyn std::fmt::Display) -> anyhow::Error {
    let before = match writer.records() {
        0 => "Nothing was appended".to_owned(),
        1 => "The record before it was appended".to_owned(),
        records => format!("The {records} records before it were appended"),
    };
    anyhow!("line {}: {error}. {before}", writer.next_line())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_name_is_the_topic() {
        for (text, topic, partition, format) in [
            ("a.jsonl", "a.jsonl", None, LineFormat::Text),
            ("a.b/append.csv", "a.b", None, LineFormat::Csv),
            ("a/append", "a", None, LineFormat::Text),
            ("a/7", "a", Some(7), LineFormat::Text),
            ("a/7.tsv", "a", Some(7), LineFormat::Tsv),
            ("a/7/append.nul", "a", Some(7), LineFormat::Nul),
        ] {
            assert_eq!(Target::parse(text).unwrap(), Target { topic, partition, format });
        }
        for text in ["", "a/x", "a/x-1", "a/-1", "a/append.txt", "a/7/log", "__consumer_offsets"] {
            assert!(Target::parse(text).is_err(), "{text}");
        }
    }
}
