//! The requests that a large tiered store gets for a small question.
//!
//! A real server would take minutes to store so many objects, and can't give them old times. So these tests have their own.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use percent_encoding::percent_decode_str;

use super::{assert_has, script};
use crate::common::batches::plain_batch;
use crate::common::model::Numbers;
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::common::size::scaled;
use crate::common::store::refusal;

const ID: &str = "cvoAGWZORPu0OBAxRN_ePg";
const FIRST_MS: i64 = 1_700_000_000_000;
const DAY_MS: i64 = 86_400_000;

/// Returns the directory of a partition in the bucket.
type Layout = fn(&str, usize) -> String;

/// Each layout, with its SOURCE.
const LAYOUTS: [(Layout, &str); 3] = [
    (|topic, number| format!("store/kafka-tiered-storage/{topic}-{number}-{ID}"), "s3://logs/store"),
    (|topic, number| format!("store/{topic}-{ID}/{number}"), "s3://logs/store"),
    (|topic, number| format!("prod-{topic}-{ID}/{number}"), "s3://logs/prod-"),
];

#[derive(Default)]
struct Bucket {
    /// The bytes of each object, and the time of its upload.
    objects: BTreeMap<String, (Vec<u8>, i64)>,
    /// A policy may allow listings of one prefix only.
    only_prefix: Option<&'static str>,
    requests: AtomicUsize,
}

struct Server {
    bucket: Arc<Bucket>,
    address: String,
}

struct Answer {
    status: i32,
    output: String,
    messages: String,
    requests: usize,
}

impl Bucket {
    /// Adds a segment with one record. The segment with the base offset N is uploaded on day N.
    fn upload(&mut self, directory: &str, offset: i64, time: i64, value: &str) {
        let log = plain_batch([ShownRecord::new(offset, time, value)]);
        self.objects.insert(format!("{directory}/{offset:020}-{ID}.log"), (log, FIRST_MS + offset * DAY_MS));
    }

    /// Adds segments whose records were written right before the upload. Their values are `NAME OFFSET`.
    fn fill(&mut self, directory: &str, name: &str, segments: i64) {
        for offset in 0..segments {
            self.upload(directory, offset, FIRST_MS + offset * DAY_MS, &format!("{name} {offset}"));
        }
    }

    fn serve(self) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = Server { bucket: Arc::new(self), address: listener.local_addr().unwrap().to_string() };
        let bucket = server.bucket.clone();
        std::thread::spawn(move || {
            listener.incoming().flatten().for_each(|client| drop(bucket.answer(client)));
        });
        server
    }

    fn answer(&self, mut client: TcpStream) -> io::Result<()> {
        let lines = BufReader::new(&client).lines().map_while(Result::ok);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        let target =
            head.first().and_then(|line| line.split(' ').nth(1)).ok_or(io::ErrorKind::InvalidData)?;
        self.requests.fetch_add(1, Ordering::Relaxed);
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let (status, body) = if let Some((_, query)) = target.split_once('?') {
            let parameter = |name| query.split('&').find_map(|pair| pair.strip_prefix(name)).map(decoded);
            let prefix = parameter("prefix=").unwrap();
            if self.only_prefix.is_some_and(|only| only != prefix) {
                return client.write_all(&refusal(403, "AccessDenied"));
            }
            let page = self.page(&prefix, parameter("delimiter="), parameter("continuation-token="));
            ("200 OK".to_owned(), page.into_bytes())
        } else {
            let (bytes, _) = &self.objects[&decoded(target.strip_prefix("/logs/").unwrap())];
            let range = head.iter().find_map(|line| line.strip_prefix("range: bytes=")).unwrap();
            let (first, last) = range.split_once('-').unwrap();
            let part = &bytes[first.parse::<usize>().unwrap()..=last.parse().unwrap()];
            (format!("206 Partial Content\r\nContent-Range: bytes {range}/{}", bytes.len()), part.to_vec())
        };
        let head =
            format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len());
        client.write_all(&[head.into_bytes(), body].concat())
    }

    /// Answers `ListObjectsV2`. The token is the last key that the page covers.
    fn page(&self, prefix: &str, delimiter: Option<String>, token: Option<String>) -> String {
        let (mut files, mut directories) = (String::new(), String::new());
        let mut after = token.unwrap_or_else(|| prefix.to_owned());
        let next = |after: &String| {
            let mut rest = self.objects.range::<String, _>((Bound::Excluded(after), Bound::Unbounded));
            rest.next().filter(|(key, _)| key.starts_with(prefix))
        };
        let delimiter = delimiter.unwrap_or_else(|| "\n".to_owned());
        for _ in 0..1000 {
            let Some((key, (bytes, time))) = next(&after) else { break };
            if let Some((name, _)) = key[prefix.len()..].split_once(&delimiter) {
                write!(directories, "<CommonPrefixes><Prefix>{prefix}{name}/</Prefix></CommonPrefixes>")
                    .unwrap();
                after = format!("{prefix}{name}/~");
            } else {
                let (len, time) = (bytes.len(), jiff::Timestamp::from_millisecond(*time).unwrap());
                let fields = format!("<Key>{key}</Key><Size>{len}</Size><LastModified>{time}</LastModified>");
                write!(files, "<Contents>{fields}</Contents>").unwrap();
                after.clone_from(key);
            }
        }
        let is_truncated = next(&after).is_some();
        let token = format!("<NextContinuationToken>{after}</NextContinuationToken>");
        format!(
            "<ListBucketResult><IsTruncated>{is_truncated}</IsTruncated>{token}{files}{directories}</ListBucketResult>"
        )
    }
}

