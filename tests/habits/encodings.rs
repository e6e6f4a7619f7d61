//! The law of text files: each gives the same result clean, with the mark of UTF-8, and as UTF-16 with a mark.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::mpsc;

use topicfs::internals::client::Settings;

use crate::common::model::Numbers;
use crate::common::process::Run;
use crate::common::sample;
use crate::common::script::{bash, sh};
use crate::common::size::scaled;
use crate::common::store::refusal;
use crate::questions::run;

const LOGIN: &str = "bootstrap.servers=a:1\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n";
const SPRING: &str = "spring:\n  profiles.active: prod\n  kafka:\n    bootstrap-servers: a:1\n    properties:\n      \
                      security.protocol: SASL_PLAINTEXT\n      sasl: {mechanism: PLAIN, password: x}\n";

/// Returns a word for each seed. In UTF-16, some of its letters have the bytes of a newline, a NUL or a backslash.
fn words() -> impl Iterator<Item = String> {
    const LETTERS: [char; 8] = ['a', 'Z', 'é', 'я', '上', '一', '屜', '😀'];
    (0..scaled(10)).map(|seed| {
        let mut numbers = Numbers::new(seed);
        (0..12).map(|_| LETTERS[numbers.below(LETTERS.len())]).collect()
    })
}

/// Checks the law for one file, and that the file is refused by its name if it is cut within a letter. Returns the
/// result of the clean file.
#[track_caller]
fn check(path: &Path, text: &str, read: impl Fn() -> Result<String, String>) -> String {
    let read_as = |bytes: &[u8]| {
        fs::write(path, bytes).unwrap();
        read()
    };
    let clean = read_as(text.as_bytes()).unwrap_or_else(|error| panic!("{text}: {error}"));
    let marked = format!("\u{feff}{text}");
    assert_eq!(read_as(marked.as_bytes()).as_ref(), Ok(&clean), "UTF-8: {text}");
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let wide = Vec::from_iter(marked.encode_utf16().flat_map(unit));
        assert_eq!(read_as(&wide).as_ref(), Ok(&clean), "UTF-16: {text}");
        let error = read_as(&wide[..wide.len() - 1]).expect_err(text);
        let name = path.file_name().unwrap().to_str().unwrap();
        assert!(error.contains(name) && error.contains("not valid UTF-16"), "{text}: {error}");
    }
    fs::remove_file(path).unwrap();
    clean
}

/// Returns the login that the client's file `client` in `home` describes.
fn settings_in(home: &Path) -> Result<String, String> {
    let settings = Settings::from_properties(fs::read(home.join("client")).unwrap(), home);
    settings.map(|settings| format!("{settings:?}")).map_err(|error| error.to_string())
}

