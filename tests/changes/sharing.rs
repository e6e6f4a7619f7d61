//! Many programs share three mounts and one cache, while a real broker changes and fails. `benches/sharing.py` does the
//! work, and lists its environment variables.

use std::{env, iter};

use crate::common::kafka::{self, free_ports};
use crate::common::mounted::{can_mount, has, interruptible};
use crate::common::process::Run;
use crate::common::python;

#[test]
#[ignore = "needs a JVM and Python packages"]
fn readers_and_followers_get_what_the_producers_wrote() {
    if !(can_mount() && has("java") && has("mvn")) {
        return;
    }
    let Some((python, jars)) = python::with_packages().zip(kafka::jars()) else { return };
    let mut ports = iter::repeat_with(free_ports::<3>);
    let [port, ..] = ports.find(|[first, _, last]| first + 2 == *last).expect("three ports in a row");
    let defaults = [
        ("TOPICFS", env!("CARGO_BIN_EXE_topicfs")),
        ("TOPICFS_SHARING_SECONDS", "120"),
        ("PORT", &port.to_string()),
    ];
    let report = interruptible(python.join("python3").to_str().expect("UTF-8"))
        .args(["-B", concat!(env!("CARGO_MANIFEST_DIR"), "/benches/sharing.py")])
        .envs(defaults.into_iter().filter(|(name, _)| env::var_os(name).is_none()))
        .env_remove("RUST_LOG")
        .env("KAFKA_LIB", jars)
        // The jars include AWS's login module, which must never ask a cloud for keys.
        .envs([("AWS_ACCESS_KEY_ID", "JAVA"), ("AWS_SECRET_ACCESS_KEY", "secret/of+JAVA")])
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .succeed();
    println!("{report}");
}
