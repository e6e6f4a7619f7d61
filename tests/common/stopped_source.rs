//! A directory behind a FUSE server that can be stopped, like a network file system whose server has died.
//!
//! While the server is stopped, every system call on the directory blocks, and no signal interrupts it. The
//! kernel caches neither names nor attributes, so every access reaches the server.
//!
//! The server is a child process. When it ends, its mount ends too and all blocked calls fail, so no test
//! leaves an unkillable process behind. The server ends when the test drops it, when the test process dies,
//! and after [`LONGEST`] in any case.
//!
//! Rule for tests: only child processes may touch a stopped source or a mount that shows one, and the test
//! must watch them with time limits.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, ChildStdin, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, UNIX_EPOCH};

use fuser::{
    Config, Errno, FileAttr, FileHandle, FileType, Filesystem, Generation, INodeNo, InitFlags, KernelConfig,
    LockOwner, MountOption, OpenFlags, ReplyAttr, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry,
    ReplyStatfs, Request, Session,
};
use tempfile::TempDir;

use super::mounted::can_mount;

/// The environment variable that tells the child process which directory to show and where to mount it. The
/// paths are separated by a line feed.
const SERVE: &str = "TOPICFS_TEST_STOPPED_SOURCE";
/// The server ends after this time, even if the test still runs.
const LONGEST: Duration = Duration::from_secs(300);
/// How long the server may take to unmount and exit on its own.
const ENDING: Duration = Duration::from_secs(5);
/// The lifetime of names and attributes in the kernel's cache.
const UNCACHED: Duration = Duration::ZERO;

/// A read-only view of a directory, served by a process that can be stopped.
pub struct StoppableSource {
    server: Child,
    commands: Option<ChildStdin>,
    answers: BufReader<ChildStderr>,
    point: PathBuf,
    _directory: TempDir,
}

/// Resumes the server when dropped. Declare it after the mount that shows the source, so that it is dropped
/// first.
pub struct Stopped<'a>(&'a mut StoppableSource);

impl StoppableSource {
    /// Shows `directory`. Returns `None` where nothing can be mounted.
    pub fn new(directory: &Path) -> Option<Self> {
        if !can_mount() {
            return None;
        }
        let shown = directory.canonicalize().expect("a directory");
        let directory = tempfile::tempdir().expect("temporary directory");
        let point = directory.path().canonicalize().expect("a path").join("source");
        fs::create_dir(&point).expect("directory can be made");
        let mut server = Command::new(std::env::current_exe().expect("this program"))
            .args(["--exact", "common::stopped_source::serve", "--ignored", "--nocapture"])
            .env(SERVE, format!("{}\n{}", shown.display(), point.display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("this program can be started");
        let commands = server.stdin.take();
        let answers = BufReader::new(server.stderr.take().expect("its standard error"));
        let mut source = Self { server, commands, answers, point, _directory: directory };
        assert_eq!(source.answer(), "ready");
        Some(source)
    }

    /// The mountpoint.
    pub fn path(&self) -> &Path {
        &self.point
    }

    /// Stops answering requests until the returned value is dropped.
    pub fn stop(&mut self) -> Stopped<'_> {
        assert_eq!(self.command("stop"), "stopped");
        Stopped(self)
    }

    /// Stops answering reads of files, like a disk whose directories are in the system's cache.
    pub fn stop_reads(&mut self) -> Stopped<'_> {
        assert_eq!(self.command("stop reads"), "stopped");
        Stopped(self)
    }

    fn command(&mut self, command: &str) -> String {
        writeln!(self.commands.as_mut().expect("it serves"), "{command}").expect("the server runs");
        self.answer()
    }

    fn answer(&mut self) -> String {
        let mut line = String::new();
        self.answers.read_line(&mut line).expect("the server answers");
        line.trim_end().to_owned()
    }
}

impl Stopped<'_> {
    /// The number of blocked requests.
    pub fn waiting(&mut self) -> usize {
        self.0.command("count").parse().expect("a number")
    }
}

impl Drop for Stopped<'_> {
    fn drop(&mut self) {
        // If the server has died, the kernel has already failed all requests.
        if let Some(commands) = &mut self.0.commands
            && writeln!(commands, "release").is_ok()
        {
            let _ = self.0.answers.read_line(&mut String::new());
        }
    }
}

impl Drop for StoppableSource {
    fn drop(&mut self) {
        self.commands = None;
        let begun = Instant::now();
        while begun.elapsed() < ENDING && matches!(self.server.try_wait(), Ok(None)) {
            std::thread::sleep(Duration::from_millis(5));
        }
        let _ = self.server.kill();
        let _ = self.server.wait();
        // This is only needed if the server had to be killed.
        let _ = topicfs::internals::mount::sys::unmount(&self.point, true);
    }
}

/// The server process that [`StoppableSource::new`] starts. It is not a test.
#[test]
#[ignore = "started by tests that need it"]
fn serve() {
    let Ok(paths) = std::env::var(SERVE) else { return };
    let (shown, point) = paths.split_once('\n').expect("two paths");
    let requests = Arc::new(Requests::default());
    let server = Server { requests: requests.clone(), paths: Arc::new(Mutex::new(HashMap::new())) };
    server.paths.lock().expect("a lock").insert(INodeNo::ROOT.0, PathBuf::from(shown));
    let mut config = Config::default();
    config.mount_options = vec![MountOption::RO, MountOption::FSName("stoppable".to_owned())];
    let session = Session::new(server, point, &config).and_then(Session::spawn).expect("it can be mounted");
    std::thread::spawn(|| {
        std::thread::sleep(LONGEST);
        std::process::exit(1);
    });
    eprintln!("ready");
    for command in io::stdin().lines().map_while(Result::ok) {
        match command.as_str() {
            "stop" | "stop reads" => {
                let mut state = requests.0.lock().expect("a lock");
                (state.is_stopped, state.are_reads_stopped) = (command == "stop", true);
                eprintln!("stopped");
            }
            "release" => {
                requests.release();
                eprintln!("released");
            }
            "count" => eprintln!("{}", requests.0.lock().expect("a lock").waiting.len()),
            other => panic!("unknown command {other}"),
        }
    }
    requests.release();
    let _ = session.umount_and_join();
    std::process::exit(0);
}

