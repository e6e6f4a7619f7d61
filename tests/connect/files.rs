//! Each kind of client's file connects to a real broker. Java's client or kcat confirms that the file is sound.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::user::{KEEP, RECORD, User};
use crate::common::kafka::{Broker, Kafka, free_ports};
use crate::common::mounted::{self, Mounted, has, wait_until};
use crate::common::process::Run;

/// The name and the protocol of each listener, and the certificate that it shows.
const LISTENERS: [(&str, &str, &str); 13] = [
    ("PLAINTEXT", "PLAINTEXT", ""),
    ("SASL", "SASL_PLAINTEXT", ""),
    ("BOTH", "SASL_SSL", "broker"),
    ("TLS", "SSL", "broker"),
    ("MUTUAL", "SSL", "broker"),
    ("OLD", "SSL", "old"),
    ("OLDER", "SSL", "old"),
    ("COMMON", "SSL", "common"),
    ("SELF", "SSL", "self"),
    ("OTHERNAME", "SSL", "othername"),
    ("EXPIRED", "SSL", "expired"),
    ("FORGED", "SSL", "forged"),
    ("OUTSIDE", "SSL", "outside"),
];

const PROPERTIES: &str = r#"num.network.threads=1
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
ssl.keystore.type=PEM
ssl.truststore.type=PEM
ssl.truststore.location=HOME/ca.pem
listener.name.mutual.ssl.client.auth=required
listener.name.older.ssl.enabled.protocols=TLSv1.2
listener.name.older.ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
delegation.token.secret.key=key
sasl.enabled.mechanisms=PLAIN
listener.name.sasl.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER
listener.name.both.plain.sasl.jaas.config=MODULE required user_ann="ann-secret";
listener.name.sasl.plain.sasl.jaas.config=MODULE required user_ann="ann-secret" user_tab="a\\tA\\"${b}" user_$ConnectionString="Endpoint=sb://a/;Key=b=";
listener.name.sasl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
"#;

const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const PLAIN: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n";
const PEM_TRUST: &str =
    "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=HOME/all.pem\n";
const KCAT_TRUST: &str = "security.protocol=ssl\nssl.ca.location=HOME/all.pem\n";

struct Lab {
    kafka: Kafka,
    user: User,
    addresses: BTreeMap<&'static str, String>,
}

/// One test with one broker, since making the certificates and starting the broker take longer than all cases.
#[test]
#[ignore = "needs a JVM"]
fn each_kind_of_file_connects_or_is_refused_with_its_cause() {
    let Some(mut kafka) = Kafka::start().filter(|_| ["openssl", "keytool", "kcat"].into_iter().all(has))
    else {
        return;
    };
    let user = User::new();
    Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/connect/pki.sh"))
        .current_dir(user.home())
        .succeed();
    let [controller, ports @ ..] = free_ports::<{ LISTENERS.len() + 1 }>();
    let broker = Broker::with(&mut kafka, &user.expand(&server_properties(controller, &ports)));
    broker.start(&mut kafka);
    let addresses =
        LISTENERS.iter().zip(ports).map(|((name, ..), port)| (*name, format!("localhost:{port}")));
    let mut lab = Lab { kafka, user, addresses: addresses.collect() };
    lab.kafka.run(&["create", &lab.addresses["PLAINTEXT"], "t", "1", KEEP]);
    lab.kafka.run(&["produce", &lab.addresses["PLAINTEXT"], "t", "1"]);
    lab.stores_and_keys();
    lab.certificates_of_brokers();
    lab.restrictions();
    lab.jaas();
    lab.providers_and_flags();
    lab.spring_and_env();
    lab.tokens();
    lab.wrong_protocols();
    lab.isolation();
    lab.rate();
    broker.stop(&mut lab.kafka);
}

