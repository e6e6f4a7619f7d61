//! Mounting, reading and unmounting by root and by ordinary users, with the kernel's permission checks.
//!
//! Each test has its own mount namespace, with a FUSE device and a `fuse.conf` for ordinary users, and with
//! `mount.topicfs` in `/sbin`. All mounts disappear with the namespace.

use std::io::{BufRead, BufReader};
use std::process::{Command, Output, Stdio};

use crate::common::fixtures;
use crate::common::mounted::{can_mount, has, interruptible, is_root};
use crate::common::process::{Process, Run};
use tempfile::TempDir;

pub const ROOT: u32 = 0;
/// An ordinary user who mounts.
pub const MOUNTER: u32 = 65534;
/// The owner and group of some source files.
pub const OWNER: u32 = 12345;
/// A user without special rights to the mount or the source.
pub const STRANGER: u32 = 23456;

/// Sets up the namespace. `$W` is the test's directory.
const SETUP: &str = r#"
set -e
mount -t tmpfs -o mode=755 none "$W"
mknod "$W/fuse" c 10 229
chmod 666 "$W/fuse"
mount --bind "$W/fuse" /dev/fuse
[ -e /etc/fuse.conf ] || touch /etc/fuse.conf
echo user_allow_other > "$W/fuse.conf"
mount --bind "$W/fuse.conf" /etc/fuse.conf
mkdir "$W/bin" "$W/upper" "$W/work" "$W/mnt" "$W/logs"
touch "$W/bin/topicfs"
mount --bind "$TOPICFS" "$W/bin/topicfs"
sbin=$(readlink -f /sbin)
mount -t overlay -o "lowerdir=$sbin,upperdir=$W/upper,workdir=$W/work" none "$sbin"
ln -s "$W/bin/topicfs" "$sbin/mount.topicfs"
ln -s "$W/bin/topicfs" "$sbin/topicfs"
cp -r "$CASE" "$W/data"
chmod -R u=rwX,go=rX "$W/data"
chown 65534:65534 "$W/mnt"
chmod 777 "$W/logs"
echo ready
exec cat
"#;

/// A mount namespace. It exists as long as the process `keeper`.
pub struct Namespace {
    keeper: Process,
    directory: TempDir,
}

impl Namespace {
    /// Returns `None` if the test can't run here.
    pub fn new() -> Option<Self> {
        let programs = ["unshare", "nsenter", "setpriv", "fusermount3", "umount"];
        if !(can_mount() && is_root() && programs.into_iter().all(has)) {
            return None;
        }
        let directory = tempfile::tempdir().expect("temporary directory");
        let mut keeper = Command::new("unshare")
            .args(["--mount", "--propagation", "private", "sh", "-c", SETUP])
            .env("W", directory.path())
            .env("TOPICFS", env!("CARGO_BIN_EXE_topicfs"))
            .env("CASE", fixtures::case("4.4.0", "codecs").data())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .start();
        let mut line = String::new();
        let said = BufReader::new(keeper.stdout.take().expect("a pipe")).read_line(&mut line);
        let namespace = Self { keeper, directory };
        assert!(said.is_ok() && line == "ready\n", "the namespace can't be made");
        Some(namespace)
    }

    /// Runs a shell script in the namespace.
    pub fn run(&self, user: u32, script: &str) -> Output {
        let (user, namespace) = (user.to_string(), self.directory.path());
        let path = std::env::var("PATH").expect("PATH");
        // The kernel lists a mount while topicfs still sends its own first request, which keeps the mount busy. The log line comes later.
        let helper = r#"
            mounted() { until grep -qs " is mounted on " "$W/logs/$$"; do sleep 0.02; done; }
            gone() { while grep -q " $W/mnt " /proc/self/mountinfo; do sleep 0.02; done; }
        "#;
        interruptible("nsenter")
            .args(["--mount", "--target", &self.keeper.id().to_string(), "setpriv", "--clear-groups"])
            .args(["--reuid", &user, "--regid", &user, "timeout", "-s", "KILL", "50", "sh", "-c"])
            .arg(format!("{helper}\n{script}"))
            .env_clear()
            .env("W", namespace)
            .env("PATH", format!("{}:{path}:/sbin:/usr/sbin", namespace.join("bin").display()))
            .env("XDG_CACHE_HOME", namespace.join("logs").join(format!("cache-{user}")))
            .env("LC_ALL", "C")
            .current_dir("/")
            .stdin(Stdio::null())
            .output()
            .expect("nsenter can be started")
    }