impl Server {
    /// Runs topicfs with an empty cache.
    fn ask(&self, arguments: &str) -> Answer {
        let scratch = tempfile::tempdir().unwrap();
        let options = format!("s3.endpoint=http://{},s3.region=eu-north-1", self.address);
        let mut command = script(None, scratch.path(), &format!("t {arguments} -o {options}"));
        command.envs([("AWS_ACCESS_KEY_ID", "key"), ("AWS_SECRET_ACCESS_KEY", "secret")]);
        command.envs([("AWS_EC2_METADATA_DISABLED", "true"), ("no_proxy", "*")]);
        command.env("HOME", scratch.path()).env_remove("AWS_PROFILE").env_remove("AWS_SESSION_TOKEN");
        let (status, output, messages) = command.outcome();
        Answer { status, output, messages, requests: self.bucket.requests.swap(0, Ordering::Relaxed) }
    }
}

/// A store with two segments of `orders`, and this many in each of two other topics.
fn with_other_topics(layout: Layout, segments: i64) -> Bucket {
    let mut bucket = Bucket::default();
    for (topic, segments) in [("audit", segments), ("orders", 2), ("orders-archive", segments)] {
        bucket.fill(&layout(topic, 0), topic, segments);
    }
    bucket
}

#[test]
fn one_topic_takes_no_more_requests_in_ten_times_the_store() {
    for (layout, source) in LAYOUTS {
        let servers = [600, 6000].map(|segments| with_other_topics(layout, segments).serve());
        for (command, expected) in [
            (format!("tail -n 1 {source} orders/0"), "orders 1"),
            (format!("head -n 1 --from 1 {source} orders"), "orders 1"),
            (format!("grep 1 {source} orders"), "orders 1"),
            (format!("ls {source} orders/0"), "by-offset"),
            (format!("topics --json {source} orders"), r#""records":2"#),
            (format!("splits {source} orders"), r#""to":2"#),
        ] {
            let [small, large] = servers.each_ref().map(|server| server.ask(&command));
            assert_eq!((large.status, &*large.messages), (0, ""), "{command}");
            assert_has(&large.output, expected);
            assert!(
                large.requests <= small.requests + 1,
                "{command}: {}, then {}",
                small.requests,
                large.requests
            );
        }
    }
}

#[test]
fn a_topic_is_whole_among_topics_with_similar_names() {
    const TOPICS: [&str; 6] = ["a", "a-1", "a-1-1", "a-b", "a.b", "ab"];
    for seed in 0..scaled(15) {
        let mut numbers = Numbers::new(seed);
        let (layout, source) = LAYOUTS[numbers.below(LAYOUTS.len())];
        let mut bucket = Bucket::default();
        let mut values = Vec::new();
        for topic in TOPICS {
            for number in 0..=numbers.below(12) {
                let (name, segments) = (format!("{topic} {number}"), 1 + numbers.below(3) as i64);
                bucket.fill(&layout(topic, number), &name, segments);
                values.extend((0..segments).map(|offset| format!("{name} {offset}")));
            }
        }
        // The first page of the listing ends anywhere among these topics.
        bucket.fill(&layout("A", 0), "A", 1000 - numbers.below(values.len()) as i64);
        let wanted = [TOPICS[numbers.below(3)], TOPICS[3 + numbers.below(3)]];
        let answer = bucket.serve().ask(&format!("cat {source} {}", wanted.join(" ")));
        values.retain(|value| wanted.contains(&value.split(' ').next().unwrap()));
        values.sort();
        let mut lines: Vec<_> = answer.output.lines().collect();
        lines.sort_unstable();
        assert_eq!((answer.status, &*answer.messages), (0, ""), "seed {seed}");
        assert_eq!(lines, values, "seed {seed}");
    }
}

#[test]
fn a_large_store_hides_no_topic_and_no_data_directory() {
    let (layout, source) = LAYOUTS[0];
    let mut bucket = with_other_topics(layout, 600);
    let log = plain_batch([ShownRecord::new(0, FIRST_MS, "from a disk")]);
    bucket.objects.insert(format!("store/zone/data/orders-1/{:020}.log", 0), (log, FIRST_MS));
    let server = bucket.serve();
    for (command, expected) in [
        (format!("cat {source} orders/0 orders/1"), "orders 0\norders 1\nfrom a disk\n"),
        (format!("tail -qn 1 {source} orders/0 'au*/0'"), "orders 1\naudit 599\n"),
        (format!("ls {source}"), "orders-archive"),
        (format!("topics {source} ordrs"), "did you mean orders?"),
    ] {
        let answer = server.ask(&command);
        assert_has(&(answer.output + &answer.messages), expected);
    }
}

#[test]
fn a_user_who_may_list_only_the_whole_store_can_read_a_topic() {
    let (layout, source) = LAYOUTS[1];
    let bucket = Bucket { only_prefix: Some("store/"), ..with_other_topics(layout, 600) };
    let answer = bucket.serve().ask(&format!("cat {source} orders"));
    assert_eq!((answer.status, &*answer.output, &*answer.messages), (0, "orders 0\norders 1\n", ""));
}

fn with_segments(segments: i64) -> Bucket {
    let mut bucket = Bucket::default();
    bucket.fill(&LAYOUTS[0].0("t", 0), "t", segments);
    bucket
}

#[test]
fn the_last_record_takes_no_more_requests_among_ten_times_the_segments() {
    let [small, large] = [40, 400].map(|segments| {
        let (server, last) = (with_segments(segments).serve(), segments - 1);
        let time = FIRST_MS + last * DAY_MS;
        [
            "tail -n 1 s3://logs/store t".to_owned(),
            "tail -n 1 s3://logs/store t/0/log".to_owned(),
            "tail -n 1 --format txt s3://logs/store t".to_owned(),
            format!("cat --from {last} s3://logs/store t"),
            format!("cat --from @{time} s3://logs/store t"),
            format!("cat s3://logs/store t/0/by-time/{time}...txt"),
        ]
        .map(|command| {
            let answer = server.ask(&command);
            assert_eq!((answer.status, answer.output), (0, format!("t {last}\n")), "{command}");
            answer.requests
        })
    });
    assert!(small.iter().zip(large).all(|(small, large)| large <= small + 2), "{small:?}, then {large:?}");
}

#[test]
fn the_first_record_takes_no_more_requests_among_ten_times_the_segments() {
    let [small, large] = [40, 400].map(|segments| {
        let server = with_segments(segments).serve();
        ["head -n 1 s3://logs/store t", "cat s3://logs/store t/0/head-1"].map(|command| {
            let answer = server.ask(command);
            assert_eq!((answer.status, &*answer.output), (0, "t 0\n"), "{command}");
            answer.requests
        })
    });
    assert!(small.iter().zip(large).all(|(small, large)| large <= small + 2), "{small:?}, then {large:?}");
}

#[test]
fn a_timestamp_in_the_future_is_found_or_the_reader_is_told() {
    let time = FIRST_MS + 49 * DAY_MS;
    // The last old upload is always searched.
    for (future, is_found) in [(3, false), (48, true)] {
        let mut bucket = with_segments(50);
        bucket.upload(&LAYOUTS[0].0("t", 0), future, time, "future");
        let server = bucket.serve();
        for command in [
            format!("head -n 1 --from @{time} s3://logs/store t"),
            format!("cat s3://logs/store t/0/by-time/{time}...txt"),
        ] {
            let near = server.ask(&command);
            assert_eq!(near.output.starts_with("future"), is_found, "{command}");
            assert_eq!(near.messages.contains("-o by_time=exact searches them"), !is_found, "{command}");
            let exact = server.ask(&format!("{command} -o by_time=exact"));
            assert_eq!((exact.output.lines().next(), &*exact.messages), (Some("future"), ""), "{command}");
        }
        let before = server.ask(&format!("cat --to @{time} s3://logs/store t"));
        assert!(!before.output.contains("future"), "{}", before.output);
        assert_eq!((before.output.lines().count(), &*before.messages), (48, ""));
    }
}

#[test]
fn a_histogram_says_that_it_has_skipped_old_uploads() {
    let server = with_segments(50).serve();
    for (options, warnings) in [("", 1), ("-o by_time=exact", 0)] {
        let Answer { status, messages, .. } = server.ask(&format!("topics s3://logs/store t {options}"));
        assert_eq!((status, messages.matches("were not searched").count()), (0, warnings), "{messages}");
    }
}

/// The first measurement of the enclosing upload ends where the other one begins.
#[test]
fn an_upload_is_read_to_its_end_once_the_one_within_it_is_superseded() {
    let mut bucket = Bucket::default();
    let directory = LAYOUTS[0].0("t", 0);
    for offsets in [0..4, 1..2] {
        let key = format!("{directory}/{:020}-{ID}.log", offsets.start);
        let batches =
            offsets.map(|offset| plain_batch([ShownRecord::new(offset, FIRST_MS, offset.to_string())]));
        bucket.objects.insert(key, (batches.flatten().collect(), FIRST_MS));
    }
    let server = bucket.serve();
    for command in [
        "tail -n 3 s3://logs/store t",
        "tail -n 3 s3://logs/store t/0/log",
        "tail -n 3 --format txt s3://logs/store t",
        "head -n 3 --from 1 s3://logs/store t",
        "cat s3://logs/store t/0/tail-3",
        "cat s3://logs/store t/0/by-offset/last-3...txt",
    ] {
        let answer = server.ask(command);
        assert_eq!((answer.status, &*answer.output, &*answer.messages), (0, "1\n2\n3\n", ""), "{command}");
    }
}
