//! How many connections the client takes, and which ones it trusts.

use std::sync::atomic::{AtomicBool, Ordering};

use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::StrBytes;
use parking_lot::{Mutex, RwLock};

use super::*;

fn with_properties(broker: &FakeBroker, properties: &str) -> Cluster {
    let text = format!("bootstrap.servers={}\n{properties}", broker.address);
    Cluster::new(Settings::from_properties(&text, std::path::Path::new(".")).unwrap())
}

/// A broker of the cluster `id`. It says that a second broker at `advertised`, or else itself, leads `orders-0`.
fn broker_of(id: &'static str, advertised: Option<i32>) -> FakeBroker {
    FakeBroker::start(move |request| match request.api {
        ApiKey::ApiVersions => request.answer(&versions(&[
            (ApiKey::Metadata, 0, 12),
            (ApiKey::Fetch, 4, 12),
            (ApiKey::ListOffsets, 1, 10),
            (ApiKey::Produce, 3, 12),
        ])),
        ApiKey::Metadata => {
            let brokers =
                advertised.map_or(vec![(1, request.port)], |port| vec![(1, port), (2, request.port)]);
            let answer = metadata(&brokers, &[1]);
            request.answer(&answer.with_cluster_id(Some(id.into())))
        }
        ApiKey::ListOffsets => request.answer(&offsets(request, 5)),
        _ => request.answer(&fetched(0, id.as_bytes())),
    })
}

#[test]
fn a_broker_of_another_cluster_is_neither_read_nor_written() {
    let local = broker_of("local", None);
    let cluster = cluster(&broker_of("remote", Some(local.port())), LONG);
    for error in [fetch(&cluster).unwrap_err(), cluster.produce(&orders(0), vec![0; 61].into()).unwrap_err()]
    {
        let text = error.to_string();
        assert!([&local.address, "\"local\"", "\"remote\""].iter().all(|part| text.contains(part)), "{text}");
        assert!(!error.is_passing() && !error.is_in_doubt());
    }
    assert_eq!((local.count(ApiKey::ApiVersions), local.count(ApiKey::Produce)), (2, 0));
}

#[test]
fn a_cold_start_takes_one_connection_and_four_requests() {
    let broker = broker_of("only", None);
    let cluster = cluster(&broker, LONG);
    cluster.offset(&orders(0), At::End).unwrap();
    assert_eq!(fetch(&cluster).unwrap(), "only");
    let apis = [ApiKey::ApiVersions, ApiKey::Metadata, ApiKey::ListOffsets, ApiKey::Fetch];
    assert_eq!(apis.map(|api| broker.count(api)), [1; 4]);
}

#[test]
fn large_requests_with_large_answers_do_not_block_each_other() {
    let broker = leader(|request| {
        let mut answer = fetched(0, b"").with_session_id(request.decode::<FetchRequest>().session_id);
        answer.responses[0].partitions[0].records = Some(vec![0; 300_000].into());
        request.answer(&answer)
    });
    let cluster = cluster(&broker, LONG);
    for len in [300_000, 10_000, 0] {
        let request = FetchRequest::default().with_rack_id(StrBytes::from_string("r".repeat(len)));
        let requests: Vec<_> = (0..256).map(|number| request.clone().with_session_id(number)).collect();
        let answers = cluster.once(None, |attempt| cluster.ask_all(attempt, 1, &requests)).unwrap();
        assert!(answers.iter().map(|answer| answer.session_id).eq(0..256));
    }
    assert_eq!(broker.count(ApiKey::ApiVersions), 1);
}

#[test]
fn threads_share_one_request_for_metadata() {
    let broker = leader(|_| Reply::Silence);
    let (cluster, now) = (cluster(&broker, LONG), Instant::now());
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| cluster.renew_metadata(now).unwrap());
        }
    });
    assert_eq!(broker.count(ApiKey::Metadata), 1);
}

