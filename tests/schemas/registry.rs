//! A registry over HTTP: its logins, its outages, and what is never asked of it. `real` has the tests with a real one.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde_json::json;

use super::fixture::{Data, ORDER, ORDER_JSON, hex, order, value, version};
use crate::common::kafka::free_ports;
use crate::common::model::Numbers;
use crate::common::mounted::{self, Mounted, has, wait_until};
use crate::common::process::Run;
use crate::common::shown::ShownRecord;

/// Its thread ends with the tests.
pub(super) struct Registry {
    pub(super) port: u16,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// By path, without the query.
    answers: BTreeMap<String, String>,
    /// The status of all answers, if the registry is down. With 0 it doesn't answer.
    outage: Option<u16>,
    /// Whether a request with `?subject=` finds nothing.
    has_no_subjects: bool,
    /// Each with its headers.
    requests: Vec<String>,
    silent: Vec<TcpStream>,
}

impl Registry {
    /// Starts a registry that has [`ORDER`] as the schema 1.
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let registry = Self { port: listener.local_addr().unwrap().port(), state: Arc::default() };
        registry.answer("/schemas/ids/1", &json!({"schema": ORDER}).to_string());
        let state = registry.state.clone();
        std::thread::spawn(move || listener.incoming().flatten().for_each(|stream| serve(stream, &state)));
        registry
    }

    pub(super) fn answer(&self, path: &str, body: &str) {
        self.state().answers.insert(path.to_owned(), body.to_owned());
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.state().requests)
    }

    pub(super) fn option(&self) -> String {
        format!("schema_registry=http://127.0.0.1:{}", self.port)
    }
}

fn serve(mut stream: TcpStream, state: &Mutex<State>) {
    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let request = lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
    let mut state = state.lock();
    let body = request.split([' ', '?']).nth(1).and_then(|path| state.answers.get(path)).cloned();
    let body = body.filter(|_| !(state.has_no_subjects && request.contains("?subject=")));
    state.requests.push(request);
    match state.outage.unwrap_or(if body.is_some() { 200 } else { 404 }) {
        0 => state.silent.push(stream),
        status => {
            drop(write!(stream, "HTTP/1.1 {status} X\r\n\r\n{}", body.unwrap_or_else(|| "a-secret".into())));
        }
    }
}

fn orders() -> Data {
    let data = Data::new();
    data.partition("t-0", [order(1)]);
    data
}

#[test]
fn references_are_followed_and_answers_are_kept_on_disk() {
    if !has("jq") {
        return;
    }
    let (data, registry) = (Data::new(), Registry::start());
    let references = json!([{"name": "shop.Order", "subject": "a/b", "version": 3}]);
    registry.answer(
        "/schemas/guids/00000000-0000-0000-0000-00000000000a",
        &json!({"schema": "\"shop.Order\"", "references": references}).to_string(),
    );
    registry.answer("/subjects/a%2Fb/versions/3", &json!({"schema": ORDER}).to_string());
    let header = (b"__value_schema_id".into(), Some(hex(&format!("01{:032x}", 10))));
    data.partition(
        "t-0",
        [order(1), ShownRecord { headers: vec![header], ..value(hex("0261 0206 04ff6a")) }],
    );
    let options = format!("-o {}", registry.option());
    assert_eq!(data.query(&options, ".value_json"), [ORDER_JSON; 2]);
    let requests = registry.take_requests().join("\n");
    assert!(
        requests.contains("GET /schemas/ids/1?subject=t-value ")
            && requests.contains("/versions/3?deleted=true "),
        "{requests}"
    );
    registry.state().outage = Some(503);
    assert_eq!(
        data.output(&format!("cat {options} data t/0@decoded/log")),
        format!("{ORDER_JSON}\n").repeat(2)
    );

    // An old answer is renewed, and stands in if that fails.
    let age = || {
        for path in std::fs::read_dir(data.path("cache")).unwrap().map(|entry| entry.unwrap().path()) {
            let mut bytes = std::fs::read(&path).unwrap();
            bytes[12..20].fill(0);
            let crc = crc32c::crc32c(&bytes[12..]);
            bytes[8..12].copy_from_slice(&crc.to_be_bytes());
            std::fs::write(path, bytes).unwrap();
        }
    };
    age();
    for outage in [503, 404] {
        registry.state().outage = Some(outage);
        assert_eq!(data.query(&options, ".value_json"), [ORDER_JSON; 2]);
    }
    registry.state().outage = None;
    registry.answer("/schemas/ids/1", &json!({"schema": ORDER.replace("\"id\"", "\"new\"")}).to_string());
    assert_eq!(data.query(&options, ".value_json.new"), ["\"a\"", "null"]);
}

