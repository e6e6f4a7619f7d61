//! An answer is right, or says why it may not be.

use tempfile::TempDir;

use crate::common::sample;
use crate::common::script::made_by;
use crate::questions::{quiet, run, says};

fn with_values(values: &str) -> TempDir {
    made_by(&format!(r"mkdir data; printf '%s\n' {values} | topicfs append --create data t"))
}

#[test]
fn digits_find_the_keys_of_javas_serializers() {
    let home = made_by(
        r#"mkdir data; printf '{"key":%s,"value":"%s"}\n' '{"long":42}' long '{"int":42}' int '"42"' text '"*"' byte \
        '{"long":-7}' negative '"abcd"' letters | topicfs append --create data t/0.jsonl"#,
    );
    for (key, expected) in [
        ("42", "long\nint\ntext\n"),
        ("-7", "negative\n"),
        ("042", ""),
        ("1633837924", "letters\n"),
        ("4294967338", ""),
    ] {
        assert_eq!(quiet(&home, &format!("topicfs cat --key {key} data t")), expected);
    }
}

#[test]
fn each_command_finds_a_number_whatever_its_bytes_are() {
    let mut random = fastrand::Rng::with_seed(1);
    for (kind, len) in [("int", 4), ("long", 8)] {
        for range in [0..=1, b'0'..=b'9', b'!'..=b'~', 0..=127] {
            let number = (0..len).fold(0, |number, _| number << 8 | i64::from(random.u8(range.clone())));
            let home = made_by(&format!(
                r"mkdir data; printf '%s\n' {number}:hit -1:other | topicfs append --create -K: -o key={kind} data t/0
                topicfs copy --create --key {number} data t copy"
            ));
            let script = format!(
                "topicfs cat --key {number} data t; topicfs grep -c --key {number} . data t
                topicfs cat copy t; topicfs cat data t/0/by-key/{number}"
            );
            assert_eq!(quiet(&home, &script), "hit\nt/0:1\nhit\nhit", "{kind} {number}");
        }
    }
}

