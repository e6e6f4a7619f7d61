//! Keys with a password, as OpenSSL writes them. Each is read, or its cipher is named.

use topicfs::internals::client::Settings;

use crate::common::mounted::has;
use crate::common::script::Scripts;

/// The arguments of `openssl`, and the name in the refusal. OpenSSL 1.1 writes `-v2 des3` for `req`, and the traditional form for `genrsa`.
const KINDS: [(&str, Option<&str>); 23] = [
    ("pkey -des3", None),
    ("pkey -aes128", None),
    ("pkey -aes192", None),
    ("pkey -des", None),
    ("pkcs8 -topk8 -v2 des3 -v2prf hmacWithSHA1", None),
    ("pkcs8 -topk8 -v2 aes256 -v2prf hmacWithSHA512", None),
    ("pkcs8 -topk8 -scrypt -scrypt_N 64", None),
    ("pkcs8 -topk8 -v1 PBE-SHA1-RC2-40", None),
    ("pkey -traditional -des", None),
    ("pkey -traditional -aes192", None),
    ("pkey -camellia256", Some("Camellia")),
    ("pkey -aria128", Some("ARIA")),
    ("pkey -seed", Some("SEED")),
    ("pkey -sm4", Some("SM4")),
    ("pkey -rc2", Some("RC2")),
    ("pkey -bf", Some("Blowfish")),
    ("pkey -cast", Some("CAST5")),
    ("pkey -aes-256-cfb", Some("AES in another mode")),
    ("pkcs8 -topk8 -v2 aes256 -v2prf hmacWithMD5", Some("hmacWithMD5")),
    ("pkcs8 -topk8 -v1 PBE-MD5-DES", Some("PBE-MD5-DES")),
    ("pkcs8 -topk8 -v1 PBE-SHA1-RC4-128", Some("RC4")),
    ("pkcs8 -topk8 -v1 PBE-SHA1-2DES", Some("DES with two keys")),
    ("pkey -traditional -camellia128", Some("Camellia")),
];

#[test]
fn no_cipher_is_taken_for_a_wrong_password() {
    if !has("openssl") {
        return;
    }
    let scripts = Scripts::new();
    scripts.succeed("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout plain.key -out own.pem -subj /CN=a");
    let load = |password: &str| {
        let text = format!(
            "bootstrap.servers=a\nsecurity.protocol=SSL\nssl.ca.location=own.pem\nssl.certificate.location=own.pem\nssl.key.location=own.key\nssl.key.password={password}"
        );
        Settings::from_properties(text, &scripts.path("")).err().map(|error| error.to_string())
    };
    for (arguments, name) in KINDS {
        scripts.succeed(&format!("openssl {arguments} -provider legacy -provider default -in plain.key -out own.key -passout pass:right"));
        match (load("right"), name) {
            (None, None) => {
                assert!(load("other").unwrap().contains("ssl.key.password is wrong"), "{arguments}");
            }
            (Some(error), Some(name)) if error.contains(name) => {}
            (result, _) => panic!("{arguments}: {result:?}"),
        }
    }
}
