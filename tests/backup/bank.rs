//! Backs up a bank at work. The audit goes only by the records' contents: money is kept, and each input has its output once.
//!
//! Two tellers write `transfers`. A relay copies them to `booked`, and Kafka Streams sums them up. See `Bank.java` and `bank.py`.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use super::Session;
use super::restore::PROPERTIES;
use super::runs::listed;
use crate::common::kafka::{Broker, Kafka};
use crate::common::lived_in::{BROKERS, LivedIn, REPARTITION_TOPIC};
use crate::common::mounted::{has, wait_until};
use crate::common::process::{Process, Run};
use crate::common::python;
use crate::common::size::scaled;

const COMMITTED: &str = "topicfs cat -o isolation=read_committed,on_damage=error,cache_dir=$PWD/cache";

const NEW_TRANSFERS: &str = "--bookmark ./mark b 'transfers/*/log' >> printed";

/// A record, or the commit of a group.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Line {
    group: Option<String>,
    topic: String,
    partition: i32,
    offset: i64,
    key: Option<String>,
    #[serde(alias = "payload")]
    value: String,
}

struct Books(Vec<Line>);

impl Books {
    fn read(session: &Session, script: &str) -> Self {
        Self(session.run(script).lines().map(|line| serde_json::from_str(line).unwrap()).collect())
    }

    fn of_backup(session: &Session, source: &str) -> Self {
        let topics =
            format!("transfers,booked,balances,bank-sums-changelog,{REPARTITION_TOPIC},lines,progress");
        Self::read(
            session,
            &format!("{COMMITTED} {source} {{{topics}}}'/*/log.jsonl'; topicfs groups --json {source}"),
        )
    }

    /// Reads the restored topics with kcat. `suffix` is the end of their new names.
    fn of_cluster(session: &Session, topics: &str, suffix: &str) -> Self {
        let script = format!(
            "for t in {topics}; do kcat -qeCJ -X fetch.wait.max.ms=10 -b ${{NEW#kafka://}} -t ${{t}}{suffix}; done; topicfs groups --json $NEW relay"
        );
        let rename = |line: Line| Some(Line { topic: line.topic.strip_suffix(suffix)?.to_owned(), ..line });
        Self(Self::read(session, &script).0.into_iter().filter_map(rename).collect())
    }

    fn records(&self, topic: &str) -> impl Iterator<Item = &Line> {
        self.0.iter().filter(move |line| line.group.is_none() && line.topic == topic)
    }

    /// Returns the records that a group has read, and the others.
    fn divided(&self, topic: &str, group: &str) -> (Vec<&Line>, Vec<&Line>) {
        let commits =
            self.0.iter().filter(|line| line.group.as_deref() == Some(group) && line.topic == topic);
        let commits: BTreeMap<_, _> = commits.map(|line| (line.partition, line.offset)).collect();
        self.records(topic).partition(|line| Some(&line.offset) < commits.get(&line.partition))
    }

    fn table(&self, topic: &str) -> Vec<&Line> {
        self.records(topic).map(|line| (&line.key, line)).collect::<BTreeMap<_, _>>().into_values().collect()
    }

    fn audit_relay(&self) -> Result<(), &'static str> {
        if sums(self.records("transfers")).values().sum::<i64>() != 0 {
            return Err("half a transfer");
        }
        let [read, booked] =
            [self.divided("transfers", "relay").0, self.records("booked").collect()].map(|lines| {
                let mut contents = Vec::from_iter(lines.into_iter().map(|line| (&line.key, &line.value)));
                contents.sort();
                contents
            });
        (read == booked).then_some(()).ok_or("the relay's output doesn't agree with its offsets")
    }

    fn audit(&self) -> Result<(), &'static str> {
        let agrees = |store| {
            let waiting = self.divided(REPARTITION_TOPIC, "bank").1;
            sums(self.table(store).into_iter().chain(waiting)) == sums(self.divided("transfers", "bank").0)
        };
        self.audit_relay()?;
        (agrees("balances") && agrees("bank-sums-changelog")).then_some(()).ok_or("wrong balances")
    }
}

