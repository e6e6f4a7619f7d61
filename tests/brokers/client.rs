//! Compares what the Kafka client returns with the files of the broker that it asks, and with what Kafka's own
//! clients say.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use crate::common::kafka::{Broker, JVM_OPTIONS, Kafka, classes, free_ports};
use crate::common::mounted::{has, wait_until};
use crate::common::{fake_server, shown};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use topicfs::internals::client::{
    At, Cluster, Config, ConfigSource, ErrorKind, FetchOptions, Fetched, Isolation, Partial, Settings,
};
use topicfs::internals::fs::mounted::Fs;
use topicfs::internals::opened::options::Options;
use topicfs::internals::units::{Offset, Timestamp, TopicPartition};

/// A broker whose internal topics have few partitions and one replica.
const PROPERTIES: &str = "offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\n\
                          transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
                          transaction.state.log.min.isr=1\ngroup.initial.rebalance.delay.ms=0\n";

fn partition(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition { topic: topic.to_owned(), partition }
}

fn cluster(broker: &Broker) -> Cluster {
    Cluster::new(Settings::from_address(&format!("kafka://{}", broker.boot)).unwrap())
}

/// The complete batches of an answer, and the offset after them.
fn complete_batches(records: &[u8], from: Offset) -> (&[u8], Offset) {
    let (mut end, mut next) = (0, from);
    while let Some(header) = records.get(end..end + 61) {
        let number = |at: usize| i32::from_be_bytes(header[at..at + 4].try_into().unwrap());
        let len = 12 + usize::try_from(number(8)).unwrap();
        if records.len() < end + len {
            break;
        }
        next = Offset(i64::from_be_bytes(header[..8].try_into().unwrap()) + i64::from(number(23)) + 1);
        end += len;
    }
    (&records[..end], next)
}

/// All batches of a partition, fetched in pieces of `max_bytes`.
fn read_all(cluster: &Cluster, partition: &TopicPartition, max_bytes: i32) -> Vec<u8> {
    let options = FetchOptions { max_bytes, ..FetchOptions::default() };
    let (mut bytes, mut from) = (Vec::new(), Offset(0));
    loop {
        let fetched = cluster.fetch(partition, from, options).unwrap();
        let (batches, next) = complete_batches(&fetched.records, from);
        bytes.extend_from_slice(batches);
        if next == from {
            assert_eq!(from, fetched.high_watermark);
            return bytes;
        }
        from = next;
    }
}

/// The bytes of all segments of a partition.
fn segments(directory: &Path) -> Vec<u8> {
    let files = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut logs: Vec<_> = files.filter(|path| path.extension().is_some_and(|kind| kind == "log")).collect();
    logs.sort();
    logs.iter().flat_map(|path| fs::read(path).unwrap()).collect()
}

