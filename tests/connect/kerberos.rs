//! Logins with MIT's KDC and a real broker.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::user::{KEEP, RECORD, User};
use crate::common::kafka::{Broker, Kafka, free_ports};
use crate::common::mounted::{Mounted, has, wait_until};
use crate::common::process::{Process, Run};
use crate::common::script::sh;

const MODULE: &str =
    "sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required refreshKrb5Config=true";
/// The lifetime of the tickets of the user `brief`.
const LIFETIME_S: u64 = 40;

struct Realm {
    user: User,
    /// The broker's listener with Kerberos.
    port: u16,
}

#[test]
#[ignore = "needs a JVM and a KDC"]
fn keytabs_and_tickets_log_in_and_outlast_their_lifetime() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("krb5kdc")) else { return };
    let [plain, port, controller] = free_ports();
    let mut realm = Realm { user: User::new(), port };
    let kdc = realm.start_kdc();
    kafka.run(&["property", "java.security.krb5.conf", &realm.user.expand("HOME/krb5.conf")]);
    let properties = format!(
        "listeners=PLAINTEXT://127.0.0.1:{plain},KRB://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{plain},KRB://localhost:{port}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,KRB:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         controller.quorum.voters=1@127.0.0.1:{controller}\nconnections.max.reauth.ms=5000\n\
         sasl.kerberos.service.name=kafka\nsasl.kerberos.principal.to.local.rules=RULE:[1:$1]\n\
         listener.name.krb.gssapi.{MODULE} useKeyTab=true storeKey=true keyTab=\"HOME/kafka.keytab\" principal=\"kafka/localhost@TEST\";\n"
    );
    let broker = Broker::with(&mut kafka, &realm.user.expand(&properties));
    broker.start(&mut kafka);
    let boot = format!("127.0.0.1:{plain}");
    kafka.run(&["create", &boot, "t", "1", KEEP]);
    kafka.run(&["produce", &boot, "t", "1"]);
    realm.keytabs(&mut kafka);
    realm.caches();
    realm.renewal(|| drop(kafka.run(&["produce", &boot, "t", "1"])));
    drop(kdc);
    realm.user.fails(&[realm.file("sasl.kerberos.keytab=ann.keytab")], "Cannot contact any KDC");
    // The JVM keeps the settings of this realm.
    kafka.kill();
}

impl Realm {
    fn start_kdc(&mut self) -> Process {
        let [port] = free_ports();
        self.user.write("krb5.conf", &format!(
            "[libdefaults]\ndefault_realm = TEST\ndns_lookup_kdc = false\ndns_lookup_realm = false\ndns_uri_lookup = false\nrdns = false\n\
             dns_canonicalize_hostname = false\nqualify_shortname = \"\"\nudp_preference_limit = 1\n\
             [realms]\nTEST = {{\nkdc = 127.0.0.1:{port}\nkdc_listen = 127.0.0.1:{port}\nkdc_tcp_listen = 127.0.0.1:{port}\n\
             database_name = HOME/principals\nkey_stash_file = HOME/stash\nmax_renewable_life = 1d\n}}\n[logging]\nkdc = FILE:HOME/kdc.log\n"
        ));
        let variables = [
            ("KRB5_CONFIG", "HOME/krb5.conf"),
            ("KRB5_KDC_PROFILE", "HOME/krb5.conf"),
            ("KRB5CCNAME", "HOME/tickets"),
        ];
        self.user.variables = variables.map(|(name, value)| (name, self.user.expand(value))).into();
        self.sh(&format!(
            "kdb5_util create -s -P master
             for name in kafka/localhost other/localhost ann brief; do
                 kadmin.local addprinc -randkey +requires_preauth $name
                 kadmin.local ktadd -k old.keytab $name
                 kadmin.local ktadd -k ${{name%/*}}.keytab $name
             done
             kadmin.local modprinc -maxlife {LIFETIME_S}s brief"
        ))
        .succeed();
        let kdc = self.sh("exec krb5kdc -n").stderr(Stdio::null()).start();
        wait_until("the KDC listens", || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok());
        kdc
    }

    fn sh(&self, script: &str) -> Command {
        let mut command = sh(self.user.home(), &format!("set -e; {script}"));
        command.envs(self.user.variables.clone());
        command
    }

    fn file(&self, settings: &str) -> &'static str {
        self.user.write(
            "client",
            &format!(
                "bootstrap.servers=localhost:{}\nsecurity.protocol=SASL_PLAINTEXT\n{settings}\n",
                self.port
            ),
        );
        "client"
    }

    fn keytabs(&self, kafka: &mut Kafka) {
        let java = format!(
            "{MODULE} serviceName=kafka useKeyTab=true storeKey=true keyTab=\"HOME/ann.keytab\" principal=\"ann@TEST\";"
        );
        self.user.reads(&[self.file(&java)]);
        kafka.run(&["connect", &self.user.expand("HOME/client")]);
        let keytab = "sasl.kerberos.keytab=ann.keytab";
        self.user.reads(&[self.file(keytab)]);
        self.user.reads(&[self.file(&format!("sasl.mechanisms=GSSAPI\n{keytab}\nsasl.kerberos.principal=ann\nsasl.kerberos.kinit.cmd=touch HOME/ran"))]);
        assert!(!self.user.home().join("ran").exists() && !self.user.home().join("tickets").exists());
        for (settings, cause) in [
            ("sasl.kerberos.principal=brief", "check the principal and the keytab"),
            ("sasl.kerberos.keytab=old.keytab\nsasl.kerberos.principal=ann", "Preauthentication failed"),
            ("sasl.kerberos.service.name=kfaka", "kfaka/localhost"),
            ("sasl.kerberos.service.name=other", "Check that the clocks agree"),
        ] {
            self.user.fails(&[self.file(&format!("{keytab}\n{settings}"))], cause);
        }
    }

    fn caches(&self) {
        self.user.fails(&[self.file("")], "log in with kinit");
        self.sh("kinit -c elsewhere -kt ann.keytab ann").succeed();
        self.user.reads(&[self.file(&format!("{MODULE} useTicketCache=true ticketCache=elsewhere;"))]);
        self.sh("kinit -kt ann.keytab ann").succeed();
        self.user.reads(&[self.file("")]);
        self.user.reads(&[self.file(&format!("{MODULE} useTicketCache=true renewTGT=true;"))]);
        self.user.fails(&[self.file("sasl.kerberos.principal=brief")], "log in with kinit");
    }

    /// The mounts are idle while their first tickets expire.
    fn renewal(&self, produce: impl FnOnce()) {
        self.sh("kinit -r 1h -kt brief.keytab brief").succeed();
        let mounts = ["", "sasl.kerberos.keytab=brief.keytab"]
            .map(|settings| Mounted::by(self.user.topicfs(), self.file(settings), ""));
        let [Some(of_kinit), Some(of_keytab)] = mounts else { return };
        let logins = || {
            self.user
                .read("kdc.log")
                .lines()
                .filter(|line| ["AS_REQ", "ISSUE", "brief@"].iter().all(|word| line.contains(word)))
                .count()
        };
        let before = logins();
        let began = Instant::now();
        wait_until("the first tickets have expired", || {
            began.elapsed() > Duration::from_secs(LIFETIME_S + 2)
        });
        self.sh("klist -s").succeed();
        produce();
        for mount in [of_kinit, of_keytab] {
            wait_until("the record arrives", || {
                std::fs::read_to_string(mount.path("t/0/log")).unwrap() == RECORD.repeat(2)
            });
        }
        assert!(logins() > before);
    }
}
