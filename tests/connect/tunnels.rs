//! Brokers whose advertised addresses can't be reached: the typed address, `connect_to`, SOCKS and `ssh`.

use std::fs::{self, File};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use kafka_protocol::messages::ApiKey;
use kafka_protocol::protocol::StrBytes;

use super::user::{KEEP, RECORD, User};
use crate::common::fake_broker::{FakeBroker, metadata, versions};
use crate::common::fake_server;
use crate::common::kafka::{Broker, Brokers, Kafka, free_ports};
use crate::common::mounted::{self, Mounted, has, is_root, wait_until};
use crate::common::process::{Process, Run};
use crate::common::relay::{Held, Relay};
use crate::security::provider;

/// With this limit, a command that waits for a broker hangs.
const NO_LIMIT: &str = "cluster_timeout=1h";
/// No server listens here.
const CLOSED: &str = "127.0.0.1:1";
const NODES: [&str; 3] = ["1", "2", "3"];

#[test]
#[ignore = "needs a JVM"]
fn the_only_broker_is_reached_at_the_typed_address_if_its_own_fails() {
    let Some(mut kafka) = Kafka::start() else { return };
    let [plain, typed, controller] = free_ports();
    let advertised = Relay::to(CLOSED);
    let properties = format!(
        "listeners=PLAINTEXT://127.0.0.1:{plain},DOCKER://127.0.0.1:{typed},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{plain},DOCKER://{}\ncontroller.quorum.voters=1@127.0.0.1:{controller}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,DOCKER:PLAINTEXT,CONTROLLER:PLAINTEXT\n",
        advertised.address
    );
    let broker = Broker::with(&mut kafka, &properties);
    broker.start(&mut kafka);
    let (boot, source) = (format!("127.0.0.1:{plain}"), format!("kafka://127.0.0.1:{typed}"));
    kafka.run(&["create", &boot, "t", "1,1", KEEP]);
    kafka.run(&["produce", &boot, "t", "1"]);
    let user = User::new();
    let check = |cause: &str| {
        let (code, output, said) = user.cat(&["-o", NO_LIMIT, &source, "t/all/log"]);
        assert_eq!((code, &*output, said.lines().count()), (0, RECORD, 1), "{said}");
        let notice = format!("advertises {}, but topicfs uses 127.0.0.1:{typed}", advertised.address);
        assert!(said.contains(&notice) && said.contains(cause), "{said}");
    };
    check("onnection");
    let other = FakeBroker::start(|request| match request.api {
        ApiKey::ApiVersions => request.answer(&versions(&[(ApiKey::Metadata, 0, 12)])),
        _ => request.answer(
            &metadata(&[(1, request.port)], &[1]).with_cluster_id(Some(StrBytes::from_static_str("other"))),
        ),
    });
    advertised.redirect(&other.address);
    check("leads to cluster \"other\"");
    let appended = user.topicfs().args(["append", &source, "t/1"]).feed("line\n");
    assert!(appended.status.success(), "{appended:?}");
    assert_eq!(user.cat(&[&format!("kafka://{boot}"), "t/1/log"]).1, "line\n");
    kafka.run(&["create", &boot, "u", "1", KEEP]);
    kafka.run(&["produce", &boot, "u", "1"]);
    advertised.hold(Held::Everything);
    let (code, output, said) = user.cat(&["-o", NO_LIMIT, &source, "u/0/log"]);
    assert!(code == 0 && output == RECORD && said.contains("in time"), "{said}");
    broker.stop(&mut kafka);
}

#[test]
#[ignore = "needs a JVM"]
fn three_brokers_are_reached_through_each_kind_of_tunnel() {
    let tools = ["ssh", "ssh-keygen", "sshd", "socat", "microsocks", "unshare", "kcat"];
    let Some(mut kafka) = Kafka::start().filter(|_| is_root() && tools.into_iter().all(has)) else { return };
    let brokers = Brokers::with(&mut kafka, 3, "");
    for node in ["100", "1", "2", "3"] {
        brokers.start(&mut kafka, node);
    }
    kafka.run(&["create", brokers.boot("1"), "orders", "1,2,3"]);
    for partition in ["0", "1", "2"] {
        let words = ["-b", brokers.boot("1"), "-P", "-t", "orders", "-p", partition];
        assert!(
            Command::new("kcat").args(words).feed(format!("{partition}a\n{partition}b\n")).status.success()
        );
    }
    forwarded_ports(&brokers);
    socks(&brokers);
    ssh(&brokers);
    for node in ["3", "2", "1", "100"] {
        kafka.run(&["stop", node]);
    }
}