#[test]
fn waiting_fetches_take_few_connections_and_leave_some_to_others() {
    let gate = Arc::new(RwLock::new(()));
    let (brokers_gate, closed) = (gate.clone(), gate.write());
    let broker = leader(move |request| match request.api {
        ApiKey::Fetch => {
            drop(brokers_gate.read());
            request.answer(&fetched(0, b"batches"))
        }
        _ => request.answer(&offsets(request, 5)),
    });
    let cluster = cluster(&broker, LONG);
    std::thread::scope(|scope| {
        for _ in 0..40 {
            scope.spawn(|| fetch(&cluster).unwrap());
        }
        while broker.count(ApiKey::Fetch) < 4 {
            std::thread::sleep(Duration::from_millis(5));
        }
        cluster.offset(&orders(0), At::End).unwrap();
        drop(closed);
    });
    assert_eq!((broker.count(ApiKey::Fetch), broker.count(ApiKey::ApiVersions)), (40, 5));
}

/// Answers as a broker whose first connection is dead once `is_cut` is set.
fn answer_unless_cut(request: &Received, metadata: &MetadataResponse, is_cut: &AtomicBool) -> Reply {
    match request.api {
        _ if request.connection == 0 && is_cut.load(Ordering::SeqCst) => Reply::Silence,
        ApiKey::ApiVersions => request.answer(&all_versions()),
        ApiKey::Metadata => request.answer(metadata),
        _ => request.answer(&offsets(request, 5)),
    }
}

#[test]
fn the_first_dead_connection_retires_the_idle_ones_of_all_brokers() {
    let (is_cut, known) = (Arc::new(AtomicBool::new(false)), Arc::new(OnceLock::new()));
    let brokers = [(); 2].map(|()| {
        let (is_cut, known) = (is_cut.clone(), known.clone());
        FakeBroker::start(move |request| answer_unless_cut(request, known.wait(), &is_cut))
    });
    known.set(metadata(&[(1, brokers[0].port()), (2, brokers[1].port())], &[1, 2])).unwrap();
    let cluster = cluster(&brokers[0], Duration::from_secs(120));
    let ask_both = || [0, 1].map(|partition| cluster.offset(&orders(partition), At::End).unwrap());
    ask_both();
    is_cut.store(true, Ordering::SeqCst);
    // A connection that was just used is not checked.
    std::thread::sleep(Duration::from_secs(1));
    let began = Instant::now();
    ask_both();
    assert!(began.elapsed() < LONG, "{:?}", began.elapsed());
    assert_eq!(brokers.each_ref().map(|broker| broker.count(ApiKey::ListOffsets)), [3, 2]);
}

#[test]
fn a_connection_is_not_used_after_its_idle_time() {
    for (ms, connections) in [(50, 2), (-1, 1), (0, 1)] {
        let broker = leader(|_| Reply::Silence);
        let cluster = with_properties(&broker, &format!("connections.max.idle.ms={ms}"));
        let ask = || cluster.ask_at(&broker.address, &MetadataRequest::default(), &cluster.limit()).unwrap();
        ask();
        // Requests would keep the connection from being idle, so there is nothing to poll.
        std::thread::sleep(Duration::from_millis(50));
        ask();
        assert_eq!(broker.count(ApiKey::ApiVersions), connections, "{ms}");
    }
}

#[test]
fn short_sessions_are_prolonged_once_a_second() {
    let times = Arc::new(Mutex::new(Vec::new()));
    let noted = times.clone();
    let broker = leader(move |request| match request.api {
        ApiKey::SaslHandshake => request.answer(&SaslHandshakeResponse::default()),
        ApiKey::SaslAuthenticate => {
            noted.lock().push(Instant::now());
            request.answer(&SaslAuthenticateResponse::default().with_session_lifetime_ms(1))
        }
        _ => request.answer(&fetched(0, b"batches")),
    });
    let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password=b";
    let cluster = with_properties(&broker, login);
    while times.lock().len() < 3 {
        fetch(&cluster).unwrap();
    }
    // The first login is no re-authentication.
    let times = times.lock();
    assert!(times[2] - times[1] >= Duration::from_secs(1));
    assert_eq!(broker.count(ApiKey::ApiVersions), 1);
}
