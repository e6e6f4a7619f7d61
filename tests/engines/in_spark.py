"""Tests the source for Spark on two executor processes. Spark's own Kafka source reads the live topic `t`, and ours its backup."""

import datetime
import decimal
import glob
import os
import re
import shutil
import signal
import sys
import unittest
from collections import Counter
from pathlib import Path

from columns import decimal_of, record, with_avro
from pyspark.sql import SparkSession

os.environ |= {"SPARK_LOCAL_IP": "127.0.0.1", "PYSPARK_PYTHON": sys.executable, "TZ": "UTC"}
os.environ["SPARK_WORKER_DIR"] = os.path.abspath("work")
os.environ["SPARK_HOME"] = os.path.dirname(sys.modules["pyspark"].__file__)
SETTINGS = {
    "spark.jars": ",".join(glob.glob(os.environ["JARS"] + "/*.jar")),
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
    "spark.local.dir": os.getcwd(),
    "spark.sql.shuffle.partitions": "2",
    "spark.sql.session.timeZone": "UTC",
    "spark.executorEnv.PYTHONPATH": os.environ["PYTHONPATH"],
}
spark = SparkSession.builder.master("local-cluster[2,1,1024]").config(map=SETTINGS).getOrCreate()


def ours(**options):
    return spark.read.format("topicfs").options(**{"source": "s3://logs/backup", "topic": "t", "size": "50K"} | options).load()


def theirs(**options):
    common = {"kafka.bootstrap.servers": os.environ["BOOT"], "subscribe": "t", "includeHeaders": "true"}
    return spark.read.format("kafka").options(**common | options).load()


def rows(frame):
    return Counter(map(repr, frame.collect()))


class InSpark(unittest.TestCase):
    def test_rows_are_those_of_sparks_kafka_source(self):
        self.assertEqual(ours().dtypes, theirs().dtypes)
        self.assertGreater(ours().rdd.getNumPartitions(), 3)
        # Spark's source only starts at a time, and then reads older records too.
        in_time = theirs(startingTimestamp="1700000100000").where("unix_millis(timestamp) >= 1700000100000")
        for own, others in [
            ({"committed": False}, theirs()),
            ({}, theirs(**{"kafka.isolation.level": "read_committed"})),
            ({"committed": True}, theirs(**{"kafka.isolation.level": "read_committed"})),
            ({"start": "@1700000100000", "partitions": "0-1,2", "committed": False}, in_time),
        ]:
            expected = rows(others)
            self.assertTrue(len(expected) > 1000 and rows(ours(**own)) == expected, own)
        expected = rows(theirs().where("partition = 1 and offset between 10 and 19"))
        self.assertEqual(rows(ours(partitions="1", start=10, end=20, committed=False)), expected)
        self.assertEqual(ours(start="latest").count(), 0)

    def test_a_killed_executor_changes_no_row(self):
        marker = os.path.abspath("killed")

        def kill_once(batches):
            for batch in batches:
                yield batch
                try:
                    os.close(os.open(marker, os.O_CREAT | os.O_EXCL))
                except FileExistsError:
                    continue
                process = os.getpid()
                while b"CoarseGrainedExecutorBackend" not in Path(f"/proc/{process}/cmdline").read_bytes():
                    process = int(Path(f"/proc/{process}/stat").read_text().rsplit(")")[-1].split()[1])
                Path(marker).write_text(str(process))
                os.kill(process, signal.SIGKILL)

        frame = ours(committed=False)
        self.assertTrue(rows(frame.mapInArrow(kill_once, frame.schema)) == rows(theirs()))
        self.assertFalse(os.path.exists(f"/proc/{Path(marker).read_text()}"))

    def test_decoded_values_keep_their_types(self):
        times = {name.replace("-", "_"): {"type": "long", "logicalType": name} for name in ["local-timestamp-millis", "timestamp-nanos", "time-micros"]}
        schema = record(total=decimal_of(9, 2), wide=decimal_of(50, 0), tags={"type": "map", "values": {"type": "array", "items": "bytes"}}, **times)
        value = {"total": decimal.Decimal("1.50"), "wide": decimal.Decimal(10**45), "tags": {"a": [b"\xff"]}}
        data = with_avro([schema], [(0, value | dict.fromkeys(times, 1001)), None])
        first, second = ours(source=data, decode=True).select("value").collect()
        local = datetime.datetime.fromisoformat("1970-01-01 00:00:01.001")
        expected = value | {"wide": str(10**45), "local_timestamp_millis": local, "timestamp_nanos": 1001, "time_micros": "00:00:00.001001"}
        self.assertEqual((first.value.asDict(), second.value), (expected, None))
        own = spark.read.format("topicfs").schema("offset long, value struct<total: decimal(9, 2)>")
        self.assertEqual(own.load(source="data", topic="orders", partitions=1, end=1).first().value.total, decimal.Decimal("25.20"))

    def test_the_examples_of_the_manual_write_parquet(self):
        manual = Path(os.environ["ROOT"], "docs/python.md").read_text().replace("s3://backups", "s3://logs")
        for example in re.findall(r"```python\n(.*?)```", manual, re.DOTALL):
            exec(example, {})  # noqa: S102 - the examples are the subject of this test.
        orders, sensors = map(spark.read.parquet, ["orders.parquet", "sensors.parquet"])
        self.assertEqual((orders.count(), orders.dtypes[-1]), (4243, ("total", "decimal(9,2)")))
        self.assertEqual((sensors.count(), sensors.dtypes[-1]), (6048, ("battery", "int")))

    def test_failures_have_their_causes(self):
        self.assertRaisesRegex(Exception, "no option startingoffsets", ours, startingOffsets="earliest")
        self.assertRaisesRegex(Exception, "no such topic", ours(topic="u").count)
        shutil.copytree("data", "cut")
        frame = ours(source="cut", topic="customers").rdd
        os.remove(min(glob.glob("cut/customers-0/*.log")))
        self.assertRaisesRegex(Exception, r"topicfs: .*customers-0/0+\.log", frame.count)


try:
    unittest.main()
finally:
    spark.stop()
