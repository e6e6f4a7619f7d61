//! A dry run, its command and a mount decide alike.

use std::fs;

use crate::common::mounted::{Mounted, Volume, has, is_root, wait_until};
use crate::common::script::Scripts;
use crate::common::size::some_of;

const FIRST: &str = "d/t-0/00000000000000000000.log";
const LAST: &str = "d/t-0/00000000000000000150.log";
const UNCLEAN: &str = "rm d/.kafka_cleanshutdown d/recovery-point-offset-checkpoint";
const COMPACT: &str = "clean -o cleanup.policy=compact d";
const DELETE: &str = "clean -o cleanup.policy=delete,retention.bytes=1 d";
const TRUNCATE: &str = "truncate --yes --keep out d t/0 --to 170";
const WITHOUT_KEYS: &str = "for i in 1 2; do seq 99 | topicfs append -o segment.bytes=1500 d t/1; done";
const LOW_HIGH_WATERMARK: &str = "printf '0\n1\nt 0 120\n' > d/replication-offset-checkpoint";

/// Makes `data` with `t/0` and `t/1`. The first has 200 records of 50 keys in four segments.
fn prepared() -> Scripts {
    let scripts = Scripts::new();
    scripts.succeed(
        "mkdir data; for p in 0 0 0 0 1; do seq -f 'k%g\tvalue' 50 | topicfs append --create -o segment.bytes=1500 data t/$p.tsv; done",
    );
    scripts
}

fn spoil(log: &str) -> String {
    format!("printf X | dd of={log} bs=1 seek=100 conv=notrunc")
}

/// Changes a fresh copy `d`, and runs a dry run and its command on it. Both must end with `status`. Returns their texts.
fn both(scripts: &Scripts, change: &str, command: &str, status: i32) -> (String, String) {
    scripts.succeed(&format!("rm -rf d out; cp -a data d; {change}"));
    let state = || scripts.succeed("find . ! -type d -exec cksum {} + | sort; find . -type d | sort");
    let before = state();
    let dry = scripts.run(&format!("topicfs {command} --dry-run"));
    assert_eq!(state(), before, "{command}: the dry run has changed something");
    let real = scripts.run(&format!("topicfs {command}"));
    assert_eq!((dry.0, real.0), (status, status), "{change}; {command}\n{}\n{}", dry.1, real.1);
    (dry.1, real.1)
}

#[test]
#[ignore = "starts many programs"]
fn a_dry_run_is_refused_in_the_words_of_its_command() {
    let scripts = prepared();
    let (recover, salvage) = ("recover --quarantine out d", "salvage -o out d");
    let damaged = format!("{UNCLEAN}; {}", spoil("d/t-1/00000000000000000000.log"));
    for (change, commands) in [
        ("echo bad > d/log-start-offset-checkpoint", &[recover, "reindex d", DELETE, TRUNCATE][..]),
        ("mkdir out; touch out/x", &[recover, salvage, TRUNCATE]),
        ("touch out", &[recover, salvage, TRUNCATE]),
        (":", &["recover --quarantine d/in d", "salvage -o out/a/b d", "reindex d t none", "clean d t none"]),
        (&damaged, &[DELETE, "clean d", TRUNCATE]),
        (&spoil(LAST), &[TRUNCATE]),
    ] {
        for command in commands {
            let (dry, real) = both(&scripts, change, command, 2);
            assert_eq!(dry, real, "{change}; {command}");
        }
    }
}

#[test]
fn a_dry_run_has_the_plan_and_the_status_of_its_command() {
    let scripts = prepared();
    let torn = format!("truncate -s -1 {LAST}");
    for (change, command, status) in [
        (format!("{UNCLEAN}; {}", spoil(FIRST)), "recover d", 1),
        (format!("{UNCLEAN}; {}", spoil(FIRST)), "recover --quarantine out d", 0),
        (spoil(LAST), "recover d", 1),
        (torn.clone(), "recover d", 0),
        (torn, "truncate --yes --discard d t/0 --to 70", 0),
        (format!("{UNCLEAN}; truncate -s +999 {LAST}"), TRUNCATE, 0),
        ("truncate -s +800 d/t-0/*150.index".to_owned(), "reindex d", 0),
        (spoil(FIRST), "reindex d", 1),
    ] {
        let (dry, real) = both(&scripts, &change, command, status);
        let plan = |text: &str| -> Vec<String> {
            text.lines()
                .filter(|line| !line.contains("recovery cuts"))
                .map(|line| line.replace("would be ", ""))
                .collect()
        };
        assert!(!dry.is_empty());
        assert_eq!(plan(&dry), plan(&real), "{change}; {command}");
    }
}

