//! All commands agree on what a name, a count and a time mean.

use crate::common::model::Numbers;
use crate::common::mounted::{has, wait_until};
use crate::common::reader::Reader;
use crate::common::sample;
use crate::common::script::{made_by, sh};
use crate::common::size::scaled;
use crate::questions::quiet_if_ended;
use crate::questions::{quiet, run, says};

#[test]
fn a_pattern_means_the_same_partitions_in_each_command() {
    let home = sample::data();
    let commands = [
        "cat data",
        "head data",
        "tail -q data",
        "grep -c . data",
        "splits data",
        "diff data data",
        "diff --ignore-offsets data data",
        "reindex --dry-run data",
        "salvage --dry-run -o out data",
    ];
    for command in commands {
        for (pattern, names) in [
            ("ord*", "orders"),
            ("orders/*", "orders/0 orders/1 orders/2"),
            ("{c,o}*s/[0]", "customers/0 orders/0"),
        ] {
            let output = |words: &str| run(&home, 0, &format!("topicfs {command} {words} | sort")).0;
            assert_eq!(output(&format!("'{pattern}'")), output(names), "{command} {pattern}");
        }
    }
    assert_eq!(
        quiet_if_ended(&home, "topicfs cat --count data *"),
        quiet_if_ended(&home, "topicfs cat --count data [a-z]* _schemas")
    );
    assert!(run(&home, 0, "topicfs groups data warehouse --to earliest --topic ord*/2").0.contains("orders"));
    says(&home, 2, "topicfs copy data ord* other", "topicfs restore");
}

#[test]
fn a_pattern_deletes_only_when_it_is_confirmed_and_never_in_an_internal_topic() {
    let home = sample::data();
    let clean = "topicfs clean -o cleanup.policy=delete,retention.ms=1 data";
    let count = || quiet(&home, "topicfs cat --count data orders");
    says(&home, 2, &format!("{clean} ord*"), "--execute");
    run(&home, 0, &format!("{clean} ord* --dry-run"));
    assert_eq!(count(), "4259\n");
    says(&home, 2, &format!("{clean} __* --execute"), "no such partition");
    run(&home, 0, &format!("{clean} ord* --execute"));
    assert_eq!(count(), "0\n");
}

#[test]
fn a_pattern_that_matches_two_replicas_says_so() {
    let home = made_by("mkdir a; seq 3 | topicfs append --create a t; cp -r a b");
    for command in ["cat a,b t/*/log", "tail a,b t/*", "grep . a,b t/*", "splits a,b t/*"] {
        says(&home, 0, &format!("topicfs {command}"), "several copies");
    }
    assert_eq!(quiet(&home, "topicfs cat a,b t*"), "1\n2\n3\n");
}

#[test]
fn a_followed_pattern_takes_in_new_topics_from_their_starts() {
    for words in ["'t*'", "'t*/*/log'", "--where true 't*'", "--bookmark mark 't*'"] {
        let home = made_by("mkdir data; echo first | topicfs append --create data t1");
        let reader = Reader::spawn(
            &mut sh(home.path(), &format!("exec topicfs tail -qf -n 1 data {words}")),
            home.path(),
        );
        wait_until("the first topic is read", || reader.text() == "first\n");
        run(&home, 0, "for topic in other t2; do seq 3 | topicfs append --create data $topic; done");
        wait_until(words, || reader.text() == "first\n1\n2\n3\n");
    }
}

#[test]
fn head_and_count_agree_with_the_unix_tools() {
    let home = sample::data();
    for seed in 0..scaled(60) {
        let mut numbers = Numbers::new(seed);
        let path = ["orders", "app-logs/1", "payments", "customers/table", "sensors/by-time/2026-11-24.txt"]
            [seed as usize % 5];
        let flags =
            ["", "--committed", "--where '.offset % 7 == 0'", "--from 2026-11-24T10"][numbers.below(4)];
        let count = [0, 1, 10, 700, 99_999][numbers.below(5)];
        run(
            &home,
            0,
            &format!(
                "topicfs cat --json {flags} data {path} > all
            topicfs head -q -{count} --json {flags} data {path} {path} | cmp - <(head -qn {count} all all)
            test $(topicfs cat --count {flags} data {path}) = $(wc -l < all)"
            ),
        );
    }
    says(&home, 2, "topicfs head data orders/info", "a file of records");
    says(&home, 2, "topicfs cat --count data orders/follow", "a file that ends");
}

