//! A real S3 server on the loopback interface: MinIO, which checks signatures. rclone fills its buckets.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use tempfile::TempDir;

use super::kafka::free_ports;
use super::mounted::{self, Mounted, wait_until};
use super::process::{Process, Run, lossy};
use super::script::sh;

const KEY: &str = "testkey";
const SECRET: &str = "testsecret123";
const REGION: &str = "eu-north-1";

/// A server with the empty bucket `logs`. It ends when this is dropped.
pub struct Store {
    _server: Process,
    pub address: String,
    pub front: Front,
    directory: TempDir,
}

/// Stands between topicfs and the server. It notes each request, and can answer in the server's place.
#[derive(Clone)]
pub struct Front {
    pub address: String,
    state: Arc<Mutex<FrontState>>,
}

/// Gets the head of a request and the server's answer, and returns the bytes to send. `None` leaves the client waiting.
type Rule = Box<dyn FnMut(&str, Vec<u8>) -> Option<Vec<u8>> + Send>;

#[derive(Default)]
struct FrontState {
    /// The first line of each request, and the size of its answer.
    requests: Vec<(String, usize)>,
    rule: Option<Rule>,
    waiting: Vec<TcpStream>,
}

impl Store {
    /// `None` if the programs are not installed.
    pub fn start() -> Option<Self> {
        super::skipping::assert_ignored_by_default("an S3 server");
        if !mounted::has("minio") || !mounted::has("rclone") {
            return None;
        }
        let (directory, [port]) = (tempfile::tempdir().unwrap(), free_ports());
        let address = format!("127.0.0.1:{port}");
        let mut server = Command::new("minio");
        server.args(["server", "data", "--certs-dir", "certs", "--quiet", "--address", &address]);
        server.envs([
            ("MINIO_ROOT_USER", KEY),
            ("MINIO_ROOT_PASSWORD", SECRET),
            ("MINIO_SITE_REGION", REGION),
            ("MINIO_KMS_SECRET_KEY", &format!("test:{}=", "A".repeat(43))),
        ]);
        server.envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|name| (name, "off")));
        // Go's default would spend much of the server's time on collecting garbage.
        server.env("GOGC", "400");
        // Syncing each of thousands of small objects would take most of the tests' time.
        server.env("_MINIO_DRIVE_SYNC", "off").env("MINIO_API_ODIRECT", "off");
        server
            .current_dir(&directory)
            .env("HOME", directory.path())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let store = Self { _server: server.start(), front: Front::before(&address), address, directory };
        let create = "rclone mkdir --retries 1 --low-level-retries 1 store:logs";
        // Each start of rclone takes a tenth of a second, so it doesn't do the polling.
        wait_until("the server listens", || TcpStream::connect(&store.address).is_ok());
        wait_until("the server is ready", || store.sh(store.directory.path(), create).outcome().0 == 0);
        Some(store)
    }

    /// Gives a command the keys, and no other way to credentials. topicfs reaches the server through the front.
    pub fn log_in<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        let inherited = std::env::vars_os().map(|(name, _)| name);
        for name in inherited.filter(|name| name.as_encoded_bytes().starts_with(b"AWS_")) {
            command.env_remove(name);
        }
        command.envs([("AWS_ACCESS_KEY_ID", KEY), ("AWS_SECRET_ACCESS_KEY", SECRET), ("AWS_REGION", REGION)]);
        command.envs([
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("no_proxy", "*"),
            ("RCLONE_CONFIG", "/dev/null"),
            ("GOGC", "400"),
        ]);
        command
            .env("AWS_ENDPOINT_URL", format!("http://{}", self.front.address))
            .env("HOME", self.directory.path());
        let endpoint = format!("http://{}", self.address);
        let remote = [("TYPE", "s3"), ("PROVIDER", "Minio"), ("ENDPOINT", &endpoint), ("REGION", REGION)];
        let remote = remote.into_iter().chain([("ACCESS_KEY_ID", KEY), ("SECRET_ACCESS_KEY", SECRET)]);
        command.envs(remote.map(|(name, value)| (format!("RCLONE_CONFIG_STORE_{name}"), value)))
    }

    /// Prepares a script in which rclone knows the server as `store:`.
    pub fn sh(&self, directory: &Path, script: &str) -> Command {
        let mut command = sh(directory, script);
        self.log_in(&mut command);
        command
    }

    /// Copies a directory to `s3://logs/PREFIX`, without the answers of Kafka that lie beside fixtures.
    pub fn upload(&self, directory: &Path, prefix: &str) {
        let script = format!(
            "rclone copy --transfers 8 --no-check-dest --s3-no-head --exclude 'expect/**' {directory:?} 'store:logs/{prefix}'"
        );
        self.sh(tempfile::tempdir().unwrap().path(), &script).succeed();
    }

    /// The directory in which the server keeps the bucket.
    pub fn files(&self) -> PathBuf {
        self.directory.path().join("data/logs")
    }

    pub fn mount(&self, source: &str, options: &str) -> Option<Mounted> {
        let mut command = mounted::topicfs();
        self.log_in(&mut command);
        Mounted::by(command, source, options)
    }
}

impl Front {
    fn before(server: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let front = Self { address: listener.local_addr().unwrap().to_string(), state: Arc::default() };
        let (shared, server) = (front.clone(), server.to_owned());
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (front, server) = (shared.clone(), server.clone());
                std::thread::spawn(move || front.serve(client, &server));
            }
        });
        front
    }

    /// Serves one request on each connection, so that the end of an answer needs no parser.
    fn serve(&self, mut client: TcpStream, server: &str) -> std::io::Result<()> {
        let mut request = BufReader::new(&client);
        let lines = request.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        let head: String = lines.map(|line| line + "\r\n").collect();
        let (mut server, mut answer) = (TcpStream::connect(server)?, Vec::new());
        server.write_all(format!("{head}Connection: close\r\n\r\n").as_bytes())?;
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        std::io::copy(&mut request.take(length.unwrap_or(0)), &mut server)?;
        server.read_to_end(&mut answer)?;
        let mut state = self.state.lock().unwrap();
        state.requests.push((head.lines().next().unwrap_or_default().to_owned(), answer.len()));
        let Some(answer) =
            (if let Some(rule) = &mut state.rule { rule(&head, answer) } else { Some(answer) })
        else {
            state.waiting.push(client);
            return Ok(());
        };
        drop(state);
        client.write_all(&answer)
    }

    /// Replaces the rule, and closes the connections that the last one has left waiting.
    pub fn answer(&self, rule: impl FnMut(&str, Vec<u8>) -> Option<Vec<u8>> + Send + 'static) {
        let mut state = self.state.lock().unwrap();
        state.rule = Some(Box::new(rule));
        state.waiting.clear();
    }

    pub fn has_waiting_clients(&self) -> bool {
        !self.state.lock().unwrap().waiting.is_empty()
    }

    /// Returns the requests since the last call, each with the size of its answer.
    pub fn take_requests(&self) -> Vec<(String, usize)> {
        std::mem::take(&mut self.state.lock().unwrap().requests)
    }
}

/// Returns an error as S3 sends it.
pub fn refusal(status: u16, code: &str) -> Vec<u8> {
    let body = format!("<Error><Code>{code}</Code><Message>with the token {SECRET}</Message></Error>");
    format!("HTTP/1.1 {status} No\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        .into_bytes()
}

/// Whether a text gives the secret key away.
pub fn has_secret(text: impl AsRef<[u8]>) -> bool {
    lossy(text.as_ref()).contains(SECRET)
}