/// A transfer has its account in the value, and all other records have it as their key.
fn sums<'a>(lines: impl IntoIterator<Item = &'a Line>) -> BTreeMap<&'a str, i64> {
    let mut sums = BTreeMap::new();
    for Line { key, value, .. } in lines {
        let (account, amount) = value.split_once(' ').unwrap_or_else(|| (key.as_ref().unwrap(), value));
        *sums.entry(account).or_default() += amount.parse::<i64>().unwrap();
    }
    sums
}

fn start(python: &Path, role: &str, boot: &str) -> Process {
    Command::new(python.join("python3"))
        .args([concat!(env!("CARGO_MANIFEST_DIR"), "/tests/brokers/bank.py"), role, boot])
        .start()
}

/// Every second run is 40 ms away. Meanwhile coordinators change, and the relay is killed.
fn take_runs(kafka: &mut Kafka, cluster: &LivedIn, session: &Session, python: &Path) {
    let boot = cluster.boot();
    kafka.run(&["create", boot, "booked", "2:1,3:2"]);
    kafka.run(&["create", boot, "lines", "1"]);
    kafka.run(&[
        "create",
        boot,
        "progress",
        "2",
        "cleanup.policy=compact",
        "segment.ms=3000",
        "min.cleanable.dirty.ratio=0.01",
    ]);
    let mut applications = ["relay", "teller", "source"].map(|role| start(python, role, boot));
    wait_until("the relay works", || {
        kafka.try_run(&["offsets", boot, "booked"])["latest"].as_i64() > Some(0)
    });
    BROKERS.iter().for_each(|broker| cluster.brokers.relay(broker).delay(Duration::from_millis(40)));
    for run in 0..scaled(10_usize).max(10) {
        session.run(&format!(
            "topicfs backup kafka://{} b",
            [boot, &cluster.brokers.relay("1").address][run % 2]
        ));
        session.run(&format!("{COMMITTED} {NEW_TRANSFERS}"));
        match run % 10 {
            3 => {
                drop(kafka.run(&[
                    "elect",
                    boot,
                    "__transaction_state",
                    ["1:2:3", "2:3:1", "3:1:2"][run % 3],
                ]));
            }
            5 => applications[0] = start(python, "relay", boot),
            _ => {}
        }
    }
    // These disks die one after the other.
    for broker in BROKERS {
        session.run(&format!(
            "mkdir -p disks/{broker}; cd {}; cp --parents -t $OLDPWD/disks/{broker} \
             {{transfers,booked,__transaction_state,__consumer_offsets}}-*/{{partition.metadata,leader-epoch-checkpoint,*.log}}; sleep 0.5",
            cluster.brokers.data(broker).display()
        ));
    }
    kafka.run(&["close-bank"]);
}

/// Returns the last run that is right only with its cut.
fn audit_runs(session: &Session) -> usize {
    let verdicts = listed(session, "transactions");
    let mut unknown = Vec::new();
    let mut mended = Vec::new();
    for (run, verdict) in (1..).zip(&verdicts) {
        let books = Books::of_backup(session, &format!("b/run-{run}"));
        assert!(sums(books.table("progress")) <= sums(books.table("lines")), "run {run} has lost lines");
        if verdict["verdict"] == "consistent" {
            assert_eq!(books.audit(), Ok(()), "run {run}");
            mended.extend(
                Books::of_backup(session, &format!("-o nocut b/run-{run}")).audit().err().map(|_| run),
            );
        } else {
            unknown.push((run, verdict));
        }
    }
    println!(
        "the cut has mended {} of {} runs; unknown: {unknown:?}; ms: {}",
        mended.len(),
        verdicts.len(),
        json!(listed(session, "duration_ms"))
    );
    assert!(unknown.len() <= verdicts.len().div_ceil(25));
    mended.pop().expect("a run that needs its cut")
}

