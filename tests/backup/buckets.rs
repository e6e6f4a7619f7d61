//! Backups in a real S3 server.

use std::collections::HashSet;
use std::time::Duration;

use super::{Session, crashes, runs};
use crate::common::process::lossy;
use crate::common::store::refusal;

#[test]
#[ignore = "needs an S3 server"]
fn a_bucket_keeps_and_removes_runs_like_a_directory() {
    let Some(session) = Session::with_bucket() else { return };
    runs::check_deleted_topic(&session);
    session.run("rclone copy store:logs/b moved; test -z \"$(find moved -name t-0)\"; topicfs verify moved");
    session.says(0, "topicfs backup --json d moved", r#""new_bytes":0,"#);
    session.run("rclone delete store:logs/b --include '*.log'; rm -rf cache");
    session.says(1, "topicfs verify $B", "this file of the backup is missing");
    session.says(2, "topicfs grep -o cache_dir=$PWD/cache . $B u", "missing");
    crashes::check_competing_writers(&session.with("B", "s3://logs/race+é"));
}

#[test]
#[ignore = "needs an S3 server"]
fn a_run_survives_lost_answers_and_refuses_a_server_that_breaks_its_rules() {
    let Some(session) = Session::with_bucket() else { return };
    let front = &session.store.as_ref().unwrap().front;
    for (run, failure) in
        (1..).zip([Vec::new(), refusal(409, "ConditionalRequestConflict"), refusal(503, "SlowDown")])
    {
        let mut seen = HashSet::new();
        front.answer(move |head, answer| {
            let is_first = head.starts_with("PUT") && seen.insert(head.lines().next().map(str::to_owned));
            Some(if is_first { failure.clone() } else { answer })
        });
        session.says(
            0,
            &format!("add t {run} {run}; topicfs backup --json d $B"),
            &format!(r#"{{"run":{run},"#),
        );
        session.run(&format!("topicfs verify $B; holds 1 {run} $B t"));
    }
    assert!(front.take_requests().iter().all(|(line, _)| !line.starts_with("DELETE")));

    front.answer(|head, answer| {
        Some(if head.contains(".log") { refusal(403, "AccessDenied") } else { answer })
    });
    session.says(2, "add t 4 4; topicfs backup d $B", "s3:PutObject");
    front.answer(|_, answer| Some(lossy(&answer).replace("HTTP/1.1 412", "HTTP/1.1 200").into()));
    session.says(2, "topicfs backup d $B", "the server ignores If-None-Match");
    front.answer(|_, answer| Some(answer));
    session.run("holds 1 3 $B t");
}

#[test]
#[ignore = "needs an S3 server"]
fn the_server_encrypts_all_objects_on_request() {
    let Some(session) = Session::with_bucket() else { return };
    let store = session.store.as_ref().unwrap();
    session.run("add t 123456789 123456799");
    for (prefix, flags) in
        [("plain", ""), ("s3", "--sse AES256"), ("kms", "--sse aws:kms --sse-kms-key-id test")]
    {
        session.run(&format!(
            "B=s3://logs/{prefix}; topicfs backup {flags} d $B; holds 123456789 123456799 $B t"
        ));
        let readable = session
            .run(&format!("grep -rlE '123456789|first_run' {:?}/{prefix} || test $? = 1", store.files()));
        assert_eq!(readable.is_empty(), !flags.is_empty(), "{readable}");
    }
    store.front.answer(|_, answer| Some(lossy(&answer).replace("X-Amz-Server-Side", "X-Other").into()));
    session.says(2, "topicfs backup --sse AES256 d $B", "without encryption");
}

#[test]
#[ignore = "needs an S3 server"]
fn uploads_wait_for_a_slow_gateway_but_not_for_a_dead_one() {
    let Some(session) = Session::with_bucket() else { return };
    let front = &session.store.as_ref().unwrap().front;
    let uploads = || front.take_requests().iter().filter(|(line, _)| line.contains(".log ")).count();
    session.run(
        "mkdir d; seq -f %01000.0f 13000 | topicfs append --create -o compression.type=uncompressed d t/0
        for n in 1 2; do mkdir d/t-$n; cp d/t-0/*.log d/t-$n; done",
    );
    // The front answers one request at a time, so the second upload hears nothing for more than half of the time limit.
    front.answer(|head, answer| {
        if head.contains(".log ") {
            std::thread::sleep(Duration::from_millis(1600));
        }
        Some(answer)
    });
    session.run("topicfs backup -o cluster_timeout=5s d $B");
    assert_eq!(uploads(), 3);

    front.answer(|head, answer| (!head.contains(".log ")).then_some(answer));
    session.says(2, "add u 1 5; topicfs backup -o cluster_timeout=2s d $B", "has given no usable answer");
}

#[test]
#[ignore = "needs an S3 server"]
fn a_listing_in_another_order_hides_neither_a_run_nor_a_file() {
    let Some(session) = Session::with_bucket() else { return };
    let front = &session.store.as_ref().unwrap().front;
    // The check of so many runs lists their directories in several parts.
    session.run("for n in $(seq 40); do add t $n $n; topicfs backup d $B; done");
    front.answer(|head, answer| {
        let text = lossy(&answer);
        let listed =
            text.find("<Contents>").zip(text.rfind("</Contents>")).filter(|_| head.contains("list-type"));
        let Some((start, last)) = listed else { return Some(answer) };
        let end = last + "</Contents>".len();
        let reversed = String::from_iter(
            Vec::from_iter(text[start..end].split_inclusive("</Contents>")).into_iter().rev(),
        );
        Some([&text[..start], &reversed, &text[end..]].concat().into())
    });
    let said = session.run("add t 41 41; topicfs backup --json d $B 2>&1; holds 1 41 $B/history t");
    assert!(
        said.contains(r#"{"run":41,"#) && said.contains(r#""new_segments":1,"#) && !said.contains("missing"),
        "{said}"
    );
}
