//! One rule for trying again, whatever the service is.

use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use kafka_protocol::messages::ApiKey;

use super::aws::{SOURCE, bucket, user_of};
use super::registries::{decode, registry};
use super::web::{Web, reply};
use crate::common::model::Numbers;
use crate::common::mounted::{has, run, wait_until};
use crate::common::process::Run;
use crate::common::script;
use crate::common::simulated::{Fault, SimulatedCluster};
use crate::connect::user::User;
use crate::security::provider::{TOKEN, broker, settings};

/// The answers of a service, and a command that needs it.
type Service = (fn(&str) -> Vec<u8>, fn(&Web) -> (i32, String, String));

const SERVICES: [Service; 3] = [
    (bucket, |server| user_of(server).cat(&["-os3.anonymous", SOURCE, "t/0/log"])),
    (registry, |server| decode(&format!("schema.registry.url={}", server.url))),
    (
        |_| TOKEN.into(),
        |server| {
            let user = User::new();
            user.topicfs()
                .arg("ls")
                .arg(user.write("client.properties", &settings(&broker(), &server.url)))
                .outcome()
        },
    ),
];

/// Runs the command while the service begins with these answers.
fn with_faults((answer, command): Service, faults: Vec<Vec<u8>>) -> (Web, (i32, String, String)) {
    let server =
        Web::start(move |request, earlier| faults.get(earlier).cloned().unwrap_or_else(|| answer(request)));
    let outcome = command(&server);
    (server, outcome)
}

#[test]
fn passing_faults_change_no_result() {
    let mut kinds = ["408 Late", "429 Busy", "502 Gateway", "503 Down", "504 Late"]
        .map(|status| reply(status, ""))
        .to_vec();
    kinds.extend([Vec::new(), b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{".to_vec()]);
    let mut numbers = Numbers::new(62);
    for service in SERVICES {
        let (_, (_, expected, _)) = with_faults(service, Vec::new());
        for count in 1..5 {
            let faults = (0..count).map(|_| kinds[numbers.below(kinds.len())].clone()).collect();
            let (_, (code, output, said)) = with_faults(service, faults);
            assert!(code == 0 && output == expected && !output.is_empty(), "{output}{said}");
        }
    }
}

#[test]
#[ignore = "waits for a time limit"]
fn a_demanded_pause_is_kept_and_the_user_is_told() {
    let check = |service| {
        let (server, (code, _, said)) = with_faults(service, vec![reply("503 Down\r\nRetry-After: 7", "")]);
        assert!(code == 0 && said.matches("still trying: ").count() == 1 && said.contains("503"), "{said}");
        assert!(server.pause_before(1) >= 7.0);
    };
    std::thread::scope(|scope| drop(SERVICES.map(|service| scope.spawn(move || check(service)))));
}

#[test]
fn a_refusal_and_a_pause_beyond_the_deadline_are_not_repeated() {
    let refusals = SERVICES.map(|service| (service, "401 Unauthorized"));
    let pauses = SERVICES[..2]
        .iter()
        .map(|service| (*service, "429 Busy\r\nRetry-After: Fri, 01 Jan 2100 00:00:00 GMT"));
    for (service, status) in pauses.chain(refusals) {
        let (server, (code, _, said)) = with_faults(service, vec![reply(status, ""); 99]);
        assert!(code != 0 && said.contains(&status[..3]) && !said.contains("still trying"), "{said}");
        assert_eq!(server.requests().len(), 1, "{said}");
    }
}

#[test]
fn the_first_contact_survives_a_dropped_connection() {
    for api in [ApiKey::ApiVersions, ApiKey::Metadata] {
        let cluster = SimulatedCluster::start(1, 1);
        let lines = cluster.fill(0, 0..3, 0);
        cluster.with(|state| state.faults.push(Fault::CutConnection(api)));
        assert_eq!(run(&["cat", &cluster.spec(), "t/0/log.tsv"]), (0, lines));
    }
}

#[test]
fn refused_ssh_logins_are_spaced_out_and_reading_goes_on_afterwards() {
    if !has("socat") {
        return;
    }
    let cluster = SimulatedCluster::start(1, 1);
    cluster.fill(0, 0..1, 0);
    let user = User::new();
    let ssh = r#"#!/bin/sh
        if [ -e HOME/locked ]; then
            [ "$1" != -f ] || echo login >> HOME/logins
            echo 'Too many authentication failures' >&2
            exit 255
        fi
        [ "$3" != -W ] || exec socat - "TCP:$4""#;
    std::fs::set_permissions(user.write("bin/ssh", ssh), PermissionsExt::from_mode(0o755)).unwrap();
    let [output, messages, _] = ["output", "messages", "logins"]
        .map(|name| Stdio::from(std::fs::File::create(user.write(name, "")).unwrap()));
    let _tail = user
        .topicfs()
        .args(["tail", "-f", "-ossh=bastion,cache=off", &cluster.spec(), "t/0/log"])
        .stdout(output)
        .stderr(messages)
        .start();
    wait_until("the first record is shown", || !user.read("output").is_empty());
    let began = Instant::now();
    let lock = user.write("locked", "");
    cluster.with(|state| state.faults.push(Fault::CutConnection(ApiKey::Fetch)));
    wait_until("the user is told", || user.read("messages").contains("Too many authentication failures"));
    let logins = user.read("logins").lines().count() as u32;
    assert!(Duration::from_secs(3) * (logins - 1) <= began.elapsed(), "{logins}");
    std::fs::remove_file(lock).unwrap();
    cluster.fill(0, 1..2, 0);
    wait_until("the next record is shown", || user.read("output").lines().count() == 2);
}

#[test]
fn each_command_says_that_ssh_does_not_reach_files() {
    let directory = script::made_by("mkdir d; echo a | topicfs append --create d t/0");
    for command in [
        "ls d",
        "grep a d",
        "verify d",
        "dump d/t-0/*.log",
        "clean d",
        "append d t/0",
        "backup d b",
        "diff d d",
    ] {
        let (_, _, said) = script::bash(directory.path(), &format!("topicfs {command} -o ssh=localhost"));
        assert_eq!(said.matches("is on this machine, and not on localhost").count(), 1, "{command}: {said}");
    }
}
