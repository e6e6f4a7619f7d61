//! Nothing that a command creates is open to a user who can't read its source or its neighbours. The kernel is asked, as that user.

use crate::common::mounted::{Volume, can_mount, has, is_root};
use crate::common::script::Scripts;
use crate::common::simulated::SimulatedCluster;
use crate::common::size::some_of;

/// The ways to close all files of `d` to user 7001 of group 7002, and to open them to user 4242.
const CLOSINGS: [&str; 4] = [
    // The mode says 640, but the owning group has no permissions.
    "chgrp -R 7002 d; find d -type f -exec setfacl -m u:4242:r,g::-,o::- {} +",
    "find d -type f -exec setfacl -m u:7001:- {} +",
    // New files inherit an ACL from the directories around them.
    "chown -R 4242 d; find d -type f -exec chmod 640 {} +; setfacl -dm u:7001:rwx,g:7002:rwx . d d/t-0",
    "chown -R 4242:7002 d; find d -type f -exec chmod 604 {} +",
];

/// Makes `data` with the partition `t/0`, which has 200 records in four segments. `None` if the test can't run here.
fn prepared() -> Option<Scripts> {
    let scripts = (is_root() && has("setfacl") && has("setpriv")).then(Scripts::new)?;
    scripts.succeed(
        "mkdir data; for i in 1 2 3 4; do seq -f 'k%g\tvalue' 50 | topicfs append --create -o segment.bytes=1500 data t/0.tsv; done",
    );
    Some(scripts)
}

/// The files below `paths` that a user can read.
fn readable(scripts: &Scripts, uid: u32, paths: &str) -> String {
    let test = format!("setpriv --reuid {uid} --regid {} --clear-groups sh -c", uid + 1);
    scripts.succeed(&format!(
        "find {paths} -type f -exec {test} 'for f; do true < \"$f\" && echo \"$f\"; done; :' sh {{}} + 2> /dev/null | sort"
    ))
}

fn reset(scripts: &Scripts, change: &str) {
    scripts.succeed(&format!("rm -rf d out; setfacl -k .; cp -a data d; {change}"));
}

#[test]
fn new_files_let_in_the_same_users_as_the_old_ones() {
    let Some(scripts) = prepared() else { return };
    for closing in some_of(CLOSINGS) {
        for script in [
            "topicfs salvage -o out d",
            // The checkpoint for a single segment is made from no file, and stays private.
            "mkdir out; topicfs salvage -o out d/t-0/00000000000000000050.log; chown 4242 out/*-checkpoint",
            "topicfs reindex --into out d",
            "rm d/t-0/*index d/t-0/*.snapshot d/t-0/leader*; topicfs reindex d",
            "topicfs clean -o cleanup.policy=compact d",
            "topicfs clean -o cleanup.policy=delete,retention.ms=0 d",
            "rm d/.lock; seq 300 | topicfs append -o segment.bytes=1500 d t/0",
            "echo > d/t-0/00000000000000000201.snapshot.tmp; echo x | topicfs append d t/0",
            "echo x | topicfs append --create d t/1",
            "echo x | topicfs append --create d u/0",
            "topicfs truncate --yes --keep out d t/0 --to 70",
            "echo garbage of some length >> d/t-0/00000000000000000150.log; topicfs recover --quarantine out d",
            "printf '0\n1\nt 0 999\n' > d/log-start-offset-checkpoint; topicfs recover --quarantine out d; rm d/log-start*",
        ] {
            reset(&scripts, closing);
            scripts.succeed(&format!("set -e; {script}; mkdir -p out"));
            assert_eq!(readable(&scripts, 7001, "d out"), "", "{closing}; {script}");
            assert_eq!(
                readable(&scripts, 4242, "d out"),
                readable(&scripts, 0, "d out"),
                "{closing}; {script}"
            );
        }
    }
}

#[test]
#[ignore = "starts many programs"]
fn a_closed_directory_closes_copies_and_new_partitions() {
    let Some(scripts) = prepared() else { return };
    let copies = [
        "topicfs salvage -o out d",
        "mkdir out; topicfs salvage -o out d",
        "mkdir out; topicfs salvage -o out d/t-0/00000000000000000050.log",
        "mkdir out; topicfs reindex --into out d",
        "mkdir out; topicfs truncate --yes --keep out d t/0 --to 70",
        "mkdir out; topicfs append --create out,d t/1",
    ];
    for closing in [
        "chmod 700 d",
        "setfacl -m u:7001:- d",
        "chmod 750 d/t-0; setfacl -dm u:7001:rx . d",
        "setfacl -m g:7002:r d/t-0",
    ] {
        for script in copies {
            reset(&scripts, closing);
            scripts.succeed(script);
            assert_ne!(readable(&scripts, 0, "out/t-*"), "");
            assert_eq!(readable(&scripts, 7001, "out/t-*"), "", "{closing}; {script}");
        }
    }
    if can_mount() {
        reset(&scripts, "chmod 750 d/t-0; setfacl -dm u:7001:rx d; mkdir -p m");
        scripts.succeed("topicfs mount --rw -o cache_dir=$PWD/cache d m; mkdir m/t/1 m/u; topicfs umount m");
        assert_eq!(readable(&scripts, 7001, "d/t-1 d/u-0"), "");
    }
}

#[test]
fn a_segment_that_is_made_from_several_is_as_closed_as_each() {
    let Some(scripts) = prepared() else { return };
    for closing in ["chmod 600", "setfacl -m u:7001:-", "setfacl -m u:4242:r,o::-"] {
        reset(&scripts, &format!("{closing} d/t-0/*100.log"));
        scripts.succeed("topicfs clean -o cleanup.policy=compact d");
        assert_eq!(readable(&scripts, 7001, "d/t-0/*.log"), "d/t-0/00000000000000000150.log\n", "{closing}");
    }
}

#[test]
fn a_copy_on_a_file_system_without_acls_lets_in_fewer_users() {
    let Some(scripts) = prepared() else { return };
    scripts.succeed("mkdir plain");
    let Some(_volume) = Volume::mount(&["-t", "ramfs", "ramfs"], &scripts.path("plain")) else { return };
    for closing in CLOSINGS {
        reset(&scripts, closing);
        scripts.succeed("rm -rf plain/out; topicfs salvage -o plain/out d");
        assert_eq!(readable(&scripts, 7001, "plain"), "", "{closing}");
    }
}

#[test]
fn a_copy_of_a_cluster_is_private() {
    let Some(scripts) = prepared() else { return };
    let cluster = SimulatedCluster::start(1, 0);
    cluster.fill(0, 0..3, 10);
    scripts.succeed(&format!("chmod 755 .; umask 022; topicfs copy --create {} t out", cluster.spec()));
    assert_ne!(readable(&scripts, 0, "out/t-0"), "");
    assert_eq!(readable(&scripts, 7001, "out"), "");
}
