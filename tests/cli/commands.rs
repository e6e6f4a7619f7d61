//! The binary from outside: help, errors, exit codes, mounting and unmounting.
//!
//! Tests that mount are skipped with a message if `/dev/fuse` can't be opened.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use crate::common::mounted::{self, PATIENCE, wait_until};
use crate::common::process::{Process, Run, lossy};
use tempfile::TempDir;

fn topicfs(args: &[&str]) -> Command {
    let mut command = mounted::topicfs();
    command.args(args);
    command
}

/// Runs a command that must fail with exit code 2, one line on standard error and no output.
fn error(args: &[&str]) -> String {
    error_of(&topicfs(args).output().unwrap())
}

fn error_of(output: &Output) -> String {
    let stderr = lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert_eq!(lossy(&output.stdout), "");
    let line = stderr.strip_prefix("topicfs: ").and_then(|line| line.strip_suffix('\n'));
    let line = line.unwrap_or_else(|| panic!("not an error of ours: {stderr:?}"));
    assert!(!line.contains('\n'), "more than one line: {stderr:?}");
    line.to_owned()
}

#[test]
fn help_is_on_stdout_and_fine() {
    for args in
        [&["--help"][..], &["-h"], &["help"], &["mount", "--help"], &["help", "umount"], &["--version"]]
    {
        let output = topicfs(args).output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{args:?}");
        assert!(!output.stdout.is_empty() && output.stderr.is_empty(), "{args:?}");
    }
}

#[test]
fn no_arguments_show_the_help_and_are_an_error() {
    let output = topicfs(&[]).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(lossy(&output.stderr).contains("Usage: topicfs"));
}

#[test]
fn config_check_lists_the_topics_of_each_pattern() {
    let directory = TempDir::new().unwrap();
    let (file, data) = (directory.path().join("c.yaml"), directory.path().join("data"));
    for topic in ["a-0", "a-1", "a.b-0", "orders-7"] {
        fs::create_dir_all(data.join(topic)).unwrap();
        fs::write(data.join(topic).join("00000000000000000000.log"), "").unwrap();
    }
    let check = |yaml: &str, with_source: bool| {
        fs::write(&file, yaml).unwrap();
        let mut command = topicfs(&["config", "check", "c.yaml"]);
        command.args(with_source.then_some("data")).current_dir(directory.path());
        command.output().unwrap()
    };
    let yaml = "topics:\n  'a*': {}\n  '*s': {tail_records: 5}\n  gone: {}\n";
    let fine = check(yaml, true);
    assert_eq!((fine.status.code(), lossy(&fine.stderr)), (Some(0), String::new()));
    assert_eq!(lossy(&fine.stdout), "c.yaml: fine\na*: a, a.b\n*s: orders\ngone: no topic\n");
    assert_eq!(lossy(&check(yaml, false).stdout), "c.yaml: fine\n");
    assert_eq!(
        error_of(&check("topics:\n  a:\n    cache_dir: /x\n", true)),
        "c.yaml:3:5: topics.a: `cache_dir` applies to all topics; it belongs at the top of the file"
    );
    assert_eq!(error_of(&check("formats:\n  x: '%o\n", false)), "c.yaml:3:1: found unexpected end of stream");
}

#[test]
fn mistakes_are_reported_in_one_line_with_a_hint() {
    assert_eq!(error(&["moun"]), "unknown command 'moun'; did you mean mount?");
    assert_eq!(
        error(&["mount", "-o", "isolaton=read_committed", "/data", "/mnt"]),
        "-o isolaton=read_committed: unknown option, did you mean `isolation`?"
    );
    assert_eq!(
        error(&["mount", "-o", "rw", "/data", "/mnt"]),
        "-o rw: a mount is read-only; to append records, use `--rw` or the option `append`"
    );
    assert_eq!(
        error(&["mount", "/", "/no/such/place"]),
        "mountpoint /no/such/place does not exist; create it with `mkdir -p /no/such/place`"
    );
    assert_eq!(error(&["umount", "/no/such"]), "/no/such does not exist, so nothing is mounted there");
}

