"""Compares an answer with the ledger. The laws are:

1. Programs don't disturb each other.
2. A healthy source gives no error, unless the records were removed during the read.
3. A newly opened file has all that a consumer could fetch 100 ms earlier.
4. No answer is wrong, old or short with status 0.
5. A follower neither repeats nor ends without a reason.

Callers hold the ledger's lock.
"""

import dataclasses
import itertools
import json
import math
import re
import time
from collections.abc import Iterator

from team.answers import Answer, Shape
from team.ledger import PARTITIONS, Ledger, Record, Topic
from team.routes import Kind, Route

FRESH_S = 0.1
# After one reader has waited for the whole timeout, others fail at once for two seconds (docs/cluster.md). That timeout may end up
# to a second after the outage, in the pause between two attempts.
FAILING_FAST_S = 2 + 1
# A broker doesn't change its files at the very moment at which consumers see the change.
DISK_LAG_S = 2
REPEAT_WARNING = "will print records again"
MISSING = re.compile("No such file|no such|does not exist|doesn't exist")
MERGED_AND_GROWING = re.compile(r"/all(@uncommitted)?/(log|tail)(\.jsonl)?( |$)")
REMOVED_IN_MOUNT = re.compile("Stale file handle|replaced while being copied|No such file")


@dataclasses.dataclass
class Finding:
    # None if the laws allow it.
    law: int | None
    kind: str
    detail: str = ""


class WrongLine(Exception):
    pass


def judge(ledger: Ledger, answer: Answer) -> list[Finding]:
    """The ledger must be complete until `DISK_LAG_S` after the answer's end."""
    try:
        return list(Case(ledger, answer).findings())
    except WrongLine as wrong:
        return [Finding(5 if answer.question.shape == Shape.STREAM else 4, *wrong.args)]


def outage_between(ledger: Ledger, route: Route, start: float, end: float) -> bool:
    felt = (outage for outage in ledger.outages if route.kind == Kind.FAR or route.kind == Kind.NEAR and not outage.is_far_only)
    return any(outage.start <= end and start <= outage.end for outage in felt)


def has_caught_up(ledger: Ledger, answer: Answer) -> bool:
    """Whether a running follower has printed, in each partition, a record that was sent after `caught_up_to`."""
    case = Case(ledger, answer)
    waiting = set(range(PARTITIONS)) if answer.question.partition is None else {answer.question.partition}
    for line, _ in answer.lines[-200:]:
        if (record := case.find(line)) and record.sent_at > answer.caught_up_to:
            waiting.discard(record.partition)
    return not waiting


def clock(seconds: float) -> str:
    return "never" if math.isinf(seconds) else time.strftime("%H:%M:%S", time.gmtime(seconds)) + f".{int(seconds % 1 * 1000):03}"


def describe(record: Record) -> str:
    remarks = ", aborted" * record.is_aborted + ", tombstone" * (record.value is None)
    removed = f", removed between {clock(record.seen_at)} and {clock(record.gone_at)}" * math.isfinite(record.gone_at)
    times = f"acknowledged {clock(record.acknowledged_at)}, seen stable {clock(record.stable_at)}"
    return f"partition {record.partition} offset {record.offset} (key {record.key}{remarks}, {times}{removed})"


def describe_all(records: list[Record]) -> str:
    return describe(records[0]) if len(records) == 1 else f"{len(records)} records, from {describe(records[0])} to {describe(records[-1])}"


