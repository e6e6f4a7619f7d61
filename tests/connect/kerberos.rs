//! Logins with MIT's KDC and a real broker.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::user::{KEEP, RECORD, User};
use crate::common::kafka::{Broker, Kafka, free_ports};
use crate::common::mounted::{Mounted, has, is_root, wait_until};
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
    kdc_port: u16,
}

#[test]
#[ignore = "needs a JVM and a KDC"]
fn keytabs_and_tickets_log_in_and_outlast_their_lifetime() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("krb5kdc")) else { return };
    let [plain, port, controller, kdc_port] = free_ports();
    let mut realm = Realm { user: User::new(), port, kdc_port };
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
    realm.host_names();
    realm.renewal(|| drop(kafka.run(&["produce", &boot, "t", "1"])));
    drop(kdc);
    realm.user.fails(&[realm.file("sasl.kerberos.keytab=ann.keytab")], "Cannot contact any KDC");
    // The JVM keeps the settings of this realm.
    kafka.kill();
}

impl Realm {
    fn start_kdc(&mut self) -> Process {
        let port = self.kdc_port;
        self.configure("default_realm = TEST\nrdns = false\ndns_canonicalize_hostname = false");
        let database = |realm| {
            format!(
                "{realm} = {{\nkdc_listen = 127.0.0.1:{port}\nkdc_tcp_listen = 127.0.0.1:{port}\n\
                 database_name = HOME/{realm}.db\nkey_stash_file = HOME/{realm}.stash\nmax_renewable_life = 1d\n}}\n"
            )
        };
        let realms = database("TEST") + &database("USERS");
        self.user.write(
            "kdc.conf",
            &format!(
                "[realms]\n{realms}[domain_realm]\n.kafka.test = TEST\n[logging]\nkdc = FILE:HOME/kdc.log\n"
            ),
        );
        let variables = [
            ("KRB5_CONFIG", "HOME/krb5.conf"),
            ("KRB5_KDC_PROFILE", "HOME/kdc.conf"),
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
             kadmin.local modprinc -maxlife {LIFETIME_S}s brief
             kadmin.local addprinc -randkey kafka/referred.kafka.test
             kdb5_util -r USERS create -s -P master
             kadmin.local -r USERS addprinc -randkey +requires_preauth bob@USERS
             kadmin.local -r USERS ktadd -k bob.keytab bob@USERS
             for realm in TEST USERS; do kadmin.local -r $realm addprinc -pw trust krbtgt/TEST@USERS; done"
        ))
        .succeed();
        let kdc = self.sh("exec krb5kdc -n -r TEST -r USERS").stderr(Stdio::null()).start();
        wait_until("the KDC listens", || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok());
        kdc
    }

    /// Writes the clients' `krb5.conf`. `more` continues its section `[libdefaults]`. The broker's realm trusts the realm `USERS`.
    fn configure(&self, more: &str) {
        let kdc = format!("{{\nkdc = 127.0.0.1:{}\n}}", self.kdc_port);
        self.user.write("krb5.conf", &format!(
            "[realms]\nTEST = {kdc}\nUSERS = {kdc}\n[libdefaults]\ndns_lookup_kdc = false\ndns_lookup_realm = false\n\
             dns_uri_lookup = false\nqualify_shortname = \"\"\nudp_preference_limit = 1\n{more}\n"
        ));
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
        self.user.fails(&[self.file("")], "get a ticket with kinit");
        self.sh("kinit -c elsewhere -kt ann.keytab ann").succeed();
        self.user.reads(&[self.file(&format!("{MODULE} useTicketCache=true ticketCache=elsewhere;"))]);
        self.sh("kinit -kt ann.keytab ann").succeed();
        self.user.reads(&[self.file("")]);
        self.user.reads(&[self.file(&format!("{MODULE} useTicketCache=true renewTGT=true;"))]);
        self.user.fails(&[self.file("sasl.kerberos.principal=brief")], "get a ticket with kinit");
    }

    /// The broker's principal has the name `localhost`. topicfs gets an `/etc/hosts` of its own, whose first name is the canonical one.
    fn host_names(&mut self) {
        if !(is_root() && has("unshare")) {
            return;
        }
        let original = self.user.read("krb5.conf");
        self.user.prefix =
            vec!["unshare", "--mount", "sh", "-c", r#"mount --bind hosts /etc/hosts && exec "$0" "$@""#];
        let client = |host: &str, name: &str| {
            self.file(&format!("bootstrap.servers={host}:{}\nsasl.kerberos.keytab={name}.keytab", self.port))
        };

        // The advertised name counts, even if the KDC knows the one from DNS too.
        for canonical in ["reverse.test", "referred.kafka.test"] {
            self.user.write("hosts", &format!("127.0.0.1 {canonical} localhost\n"));
            for setting in ["", "rdns = false", "dns_canonicalize_hostname = fallback"] {
                self.configure(&format!("default_realm = TEST\n{setting}"));
                self.user.reads(&[client("localhost", "ann")]);
            }
        }
        self.user.reads(&[client("LocalHost", "ann")]);

        // The client's `[domain_realm]` leads to another realm, and so does that of the KDC.
        self.user.write("hosts", "127.0.0.1 reverse.test localhost referred.kafka.test unknown.test\n");
        self.configure("default_realm = USERS");
        self.user.fails(&[client("localhost", "bob")], "kafka/localhost@USERS");
        // The broker lacks the key of this principal, so it refuses the ticket that the KDC has issued.
        self.user.fails(&[client("referred.kafka.test", "bob")], "Check that the clocks agree");
        self.configure("default_realm = USERS\n[domain_realm]\nlocalhost = TEST");
        self.user.reads(&[client("localhost", "bob")]);

        // The error has both names.
        self.configure("default_realm = TEST");
        let said = self.user.fails(&[client("unknown.test", "ann")], "kafka/unknown.test@TEST");
        assert!(said.contains("kafka/reverse.test@TEST"), "{said}");

        // An address or an alias leads to the canonical name, also if the alias belongs to a realm without a KDC.
        self.user.write("hosts", "127.0.0.1 localhost alias.test alias.elsewhere.test\n");
        self.configure("default_realm = TEST\n[domain_realm]\n.elsewhere.test = ELSEWHERE");
        for host in ["127.0.0.1", "alias.test", "alias.elsewhere.test"] {
            self.user.reads(&[client(host, "ann")]);
        }

        self.user.prefix.clear();
        self.user.write("krb5.conf", &original);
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
