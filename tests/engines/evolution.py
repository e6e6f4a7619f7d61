"""Evolves random schemas by compatible steps. fastavro and Google's library say what a consumer with the newest version gets."""

import base64
import copy
import io
import itertools
import json
import os
import struct
import subprocess
import tempfile
import unittest
import warnings

import fastavro
import serializers
from columns import (
    SEED,
    append,
    avro_row,
    is_same,
    proto_row,
    record,
    register,
    values,
    with_avro,
)
from google.protobuf import json_format
from serializers import rng

CASES = int(os.environ.get("EVOLUTION_CASES", "15"))
LATEST = {"reader_schema": "latest"}
FRESH = itertools.count(1)
PROMOTIONS = {"int": ["long", "float", "double"], "long": ["float", "double"], "float": ["double"], "string": ["bytes"]}
# fastavro returns a default as the schema spells it, so bytes and logical types are tested in `schemas/versions.rs`.
DEFAULTS = [("string", "EUR"), ("boolean", False), ("long", 2**62), ("double", 1.5), (["null", "int"], None), (["int", "null"], 7)]
DEFAULTS += [({"type": "array", "items": "int"}, [1, 2]), ({"type": "map", "values": "string"}, {"a": "é"})]
SAME_WIRE = [["int32", "int64", "uint32", "uint64", "bool", "Color"], ["sint32", "sint64"], ["fixed32", "sfixed32"], ["fixed64", "sfixed64"]]


def chance(percent):
    return rng.randrange(100) < percent


def renamed(named):
    return named | {"name": f"n{next(FRESH)}", "aliases": [*named.get("aliases", []), named["name"]]} if chance(15) else named


def evolved_avro(schema):
    if isinstance(schema, list):
        branches = [evolved_branch(branch) for branch in schema]
        branches += [new for new in ("null", "boolean") if new not in branches and chance(20)]
        return rng.sample(branches, len(branches))
    new = evolved_branch(schema)
    return evolved_avro([new]) if chance(10) else new


def evolved_branch(schema):
    match schema:
        case str():
            return rng.choice(PROMOTIONS.get(schema, [schema])) if chance(25) else schema
        case {"type": "record", "fields": fields}:
            # A type that changes would need another default.
            fields = [field if "default" in field else field | {"type": evolved_avro(field["type"])} for field in fields]
            fields = [renamed(field) for field in fields if chance(90)]
            while chance(40) or not fields:
                of, default = rng.choice(DEFAULTS)
                fields.insert(rng.randint(0, len(fields)), {"name": f"n{next(FRESH)}", "type": of, "default": default})
            return renamed(schema) | {"fields": rng.sample(fields, len(fields)) if chance(20) else fields}
        case {"type": "enum", "symbols": symbols} if chance(50):
            symbols = [symbol for symbol in symbols if chance(70)] + [f"S{next(FRESH)}"]
            return renamed(schema) | {"symbols": rng.sample(symbols, len(symbols)), "default": rng.choice(symbols)}
        case {"type": "array", "items": items}:
            return schema | {"items": evolved_avro(items)}
        case {"type": "map", "values": items}:
            return schema | {"values": evolved_avro(items)}
        case {"logicalType": "timestamp-millis"} if chance(30):
            return schema | {"logicalType": "timestamp-micros"}
    return schema


def as_consumed(writer, value, reader):
    """The last round trip rounds an integer that has become a `float`, since Python has only doubles."""
    for written, wanted in [(writer, reader), (reader, None)]:
        out = io.BytesIO()
        fastavro.schemaless_writer(out, written, value)
        value = fastavro.schemaless_reader(io.BytesIO(out.getvalue()), written, wanted)
    return value


def new_field():
    kind = rng.choice([*itertools.chain(*SAME_WIRE), "string", "string", "bytes", "double", "Color", "A", "B", "B"])
    return {"form": rng.choice(["{}", "{}", "optional {}", "repeated {}", "map<string, {}>"]), "kind": kind, "name": f"field_{next(FRESH)}"}


def evolved_proto(messages):
    new = {}
    for name in rng.sample(sorted(messages), len(messages)):
        new[name] = {number: copy.copy(field) for number, field in messages[name].items() if chance(85)}
        for field in new[name].values():
            others = next((kinds for kinds in SAME_WIRE if field["kind"] in kinds), [field["kind"].replace("string", "bytes")])
            field["kind"] = rng.choice(others) if chance(20) else field["kind"]
            field["name"] = f"field_{next(FRESH)}" if chance(20) else field["name"]
            if field["form"] in ("{}", "optional {}") and chance(20):
                field["form"] = rng.choice(["{}", "optional {}", "repeated {}"])
        while chance(50) or len(new[name]) < 3:
            new[name][20_000 + next(FRESH)] = new_field()
    return new


