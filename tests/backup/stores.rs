//! Shares, gateways and servers with other habits than a local disk and MinIO.

use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Stdio;

use serde_json::{Value, json};

use super::Session;
use crate::common::batches::plain_batch;
use crate::common::kafka::free_ports;
use crate::common::mounted::{can_mount, has, is_root, wait_until};
use crate::common::process::{Process, Run, lossy};
use crate::common::shown::ShownRecord;
use crate::common::store::refusal;
use crate::services::web::{Web, reply};

const ADVICE: &str = "add --single-writer. Two runs at once could then destroy the backup";

/// Follows the advice of a refusal. `prefix` stands before each command that writes.
fn check_single_writer(session: &Session, prefix: &str) {
    session.says(2, &format!("add t 1000001 1000005; {prefix} topicfs backup d $B"), ADVICE);
    session.run(&format!(
        "save() {{ {prefix} topicfs backup --single-writer \"$@\"; }}
        save d $B; add t 1000006 1000009; expire 5; save d $B; holds 1000001 1000009 $B/history t
        save --prune --keep 0s --grace 0s --execute $B; topicfs verify $B
        save d $B --anew --keep 0s --grace 0s; topicfs verify $B; holds 1000006 1000009 $B t"
    ));
}

fn serve(session: &Session, script: &str, port: u16) -> Process {
    let server =
        session.command(&format!("exec {script}")).stdout(Stdio::null()).stderr(Stdio::null()).start();
    wait_until("the server listens", || TcpStream::connect(("127.0.0.1", port)).is_ok());
    server
}

