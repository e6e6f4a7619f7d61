//! The settings of a login: its mechanism, a password, or the choice of AWS credentials.

use std::sync::Arc;

use super::keys::{Keys, value};
use super::{kerberos, oauth};
use crate::client::login::token::Token;
use crate::client::security::{PasswordMechanism, Sasl};
use crate::client::settings::SettingsError;
use crate::net::aws::{Credential, Credentials, Role};
use crate::net::secret::Secret;

const MECHANISM: &str = "sasl.mechanism";
/// The keys that name Java classes which supply the credentials.
const HANDLERS: [&str; 2] = ["sasl.login.callback.handler.class", "sasl.client.callback.handler.class"];
/// The packages whose handlers take their credentials from keys that topicfs reads too.
const KNOWN_HANDLERS: [&str; 3] = ["org.apache.kafka.", "io.strimzi.kafka.oauth.", "software.amazon.msk."];

pub(super) fn login(keys: &Keys<'_>) -> Result<Sasl, SettingsError> {
    let sasl = credentials(keys)?;
    for handler in HANDLERS.iter().filter_map(|key| keys.find(&[key])) {
        if !KNOWN_HANDLERS.iter().any(|known| handler.value.starts_with(known))
            && keys.options.token_command.is_none()
        {
            tracing::warn!(
                "{} is ignored: topicfs can't run a Java class, and uses the other credentials",
                handler.key
            );
        }
    }
    Ok(sasl)
}

fn credentials(keys: &Keys<'_>) -> Result<Sasl, SettingsError> {
    let has_command = keys.options.token_command.is_some();
    let name = keys.first_of(&[], &[MECHANISM, "sasl.mechanisms"]);
    let is_iam = keys
        .first_of(&[], &HANDLERS)
        .is_some_and(|class| class.ends_with("IAMOAuthBearerLoginCallbackHandler"));
    let mechanism = match name.unwrap_or(if has_command { "OAUTHBEARER" } else { "GSSAPI" }) {
        "OAUTHBEARER" => {
            let token =
                if is_iam && !has_command { Token::Iam(aws_credentials(keys)) } else { oauth::token(keys)? };
            return Ok(Sasl::Token { token, extensions: oauth::extensions(keys) });
        }
        _ if has_command => return Err(value(MECHANISM, "token_command needs OAUTHBEARER")),
        "AWS_MSK_IAM" => return Ok(Sasl::Iam(aws_credentials(keys))),
        "PLAIN" => PasswordMechanism::Plain,
        "SCRAM-SHA-256" => PasswordMechanism::ScramSha256,
        "SCRAM-SHA-512" => PasswordMechanism::ScramSha512,
        "GSSAPI" if name.is_none() && keys.first_of(&["password"], &["sasl.password"]).is_some() => {
            return Err(value(
                MECHANISM,
                "the default, GSSAPI (Kerberos), takes no password. Set PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
            ));
        }
        "GSSAPI" => return kerberos::login(keys),
        _ => {
            return Err(value(
                MECHANISM,
                "expected PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM",
            ));
        }
    };
    let find = |option, key| {
        let missing = || missing(keys, key, "set it, or username and password in sasl.jaas.config");
        keys.first_of(&[option], &[key]).ok_or_else(missing)
    };
    Ok(Sasl::Password {
        mechanism,
        username: find("username", "sasl.username")?.to_owned(),
        password: Secret::new(find("password", "sasl.password")?),
        is_delegation_token: keys.option("tokenauth").is_some_and(|flag| flag.eq_ignore_ascii_case("true")),
    })
}

/// The error for credentials that are missing. If a Java class was to supply them, it says so.
pub(super) fn missing(keys: &Keys<'_>, key: &'static str, remedy: &str) -> SettingsError {
    match keys.find(&HANDLERS) {
        Some(handler) => value(key, format!("{remedy}. topicfs can't run the class in {}", handler.key)),
        None => value(key, remedy),
    }
}

/// Reads the JAAS options of AWS's login module.
fn aws_credentials(keys: &Keys<'_>) -> Arc<Credentials> {
    let option = |name| keys.option(name).map(str::to_owned);
    let role_keys = option("awsRoleAccessKeyId").zip(option("awsRoleSecretAccessKey"));
    let role = option("awsRoleArn").map(|arn| Role {
        arn,
        session_name: option("awsRoleSessionName").unwrap_or_else(|| "topicfs".to_owned()),
        external_id: option("awsRoleExternalId").map(Secret::new),
        sts_region: option("awsStsRegion"),
        keys: role_keys.map(|(access_key_id, secret_access_key)| Credential {
            access_key_id,
            secret_access_key,
            session_token: option("awsRoleSessionToken"),
            expires_in: None,
        }),
    });
    Arc::new(Credentials::new(option("awsProfileName"), role))
}
