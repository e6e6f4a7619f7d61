//! The roots and logins of Apicurio's and Confluent's registries, with stand-ins.

use super::web::{Web, reply};
use crate::common::batches::plain_batch;
use crate::common::shown::ShownRecord;
use crate::connect::user::User;

const SCHEMA: &str = r#"{"type":"record","name":"R","fields":[{"name":"city","type":"string"}]}"#;
pub const DECODED: &str = "{\"city\":\"Oslo\"}\n";

/// Answers as a registry in which each id is one schema.
pub fn registry(request: &str) -> Vec<u8> {
    match request {
        _ if request.contains("/references") => reply("200 OK", "[]"),
        _ if request.contains("/registry/v2/") => reply("200 OK", SCHEMA),
        _ => reply("200 OK", serde_json::json!({"schema": SCHEMA}).to_string()),
    }
}

/// Decodes one record with these settings. Returns the exit code, the output and the messages.
pub fn decode(settings: &str) -> (i32, String, String) {
    let user = User::new();
    let segment = user.write(&format!("d/t-0/{:020}.log", 0), "");
    std::fs::write(segment, plain_batch([ShownRecord::new(0, 0, b"\0\0\0\0\x07\x08Oslo".to_vec())])).unwrap();
    user.write("client.properties", settings);
    user.cat(&["-ocluster_timeout=50s", "--command-config", "client.properties", "d", "t/0@decoded/log"])
}

#[test]
fn either_url_works_with_the_releases_of_apicurio_that_serve_it() {
    for (given, served) in [("v2", "ccompat/v6"), ("v2", "ccompat/v7"), ("v3", "ccompat/v7")] {
        let server =
            Web::start(move |request, _| match request.contains("ccompat") && !request.contains(served) {
                true => reply("404 Not Found", "<html>"),
                false => registry(request),
            });
        let (code, output, said) =
            decode(&format!("apicurio.registry.url={}/apis/registry/{given}/", server.url));
        assert_eq!((code, &*output), (0, DECODED), "{given} {served}: {said}");
    }
}

#[test]
fn each_clients_keys_log_in() {
    let inherit = "bearer.auth.credentials.source=SASL_OAUTHBEARER_INHERIT\nsasl.oauthbearer.token.endpoint.url=URL/token\n\
                   sasl.oauthbearer.client.id=ann\nsasl.oauthbearer.client.secret=pw\nsasl.oauthbearer.extensions=logicalCluster=a, identityPoolId=pool-9";
    const BASIC: &str = "authorization: Basic YW5uOnB3";
    for (settings, header) in [
        ("apicurio.registry.auth.username=ann\napicurio.registry.auth.password=pw", BASIC),
        ("apicurio.auth.username=ann\napicurio.auth.password=pw", BASIC),
        (
            "apicurio.registry.auth.service.token.endpoint=URL/token\napicurio.registry.auth.client.id=ann\napicurio.registry.auth.client.secret=pw",
            "Bearer /token",
        ),
        (
            "apicurio.auth.service.url=URL\napicurio.auth.realm=r\napicurio.auth.client.id=ann\napicurio.auth.client.secret=pw",
            "Bearer /realms/r/protocol/openid-connect/token",
        ),
        (inherit, "confluent-identity-pool-id: pool-9"),
        (&format!("{inherit}\nbearer.auth.identity.pool.id=own"), "confluent-identity-pool-id: own"),
    ] {
        let server = Web::start(move |request, _| {
            match request.strip_prefix("POST ").and_then(|rest| rest.split_once(' ')) {
                Some((path, _)) if request.contains(BASIC) => {
                    reply("200 OK", format!(r#"{{"access_token":"{path}"}}"#))
                }
                None if request.contains(header) => registry(request),
                _ => reply("401 Unauthorized", ""),
            }
        });
        let (code, output, said) =
            decode(&format!("schema.registry.url=URL\n{settings}").replace("URL", &server.url));
        assert_eq!((code, &*output), (0, DECODED), "{settings}: {said}");
    }
}
