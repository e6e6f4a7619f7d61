//! Kafka 0.11, the oldest broker whose protocol topicfs speaks.

use std::io::Write;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use topicfs::internals::opened::options::Options;

use super::live::{compare, send};
use crate::common::kafka::{JVM_OPTIONS, fetched_jars, free_ports};
use crate::common::mounted::{has, run, topicfs};
use crate::common::shown;

/// A JVM that is killed when this value is dropped.
struct Server(Child);

impl Server {
    /// Starts `class` with a configuration, and waits until it listens.
    fn start(jars: &Path, class: &str, directory: &Path, config: &str, port: u16) -> Self {
        let file = directory.join(class);
        std::fs::write(&file, config).unwrap();
        let mut java = Command::new("java");
        java.args(JVM_OPTIONS).arg("-cp").arg(jars.join("*"));
        let mut server = Self(java.arg(class).arg(file).stderr(Stdio::null()).spawn().unwrap());
        let deadline = Instant::now() + Duration::from_secs(120);
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(
                server.0.try_wait().unwrap().is_none() && Instant::now() < deadline,
                "{class} doesn't start"
            );
            std::thread::sleep(Duration::from_millis(50));
        }
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs a JVM"]
fn the_oldest_broker_can_be_read_and_appended_to() {
    if !["javac", "mvn", "kcat"].into_iter().all(has) {
        return;
    }
    let Some(jars) = fetched_jars("tests/brokers/oldest.pom.xml", "0.11.0.3") else { return };
    let scratch = tempfile::tempdir().unwrap();
    let ([keeper, port], at) = (free_ports(), scratch.path().display());
    let config = format!("dataDir={at}/zookeeper\nclientPort={keeper}\nclientPortAddress=127.0.0.1\n");
    let _keeper = Server::start(
        &jars,
        "org.apache.zookeeper.server.ZooKeeperServerMain",
        scratch.path(),
        &config,
        keeper,
    );
    let boot = format!("127.0.0.1:{port}");
    let config = format!(
        "broker.id=0\nlisteners=PLAINTEXT://{boot}\nlog.dirs={at}/data\nlog.cleaner.enable=false\n\
         zookeeper.connect=127.0.0.1:{keeper}\nzookeeper.session.timeout.ms=60000\n"
    );
    let _broker = Server::start(&jars, "kafka.Kafka", scratch.path(), &config, port);
    let source = format!("kafka://{boot}");
    // This waits until the broker has registered itself.
    assert_eq!(run(&["cat", &source, "topics.tsv"]), (0, String::new()));
    send(&boot, "t", "gzip", 10_000);
    let mut append = topicfs()
        .args(["append", &source, "t/0"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    append.stdin.take().unwrap().write_all(b"appended\n").unwrap();
    let appended = append.wait_with_output().unwrap();
    assert!(appended.status.success(), "{appended:?}");

    let [cluster, directory] =
        [&source, &format!("{at}/data")].map(|spec| shown::open(spec, Options::default()));
    assert_eq!(shown::read(&directory, "t/0/by-offset/10000"), b"appended");
    let names = [
        "log",
        "tail",
        "by-offset/8000..8300",
        "by-time/2020..2090",
        "by-key/key 3",
        "offsets/max-timestamp",
        "offsets/epoch-0",
    ];
    assert!(compare(&cluster, &directory, "t/0", &names) > 20);
    assert_eq!(compare(&cluster, &directory, "t/0@committed", &["tail"]), 5);
    let transactions = String::from_utf8(shown::read(&cluster, "transactions.tsv")).unwrap();
    assert_eq!(transactions, "# Not searched for open transactions, because that would take long: t-0.\n");
    let (code, summary) = run(&["verify", &format!("{source}/broker-0")]);
    assert!(code == 0 && summary.contains("10001 records") && summary.contains("0 notes"), "{summary}");
}
