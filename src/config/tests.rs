//! Tests of the configuration, from YAML and from `-o` words.

use std::time::Duration;

use super::*;
use crate::opened::options::topic_options::CONFIGS;
use crate::opened::options::{Access, From, Isolation, OnDamage, UpTo};
use crate::view::formats::encoding::Encoding;

fn read(text: &str) -> Result<Config, String> {
    let mut config = Config::default();
    yaml::read(&mut config, Path::new("t.yaml"), text).map_err(|error| error.to_string())?;
    Ok(config)
}

fn words(options: &str) -> Result<Config, String> {
    words_of(WrittenBy::Person, options)
}

fn words_of(caller: WrittenBy, options: &str) -> Result<Config, String> {
    Config::load(None, &[options.to_owned()], caller).map_err(|error| error.to_string())
}

#[test]
fn a_file_sets_every_kind_of_option() {
    let config = read(
        "isolation: read_uncommitted\nup_to: high-watermark\nfrom: first-segment\non_damage: error\n\
         tail_records: 50\nformats_listed: [jsonl, tsv]\nvalue: json\nmeasure_wait: 500ms\n\
         max_batch_bytes: 64MiB\ncache_dir: /tmp/c\ncache_limit: 1048576\nmax_read_rate: 50MiB\nallow_other: true\n",
    )
    .unwrap();
    assert_eq!(config.options.of_topic("x").isolation, Isolation::ReadUncommitted);
    assert_eq!(config.options.of_topic("x").up_to, UpTo::HighWatermark);
    assert_eq!(config.options.of_topic("x").from, From::FirstSegment);
    assert_eq!(config.options.of_topic("x").on_damage, OnDamage::Error);
    assert_eq!(config.options.of_topic("x").tail_records, 50);
    assert_eq!(config.options.of_topic("x").formats_listed, ["jsonl", "tsv"]);
    assert_eq!(
        (config.options.of_topic("x").key, config.options.of_topic("x").value),
        (Encoding::Text, Encoding::Json)
    );
    assert_eq!(config.options.reading.measure_wait, Duration::from_millis(500));
    assert_eq!(config.options.reading.max_batch_bytes, 64 << 20);
    assert_eq!(config.options.cache.directory, Some(PathBuf::from("/tmp/c")));
    assert_eq!(config.options.cache.limit_bytes, 1 << 20);
    assert_eq!(config.options.reading.max_read_rate, Some(50 << 20));
    assert!(config.mount.allow_other);
}

#[test]
fn an_empty_file_means_the_defaults() {
    for text in ["", "# nothing yet\n", "---\n", "{}"] {
        assert_eq!(read(text), Ok(Config::default()), "{text:?}");
    }
}

#[test]
fn errors_of_a_file_say_where_and_what_was_expected() {
    let cases = [
        ("# x\nisolaton: read_committed\n", "t.yaml:2:1: unknown key `isolaton`, did you mean `isolation`?"),
        ("colour: red\n", "t.yaml:1:1: unknown key `colour`"),
        (
            "isolation: read_comitted\n",
            "t.yaml:1:12: isolation: expected `read_committed` or `read_uncommitted`, not `read_comitted`, \
             did you mean `read_committed`?",
        ),
        ("from: 7\n", "t.yaml:1:7: from: expected `log-start` or `first-segment`, not `7`"),
        (
            "tail_records: many\n",
            "t.yaml:1:15: tail_records: expected a whole number from 1, such as 1000, not `many`",
        ),
        (
            "tail_records: 0\n",
            "t.yaml:1:15: tail_records: expected a whole number from 1, such as 1000, not `0`",
        ),
        (
            "tail_records: -5\n",
            "t.yaml:1:15: tail_records: expected a whole number from 1, such as 1000, not `-5`",
        ),
        ("nonempty: yes\n", "t.yaml:1:11: nonempty: expected `true` or `false`, not `yes`"),
        ("nonempty:\n", "t.yaml:1:10: nonempty: expected `true` or `false`, not nothing"),
        (
            "cache_limit: 12 apples\n",
            "t.yaml:1:14: cache_limit: expected a size such as 64MiB, not `12 apples`",
        ),
        (
            "\nmeasure_wait: 10\n",
            "t.yaml:2:15: measure_wait: expected a time with its unit, such as 10s or 500ms, not `10`",
        ),
        (
            "cache_dir: here\n",
            "t.yaml:1:12: cache_dir: expected an absolute path such as /var/cache/topicfs, not `here`",
        ),
        (
            "formats_listed: [txt, xml]\n",
            "t.yaml:1:17: formats_listed: expected a list of distinct formats out of txt, jsonl, tsv, csv, log, dump, \
             not the list `txt, xml`",
        ),
        (
            "isolation:\n  level: read_committed\n",
            "t.yaml:2:3: isolation: expected `read_committed` or `read_uncommitted`, not a mapping",
        ),
        ("from: log-start\nfrom: log-start\n", "t.yaml:2:1: `from` is set twice"),
        ("- isolation\n", "t.yaml:1:1: expected lines of `option: value`"),
        ("isolation\n", "t.yaml:1:1: expected lines of `option: value`"),
    ];
    for (text, expected) in cases {
        assert_eq!(read(text), Err(expected.to_owned()), "{text}");
    }
}

