#!/usr/bin/env python3
"""Measures what the safe defaults cost at 40 ms: hidden transactions, the search for late records, and a cache that keeps no records.

  benches/defaults.py DIR [ROUNDS]

Each job runs with the defaults, with the option that turns one of them off, and with a tuned kcat. The three take turns, and each has an empty cache. The
user has only the right READ. The first run creates the broker's data in DIR (400 MB).

TOPICFS is the program (default `topicfs` in PATH). The ports are those of far.py.
"""

import argparse
import statistics
import sys
from collections.abc import Iterator
from pathlib import Path

from far import (
    HERE,
    MINUTE,
    Bench,
    Client,
    Job,
    Route,
    broker,
    print_header,
    print_row,
    reading,
    running_broker,
)
from live import BOOT


def jobs() -> Iterator[tuple[Job, str]]:
    """Yields each job, and the option that it is compared with."""
    route = Route.FAR_WITH_READ_ALONE
    for partitions in (24, 1000):
        for topic in (f"plain-{partitions}", f"ledger-{partitions}"):
            yield reading(f"all of {topic}", topic, f"-C -e -t {topic}", route), "isolation=read_uncommitted"
            yield reading(f"the last 10 of {topic}", f"{topic}/tail-10.txt", f"-C -e -t {topic} -o -10 | tail -n 10", route), "isolation=read_uncommitted"
        topic = f"plain-{partitions}"
        minute = f"-C -e -t {topic} -o s@{MINUTE}000 -o e@{MINUTE + 60}000"
        flags = f"topicfs cat {topic} --from @{MINUTE} --to @{MINUTE + 60}"
        yield Job(f"a minute of {topic} with --to", {Client.KCAT: f"kcat {minute}", Client.COMMAND: flags}, route), "by_time=near"
        yield reading(f"a minute of {topic} in by-time", f"{topic}/by-time/{MINUTE}..{MINUTE + 60}.txt", minute, route), "by_time=near"
        yield reading(f"all of {topic}", topic, f"-C -e -t {topic}", route), "cache=on"
        yield reading(f"all of {topic}, again", topic, f"-C -e -t {topic}", route, runs=2), "cache=on"


def measure(bench: Bench, job: Job, option: str) -> None:
    """Prints a row. The defaults must give as many lines as kcat."""
    contestants = [(Client.COMMAND, ""), (Client.COMMAND, option), (Client.KCAT, "")]
    runs: list[list[tuple[float, int, str]]] = [[] for _ in contestants]
    for _ in range(bench.rounds):
        for (client, bench.option), own in zip(contestants, runs, strict=True):
            result = bench.run(job, client, "| wc -l") or sys.exit(f"{job.name} has failed with {client.value} {bench.option}")
            own.append((result.seconds, result.traffic.downloaded_bytes, result.output))
    if len({lines for *_, lines in runs[0] + runs[2]}) > 1:
        sys.exit(f"{job.name}: topicfs and kcat differ: {runs}")
    cells = [f"{statistics.median(run[0] for run in own):.2f} s, {statistics.median(run[1] for run in own) / 1e6:.0f} MB" for own in runs]
    print_row(job.name, f"`{option}`", *cells)


def main(directory: str, rounds: str = "3") -> None:
    place = Path(directory).resolve()
    with running_broker(place) as is_new:
        if is_new:
            broker("java", HERE / "MakeLedger.java", BOOT)
        bench = Bench(place, argparse.Namespace(rounds=int(rounds), limit=120, option="", rtt=40))
        print_header("job", "option", "defaults", "with the option", "kcat")
        for job, option in jobs():
            measure(bench, job, option)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
