#!/usr/bin/env python3
"""Measures `topicfs topics` and Tab completion at 40 ms, beside kcat, which needs three calls and tells only offsets.

  benches/overview.py DIR [ROUNDS]

DIR may be that of searching.py or copying.py. Otherwise the first run creates the broker's data there. Both programs have only the right READ. They run in turns, and
their numbers of records are compared.

TOPICFS is the program (default `topicfs` in PATH). The ports are those of far.py.
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from copying import LOGIN, RECORDS, ROUND_TRIP_S
from delay_proxy import HOST, DelayProxy
from far import HERE, Route, broker, running_broker
from live import BOOT, TOPICFS


def output(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{command[0]}: {done.stderr}")
    return done.stdout


def records_by_kcat(source: str) -> int:
    topics = json.loads(output("kcat", "-F", source, "-L", "-J"))["topics"]
    partitions = [f"{topic['topic']}:{one['partition']}" for topic in topics for one in topic["partitions"]]

    def sum_of(place: int) -> int:
        lines = output("kcat", "-F", source, "-Q", *(f"-t{partition}:{place}" for partition in partitions)).splitlines()
        return sum(int(line.split()[-1]) for line in lines)

    return sum_of(-1) - sum_of(-2)


def records_by_topicfs(source: str) -> int:
    return sum(json.loads(line)["records"] for line in output(TOPICFS, "topics", "--json", source).splitlines())


def records_in_histogram(source: str, topic: str) -> int:
    return sum(bar["records"] for bar in json.loads(output(TOPICFS, "topics", "--json", source, topic))["histogram"])


def measure(jobs: dict[str, Callable[[], int]], rounds: int) -> None:
    times: dict[str, list[float]] = {name: [] for name in jobs}
    results = {}
    for _ in range(rounds):
        for name, job in jobs.items():
            begun = time.monotonic()
            results[name] = job()
            times[name].append(time.monotonic() - begun)
    for name, seconds in times.items():
        print(f"{name:36} {statistics.median(seconds):5.2f} s  {results[name]:8}")
    if results["kcat, all topics"] != results["topics, all topics"]:
        sys.exit("the numbers of records differ")


def main(directory: str, rounds: str = "5") -> None:
    alone = Route.FAR_WITH_READ_ALONE.value
    with running_broker(Path(directory).resolve()) as is_new, tempfile.NamedTemporaryFile("w", suffix=".conf") as file:
        if is_new:
            broker("java", HERE / "MakeCopy.java", BOOT, str(RECORDS), "lz4-24", "lz4-1000")
        DelayProxy(alone, alone - 1, ROUND_TRIP_S)
        print(f"bootstrap.servers={HOST}:{alone}", *LOGIN, sep="\n", file=file, flush=True)
        # A broker accepts connections before it leads its partitions.
        while subprocess.run([TOPICFS, "topics", file.name], capture_output=True, check=False).returncode == 1:
            time.sleep(1)
        jobs: dict[str, Callable[[], int]] = {
            "kcat, all topics": lambda: records_by_kcat(file.name),
            "topics, all topics": lambda: records_by_topicfs(file.name),
            "topics, histogram of 24 partitions": lambda: records_in_histogram(file.name, "lz4-24"),
            "topics, histogram of 1000 partitions": lambda: records_in_histogram(file.name, "lz4-1000"),
            "completion of lz4-1000/ (words)": lambda: len(output(TOPICFS, "__complete", "cat", file.name, "lz4-1000/").splitlines()),
        }
        measure(jobs, int(rounds))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
