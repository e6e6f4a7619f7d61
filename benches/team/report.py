"""Counts the findings, prints each breach, and follows the memory of the mounts."""

import shlex
import statistics
import threading
from collections import Counter, defaultdict

from team.answers import Answer, Shape
from team.judge import REPEAT_WARNING, Finding, clock
from team.ledger import Ledger
from team.routes import Route

FIGURES = ["VmRSS", "RssAnon"]
QUOTED_LINES = 8


class Report:
    def __init__(self, ledger: Ledger, routes: list[Route]) -> None:
        self.ledger, self.routes = ledger, routes
        self.answers: Counter[str] = Counter()
        self.followers = 0
        # For each law and kind, how often each program has met it.
        self.breaches: defaultdict[str, Counter[str]] = defaultdict(Counter)
        self.allowed: Counter[str] = Counter()
        self.memory_mib: dict[str, list[float]] = {f"{route.point.name} {figure}": [] for route in routes for figure in FIGURES}

    def add(self, answer: Answer, findings: list[Finding]) -> None:
        place = f"{answer.route.kind.value} {'command' if answer.is_command else 'mount'}"
        self.answers[place] += 1
        self.followers += answer.question.shape == Shape.STREAM
        for finding in findings:
            if finding.law is None:
                self.allowed[finding.kind] += 1
            else:
                self.breaches[f"law {finding.law}, {finding.kind}"][f"{answer.label} ({answer.route.kind.value}, {answer.question.topic.value})"] += 1
                self._print_breach(answer, finding)

    def _print_breach(self, answer: Answer, finding: Finding) -> None:
        output = answer.route.directory / f"answer-{self.answers.total()}.txt"
        output.write_text("".join(line for line, _ in answer.lines))
        status = "killed" if answer.status is None else f"status {answer.status}"
        lines = [f"BREACH of law {finding.law}: {finding.kind}", shlex.join(answer.command)]
        lines.append(f"from {clock(answer.started_at)} to {clock(answer.ended_at)} UTC, {status}, {len(answer.lines)} lines in {output}")
        lines += [finding.detail] if finding.detail else []
        outages = [outage for outage in self.ledger.outages if outage.start <= answer.ended_at and outage.end >= answer.started_at - 10]
        lines += [f"outage: {outage.name}, from {clock(outage.start)} to {clock(outage.end)}" for outage in outages]
        lines += [f"stderr: {line}" for line in answer.stderr.splitlines()[-QUOTED_LINES:]]
        if not answer.is_command:
            related = [line for line in answer.mount_log if answer.question.topic.value in line or REPEAT_WARNING in line]
            lines += [f"mount: {line}" for line in (related or answer.mount_log)[-QUOTED_LINES:]]
        print(*lines, sep="\n    ", flush=True)

    def watch_memory(self, stop: threading.Event) -> None:
        while not stop.wait(60):
            for route in self.routes:
                for figure in FIGURES:
                    self.memory_mib[f"{route.point.name} {figure}"].append(route.memory_mib(figure))

    def print_summary(self) -> None:
        print(f"\nThe source: {_listed(self.ledger.events)}")
        print(f"\n{self.answers.total()} answers, {self.followers} of them from followers: {_listed(self.answers)}")
        print(f"\n{sum(programs.total() for programs in self.breaches.values())} breaches")
        for kind, programs in sorted(self.breaches.items()):
            print(f"{programs.total():7}  {kind}\n{'':11}{_listed(programs, 6)}")
        print("\nAllowed by the laws")
        for kind, count in sorted(self.allowed.items()):
            print(f"{count:7}  {kind}")
        self._print_memory()

    def _print_memory(self) -> None:
        print("\nMemory of the mounts in MiB\n minute", *(f"{name:>24}" for name in self.memory_mib))
        rows = list(zip(*self.memory_mib.values()))
        for minute, row in enumerate(rows, 1):
            print(f"{minute:7}", *(f"{size:24.1f}" for size in row))
        if len(second_half := rows[len(rows) // 2 :]) >= 2:
            slopes = [statistics.linear_regression(range(len(sizes)), sizes).slope for sizes in zip(*second_half)]
            print("  slope", *(f"{slope:+24.3f}" for slope in slopes), " MiB a minute in the second half")


def _listed(counts: Counter[str], most: int | None = None) -> str:
    return ", ".join(f"{count} {name}" for name, count in counts.most_common(most))