#[test]
fn recover_repairs_the_end_of_a_log_for_which_append_names_it() {
    let scripts = prepared();
    let (status, text) =
        scripts.run(&format!("cp -a data d; {}; echo x | topicfs append d t/0", spoil(LAST)));
    assert!(status == 2 && text.contains("topicfs recover --quarantine"), "{text}");
    scripts.succeed("topicfs recover --quarantine out d && echo x | topicfs append d t/0");
}

#[test]
fn clean_does_what_its_dry_run_says() {
    let scripts = prepared();
    // The time index of the first segment says 1970, and its records are new.
    let old_index = "printf '\\0\\0\\0\\0\\0\\0\\0\\1\\0\\0\\0\\1' > d/t-0/00000000000000000000.timeindex";
    let both_policies = "clean -o cleanup.policy=compact:delete,retention.bytes=2000 d";
    for (change, command, status, predicted, left) in [
        (":", COMPACT, 0, "removes 100 superseded", 100),
        (":", both_policies, 0, "deletes 1 segment", 100),
        (":", both_policies, 0, "removes 50 superseded", 100),
        (LOW_HIGH_WATERMARK, COMPACT, 0, "removes 50 superseded", 150),
        (LOW_HIGH_WATERMARK, DELETE, 0, "deletes 2 segments", 100),
        (old_index, "clean -o cleanup.policy=delete,retention.ms=1d d t/0", 0, "clean: nothing is due", 200),
        (WITHOUT_KEYS, COMPACT, 1, "clean: nothing: d/t-1: the record at offset 50 has no key", 200),
        (&spoil(FIRST), COMPACT, 1, "clean: nothing: d/t-0", 150),
        (&spoil(LAST), DELETE, 1, "clean: nothing: d/t-0", 150),
        (
            "mv d/t-0/*100.log .; ln -s ../../00000000000000000100.log d/t-0",
            DELETE,
            1,
            "is not a regular file",
            150,
        ),
    ] {
        let (dry, _) = both(&scripts, change, command, status);
        assert!(dry.contains(predicted), "{change}; {command}: {dry}");
        // A second run finds nothing more: the first one has not raised the high watermark.
        let records = scripts
            .run(&format!("(topicfs {command} > /dev/null; topicfs cat d t/0/log) 2> /dev/null | wc -l"));
        assert_eq!(records.1, format!("{left}\n"), "{change}; {command}");
    }
}

#[test]
fn a_mount_leaves_a_topic_alone_that_clean_refuses() {
    let scripts = prepared();
    scripts.succeed(&format!("mv data d; {WITHOUT_KEYS}"));
    let log = fs::read(scripts.path(FIRST)).unwrap();
    let options = "append,cleanup.policy=compact,log.cleaner.backoff.ms=100";
    let Some(mount) = Mounted::with(scripts.path("d"), options) else { return };
    wait_until("both partitions are refused", || mount.log().matches("has no key").count() == 2);
    assert!(fs::read(scripts.path(FIRST)).unwrap() == log);
    let (status, text) = scripts.run(&format!("topicfs {COMPACT} --dry-run"));
    assert!(status == 1 && text.contains("is locked by a broker or a mount"), "{text}");
}

