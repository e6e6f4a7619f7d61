//! AWS's profiles and its services for credentials, with stand-ins for S3 and STS.

use super::web::{Web, reply};
use crate::common::batches::plain_batch;
use crate::common::shown::ShownRecord;
use crate::connect::user::{RECORD, User};

pub const SOURCE: &str = "s3://logs/d";
const ROLE: &str = "arn:aws:iam::123456789012:role/reader";

/// Answers as a bucket with the one record of the topic `t`.
pub fn bucket(request: &str) -> Vec<u8> {
    let segment = plain_batch([ShownRecord::new(0, 0, RECORD.trim_end().as_bytes().to_vec())]);
    if !request.starts_with("GET /logs/?") {
        return reply("200 OK", segment);
    }
    let object = format!(
        "<Key>d/t-0/{:020}.log</Key><Size>{}</Size><LastModified>2026-01-01T00:00:00Z</LastModified>",
        0,
        segment.len()
    );
    reply(
        "200 OK",
        format!(
            "<ListBucketResult><IsTruncated>false</IsTruncated><Contents>{object}</Contents></ListBucketResult>"
        ),
    )
}

/// Returns a user all of whose requests for AWS go to this server.
pub fn user_of(server: &Web) -> User {
    let mut user = User::new();
    user.variables = vec![("AWS_ENDPOINT_URL", server.url.clone()), ("AWS_REGION", "eu-west-1".to_owned())];
    user
}

fn sts(action: &str) -> Vec<u8> {
    let keys = "<AccessKeyId>ROLE0123456789ABCDEF</AccessKeyId><SecretAccessKey>role-secret</SecretAccessKey>\
                <SessionToken>s</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration>";
    reply(
        "200 OK",
        format!(
            "<{action}Response><{action}Result><Credentials>{keys}</Credentials></{action}Result></{action}Response>"
        ),
    )
}