fn server_properties(controller: u16, ports: &[u16]) -> String {
    let list = |item: &dyn Fn(&str, &str, u16) -> String| {
        LISTENERS
            .iter()
            .zip(ports)
            .map(|((name, protocol, _), port)| item(name, protocol, *port))
            .collect::<Vec<_>>()
            .join(",")
    };
    let stores = LISTENERS.iter().filter(|(.., store)| !store.is_empty());
    let stores = stores.map(|(name, _, store)| {
        format!("listener.name.{}.ssl.keystore.location=HOME/{store}.both\n", name.to_lowercase())
    });
    format!(
        "listeners={},CONTROLLER://127.0.0.1:{controller}\nadvertised.listeners={}\n\
         listener.security.protocol.map={},CONTROLLER:PLAINTEXT\ncontroller.quorum.voters=1@127.0.0.1:{controller}\n{}{}",
        list(&|name, _, port| format!("{name}://127.0.0.1:{port}")),
        list(&|name, _, port| format!("{name}://localhost:{port}")),
        list(&|name, protocol, _| format!("{name}:{protocol}")),
        stores.collect::<String>(),
        PROPERTIES.replace("MODULE", MODULE)
    )
}

impl Lab {
    /// Writes a client's file for a listener, and returns its path.
    fn file(&self, listener: &str, lines: &str) -> String {
        let text =
            format!("bootstrap.servers={}\n{}\n", self.addresses[listener], lines.replace("MODULE", MODULE));
        self.user.write("client.properties", &text).to_str().unwrap().to_owned()
    }

    fn url(&self, listener: &str) -> String {
        format!("kafka://{}", self.addresses[listener])
    }

    #[track_caller]
    fn like_java(&mut self, listener: &str, lines: &str) {
        let file = self.file(listener, lines);
        self.user.reads(&[&file]);
        let answer = self.kafka.try_run(&["connect", &file]);
        assert!(answer.is_string(), "{lines}: {answer}");
    }

    #[track_caller]
    fn like_kcat(&self, listener: &str, lines: &str) {
        let file = self.file(listener, lines);
        self.user.reads(&[&file]);
        let words = ["-F", &file, "-X", "broker.address.family=v4", "-C", "-t", "t", "-c", "1"];
        assert_eq!(Command::new("kcat").args(words).succeed(), RECORD);
    }

    #[track_caller]
    fn refuses(&self, listener: &str, lines: &str, cause: &str) {
        self.user.fails(&[&self.file(listener, lines)], cause);
    }

    fn stores_and_keys(&mut self) {
        let jks = "security.protocol=SSL\nssl.truststore.location=HOME/trust.store\nssl.keystore.location=HOME/client.jks\n\
                   ssl.keystore.password=store-secret\n";
        self.like_java("MUTUAL", &format!("{jks}ssl.key.password=key-secret"));
        self.like_java(
            "MUTUAL",
            &format!("{jks}ssl.key.password=key-secret\nssl.truststore.password=trust-secret"),
        );
        self.refuses("MUTUAL", jks, "client.jks: the password of its key is wrong");
        self.refuses(
            "MUTUAL",
            &format!("{jks}ssl.truststore.password=bad-secret"),
            "trust.store: the password is wrong",
        );
        // A store with a key is a trust store too, and a key store needs no key.
        let swapped = "security.protocol=SSL\nssl.truststore.location=HOME/client.jks\nssl.keystore.location=HOME/trust.store\n";
        self.like_java("TLS", &format!("{swapped}ssl.keystore.password=trust-secret"));
        let p12 = "ssl.keystore.type=PKCS12\nssl.keystore.location=HOME/client.p12\nssl.keystore.password=store-secret";
        self.like_java("MUTUAL", &format!("{PEM_TRUST}{p12}"));
        let encrypted = format!("{PEM_TRUST}ssl.keystore.type=PEM\nssl.keystore.location=HOME/3des.both\n");
        self.like_java("MUTUAL", &format!("{encrypted}ssl.key.password=key-secret"));
        self.user.reads(&[&self.file("MUTUAL", &format!("{PEM_TRUST}ssl.keystore.location=reversed.pem"))]);
        for line_break in [" ", " \\\n  ", "\\n"] {
            let [ca, chain, key] = ["ca.pem", "version1.pem", "version1.key"]
                .map(|name| self.user.read(name).trim().replace('\n', line_break));
            let lines = format!(
                "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.certificates={ca}\n\
                 ssl.keystore.type=PEM\nssl.keystore.certificate.chain={chain}\nssl.keystore.key={key}"
            );
            self.like_java("MUTUAL", &lines);
        }
        for (certificate, key) in [
            ("version1", "aes"),
            ("version1", "3des"),
            ("version1", "traditional"),
            ("chain", "traditional-ec"),
        ] {
            let lines = format!(
                "{KCAT_TRUST}ssl.certificate.location=HOME/{certificate}.pem\nssl.key.location=HOME/{key}.key\n"
            );
            self.like_kcat("MUTUAL", &format!("{lines}ssl.key.password=key-secret"));
            self.refuses(
                "MUTUAL",
                &format!("{lines}ssl.key.password=bad-secret"),
                ".key: ssl.key.password is wrong",
            );
        }
    }