#[test]
fn mistakes_in_a_configuration_are_reported_with_line_and_column() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("c.yaml");
    fs::write(&file, "# mine\nisolation: read_comitted\n").unwrap();
    let file = file.to_str().unwrap();
    let line = error(&["mount", "--config", file, "/data", "/mnt"]);
    let expected = format!("{file}:2:12: isolation: expected `read_committed` or `read_uncommitted`");
    assert!(line.starts_with(&expected), "{line}");
}

#[test]
fn a_closed_pipe_is_not_reported_as_an_error() {
    let mut command = topicfs(&["completions", "bash"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).start();
    drop(child.stdout.take());
    let output = child.output();
    assert_eq!(lossy(&output.stderr), "");
    // Either SIGPIPE ended the process, as with `cat`, or it had written everything before the pipe was
    // closed.
    assert!(output.status.signal() == Some(libc::SIGPIPE) || output.status.success());
}

#[test]
fn documents_are_generated() {
    // These scripts ask the program for the commands. `completion.rs` runs them.
    for shell in ["bash", "zsh", "fish"] {
        assert!(topicfs(&["completions", shell]).succeed().contains("__complete"), "{shell}");
    }
    for shell in ["elvish", "powershell"] {
        let output = topicfs(&["completions", shell]).output().unwrap();
        assert!(output.status.success() && lossy(&output.stdout).contains("umount"), "{shell}");
    }
    assert!(lossy(&topicfs(&["man"]).output().unwrap().stdout).contains(".TH topicfs 1"));
    let directory = tempfile::tempdir().unwrap();
    let pages = directory.path().join("man1");
    assert!(topicfs(&["man", "--out", pages.to_str().unwrap()]).status().unwrap().success());
    assert!(pages.join("topicfs.1").exists() && pages.join("topicfs-mount.1").exists());
}

/// A source and a mountpoint. Everything is unmounted when this is dropped.
struct MountSetup {
    directory: TempDir,
    data: PathBuf,
    mountpoint: PathBuf,
}

impl MountSetup {
    /// Returns `None` where nothing can be mounted.
    fn new() -> Option<Self> {
        if !mounted::can_mount() {
            return None;
        }
        let directory = crate::common::sample::data();
        let root = directory.path().canonicalize().unwrap();
        let (data, mountpoint) = (root.join("data"), root.join("mnt"));
        fs::create_dir(&mountpoint).unwrap();
        Some(Self { directory, data, mountpoint })
    }

    fn mount(&self, more: &[&str]) -> Command {
        let log = self.directory.path().join("log");
        let mut command = topicfs(&["mount", "--log-file", log.to_str().unwrap()]);
        command.args(more).args([&self.data, &self.mountpoint]);
        command
    }

    fn umount(&self, more: &[&str]) -> Output {
        topicfs(&["umount"]).args(more).arg(&self.mountpoint).output().unwrap()
    }

    /// Starts a mount that is a child process of the test.
    fn mount_in_foreground(&self) -> Process {
        let served = self.ready_count();
        let child = self.mount(&["--foreground"]).start();
        wait_until("mounted", || self.ready_count() > served);
        child
    }

    /// How many mounts have reported in the log that they are ready.
    fn ready_count(&self) -> usize {
        self.log().matches(" is mounted on ").count()
    }

    /// The mounts on the mountpoint, as in `/proc/self/mountinfo`.
    fn lines(&self) -> Vec<String> {
        let field = format!(" {} ", self.mountpoint.display());
        let all = fs::read_to_string("/proc/self/mountinfo").unwrap();
        all.lines().filter(|line| line.contains(&field)).map(str::to_owned).collect()
    }

    fn mounts(&self) -> usize {
        self.lines().len()
    }

    fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap_or_default()
    }
}

impl Drop for MountSetup {
    fn drop(&mut self) {
        while self.mounts() > 0 && self.umount(&["--lazy"]).status.success() {}
    }
}

/// Starts a process whose working directory is in the mount, which keeps it busy.
fn user_of(setup: &MountSetup) -> Process {
    Command::new("sleep").arg("600").current_dir(&setup.mountpoint).start()
}