#[test]
#[ignore = "waits for a time limit"]
fn a_schema_that_the_subject_lacks_is_kept_too() {
    if !has("jq") {
        return;
    }
    let (data, registry) = (orders(), Registry::start());
    registry.state().has_no_subjects = true;
    for outage in [None, Some(503)] {
        registry.state().outage = outage;
        assert_eq!(data.query(&format!("-o {}", registry.option()), ".value_json"), [ORDER_JSON]);
    }
}

#[test]
fn a_listing_asks_nothing() {
    let (data, registry) = (orders(), Registry::start());
    let options = format!("{},value=decoded,listing=full", registry.option());
    let listed = data
        .output(&format!("ls -o {options} -l data t/0 t/0@decoded t/all@decoded t/0/by-segment t/schemas"));
    assert!(listed.ends_with(" 1\n"), "{listed}");
    let Some(mount) = Mounted::with(data.path("data"), &options) else { return };
    let walk = "command ls -lR . t/0@decoded t/all@decoded t/schemas && find . t/0@decoded -size +0 && command cat t/0/{info,problems} && du . && stat t/0@decoded/log t/all/head-1";
    data.output(&format!("cd {} && {walk}", mount.point().display()));
    assert_eq!(registry.take_requests(), [""; 0]);
    assert_eq!(mounted::read(&mount.path("t/schemas/1")), format!("{ORDER}\n").as_bytes());
    assert_eq!(mounted::names(&mount.path("t/schemas")), ["1.avsc"]);
    assert_eq!(registry.take_requests().len(), 1);
}

#[test]
#[ignore = "waits for a time limit"]
fn an_outage_fails_decoded_files_and_leaves_the_others() {
    let (data, registry) = (Data::new(), Registry::start());
    data.partition("t-0", (1..=30).flat_map(|id| vec![order(id); 100]));
    let as_today = data.output("cat data t/0/log.jsonl");
    for (outage, cause) in [
        (503, "HTTP status 503"),
        (401, "check basic.auth.user.info"),
        (200, "the response is not a schema"),
        (0, "there was no answer in time"),
    ] {
        *registry.state() = State { outage: Some(outage), ..State::default() };
        let options = format!("-o {},cluster_timeout=1s", registry.option());
        for file in ["t/0@decoded/log", "t/all@decoded/tail-1.jsonl", "-o value=decoded t/0/by-offset/0.txt"]
        {
            let said = data.failure(&format!("cat {options} data {file}"));
            assert!(
                said.contains(cause)
                    && said.contains("the registry http://127.0.0.1")
                    && !said.contains("secret"),
                "{said}"
            );
        }
        registry.take_requests();
        let (code, output, said) = data.run(&format!(
            "cat {options} data t/0/{}",
            if outage == 503 { "head-1.jsonl" } else { "log.jsonl" }
        ));
        assert!(
            code == 0 && as_today.starts_with(&output) && said.lines().count() == 1 && said.contains(cause),
            "{said}"
        );
        assert!(outage != 0 || registry.take_requests().len() < 5, "each schema has waited");
    }
}

#[test]
fn an_outage_makes_a_search_incomplete_even_if_it_ignores_missing_schemas() {
    let (data, registry) = (orders(), Registry::start());
    registry.state().outage = Some(500);
    let (code, output, said) = data.run(&format!(
        "topicfs grep --ignore-missing-schemas -o {},cache_dir=$PWD/cache count data t",
        registry.option()
    ));
    assert!(code == 2 && output.is_empty() && said.contains("HTTP status 500"), "{code} {said}");
    assert!(!said.contains("binary data"), "{said}");
}

