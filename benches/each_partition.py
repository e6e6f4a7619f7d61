#!/usr/bin/env python3
"""Measures a shell loop that starts one `cat` for each of 1,000 partitions at 40 ms, beside one `cat` of them all.

  benches/each_partition.py DIR

The first run creates the broker's data in DIR. Each script runs in a new mount with an empty cache, and then again. It needs the package confluent-kafka.
TOPICFS is the program (default `topicfs` in PATH). The ports are those of far.py.
"""

import subprocess
import sys
import time
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from delay_proxy import HOST, DelayProxy
from far import Route, running_broker
from live import BOOT, mounted

TOPIC = "each-partition"
PARTITIONS = 1000
RECORDS = 12 * PARTITIONS
ROUND_TRIP_S = 0.04
LIMIT_S = 600
SCRIPTS = [f"cat {TOPIC}/*/log", f"for p in {TOPIC}/*/; do cat $p/log; done"]


def prepare() -> None:
    """Creates the topic unless it exists. Returns when the broker leads all its partitions."""
    admin = AdminClient({"bootstrap.servers": BOOT})
    if TOPIC not in admin.list_topics(timeout=LIMIT_S).topics:
        admin.create_topics([NewTopic(TOPIC, PARTITIONS, 1)], request_timeout=LIMIT_S)[TOPIC].result()
        producer = Producer({"bootstrap.servers": BOOT, "enable.idempotence": True, "linger.ms": 200})
        for number in range(RECORDS):
            producer.produce(TOPIC, b"x" * 1000, partition=number % PARTITIONS)
        producer.flush(LIMIT_S)
    subprocess.run(["kcat", "-C", "-q", "-e", "-b", BOOT, "-t", TOPIC], stdout=subprocess.DEVNULL, check=True, timeout=LIMIT_S)


def main(directory: Path) -> None:
    with running_broker(directory):
        prepare()
        proxy = DelayProxy(Route.FAR.value, Route.FAR.value - 1, ROUND_TRIP_S)
        print("| script | run | seconds | requests | round trips |\n|---|---|---|---|---|")
        for script in SCRIPTS:
            with mounted(directory, f"kafka://{HOST}:{Route.FAR.value}") as (point, _):
                for run in ["first", "again"]:
                    # The second run must not profit from offsets that the first has only just fetched.
                    time.sleep(2)
                    proxy.take_traffic()
                    begun = time.monotonic()
                    lines = subprocess.check_output(["bash", "-ec", script], cwd=point, timeout=LIMIT_S).count(b"\n")
                    seconds = time.monotonic() - begun
                    traffic = proxy.take_traffic()
                    if lines != RECORDS:
                        sys.exit(f"{script}: expected {RECORDS} lines, found {lines}")
                    print(f"| `{script}` | {run} | {seconds:.2f} | {traffic.requests} | {traffic.round_trips} |", flush=True)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve())
