//! On a disk without a free block or inode, `topicfs clean` has the same result as on one with room, also after a crash.

use tempfile::TempDir;

use crate::common::mounted::{Volume, has, is_root};
use crate::common::sample;
use crate::common::script::bash;
use crate::common::size::some_of;

/// `fill` takes every block and inode. `state` describes a log and its producers.
const FUNCTIONS: &str = r#"set -eo pipefail; trap 'echo "failed: $BASH_COMMAND" >&2' ERR
    fill() { cat /dev/zero >> disk/filler || head -c 1M /dev/zero | dd bs=1k oflag=sync >> disk/filler || touch disk/filler{1..99} || :; } 2> /dev/null
    place() { rm -rf disk/d disk/filler*; cp -a before disk/d; fill; }
    records() { topicfs cat -o isolation=read_committed,on_damage=error $1 payments/0/log.jsonl; }
    state() (records $1; cd $1; cat log-start-offset-checkpoint .kafka_cleanshutdown; cd payments-0; cksum *.log *index leader* $(ls *.snapshot | tail -n 1))"#;

const STOPPED: &str = ":";
const KILLED: &str = "rm ../.kafka_cleanshutdown ../recovery* *2727.snapshot; touch ../.lock; head -c 100000 /dev/zero >> $(ls *2590.log)";
const SOME: &str = "retention.ms=-1,retention.bytes=100000";
const ALL: &str = "retention.bytes=0";

struct SmallDisk {
    _volume: Volume,
    directory: TempDir,
}

impl SmallDisk {
    fn tmpfs() -> Option<Self> {
        let directory = sample::data();
        Self::mount(&["-t", "tmpfs", "-o", "size=1m,nr_inodes=99", "tmpfs"], directory)
    }

    fn ext4() -> Option<Self> {
        let directory = has("mkfs.ext4").then(sample::data)?;
        assert_eq!(bash(directory.path(), "truncate -s 4M image; mkfs.ext4 -q -m 0 -N 96 image").0, 0);
        let image = directory.path().join("image");
        Self::mount(&["-o", "loop", image.to_str().unwrap()], directory)
    }

    fn mount(words: &[&str], directory: TempDir) -> Option<Self> {
        let point = directory.path().join("disk");
        std::fs::create_dir(&point).unwrap();
        Some(Self { _volume: is_root().then(|| Volume::mount(words, &point))??, directory })
    }

    fn run(&self, script: &str) -> String {
        let (code, output, said) = bash(self.directory.path(), &format!("{FUNCTIONS}\n{script}"));
        assert_eq!(code, 0, "{script}: {output}{said}");
        output
    }

    /// Makes `before` from a log with transactions, and cleans a copy of it on a disk with room. Returns the command.
    fn prepare(&self, change: &str, limits: &str) -> String {
        let clean = format!("topicfs clean -o cleanup.policy=delete,{limits}");
        self.run(&format!(
            r"rm -rf before roomy; mkdir before; cp -a data/payments-0 data/.kafka_cleanshutdown data/log-start* before
            printf '0\n1\npayments 0 2727\n' | tee before/re{{plication,covery-point}}-offset-checkpoint
            (cd before/payments-0; {change}); cp -a before roomy; {clean} roomy > report; grep delet report; state roomy > expected"
        ));
        format!("{clean} disk/d")
    }
}

#[test]
fn a_full_disk_changes_nothing_in_the_result() {
    // The time index of an unflushed segment lacks its newest entries, so that the segment looks expired.
    let stale_index = r#"rm 0* ../re*; printf '0\n1\n0 0\n' > leader-epoch-checkpoint
        add() { echo '{"value":"x","timestamp":'$1} | topicfs append -o segment.ms=9999999999999,segment.bytes=$2 .. payments/0.jsonl; }
        add 1000 100; add 2000 100; add $(date +%s)000 999; add 3000 100
        truncate -s 12 *1.timeindex; rm ../.kafka_cleanshutdown ../recovery*"#;
    let torn = r"rm ../.kafka_cleanshutdown; (printf '\0\0\0\0\0\0\x0a\xa7'; head -c 70 *2590.log | tail -c +9) >> $(ls *2590.log)";
    let one_segment = "rm *0000.* *647.* *1294.* *1521.* *1937.*";
    for disk in [SmallDisk::tmpfs(), SmallDisk::ext4()].into_iter().flatten() {
        for (change, limits) in [
            (STOPPED, SOME),
            (KILLED, SOME),
            (KILLED, ALL),
            (torn, ALL),
            (one_segment, ALL),
            ("truncate -s 0 *0000.{,time}index", SOME),
            (stale_index, "retention.ms=86400000"),
        ] {
            let clean = disk.prepare(change, limits);
            disk.run(&format!("# {change:?}\nplace; {clean} | diff - report; state disk/d | diff - expected; topicfs verify disk/d"));
        }
    }
}

#[test]
fn a_crash_at_any_step_leaves_a_log_that_the_next_run_finishes() {
    let Some(disk) = SmallDisk::tmpfs().filter(|_| has("strace")) else { return };
    disk.run("records data > all");
    for (change, limits) in some_of([(KILLED, ALL), (STOPPED, SOME)]) {
        let clean = disk.prepare(change, limits);
        // A killed run loses the broker's epoch.
        disk.run(r#"records roomy > kept; sed -Ei 's/("brokerEpoch":)[0-9]+/\1-1/' expected"#);
        for calls in ["?unlink,unlinkat", "?rename,?renameat,renameat2"] {
            for call in 1.. {
                let strace = format!("strace -o trace -e inject={calls}:signal=KILL:when={call}");
                let outcome = disk.run(&format!(
                    "place; if {strace} {clean} >&2; then exit; fi; grep 'killed by' trace
                    records disk/d > left; tail -n $(wc -l < left) all | cmp - left; tail -n $(wc -l < kept) left | cmp - kept
                    {clean}; state disk/d | sed -E 's/(Epoch.:)[0-9]+/\\1-1/' | diff - expected; topicfs verify disk/d"
                ));
                if outcome.is_empty() {
                    assert!(call > 3, "{strace}");
                    break;
                }
            }
        }
    }
}

#[test]
fn a_full_disk_is_no_reason_to_delete_more() {
    let Some(disk) = SmallDisk::tmpfs() else { return };
    let clean = disk.prepare(KILLED, ALL);
    assert!(disk.run(&format!("place; ! {clean} typo 2>&1")).contains("typo: there is no such partition"));
    let corrupt = "echo X | dd of=$(ls disk/d/*/*1937.log) bs=1 seek=999 conv=notrunc";
    for command in
        ["topicfs clean disk/d".to_owned(), format!("{clean} payments typo"), format!("{corrupt}; {clean}")]
    {
        assert_eq!(
            disk.run(&format!("place; {command} >&2 || ls disk/d/*/*.log | wc -l")),
            "5\n",
            "{command}"
        );
    }
}
