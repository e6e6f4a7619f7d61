//! `topicfs append`: appends lines from standard input to a partition.

use std::cell::OnceCell;
use std::io::{ErrorKind, IsTerminal, Read};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use anyhow::anyhow;

use super::args::AppendArgs;
use super::own::Configs;
use super::{mount, own, progress};
use crate::client::Cluster;
use crate::config::Config;
use crate::decode::Encoder;
use crate::format::names::{self, PartitionDir};
use crate::fs::appending::{chosen_config, replicas_warning};
use crate::log::append::appender::Appender;
use crate::log::append::owned::OwnedDirectory;
use crate::log::append::producer::PartitionProducer;
use crate::log::append::remote::RemoteCluster;
use crate::log::append::sink::Sink;
use crate::log::append::{now, topics, written_down};
use crate::units::TopicPartition;
use crate::view::lines::LineFormat;
use crate::view::lines::writer::LineWriter;

/// How many bytes of standard input are read at once.
const PIECE: usize = 1024 * 1024;

/// Runs `topicfs append`.
///
/// # Errors
/// If the command can't run, or at the first invalid line. The records before that line are appended.
pub fn run(args: &AppendArgs) -> anyhow::Result<ExitCode> {
    let (source, config) = args.options.load_for(&args.source)?;
    let args = &AppendArgs { source, ..args.clone() };
    let (name, format) = target(&args.partition)?;
    config.options.check_schemas()?;
    let writer =
        |sink| LineWriter::new(format, sink).with_encoder(encoder(&args.source, &config, &name.topic));
    if let Some(settings) = own::brokers_for_appending(&args.source, &config)? {
        let cluster = RemoteCluster::new(Cluster::new(settings));
        let producer = open_in_cluster(&args.source, &cluster, &name, args.create, &config)?;
        eprintln!("{}", append_all(format, &mut writer(Sink::Cluster(producer)))?);
        return Ok(ExitCode::SUCCESS);
    }
    let owned = own::lock_and_recover(&args.source, &config)?;
    owned.iter().for_each(own::warn_about_cluster);
    let appender = open(&args.source, &owned, &name, args.create, &config);
    let appended = appender.and_then(|appender| append_all(format, &mut writer(appender.into())));
    // Close the logs cleanly even after an error.
    let closed = owned.iter().try_for_each(OwnedDirectory::close);
    let text = appended?;
    closed?;
    eprintln!("{text}");
    Ok(ExitCode::SUCCESS)
}

/// Returns an encoder that opens the source for reading when a line names a schema.
fn encoder(source: &str, config: &Config, topic: &str) -> Encoder {
    let (source, config, topic, opened) =
        (source.to_owned(), config.clone(), topic.to_owned(), OnceCell::new());
    Encoder::new(move || {
        // The source must stay open as long as its schemas are read.
        let fs = opened.get_or_init(|| mount::open(&source, &config).map_err(|error| error.to_string()));
        Ok(fs.clone()?.schemas_of(&topic))
    })
}

/// Parses `TOPIC/PARTITION[.FORMAT]`.
fn target(text: &str) -> anyhow::Result<(TopicPartition, LineFormat)> {
    let expected =
        || anyhow!("{text:?}: expected TOPIC/PARTITION, or that with .jsonl, .tsv, .nul or .blob behind it");
    let (topic, rest) = text.split_once('/').ok_or_else(expected)?;
    let (number, format) = match rest.split_once('.') {
        Some((number, extension)) => (number, LineFormat::from_extension(extension).ok_or_else(expected)?),
        None => (rest, LineFormat::Text),
    };
    let dir = PartitionDir::parse(&format!("{topic}-{number}")).ok_or_else(expected)?;
    if names::INTERNAL_TOPICS.contains(&topic) {
        return Err(anyhow!("{topic}: an internal topic, whose records are Kafka's own"));
    }
    Ok((dir.partition, format))
}

