#!/usr/bin/env python3
"""Measures `topicfs groups --summary` at 40 ms, beside `kafka-consumer-groups --describe --all-groups`, which tells no ages.

  benches/lagging.py DIR [ROUNDS]

DIR may be that of searching.py or copying.py. Otherwise the first run creates the broker's data there. The user of topicfs has only the right READ. A group that lags
stands at a random offset in each of its partitions.

TOPICFS is the program (default `topicfs` in PATH). The ports are those of far.py.
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from copying import LOGIN, RECORDS, ROUND_TRIP_S
from delay_proxy import HOST, DelayProxy
from far import HERE, Route, broker, running_broker
from live import BOOT, TOPICFS

# The topic, the number of groups, and the number of those that lag.
CASES = [("lz4-24", 500, 50), ("lz4-24", 500, 500), ("lz4-1000", 20, 5), ("lz4-24", 5000, 500)]


def timed(*command: str | Path) -> tuple[float, int, str]:
    """Returns the seconds, the peak memory in MB, and the output."""
    begun = time.monotonic()
    done = subprocess.run(["time", "-f", "%M", *command], capture_output=True, text=True, check=True)
    return time.monotonic() - begun, int(done.stderr.splitlines()[-1]) * 1024 // 1_000_000, done.stdout


def measure(source: str, proxy: DelayProxy, rounds: int, case: tuple[str, int, int]) -> str:
    topic, groups, lagging = case
    broker("java", HERE / "MakeGroups.java", BOOT, topic, str(groups), str(lagging))
    tool = ["org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", "--bootstrap-server", f"{HOST}:{Route.FAR.value}"]
    # Kafka's tool takes round trips for each group, so it gets only the first case.
    theirs = f"  Kafka's tool {timed(HERE / 'broker.sh', 'java', *tool, '--describe', '--all-groups')[0]:.1f} s" if case == CASES[0] else ""
    proxy.take_traffic()
    times, peaks, outputs = zip(*(timed(TOPICFS, "groups", source, "--summary", "--json") for _ in range(rounds)), strict=True)
    waiting = [json.loads(line)["waiting"] for line in outputs[0].splitlines()]
    if waiting != [True] * lagging + [False] * (groups - lagging):
        sys.exit(f"the summary of {case} is wrong")
    received_mb = proxy.take_traffic().downloaded_bytes / rounds / 1e6
    return f"{topic:8} {lagging:3} of {groups:4} lag  {statistics.median(times):5.2f} s  {received_mb:3.0f} MB received  {max(peaks):3} MB of memory{theirs}"


def main(directory: str, rounds: str = "3") -> None:
    place, alone = Path(directory).resolve(), Route.FAR_WITH_READ_ALONE.value
    with running_broker(place) as is_new:
        if is_new:
            broker("java", HERE / "MakeCopy.java", BOOT, str(RECORDS), "lz4-24", "lz4-1000")
        DelayProxy(Route.FAR.value, Route.FAR.value - 1, ROUND_TRIP_S)
        proxy = DelayProxy(alone, alone - 1, ROUND_TRIP_S)
        with tempfile.NamedTemporaryFile("w", suffix=".conf") as source:
            print(f"bootstrap.servers={HOST}:{alone}", *LOGIN, sep="\n", file=source, flush=True)
            for case in CASES:
                print(measure(source.name, proxy, int(rounds), case), flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