#[test]
fn errors_of_malformed_yaml_have_a_position() {
    let error = read("from: log-start\nup_to: [\n").unwrap_err();
    assert!(error.starts_with("t.yaml:3:"), "{error}");
    assert!(!error.contains('\n'), "{error}");
}

#[test]
fn options_of_the_command_line_are_set() {
    let config =
        words("isolation=read_uncommitted,value=json,tail_records=5,formats_listed=txt:tsv,nonempty=false");
    let config = config.unwrap();
    assert_eq!(config.options.of_topic("x").isolation, Isolation::ReadUncommitted);
    assert_eq!(
        (config.options.of_topic("x").key, config.options.of_topic("x").value),
        (Encoding::Text, Encoding::Json)
    );
    assert_eq!(config.options.of_topic("x").tail_records, 5);
    assert_eq!(config.options.of_topic("x").formats_listed, ["txt", "tsv"]);
}

#[test]
fn options_of_mount_are_ignored() {
    let words = "ro,exec,noexec,suid,nosuid,dev,nodev,auto,noauto,user,users,nofail,_netdev,defaults,\
                 x-systemd.automount,x-systemd.requires=network.target,comment=old,,noatime";
    assert_eq!(self::words(words), Ok(Config::default()));
}

#[test]
fn rw_is_only_an_error_on_the_command_line() {
    assert_eq!(
        words("rw"),
        Err("-o rw: a mount is read-only; to append records, use `--rw` or the option `append`".to_owned())
    );
    assert_eq!(words_of(WrittenBy::MountHelper, "rw"), Ok(Config::default()));
}

#[test]
fn unknown_options_are_errors_unless_mount_is_sloppy() {
    let near = "-o isolaton=x: unknown option, did you mean `isolation`?";
    assert_eq!(words("ro,isolaton=x"), Err(near.to_owned()));
    assert_eq!(words_of(WrittenBy::MountHelper, "isolaton=x"), Err(near.to_owned()));
    assert_eq!(words_of(WrittenBy::SloppyMountHelper, "isolaton=x"), Ok(Config::default()));
    let far = "-o tea: unknown option; `topicfs mount --help` lists them";
    assert_eq!(words("tea"), Err(far.to_owned()));
}

#[test]
fn errors_of_values_name_the_option() {
    assert_eq!(
        words("from=first"),
        Err("-o from=first: expected `log-start` or `first-segment`, not `first`".to_owned())
    );
    assert_eq!(
        words("tail_records"),
        Err("-o tail_records: expected a whole number from 1, such as 1000, not nothing".to_owned())
    );
    assert_eq!(words("config"), Err("-o config: expected `config=FILE`".to_owned()));
}

#[test]
fn commas_and_backslashes_of_values_are_escaped() {
    let config = words(r"cache_dir=/a\,b\\c\d,log_file=/x\,y").unwrap();
    assert_eq!(config.options.cache.directory, Some(PathBuf::from(r"/a,b\c\d")));
    assert_eq!(config.mount.log_file, Some(PathBuf::from("/x,y")));
}

#[test]
fn options_override_the_file_and_earlier_options() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("c.yaml");
    std::fs::write(&file, "tail_records: 7\nfrom: first-segment\n").unwrap();
    let load = |options: &[&str]| {
        let options: Vec<String> = options.iter().map(ToString::to_string).collect();
        Config::load(Some(&file), &options, WrittenBy::Person).unwrap().options
    };
    assert_eq!(load(&[]).topic.tail_records, Some(7));
    let options = load(&["tail_records=8", "tail_records=9"]).topic;
    assert_eq!((options.tail_records, options.from), (Some(9), Some(From::FirstSegment)));

    let named = format!("config={}", file.display());
    let config = Config::load(None, &[named], WrittenBy::MountHelper).unwrap();
    assert_eq!(config.options.of_topic("x").tail_records, 7);
}

