//! A record shows what it is: its schema, or that it has none.

use std::fmt::Write as _;

use super::{quiet, run, says};
use crate::common::model::Numbers;
use crate::common::sample;
use crate::common::script::made_by;
use crate::common::shown::ShownRecord;
use crate::common::simulated::{SimulatedCluster, record};
use crate::common::size::scaled;

#[test]
fn filters_and_pretty_have_the_schemas_of_jsonl() {
    let home = sample::data();
    run(&home, 0, r#"echo '{"id":5}' | topicfs append --key plain data sensors/0"#);
    for topic in ["sensors", "shipments", "orders"] {
        for filter in [
            ".value_schema == null",
            ".value_schema == 7",
            ".key_schema != null",
            r#"(.value_message // "") | endswith("Shipment")"#,
            ".key_message == null",
        ] {
            let chosen = format!("topicfs cat --json --where '{filter}' data {topic} | jq .offset");
            quiet(
                &home,
                &format!("cmp <({chosen}) <(topicfs cat --json data {topic} | jq 'select({filter}).offset')"),
            );
        }
    }
    assert_eq!(run(&home, 0, "topicfs cat --where '.value_schema == null' data sensors").0, "{\"id\":5}\n");
    let ends = quiet(&home, "TZ=UTC topicfs tail -2 --pretty data sensors/0 | sed -n 's/^sensors.* UTC/>/p'");
    assert_eq!(ends, ">  schema 7\n>\n");
    let without_schemas = "topicfs cat -o schemas_topic=none --where '.value_schema == null' data sensors";
    says(&home, 1, without_schemas, "the schema 7");
}

#[test]
fn pretty_has_colours_on_request() {
    let home = sample::data();
    for (flag, has_colours) in [("", false), ("--color always", true)] {
        for command in ["cat --to 1", "head -n 1", "tail -n 1", "grep -m 1 order"] {
            let printed = quiet(&home, &format!("topicfs {command} --pretty {flag} data orders/0"));
            assert_eq!(printed.contains('\x1b'), has_colours, "{command} {flag}");
        }
    }
}

#[test]
fn the_numbers_of_mirrormaker_and_suppress_are_no_schema_ids() {
    let (sync, heartbeat) = ("00000000070000650000000007000065", "0000000001a0c4506f00");
    for (topic, value, flags, status) in [
        ("mm2-offset-syncs.B.internal", sync, "", 1),
        ("A.checkpoints.internal", "0000000000000000012c00000000000000cb0000", "", 1),
        ("heartbeats", heartbeat, "", 1),
        ("A.heartbeats", heartbeat, "", 1),
        ("app-KTABLE-SUPPRESS-STATE-STORE-0000000005-changelog", "000000026869fffffffe", "-H v=3", 1),
        // These may be Avro, whose fields the search would miss.
        ("heartbeats", "000000000702", "", 2),
        ("app-counts-changelog", sync, "", 2),
    ] {
        let home = made_by(&format!(
            "mkdir d; echo {value} | topicfs append --create -o value=hex -k order {flags} d {topic}/0"
        ));
        let said = run(&home, status, "topicfs grep nothing d").1;
        assert_eq!(said.is_empty(), status == 1, "{topic}: {said}");
    }
}

#[test]
fn a_search_for_a_windowed_key_names_the_filter_that_finds_it() {
    for window in ["000001a0c4506f00", "000001a0c4506f0000000000", "000001a0c4506f01000001a0c4506f00"] {
        let home =
            made_by(&format!("mkdir d; echo 1 | topicfs append --create -o key=hex -k 616e6e{window} d t/0"));
        assert_eq!(says(&home, 0, "topicfs cat --key ann d t", r#"--where '.key.key? == "KEY"'"#), "");
        assert_eq!(quiet(&home, r#"topicfs cat --where '.key.key? == "ann"' d t"#), "1\n");
        assert_eq!(quiet(&home, "topicfs cat --key an d t"), "");
    }
}

#[test]
fn the_index_of_keys_does_not_hide_a_windowed_key() {
    let cluster = SimulatedCluster::start(1, 0);
    let key = Some(b"ann\0\0\x01\xa0\xc4\x50\x6f\0".to_vec());
    cluster.with(|state| state.logs[0].append(vec![ShownRecord { key, ..record(0, 0, 0) }]));
    let home = tempfile::tempdir().unwrap();
    quiet(&home, &format!("topicfs cat --key other {} t", cluster.spec()));
    says(&home, 0, &format!("topicfs cat --key ann {} t", cluster.spec()), "a window of Kafka Streams");
}

#[test]
fn head_fails_only_for_a_record_before_its_last_one() {
    for seed in 0..scaled(40) {
        let mut numbers = Numbers::new(seed as u64);
        let values =
            [(); 12].map(|()| [r#"{"id":1}"#, r#"{"id":1}"#, r#"{"id":0}"#, "text"][numbers.below(4)]);
        let mut script = "mkdir d; topicfs append --create --partitions 3 d t".to_owned();
        for (time, value) in (1_700_000_000_000_i64..).zip(values) {
            write!(script, r"; printf '0\t{time}\tk\t%s\n' '{value}' >> {}", numbers.below(3)).unwrap();
        }
        script += "; touch 0 1 2; for n in 0 1 2; do topicfs append --input tsv d t/$n $n; done";
        let (home, count) = (made_by(&script), 1 + numbers.below(5));
        let hits = Vec::from_iter((0..values.len()).filter(|index| values[*index] == r#"{"id":1}"#));
        let end = hits.get(count - 1).copied().unwrap_or(values.len());
        let status = i32::from(values[..end].contains(&"text"));
        let printed = run(&home, status, &format!("topicfs head -n {count} --where '.value.id > 0' d t")).0;
        assert_eq!(printed.lines().count(), count.min(hits.len()), "{script}");
    }
}
