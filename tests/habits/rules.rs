//! Wrong command lines that no table knows: unknown words, operands in another order, and the flags of a neighbour.

use crate::common::sample;
use crate::common::script::bash;
use crate::questions::{quiet, run, says};

/// Overwrites four bytes in the middle of a file.
const CORRUPT: &str = "corrupt() { printf XXXX | dd of=$1 bs=1 seek=5000 conv=notrunc status=none; }";

/// Returns the lines that a message offers after `try`.
fn offered(said: &str) -> Vec<&str> {
    let (_, advice) = said.rsplit_once("try `").unwrap_or_default();
    advice.split('`').step_by(2).filter(|line| line.starts_with("topicfs ")).collect()
}

#[test]
fn operands_in_any_order_work_or_get_the_right_line() {
    let home = sample::data();
    quiet(&home, "cp -r data other");
    let mut random = fastrand::Rng::with_seed(3);
    for (command, operands) in [
        ("cat --count", &["data", "orders/1"][..]),
        ("head -n 2", &["data", "orders"]),
        ("tail -2", &["data", "orders/0"]),
        ("ls", &["data", "orders/0"]),
        ("grep -c", &["order-4711", "data", "orders"]),
        ("grep -c -e order-4711", &["data", "orders"]),
        ("groups", &["data", "warehouse"]),
        ("splits", &["data", "orders"]),
        ("diff", &["data", "other", "orders"]),
        ("reindex --dry-run", &["data", "orders"]),
    ] {
        let expected = run(&home, 0, &format!("topicfs {command} {}", operands.join(" "))).0;
        let mut operands = operands.to_vec();
        for _ in 0..2 * operands.len() {
            random.shuffle(&mut operands);
            let typed = format!("topicfs {command} {}", operands.join(" "));
            let (_, output, said) = bash(home.path(), &typed);
            // With the source in its place, a pattern can't be told from a topic.
            let is_ambiguous = command == "grep -c" && operands[0] == "orders";
            let is_right = |line: &&str| bash(home.path(), line).1 == expected;
            assert!(
                output == expected || is_ambiguous || offered(&said).iter().any(is_right),
                "{typed}: {said}"
            );
        }
    }
}

#[test]
fn a_path_or_a_word_of_another_kind_gets_a_line_that_does_the_job() {
    let home = sample::data();
    run(
        &home,
        0,
        "topicfs backup data saved orders; mkdir loose; cp data/customers-0/00000000000000000000.log loose",
    );
    for (typed, meant) in [
        ("cat data/orders-0/00000000000000000000.log", "cat data orders/0"),
        (
            "cat --count loose/00000000000000000000.log",
            "cat --count data/customers-0/00000000000000000000.log customers",
        ),
        ("tail -n 2 data/orders-1", "tail -n 2 data orders/1"),
        ("cat data/orders/2/tail-3", "tail -n 3 data orders/2"),
        ("cat data/orders-0/00000000000000000000.index", "dump data/orders-0/00000000000000000000.index"),
        ("grep -rnE -c 'order-471[12]' data", "grep -c 'order-471[12]' data"),
        ("hed data/orders/1", "head data orders/1"),
        ("count data orders", "cat --count data orders"),
        ("snapshots saved", "backup --list saved"),
        ("du data", "topics data"),
        ("find data --key order-4711", "grep --key order-4711 '' data"),
        ("reindex data/orders-0/00000000000000000000.index", "reindex --dry-run data orders/0"),
        (
            "reset offset warehouse data --topic orders -p 1 --offset 7",
            "groups data warehouse --topic orders/1 --to 7",
        ),
        ("data cat orders", "cat data orders"),
        ("backup list saved", "backup --list saved"),
        ("groups describe data warehouse", "groups data warehouse"),
        ("list groups data", "groups data"),
        ("diff data saved --topics orders/0,orders/1", "diff data saved orders/0 orders/1"),
        (
            "head --format csv --timezone Asia/Tokyo data orders",
            "head --format csv -o timezone=Asia/Tokyo data orders",
        ),
    ] {
        let (_, said) = run(&home, 2, &format!("topicfs {typed}"));
        let [line] = offered(&said)[..] else { panic!("{typed}: {said}") };
        let expected = run(&home, 0, &format!("topicfs {meant}")).0;
        assert!(!expected.is_empty() && run(&home, 0, line).0 == expected, "{typed}: {said}");
    }
}