def proto_text(messages):
    text = f'syntax = "proto3"; package p; enum Color {{ RED = 0; {rng.choice(["GREEN", "LIME"])} = 1; BLUE = 5; }}'
    for name, fields in messages.items():
        lines = [f"{field['form'].format(field['kind'])} {field['name']} = {number};" for number, field in fields.items()]
        text += f"message {name} {{ {' '.join(lines)} }}"
    return text


def cat(data, *flags):
    done = subprocess.run(["topicfs", "cat", *flags, data, "t"], capture_output=True, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()], done.stderr.decode()


class Evolution(unittest.TestCase):
    def check(self, data, lines, rows_of):
        shown, said = cat(data, "--decoded", "-oreader_schema=latest")
        self.assertEqual(said, "")
        for own, theirs in zip(shown, lines, strict=True):
            self.assertTrue(is_same(own, theirs, is_json=True), (own, theirs))
        with warnings.catch_warnings(action="error"):
            column = values(data, options=LATEST)
        for own, theirs in zip(column.to_pylist(), rows_of(column.type), strict=True):
            self.assertTrue(is_same(own, theirs), (own, theirs))
        self.check_warning(data, shown)

    def check_warning(self, data, shown):
        """A filter on a field that the option changes names the option."""

        def without_nulls(value):
            if isinstance(value, dict):
                return {name: without_nulls(inner) for name, inner in value.items() if inner is not None}
            return [without_nulls(item) for item in value] if isinstance(value, list) else str(value)

        written, _ = cat(data, "--decoded")
        pairs = list(zip(without_nulls(written), without_nulls(shown)))
        changed = sorted({name for old, new in pairs for name in old | new if old.get(name) != new.get(name)})
        for name in rng.sample(changed, min(3, len(changed))):
            self.assertIn("reader_schema=latest", cat(data, "--count", "--where", f".value.{name} == 1")[1], name)

    def check_avro(self):
        names = []
        schemas = [record(**{f"f{index}": serializers.avro_type(1, names) for index in range(rng.randint(1, 6))})]
        for _ in range(rng.randint(1, 4)):
            schemas.append(evolved_branch(schemas[-1]))
        written = [(index, serializers.avro_value(schemas[index])) for index in rng.choices(range(len(schemas)), k=20)]
        consumed = [as_consumed(schemas[index], value, schemas[-1]) for index, value in written]
        lines = [serializers.finite(serializers.plain(schemas[-1], value)) for value in consumed]
        self.check(with_avro(schemas, written), lines, lambda _: [avro_row(schemas[-1], value) for value in consumed])

    def check_protobuf(self):
        versions = [evolved_proto({"A": {}, "B": {}})]
        for _ in range(rng.randint(1, 3)):
            versions.append(evolved_proto(versions[-1]))
        texts = [proto_text(version) for version in versions]
        pools = [serializers.compiled({"t.proto": text}) for text in texts]
        data = tempfile.mkdtemp(dir=".")
        register(data, [{"subject": "t-value", "version": id, "id": id, "schema": text, "schemaType": "PROTOBUF"} for id, text in enumerate(texts, 1)])
        records, consumed = [], []
        for index in rng.choices(range(len(versions)), k=20):
            name = rng.choice("AAAB")
            payload = serializers.fill(serializers.new(pools[index], f"p.{name}"), 2).SerializeToString()
            prefix = struct.pack(">bibb", 0, index + 1, 2, 2 * list(versions[index]).index(name))
            records.append({"value": {"base64": base64.b64encode(prefix + payload).decode()}})
            consumed.append(serializers.new(pools[-1], f"p.{name}").FromString(payload))
        append(data, "t", records)
        lines = [json_format.MessageToDict(message, always_print_fields_with_no_presence=True) for message in consumed]
        self.check(data, lines, lambda of: [proto_row(message, of) for message in consumed])

    def test_records_and_tables_are_those_of_a_consumer_with_the_newest_schema(self):
        for seed, check in itertools.product(range(SEED * CASES, (SEED + 1) * CASES), [self.check_avro, self.check_protobuf]):
            with self.subTest(check.__name__, seed=seed):
                rng.seed(seed)
                check()


unittest.main()
