"""Writers that are killed at random moments, and the laws for their records. Kafka's DumpLogSegments says what is stored.

1. No record is torn.
2. Of each key of a writer, the log has the first lines, once and in order.
3. These include all that the mount has confirmed: by `write`, or with `write_behind` by `fsync` or `close`.
4. A signal ends a writer within a second.
5. A writer only fails in an outage.
"""

import dataclasses
import random
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from team import scribe
from team.ledger import PARTITIONS, Ledger
from team.routes import Kind, Route
from team.source import PATIENCE_S, WRITTEN_TOPIC

MAX_DYING_S = 1
# A mount goes on failing for a moment after an outage, until its next attempt.
RECOVERY_S = 10


@dataclasses.dataclass
class Writer:
    name: str
    route: Route
    file: str
    started_at: float
    ended_at: float = 0
    confirmed_lines: int = 0
    # None if no signal has ended it.
    dying_s: float | None = None
    error: str = ""


def keep_writing(routes: list[Route], writers: list[Writer], seed: str, stop: threading.Event) -> None:
    numbers = random.Random(seed)
    while not stop.wait(numbers.uniform(0, 0.5)):
        file = f"{WRITTEN_TOPIC}/{numbers.choice([f'{numbers.randrange(PARTITIONS)}/', ''])}append.tsv"
        writer = Writer(f"w{numbers.getrandbits(48):x}", numbers.choice(routes), file, time.time())
        _run(writer, numbers)
        writers.append(writer)


def _run(writer: Writer, numbers: random.Random) -> None:
    words = [str(writer.route.point / writer.file), writer.name, str(numbers.randint(1, 300)), str(numbers.random())]
    process = subprocess.Popen([sys.executable, "-IS", scribe.__file__, *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    ending = numbers.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGTERM, None])
    # Some signals come late, and meet a writer that an outage holds up.
    lifetime_s = numbers.choice([numbers.uniform(0, 1), numbers.uniform(0, 5)]) if ending else PATIENCE_S
    try:
        process.wait(lifetime_s)
    except subprocess.TimeoutExpired:
        if ending is None:
            raise
        killed_at = time.monotonic()
        process.send_signal(ending)
        process.wait(PATIENCE_S)
        writer.dying_s = time.monotonic() - killed_at
    output, errors = process.communicate()
    confirming = ("fsync", "close") if "write_behind" in writer.route.options else ("write", "fsync", "close")
    writer.confirmed_lines = max((int(row.split()[1]) for row in output.splitlines() if row.startswith(confirming)), default=0)
    writer.ended_at, writer.error = time.time(), errors.strip().rpartition("\n")[2]


def stored_lines(data: Path) -> Iterator[str]:
    """Returns the records of the writers' topic as lines of `.tsv`, one partition after the other."""
    files = ",".join(str(file) for file in sorted(data.glob(f"{WRITTEN_TOPIC}-*/*.log")))
    tool = [str(Path(__file__).parent.parent / "broker.sh"), "java", "org.apache.kafka.tools.DumpLogSegments"]
    with subprocess.Popen([*tool, "--print-data-log", "--files", files], stdout=subprocess.PIPE, text=True) as dump:
        for row in dump.stdout or []:
            if row.startswith("| offset:"):
                yield row.partition(" key: ")[2].replace(" payload: ", "\t", 1)
    if dump.returncode != 0:
        raise RuntimeError(f"DumpLogSegments has failed for {data}")


def judge_writers(ledger: Ledger, writers: list[Writer], directories: list[Path]) -> list[str]:
    """Returns the breaches. Call it when all mounts for writing have ended."""
    breaches: list[str] = []
    stored: Counter[str] = Counter()
    for directory in directories:
        for line in stored_lines(directory):
            key = line.partition("\t")[0]
            name, _, rest = key.partition("-k")
            expected = scribe.line(name, int(rest) + stored[key] * scribe.KEYS) if rest.isdigit() else "a whole line"
            if line == expected:
                stored[key] += 1
            else:
                breaches.append(f"{directory} has {line!r} in place of {expected!r}")
    for writer in writers:
        first_missing = min(key + stored[f"{writer.name}-k{key}"] * scribe.KEYS for key in range(scribe.KEYS))
        breaches += [f"{writer.name}, {writer.route.point / writer.file}: {fault}" for fault in _faults(ledger, writer, first_missing)]
    dying_s = [writer.dying_s for writer in writers if writer.dying_s is not None]
    print(
        f"\n{len(writers)} writers have stored {stored.total()} lines. {sum(bool(writer.error) for writer in writers)} have failed. "
        f"{len(dying_s)} were killed, and the slowest took {max(dying_s, default=0):.2f} s to end"
    )
    return breaches


def _faults(ledger: Ledger, writer: Writer, first_missing: int) -> Iterator[str]:
    if first_missing < writer.confirmed_lines:
        yield f"{writer.confirmed_lines} lines were confirmed, and line {first_missing} is missing"
    if writer.dying_s is not None and writer.dying_s > MAX_DYING_S:
        yield f"it ended {writer.dying_s:.1f} s after the signal"
    kind = writer.route.kind
    outages = [outage for outage in ledger.outages if kind == Kind.FAR or (kind == Kind.NEAR and not outage.is_far_only)]
    if writer.error and not any(outage.start <= writer.ended_at and writer.started_at <= outage.end + RECOVERY_S for outage in outages):
        yield f"it failed without an outage: {writer.error}"
