"""Tests `topicfs.read` and the Arrow stream. The working directory has the sample data, and a list of fixtures."""

import base64
import datetime
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
import unittest
import zoneinfo
from pathlib import Path

import duckdb
import polars
import pyarrow as pa
import topicfs
from pyarrow import dataset

TIMESTAMP_TYPES = {"NoTimestampType": -1, "CreateTime": 0, "LogAppendTime": 1}
# Polars 1 passes the message of any stream on in a panic.
ENGINE_ERRORS = (Exception, polars.exceptions.PanicException)
ENGINES = {
    "pyarrow": lambda reader: reader.read_all().num_rows,
    "loop": lambda reader: sum(batch.num_rows for batch in reader),
    "pandas": lambda reader: len(reader.read_pandas()),
    # DuckDB 1 reads in this way, which calls no method of the reader.
    "scanner": lambda reader: dataset.Scanner.from_batches(reader).to_table().num_rows,
    "polars": lambda reader: polars.DataFrame(reader).height,
    "duckdb": lambda reader: len(duckdb.from_arrow(reader).select("value").fetchall()),
}


def run(script):
    return subprocess.run(script, shell=True, capture_output=True, check=False)


def commands():
    """Returns the processes of topicfs that this one has started, also those that nobody has waited for."""
    tasks = Path("/proc/self/task").iterdir()
    children = [child for task in tasks for child in (task / "children").read_text().split()]
    return [int(child) for child in children if Path(f"/proc/{child}/comm").read_text() == "topicfs\n"]


def row_of(record, topic, partition):
    """Returns the row that Spark's Kafka source makes of a consumer's record."""

    def raw(text):
        return None if text is None else base64.b64decode(text)

    headers = [{"key": name, "value": raw(value)} for name, value in record["headers"]]
    micros = record["timestamp"] * 1000
    return {
        "key": raw(record["key"]),
        "value": raw(record["value"]),
        "topic": topic,
        "partition": partition,
        "offset": record["offset"],
        "timestamp": None if micros == -1000 or abs(micros) >= 2**63 else micros,
        "timestampType": TIMESTAMP_TYPES[record["timestampType"]],
        "headers": headers or None,
    }