    fn certificates_of_brokers(&mut self) {
        let text = Command::new("openssl")
            .args(["x509", "-text", "-in"])
            .arg(self.user.home().join("old.pem"))
            .succeed();
        assert!(text.contains("Version: 1 "), "this OpenSSL needs `req -x509v1` in pki.sh");
        for listener in ["OLD", "OLDER", "COMMON", "SELF"] {
            self.like_java(listener, PEM_TRUST);
            // A CN never stands for an address, nor for another name.
            let (name, port) = (&self.addresses[listener], self.addresses[listener].replace("localhost", ""));
            let (file, redirect) =
                (self.file(listener, PEM_TRUST), format!("connect_to=other.test{port}={name}"));
            for other in ["127.0.0.1", "other.test"] {
                let source = format!("kafka://{other}{port}");
                self.user.fails(&["--command-config", &file, "-o", &redirect, &source], "Through a tunnel");
            }
        }
        self.refuses("SELF", &PEM_TRUST.replace("all.pem", "ca.pem"), "certificate of a CA");
        for (listener, cause) in [
            ("OTHERNAME", "not valid for name"),
            ("OUTSIDE", "not valid for name"),
            ("EXPIRED", "Expired"),
            ("FORGED", "needs its direct issuer"),
        ] {
            self.refuses(listener, PEM_TRUST, cause);
            let file = self.file(listener, PEM_TRUST);
            let thrown = self.kafka.try_run(&["connect", &file])["thrown"].to_string();
            // Java ignores the name constraints of a certificate in its trust store.
            assert!(
                thrown.contains("SslAuthenticationException") || listener == "OUTSIDE",
                "{listener}: {thrown}"
            );
            self.like_kcat(listener, "security.protocol=ssl\nenable.ssl.certificate.verification=0");
        }
    }

    fn restrictions(&mut self) {
        let revoked = format!("{KCAT_TRUST}ssl.crl.location=HOME/crl.pem");
        self.like_kcat("TLS", &revoked);
        self.refuses("COMMON", &revoked, "listed in ssl.crl.location");
        self.refuses("SELF", &revoked, "no current list of its issuer");
        self.refuses(
            "TLS",
            &revoked.replace("crl.pem", "ca.pem"),
            "ca.pem: this is not a valid certificate revocation list",
        );
        let suite = |bits| format!("{PEM_TRUST}ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_{bits}");
        self.like_java("OLDER", &suite("128_GCM_SHA256"));
        self.like_kcat("OLDER", &format!("{KCAT_TRUST}ssl.cipher.suites=ECDHE-ECDSA-AES128-GCM-SHA256"));
        self.like_java("TLS", &format!("{PEM_TRUST}ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1"));
        self.refuses("OLDER", &suite("256_GCM_SHA384"), "ssl.cipher.suites");
        self.refuses("OLDER", &format!("{PEM_TRUST}ssl.enabled.protocols=TLSv1.3"), "ssl.enabled.protocols");
        for line in ["ssl.enabled.protocols=TLSv1", "ssl.sigalgs.list=RSA+SHA256", "ssl.keystore.type=PKCS11"]
        {
            self.refuses(
                "TLS",
                &format!("{PEM_TRUST}{line}"),
                &format!(": {}: ", line.split('=').next().unwrap()),
            );
        }
    }