#[test]
fn a_cluster_gets_its_place_in_the_line() {
    let home = sample::data();
    // No line gets as far as a connection.
    for (typed, meant) in [
        ("cat kafka://127.0.0.1:1/orders", "cat kafka://127.0.0.1:1 orders"),
        ("cat kafka://127.0.0.1:1/broker-2/orders/0", "cat kafka://127.0.0.1:1/broker-2 orders/0"),
        ("cat orders 127.0.0.1:1025", "cat kafka://127.0.0.1:1025 orders"),
        ("copy kafka://127.0.0.1:1/orders data", "copy kafka://127.0.0.1:1 orders data"),
        ("cp kafka://127.0.0.1:1/orders ./new", "copy kafka://127.0.0.1:1 orders ./new"),
        ("mount data kafka://127.0.0.1:1", "mount kafka://127.0.0.1:1 data"),
        ("restore --until now data kafka://127.0.0.1:1", "restore --to now data kafka://127.0.0.1:1"),
        (
            "copy --until 1795391861 data t kafka://127.0.0.1:1",
            "copy --to @1795391861 data t kafka://127.0.0.1:1",
        ),
        ("restore --execute --target kafka://127.0.0.1:1 data", "restore data kafka://127.0.0.1:1"),
    ] {
        let (_, said) = run(&home, 2, &format!("topicfs {typed}"));
        assert_eq!(offered(&said), [format!("topicfs {meant}")], "{said}");
    }
}

#[test]
fn a_value_of_the_wrong_form_and_a_missing_destination_name_the_way_out() {
    let home = sample::data();
    says(&home, 2, "topicfs copy data orders ./new", "; --create makes a new data directory\n");
    assert!(!home.path().join("new").exists());
    assert_eq!(
        run(&home, 0, "topicfs copy --create data orders ./new >&2; topicfs cat --count new orders").0,
        "4259\n"
    );
    let (_, said) = run(&home, 1, "topicfs cat data orders/1/by-offset/0..2");
    let (_, file) = said.split_once("its records are in ").unwrap();
    assert_eq!(
        quiet(&home, &format!("topicfs cat data {file}")),
        quiet(&home, "topicfs head -n 2 data orders/1")
    );
    says(
        &home,
        2,
        "topicfs append --null -k k data orders",
        "found; --tombstone appends a null value, and --input nul reads values that end with a NUL byte\n",
    );
    says(&home, 2, "topicfs restore --rename new data kafka://127.0.0.1:1", "such as orders=orders-restored");
    says(&home, 2, "topicfs truncate --dry-run --to 2 data orders:0", "such as orders/0");
    let (_, said) = run(&home, 2, "mkdir mnt; topicfs mount mnt data");
    assert_eq!(said.matches("topicfs mount data mnt").count(), 1, "{said}");
}

#[test]
fn an_error_of_the_mount_helper_offers_no_other_command() {
    let home = sample::data();
    let (_, said) = run(&home, 2, "topicfs data $PWD/none -o ro");
    assert!(said.contains("mkdir -p") && offered(&said).is_empty(), "{said}");
}

