//! Appends to a live cluster, through a mount and by `topicfs append`. Kafka's consumer must read each record once and in
//! order, whatever happens to the broker meanwhile. This tests the promises of `docs/cluster.md`.

use std::fs;
use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;
use topicfs::internals::client::Settings;
use topicfs::internals::fs::error::FsError;
use topicfs::internals::input::LineFormat;
use topicfs::internals::input::writer::LineWriter;
use topicfs::internals::units::TopicPartition;
use topicfs::internals::write::append::now;
use topicfs::internals::write::append::producer::ChosenConfig;
use topicfs::internals::write::append::remote::RemoteCluster;
use topicfs::internals::write::append::sink::Sink;

use crate::common::kafka::{Broker, Kafka, dump, reported_damage};
use crate::common::mounted::{Mounted, has, names, topicfs, wait_until};
use crate::common::reader::Reader;
use crate::common::relay::Relay;

/// A record as a consumer of Kafka reads it: timestamp, key and value.
type Consumed = (i64, Option<String>, Option<String>);

/// All records of partition 0. Fails unless the offsets have no gap.
fn consumed(kafka: &mut Kafka, boot: &str, topic: &str) -> Vec<Consumed> {
    let got = kafka.run(&["records", boot, topic, "read_committed"]);
    let text =
        |value: &Value| value.as_str().map(|text| String::from_utf8(BASE64.decode(text).unwrap()).unwrap());
    let records = got["records"].as_array().unwrap().iter().enumerate().map(|(number, record)| {
        assert_eq!(record[0], number, "{topic}: an offset is missing");
        (record[1].as_i64().unwrap(), text(&record[2]), text(&record[3]))
    });
    records.collect()
}

/// The values of all records of partition 0, none of which is null.
fn values(kafka: &mut Kafka, boot: &str, topic: &str) -> Vec<String> {
    consumed(kafka, boot, topic).into_iter().map(|(_, _, value)| value.unwrap()).collect()
}

fn append(path: &Path, text: &str) -> io::Result<()> {
    fs::OpenOptions::new().append(true).open(path)?.write_all(text.as_bytes())
}

/// `topicfs append`, which reads its standard input from a pipe.
fn append_command(boot: &str, partition: &str, options: &[&str]) -> Command {
    let mut command = topicfs();
    command.arg("append").args(options).arg(format!("kafka://{boot}")).arg(partition);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn append_by_command(boot: &str, partition: &str, options: &[&str], text: &str) -> Output {
    let mut child = append_command(boot, partition, options).spawn().unwrap();
    // The command may end before it has read everything.
    let _ = child.stdin.take().unwrap().write_all(text.as_bytes());
    child.wait_with_output().unwrap()
}

fn now_ms() -> i64 {
    now().0
}

#[test]
#[ignore = "needs a JVM"]
fn kafkas_consumer_reads_what_is_appended_to_a_live_cluster() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    let broker = Broker::new(&mut kafka);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    let codecs = ["producer", "gzip", "snappy", "lz4", "zstd"];
    for codec in codecs {
        kafka.run(&["create", &boot, codec, "1", &format!("compression.type={codec}"), "retention.ms=-1"]);
    }
    let Some(mount) = Mounted::with(format!("kafka://{boot}"), "append") else { return };
    for codec in codecs {
        let begun = now_ms();
        let file = |name: &str| mount.path(&format!("{codec}/0/{name}"));
        append(&file("append"), "one\n\nthree\n").unwrap();
        append(&file("append.tsv"), "k\\t\tv\\n\n\\N\tno key\ngone\t\\N\n").unwrap();
        let object =
            r#"{"key":"j","value":"x","headers":[["by","jq"],["by",null]],"timestamp":1700000000000}"#;
        append(&file("append.jsonl"), &format!("{object}\n")).unwrap();
        append(&file("append.nul"), "two\nlines\0").unwrap();
        append(&file("append.blob"), "a\nblob").unwrap();
        // A blob becomes a record a moment after the close.
        wait_until("the blob is a record", || consumed(&mut kafka, &boot, codec).len() == 9);
        let by_command = append_by_command(&boot, &format!("{codec}/0.tsv"), &[], "a\tb\nc\td\n");
        let said = String::from_utf8_lossy(&by_command.stderr);
        assert!(by_command.status.success(), "{said}");
        assert!(said.contains("appended 2 records") && said.contains("the next offset is 11"), "{said}");

        let records = consumed(&mut kafka, &boot, codec);
        let pairs: Vec<_> =
            records.iter().map(|(_, key, value)| (key.as_deref(), value.as_deref())).collect();
        let expected = [
            (None, Some("one")),
            (None, Some("")),
            (None, Some("three")),
            (Some("k\t"), Some("v\n")),
            (None, Some("no key")),
            (Some("gone"), None),
            (Some("j"), Some("x")),
            (None, Some("two\nlines")),
            (None, Some("a\nblob")),
            (Some("a"), Some("b")),
            (Some("c"), Some("d")),
        ];
        assert_eq!(pairs, expected, "{codec}");
        for (number, (time, ..)) in records.iter().enumerate() {
            let is_right =
                if number == 6 { *time == 1_700_000_000_000 } else { (begun..=now_ms()).contains(time) };
            assert!(is_right, "{codec}: record {number} has the time {time}");
        }
        let headers = Command::new("kcat")
            .args(["-C", "-b", &boot, "-t", codec, "-p", "0", "-o", "6", "-c", "1", "-e", "-q", "-f", "%h"])
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&headers.stdout), "by=jq,by=NULL", "{codec}");
    }
    broker.stop(&mut kafka);
    for codec in codecs {
        let text = dump(&mut kafka, &broker.data().join(format!("{codec}-0")));
        assert_eq!(reported_damage(&text), Vec::<&str>::new(), "{codec}");
        let written = if codec == "producer" { "none" } else { codec };
        assert!(text.contains(&format!("compresscodec: {written}")), "{codec}: {text}");
    }
}

