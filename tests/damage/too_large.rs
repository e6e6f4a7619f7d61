//! A sound batch above a limit is too large, not damaged. No command cuts it, leaves it out, or advises to cut it.

use std::fs;

use crate::common::batches::{Plan, encode};
use crate::common::mounted::can_mount;
use crate::common::script::Scripts;
use crate::common::shown::ShownRecord;
use kafka_protocol::records::Compression;

const LOG: &str = "d/t-0/00000000000000000000.log";

/// Defines `small` and `large`, which append a batch to `d`. The large one has 600 kB, more than one read of the scanner.
const APPEND: &str = "\
    add() { topicfs append --create $1 d t/0.tsv 2> /dev/null; }; small() { echo 'k\tsmall' | add $1; }; \
    large() { (printf 'k\t'; head -c 600000 /dev/zero | tr '\\0' a; echo) | add $1; }; rm -rf d out; mkdir d";

/// Checks that each command fails, names the option, and leaves all logs as they are.
fn check_refused(scripts: &Scripts, option: &str, commands: &[&str]) {
    let logs = || scripts.succeed("cksum d/t-0/*.log");
    let before = logs();
    for command in commands {
        let flag = if command.starts_with("salvage") { "--option" } else { "-o" };
        let (status, text) =
            scripts.run(&format!("rm -rf out; echo 'k\tv' | topicfs {command} {flag} {option}=9999"));
        assert!(
            status != 0 && text.contains("too large") && text.contains(option),
            "{command}: {status}, {text}"
        );
        for wrong in ["damage", "quarantine", "cut:", "cuts"] {
            assert!(!text.contains(wrong), "{command}: {text}");
        }
        assert_eq!(logs(), before, "{command}");
    }
}

#[test]
fn no_command_cuts_a_batch_above_max_batch_bytes() {
    let scripts = Scripts::new();
    for log in [
        "large".to_owned(),
        "small; large; large; small".to_owned(),
        format!("small; large; truncate -s +5000 {LOG}"),
        // Behind a batch with a wrong checksum, and behind one whose length reaches beyond the end of the file.
        format!("small; large; printf X | dd of={LOG} bs=1 seek=70 conv=notrunc status=none"),
        format!("small; large; printf X | dd of={LOG} bs=1 seek=8 conv=notrunc status=none"),
    ] {
        scripts.succeed(&format!("{APPEND}; {log}; rm d/.kafka_cleanshutdown"));
        let commands = [
            "append d t/0",
            "recover --quarantine out d",
            "recover --dry-run d",
            "reindex d",
            "reindex --into out d",
            "truncate --yes --discard d t/0 --to 0",
            "clean -o cleanup.policy=delete,retention.ms=0 d",
            "salvage -o out d",
            "salvage --dry-run -o out d",
        ];
        check_refused(&scripts, "max_batch_bytes", &commands);
    }
}

#[test]
fn a_large_batch_at_the_end_of_a_closed_log_is_not_overwritten() {
    let scripts = Scripts::new();
    scripts.succeed(&format!("{APPEND}; small; large; mkdir m"));
    let commands =
        ["append d t/0", "recover --quarantine out d", "clean -o cleanup.policy=delete,retention.bytes=1 d"];
    check_refused(&scripts, "max_batch_bytes", &commands);
    // Without its last batch, the log would end below its start offset.
    scripts.succeed("printf '0\n1\nt 0 2\n' > d/log-start-offset-checkpoint");
    check_refused(&scripts, "max_batch_bytes", &commands);
    if can_mount() {
        scripts.succeed("rm d/.kafka_cleanshutdown");
        check_refused(&scripts, "max_batch_bytes", &["mount --rw d m"]);
    }
    assert_eq!(
        scripts.succeed("echo next | topicfs append d t/0 && topicfs cat d t/0/offsets/latest"),
        "3\n"
    );
}

#[test]
fn compaction_and_salvage_stop_at_either_limit() {
    let scripts = Scripts::new();
    for (option, codec) in
        [("max_batch_bytes", "uncompressed"), ("max_decoded_bytes", "gzip"), ("max_decoded_bytes", "zstd")]
    {
        scripts.succeed(&format!(
            "{APPEND}; small; large -ocompression.type={codec}; small -osegment.bytes=200"
        ));
        let commands = [
            "clean -o cleanup.policy=compact d",
            "clean --dry-run -o cleanup.policy=compact d",
            "salvage -o out d",
        ];
        check_refused(&scripts, option, &commands);
    }
}

#[test]
fn large_messages_of_old_formats_are_no_damage_either() {
    let scripts = Scripts::new();
    for (option, magic, codec) in [
        ("max_batch_bytes", 0, Compression::None),
        ("max_batch_bytes", 1, Compression::None),
        ("max_decoded_bytes", 1, Compression::Gzip),
    ] {
        scripts.succeed("rm -rf d; mkdir -p d/t-0");
        let record = ShownRecord::new(0, 1, vec![7; 20_000]);
        fs::write(scripts.path(LOG), &encode(&Plan::of(vec![record], codec).with_magic(magic))[0].bytes)
            .unwrap();
        check_refused(&scripts, option, &["salvage -o out d", "truncate --yes --discard d t/0 --to 0"]);
    }
}

#[test]
fn an_entry_that_only_claims_to_be_large_is_damage() {
    let scripts = Scripts::new();
    scripts.succeed(&format!(
        "{APPEND}; small; large; small; printf X | dd of={LOG} bs=1 seek=500000 conv=notrunc; rm d/.kafka_cleanshutdown"
    ));
    let (status, text) = scripts.run("topicfs salvage --option max_batch_bytes=9999 -o out d");
    assert!(status == 1 && text.contains("checksum is") && text.contains(" 2 records"), "{text}");
    let text = scripts.succeed("topicfs recover -o max_batch_bytes=9999 --quarantine cut d");
    assert!(text.contains("corrupt data") && !text.contains("too large"), "{text}");
}
