//! The advice about certificates works for each kind of server, although each has its own setting for a trust store.

use crate::common::batches::plain_batch;
use crate::common::fake_server;
use crate::common::mounted::has;
use crate::common::process::Run;
use crate::common::shown::ShownRecord;
use crate::connect::user::User;
use crate::security::provider::{TOKEN, broker, certificate, settings};

/// An answer that lists a bucket with an empty partition of the topic `orders`.
pub fn bucket_listing() -> String {
    let key = format!("<Key>d/orders-0/{:020}.log</Key>", 0);
    answer(&format!(
        "<ListBucketResult><IsTruncated>false</IsTruncated><Contents>{key}<Size>0</Size>\
         <LastModified>2026-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>"
    ))
}

fn answer(body: &str) -> String {
    format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// Runs a command with a server that gives `answer` over TLS: without certificates, with the wrong ones, and as advised.
/// `prepare` gets the server's port, and returns the arguments.
fn follow_the_advice(answer: &str, expected: &str, prepare: impl Fn(&mut User, u16) -> String) {
    if !has("openssl") {
        return;
    }
    for (trusted, cause) in [
        ("none.pem", Some("this system has no certificates to trust")),
        ("other.pem", Some("lacks the issuer's certificate")),
        ("server.pem", None),
    ] {
        let mut user = User::new();
        let tls = certificate(user.home(), "server", "IP:127.0.0.1");
        certificate(user.home(), "other", "IP:127.0.0.1");
        user.write("none.pem", "");
        let (port, _) = fake_server::start(vec![answer.to_owned(); 9], Some(tls));
        let words = prepare(&mut user, port);
        // The variable replaces the system's certificates.
        let (code, output, said) =
            user.topicfs().env("SSL_CERT_FILE", trusted).args(words.split(' ')).outcome();
        match cause {
            Some(cause) => assert!(
                code != 0 && said.contains(cause) && said.contains("set SSL_CERT_FILE"),
                "{code}: {said}"
            ),
            None => assert!(code == 0 && output.contains(expected), "{code}: {output}{said}"),
        }
    }
}

#[test]
fn a_bucket_is_trusted_as_advised() {
    follow_the_advice(&bucket_listing(), "orders", |_, port| {
        format!("ls s3://logs/d -o s3.anonymous,s3.endpoint=https://127.0.0.1:{port}")
    });
}

#[test]
fn the_token_service_of_aws_is_trusted_as_advised() {
    let credentials = answer(
        "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
         <AccessKeyId>ROLE0123456789ABCDEF</AccessKeyId><SecretAccessKey>b</SecretAccessKey>\
         <SessionToken>s</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration>\
         </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>",
    );
    follow_the_advice(&credentials, "orders", |user, port| {
        user.write("token", "pod-secret");
        user.variables = vec![
            ("AWS_REGION", "eu-west-1".to_owned()),
            ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/reader".to_owned()),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", "token".to_owned()),
            ("AWS_ENDPOINT_URL_STS", format!("https://127.0.0.1:{port}")),
        ];
        let (bucket, _) = fake_server::start(vec![bucket_listing(); 9], None);
        format!("ls s3://logs/d -o s3.endpoint=http://127.0.0.1:{bucket}")
    });
}

#[test]
fn an_identity_provider_is_trusted_as_advised() {
    let broker = broker();
    follow_the_advice(TOKEN, "orders", |user, port| {
        user.write("client.properties", &settings(&broker, &format!("https://127.0.0.1:{port}")));
        "ls client.properties".to_owned()
    });
}

#[test]
fn a_registry_is_trusted_as_advised() {
    follow_the_advice(&answer(r#"{"schema":"\"string\""}"#), r#""tea""#, |user, port| {
        // Avro's string with the schema id 1.
        let batch = plain_batch([ShownRecord::new(0, 0, b"\0\0\0\0\x01\x06tea".to_vec())]);
        std::fs::write(user.write(&format!("data/t-0/{:020}.log", 0), ""), batch).unwrap();
        format!("cat data t/0@decoded/log -o schema_registry=https://127.0.0.1:{port}")
    });
}