    fn jaas(&mut self) {
        for options in [
            r#"username = "ann"   password = 'ann-secret' /* password="old" */;"#,
            r#"username=ann // password="old"\n password=ann-secret/* c */;"#,
            r#"username="tab" password="a\\t\\101\\"${b}";"#,
            r#"username="$ConnectionString" password="Endpoint=sb://a/;Key=b=";"#,
        ] {
            self.like_java("SASL", &format!("{PLAIN}sasl.jaas.config=MODULE required {options}"));
        }
        let ann = format!("{PLAIN}sasl.jaas.config=MODULE required username=ann password=ann-secret;");
        let token = self.kafka.run(&["delegation-token", &self.file("SASL", &ann)]);
        let scram = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=\
             org.apache.kafka.common.security.scram.ScramLoginModule required username={} password={}",
            token[0], token[1]
        );
        let file = self.file("SASL", &format!("{scram} tokenauth=\"true\";"));
        wait_until("the broker knows the token", || self.kafka.try_run(&["connect", &file]).is_string());
        self.user.reads(&[&file]);
        self.refuses("SASL", &format!("{scram};"), "invalid credentials");
        let sections = format!(
            "KafkaServer {{ {MODULE} required username=x password=y; }};\r\n// Mine\r\nKafkaClient{{\r\n  \
                                {MODULE} required\r\n  username=\"ann\"\r\n  password=\"ann-secret\";\r\n}};\r\n"
        );
        self.user.write("jaas.conf", &sections);
        self.user.reads(&[&self.file("SASL", &format!("{PLAIN}java.security.auth.login.config=jaas.conf"))]);
        self.user.variables =
            vec![("KAFKA_OPTS", self.user.expand("-Xmx1g -Djava.security.auth.login.config=HOME/jaas.conf"))];
        self.user.reads(&[&self.file("SASL", PLAIN)]);
        self.refuses(
            "SASL",
            "security.protocol=SASL_PLAINTEXT",
            "the default, GSSAPI (Kerberos), takes no password",
        );
    }

    fn providers_and_flags(&mut self) {
        self.user.write("secrets/user", "ann");
        self.user.write("secrets.properties", "password = ann-secret\n");
        self.user.variables = vec![("PASSWORD", "ann-secret".to_owned())];
        let class = "class=org.apache.kafka.common.config.provider";
        let providers = format!(
            "{PLAIN}config.providers=f,d,env\nconfig.providers.f.{class}.FileConfigProvider\n\
             config.providers.d.{class}.DirectoryConfigProvider\nconfig.providers.env.{class}.EnvVarConfigProvider\n\
             sasl.jaas.config=MODULE required username=\"${{d:HOME/secrets:user}}\" password="
        );
        self.like_java("SASL", &format!("{providers}\"${{f:HOME/secrets.properties:password}}\";"));
        self.user.reads(&[&self.file("SASL", &format!("{providers}\"${{env:PASSWORD}}\";"))]);
        self.refuses(
            "SASL",
            &format!("{providers}\"${{env:OTHER}}\";"),
            "sasl.jaas.config: the variable OTHER is not set",
        );

        let (url, password) = (self.url("SASL"), "sasl.password=${env:PASSWORD}");
        self.user.write(
            "bare.properties",
            &format!("{PLAIN}sasl.jaas.config=M required username=ann password=old;"),
        );
        self.user.reads(&["--command-config", "bare.properties", "-X", password, &url]);
        self.user.reads(&[
            "-o",
            &format!("client_config=~/bare.properties,client_property={password}"),
            &url,
        ]);
        let flags =
            ["security.protocol=sasl_plaintext", "sasl.mechanisms=PLAIN", "sasl.username=ann", password];
        self.user.reads(&[&flags.map(|flag| ["-X", flag]).concat()[..], &[&url]].concat());
        self.user.variables.push(("JAAS", "M required username=ann password=ann-secret;".to_owned()));
        self.user.reads(&["--command-config", "bare.properties", "-X", "sasl.jaas.config=${env:JAAS}", &url]);
        // SOURCE overrides the address in the file.
        self.user.reads(&["--command-config", &self.file("SASL", ""), &self.url("PLAINTEXT")]);
        self.user.fails(&["bare.properties"], "--command-config");
        for literal in ["sasl.password=ann-secret", "sasl.jaas.config=M required password='ann-secret';"] {
            let key = literal.split('=').next().unwrap();
            self.user.fails(&["-X", literal, &url], &format!("-X '{key}=${{env:NAME}}'"));
            self.user.fails(&["-o", &format!("client_property={literal}"), &url], "has a secret");
        }
        self.user.fails(
            &["-X", "security.protocl=SSL", &self.url("PLAINTEXT")],
            "security.protocl is no client property",
        );
        let (_, output, said) = self.user.cat(&["-X", "group.id=me", &self.url("PLAINTEXT"), "t/0/log"]);
        assert!(output == RECORD && said.contains("-X group.id has no effect"), "{said}");
    }

    fn spring_and_env(&self) {
        let jaas = format!("{MODULE} required username='${{app.user}}' password='${{PASSWORD:none}}';");
        let address = &self.addresses["BOTH"];
        let properties = format!(
            "server.port=8080\napp.user=ann\nspring.kafka.bootstrap-servers=${{BROKERS:{address}}}\n\
             spring.kafka.security.protocol=SSL\nspring.kafka.consumer.security.protocol=SASL_SSL\n\
             spring.kafka.ssl.trust-store-location=classpath:/trust.store\nspring.kafka.properties[sasl.mechanism]=PLAIN\n\
             spring.kafka.properties.sasl.jaas.config={jaas}\n#---\nspring.config.activate.on-profile=other\nspring.kafka.bootstrap-servers=127.0.0.1:1\n"
        );
        let yaml = format!(
            "app: {{user: ann}}\nspring:\n  kafka:\n    bootstrapServers:\n      - {address}\n    ssl:\n      \
             trust-store-location: file:HOME/trust.store\n    properties:\n      security.protocol: SASL_SSL\n      \
             sasl:\n        mechanism: PLAIN\n        jaas.config: >-\n          {jaas}\n---\nspring.profiles: other\nspring.kafka.bootstrap-servers: 127.0.0.1:1\n"
        );
        let env = format!(
            "# Kafka\nPORT=8080\nexport KAFKA_BOOTSTRAP_SERVERS=\"{address}\"\nKAFKA_SECURITY_PROTOCOL=SASL_SSL # staging\n\
             KAFKA_SSL_CA_LOCATION=ca.pem\nKAFKA_SASL_MECHANISM=PLAIN\nKAFKA_USERNAME=ann\nKAFKA_SASL_PASSWORD='ann-secret'\n"
        );
        for (name, text) in [("application.properties", properties), ("application.yml", yaml), (".env", env)]
        {
            for saved in [text.clone(), format!("\u{feff}{}", text.replace('\n', "\r\n"))] {
                self.user.write(name, &saved);
                self.user.reads(&[name]);
            }
        }
        for (text, cause) in [
            ("spring.application.name=shop", "add the line bootstrap.servers="),
            ("KAFKA_TOPIC=orders", "add the line bootstrap.servers="),
            ("spring.kafka.bootstrap-servers=${kafka.brokers}", "needs the variable KAFKA_BROKERS"),
            ("spring:\n  password: 'ann-secret", "not valid YAML"),
        ] {
            self.user.write("settings", text);
            self.user.fails(&["settings"], cause);
        }
    }

    fn tokens(&self) {
        let token = |expiry: u64| {
            let parts =
                [r#"{"alg":"none"}"#.to_owned(), format!(r#"{{"sub":"ann","iat":1,"exp":{expiry}}}"#)];
            parts.map(|part| URL_SAFE_NO_PAD.encode(part) + ".").concat()
        };
        self.user.write("token", &(token(9_999_999_999) + "\n"));
        let oauth = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n";
        let strimzi =
            format!("{oauth}sasl.jaas.config=M required oauth.access.token.location=\"HOME/token\";");
        self.user.reads(&[&self.file("SASL", &strimzi)]);
        let google =
            self.file("SASL", &format!("{oauth}sasl.login.callback.handler.class=a.GcpLoginCallbackHandler"));
        self.user.fails(
            &[&google],
            "token_command. topicfs can't run the class in sasl.login.callback.handler.class",
        );
        self.user.fails(
            &["-o", "token_command=echo my-secret; exit 3", &google],
            "token_command: the command failed",
        );
        self.user.fails(
            &["-o", &format!("token_command=echo {} # my-secret", token(2)), &google],
            "refuses the token",
        );
        // The program may ask for a password, so Tab doesn't start it.
        let noting = ["-o", "token_command=touch asked; cat token", &google];
        assert_eq!(self.user.topicfs().args(["__complete", "cat"]).args(noting).arg("").succeed(), "");
        assert!(!self.user.home().join("asked").exists());
        self.user.reads(&noting);
        assert!(self.user.home().join("asked").exists());
        // A file that came from somebody else starts no program.
        self.refuses("SASL", &format!("{oauth}token_command=cat token"), "there is no token");
        let command = "token_command=cat token # my-secret";
        let Some(mounted) = Mounted::by(self.user.topicfs(), self.file("SASL", oauth), command) else {
            return;
        };
        assert_eq!(mounted::read(&mounted.path("t/0/log")), RECORD.as_bytes());
        let config = String::from_utf8(mounted::read(&mounted.path(".topicfs/config.yaml"))).unwrap();
        assert!(config.contains("token_command: ") && !config.contains("secret"), "{config}");
    }

    fn wrong_protocols(&self) {
        let rest =
            "ssl.ca.location=ca.pem\nsasl.mechanism=PLAIN\nsasl.username=ann\nsasl.password=ann-secret";
        let listeners = &LISTENERS[..4];
        for (listener, right, _) in listeners {
            for (_, wrong, _) in listeners.iter().filter(|(_, other, _)| other != right) {
                let remedy = format!("is {wrong}. Set security.protocol={right}");
                self.refuses(listener, &format!("security.protocol={wrong}\n{rest}"), &remedy);
            }
        }
        self.refuses("MUTUAL", "", "the listener expects TLS");
    }

    /// The transfer takes longer than the time limit.
    fn rate(&mut self) {
        let boot = self.addresses["PLAINTEXT"].clone();
        self.kafka.run(&["create", &boot, "large", "1", KEEP]);
        self.kafka.run(&["fill", &boot, "large", "400", &"v".repeat(10_000), "1"]);
        let file = self.file("TLS", KCAT_TRUST);
        let begun = Instant::now();
        let (code, output, said) = self.user.cat(&["-o", "max_rate=1M,cluster_timeout=3s", &file, "large"]);
        assert_eq!((code, output.lines().count()), (0, 400), "{said}");
        let rate = output.len() as f64 / begun.elapsed().as_secs_f64();
        assert!(rate < 1.1 * f64::from(1 << 20), "{rate}");
    }

    fn isolation(&mut self) {
        let boot = self.addresses["PLAINTEXT"].clone();
        self.kafka.run(&["create", &boot, "txn", "1", KEEP]);
        self.kafka.run(&["transact", &boot, "txn", "2"]);
        let file = self.file("PLAINTEXT", "isolation.level=read_committed");
        for (isolation, words) in
            [("read_committed", &[][..]), ("read_uncommitted", &["-o", "isolation=read_uncommitted"])]
        {
            let expected =
                self.kafka.run(&["records", &boot, "txn", isolation])["records"].as_array().unwrap().len();
            let (code, output, said) = self.user.cat(&[words, &[&file, "txn/0/log"]].concat());
            assert_eq!((code, output.lines().count()), (0, expected), "{isolation}: {said}");
        }
    }
}
