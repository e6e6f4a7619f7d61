#!/usr/bin/env python3
"""Measures `topicfs backup` and `topicfs restore` beside kcat and rclone, on the loopback interface and at 40 ms.

  benches/backup.py DIR [ROUNDS [PATTERN...]]

Each topic has five million records of 200 bytes, and is named CODEC-PARTITIONS. The programs take turns. Patterns such as 'restore lz4-*' choose
rows, and a topic is created when a row first needs it. At 40 ms the user of a backup has only the right READ. In the rows 'bucket', only the bucket is far away.

TOPICFS is the program (default `topicfs` in PATH). The ports are those of far.py and archives.py.
"""

import dataclasses
import fnmatch
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable
from pathlib import Path

from archives import FAR, NEAR, HttpDelay, remote, server, use_own_keys
from copying import LOGIN, ROUND_TRIP_S, TUNED_PRODUCER, records_in
from delay_proxy import HOST, DelayProxy
from far import HERE, Route, broker, running_broker
from live import BOOT, LARGE_FETCHES, SOURCE, TOPICFS, TUNED_KCAT

RECORDS = 5_000_000
TOPICS = ["lz4-1", "lz4-24", "zstd-24", "lz4-1000"]
# Only its memory is of interest. A broker has an open file for each partition, so this topic exists only during its row.
WIDEST = "lz4-10000"
# After 150 runs, each run still checks the files in a bucket.
EARLIER_RUNS = [1, 150, 1000]
HISTORY_RUNS = [100, 1000]
HISTORY_PARTITIONS = 24
MANY_TOPICS = 1000
PROGRAM = shlex.quote(os.path.abspath(TOPICFS) if "/" in TOPICFS else TOPICFS)
BACKUP = f"{PROGRAM} backup -o cache_dir=$PWD/cache"


@dataclasses.dataclass
class Cost:
    seconds: float
    peak_mb: int