#[test]
fn a_table_has_one_header_and_tail_takes_whole_records() {
    let home = made_by(
        r"mkdir data; for t in t u; do printf 'a\0b\0c\nd\ne\0' | topicfs append --create data $t/0.nul; done",
    );
    let values =
        r#"python3 -c 'import csv, sys; print([row["value"] for row in csv.DictReader(sys.stdin)])'"#;
    for (command, own) in [
        ("cat", r"'a', 'b', 'c\nd\ne'"),
        ("cat --to 1", "'a'"),
        ("head -2", "'a', 'b'"),
        ("tail -2", r"'b', 'c\nd\ne'"),
    ] {
        assert_eq!(
            quiet(&home, &format!("topicfs {command} --format csv data t u/0 | {values}")),
            format!("[{own}, {own}]\n")
        );
    }
    for format in ["txt", r"'%s\n'"] {
        assert_eq!(quiet(&home, &format!("topicfs tail -1 --format {format} data t")), "c\nd\ne\n");
    }
    quiet(&home, &format!("topicfs tail -1 --format log data t/0 | cmp - data/t-0/{:020}.log", 0));
    for words in
        ["-2 data t", "-2 data t/0/by-offset/1..3.txt", "-n +2 data t/0", "-2 --decoded -o schemas=. data t"]
    {
        assert_eq!(quiet(&home, &format!("topicfs tail {words}")), "b\nc\nd\ne\n", "{words}");
    }
    quiet(&home, "topicfs tail -2 data t/0/log.csv | cmp - <(topicfs cat data t/0/by-offset/1..3.csv)");
    quiet(&home, &format!("topicfs tail -1 data t/0/by-offset/0..3.log | cmp - data/t-0/{:020}.log", 0));
    assert_eq!(quiet(&home, "topicfs tail -1 data t/0/by-offset/0..2.txt"), "b\n");
}

#[test]
fn json_is_a_flag_of_each_report_and_warnings_have_one_form() {
    let home = sample::data();
    for command in
        ["verify data", "diff data data", "manifest data/orders-0", "salvage --dry-run -o out data"]
    {
        run(&home, 0, &format!("topicfs {command} --json | cmp - <(topicfs {command} --format json)"));
    }
    let damaged =
        format!("printf xx | dd of=data/orders-0/{:020}.log bs=1 seek=99 conv=notrunc status=none", 0);
    let (_, said) = run(&home, 1, &format!("{damaged}; topicfs cat data orders"));
    assert!(!said.is_empty() && said.lines().all(|line| line.starts_with("topicfs: ")), "{said}");
}

/// The topic has one record a millisecond before the time `$T`, and one at it.
#[test]
fn each_spelling_of_a_time_chooses_the_same_record() {
    const SPELLINGS: &str = r#"for flag in --date=@$T -u -R -Iseconds -Ins --rfc-3339=ns +@%s +%s.%N '+%F %T %z %Z' "+%F %T $TZ" "+%FT%T%:z[$TZ]" \
            '+%a %b %e %r %Z %Y' '+%a %d %b %Y %r %Z' '+%F %T UTC %:z'; do date -d @$T "$flag"; done
        date -u -d @$T '+%c%n%F %T%n%F %T,000%n%F %T+00'; date -u -d @$((T - 1)) '+%F %T.999001'
        python3 -c "import datetime; print(datetime.datetime.fromtimestamp($T).astimezone())"
        topicfs tail -1 --pretty data t | sed -n 's/.*offset 1  //p'
        topicfs tail -1 --format csv data t | grep -o '....-..-.. [^,]*'"#;
    if !has("python3") {
        return;
    }
    for seed in 0..scaled(20) {
        let time = 1_700_000_000 + Numbers::new(seed).below(40_000_000);
        let zone =
            ["Europe/Berlin", "America/Sao_Paulo", "Asia/Kolkata", "America/Chicago"][seed as usize % 4];
        let home = made_by(&format!(
            r"mkdir data; printf '0\t%s\tk\t%s\n' {}999 before {time}000 at | topicfs append --create data t/0.tsv",
            time - 1
        ));
        let prelude = format!("export TZ={zone} T={time}");
        for text in quiet(&home, &format!("{prelude}; {SPELLINGS}")).lines() {
            assert_eq!(
                quiet(&home, &format!("{prelude}; topicfs cat --from '{text}' --to now data t")),
                "at\n",
                "{text}"
            );
        }
    }
}

#[test]
fn durations_and_ranges_have_one_grammar() {
    let home = sample::data();
    let count = |flags: &str| quiet(&home, &format!("topicfs cat --count {flags} data orders"));
    assert_eq!(
        count("--from '2026-11-28 10:00' --to 12:00"),
        count("--from 2026-11-28T10 --to 2026-11-28T12")
    );
    for time in ["'2000 weeks ago'", "now-2000w", "last-2000w1d30min", "@0"] {
        assert_eq!(count(&format!("--from {time}")), "4259\n");
    }
    says(&home, 2, "TZ=UTC topicfs cat --from '2026-11-28 10:00 CST' data orders", "+01:00");
    run(&home, 0, "topicfs backup data b orders --keep 2w --grace 1d12h");
    says(&home, 2, "topicfs backup data b --keep 6m", "min");
}