#[test]
fn a_mount_serves_when_the_command_returns() {
    let Some(setup) = MountSetup::new() else { return };
    // `output` waits until nobody has standard output and standard error open. So this also shows that the
    // mount in the background has closed them.
    let output = setup.mount(&[]).output().unwrap();
    assert_eq!((output.status.code(), lossy(&output.stderr)), (Some(0), String::new()));
    fs::read_dir(&setup.mountpoint).unwrap();

    let lines = setup.lines();
    let [line] = &lines[..] else { panic!("{lines:?}") };
    for flag in ["ro", "nosuid", "nodev", "noexec", "noatime", "default_permissions"] {
        assert!(line.split([' ', ',']).any(|word| word == flag), "{flag}: {line}");
    }
    assert!(line.contains(&format!(" - fuse.topicfs {} ", setup.data.display())), "{line}");

    let again = error_of(&setup.mount(&[]).output().unwrap());
    assert!(again.contains(" is already mounted on ") && again.contains("topicfs umount"), "{again}");

    let output = setup.umount(&[]);
    assert_eq!((output.status.code(), lossy(&output.stderr)), (Some(0), String::new()));
    assert_eq!(setup.mounts(), 0);
    wait_until("logged", || setup.log().contains("unmounted"));
}

#[test]
fn mount_errors_are_reported_before_the_command_returns() {
    let Some(mut setup) = MountSetup::new() else { return };
    setup.data = setup.data.join("no-such-directory");
    let line = error_of(&setup.mount(&[]).output().unwrap());
    assert!(line.contains("no-such-directory"), "{line}");
    assert_eq!(setup.mounts(), 0);
}

#[test]
fn source_and_mountpoint_must_not_contain_each_other() {
    let Some(mut setup) = MountSetup::new() else { return };
    let outside = setup.mountpoint.clone();
    setup.mountpoint = setup.data.join("mnt");
    fs::create_dir(&setup.mountpoint).unwrap();
    let line = error_of(&setup.mount(&[]).output().unwrap());
    assert!(line.contains("is inside the source"), "{line}");
    fs::remove_dir(&setup.mountpoint).unwrap();

    setup.mountpoint = outside;
    assert!(setup.mount(&[]).status().unwrap().success());
    let second = setup.directory.path().join("second");
    fs::create_dir(&second).unwrap();
    let log = setup.directory.path().join("log");
    let log = ["--log-file", log.to_str().unwrap()];
    let line =
        error(&["mount", log[0], log[1], setup.mountpoint.to_str().unwrap(), second.to_str().unwrap()]);
    assert!(line.contains("is inside the topicfs mount on"), "{line}");
}

#[test]
fn signals_unmount() {
    let Some(setup) = MountSetup::new() else { return };
    for name in ["INT", "TERM", "HUP"] {
        let mut child = setup.mount_in_foreground();
        child.signal(name);
        assert_eq!(child.end().code(), Some(0), "{name}");
        assert_eq!(setup.mounts(), 0, "{name}");
    }
}

#[test]
fn a_busy_mount_can_be_unmounted_lazily() {
    let Some(setup) = MountSetup::new() else { return };
    let mut child = setup.mount_in_foreground();
    let user = user_of(&setup);

    let line = error_of(&setup.umount(&[]));
    assert!(line.contains(" is busy") && line.contains("topicfs umount --lazy"), "{line}");
    assert!(line.contains(&format!("sleep (pid {})", user.id())), "{line}");
    assert_eq!(setup.mounts(), 1);

    assert!(setup.umount(&["--lazy"]).status.success());
    assert_eq!(setup.mounts(), 0);
    drop(user);
    assert_eq!(child.end().code(), Some(0), "the mount ends when nobody uses it any more");
}

#[test]
fn a_second_signal_ends_a_busy_mount_at_once() {
    let Some(setup) = MountSetup::new() else { return };
    let mut child = setup.mount_in_foreground();
    let user = user_of(&setup);
    child.signal("TERM");
    wait_until("detached", || setup.mounts() == 0 && setup.log().contains(" is busy"));
    child.signal("TERM");
    assert_eq!(child.end().code(), Some(128 + libc::SIGTERM));
    drop(user);
}

