//! A stand-in for any HTTP service.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;

pub struct Web {
    pub url: String,
    requests: Arc<Mutex<Vec<(String, Instant)>>>,
}

/// Returns an answer. Headers may follow the status, each behind `\r\n`.
pub fn reply(status: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    let body = body.as_ref();
    [
        format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len())
            .as_bytes(),
        body,
    ]
    .concat()
}

impl Web {
    /// `answer` gets a whole request, and the number of earlier ones.
    pub fn start(answer: impl Fn(&str, usize) -> Vec<u8> + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let web =
            Self { url: format!("http://{}", listener.local_addr().unwrap()), requests: Arc::default() };
        let requests = web.requests.clone();
        let serve = Arc::new(move |mut stream: TcpStream| {
            let request = read_request(&stream)?;
            let mut all = requests.lock();
            let earlier = all.len();
            all.push((request.clone(), Instant::now()));
            drop(all);
            stream.write_all(&answer(&request, earlier))
        });
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let serve = serve.clone();
                std::thread::spawn(move || serve(stream));
            }
        });
        web
    }

    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().iter().map(|(request, _)| request.clone()).collect()
    }

    /// The seconds between a request and the one before it.
    pub fn pause_before(&self, index: usize) -> f64 {
        let requests = self.requests.lock();
        (requests[index].1 - requests[index - 1].1).as_secs_f64()
    }
}

fn read_request(stream: &TcpStream) -> std::io::Result<String> {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    while stream.read_line(&mut request)? > "\r\n".len() {}
    let len = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.take(len.unwrap_or(0)).read_to_string(&mut request)?;
    Ok(request)
}
