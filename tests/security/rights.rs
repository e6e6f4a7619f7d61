//! With `allow_other`, no user may read more in a mount than in its source, no matter who has mounted it.
//!
//! Each case changes the permissions of a source, and compares which users can read the log in the source and
//! in the mount.

use super::access::{MOUNTER, Namespace, OWNER, ROOT, STRANGER, mount};
use crate::common::fixtures;
use crate::common::metadata::{self, MetadataDirectory};
use crate::common::mounted::has;

/// A member of the group `OWNER`.
const MEMBER: u32 = 34567;

/// How the mount's permissions relate to the source's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    /// The same users can read it.
    Exactly,
    /// Owner, group and mode can't express the source's permissions, so fewer users can read it in the mount.
    Narrower,
}

/// Shell functions. `reads USER FILE` prints 1 if the user can read the file, else 0.
const HELPERS: &str = r#"
    as() { user=$1; shift; groups=$user; [ $user = 34567 ] && groups=12345
        setpriv --reuid $user --regid $user --groups $groups -- "$@"; }
    reads() { as $1 sh -c 'head -c 1 "$1" > /dev/null' sh "$2" 2> /dev/null && printf 1 || printf 0; }
"#;

/// Which users can read the log of `codec-none-0`, in the source and in the mount.
fn readers(namespace: &Namespace, source: &str) -> (String, String) {
    let users = [OWNER, MEMBER, STRANGER, MOUNTER].map(|user| user.to_string()).join(" ");
    let script = format!(
        r#"{HELPERS}
        for user in {users}; do reads $user "$W/{source}/codec-none-0/00000000000000000000.log"; done; echo
        for user in {users}; do reads $user "$W/mnt/codec-none/0/log"; done; echo"#
    );
    let printed = namespace.ok(ROOT, &script);
    let mut lines = printed.lines().map(str::to_owned);
    (lines.next().expect("a line"), lines.next().expect("a line"))
}