/// A closure that replies to one request.
type Answer = Box<dyn FnOnce() + Send>;

/// The requests that arrived while the server was stopped.
#[derive(Default)]
struct Requests(Mutex<State>);

#[derive(Default)]
struct State {
    is_stopped: bool,
    are_reads_stopped: bool,
    waiting: Vec<Answer>,
}

impl Requests {
    /// Replies now, or when the server is resumed.
    fn answer(&self, answer: impl FnOnce() + Send + 'static) {
        self.answer_unless(|state| state.is_stopped, answer);
    }

    fn answer_unless(&self, is_stopped: fn(&State) -> bool, answer: impl FnOnce() + Send + 'static) {
        let mut state = self.0.lock().expect("a lock");
        if is_stopped(&state) {
            return state.waiting.push(Box::new(answer));
        }
        drop(state);
        answer();
    }

    fn release(&self) {
        let mut state = self.0.lock().expect("a lock");
        (state.is_stopped, state.are_reads_stopped) = (false, false);
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        waiting.into_iter().for_each(|answer| answer());
    }
}

struct Server {
    requests: Arc<Requests>,
    /// Paths by inode number. The root has number 1.
    paths: Arc<Mutex<HashMap<u64, PathBuf>>>,
}

impl Server {
    fn path(&self, ino: INodeNo) -> PathBuf {
        self.paths.lock().expect("a lock").get(&ino.0).cloned().unwrap_or_default()
    }
}

impl Filesystem for Server {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // With this flag, even a read of cached pages first asks for the attributes, and so reaches the
        // server.
        let _ = config.add_capabilities(InitFlags::FUSE_AUTO_INVAL_DATA);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let (path, paths) = (self.path(parent).join(name), self.paths.clone());
        self.requests.answer(move || match fs::symlink_metadata(&path) {
            Ok(metadata) => {
                paths.lock().expect("a lock").insert(metadata.ino(), path);
                reply.entry(&UNCACHED, &attributes(INodeNo(metadata.ino()), &metadata), Generation(0));
            }
            Err(error) => reply.error(error.into()),
        });
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let path = self.path(ino);
        self.requests.answer(move || match fs::symlink_metadata(&path) {
            Ok(metadata) => reply.attr(&UNCACHED, &attributes(ino, &metadata)),
            Err(error) => reply.error(error.into()),
        });
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        let path = self.path(ino);
        self.requests.answer(move || match fs::read_link(&path) {
            Ok(target) => reply.data(target.as_os_str().as_encoded_bytes()),
            Err(error) => reply.error(error.into()),
        });
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let path = self.path(ino);
        self.requests.answer_unless(
            |state| state.are_reads_stopped,
            move || {
                let mut bytes = vec![0; size as usize];
                match File::open(&path).and_then(|file| file.read_at(&mut bytes, offset)) {
                    Ok(len) => reply.data(&bytes[..len]),
                    Err(error) => reply.error(error.into()),
                }
            },
        );
    }

    /// Every `close` sends this request and waits for the reply.
    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        self.requests.answer(move || reply.ok());
    }

    fn readdir(&self, _: &Request, ino: INodeNo, _: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let path = self.path(ino);
        self.requests.answer(move || {
            let Ok(entries) = fs::read_dir(&path) else { return reply.error(Errno::ENOENT) };
            let mut entries: Vec<_> = entries.flatten().collect();
            entries.sort_by_key(fs::DirEntry::file_name);
            for (entry, next) in entries.iter().zip(1..).skip(offset as usize) {
                let Ok(metadata) = fs::symlink_metadata(entry.path()) else { continue };
                if reply.add(INodeNo(metadata.ino()), next, kind(&metadata), entry.file_name()) {
                    break;
                }
            }
            reply.ok();
        });
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        self.requests.answer(move || reply.statfs(1, 0, 0, 1, 0, 4096, 255, 4096));
    }
}

fn kind(metadata: &Metadata) -> FileType {
    match metadata.file_type() {
        kind if kind.is_dir() => FileType::Directory,
        kind if kind.is_symlink() => FileType::Symlink,
        _ => FileType::RegularFile,
    }
}

fn attributes(ino: INodeNo, metadata: &Metadata) -> FileAttr {
    let changed = UNIX_EPOCH + Duration::new(metadata.ctime() as u64, metadata.ctime_nsec() as u32);
    FileAttr {
        ino,
        size: metadata.len(),
        blocks: metadata.blocks(),
        atime: metadata.accessed().unwrap_or(UNIX_EPOCH),
        mtime: metadata.modified().unwrap_or(UNIX_EPOCH),
        ctime: changed,
        crtime: UNIX_EPOCH,
        kind: kind(metadata),
        perm: (metadata.permissions().mode() & 0o7777) as u16,
        nlink: 1,
        uid: metadata.uid(),
        gid: metadata.gid(),
        rdev: 0,
        blksize: 4096,
        flags: 0,
    }
}