#[test]
fn a_bookmark_stays_before_the_records_of_an_outage() {
    let data = orders();
    let registry = Registry::start();
    let cat =
        format!("topicfs cat --json --bookmark mark -o {},cache_dir=$PWD/cache data t", registry.option());
    registry.state().outage = Some(500);
    assert_eq!(data.run(&cat).0, 1);
    registry.state().outage = None;
    assert!(data.run(&cat).1.contains(ORDER_JSON));
}

#[test]
fn a_mount_decodes_again_after_an_outage_and_open_files_keep_their_bytes() {
    let (data, registry) = (orders(), Registry::start());
    let Some(mount) = Mounted::with(data.path("data"), &registry.option()) else { return };
    registry.state().outage = Some(500);
    assert_eq!(std::fs::read(mount.path("t/0@decoded/log")).unwrap_err().raw_os_error(), Some(libc::EIO));
    let plain = mounted::read(&mount.path("t/0/log.jsonl"));
    assert_eq!(plain, data.output("cat data t/0/log.jsonl").as_bytes());
    for name in ["t/0/problems", ".topicfs/problems"] {
        let problems = std::fs::read_to_string(mount.path(name)).unwrap();
        assert_eq!(
            problems
                .lines()
                .filter(|line| line.contains("\tnot-decoded\t") && line.ends_with("HTTP status 500"))
                .count(),
            2,
            "{problems}"
        );
    }
    registry.state().outage = None;
    wait_until("the pause after the outage ends", || std::fs::read(mount.path("t/0@decoded/log")).is_ok());
    assert_eq!(mounted::read(&mount.path("t/0@decoded/log")), format!("{ORDER_JSON}\n").as_bytes());
    assert_eq!(mounted::read(&mount.path("t/0/log.jsonl")), plain);
}

#[test]
#[ignore = "waits for a time limit"]
fn the_topic_of_schemas_stands_in_for_the_registry() {
    let (data, registry) = (orders(), Registry::start());
    data.register(&[version("t-value", 1, 1, ORDER, &json!({}))]);
    for outage in [404, 502] {
        registry.state().outage = Some(outage);
        assert_eq!(
            data.output(&format!("cat -o {} data t/0@decoded/log", registry.option())),
            format!("{ORDER_JSON}\n")
        );
    }
}

#[test]
fn random_bytes_cost_few_requests_and_hide_no_schema() {
    if !has("jq") {
        return;
    }
    let (data, registry, mut numbers) = (Data::new(), Registry::start(), Numbers::new(1));
    let random = |n: usize| {
        value(
            [(n % 2) as u8, 1]
                .into_iter()
                .chain((0..30).map(|_| numbers.below(256) as u8))
                .collect::<Vec<_>>(),
        )
    };
    data.partition("t-0", (0..5000).map(random).chain([order(1)]));
    let (code, output, said) = data.run(&format!(
        "cat -o {} data t/0/log.jsonl | jq -c 'select(.value_json).offset'",
        registry.option()
    ));
    assert_eq!((code, &*output, &*said), (0, "5000\n", ""));
    assert!(registry.take_requests().len() <= 33);
}

