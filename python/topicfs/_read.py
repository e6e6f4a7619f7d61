"""Reads a topic on one machine."""

import datetime
import json
import os
import time
import warnings
from collections.abc import Mapping, Sequence

import pyarrow as pa

from topicfs._client import Settings, client_file, has_secret
from topicfs._process import Process, TopicfsError, TopicfsWarning
from topicfs._reader import Reader
from topicfs._types import to_json

Bound = int | str | datetime.date | datetime.timedelta
Options = Mapping[str, str | int | os.PathLike[str]]


def read(
    source: str | os.PathLike[str] | Settings,
    topic: str | Sequence[str],
    *,
    start: Bound | None = None,
    end: Bound | None = None,
    where: str | None = None,
    committed: bool | None = None,
    decode: bool = False,
    schema: pa.Schema | pa.DataType | None = None,
    key_schema: pa.Schema | pa.DataType | None = None,
    options: Options | None = None,
) -> pa.RecordBatchReader:
    """Returns the records of a topic as a stream, with the columns of Spark's Kafka source.

    Args:
        source: As for the command: `kafka://host:9092`, a client's file, a directory, a tar file or `s3://bucket/prefix`.
            Or the settings of a client, as the dict that confluent-kafka takes.
        topic: A topic, a partition such as `orders/3`, or any file of records such as `customers/table`.
        start: The first offset or time, or any value of `--from`. A time without a zone has that of the topic, by default UTC.
            A `timedelta` means that long ago.
        end: The offset or time before which the records end.
        where: A filter of jq, such as `.value.total > 100`.
        committed: `False` adds the records of aborted and open transactions, which are left out by default.
        decode: Gives keys and values the types of their schemas. Without a schema they are text.
        schema: The type of the values, for plain JSON or in place of their schemas.
        key_schema: The same for keys.
        options: The options of `-o`, such as `{"key": "long"}` or `{"reader_schema": "latest"}`.

    Raises:
        TopicfsError: If the source can't be opened. Reading raises it if records are missing, and for a second reading.
    """
    if "timezone" not in (options or {}):
        _warn_unless_utc(start)
        _warn_unless_utc(end)
    words = ["--format=arrow"]
    words += flags({"from": _bound(start), "to": _bound(end), "where": where})
    words += [*isolation(committed), *flags({"decoded": decode})]
    words += [f"-o{_option(name, value)}" for name, value in (options or {}).items()]
    topics = [topic] if isinstance(topic, str) else topic
    client = None
    if isinstance(source, Mapping):
        client = client_file(source)
        source = client.address
    words += ["--", os.fspath(source), *topics]
    given = {"key": key_schema, "value": schema}
    types = {name: to_json(of) for name, of in given.items() if of is not None}
    return Reader(Process("cat", words, {"--types": json.dumps(types)}, client))


def isolation(committed: bool | None) -> list[str]:
    """Returns the words that choose an isolation level. `None` leaves that to the options."""
    return {None: [], True: ["--committed"], False: ["-oisolation=read_uncommitted"]}[committed]


def flags(values: Mapping[str, str | bool | None]) -> list[str]:
    """Returns the words for the flags that are set."""
    return [
        f"--{name}" if value is True else f"--{name}={value}"
        for name, value in values.items()
        if value is not None and value is not False
    ]


def _warn_unless_utc(bound: Bound | None) -> None:
    """`datetime.now()` is a local time without a zone. The records of another hour would look plausible."""
    if not isinstance(bound, datetime.datetime) or bound.utcoffset() is not None:
        return
    if time.timezone or time.altzone:
        text = f"{bound} has no zone, so it is UTC unless the topic has a timezone; astimezone() makes it local"
        warnings.warn(text, TopicfsWarning, stacklevel=3)


def _bound(bound: Bound | None) -> str | None:
    if isinstance(bound, datetime.timedelta):
        # People write an hour ago with either sign.
        bound = datetime.datetime.now(datetime.UTC) - abs(bound)
    if isinstance(bound, datetime.datetime):
        # Adding to a local time would forget whether it is in the repeated hour at the end of summer time.
        if bound.utcoffset() is not None:
            bound = bound.astimezone(datetime.UTC)
        # Timestamps are milliseconds, and the first one at or after the bound counts.
        rest = datetime.timedelta(microseconds=-bound.microsecond % 1000)
        return (bound + rest).isoformat(timespec="milliseconds")
    return None if bound is None else str(bound)


def _option(name: str, value: str | int | os.PathLike[str]) -> str:
    text = str(value).lower() if isinstance(value, int) else os.fspath(value)
    # The command would refuse it too, but only after its command line has shown the secret.
    if has_secret(name, text):
        raise TopicfsError(f"the option {name} has a secret; give the client's settings as a dict in place of the source")
    escaped = text.replace("\\", "\\\\").replace(",", "\\,")
    return f"{name}={escaped}"
