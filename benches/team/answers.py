"""What a program was asked for, and what it did."""

import dataclasses
import enum
import math
import random

from team.ledger import PARTITIONS, Record, Topic
from team.routes import Route


class Shape(enum.Enum):
    RECORDS = enum.auto()
    SIZE = enum.auto()
    TABLE = enum.auto()
    VALUE = enum.auto()
    STREAM = enum.auto()


@dataclasses.dataclass
class Question:
    topic: Topic
    # None stands for `all`.
    partition: int | None
    is_committed: bool
    is_json: bool
    shape: Shape = Shape.RECORDS
    offsets: range = range(1 << 62)
    period_ms: range = range(1 << 62)
    # The length of a period that ends now.
    last_s: float = math.inf
    key: str | None = None
    # How many records from the end the answer has at least, and at most. None stands for all.
    least: int | None = None
    most: int | None = None

    @staticmethod
    def choose(numbers: random.Random) -> Question:
        topic = numbers.choice(list(Topic))
        partition = numbers.choice([*range(PARTITIONS), None])
        # As text, a tombstone is an empty line, which doesn't tell its record.
        is_json = numbers.random() < 0.6 or topic == Topic.COMPACTED
        return Question(topic, partition, is_committed=numbers.random() < 0.4, is_json=is_json)

    @property
    def directory(self) -> str:
        return f"{self.topic.value}/{'all' if self.partition is None else self.partition}{'' if self.is_committed else '@uncommitted'}"

    def file(self, name: str) -> str:
        extension = ".jsonl" if self.is_json else ".txt" if "/" in name else ""
        return f"{self.directory}/{name}{extension}"

    def selects(self, record: Record) -> bool:
        return (
            self.partition in (None, record.partition)
            and self.key in (None, record.key)
            and record.offset in self.offsets
            and record.timestamp_ms in self.period_ms
            and not (self.is_committed and record.is_aborted)
        )


@dataclasses.dataclass
class Answer:
    question: Question
    route: Route
    # The program and the kind of file, such as "cp by-time/last-1h".
    label: str
    command: list[str]
    pid: int = 0
    started_at: float = 0
    ended_at: float = 0
    # None if the program was still running, and was killed.
    status: int | None = None
    # Each line with its newline, and the time at which it had arrived.
    lines: list[tuple[str, float]] = dataclasses.field(default_factory=list)
    stderr: str = ""
    mount_log: list[str] = dataclasses.field(default_factory=list)
    # Whether a follower had the same file open.
    is_followed: bool = False
    # A follower had time to print the records that were there at this time.
    caught_up_to: float = 0

    @property
    def is_command(self) -> bool:
        return self.label.startswith("topicfs")
