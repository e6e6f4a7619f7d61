//! Requests to an identity provider: its certificate, proxies, and answers that can't be used.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use kafka_protocol::messages::{ApiKey, SaslAuthenticateResponse, SaslHandshakeResponse};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::common::fake_broker::{FakeBroker, metadata, versions};
use crate::common::fake_server;
use crate::common::mounted::{has, topicfs};

pub const TOKEN: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
                         3\r\n{\"a\r\n17\r\nccess_token\":\"hunter3\"}\r\n0\r\n\r\n";

/// Starts a broker that accepts any token.
pub fn broker() -> FakeBroker {
    FakeBroker::start(|request| match request.api {
        ApiKey::ApiVersions => request.answer(&versions(&[
            (ApiKey::Metadata, 0, 12),
            (ApiKey::SaslHandshake, 1, 1),
            (ApiKey::SaslAuthenticate, 0, 1),
        ])),
        ApiKey::SaslHandshake => request.answer(&SaslHandshakeResponse::default()),
        ApiKey::SaslAuthenticate => request.answer(&SaslAuthenticateResponse::default()),
        _ => request.answer(&metadata(&[(1, request.port)], &[1])),
    })
}

/// A `client.properties` for a broker and the URL of a provider.
pub fn settings(broker: &FakeBroker, url: &str) -> String {
    format!(
        "bootstrap.servers={}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
         sasl.jaas.config=M required clientId=a clientSecret=hunter2;\n\
         sasl.oauthbearer.token.endpoint.url={url}?key=hunter2\n",
        broker.address
    )
}

/// Makes `NAME.pem` for a host, and returns the configuration of a server that shows it.
pub fn certificate(directory: &Path, name: &str, alternative_name: &str) -> Arc<ServerConfig> {
    let script = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $0.key -out $0.pem \
                  -subj /CN=$0 -addext subjectAltName=$1 -addext basicConstraints=CA:FALSE";
    let made =
        Command::new("sh").args(["-ec", script, name, alternative_name]).current_dir(directory).output();
    assert!(made.as_ref().unwrap().status.success(), "{made:?}");
    let certificate = CertificateDer::from_pem_file(directory.join(format!("{name}.pem"))).unwrap();
    let key = PrivateKeyDer::from_pem_file(directory.join(format!("{name}.key"))).unwrap();
    #[expect(deprecated, reason = "topicfs is built with the provider ring")]
    let builder = ServerConfig::builder();
    Arc::new(builder.with_no_client_auth().with_single_cert(vec![certificate], key).unwrap())
}

/// Lists the topics. Returns the messages, which are empty after a success.
fn list(directory: &Path, settings: &str) -> String {
    fs::write(directory.join("client.properties"), settings).unwrap();
    let mut ls = topicfs();
    // These values would be refused, but proxies don't apply to the loopback interface.
    ls.envs([("http_proxy", "/"), ("https_proxy", "/"), ("ALL_PROXY", "/"), ("RUST_LOG", "warn")]);
    let output = ls.args(["ls", "client.properties"]).current_dir(directory).output().unwrap();
    let messages = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.success(), messages.is_empty(), "{messages}");
    assert!(!messages.contains("hunter"), "{messages}");
    messages
}

#[test]
fn the_providers_certificate_is_checked_with_its_own_trust_store() {
    if !has("openssl") {
        return;
    }
    let (directory, broker) = (tempfile::tempdir().unwrap(), broker());
    let own = certificate(directory.path(), "own", "IP:127.0.0.1");
    let misnamed = certificate(directory.path(), "misnamed", "DNS:other.test");
    for (shown, trusted, expected) in [
        (&own, "own", None),
        (&own, "misnamed", Some("The trust store lacks the issuer's certificate")),
        (&misnamed, "misnamed", Some("certificate is only valid for DnsName(\"other.test\")")),
    ] {
        let (port, requests) = fake_server::start(vec![TOKEN.to_owned()], Some(shown.clone()));
        let settings = settings(&broker, &format!("https://127.0.0.1:{port}"));
        let messages = list(directory.path(), &format!("{settings}https.ca.location={trusted}.pem"));
        assert!(expected.map_or(messages.is_empty(), |text| messages.contains(text)), "{messages}");
        let first_line = requests.try_recv().ok().map(|request| request.lines().next().unwrap().to_owned());
        assert_eq!(first_line.as_deref(), expected.is_none().then_some("POST /?key=hunter2 HTTP/1.1"));
    }
}

#[test]
#[ignore = "waits for a time limit"]
fn bad_answers_are_named_and_not_quoted() {
    let (directory, broker) = (tempfile::tempdir().unwrap(), broker());
    let (elsewhere, redirected) = fake_server::start(vec![TOKEN.to_owned()], None);
    let redirect =
        |status| format!("HTTP/1.1 {status} Moved\r\nLocation: http://127.0.0.1:{elsewhere}/\r\n\r\n");
    for (answer, expected) in [
        (redirect(302), "HTTP status 302"),
        (redirect(307), "HTTP status 307"),
        ("hunter3\r\n\r\n".to_owned(), "the answer is not HTTP"),
        ("HTTP/1.1 200 OK\r\nContent-Length: hunter3\r\n\r\n".to_owned(), "the answer is not HTTP"),
        ("HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nhunter3".to_owned(), "the answer is cut off"),
        (TOKEN.replace("0\r\n\r\n", ""), "the answer is cut off"),
        (format!("HTTP/1.1 200 OK\r\n\r\n{}", "hunter3 ".repeat(1 << 18)), "the answer is larger than 1 MiB"),
    ] {
        // An answer that is cut off is requested again until the time limit.
        let (count, limit) =
            if expected.ends_with("cut off") { (20, "request.timeout.ms=8000") } else { (1, "") };
        let url = format!("http://127.0.0.1:{}/token", fake_server::start(vec![answer; count], None).0);
        let messages = list(directory.path(), &(settings(&broker, &url) + limit));
        assert!(messages.contains(&format!("POST {url}: {expected}")), "{messages}");
    }
    assert!(redirected.try_recv().is_err());
}

#[test]
fn a_silent_provider_ends_at_the_time_limit() {
    let (directory, broker) = (tempfile::tempdir().unwrap(), broker());
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let settings = settings(&broker, &format!("http://{}/token", silent.local_addr().unwrap()));
    let messages = list(directory.path(), &format!("{settings}request.timeout.ms=500"));
    assert!(messages.contains("in time"), "{messages}");
}
