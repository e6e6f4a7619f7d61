//! Signals end topicfs as the first process of a container, where Linux drops those that have no handler.

use std::fs;

use crate::common::mounted::{has, is_root, signal, wait_until};
use crate::common::process::Run;
use crate::common::script::sh;
use crate::common::simulated::SimulatedCluster;

#[test]
fn each_command_ends_at_a_signal() {
    if !is_root() || !has("unshare") {
        return;
    }
    let commands = [
        ("tail -f $k t", "TERM", 143),
        ("tail -f --key a $k t", "INT", 130),
        ("cat $k t", "TERM", 143),
        ("grep nothing $k", "TERM", 143),
        ("backup $k saved", "TERM", 143),
        ("copy --create $k t copied", "TERM", 143),
        ("verify $k", "HUP", 129),
    ];
    for (command, name, status) in commands {
        let (home, cluster) = (tempfile::tempdir().unwrap(), SimulatedCluster::computed(1, 100_000));
        let words = command.replace("$k", &cluster.spec());
        let script =
            format!("exec unshare --pid --fork --kill-child topicfs {words} -o max_rate=16K > out 2>&1");
        let mut outer = sh(home.path(), &script).start();
        wait_until("the command has begun", || cluster.take_traffic().requests > 0);
        let first = fs::read_to_string(format!("/proc/{0}/task/{0}/children", outer.id())).unwrap();
        assert!(signal(first.trim(), name));
        assert_eq!(outer.end().code(), Some(status), "{command}");
    }
}