fn keys(more: &str) -> String {
    format!(r#"{{"Version":1,"AccessKeyId":"PROGRAM","SecretAccessKey":"my-secret"{more}}}"#)
}

#[test]
fn keys_may_be_indented_and_have_a_colon_as_for_boto3() {
    for (indent, separator) in [("", "="), ("  ", " = "), ("\t", ": ")] {
        let server = Web::start(|request, _| bucket(request));
        let mut user = user_of(&server);
        user.variables.retain(|(name, _)| *name != "AWS_REGION");
        let write = |file: &str, pairs: &[(&str, &str)]| {
            let lines = pairs.iter().map(|(key, value)| format!("{indent}{key}{separator}{value}\r\n"));
            user.write(file, &format!("{indent}[default]\r\n{}", String::from_iter(lines)));
        };
        write(".aws/config", &[("output", "json"), ("region", "eu-north-1")]);
        write(".aws/credentials", &[("aws_access_key_id", "OWN"), ("aws_secret_access_key", "a:b=c")]);
        user.reads(&[SOURCE]);
        let is_signed =
            |request: &String| request.contains("Credential=OWN/") && request.contains("/eu-north-1/");
        assert!(server.requests().iter().all(is_signed), "{:?}", server.requests());
    }
}

#[test]
fn each_form_of_a_credential_process_runs_once() {
    let server = Web::start(|request, _| bucket(request));
    let soon = format!(r#","Expiration":"{}""#, jiff::Timestamp::now() + std::time::Duration::from_secs(200));
    for (file, command, more) in [
        ("config", "credential_process = sh 'HOME/log in'", &*soon),
        ("config", "  Credential_Process: sh HOME/log\\ in", r#","SessionToken":null,"Expiration":null"#),
        (
            "credentials",
            "credential_process=sh -c \"sh \\\"HOME/log in\\\"\"",
            r#","Expiration":"2100-01-01 00:00:00+0000""#,
        ),
        (
            "credentials",
            "credential_process = sh\n    \"HOME/log in\"",
            r#","Expiration":"2100-01-01T00:00:00UTC","AccountId":"1""#,
        ),
    ] {
        let user = user_of(&server);
        user.write("log in", &format!("echo run >> HOME/runs; echo '{}'", keys(more)));
        user.write(&format!(".aws/{file}"), &format!("[default]\n{command}\n"));
        let began = std::time::Instant::now();
        user.reads(&[SOURCE]);
        assert!(user.read("runs").lines().count() as u64 <= 1 + began.elapsed().as_secs() / 10, "{command}");
    }
    assert!(server.requests().iter().all(|request| request.contains("Credential=PROGRAM/")));
}

#[test]
fn a_role_is_assumed_with_the_keys_of_a_program_after_sts_was_busy() {
    let server = Web::start(|request, earlier| match earlier {
        0 => {
            reply("400 Bad Request", "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>")
        }
        1 => reply("429 Busy\r\nRetry-After: 1", ""),
        2 => sts("AssumeRole"),
        _ => bucket(request),
    });
    let user = user_of(&server);
    user.write("keys", &keys(""));
    user.write(
        ".aws/config",
        &format!(
            "[default]\nrole_arn={ROLE}\nsource_profile=own\n[profile own]\ncredential_process=cat HOME/keys"
        ),
    );
    let (code, output, said) = user.cat(&[SOURCE, "t/0/log"]);
    assert_eq!((code, &*output), (0, RECORD), "{said}");
    let requests = server.requests();
    assert!(
        requests[2].contains("Credential=PROGRAM/") && requests[3].contains("Credential=ROLE"),
        "{requests:?}"
    );
    assert!(server.pause_before(2) >= 1.0);
}

#[test]
fn a_source_of_credentials_that_fails_is_not_replaced_by_the_next() {
    let server = Web::start(|_, _| reply("403 Forbidden", ""));
    let container = Web::start(|_, _| reply("404 Not Found", ""));
    for (variables, cause) in [
        (&[("AWS_PROFILE", "prdo")][..], "no profile \"prdo\""),
        (&[("AWS_DEFAULT_PROFILE", "prod")], "credential_process: the command failed"),
        (&[("AWS_ROLE_ARN", ROLE), ("AWS_WEB_IDENTITY_TOKEN_FILE", "HOME/token")], "HTTP status 403"),
    ] {
        let mut user = user_of(&server);
        user.write(".aws/config", "[profile prod]\ncredential_process = false my-secret\n");
        user.write("token", "pod-secret");
        user.variables.push(("AWS_CONTAINER_CREDENTIALS_FULL_URI", container.url.clone()));
        variables.iter().for_each(|(name, value)| user.variables.push((name, user.expand(value))));
        user.fails(&[SOURCE], cause);
    }
    assert_eq!((server.requests().len(), container.requests().len()), (1, 0));
}

#[test]
fn keys_in_the_environment_go_on_without_the_profile_and_say_so() {
    let mut user = user_of(&Web::start(|request, _| bucket(request)));
    user.variables.extend(
        ["AWS_PROFILE", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| (name, "gone".to_owned())),
    );
    let (code, output, said) = user.cat(&[SOURCE, "t/0/log"]);
    assert!(code == 0 && output == RECORD && said.matches("no profile \"gone\"").count() == 1, "{said}");
}

#[test]
fn the_endpoint_of_the_service_is_used_and_the_requester_pays_only_on_demand() {
    let general = Web::start(|_, _| reply("404 Not Found", ""));
    let own = Web::start(|request, _| {
        match request.contains("x-amz-request-payer: requester") && request.contains(";x-amz-request-payer") {
            true => bucket(request),
            false => reply("403 Forbidden", ""),
        }
    });
    let user = User::new();
    user.write(".aws/credentials", "[lab]\naws_access_key_id=a\naws_secret_access_key=my-secret\n");
    let config = format!(
        "[services x]\r\ns3=\r\n\tendpoint_url={}\r\n[profile lab]\r\nservices=x\r\nendpoint_url={}\r\n",
        own.url, general.url
    );
    user.write(".aws/config", &config);
    user.fails(&["-os3.profile=lab", SOURCE], "-o s3.requester_pays");
    user.reads(&["-os3.profile=lab,s3.requester_pays", SOURCE]);
    assert!(general.requests().is_empty());
}
