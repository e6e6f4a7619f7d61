//! Takes tokens from a program (`-o token_command`).

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use crate::client::error::ClientError;
use crate::net::program;
use crate::net::renewed::Renewed;
use crate::net::secret::Secret;

/// A shell command that prints a token, or JSON with one.
#[derive(Debug)]
pub(in crate::client) struct TokenCommand {
    script: Secret,
    /// The working directory at the start. A mount in the background leaves it.
    directory: PathBuf,
    current: Renewed<Bearer>,
}

/// A token, and the names and values that have come with it for the broker.
#[derive(Debug, Clone)]
pub(in crate::client) struct Bearer {
    pub(in crate::client) token: Secret,
    pub(super) extensions: Vec<(String, String)>,
}

impl TokenCommand {
    pub(in crate::client) fn new(script: Secret) -> Self {
        Self { script, directory: std::env::current_dir().unwrap_or_default(), current: Renewed::default() }
    }

    pub(super) fn token(&self, deadline: Instant) -> Result<Bearer, ClientError> {
        let bearer =
            self.current.get(deadline, |contact| self.run(deadline).map_err(|cause| contact.judge(cause)));
        bearer.map_err(|failure| ClientError::of_issuer("token_command", &failure))
    }

    fn run(&self, deadline: Instant) -> Result<(Bearer, Option<Duration>), String> {
        // The script is passed in the environment, which other users can't read.
        let mut command = program::command("/bin/sh");
        command
            .args(["-c", "eval \"$TOPICFS_TOKEN_COMMAND\""])
            .env("TOPICFS_TOKEN_COMMAND", self.script.reveal());
        if self.directory.is_dir() {
            command.current_dir(&self.directory);
        }
        let output = program::output(&mut command, deadline).map_err(|error| error.to_string())?;
        let bearer = parse(String::from_utf8_lossy(&output).trim());
        let bearer = bearer.ok_or("expected a token on one line, or JSON with the field \"token\"")?;
        let lifetime = lifetime(bearer.token.reveal());
        Ok((bearer, lifetime))
    }
}

/// The members of the JSON are those of kafkactl's scripts, of OAuth, and of `az account get-access-token`.
fn parse(output: &str) -> Option<Bearer> {
    let json: Value = if output.starts_with('{') { serde_json::from_str(output).ok()? } else { Value::Null };
    let member = ["token", "access_token", "accessToken"].into_iter().find_map(|name| json[name].as_str());
    let token = if json.is_null() { output } else { member? };
    let extensions = json["extensions"].as_object().into_iter().flatten();
    let extensions = extensions.map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
    let bearer = Bearer { token: Secret::new(token), extensions: extensions.collect::<Option<_>>()? };
    (!token.is_empty() && !token.contains(char::is_whitespace)).then_some(bearer)
}

/// The time until a JWT expires. `None` for other tokens.
fn lifetime(token: &str) -> Option<Duration> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?.trim_end_matches('=')).ok()?;
    let expiry =
        Duration::try_from_secs_f64(serde_json::from_slice::<Value>(&claims).ok()?["exp"].as_f64()?).ok()?;
    Some(expiry.saturating_sub(SystemTime::now().duration_since(UNIX_EPOCH).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_used_until_it_expires() {
        let directory = tempfile::tempdir().unwrap();
        for (expiry, runs) in [(1, "x\nx\n"), (99_999_999_999_u64, "x\n")] {
            let token = format!("e30.{}.", URL_SAFE_NO_PAD.encode(format!(r#"{{"exp":{expiry}}}"#)));
            let log = directory.path().join(expiry.to_string());
            let command =
                TokenCommand::new(Secret::new(format!("echo x >> {}; echo {token}", log.display())));
            for _ in 0..2 {
                assert_eq!(
                    command.token(Instant::now() + Duration::from_secs(120)).unwrap().token.reveal(),
                    token
                );
            }
            assert_eq!(std::fs::read_to_string(log).unwrap(), runs);
        }
    }

    #[test]
    fn the_output_is_a_token_or_json_with_one() {
        let bearer = parse(r#"{"token":"a.b","extensions":{"pool":"7"}}"#).unwrap();
        assert_eq!(
            (bearer.token.reveal(), &bearer.extensions[..]),
            ("a.b", &[("pool".into(), "7".into())][..])
        );
        assert_eq!(parse("{\n  \"accessToken\": \"c\"\n}").unwrap().token.reveal(), "c");
        for wrong in
            ["", "Please log in", "a\nb", "{}", "{\"token\":", r#"{"token":"a","extensions":{"b":1}}"#]
        {
            assert!(parse(wrong).is_none(), "{wrong}");
        }
    }
}
