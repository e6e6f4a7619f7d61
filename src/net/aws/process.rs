//! Runs a profile's `credential_process`. `reqsign` would know neither a shell's quotes nor most forms of a time.

use std::time::Instant;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use reqsign_aws_v4::Credential;
use serde::Deserialize;

use crate::net::program;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Output {
    version: u32,
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<String>,
}

/// No message quotes the command or its output, since both may have a secret.
pub(super) fn run(command: &str, deadline: Instant) -> Result<Credential, String> {
    let words = shlex::split(command).unwrap_or_default();
    let (name, arguments) = words.split_first().ok_or("a quote in the command is not closed")?;
    let bytes = program::output(program::command(name).args(arguments), deadline)
        .map_err(|error| error.to_string())?;
    let output = serde_json::from_slice::<Output>(&bytes).ok().filter(|output| output.version == 1);
    let output = output.ok_or("expected JSON with \"Version\": 1, AccessKeyId and SecretAccessKey")?;
    Ok(Credential {
        access_key_id: output.access_key_id,
        secret_access_key: output.secret_access_key,
        session_token: output.session_token.filter(|token| !token.is_empty()),
        // Without a time, the program runs again within a minute.
        expires_in: output.expiration.and_then(|text| time(&text)?.to_string().parse().ok()),
    })
}

fn time(text: &str) -> Option<jiff::Timestamp> {
    let in_utc =
        || TimeZone::UTC.to_timestamp(text.strip_suffix("UTC")?.trim().parse::<DateTime>().ok()?).ok();
    text.parse().ok().or_else(in_utc)
}
