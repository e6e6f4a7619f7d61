//! `@prod` and `@` as SOURCE.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use super::user::User;
use crate::common::process::Run;
use crate::security::provider;

const CONFIG: &str = ".config/topicfs/config.yaml";

/// Makes a data directory whose topic `t` has one record.
fn data_directory(user: &User, name: &str, value: &str) {
    std::fs::create_dir_all(user.home().join(name)).unwrap();
    let appended =
        user.topicfs().args(["append", "--create", &format!("./{name}"), "t/0"]).feed(format!("{value}\n"));
    assert!(appended.status.success(), "{appended:?}");
}

fn log(user: &User, words: &[&str]) -> String {
    let (code, output, said) = user.cat(&[words, &["t/0/log"]].concat());
    assert_eq!(code, 0, "{words:?}: {said}");
    output
}

#[test]
fn a_name_stands_for_a_source_and_its_options() {
    let mut user = User::new();
    data_directory(&user, "one", "1");
    data_directory(&user, ".config/topicfs/two", "2");
    user.write(
        CONFIG,
        "default: two\nsources:\n  one:\n    source: ~/one\n    value: hex\n  two: {source: two}\n",
    );
    assert_eq!([log(&user, &["@one"]), log(&user, &["@two"]), log(&user, &["@"])], ["31\n", "2\n", "2\n"]);
    assert_eq!(log(&user, &["-o", "value=base64", "@one"]), "MQ==\n");
    for command in ["ls", "verify", "manifest", "recover", "reindex", "clean", "index"] {
        user.topicfs().args([command, "-o", &user.expand("cache_dir=HOME/cache"), "@one"]).succeed();
    }
    let diff = |other| user.topicfs().args(["diff", "@one", other]).outcome().0;
    assert_eq!([diff("one"), diff("@two")], [0, 1]);
    for (variable, expected) in [("@one", "31\n"), ("one", "1\n"), ("", "2\n")] {
        user.variables = vec![("TOPICFS_SOURCE", variable.to_owned())];
        assert_eq!(log(&user, &["@"]), expected);
    }
    let latin1 = OsStr::from_bytes(b"caf\xe9");
    let (code, _, said) = user.topicfs().env("TOPICFS_SOURCE", latin1).args(["clean", "@"]).outcome();
    assert!(code == 2 && said.contains("caf"), "{said}");
    data_directory(&user, "@one", "file");
    assert_eq!([log(&user, &["@one"]), log(&user, &["@one/t-0"])], ["file\n"; 2]);
}

#[test]
fn the_last_default_is_the_file_of_kcat() {
    let (mut user, broker) = (User::new(), provider::broker());
    user.fails(&["@"], "there is no default: set TOPICFS_SOURCE");
    user.write(".config/kcat.conf", &format!("metadata.broker.list={}\n", broker.address));
    assert!(user.topicfs().args(["ls", "@"]).succeed().contains("orders"));
    user.fails(&["@/broker-7"], "broker 7 is not running");
    user.write("other.conf", "bootstrap.servers=127.0.0.1:1\n");
    user.variables = vec![("KCAT_CONFIG", "other.conf".to_owned())];
    user.fails(&["@"], "broker 127.0.0.1:1: ");
}

#[test]
fn mistakes_in_the_definitions_are_reported_with_their_place() {
    let user = User::new();
    for (text, cause) in [
        ("sources:\n  prof: {source: a}\n", "did you mean `prof`?"),
        (
            "sources:\n  prod:\n    source: a\n    vale: hex\n",
            "config.yaml:4:5: sources.prod: unknown key `vale`",
        ),
        ("sources:\n  prod:\n    ssh: bastion\n", "`prod` has no line `source: SOURCE`"),
        ("value: hex\n", "config.yaml:1:1: expected `default:` and `sources:`"),
        ("sources:\n  prod:\n    source: a\n    proxy: ann:my-secret@host\n", "config.yaml:4:12: "),
        (
            "sources:\n  prod:\n    source: kafka://127.0.0.1:1\n    client_config: a.conf\n",
            "topicfs/a.conf: No such file",
        ),
    ] {
        user.write(CONFIG, text);
        user.fails(&["@prod"], cause);
    }
}
