//! Ways to reach a bucket, and what users learn when it can't be read. The front sends the errors that MinIO doesn't have.

use std::process::Stdio;

use tempfile::TempDir;

use super::{assert_has, ends_with, script};
use crate::common::kafka::free_ports;
use crate::common::mounted::{self, wait_until};
use crate::common::process::{Run, lossy};
use crate::common::sample;
use crate::common::store::{Store, has_secret, refusal};

const READ: &str = "t cat s3://logs/data orders/0/log payments/0/log";

/// Uploads two partitions of the sample data, with one compressed segment. Returns their records too.
fn filled(store: &Store) -> (TempDir, String) {
    let data = sample::data();
    let prepare = "mkdir up; cp -r data/orders-0 data/payments-0 up; gzip up/payments-0/*647.log; t cat data orders/0/log payments/0/log";
    let records = script(None, data.path(), prepare).succeed();
    store.upload(&data.path().join("up"), "data");
    (data, records)
}

#[test]
#[ignore = "needs an S3 server"]
fn the_server_refuses_wrong_logins_and_the_message_says_why() {
    let Some(store) = Store::start() else { return };
    let (data, _) = filled(&store);
    for (before, after, cause) in [
        ("export AWS_SECRET_ACCESS_KEY=wrong", "", "the secret key doesn't match the access key"),
        ("export AWS_ACCESS_KEY_ID=wrong", "", "the access key is unknown"),
        ("export AWS_SESSION_TOKEN=wrong", "", "the session token is wrong"),
        ("unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY", "", "AWS credentials: none were found"),
        (":", "-o s3.anonymous", "the bucket allows no anonymous access"),
        (":", "-o s3.region=us-west-2", "the bucket is in the region eu-north-1, not in us-west-2"),
        (":", &format!("-o s3.endpoint=http://127.0.0.1:{}", free_ports::<1>()[0]), "Connection refused"),
        (":", &format!("-o s3.endpoint=https://{}", store.address), "https://127.0.0.1"),
    ] {
        let said = ends_with(2, Some(&store), data.path(), &format!("{before}; {READ} {after}"));
        assert!(
            said.starts_with("topicfs: s3://logs/data: ") && said.contains(cause) && !has_secret(&said),
            "{said}"
        );
    }
    assert_has(&ends_with(2, Some(&store), data.path(), "t ls s3://other"), "there is no such bucket");
    for command in ["ls", "clean", "verify"] {
        let said = ends_with(
            2,
            Some(&store),
            data.path(),
            &format!("t {command} s3://key:$AWS_SECRET_ACCESS_KEY@logs/data"),
        );
        assert!(!has_secret(&said), "{said}");
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn profiles_tunnels_tls_and_public_buckets_work() {
    let Some(store) = Store::start()
        .filter(|_| ["microsocks", "socat", "openssl", "curl"].iter().all(|tool| mounted::has(tool)))
    else {
        return;
    };
    let (data, records) = filled(&store);
    let ([socks, tls], server) = (free_ports(), &store.address);
    let certificate = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -keyout key.pem -out cert.pem -subj /CN=store.invalid \
        -addext subjectAltName=DNS:store.invalid -addext basicConstraints=CA:FALSE";
    script(None, data.path(), certificate).succeed();
    let _listeners = [
        format!("exec microsocks -i 127.0.0.1 -p {socks}"),
        format!("exec socat OPENSSL-LISTEN:{tls},bind=127.0.0.1,fork,cert=cert.pem,key=key.pem,verify=0 TCP:{server}"),
    ]
    .map(|text| script(None, data.path(), &text).stderr(Stdio::null()).start());
    wait_until("both listen", || {
        [socks, tls].iter().all(|port| std::net::TcpStream::connect(("127.0.0.1", *port)).is_ok())
    });
    let profile = r#"printf '[profile cold]\nendpoint_url=%s\naws_access_key_id=%s\naws_secret_access_key=%s\n' \
        $AWS_ENDPOINT_URL $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY > aws; export AWS_CONFIG_FILE=$PWD/aws
        unset AWS_ENDPOINT_URL AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY"#;
    let policy = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:ListBucket"],"Resource":["arn:aws:s3:::logs","arn:aws:s3:::logs/*"]}]}"#;
    let publish = format!(
        "echo '{policy}' > policy; curl -fsS --aws-sigv4 aws:amz:$AWS_REGION:s3 -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY \
         -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -T policy 'http://{server}/logs?policy='; unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY"
    );
    // The last field says whether the requests pass the front.
    for (before, options, is_seen) in [
        ("unset AWS_REGION", "s3.addressing_style=path".to_owned(), true),
        (profile, "s3.profile=cold".to_owned(), true),
        (":", format!("proxy=socks5://127.0.0.1:{socks},s3.endpoint=http://{server}"), false),
        (
            "export AWS_CA_BUNDLE=cert.pem",
            format!("s3.endpoint=https://store.invalid,connect_to=store.invalid:443=127.0.0.1:{tls}"),
            false,
        ),
        (&publish, "s3.anonymous".to_owned(), true),
    ] {
        let read = format!("{before}; rm -rf cache; {READ} -o {options}");
        assert!(script(Some(&store), data.path(), &read).succeed() == records, "{options}");
        assert_eq!(!store.front.take_requests().is_empty(), is_seen, "{options}");
    }
    let named = r#"mkdir topicfs; echo 'sources: {old: {source: "s3://logs/data", s3.anonymous: true}}' > topicfs/config.yaml
        XDG_CONFIG_HOME=$PWD t cat @old orders/0/log payments/0/log"#;
    assert!(script(Some(&store), data.path(), named).succeed() == records);
}

#[test]
#[ignore = "needs an S3 server"]
fn an_object_that_cannot_be_read_is_an_error_and_never_damage() {
    let Some(store) = Store::start() else { return };
    let (data, _) = filled(&store);
    let whole_object = b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc".to_vec();
    for (answer, cause) in [
        (refusal(403, "InvalidObjectState"), "the object is in cold storage"),
        (refusal(403, "AccessDenied"), "the user lacks the permission s3:GetObject"),
        (refusal(400, "ExpiredToken"), "the credentials have expired"),
        (refusal(503, "SlowDown"), "has given no usable answer for 300ms"),
        (whole_object, "replaced"),
    ] {
        for name in ["orders-0/00000000000000000000.log", "payments-0/00000000000000000647.log.gz"] {
            let answer = answer.clone();
            store
                .front
                .answer(move |head, real| Some(if head.contains(name) { answer.clone() } else { real }));
            for command in [
                READ,
                "t grep -c . s3://logs/data",
                "t verify s3://logs/data",
                "t salvage --dry-run --out out s3://logs/data",
            ] {
                let text = format!(
                    "rm -rf cache; echo cluster_timeout: 300ms > quick.yaml; {command} --config quick.yaml"
                );
                let (code, output, said) = script(Some(&store), data.path(), &text).outcome();
                let said = said + &output;
                assert!(
                    code != 0 && said.contains(cause) && !said.contains("\tdamaged\t") && !has_secret(&said),
                    "{command}, {name}: {said:.900}"
                );
            }
        }
    }
    store.sh(data.path(), "rclone copy data/log-start-offset-checkpoint store:logs/data").succeed();
    store.front.answer(|head, real| {
        Some(if head.contains("checkpoint") { refusal(400, "ExpiredToken") } else { real })
    });
    let said =
        ends_with(1, Some(&store), data.path(), &format!("{READ} -o isolation=read_uncommitted > /dev/null"));
    assert!(said.contains("its offsets are ignored") && said.lines().count() == 1, "{said}");
    store.front.answer(|_, _| Some(refusal(403, "AccessDenied")));
    assert_has(&ends_with(2, Some(&store), data.path(), READ), "the user lacks the permission s3:ListBucket");
}

#[test]
#[ignore = "needs an S3 server"]
fn passing_failures_are_repeated_with_pauses() {
    let Some(store) = Store::start() else { return };
    let (data, records) = filled(&store);
    let mut attempts = std::collections::HashMap::<String, u32>::new();
    store.front.answer(move |head, real| {
        let request =
            head.lines().filter(|line| line.starts_with("GET") || line.starts_with("range")).collect();
        Some(match *attempts.entry(request).and_modify(|count| *count += 1).or_default() {
            0 => refusal(503, "SlowDown"),
            1 => real[..real.len() - 1].to_vec(),
            2 => Vec::new(),
            _ => real,
        })
    });
    assert!(script(Some(&store), data.path(), READ).succeed() == records);
    store.front.answer(|_, _| Some(refusal(500, "InternalError")));
    store.front.take_requests();
    assert_has(
        &ends_with(2, Some(&store), data.path(), &format!("{READ} -o cluster_timeout=2s")),
        "HTTP 500 InternalError",
    );
    assert!(store.front.take_requests().len() <= 6);
}

#[test]
#[ignore = "needs an S3 server"]
fn a_silent_store_delays_only_its_own_readers() {
    let Some(store) = Store::start() else { return };
    let (data, records) = filled(&store);
    let source = format!("s3://logs/data,{}", data.path().join("near").display());
    script(None, data.path(), "mkdir near; cp -r data/customers-0 near").succeed();
    let Some(mount) = store.mount(&source, "s3.list_interval=1ms,cluster_timeout=10m") else { return };
    store
        .front
        .answer(|head, real| (!head.contains("orders-0/0") && !head.contains("list-type")).then_some(real));
    let mut readers =
        [(); 3].map(|()| script(None, mount.point(), "exec cat orders/0/log").stdout(Stdio::piped()).start());
    wait_until("the readers wait for the store", || store.front.has_waiting_clients());
    let others = script(
        None,
        mount.point(),
        "timeout 45 ls -lR . > /dev/null; cat customers/0/log > /dev/null; cat payments/0/log",
    )
    .succeed();
    assert!(records.ends_with(&others) && !others.is_empty() && !readers[0].has_ended());
    readers[1].signal("TERM");
    assert!(!readers[1].end().success());
    store.front.answer(|_, real| Some(real));
    assert!(lossy(&readers[0].output().stdout) + &others == records);

    drop((readers, mount));
    let Some(mount) = store.mount("s3://logs/data", "") else { return };
    store.front.answer(|_, _| Some(refusal(403, "InvalidObjectState")));
    assert!(std::fs::read(mount.path("orders/0/log")).is_err());
    assert_has(
        &lossy(&std::fs::read(mount.path(".topicfs/problems")).unwrap()),
        "the object is in cold storage",
    );
}

#[test]
#[ignore = "needs an S3 server"]
fn an_object_that_is_listed_but_always_gone_costs_one_more_listing() {
    let Some(store) = Store::start() else { return };
    let (data, _) = filled(&store);
    store
        .front
        .answer(|head, real| Some(if head.contains(".log ") { refusal(404, "NoSuchKey") } else { real }));
    store.front.take_requests();
    let read = format!("t cat s3://logs/data{}", " orders/0/log".repeat(10));
    let (code, output, said) = script(Some(&store), data.path(), &read).outcome();
    assert!(code != 0 && output.is_empty() && said.contains("replaced"), "{said}");
    let requests = store.front.take_requests();
    assert_eq!(requests.iter().filter(|(head, _)| head.contains("list-type")).count(), 2, "{requests:?}");
}
