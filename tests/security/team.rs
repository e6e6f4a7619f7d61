//! With `gid`, a Unix group uses the mount of a cluster or a bucket, and nobody else does.

use std::process::Output;

use super::access::{MOUNTER, Namespace, ROOT, STRANGER};
use crate::common::mounted::{has, is_root};
use crate::common::process::{Run, lossy};
use crate::common::simulated::SimulatedCluster;
use crate::common::store::Store;
use crate::common::{sample, users};

/// The id of the group `team`. It is the primary group of the user with the same id.
const TEAM: u32 = 45678;
/// A user who has `team` as a supplementary group.
const MEMBER: u32 = 34567;

/// Returns a namespace in which the group `team` exists.
fn namespace() -> Option<Namespace> {
    let namespace = Namespace::new()?;
    let script = format!(
        r#"(cat /etc/group; echo teamwork:x:{STRANGER}:; echo team:x:{TEAM}:) > "$W/group"; mount --bind "$W/group" /etc/group"#
    );
    namespace.ok(ROOT, &script);
    Some(namespace)
}

fn mount(options: &str, source: &str) -> String {
    format!(r#"topicfs mount --log-file "$W/logs/$$" {options} {source} "$W/mnt" 2>&1"#)
}

const UNMOUNT: &str = r#"topicfs umount "$W/mnt" && gone"#;

/// Runs a script in which `$M` is the mount.
fn run_as(namespace: &Namespace, user: u32, script: &str) -> Output {
    let groups = if user == MEMBER { TEAM } else { user };
    let script =
        format!(r#"M=$W/mnt setpriv --reuid {user} --regid {user} --groups {groups} sh -c '{script}'"#);
    namespace.run(ROOT, &script)
}

/// Returns the users for whom a script succeeds. All others must lack the permission.
fn admitted(namespace: &Namespace, script: &str) -> Vec<u32> {
    let is_admitted = |user: &u32| {
        let output = run_as(namespace, *user, script);
        let said = lossy(&output.stderr);
        assert!(output.status.success() || said.contains("Permission denied"), "{user}, {script}: {said}");
        output.status.success()
    };
    [MOUNTER, TEAM, MEMBER, STRANGER].into_iter().filter(is_admitted).collect()
}

fn cluster() -> (SimulatedCluster, String) {
    let cluster = SimulatedCluster::start(2, 0);
    let records = cluster.fill(0, 0..3, 0);
    (cluster, records)
}

#[test]
fn the_group_reads_a_cluster_but_not_the_owners_options() {
    let (Some(namespace), (cluster, records)) = (namespace(), cluster()) else { return };
    for group in ["team", &TEAM.to_string()] {
        let options = format!("-o allow_other,gid={group} -X client.id=of-the-owner");
        let said = namespace.ok(MOUNTER, &mount(&options, &cluster.spec()));
        assert!(said.contains("members of the group team can read") && said.lines().count() == 1, "{said}");
        for script in [
            "ls $M",
            "cat $M/t/0/log $M/t/log $M/t/0/by-offset/1 $M/t/info $M/t/README.txt $M/topics.tsv",
            "cat $M/.topicfs/problems $M/.topicfs/metrics $M/.topicfs/builds $M/.topicfs/version",
        ] {
            assert_eq!(admitted(&namespace, script), [MOUNTER, TEAM, MEMBER], "{script}");
        }
        assert_eq!(lossy(&run_as(&namespace, MEMBER, "cat $M/t/0/log.tsv").stdout), records);
        for directory in [".topicfs", "@topicfs"] {
            assert_eq!(
                admitted(&namespace, &format!("grep of-the-owner $M/{directory}/config.yaml")),
                [MOUNTER]
            );
        }
        let search = run_as(&namespace, MEMBER, "grep -r of-the-owner $M/.topicfs $M/t/0/info $M/*.*");
        assert_eq!(lossy(&search.stdout), "");
        namespace.ok(MOUNTER, UNMOUNT);
    }
}

#[test]
fn allow_other_alone_admits_no_group_to_a_cluster() {
    let (Some(namespace), (cluster, _)) = (namespace(), cluster()) else { return };
    let said = namespace.ok(MOUNTER, &mount("-o allow_other", &cluster.spec()));
    assert!(said.contains("`-o gid=GROUP`"), "{said}");
    assert_eq!(admitted(&namespace, "cat $M/t/0/log"), [MOUNTER]);
    namespace.ok(ROOT, r#"cat "$W/mnt/t/0/log""#);
    let in_owners_group = format!(r#"setpriv --reuid {MEMBER} --regid {MOUNTER} --clear-groups ls "$W/mnt""#);
    assert!(namespace.fails(ROOT, &in_owners_group).contains("Permission denied"));
}

#[test]
fn the_group_writes_only_with_a_further_option() {
    for (option, writers, note) in [
        ("", vec![MOUNTER], "they can't append without `-o allow_group_write`"),
        (",allow_group_write", vec![MOUNTER, TEAM, MEMBER], "and append to it"),
    ] {
        let (Some(namespace), (cluster, _)) = (namespace(), cluster()) else { return };
        let said =
            namespace.ok(MOUNTER, &mount(&format!("--rw -o allow_other,gid=team{option}"), &cluster.spec()));
        assert!(said.contains(note), "{said}");
        assert_eq!(admitted(&namespace, "id -u >> $M/t/1/append"), writers);
        let stored = String::from_iter(writers.iter().map(|user| format!("{user}\n")));
        assert_eq!(namespace.ok(ROOT, &format!("topicfs cat {} t/1/log", cluster.spec())), stored);
        assert_eq!(admitted(&namespace, "true >> $M/t/append"), writers);
        for user in [TEAM, MEMBER] {
            let may_create = run_as(&namespace, user, "test -w $M").status.success();
            assert_eq!(may_create, writers.contains(&user));
        }

        namespace.fails(MOUNTER, r#"env echo refused-input > "$W/mnt/t/1/append.jsonl""#);
        assert_eq!(admitted(&namespace, "grep refused $M/.topicfs/problems"), writers);
        assert_eq!(admitted(&namespace, "cat $M/t/1/log $M/t/1/problems"), [MOUNTER, TEAM, MEMBER]);
    }
}

#[test]
fn options_that_cannot_be_obeyed_are_refused() {
    let (Some(namespace), (cluster, _)) = (namespace(), cluster()) else { return };
    namespace.ok(ROOT, r#"tar -C "$W" -cf "$W/data.tar" data"#);
    let spec = cluster.spec();
    for (options, source, message) in [
        ("allow_other,gid=team", r#""$W/data""#, "only for a cluster or a bucket"),
        ("allow_other,gid=team", r#""$W/data.tar""#, "only for a cluster or a bucket"),
        ("gid=team", &spec, "add `-o allow_other`"),
        ("allow_other,gid", &spec, "expected GROUP"),
        ("allow_other,gid=tea", &spec, "there is no group"),
        ("allow_other,gid=-1", &spec, "there is no group"),
        ("allow_other,gid=4294967295", &spec, "there is no group"),
        ("allow_other,append,allow_group_write", &spec, "add `-o allow_other,gid=GROUP`"),
        ("allow_other,gid=team,allow_group_write", &spec, "add `--rw`"),
    ] {
        let output = namespace.run(ROOT, &mount(&format!("-o {options}"), source));
        let said = lossy(&output.stdout);
        assert!(output.status.code() == Some(2) && said.contains(message), "{options}: {said}");
    }
}

#[test]
fn a_group_may_come_from_a_directory_service_and_a_configuration_file() {
    let (Some(namespace), (cluster, _)) = (namespace(), cluster()) else { return };
    let prepare = format!(
        r#"printf '#!/bin/sh\n[ "$3" = "domain users" ] && echo "domain users:*:{TEAM}:"\n' > "$W/bin/getent"; chmod 755 "$W/bin/getent"
        printf 'allow_other: true\ngid: domain users\n' > "$W/team.yaml""#
    );
    namespace.ok(ROOT, &prepare);
    namespace.ok(MOUNTER, &mount(r#"--config "$W/team.yaml""#, &cluster.spec()));
    assert_eq!(admitted(&namespace, "cat $M/t/0/log"), [MOUNTER, TEAM, MEMBER]);
}

#[test]
fn fstab_takes_gid_and_a_sloppy_mount_goes_on_without_it() {
    let (Some(namespace), (cluster, _)) = (namespace(), cluster()) else { return };
    let options = "ro,allow_other,gid=team,log_file=$W/logs/log";
    let fstab = format!(
        r#"echo "{} $W/mnt fuse.topicfs {options} 0 0" > "$W/fstab" && mount -a -T "$W/fstab""#,
        cluster.spec()
    );
    namespace.ok(ROOT, &fstab);
    assert_eq!(admitted(&namespace, "cat $M/t/0/log"), [TEAM, MEMBER]);
    namespace.ok(ROOT, UNMOUNT);

    namespace.ok(ROOT, r#"chmod 700 "$W/data""#);
    let of_directory = format!(r#"mount -t topicfs -o "{options}" "$W/data" "$W/mnt""#);
    assert!(namespace.fails(ROOT, &of_directory).contains("only for a cluster or a bucket"));
    let said = namespace.ok(ROOT, &format!("{of_directory} -s 2>&1"));
    assert!(said.contains("ignored because of -s: gid works only"), "{said}");
    assert_eq!(admitted(&namespace, "ls $M"), [0_u32; 0]);
}

#[test]
#[ignore = "needs an S3 server"]
fn the_group_reads_a_bucket() {
    let (Some(store), data) = (Store::start(), sample::data()) else { return };
    if !(is_root() && has("setpriv")) {
        return;
    }
    store.upload(&data.path().join("data"), "data");
    store.sh(data.path(), "topicfs backup data s3://logs/backup orders").succeed();
    let records = store.sh(data.path(), "topicfs cat data orders/0/log").succeed();
    let shared = format!("allow_other,gid={TEAM}");
    for (source, options, is_shared) in [
        ("s3://logs/data", &*shared, true),
        ("s3://logs/backup", &shared, true),
        ("s3://logs/data", "allow_other", false),
    ] {
        let Some(mounted) = store.mount(source, options) else { return };
        let read = |user, file| users::command_as(user, "cat").arg(mounted.path(file)).outcome();
        let (code, output, said) = read(TEAM, "orders/0/log");
        assert!(
            if is_shared { code == 0 && output == records } else { said.contains("Permission denied") },
            "{said}"
        );
        for (user, file) in [(STRANGER, "orders/0/log"), (TEAM, ".topicfs/config.yaml")] {
            assert!(read(user, file).2.contains("Permission denied"), "{source}, {user}, {file}");
        }
    }
    let mixed = format!("mkdir k; topicfs mount -o {shared} s3://logs/data,data k");
    assert!(store.sh(data.path(), &mixed).outcome().2.contains("only for a cluster or a bucket"));
}