#[test]
#[ignore = "needs a JVM"]
fn a_restart_of_the_broker_neither_loses_nor_doubles_a_record() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::new(&mut kafka);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    for topic in ["mounted", "command"] {
        kafka.run(&["create", &boot, topic, "1"]);
    }
    let Some(mount) = Mounted::with(format!("kafka://{boot}"), "append") else { return };
    let path = mount.path("mounted/0/append");
    let mut command = append_command(&boot, "command/0", &[]).spawn().unwrap();
    let mut input = command.stdin.take().unwrap();
    let written = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&written);
    let is_over = Arc::new(AtomicUsize::new(0));
    let over = Arc::clone(&is_over);
    // Writes until the broker runs again, so that some writes wait for it.
    let writer = std::thread::spawn(move || {
        let mut file = fs::OpenOptions::new().append(true).open(path).unwrap();
        while over.load(Ordering::Acquire) == 0 {
            let number = count.load(Ordering::Acquire);
            file.write_all(format!("line {number}\n").as_bytes()).unwrap();
            input.write_all(format!("line {number}\n").as_bytes()).unwrap();
            count.store(number + 1, Ordering::Release);
        }
    });
    let wait_for_more = |more: usize| {
        let before = written.load(Ordering::Acquire);
        wait_until("lines are written", || written.load(Ordering::Acquire) >= before + more);
    };
    for _ in 0..2 {
        wait_for_more(50);
        broker.stop(&mut kafka);
        broker.start(&mut kafka);
        wait_for_more(50);
    }
    is_over.store(1, Ordering::Release);
    writer.join().unwrap();
    let output = command.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let expected: Vec<_> =
        (0..written.load(Ordering::Acquire)).map(|number| format!("line {number}")).collect();
    for topic in ["mounted", "command"] {
        assert_eq!(values(&mut kafka, &boot, topic), expected, "{topic}");
    }
    broker.stop(&mut kafka);
    for topic in ["mounted", "command"] {
        let text = dump(&mut kafka, &broker.data().join(format!("{topic}-0")));
        assert_eq!(reported_damage(&text), Vec::<&str>::new(), "{topic}");
    }
}

/// A cluster whose calls fail after `timeout`.
fn cluster(address: &str, timeout: Duration) -> RemoteCluster {
    let mut settings = Settings::from_address(&format!("kafka://{address}")).unwrap();
    settings.timeout = timeout;
    RemoteCluster::new(topicfs::internals::client::Cluster::new(settings))
}

fn writer(cluster: &RemoteCluster, topic: &str) -> LineWriter {
    let name = TopicPartition { topic: topic.to_owned(), partition: 0 };
    let producer = cluster.producer(&name, Path::new("kafka://test/partition"), ChosenConfig::default());
    LineWriter::new(LineFormat::Text, Sink::Cluster(producer.unwrap()))
}

