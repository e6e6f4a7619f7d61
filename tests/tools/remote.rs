//! Runs tools on a slow cluster whose log grows, while other programs look at the file. Checks their output and their downloads.

use std::time::Duration;

use super::matrix::Tool;
use super::script::{describe_output, is_installed, run};
use crate::common::mounted::{Mounted, is_root};
use crate::common::reader::Reader;
use crate::common::simulated::SimulatedCluster;
use crate::common::simulated::computed::{LINE_BYTES, TERABYTE, lines};
use crate::common::size::some_of;

const FILE: &str = "t/0/log.tsv";
const ROUND_TRIP: Duration = Duration::from_millis(40);
/// Fetches of this size take more than a second for so many records.
const FETCH_BYTES: usize = 128 << 10;
const RECORDS: i64 = 4000;

/// These print the first line of a terabyte.
pub const GLANCES: &[Tool] = &[
    ("less", "less", "LESSOPEN= less $f | head -n 1"),
    ("less, while the file is open", "less", "exec 3< $f; LESSOPEN= less $f | head -n 1"),
    ("rg -m1", "rg", "rg --no-config -m1 x $f"),
    ("rg --mmap -m1", "rg", "rg --no-config --mmap -m1 x $f"),
    ("rg -m1, one file many times", "rg", "rg --no-config -j1 -I -m1 x $(yes $f | head -n 50) 2>&1 | uniq"),
    ("file", "file", "file -b $f | grep -q 'ASCII text' && head -n 1 $f"),
    ("bat", "batcat", "batcat -pp --decorations=always --tabs=0 $f | head -n 1"),
    ("head", "head", "head -n 1 $f"),
    ("toybox head", "toybox", "toybox head -n 1 $f"),
    ("toybox grep -m", "toybox", "toybox grep -m 1 x $f"),
];

