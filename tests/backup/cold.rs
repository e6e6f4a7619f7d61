//! A lifecycle rule moves old files to cold storage. Runs go on, and the plan of a restore names the keys to thaw.

use serde_json::Value;

use super::Session;
use super::restore::PROPERTIES;
use super::runs::DELETE;
use crate::common::kafka::{Broker, Kafka};
use crate::common::process::{Run, lossy};
use crate::common::store::refusal;

/// Lists the keys that `is_cold` selects as Glacier does. Unless they are thawed, they can't be read.
fn freeze(session: &Session, is_cold: fn(&str) -> bool, is_thawed: bool) {
    session.store.as_ref().unwrap().front.answer(move |head, answer| {
        let request = head.lines().next().unwrap();
        if !request.contains("list-type=2") {
            let is_refused = request.starts_with("GET") && is_cold(request) && !is_thawed;
            return Some(if is_refused { refusal(403, "InvalidObjectState") } else { answer });
        }
        // The space keeps the length of the answer.
        let mark = |entry: &str| match entry.split_once("<Key>").is_some_and(|(_, key)| is_cold(key)) {
            true => entry.replace("STANDARD</StorageClass>", "GLACIER</StorageClass> "),
            false => entry.to_owned(),
        };
        Some(lossy(&answer).split_inclusive("</Contents>").map(mark).collect::<String>().into_bytes())
    });
}

fn is_first_segment(key: &str) -> bool {
    key.contains("data/00000001/t-0/")
}

#[test]
#[ignore = "needs an S3 server"]
fn cold_segments_and_inventories_stop_no_run() {
    let Some(session) = Session::with_bucket() else { return };
    session.run("for n in {1..63}; do add t $n $n; topicfs backup d b; done; add t 64 64");
    let rules: [fn(&str) -> bool; 2] = [is_first_segment, |key| {
        key.contains("inventory") && !key.contains("data/00000064/") && !key.contains("data/00000065/")
    }];
    for (number, is_cold) in rules.into_iter().enumerate() {
        let backup = format!("s3://logs/b{number}");
        session.run(&format!("rclone copy --transfers 16 b store:logs/b{number}"));
        freeze(&session, is_cold, false);
        let said = session.run(&format!("topicfs backup --json d {backup} 2>&1"));
        assert!(
            said.contains("are not merged")
                && said.contains("in cold storage. The plan")
                && !said.contains(r#""cold_files":0"#),
            "{said}"
        );
        session.says(0, &format!("topicfs backup --json d {backup}"), r#""complete":true"#);
        freeze(&session, is_cold, true);
        session.run(&format!("holds 1 64 {backup} t; topicfs verify {backup}"));
    }
}

#[test]
#[ignore = "needs a JVM"]
fn the_plan_names_the_keys_to_thaw() {
    let Some((mut kafka, session)) = Kafka::start().zip(Session::with_bucket()) else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let session = session.with("K", format!("kafka://{}", broker.boot));
    session.run(
        "add t 1 3; add u 1 1; topicfs backup d $B; add t 4 4; topicfs backup d $B
        sleep 1; date +@%s > time; add t 5 6; topicfs backup d $B",
    );
    freeze(&session, is_first_segment, false);
    let (status, output, said) = session.command("topicfs restore --json --execute $B $K").outcome();
    let keys = serde_json::from_str::<Value>(&output).expect(&said)["plan"]["cold_keys"].take();
    let expected = session.run("rclone lsf -R --files-only store:logs | grep data/00000001/t-0/");
    assert!(
        status == 2 && keys == Value::from([expected.trim()]) && said.contains(expected.trim()),
        "{keys}: {said}"
    );
    session.run("topicfs restore --execute $B $K u; topicfs restore --execute $B $K t --from $(cat time) --rename t=new; holds 5 6 $K new");
    freeze(&session, is_first_segment, true);
    session.run("topicfs restore --execute $B $K t; holds 1 6 $K t");
    session.run(&format!("{DELETE}; add t 7 7; topicfs backup d $B"));
    freeze(&session, |key| key.contains("data/00000003/") && key.contains("topics"), false);
    session.says(2, "topicfs restore $B $K t", "topicfs restore s3://logs/b/history-to-3");
    broker.stop(&mut kafka);
}
