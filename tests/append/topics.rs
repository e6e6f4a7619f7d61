//! Appending to whole topics in data directories. `brokers::topics` compares the partitions with those of real producers.

use std::fs::{self, OpenOptions};
use std::io::Write;

use crate::common::mounted::Mounted;
use crate::common::sample;
use crate::common::script::{Scripts, bash, made_by};

/// Returns the keys of each partition of `t` in `d`.
const KEYS: &str = "topicfs cat d 't/*/log.jsonl' | sed -E 's/.*\"partition\":([0-9]+).*\"key\":([^,]*),.*/\\1=\\2/' | xargs";

fn with_partitions(count: usize) -> Scripts {
    let scripts = Scripts::new();
    scripts.succeed(&format!("mkdir d; topicfs append --create --partitions {count} d t < /dev/null"));
    scripts
}

#[track_caller]
fn assert_says(scripts: &Scripts, script: &str, code: i32, part: &str) {
    let (got, said) = scripts.run(script);
    assert!(got == code && said.contains(part), "{script}: {got}: {said}");
}

#[test]
fn each_partitioner_places_the_reference_keys() {
    for (name, expected) in [
        ("auto", "2=ab 3=abc 4=a 5=köln\n"),
        ("crc32", "3=a 5=ab 6=abc 7=köln\n"),
        ("fnv1a", "0=a 6=ab 11=abc 11=köln\n"),
    ] {
        let scripts = with_partitions(12);
        scripts.succeed(&format!(
            "printf '%s\\tv\\n' a ab abc köln | topicfs append -o partitioner={name} d t/append.tsv"
        ));
        assert_eq!(scripts.succeed(&format!("{KEYS} -n 1 | sort -n | xargs")), expected);
    }
}

#[test]
fn records_without_a_key_are_spread_by_batch() {
    let scripts = with_partitions(4);
    scripts.succeed(
        "seq 100000 > lines; topicfs append d t < lines; topicfs cat d 't/*/log' | sort -n | cmp - lines",
    );
    for partition in 0..4 {
        let count =
            scripts.succeed(&format!("topicfs cat d t/{partition}/log > part; sort -nc part; wc -l < part"));
        assert!((15_000..35_000).contains(&count.trim().parse::<u32>().unwrap()), "{count}");
    }
}