/// These print the offset of the last record.
pub const ENDS: &[Tool] = &[
    ("busybox tail of all/", "busybox", "busybox tail -n 1 t/all/log.tsv | cut -f 1"),
    ("toybox tail", "toybox", "toybox tail -n 1 $f | cut -f 1"),
    ("tac", "tac", "timeout 60 tac $f | head -n 1 | cut -f 1"),
    ("python lseek", "python3", PYTHON_SEEK),
    ("python mmap", "python3", PYTHON_MMAP),
    ("less G", "less", r#"on_terminal "less -S +Gq $f" | offsets | tail -n 1"#),
    ("less G <", "less", r#"on_terminal "less -S +Gq < $f" | offsets | tail -n 1"#),
    (
        "less F",
        "less",
        r#"on_terminal "less -S +F $f" | offsets | { grep -m 1 -E '^(4[3-9]..|[5-9]...)' && kill $(cat $w/pid); }"#,
    ),
];

/// These print all records.
pub const COPIES: &[Tool] = &[
    ("less |", "less", "LESSOPEN= less $f"),
    ("less < |", "less", "LESSOPEN= less < $f"),
    ("rg --mmap", "rg", "rg --no-config --mmap x $f"),
    ("rg --multiline", "rg", "rg --no-config -U 'x\\n' $f"),
    ("rg <", "rg", "rg --no-config x < $f"),
    ("bat |", "batcat", "batcat $f"),
    // The status 1 says that the file has grown.
    ("tar -S", "tar", "tar -Scf $w/x $f || [ $? = 1 ] && tar -xOf $w/x"),
    ("rsync --max-size", "rsync", "rsync --max-size=20M $f $w/x && cat $w/x"),
    ("toybox cat", "toybox", "toybox cat $f > $w/x && cat $w/x"),
    ("toybox cp", "toybox", "toybox cp $f $w/x && cat $w/x"),
    ("toybox tar", "toybox", "toybox tar cf $w/x $f && tar -xOf $w/x"),
    ("rclone of a range", "rclone", "small_rclone copyto t/0/by-offset/0..4000.tsv"),
    ("rclone after wc -c", "rclone", "wc -c $f >&2 && small_rclone copyto --local-no-check-updated $f"),
];

const PYTHON_SEEK: &str = r#"python3 -c '
import os, sys
file = os.open(sys.argv[1], os.O_RDONLY)
end = os.lseek(file, 0, os.SEEK_END)
print(int(os.pread(file, 2000, end - 2000).split(b"\n")[-2].split()[0]))' $f"#;

const PYTHON_MMAP: &str = r#"python3 -c '
import mmap, os, sys
mapped = mmap.mmap(os.open(sys.argv[1], os.O_RDONLY), 0, prot=mmap.PROT_READ)
print(int(mapped[-2000:].split(b"\n")[-2].split()[0]))' $f"#;

/// rclone reserves as much disk as a file claims to have, so it gets a small file system of its own.
const FUNCTIONS: &str = r#"
on_terminal() { mkfifo $w/keys; LESSOPEN= LESSHISTFILE=- TERM=vt100 script -qec "stty rows 9 cols 80; echo \$\$ > $w/pid; exec $1" /dev/null <> $w/keys; }
offsets() { grep -aoP --line-buffered '\d+(?=\s+1700000000000)'; }
small_rclone() {
    mount -t tmpfs -o size=20m rclone $w && trap 'umount $w' EXIT &&
    AWS_EC2_METADATA_DISABLED=true rclone --config /dev/null "$@" $w/x && cat $w/x
}
"#;

struct Outcome {
    printed: String,
    fetched_bytes: usize,
    /// The log end offset afterwards.
    end: i64,
}

impl Outcome {
    fn of((name, program, script): Tool, records: i64, fetch_bytes: usize) -> Option<Self> {
        if !is_installed(program) || program == "rclone" && !is_root() {
            return None;
        }
        let cluster = SimulatedCluster::computed(1, records);
        cluster.with(|state| {
            state.round_trip = ROUND_TRIP;
            state.fetch_max_bytes = fetch_bytes;
        });
        let mounted = Mounted::new(cluster.spec())?;
        let _looker =
            Reader::script("while sleep 0.1; do ls -l $f/0/log.tsv $f/all/log.tsv; done", &mounted.path("t"));
        let output =
            cluster.growing(|| run(&format!("{FUNCTIONS}{script}"), mounted.point(), FILE, mounted.point()));
        assert!(output.status.success(), "{name}: {}{}", describe_output(&output), mounted.log());
        Some(Self {
            printed: String::from_utf8(output.stdout).unwrap(),
            fetched_bytes: cluster.take_traffic().batch_bytes,
            end: cluster.with(|state| state.logs[0].end),
        })
    }

    fn assert_one_download(&self, name: &str) {
        let log_bytes = self.end as usize * LINE_BYTES;
        assert!(
            self.fetched_bytes < log_bytes * 5 / 4,
            "{name}: {} of {log_bytes} bytes",
            self.fetched_bytes
        );
    }
}

#[test]
fn a_glance_at_a_terabyte_takes_a_few_megabytes() {
    for tool @ (name, ..) in some_of(GLANCES) {
        let Some(outcome) = Outcome::of(*tool, TERABYTE, usize::MAX) else { continue };
        assert_eq!(outcome.printed, lines(0..1), "{name}");
        // `file` reads 7 MiB of any file.
        let most = if *name == "file" { 24 << 20 } else { 4 << 20 };
        assert!(outcome.fetched_bytes < most, "{name}: {} bytes", outcome.fetched_bytes);
    }
}

#[test]
fn programs_with_ubuntus_prefix_gnu_are_recognised() {
    for (script, offset) in [
        ("ln -s $(command -v cat) $w/gnucat && $w/gnucat $f | head -n 1", 0),
        ("ln -s $(command -v head) $w/gnuhead && $w/gnuhead -n 1 $f", 0),
        ("ln -s $(command -v ls) $w/gnuls && exec 3< $f && $w/gnuls -l $f >&2 && head -n 1 $f", 0),
        ("ln -s $(command -v tail) $w/gnutail && $w/gnutail -n 1 $f", TERABYTE - 1),
    ] {
        let cluster = SimulatedCluster::computed(1, TERABYTE);
        // The limit turns a download of the whole log into an error.
        let Some(mounted) = Mounted::with(cluster.spec(), "download_limit=16M") else { return };
        let output = run(script, mounted.point(), FILE, mounted.point());
        assert!(
            output.stdout == lines(offset..offset + 1).as_bytes(),
            "{script}: {}",
            describe_output(&output)
        );
        let fetched_bytes = cluster.take_traffic().batch_bytes;
        assert!(fetched_bytes < 4 << 20, "{script}: {fetched_bytes} bytes");
    }
}

#[test]
fn a_seek_finds_the_true_end() {
    for tool @ (name, ..) in some_of(ENDS) {
        let Some(outcome) = Outcome::of(*tool, RECORDS, FETCH_BYTES) else { continue };
        let last = outcome.printed.trim().parse().unwrap_or(-1);
        assert!((RECORDS - 1..outcome.end).contains(&last), "{name}: {:?}", outcome.printed);
        outcome.assert_one_download(name);
    }
}

#[test]
fn a_copy_has_all_records() {
    for tool @ (name, ..) in some_of(COPIES) {
        let Some(outcome) = Outcome::of(*tool, RECORDS, FETCH_BYTES) else { continue };
        let count = outcome.printed.lines().count() as i64;
        assert!(count >= RECORDS && outcome.printed == lines(0..count), "{name}: {count} lines");
        outcome.assert_one_download(name);
    }
}
