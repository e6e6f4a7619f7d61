#!/usr/bin/env python3
"""Times whole topics as people read them: without options, with an empty cache, and into a pipe. The rivals are a tuned kcat, franz-go
and DuckDB.

  benches/make-data.sh DIR {kib,small,json-none,json-lz4,json-zstd}{,-x24} json-lz4-x1000 orders-{lz4,snappy,gzip}-x24
  benches/broker.sh start DIR
  benches/first_read.py DIR [ROUNDS [PATTERN]]

PATTERN chooses among the sets, as in 'json-*'. The jobs of a set run in turns, and must print the same number of bytes. The first run adds a backup
and an export to DIR, 10 GB. TOPICFS is the program (default `topicfs` in PATH). With TOPICFS_OLD, the commands of another one run too.
It needs Go, and this Python needs the package `duckdb`.
"""

import fnmatch
import functools
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from archives import metric, timed
from live import (
    BOOT,
    LARGE_FETCHES,
    SOURCE,
    TOPICFS,
    TUNED_KCAT,
    mounted,
    process_status,
    warm_up,
)

SETS = [name + width for width in ("", "-x24") for name in ("kib", "small", "json-none", "json-lz4", "json-zstd")] + ["json-lz4-x1000"]
# These sets compare the codecs, on records with many short fields.
CODEC_SETS = ["orders-lz4-x24", "orders-snappy-x24", "orders-gzip-x24"]
OLD = os.environ.get("TOPICFS_OLD")
RIVALS = {"kcat", "franz-go", "kcat -J", "DuckDB"}
FILTERED_SET = "json-lz4-x24"
KEYED_SET = "orders-lz4-x24"
FILTER = '.value.amount > 4990 and .value.currency == "USD"'
LOOPBACK_BYTES = Path("/sys/class/net/lo/statistics/rx_bytes")
# The time of starting Python is not counted.
DUCKDB = """
import duckdb, sys, time
begun = time.monotonic()
rows = duckdb.execute("select * from read_ndjson(?) where amount > 4990 and currency = 'USD'", sys.argv[1:]).fetchall()
print(time.monotonic() - begun, len(rows))
"""


class Result(NamedTuple):
    seconds: float
    peak_kib: int
    # The number that `wc` has printed.
    size: int


def piped(*command: str | Path, unit: str = "-c") -> Result:
    script = f"command time -f %M {shlex.join(map(str, command))} | wc {unit}"
    # Root uses XDG_CACHE_HOME only if no other user can write to its parents.
    with tempfile.TemporaryDirectory(dir=Path.home()) as cache:
        begun = time.monotonic()
        done = subprocess.run(["bash", "-o", "pipefail", "-c", script], env=os.environ | {"XDG_CACHE_HOME": cache}, capture_output=True, check=True)
        return Result(time.monotonic() - begun, int(done.stderr), int(done.stdout))


def kcat(topic: str, *flags: str) -> Result:
    # Large fetches slow kcat down on many partitions.
    tuning = LARGE_FETCHES[2:] if "-x" in topic else LARGE_FETCHES
    return piped(*TUNED_KCAT, *tuning, "-C", "-b", BOOT, "-t", topic, "-e", *flags)


def compare(topic: str, jobs: dict[str, Callable[[], Result]], rounds: int) -> list[int]:
    """Prints the speed of each job beside the fastest rival's. Returns the sizes of all outputs."""
    columns = list(zip(*([job() for job in jobs.values()] for _ in range(rounds)), strict=True))
    medians = [statistics.median(result.seconds for result in column) for column in columns]
    rival = min(seconds for name, seconds in zip(jobs, medians, strict=True) if name in RIVALS)
    for name, seconds, column in zip(jobs, medians, columns, strict=True):
        peak_mb = max(result.peak_kib for result in column) * 1024 // 1_000_000
        print(f"{topic:15} {name:22} {seconds:6.2f} s {rival / seconds:5.1f} x {peak_mb:5} MB", flush=True)
    return [result.size for column in columns for result in column]


def measure_values(directory: Path, topic: str, rounds: int) -> None:
    def in_mount(source: str | Path) -> Result:
        with mounted(directory, source) as (point, process):
            return piped("cat", f"{point}/{topic}/all/log")._replace(peak_kib=process_status(process, "VmHWM"))

    data = directory / "data"
    backup = directory / f"backup-{topic}"
    if not backup.exists():
        timed(TOPICFS, "backup", SOURCE, backup, topic)
    timed("cat", *data.glob(f"{topic}-[0-9]*/*.log"), *backup.rglob("*.log"))
    jobs = {
        "kcat": lambda: kcat(topic),
        "franz-go": lambda: piped(directory / "franz", BOOT, topic),
        "directory": lambda: piped(TOPICFS, "cat", data, topic),
        "backup": lambda: piped(TOPICFS, "cat", backup, topic),
        "cluster": lambda: piped(TOPICFS, "cat", SOURCE, topic),
        "mount of the directory": lambda: in_mount(data),
        "mount of the cluster": lambda: in_mount(SOURCE),
    }
    if OLD:
        sources = {"directory": str(data), "backup": str(backup), "cluster": SOURCE}
        jobs |= {f"old, {name}": functools.partial(piped, OLD, "cat", source, topic) for name, source in sources.items()}
    if len(set(compare(topic, jobs, rounds))) > 1:
        sys.exit(f"{topic}: the outputs differ")