#[test]
fn a_missing_file_is_named() {
    let error = Config::load(Some(Path::new("/no/such.yaml")), &[], WrittenBy::Person).unwrap_err();
    assert_eq!(error.to_string(), "/no/such.yaml: No such file or directory (os error 2)");
}

#[test]
fn access_follows_allow_other() {
    assert_eq!(words("").unwrap().options.sharing.access, Access::OwnerOnly);
    assert_eq!(words("allow_other").unwrap().options.sharing.access, Access::FromSource);
}

#[test]
fn the_effective_configuration_is_parsed_back() {
    let set = "isolation=read_uncommitted,formats_listed=tsv,measure_wait=1500ms,cache_dir=/a: b,max_read_rate=3MiB,\
               value=json,cache_limit=5000,nonempty";
    for config in [Config::default(), words(set).unwrap()] {
        let text = config.to_yaml();
        let again = read(&text).unwrap();
        assert_eq!(again.to_yaml(), text);
        assert_eq!(again.options.of_topic("x"), config.options.of_topic("x"), "{text}");
    }
}

#[test]
fn sections_are_parsed_in_any_order_and_written_back() {
    let text = "formats_listed: [txt, row]\ntopics:\n  '*':\n    tail_records: 5\n  'app-*':\n    value: hex\n    key: base64\n    \
                formats_listed: [kv]\n    timezone: Europe/Berlin\n  orders: {on_damage: error}\n  later:\n\
                formats:\n  row: '%o,%s\\n'\n  kv: \"%k=%s\\n\"\n  Num-1_x: '%%1'\n";
    let config = read(text).unwrap();
    let options = &config.options;
    let texts: Vec<_> = options.formats.templates().map(|(name, template)| (name, template.text())).collect();
    assert_eq!(texts, [("row", "%o,%s\\n"), ("kv", "%k=%s\n"), ("Num-1_x", "%%1")]);
    let patterns: Vec<_> = options.topics.iter().map(|rule| rule.pattern.text()).collect();
    assert_eq!(patterns, ["*", "app-*", "orders", "later"]);
    let app = options.of_topic("app-logs");
    assert_eq!((app.tail_records, app.key, app.value), (5, Encoding::Base64, Encoding::Hex));
    assert_eq!(
        (app.formats_listed, app.timezone.iana_name()),
        (vec!["kv".to_owned()], Some("Europe/Berlin"))
    );
    assert_eq!(options.of_topic("orders").on_damage, OnDamage::Error);
    assert_eq!(options.of_topic("orders").formats_listed, ["txt", "row"]);
    let written = config.to_yaml();
    let again = read(&written).unwrap();
    assert_eq!((again.to_yaml(), &again.options.topics), (written, &config.options.topics));
}