/// Name, change of the permissions of the data directory `$D`, and who can read the log afterwards: its
/// owner, a member of the group, a stranger, and `nobody`.
const CASES: &[(&str, &str, &str, Comparison)] = &[
    ("open", "true", "1111", Comparison::Exactly),
    (
        "a directory above is its owner's",
        r#"chown 12345 "$W/above"; chmod 700 "$W/above""#,
        "1000",
        Comparison::Exactly,
    ),
    (
        "a directory above is for a group",
        r#"chgrp 12345 "$W/above"; chmod 750 "$W/above""#,
        "1100",
        Comparison::Exactly,
    ),
    ("one above can be entered and not listed", r#"chmod 711 "$W/above""#, "1111", Comparison::Exactly),
    (
        "the partition is its owner's",
        r#"chown 12345 "$D"/codec-none-0; chmod 700 "$D"/codec-none-0"#,
        "1000",
        Comparison::Exactly,
    ),
    (
        "the log is its owner's",
        r#"chown 12345 "$D"/codec-none-0/*.log; chmod 600 "$D"/codec-none-0/*.log"#,
        "1000",
        Comparison::Exactly,
    ),
    (
        "the directory is one user's, the log another's",
        r#"chown 12345 "$D"/codec-none-0; chmod 600 "$D"/codec-none-0/*.log"#,
        "0000",
        Comparison::Exactly,
    ),
    (
        "an older segment is root's",
        r#"touch "$D/codec-none-0/00000000000000099999.log"; chmod 600 "$D/codec-none-0/00000000000000000000.log""#,
        "0000",
        Comparison::Exactly,
    ),
    (
        "an ACL for one user on a directory",
        r#"chown 12345:12345 "$D"/codec-none-0; chmod 700 "$D"/codec-none-0; setfacl -m u:23456:rx "$D"/codec-none-0"#,
        "1010",
        Comparison::Narrower,
    ),
    (
        "an ACL for one group on a directory",
        r#"chmod 700 "$D"/codec-none-0; setfacl -m g:12345:rx "$D"/codec-none-0"#,
        "1100",
        Comparison::Exactly,
    ),
    (
        "an ACL denies a user the log",
        r#"setfacl -m u:23456:- "$D"/codec-none-0/*.log"#,
        "1101",
        Comparison::Exactly,
    ),
    (
        "an ACL denies a user a directory above",
        r#"setfacl -m u:23456:- "$W/above""#,
        "1101",
        Comparison::Exactly,
    ),
];

/// Mounts the source of each case as `mounter`, and compares the permissions.
fn compare(mounter: u32) {
    let Some(namespace) = Namespace::new() else { return };
    if !has("setfacl") {
        return;
    }
    for (case, change, expected, shown) in CASES {
        let prepare = format!(
            r#"rm -rf "$W/above"; mkdir -m 755 "$W/above"; cp -a "$W/data" "$W/above/data"; D=$W/above/data; {change}"#
        );
        namespace.ok(ROOT, &prepare);
        let mounted = namespace
            .run(mounter, r#"topicfs mount --log-file "$W/logs/$$" -o allow_other "$W/above/data" "$W/mnt""#);
        if !mounted.status.success() {
            assert_ne!(mounter, ROOT, "{case}: {mounted:?}");
            assert_eq!(
                expected.as_bytes()[3],
                b'0',
                "{case}: users that can read the source can mount it: {mounted:?}"
            );
            continue;
        }
        let (source, mount) = readers(&namespace, "above/data");
        namespace.ok(mounter, r#"topicfs umount "$W/mnt" && gone"#);
        assert_eq!(source, *expected, "{case}: the source");
        // If the mounter can't read a file, the mount can't show it to others either.
        if *shown == Comparison::Exactly && (mounter == ROOT || source.ends_with('1')) {
            assert_eq!(mount, source, "{case}");
        }
        for (mount, source) in mount.chars().zip(source.chars()) {
            assert!(mount <= source, "{case}: {mount} in the mount, {source} in the source");
        }
        if mounter == MOUNTER {
            assert_eq!(
                mount.chars().last(),
                source.chars().last(),
                "{case}: the mount's owner has the same access as in the source"
            );
        }
    }
}

#[test]
fn a_mount_by_root_gives_no_more_access_than_its_source() {
    compare(ROOT);
}

#[test]
fn a_mount_by_a_user_gives_no_more_access_than_its_source() {
    compare(MOUNTER);
}

#[test]
fn each_data_directory_has_its_own_permissions() {
    let Some(namespace) = Namespace::new() else { return };
    let prepare = format!(
        r#"mkdir -m 755 "$W/one" "$W/two" "$W/elsewhere"; cp -a "$W"/data/codec-none-0 "$W/one/open-0"
        cp -a "$W"/data/codec-none-0 "$W/two/closed-0"; cp -a "$W"/data/codec-none-0 "$W/elsewhere/linked-0"
        ln -s "$W/elsewhere/linked-0" "$W/one/linked-0"
        chown {OWNER}:{OWNER} "$W/two" "$W/elsewhere"; chmod 700 "$W/two" "$W/elsewhere""#
    );
    namespace.ok(ROOT, &prepare);
    let said = namespace.run(
        ROOT,
        r#"topicfs mount --log-file "$W/logs/log" -o allow_other,follow_symlinks "$W/one,$W/two" "$W/mnt""#,
    );
    let said = String::from_utf8_lossy(&said.stderr).into_owned();
    assert!(
        said.contains("everybody can read the topics of") && said.contains("/one; only root and user 12345"),
        "{said}"
    );
    assert!(said.contains("links in the source are followed") && said.lines().count() == 1, "{said}");
    let script = format!(
        r#"{HELPERS}
        for topic in open closed linked; do for user in {OWNER} {STRANGER}; do reads $user "$W/mnt/$topic/0/log.jsonl"; done; done"#
    );
    assert_eq!(namespace.ok(ROOT, &script), "111010");
    let refused = namespace.fails(STRANGER, r#"ls "$W/mnt""#);
    assert!(refused.contains("Permission denied"), "names in the closed directory are visible: {refused}");
    namespace.ok(ROOT, r#"ls "$W/mnt/closed/0" && topicfs umount "$W/mnt""#);
}

/// Files that combine several partitions. In the test, one partition of `codec-none` is private.
const SUMMARIES: &str = "topics.tsv .topicfs/problems .topicfs/manifest .topicfs/metrics .topicfs/builds codec-none/info codec-none/info.json codec-none/all/log";

#[test]
fn summaries_have_the_strictest_permissions_of_all_partitions() {
    let Some(namespace) = Namespace::new() else { return };
    let read = format!(r#"{HELPERS} for file in {SUMMARIES}; do reads {STRANGER} "$W/mnt/$file"; done"#);
    namespace.ok(ROOT, &mount("-o allow_other"));
    assert_eq!(namespace.ok(ROOT, &read), "1".repeat(8));
    namespace.ok(ROOT, r#"topicfs umount "$W/mnt" && gone; chmod 600 "$W"/data/codec-none-1/*.log"#);
    namespace.ok(ROOT, &mount("-o allow_other"));
    assert_eq!(namespace.ok(ROOT, &read), "0".repeat(8));
    let others = r#"cat "$W/mnt/codec-none/0/log" "$W/mnt/README.txt" "$W/mnt/.topicfs/version" | wc -c"#;
    assert_ne!(namespace.ok(STRANGER, others), "0\n");
    // The names in `by-key` are keys, so they are private too.
    for path in ["by-key", "by-offset/0..10", "by-time", "info", "log"] {
        let refused = namespace.fails(STRANGER, &format!(r#"ls "$W/mnt/codec-none/1/{path}/.""#));
        assert!(
            refused.contains("Permission denied") || path == "info" || path == "log",
            "{path}: {refused}"
        );
    }
    namespace.ok(ROOT, r#"for file in topics.tsv codec-none/info; do cat "$W/mnt/$file" > /dev/null || exit 1; done; topicfs umount "$W/mnt""#);
}

#[test]
fn refused_lines_of_a_private_topic_are_private() {
    let Some(namespace) = Namespace::new() else { return };
    let script = r#"mkdir -m 755 "$W/new"; for t in open private; do echo x | topicfs append --create "$W/new" $t/0 2> /dev/null; done
        chmod 700 "$W/new/private-0"
        topicfs mount --rw --log-file "$W/logs/log" -o allow_other,allow_delete "$W/new" "$W/mnt" 2> /dev/null
        echo 'not json: hunter2' >> "$W/mnt/private/0/append.jsonl"; grep -c hunter2 "$W/mnt/.topicfs/problems""#;
    assert_eq!(namespace.ok(ROOT, script), "1\n");
    let refused = namespace.fails(STRANGER, r#"cat "$W/mnt/.topicfs/problems""#);
    assert!(refused.contains("Permission denied"), "{refused}");
    assert_eq!(namespace.ok(STRANGER, r#"cat "$W/mnt/open/0/log""#), "x\n");
    namespace.ok(ROOT, r#"rmdir "$W/mnt/private""#);
    let problems = namespace.ok(STRANGER, r#"until cat "$W/mnt/.topicfs/problems"; do sleep 0.1; done"#);
    assert!(problems.contains("is gone") && !problems.contains("hunter2"), "{problems}");
    namespace.ok(ROOT, r#"topicfs umount "$W/mnt""#);
}

/// Changes the permissions below `$W/copy` for each case, and returns which of the words a user finds in any file.
fn words_found(copy: &str, source: &str, words: &[&str], cases: &[(&str, u32)]) -> Option<Vec<String>> {
    let namespace = Namespace::new()?;
    let found = |(change, user): &(&str, u32)| {
        let mount = format!(
            r#"set -e; rm -rf "$W/copy"; mkdir "$W/copy"; cd "$W/copy"; {copy}; chmod -R u=rwX,go=rX .; {change}
            topicfs mount --log-file "$W/logs/log" -o allow_other {source} "$W/mnt""#
        );
        namespace.ok(ROOT, &mount);
        let read = format!(
            r#"{HELPERS} cd "$W/mnt"; as {user} sh -c 'cat [a-z]*/info* [a-z]*/*/info* [a-z]*/*/problems [a-z]*/groups.tsv *.tsv *.jsonl .topicfs/*'
            cd /; topicfs umount "$W/mnt""#
        );
        let text = namespace.ok(ROOT, &read);
        assert!(text.contains("log end offset"), "{change}: info stays readable");
        words.iter().copied().filter(|word| text.contains(word)).collect::<Vec<_>>().join(" ")
    };
    Some(cases.iter().map(found).collect())
}

#[test]
fn info_has_no_transactional_id_from_a_more_closed_topic() {
    let copy = format!("cp -r {}/. .", fixtures::case("4.4.0", "txn").data_dirs()[0].display());
    let cases = [
        ("true", STRANGER),
        ("chmod 700 __transaction_state-*", STRANGER),
        ("chmod 600 __transaction_state-1/*.log", STRANGER),
        ("chown -R 12345:12345 .; chmod 750 .; chmod 700 __transaction_state-*", MEMBER),
        ("chown -R 12345:12345 .; chmod -R o= .", MEMBER),
        ("chown -R 12345:12345 .; chmod 700 *-[0-9]; chmod 750 __transaction_state-*", OWNER),
    ];
    let Some(found) = words_found(&copy, ".", &["held by", r#""transactional_id": ""#], &cases) else {
        return;
    };
    let shown: Vec<_> = found.iter().map(|words| !words.is_empty()).collect();
    assert_eq!(shown, [true, false, false, false, true, true], "{found:?}");
}

#[test]
fn no_file_has_configs_from_more_closed_metadata_or_properties() {
    let mut made = MetadataDirectory::new();
    let config = |name, value| metadata::config(2, "codec-none", name, Some(value));
    made.append(&[
        metadata::topic("codec-none", 1),
        config("retention.ms", "424242"),
        config("flush.ms", "odd-one"),
    ]);
    let copy = format!(
        r#"cp -r {} meta; mkdir data; cp -r "$W"/data/codec-none-0 data
        printf 'log.dirs=%s\nmetadata.log.dir=%s\nlog.segment.bytes=31313131\n' "$PWD/data" "$PWD/meta" > server.properties"#,
        made.path().display()
    );
    let changes = [
        "true",
        "chmod 700 meta",
        "chmod 700 meta/__*",
        "chmod 600 meta/__*/*.log",
        "chmod 600 server.properties",
    ];
    let (words, cases) = (["424242", "odd-one", "31313131"], changes.map(|change| (change, STRANGER)));
    let Some(found) = words_found(&copy, "server.properties", &words, &cases) else { return };
    assert_eq!(found, ["424242 odd-one 31313131", "", "", "", "424242"]);
}

#[test]
fn changed_permissions_take_effect_in_a_running_mount() {
    let Some(namespace) = Namespace::new() else { return };
    namespace.ok(ROOT, r#"mkdir -m 755 "$W/above"; cp -a "$W/data" "$W/above/data""#);
    let mount = r#"topicfs mount --log-file "$W/logs/log" -o allow_other "$W/above/data" "$W/mnt""#;
    let said = namespace.run(ROOT, mount);
    let said = String::from_utf8_lossy(&said.stderr).into_owned();
    assert!(said.contains("everybody can read in") && said.lines().count() == 1, "{said}");
    let becomes = |change: &str, expected: &str| {
        let script = format!(
            r#"{HELPERS} {change}; until [ $(reads {STRANGER} "$W/mnt/codec-none/0/log") = {expected} ]; do sleep 0.1; done"#
        );
        namespace.ok(ROOT, &script);
    };
    let log = r#""$W"/above/data/codec-none-0/*.log"#;
    for path in [r#""$W/above""#, r#""$W/above/data""#, r#""$W/above/data/codec-none-0""#, log] {
        becomes(&format!("chmod go= {path}"), "0");
        becomes(&format!("chmod go=rX {path}"), "1");
    }
    namespace.ok(ROOT, r#"topicfs umount "$W/mnt""#);
}

#[test]
fn the_mount_command_says_who_can_read() {
    let Some(namespace) = Namespace::new() else { return };
    let said = |user: u32, before: &str, options: &str| {
        let script = format!("{before}\n{}", mount(options));
        let output = namespace.run(user, &script);
        assert!(output.status.success(), "{output:?}");
        namespace.ok(user, r#"topicfs umount "$W/mnt" && gone"#);
        let line = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(line.lines().count() <= 1, "{line}");
        line
    };
    assert_eq!(said(ROOT, "", ""), "");
    assert_eq!(said(MOUNTER, "", ""), "");
    let of_sudo = format!("export SUDO_UID={STRANGER} SUDO_GID={STRANGER}");
    let line = said(ROOT, &of_sudo, "");
    assert!(
        line.contains("only root can read") && line.contains("`-o allow_other` lets user 23456 in"),
        "{line}"
    );
    let line = said(ROOT, &format!(r#"{of_sudo}; chmod 700 "$W/data""#), "");
    assert!(
        line.contains("only root can read") && line.contains("user 23456 may not read the source"),
        "{line}"
    );
    let line = said(ROOT, "", "-o allow_other");
    assert!(line.contains("only root can read") && line.contains("/data is closed to others"), "{line}");
    let line = said(ROOT, "", "-o follow_symlinks");
    assert!(
        line.contains("only root can read") && line.contains("links in the source are followed"),
        "{line}"
    );
}

/// The system calls with a path that a mount has made while a program repeated `stat` of a log.
struct PathCalls {
    /// The fewest for one `stat`, without the stats of its segment. Checks that depend on time only add calls, and on a slow
    /// machine the check for changes in place adds a stat of the segment to each request.
    for_each_stat: usize,
    /// How often the mount has read the ACL of `/`, the first of the directories above the partition.
    renewals: usize,
    seconds: f64,
}

fn trace_stats(options: &str) -> Option<PathCalls> {
    let script = format!(
        r#"strace -f -ttt -e trace=%file -o "$W/logs/calls" topicfs mount --foreground --log-file "$W/logs/$$" -o "cache_dir=$W/logs/cache{options}" "$W/data" "$W/mnt" 2> /dev/null & mounted
        python3 -c 'import os, sys, time
print(*(os.stat(sys.argv[1]) and time.time() for _ in range(60)))' "$W/mnt/codec-none/0/log"
        topicfs umount "$W/mnt"; wait; grep -v resumed "$W/logs/calls""#
    );
    let printed = Namespace::new()?.ok(ROOT, &script);
    let (ends, trace) = printed.split_once('\n').unwrap();
    let ends = Vec::from_iter(ends.split(' ').map(|time| time.parse::<f64>().unwrap()));
    let time_of = |call: &str| call.split_whitespace().nth(1).unwrap().parse::<f64>().unwrap();
    let calls = Vec::from_iter(trace.lines().map(|call| (time_of(call), call)));
    let between = |from: f64, to: f64| calls.iter().filter(move |(time, _)| (from..to).contains(time));
    let is_counted = |(_, call): &&(f64, &str)| !(call.contains("statx(") && call.contains(r#".log", "#));
    let counts = ends.windows(2).map(|pair| between(pair[0], pair[1]).filter(is_counted).count());
    let first = ends[0];
    let last = ends[ends.len() - 1];
    Some(PathCalls {
        for_each_stat: counts.min().unwrap(),
        renewals: between(first, last).filter(|(_, call)| call.contains(r#"getxattr("/","#)).count(),
        seconds: last - first,
    })
}

#[test]
fn permissions_are_cached_between_requests() {
    if !(has("strace") && has("python3")) {
        return;
    }
    let Some(PathCalls { for_each_stat: alone, .. }) = trace_stats("") else { return };
    let Some(PathCalls { for_each_stat: shared, renewals, seconds }) = trace_stats(",allow_other") else {
        return;
    };
    // For each of the two requests, the permissions of the partition's directory are checked. No ACL is read.
    assert!(alone < shared && shared < alone + 3, "{shared} calls with allow_other, {alone} without");
    // Those of the directories above are checked once a second.
    assert!(renewals as f64 <= seconds.ceil(), "{renewals} renewals in {seconds} s");
}
