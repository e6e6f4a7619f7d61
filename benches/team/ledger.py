"""What the producers wrote, and when a consumer could see it. topicfs has no part in this.

Times are seconds since 1970. Nobody knows the exact moment of a change in the broker, so the ledger has one time before it and one after it.
"""

import dataclasses
import enum
import math
import threading
from collections import Counter, defaultdict

NEVER = math.inf
PARTITIONS = 2


class Topic(enum.Enum):
    """Each topic loses records in one way."""

    AGED = "aged"
    CUT = "cut"
    COMPACTED = "compacted"


@dataclasses.dataclass(eq=False)
class Transaction:
    will_commit: bool
    partitions: set[int] = dataclasses.field(default_factory=set)
    # When the producer asked to commit or abort.
    ending_at: float = NEVER


@dataclasses.dataclass(eq=False, slots=True)
class Record:
    partition: int
    timestamp_ms: int
    key: str
    value: str | None
    is_aborted: bool
    # The transactions that keep the last stable offset at or below this record.
    blockers: tuple[Transaction, ...]
    sent_at: float
    # The record was not removed before `seen_at`, and was removed before `gone_at`.
    seen_at: float
    gone_at: float = NEVER
    acknowledged_at: float = NEVER
    stable_at: float = NEVER
    offset: int = -1

    def may_be_gone(self, time: float) -> bool:
        return self.gone_at != NEVER and self.seen_at <= time

    def may_have_gone_between(self, start: float, end: float) -> bool:
        return self.may_be_gone(end) and self.gone_at >= start


@dataclasses.dataclass
class Outage:
    name: str
    # Whether only the clients at 40 ms notice it.
    is_far_only: bool
    start: float
    end: float = NEVER


class Log:
    """The acknowledged records of one topic. The lists are in the order of the timestamps, which is also that of each partition's offsets."""

    def __init__(self) -> None:
        self.by_offset: dict[tuple[int, int], Record] = {}
        self.by_value: dict[str, Record] = {}
        self.by_key: defaultdict[str, list[Record]] = defaultdict(list)
        # The records that the broker still had at the last look.
        self.live: list[Record] = []
        # Also those that were removed in the last minutes.
        self.recent: list[Record] = []
        # When the records were sent that still wait for their acknowledgement.
        self.sending_at = NEVER

    def add(self, record: Record) -> None:
        self.by_offset[record.partition, record.offset] = record
        if record.value is not None:
            self.by_value[record.value] = record
        self.by_key[record.key].append(record)
        self.live.append(record)
        self.recent.append(record)


class Ledger:
    """Hold `lock` while you use the logs or the events."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.logs = {topic: Log() for topic in Topic}
        self.outages: list[Outage] = []
        self.events: Counter[str] = Counter()
        # When the last complete look at the broker began.
        self.observed_at = 0.0
        # All records that were sent before this time are acknowledged, and the observer has looked for them since.
        self.complete_until = 0.0