#[test]
#[ignore = "needs a JVM"]
fn fetched_batches_equal_the_brokers_files() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    // The records are from 2023: retention would delete them.
    let created = kafka.run(&["create", &boot, "orders", "1,1", "retention.ms=-1"]);
    kafka.run(&["produce", &boot, "orders", "30"]);
    kafka.run(&["transact", &boot, "orders", "5"]);
    let cluster = cluster(&broker);
    let orders = partition("orders", 0);

    let metadata = cluster.metadata().unwrap();
    assert_eq!(metadata.cluster_id.as_deref(), Some("topicfsTopicfsTopicfsQ"));
    assert_eq!(
        metadata.brokers.iter().map(topicfs::internals::client::Broker::address).collect::<Vec<_>>(),
        [boot.as_str()]
    );
    let topic = metadata.topic("orders").unwrap();
    assert_eq!(topic.id.unwrap().to_string(), created["id"]);
    assert!(!topic.is_internal && topic.error.is_none() && topic.partitions.len() == 2);
    assert!(topic.partitions.iter().all(|one| (one.leader, one.isr.as_slice()) == (Some(1), &[1])));
    assert!(metadata.topic("__transaction_state").unwrap().is_internal);

    // The broker writes the last marker after it has confirmed the transaction.
    wait_until("the transaction ends", || {
        cluster.offset(&orders, At::Committed) == cluster.offset(&orders, At::End)
    });
    let stored = segments(&broker.data().join("orders-0"));
    for max_bytes in [1, 300, 1_000_000] {
        let read = read_all(&cluster, &orders, max_bytes);
        assert!(read == stored, "{max_bytes}: {} bytes instead of {}", read.len(), stored.len());
    }

    let expected = kafka.run(&["offsets", &boot, "orders"]);
    let offset = |at| cluster.offset(&orders, at).unwrap().map(|(offset, _)| offset.0);
    assert_eq!(offset(At::Start), expected["earliest"].as_i64());
    assert_eq!(offset(At::End), expected["latest"].as_i64());
    assert_eq!(offset(At::Committed), expected["latest"].as_i64());
    let time = Timestamp(1_700_000_000_007);
    assert_eq!(cluster.offset(&orders, At::Time(time)), Ok(Some((Offset(7), time))));
    assert_eq!(cluster.offset(&orders, At::Time(Timestamp(i64::MAX))), Ok(None));
    let many = cluster.offsets(&[partition("orders", 1), partition("nothing", 0), orders.clone()], At::End);
    assert_eq!(many[0], Ok(Some((Offset(0), Timestamp::NONE))));
    assert_eq!(many[1].as_ref().unwrap_err().kind(), ErrorKind::Gone);
    assert_eq!(many[2].as_ref().unwrap().unwrap().0.0, expected["latest"]);

    let options = FetchOptions { isolation: Isolation::ReadCommitted, ..FetchOptions::default() };
    let Fetched { aborted, log_start, last_stable, high_watermark, .. } =
        cluster.fetch(&orders, Offset(36), options).unwrap();
    // The aborted transaction follows 30 records, 5 committed records and their marker.
    assert_eq!(aborted.iter().map(|(_, first)| *first).collect::<Vec<_>>(), [Offset(36)]);
    assert_eq!((log_start, last_stable), (Offset(0), high_watermark));

    let beyond = cluster.fetch(&orders, Offset(1_000), FetchOptions::default()).unwrap_err();
    assert_eq!(beyond.kind(), ErrorKind::Gone);
    assert_eq!(beyond.to_string(), format!("broker {boot}: Fetch of orders-0: OFFSET_OUT_OF_RANGE"));
    let unknown = cluster.fetch(&partition("nothing", 0), Offset(0), FetchOptions::default()).unwrap_err();
    assert_eq!(unknown.to_string(), "Fetch of nothing-0: UNKNOWN_TOPIC_OR_PARTITION");

    // A fetch that waits at the broker holds up no other request, and ends with the next record.
    let wait = Duration::from_secs(120);
    let waiting = FetchOptions { wait, min_bytes: 1, ..FetchOptions::default() };
    let end = Offset(expected["latest"].as_i64().unwrap());
    let task = OnceLock::new();
    std::thread::scope(|scope| {
        let began = Instant::now();
        let fetch = scope.spawn(|| {
            task.set(Path::new("/proc").join(fs::read_link("/proc/thread-self").unwrap())).unwrap();
            cluster.fetch(&orders, end, waiting).unwrap()
        });
        wait_until("the fetch waits", || {
            fs::read_to_string(task.wait().join("stat")).unwrap().contains(") S ")
        });
        cluster.offset(&orders, At::End).unwrap();
        assert!(!fetch.is_finished());
        kafka.run(&["produce", &boot, "orders", "1"]);
        assert_eq!(complete_batches(&fetch.join().unwrap().records, end).1, end.next());
        assert!(began.elapsed() < wait);
    });
    broker.stop(&mut kafka);
    let error = cluster.with_timeout(Duration::from_millis(500)).offset(&orders, At::End).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unreachable, "{error}");
}

/// Runs a program of the JDK and panics if it fails.
fn run(program: &str, directory: &Path, words: &[&str]) {
    let output = Command::new(program).args(words).current_dir(directory).output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{program} {words:?}: {}", String::from_utf8_lossy(&text));
}

/// Makes a key with its own certificate, in a PKCS12 store and the certificate also as PEM, and a store that
/// trusts it.
fn make_key(directory: &Path, name: &str) {
    let (store, pem, trust) = (format!("{name}.p12"), format!("{name}.pem"), format!("trust-{name}.p12"));
    let password = ["-storepass", "store-secret"];
    let own = [&["-keystore", &store, "-alias", name][..], &password].concat();
    let subject = ["-dname", "CN=topicfs", "-ext", "san=ip:127.0.0.1", "-keyalg", "EC"];
    run("keytool", directory, &[&["-genkeypair"][..], &own, &subject].concat());
    run("keytool", directory, &[&["-exportcert", "-rfc", "-file", &pem][..], &own].concat());
    let import = ["-importcert", "-noprompt", "-file", &pem, "-alias", name, "-keystore"];
    run("keytool", directory, &[&import[..], &[&trust], &password].concat());
}

