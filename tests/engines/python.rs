//! Runs the tests of the Python package, which are the files `*.py` beside this one.

use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::brokers::TRANSACTIONS;
use crate::backup::restore::guarded_broker;
use crate::common::fixtures::{self, Reading};
use crate::common::kafka::{self, Broker, Kafka};
use crate::common::mounted::has;
use crate::common::process::Run;
use crate::common::script::sh;
use crate::common::store::Store;
use crate::common::{python, sample};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
/// As in `requirements.txt`.
const SPARK_VERSION: &str = "4.3.0";

/// Lets `$PYTHON` import the package of this checkout.
fn with_package(mut command: Command, bin: &Path) -> Command {
    command.env("PYTHON", bin.join("python3")).env("PYTHONDONTWRITEBYTECODE", "1").env("ROOT", ROOT);
    command.env("PYTHONPATH", format!("{ROOT}/python:{ROOT}/tests/schemas"));
    // Spark sets the sizes of its heaps itself.
    let jvm_options = kafka::JVM_OPTIONS.into_iter().filter(|option| option.starts_with("-XX:"));
    command.env("JAVA_TOOL_OPTIONS", Vec::from_iter(jvm_options).join(" "));
    command
}

fn script_of(name: &str) -> String {
    format!("\"$PYTHON\" \"$ROOT/tests/engines/{name}.py\"")
}

#[test]
#[ignore = "needs Python packages"]
fn pyarrow_gets_the_records_of_kafkas_consumer_and_each_failure() {
    let Some(bin) = python::with_packages() else { return };
    let data = sample::data();
    let all = Vec::from_iter(fixtures::cases().iter().flat_map(fixtures::Case::partitions));
    let as_on_disk = all.iter().filter(|partition| partition.reading == Reading::AsOnDisk);
    let partitions = as_on_disk.map(|one| json!([one.dir.parent(), one.topic, one.number, one.expect]));
    std::fs::write(data.path().join("partitions.json"), json!(Vec::from_iter(partitions)).to_string())
        .unwrap();
    with_package(sh(data.path(), &script_of("reading")), &bin).succeed();
}

#[test]
#[ignore = "needs Python packages"]
fn columns_have_the_types_and_values_that_other_libraries_read() {
    let Some(bin) = python::with_packages() else { return };
    with_package(sh(tempfile::tempdir().unwrap().path(), &script_of("columns")), &bin).succeed();
}

#[test]
#[ignore = "needs Python packages"]
fn evolved_schemas_give_the_values_of_a_consumer_with_the_newest() {
    let Some(bin) = python::with_packages() else { return };
    with_package(sh(tempfile::tempdir().unwrap().path(), &script_of("evolution")), &bin).succeed();
}

#[test]
#[ignore = "needs Python packages"]
fn the_newest_libraries_work() {
    let Some(bin) = python::with_packages() else { return };
    with_package(sh(sample::data().path(), &script_of("libraries")), &bin).succeed();
}

#[test]
#[ignore = "needs a JVM and Python packages"]
fn the_oldest_libraries_work() {
    let Some(bin) = python::with_oldest_packages().filter(|_| has("java")) else { return };
    let script =
        format!("{} && {} -k engine -k reading -k reader", script_of("libraries"), script_of("reading"));
    with_package(sh(sample::data().path(), &script), &bin).succeed();
}

#[test]
#[ignore = "needs a JVM and Python packages"]
fn a_dict_of_confluent_kafka_is_a_source() {
    let Some((mut kafka, bin)) = Kafka::start().zip(python::with_packages()) else { return };
    let (broker, boot, session) = guarded_broker(&mut kafka);
    kafka.run(&["create", &boot, "open", "1", "retention.ms=-1"]);
    kafka.run(&["produce", &boot, "open", "5"]);
    kafka.run(&["acl", &boot, "ALLOW", "READ", "TOPIC", "open"]);
    kafka.run(&["create", &boot, "aborted", "1", "retention.ms=-1"]);
    kafka.run(&["transact", &boot, "aborted", "2"]);
    kafka.run(&["acl", &boot, "ALLOW", "READ", "TOPIC", "aborted"]);
    with_package(sh(tempfile::tempdir().unwrap().path(), &script_of("settings")), &bin)
        .env("PROPERTIES", session.run("cat $R"))
        .succeed();
    broker.stop(&mut kafka);
}

