//! Tests of settings that need no broker. `tests/connect` connects with each kind of file.

use super::*;
use crate::client::login::token::Token;
use crate::client::security::{PasswordMechanism, Sasl};
use crate::net::secret::Secret;

fn sasl(text: &str) -> Result<Option<Sasl>, SettingsError> {
    let text = format!("bootstrap.servers=a\nsecurity.protocol=SASL_PLAINTEXT\n{text}");
    Settings::from_properties(text, Path::new("/etc/kafka")).map(|settings| settings.security.sasl)
}

#[test]
fn passwords_are_read_by_the_rules_of_each_client() {
    let password = |text: &str| match sasl(text) {
        Ok(Some(Sasl::Password { mechanism, username, password, .. })) => {
            Some((mechanism, username, password))
        }
        _ => None,
    };
    let expected = |mechanism, password: &str| Some((mechanism, "alice".to_owned(), Secret::new(password)));
    // Java unescapes the properties file, then the JAAS entry.
    let java = "sasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=a.Module required \\\n  username=alice \
                password=\"a;\\\\\"b\\\\\\\\ = c\";\n";
    assert_eq!(password(java), expected(PasswordMechanism::ScramSha256, "a;\"b\\ = c"));
    let kcat = "# a comment = 1\nsasl.mechanisms = PLAIN\nsasl.username=alice\nsasl.password= a\\b=c \n";
    assert_eq!(password(kcat), expected(PasswordMechanism::Plain, "a\\b=c"));
}

#[test]
fn tokens_come_from_a_file_or_are_unsecured() {
    let file = "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file:///run/token";
    let Ok(Some(Sasl::Token { token: Token::File(file), .. })) = sasl(file) else { panic!("no file") };
    assert_eq!(file.path, Path::new("/run/token"));
    let kcat =
        "sasl.mechanisms=OAUTHBEARER\nsasl.oauthbearer.config=principal=admin scope=a,b lifeSeconds=60";
    let Ok(Some(Sasl::Token { token: Token::Unsecured { principal, scope, lifetime_s }, .. })) = sasl(kcat)
    else {
        panic!("no unsecured token");
    };
    assert_eq!((&*principal, scope, lifetime_s), ("admin", vec!["a".to_owned(), "b".to_owned()], 60));
}

#[test]
fn settings_that_cannot_work_are_refused_with_their_key() {
    for (text, key) in [
        ("sasl.password=a", "sasl.mechanism: the default, GSSAPI"),
        ("sasl.kerberos.keytab=missing.keytab", "sasl.kerberos.keytab: "),
        (
            "sasl.kerberos.service.name=a\nsasl.jaas.config=M required serviceName=b;",
            "sasl.kerberos.service.name: ",
        ),
        ("sasl.mechanism=PLAIN", "sasl.username: "),
        ("sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url: "),
        (
            "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=http://idp",
            "sasl.oauthbearer.client.id: ",
        ),
        (
            "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=http://a:b@idp",
            "sasl.oauthbearer.token.",
        ),
        ("isolation.level=committed", "isolation.level: "),
        ("config.providers.f.param.allowed.paths=/run", "config.providers.f.param.allowed.paths: "),
        (
            "config.providers=v\nconfig.providers.v.class=Vault\nclient.id=${v:a:b}",
            "client.id: config.providers.v.class",
        ),
        ("sasl.jaas.config=M required password=\"open;", "sasl.jaas.config: a value has no closing quote"),
        (
            "sasl.mechanism=OAUTHBEARER\nsasl.jaas.config=M required oauth.token.endpoint.uri=http://idp oauth.refresh.token=a;",
            "oauth.refresh.token: ",
        ),
        ("security.protocol=TLS", "security.protocol: "),
        ("socket.timeout.ms=soon", "socket.timeout.ms: "),
        ("connections.max.idle.ms=3m", "connections.max.idle.ms: "),
        ("enable.idempotence=no", "enable.idempotence: "),
    ] {
        let error = sasl(text).unwrap_err().to_string();
        assert!(error.starts_with(key), "{error}");
    }
}

#[test]
fn a_spring_file_without_an_end_is_refused() {
    let nested = format!("spring:\n  a: {}", "[".repeat(100_000));
    for (text, cause) in
        [("a=${a}${a}\nspring.kafka.bootstrap-servers=${a}", "form a cycle"), (&nested, "brackets")]
    {
        let error = Settings::from_properties(text, Path::new("")).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}