#[test]
#[ignore = "needs a JVM"]
fn kafkas_mechanisms_and_certificates_are_accepted() {
    let Some(mut kafka) = Kafka::start() else { return };
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path();
    make_key(directory, "broker");
    make_key(directory, "client");
    let [plain, ssl, sasl_ssl, controller] = free_ports();
    let listeners =
        format!("PLAINTEXT://127.0.0.1:{plain},SSL://127.0.0.1:{ssl},SASL_SSL://127.0.0.1:{sasl_ssl}");
    let store = |name: &str| directory.join(name).display().to_string();
    let module = "org.apache.kafka.common.security";
    let properties = format!(
        "{PROPERTIES}listeners={listeners},CONTROLLER://127.0.0.1:{controller}\nadvertised.listeners={listeners}\n\
         controller.quorum.voters=1@127.0.0.1:{controller}\nssl.keystore.location={}\n\
         ssl.keystore.password=store-secret\nssl.truststore.location={}\nssl.truststore.password=store-secret\n\
         listener.name.ssl.ssl.client.auth=required\nconnections.max.reauth.ms=60000\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL\n\
         sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER\n\
         listener.name.sasl_ssl.plain.sasl.jaas.config={module}.plain.PlainLoginModule required user_alice=\"a secret\" user_bob=b;\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:ANONYMOUS;User:CN=topicfs;User:alice\n\
         listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config={module}.scram.ScramLoginModule required;\n\
         listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={module}.scram.ScramLoginModule required;\n\
         listener.name.sasl_ssl.oauthbearer.sasl.jaas.config={module}.oauthbearer.OAuthBearerLoginModule required;\n",
        store("broker.p12"),
        store("trust-client.p12"),
    );
    let broker = Broker::with(&mut kafka, &properties);
    broker.start(&mut kafka);
    let boot = format!("127.0.0.1:{plain}");
    kafka.run(&["create", &boot, "orders", "1", "retention.ms=-1"]);
    let jars = classes().expect("Kafka has been started");
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let user = format!("{mechanism}=[password=a secret]");
        let alter = ["--alter", "--entity-type", "users", "--entity-name", "alice", "--add-config", &user];
        let command = ["-cp", &jars, "org.apache.kafka.tools.ConfigCommand", "--bootstrap-server", &boot];
        run("java", directory, &[&JVM_OPTIONS[..], &command, &alter].concat());
    }

    let connect = |port: u16, text: &str| {
        let text = format!("bootstrap.servers=127.0.0.1:{port}\n{text}");
        let cluster = Cluster::new(Settings::from_properties(&text, directory).unwrap());
        cluster
            .fetch(&partition("orders", 0), Offset(0), FetchOptions::default())
            .map(|found| found.records.len())
    };
    let trust = "ssl.truststore.location=trust-broker.p12\nssl.truststore.password=store-secret\n";
    let own = "ssl.keystore.location=client.p12\nssl.keystore.password=store-secret\n";
    assert_eq!(connect(ssl, &format!("security.protocol=SSL\n{trust}{own}")), Ok(0));
    let error = connect(ssl, &format!("security.protocol=SSL\n{trust}request.timeout.ms=3000")).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Authentication, "{error}");

    let java = |mechanism: &str, options: &str| {
        let jaas = format!("sasl.jaas.config=org.example.LoginModule required {options};");
        format!("security.protocol=SASL_SSL\n{trust}sasl.mechanism={mechanism}\n{jaas}\n")
    };
    let alice = "username=\"alice\" password=\"a secret\"";
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        assert_eq!(connect(sasl_ssl, &java(mechanism, alice)), Ok(0), "{mechanism}");
        let wrong = connect(sasl_ssl, &java(mechanism, "username=alice password=wrong-secret")).unwrap_err();
        assert_eq!(wrong.kind(), ErrorKind::Authentication, "{wrong}");
        assert!(!format!("{wrong} {wrong:?}").contains("secret"), "{wrong:?}");
        // The same with the names of librdkafka.
        let kcat = format!(
            "security.protocol=sasl_ssl\nssl.ca.location=broker.pem\nsasl.mechanisms={mechanism}\n\
             sasl.username=alice\nsasl.password=a secret"
        );
        assert_eq!(connect(sasl_ssl, &kcat), Ok(0), "{mechanism}");
    }
    let token = java("OAUTHBEARER", "unsecuredLoginStringClaim_sub=\"alice\"");
    assert_eq!(connect(sasl_ssl, &token), Ok(0));
    let unknown = connect(sasl_ssl, &java("PLAIN", alice).replace(trust, "ssl.ca.location=client.pem\n"));
    assert_eq!(unknown.unwrap_err().kind(), ErrorKind::Authentication);
    let without = connect(sasl_ssl, "").unwrap_err();
    assert!(without.to_string().contains("expects TLS"), "{without}");

    std::fs::create_dir(directory.join("certs")).unwrap();
    std::fs::copy(directory.join("broker.pem"), directory.join("certs/0a1b2c3d.0")).unwrap();
    assert_eq!(connect(sasl_ssl, &java("PLAIN", alice).replace(trust, "ssl.ca.location=certs\n")), Ok(0));
    let provider = format!("sasl.oauthbearer.token.endpoint.url={}\n", identity_provider());
    assert_eq!(
        connect(sasl_ssl, &(java("OAUTHBEARER", "clientId=a clientSecret=b extension_pool=7") + &provider)),
        Ok(0)
    );

    let by_name = format!("bootstrap.servers=localhost:{sasl_ssl}\n");
    let misnamed = connect(sasl_ssl, &(java("PLAIN", alice) + &by_name)).unwrap_err().to_string();
    let unchecked = "ssl.endpoint.identification.algorithm=none";
    assert!(misnamed.contains(unchecked), "{misnamed}");
    assert_eq!(connect(sasl_ssl, &(java("PLAIN", alice) + &by_name + unchecked)), Ok(0));

    let allow_bob = |operation: &str| {
        let command = ["-cp", &jars, "org.apache.kafka.tools.AclCommand", "--bootstrap-server", &boot];
        let acl = ["--add", "--allow-principal", "User:bob", "--operation", operation, "--topic", "orders"];
        run("java", directory, &[&JVM_OPTIONS[..], &command, &acl].concat());
    };
    let open = |user: &str| {
        let file = directory.join("client.properties");
        std::fs::write(&file, format!("bootstrap.servers=127.0.0.1:{sasl_ssl}\n{}", java("PLAIN", user)))
            .unwrap();
        shown::open(file.to_str().unwrap(), Options::default())
    };
    kafka.run(&["produce", &boot, "orders", "3"]);
    allow_bob("Describe");
    let bob = open("username=bob password=b");
    wait_until("bob sees the topic", || bob.resolve("orders").is_ok());
    assert_eq!(shown::read(&bob, "orders/0/offsets/latest"), b"3\n");
    let refused = bob.resolve("orders/0/by-offset/1").unwrap_err();
    assert!(refused.to_string().contains("Fetch of orders-0: TOPIC_AUTHORIZATION_FAILED"), "{refused}");
    assert_eq!(refused.errno(), libc::EACCES);
    allow_bob("Read");
    check_hidden_transaction(&boot, &open(alice), &bob);
    broker.stop(&mut kafka);
}