/// Writes lines. Returns the errno and the message if they are refused.
fn write(writer: &mut LineWriter, lines: &str) -> Result<(), (i32, String)> {
    let written = writer.write(lines.as_bytes(), now());
    match written.refused {
        None => {
            assert_eq!(written.bytes, lines.len());
            Ok(())
        }
        Some(error) => {
            assert_eq!(written.bytes, 0);
            let text = error.to_string();
            Err((FsError::from(error).errno(), text))
        }
    }
}

#[test]
#[ignore = "needs a JVM"]
fn a_lost_answer_doubles_no_record() {
    let Some(mut kafka) = Kafka::start() else { return };
    let relay = Relay::to("");
    let broker = Broker::with(&mut kafka, &format!("advertised.listeners=PLAINTEXT://{}\n", relay.address));
    relay.redirect(&broker.boot);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    kafka.run(&["create", &boot, "lines", "1"]);
    let mut lines = writer(&cluster(&relay.address, Duration::from_secs(120)), "lines");
    for number in 0..4 {
        relay.lose_answers(number);
        write(&mut lines, &format!("retried {number}\n")).unwrap();
    }
    assert_eq!(relay.lose_answers(0), 0);

    // No answer arrives in time. The program repeats its write, with another line behind.
    let cluster = cluster(&relay.address, Duration::from_secs(3));
    let mut lines = writer(&cluster, "lines");
    relay.lose_answers(usize::MAX);
    let begun = Instant::now();
    let (errno, text) = write(&mut lines, "repeated 1\nrepeated 2\n").unwrap_err();
    assert_eq!(errno, libc::ETIMEDOUT, "{text}");
    assert!(text.contains(&relay.address) && text.contains(": Produce: "), "{text}");
    assert!(begun.elapsed() < Duration::from_secs(30), "the default timeout was used");
    relay.lose_answers(0);
    write(&mut lines, "repeated 1\nrepeated 2\nmore\n").unwrap();

    // The program gives up, and another one goes on.
    relay.lose_answers(usize::MAX);
    write(&mut lines, "given up\n").unwrap_err();
    relay.lose_answers(0);
    let mut others = writer(&cluster, "lines");
    write(&mut others, "other\n").unwrap();
    write(&mut others, "other\n").unwrap();

    let expected = [
        "retried 0",
        "retried 1",
        "retried 2",
        "retried 3",
        "repeated 1",
        "repeated 2",
        "more",
        "given up",
        "other",
        "other",
    ];
    assert_eq!(values(&mut kafka, &boot, "lines"), expected);
    broker.stop(&mut kafka);
    let (errno, text) = write(&mut others, "nobody listens\n").unwrap_err();
    assert_eq!(errno, libc::ETIMEDOUT, "{text}");
}

#[test]
#[ignore = "needs a JVM"]
fn appending_goes_on_after_the_log_has_lost_records() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::new(&mut kafka);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    kafka.run(&["create", &boot, "cut", "1"]);
    let cluster = cluster(&boot, Duration::from_secs(120));
    let mut lines = writer(&cluster, "cut");
    for number in 0..5 {
        write(&mut lines, &format!("{number}\n")).unwrap();
    }
    broker.stop(&mut kafka);
    // As after an unclean election, the log ends before records that were confirmed. So the broker refuses the next
    // sequence number.
    let directory = broker.data().join("cut-0");
    kafka.run(&["truncate", directory.to_str().unwrap(), "0", "4096", "2"]);
    broker.start(&mut kafka);
    write(&mut lines, "after\n").unwrap();
    write(&mut lines, "the end\n").unwrap();
    assert_eq!(values(&mut kafka, &boot, "cut"), ["0", "1", "after", "the end"]);
    broker.stop(&mut kafka);
}