#[test]
fn a_share_without_a_sync_of_directories_takes_a_single_writer() {
    if has("strace") {
        check_single_writer(
            &Session::new(),
            "strace -f -o trace -e trace=fsync -e inject=fsync:error=EINVAL",
        );
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn a_mounted_bucket_without_links_takes_a_single_writer() {
    for mode in ["off", "writes"] {
        let Some(session) = Session::with_bucket().filter(|_| can_mount()) else { return };
        let session = session.with("B", "m/b");
        let mut mount = session
            .command(&format!(
                "mkdir m; exec rclone mount --log-file log store:logs m --vfs-cache-mode {mode}"
            ))
            .start();
        wait_until("the bucket is mounted", || session.command("mountpoint -q m").outcome().0 == 0);
        check_single_writer(&session, "");
        // rclone 1.60 refuses a link with EIO. On a disk, that error is no reason for the advice.
        if has("strace") {
            let backup = "strace -f -o trace -e inject=renameat2:error=EINVAL -e inject=linkat:error=EIO topicfs backup d";
            session.says(2, &format!("{backup} m/other"), ADVICE);
            session.says(2, &format!("{backup} disk"), "write: Input/output error");
        }
        mount.signal("TERM");
        mount.end();
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn a_server_that_refuses_conditions_takes_a_single_writer() {
    let Some(session) = Session::with_bucket() else { return };
    session.store.as_ref().unwrap().front.answer(|head, answer| {
        let is_new = head.contains("if-none-match") || head.contains("x-amz-checksum");
        Some(if is_new { refusal(501, "NotImplemented") } else { answer })
    });
    check_single_writer(&session, "");
}

#[test]
#[ignore = "needs Azurite"]
fn rclone_encrypts_a_backup_and_stores_it_in_azure() {
    let Some(session) = Session::with_bucket().filter(|_| has("azurite-blob")) else { return };
    let [azure, gateway] = free_ports();
    let password = session.run("rclone obscure made-up");
    let session = session
        .with("RCLONE_CONFIG_AZURE_TYPE", "azureblob")
        .with("RCLONE_CONFIG_AZURE_USE_EMULATOR", "true")
        .with("RCLONE_CONFIG_AZURE_ENDPOINT", format!("http://127.0.0.1:{azure}/devstoreaccount1"))
        .with("RCLONE_CONFIG_SECRET_TYPE", "crypt")
        .with("RCLONE_CONFIG_SECRET_REMOTE", "azure:kafka")
        .with("RCLONE_CONFIG_SECRET_PASSWORD", password.trim())
        .with("AWS_ENDPOINT_URL", format!("http://127.0.0.1:{gateway}"));
    let emulator = format!(
        "azurite-blob --disableTelemetry --skipApiVersionCheck --blobHost 127.0.0.1 --blobPort {azure} --location azure"
    );
    let _azure = serve(&session, &emulator, azure);
    session.run("rclone touch secret:logs/.keep");
    let script = format!(
        "rclone serve s3 secret: --addr 127.0.0.1:{gateway} --auth-key $AWS_ACCESS_KEY_ID,$AWS_SECRET_ACCESS_KEY"
    );
    let server = serve(&session, &script, gateway);
    check_single_writer(&session, "");
    session.run("add u 1 1500000; topicfs backup --single-writer d $B");
    drop(server);
    let _server = serve(&session, &script, gateway);
    session.run(
        "topicfs cat -o cache=off $B u | cmp - <(seq 1500000); rclone copy secret:logs/b plain; topicfs verify plain; grep -rq 1000007 plain",
    );
    assert_eq!(
        session.run("ls plain/data; grep -rlE '1000007|first_run' azure || test $? = 1"),
        "00000003\n00000004\n"
    );
}

#[test]
#[ignore = "needs an S3 server"]
fn a_403_means_missing_only_if_a_listing_lacks_the_key() {
    let Some(session) = Session::with_bucket() else { return };
    let front = &session.store.as_ref().unwrap().front;
    let deny = |text: &'static str| {
        front.answer(move |head, answer| {
            let is_denied =
                lossy(&answer).starts_with("HTTP/1.1 404") || head.starts_with("GET") && head.contains(text);
            Some(if is_denied { refusal(403, "AccessDenied") } else { answer })
        });
    };
    deny("no other request");
    session.run("add t 1 5; topicfs backup d $B; topicfs backup d $B; holds 1 5 $B t");
    for text in ["1/topics.", "manifest.json"] {
        deny(text);
        session.says(2, "topicfs backup d $B", "s3:GetObject");
    }
}

/// Passes requests on, but refuses the upload of a segment before it has read the body.
fn refuse_early(mut client: TcpStream, server: &str) -> std::io::Result<()> {
    let mut request = BufReader::new(client.try_clone()?);
    if lossy(request.fill_buf()?).lines().next().is_some_and(|line| line.contains(".log ")) {
        return client.write_all(&refusal(507, "StorageFull"));
    }
    let mut server = TcpStream::connect(server)?;
    let mut sending = server.try_clone()?;
    std::thread::spawn(move || std::io::copy(&mut request, &mut sending));
    let copied = std::io::copy(&mut server, &mut client);
    // The other thread keeps the socket open. If the server has closed without an answer, topicfs would wait for one.
    copied.and(client.shutdown(Shutdown::Both))
}

#[test]
#[ignore = "needs an S3 server"]
fn an_upload_heeds_an_answer_that_comes_before_its_end() {
    let Some(session) = Session::with_bucket() else { return };
    let server = session.store.as_ref().unwrap().front.address.clone();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let session = session.with("AWS_ENDPOINT_URL", format!("http://{}", listener.local_addr().unwrap()));
    std::thread::spawn(move || {
        listener.incoming().flatten().for_each(|client| _ = refuse_early(client, &server));
    });
    session.says(2, "add t 1 900000; topicfs backup d $B", "the server has no space left");
}

#[test]
fn a_run_as_root_leaves_the_backup_to_its_owner() {
    if is_root() {
        let session = Session::new();
        session.run("add t 1 5; topicfs backup d b; chown -R 65534:65534 b; add t 6 9; topicfs backup d b");
        session.run("topicfs backup --prune --keep 0s --execute b");
        assert_eq!(session.run("find b ! -user 65534 -o ! -group 65534"), "");
    }
}

/// The stand-in knows no pages, and leaves the deleted version 2 out of its listing.
#[test]
fn the_deleted_schemas_of_karapace_are_saved_however_large_its_listing_is() {
    let version = |subject: &str, number: usize, id: usize, doc: &str| {
        let schema = json!({"type": "record", "name": "R", "doc": doc, "fields": [{"name": format!("f{id}"), "type": "int"}]});
        json!({"subject": subject, "version": number, "id": id, "schema": schema.to_string()})
    };
    for others in [1, 600] {
        let large = (1..=others).map(|number| version("large", number, 10 + number, &"x".repeat(30_000)));
        let listing = Value::from_iter(large.chain([version("t-value", 1, 1, "")])).to_string();
        let registry = Web::start(move |request, _| match request.split([' ', '?']).nth(1).unwrap() {
            "/schemas" => reply("200 OK", &listing),
            "/subjects" => reply("200 OK", r#"["large", "t-value"]"#),
            "/subjects/large/versions" => reply("200 OK", Value::from_iter(1..=others).to_string()),
            "/subjects/t-value/versions" => reply("200 OK", "[1, 2]"),
            "/subjects/t-value/versions/2" => reply("200 OK", version("t-value", 2, 2, "").to_string()),
            _ => reply("404 Not Found", ""),
        });
        let session = Session::new();
        session.run("mkdir -p d/t-0");
        let batch = plain_batch([ShownRecord::new(0, 0, b"\0\0\0\0\x02\x0e".to_vec())]);
        std::fs::write(session.path("d/t-0/00000000000000000000.log"), batch).unwrap();
        session.run(&format!("topicfs backup -o schema_registry={} d b", registry.url));
        assert_eq!(session.run("topicfs cat --decoded b t"), "{\"f2\":7}\n");
    }
}
