#!/usr/bin/env python3
"""Measures `topicfs.read` beside confluent-kafka, the source for Spark beside Spark's own, and the cost of planning and of one split.

  benches/tables.py DIR [ROUNDS [JOB...]]

The jobs are arrow, avro, types, spark, split, planning and committed. The first run creates two topics of 1 GB, and their backup in a MinIO. The programs take turns.
Run it with a Python that has tests/common/requirements.txt, and with `topicfs`, `minio` and `rclone` in PATH. The ports are those of far.py and archives.py.
"""

import datetime
import decimal
import io
import itertools
import json
import os
import random
import socket
import statistics
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import confluent_kafka
import pyarrow as pa
import topicfs
from archives import FAR, NEAR, HttpDelay, remote, server, use_own_keys
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from delay_proxy import HOST
from far import HERE, broker, running_broker
from live import BOOT, SOURCE
from pyspark.sql import DataFrame, SparkSession

RECORDS = 5_000_000
JSON_TOPIC = "lz4-24"
AVRO_TOPIC = "avro"
EVOLVED_TOPIC = "evolved"
TRANSACTIONS_TOPIC = "transactions"
# The version, the checksum and the number of producers.
EMPTY_SNAPSHOT = bytes.fromhex("0001 48674bc7 00000000")
BACKUP = "s3://bench/tables"
# A tiered store has an id in the name of each partition and segment.
TIERED_ID = "-cvoAGWZORPu0OBAxRN_ePg"
SPARK_VERSION = "4.3.0"
TUNED_CONSUMER: dict[str, str | int] = {"fetch.wait.max.ms": 10, "fetch.queue.backoff.ms": 5, "queued.min.messages": 1_000_000, "queued.max.messages.kbytes": 262_144}
ITEM = {"type": "record", "name": "Item", "fields": [{"name": "article", "type": "string"}, {"name": "count", "type": "int"}]}
FIELDS = {
    "order": "long",
    "status": {"type": "enum", "name": "Status", "symbols": ["created", "paid", "shipped"]},
    "at": {"type": "long", "logicalType": "timestamp-millis"},
    "total": {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2},
    "customer": "string",
    "note": ["null", "string"],
    "items": {"type": "array", "items": ITEM},
}
ORDER = json.dumps({"type": "record", "name": "Order", "fields": [{"name": name, "type": of} for name, of in FIELDS.items()]})
CONTEXT = SerializationContext(AVRO_TOPIC, MessageField.VALUE)


class CountingDelay(HttpDelay):
    """Counts the requests of HTTP, none of which has a body."""

    def _requests(self, client: socket.socket) -> Iterator[bytes]:
        for piece in super()._requests(client):
            with self._lock:
                self._traffic.requests += piece.count(b" HTTP/1.1\r\n")
            yield piece


def command(*words: str | Path, stdin: bytes = b"") -> bytes:
    return subprocess.run(["topicfs", *words], input=stdin, stdout=subprocess.PIPE, check=True).stdout


def registry() -> tuple[SchemaRegistryClient, int]:
    """Returns a registry in memory, and the id of the schema."""
    client = SchemaRegistryClient.new_client({"url": "mock://tables"})
    return client, client.register_schema(f"{AVRO_TOPIC}-value", Schema(ORDER, "AVRO"))


def random_order(numbers: random.Random) -> dict[str, object]:
    return {
        "order": numbers.getrandbits(50),
        "status": numbers.choice(["created", "paid", "shipped"]),
        "at": datetime.datetime.fromtimestamp(1_800_000_000 + numbers.randrange(10**7), datetime.UTC),
        "total": decimal.Decimal(numbers.randrange(10**6)).scaleb(-2),
        "customer": f"customer-{numbers.randrange(50_000)}",
        "note": numbers.randbytes(60).hex(),
        "items": [{"article": f"article-{numbers.randrange(9000)}", "count": numbers.randrange(9)} for _ in range(3)],
    }


def create_topics() -> None:
    broker("java", HERE / "MakeCopy.java", BOOT, str(RECORDS), JSON_TOPIC)
    create_avro_topic(AVRO_TOPIC, [ORDER])
    command("backup", SOURCE, BACKUP, JSON_TOPIC)