#[test]
fn dead_mounts_are_removed_by_umount_and_by_the_next_mount() {
    let Some(setup) = MountSetup::new() else { return };
    let die = || {
        drop(setup.mount_in_foreground());
        let error = fs::read_dir(&setup.mountpoint).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::ENOTCONN));
    };
    die();
    assert!(setup.umount(&[]).status.success());
    assert_eq!(setup.mounts(), 0);

    die();
    let output = setup.mount(&[]).output().unwrap();
    assert!(output.status.success());
    let note = format!("removed the dead mount of {}", setup.data.display());
    assert!(lossy(&output.stderr).contains(&note), "{}", lossy(&output.stderr));
    assert_eq!(setup.mounts(), 1);
    fs::read_dir(&setup.mountpoint).unwrap();
}

#[test]
fn a_mount_that_ends_does_not_unmount_its_successor() {
    let Some(setup) = MountSetup::new() else { return };
    let mut first = setup.mount_in_foreground();
    assert!(setup.umount(&[]).status.success());
    let mut second = setup.mount_in_foreground();
    assert_eq!(first.end().code(), Some(0));
    fs::read_dir(&setup.mountpoint).unwrap();
    second.signal("TERM");
    assert_eq!(second.end().code(), Some(0));
}

/// The kernel gives the successor the same mount id, unless another mount takes it first.
#[test]
fn a_mount_that_has_missed_its_unmount_does_not_take_its_successor_for_itself() {
    let Some(setup) = MountSetup::new() else { return };
    let mut first = setup.mount_in_foreground();
    first.signal("STOP");
    // `topicfs umount` would wait for an answer of the stopped process.
    let unmounted = Command::new("fusermount3").arg("-uz").arg(&setup.mountpoint).output().unwrap();
    assert!(unmounted.status.success(), "{unmounted:?}");
    let mut second = setup.mount_in_foreground();
    first.signal("CONT");
    assert_eq!(first.end().code(), Some(0));
    assert_eq!(setup.mounts(), 1);
    second.signal("TERM");
    assert_eq!(second.end().code(), Some(0));
}

#[test]
fn the_mount_helper_accepts_the_arguments_of_mount_8() {
    let Some(setup) = MountSetup::new() else { return };
    let helper = setup.directory.path().join("mount.topicfs");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_topicfs"), &helper).unwrap();
    let log = setup.directory.path().join("log");
    let options = format!("rw,nofail,x-systemd.automount,log_file={}", log.display());
    let call = |more: &[&str], options: &str| {
        let mut command = Command::new(&helper);
        command.args([&setup.data, &setup.mountpoint]).args(more).arg("-o").arg(options);
        command.stdin(Stdio::null()).output().unwrap()
    };
    let line = error_of(&call(&[], &format!("{options},isolaton=x")));
    assert!(line.contains("did you mean `isolation`"), "{line}");

    let fake = call(&["-fnv"], &options);
    assert!(fake.status.success() && lossy(&fake.stdout).contains(" on "), "{fake:?}");
    assert_eq!(setup.mounts(), 0);

    let output = call(&["-s"], &format!("{options},isolaton=x"));
    assert!(output.status.success(), "{}", lossy(&output.stderr));
    assert_eq!(setup.mounts(), 1);
}

#[test]
fn readiness_is_reported_to_systemd() {
    let Some(setup) = MountSetup::new() else { return };
    let path = setup.directory.path().join("notify");
    let socket = std::os::unix::net::UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut child = setup.mount(&["--foreground"]).env("NOTIFY_SOCKET", &path).start();
    let mut buffer = [0; 256];
    let len = socket.recv(&mut buffer).unwrap();
    assert!(lossy(&buffer[..len]).starts_with("READY=1\n"));
    fs::read_dir(&setup.mountpoint).unwrap();
    child.signal("TERM");
    assert!(child.end().success());
}
