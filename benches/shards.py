#!/usr/bin/env python3
"""Measures the first run of a backup under `max_rate`: alone, and with four shards and the final run.

  benches/shards.py DIR

Two topics of 24 partitions get 600 MB each, one of them in transactions. It needs the package confluent-kafka.
TOPICFS is the program (default `topicfs` in PATH). The ports are those of far.py.
"""

import os
import sys
import tempfile
from pathlib import Path

from backup import BACKUP, PROGRAM, Round
from confluent_kafka import Producer
from far import running_broker
from live import BOOT, SOURCE

PARTITIONS = 24
SHARDS = 4
MAX_RATE = "15M"
# Each is a transaction in one of the topics, and every tenth one is aborted.
GROUPS = 600
GROUP_RECORDS = 1000


def fill(topic: str, has_transactions: bool) -> None:
    producer = Producer({"bootstrap.servers": BOOT} | ({"transactional.id": topic} if has_transactions else {}))
    if has_transactions:
        producer.init_transactions()
    for group in range(GROUPS):
        if has_transactions:
            producer.begin_transaction()
        for number in range(GROUP_RECORDS):
            producer.produce(topic, os.urandom(1000), partition=number % PARTITIONS)
        producer.flush()
        if has_transactions:
            (producer.abort_transaction if group % 10 == 0 else producer.commit_transaction)()


def main() -> None:
    directory = Path(sys.argv[1]).resolve()
    with running_broker(directory) as is_new:
        for topic in ("plain", "transactions"):
            with tempfile.TemporaryDirectory(dir=directory) as scratch:
                one = Round(topic, is_far=False, scratch=Path(scratch))
                if is_new:
                    one.run(f"{PROGRAM} append --create --partitions {PARTITIONS} {SOURCE} {topic} < /dev/null")
                    fill(topic, has_transactions=topic == "transactions")
                backup = f"{BACKUP} -o max_rate={MAX_RATE} source.conf"
                alone = one.run(f"{backup} alone {topic}").seconds
                shards = one.run(f"seq 0 {SHARDS - 1} | xargs -P{SHARDS} -I@ {backup} shared {topic} --shard @/{SHARDS}").seconds
                final = one.run(f"{backup} shared {topic}").seconds
                one.run(f"{PROGRAM} diff --ignore-offsets shared {SOURCE} {topic}")
                print(f"{topic:12} alone {alone:5.1f} s  shards {shards:5.1f} s + {final:4.1f} s  {alone / (shards + final):.1f} times", flush=True)


if __name__ == "__main__":
    main()