def three_versions() -> list[str]:
    """The second version renames a field. The third adds one with a default, and widens another."""
    second = ORDER.replace('"name": "note"', '"name": "remark", "aliases": ["note"]')
    third = json.loads(second.replace('"int"', '"long"'))
    third["fields"].append({"name": "currency", "type": "string", "default": "EUR"})
    return [ORDER, second, json.dumps(third)]


def create_avro_topic(topic: str, schemas: list[str]) -> None:
    """The records take the versions in turns."""
    client, _ = registry()
    subject = f"{topic}-value"
    for version, schema in enumerate(schemas, 1):
        number = client.register_schema(subject, Schema(schema, "AVRO"))
        key = json.dumps({"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1})
        entry = json.dumps({"subject": subject, "version": version, "id": number, "schema": schema})
        command("append", "--create", "--partitions=1", "--key", key, SOURCE, "_schemas", stdin=entry.encode())
    command("append", "--create", "--partitions=24", SOURCE, topic)
    serializers = itertools.cycle(AvroSerializer(client, schema) for schema in schemas)
    numbers = random.Random(1)
    orders = (random_order(numbers) for _ in range(50_000))
    context = SerializationContext(topic, MessageField.VALUE)
    values = [next(serializers)(order | {"remark": order["note"]}, context) for order in orders]
    producer = confluent_kafka.Producer({"bootstrap.servers": BOOT, "compression.type": "lz4", "enable.idempotence": True})
    for _ in range(RECORDS // len(values)):
        for index, value in enumerate(values):
            producer.produce(topic, value, f"order-{index}")
        producer.flush()


def consumed(topic: str, decode: Callable[[bytes | None], object] | None) -> pa.Table:
    """Leaves out the headers and the type of the timestamp, and needs no group."""
    consumer = confluent_kafka.Consumer({"bootstrap.servers": BOOT, "group.id": "unused", "enable.auto.commit": False} | TUNED_CONSUMER)
    partitions = consumer.list_topics(topic).topics[topic].partitions
    consumer.assign([confluent_kafka.TopicPartition(topic, number, 0) for number in partitions])
    batches: list[pa.RecordBatch] = []
    left = RECORDS
    while left:
        messages = consumer.consume(min(left, 10_000))
        left -= len(messages)
        values = [message.value() for message in messages]
        columns: dict[str, Any] = {
            "key": pa.array([message.key() for message in messages], pa.binary()),
            "value": pa.array(map(decode, values), batches[0]["value"].type if batches else None) if decode else pa.array(values, pa.binary()),
            "partition": pa.array([message.partition() for message in messages], pa.int32()),
            "offset": pa.array([message.offset() for message in messages], pa.int64()),
            "timestamp": pa.array([message.timestamp()[1] for message in messages], pa.int64()),
        }
        batches.append(pa.record_batch(columns))
    consumer.close()
    return pa.Table.from_batches(batches)


def compare(name: str, rounds: int, theirs: Callable[[], object], ours: Callable[[], object]) -> None:
    """Both functions must return the same."""
    seconds: list[list[float]] = [[], []]
    results = []
    for _ in range(rounds):
        for own, work in zip(seconds, (theirs, ours), strict=True):
            begun = time.monotonic()
            results.append(work())
            own.append(time.monotonic() - begun)
    if any(result != results[0] for result in results):
        sys.exit(f"{name}: the results differ: {results}")
    theirs_s, ours_s = map(statistics.median, seconds)
    print(f"{name:9} theirs {theirs_s:6.2f} s  topicfs {ours_s:6.2f} s  {theirs_s / ours_s:4.1f} x as fast", flush=True)


def read(topic: str, *, decode: bool, **options: str) -> pa.Table:
    return topicfs.read(SOURCE, topic, decode=decode, options={"cache": "off"} | options).read_all()


def arrow(_directory: Path, rounds: int) -> None:
    compare("arrow", rounds, lambda: consumed(JSON_TOPIC, None).num_rows, lambda: read(JSON_TOPIC, decode=False).num_rows)


def avro(_directory: Path, rounds: int) -> None:
    deserializer = AvroDeserializer(registry()[0])
    compare("avro", rounds, lambda: consumed(AVRO_TOPIC, lambda value: deserializer(value, CONTEXT)).num_rows, lambda: read(AVRO_TOPIC, decode=True).num_rows)


def types(_directory: Path, rounds: int) -> None:
    """Compares the bytes of Avro, its types, and its types from three versions."""
    if EVOLVED_TOPIC not in command("ls", SOURCE).decode().split():
        create_avro_topic(EVOLVED_TOPIC, three_versions())
    jobs = [(AVRO_TOPIC, False, ""), (AVRO_TOPIC, True, ""), (EVOLVED_TOPIC, True, "latest")]
    seconds: list[list[float]] = [[] for _ in jobs]
    for _ in range(rounds):
        for own, (topic, decode, reader_schema) in zip(seconds, jobs, strict=True):
            begun = time.monotonic()
            if read(topic, decode=decode, reader_schema=reader_schema).num_rows != RECORDS:
                sys.exit(f"{topic}: records are missing")
            own.append(time.monotonic() - begun)
    bytes_s, types_s, versions_s = map(statistics.median, seconds)
    print(f"bytes {bytes_s:.2f} s  types {types_s:.2f} s ({types_s / bytes_s:.2f} x)  three versions {versions_s:.2f} s ({versions_s / types_s:.2f} x that)")


def spark(directory: Path, rounds: int) -> None:
    jars = directory / "spark-jars"
    if not jars.exists():
        tests = HERE.parent / "tests"
        maven = ["mvn", "-B", "-q", f"--settings={tests}/brokers/maven-settings.xml", f"--file={tests}/engines/spark.pom.xml"]
        subprocess.run([*maven, "dependency:copy-dependencies", f"-Dkv={SPARK_VERSION}", f"-DoutputDirectory={jars}"], check=True)
    os.environ.update(SPARK_LOCAL_IP=HOST, PYSPARK_PYTHON=sys.executable)
    builder = SparkSession.builder.master("local[*]").config("spark.jars", ",".join(map(str, jars.glob("*.jar"))))
    session = builder.config("spark.ui.enabled", "false").config("spark.ui.showConsoleProgress", "false").config("spark.driver.memory", "3g").getOrCreate()
    fetches = {"kafka.max.poll.records": "10000", "kafka.max.partition.fetch.bytes": str(8 << 20), "kafka.receive.buffer.bytes": str(1 << 20), "kafka.fetch.max.wait.ms": "10"}

    def digest(frame: DataFrame) -> object:
        return frame.selectExpr("count(*)", "bit_xor(xxhash64(*))").first()

    def theirs() -> object:
        return digest(session.read.format("kafka").options(subscribe=JSON_TOPIC, includeHeaders=True, **fetches).option("kafka.bootstrap.servers", BOOT).load())

    def ours() -> object:
        return digest(session.read.format("topicfs").load(source=BACKUP, topic=JSON_TOPIC))

    compare("warm-up", 1, theirs, ours)
    compare("spark", rounds, theirs, ours)
    session.stop()


def cost(name: str, proxy: CountingDelay, *words: str) -> str:
    """Runs the command with the bucket 40 ms away, and returns its output unless that is large."""
    proxy.take_traffic()
    with tempfile.TemporaryDirectory() as cache:
        timed = ["time", "-f", "%e %U %S %M", "topicfs", *words, f"-os3.endpoint=http://{HOST}:{FAR},cache_dir={cache}"]
        done = subprocess.run(timed, stdout=subprocess.PIPE if words[0] == "splits" else subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, check=True)
    seconds, user_s, system_s, peak_kib = map(float, done.stderr.split())
    traffic = proxy.take_traffic()
    print(f"{name:46} {seconds:6.2f} s  {user_s + system_s:5.2f} s of a processor  {peak_kib * 1024 / 1e6:4.0f} MB  {traffic.requests:6} requests  {traffic.downloaded_bytes / 1e6:6.1f} MB fetched", flush=True)
    return done.stdout


def split(directory: Path, proxy: CountingDelay) -> None:
    """The values of all partitions in one make a split of the default size."""
    if not (directory / "one").exists():
        (directory / "one").mkdir()
        command("append", "--create", "-o", "compression.type=lz4", directory / "one", "t", stdin=command("cat", "-o", "cache=off", SOURCE, JSON_TOPIC) * 2)
        command("backup", directory / "one", f"{BACKUP}-one")
    line = command("splits", f"{BACKUP}-one").decode().splitlines()[0]
    cost(f"a split of {json.loads(line)['bytes'] / 1e6:.0f} MB as Arrow", proxy, "cat", "--format=arrow", "--split", line, f"{BACKUP}-one")


def fill_with_segments(path: Path, count: int, ending: str, beside: dict[str, bytes]) -> None:
    """Writes 100 partitions whose segments have one record, an index and the files `beside`. MinIO unpacks the tar file into objects."""
    if path.exists():
        return
    batch = command("cat", SOURCE, "_schemas/0/log.log")
    with tarfile.open(path, "w") as archive:
        for number in range(count):
            offset = number // 100
            for suffix, content in (("log", offset.to_bytes(8) + batch[8:]), ("index", b""), *beside.items()):
                member = tarfile.TarInfo(f"{path.stem}/t-{number % 100}{ending}/{offset:020}{ending}.{suffix}")
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))
    extract = ["--header-upload", "X-Amz-Meta-Snowball-Auto-Extract: true", "--s3-no-head", "--ignore-checksum", "--s3-upload-cutoff", "1G"]
    subprocess.run(["rclone", "-q", "--timeout", "1h", "copyto", *extract, path, remote(NEAR, f"bench/{path.name}")], check=True)


def planning(directory: Path, proxy: CountingDelay) -> None:
    for kind, count, ending in (("segments", 10_000, ""), ("segments", 100_000, ""), ("uploads", 50_000, TIERED_ID)):
        fill_with_segments(directory / f"{kind}-{count}.tar", count, ending, {})
        lines = cost(f"planning {count} {kind}", proxy, "splits", "--size=1", f"s3://bench/{kind}-{count}")
        if len(lines.splitlines()) != count:
            sys.exit("the splits are not the segments")


def committed(directory: Path, proxy: CountingDelay) -> None:
    """Plans a data directory with producer snapshots, and a backup of 1 GB in which each tenth transaction is aborted."""
    fill_with_segments(directory / "snapshots.tar", 10_000, "", {"snapshot": EMPTY_SNAPSHOT})
    cost("planning 10000 segments with --committed", proxy, "splits", "--size=1", "--committed", "s3://bench/snapshots")
    if TRANSACTIONS_TOPIC not in command("ls", SOURCE).decode().split():
        command("append", "--create", "--partitions=24", SOURCE, TRANSACTIONS_TOPIC)
        producer = confluent_kafka.Producer({"bootstrap.servers": BOOT, "transactional.id": "tables"})
        producer.init_transactions()
        for number in range(1000):
            producer.begin_transaction()
            for index in range(1000):
                producer.produce(TRANSACTIONS_TOPIC, bytes(1000), str(index))
            producer.flush()
            (producer.commit_transaction if number % 10 else producer.abort_transaction)()
        command("backup", SOURCE, f"{BACKUP}-transactions", TRANSACTIONS_TOPIC)
    cost("planning a backup with --committed", proxy, "splits", "--committed", f"{BACKUP}-transactions")


def main(path: str, rounds: str = "3", *jobs: str) -> None:
    directory = Path(path).resolve()
    use_own_keys()
    os.environ["AWS_ENDPOINT_URL"] = f"http://{HOST}:{NEAR}"
    with running_broker(directory) as is_new, server(directory):
        if is_new:
            create_topics()
        for comparison in (arrow, avro, types, spark):
            if not jobs or comparison.__name__ in jobs:
                comparison(directory, int(rounds))
        proxy = CountingDelay(FAR, NEAR, 0.04)
        for measurement in (split, planning, committed):
            if not jobs or measurement.__name__ in jobs:
                measurement(directory, proxy)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
