"""Asks the broker several times a second which records are stable and which are gone."""

import contextlib
import socket
import threading
import time

from delay_proxy import HOST

from team.ledger import NEVER, PARTITIONS, Ledger, Outage, Topic
from team.source import PORT
from team.wire import EARLIEST, LATEST, Connection

PAUSE_S = 0.1
# A broker that keeps the observer waiting for this long is not healthy, whatever the cause.
STALL_S = 4
# Longer than any reader or follower runs and waits for its verdict.
RECENT_S = 300


def keep_observing(ledger: Ledger, stop: threading.Event) -> None:
    answered_at = time.time()
    while not stop.wait(PAUSE_S):
        with contextlib.suppress(OSError), socket.create_connection((HOST, PORT), STALL_S) as connection:
            while not stop.wait(PAUSE_S):
                asked_at = time.time()
                complete_until = min(asked_at, *(log.sending_at for log in ledger.logs.values()))
                for topic in Topic:
                    for partition in range(PARTITIONS):
                        _observe(ledger, Connection(connection), topic, partition)
                now = time.time()
                with ledger.lock:
                    if now - answered_at > STALL_S:
                        ledger.outages.append(Outage("no answer", is_far_only=False, start=answered_at, end=now))
                        ledger.events["seconds without an answer"] += round(now - answered_at)
                    ledger.observed_at = asked_at
                    ledger.complete_until = complete_until
                answered_at = now


def _observe(ledger: Ledger, connection: Connection, topic: Topic, partition: int) -> None:
    asked_at = time.time()
    last_stable = connection.offset(topic.value, partition, LATEST)
    stable_at = time.time()
    if topic == Topic.COMPACTED:
        present: set[int] | range = connection.record_offsets(topic.value, partition)
    else:
        present = range(connection.offset(topic.value, partition, EARLIEST), 1 << 62)
    now = time.time()
    log = ledger.logs[topic]
    with ledger.lock:
        for record in log.live:
            if record.partition != partition:
                continue
            if record.offset < last_stable:
                record.stable_at = min(record.stable_at, stable_at)
            if record.offset in present:
                record.seen_at = max(record.seen_at, asked_at)
            elif record.acknowledged_at < asked_at:
                record.gone_at = now
                ledger.events[f"records removed from {topic.value}"] += 1
        live = [record for record in log.live if record.gone_at == NEVER]
        if len(live) < len(log.live):
            log.live = live
            log.recent = [record for record in log.recent if record.gone_at > now - RECENT_S]
