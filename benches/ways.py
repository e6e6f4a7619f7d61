#!/usr/bin/env python3
"""Times three ways to ask for the records of a topic in a data directory, into a pipe and into /dev/null.

  benches/make-data.sh DIR kib small json-zstd {kib,json-lz4,json-zstd}-x24
  benches/ways.py DIR [ROUNDS [PATTERN]]

PATTERN chooses among the sets. The jobs of a set run in turns, each with an empty cache. "Busy" is the share of all processors that the job has used.
TOPICFS is the program (default `topicfs` in PATH). With TOPICFS_OLD, another one runs too.
"""

import fnmatch
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

SETS = ["kib", "small", "json-zstd", "kib-x24", "json-lz4-x24", "json-zstd-x24"]
WAYS = {"TOPIC": "{}", "'TOPIC/*/log'": "'{}/*/log'", "--from 0 TOPIC": "--from 0 {}"}
SINKS = {"pipe": "| wc -c", "/dev/null": "> /dev/null"}
PROGRAMS = {name: os.environ[variable] for name, variable in [("old", "TOPICFS_OLD"), ("new", "TOPICFS")] if variable in os.environ} or {"": "topicfs"}


class Result(NamedTuple):
    seconds: float
    busy: float
    peak_kib: int


def run(program: str, data: Path, words: str, sink: str) -> Result:
    script = f"command time -f '%U %S %M' {shlex.quote(program)} cat {shlex.quote(str(data))} {words} {sink}"
    # Root uses XDG_CACHE_HOME only if no other user can write to its parents.
    with tempfile.TemporaryDirectory(dir=Path.home()) as cache:
        begun = time.monotonic()
        done = subprocess.run(["bash", "-o", "pipefail", "-c", script], env=os.environ | {"XDG_CACHE_HOME": cache}, capture_output=True, check=True)
        seconds = time.monotonic() - begun
    user, system, peak_kib = done.stderr.split()
    return Result(seconds, (float(user) + float(system)) / seconds / len(os.sched_getaffinity(0)), int(peak_kib))


def main(directory: Path, rounds: str = "5", pattern: str = "*") -> None:
    data = directory / "data"
    for topic in fnmatch.filter(SETS, pattern):
        subprocess.run(["cat", *data.glob(f"{topic}-[0-9]*/*.log")], stdout=subprocess.DEVNULL, check=True)
        jobs = [(sink, way, program) for sink in SINKS for way in WAYS for program in PROGRAMS]
        turns = [[run(PROGRAMS[program], data, WAYS[way].format(topic), SINKS[sink]) for sink, way, program in jobs] for _ in range(int(rounds))]
        for (sink, way, program), results in zip(jobs, zip(*turns, strict=True), strict=True):
            seconds, busy, peak_kib = map(statistics.median, zip(*results, strict=True))
            print(f"{topic:14} {sink:10} {way:15} {program:4} {seconds:5.2f} s {busy:4.0%} busy {peak_kib * 1024 / 1e6:4.0f} MB", flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve(), *sys.argv[2:])