#[test]
fn the_clients_file_has_the_address_and_the_login() {
    if !has("jq") {
        return;
    }
    let (data, registry) = (orders(), Registry::start());
    registry.answer("/token", r#"{"access_token":"issued"}"#);
    let ([closed], address) = (free_ports(), format!("127.0.0.1:{}", registry.port));
    let (url, basic) =
        (format!("schema.registry.url=http://{address}"), "authorization: Basic YW5uOmEtc2VjcmV0");
    let jaas =
        "security.protocol=SASL_SSL\nsasl.jaas.config=M required username=\"ann\" password=\"a-secret\";";
    let oauth = format!(
        "bearer.auth.issuer.endpoint.url=http://{address}/token\nbearer.auth.client.id=a\nbearer.auth.client.secret=b"
    );
    for (file, options, header) in [
        (
            format!("{url}\nbasic.auth.credentials.source=USER_INFO\nbasic.auth.user.info=ann:a-secret"),
            "",
            basic,
        ),
        (
            format!("schema.registry.url=http://127.0.0.1:{closed}, http://ann:a%2Dsecret@{address}/"),
            "",
            basic,
        ),
        (format!("{url}\nbasic.auth.credentials.source=SASL_INHERIT\n{jaas}"), "", basic),
        (
            format!(
                "spring.kafka.properties.{url}\nspring.kafka.properties.basic.auth.user.info=ann:a-secret"
            ),
            "",
            basic,
        ),
        (
            format!(
                "KAFKA_BROKERS=a\nSCHEMA_REGISTRY_URL=http://{address}\nSCHEMA_REGISTRY_BASIC_AUTH_USER_INFO='ann:a-secret'"
            ),
            "",
            basic,
        ),
        (
            format!("{url}\nbearer.auth.token=a-secret\nbearer.auth.logical.cluster=lsrc-1"),
            "",
            "target-sr-cluster: lsrc-1",
        ),
        (
            format!("{url}\nbearer.auth.credentials.source=OAUTHBEARER\n{oauth}"),
            "",
            "authorization: Bearer issued",
        ),
        (
            format!("schema.registry.url=http://127.0.0.1:{closed}"),
            &format!("-o connect_to=127.0.0.1:{closed}={address}"),
            "GET /schemas/ids/1",
        ),
    ] {
        data.write("client.properties", &file);
        let ran = data.run(&format!(
            "rm -rf cache; cat --command-config client.properties {options} data t/0@decoded/log"
        ));
        assert_eq!(ran, (0, format!("{ORDER_JSON}\n"), String::new()), "{file}");
        assert!(registry.take_requests().last().unwrap().contains(header), "{file}");
    }
    data.write("client.properties", format!("{url}\nbasic.auth.credentials.source=a-secret"));
    let said = data.failure("cat --command-config client.properties data t/0@decoded/log");
    assert!(
        said.contains("basic.auth.credentials.source: expected USER_INFO") && !said.contains("a-secret"),
        "{said}"
    );
    assert_eq!(data.query("--command-config client.properties", ".offset"), ["0"]);
    let said = data.failure(&format!("cat -o schema_registry=http://ann:a-secret@{address} data t/0/log"));
    assert!(said.contains("basic.auth.user.info") && !said.contains("a-secret"), "{said}");
}

#[test]
fn tls_has_the_registrys_own_stores() {
    if !mounted::has("socat") || !mounted::has("openssl") {
        return;
    }
    let (data, registry, [port]) = (orders(), Registry::start(), free_ports());
    let request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost";
    data.output(&format!("for name in server client; do {request} -keyout $name.key -out $name.pem; done"));
    let listen = format!(
        "OPENSSL-LISTEN:{port},bind=127.0.0.1,fork,reuseaddr,cert=server.pem,key=server.key,cafile=client.pem"
    );
    let mut socat = Command::new("socat");
    let _socat = socat
        .args(["-lf", "socat.log", &listen, &format!("TCP:127.0.0.1:{}", registry.port)])
        .current_dir(data.path(""))
        .start();
    wait_until("socat listens", || TcpStream::connect(("127.0.0.1", port)).is_ok());
    let mut file = format!("schema.registry.url=https://localhost:{port}\nssl.ca.location=server.pem\n");
    for lines in [
        "schema.registry.ssl.ca.location=server.pem\n",
        "schema.registry.ssl.certificate.location=client.pem\nschema.registry.ssl.key.location=client.key",
    ] {
        data.write("client.properties", &file);
        assert!(
            data.failure("cat --command-config client.properties data t/0@decoded/log")
                .contains("the registry https://localhost")
        );
        file += lines;
    }
    data.write("client.properties", &file);
    assert_eq!(
        data.output("cat --command-config client.properties data t/0@decoded/log"),
        format!("{ORDER_JSON}\n")
    );
}