class Reading(unittest.TestCase):
    def test_rows_are_the_records_of_kafkas_consumer(self):
        partitions = json.loads(Path("partitions.json").read_text())
        self.assertGreater(len(partitions), 200)
        for source, topic, partition, expect in partitions:
            table = topicfs.read(source, f"{topic}/{partition}", committed=False, options={"on_damage": "skip"}).read_all()
            table.validate(full=True)
            rows = table.set_column(5, "timestamp", table["timestamp"].cast(pa.int64())).to_pylist()
            lines = Path(expect, "records.jsonl").read_text().splitlines()
            self.assertTrue(rows == [row_of(json.loads(line), topic, partition) for line in lines], expect)

    def test_arguments_choose_the_records_of_the_flags(self):
        noon = datetime.datetime(2026, 11, 25, 14, tzinfo=datetime.timezone(datetime.timedelta(hours=2)))
        after_first = datetime.datetime(2026, 11, 22, 2, 55, 2, 627001, tzinfo=datetime.UTC)
        for topic, arguments, flags in [
            ("orders", {"start": 0, "end": 7}, "--to 7"),
            ("orders", {"start": noon, "end": datetime.date(2026, 11, 27)}, "--from 2026-11-25T12:00 --to 2026-11-27"),
            ("orders/1", {"start": after_first}, "--from 1"),
            ("sensors", {"where": ".value.battery < 90"}, "--where '.value.battery < 90'"),
            ("payments", {}, "--committed"),
            ("payments", {"committed": True}, "--committed"),
            ("payments", {"committed": False}, "-o isolation=read_uncommitted"),
            ("payments", {"options": {"isolation": "read_committed", "formats": "own:a,b\\\\"}}, "--committed"),
            ("customers/table", {}, ""),
        ]:
            expected = run(f"topicfs cat --format jsonl {flags} data {topic}").stdout.splitlines()
            offsets = topicfs.read(Path("data"), topic, **arguments).read_all()["offset"].to_pylist()
            self.assertTrue(offsets and offsets == [json.loads(line)["offset"] for line in expected], arguments)
        self.assertEqual(topicfs.read("data", "orders", start="latest").read_all().shape, (0, 8))
        with self.assertRaisesRegex(topicfs.TopicfsError, "past the log end offset"):
            topicfs.read("data", "orders", start=10**9).read_all()

    def test_a_datetime_keeps_its_instant_when_summer_time_ends(self):
        berlin = zoneinfo.ZoneInfo("Europe/Berlin")
        seconds = range(1_761_433_200, 1_761_447_600, 1800)
        Path("autumn.jsonl").write_text("".join(json.dumps({"timestamp": at * 1000, "value": ""}) + "\n" for at in seconds))
        run("mkdir autumn; topicfs append --create autumn t/0.jsonl < autumn.jsonl").check_returncode()
        ends = [datetime.datetime.fromtimestamp(at, berlin) for at in seconds]
        self.assertTrue(any(end.fold for end in ends))
        self.assertEqual([topicfs.read("autumn", "t", end=end).read_all().num_rows for end in ends], list(range(len(ends))))

    def test_a_datetime_without_a_zone_gets_a_warning_outside_of_utc(self):
        for zone, arguments, warns in [
            ("JST-9", "start=datetime.now()", True),
            ("JST-9", "end=datetime.now()", True),
            ("JST-9", "start=datetime.now().astimezone()", False),
            ("JST-9", "start=datetime.now(), options={'timezone': 'UTC'}", False),
            ("UTC0", "start=datetime.now()", False),
        ]:
            program = f"from datetime import datetime; import topicfs; topicfs.read('data', 'orders', {arguments})"
            ended = run(f'TZ={zone} "$PYTHON" -c "{program}"')
            self.assertEqual((ended.returncode, b"has no zone" in ended.stderr), (0, warns), (zone, arguments))

    def test_each_engine_gets_all_rows_or_the_message(self):
        shutil.copytree("data", "damaged")
        with open(min(Path("damaged/sensors-0").glob("*.log")), "r+b") as log:
            log.seek(50_000)
            log.write(b"damage")
        for name, count in ENGINES.items():
            with self.subTest(name):
                self.assertEqual(count(topicfs.read("data", "sensors", decode=True)), 6048)
                with self.assertRaisesRegex(ENGINE_ERRORS, r"file=damaged/sensors-0/0+\.log position=\d+ len=\d+"):
                    count(topicfs.read("damaged", "sensors"))
        with self.assertWarnsRegex(topicfs.TopicfsWarning, "sensors-0"):
            self.assertLess(topicfs.read("damaged", "sensors", options={"on_damage": "skip"}).read_all().num_rows, 6048)
        # A program that ignores the exit status must not take the stream for whole either.
        ended = run("topicfs cat --format arrow damaged sensors")
        self.assertEqual(ended.returncode, 1)
        self.assertRaises(pa.ArrowInvalid, pa.ipc.open_stream(ended.stdout).read_all)

    def test_failures_have_the_message_of_the_command(self):
        shutil.copytree("data", "partial", ignore=shutil.ignore_patterns("orders-1", "_schemas-0"))
        for source, topic, arguments, message in [
            ("nowhere", "orders", {}, "nowhere"),
            ("data", "order", {}, "did you mean orders"),
            ("data", ["orders", "order"], {}, "did you mean orders"),
            ("data", "orders", {"where": "1 +"}, "--where"),
            ("data", "orders", {"where": ".value.status + 1"}, "--where has failed on"),
            ("partial", "orders", {}, "the topic also has orders/1"),
            ("partial", "sensors", {"decode": True}, "values with the schema"),
        ]:
            with self.assertRaisesRegex(topicfs.TopicfsError, message):
                topicfs.read(source, topic, **arguments).read_all()

    def test_a_killed_command_is_an_error_at_each_reading(self):
        for name, count in ENGINES.items():
            reader = topicfs.read("data", "orders/follow")
            os.kill(*commands(), signal.SIGKILL)
            with self.subTest(name):
                self.assertRaisesRegex(ENGINE_ERRORS, "by signal 9", count, reader)
                self.assertRaisesRegex(topicfs.TopicfsError, "by signal 9", reader.read_all)

    def test_a_second_reading_is_an_error(self):
        for first, second in itertools.product(ENGINES, repeat=2):
            with self.subTest(first=first, second=second):
                reader = topicfs.read("data", "sensors")
                self.assertEqual(ENGINES[first](reader), 6048)
                self.assertRaisesRegex(ENGINE_ERRORS, "was read before|already been consumed", ENGINES[second], reader)

    def test_only_pyarrow_goes_on_with_a_reader_that_is_begun(self):
        whole = topicfs.read("data", ["app-logs"] * 9).read_all().num_rows
        reader = topicfs.read("data", ["app-logs"] * 9)
        first = reader.read_next_batch().num_rows
        for name in ["scanner", "polars", "duckdb"]:
            self.assertRaisesRegex(ENGINE_ERRORS, "was read before", ENGINES[name], reader)
        self.assertTrue(first < whole == first + reader.read_all().num_rows)

    def test_pyarrow_does_not_go_on_where_another_engine_has_stopped(self):
        for name in ["pyarrow", "loop", "pandas"]:
            with self.subTest(name):
                reader = topicfs.read("data", ["app-logs"] * 9)
                pa.RecordBatchReader.from_stream(reader).read_next_batch()
                self.assertRaisesRegex(topicfs.TopicfsError, "was read before", ENGINES[name], reader)

    def test_an_interrupted_reader_stays_failed(self):
        def interrupt(frame, event, _):
            """Acts as Ctrl-C does, when `function` is called for the second batch."""
            if event == "call" and frame.f_code.co_name == function and next(calls) == 5:
                raise KeyboardInterrupt

        for function, name in itertools.product(["read", "_read"], ["pyarrow", "loop"]):
            with self.subTest(function=function, name=name):
                reader = topicfs.read("data", ["app-logs"] * 9)
                calls = itertools.count(1)
                sys.setprofile(interrupt)
                self.assertRaises(KeyboardInterrupt, ENGINES[name], reader)
                self.assertEqual(commands(), [])
                self.assertRaisesRegex(topicfs.TopicfsError, "interrupted", reader.read_all)

    def test_a_closed_reader_ends_its_command(self):
        with topicfs.read("data", "orders/follow") as reader:
            self.assertIsInstance(reader, pa.RecordBatchReader)
        self.assertEqual(commands(), [])
        self.assertRaisesRegex(topicfs.TopicfsError, "closed", reader.read_next_batch)

    def test_a_dropped_reader_ends_its_command(self):
        for topic, is_begun in [("orders/follow", False), (["app-logs"] * 9, False), (["app-logs"] * 9, True)]:
            reader = topicfs.read("data", topic)
            if is_begun:
                self.assertLess(reader.read_next_batch().nbytes, 4 << 20)
            self.assertEqual(len(commands()), 1)
            del reader
            self.assertEqual(commands(), [])

    def test_tail_and_bookmarks_write_whole_streams(self):
        for script, rows in [
            ("topicfs tail -n 3 --format arrow data orders sensors", 6),
            ("topicfs cat --bookmark mark --format arrow data sensors", 6048),
            ("topicfs cat --bookmark mark --format arrow data sensors", 0),
        ]:
            self.assertEqual(pa.ipc.open_stream(run(script).stdout).read_all().num_rows, rows, script)

    def test_rows_that_a_bookmark_has_passed_can_be_read_after_a_fault(self):
        shutil.copytree("data", "holed", ignore=shutil.ignore_patterns("*00647.*"))
        for arguments in ["--where '.value.total > 1' data orders", "-o on_damage=skip holed payments"]:
            cat = f"rm -f moved; topicfs cat --bookmark moved {arguments}"
            lines = run(f"{cat} --format jsonl").stdout.splitlines()
            ended = run(f"{cat} --format arrow")
            self.assertGreater(len(lines), 100)
            self.assertEqual((ended.returncode, pa.ipc.open_stream(ended.stdout).read_all().num_rows), (1, len(lines)))


unittest.main()
