//! A broker for tests, in the same process. A closure decides what it answers.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{ApiKey, ApiVersionsResponse, BrokerId, MetadataResponse, RequestHeader};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes, decode_request_header_from_buffer};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// Kafka's `socket.request.max.bytes`. The start of a TLS handshake reads as a larger size, so a broker closes the connection.
const MAX_REQUEST_BYTES: u32 = 100 * 1024 * 1024;

/// What the broker does with a request.
pub(crate) enum Reply {
    /// Sends this answer.
    Answer(Bytes),
    /// Sends only so many bytes of it, then closes the connection.
    Cut(Bytes, usize),
    /// Sends this answer byte by byte, within this time.
    Slowly(Bytes, Duration),
    /// Sends nothing, and keeps the connection open.
    Silence,
    /// Sends these bytes as they are, then closes the connection.
    Raw(&'static [u8]),
}

/// A request as the broker has received it.
pub(crate) struct Received {
    pub(crate) api: ApiKey,
    version: i16,
    body: Bytes,
    /// How often this API was asked before, on any connection.
    pub(crate) earlier: usize,
    /// How many connections the broker has accepted before this one.
    pub(crate) connection: usize,
    /// The broker's own port.
    pub(crate) port: i32,
    stream: Arc<TcpStream>,
}

impl Received {
    /// Whether the client has closed the connection meanwhile.
    pub(crate) fn is_abandoned(&self) -> bool {
        let mut hang_up = [PollFd::new(&self.stream, PollFlags::RDHUP)];
        poll(&mut hang_up, Some(&Timespec::default())) == Ok(1)
    }

    pub(crate) fn decode<T: Decodable>(&self) -> T {
        T::decode(&mut self.body.clone(), self.version).unwrap()
    }

    pub(crate) fn answer(&self, message: &impl Encodable) -> Reply {
        Reply::Answer(self.encode(message))
    }

    pub(crate) fn encode(&self, message: &impl Encodable) -> Bytes {
        let mut body = BytesMut::new();
        message.encode(&mut body, self.version).unwrap();
        body.freeze()
    }
}

/// A listener on the loopback interface. Its threads end with the tests.
pub(crate) struct FakeBroker {
    pub(crate) address: String,
    received: Arc<Mutex<Vec<ApiKey>>>,
}

impl FakeBroker {
    pub(crate) fn start(answer: impl Fn(&Received) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let received = Arc::new(Mutex::new(Vec::new()));
        let (answer, seen) = (Arc::new(answer), Arc::clone(&received));
        std::thread::spawn(move || {
            for (connection, stream) in listener.incoming().enumerate() {
                let (answer, seen) = (Arc::clone(&answer), Arc::clone(&seen));
                std::thread::spawn(move || serve(&Arc::new(stream.unwrap()), connection, &*answer, &seen));
            }
        });
        Self { address, received }
    }

    /// The port alone, as in an answer to `Metadata`.
    pub(crate) fn port(&self) -> i32 {
        self.address.rsplit(':').next().unwrap().parse().unwrap()
    }

    /// How often this API was asked, on any connection.
    pub(crate) fn count(&self, api: ApiKey) -> usize {
        self.received.lock().unwrap().iter().filter(|seen| **seen == api).count()
    }
}

/// Answers requests until the client closes the connection.
fn serve(
    shared: &Arc<TcpStream>,
    connection: usize,
    answer: &dyn Fn(&Received) -> Reply,
    seen: &Mutex<Vec<ApiKey>>,
) {
    let mut stream = &**shared;
    let port = stream.local_addr().unwrap().port().into();
    // As in Kafka. Otherwise the second of two answers would wait for the acknowledgement of the first.
    stream.set_nodelay(true).unwrap();
    loop {
        let mut len = [0; 4];
        if stream.read_exact(&mut len).is_err() || u32::from_be_bytes(len) > MAX_REQUEST_BYTES {
            return;
        }
        let mut frame = vec![0; usize::try_from(u32::from_be_bytes(len)).unwrap()];
        stream.read_exact(&mut frame).unwrap();
        let mut body = Bytes::from(frame);
        let header: RequestHeader = decode_request_header_from_buffer(&mut body).unwrap();
        let api = ApiKey::try_from(header.request_api_key).unwrap();
        let earlier = {
            let mut seen = seen.lock().unwrap();
            seen.push(api);
            seen.iter().filter(|one| **one == api).count() - 1
        };
        let version = header.request_api_version;
        let request = Received { api, version, body, earlier, connection, port, stream: shared.clone() };
        let framed = |body: &[u8]| {
            let tags: &[u8] = if api.response_header_version(request.version) > 0 { &[0] } else { &[] };
            let len = u32::try_from(4 + tags.len() + body.len()).unwrap();
            [&len.to_be_bytes(), &header.correlation_id.to_be_bytes(), tags, body].concat()
        };
        // Writing fails if the client has given up.
        match answer(&request) {
            Reply::Answer(body) => drop(stream.write_all(&framed(&body))),
            Reply::Cut(body, limit) => {
                let frame = framed(&body);
                return drop(stream.write_all(&frame[..frame.len().min(limit)]));
            }
            Reply::Slowly(body, time) => {
                let frame = framed(&body);
                for byte in frame.chunks(1).take_while(|_| !request.is_abandoned()) {
                    drop(stream.write_all(byte));
                    std::thread::sleep(time / u32::try_from(frame.len()).unwrap());
                }
            }
            Reply::Silence => {}
            Reply::Raw(bytes) => return drop(stream.write_all(bytes)),
        }
    }
}

/// An answer to `ApiVersions` with these versions.
pub(crate) fn versions(of: &[(ApiKey, i16, i16)]) -> ApiVersionsResponse {
    let versions = of.iter().map(|(api, oldest, newest)| {
        ApiVersion::default().with_api_key(*api as i16).with_min_version(*oldest).with_max_version(*newest)
    });
    ApiVersionsResponse::default().with_api_keys(versions.collect())
}

/// The versions of Kafka 4.x.
pub(crate) fn all_versions() -> ApiVersionsResponse {
    let reading = [(ApiKey::Fetch, 4, 18), (ApiKey::ListOffsets, 1, 11), (ApiKey::Metadata, 0, 13)];
    versions(&[&reading[..], &[(ApiKey::SaslHandshake, 0, 1), (ApiKey::SaslAuthenticate, 0, 2)]].concat())
}

/// An answer to `Metadata`: brokers with their ports, and the leaders of the partitions of the topic `orders`.
pub(crate) fn metadata(brokers: &[(i32, i32)], leaders: &[i32]) -> MetadataResponse {
    let brokers = brokers.iter().map(|(id, port)| {
        let host = StrBytes::from_static_str("127.0.0.1");
        MetadataResponseBroker::default().with_node_id(BrokerId(*id)).with_host(host).with_port(*port)
    });
    let partitions = leaders.iter().zip(0..).map(|(leader, index)| {
        MetadataResponsePartition::default().with_partition_index(index).with_leader_id(BrokerId(*leader))
    });
    let topic = MetadataResponseTopic::default()
        .with_name(Some(StrBytes::from_static_str("orders").into()))
        .with_partitions(partitions.collect());
    MetadataResponse::default().with_brokers(brokers.collect()).with_topics(vec![topic])
}
