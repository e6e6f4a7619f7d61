//! An HTTP server for tests, in the same process. It also plays a proxy in front of itself.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// Sends one of `answers` on each connection, as it is. Returns the port on the loopback interface, and the requests.
pub(crate) fn start(answers: Vec<String>, tls: Option<Arc<ServerConfig>>) -> (u16, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (port, (sender, requests)) = (listener.local_addr().unwrap().port(), channel());
    std::thread::spawn(move || {
        for (answer, stream) in answers.iter().zip(listener.incoming()) {
            // Serving fails if the client has given up.
            let _ = serve(stream.unwrap(), tls.clone(), answer, &sender);
        }
    });
    (port, requests)
}

fn serve(
    mut stream: TcpStream,
    tls: Option<Arc<ServerConfig>>,
    answer: &str,
    requests: &Sender<String>,
) -> io::Result<()> {
    let mut first = [0];
    stream.peek(&mut first)?;
    // `CONNECT` asks a proxy for a tunnel.
    if first == *b"C" {
        exchange(&mut stream, "HTTP/1.1 200 OK\r\n\r\n", requests)?;
    }
    match tls {
        Some(tls) => {
            exchange(StreamOwned::new(ServerConnection::new(tls).unwrap(), stream), answer, requests)
        }
        None => exchange(stream, answer, requests),
    }
}

fn exchange(stream: impl Read + Write, answer: &str, requests: &Sender<String>) -> io::Result<()> {
    let (mut stream, mut request) = (BufReader::new(stream), String::new());
    while stream.read_line(&mut request)? > "\r\n".len() {}
    let len = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.by_ref().take(len.unwrap_or(0)).read_to_string(&mut request)?;
    let _ = requests.send(request);
    stream.get_mut().write_all(answer.as_bytes())
}