#[test]
fn an_unknown_word_gets_a_correction_or_the_first_examples() {
    let home = tempfile::tempdir().unwrap();
    for (typed, first) in [
        ("head --xyzzy data orders", "topicfs head --pretty "),
        ("groups --delete data", "topicfs groups "),
        ("xyzzy", "topicfs topics "),
    ] {
        let (_, said) = run(&home, 2, &format!("topicfs {typed}"));
        assert!(said.lines().nth(1).is_some_and(|line| line.contains(first)), "{typed}: {said}");
    }
    says(&home, 2, "topicfs mount --foregrund a b", "has no flag --foregrund; did you mean --foreground?\n");
    says(&home, 2, "topicfs repair ./data", "try `topicfs recover --dry-run ./data`\n");
    says(&home, 2, "topicfs tail -n x data y", "; see `topicfs tail --help`\n");
    says(
        &home,
        2,
        "topicfs mount",
        "missing: <SOURCE> <MOUNTPOINT>; see `topicfs mount --help`\n  topicfs mount ",
    );
}

#[test]
fn an_unknown_flag_is_left_out_of_the_line_unless_that_may_write_more() {
    let home = sample::data();
    for (typed, rest) in [
        ("cat --no-color data orders --limit 2", Some("head -n 2 data orders")),
        ("cat --password hush data orders", Some("cat data orders")),
        ("grep --passphrase hush tea data", Some("grep tea data")),
        ("reindex data --force", Some("reindex --dry-run data")),
        ("backup data saved --incremental", None),
        ("copy data orders saved --dry-run", None),
        ("append data orders --dry-run", None),
        ("append -n data orders", None),
    ] {
        let (_, said) = run(&home, 2, &format!("topicfs {typed}"));
        let line = said.lines().next().unwrap().split_once("without it, the line is `topicfs ");
        assert_eq!(line.map(|(_, line)| line.trim_end_matches('`')), rest, "{said}");
        assert!(!said.contains("hush"), "{said}");
    }
}

#[test]
fn a_line_that_runs_says_if_it_may_mean_something_else() {
    let home = sample::data();
    says(&home, 1, r"topicfs grep 'WARN\|ERROR' data app-logs", "`a|b` matches either text");
    assert!(!quiet(&home, "topicfs grep 'WARN|ERROR' data app-logs").is_empty());
    says(&home, 0, "topicfs backup data orders.tar.gz orders", "becomes a directory");
    assert_eq!(
        run(&home, 0, "tar -cf one.tar orders.tar.gz; topicfs cat --count one.tar/orders.tar.gz orders").0,
        "4259\n"
    );
    let (_, said) = run(&home, 2, "topicfs copy data orders orders.csv");
    assert_eq!(offered(&said), ["topicfs cat --format csv data orders > orders.csv"]);
}

#[test]
fn no_guess_changes_data() {
    const CHANGES: [&str; 9] = [
        "--execute",
        "--discard",
        "--yes",
        "--clear",
        "--tombstone",
        "--forget",
        "--keep ",
        "--rw",
        "allow_delete",
    ];
    let home = tempfile::tempdir().unwrap();
    let mut random = fastrand::Rng::with_seed(5);
    let words = [
        "delete",
        "remove",
        "force",
        "commit",
        "carry-out",
        "confirm",
        "write",
        "plan",
        "truncated",
        "older",
    ];
    for command in
        ["", "groups", "restore", "backup", "truncate", "clean", "cache", "append", "mount", "recover"]
    {
        for _ in 0..8 {
            let mut word = random.choice(CHANGES).unwrap().trim_matches([' ', '-']).to_owned();
            word.insert(random.usize(1..word.len()), random.lowercase());
            let word = if random.bool() { &word } else { random.choice(words).unwrap() };
            let typed = if command.is_empty() { word.to_owned() } else { format!("{command} --{word}") };
            let (_, said) = run(&home, 2, &format!("topicfs {typed}"));
            let advice = said.replacen(word, "", 1);
            let lines = Vec::from_iter(advice.lines().map(|line| line.split("   # ").next().unwrap()));
            let is_repair = |line: &str| {
                ["clean", "recover", "truncate", "reindex"]
                    .iter()
                    .any(|one| line.starts_with(&format!("  topicfs {one}")))
            };
            for line in lines {
                // `--prune` only prints its plan.
                let line = line.replace("--prune --keep ", "");
                assert!(!CHANGES.iter().any(|flag| line.contains(flag)), "{typed}: {said}");
                assert!(!is_repair(&line) || line.contains("--dry-run"), "{typed}: {said}");
            }
        }
    }
}

