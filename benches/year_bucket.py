"""An S3 server with a backup of hourly runs, which has no summaries. It computes these files on request, and keeps uploads in memory.

Only readers of whole files notice that the checksums in the names of segments are random. It needs the package crc32c.
"""

import bisect
import functools
import heapq
import http.server
import itertools
import json
import random
import struct
import time
import urllib.parse
from collections import Counter
from collections.abc import Iterator

from crc32c import crc32c

TOPICS = {"orders": 24, "small": 1} | {f"t{number:02}": 25 for number in range(39)}
PARTITIONS = sorted(f"{topic}-{partition}" for topic, count in TOPICS.items() for partition in range(count))
# Each run adds one batch to each partition. It is too large to be merged with others.
RECORDS = 300
VALUE = b"v" * 990
RETAINED_RUNS = 168
HOUR_MS = 3_600_000
PAGE = 1000


def varint(number: int) -> bytes:
    rest = 2 * number if number >= 0 else -2 * number - 1
    digits = bytearray()
    while rest > 127:
        digits.append(rest & 127 | 128)
        rest >>= 7
    return bytes([*digits, rest])


@functools.cache
def records(count: int) -> bytes:
    bodies = (b"\0\0" + varint(delta) + varint(-1) + varint(len(VALUE)) + VALUE + b"\0" for delta in range(count))
    return b"".join(varint(len(body)) + body for body in bodies)


def batch(base: int, count: int, time_ms: int) -> bytes:
    checked = struct.pack(">hiqqqhii", 0, count - 1, time_ms, time_ms, -1, -1, -1, count) + records(count)
    return struct.pack(">qiibI", base, len(checked) + 9, 0, 2, crc32c(checked)) + checked


SEGMENT_BYTES = len(batch(0, RECORDS, 0))


