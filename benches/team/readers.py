"""Programs that read one file to its end."""

import contextlib
import random
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

from team.answers import Answer, Question, Shape
from team.ledger import NEVER, PARTITIONS, Ledger, Topic
from team.routes import TAIL_RECORDS, Kind, Route
from team.source import KEYS, key_name

# A read that takes longer than this hangs.
LIMIT_S = 90
FILES = ["log", "log", "tail", "tail", "tail-N", "range", "open range", "last-1h", "last-10s", "past period", "table", "table", "key", "history"]


def keep_reading(ledger: Ledger, routes: list[Route], interval_s: float, hand_in: Callable[[Answer], None], seed: str, stop: threading.Event) -> None:
    """Starts one program after the other, on average one in `interval_s`."""
    numbers = random.Random(seed)
    next_at = time.time()
    with tempfile.TemporaryDirectory(dir=routes[0].directory) as scratch:
        copy = Path(scratch, "copy")
        while not stop.wait(max(0, next_at - time.time())):
            # A reader makes up for a slow read, but not for an outage.
            next_at = max(next_at, time.time() - 3) + numbers.uniform(0, 2 * interval_s)
            question = Question.choose(numbers)
            route = numbers.choice(routes)
            kind = numbers.choice(FILES)
            # What the next two draw depends on the state of the log. That must not shift the later choices.
            details = random.Random(numbers.random())
            path = _choose_file(ledger, question, kind, details)
            program, command = _choose_program(question, route, kind, path, copy, details)
            answer = Answer(question, route, f"{program} {kind}", command, is_followed=path in route.followed)
            _run(answer, copy)
            hand_in(answer)


def _choose_file(ledger: Ledger, question: Question, kind: str, numbers: random.Random) -> str:
    """Narrows the question down to a file of this kind, and returns its path."""
    partition = numbers.randrange(PARTITIONS) if question.partition is None else question.partition
    match kind:
        case "tail":
            question.least = TAIL_RECORDS
        case "tail-N":
            question.least = question.most = numbers.choice([1, 3, 10, 100])
            return question.file(f"tail-{question.most}")
        case "range" | "open range":
            question.partition = partition
            first, end = sorted(stable_offset(ledger, question, numbers) for _ in range(2))
            question.offsets = range(first, end + 1 if kind == "range" else question.offsets.stop)
            return question.file(f"by-offset/{first}..{end + 1 if kind == 'range' else ''}")
        case "last-1h" | "last-10s":
            question.last_s = 3600 if kind == "last-1h" else 10
            return question.file(f"by-time/{kind}")
        case "past period":
            end_ms = int(time.time() * 1000) - numbers.randrange(1000, 10_000)
            question.period_ms = range(end_ms - numbers.randrange(500, 15_000), end_ms)
            return question.file(f"by-time/{question.period_ms.start}..{end_ms}")
        case "table":
            question.shape = Shape.TABLE
        case "key" | "history":
            question.key = key_name(partition, numbers.randrange(KEYS))
            if kind == "history":
                return question.file(f"by-key/{question.key}")
            question.shape, question.is_json = Shape.VALUE, False
            return f"{question.directory}/by-key/{question.key}"
    return question.file(kind)


def stable_offset(ledger: Ledger, question: Question, numbers: random.Random) -> int:
    """Returns the offset of a record that the question's partition has now."""
    with ledger.lock:
        log = ledger.logs[question.topic]
        offsets = [record.offset for record in log.live if record.partition == question.partition and record.stable_at != NEVER]
        return numbers.choice(offsets or [max(offset for partition, offset in log.by_offset if partition == question.partition)])


def _choose_program(question: Question, route: Route, kind: str, path: str, copy: Path, numbers: random.Random) -> tuple[str, list[str]]:
    programs = ["cat", "cat", "cp", "topicfs cat"]
    if kind in ("log", "tail"):
        programs += ["tail -n", "topicfs tail"]
    # A size can be judged only if the ledger knows each offset at which the file may begin.
    has_known_start = question.topic == Topic.AGED or question.topic == Topic.CUT and route.kind != Kind.DIRECTORY
    if kind in ("log", "range", "past period") and not question.is_json and question.partition is not None and has_known_start:
        programs += ["wc -c"] * 3
    file = str(route.point / path)
    match program := numbers.choice(programs):
        case "cp":
            return program, ["cp", file, str(copy)]
        case "wc -c":
            question.shape = Shape.SIZE
            return program, ["wc", "-c", file]
        case "tail -n" | "topicfs tail":
            question.least = question.most = numbers.choice([1, 5, 30])
            words = ["tail", "-n", str(question.most)]
            return program, [*words, file] if program == "tail -n" else route.command(*words, path=path)
        case "topicfs cat":
            return program, route.command("cat", path=path)
    return program, ["cat", file]


def _run(answer: Answer, copy: Path) -> None:
    log_position = answer.route.log.stat().st_size
    answer.started_at = time.time()
    process = subprocess.Popen(answer.command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, errors="replace")
    output = ""
    try:
        output, answer.stderr = process.communicate(timeout=LIMIT_S)
        answer.status = process.returncode
    except subprocess.TimeoutExpired:
        process.kill()
    answer.ended_at = time.time()
    with contextlib.suppress(FileNotFoundError):
        output = copy.read_text(errors="replace")
        copy.unlink()
    answer.lines = [(line, answer.ended_at) for line in output.splitlines(keepends=True)]
    answer.mount_log = answer.route.log_since(log_position)
