"""Programs that print new records until they are killed."""

import random
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterable

from team.answers import Answer, Question, Shape
from team.judge import has_caught_up, outage_between
from team.ledger import PARTITIONS, Ledger
from team.readers import stable_offset
from team.routes import Route

# How long a follower may take to print a record of a healthy source.
CATCH_UP_S = 30
PROGRAMS = ["cat follow", "cat OFFSET../follow", "tail -F tail", "tail -F log", "tail -n +1 -F log", "topicfs tail -f"]


def keep_following(ledger: Ledger, routes: list[Route], hand_in: Callable[[Answer], None], seed: str, stop: threading.Event) -> None:
    numbers = random.Random(seed)
    while not stop.wait(numbers.uniform(0, 2)):
        question = Question.choose(numbers)
        question.shape = Shape.STREAM
        route = numbers.choice(routes)
        program = numbers.choice(PROGRAMS)
        path, command = _prepare(ledger, question, route, program, random.Random(numbers.random()))
        answer = Answer(question, route, program, command)
        # A pause lets retention and the cleaner overtake the follower.
        pause_s = numbers.choice([0, 0, numbers.uniform(3, 12)])
        route.followed.append(path)
        _run(ledger, answer, numbers.uniform(10, 70), pause_s, stop)
        route.followed.remove(path)
        hand_in(answer)


def _prepare(ledger: Ledger, question: Question, route: Route, program: str, numbers: random.Random) -> tuple[str, list[str]]:
    """Narrows the question down. Returns the path that is opened in the mount, and the command."""
    *words, name = program.split()
    match program:
        case "cat follow":
            question.least = question.most = 0
        case "cat OFFSET../follow":
            question.partition = numbers.randrange(PARTITIONS)
            question.offsets = range(stable_offset(ledger, question, numbers), question.offsets.stop)
            name = f"by-offset/{question.offsets.start}../follow"
        case "tail -F tail" | "tail -F log":
            question.least = 10
        case "topicfs tail -f":
            question.least = 10
            return "", route.command("tail", "-f", path=question.file("log"))
    path = question.file(name)
    return path, [*words, str(route.point / path)]


def _run(ledger: Ledger, answer: Answer, life_s: float, pause_s: float, stop: threading.Event) -> None:
    def collect(lines: Iterable[str]) -> None:
        for line in lines:
            answer.lines.append((line, time.time()))
        answer.ended_at = time.time()

    def let_run(seconds: float) -> None:
        deadline = time.time() + seconds
        while time.time() < deadline and collector.is_alive() and not stop.is_set():
            collector.join(0.2)

    log_position = answer.route.log.stat().st_size
    answer.started_at = time.time()
    with tempfile.TemporaryFile("w+", errors="replace") as stderr:
        process = subprocess.Popen(answer.command, stdout=subprocess.PIPE, stderr=stderr, text=True, errors="replace")
        answer.pid = process.pid
        collector = threading.Thread(target=collect, args=[process.stdout], daemon=True)
        collector.start()
        try:
            let_run(life_s / 2)
            if pause_s:
                process.send_signal(signal.SIGSTOP)
                let_run(pause_s)
                process.send_signal(signal.SIGCONT)
            let_run(life_s / 2)
            _let_catch_up(ledger, answer, collector)
            if not collector.is_alive():
                answer.status = process.wait(CATCH_UP_S)
        finally:
            process.kill()
        process.wait(CATCH_UP_S)
        collector.join()
        stderr.seek(0)
        answer.stderr = stderr.read()
    # A program that fails or is killed may stop within a line.
    if answer.status != 0 and answer.lines and not answer.lines[-1][0].endswith("\n"):
        answer.lines.pop()
    answer.mount_log = answer.route.log_since(log_position)


def _let_catch_up(ledger: Ledger, answer: Answer, collector: threading.Thread) -> None:
    healthy_since = answer.caught_up_to = time.time()
    while collector.is_alive() and (now := time.time()) < healthy_since + CATCH_UP_S:
        with ledger.lock:
            if has_caught_up(ledger, answer):
                return
            if outage_between(ledger, answer.route, now, now) and now < answer.caught_up_to + 4 * CATCH_UP_S:
                healthy_since = now
        collector.join(0.5)