/// Checks that the arguments read the last five records, which come from all three brokers.
#[track_caller]
fn reads_tail(user: &User, words: &[&str]) {
    let expected = (0, "0b\n1a\n1b\n2a\n2b\n".to_owned(), String::new());
    assert_eq!(user.cat(&[words, &["orders/all/tail-5"]].concat()), expected, "{words:?}");
}

fn forwarded_ports(brokers: &Brokers) {
    let user = User::new();
    let ports = NODES.map(|node| (&brokers.relay(node).address, brokers.relay(node).redirect(CLOSED)));
    let source = format!("kafka://{}", ports[0].1);
    assert!(user.topicfs().args(["ls", &source]).succeed().contains("orders"));
    let (code, output, said) = user.cat(&["-o", NO_LIMIT, &source, "orders/all/tail-5"]);
    assert!(code == 1 && output.is_empty() && said.contains("its 3 brokers advertise"), "{said}");
    assert!(
        ports.iter().all(|(advertised, _)| said.contains(&format!("-o connect_to={advertised}=HOST:PORT"))),
        "{said}"
    );
    let options =
        ports.each_ref().map(|(advertised, reachable)| format!("connect_to={advertised}={reachable}"));
    reads_tail(&user, &["-o", &options[0], "-o", &options[1..].join(","), &source]);
    let all_to_one =
        ports.each_ref().map(|(advertised, _)| format!("connect_to={advertised}={}", ports[0].1));
    let (code, _, said) = user.cat(&["-o", &all_to_one.join(","), "-o", NO_LIMIT, &source, "orders/2/log"]);
    assert!(code == 1 && said.contains("each broker needs its own address"), "{said}");

    // One broker that can't be reached may have just died, so topicfs warns and waits for it.
    let mut command = user.topicfs();
    command.args([
        "cat",
        "-o",
        &options[..2].join(","),
        "-o",
        NO_LIMIT,
        "-o",
        &user.expand("cache_dir=HOME/cache"),
    ]);
    let messages = File::create(user.home().join("messages")).unwrap();
    let mut cat = command.args([&source, "orders/2/log"]).stdout(Stdio::piped()).stderr(messages).start();
    wait_until("topicfs warns", || {
        user.read("messages").contains(&format!("-o connect_to={}=HOST:PORT", ports[2].0))
    });
    brokers.relay("3").redirect(&ports[2].1);
    assert_eq!(cat.output().stdout, b"2a\n2b\n");
}

fn socks(brokers: &Brokers) {
    let (user, [port]) = (User::new(), free_ports());
    let log = File::create(user.home().join("log")).unwrap();
    let words = ["-i", "127.0.0.1", "-p", &port.to_string(), "-u", "ann", "-P", "my@own-secret"];
    let _proxy = Command::new("microsocks").args(words).stderr(log).start();
    wait_until("the proxy listens", || TcpStream::connect(("127.0.0.1", port)).is_ok());
    let proxy = |login: &str| format!("proxy=socks5://{login}127.0.0.1:{port}");
    let named = brokers.boot("1").replace("127.0.0.1", "localhost");
    let source = format!("kafka://{named}");
    reads_tail(&user, &["-o", &proxy("ann:my%40own-secret@"), &source]);
    for address in [&named, brokers.boot("2"), brokers.boot("3")] {
        assert!(user.read("log").contains(&format!("connected to {address}")), "{}", user.read("log"));
    }
    user.fails(&["-o", &proxy("ann:bad-secret@"), &source], "refuses the user or the password");
    user.fails(&["-o", &proxy(""), &source], "it needs authentication");
    user.fails(
        &["-o", &proxy("ann:my@own-secret@"), &format!("kafka://{CLOSED}")],
        "target address refused the connection",
    );
    user.fails(
        &["-o", &proxy("ann:my-secret@").replace("socks5", "http"), &source],
        "-o proxy: expected socks5://",
    );
    let Some(mounted) = Mounted::by(user.topicfs(), &source, &proxy("ann:my@own-secret@")) else { return };
    let config = String::from_utf8(mounted::read(&mounted.path(".topicfs/config.yaml"))).unwrap();
    assert!(config.contains("proxy: socks5://ann:***@") && !config.contains("secret"), "{config}");
}

