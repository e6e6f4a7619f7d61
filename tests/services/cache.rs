//! What reading leaves on the disk, and for how long.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use super::aws::{SOURCE, bucket};
use super::web::{Web, reply};
use crate::common::mounted::{self, Mounted, has, is_root, wait_until};
use crate::common::process::{Run, lossy};
use crate::common::script::{Scripts, sh};
use crate::common::simulated::SimulatedCluster;
use crate::common::size::some_of;
use crate::common::users::{open_directory, topicfs_as, users};

/// Prints the files that have a record of [`sources`].
const WITH_RECORDS: &str = "grep -rlE 'xxxxx|more 0|packed' cache tmp; true";

/// Returns a script that reads a cluster, a bucket and a tar file with the options in `$o`, and its output.
fn sources(scripts: &Scripts, cluster: &SimulatedCluster) -> (String, String) {
    let lines = cluster.fill(0, 0..50, 100);
    let server = Web::start(|request, _| bucket(request));
    scripts.succeed(
        "mkdir d tmp cache; echo packed | topicfs append -o cache=off --create d t/0 && tar czf d.tgz d",
    );
    let script = format!(
        "export TMPDIR=$PWD/tmp AWS_EC2_METADATA_DISABLED=true; topicfs cat $o {} t/0/log.tsv && \
         topicfs cat $o -o s3.anonymous,s3.endpoint={} {SOURCE} t/0/log && topicfs cat $o d.tgz t/0/log",
        cluster.spec(),
        server.url
    );
    (script, lines + "more 0\npacked\n")
}

fn listed(cache: &Path) -> Vec<String> {
    let text =
        mounted::topicfs().args(["cache", "--json", &format!("-ocache_dir={}", cache.display())]).succeed();
    serde_json::from_str::<Value>(&text).unwrap()["sources"].as_object().unwrap().keys().cloned().collect()
}

pub fn clear(cache: &Path) {
    mounted::topicfs().args(["cache", "--clear", &format!("-ocache_dir={}", cache.display())]).succeed();
}

#[test]
fn by_default_no_record_outlives_its_reader() {
    let scripts = Scripts::new();
    let (read, records) = sources(&scripts, &SimulatedCluster::start(1, 1));
    assert_eq!(scripts.succeed(&read), records);
    assert_eq!(scripts.succeed(WITH_RECORDS), "");
    assert_eq!(listed(&scripts.path("cache/topicfs")), [""; 0]);
}

#[test]
fn a_bucket_authorises_each_reader_of_cached_ranges() {
    let scripts = Scripts::new();
    let is_denied = Arc::new(AtomicBool::new(false));
    let denies = is_denied.clone();
    let server = Web::start(move |request, _| {
        let is_listing = request.starts_with("GET /logs/?");
        match request.contains("range: bytes=0-0\r\n") {
            _ if !is_listing && denies.load(Ordering::Relaxed) => {
                reply("403 Forbidden", "<Error><Code>AccessDenied</Code></Error>")
            }
            true => reply("206 Partial Content\r\nContent-Range: bytes 0-0/*", [0]),
            false => bucket(request),
        }
    });
    let read = format!(
        "AWS_EC2_METADATA_DISABLED=true topicfs cat -o cache=on,s3.anonymous,s3.endpoint={} {SOURCE} t/0/log",
        server.url
    );
    for _ in 0..2 {
        assert_eq!(scripts.succeed(&read), "more 0\n");
    }
    assert!(server.requests().last().unwrap().contains("bytes=0-0"), "{:?}", server.requests());
    is_denied.store(true, Ordering::Relaxed);
    let (code, said) = scripts.run(&read);
    assert!(code != 0 && !said.contains("more 0"), "{said}");
}

