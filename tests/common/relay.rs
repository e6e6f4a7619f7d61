//! Stands between Kafka's clients and a broker. It can hold their traffic back, lose or change answers, or lead to another broker.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, ListGroupsRequest, ListGroupsResponse, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};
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

/// Gets a request and its answer, and returns the answer for the client.
type Rewriting = Box<dyn FnMut(&[u8], Vec<u8>) -> Vec<u8> + Send>;

struct Shared {
    target: Mutex<String>,
    held: Mutex<Held>,
    released: Condvar,
    answers_to_lose: Mutex<usize>,
    rewriting: Mutex<Rewriting>,
    held_count: Mutex<usize>,
    delay: Mutex<Duration>,
}

impl Relay {
    pub fn to(target: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("its address").to_string();
        let (target, held) = (Mutex::new(target.to_owned()), Mutex::new(Held::Nothing));
        let shared = Arc::new(Shared {
            target,
            held,
            released: Condvar::new(),
            answers_to_lose: Mutex::new(0),
            rewriting: Mutex::new(Box::new(|_, answer| answer)),
            held_count: Mutex::new(0),
            delay: Mutex::default(),
        });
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

    /// Makes each request take so much longer.
    pub fn delay(&self, round_trip: Duration) {
        *self.shared.delay.lock() = round_trip;
    }

    pub fn hold(&self, held: Held) {
        *self.shared.held.lock() = held;
        self.shared.released.notify_all();
    }

    /// Closes the connection in place of each of the next `count` answers to `Produce`. Returns the rest of the former count.
    pub fn lose_answers(&self, count: usize) -> usize {
        std::mem::replace(&mut self.shared.answers_to_lose.lock(), count)
    }

    /// Whether a request or an answer has ever had to wait.
    pub fn has_held(&self) -> bool {
        self.held_count() > 0
    }

    /// Counts the requests and answers that have ever had to wait.
    pub fn held_count(&self) -> usize {
        *self.shared.held_count.lock()
    }

    /// Makes the broker list no groups from now on, as in the middle of a handover.
    pub fn hide_groups(&self) {
        self.rewrite::<ListGroupsRequest>(|answer| *answer = ListGroupsResponse::default());
    }

    /// Changes each answer to one kind of request from now on, and no longer those to another.
    pub fn rewrite<R: Request>(&self, mut change: impl FnMut(&mut R::Response) + Send + 'static) {
        *self.shared.rewriting.lock() = Box::new(move |request, frame| {
            if request[4..6] != R::KEY.to_be_bytes() {
                return frame;
            }
            let version = i16::from_be_bytes([request[6], request[7]]);
            let mut rest = Bytes::copy_from_slice(&frame[4..]);
            ResponseHeader::decode(&mut rest, R::Response::header_version(version)).unwrap();
            let mut changed = frame[4..frame.len() - rest.len()].to_vec();
            let mut answer = R::Response::decode(&mut rest, version).unwrap();
            change(&mut answer);
            answer.encode(&mut changed, version).unwrap();
            [&u32::try_from(changed.len()).unwrap().to_be_bytes()[..], &changed].concat()
        });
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
            let delay = *self.delay.lock();
            std::thread::sleep(delay);
            broker.write_all(&request)?;
            let answer = read_frame(&broker)?;
            let answer = self.rewriting.lock()(&request, answer);
            self.wait_while_held(&request);
            if has_key(&request, ApiKey::Produce)
                && let count @ 1.. = &mut *self.answers_to_lose.lock()
            {
                *count -= 1;
                return Ok(());
            }
            client.write_all(&answer)?;
        }
    }

    fn wait_while_held(&self, request: &[u8]) {
        let is_fetch = has_key(request, ApiKey::Fetch);
        let is_held = |held: &mut Held| *held == Held::Everything || *held == Held::Fetches && is_fetch;
        *self.held_count.lock() += usize::from(is_held(&mut self.held.lock()));
        self.released.wait_while(&mut self.held.lock(), is_held);
    }
}

fn has_key(request: &[u8], key: ApiKey) -> bool {
    request[4..6] == (key as i16).to_be_bytes()
}

/// Reads a request or an answer, with its length in front.
fn read_frame(mut stream: &TcpStream) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; 4];
    stream.read_exact(&mut frame)?;
    let len = u32::from_be_bytes(frame[..4].try_into().unwrap());
    frame.resize(4 + usize::try_from(len).unwrap(), 0);
    stream.read_exact(&mut frame[4..])?;
    Ok(frame)
}
