//! A search that misses records says so, and ends with status 2.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;

use super::{NOTHING, offsets, run};
use crate::common::process::Run;
use crate::common::script::{bash, made_by, sh};
use crate::common::size::{scaled_minimum, some_of};
use crate::common::{fixtures, sample};

#[test]
fn damage_that_costs_records_is_named_once() {
    let mut named = 0;
    for case in some_of(fixtures::damage_cases()) {
        let (topic, _) = case.expect.topic.rsplit_once('-').unwrap();
        let scratch = made_by(&format!("ln -s '{}' data", case.data().display()));
        let (_, shown, warned) = bash(scratch.path(), &format!("topicfs cat data '{topic}/*/log.jsonl'"));
        for order in ["", "--newest-first"] {
            let script = format!("set -o pipefail; topicfs grep {order} --format jsonl -v {NOTHING} data");
            let (code, output, said) = bash(scratch.path(), &script);
            assert!(
                output.lines().count() >= case.expect.sound_records.min(shown.lines().count()),
                "{} {order}",
                case.name
            );
            if warned.contains("corrupt data in the source") && !warned.contains("zero-tail") {
                assert!(
                    code == 2 && said.contains(" bytes at position "),
                    "{} {order}: {code} {said}",
                    case.name
                );
                assert!(!said.contains("corrupt data in the source"), "{}: {said}", case.name);
                named += 1;
            }
        }
    }
    assert!(named > scaled_minimum(20), "{named}");
}

#[test]
fn values_without_their_schema_are_searched_as_stored_and_named() {
    let data = sample::data();
    let (output, said) =
        run(data.path(), 2, "rm -r data/_schemas-0; topicfs grep -c order-4711 data orders shipments");
    assert_eq!(output, "orders/1:5\nshipments/0:2\n");
    assert!(said.contains("shipments/0: offset 1: values with the schema 8 are shown as stored"), "{said}");
    assert!(said.contains("add --ignore-missing-schemas"), "{said}");
    assert!(said.ends_with("the search is incomplete in shipments/0\n"), "{said}");
    run(data.path(), 0, "topicfs grep --in key order-4711 data shipments");
    run(data.path(), 1, "topicfs grep -o value=hex xyz data shipments");
    let ignoring = run(data.path(), 0, "topicfs grep -c --ignore-missing-schemas order-4711 data shipments");
    assert_eq!(ignoring, ("shipments/0:2\n".into(), String::new()));
    run(data.path(), 0, "topicfs grep -q order-4711 data shipments");
    run(data.path(), 2, "topicfs grep -q order-1 data shipments");
}

#[test]
fn a_segment_that_cannot_be_read_leaves_the_others_searched() {
    let data = sample::data();
    let all = offsets(&run(data.path(), 0, "topicfs grep . data payments").0);
    let script = "set +f; second=$(ls data/payments-0/*.log | sed -n 2p); echo nonsense > $second.gz; rm $second; topicfs grep . data payments";
    let (output, said) = run(data.path(), 2, script);
    let found = offsets(&output);
    assert!(found.len() < all.len() && found.first() == all.first() && found.last() == all.last(), "{said}");
    assert!(said.contains(".log.gz"), "{said}");
}

/// Returns a directory with two partitions of many segments. Their hits fill a pipe.
fn long_logs() -> tempfile::TempDir {
    made_by(
        "mkdir d; for n in 0 1; do seq 300000 | topicfs append --create -o segment.bytes=100000,max.message.bytes=20000 d t/$n; done",
    )
}

#[test]
#[ignore = "a long load"]
fn an_interrupted_search_says_how_far_it_came() {
    let made = long_logs();
    let mut search = sh(made.path(), "exec topicfs grep . d 2> said").stdout(Stdio::piped()).start();
    let mut output = search.stdout.take().unwrap();
    output.read_exact(&mut vec![0; 3_000_000]).unwrap();
    search.signal("INT");
    assert_eq!(search.end().signal(), Some(libc::SIGINT));
    let said = run(made.path(), 0, "cat said").0;
    assert!(
        said.contains("2 of 2 partitions are not finished")
            && said.contains("not searched: t/1, offsets 0..300000"),
        "{said}"
    );
    let mut rest = Vec::new();
    let printed_bytes = 3_000_000 + output.read_to_end(&mut rest).unwrap();
    let (_, first_unsearched) = said.split_once("t/0, offsets ").unwrap();
    let script =
        format!("topicfs grep --to {} . d t/0 | wc -c", first_unsearched.split_once("..").unwrap().0);
    let searched_bytes: usize = run(made.path(), 0, &script).0.trim().parse().unwrap();
    assert!(
        (1..=printed_bytes).contains(&searched_bytes),
        "all hits before the named offset were printed: {said}"
    );
}

#[test]
#[ignore = "a long load"]
fn records_that_retention_deletes_meanwhile_are_named_and_the_rest_is_searched() {
    let made = long_logs();
    let mut search = sh(made.path(), "exec topicfs grep . d 2> said").stdout(Stdio::piped()).start();
    let mut lines = BufReader::new(search.stdout.take().unwrap()).lines().map(Result::unwrap);
    lines.next();
    let start = run(
        made.path(),
        0,
        "set +f; rm $(ls d/t-1/*.log | head -n 3); topicfs cat d t/1@salvaged/log.tsv | sed -n 1p | cut -f1",
    )
    .0;
    let start: usize = start.trim().parse().unwrap();
    assert_eq!(lines.filter(|line| line.starts_with("t/1/")).count(), 300_000 - start);
    assert_eq!(search.end().code(), Some(2));
    let said = run(made.path(), 0, "cat said").0;
    assert!(said.contains(&format!("t/1: retention has deleted the offsets 0..{start} before")), "{said}");
}
