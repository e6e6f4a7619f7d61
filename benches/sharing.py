#!/usr/bin/env python3
"""Runs many readers, followers and writers at once while a real broker changes and fails, and judges each answer by the producers' own log.

  benches/sharing.py [DIR]

The programs use mounts and commands that share one cache: near, at 40 ms, and on the broker's data directory. team/judge.py has the laws. Each breach is
printed at once, and a summary follows. The writers have mounts of their own, and team/writers.py judges them at the end. The exit code is 1 after a breach, and 2 if the run itself has failed.

DIR must be new, and keeps the logs of the mounts and the broker, and the output of each program with a breach. By default, a temporary directory is used,
and deleted after a run that has passed. Environment variables:

  TOPICFS                  the program (default `topicfs` in PATH). It is copied first, so you may rebuild it during the run
  TOPICFS_SHARING_SECONDS  the length of the run (default 3600)
  TOPICFS_SHARING_SEED     fixes the events and the programs, but not how they interleave (default 1)
  TOPICFS_SHARING_RATE     reads per second; 0 for as many as possible (default 10)
  TOPICFS_SHARING_ROUTES   the routes to use (default near,far,directory)
  PORT                     the first of three ports (default 29392)

It needs the package confluent-kafka, and GNU's cat, cp, tail and wc.
"""

import contextlib
import dataclasses
import functools
import os
import queue
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

from delay_proxy import HOST, DelayProxy
from team.answers import Answer
from team.followers import keep_following
from team.judge import DISK_LAG_S, judge
from team.ledger import NEVER, PARTITIONS, Ledger, Topic
from team.observer import keep_observing
from team.readers import keep_reading
from team.report import Report
from team.routes import Kind, Route
from team.source import (
    BOOT,
    PORT,
    WRITTEN_TOPIC,
    Application,
    Broker,
    cause_outages,
    delete_records,
    wait_until,
)
from team.writers import Writer, judge_writers, keep_writing

SECONDS = float(os.environ.get("TOPICFS_SHARING_SECONDS", "3600"))
SEED = os.environ.get("TOPICFS_SHARING_SEED", "1")
RATE = float(os.environ.get("TOPICFS_SHARING_RATE", "10"))
ROUTES = [Kind(name) for name in os.environ.get("TOPICFS_SHARING_ROUTES", "near,far,directory").split(",")]
READERS = 16
FOLLOWERS = 24
WRITERS = 8
ROUND_TRIP_S = 0.04
PROXY_PORT = PORT + 2
# Longer outages make reads fail. It is twice the time after which the observer takes a slow broker for one that is down.
TIMEOUT = "cluster_timeout=8s"
# A run of this length proves nothing unless it has had all of these.
FULL_RUN_S = 120
EVENTS = ["commits", "aborts", "cut connections", "restarts", *(f"records removed from {topic.value}" for topic in Topic)]

Work = Callable[[threading.Event], None]
failed = threading.Event()


@contextlib.contextmanager
def running(*works: Work) -> Iterator[None]:
    """Runs each function in a thread. At the end, it sets the event that they got, and waits for them."""
    stop = threading.Event()

    def guarded(work: Work) -> None:
        try:
            work(stop)
        except BaseException:
            failed.set()
            raise

    threads = [threading.Thread(target=guarded, args=[work], daemon=True) for work in works]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def keep_judging(ledger: Ledger, answers: queue.SimpleQueue[Answer], report: Report, stop: threading.Event) -> None:
    def judge_one(answer: Answer) -> None:
        wait_until("the ledger is complete", lambda: ledger.complete_until > answer.ended_at + DISK_LAG_S)
        with ledger.lock:
            findings = judge(ledger, answer)
        report.add(answer, findings)

    while not (stop.is_set() and answers.empty()):
        with contextlib.suppress(queue.Empty):
            judge_one(answers.get(timeout=0.2))


def has_stable_records(ledger: Ledger) -> bool:
    with ledger.lock:
        return all(len({record.partition for record in log.live if record.stable_at != NEVER}) == PARTITIONS for log in ledger.logs.values())


