//! No message repeats a key, a password or a token, however broken it is and in whatever spelling.

use std::fs;
use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use tempfile::TempDir;

use crate::common::kafka::free_ports;
use crate::common::mounted::{has, topicfs};
use crate::common::process::Run;

const PASSWORD: &str = "Zq7wXv9-kPt4mRs2";

/// Keys, a certificate and stores that OpenSSL has made.
struct Secrets {
    directory: TempDir,
}

impl Secrets {
    fn new() -> Option<Self> {
        let directory = has("openssl").then(|| tempfile::tempdir().unwrap())?;
        let script =
            "openssl req -x509 -newkey rsa:2048 -nodes -keyout rsa.pem -out cert.pem -subj /CN=client
            openssl ecparam -name prime256v1 -genkey -noout -out ec.pem
            openssl ecparam -name secp256k1 -genkey -noout -out odd.pem
            openssl rsa -in rsa.pem -traditional -aes128 -passout pass:$0 -out encrypted.pem
            openssl pkey -in rsa.pem -outform DER -out rsa.der
            openssl pkcs12 -export -in cert.pem -inkey rsa.pem -passout pass:$0 -out store.p12";
        Command::new("sh").args(["-ec", script, PASSWORD]).current_dir(&directory).succeed();
        Some(Self { directory })
    }

    fn text(&self, name: &str) -> String {
        fs::read_to_string(self.directory.path().join(name)).unwrap()
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::write(self.directory.path().join(name), bytes).unwrap();
    }

    /// Returns the message of a client's file with these lines. No broker listens at its address.
    fn refusal(&self, lines: &str) -> String {
        let [port] = free_ports();
        let head = format!(
            "bootstrap.servers=127.0.0.1:{port}\nrequest.timeout.ms=100\nsecurity.protocol=SSL\n\
             ssl.truststore.location=cert.pem\n"
        );
        self.write("client.properties", head + lines);
        let message = failure(self.directory.path(), &["ls", "client.properties"]);
        for key in ["rsa.pem", "ec.pem", "odd.pem", "encrypted.pem"] {
            assert_hidden(body(&self.text(key)).as_bytes(), &message);
        }
        assert_hidden(&fs::read(self.directory.path().join("rsa.der")).unwrap(), &message);
        message
    }
}

/// The base64 text of a PEM file.
fn body(pem: &str) -> String {
    pem.lines().filter(|line| !line.contains('-')).collect()
}

/// Runs a command that has to fail, with all log messages. Returns its output, which lacks the password.
fn failure(directory: &Path, words: &[&str]) -> String {
    let mut command = topicfs();
    command.args(words).current_dir(directory).env("RUST_LOG", "trace").env("XDG_CACHE_HOME", directory);
    let output = command.output().unwrap();
    let message = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(2), "{words:?}: {message}");
    assert_hidden(PASSWORD.as_bytes(), &message);
    message
}

/// Fails if the message has nine bytes of the secret: as text, as decimal or hexadecimal numbers, or in base64.
fn assert_hidden(secret: &[u8], message: &str) {
    let squeeze =
        |text: &str| text.replace(|letter: char| !letter.is_ascii_alphanumeric(), "").to_lowercase();
    let message_letters = squeeze(&message.replace("\\x", "").replace("0x", ""));
    for part in secret.windows(9) {
        let spellings = [
            String::from_utf8_lossy(part).into_owned(),
            format!("{part:?}"),
            format!("{part:02x?}"),
            STANDARD_NO_PAD.encode(part),
            URL_SAFE_NO_PAD.encode(part),
        ];
        for spelling in spellings.iter().map(|text| squeeze(text)).filter(|text| text.len() >= 8) {
            assert!(!message_letters.contains(&spelling), "{spelling} in {message}");
        }
    }
}