#[test]
fn each_source_is_listed_and_goes_by_age_or_on_demand() {
    let scripts = Scripts::new();
    let cluster = SimulatedCluster::start(1, 1);
    let (read, records) = sources(&scripts, &cluster);
    let (read, cache) = (format!("o=-ocache=on; {read}"), scripts.path("cache/topicfs"));
    assert_eq!(scripts.succeed(&read), records);
    let all = [scripts.path("d.tgz").display().to_string(), cluster.spec(), "s3://logs".to_owned()];
    assert_eq!(listed(&cache), all);
    assert_eq!(scripts.succeed(WITH_RECORDS).lines().count(), 3);

    scripts.succeed("echo mine | tee cache/topicfs/notes cache/topicfs/clusters/my.source; find cache -type f -exec touch -d '25 hours ago' {} +");
    let table = scripts.succeed("topicfs cache");
    assert!(table.starts_with(cache.to_str().unwrap()) && table.contains("1d1h ago"), "{table}");
    scripts.succeed("topicfs ls -o cache=on,cache_age=2d d.tgz");
    assert_eq!(listed(&cache), all);
    scripts.succeed("topicfs ls d");
    assert_eq!(listed(&cache), all[..1], "only the tar file was used again");

    assert_eq!(scripts.succeed(&read), records);
    let left = scripts.succeed("topicfs cache --clear > /dev/null && cd cache/topicfs && find . | sort");
    assert_eq!(left, ".\n./clusters\n./clusters/my.source\n./notes\n");
}

#[test]
fn a_folder_that_cannot_be_listed_is_named_and_keeps_no_other() {
    let Some(user) = users().into_iter().find(|user| *user != 0) else { return };
    // Without the right to search a folder, only the names in it can be read.
    for mode in ["000", "400"] {
        let cache = open_directory();
        let prepare = format!(
            "for t in closed open; do install -D /dev/null clusters/c/$t/0_1_2_3_4.cached; done; \
             chown -R {user} .; chmod {mode} clusters/c/closed"
        );
        sh(cache.path(), &prepare).succeed();
        for command in ["cache", "cache --json", "cache --clear", "ls none"] {
            let mut topicfs = topicfs_as(user);
            topicfs.args(command.split(' ')).arg(format!("-ocache_dir={}", cache.path().display()));
            let output = topicfs.output().unwrap();
            let said = lossy(&output.stderr);
            assert!(!output.status.success() && said.contains("clusters/c/closed"), "{command}: {said}");
        }
        assert_eq!(sh(cache.path(), "chmod 700 clusters/c/closed; ls clusters/c").succeed(), "closed\n");
    }
}

#[test]
fn a_large_cache_is_searched_only_when_a_record_may_have_expired() {
    if !has("strace") {
        return;
    }
    let scripts = Scripts::new();
    scripts.succeed(
        "mkdir -p d cache/topicfs/clusters/c/t; echo a | topicfs append --create d t/0; cd cache/topicfs/clusters/c/t; \
         touch $(seq -f %g_0_0_0_0.cached 2000); touch -d '2 hours ago' 1_*; touch -d '4 hours ago' 2_*",
    );
    for (age, is_searched, left) in
        [("1d", true, 2000), ("5h", false, 2000), ("3h", true, 1999), ("3h", false, 1999), ("1h", true, 1998)]
    {
        let calls =
            scripts.succeed(&format!("strace -f -e trace=openat topicfs ls -o cache_age={age} d 2>&1"));
        assert_eq!(calls.contains("clusters/c/t"), is_searched, "{age}");
        assert_eq!(mounted::names(&scripts.path("cache/topicfs/clusters/c/t")).len(), left, "{age}");
    }
    assert_eq!(scripts.succeed("topicfs cache --clear > /dev/null; find cache -type f"), "");
}

#[test]
fn without_a_cache_nothing_is_left_and_nothing_has_to_be_writable() {
    let scripts = Scripts::new();
    let (read, records) = sources(&scripts, &SimulatedCluster::start(1, 1));
    let read = format!("o=-ocache=off; {read}");
    assert_eq!(scripts.succeed(&format!("{read} && find cache tmp -mindepth 1")), records);
    if is_root() && has("unshare") && mounted::can_mount() {
        let script = format!(
            "unshare --mount sh -ec 'mount --bind -o ro . .; cd $PWD; touch tmp/file && exit 1; {read}'"
        );
        assert_eq!(scripts.succeed(&script), records);
    }
}

