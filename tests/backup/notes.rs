//! A directory that `copy` has written knows its partitions and its progress.

use super::Session;
use super::format::first_version;
use crate::common::mounted::has;

#[test]
fn a_copy_that_has_died_says_so_until_any_machine_resumes_it() {
    let session = Session::new();
    session
        .run("add t 1 99999; (ulimit -f 100; topicfs copy --create d t c) || touch died; rm -r died state");
    session.says(1, "topicfs verify c", "the copy of t into t has not finished");
    session.says(2, "topicfs grep -c . c t", "has not finished");
    session.says(1, "topicfs backup c b", "has not finished");
    session
        .run("mv c moved; topicfs copy --resume $PWD/d t moved; topicfs verify moved; holds 1 99999 moved t");
}

#[test]
fn a_lost_partition_raises_an_alarm_but_appending_and_cleaning_do_not() {
    let session = Session::new();
    session.run("mkdir d; topicfs append --create --partitions 3 d t < /dev/null; add t/0 1 5; topicfs copy --create d t c");
    session.run("seq 6 9 | topicfs append c t/0; topicfs verify c; holds 1 9 c t");
    session.run("topicfs clean -o retention.ms=0 c; topicfs verify c; holds 1 0 c t");
    session.run("rm -r c/t-2 c/*-checkpoint");
    session.says(1, "topicfs backup c b", "the topic also has t/2");
    session.says(1, "topicfs verify c", "c/t-2");
    session.run("rm -r c/t-?; topicfs copy --create --resume d t c; holds 1 5 c t");
}

#[test]
fn notes_of_the_first_version_are_read_and_newer_ones_refused() {
    let session = first_version();
    session.says(0, "topicfs topics copy avro", "compact");
    session.run("topicfs verify copy; topicfs copy --resume b orders copy");
    if has("jq") {
        session.run("diff <(topicfs cat copy orders/0/log) <(jq -r '.value | @base64d' $S/groups/expect/orders-0/records.jsonl | tail -n +3)");
    }
    session.run(r#"sed -i 's/^{"version":1/{"version":2/' copy/topicfs-notes.json"#);
    session.says(2, "topicfs copy --resume b orders copy", "topicfs-notes.json: its format has version 2");
    session.says(1, "topicfs verify copy", "its format has version 2");
}