/// Readers who remember an offset must not pass what a cut leaves out. The last run is of the closed bank.
fn check_readers(session: &Session) {
    session.run(&format!(
        r"{COMMITTED} {NEW_TRANSFERS}
        diff <(sort printed) <({COMMITTED} b transfers | sort)
        topicfs backup $RUN second; topicfs salvage --flatten -o flat $RUN
        for source in second second/history flat; do topicfs diff --ignore-offsets $RUN $source; done
        topicfs splits --committed $RUN transfers | xargs -d '\n' -I @ topicfs cat --split @ $RUN > pieces
        diff <(sort pieces) <({COMMITTED} $RUN transfers | sort)
        resume='topicfs restore --execute --resume --rename transfers=migrated --no-groups'
        for run in 1 2; do $resume --interim b/run-$run $NEW transfers; done; $resume b $NEW transfers
        diff <(kcat -qeC -b ${{NEW#kafka://}} -t migrated | sort) <(sort printed)"
    ));
    assert_eq!(Books::of_backup(session, "second/history").audit(), Ok(()));
}

fn check_disks(session: &Session) {
    let restore = "topicfs restore disks/1,disks/2,disks/3 $NEW --rename transfers=transfers-cut --rename booked=booked-cut";
    let plan = session.run(restore);
    assert!(plan.contains("transactions: consistent") || plan.contains("--cut leaves these out"), "{plan}");
    session.says(0, &format!("{restore} --cut --execute"), "transactions: consistent");
    assert_eq!(Books::of_cluster(session, "transfers booked", "-cut").audit_relay(), Ok(()));
    session.run(
        "topicfs salvage --flatten --cut -o cut disks/1,disks/2,disks/3; mkdir joined; mv cut/*/*/ joined",
    );
    session.run("topicfs diff --ignore-offsets --cut disks/1,disks/2,disks/3 joined");
}

fn check_applications(kafka: &mut Kafka, boot: &str, session: &Session, python: &Path) {
    let restore = "topicfs restore $RUN $NEW transfers booked balances 'bank-*' --keep-offsets";
    session.says(0, &format!("{restore} --to last-1s"), "transaction consistency not guaranteed: --to");
    session.says(0, &format!("{restore} -o nocut"), "transaction consistency not guaranteed: -o nocut");
    let said = session
        .run(&format!("{restore} --execute; topicfs diff --ignore-offsets $RUN $NEW transfers booked"));
    assert!(said.contains("transactions: consistent") && said.contains("Delete the local state"), "{said}");
    // Each account gets a new balance from the restored store.
    session.run(r"for n in $(seq 0 19); do printf 'a%s %s\n' $n 1000000 z -1000000; done | kcat -P -b ${NEW#kafka://} -t transfers");
    let _relay = start(python, "relay", boot);
    kafka.run(&["open-bank", boot, &session.path("stores").to_string_lossy(), "30000", "false"]);
    wait_until("the applications have finished with right balances", || {
        std::thread::sleep(Duration::from_secs(1));
        let books = Books::of_cluster(session, "transfers booked balances", "");
        let expected = sums(books.records("transfers"));
        sums(books.table("balances")) == expected
            && sums(books.records("booked")) == expected
            && books.audit_relay().is_ok()
    });
    kafka.run(&["close-bank"]);
}

#[test]
#[ignore = "needs a JVM and Python packages"]
fn its_runs_are_consistent_and_its_applications_go_on_after_a_restore() {
    let Some((mut kafka, python)) = Kafka::start().filter(|_| has("kcat")).zip(python::with_packages())
    else {
        return;
    };
    let cluster = LivedIn::start(&mut kafka, 5000);
    let session = Session::new();
    take_runs(&mut kafka, &cluster, &session, &python);
    // This aborts the transaction of the teller that was killed.
    session.run(&format!(
        "echo 'a1 0' | kcat -P -b {} -m 60 -t transfers -X transactional.id=second-teller",
        cluster.boot()
    ));
    session.run(&format!("topicfs backup kafka://{} b", cluster.boot()));
    cluster.stop(&mut kafka);
    let run = format!("b/run-{}", audit_runs(&session));
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let session = session.with("NEW", format!("kafka://{}", broker.boot)).with("RUN", run);
    check_readers(&session);
    check_disks(&session);
    check_applications(&mut kafka, &broker.boot, &session, &python);
    broker.stop(&mut kafka);
}
