"""Tests the habits of users that depend on the versions of their libraries. It runs with the oldest ones and the newest."""

import datetime
import json
import os
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

import duckdb
import polars
import pyarrow as pa
import pyspark
import topicfs
from pyspark.sql import SparkSession

AT = datetime.datetime.fromisoformat("2026-01-01T10:00:00+00:00")


def with_records(*records):
    data = tempfile.mkdtemp(dir=".")
    lines = "".join(json.dumps(record) + "\n" for record in records)
    subprocess.run(["topicfs", "append", "--create", data, "t/0.jsonl"], input=lines.encode(), check=True, capture_output=True)
    return data


def with_values(*values):
    return with_records(*({"value": value and json.dumps(value)} for value in values))


def first(value, of):
    table = topicfs.read(with_values({"v": value}), "t", schema=pa.schema({"v": of})).read_all()
    table.validate(full=True)
    return table["value"][0]["v"].as_py()


class Libraries(unittest.TestCase):
    def test_wide_integers_stay_exact_beside_nulls(self):
        wide = 2**60 + 1
        data = with_values({"id": wide, "rare": wide, "all": [wide, None], "after": {"id": wide}}, {"id": wide + 1}, None)
        schema = pa.schema({"id": pa.int64(), "rare": pa.int64(), "all": pa.list_(pa.int64()), "after": pa.struct({"id": pa.uint64()})})

        def read():
            return topicfs.read(data, "t", schema=schema)

        one, other, tombstone = read().read_pandas()["value"]
        self.assertEqual([int(id) for id in (one["id"], one["rare"], one["all"][0], one["after"]["id"], other["id"] - 1)], [wide] * 5)
        self.assertEqual((other["rare"], other["after"], tombstone), (None, None, None))
        one = read().read_all().to_pandas()["value"][0]
        self.assertEqual([int(one["id"]), int(one["after"]["id"])], [wide] * 2)
        # No engine may show the zero that lies below a null.
        expected = [(wide, wide), (wide + 1, None), (None, None)]
        self.assertEqual(duckdb.from_arrow(read()).select("value.id, value.after.id").fetchall(), expected)
        self.assertEqual(duckdb.from_arrow(read()).filter("value.id = 0").fetchall(), [])
        value = polars.col("value").struct
        self.assertEqual(polars.DataFrame(read()).select(a=value["id"], b=value["after"].struct["id"]).rows(), expected)
        self.assertEqual(read().read_all().flatten()["value.id"].null_count, 1)

    def test_usual_types_work(self):
        for value, of, expected in [
            (int(AT.timestamp()), pa.timestamp("s", "UTC"), AT),
            ("2026-01-01T11:00:00+01:00", pa.timestamp("s", "Europe/Berlin"), AT),
            ("2026-01-01 10:00:00", pa.timestamp("s"), AT.replace(tzinfo=None)),
            ("10:00:00", pa.time32("s"), AT.time()),
            (90, pa.duration("s"), datetime.timedelta(seconds=90)),
            ("a", pa.string_view(), "a"),
            ("YQ==", pa.binary_view(), b"a"),
            (["a"], pa.list_(pa.dictionary(pa.uint32(), pa.string_view()), 1), ["a"]),
            ({"a": ["b"]}, pa.struct(pa.table(polars.DataFrame({"a": [["b"]]})).schema), {"a": ["b"]}),
        ]:
            self.assertEqual(first(value, of), expected, of)
        with self.assertWarnsRegex(topicfs.TopicfsWarning, "rounded"):
            self.assertEqual(first("2026-01-01T10:00:00.5Z", pa.timestamp("s", "UTC")), AT)

    def test_a_refused_type_names_one_that_works(self):
        for value, of, advice in [
            ("2026-01-01T10:00:00Z", pa.timestamp("ms"), 'pa.timestamp("us", "UTC")'),
            ("2026-01-01T10:00:00", pa.timestamp("us", "UTC"), 'pa.timestamp("us")'),
            ("2026-01-01", pa.timestamp("s"), "pa.date32()"),
            ("2026-01-01", pa.date64(), "pa.date32()"),
        ]:
            with self.assertRaises((TypeError, topicfs.TopicfsError)) as refusal:
                first(value, of)
            self.assertIn(advice, str(refusal.exception))
            self.assertEqual(first(value, eval(advice)).year, 2026)

    def test_a_long_key_names_its_option(self):
        def keys(number, **arguments):
            return topicfs.read(with_records({"key": {"long": number}, "value": "a"}), "t", decode=True, **arguments).read_all()["key"]

        self.assertWarnsRegex(topicfs.TopicfsWarning, "key=long", keys, 42)
        self.assertRaisesRegex(topicfs.TopicfsError, "key=long", keys, 42, key_schema=pa.int64())
        for number in [1000, -1, 2**24, 1_767_261_600_000]:
            self.assertRaisesRegex(topicfs.TopicfsError, "key=long", keys, number)
            self.assertEqual(keys(number, options={"key": "long"}).to_pylist(), [number])

    def test_a_timedelta_means_that_long_ago(self):
        data = with_records(*({"timestamp": int(time.time() - hours * 3600) * 1000, "value": "a"} for hours in (50, 30, 2, 0)))
        hour = datetime.timedelta(hours=1)
        for bounds, offsets in [({"start": hour}, [3]), ({"start": -hour}, [3]), ({"start": 48 * hour, "end": hour}, [1, 2])]:
            self.assertEqual(topicfs.read(data, "t", **bounds).read_all()["offset"].to_pylist(), offsets)

    def test_python_ends_quietly_after_a_limit(self):
        program = "import duckdb, topicfs; rows = topicfs.read('data', ['app-logs'] * 900); duckdb.sql('select value from rows limit 1').fetchall()"
        for _ in range(3):
            ended = subprocess.run([sys.executable, "-c", program], capture_output=True, timeout=120, check=False)
            self.assertEqual((ended.returncode, ended.stderr), (0, b""))

    @unittest.skipUnless(pyspark.__version__ < "4.2", "in_spark.py tests the newest Spark")
    def test_spark_reads(self):
        os.environ.update(SPARK_LOCAL_IP="127.0.0.1", PYSPARK_PYTHON=sys.executable)
        settings = {"spark.ui.enabled": "false", "spark.local.dir": str(Path.cwd()), "spark.sql.session.timeZone": "Asia/Tokyo"}
        with SparkSession.builder.master("local[1]").config(map=settings).getOrCreate() as spark:
            frame = spark.read.format("topicfs").load(source="data", topic="sensors", decode=True, options="reader_schema=latest")
            found = frame.selectExpr("count(*)", "sum(value.battery)", "max(unix_millis(value.at))").first()
        rows = duckdb.from_arrow(topicfs.read("data", "sensors", decode=True))
        self.assertEqual(tuple(found), rows.aggregate("count(*), sum(value.battery), max(epoch_ms(value.at))").fetchone())


unittest.main()