/// Starts `sshd` behind a Unix socket, and gives the user an `ssh` that knows it as `bastion`.
fn start_bastion(user: &User) -> Process {
    for key in ["host-key", "user-key"] {
        Command::new("ssh-keygen")
            .args(["-t", "ed25519", "-N", "", "-f"])
            .arg(user.home().join(key))
            .succeed();
    }
    // sshd needs this directory, which its service would make.
    fs::create_dir_all("/run/sshd").unwrap();
    user.write("sshd_config", "HostKey HOME/host-key\nAuthorizedKeysFile HOME/user-key.pub\nStrictModes no\nUsePAM no\nAuthenticationMethods publickey\n");
    user.write(
        "ssh_config",
        "Host bastion\n  ProxyCommand socat - UNIX-CONNECT:HOME/sshd\n  IdentityFile HOME/user-key\n  IdentitiesOnly yes\n  \
         UserKnownHostsFile HOME/known\n  StrictHostKeyChecking accept-new\n",
    );
    // ssh finds its configuration by /etc/passwd, and not by $HOME.
    let wrapper = user.write("bin/ssh", "#!/bin/sh\nexec /usr/bin/ssh -F HOME/ssh_config \"$@\"\n");
    fs::set_permissions(wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    let words = ["UNIX-LISTEN:HOME/sshd,fork", "EXEC:/usr/sbin/sshd -i -f HOME/sshd_config -E HOME/sshd.log"];
    let bastion = Command::new("socat").args(words.map(|word| user.expand(word))).start();
    wait_until("the bastion listens", || user.home().join("sshd").exists());
    bastion
}

fn ssh(brokers: &Brokers) {
    let mut user = User::new();
    // The master of ssh ends when this process does.
    let _bastion = start_bastion(&user);
    user.prefix = vec!["unshare", "--net"];
    let definition = format!("sources:\n  prod:\n    source: kafka://{}\n", brokers.boot("1"));
    user.write(".config/topicfs/config.yaml", &definition);
    user.fails(&["@prod"], "Network is unreachable");
    user.fails(&["-o", "ssh=stranger@bastion", "@prod"], "Permission denied");
    user.fails(&["-o", "ssh=-oProxyCommand=true", "@prod"], "-o ssh: expected USER@HOST");
    reads_tail(&user, &["-o", "ssh=root@bastion", "@prod"]);
    user.fails(
        &["-o", "ssh=root@bastion", &format!("kafka://{CLOSED}")],
        "the ssh server can't reach this address",
    );

    let (port, requests) = fake_server::start(vec![provider::TOKEN.to_owned()], None);
    let broker = provider::broker();
    user.write("oauth.properties", &provider::settings(&broker, &format!("http://localhost:{port}/token")));
    user.topicfs().args(["ls", "-o", "ssh=root@bastion", "oauth.properties"]).succeed();
    assert!(requests.recv().unwrap().starts_with("POST /token"));
    assert_eq!(
        user.read("sshd.log").matches("Accepted publickey").count(),
        1,
        "one login serves all commands"
    );

    let Some(mounted) = Mounted::by(user.topicfs(), "@prod", "ssh=root@bastion") else { return };
    assert_eq!(mounted::read(&mounted.path("orders/0/log")), b"0a\n0b\n");
    let socket = fs::read_dir(user.home().join("topicfs-ssh-0")).unwrap().next().unwrap().unwrap().path();
    Command::new("ssh").arg("-S").arg(socket).args(["-F", "none", "-O", "exit", "bastion"]).succeed();
    wait_until("the mount logs in again", || {
        assert_eq!(mounted::read(&mounted.path("orders/2/log")), b"2a\n2b\n");
        user.read("sshd.log").matches("Accepted publickey").count() == 2
    });
}
