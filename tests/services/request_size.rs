//! A broker that closes the connection above a size, as Event Hubs does. kcat tells what has arrived.

use crate::common::kafka::{Broker, Kafka};
use crate::common::mounted::{Mounted, has};
use crate::common::script::Scripts;

#[test]
#[ignore = "needs a JVM"]
fn no_request_exceeds_the_limit_and_a_record_counts_after_compression() {
    let Some(mut kafka) = Kafka::start().filter(|_| has("kcat")) else { return };
    for (limit, setting) in [(1_000_000, ""), (70_000, "max.request.size=70000")] {
        let broker = Broker::with(&mut kafka, &format!("socket.request.max.bytes={limit}"));
        broker.start(&mut kafka);
        let scripts = Scripts::new();
        std::fs::write(scripts.path("c"), format!("bootstrap.servers={}\n{setting}", broker.boot)).unwrap();
        scripts.succeed("seq -f '%070g' 60000 > lines; mkdir d; topicfs append --create --partitions 7 d t < lines; printf '%03000000d\n' 1 > long");
        let arrives = |script: &str, topic: &str, file: &str| {
            scripts.succeed(&format!(
                "{script} && kcat -qeC -b {} -t {topic} | sort | cmp - {file}",
                broker.boot
            ));
        };
        arrives("topicfs append --create --partitions 1 c one/0 < lines", "one", "lines");
        arrives("topicfs append --create --partitions 30 c wide < lines", "wide", "lines");
        arrives("topicfs copy --create d t c copied", "copied", "lines");
        arrives("topicfs restore --execute d c", "t", "lines");
        arrives(
            "topicfs append --create --partitions 1 -o compression.type=zstd c long < long",
            "long",
            "long",
        );
        scripts.succeed("topicfs append --create --partitions 1 c mounted < /dev/null");
        if let Some(mount) = Mounted::with(scripts.path("c"), "append,compression.type=gzip") {
            arrives(
                &format!("cat long lines | tee both > {}", mount.path("mounted/0/append").display()),
                "mounted",
                "both",
            );
        }
        let (code, said) = scripts
            .run("printf 'a\n%09000d\nb\n' 1 | topicfs append --create --partitions 1 -X max.request.size=9000 c refused");
        assert!(code != 0 && said.contains("line 2") && said.contains("max.request.size is 9000"), "{said}");
        arrives("echo a > first", "refused", "first");
        broker.stop(&mut kafka);
    }
}

#[test]
fn in_a_directory_too_a_record_counts_after_compression() {
    let scripts = Scripts::new();
    scripts.succeed(
        "mkdir d; printf 'a\n%050000d\nb\n' 1 > lines; head -c 5000 /dev/urandom | base64 -w0 > noise",
    );
    for (topic, path) in [("t", "t"), ("p", "p/0")] {
        let append = format!(
            "topicfs append --create --partitions 1 -o max.message.bytes=2000,compression.type=lz4 d {path}"
        );
        scripts.succeed(&format!("{append} < lines"));
        let (code, said) = scripts.run(&format!("{append} < noise"));
        assert!(code != 0 && said.contains("max.message.bytes is 2000"), "{said}");
        scripts.succeed(&format!("topicfs cat d {topic} | cmp - lines"));
    }
}
