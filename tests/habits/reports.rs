//! With `--json`, jq can read all that a command prints.

use crate::common::script::made_by;
use crate::questions::run;

#[test]
fn each_report_has_its_facts_as_json() {
    let home = made_by(
        "mkdir data; for n in 1 2 3 4; do echo k:$n | topicfs append --create -K: -o segment.bytes=100 data t/0; done",
    );
    for (command, filter, expected) in [
        ("topicfs ls data", "select(.path == \"t\")", r#"{"path":"t"}"#),
        ("topicfs ls -l data t t/0", "select(.path == \"t/0/log\") | .bytes", "8"),
        (
            "topicfs copy --create --from 1 data t copy",
            "[.records, .source.end_offset, .copy.end_offset]",
            "[3,4,3]",
        ),
        (
            "rm data/t-0/*0.index; topicfs reindex data",
            "[.executed, any(.rebuilt[]; endswith(\"0.index\"))]",
            "[true,true]",
        ),
        (
            "truncate -s +5 data/t-0/*3.log; rm data/.kafka_cleanshutdown; topicfs recover data",
            "[.end_offset, .cuts[].bytes]",
            "[4,5]",
        ),
        ("topicfs truncate --dry-run --to 2 data t/0", "[.executed, .removed_records]", "[false,2]"),
        ("topicfs truncate --yes --discard --to 3 data t/0", "[.executed, .end_offset]", "[true,3]"),
        (
            "topicfs clean --dry-run -o cleanup.policy=compact data t",
            "[.topic, .would_succeed]",
            r#"["t",true]"#,
        ),
        ("topicfs clean -o cleanup.policy=compact data t", "[.former_records, .records]", "[3,1]"),
    ] {
        let (printed, _) =
            run(&home, 0, &format!("set +f; {command} --json > report && jq -cj '{filter}' report"));
        assert_eq!(printed, expected, "{command}");
    }
}

#[test]
fn topics_does_not_ignore_a_partition_silently() {
    let home = made_by("mkdir data; echo a | topicfs append --create data t/0");
    assert!(run(&home, 1, "topicfs topics data t/9").1.contains("t/9: the source has no such partition"));
    assert!(run(&home, 0, "topicfs topics data t/0").1.contains("these are whole topics"));
}