def measure_jsonl(directory: Path, topic: str, rounds: int) -> None:
    cat = functools.partial(piped, TOPICFS, "cat", "--format", "jsonl")
    jobs = {"kcat -J": lambda: kcat(topic, "-J"), "jsonl, directory": lambda: cat(directory / "data", topic), "jsonl, cluster": lambda: cat(SOURCE, topic)}
    if OLD:
        old = functools.partial(piped, OLD, "cat", "--format", "jsonl")
        jobs |= {"old, jsonl, directory": lambda: old(directory / "data", topic), "old, jsonl, cluster": lambda: old(SOURCE, topic)}
    compare(topic, jobs, rounds)


def measure_filter(directory: Path, rounds: int) -> None:
    def duckdb() -> Result:
        done = subprocess.run(["time", "-f", "%M", sys.executable, "-c", DUCKDB, export], capture_output=True, check=True)
        seconds, rows = done.stdout.split()[-2:]
        return Result(float(seconds), int(done.stderr), int(rows))

    export = directory / "export.json"
    if not export.exists():
        with export.open("wb") as out:
            subprocess.run([TOPICFS, "cat", directory / "data", FILTERED_SET], stdout=out, check=True)
    timed("cat", export)
    jobs = {"DuckDB": duckdb, "--where": lambda: piped(TOPICFS, "cat", "--where", FILTER, directory / "data", FILTERED_SET, unit="-l")}
    if len(set(compare(FILTERED_SET, jobs, rounds))) > 1:
        sys.exit("DuckDB finds other records")


def measure_tail(directory: Path, topic: str) -> None:
    for name, source, counter in [("directory", directory / "data", "source_read"), ("cluster", SOURCE, "cluster_received")]:
        with mounted(directory, source) as (point, _):
            seconds = piped("tail", "-n", "3", f"{point}/{topic}/0/log").seconds
            print(f"{topic:15} {'tail, ' + name:22} {seconds:6.2f} s, reads {metric(Path(point), f'{counter}_bytes_total') / 1e6:.2f} MB")


def measure_keys(directory: Path, topic: str, rounds: int) -> None:
    """Searches the cluster for one key after the other. Only the first search has no index, and none has cached records."""

    def search(cache: str, *words: str) -> tuple[float, int]:
        before = int(LOOPBACK_BYTES.read_text())
        seconds = piped(TOPICFS, "cat", "-o", f"cache_dir={cache}", SOURCE, *words).seconds
        return seconds, int(LOOPBACK_BYTES.read_text()) - before

    def in_turns() -> list[tuple[float, int]]:
        with tempfile.TemporaryDirectory(dir=directory) as cache:
            return [search(cache, *words) for words in searches.values()]

    searches = {
        "--key, cache=off": [topic, "--key", "user-1", "-o", "cache=off"],
        "first --key": [topic, "--key", "user-1"],
        "second --key": [topic, "--key", "user-2"],
        "then by-key": [f"{topic}/by-key/user-3.txt"],
    }
    for name, column in zip(searches, zip(*(in_turns() for _ in range(rounds)), strict=True), strict=True):
        seconds, downloaded = map(statistics.median, zip(*column, strict=True))
        print(f"{topic:15} {name:22} {seconds:6.2f} s, downloads {downloaded / 1e6:.2f} MB", flush=True)


def main(directory: Path, rounds: str = "5", pattern: str = "*") -> None:
    subprocess.run(["go", "build", "-C", Path(__file__).parent / "franz", "-buildvcs=false", "-o", directory / "franz"], check=True)
    topics = fnmatch.filter(SETS + CODEC_SETS, pattern)
    warm_up(directory, topics[0])
    for topic in topics:
        measure_values(directory, topic, int(rounds))
        if topic in SETS:
            measure_jsonl(directory, topic, int(rounds))
        if topic == SETS[0]:
            measure_tail(directory, topic)
        if topic == KEYED_SET:
            measure_keys(directory, topic, int(rounds))
        if topic == FILTERED_SET:
            measure_filter(directory, int(rounds))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve(), *sys.argv[2:])