@dataclasses.dataclass
class Round:
    topic: str
    is_far: bool
    scratch: Path

    def run(self, script: str) -> Cost:
        route = Route.FAR_WITH_READ_ALONE if self.is_far else Route.LOOPBACK
        (self.scratch / "source.conf").write_text("\n".join([f"bootstrap.servers={HOST}:{route.value}", *(LOGIN if self.is_far else [])]) + "\n")
        os.sync()
        begun = time.monotonic()
        command = ["time", "-f", "%M", "-o", "peak", "bash", "-e", "-o", "pipefail", "-c", f"export XDG_STATE_HOME=$PWD; {script}"]
        done = subprocess.run(command, cwd=self.scratch, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            sys.exit(f"{script}: {done.stderr}")
        return Cost(time.monotonic() - begun, int((self.scratch / "peak").read_text()) * 1024 // 1_000_000)

    def consumer(self) -> str:
        return shlex.join([*TUNED_KCAT, *(LARGE_FETCHES if self.topic.endswith("-1") else []), "-F", "source.conf", "-C", "-e", "-K:", "-t", self.topic])

    def check(self, script: str) -> None:
        self.run(f"test $({script} | wc -l) = {RECORDS}")

    def endpoint(self) -> str:
        return f"-o s3.endpoint=http://{HOST}:{FAR if self.is_far else NEAR}"

    def into_new_topic(self, script: str) -> Cost:
        name = f"{uuid.uuid4()}-copy"
        self.run(f"{PROGRAM} append -o cluster_timeout=300s --create --partitions {self.topic.split('-')[1]} {SOURCE} {name} < /dev/null")
        cost = self.run(f"new={name} boot={HOST}:{(Route.FAR if self.is_far else Route.LOOPBACK).value}; {script}")
        if records_in(name) != RECORDS:
            sys.exit(f"{script} has not written all records")
        delete_copies()
        return cost


def into_directory(one: Round) -> dict[str, Cost]:
    costs = {"kcat": one.run(f"{one.consumer()} > file; sync file"), "topicfs": one.run(f"{BACKUP} source.conf b {one.topic}")}
    one.check("cat file")
    one.check(f"{PROGRAM} cat b '{one.topic}/*/log'")
    return costs


def into_bucket(one: Round) -> dict[str, Cost]:
    one.run(f"{BACKUP} {SOURCE} b {one.topic}")
    prefix = f"bench/{uuid.uuid4()}"
    theirs = shlex.quote(remote(FAR if one.is_far else NEAR, f"{prefix}/rclone"))
    costs = {
        "rclone": one.run(f"rclone copy --transfers 16 --no-check-dest --s3-no-head --s3-no-check-bucket b {theirs}"),
        "topicfs": one.run(f"{BACKUP} {one.endpoint()} {SOURCE} s3://{prefix}/b {one.topic}"),
    }
    one.check(f"{PROGRAM} cat {one.endpoint()},cache_dir=$PWD/cache s3://{prefix}/b '{one.topic}/*/log'")
    one.run(f"rclone purge {shlex.quote(remote(NEAR, prefix))}")
    return costs


def restore(one: Round) -> dict[str, Cost]:
    one.run(f"{BACKUP} {SOURCE} b {one.topic}")
    producer = shlex.join(["kcat", "-P", "-z", one.topic.split("-")[0], "-K:", *(f"-X{setting}" for setting in TUNED_PRODUCER)])
    return {
        "kcat": one.into_new_topic(f"{one.consumer()} | {producer} -b $boot -t $new"),
        "plan": one.run(f"{PROGRAM} restore b kafka://{HOST}:{(Route.FAR if one.is_far else Route.LOOPBACK).value} --rename {one.topic}=planned"),
        "topicfs": one.into_new_topic(f"{PROGRAM} restore --execute -o cache_dir=$PWD/cache b kafka://$boot --rename {one.topic}=$new"),
    }


def nothing_new(one: Round) -> dict[str, Cost]:
    """The backups stay for later rounds. Both the cluster and the bucket are far away."""
    costs = {}
    for runs in EARLIER_RUNS:
        name = f"after-{runs}"
        if not (one.scratch.parent / name).exists():
            one.run(f"for run in $(seq {runs}); do {BACKUP} {SOURCE} ../{name} {one.topic}; done")
            one.run(f"rclone copy ../{name} {shlex.quote(remote(NEAR, f'bench/{name}'))}")
        for kind, place in (("directory", f"../{name}"), ("bucket", f"s3://bench/{name}")):
            costs[f"{kind} {name}"] = one.run(f"{BACKUP} {one.endpoint()} source.conf {place} {one.topic}")
    return costs


def measure_widest(one: Round) -> None:
    name = f"{uuid.uuid4()}-copy"
    partitions = int(one.topic.split("-")[1])
    one.run(f"{PROGRAM} copy --create -o cache_dir=$PWD/cache --to {RECORDS // partitions} {SOURCE} {TOPICS[0]} part")
    one.run(f"mkdir d; for n in $(seq 0 {partitions - 1}); do cp -al part/{TOPICS[0]}-0 d/{name}-$n; done")
    one.run(f"{BACKUP} d first")
    options = "-o cache_dir=$PWD/cache,cluster_timeout=300s"
    for job, words in (("restore", f"--execute first {SOURCE}"), ("backup", f"source.conf b {name}")):
        cost = one.run(f"{PROGRAM} {job} {options} {words}")
        print(f"widest    {job:9} {cost.seconds:5.2f} s  {cost.peak_mb} MB", flush=True)
    one.check(f"{PROGRAM} cat b '{name}/*/log'")
    delete_copies()


def measure_history(one: Round) -> None:
    """Each run adds a segment to each partition. Only the smaller backup is uploaded."""
    append = f"seq -f '%g\tv' 500 | {PROGRAM} append --create --partitions {HISTORY_PARTITIONS} d t/append.tsv"
    for before, runs in zip([0, *HISTORY_RUNS], HISTORY_RUNS):
        one.run(f"mkdir -p d; for run in $(seq {runs - before}); do {append}; {BACKUP} -o segment.bytes=16MiB d b; done")
        places = {"directory": "b"}
        if before == 0:
            prefix = f"bench/{uuid.uuid4()}"
            one.run(f"rclone copy --transfers 8 --no-check-dest --s3-no-head b {shlex.quote(remote(NEAR, prefix))}")
            places["bucket at 40 ms"] = f"{one.endpoint()} s3://{prefix}"
        for kind, place in places.items():
            cost = one.run(f"{PROGRAM} backup --prune --keep 1s {place}")
            print(f"history   {runs:4} runs  {kind:15}  prune {cost.seconds:5.2f} s  {cost.peak_mb} MB", flush=True)


def measure_many_topics(one: Round) -> None:
    """Each topic has one partition with 100 records. The destination is far away."""
    name = uuid.uuid4()
    one.run(f"mkdir part d; seq -f %0200g 100 | {PROGRAM} append --create part t; rm part/t-0/partition.metadata")
    one.run(f"for n in $(seq {MANY_TOPICS}); do cp -a part/t-0 d/{name}-$n-copy-0; done; {BACKUP} d b")
    sides = f"-o cache_dir=$PWD/cache b kafka://{HOST}:{Route.FAR.value} '{name}-*'"
    jobs = {
        "plan": f"{PROGRAM} restore {sides}",
        "restore": f"{PROGRAM} restore {sides} --execute",
        "resume": f"{PROGRAM} restore {sides} --execute --resume",
        "resume without state": f"rm -r topicfs; {PROGRAM} restore {sides} --execute --resume",
    }
    for job, script in jobs.items():
        cost = one.run(script)
        print(f"topics    {job:20} {cost.seconds:6.2f} s  {cost.peak_mb} MB", flush=True)
    one.run(f"test $({PROGRAM} cat -o cache_dir=$PWD/cache {SOURCE} '{name}-*/0/log' | wc -l) = {MANY_TOPICS * 100}")
    delete_copies()


def create(directory: Path, topic: str) -> None:
    if not (directory / f"data/{topic}-0").exists():
        broker("java", HERE / "MakeCopy.java", BOOT, str(RECORDS), topic)
        delete_copies()


def delete_copies() -> None:
    broker("java", "org.apache.kafka.tools.TopicCommand", "--bootstrap-server", BOOT, "--delete", "--topic", ".*-copy")


def measure(directory: Path, rounds: int, name: str, job: Callable[[Round], dict[str, Cost]], topic: str) -> None:
    def take_round(is_far: bool) -> dict[str, Cost]:
        with tempfile.TemporaryDirectory(dir=directory) as scratch:
            return job(Round(topic, is_far, Path(scratch)))

    create(directory, topic)
    for is_far in (False, True):
        taken = [take_round(is_far) for _ in range(rounds)]
        seconds = {program: statistics.median(costs[program].seconds for costs in taken) for program in taken[0]}
        first, *_, last = seconds
        cells = [f"{program} {median:5.2f} s" for program, median in seconds.items()]
        cells += [f"{seconds[first] / seconds[last]:4.1f} x"] if last == "topicfs" else []
        print(f"{name:9} {topic:9} {'40 ms' if is_far else 'loopback':8}", *cells, f"{max(costs[last].peak_mb for costs in taken)} MB", sep="  ", flush=True)


def main(path: str, rounds: str = "3", *patterns: str) -> None:
    def is_chosen(row: str) -> bool:
        return any(fnmatch.fnmatch(row, pattern) for pattern in patterns or ["*"])

    directory = Path(path).resolve()
    jobs = {"directory": into_directory, "bucket": into_bucket, "restore": restore, "idle": nothing_new}
    rows = [(name, topic) for topic in TOPICS for name in jobs if name != "idle" or topic == TOPICS[-1]]
    use_own_keys()
    with running_broker(directory), server(directory):
        HttpDelay(FAR, NEAR, ROUND_TRIP_S)
        for route in (Route.FAR, Route.FAR_WITH_READ_ALONE):
            DelayProxy(route.value, route.value - 1, ROUND_TRIP_S)
        for name, topic in rows:
            if is_chosen(f"{name} {topic}"):
                measure(directory, int(rounds), name, jobs[name], topic)
        if is_chosen("history"):
            with tempfile.TemporaryDirectory(dir=directory) as scratch:
                measure_history(Round("t", True, Path(scratch)))
        if is_chosen("topics"):
            with tempfile.TemporaryDirectory(dir=directory) as scratch:
                measure_many_topics(Round("", True, Path(scratch)))
        if is_chosen("widest"):
            create(directory, TOPICS[0])
            with tempfile.TemporaryDirectory(dir=directory) as scratch:
                measure_widest(Round(WIDEST, False, Path(scratch)))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