#[test]
fn errors_of_sections_say_where() {
    let formats = "t.yaml:2:3: formats: ";
    let cases = [
        (
            "formats:\n  row: '%o%x'\n",
            "t.yaml:2:8: formats.row: `%x` is not a field; the fields are %t %p %o %k %s %K %S %R %T %h %% and %{T:iso}",
        ),
        (
            "formats:\n  row: '%o\\xff'\n",
            "t.yaml:2:8: formats.row: `\\x` must be followed by a digit from 0 to 9, as in `\\x0ff`; otherwise kcat would not read it as a byte",
        ),
        ("formats:\n  row: ''\n", "t.yaml:2:8: formats.row: the format string is empty"),
        (
            "formats:\n  row: 5\n",
            "t.yaml:2:8: formats.row: expected a format string such as '%o %s\\n', not `5`",
        ),
        (
            "formats:\n  row: %o\n",
            "t.yaml:2:8: found character that cannot start any token; put the value in quotes, as in '%o' or '*'",
        ),
        (
            "formats:\n  json: '%o'\n",
            &format!("{formats}`json` is reserved by topicfs; give this format another name, or remove it"),
        ),
        (
            "formats:\n  TXT: '%o'\n",
            &format!("{formats}`TXT` is reserved by topicfs; give this format another name, or remove it"),
        ),
        (
            "formats:\n  key: '%o'\n",
            &format!("{formats}`key` is reserved by topicfs; give this format another name, or remove it"),
        ),
        (
            "formats:\n  1st: '%o'\n",
            &format!(
                "{formats}a format's name must be a letter followed by up to 31 letters, digits, `_` and `-`"
            ),
        ),
        (
            "formats:\n  c.v: '%o'\n",
            &format!(
                "{formats}a format's name must be a letter followed by up to 31 letters, digits, `_` and `-`"
            ),
        ),
        ("formats:\n  a: x\n  a: y\n", "t.yaml:3:3: formats: `a` is set twice"),
        (
            "formats: [csv]\n",
            "t.yaml:1:10: formats: invalid type: sequence, expected lines of `name: 'format string'`",
        ),
        ("formats: {}\nformats: {}\n", "t.yaml:2:1: `formats` is set twice"),
        (
            "formats_listed: [kv]\n",
            "t.yaml:1:17: formats_listed: expected a list of distinct formats out of txt, jsonl, tsv, csv, log, dump, not the list `kv`",
        ),
        (
            "topics:\n  a:\n    cache_dir: /x\n",
            "t.yaml:3:5: topics.a: `cache_dir` applies to all topics; it belongs at the top of the file",
        ),
        (
            "topics:\n  a:\n    formats: {}\n",
            "t.yaml:3:5: topics.a: `formats` applies to all topics; it belongs at the top of the file",
        ),
        (
            "topics:\n  a:\n    isolaton: x\n",
            "t.yaml:3:5: topics.a: unknown key `isolaton`, did you mean `isolation`?",
        ),
        (
            "topics:\n  a:\n    value: jason\n",
            "t.yaml:3:12: topics.a.value: expected `text`, `base64`, `hex`, `json`, `decoded`, `int`, `long`, `double`, `uuid`, `protobuf-raw`, `uuid-binary` or `gzip`, not `jason`, did you mean `json`?",
        ),
        (
            "topics:\n  a:\n    timezone: Berlin\n",
            "t.yaml:3:15: topics.a.timezone: expected `local`, or a timezone such as UTC or Europe/Berlin, not `Berlin`",
        ),
        (
            "topics:\n  a:\n    from: log-start\n    from: log-start\n",
            "t.yaml:4:5: topics.a: `from` is set twice",
        ),
        (
            "topics:\n  a: 5\n",
            "t.yaml:2:6: topics.a: invalid type: integer `5`, expected lines of `option: value`",
        ),
        (
            "topics:\n  'a[': {}\n",
            "t.yaml:2:3: topics: `a[` is not a valid pattern: unclosed character class; missing ']'",
        ),
        ("topics:\n  a: {}\n  b: {}\n  a: {}\n", "t.yaml:4:3: topics: `a` is set twice"),
        (
            "topics:\n  7: {}\n",
            "t.yaml:2:3: topics: invalid type: integer `7`, expected a topic or a pattern of topics, in quotes if it looks like something else",
        ),
        (
            "topics:\n  - a\n",
            "t.yaml:2:3: topics: invalid type: sequence, expected patterns of topics, each with lines of `option: value` below it",
        ),
        ("topic:\n", "t.yaml:1:1: unknown key `topic`, did you mean `topics`?"),
    ];
    let wrong: Vec<_> = cases
        .iter()
        .filter(|(text, expected)| read(text) != Err((*expected).to_owned()))
        .map(|(text, expected)| format!("{text}  is     {:?}\n  not    {expected:?}\n", read(text)))
        .collect();
    assert_eq!(wrong, Vec::<String>::new(), "{}", wrong.concat());
    let star = read("topics:\n  *: {}\n").unwrap_err();
    assert!(
        star.starts_with("t.yaml:2:4: ") && star.ends_with("put the value in quotes, as in '%o' or '*'"),
        "{star}"
    );
}

#[test]
fn an_option_applies_to_all_topics_but_rules_of_the_file_stay() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("c.yaml");
    std::fs::write(&file, "value: hex\ntopics:\n  a: {value: base64}\nformats: {row: '%o'}\n").unwrap();
    let words = ["value=json,formats_listed=row:txt,timezone=europe/berlin".to_owned()];
    let options = Config::load(Some(&file), &words, WrittenBy::Person).unwrap().options;
    assert_eq!(
        (options.of_topic("a").value, options.of_topic("b").value),
        (Encoding::Base64, Encoding::Json)
    );
    assert_eq!(options.of_topic("c").formats_listed, ["row", "txt"]);
    assert_eq!(options.of_topic("c").timezone.iana_name(), Some("Europe/Berlin"));
    let section = "this is a section of the configuration file; pass that file with `config=FILE`";
    assert_eq!(self::words("topics=a"), Err(format!("-o topics=a: {section}")));
}

