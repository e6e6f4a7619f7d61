#!/usr/bin/env python3
"""Measures `topicfs grep` beside `topicfs cat | rg` on a directory, and beside a tuned `kcat | rg` on a cluster.

  benches/searching.py DIR [ROUNDS [PATTERN...]]

The first run creates the broker's data in DIR (5 GB): the sets of make-data.sh, and some topics of copying.py. The programs search for an id that no record
has, in turns. A cluster is searched without options, and then twice with cache=on. At 40 ms the user has only the right READ. Patterns such as 'lz4-*' choose topics.

TOPICFS is the program (default `topicfs` in PATH). The ports are those of far.py.
"""

import collections
import fnmatch
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from copying import LOGIN, RECORDS, ROUND_TRIP_S
from delay_proxy import HOST, DelayProxy
from far import HERE, Route, broker, running_broker
from live import BOOT, LARGE_FETCHES, TOPICFS, TUNED_KCAT

SETS = ["kib", "small", "json-none", "json-lz4", "json-zstd"]
WIDE_TOPICS = ["none-24", "lz4-24", "zstd-24", "lz4-1000"]
NEEDLE = "trace-4bf92f35"


def run(script: str, scratch: Path) -> tuple[float, int]:
    """Returns the seconds, and the peak memory of the largest process in MB."""
    peak, begun = scratch / "peak", time.monotonic()
    done = subprocess.run(["time", "-q", "-f", "%M", "-o", peak, "bash", "-c", script], capture_output=True, text=True, check=False)
    seconds = time.monotonic() - begun
    if done.returncode != 1 or done.stderr:
        sys.exit(f"{script} has ended with {done.returncode}: {done.stderr}")
    return seconds, int(peak.read_text()) * 1024 // 1_000_000


def scripts(directory: Path, scratch: Path, topic: str, route: Route | None) -> dict[str, str]:
    """Returns the rival's script, and then ours. Without a route, the source is the directory."""
    options = ["-o", f"cache_dir={scratch}/cache"]
    source = scratch / "source.conf" if route else directory / "data"
    grep = shlex.join([TOPICFS, "grep", *options, NEEDLE, str(source), topic])
    if route is None:
        return {"cat | rg": shlex.join([TOPICFS, "cat", *options, str(source), f"{topic}/*/log"]) + f" | rg {NEEDLE}", "grep": grep}
    source.write_text("\n".join([f"bootstrap.servers={HOST}:{route.value}", *([] if route == Route.LOOPBACK else LOGIN)]) + "\n")
    kcat = [*TUNED_KCAT, *(LARGE_FETCHES if topic in SETS else []), "-F", str(source), "-C", "-e", "-K:", "-t", topic]
    kept = f"{grep} -o cache=on"
    return {"kcat | rg": f"{shlex.join(kcat)} | rg {NEEDLE}", "grep": grep, "cache=on": kept, "again": kept}


def measure(directory: Path, rounds: int, topic: str, route: Route | None) -> str:
    runs = collections.defaultdict(list)
    for _ in range(rounds):
        with tempfile.TemporaryDirectory(dir=directory) as scratch:
            for name, script in scripts(directory, Path(scratch), topic, route).items():
                runs[name].append(run(script, Path(scratch)))
    (rival, theirs_s), *ours = ((name, statistics.median(seconds for seconds, _ in results)) for name, results in runs.items())
    figures = "  ".join(f"{name} {seconds:5.2f} s {theirs_s / seconds:4.1f} x {max(peak for _, peak in runs[name]):3} MB" for name, seconds in ours)
    return f"{topic:9} {route.name.lower() if route else 'directory':19} {rival:9} {theirs_s:5.2f} s  {figures}"


def main(directory: str, rounds: str = "3", *patterns: str) -> None:
    place = Path(directory).resolve()
    with running_broker(place) as is_new:
        if is_new:
            broker("java", HERE / "MakeCopy.java", BOOT, str(RECORDS), *WIDE_TOPICS)
            for name in SETS:
                broker("java", HERE / "MakeData.java", BOOT, name)
        far = Route.FAR_WITH_READ_ALONE
        DelayProxy(far.value, far.value - 1, ROUND_TRIP_S)
        # The broker compiles its code during the first searches.
        measure(place, 2, "lz4-24", Route.LOOPBACK)
        for route, topics in ((None, SETS), (Route.LOOPBACK, SETS + WIDE_TOPICS), (far, WIDE_TOPICS)):
            for topic in topics:
                if any(fnmatch.fnmatch(topic, pattern) for pattern in patterns or ["*"]):
                    print(measure(place, int(rounds), topic, route), flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