class Case:
    def __init__(self, ledger: Ledger, answer: Answer) -> None:
        self.ledger, self.answer = ledger, answer
        self.question = answer.question
        self.log = ledger.logs[self.question.topic]
        self.lag_s = DISK_LAG_S if answer.route.kind == Kind.DIRECTORY else 0
        self.fresh_at = answer.started_at - FRESH_S
        self.is_merged_and_growing = not answer.is_command and MERGED_AND_GROWING.search(" ".join(answer.command)) is not None
        self.had_outage = outage_between(ledger, answer.route, answer.started_at, answer.ended_at)
        # A command can't know that the broker will start again. So open transactions, which a restart aborts, don't hold it back.
        restarts = (outage for outage in ledger.outages if outage.name == "restarts")
        met_restart = any(outage.start <= answer.ended_at and answer.started_at <= outage.end for outage in restarts)
        self.reads_stopped_broker = met_restart and answer.is_command and answer.route.kind == Kind.DIRECTORY

    def findings(self) -> Iterator[Finding]:
        shape, status = self.question.shape, self.answer.status
        # The files of a key don't exist if the key has no record, or no value.
        is_absent = self.question.key is not None and status == 1 and not self.answer.lines and MISSING.search(self.answer.stderr)
        if shape == Shape.STREAM:
            yield from self._stream()
        elif status is None:
            yield Finding(2, "hangs")
        elif status != 0 and not is_absent:
            yield self._error()
        elif shape == Shape.SIZE:
            yield from self._size()
        elif shape == Shape.RECORDS:
            yield from self._records()
        else:
            yield from self._table()

    def find(self, line: str) -> Record | None:
        """Returns the record that this line shows exactly."""
        if self.question.shape == Shape.VALUE:
            return self.log.by_value.get(line)
        if not line.endswith("\n"):
            return None
        if not self.question.is_json:
            return self.log.by_value.get(line[:-1])
        try:
            fields = json.loads(line)
            record = self.log.by_offset[fields["partition"], fields["offset"]]
            shown = [fields[name] for name in ("topic", "timestamp", "key", "value")]
        except (ValueError, KeyError, TypeError):
            return None
        return record if shown == [self.question.topic.value, record.timestamp_ms, record.key, record.value] else None

    def _shown(self) -> list[Record]:
        records = []
        for number, (line, arrived_at) in enumerate(self.answer.lines, 1):
            record = self.find(line)
            if record is None:
                raise WrongLine("a line that is no record", f"line {number}: {line!r}")
            if not self._may_show(record, arrived_at):
                raise WrongLine("a record that the file must not have", f"line {number}: {describe(record)}")
            records.append(record)
        return records

    def _may_show(self, record: Record, at: float) -> bool:
        is_decided = not self.question.is_committed or self.reads_stopped_broker or all(transaction.ending_at <= at for transaction in record.blockers)
        is_in_period = record.timestamp_ms + 1 >= (self.fresh_at - self.question.last_s) * 1000
        return self.question.selects(record) and record.sent_at <= at and is_decided and is_in_period

    def _selected(self) -> list[Record]:
        return [record for record in self.log.recent if self.question.selects(record)]

    def _was_there(self, record: Record, at: float) -> bool:
        return (record.stable_at if self.question.is_committed else record.acknowledged_at) <= at

    def _may_lack(self, record: Record, at: float) -> bool:
        return record.may_be_gone(at + self.lag_s) or record.timestamp_ms <= (at - self.question.last_s) * 1000

    def _may_skip(self, record: Record, at: float) -> bool:
        """Whether a record may be missing between two others. Only compaction leaves such a gap without a message."""
        return self._may_lack(record, at) and (self.question.topic == Topic.COMPACTED or bool(self.answer.stderr))

    def _went_during_read(self, record: Record) -> bool:
        return record.may_have_gone_between(self.fresh_at - self.lag_s, self.answer.ended_at + self.lag_s)

    def _removed_during_read(self) -> list[Record]:
        """Returns the records of the file that may have been removed while the program ran."""
        records = [record for record in self._selected() if self._may_show(record, self.answer.ended_at)]
        # `tail` of a merged log needs all of it, except in a command on a cluster (docs/reading.md).
        is_cluster_command = self.answer.is_command and self.answer.route.kind != Kind.DIRECTORY
        needs_all = self.question.partition is None and "/log" in self.answer.command[-1] and not is_cluster_command
        if self.question.most and not needs_all:
            # A file of the last records reaches back no further than this.
            lasting = [record for record in records if self._was_there(record, self.fresh_at) and not self._may_lack(record, self.fresh_at)]
            if len(lasting) >= self.question.most:
                records = records[records.index(lasting[-self.question.most]) :]
        return [record for record in records if self._went_during_read(record)]

    def _asks_for_deleted_offset(self) -> bool:
        """Offset 0 means the earliest, and compaction leaves the log start where it is."""
        question = self.question
        if question.offsets.start == 0 or question.topic == Topic.COMPACTED:
            return False
        later = (record for record in self.log.recent if record.partition == question.partition and record.offset >= question.offsets.start)
        return any(record.may_be_gone(self.answer.ended_at + self.lag_s) for record in later)

    def _error(self) -> Finding:
        answer = self.answer
        is_crash = answer.status not in (1, 2) or "panicked" in answer.stderr
        message = "crash" if is_crash else _error_kind(answer)
        if not is_crash:
            if self.had_outage:
                return Finding(None, f"error in an outage: {message}")
            if "timed out" in message and outage_between(self.ledger, answer.route, answer.started_at - FAILING_FAST_S, answer.started_at):
                return Finding(None, "timeout just after an outage")
            if (answer.is_command or REMOVED_IN_MOUNT.search(answer.stderr)) and self._removed_during_read():
                return Finding(None, f"error while its records were removed: {message}")
            if (answer.is_command or "Input/output error" in answer.stderr) and self._asks_for_deleted_offset():
                return Finding(None, f"error for a deleted start offset: {message}")
        law = 1 if answer.is_followed and not answer.is_command and "Stale" in message else 2
        return Finding(law, f"error: {message}", f"expected status 0. Records of the file that were removed meanwhile: {len(self._removed_during_read())}")

    def _old(self, kind: str, detail: str) -> Finding:
        return Finding(4, f"{kind} in an outage", detail) if self.had_outage else Finding(3, kind, detail)

    def _records(self) -> Iterator[Finding]:
        shown = self._shown()
        if backwards := _steps_back(shown):
            yield Finding(4, "repeated or out of order", f"line {backwards[0] + 1}: {describe(shown[backwards[0]])}")
        if self.question.most is not None and len(shown) > self.question.most:
            yield self._surplus(shown, self.question.most)
        spans = _spans(shown)
        has = set(shown)
        absent = [record for record in self._selected() if record not in has]
        early: list[Record] = []
        holes: list[Record] = []
        late: list[Record] = []
        for record in absent:
            first, last = spans.get(record.partition, (math.inf, math.inf))
            if first < record.offset < last:
                if not self._may_skip(record, self.answer.ended_at):
                    holes.append(record)
            elif self._was_there(record, self.fresh_at) and not self._may_lack(record, self.answer.ended_at):
                is_after_first = all(other.timestamp_ms < record.timestamp_ms and not self._may_come_after(other, record) for other in shown[:1])
                is_late = record.offset > last or math.isinf(last) and is_after_first
                (late if is_late else early).append(record)
        if holes:
            yield Finding(4, "lacks records in the middle", f"expected {describe_all(holes)}")
        if late:
            yield self._old("lacks the newest records", f"expected {describe_all(late)}")
        if early and not self._has_enough(shown, absent, early[-1]):
            yield Finding(4, "lacks the first records", f"expected {describe_all(early)}")
        if self.question.topic != Topic.COMPACTED and not self.lag_s and any(record.gone_at < self.fresh_at for record in shown):
            yield Finding(None, "has records that were deleted before the read")

    def _surplus(self, shown: list[Record], most: int) -> Finding:
        if "tail" in self.answer.command and sum(self._was_there(record, self.fresh_at) for record in shown) <= most:
            return Finding(None, "tail -n also prints records that arrive while it runs")
        return Finding(4, "too many records", f"expected {most}")

    def _has_enough(self, shown: list[Record], absent: list[Record], newest_lacking: Record) -> bool:
        """Whether a file of the last records may begin after `newest_lacking`."""
        counted = shown + [record for record in absent if self._went_during_read(record)]
        return self.question.least is not None and sum(self._may_come_after(record, newest_lacking) for record in counted) >= self.question.least

    def _may_come_after(self, record: Record, other: Record) -> bool:
        """A mount's `all/log` and `all/tail` add new records at the end, whatever their timestamps are (docs/names.md)."""
        return record.timestamp_ms > other.timestamp_ms or self.is_merged_and_growing and not self._was_there(record, other.sent_at)

    def _size(self) -> Iterator[Finding]:
        size = int(self.answer.lines[0][0].split()[0])
        records = [record for record in self._selected() if self._may_show(record, self.answer.ended_at)]
        positions = [0, *itertools.accumulate(len(record.value or "") + 1 for record in records)]
        due = sum(self._was_there(record, self.fresh_at) for record in records)
        gone = sum(self._may_lack(record, self.answer.ended_at) for record in records)

        def may_begin_at(index: int) -> bool:
            """The log start has stood between two neighbours that were found to be gone at different times. In an outage nobody sees it move."""
            if index in (0, gone):
                return True
            record = records[index]
            return records[index - 1].gone_at != record.gone_at or record.gone_at - record.seen_at > DISK_LAG_S

        starts = list(filter(may_begin_at, range(gone + 1)))
        ends = [end for start in starts for end in range(start, len(positions)) if positions[end] - positions[start] == size]
        detail = f"got {size}, expected {positions[max(due, gone)] - positions[gone]} or a few records more"
        if not ends:
            yield Finding(4, "wrong size", detail)
        elif max(ends) < due:
            yield Finding(None, "last known size in an outage") if self.had_outage else Finding(3, "old size", detail)

    def _table(self) -> Iterator[Finding]:
        shown = self._shown()
        rows = {record.key: record for record in shown}
        places = [(record.partition, record.offset) for record in shown]
        if len(rows) < len(shown) or places != sorted(places):
            yield Finding(4, "repeated or out of order")
        keys = [key for key, history in self.log.by_key.items() if self.question.partition in (None, history[0].partition)]
        for key in [self.question.key] if self.question.key else keys:
            states = self._states(key)
            row = rows.get(key)
            if row not in states:
                expected = " or ".join(describe(state) if state else "no value" for state in states[::-1][:3])
                detail = f"{key}: expected {expected}; got {describe(row) if row else 'no value'}"
                detail += "".join(f"; the key's last record is {describe(last)}" for last in self.log.by_key.get(key, [])[-1:])
                yield self._old("an old value", detail) if row else Finding(4, "lacks a live key" + " in an outage" * self.had_outage, detail)
                return

    def _states(self, key: str) -> list[Record | None]:
        """Returns the rows that a table may have for a key, newest first. None stands for no row."""
        states: list[Record | None] = []
        is_compacted = self.question.topic == Topic.COMPACTED
        for record in reversed(self.log.by_key.get(key, [])):
            if not self._may_show(record, self.answer.ended_at):
                continue
            states.append(None if record.value is None else record)
            may_be_gone = self._may_lack(record, self.answer.ended_at)
            if may_be_gone and not is_compacted:
                states.append(None)
            # When the cleaner removes an aborted record, the value before it counts again. Any other record gives way only to a newer one.
            if self._was_there(record, self.fresh_at) and not (is_compacted and may_be_gone and record.is_aborted):
                return states
        return [*states, None]

    def _stream(self) -> Iterator[Finding]:
        answer = self.answer
        shown = self._shown()
        if backwards := _steps_back(shown):
            index = backwards[0]
            detail = f"line {index + 1} at {clock(answer.lines[index][1])}: {describe(shown[index])}"
            yield Finding(None, "repeats, and the mount's log says so") if self._is_warned() else Finding(5, "repeats", detail)
        if self.question.most == 0 and (old := [record for record in shown if self._was_there(record, self.fresh_at)]):
            yield Finding(3, "follow begins with old records", describe_all(old))
        skipped, unread = self._unprinted(shown)
        if skipped:
            yield Finding(5, "skips records", f"expected {describe_all(skipped)}")
        if answer.status is not None:
            yield self._end(shown, unread)
        elif overdue := [record for record in unread if self._was_there(record, answer.caught_up_to) and not self._may_lack(record, answer.caught_up_to)]:
            yield Finding(5, "falls silent", f"expected {describe_all(overdue)}")

    def _is_warned(self) -> bool:
        """A warning counts unless it is about another topic or process."""
        warnings = [line for line in self.answer.mount_log if REPEAT_WARNING in line and not self.answer.is_command]
        others = [f"{topic.value}/" for topic in Topic if topic != self.question.topic]
        warnings = [line for line in warnings if not any(other in line for other in others)]
        return any(re.findall(r"\bpid (\d+)", line) in ([], [str(self.answer.pid)]) for line in warnings)

    def _unprinted(self, shown: list[Record]) -> tuple[list[Record], list[Record]]:
        """Returns the records that a follower has passed over, and those after its last ones."""
        arrivals: dict[Record, float] = {}
        for record, (_, arrived_at) in zip(shown, self.answer.lines, strict=True):
            arrivals.setdefault(record, arrived_at)
        spans = _spans(shown)
        # The first line proves that the program has opened its file.
        opened_at = self.answer.lines[0][1] if shown else self.answer.started_at
        next_arrival: dict[int, float] = {}
        skipped, unread = [], []
        for record in reversed(self._selected()):
            is_after_first = record.offset > spans.get(record.partition, (math.inf, 0))[0]
            if record in arrivals:
                next_arrival[record.partition] = arrivals[record]
            elif self.question.least is not None and not is_after_first and record.sent_at <= opened_at:
                continue
            elif record.partition not in next_arrival:
                unread.append(record)
            elif not (self._may_skip if is_after_first else self._may_lack)(record, next_arrival[record.partition]):
                skipped.append(record)
        return skipped[::-1], unread[::-1]

    def _end(self, shown: list[Record], unread: list[Record]) -> Finding:
        answer = self.answer
        if answer.status in (1, 2):
            if not shown and outage_between(self.ledger, answer.route, answer.started_at - FAILING_FAST_S, answer.ended_at):
                return Finding(None, "a follower can't start in an outage")
            if not shown and "Input/output error" in answer.stderr and self._asks_for_deleted_offset():
                return Finding(None, "a follower can't start at a deleted offset")
            if self._is_overtaken(shown, unread) and (answer.is_command or REMOVED_IN_MOUNT.search(answer.stderr)):
                return Finding(None, "a follower ends, since records were deleted before it read them")
        last = f"its last record is {describe(shown[-1])}" if shown else "it has printed nothing"
        return Finding(5, f"ends: {_error_kind(answer)}", f"expected it to go on; {last}")

    def _is_overtaken(self, shown: list[Record], unread: list[Record]) -> bool:
        """Whether offsets were deleted that a follower had not passed. It can't know whether they held only markers and aborted records."""
        last_shown = {record.partition: record for record in shown}.values()
        # A marker is not in the ledger. It counts as deleted with the record before it.
        following = [self.log.by_offset.get((record.partition, record.offset + 1), record) for record in last_shown]
        # In a partition of which it has printed nothing, it waits at the last stable offset, even if earlier records lie behind that.
        silent = {*range(PARTITIONS)} - {record.partition for record in last_shown} if self.question.is_committed else set()
        undecided = [record for record in self.log.recent if record.partition in silent and self.question.partition in (None, record.partition) and record.stable_at > self.fresh_at]
        return self.question.topic != Topic.COMPACTED and any(self._went_during_read(record) for record in unread + following + undecided)


def _error_kind(answer: Answer) -> str:
    """Returns the end of the last message, without what differs from case to case."""
    lines = [line for line in answer.stderr.splitlines() if "no files remaining" not in line] or [f"status {answer.status}"]
    return re.sub(r"\d+", "N", re.sub(r"\S*/\S*", "FILE", lines[-1].rpartition(": ")[2]))[:70]


def _steps_back(records: list[Record]) -> list[int]:
    """Returns the indexes of the records that don't come after the one before them in their partition."""
    last: dict[int, int] = {}
    indexes = []
    for index, record in enumerate(records):
        if record.offset <= last.get(record.partition, -1):
            indexes.append(index)
        last[record.partition] = record.offset
    return indexes


def _spans(records: list[Record]) -> dict[int, tuple[float, float]]:
    """Returns the first offset and the highest one of each partition."""
    spans: dict[int, tuple[float, float]] = {}
    for record in records:
        first, last = spans.get(record.partition, (record.offset, record.offset))
        spans[record.partition] = first, max(last, record.offset)
    return spans