/// A running transaction isn't reported as hanging to a user who may read its topic, but not describe its id.
fn check_hidden_transaction(boot: &str, unrestricted: &Fs, restricted: &Fs) {
    if !has("kcat") {
        return;
    }
    let mut kcat = Command::new("kcat");
    kcat.args(["-P", "-b", boot, "-t", "orders", "-p", "0", "-X", "transactional.id=running"]);
    let mut kcat = kcat.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    // kcat sends nothing before its input buffer is full, and commits when the input ends.
    kcat.stdin.as_mut().unwrap().write_all("record\n".repeat(2000).as_bytes()).unwrap();
    let text = |fs: &Fs| String::from_utf8(shown::read(fs, "transactions.tsv")).unwrap();
    wait_until("the transaction is open", || text(restricted).contains("\torders-0\t"));
    assert!(text(restricted).ends_with("\torders-0\t-\t-\n"), "{}", text(restricted));
    assert!(text(unrestricted).ends_with("\torders-0\tno\t-\n"), "{}", text(unrestricted));
    assert_eq!(unrestricted.source.brokers().unwrap().sees_all_transactions(), Ok(true));
    assert!(kcat.wait().unwrap().success());
}

/// Starts a server that gives one unsigned token for alice, valid until 2100. Returns its URL.
fn identity_provider() -> String {
    let [header, claims] =
        [r#"{"alg":"none"}"#, r#"{"sub":"alice","exp":4102444800}"#].map(|json| URL_SAFE_NO_PAD.encode(json));
    let answer = format!("HTTP/1.1 200 OK\r\n\r\n{{\"access_token\":\"{header}.{claims}.\"}}");
    format!("http://127.0.0.1:{}/token", fake_server::start(vec![answer], None).0)
}

#[test]
#[ignore = "needs a JVM"]
fn admin_requests_agree_with_kafkas_admin_client() {
    let Some(mut kafka) = Kafka::start() else { return };
    let broker = Broker::with(&mut kafka, PROPERTIES);
    broker.start(&mut kafka);
    let boot = broker.boot.clone();
    let cluster = cluster(&broker);
    cluster.create_topic("orders", Some(2), None, &[("retention.ms", "-1")]).unwrap();
    let exists = cluster.create_topic("orders", Some(2), None, &[]).unwrap_err();
    assert!(exists.to_string().contains("CreateTopics of orders: TOPIC_ALREADY_EXISTS"), "{exists}");
    // Listing groups and transactions of a new cluster creates no internal topic.
    assert_eq!(cluster.groups().unwrap(), Partial { found: vec![], errors: vec![] });
    assert_eq!(cluster.transactions().unwrap(), Partial { found: vec![], errors: vec![] });
    let fresh = Cluster::new(cluster.settings().clone()).metadata().unwrap();
    assert_eq!(fresh.topics.iter().map(|topic| topic.name.as_str()).collect::<Vec<_>>(), ["orders"]);

    let expected = kafka.run(&["configs", &boot, "orders"]);
    let configs = cluster.configs("orders").unwrap();
    assert_eq!(configs.len(), expected.as_object().unwrap().len());
    for Config { name, value, source } in configs {
        let source = match source {
            ConfigSource::Topic => "DYNAMIC_TOPIC_CONFIG",
            ConfigSource::Broker => "DYNAMIC_BROKER_CONFIG",
            ConfigSource::AllBrokers => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            ConfigSource::File => "STATIC_BROKER_CONFIG",
            ConfigSource::Default => "DEFAULT_CONFIG",
            ConfigSource::Other(number) => panic!("{name}: {number}"),
        };
        assert_eq!(expected[&name], serde_json::json!([value, source]), "{name}");
    }
    assert_eq!(cluster.configs("nothing").unwrap_err().kind(), ErrorKind::Gone);

    // Copy the batches of one partition to the other, byte for byte but for the base offset.
    kafka.run(&["produce", &boot, "orders", "3"]);
    let (from, to) = (partition("orders", 0), partition("orders", 1));
    let (producer, epoch) = cluster.init_producer_id().unwrap();
    assert!(producer.0 >= 0 && epoch == 0);
    let batches = read_all(&cluster, &from, 1_000_000);
    let len = batches.len() / 3;
    for (index, batch) in (0..).zip(batches.chunks(len)) {
        assert_eq!(cluster.produce(&to, batch.to_vec().into()), Ok(Offset(index)));
    }
    // The broker recognises a batch that it has already, and repeats its offset.
    assert_eq!(cluster.produce(&to, batches[2 * len..].to_vec().into()), Ok(Offset(2)));
    assert!(read_all(&cluster, &to, 1_000_000) == batches);
    let damaged = cluster.produce(&to, batches[..len - 1].to_vec().into()).unwrap_err();
    assert!(damaged.code().is_some(), "{damaged}");
    let sizes = cluster.log_dirs(1).unwrap();
    let size = sizes.iter().find(|replica| replica.partition == from).unwrap();
    assert_eq!(size.size, u64::try_from(batches.len()).unwrap());
    assert_eq!(size.directory, broker.data().to_str().unwrap());
    let producers = cluster.producers(&from).unwrap();
    assert_eq!((producers.len(), producers[0].last_sequence, producers[0].transaction_start), (1, 2, None));

    for (name, kind) in [("old", "classic"), ("new", "consumer")] {
        kafka.run(&["join", &boot, name, kind, "orders", "3"]);
        let groups = cluster.groups().unwrap().found;
        let group = groups.iter().find(|group| group.name == name).unwrap();
        assert_eq!((group.kind.as_str(), group.coordinator), (kind, 1));
        let members = cluster.describe(group).unwrap().members;
        let mut assigned = members[0].assignment.clone();
        assigned.sort();
        assert_eq!((members.len(), assigned), (1, vec![from.clone(), to.clone()]));
        let committed = cluster.committed(group).unwrap();
        assert!(committed.iter().any(|one| one.offset == Offset(3)), "{committed:?}");
    }
    kafka.run(&["leave"]);
    kafka.run(&["transact", &boot, "orders", "1"]);
    let transactions = cluster.transactions().unwrap().found;
    assert_eq!((transactions.len(), transactions[0].id.as_str()), (1, "of-orders"));
    broker.stop(&mut kafka);
}
