#!/usr/bin/env python3
"""Generates the table of record types: ./make.py 4.4.0 > table.txt

The data comes from the message schemas in Kafka's published jars, which Maven downloads. mod.rs describes the format of the table.
"""

import json
import pathlib
import re
import subprocess
import sys
import tempfile
import zipfile

# For each topic or protocol: the jar, and the schemas in it.
SOURCES = [
    ("offsets", "kafka-group-coordinator", r"common/message/.*\.json"),
    ("transactions", "kafka-transaction-coordinator", r"common/message/.*\.json"),
    ("share", "kafka-share-coordinator", r"common/message/.*\.json"),
    ("metadata", "kafka-metadata", r"common/metadata/.*\.json"),
    ("remote", "kafka-storage", r"message/Remote.*\.json"),
    ("consumer", "kafka-clients", r"common/message/ConsumerProtocol.*\.json"),
    ("answer", "kafka-clients", r"common/message/StreamsGroupDescribeResponse\.json"),
]


def schemas(jar, pattern):
    """Reads the schemas in a jar. They are JSON with comments."""
    with zipfile.ZipFile(jar) as archive:
        for name in archive.namelist():
            if re.fullmatch(pattern, name):
                text = archive.read(name).decode()
                yield json.loads(re.sub(r"^\s*//.*$", "", text, flags=re.M))


def versions(text):
    """Returns the first and the last version of `3+`, `1` or `0-4`. The last one is empty if the range is open."""
    if text in (None, "none"):
        return None
    if text.endswith("+"):
        return text[:-1] + "-"
    return text if "-" in text else f"{text}-{text}"


def fields(struct, common, depth):
    for field in struct["fields"]:
        kind = field["type"]
        element = kind.removeprefix("[]")
        inner = field if "fields" in field else common.get(element)
        if inner:
            kind = kind.replace(element, "{}")
        name = field["name"][0].lower() + field["name"][1:]
        words = [name, kind, versions(field.get("versions", field.get("taggedVersions")))]
        if nullable := versions(field.get("nullableVersions")):
            words.append(f"null:{nullable}")
        if tagged := versions(field.get("taggedVersions")):
            words.append(f"tag:{field['tag']}:{tagged}")
            # The text "null" means null. Like Kafka's generator, this ignores a null without quotes.
            default = field.get("default")
            words.append(f"default:{'' if default is None else default}")
        print(" " * depth + " ".join(words))
        if inner:
            fields(inner, common, depth + 1)


def schema_lines(group, schema):
    kind = {"coordinator-key": "key", "coordinator-value": "value"}.get(schema["type"], "value")
    number = schema.get("apiKey", -1)
    name = re.sub(r"(Key|Value|Record)$", "", schema["name"])
    flexible = versions(schema["flexibleVersions"]) or "-"
    print(f"{group} {kind} {number} {name} {versions(schema['validVersions'])} {flexible}")
    fields(schema, {struct["name"]: struct for struct in schema.get("commonStructs", [])}, 1)


def main():
    version = sys.argv[1]
    print(f"# Made by make.py from the schemas of Kafka {version}.")
    with tempfile.TemporaryDirectory() as directory:
        for group, jar, pattern in SOURCES:
            artifact = f"org.apache.kafka:{jar}:{version}"
            command = ["mvn", "-q", "-B", "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={directory}"]
            subprocess.run(command, check=True, stdout=sys.stderr)
            found = list(schemas(pathlib.Path(directory, f"{jar}-{version}.jar"), pattern))
            for schema in sorted(found, key=lambda schema: (schema.get("apiKey", -1), schema["name"])):
                schema_lines(group, schema)


if __name__ == "__main__":
    main()