class Year:
    """The files of the backup. Its last run is a few minutes old."""

    def __init__(self, runs: int) -> None:
        self.runs = runs
        self.last_ms = int(time.time() * 1000) - 300_000
        self.uploads = {"TOPICFS-BACKUP": b"This is a backup of Kafka topics. `topicfs backup --list` shows its runs.\n"}
        self.references: dict[tuple[str, int], dict[str, str | int]] = {}

    def time_of(self, run: int) -> int:
        return self.last_ms - (self.runs - run) * HOUR_MS

    def start_of(self, run: int) -> int:
        return max(0, run - RETAINED_RUNS) * RECORDS

    def segments(self, run: int) -> Iterator[tuple[str, str]]:
        bits = random.Random(run).getrandbits
        head = f"{(run - 1) * RECORDS:020}.{run * RECORDS}"
        newest = f"{self.time_of(run)}_{run * RECORDS - 1}"
        for partition in PARTITIONS:
            yield partition, f"{head}_{bits(32):08x}_{newest}_0_{bits(32)}_0_{bits(32):08x}_{bits(32):08x}.log"

    def document(self, kind: str, run: int) -> bytes:
        if kind == "inventory":
            facts = json.dumps({"records": RECORDS, "oldest": self.time_of(run), "largest": SEGMENT_BYTES, "codecs": 1})
            rest = f'"bytes":{SEGMENT_BYTES},"facts":{facts}'
            entries = (f'"{partition}@1":[{{"run":{run},"name":"{name}",{rest}}}]' for partition, name in self.segments(run))
            return f"{{{','.join(entries)}}}".encode()
        log = {"since_run": 1, "start": self.start_of(run), "end": run * RECORDS, "link": 0, "has_transactions": False, "small_segments": 0}
        text = json.dumps(log)
        topics = {}
        for topic, count in TOPICS.items():
            logs = ",".join(f'"{partition}":{text}' for partition in range(count))
            topics[topic] = f'{{"description":{{"partitions":{count}}},"logs":{{{logs}}},"commits":{{}}}}'
        current = ",".join(f'"{topic}":{text}' for topic, text in topics.items())
        return f'{{"current":{{{current}}},"former":[],"source_faults":[],"group_faults":[],"group_warnings":[]}}'.encode()

    def reference(self, kind: str, run: int) -> dict[str, str | int]:
        if (kind, run) not in self.references:
            content = self.document(kind, run)
            self.references[kind, run] = {"path": f"data/{run:08}/{kind}.0.json", "bytes": len(content), "crc32c": crc32c(content)}
        return self.references[kind, run]

    def manifest(self, run: int) -> bytes:
        lists = [self.reference("inventory", own) for own in range(max(1, run - RETAINED_RUNS + 1), run + 1)]
        figures = {"topics": len(TOPICS), "partitions": len(PARTITIONS), "groups": 0, "new_segments": len(PARTITIONS), "new_bytes": 0}
        fields = {
            "number": run,
            "time_ms": self.time_of(run),
            "first_run": 1,
            "check": {"time_ms": self.last_ms - HOUR_MS // 2, "files": run * len(PARTITIONS), "damaged_runs": []},
            "contents": {"topics": self.reference("topics", run), "inventories": lists},
            "summary": {"duration_ms": 1000, "faults": [], **figures},
        }
        text = json.dumps(fields)
        return f'{{"version":1,"crc32c":{crc32c(text.encode())},"run":{text}}}'.encode()

    def get(self, key: str) -> bytes | None:
        parts = key.split("/")
        run = int(parts[1][:8]) if len(parts) > 1 and parts[1][:8].isdigit() else 0
        if key in self.uploads or not 1 <= run <= self.runs:
            return self.uploads.get(key)
        if key.endswith(".log"):
            return batch((run - 1) * RECORDS, RECORDS, self.time_of(run))
        kind = parts[-1].removeprefix("copy-of-").split(".")[0]
        return self.document(kind, run) if kind in ("inventory", "topics") else self.manifest(run)

    def listing(self, first: str) -> Iterator[tuple[str, int]]:
        """Yields the keys from `first` on, with their sizes. Those of manifests are not used."""
        runs = range(1, self.runs + 1)
        data = runs[bisect.bisect_left(runs, first, key=lambda run: f"data/{run:08}/~") :]
        manifests = runs[bisect.bisect_left(runs, first, key=lambda run: f"runs/{run:08}.json") :]
        computed = itertools.chain(itertools.chain.from_iterable(map(self.directory, data)), ((f"runs/{run:08}.json", 1) for run in manifests))
        uploads = sorted((key, len(content)) for key, content in list(self.uploads.items()) if key >= first)
        return (entry for entry in heapq.merge(computed, uploads) if entry[0] >= first)

    def directory(self, run: int) -> list[tuple[str, int]]:
        files = {f"{partition}/{name}": SEGMENT_BYTES for partition, name in self.segments(run)}
        for kind, prefix in itertools.product(("inventory", "topics"), ("", "copy-of-")):
            files[f"{prefix}{kind}.0.json"] = int(self.reference(kind, run)["bytes"])
        return sorted((f"data/{run:08}/{name}", size) for name, size in (files | {"manifest.json": 1}).items())


class Bucket(http.server.ThreadingHTTPServer):
    """Has the backup at s3://year, and counts the requests and the downloaded bytes apart from those of segments."""

    request_queue_size = 256

    def __init__(self, address: tuple[str, int], year: Year) -> None:
        super().__init__(address, Handler)
        self.year = year
        self.delay_s = 0.0
        self.counts: Counter[str] = Counter()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Bucket

    def do_GET(self) -> None:
        query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        if "list-type" in query:
            return self.answer(200, self.page(query))
        content = self.server.year.get(self.key())
        if content is None:
            return self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")
        if "Range" not in self.headers:
            return self.answer(200, content)
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        self.answer(206, content[first : last + 1], f"bytes {first}-{last}/{len(content)}")

    def do_PUT(self) -> None:
        content = self.rfile.read(int(self.headers["Content-Length"]))
        if self.server.year.uploads.setdefault(self.key(), content) is not content:
            return self.answer(412, b"<Error><Code>PreconditionFailed</Code></Error>")
        self.answer(200, b"")

    def key(self) -> str:
        return urllib.parse.unquote(self.path.removeprefix("/year/"))

    def page(self, query: dict[str, str]) -> bytes:
        prefix = query.get("prefix", "")
        after = query.get("continuation-token") or query.get("start-after")
        listing = self.server.year.listing(max(prefix, f"{after}\0" if after else ""))
        entries = list(itertools.islice(itertools.takewhile(lambda entry: entry[0].startswith(prefix), listing), PAGE + 1))
        contents = "".join(f"<Contents><Key>{key}</Key><Size>{size}</Size></Contents>" for key, size in entries[:PAGE])
        token = f"<NextContinuationToken>{entries[PAGE - 1][0]}</NextContinuationToken>" if len(entries) > PAGE else ""
        return f"<ListBucketResult>{contents}<IsTruncated>{str(bool(token)).lower()}</IsTruncated>{token}</ListBucketResult>".encode()

    def answer(self, status: int, body: bytes, content_range: str = "") -> None:
        time.sleep(self.server.delay_s)
        if not self.path.endswith(".log"):
            self.server.counts.update(requests=1, bytes=len(body))
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        if content_range:
            self.send_header("Content-Range", content_range)
        self.end_headers()
        self.wfile.write(body)