/// Opens a partition for appending. Creates it if it doesn't exist and `create` is true.
fn open(
    source: &str,
    owned: &[OwnedDirectory],
    name: &TopicPartition,
    create: bool,
    config: &Config,
) -> anyhow::Result<Arc<Appender>> {
    let configs = Configs::new(source, config);
    let log_config = configs.of(name).log_config();
    let mut siblings = Vec::new();
    for directory in owned {
        for (found, path) in written_down::current_partitions(directory.path())? {
            if found == *name {
                if let Some(warning) = replicas_warning(&configs.cluster, name) {
                    eprintln!("topicfs: {warning}");
                }
                return Ok(directory.appender(name, &path, &log_config)?);
            }
            siblings.push((found, path));
        }
    }
    let (Some(directory), true) = (owned.first(), create) else {
        return Err(anyhow!(
            "{}/{}: there is no such partition; --create makes it",
            name.topic,
            name.partition
        ));
    };
    if crate::fs::appending::topics::cluster_of(directory).is_some() && !config.options.allow_cluster_topics {
        return Err(anyhow!(
            "a cluster's directory, whose metadata wouldn't know a new partition; -o allow_cluster_topics makes it"
        ));
    }
    topics::check_name(&name.topic, siblings.iter().map(|(found, _)| &*found.topic))?;
    let same = siblings.iter().filter(|(found, _)| found.topic == name.topic);
    let next = same.clone().map(|(found, _)| found.partition + 1).max().unwrap_or(0);
    if name.partition != next {
        return Err(anyhow!(
            "{}: a topic's partitions have all numbers from 0: the next one is {next}",
            name.topic
        ));
    }
    let others: Vec<_> = same.map(|(_, path)| path.clone()).collect();
    let id = others.iter().find_map(|path| topics::topic_id(path)).unwrap_or_else(topics::new_topic_id);
    let path = directory.create_partition_beside(name, id, None, &others)?;
    Ok(directory.appender(name, &path, &log_config)?)
}

/// Opens a partition of a live cluster. Creates its topic if there is none and `create` is true.
fn open_in_cluster(
    source: &str,
    cluster: &RemoteCluster,
    name: &TopicPartition,
    create: bool,
    config: &Config,
) -> anyhow::Result<Arc<PartitionProducer>> {
    let TopicPartition { topic, partition } = name;
    if !cluster.has(name)? {
        if !create || *partition != 0 {
            return Err(anyhow!(
                "{topic}/{partition}: the cluster has no such partition; --create makes topics"
            ));
        }
        if !config.options.allow_cluster_topics {
            return Err(anyhow!("{topic}: topics of a live cluster are made with -o allow_create only"));
        }
        cluster.create_topic(topic)?;
    }
    let chosen = chosen_config(&Configs::new(source, config).of(name));
    let path = Path::new(source).join(name.to_string());
    Ok(cluster.producer(name, &path, chosen)?)
}

/// Appends all lines of standard input. Returns a summary for the user.
fn append_all(format: LineFormat, writer: &mut LineWriter) -> anyhow::Result<String> {
    let mut input = std::io::stdin().lock();
    if input.is_terminal() {
        eprintln!("topicfs: lines from the terminal; ^D ends them");
    }
    let len = std::fs::metadata("/dev/stdin").map_or(0, |meta| if meta.is_file() { meta.len() } else { 0 });
    let (bar, begun) = (progress::bar(len), Instant::now());
    let (mut piece, mut bytes, mut lines) = (vec![0; PIECE], 0_u64, 0);
    loop {
        let read = match input.read(&mut piece) {
            Ok(0) => break,
            Ok(read) => read,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(refused(writer, lines, &format!("standard input: {error}"))),
        };
        let mut rest = piece.get(..read).unwrap_or_default();
        while !rest.is_empty() {
            let written = writer.write(rest, now());
            let (taken, left) = rest.split_at(written.bytes);
            rest = left;
            bytes += taken.len() as u64;
            lines += format.terminator().map_or(0, |end| memchr::memchr_iter(end, taken).count());
            warn(writer);
            if let Some(error) = written.refused {
                return Err(refused(writer, lines, &error));
            }
        }
        writer.sink().begin_sync();
        bar.set_position(bytes);
    }
    writer.end_record(now()).map_err(|error| refused(writer, lines, &error))?;
    warn(writer);
    writer.sink().flush()?;
    bar.finish_and_clear();
    let (records, seconds) = (writer.records(), begun.elapsed().as_secs_f64());
    let end = writer.sink().end().map_or_else(String::new, |end| format!(", the next offset is {end}"));
    Ok(format!(
        "appended {records} records, {bytes} bytes in {seconds:.1} s ({:.0} MB/s){end}",
        bytes as f64 / 1e6 / seconds.max(1e-9),
    ))
}

/// Prints warnings about likely mistakes in the appended lines, each kind once.
fn warn(writer: &mut LineWriter) {
    for warning in writer.take_warnings() {
        eprintln!("topicfs: {warning}");
    }
}

/// Formats the error for the line after the first `lines`, which is not appended.
fn refused(writer: &LineWriter, lines: usize, error: &dyn std::fmt::Display) -> anyhow::Error {
    let before = match writer.records() {
        0 => "Nothing was appended".to_owned(),
        1 => "The record before it was appended".to_owned(),
        records => format!("The {records} records before it were appended"),
    };
    anyhow!("line {}: {error}. {before}", lines + 1)
}
