"""The events in the source: appends, transactions, DeleteRecords and outages. The broker adds retention and compaction."""

import contextlib
import os
import random
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from confluent_kafka import (
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from delay_proxy import HOST, DelayProxy

from team.ledger import NEVER, PARTITIONS, Ledger, Outage, Record, Topic, Transaction

PORT = int(os.environ.get("PORT", "29392"))
BOOT = f"{HOST}:{PORT}"
CLIENT: dict[str, str | int | float | bool] = {"bootstrap.servers": BOOT, "reconnect.backoff.max.ms": 200, "retry.backoff.max.ms": 200, "log_level": 2}
# Only guards against hanging.
PATIENCE_S = 240
# Of each partition. The later keys are written rarely.
KEYS = 40
# The topic that programs write to through mounts.
WRITTEN_TOPIC = "written"
PROPERTIES = """\
log.initial.task.delay.ms=100
log.retention.check.interval.ms=500
log.segment.delete.delay.ms=1000
log.cleaner.backoff.ms=500
log.cleaner.dedupe.buffer.size=4194304
log.flush.start.offset.checkpoint.interval.ms=500
"""
CONFIGS = {
    Topic.AGED: {"segment.ms": "5000", "retention.ms": "15000"},
    Topic.CUT: {"segment.ms": "5000"},
    Topic.COMPACTED: {"segment.ms": "5000", "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "3000"},
}


def key_name(partition: int, number: int) -> str:
    return f"p{partition}-k{number}"


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.time() + PATIENCE_S
    while not condition():
        if time.time() > deadline:
            raise TimeoutError(f"not within {PATIENCE_S} s: {what}")
        time.sleep(0.05)


class Broker:
    def __init__(self, directory: Path) -> None:
        self.directory = directory

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        try:
            self._run("start")
            admin = AdminClient(CLIENT)
            topics = [NewTopic(topic.value, PARTITIONS, 1, config=config) for topic, config in CONFIGS.items()]
            topics.append(NewTopic(WRITTEN_TOPIC, PARTITIONS, 1))
            for created in admin.create_topics(topics, request_timeout=PATIENCE_S).values():
                created.result()
            del admin
            yield
        finally:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                self._signal(signal.SIGKILL)

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        self._run("stop")
        yield
        self._run("start")

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        self._signal(signal.SIGSTOP)
        yield
        self._signal(signal.SIGCONT)

    def _signal(self, number: int) -> None:
        os.kill(int((self.directory / "broker.pid").read_text()), number)

    def _run(self, verb: str) -> None:
        # Without the optimising compiler, a restart takes much less processor time.
        settings = {"HEAP": "400m", "JAVA_TOOL_OPTIONS": "-XX:+UseSerialGC -XX:TieredStopAtLevel=1"}
        environment = settings | dict(os.environ) | {"EXTRA": PROPERTIES}
        subprocess.run([Path(__file__).parent.parent / "broker.sh", verb, self.directory], env=environment, check=True, timeout=PATIENCE_S)


class Application:
    """Writes one topic, with one plain producer and two whose transactions overlap. It waits for each acknowledgement, so timestamps rise with offsets."""

    def __init__(self, ledger: Ledger, topic: Topic, seed: str) -> None:
        self.ledger, self.topic = ledger, topic
        self.log = ledger.logs[topic]
        self.random = random.Random(seed)
        self.last_timestamp_ms = 0
        # The plain producer comes first.
        self.producers: list[Producer] = []
        self.open: dict[Producer, Transaction] = {}
        self.step_lock = threading.Lock()

    def run(self, stop: threading.Event) -> None:
        while not stop.wait(self.random.uniform(0, 0.15)):
            with self.step_lock:
                self._step()

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """Commits what is to be committed, and drops the producers. Their successors abort the other transactions."""
        with self.step_lock:
            for producer in [producer for producer, transaction in self.open.items() if transaction.will_commit]:
                self._end(producer)
            unfinished = list(self.open.values())
            self.open.clear()
            self.producers.clear()
            yield
            for transaction in unfinished:
                transaction.ending_at = time.time()

    def _step(self) -> None:
        if not self.producers:
            self._connect()
        producer = self.random.choice(self.producers)
        if producer in self.open and self.random.random() < 0.4:
            self._end(producer)
            return
        if producer is not self.producers[0] and producer not in self.open:
            producer.begin_transaction()
            self.open[producer] = Transaction(will_commit=self.random.random() < 0.65)
        self._append(producer)

    def _connect(self) -> None:
        common = CLIENT | {"enable.idempotence": True, "linger.ms": 2}
        transactional = common | {"transaction.timeout.ms": 600_000, "compression.type": "gzip"}

        def add_transactional(timeout_s: float) -> None:
            producer = Producer(transactional | {"transactional.id": f"{self.topic.value}-{len(self.producers)}"})
            producer.init_transactions(timeout_s)
            self.producers.append(producer)

        self.producers.append(Producer(common))
        for _ in range(2):
            _retry(add_transactional)

    def _end(self, producer: Producer) -> None:
        transaction = self.open.pop(producer)
        transaction.ending_at = time.time()
        _retry(producer.commit_transaction if transaction.will_commit else producer.abort_transaction)
        with self.ledger.lock:
            self.ledger.events["commits" if transaction.will_commit else "aborts"] += 1

    def _append(self, producer: Producer) -> None:
        partition = self.random.randrange(PARTITIONS)
        transaction = self.open.get(producer)
        if transaction:
            transaction.partitions.add(partition)
        self.log.sending_at = time.time()
        records = [self._new_record(partition, transaction) for _ in range(self.random.randint(1, 6))]
        replies: list[tuple[KafkaError | None, Message]] = []
        for record in records:
            producer.produce(self.topic.value, record.value, record.key, partition, timestamp=record.timestamp_ms, on_delivery=lambda *reply: replies.append(reply))
        producer.flush(PATIENCE_S)
        now = time.time()
        with self.ledger.lock:
            for record, (error, message) in zip(records, replies, strict=True):
                offset = message.offset()
                if error or offset is None or offset < 0:
                    raise RuntimeError(f"a record of {self.topic.value} has no offset: {error}")
                record.offset, record.acknowledged_at = offset, now
                self.log.add(record)
            self.ledger.events["records"] += len(records)
            self.log.sending_at = NEVER

    def _new_record(self, partition: int, transaction: Transaction | None) -> Record:
        now = time.time()
        self.last_timestamp_ms = max(self.last_timestamp_ms + 1, int(now * 1000))
        is_tombstone = self.topic == Topic.COMPACTED and self.random.random() < 0.15
        padding = "x" * self.random.randrange(300)
        return Record(
            partition=partition,
            timestamp_ms=self.last_timestamp_ms,
            key=key_name(partition, int(KEYS * self.random.random() ** 3)),
            value=None if is_tombstone else f"{self.topic.value}-{self.last_timestamp_ms}-{padding}",
            is_aborted=transaction is not None and not transaction.will_commit,
            blockers=tuple(other for other in self.open.values() if partition in other.partitions),
            sent_at=now,
            seen_at=now,
        )


def _retry(call: Callable[[float], object]) -> None:
    def succeeds() -> bool:
        try:
            call(10)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
            return False
        return True

    wait_until("the transaction coordinator answers", succeeds)


def delete_records(ledger: Ledger, seed: str, stop: threading.Event) -> None:
    """Moves the log start offsets of one topic, also into batches and transactions."""
    numbers = random.Random(seed)
    while not stop.wait(numbers.uniform(2, 6)):
        partition = numbers.randrange(PARTITIONS)
        before = time.time() - numbers.uniform(2, 20)
        with ledger.lock:
            old = [record.offset for record in ledger.logs[Topic.CUT].live if record.partition == partition and record.stable_at < before]
        if old:
            # A client that has seen the broker restart may go on failing.
            admin = AdminClient(CLIENT)
            # A request may fail in an outage. The observer sees whether it had an effect.
            for deleted in admin.delete_records([TopicPartition(Topic.CUT.value, partition, old[-1])]).values():
                deleted.exception()


def cause_outages(ledger: Ledger, broker: Broker, proxy: DelayProxy, applications: list[Application], seed: str, stop: threading.Event) -> None:
    """Takes turns with three kinds of outage. Some are shorter than the clients' timeout, and some are longer."""

    @contextlib.contextmanager
    def restart() -> Iterator[None]:
        # A producer that has seen the broker restart may never finish its transaction.
        with contextlib.ExitStack() as stack:
            for application in applications:
                stack.enter_context(application.stopped())
            with broker.stopped():
                yield

    numbers = random.Random(seed)
    kinds = [("cut connections", proxy.cut, 10, 14), ("restarts", restart, 0, 2), ("freezes", broker.frozen, 2, 12)]
    count = 0
    # The first three follow each other closely, so that a short run has them all.
    while not stop.wait(numbers.uniform(15, 22) if count < len(kinds) else numbers.uniform(30, 120)):
        name, failure, shortest_s, longest_s = kinds[count % len(kinds)]
        count += 1
        outage = Outage(name, is_far_only=failure == proxy.cut, start=time.time())
        with ledger.lock:
            ledger.outages.append(outage)
            ledger.events[name] += 1
        with failure():
            stop.wait(numbers.uniform(shortest_s, longest_s))
        if not outage.is_far_only:
            wait_for_observer(ledger, stop)
        outage.end = time.time()


def wait_for_observer(ledger: Ledger, stop: threading.Event) -> None:
    now = time.time()
    wait_until("the broker serves all partitions", lambda: stop.is_set() or ledger.observed_at > now)