#[test]
fn a_doubt_about_a_partition_refuses_the_lines_and_names_the_option() {
    let scripts = with_partitions(12);
    let lines =
        |topic: &str| format!(r#"printf '{{"topic":"{topic}","partition":%s,"key":"%s"}}\n' 4 a 9 ab"#);
    let (code, said) = scripts.run(&format!("{} | topicfs append d t/append.jsonl", lines("t")));
    assert!(
        code == 2
            && said.contains("line 2")
            && said.contains("partitioner=keep")
            && said.contains("Nothing was"),
        "{said}"
    );
    scripts.succeed(&format!("{} | topicfs append d t/append.jsonl", lines("t-dlt")));
    scripts.succeed(&format!("{} | topicfs append -o partitioner=keep d t/append.jsonl", lines("t")));
    assert_eq!(scripts.succeed(KEYS), "2=ab 4=a 4=a 9=ab\n");
    assert_says(&scripts, "echo v | topicfs append -o partitioner=keep d t", 2, "needs a number");
    assert_says(
        &scripts,
        r#"echo '{"partition":12}' | topicfs append -o partitioner=keep d t/append.jsonl"#,
        2,
        "t/12, which is not in this directory",
    );

    let scripts = with_partitions(12);
    scripts.succeed("seq 50 | sed 's/$/\tv/' | topicfs append d t/3.tsv");
    assert_says(&scripts, "echo v | topicfs append --key a d t", 2, "match no known partitioner");
    scripts
        .succeed("echo v | topicfs append d t; echo v | topicfs append -o partitioner=murmur2 --key a d t");
}

#[test]
fn a_directory_that_may_lack_partitions_takes_no_key() {
    let scripts = with_partitions(12);
    for lack in [
        "mv d/t-7 .",
        "mv t-7 d; rm -r d/t-10 d/t-11; printf 'version=1\\nnode.id=1\\ncluster.id=topicfsTopicfsTopicfsQ\\n' > d/meta.properties",
    ] {
        scripts.succeed(lack);
        assert_says(&scripts, "echo v | topicfs append --key a d t", 2, "-o partitions=N");
        scripts.succeed("echo v | topicfs append -o partitions=12 --key a d t");
    }
    assert_eq!(scripts.succeed(KEYS), "4=a 4=a\n");
    assert_says(
        &scripts,
        "echo v | topicfs append -o partitions=12,partitioner=fnv1a --key abc d t",
        2,
        "t/11, which is not in this directory",
    );
}

#[test]
fn flags_change_the_records_and_likely_mistakes_get_a_warning() {
    let scripts = with_partitions(1);
    let old =
        r#"printf '{"partition":%s,"timestamp":1700000000000,"value":"v","headers":[["a","1"]]}\n' 0 1"#;
    let (code, said) = scripts.run(&format!(
        "{old} | topicfs append -k k -H b=2 --timestamp now -o retention.ms=1d d t/append.jsonl"
    ));
    assert!(code == 0 && !said.contains("topicfs:"), "{said}");
    let shown = scripts.succeed("topicfs cat d t/0/tail-1.jsonl");
    assert!(
        shown.ends_with("\"key\":\"k\",\"value\":\"v\",\"headers\":[[\"a\",\"1\"],[\"b\",\"2\"]]}\n")
            && !shown.contains("1700000000000"),
        "{shown}"
    );
    assert_says(
        &scripts,
        &format!("{old} | topicfs append -o retention.ms=1d d t/append.jsonl"),
        0,
        "older than retention.ms=86400000",
    );
    assert_says(&scripts, &format!("{old} | topicfs append d t/0.jsonl"), 0, "lines of several partitions");
    assert_says(&scripts, &format!("{old} | topicfs append d t"), 0, "look like .jsonl");
    assert_says(&scripts, "printf 'a\\tv\\n' | topicfs append --key b d t/append.tsv", 2, "a key of its own");
    assert_says(&scripts, "topicfs append d t.jsonl", 2, "did you mean t/append.jsonl?");
    assert_says(&scripts, "topicfs append d new/3", 2, "--create --partitions N");
    assert_says(&scripts, "topicfs append --create d new/3", 2, "--partitions 4 creates all up to this one");
    assert_says(&scripts, "topicfs append --create --partitions 2 d t", 2, "exists with 1 partition");
}

#[test]
fn a_mount_has_the_same_files_in_each_topic() {
    let directory = made_by("mkdir d; topicfs append --create --partitions 12 d t < /dev/null");
    let Some(mount) = Mounted::with(directory.path().join("d"), "append") else { return };
    let script = format!(
        r#"set -e; cd {}/t; printf 'a\tv\n' >> append.tsv; echo '{{"key":"ab"}}' > append.jsonl; printf 'Value;Key\r\nv;abc' > append.csv
           echo plain >> append; printf 'two\nlines\0' >> append.nul; printf blob > append.blob; sync .; ls -d append*"#,
        mount.point().display()
    );
    assert_eq!(bash(directory.path(), &script).1.lines().count(), 6);
    let keys = bash(directory.path(), &format!("{KEYS} -n 1 | sed 's/.*=null/null/' | sort | xargs")).1;
    assert_eq!(keys, "2=ab 3=abc 4=a null null null\n");
    let mut file = OpenOptions::new().append(true).open(mount.path("t/append.jsonl")).unwrap();
    let refused = file.write_all(b"{\"topic\":\"t\",\"partition\":0,\"key\":\"a\"}\n").unwrap_err();
    assert_eq!(refused.raw_os_error(), Some(libc::EINVAL));
    assert!(fs::read_to_string(mount.path(".topicfs/problems")).unwrap().contains("partitioner=keep"));
    // A row without a header might be a title, so only the end of the input shows that it is lost.
    assert!(
        bash(directory.path(), &format!("cd {}; echo k,v > t/append.csv; sync t", mount.point().display()))
            .2
            .contains("sync")
    );
}

#[test]
fn a_failed_partition_ends_the_file_and_the_message_names_its_lines() {
    let directory = made_by("mkdir d; topicfs append --create --partitions 12 d t < /dev/null");
    let Some(mount) = Mounted::with(directory.path().join("d"), "append") else { return };
    let mut file = OpenOptions::new().append(true).open(mount.path("t/append.tsv")).unwrap();
    file.write_all(b"ab\t1\n").unwrap();
    fs::rename(directory.path().join("d/t-2"), directory.path().join("moved")).unwrap();
    let lines = b"a\t2\nab\t3\nab\t4\n\nabc\t6\nab\t7\n";
    assert_eq!(file.write(lines).unwrap(), 4);
    assert_eq!(file.write(&lines[4..]).unwrap_err().raw_os_error(), Some(libc::EIO));
    let problems = fs::read_to_string(mount.path(".topicfs/problems")).unwrap();
    assert!(problems.contains("Not stored: 3-4,7."), "{problems}");
    assert_eq!(bash(directory.path(), KEYS).1, "3=abc 4=a\n");
}

#[test]
fn an_exported_table_comes_back_exactly() {
    let data = sample::data();
    let odd = r#"{"key":"","value":"a,\"b\"\r\n"} {"value":{"hex":"00ff0a22"}} {"key":"=1+1"} {"key":"key","value":"\r"} {"key":" ","value":""}"#;
    fs::write(data.path().join("odd"), odd.replace("} {", "}\n{")).unwrap();
    assert_eq!(bash(data.path(), "mkdir d; topicfs append --create d odd/0.jsonl < odd").0, 0);
    let cases = [("data", "orders", 3), ("data", "sensors", 2), ("d", "odd", 1)];
    for (number, options) in
        ["timezone=UTC", "timezone=Asia/Kolkata,csv_formulas_as_text", "key=hex,value=base64"]
            .iter()
            .enumerate()
    {
        for (source, topic, partitions) in cases {
            let script = format!(
                "set -e -o pipefail; mkdir -p {number}; topicfs cat -o {options} {source} '{topic}/*/log.csv' |
                   topicfs append --create --partitions {partitions} -o partitioner=keep,{options} {number} {topic}/append.csv
                 cmp <(topicfs cat {source} '{topic}/*/log.tsv' | cut -f 2-) <(topicfs cat {number} '{topic}/*/log.tsv' | cut -f 2-)"
            );
            let (code, output, said) = bash(data.path(), &script);
            assert_eq!(code, 0, "{topic}, {options}: {output}{said}");
        }
    }
}

#[test]
fn a_table_of_a_spreadsheet_is_read_or_refused_with_the_cause() {
    let scripts = with_partitions(1);
    fs::write(scripts.path("sheet"), "\u{feff}Customers, new;\r\n;\r\nVALUE;Key\r\n\"two\nlines; \"\"x\"\"\";köln\r\n;\r\n1,5;b\r\nc;d;e\r\n").unwrap();
    assert_says(&scripts, "topicfs append d t/append.csv < sheet", 2, "line 8: ");
    assert_eq!(
        scripts.succeed("topicfs cat d t/0/log.tsv | cut -f 3,4"),
        "köln\ttwo\\nlines; \"x\"\nb\t1,5\n"
    );
    assert_says(
        &scripts,
        "printf 'key,value\\r\\nk\\366ln,v\\r\\n' | topicfs append d t/0.csv",
        2,
        "not UTF-8",
    );
    assert_says(&scripts, "iconv -f UTF-8 -t UTF-16 sheet | topicfs append d t/0.csv", 2, "UTF-16");
    assert_says(&scripts, "echo k,v | topicfs append d t/0.csv", 2, "no header");
    assert_says(
        &scripts,
        "printf 'key,value\\nk,\\n' | topicfs append -o cleanup.policy=compact d t/0.csv",
        2,
        "would delete the key",
    );
}
