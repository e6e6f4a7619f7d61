//! Each first command works, or names one that does.

use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::has;
use crate::common::sample;
use crate::common::script::bash;
use crate::questions::{run, says};

const ORACLES: &str = r#"k=kafka://$b
    got() { kcat -qeC -X fetch.wait.max.ms=10 -b $b -t "$@"; }
    chosen() { got orders -J | jq -c ".payload |= fromjson | select($1).payload"; }"#;

/// A user who types the line that a refusal names, with the address in its place.
const OBEDIENT_USER: &str = r#"topicfs() {
        command topicfs "$@" 2> said && return
        cat said >&2
        eval "$(sed -n 's/.*try `\(.*\)`$/\1/p' said | sed "s/topicfs/command &/; s/HOST:PORT/$b/" | grep . || echo false)"
    }"#;

/// The first 100 of the 150 orders are two hours old.
const TOPICS: &str = r#"create() { topicfs append --create --partitions "$@"; }
    seq 150 | jq -c --argjson now $(date +%s) '{partition: (. % 3), key: "order-\(.)", headers: [["trace-id", "t-\(.)"]],
        timestamp: (($now + . - if . > 100 then 600 else 7200 end) * 1000), value_json: {n: ., status: (if . % 10 == 0 then "failed" else "paid" end)}}' |
        create 3 -o partitioner=keep $k orders/append.jsonl
    printf 'user-%s\t%s\n' 7 {} 8 {} 9 {} 7 '{"active":true}' 9 '\N' | create 1 -o cleanup.policy=compact $k users/append.tsv
    printf '%s\n' one two 'ERROR Timeout' four five | create 1 $k logs
    create 1 $k new
    for topic in _schemas shipments; do topicfs copy --create data $topic $k; done"#;

#[test]
#[ignore = "needs a JVM"]
fn each_works_or_names_a_line_that_does() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat") && has("jq")) else { return };
    let broker = Broker::with(&mut kafka, "log.retention.ms=-1\n");
    broker.start(&mut kafka);
    let home = sample::data();
    let prelude = format!("b={}; {ORACLES}\n", broker.boot);
    run(&home, 0, &format!("{prelude}{TOPICS}"));
    let sorted = |script: &str| run(&home, 0, &format!("{prelude}{{ {script}; }} | sort")).0;
    for line in
        include_str!("first-tries.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        if let Some((typed, oracle)) = line.split_once(" :: ") {
            let expected = sorted(oracle);
            assert!(!expected.is_empty(), "{oracle}");
            assert_eq!(sorted(&format!("{OBEDIENT_USER}; {typed}")), expected, "{typed}");
        } else {
            let (typed, advice) = line.split_once(" !! ").unwrap();
            let (_, _, said) = bash(home.path(), &format!("{prelude}{typed}"));
            assert!(said.contains(advice), "{typed}: {said}");
        }
    }
    broker.stop(&mut kafka);
}

#[test]
fn a_named_line_has_no_secret_and_a_shell_takes_its_words_as_text() {
    let home = tempfile::tempdir().unwrap();
    let (_, said) = run(&home, 2, "topicfs -b host:1 -t t -X sasl.password=hush -r https://me:hush@host");
    assert!(said.contains("-X sasl.password=... ") && !said.contains("hush"), "{said}");
    says(
        &home,
        2,
        r#"topicfs cat --since 1h --key "it's \$(id)" data 't*'"#,
        r"--key 'it'\''s $(id)' data 't*'",
    );
    says(&home, 2, "topicfs cat --from-beginning --follow data t", "topicfs tail -f -n +1 data t");
    for words in ["cat --nonsense data t", "tail -c 5 data t", "verify --format json data", "cat -p data t"] {
        let (_, said) = run(&home, 2, &format!("topicfs {words}"));
        assert!(!said.contains("try `") && !said.contains("'-- "), "{words}: {said}");
    }
}

#[test]
fn a_filter_of_another_language_gets_the_spelling_of_jq() {
    for (filter, advice) in [
        (".headers.trace-id", r#"."trace-id""#),
        (".key && .value", "`and`"),
        (".key == $c", "--arg c VALUE"),
    ] {
        says(&tempfile::tempdir().unwrap(), 2, &format!("topicfs cat --where '{filter}' . t"), advice);
    }
}
