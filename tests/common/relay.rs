//! Stands between Kafka's clients and a broker. It can hold their traffic back, or lead to another broker.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use kafka_protocol::messages::ApiKey;
use parking_lot::{Condvar, Mutex};

/// The requests and answers that wait in the relay. Their connections stay open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Held {
    Nothing,
    Fetches,
    Everything,
}

/// A listener on the loopback interface. Its threads end with the tests.
pub struct Relay {
    pub address: String,
    shared: Arc<Shared>,
}

struct Shared {
    target: Mutex<String>,
    held: Mutex<Held>,
    released: Condvar,
}

impl Relay {
    pub fn to(target: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("its address").to_string();
        let (target, held) = (Mutex::new(target.to_owned()), Mutex::new(Held::Nothing));
        let shared = Arc::new(Shared { target, held, released: Condvar::new() });
        let serving = shared.clone();
        std::thread::spawn(move || {
            for client in listener.incoming() {
                let serving = serving.clone();
                // An error means that one side has closed the connection.
                std::thread::spawn(move || serving.pass_on(&client?));
            }
        });
        Self { address, shared }
    }

    pub fn hold(&self, held: Held) {
        *self.shared.held.lock() = held;
        self.shared.released.notify_all();
    }

    /// Leads new connections to another address. Returns the former one.
    pub fn redirect(&self, target: &str) -> String {
        std::mem::replace(&mut self.shared.target.lock(), target.to_owned())
    }
}

impl Shared {
    /// Passes on one request after the other, which is how a broker answers them.
    fn pass_on(&self, mut client: &TcpStream) -> io::Result<()> {
        let mut broker = TcpStream::connect(self.target.lock().as_str())?;
        client.set_nodelay(true)?;
        loop {
            let request = read_frame(client)?;
            self.wait_while_held(&request);
            broker.write_all(&request)?;
            let answer = read_frame(&broker)?;
            self.wait_while_held(&request);
            client.write_all(&answer)?;
        }
    }

    fn wait_while_held(&self, request: &[u8]) {
        let is_fetch = request[4..6] == (ApiKey::Fetch as i16).to_be_bytes();
        let is_held = |held: &mut Held| *held == Held::Everything || *held == Held::Fetches && is_fetch;
        self.released.wait_while(&mut self.held.lock(), is_held);
    }
}

/// Reads a request or an answer, with its length in front.
pub fn read_frame(mut stream: &TcpStream) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; 4];
    stream.read_exact(&mut frame)?;
    let len = u32::from_be_bytes(frame[..4].try_into().unwrap());
    frame.resize(4 + usize::try_from(len).unwrap(), 0);
    stream.read_exact(&mut frame[4..])?;
    Ok(frame)
}
