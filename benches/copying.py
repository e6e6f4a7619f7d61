#!/usr/bin/env python3
"""Measures `topicfs copy` beside a tuned `kcat -C | kcat -P`, on the loopback interface and at 40 ms.

  benches/copying.py DIR [ROUNDS [PATTERN...]]

The first run creates the broker's data in DIR. Each topic has two million records of 200 bytes, and is named CODEC-PARTITIONS. The two programs copy it in
turns, with an empty cache. At 40 ms both clusters are that far away, and the source's user has only the right READ. Patterns such as 'lz4-*' choose topics.
Each round adds 6 GB to DIR.

TOPICFS is the program (default `topicfs` in PATH). The ports are those of far.py.
"""

import fnmatch
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from delay_proxy import HOST, DelayProxy
from far import HERE, Route, broker, running_broker
from live import BOOT, LARGE_FETCHES, SOURCE, TOPICFS, TUNED_KCAT

RECORDS = 2_000_000
TOPICS = ["none-1", "none-24", "lz4-1", "lz4-24", "zstd-24", "gzip-24", "lz4-1000"]
ROUND_TRIP_S = 0.04
LOGIN = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanisms=PLAIN", "sasl.username=reader", "sasl.password=reader"]
# Large batches and queues make kcat faster. With Java's partitioner it keeps partitions, as the copy does.
TUNED_PRODUCER = ["linger.ms=50", "batch.num.messages=100000", "queue.buffering.max.messages=2000000", "partitioner=murmur2_random"]


def records_in(topic: str) -> int:
    rows = subprocess.run([TOPICFS, "cat", SOURCE, "topics.tsv"], capture_output=True, text=True, check=True).stdout.splitlines()
    return sum(int(row.split("\t")[3]) for row in rows if row.startswith(f"{topic}\t"))


def scripts(topic: str, source: Path, destination: str) -> dict[str, str]:
    codec, partitions = topic.split("-")
    consume = [*TUNED_KCAT, *(LARGE_FETCHES if partitions == "1" else []), "-F", str(source), "-C", "-e", "-K:", "-t", topic]
    produce = ["kcat", "-P", "-b", destination, "-z", codec, "-K:", "-t", f"{topic}-copy", *(f"-X{setting}" for setting in TUNED_PRODUCER)]
    copy = [TOPICFS, "copy", "--append", "-o", f"cache_dir={source.parent}/cache", str(source), topic, f"kafka://{destination}", f"{topic}-copy"]
    return {"kcat": f"{shlex.join(consume)} | {shlex.join(produce)}", "topicfs": f"XDG_STATE_HOME={shlex.quote(str(source.parent))} {shlex.join(copy)}"}


def run(directory: Path, topic: str, is_far: bool, client: str) -> tuple[float, int]:
    """Returns the seconds, and the peak memory of the largest process in MB."""
    ports = (Route.FAR_WITH_READ_ALONE, Route.FAR) if is_far else (Route.LOOPBACK, Route.LOOPBACK)
    with tempfile.TemporaryDirectory(dir=directory) as scratch:
        source, peak = Path(scratch, "source.conf"), Path(scratch, "peak")
        source.write_text("\n".join([f"bootstrap.servers={HOST}:{ports[0].value}", *(LOGIN if is_far else [])]) + "\n")
        script = scripts(topic, source, f"{HOST}:{ports[1].value}")[client]
        before, begun = records_in(f"{topic}-copy"), time.monotonic()
        done = subprocess.run(["time", "-f", "%M", "-o", peak, "bash", "-o", "pipefail", "-c", script], capture_output=True, text=True, check=False)
        seconds = time.monotonic() - begun
        if done.returncode != 0 or records_in(f"{topic}-copy") - before != RECORDS:
            sys.exit(f"{client} has not copied {topic}: {done.stderr}")
        return seconds, int(peak.read_text()) * 1024 // 1_000_000


def measure(directory: Path, rounds: int, topics: list[str]) -> None:
    for route in (Route.FAR, Route.FAR_WITH_READ_ALONE):
        DelayProxy(route.value, route.value - 1, ROUND_TRIP_S)
    for client in ("kcat", "topicfs"):
        # The broker compiles its code during the first copies.
        run(directory, "lz4-24", False, client)
    for topic in topics:
        for is_far in (False, True):
            kcat, ours = zip(*([run(directory, topic, is_far, client) for client in ("kcat", "topicfs")] for _ in range(rounds)), strict=True)
            theirs_s, ours_s = (statistics.median(seconds for seconds, _ in runs) for runs in (kcat, ours))
            place, peak = "40 ms" if is_far else "loopback", max(peak for _, peak in ours)
            print(f"{topic:9} {place:8} kcat {theirs_s:5.2f} s  topicfs {ours_s:5.2f} s  {theirs_s / ours_s:4.1f} x  {peak} MB", flush=True)


def main(directory: str, rounds: str = "3", *patterns: str) -> None:
    place = Path(directory).resolve()
    with running_broker(place) as is_new:
        if is_new:
            broker("java", HERE / "MakeCopy.java", BOOT, str(RECORDS), *TOPICS)
        measure(place, int(rounds), [topic for topic in TOPICS if any(fnmatch.fnmatch(topic, pattern) for pattern in patterns or ["*"])])


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
