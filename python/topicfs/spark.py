"""The data source `topicfs` for PySpark 4. The driver plans splits, and each task reads one.

Filters are not pushed down, since Spark reuses a narrowed plan for later queries. Options choose the ranges instead.
"""

import inspect
import json
import os
import re
import warnings
from collections.abc import Iterator, MutableMapping, Sequence
from typing import Any

import pyarrow as pa
from pyspark.sql.datasource import DataSource, DataSourceReader, InputPartition
from pyspark.sql.pandas.types import from_arrow_schema, to_arrow_schema
from pyspark.sql.types import StructType

from topicfs._process import Process, TopicfsWarning
from topicfs._read import flags, isolation
from topicfs._reader import Reader
from topicfs._types import to_json

_STORED_COLUMNS = (
    "key binary, value binary, topic string, partition int, offset long, timestamp timestamp, "
    "timestampType int, headers array<struct<key: string, value: binary>>"
)
_OPTIONS = [
    "source",
    "topic",
    "partitions",
    "start",
    "end",
    "where",
    "committed",
    "decode",
    "size",
    "options",
]
_MAX_PARTITIONS = 100_000
# Before Spark 4.2, timestamps are always in UTC.
_UTC: dict[str, Any] = {"timezone": "UTC"} if "timezone" in inspect.signature(to_arrow_schema).parameters else {}


class TopicfsSource(DataSource):
    """Reads topics from a backup, a tiered store or any other source. docs/python.md lists the options."""

    def __init__(self, options: MutableMapping[str, str]) -> None:
        super().__init__(options)
        # An ignored `startingOffsets` would give other rows without a word.
        if unknown := [name for name in options if name.lower() not in _OPTIONS]:
            known = ", ".join(_OPTIONS)
            raise ValueError(f"topicfs has no option {unknown[0]}; it has {known}")
        if "source" not in options or "topic" not in options:
            raise ValueError("topicfs needs the options source and topic")
        for name in ("start", "end"):
            # Spark has turned a `timedelta` into this text.
            if re.fullmatch(r"\d\d?:\d\d:\d\d", options.get(name, "")):
                warnings.warn(f"{name}={options[name]} is a time of day; an hour ago is last-1h", TopicfsWarning, stacklevel=2)
        self._source = _absolute(options["source"])
        self._names = _names(options["topic"], options.get("partitions"))
        self._common = [f"-o{options['options']}"] if options.get("options") else []
        self._range = flags({"from": options.get("start"), "to": options.get("end")})
        self._filter = flags({"where": options.get("where")})
        self._types: str | None = None

    @classmethod
    def name(cls) -> str:
        return "topicfs"

    def schema(self) -> StructType | str:
        if not self._is_set("decode"):
            return _STORED_COLUMNS
        words = ["--format=arrow", "--decoded", *self._range, *self._filter]
        with Reader(Process("cat", [*words, *self._selection()], {})) as reader:
            schema = reader.schema
        self._types = (schema.metadata or {})[b"topicfs.types"].decode()
        columns = pa.schema(_field_for_spark(field) for field in schema)
        return from_arrow_schema(columns, prefer_timestamp_ntz=True)

    def reader(self, schema: StructType) -> DataSourceReader:
        columns = to_arrow_schema(schema, **_UTC)
        # The schema is the user's own, or that of the stored bytes.
        types = self._types or json.dumps(
            {one.name: to_json(one.type) for one in columns if one.name in ("key", "value")}
        )
        committed = self._is_set("committed") if "committed" in self.options else None
        size = flags({"size": self.options.get("size")})
        planning = [*size, *isolation(committed), *self._range, *self._selection()]
        reading = ["--format=arrow", *self._filter, *self._common, "--", self._source]
        return _Reader(planning, reading, types, columns)

    def _selection(self) -> list[str]:
        return [*self._common, "--", self._source, *self._names]

    def _is_set(self, option: str) -> bool:
        value = self.options.get(option, "false").lower()
        if value not in ("true", "false"):
            raise ValueError(f"the option {option} is true or false, not {value}")
        return value == "true"


class _Reader(DataSourceReader):
    def __init__(
        self, planning: list[str], reading: list[str], types: str, columns: pa.Schema
    ) -> None:
        self._planning = planning
        self._reading = reading
        self._types = types
        self._columns = columns

    def partitions(self) -> Sequence[InputPartition]:
        lines = Process("splits", self._planning, {}).lines()
        return [InputPartition(line) for line in lines]

    def read(self, partition: InputPartition | None) -> Iterator[pa.RecordBatch]:
        # Without any split, Spark still runs one task.
        if partition is None or partition.value is None:
            return
        long_flags = {"--split": partition.value, "--types": self._types}
        for batch in Reader(Process("cat", self._reading, long_flags)):
            yield batch.select(self._columns.names).cast(self._columns)


def _absolute(source: str) -> str:
    """Executors have other working directories."""
    if source.startswith(("kafka://", "@")):
        return source
    parts = source.split(",")
    return ",".join(part if "://" in part else os.path.abspath(part) for part in parts)


def _names(topics: str, partitions: str | None) -> list[str]:
    """Returns `orders/0` and `orders/1` for `orders` and `0-1`."""
    names = list(dict.fromkeys(name.strip() for name in topics.split(",")))
    if partitions is None:
        return names
    numbers: set[int] = set()
    for part in partitions.split(","):
        found = re.fullmatch(r"(\d+)(?:-(\d+))?", part.strip())
        own = range(int(found[1]), int(found[2] or found[1]) + 1) if found else range(0)
        if not own or own[-1] >= _MAX_PARTITIONS:
            raise ValueError(f"partitions: expected a list such as 0,4-7, not {partitions}")
        numbers.update(own)
    return [f"{name}/{number}" for name in names for number in sorted(numbers)]


def _field_for_spark(field: pa.Field[pa.DataType]) -> pa.Field[pa.DataType]:
    return field.with_type(_type_for_spark(field.type))


def _type_for_spark(of: pa.DataType) -> pa.DataType:
    """Replaces each type that Spark lacks by one that holds all of its values."""
    match of:
        case pa.StructType():
            return pa.struct(_field_for_spark(field) for field in of)
        case pa.MapType():
            return pa.map_(_type_for_spark(of.key_type), _type_for_spark(of.item_type))
        case pa.ListType():
            return pa.list_(_type_for_spark(of.value_type))
        case pa.TimestampType():
            return pa.int64() if of.unit == "ns" else pa.timestamp("us", of.tz)
        case pa.Time32Type() | pa.Time64Type():
            return pa.string()
        case pa.Decimal256Type():
            return pa.string()
    if of == pa.uint64():
        return pa.decimal128(20, 0)
    return pa.int64() if pa.types.is_unsigned_integer(of) else of