#[test]
fn formats_of_the_command_line_override_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("c.yaml");
    std::fs::write(&file, "formats: {a: '%o', b: '%k'}\n").unwrap();
    let words = [r"formats_listed=kv:a,formats=kv:%k=%s\n,formats=a:%o\,%k".to_owned()];
    let options = Config::load(Some(&file), &words, WrittenBy::Person).unwrap().options;
    let formats: Vec<_> =
        options.formats.templates().map(|(name, template)| (name, template.text())).collect();
    assert_eq!(formats, [("a", "%o,%k"), ("b", "%k"), ("kv", "%k=%s\\n")]);
    assert_eq!(options.of_topic("x").formats_listed, ["kv", "a"]);
    let refused = |word: &str| self::words(word).unwrap_err();
    assert_eq!(refused("formats=kv"), "-o formats=kv: expected `formats=NAME:FORMAT`");
    assert_eq!(
        refused("formats=txt:%o"),
        "-o formats=txt:%o: `txt` is reserved by topicfs; give this format another name, or remove it"
    );
    assert!(refused("formats=a:%x").starts_with("-o formats=a:%x: `%x` is not a field"));
}

#[test]
fn numbers_and_booleans_can_be_quoted() {
    let text = "tail_records: \"3\"\nnonempty: 'true'\nretention.ms: '-1'\nsegment.bytes: \"1048576\"\nflush.ms: '10'\n";
    let config = read(text).unwrap();
    let topic = &config.options.topic;
    assert_eq!((topic.tail_records, topic.retention_ms, topic.flush_ms), (Some(3), Some(-1), Some(10)));
    assert_eq!((topic.segment_bytes, config.mount.nonempty), (Some(1 << 20), true));
    assert!(read("tail_records: \"three\"").is_err() && read("nonempty: 'yes'").is_err());
}

#[test]
fn a_file_is_read_as_editors_save_it() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("c.yaml");
    let load = |bytes: &[u8]| {
        std::fs::write(&file, bytes).unwrap();
        Config::load(Some(&file), &[], WrittenBy::Person).map_err(|error| error.to_string())
    };
    let text = "isolation: read_committed\ntopics:\n  a:\n    key: hex\nformats:\n  x: '%o\\n'\n";
    let expected = load(text.as_bytes()).unwrap();
    assert_eq!(expected.options.topics.len(), 1);
    for changed in [
        format!("\u{feff}{text}"),
        text.replace('\n', "\r\n"),
        format!("\u{feff}{}", text.replace('\n', "\r\n")),
        text.trim_end().to_owned(),
        format!("\n\n{text}\n\n"),
    ] {
        assert_eq!(load(changed.as_bytes()), Ok(expected.clone()), "{changed:?}");
    }
    let utf_16: Vec<u8> =
        format!("\u{feff}{text}").encode_utf16().flat_map(|unit| [unit as u8, (unit >> 8) as u8]).collect();
    assert_eq!(load(&utf_16), Ok(expected));
    assert_eq!(
        load(b"\na: \xff"),
        Err(format!("{}: the text is not UTF-8 in line 2; save it as UTF-8", file.display()))
    );
}

#[test]
fn errors_quote_nothing_from_files_of_other_programs() {
    let broker = "broker.id=1\nlog.dirs=/data\nssl.keystore.password=hunter2\n";
    assert_eq!(read(broker), Err("t.yaml: this is a broker's configuration; give it as SOURCE".to_owned()));
    for text in [
        "hunter2",
        "user=a\npassword=hunter2\n",
        "password=hunter2: x\n",
        "password=x: hunter2\n",
        "- hunter2",
        "key: hunter2\npassword: hunter2\n",
        "formats:\n  hunter2: 5\n  a: [hunter2]\ntopics:\n  hunter2: hunter2\nusers: hunter2\n",
        "node.id: 1\nlog.dirs: /data\nkey: hunter2\n",
        "value: 'hunter2\nkey: [hunter2",
    ] {
        let error = read(text).unwrap_err();
        assert!(!error.contains("hunter2"), "{text:?}: {error}");
    }
}