#[test]
fn values_in_gzip_are_named_and_an_option_unpacks_them() {
    let home = with_values(r#"'{"n":"needle"}'"#);
    run(
        &home,
        0,
        r#"for value in '{"n": "needle", "m": "needle needle"}' $'hay hay hay hay\nneedle'; do gzip <<< $value | topicfs append data t/0.blob; done"#,
    );
    for (command, packed, unpacked) in
        [("grep -c needle", "t/0:1\n", "t/0:3\n"), ("cat --count --where .value.n?", "1\n", "2\n")]
    {
        assert_eq!(says(&home, 0, &format!("topicfs {command} data t"), "-o value=gzip"), packed);
        assert_eq!(quiet(&home, &format!("topicfs {command} -o value=gzip data t")), unpacked);
    }
    assert_eq!(quiet(&home, "topicfs grep -cx -o value=gzip needle data t"), "t/0:1\n");
    run(
        &home,
        0,
        "topicfs cat --json -o value=gzip data t | topicfs append --create data u/0.jsonl; cmp <(topicfs cat data t) <(topicfs cat data u)",
    );
    run(&home, 0, "head -c 20000000 /dev/zero | gzip | topicfs append data t/0.blob");
    says(&home, 2, "topicfs grep -c -o value=gzip needle data t", "larger than 16 MiB");
}

#[test]
fn a_filter_reads_pythons_numbers_and_its_variables_as_jq_does() {
    let home = with_values(
        r#"'{"n":1,"x":5}' '{"n":2,"x":NaN}' '{"n":3,"x":-Infinity}' '{"n":4,"x":Infinity,"s":"a\"NaN"}'"#,
    );
    let variables = r#"--argjson n 3 --arg s 'a"NaN'"#;
    for filter in [
        "objects",
        ".n? > 1",
        ".x > 0",
        ".x < 0",
        ".x | isnan",
        ".n == $n",
        ".s == $s",
        "{$n}.n > .n",
        ".n == (2 as $n | $n) or .n == $n",
    ] {
        let ours = format!("topicfs cat {variables} --where '.value | {filter}' data t | cut -c 6");
        assert_eq!(
            quiet(&home, &ours),
            quiet(&home, &format!("topicfs cat data t | jq {variables} 'select({filter}).n'")),
            "{filter}"
        );
    }
    says(&home, 0, "topicfs cat --arg n 3 --where '.value.n == $n' data t", "compared with a text");
    says(
        &home,
        2,
        "for n in 1 2; do topicfs cat --bookmark mark --argjson n $n --where '.value.n == $n' data t; done",
        "another selection",
    );
}

#[test]
fn a_comparison_with_a_time_of_another_form_gets_a_hint() {
    let home = with_values(r#"'{"at":"2026-01-01T00:00:00.000Z","ms":1767225600000,"s":1767225600}'"#);
    let cat = |filter| format!("topicfs cat --where '{filter}' data t");
    for filter in [
        ".timestamp > now - 3600",
        "now - .timestamp < 3600",
        ".timestamp > 1767225600",
        r#".value.ms > ("2026-01-01T00:00:00Z" | fromdate)"#,
        ".value.s > (now - 3600) * 1000",
        ".value.s > 1767225600000",
        ".value.at > now",
        ".timestamp > (now | todate)",
        r#".value.at >= "2026-01-01T00:00:00Z""#,
        r#".value.at >= "2026-01-01 10:00""#,
        r#".value.at <= "2026-01-01""#,
        r#".value.at < "2026-01-01T01:00:00.000+02:00""#,
    ] {
        says(&home, 0, &cat(filter), "is compared");
    }
    for filter in [
        ".timestamp > (now - 3600) * 1000",
        ".timestamp / 1000 > now - 3600",
        ".value.s < now",
        r#".value.at >= "2026-01-01T00""#,
    ] {
        assert!(!quiet(&home, &cat(filter)).is_empty(), "{filter}");
    }
}

#[test]
fn a_start_that_is_deleted_is_a_fault() {
    let home = sample::data();
    for command in ["cat", "head", "tail", "grep -c .", "splits", "cat --format arrow"] {
        let status = if command.starts_with("grep") { 2 } else { 1 };
        says(&home, status, &format!("topicfs {command} --from 3389 data app-logs/0"), "is deleted");
        quiet(
            &home,
            &format!("for from in 3390 earliest; do topicfs {command} --from $from data app-logs/0; done"),
        );
    }
    says(&home, 1, "topicfs cat data app-logs/0/by-offset/3389..3400.txt", "is deleted");
    says(&home, 1, "topicfs copy --create --from 3389 data app-logs/0 other", "is deleted");
}

#[test]
fn a_bookmark_stays_before_records_that_it_could_not_decode() {
    let home = sample::data();
    for (command, status) in [("cat", 1), ("grep --in key --format txt order", 2)] {
        let read = format!("topicfs {command} --decoded --bookmark mark-{status} data shipments");
        says(&home, status, &format!("{read} -o schemas_topic=none"), "--ignore-missing-schemas");
        quiet(&home, &format!("{read} | cmp - <(topicfs cat --decoded data shipments)"));
    }
    for flags in ["--json", "--decoded --ignore-missing-schemas"] {
        let read = format!("topicfs cat {flags} --bookmark mark -o schemas_topic=none data shipments");
        assert_eq!(run(&home, 0, &format!("rm -f mark; {read} > /dev/null; {read}")).0, "");
    }
}

#[test]
fn each_answer_about_a_group_names_damage_that_may_hide_a_commit() {
    let home = sample::data();
    run(
        &home,
        0,
        "printf xx | dd of=$(find data/__consumer_offsets-0 -name *.log -size +1 | sort | tail -1) bs=1 seek=99 conv=notrunc",
    );
    for words in [
        "groups/warehouse/offsets.tsv",
        "groups.tsv",
        "orders/0/offsets/group-warehouse",
        "--from group-warehouse orders",
    ] {
        says(&home, 1, &format!("topicfs cat data {words}"), "may hide newer commits");
    }
}