#[test]
#[ignore = "needs Arrow for JavaScript"]
fn javascript_refuses_a_failed_stream() {
    if !has("arrow2csv") {
        return;
    }
    let script = r#"export NODE_PATH=$(dirname "$(command -v arrow2csv)")/..
        for filter in true 'if .offset == 1 then error else true end' error; do
            topicfs cat --format arrow --to 3 --where "$filter" data orders/0 > stream
            for input in readFileSync createReadStream; do
                node -e "(async () => (await require('apache-arrow').tableFromIPC(fs.$input('stream'))).numRows)()
                    .then(console.log, () => console.log('refused'))"
            done
        done"#;
    assert_eq!(sh(sample::data().path(), script).succeed(), "3\n".repeat(2) + &"refused\n".repeat(4));
}

/// In a bucket, the ends of a topic say whether its subject has the types.
#[test]
#[ignore = "needs an S3 server and Python packages"]
fn columns_have_the_same_types_from_a_bucket() {
    let Some((store, bin)) = Store::start().zip(python::with_packages()) else { return };
    let script = format!("{} -k versions -k subject", script_of("columns"));
    with_package(store.sh(tempfile::tempdir().unwrap().path(), &script), &bin).succeed();
}

#[test]
#[ignore = "needs a JVM, an S3 server and Python packages"]
fn spark_gets_the_rows_of_its_own_kafka_source_from_a_backup() {
    let Some(((mut kafka, store), bin)) = Kafka::start().zip(Store::start()).zip(python::with_packages())
    else {
        return;
    };
    let Some(jars) = kafka::fetched_jars("tests/engines/spark.pom.xml", SPARK_VERSION) else { return };
    let broker = Broker::with(&mut kafka, TRANSACTIONS);
    broker.start(&mut kafka);
    let boot = &broker.boot;
    kafka.run(&["create", boot, "t", "1,1,1"]);
    let data = sample::data();
    // Each run adds a segment to each partition, so that there are more tasks than partitions.
    for (seed, codec) in [("1", "lz4"), ("2", "none")] {
        kafka.run(&["scatter", boot, "t", "4000", seed, codec, "true"]);
        store.sh(data.path(), &format!("topicfs backup kafka://{boot} s3://logs/backup t")).succeed();
    }
    store.sh(data.path(), "topicfs backup data s3://logs/kafka sensors orders").succeed();
    with_package(store.sh(data.path(), &script_of("in_spark")), &bin)
        .env("BOOT", boot)
        .env("JARS", jars)
        .succeed();
    broker.stop(&mut kafka);
}

/// A release build would take as long as all other tests, so `cargo` hands maturin the program that these use.
#[test]
#[ignore = "needs Python packages"]
fn the_wheel_works_in_a_new_environment() {
    let Some(bin) = python::with_packages() else { return };
    let data = sample::data();
    let script = r#"set -e
        CARGO=$ROOT/tests/engines/built-cargo "$BIN/maturin" build --manifest-path "$ROOT/Cargo.toml" --target-dir target --out wheels >&2
        "$BIN/python3" -m venv new
        new/bin/pip install --quiet --no-compile wheels/*.whl
        export PATH=/nowhere
        new/bin/topicfs cat data orders/0/by-offset/0.key
        new/bin/python -I -c 'import topicfs; print("", topicfs.read("data", "sensors", decode=True).read_all().shape)'
        echo new/lib/*/site-packages/*topicfs/py.typed"#;
    let mut command = sh(data.path(), script);
    command
        .env("ROOT", ROOT)
        .env("BIN", bin)
        .env("REAL_CARGO", env!("CARGO"))
        .env("PROGRAM", env!("CARGO_BIN_EXE_topicfs"));
    let output = command.succeed();
    assert!(output.starts_with("order-") && output.contains(" (6048, 8)\n"), "{output}");
    assert!(output.contains("/pyspark_topicfs/py.typed") && output.contains("/topicfs/py.typed"), "{output}");
}