#[test]
fn excessive_nesting_is_refused_before_it_is_parsed() {
    let many = 100_000;
    for text in [
        "[".repeat(many),
        "{".repeat(many),
        format!("tail_records: {}", "[".repeat(many)),
        format!("tail_records: {}{}", "[".repeat(many), "]".repeat(many)),
        "[\n".repeat(many),
        format!("a: {}", "[{".repeat(many)),
    ] {
        let error = read(&text).unwrap_err();
        assert!(error.ends_with("`[` and `{` are nested too deeply"), "{error}");
    }
    let quoted = (0..200).map(|number| format!("  f{number}: '[{{%o'\n")).take(20).collect::<String>();
    assert!(read(&format!("# [[[\nformats:\n{quoted}")).is_ok());
}

#[test]
fn every_documented_configuration_is_valid_and_has_an_effect() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("mount-configs");
    let mut seen = 0;
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let config = Config::load(Some(&path), &[], WrittenBy::Person).unwrap();
        assert_ne!(config, Config::default(), "{}", path.display());
        seen += 1;
    }
    assert!(seen >= 4);
    let text = include_str!("../../docs/config.md");
    let (_, example) = text.split_once("```yaml\n").unwrap();
    let (example, _) = example.split_once("```").unwrap();
    assert_eq!(read(example).unwrap().options.topics.len(), 3);
}

#[test]
fn the_help_names_every_option_in_lines_that_fit() {
    let help = help();
    for name in keys::names() {
        let lines = help.lines().filter_map(|line| line.strip_prefix("  "));
        let is_it = |line: &&str| {
            line.strip_prefix(name).is_some_and(|rest| rest.starts_with([' ', '=']) || rest.is_empty())
        };
        assert_eq!(lines.filter(is_it).count(), 1, "{name}:\n{help}");
    }
    assert!(help.lines().all(|line| line.len() <= 100), "{help}");
}

#[test]
fn unset_kafka_configs_keep_the_value_of_each_topic() {
    let configs = |text: &str| -> Vec<String> {
        let yaml: serde_yaml::Mapping = serde_yaml::from_str(text).unwrap();
        let names = yaml.keys().filter_map(|key| key.as_str().map(str::to_owned));
        names.filter(|name| CONFIGS.contains(&name.as_str())).collect()
    };
    assert_eq!(configs(&Config::default().to_yaml()), [""; 0]);
    assert_eq!(configs(&words("retention.ms=1h").unwrap().to_yaml()), ["retention.ms"]);
    let names: Vec<_> = keys::names().filter(|name| CONFIGS.contains(name)).collect();
    assert_eq!(names.len(), CONFIGS.len(), "{names:?}");
}

#[test]
#[ignore = "needs a large input"]
fn many_rules_are_loaded_and_only_the_matching_ones_apply() {
    let rules = |count: usize, pattern: fn(usize) -> String| {
        let rule = |number| format!("  '{}': {{tail_records: {}}}\n", pattern(number), number + 1);
        read(&format!("topics:\n{}", (0..count).map(rule).collect::<String>()))
    };
    let mixed = |number: usize| match number % 3 {
        0 => format!("app-{number}"),
        1 => format!("app-{number}.*"),
        _ => format!("*-{number}-[a-z]"),
    };
    let options = rules(50_000, mixed).unwrap().options;
    let counts =
        ["app-49998", "app-49999.v1", "x-5-z", "app-1"].map(|topic| options.of_topic(topic).tail_records);
    assert_eq!(counts, [49_999, 50_000, 6, 1000]);
    let refused = rules(5001, |number| format!("{{a{number},b{number}}}")).unwrap_err().to_string();
    assert!(
        refused.contains(":5002:") && refused.contains("more than 5000 patterns have braces"),
        "{refused}"
    );
}

#[test]
fn an_option_for_some_topics_wins_over_one_for_all() {
    let load = |text: &str| Config::load(None, &[text.to_owned()], WrittenBy::Person);
    let options =
        load("pay*:retention.ms=-1,retention.ms=5,x-ray:cleanup.policy=compact:delete").unwrap().options;
    assert_eq!(["payments", "orders"].map(|topic| options.of_topic(topic).retention_ms), [-1, 5]);
    assert!(options.of_topic("x-ray").cleanup_policy.has_compact());
    assert!(load("t:cache_age=1h").unwrap_err().to_string().contains("single topics"));
    assert!(load("t:retention.ms=soon").is_err());
}
