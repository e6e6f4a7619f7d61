//! Parses the parts of a client's file that have parsers of our own: JAAS entries and JKS stores.

use std::path::Path;

use topicfs::internals::client::Settings;

use crate::tree::scratch;
use crate::{MEMORY, memory};

/// The input is the text of `sasl.jaas.config`. It is also quoted as a user's name, which has to come back unchanged.
pub fn jaas(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    if let Err(message) = login(&format!("{text} password=hunter2;")) {
        assert!(!message.contains("hunter2") && !message.contains('\n'), "{message}");
    }
    let quoted = text.replace('\\', "\\\\").replace('"', "\\\"");
    let shown = login(&format!("M required /* a */ username = \"{quoted}\" // b\npassword='c';"));
    assert!(shown.as_ref().is_ok_and(|shown| shown.contains(&format!("username: {text:?},"))), "{shown:?}");
}

/// Returns the settings with this JAAS entry as `Debug` writes them, or the error.
fn login(entry: &str) -> Result<String, String> {
    let escaped: String = entry.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect();
    let text = format!(
        "bootstrap.servers=a\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={escaped}"
    );
    let settings = memory::bounded(MEMORY, || Settings::from_properties(text, Path::new("")));
    settings.map(|settings| format!("{settings:?}")).map_err(|error| error.to_string())
}

/// The input is a key store after its first four bytes. It has no password, so that its checksum hides no entry.
pub fn jks(data: &[u8]) {
    const SETTINGS: &str = "bootstrap.servers=a\nsecurity.protocol=SSL\nenable.ssl.certificate.verification=false\n\
                            ssl.keystore.location=fuzz.jks\nssl.key.password=hunter2";
    std::fs::write(scratch().join("fuzz.jks"), [b"\xfe\xed\xfe\xed", data].concat())
        .expect("the file can be written");
    if let Err(error) = memory::bounded(MEMORY, || Settings::from_properties(SETTINGS, scratch())) {
        let message = error.to_string();
        assert!(message.contains("fuzz.jks: ") && !message.contains("hunter2"), "{message}");
    }
}

/// Returns the seeds of both targets, with the name of each one's target.
pub fn seeds() -> [(&'static str, Vec<u8>); 5] {
    let certificate = b"\0\x05X.509\0\0\0\x02\x30\0".as_slice();
    let entry =
        |tag: u8, rest: &[&[u8]]| [&[0, 0, 0, tag], b"\0\x01a".as_slice(), &[0; 8], &rest.concat()].concat();
    let key = [b"\0\0\0\x36\x30\x34\x30\0\x04\x30".as_slice(), &[7; 48], b"\0\0\0\x01"].concat();
    let store = |count: u8, entries: &[u8]| [&[0, 0, 0, 2, 0, 0, 0, count], entries, &[0; 20]].concat();
    let trusted = entry(2, &[certificate]);
    [
        ("jaas", br#"a.Module required username="a\tb\101\"" tokenauth = 'true' /* c */"#.to_vec()),
        ("jaas", b"KafkaClient { M required // c\n username=a/b=; };".to_vec()),
        ("jks", store(0, &[])),
        ("jks", store(1, &trusted)),
        ("jks", store(2, &[entry(1, &[&key, certificate]), trusted].concat())),
    ]
}