#[test]
fn broken_keys_are_refused_with_their_cause_and_not_shown() {
    let Some(secrets) = Secrets::new() else { return };
    let (rsa, ec) = (secrets.text("rsa.pem"), secrets.text("ec.pem"));
    let cases = [
        (ec.replace('\n', " "), "belongs to none of the certificates"),
        (ec.replace('\n', ""), "belongs to none of the certificates"),
        (ec.replacen("-----\n", "----- ", 1), "belongs to none of the certificates"),
        (rsa.replacen("PRIVATE KEY-----\n", "", 1).replacen('\n', "-----\n", 1), "cut off"),
        (rsa[..rsa.len() / 2].to_owned(), "cut off"),
        (rsa.replacen("MII", "M*I", 1), "not base64"),
        (rsa.replacen("MII", "AAA", 1), "key is corrupt"),
        (body(&rsa), "neither a certificate nor a private key"),
        (secrets.text("odd.pem"), "P-256"),
        (secrets.text("encrypted.pem"), "its key is encrypted"),
        (ec, "belongs to none of the certificates"),
    ];
    for (key, cause) in cases {
        secrets.write("key.pem", &key);
        let inline = key.replace('\n', "\\n");
        let chain = secrets.text("cert.pem").replace('\n', "\\n");
        for (lines, place) in [
            ("ssl.certificate.location=cert.pem\nssl.key.location=key.pem".to_owned(), "key.pem"),
            (format!("ssl.certificate.location=cert.pem\nssl.key.pem={inline}"), "ssl.key.pem"),
            (
                format!("ssl.keystore.certificate.chain={chain}\nssl.keystore.key={inline}"),
                "ssl.keystore.key",
            ),
        ] {
            let message = secrets.refusal(&lines);
            assert!(message.contains(place) && message.contains(cause), "{cause}: {message}");
        }
    }
    let continued = secrets.refusal(&format!("ssl.keystore.key={}", rsa.trim().replace('\n', " \\\n")));
    assert!(
        continued.contains("ssl.keystore.key: ") && continued.contains("no certificate for the private key"),
        "{continued}"
    );
}

#[test]
fn broken_stores_and_their_passwords_are_not_shown() {
    let Some(secrets) = Secrets::new() else { return };
    let refusal = |file: &str, password: &str| {
        secrets.refusal(&format!("ssl.keystore.location={file}\nssl.keystore.password={password}"))
    };
    assert!(refusal("store.p12", &format!("{PASSWORD}x")).contains("store.p12: the password is wrong"));
    assert!(refusal("rsa.der", PASSWORD).contains("rsa.der: it is neither PEM nor"));
    assert!(refusal("missing.p12", PASSWORD).contains("missing.p12: No such file"));
    let store = fs::read(secrets.directory.path().join("store.p12")).unwrap();
    for at in (1..store.len()).step_by(store.len() / 10) {
        let mut flipped = store.clone();
        flipped[at] ^= 0x40;
        for broken in [&flipped[..], &store[..at]] {
            secrets.write("broken.p12", broken);
            let message = refusal("broken.p12", PASSWORD);
            assert!(message.contains("broken.p12: "), "{message}");
        }
    }
}

#[test]
fn a_secret_in_place_of_a_path_or_an_address_is_not_shown() {
    let Some(secrets) = Secrets::new() else { return };
    let ec = secrets.text("ec.pem");
    let next_line = format!("C:\\\\certs\\\nssl.keystore.password={PASSWORD}.key");
    for key in ["ssl.keystore.location", "ssl.truststore.location"] {
        for value in [&ec.replace('\n', "\\n"), &body(&ec), PASSWORD, &next_line] {
            let message = secrets.refusal(&format!("{key}={value}"));
            assert!(message.contains(key), "{message}");
        }
    }
    for lines in [
        format!("ssl.key.location={}", ec.replace('\n', " ")),
        format!("bootstrap.servers=127.0.0.1:1 \\\nsasl.password: {PASSWORD}"),
    ] {
        secrets.refusal(&lines);
    }
    let directory = secrets.directory.path();
    for source in ["kafka://alice:PW@127.0.0.1:1", "alice:PW@127.0.0.1:1", "SASL_SSL://alice:PW@127.0.0.1:1"]
    {
        for command in ["ls", "verify", "recover"] {
            failure(directory, &[command, &source.replace("PW", PASSWORD)]);
        }
    }
    for option in ["sasl.password", "ssl.key.password", "Password", "token"] {
        let message = failure(directory, &["ls", "-o", &format!("{option}={PASSWORD}"), "."]);
        assert!(message.contains(&format!("-o {option}: unknown option")), "{message}");
    }
    for file in ["rsa.pem", "client.properties"] {
        assert_hidden(
            body(&secrets.text("rsa.pem")).as_bytes(),
            &failure(directory, &["ls", "--config", file, "."]),
        );
    }
}