def for_writing(route: Route) -> list[Route]:
    """Returns a route with `write_behind`, and one without. Nobody may write to a running broker's directory, so each gets another one."""

    def with_options(suffix: str, *options: str) -> Route:
        own = dataclasses.replace(route, options=[*route.options, "append", "partitioner=murmur2", *options], suffix=suffix)
        if route.kind == Kind.DIRECTORY:
            own.source = f"{own.point}-data"
            Path(own.source).mkdir()
            subprocess.run(own.command("append", "--create", "--partitions", str(PARTITIONS), path=WRITTEN_TOPIC), input=b"", capture_output=True, check=True)
        return own

    return [with_options("-writing"), with_options("-behind", "write_behind")]


def run(directory: Path) -> int:
    program = os.environ.get("TOPICFS", "topicfs")
    shutil.copy(shutil.which(program) or program, directory / "topicfs")
    os.environ.update(LC_ALL="C", XDG_CONFIG_HOME=str(directory / "config"), XDG_STATE_HOME=str(directory / "state"))
    ledger = Ledger()
    broker = Broker(directory / "broker")
    proxy = DelayProxy(PROXY_PORT, PORT, ROUND_TRIP_S)
    all_routes = [
        Route(Kind.NEAR, directory, f"kafka://{BOOT}", [TIMEOUT]),
        Route(Kind.FAR, directory, f"kafka://{BOOT}", [TIMEOUT, f"connect_to={BOOT}={HOST}:{PROXY_PORT}"]),
        Route(Kind.DIRECTORY, directory, str(broker.directory / "data"), []),
    ]
    routes = [route for route in all_routes if route.kind in ROUTES]
    writing_routes = [own for route in routes for own in for_writing(route)]
    report = Report(ledger, routes + writing_routes)
    ended_writers: list[Writer] = []
    writers = [functools.partial(keep_writing, writing_routes, ended_writers, f"{SEED} writer {number}") for number in range(WRITERS)]
    answers: queue.SimpleQueue[Answer] = queue.SimpleQueue()
    interval_s = READERS / RATE if RATE else 0
    readers = [functools.partial(keep_reading, ledger, routes, interval_s, answers.put, f"{SEED} reader {number}") for number in range(READERS)]
    followers = [functools.partial(keep_following, ledger, routes, answers.put, f"{SEED} follower {number}") for number in range(FOLLOWERS)]
    applications = [Application(ledger, topic, f"{SEED} {topic.value}") for topic in Topic]
    deletions = functools.partial(delete_records, ledger, f"{SEED} deletions")
    outages = functools.partial(cause_outages, ledger, broker, proxy, applications, f"{SEED} outages")

    with contextlib.ExitStack() as stack:
        stack.enter_context(broker.running())
        stack.enter_context(running(functools.partial(keep_observing, ledger), deletions, *(application.run for application in applications)))
        wait_until("each partition has records", lambda: failed.is_set() or has_stable_records(ledger))
        for route in routes + writing_routes:
            stack.enter_context(route.mounted())
        print(f"Seed {SEED}, {SECONDS:g} s from {time.strftime('%H:%M:%S', time.gmtime())} UTC, in {directory}", flush=True)
        stack.callback(report.print_summary)
        stack.enter_context(running(functools.partial(keep_judging, ledger, answers, report), report.watch_memory))
        with running(outages, *readers, *followers, *writers):
            failed.wait(SECONDS)
        for route in writing_routes:
            route.sync()

    own_directories = [Path(route.source) for route in writing_routes if route.kind == Kind.DIRECTORY]
    written_breaches = judge_writers(ledger, ended_writers, [broker.directory / "data", *own_directories])
    print(f"{len(written_breaches)} breaches of the writers' laws", *written_breaches[:50], sep="\n    ")

    if SECONDS >= FULL_RUN_S and (lacking := [event for event in EVENTS if not ledger.events[event]]):
        raise RuntimeError(f"the run had no {', no '.join(lacking)}")
    return 2 if failed.is_set() else 1 if report.breaches or written_breaches else 0


def main() -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    match sys.argv[1:]:
        case []:
            scratch = Path(tempfile.mkdtemp()).resolve()
            status = run(scratch)
            # A breach may not come again, and only these files can explain it.
            if status == 0:
                shutil.rmtree(scratch)
            return status
        case [name] if not name.startswith("-"):
            Path(name).mkdir(parents=True)
            return run(Path(name).resolve())
    print(__doc__, file=sys.stderr)
    return 2


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (OSError, RuntimeError):
        traceback.print_exc()
        sys.exit(2)