#[test]
fn a_partition_that_cannot_be_read_is_named_and_fails_the_command() {
    if !is_root() || !has("setpriv") {
        return;
    }
    let scripts = prepared();
    let run = |command: &str| {
        scripts.run(&format!("rm -rf out; setpriv --bounding-set=-all --inh-caps=-all topicfs {command}"))
    };
    for change in
        ["chmod 0 d/t-0".to_owned(), "chmod 444 d/t-0".to_owned(), format!("{UNCLEAN}; chmod 0 d/t-0")]
    {
        scripts.succeed(&format!("rm -rf d; cp -a data d; rm d/t-1/*.index; {change}"));
        for command in ["reindex d", "recover d", "clean d", DELETE, TRUNCATE, "salvage -o out d"] {
            let (dry, real) = (run(&format!("{command} --dry-run")), run(command));
            assert_eq!(dry.0, real.0, "{change}; {command}\n{}\n{}", dry.1, real.1);
            for (status, text) in [dry, real] {
                assert!(
                    status != 0 && text.contains("t-0") && text.contains("denied"),
                    "{change}; {command}: {text}"
                );
            }
        }
        // The other partition is done all the same.
        scripts.succeed("ls d/t-1/*.index out/t-1/*.log");
        let (status, text) = run("reindex --into out d");
        assert!(status != 0 && text.contains("t-0") && text.contains("denied"), "{change}: {text}");
        scripts.succeed("ls out/t-1/*.index");
    }
    scripts.succeed("mkdir -m 555 closed");
    assert_eq!(run("salvage --dry-run -o closed/out data"), run("salvage -o closed/out data"));
}

#[test]
fn truncate_gives_advice_that_works_whichever_segments_are_corrupt() {
    let scripts = prepared();
    let truncate = "truncate --yes --keep out d t/0 --to 20";
    let shutdowns = [":", "rm d/.kafka_cleanshutdown", UNCLEAN];
    let cases = shutdowns.into_iter().flat_map(|shutdown| (1..16).map(move |bits| (shutdown, bits)));
    for (shutdown, bits) in some_of(cases) {
        let corrupt = (0..4).filter(|index| bits >> index & 1 == 1);
        let changes = Vec::from_iter(corrupt.map(|index| spoil(&format!("d/t-0/{:020}.log", 50 * index))));
        let change = format!("{shutdown}; {}", changes.join("; "));
        let (dry, said) = both(&scripts, &change, truncate, 2);
        assert_eq!(dry, said, "{change}");
        assert!(said.contains("topicfs recover ") && said.contains("--repair TOPIC/N"), "{change}: {said}");
        scripts.succeed(&format!(
            "rm -rf cut; topicfs recover --repair t/0 --quarantine cut d; topicfs {truncate}"
        ));
        scripts.succeed("topicfs verify -q d");
    }
}

#[test]
fn a_dry_run_warns_of_a_full_disk_with_advice_that_works() {
    let scripts = prepared();
    fs::create_dir(scripts.path("disk")).unwrap();
    let words = ["-t", "tmpfs", "-o", "size=1m,nr_inodes=99", "tmpfs"];
    let volume = is_root().then(|| Volume::mount(&words, &scripts.path("disk")));
    let Some(_volume) = volume.flatten() else { return };
    for fill in ["cat /dev/zero > filler", "touch $(seq -f filler%g 99)"] {
        for command in [DELETE, TRUNCATE, "recover d", "reindex d"] {
            scripts.succeed(&format!("cd disk; rm -rf d out; cp -a ../data d; ! {fill}"));
            let (_, said) = scripts.run(&format!("cd disk; topicfs {command} --dry-run"));
            assert!(said.contains("the disk of d is full"), "{fill}; {command}: {said}");
            let (status, said) = scripts
                .run(&format!("cd disk; rm filler*; topicfs {command} --dry-run && topicfs {command}"));
            assert!(status == 0 && !said.contains("is full"), "{fill}; {command}: {said}");
        }
    }
}

#[test]
fn recover_says_what_it_has_checked_and_what_comes_next() {
    let scripts = prepared();
    for (state, status, checked, next) in [(":", 0, 0, (1, "damaged")), (UNCLEAN, 1, 5, (0, "cut:"))] {
        let (dry, real) = both(&scripts, &format!("{state}; {}", spoil(FIRST)), "recover d", status);
        let summary = format!("checked {checked} of 5 segments in 2 partitions");
        assert!(dry.contains(&summary) && real.contains(&summary), "{dry}{real}");
        let (code, said) = scripts.run(real.rsplit_once(": ").unwrap().1);
        assert!(code == next.0 && said.contains(next.1), "{real}{said}");
    }
}
