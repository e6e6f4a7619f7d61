//! The first mistakes of a new user get a message that names the way.

use crate::common::mounted::{Mounted, can_mount, has, is_root};
use crate::common::process::Run;
use crate::common::sample;
use crate::common::script::bash;
use crate::common::simulated::SimulatedCluster;
use crate::common::store::Store;
use crate::questions::{quiet, run, says};

#[test]
fn a_command_without_its_source_gets_the_line_with_the_default() {
    let home = sample::data();
    let with_default = |line: &str| format!("export TOPICFS_SOURCE=data; topicfs {line}");
    for (typed, meant) in [
        ("topics", "topics @"),
        ("tail orders", "tail @ orders"),
        ("cat --count orders/1", "cat --count @ orders/1"),
        ("groups --summary", "groups --summary @"),
        ("grep order-4711", "grep order-4711 @"),
        ("grep -e order-4711", "grep -e order-4711 @"),
    ] {
        says(&home, 2, &with_default(typed), &format!("try `topicfs {meant}`\n"));
        run(&home, 0, &with_default(meant));
        let without = run(&home, 2, &format!("HOME=$PWD XDG_CONFIG_HOME=$PWD topicfs {typed}")).1;
        assert!(!without.contains(" @"), "{without}");
    }
    // The first word may be a mistyped directory, so no line reads the default source.
    for typed in ["cat dta orders", "groups warehouse"] {
        let said = run(&home, 2, &with_default(typed)).1;
        assert!(said.contains("write @ as SOURCE") && !said.contains("try"), "{said}");
    }
}

#[test]
fn an_ordinary_mistake_gets_the_way_out() {
    let (home, cluster) = (sample::data(), SimulatedCluster::start(1, 3));
    let files = "echo bootstrap.servers=a:1 > client.properties; printf 'topics:\\n\\ta: {}\\n' > tabs.yaml";
    quiet(&home, files);
    for (typed, status, advice) in [
        ("topics data --config client.properties", 2, "--command-config"),
        ("append --key a --null data orders", 2, "--tombstone"),
        ("append --create new t", 2, "`mkdir`"),
        ("cat --format '{key} {value}' data orders", 2, "'%k %s"),
        ("cat --header data orders", 2, ".headers.NAME"),
        ("cat data orders/0/by-offset/group-my.app", 1, "%2E"),
        ("cat data orders/0/by-offset/group-my.app.json", 1, "%2E"),
        ("cat '' orders", 2, "kafka://"),
        ("copy $k t t-copy", 2, "`$k t-copy`"),
        ("restore data latest", 2, "leave out `latest`"),
        (
            "config check tabs.yaml",
            2,
            "tabs.yaml:2:1: found character that cannot start any token; this line is indented with a tab",
        ),
        ("diff data data --rename '*=*'", 2, "nothing is compared"),
    ] {
        let [typed, advice] = [typed, advice].map(|text| text.replace("$k", &cluster.spec()));
        says(&home, status, &format!("topicfs {typed}"), &advice);
    }
    assert!(!run(&home, 1, "topicfs cat data orders/0/by-offset/group-none.json").1.contains("%2E"));
}

#[test]
fn a_mount_in_place_of_a_source_gets_its_source() {
    let cluster = SimulatedCluster::start(1, 3);
    let Some(mount) = Mounted::new(cluster.spec()) else { return };
    let (home, point) = (sample::data(), mount.point().display());
    for typed in [format!("grep 1 {point}"), format!("tail --pretty {point}/t")] {
        says(&home, 2, &format!("topicfs {typed}"), &format!("its source: {}", cluster.spec()));
    }
    let elsewhere = bash(home.path(), &format!("cd {point}; topicfs cat --format x {} t", cluster.spec())).2;
    assert!(!elsewhere.contains("mount"), "{elsewhere}");
}

#[test]
fn a_refusal_of_the_kernel_names_apparmor() {
    if !is_root() || !can_mount() || !has("strace") {
        return;
    }
    let refuse = "strace -f -o /dev/null -e inject=mount,fsmount,move_mount:error=EACCES";
    says(&sample::data(), 2, &format!("mkdir m; {refuse} topicfs mount --foreground data m"), "AppArmor");
}

#[test]
fn topics_marks_the_count_of_a_topic_with_compaction_or_markers() {
    let counts =
        quiet(&sample::data(), "topicfs topics data | awk '/^(customers|orders|payments) / { print $3 }'");
    assert_eq!(counts, "<=1338\n4259\n<=2727\n");
}

#[test]
#[ignore = "needs an S3 server"]
fn topics_marks_the_count_of_a_topic_with_markers_in_a_bucket() {
    let Some(store) = Store::start() else { return };
    let home = sample::data();
    store.upload(&home.path().join("data"), "data");
    let script = "topicfs topics s3://logs/data | awk '/^(orders|payments) / { print $3 }'";
    assert_eq!(store.sh(home.path(), script).succeed(), "4259\n<=2727\n");
}

#[test]
fn a_period_warns_once_for_all_partitions() {
    let (home, cluster) = (tempfile::tempdir().unwrap(), SimulatedCluster::start(4, 0));
    let append = format!(
        r"echo $'0\t1700000000000\tk\told' | topicfs append --input tsv {0} t/$n
        for _ in 1 2 3 4 5 6 7 8; do seq -f %01023.0f 100 | topicfs append {0} t/$n; done",
        cluster.spec()
    );
    run(&home, 0, &format!("for n in 0 1 2 3; do {append}; done"));
    let (printed, said) =
        run(&home, 0, &format!("topicfs cat -o by_time=near {} t/by-time/2023.txt", cluster.spec()));
    assert_eq!(printed, "old\n".repeat(4));
    assert!(said.lines().count() == 1 && said.contains("t: the later offsets were not searched"), "{said}");
}

#[test]
fn info_has_null_for_the_lists_that_are_not_counted() {
    let (home, cluster) = (tempfile::tempdir().unwrap(), SimulatedCluster::computed(1, 100_000));
    let lists = "jq -c '[.records, .codecs, .message_formats, .batch_epochs, .last_producers]'";
    let shown = quiet(&home, &format!("topicfs cat {} t/0/info.json | {lists}", cluster.spec()));
    assert_eq!(shown, "[null,null,null,null,null]\n");
}