#[test]
fn a_mount_without_a_cache_reads_and_follows_more_than_its_memory_holds() {
    let cluster = SimulatedCluster::start(1, 1);
    let mut lines = cluster.fill(0, 0..400, 5000);
    let Some(mount) = Mounted::with(cluster.spec(), "cache=off,unpack_limit=256KiB") else { return };
    let mut follower = std::fs::File::open(mount.path("t/0/follow.tsv")).unwrap();
    for offset in 400..404 {
        let line = cluster.fill(0, offset..offset + 1, 9);
        let mut shown = vec![0; line.len()];
        follower.read_exact(&mut shown).unwrap();
        assert_eq!(lossy(&shown), line);
        lines += &line;
        assert!(mounted::read(&mount.path("t/0/log.tsv")) == lines.as_bytes());
    }
    drop(follower);
    // `cp` measures the file first, and refuses it if its inode changes then.
    assert_eq!(sh(mount.point(), "cp t/0/log /dev/stdout").succeed().lines().count(), 404);
    assert!(!mount.point().with_file_name("cache").exists());
}

#[test]
fn a_running_mount_lets_records_go_and_its_readers_go_on() {
    for options in ["cache=on", "cache=on,cache_age=3s"] {
        let cluster = SimulatedCluster::start(1, 1);
        let lines = cluster.fill(0, 0..400, 5000);
        let Some(mount) = Mounted::with(cluster.spec(), options) else { return };
        let cache = mount.point().with_file_name("cache");
        let mut file = std::fs::File::open(mount.path("t/0/log.tsv")).unwrap();
        let mut shown = vec![0; 10];
        file.read_exact(&mut shown).unwrap();
        wait_until("records were saved", || cache.join("clusters").exists());
        wait_until("they are gone", || {
            if options == "cache=on" {
                clear(&cache);
            }
            std::thread::sleep(std::time::Duration::from_millis(200));
            mount.descriptors_below(&cache.join("clusters")).is_empty() && listed(&cache).is_empty()
        });
        file.read_to_end(&mut shown).unwrap();
        assert!(shown == lines.as_bytes());
    }
}

#[test]
fn a_mount_fetches_partitions_together_again_after_the_cache_has_lost_them() {
    const PARTITIONS: usize = 300;
    let cluster = SimulatedCluster::start(PARTITIONS, 1);
    (0..PARTITIONS).for_each(|partition| drop(cluster.fill(partition, 0..3, 100)));
    for script in some_of([
        "cat t/all/log.tsv",
        "cat t/[0-9]*/log.tsv",
        "cat t/all/tail-900.tsv",
        "cp t/all/log.tsv /dev/stdout",
    ]) {
        let Some(mount) = Mounted::with(cluster.spec(), "cache=on") else { return };
        let cache = mount.point().with_file_name("cache");
        let lines = sh(mount.point(), script).succeed();
        assert_eq!(lines.lines().count(), 3 * PARTITIONS);
        wait_until("the files are closed", || mount.descriptors_below(&cache.join("clusters")).is_empty());
        clear(&cache);
        cluster.take_traffic();
        assert!(sh(mount.point(), script).succeed() == lines);
        // The mount also asks for the offsets of open files, as often as the time allows.
        let fetches = cluster.take_traffic().fetches;
        assert!(fetches < PARTITIONS / 5, "{script}: {fetches} fetches");
    }
}

#[test]
#[ignore = "reads 300 MB three times"]
fn without_a_cache_a_mount_downloads_a_large_log_at_most_twice() {
    let cluster = SimulatedCluster::start(1, 1);
    let lines = cluster.fill(0, 0..3000, 100_000);
    let on_disk = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut command = mounted::topicfs();
    command.env("TMPDIR", on_disk.path());
    let Some(mount) = Mounted::by(command, cluster.spec(), "cache=off") else { return };
    for _ in 0..3 {
        assert!(mounted::read(&mount.path("t/0/log.tsv")) == lines.as_bytes());
    }
    assert!(cluster.take_traffic().batch_bytes < lines.len() * 5 / 2);
    assert_eq!(mounted::names(on_disk.path()), [""; 0]);
}

#[test]
fn root_uses_only_a_directory_of_its_own() {
    if !is_root() {
        return;
    }
    for (prepare, is_used) in [
        (":", true),
        ("install -d -o 65534 cache", false),
        ("install -d -m 1777 cache", false),
        ("install -d -o 65534 cache/topicfs", false),
    ] {
        let scripts = Scripts::new();
        let place = if is_used { scripts.path("cache/topicfs") } else { "/var/cache/topicfs".into() };
        let shown = scripts.succeed(&format!("chmod 755 .; {prepare}; topicfs cache"));
        assert!(shown.starts_with(place.to_str().unwrap()), "{prepare}: {shown}");
    }
}