#[test]
#[ignore = "needs a JVM"]
fn a_live_cluster_refuses_what_a_directory_refuses() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(
        &mut kafka,
        "offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\ngroup.initial.rebalance.delay.ms=0\n",
    );
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    kafka.run(&["create", &boot, "small", "1", "max.message.bytes=1000"]);
    kafka.run(&["create", &boot, "compacted", "1", "cleanup.policy=compact"]);
    kafka.run(&["produce", &boot, "small", "1"]);
    kafka.run(&["join", &boot, "readers", "classic", "small", "1"]);
    kafka.run(&["leave"]);
    let source = format!("kafka://{boot}");

    let Some(reading) = Mounted::new(&source) else { return };
    let files = names(&reading.path("small/0"));
    assert!(!files.iter().any(|name| name.starts_with("append")), "{files:?}");
    assert_eq!(
        append(&reading.path("small/0/append"), "x\n").unwrap_err().raw_os_error(),
        Some(libc::ENOENT)
    );
    drop(reading);

    let Some(mount) = Mounted::with(&source, "append") else { return };
    let errno = |path: &str, text: &str| append(&mount.path(path), text).unwrap_err().raw_os_error().unwrap();
    let files = names(&mount.path("__consumer_offsets/0"));
    assert!(!files.iter().any(|name| name.starts_with("append")), "{files:?}");
    assert_eq!(errno("small/0/append", &format!("{}\n", "x".repeat(1000))), libc::EMSGSIZE);
    assert_eq!(errno("compacted/0/append", "no key\n"), libc::EINVAL);
    // The broker itself refuses times that are too far in the future.
    let future = r#"{"value":"x","timestamp":99999999999999}"#;
    assert_eq!(errno("small/0/append.jsonl", &format!("{future}\n")), libc::EINVAL);
    // The cluster's limit may change while a file is open.
    let mut open = fs::OpenOptions::new().append(true).open(mount.path("small/0/append")).unwrap();
    open.write_all(b"fits\n").unwrap();
    kafka.run(&["configure", &boot, "small", "max.message.bytes=200"]);
    // So far only the controller has the change. The broker shows each update before it applies it to its logs, and the first topic
    // may come in the same update. So only the second one proves that the limit is in force.
    for topic in ["later", "later-still"] {
        kafka.run(&["create", &boot, topic, "1"]);
    }
    let long = format!("{}\n", "y".repeat(400));
    assert_eq!(open.write_all(long.as_bytes()).unwrap_err().raw_os_error(), Some(libc::EMSGSIZE));
    open.write_all(b"fits too\n").unwrap();
    drop(open);
    let problems = fs::read_to_string(mount.path(".topicfs/problems")).unwrap();
    for part in ["max.message.bytes is 1000", "no key", "INVALID_TIMESTAMP", &boot, "Produce of small-0"] {
        assert!(problems.contains(part), "{part}: {problems}");
    }

    let refused = fs::create_dir(mount.path("new")).unwrap_err();
    assert_eq!(refused.raw_os_error(), Some(libc::EPERM));
    assert!(mount.log().contains("allow_create"), "{}", mount.log());
    for path in ["small", "small/0"] {
        assert_eq!(fs::remove_dir(mount.path(path)).unwrap_err().raw_os_error(), Some(libc::EPERM));
    }
    drop(mount);
    let by_command = append_by_command(&boot, "new/0", &["--create"], "x\n");
    assert_eq!(by_command.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&by_command.stderr).contains("allow_create"));

    let Some(mount) = Mounted::with(&source, "append,allow_create,allow_delete,cluster_timeout=10m") else {
        return;
    };
    fs::create_dir(mount.path("new")).unwrap();
    append(&mount.path("new/0/append"), "first\n").unwrap();
    assert_eq!(fs::remove_dir(mount.path("new")).unwrap_err().raw_os_error(), Some(libc::EPERM));
    let by_command = append_by_command(&boot, "made/0", &["--create", "-o", "allow_create"], "x\n");
    assert!(by_command.status.success(), "{}", String::from_utf8_lossy(&by_command.stderr));
    assert_eq!(values(&mut kafka, &boot, "new"), ["first"]);
    assert_eq!(values(&mut kafka, &boot, "made"), ["x"]);
    assert_eq!(values(&mut kafka, &boot, "small"), ["more 0", "fits", "fits too"]);

    // A writer that waits for a stopped broker can be ended. Without the signal it would wait for ten minutes.
    let script = r#"exec 3>>"$f" && echo opened && kill -STOP $$ && echo continued && exec echo waits >&3"#;
    let mut writer = Reader::script(script, &mount.path("small/0/append"));
    wait_until("the file is open", || writer.has_printed(b"opened\n"));
    broker.stop(&mut kafka);
    wait_until("the write waits", || {
        writer.signal("CONT");
        writer.has_printed(b"opened\ncontinued\n") && writer.is_waiting()
    });
    writer.signal("INT");
    assert_eq!(writer.end().signal(), Some(libc::SIGINT));
}
