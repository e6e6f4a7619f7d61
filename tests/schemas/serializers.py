"""Writes seeded random schemas and values with Confluent's serializers, and says what independent libraries read.

serializers.py make SEED COUNT   prints one record of JSON on each line: those of `_schemas`, and those of COUNT topics of each language
serializers.py check FILE        compares the values in `.jsonl` from standard input with those in FILE from `make`
"""

import base64
import datetime
import decimal
import io
import json
import math
import os
import random
import struct
import sys
import tempfile
import uuid

import fastavro
import grpc_tools
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    json_format,
    message_factory,
)
from grpc_tools import protoc

VALUES = 12
UTC = datetime.UTC
decimal.getcontext().prec = 100
rng = random.Random()


def text():
    return "".join(rng.choice('ab ,"\\\n\t\x00\x1b\x7f\x9bé€😀') for _ in range(rng.choice([0, 1, 3, 20])))


def integer(bits, signed=True):
    low, high = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) if signed else (0, 2**bits - 1)
    return rng.choice([0, 1, low, high, rng.randint(low, high), rng.randint(max(low, -200), 200)])


def real(form):
    edges = [0.0, 1.0, 0.1, -2.5e-7, 1e21, math.inf, -math.inf, math.nan]
    number = rng.choice(edges + [rng.uniform(-1e4, 1e4)] * 4)
    return struct.unpack(form, struct.pack(form, number))[0]


def moment(micros):
    day = datetime.datetime(rng.choice([1, 1899, 1969, 1970, 2026, 9999]), rng.randint(1, 12), rng.randint(1, 28), tzinfo=UTC)
    return day + datetime.timedelta(seconds=rng.randrange(86400), microseconds=rng.randrange(0, 10**6, micros))


# ---------------------------------------------------------------- Avro

LOGICAL = [
    ("int", "date"),
    ("int", "time-millis"),
    ("long", "time-micros"),
    ("long", "timestamp-millis"),
    ("long", "timestamp-micros"),
    ("long", "local-timestamp-millis"),
    ("long", "local-timestamp-micros"),
    ("string", "uuid"),
]


