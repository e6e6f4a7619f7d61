#!/usr/bin/env python3
"""Measures a first read of each set from a broker on this machine, with and without the cache, beside a tuned kcat.

  benches/first_read.py DIR [ROUNDS]

DIR is a directory of make-data.sh with a running broker (`broker.sh start DIR`). The jobs of a set run in turns. TOPICFS is the program (default `topicfs` in PATH).
"""

import sys
import tempfile

from archives import compare, timed
from live import SOURCE, TOPICFS, kcat_reading, mounted, warm_up

SETS = ("kib", "small", "json-none", "json-lz4", "json-zstd")


def measure(directory: str, topic: str, rounds: int) -> None:
    def through_mount() -> float:
        with mounted(directory) as (point, _):
            return timed("cat", f"{point}/{topic}/0/log")

    def command(cache: str) -> float:
        with tempfile.TemporaryDirectory(dir=directory) as empty:
            return timed(TOPICFS, "cat", "-o", f"cache={cache},cache_dir={empty}", SOURCE, f"{topic}/0/log")

    print(topic)
    jobs = {
        "tuned kcat": lambda: timed(*kcat_reading(topic)),
        "cat in a mount": through_mount,
        "topicfs cat": lambda: command("on"),
        "topicfs cat -o cache=off": lambda: command("off"),
    }
    compare(jobs, rounds)


def main(directory: str, rounds: str = "5") -> None:
    warm_up(directory, SETS[0])
    for topic in SETS:
        measure(directory, topic, int(rounds))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