#[test]
fn the_files_of_commands_may_have_any_mark() {
    let home = sample::data();
    run(&home, 0, r"mkdir own; printf '\2a\n' | topicfs append --create own avro");
    run(&home, 0, r"printf '\22\1a\n' | topicfs append --create own proto");
    for word in words() {
        run(
            &home,
            0,
            &format!(
                "rm -f first; topicfs cat --bookmark first own avro; echo {word} | topicfs append own avro"
            ),
        );
        let bookmark = fs::read_to_string(home.path().join("first")).unwrap();
        let avro = r#"{"type":"record","name":"R","doc":"<word>","fields":[{"name":"f","type":"string"}]}"#;
        for (name, text, arguments, expected) in [
            (
                "c.yaml",
                r"formats: {x: '<word> %o\n'}",
                "cat --config c.yaml --format x own proto",
                "<word> 0\n",
            ),
            ("patterns", "<word>\nnothing\n", "grep -F -f patterns own avro", "<word>"),
            ("mark", &bookmark, "cat --bookmark mark own avro", "<word>\n"),
            ("o.csv", "orders,0,1234\n", "groups data payment-service --from-file o.csv", "1234"),
            ("s.avsc", avro, "head -n1 -o value_schema=s.avsc own avro/0/log.jsonl", r#"{"f":"a"}"#),
            (
                "s.proto",
                "syntax = 'proto3'; message M { string f = 2; } // <word>",
                "cat -o value_schema=s.proto own proto/0/log.jsonl",
                r#"{"f":"a"}"#,
            ),
        ] {
            let read = || match bash(home.path(), &format!("topicfs {arguments}")) {
                (0, output, _) => Ok(output),
                (_, _, said) => Err(said),
            };
            let output = check(&home.path().join(name), &text.replace("<word>", &word), read);
            assert!(output.contains(&expected.replace("<word>", &word)), "{name}: {output}");
        }
    }
}

#[test]
fn a_clients_file_may_have_any_mark() {
    let home = tempfile::tempdir().unwrap();
    let java = format!("{LOGIN}sasl.jaas.config=M required username='ann-<word>' password=x;");
    let spring = java.lines().map(|line| format!("spring.kafka.properties.{line}\n")).collect();
    let environment = "KAFKA_BROKERS=a:1\nKAFKA_SECURITY_PROTOCOL=SASL_PLAINTEXT\nKAFKA_SASL_MECHANISM=PLAIN\n\
                       KAFKA_PASSWORD=x\nKAFKA_USERNAME=ann-<word>";
    let texts = [
        java,
        spring,
        format!("{LOGIN}sasl.password=x\nsasl.username=ann-<word>"),
        format!("{SPRING}      sasl.username: ann-<word>"),
        environment.to_owned(),
    ];
    for word in words() {
        for text in &texts {
            let read = || {
                // The command must recognise the file as SOURCE. The unknown protocol stops it before it connects.
                let (_, _, said) = bash(home.path(), "topicfs ls -X security.protocol=NONE client");
                let settings = settings_in(home.path()).map_err(|_| said.clone())?;
                Ok(settings + &said)
            };
            let shown = check(&home.path().join("client"), &text.replace("<word>", &word), read);
            assert!(shown.contains("username: \"ann-") && shown.contains("security.protocol: "), "{shown}");
        }
    }
}

#[test]
fn the_files_that_a_clients_file_names_may_have_any_mark() {
    let home = tempfile::tempdir().unwrap();
    let provided = |class: &str, reference: &str| {
        format!(
            "{LOGIN}config.providers=p\nconfig.providers.p.class={class}ConfigProvider\nsasl.password=x\n\
             sasl.username=${{p:{reference}}}"
        )
    };
    for word in words() {
        for (client, name, text) in [
            (provided("File", "secrets:user"), "secrets", "user=<word>\n"),
            (provided("Directory", ".:user"), "user", "<word>\r\n"),
            (SPRING.to_owned(), "application-prod.yml", "spring.kafka.properties.sasl.username: <word>"),
            (
                format!("{LOGIN}java.security.auth.login.config=jaas.conf"),
                "jaas.conf",
                "KafkaClient { M required username='<word>' password=x; };",
            ),
        ] {
            fs::write(home.path().join("client"), client).unwrap();
            let shown =
                check(&home.path().join(name), &text.replace("<word>", &word), || settings_in(home.path()));
            assert!(shown.contains(&format!("username: {word:?}")), "{name}: {shown}");
        }
    }
}

#[test]
fn only_javas_properties_may_be_latin_1() {
    let read = |line: &[u8]| Settings::from_properties([LOGIN.as_bytes(), line].concat(), Path::new(""));
    let java = read(b"sasl.jaas.config=M required username='ren\xe9' password=x;").unwrap();
    assert!(format!("{java:?}").contains("username: \"rené\""), "{java:?}");
    let error = read(b"sasl.username=ann\nsasl.password=ren\xe9").unwrap_err();
    assert_eq!(error.to_string(), "the text is not UTF-8 in line 5; save it as UTF-8");
}

#[test]
fn the_files_of_aws_may_have_any_mark() {
    let home = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = mpsc::channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            sender.send(String::from_iter(lines.take_while(|line| !line.is_empty()))).unwrap();
            stream.write_all(&refusal(403, "AccessDenied")).unwrap();
        }
    });
    // Returns the key and the region that the request was signed with.
    let read = || {
        let script = format!(
            "env -i PATH=\"$PATH\" HOME=\"$PWD\" AWS_CONFIG_FILE=config AWS_SHARED_CREDENTIALS_FILE=credentials \
             AWS_EC2_METADATA_DISABLED=true AWS_PROFILE=ops topicfs ls -o s3.endpoint={endpoint} s3://bucket/prefix"
        );
        let (_, _, said) = sh(home.path(), &script).outcome();
        let request = requests.try_iter().last().ok_or(said)?;
        let scope = Vec::from_iter(request.split_once("Credential=").expect("a signature").1.split('/'));
        Ok(format!("{} {}", scope[0], scope[2]))
    };
    for word in words() {
        let files = [
            ("config", format!("[profile ops]\n# {word}\nregion = eu-west-3\n")),
            ("credentials", format!("[ops]\n# {word}\naws_access_key_id = OWN\naws_secret_access_key = x\n")),
        ];
        for (name, text) in &files {
            files.iter().for_each(|(name, text)| fs::write(home.path().join(name), text).unwrap());
            assert_eq!(check(&home.path().join(name), text, read), "OWN eu-west-3");
        }
    }
}
