#!/usr/bin/env python3
"""Measures the consistent cut of `topicfs backup`, `restore --keep-offsets` and `salvage --flatten`.

  benches/consistency.py DIR [ROUNDS [FILLERS]]

Two topics of 1,000 partitions get the same records, one of them in transactions. Their runs take turns, at 40 ms and with READ alone.
It needs the package confluent-kafka. TOPICFS is the program (default `topicfs` in PATH). The ports are those of far.py.
"""

import json
import random
import statistics
import sys
import tempfile
import threading
import time
import uuid
from pathlib import Path

from backup import BACKUP, PROGRAM, TOPICS, Cost, Round, create, delete_copies
from confluent_kafka import Producer
from copying import ROUND_TRIP_S
from delay_proxy import DelayProxy
from far import Route, running_broker
from live import BOOT, SOURCE

PARTITIONS = 1000


def write(topics: dict[str, str], is_over: threading.Event) -> None:
    plain = Producer({"bootstrap.servers": BOOT, "linger.ms": 0})
    transactional = Producer({"bootstrap.servers": BOOT, "linger.ms": 0, "transactional.id": "bench"})
    transactional.init_transactions()
    while not is_over.wait(0.01):
        transactional.begin_transaction()
        for partition in random.sample(range(PARTITIONS), 2):
            plain.produce(topics["plain"], b"v", partition=partition)
            transactional.produce(topics["transactions"], b"v", partition=partition)
        transactional.commit_transaction()
        plain.flush()


def measure_cut(one: Round, rounds: int) -> None:
    topics = {kind: f"{uuid.uuid4()}-copy" for kind in ("plain", "transactions")}
    for topic in topics.values():
        one.run(f"{PROGRAM} append -o cluster_timeout=300s --create --partitions {PARTITIONS} {SOURCE} {topic} < /dev/null")
    is_over = threading.Event()
    writer = threading.Thread(target=write, args=(topics, is_over), daemon=True)
    writer.start()
    time.sleep(10)
    costs: dict[str, list[Cost]] = {kind: [] for kind in topics}
    for _ in range(rounds):
        for kind, topic in topics.items():
            costs[kind].append(one.run(f"{BACKUP} --json source.conf {kind} {topic} >> {kind}.jsonl"))
    is_over.set()
    writer.join()
    for kind, own in costs.items():
        verdicts = [json.loads(line)["transactions"]["verdict"] for line in (one.scratch / f"{kind}.jsonl").read_text().splitlines()]
        seconds = statistics.median(cost.seconds for cost in own)
        print(f"{kind:12} {seconds:6.2f} s  {max(cost.peak_mb for cost in own)} MB  {verdicts.count('consistent')} of {rounds} consistent", flush=True)


def measure_fillers(one: Round, count: int, partitions: int) -> None:
    name = f"{uuid.uuid4()}-copy"
    start = count // partitions
    one.run(f"rm -rf d; for n in $(seq 0 {partitions - 1}); do mkdir -p d/{name}-$n; touch d/{name}-$n/{start:020}.log; done")
    one.run(f"echo v | {PROGRAM} append d {name}/0/append")
    cost = one.run(f"{PROGRAM} restore --keep-offsets --execute d kafka://127.0.0.1:{Route.FAR.value}")
    one.run(f"test $(kcat -qeC -b {BOOT} -t {name} -f %o) = {start}")
    disk_mb = sum(file.stat().st_size for file in one.scratch.parent.glob(f"data/{name}-*/*.log")) // 1_000_000
    print(f"fillers      {cost.seconds:6.2f} s  {cost.peak_mb} MB  {partitions} partitions, {disk_mb} MB on the broker's disk", flush=True)


def measure_flatten(one: Round) -> None:
    create(one.scratch.parent, one.topic)
    one.run(f"{BACKUP} {SOURCE} b {one.topic}")
    for job, script in (("cp", "cp -r b copy; sync"), ("flatten", f"{PROGRAM} salvage --flatten -o flat b")):
        cost = one.run(script)
        print(f"{job:12} {cost.seconds:6.2f} s  {cost.peak_mb} MB", flush=True)


def main(path: str, rounds: str = "15", fillers: str = "1000000000") -> None:
    directory = Path(path).resolve()
    with running_broker(directory), tempfile.TemporaryDirectory(dir=directory) as scratch:
        for route in (Route.FAR, Route.FAR_WITH_READ_ALONE):
            DelayProxy(route.value, route.value - 1, ROUND_TRIP_S)
        one = Round(TOPICS[1], True, Path(scratch))
        # The destination of a restore is usually new, and has not yet compiled its code for other codecs.
        for partitions in (1, PARTITIONS):
            measure_fillers(one, int(fillers), partitions)
        measure_flatten(one)
        measure_cut(one, int(rounds))
        delete_copies()


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