#[test]
fn groups_lists_the_consumers_of_a_topic() {
    let home = sample::data();
    let rows = |arguments: &str, filter: &str| {
        run(&home, 0, &format!("topicfs groups data {arguments} | awk '{filter} {{ $1 = $1; print }}'")).0
    };
    assert_eq!(rows("--topic 'ord*'", "/^[a-z]/"), rows("", r#"$2 == "orders""#));
    assert_eq!(rows("--topic orders/2", "/^[a-z]/"), "warehouse orders 2 1020 1367 347 - - -\n");
    assert_eq!(
        run(
            &home,
            0,
            "topicfs groups data --topic orders/2 --summary --json | jq -r '[.group, .lag] | @tsv'"
        )
        .0,
        "warehouse\t347\n"
    );
    assert_eq!(
        says(
            &home,
            0,
            "topicfs groups data --topic sensors",
            "no committed offset and no assignment for sensors"
        ),
        ""
    );
    says(&home, 0, "topicfs groups data warehouse --topic sensors", "no committed offset");
    says(&home, 2, "topicfs groups data --topic order", "did you mean orders?");
    says(&home, 1, "topicfs groups data orders", "--topic orders lists the groups");
}

#[test]
fn verify_checks_only_the_named_topics() {
    let home = sample::data();
    run(
        &home,
        0,
        &format!(
            "{CORRUPT}; topicfs backup data saved; set +f; corrupt $(ls -S $(find saved -path '*/orders-1/*' -type f) | head -n 1)"
        ),
    );
    run(&home, 0, &format!("{CORRUPT}; corrupt data/orders-1/00000000000000000000.log"));
    for source in ["data", "saved"] {
        says(
            &home,
            0,
            &format!("topicfs verify --topic orders/0 --topic 'sens*' {source}"),
            "3 partitions, ",
        );
        assert!(
            says(&home, 1, &format!("topicfs verify --topic orders {source}"), "3 partitions, ")
                .contains("orders-1")
        );
        says(&home, 2, &format!("topicfs verify --topic order {source}"), "order: ");
    }
    run(&home, 0, "rm -r data/sensors-1");
    assert!(run(&home, 1, "topicfs verify --topic sensors data").0.contains("sensors-1"));
    run(&home, 0, "topicfs verify --topic payments data");
    let (_, said) = run(&home, 2, "topicfs verify data payments");
    says(&home, 0, offered(&said)[0], "1 partition, ");
    says(
        &home,
        2,
        "printf '%s\\n' process.roles=broker log.dirs=$PWD/data > server.properties; topicfs verify --topic orders server.properties",
        "name its data directories",
    );
}

#[test]
fn a_dry_run_is_accepted_where_it_is_the_default() {
    let home = sample::data();
    run(&home, 0, "topicfs backup data saved orders");
    for line in ["groups data warehouse --to earliest", "backup --prune --keep 1d saved"] {
        assert_eq!(
            run(&home, 0, &format!("topicfs {line} --dry-run")),
            run(&home, 0, &format!("topicfs {line}"))
        );
    }
    for line in [
        "groups data warehouse --to 0",
        "backup --prune --keep 1d saved",
        "restore saved kafka://127.0.0.1:1",
    ] {
        says(&home, 2, &format!("topicfs {line} --dry-run --execute"), "cannot be used with '--execute'");
    }
    says(&home, 2, "topicfs backup --dry-run data new", "--dry-run needs --prune");
    assert!(!home.path().join("new").exists());
}
