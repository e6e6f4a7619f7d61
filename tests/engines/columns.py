"""Tests typed columns. Confluent's serializers write the records, and fastavro and Google's library say what they contain."""

import base64
import datetime
import decimal
import http.server
import io
import json
import os
import re
import subprocess
import tempfile
import threading
import unittest
import uuid
import warnings

import duckdb
import fastavro
import polars
import pyarrow as pa
import serializers
import topicfs
from google.protobuf import json_format

SEED = int(os.environ.get("SCHEMAS_SEED", "1"))
decimal.DefaultContext.prec = 100


def append(data, topic, lines):
    text = "".join(json.dumps(line) + "\n" for line in lines)
    subprocess.run(["topicfs", "append", "--create", data, f"{topic}/0.jsonl"], input=text.encode(), check=True, capture_output=True)


def register(data, versions):
    keys = [{"keytype": "SCHEMA", "subject": one["subject"], "version": one["version"], "magic": 1} for one in versions]
    append(data, "_schemas", [{"key": json.dumps(key), "value": json.dumps(one)} for key, one in zip(keys, versions)])


def record(name="R", **fields):
    return {"type": "record", "name": name, "fields": [{"name": name, "type": of} for name, of in fields.items()]}


def decimal_of(precision, scale):
    return {"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale}


def with_avro(schemas, values, subject="t-value"):
    """Returns a source whose topic `t` has these pairs of a schema's index and a value. It lies in the S3 server if there is one."""
    data = tempfile.mkdtemp(dir=".")
    register(data, [{"subject": subject, "version": id, "id": id, "schema": json.dumps(one)} for id, one in enumerate(schemas, 1)])
    parsed = [fastavro.parse_schema(one) for one in schemas]

    def line(index, value):
        out = io.BytesIO()
        fastavro.schemaless_writer(out, parsed[index], value)
        return {"value": {"base64": base64.b64encode((index + 1).to_bytes(5, "big") + out.getvalue()).decode()}}

    append(data, "t", [{"value": None} if pair is None else line(*pair) for pair in values])
    return uploaded(data)


def uploaded(data):
    if "RCLONE_CONFIG_STORE_TYPE" not in os.environ:
        return data
    prefix = os.path.basename(data)
    subprocess.run(["rclone", "copy", data, f"store:logs/{prefix}"], check=True)
    return f"s3://logs/{prefix}"


def values(data, topic="t", **arguments):
    table = topicfs.read(data, topic, decode=True, **arguments).read_all()
    table.validate(full=True)
    return table["value"]


def avro_row(schema, value):
    """Returns the row for a value that fastavro has read."""
    if value is None:
        return None
    if isinstance(schema, list):
        branches = [branch for branch in schema if branch != "null"]
        if len(branches) == 1:
            return avro_row(branches[0], value)
        other = next(branch for branch in branches if branch != "boolean")
        return [value if isinstance(value, bool) else avro_row(other, value)]
    if isinstance(value, uuid.UUID):
        return str(value)
    match schema if isinstance(schema, dict) else {}:
        case {"type": "record", "fields": fields}:
            return {field["name"]: avro_row(field["type"], value[field["name"]]) for field in fields}
        case {"type": "array", "items": items}:
            return [avro_row(items, item) for item in value]
        case {"type": "map", "values": items}:
            return [(key, avro_row(items, item)) for key, item in value.items()]
    return value


def proto_row(message, of):
    """Returns the row for a message. `of` only says where a type stays JSON, and which fields other messages have."""
    name = message.DESCRIPTOR.full_name.removeprefix("google.protobuf.")
    if name == "Timestamp":
        return message.ToDatetime(datetime.UTC)
    if name == "Duration":
        return message.ToTimedelta()
    if name.endswith("Value"):
        return message.value
    if name == "Struct":
        return Entries({key: Json(value) for key, value in json_format.MessageToDict(message).items()})
    if of == pa.string():
        plain = json_format.MessageToDict(message, always_print_fields_with_no_presence=True, descriptor_pool=message.DESCRIPTOR.file.pool)
        return plain if name == "FieldMask" else Json(plain)

    def single(field, value, of):
        if field.enum_type:
            named = field.enum_type.values_by_number.get(value)
            return named.name if named else str(value)
        return proto_row(value, of) if field.message_type else value

    row = dict.fromkeys(field.name for field in of)
    for field in message.DESCRIPTOR.fields:
        value, own = getattr(message, field.name), of.field(field.json_name).type
        if field.is_repeated and isinstance(own, pa.MapType):
            row[field.json_name] = Entries({key: single(field.message_type.fields[1], value[key], own.item_type) for key in value})
        elif field.is_repeated:
            row[field.json_name] = [single(field, item, own.value_type) for item in value]
        elif not field.has_presence or message.HasField(field.name):
            row[field.json_name] = single(field, value, own)
    return row | ({"@type": message.DESCRIPTOR.full_name} if "@type" in row else {})


class Json:
    def __init__(self, value):
        self.value = value


class Entries(dict):
    """A map whose order is free."""


def is_same(own, theirs, is_json=False):
    if isinstance(theirs, Json):
        return is_same(json.loads(own), theirs.value, is_json=True)
    if isinstance(theirs, Entries):
        return len(own) == len(theirs) and is_same(dict(own), dict(theirs))
    if isinstance(theirs, dict):
        return own.keys() == theirs.keys() and all(is_same(own[name], theirs[name], is_json) for name in own)
    if isinstance(theirs, (list, tuple)):
        # A union is a struct, in which one branch has a value.
        own = [one for one in own.values() if one is not None] if isinstance(own, dict) else own
        return len(own) == len(theirs) and all(is_same(*pair, is_json) for pair in zip(own, theirs))
    if isinstance(theirs, float) and is_json:
        return pa.scalar(own, pa.float32()) == pa.scalar(theirs, pa.float32())
    return repr(own) == repr(theirs) or type(own) is type(theirs) and own == theirs


class Columns(unittest.TestCase):
    def test_random_avro_has_the_values_of_fastavro(self):
        for seed in range(SEED * 40, SEED * 40 + 40):
            serializers.rng.seed(seed)
            names = []
            schema = record(**{f"f{index}": serializers.avro_type(0, names) for index in range(8)})
            written = [serializers.avro_value(schema) for _ in range(10)]
            rows = values(with_avro([schema], [(0, value) for value in written])).to_pylist()
            self.assertEqual(len(rows), len(written))
            for row, value in zip(rows, written):
                self.assertTrue(is_same(row, avro_row(schema, value)), (seed, row, value))

    def test_random_protobuf_has_the_values_of_googles_library(self):
        made = subprocess.check_output([os.environ["PYTHON"], serializers.__file__, "make", str(SEED), "20"], stderr=subprocess.DEVNULL)
        lines = [json.loads(line) for line in made.splitlines()]
        data = tempfile.mkdtemp(dir=".")
        register(data, [line["version"] for line in lines if "version" in line])
        for topic in [f"proto{index}" for index in range(20)]:
            own = [line for line in lines if line["topic"] == topic]
            headers = [[[name, {"base64": value}] for name, value in line["headers"]] for line in own]
            append(data, topic, [{"value": {"base64": line["value"]}, "headers": pairs} for line, pairs in zip(own, headers)])
            pool = serializers.compiled(own[0]["sources"])
            for offset, line in enumerate(own):
                # Durations have nanoseconds. The messages of a topic may have fields of one name and several types.
                with warnings.catch_warnings(action="ignore", category=topicfs.TopicfsWarning):
                    column = values(data, topic, start=offset, end=offset + 1)
                message = serializers.new(pool, line["message"]).FromString(base64.b64decode(line["value"])[line["framing"] :])
                self.assertTrue(is_same(column[0].as_py(), proto_row(message, column.type)), (topic, column[0], message))

    def test_a_schema_that_is_no_record_is_decoded_too(self):
        fixed = {"type": "fixed", "name": "F", "size": 2}
        for schema, value in [(fixed, b"ab"), (["null", "bytes"], b"\xff"), ("string", "a"), ("long", 5)]:
            self.assertEqual(values(with_avro([schema], [(0, value), None])).to_pylist(), [value, None], schema)
        stored = values(with_avro([fixed], [(0, b"ab")]), schema=pa.binary())
        self.assertEqual(stored.to_pylist(), [b"\0\0\0\0\1ab"])

    def test_all_versions_are_merged(self):
        first = record(id="int", total=decimal_of(9, 2), old="string", inner=record("Inner", a="float"))
        second = record(id="long", total=decimal_of(12, 4), inner=["null", record("Inner", a="double", b="bytes")], late="string")
        unused = record(id="long", unused={"type": "map", "values": "long"})
        early = {"id": 1, "total": decimal.Decimal("-1.50"), "old": "a", "inner": {"a": 0.5}}
        late = {"id": 2**63 - 1, "total": decimal.Decimal("0.0001"), "inner": {"a": 0.1, "b": b"\xff"}, "late": "b"}
        data = with_avro([first, second, unused], [(0, early)] * 25_000 + [(1, late), None] + [(0, early)] * 300)
        column = values(data)
        fields = {"id": pa.int64(), "total": pa.decimal128(12, 4), "old": pa.string(), "late": pa.string()}
        fields |= {"inner": pa.struct({"a": pa.float64(), "b": pa.binary()}), "unused": pa.map_(pa.string(), pa.int64())}
        self.assertEqual({field.name: field.type for field in column.type}, fields)
        self.assertEqual(column[25_000:25_002].to_pylist(), [dict.fromkeys(fields) | late, None])
        self.assertEqual(values(data, end=1).type, column.type)
        self.assertEqual(values(data, start="latest").type, column.type)

        totals = duckdb.from_arrow(topicfs.read(data, "t", decode=True)).aggregate("sum(value.total), max(value.id), max(value.late)")
        self.assertEqual(totals.fetchall(), [(decimal.Decimal("-37949.9999"), 2**63 - 1, "b")])
        frame = polars.DataFrame(topicfs.read(data, "t", decode=True)).unnest("value")
        self.assertEqual(frame.select("id", "total", "late").row(25_000), (2**63 - 1, late["total"], "b"))

    def test_schemas_without_a_subject_are_found_in_all_records(self):
        schemas = [record("A", a="int"), record("B", b="string")]
        data = with_avro(schemas, [(0, {"a": 1})] * 1000 + [(1, {"b": "x"})] + [(0, {"a": 1})] * 1000, subject="other")
        self.assertEqual(values(data)[999:1001].to_pylist(), [{"@type": "A", "a": 1, "b": None}, {"@type": "B", "a": None, "b": "x"}])

    def test_versions_that_conflict_are_refused_by_the_field(self):
        schemas = [record(inner=record("Inner", count="int")), record(inner=record("Inner", count="string"))]
        data = with_avro(schemas, [(0, {"inner": {"count": 1}}), (1, {"inner": {"count": "1"}})])
        with self.assertRaisesRegex(topicfs.TopicfsError, "value.inner.count: one version has int32, and another text"):
            values(data)
        self.assertEqual(values(data, start=1).to_pylist(), [{"inner": {"count": "1"}}])
        self.assertEqual(values(data, where=".offset == 0").to_pylist(), [{"inner": {"count": 1}}])
        self.assertEqual(values(data, schema=pa.string())[1].as_py(), '{"inner":{"count":"1"}}')

    def test_a_union_that_later_versions_widen_hides_no_record(self):
        card, cash = record("Card", digits="int"), record("Cash", cents="int")
        latest = {"reader_schema": "latest"}
        for subject, options in [("t-value", latest), ("other", {"reader_schema": "subject:other"})]:
            schemas = [record(by=["null", card]), record(by=["null", card, cash])]
            data = with_avro(schemas, [(0, {"by": {"digits": 1}}), (1, {"by": {"digits": 1}})] * 2, subject)
            self.assertWarnsRegex(topicfs.TopicfsWarning, "value.by: .* reader_schema=latest", values, data)
            self.assertEqual(values(data, options=options).to_pylist(), [{"by": {"Card": {"digits": 1}, "Cash": None}}] * 4)
        data = with_avro([record(id="int"), record(id=["int", "string"])], [(0, {"id": 1}), (1, {"id": "a"})])
        self.assertRaisesRegex(topicfs.TopicfsError, "reader_schema=latest", values, data)
        self.assertEqual(values(data, options=latest)[0].as_py(), {"id": {"int": 1, "string": None}})

    def test_a_reader_that_stops_early_gets_the_warning(self):
        data = with_avro([record(a="int"), record(a="double")], [(0, {"a": 1})])
        with self.assertWarnsRegex(topicfs.TopicfsWarning, "reader_schema"), topicfs.read(data, "t", decode=True) as reader:
            reader.read_next_batch()

    def test_a_rare_message_of_the_subject_keeps_its_type(self):
        for more in ["", "string why = 2;", "Created first = 2;"]:
            data = tempfile.mkdtemp(dir=".")
            text = f'syntax = "proto3"; message Created {{ int32 id = 1; }} message Cancelled {{ int32 id = 1; {more} }}'
            register(data, [{"subject": "t-value", "version": 1, "id": 1, "schema": text, "schemaType": "PROTOBUF"}])
            append(data, "t", [{"value": {"hex": f"0000000001{'0202' if offset == 300 else '00'}0801"}} for offset in range(600)])
            source = uploaded(data)
            self.assertEqual([row["@type"] for row in values(source)[299:301].to_pylist()], ["Created", "Cancelled"])
            self.assertEqual(values(source, start=300, where=".offset > 300").type, pa.struct({"id": pa.int32()}))

    def test_a_value_that_its_column_has_no_room_for_is_named(self):
        data = with_avro([record(total=decimal_of(64, 0))], [(0, {"total": decimal.Decimal(number)}) for number in (1, 10**40)])
        with self.assertRaisesRegex(topicfs.TopicfsError, r"t/0/by-offset/1: value.total: expected decimal\(38, 0\)"):
            values(data)
        self.assertEqual(values(data, schema=pa.schema({"total": pa.decimal256(64, 0)}))[1].as_py(), {"total": 10**40})
        append(data, "t", [{"value": "poison"}])
        with self.assertRaisesRegex(topicfs.TopicfsError, "t/0/by-offset/2: value"):
            values(data, start=2, schema=pa.schema({"total": pa.int64()}))

    def test_plain_json_is_text_unless_it_gets_a_schema(self):
        data = tempfile.mkdtemp(dir=".")
        text = '{"id": 9007199254740993, "total": 0.10, "at": "2026-11-28T10:05:00+01:00", "tags": {"a": [1, null]}, "other": 1}'
        append(data, "t", [{"key": {"base64": "AAAAAAAAACo="}, "value": value} for value in (text, "{}")])
        self.assertEqual(values(data).to_pylist(), [text, "{}"])
        fields = {"id": pa.int64(), "total": pa.decimal128(5, 2), "at": pa.timestamp("ms", "UTC"), "tags": pa.map_(pa.string(), pa.list_(pa.int8()))}
        table = topicfs.read(data, "t", decode=True, schema=pa.schema(fields), options={"key": "long"}).read_all()
        at = datetime.datetime(2026, 11, 28, 9, 5, tzinfo=datetime.UTC)
        first = {"id": 2**53 + 1, "total": decimal.Decimal("0.10"), "at": at, "tags": [("a", [1, None])]}
        self.assertEqual(table.select(["key", "value"]).to_pydict(), {"key": [42, 42], "value": [first, dict.fromkeys(fields)]})
        for field, of in [("id", pa.int32()), ("total", pa.int64()), ("at", pa.date32()), ("tags", pa.list_(pa.int8()))]:
            self.assertRaisesRegex(topicfs.TopicfsError, f"by-offset/0: value.{field}: expected", values, data, schema=pa.schema({field: of}))
        self.assertWarnsRegex(topicfs.TopicfsWarning, "rounded", values, data, schema=pa.schema({"id": pa.float64()}))

    def test_a_number_in_another_unit_than_its_column_is_refused(self):
        data = tempfile.mkdtemp(dir=".")
        seconds = 1_795_391_861
        numbers = {"s": seconds, "ms": seconds * 10**3, "us": seconds * 10**6, "ns": seconds * 10**9}
        append(data, "t", [{"value": json.dumps({"at": at})} for number in numbers.values() for at in (0, -1, number)])
        instant = datetime.datetime.fromtimestamp(seconds, datetime.UTC)
        for index, written in enumerate(numbers):
            own = {"start": 3 * index, "end": 3 * index + 3}
            for of in [pa.timestamp(unit, zone) for unit in ("ms", "us", "ns") for zone in ("UTC", None)]:
                with self.subTest(written=written, of=of), warnings.catch_warnings(action="error"):
                    if of.unit == written:
                        self.assertEqual(values(data, schema=pa.schema({"at": of}), **own)[2]["at"].as_py().replace(tzinfo=datetime.UTC), instant)
                    else:
                        message = f"by-offset/{3 * index + 2}: value.at: {numbers[written]} is an unlikely"
                        self.assertRaisesRegex(topicfs.TopicfsError, message, values, data, schema=pa.schema({"at": of}), **own)
        self.assertRaisesRegex(topicfs.TopicfsError, "unlikely date", values, data, schema=pa.schema({"at": pa.date32()}))
        # Among likely times, a number may be a real date.
        with self.assertWarnsRegex(topicfs.TopicfsWarning, "by-offset/8: .* some values may have another unit"):
            self.assertEqual(len(values(data, schema=pa.schema({"at": pa.timestamp("ms")}), start=3)), 9)

    def test_versions_that_a_registry_fails_to_list_get_a_warning(self):
        schemas = [record(a="int"), record(unused="int")]
        data = with_avro(schemas, [(0, {"a": 1})])
        answers = {"/subjects/t-value/versions": [1, 2], "/schemas/ids/1": {"schema": json.dumps(schemas[0])}}
        answers |= {f"/subjects/t-value/versions/{id}": {"id": id, "schema": json.dumps(one)} for id, one in enumerate(schemas, 1)}
        refusals = {"/subjects/t-key/versions": 403}
        requests = []

        class Registry(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                path = self.path.split("?")[0]
                requests.append(path)
                body = json.dumps(answers.get(path)).encode()
                self.send_response(refusals.get(path, 200 if path in answers else 404))
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Registry) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            options = {"schema_registry": f"http://127.0.0.1:{server.server_port}", "schemas_topic": "none", "cache": "off"}
            with warnings.catch_warnings(action="error"):
                self.assertEqual(values(data, options=options).to_pylist(), [{"a": 1, "unused": None}])
            self.assertEqual(requests.count("/subjects/t-value/versions"), 1)
            refusals["/subjects/t-value/versions/2"] = 401
            with self.assertWarnsRegex(topicfs.TopicfsWarning, "t: the schemas of its values can't be listed.*401"):
                self.assertEqual(values(data, options=options).to_pylist(), [{"a": 1}])
            # Some registries answer 403 for a subject that doesn't exist. That matters only once a key has a schema.
            keyed = tempfile.mkdtemp(dir=".")
            append(keyed, "t", [{"key": {"base64": "AAAAAAEC"}, "value": "a"}])
            with self.assertWarnsRegex(topicfs.TopicfsWarning, "t: the schemas of its keys can't be listed.*403"):
                values(keyed, options=options)
            server.shutdown()

    def test_a_field_of_the_users_schema_that_no_record_has_is_named(self):
        data = tempfile.mkdtemp(dir=".")
        usual = '{"items": [{"sku": 1}], "tags": {"a": {}}, "none": null}'
        # Only the first of several batches has the rare field.
        append(data, "t", [{"value": value} for value in ['{"rare": 1}'] + [usual] * 20_000])
        item = pa.struct({"sku": pa.int8(), "skew": pa.int8()})
        fields = {"rare": pa.int8(), "none": item, "totl": item, "items": pa.list_(item), "tags": pa.map_(pa.string(), item)}
        with warnings.catch_warnings(record=True, action="always") as caught:
            self.assertGreater(values(data, schema=pa.schema(fields)).num_chunks, 1)
            values(with_avro([record(a="int"), record(unused="int")], [(0, {"a": 1})]))
        named = re.findall(r"no record has the field (\S+),", " ".join(str(one.message) for one in caught))
        self.assertEqual(named, ["value.totl", "value.items[].skew", "value.tags[].sku", "value.tags[].skew"])


if __name__ == "__main__":
    unittest.main()