def avro_type(depth, names):
    kind = rng.choice(["primitive"] * 3 + ["logical"] * 2 + ["decimal", "enum", "fixed"] + ["record", "array", "map", "union"] * (depth < 4))
    name = f"T{len(names)}"
    names.append(name)
    if kind == "primitive":
        return rng.choice(["boolean", "int", "long", "float", "double", "bytes", "string"])
    if kind == "logical":
        return dict(zip(["type", "logicalType"], rng.choice(LOGICAL)))
    if kind == "decimal":
        precision = rng.choice([1, 9, 18, 38, 60])
        base = rng.choice([{"type": "bytes"}, {"type": "fixed", "name": name, "size": precision // 2 + 1}])
        return base | {"logicalType": "decimal", "precision": precision, "scale": rng.randint(0, precision)}
    if kind == "enum":
        return {"type": "enum", "name": name, "symbols": ["A", "B", "C"]}
    if kind == "fixed":
        return {"type": "fixed", "name": name, "size": rng.randint(1, 5)}
    if kind == "record":
        fields = [{"name": f"f{i}", "type": avro_type(depth + 1, names)} for i in range(rng.randint(1, 5))]
        return {"type": "record", "name": name, "namespace": rng.choice(["a", "a.b"]), "fields": fields}
    inner = avro_type(depth + 1, names)
    if kind == "union":
        # Plain JSON can tell these branches apart.
        branches = inner if isinstance(inner, list) else ["null", inner] + ["boolean"] * (inner != "boolean" and rng.random() < 0.3)
        return rng.sample(branches, k=len(branches))
    return {"type": kind, "items" if kind == "array" else "values": inner}


def unscaled(precision):
    edges = [number for number in (0, -1, 127, 128, -129, 10**precision - 1) if abs(number) < 10**precision]
    return rng.choice(edges + [rng.randint(1 - 10**precision, 10**precision - 1)] * 4)


def avro_value(schema):
    if isinstance(schema, list):
        return avro_value(rng.choice(schema))
    schema = schema if isinstance(schema, dict) else {"type": schema}
    logical = schema.get("logicalType", "")
    at = moment(1000 if logical.endswith("millis") else 1)
    makers = {
        "decimal": lambda: decimal.Decimal(unscaled(schema["precision"])).scaleb(-schema["scale"]),
        "date": at.date,
        "time": at.time,
        "timestamp": lambda: at,
        "local-timestamp": lambda: at.replace(tzinfo=None),
        "uuid": lambda: uuid.UUID(int=rng.getrandbits(128)),
        "null": lambda: None,
        "boolean": lambda: rng.random() < 0.5,
        "int": lambda: integer(32),
        "long": lambda: integer(64),
        "float": lambda: real("f"),
        "double": lambda: real("d"),
        "bytes": lambda: rng.randbytes(rng.randint(0, 6)),
        "string": text,
        "enum": lambda: rng.choice(schema["symbols"]),
        "fixed": lambda: rng.randbytes(schema["size"]),
        "record": lambda: {field["name"]: avro_value(field["type"]) for field in schema["fields"]},
        "array": lambda: [avro_value(schema["items"]) for _ in range(rng.randint(0, 3))],
        "map": lambda: {text(): avro_value(schema["values"]) for _ in range(rng.randint(0, 3))},
    }
    return makers[logical.removesuffix("-millis").removesuffix("-micros") or schema["type"]]()


def plain(schema, value):
    """Returns the plain JSON of a value that fastavro has read."""
    if isinstance(schema, list):
        others = [branch for branch in schema if branch not in ("null", "boolean")]
        return value if value is None or isinstance(value, bool) else plain(others[0], value)
    schema = schema if isinstance(schema, dict) else {"type": schema}
    if isinstance(value, (datetime.datetime, datetime.time)):
        return value.isoformat(timespec="milliseconds" if "millis" in schema["logicalType"] else "microseconds").replace("+00:00", "Z")
    if isinstance(value, decimal.Decimal):
        return f"{value:.{schema['scale']}f}"
    if isinstance(value, (datetime.date, uuid.UUID)):
        return str(value)
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if schema["type"] == "record":
        return {field["name"]: plain(field["type"], value[field["name"]]) for field in schema["fields"]}
    if schema["type"] == "array":
        return [plain(schema["items"], item) for item in value]
    if schema["type"] == "map":
        return {key: plain(schema["values"], item) for key, item in value.items()}
    return value


def finite(value):
    """Python writes NaN and infinity without the quotes that JSON needs."""
    return json.loads(json.dumps(value), parse_constant=str)


def avro_topic(registry, topic):
    """Two versions of a schema, the second with a reference."""
    names = []
    shared = {"type": "record", "name": "Shared", "namespace": topic, "fields": [{"name": "x", "type": avro_type(3, names)}]}
    registry.register_schema(f"{topic}-shared", Schema(json.dumps(shared), "AVRO"))
    fields = [{"name": f"f{i}", "type": avro_type(0, names)} for i in range(rng.randint(1, 8))]
    for version in (1, 2):
        whole = {"type": "record", "name": "Top", "fields": fields + [{"name": "shared", "type": shared}] * (version - 1)}
        referring = whole | {"fields": fields + [{"name": "shared", "type": f"{topic}.Shared"}] * (version - 1)}
        references = [SchemaReference(f"{topic}.Shared", f"{topic}-shared", 1)] * (version - 1)
        conf = {"schema.id.serializer": header_schema_id_serializer} if rng.random() < 0.3 else {}
        serializer = AvroSerializer(registry, Schema(json.dumps(referring), "AVRO", references), conf=conf)
        for _ in range(VALUES // 2):
            context = SerializationContext(topic, MessageField.VALUE, [])
            data = serializer(avro_value(whole), context)
            value, tagged = fastavro.schemaless_reader(io.BytesIO(data[0 if conf else 5 :]), whole), io.StringIO()
            fastavro.json_writer(tagged, whole, [value])
            yield context, data, {"plain": finite(plain(whole, value)), "tagged": finite(json.loads(tagged.getvalue()))}


# ---------------------------------------------------------------- Protobuf

INTEGERS = ["int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32", "sfixed64"]
KNOWN = {
    "timestamp": ["Timestamp"],
    "duration": ["Duration"],
    "wrappers": ["StringValue", "Int64Value", "FloatValue", "BoolValue"],
    "struct": ["Struct"],
    "any": ["Any"],
    "empty": ["Empty"],
    "field_mask": ["FieldMask"],
}


def proto_message(name, types, depth, is_proto2):
    nested = [proto_message(f"{name}N{i}", types, depth + 1, is_proto2) for i in range(rng.randint(0, 2 - depth))]
    lines, scalars = [], INTEGERS + ["bool", "string", "bytes", "float", "double", "Color"] * 2
    for number in rng.sample(range(1, 3000), rng.randint(1, 7)):
        kind = rng.choice(scalars + types + [f"{name}N{i}" for i in range(len(nested))] + [name])
        field = f"{kind} some_field_{number} = {number};"
        forms = [f"optional {field}", f"repeated {field}", f"oneof choice{number} {{ {field} }}", f"optional {field}" if is_proto2 else field]
        forms.append(f"map<{rng.choice(['string', 'int32', 'uint64', 'bool'])}, {kind}> some_field_{number} = {number};")
        lines.append(rng.choice(forms))
    return f"message {name} {{\n" + "\n".join(nested + lines) + "\n}"


def proto_scalar(field):
    kind = descriptor_pb2.FieldDescriptorProto.Type.Name(field.type).removeprefix("TYPE_").lower()
    if kind in INTEGERS:
        return integer(int(kind[-2:]), signed=not kind.startswith(("u", "f")))
    makers = {"bool": lambda: rng.random() < 0.5, "string": text, "float": lambda: real("f"), "double": lambda: real("d")}
    return (makers | {"bytes": lambda: rng.randbytes(rng.randint(0, 5)), "enum": lambda: rng.choice([0, 1, 5])})[kind]()


def fill(message, depth):
    message.SetInParent()
    special = {
        "Timestamp": lambda: message.FromDatetime(moment(rng.choice([1, 1000, 10**6]))),
        "Duration": lambda: message.FromNanoseconds(integer(60)),
        "Struct": lambda: message.update({text(): [1.5, None, {"a": True}], "b": text()}),
        "FieldMask": lambda: message.paths.extend(["some_field", "a.b"]),
        "Any": lambda: message.Pack(fill(new(message.DESCRIPTOR.file.pool, rng.choice(["lib.Shared", "google.protobuf.Duration"])), 3)),
    }
    if message.DESCRIPTOR.name in special:
        special[message.DESCRIPTOR.name]()
        return message
    for field in message.DESCRIPTOR.fields:
        own = getattr(message, field.name)
        for _ in range(rng.randint(0, 2) if depth < 4 else 0):
            if field.message_type and field.message_type.GetOptions().map_entry:
                key, value = field.message_type.fields
                fill(own[proto_scalar(key)], depth + 1) if value.message_type else own.update({proto_scalar(key): proto_scalar(value)})
            elif field.message_type:
                fill(own.add() if field.is_repeated else own, depth + 1)
            else:
                own.append(proto_scalar(field)) if field.is_repeated else setattr(message, field.name, proto_scalar(field))
    return message


def new(pool, name):
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))()


def compiled(sources):
    """Returns the descriptors that protoc makes."""
    with tempfile.TemporaryDirectory() as directory:
        for name, source in sources.items():
            with open(f"{directory}/{name}", "w") as file:
                file.write(source)
        google = os.path.join(os.path.dirname(grpc_tools.__file__), "_proto")
        assert protoc.main(["", f"-I{directory}", f"-I{google}", "--include_imports", f"-o{directory}/set", *sources]) == 0
        with open(f"{directory}/set", "rb") as file:
            files = descriptor_pb2.FileDescriptorSet.FromString(file.read()).file
    pool = descriptor_pool.DescriptorPool()
    for file in files:
        pool.Add(file)
    return pool


def protobuf_topic(registry, topic, texts):
    is_proto2 = rng.random() < 0.25
    imports = "".join(f'import "google/protobuf/{name}.proto";\n' for name in KNOWN)
    types = ["lib.Shared"] * 3 + [f"google.protobuf.{name}" for names in KNOWN.values() for name in names]
    messages = [proto_message(f"M{i}", types, 0, is_proto2) for i in range(rng.randint(1, 3))]
    sources = {
        "lib.proto": 'syntax = "proto3"; package lib; message Shared { sint64 big_number = 1; repeated string words = 2; }',
        f"{topic}.proto": f'syntax = "proto{2 if is_proto2 else 3}"; package {topic};\nimport "lib.proto";\n{imports}'
        + "enum Color { RED = 0; GREEN = 1; BLUE = 5; }\n"
        + "\n".join(messages),
    }
    pool = compiled(sources)
    # A real registry stores the text of a schema, and the mock what the serializer has sent.
    if rng.random() < 0.7:
        texts |= {base64.b64encode(pool.FindFileByName(name).serialized_pb).decode(): source for name, source in sources.items()}
    kinds = list(pool.FindFileByName(f"{topic}.proto").message_types_by_name.values())
    for kind in kinds:
        kinds += [nested for nested in kind.nested_types if not nested.GetOptions().map_entry]
    for _ in range(VALUES):
        message, context = fill(new(pool, rng.choice(kinds).full_name), 0), SerializationContext(topic, MessageField.VALUE, [])
        conf = {"schema.id.serializer": header_schema_id_serializer} if rng.random() < 0.3 else {}
        data = ProtobufSerializer(type(message), registry, conf)(message, context)
        expected = json_format.MessageToDict(message, always_print_fields_with_no_presence=True, descriptor_pool=pool)
        framing = len(data) - message.ByteSize()
        yield context, data, {"plain": expected, "tagged": expected, "message": message.DESCRIPTOR.full_name, "sources": sources, "framing": framing}


def json_topic(registry, topic):
    serializer = JSONSerializer(json.dumps({"title": topic, "type": "object"}), registry)
    context, value = SerializationContext(topic, MessageField.VALUE, []), {text(): [integer(64), text(), None]}
    yield context, serializer(value, context), {"plain": value, "tagged": value}


# ---------------------------------------------------------------- commands


def make(seed, count):
    rng.seed(seed)
    registry, texts = SchemaRegistryClient.new_client({"url": "mock://random"}), {}
    for i in range(count):
        topics = [avro_topic(registry, f"avro{i}"), protobuf_topic(registry, f"proto{i}", texts), json_topic(registry, f"json{i}")]
        for context, data, expected in (record for topic in topics for record in topic):
            headers = [[name, base64.b64encode(value).decode()] for name, value in context.headers]
            print(json.dumps({"topic": context.topic, "value": base64.b64encode(data).decode(), "headers": headers} | expected))
    for subject in sorted(registry.get_subjects()):
        for version in registry.get_versions(subject):
            found = registry.get_version(subject, version)
            references = [reference.to_dict() for reference in found.schema.references or []]
            stored = {"subject": subject, "version": version, "id": found.schema_id, "guid": found.guid, "references": references}
            schema = {"schemaType": found.schema.schema_type, "schema": texts.get(found.schema.schema_str, found.schema.schema_str)}
            print(json.dumps({"topic": "_schemas", "version": stored | schema}))


def check(path):
    """Avro and the framing must have the serializer's bytes. The order of Protobuf's map entries is free."""
    with open(path) as file:
        made = sorted((line for line in map(json.loads, file) if "value" in line), key=lambda line: line["topic"])
    lines, pools = [json.loads(line) for line in sys.stdin], {}
    assert len(lines) == len(made), (len(lines), len(made))
    for line, original in zip(lines, made):
        data, expected = base64.b64decode(line["value"]["base64"]), base64.b64decode(original["value"])
        if "message" in original:
            pool = pools.get(original["topic"]) or pools.setdefault(original["topic"], compiled(original["sources"]))
            message = new(pool, original["message"]).FromString(data[original["framing"] :])
            read = json_format.MessageToDict(message, always_print_fields_with_no_presence=True, descriptor_pool=pool)
            assert read == original["plain"] and data[: original["framing"]] == expected[: original["framing"]], (read, original)
        elif original["topic"].startswith("json"):
            assert data[:5] == expected[:5] and json.loads(data[5:]) == original["plain"], (data, expected)
        else:
            assert data == expected, (original["topic"], line["offset"], data, expected)
    print(len(lines))


if __name__ == "__main__":
    make(int(sys.argv[2]), int(sys.argv[3])) if sys.argv[1] == "make" else check(sys.argv[2])