    /// Runs a script that must succeed. Returns its standard output.
    pub fn ok(&self, user: u32, script: &str) -> String {
        let output = self.run(user, script);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        assert!(output.status.success(), "{script}: {}{}", text(&output.stdout), text(&output.stderr));
        text(&output.stdout)
    }

    /// Runs a script that must fail. Returns its standard error.
    pub fn fails(&self, user: u32, script: &str) -> String {
        let output = self.run(user, script);
        assert!(!output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stdout));
        String::from_utf8_lossy(&output.stderr).into_owned()
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        self.run(
            ROOT,
            r#"grep " $W/mnt " /proc/self/mountinfo | while read -r line; do umount -l "$W/mnt"; done"#,
        );
    }
}

/// A `topicfs mount` command with these options.
pub fn mount(options: &str) -> String {
    format!(r#"topicfs mount --log-file "$W/logs/$$" {options} "$W/data" "$W/mnt""#)
}

#[test]
fn a_users_mount_is_for_that_user_alone() {
    let Some(namespace) = Namespace::new() else { return };
    namespace.ok(MOUNTER, &mount(""));
    let records = namespace.ok(MOUNTER, r#"wc -l < "$W/mnt/codec-none/0/log.jsonl""#);
    assert_eq!(records, "58\n");
    let modes = r#"cd "$W/mnt/codec-none/0" && stat -c '%a %u %g' . log tail by-offset by-offset/1 segments/*0.log info"#;
    assert_eq!(
        namespace.ok(MOUNTER, modes).lines().collect::<Vec<_>>(),
        [
            "500 65534 65534",
            "400 65534 65534",
            "400 65534 65534",
            "500 65534 65534",
            "400 65534 65534",
            "400 65534 65534",
            "400 65534 65534",
        ]
    );
    for user in [ROOT, STRANGER] {
        let refused = namespace.fails(user, r#"ls "$W/mnt""#);
        assert!(refused.contains("Permission denied"), "{refused}");
    }
    let line = namespace.ok(MOUNTER, r#"grep " $W/mnt " /proc/self/mountinfo"#);
    for word in ["ro", "nosuid", "nodev", "noexec", "default_permissions", "user_id=65534", "fuse.topicfs"] {
        assert!(line.trim_end().split([' ', ',']).any(|it| it == word), "{word}: {line}");
    }
    assert!(!line.contains("allow_other"), "{line}");

    let again = namespace.fails(MOUNTER, &mount(""));
    assert!(again.contains("is already mounted on"), "{again}");
    namespace.ok(MOUNTER, r#"topicfs umount "$W/mnt" && gone"#);
}

#[test]
fn a_users_mount_ends_by_signals_and_by_umount() {
    let Some(namespace) = Namespace::new() else { return };
    let endings = [
        (r#"kill -TERM $!"#, 0),
        (r#"kill -INT $!"#, 0),
        (r#"fusermount3 -u "$W/mnt""#, 0),
        (r#"topicfs umount "$W/mnt""#, 0),
    ];
    // A shell lets its background jobs ignore SIGINT, and topicfs respects that. `env` undoes it.
    for (ending, code) in endings {
        let script = format!(
            r#"env --default-signal=INT {} & mounted; ls "$W/mnt" > /dev/null; {ending}; wait $!; echo $?; gone"#,
            mount("--foreground")
        );
        assert_eq!(namespace.ok(MOUNTER, &script), format!("{code}\n"), "{ending}");
    }
    let script = format!(
        r#"env --default-signal=INT {} & mounted; umount "$W/mnt"; wait $!; echo $?; gone"#,
        mount("--foreground")
    );
    assert_eq!(namespace.ok(ROOT, &script), "0\n");
}

#[test]
fn users_can_replace_and_unmount_their_dead_mounts() {
    let Some(namespace) = Namespace::new() else { return };
    let die = format!(
        r#"env --default-signal=INT {} & mounted; ls "$W/mnt" > /dev/null; kill -KILL $!; wait $!; ls "$W/mnt""#,
        mount("--foreground")
    );
    let dead = namespace.fails(MOUNTER, &die);
    assert!(dead.contains("Transport endpoint is not connected"), "{dead}");
    namespace.ok(MOUNTER, r#"topicfs umount "$W/mnt" && gone"#);

    namespace.fails(MOUNTER, &die);
    let output = namespace.run(MOUNTER, &mount(""));
    let note = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success() && note.contains("removed the dead mount of"), "{note}");
    namespace.ok(MOUNTER, r#"ls "$W/mnt/codec-none/0" && topicfs umount "$W/mnt" && gone"#);
}

#[test]
fn with_allow_other_the_kernel_checks_the_rights_of_the_source() {
    let Some(namespace) = Namespace::new() else { return };
    let own = format!(
        r#"cd "$W/data" && chown -R {OWNER}:{OWNER} codec-none-0 codec-none-1 && chmod 750 codec-none-0 codec-none-1 &&
        chmod 751 codec-none-0/*.log; chmod 640 codec-none-1/*.log; chmod 644 codec-none-2/*.log"#
    );
    namespace.ok(ROOT, &own);
    namespace.ok(ROOT, &mount("-o allow_other"));
    let modes = r#"cd "$W/mnt/codec-none" && stat -c '%a %u %g' 0 0/log 0/segments/*.log 1/log 1/by-segment 2 2/log 2/by-offset/1"#;
    let owned = |modes: &str| format!("{modes} {OWNER} {OWNER}");
    assert_eq!(
        namespace.ok(ROOT, modes).lines().collect::<Vec<_>>(),
        [
            &owned("550"),
            &owned("440"),
            &owned("440"),
            &owned("440"),
            &owned("550"),
            "555 0 0",
            "444 0 0",
            "444 0 0",
        ]
    );
    let read = |number: u32| format!(r#"wc -l < "$W/mnt/codec-none/{number}/log.jsonl""#);
    for user in [ROOT, OWNER, STRANGER, MOUNTER] {
        assert_eq!(namespace.ok(user, &read(2)), "73\n", "{user}");
    }
    for user in [ROOT, OWNER] {
        assert_eq!(namespace.ok(user, &read(1)), "61\n", "{user}");
    }
    for number in [0, 1] {
        let refused = namespace.fails(STRANGER, &read(number));
        assert!(refused.contains("Permission denied") || refused.contains("cannot open"), "{refused}");
    }
    let line = namespace.ok(ROOT, r#"grep " $W/mnt " /proc/self/mountinfo"#);
    assert!(line.contains("allow_other") && line.contains("default_permissions"), "{line}");
    namespace.ok(ROOT, r#"umount "$W/mnt""#);
}

#[test]
fn allow_other_needs_the_systems_permission() {
    let Some(namespace) = Namespace::new() else { return };
    namespace.ok(MOUNTER, &mount("-o allow_other"));
    for user in [ROOT, STRANGER] {
        assert_eq!(namespace.ok(user, r#"wc -l < "$W/mnt/codec-none/0/log.jsonl""#), "58\n", "{user}");
    }
    namespace.ok(MOUNTER, r#"topicfs umount "$W/mnt" && gone"#);

    namespace.ok(ROOT, r##"echo "# nothing" > "$W/fuse.conf""##);
    let refused = namespace.fails(MOUNTER, &mount("-o allow_other"));
    assert!(refused.contains("user_allow_other") && refused.lines().count() == 1, "{refused}");
}

#[test]
fn missing_read_permission_is_reported() {
    let Some(namespace) = Namespace::new() else { return };
    namespace.ok(ROOT, r#"chmod 700 "$W/data""#);
    let refused = namespace.fails(MOUNTER, &mount(""));
    assert!(refused.contains("/data: permission denied"), "{refused}");
    assert_eq!(refused.lines().count(), 1, "{refused}");
    namespace.ok(ROOT, r#"chmod 755 "$W/data"; chmod 600 "$W"/data/codec-none-0/*.log"#);
    namespace.ok(MOUNTER, &mount(""));
    let refused = namespace.fails(MOUNTER, r#"cat "$W/mnt/codec-none/0/log""#);
    assert!(refused.contains("Permission denied"), "{refused}");
    assert_eq!(namespace.ok(MOUNTER, r#"wc -l < "$W/mnt/codec-none/1/log.jsonl""#), "61\n");
}

#[test]
fn mount_8_and_umount_8_work() {
    let Some(namespace) = Namespace::new() else { return };
    for fs_type in ["topicfs", "fuse.topicfs"] {
        let mount = format!(
            r#"mount -t {fs_type} -o "ro,nofail,cache_dir=$W/logs/cache,log_file=$W/logs/log" "$W/data" "$W/mnt""#
        );
        namespace.ok(ROOT, &mount);
        assert_eq!(namespace.ok(ROOT, r#"wc -l < "$W/mnt/codec-none/0/log.jsonl""#), "58\n", "{fs_type}");
        let line = namespace.ok(ROOT, r#"grep " $W/mnt " /proc/self/mountinfo"#);
        assert!(line.contains(" - fuse.topicfs "), "{line}");
        namespace.ok(ROOT, r#"umount "$W/mnt" && gone && until grep -q unmounted "$W/logs/log"; do sleep 0.02; done; rm "$W/logs/log""#);
    }
    let fstab = r#"echo "$W/data $W/mnt fuse.topicfs ro,nofail,cache_dir=$W/logs/cache,log_file=$W/logs/log 0 0" > "$W/fstab" && mount -a -T "$W/fstab""#;
    namespace.ok(ROOT, fstab);
    assert_eq!(namespace.ok(ROOT, r#"wc -l < "$W/mnt/codec-none/0/log.jsonl" && umount "$W/mnt""#), "58\n");
    let refused = namespace.fails(ROOT, r#"mount -t topicfs -o isolaton=x "$W/data" "$W/mnt""#);
    assert!(refused.contains("did you mean `isolation`"), "{refused}");
}

#[test]
fn mounting_on_a_directory_with_files_needs_an_option() {
    let Some(namespace) = Namespace::new() else { return };
    namespace.ok(ROOT, r#"touch "$W/mnt/x""#);
    let refused = namespace.fails(ROOT, &mount(""));
    assert!(refused.contains("is not empty") && refused.lines().count() == 1, "{refused}");
    namespace.ok(ROOT, &mount("-o nonempty"));
    assert_eq!(
        namespace.ok(ROOT, r#"ls "$W/mnt/codec-none" && umount "$W/mnt" && ls "$W/mnt""#),
        "0\n1\n2\nREADME.txt\ninfo\ninfo.json\nx\n"
    );
}

/// A shell function that prints everything that reading must not change: checksums, modification times and
/// change times.
const STATE: &str = r#"state() { find "$1" -type f -exec sha256sum {} + | sort -k 2; find "$1" -printf '%p %T@ %C@\n' | sort; }"#;

#[test]
#[ignore = "starts many programs"]
fn read_only_sources_can_be_read_and_stay_unchanged() {
    let Some(namespace) = Namespace::new() else { return };
    // A source of another user, readable by all. It is also mounted read-only, and with `noatime`.
    namespace.ok(
        ROOT,
        &format!(
            r#"cp -a "$W/data" "$W/theirs" && chown -R {OWNER}:{OWNER} "$W/theirs" && chmod -R a=rX "$W/theirs"
            mkdir "$W/ro" "$W/noatime"
            mount --bind "$W/theirs" "$W/ro" && mount -o remount,bind,ro "$W/ro"
            mount --bind "$W/theirs" "$W/noatime" && mount -o remount,bind,noatime "$W/noatime""#
        ),
    );
    let mut sources = vec!["theirs", "ro", "noatime"];
    let image = r#"truncate -s 16M "$W/image" && mkfs.ext4 -q -d "$W/theirs" "$W/image" && chmod 444 "$W/image" &&
        mkdir "$W/ext4" && mount -o loop,ro "$W/image" "$W/ext4""#;
    if ["mkfs.ext4", "losetup"].into_iter().all(has) && namespace.run(ROOT, image).status.success() {
        sources.push("ext4");
    } else {
        crate::common::skipping::skip("an image can't be mounted here");
    }
    for source in sources {
        for user in [ROOT, OWNER, MOUNTER] {
            // `fusermount3` looks up the user's name, and this user has none.
            let mounted = if user == OWNER {
                String::new()
            } else {
                format!(
                    r#"topicfs mount --log-file "$W/logs/{source}-{user}" "$W/{source}" "$W/mnt"
                    wc -l < "$W/mnt/codec-none/0/log.jsonl"
                    topicfs umount "$W/mnt"; gone"#
                )
            };
            let script = format!(
                r#"set -e
                {STATE}
                state "$W/{source}" > "$W/logs/before-{user}"
                topicfs cat "$W/{source}" codec-none/0/log.jsonl | wc -l
                topicfs ls "$W/{source}" codec-none/0/segments | grep -c log
                topicfs tail -n 2 "$W/{source}" codec-none/0/log.jsonl | wc -l
                topicfs manifest "$W/{source}" | grep -c codec-none-0
                topicfs verify "$W/{source}" > /dev/null
                {mounted}
                state "$W/{source}" | cmp - "$W/logs/before-{user}"
                rm "$W/logs/before-{user}""#
            );
            namespace.ok(ROOT, &format!(r#"chown {user}:{user} "$W/mnt""#));
            let printed = namespace.ok(user, &script);
            let lines: Vec<&str> = printed.lines().collect();
            assert_eq!(lines[..3], ["58", "1", "2"], "{source}, {user}: {printed}");
            assert_eq!(lines.len(), if user == OWNER { 4 } else { 5 });
            assert!(user == OWNER || lines[4] == "58", "{source}, {user}: {printed}");
        }
    }
}

#[test]
fn reading_as_owner_or_root_keeps_access_times() {
    let Some(namespace) = Namespace::new() else { return };
    namespace.ok(
        ROOT,
        &format!(
            r#"mkdir "$W/own" && mount -t tmpfs -o strictatime none "$W/own" && cp -r "$W/data" "$W/own/data" &&
            chown -R {OWNER}:{OWNER} "$W/own/data" && chmod -R a+rX "$W/own/data""#
        ),
    );
    let read = r#"at() { stat -c %x "$W"/own/data/codec-none-0/*.log; }
        at; topicfs cat "$W/own/data" codec-none/0/log.jsonl | wc -l; at"#;
    namespace.ok(ROOT, r#"touch -a -d 2001-01-01 "$W"/own/data/codec-none-0/*.log"#);
    for user in [ROOT, OWNER] {
        let printed = namespace.ok(user, read);
        let lines: Vec<&str> = printed.lines().collect();
        assert_eq!((lines[0], lines[1]), (lines[2], "58"), "{user}");
    }
    // The kernel only allows `O_NOATIME` to the owner and to root. Others read without it, so the access time
    // changes.
    let printed = namespace.ok(STRANGER, read);
    let lines: Vec<&str> = printed.lines().collect();
    assert!(lines[0] != lines[2] && lines[1] == "58", "{printed}");
}
