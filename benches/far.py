#!/usr/bin/env python3
"""Measures how topicfs reads a cluster that is far away and wide, beside a tuned kcat.

  benches/far.py setup DIR [--ten-thousand]     creates the broker's data (1.5 GB) and leaves the broker stopped
  benches/far.py start DIR                      starts the broker
  benches/far.py measure DIR [PATTERN...]       runs the jobs whose names match a pattern, such as 'orders/*'; all by default
  benches/far.py stop DIR
  benches/far.py jobs DIR                       lists the jobs

Each job runs with kcat, through a new mount, and with the command `topicfs`, in turns and with an empty cache. A first run compares the numbers of lines that
they print, and is not timed. The time of mounting is not counted, while the two commands have to connect first.

TOPICFS is the program (default `topicfs` in PATH). The broker and the proxies use the six ports from PORT (default 29392) on.
"""

import argparse
import contextlib
import dataclasses
import enum
import fnmatch
import json
import os
import resource
import shlex
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from delay_proxy import HOST, DelayProxy, Traffic
from live import BOOT, LARGE_FETCHES, TOPICFS, TUNED_KCAT, mounted, process_status

HERE = Path(__file__).resolve().parent
PORT = int(BOOT.rpartition(":")[2])
# The sixth minute of the records that MakeFar.java writes, in seconds since 1970.
MINUTE = 1_735_689_600 + 300
SPARSE_BYTES = 400_000
IDLE_SECONDS = 5


class Route(enum.Enum):
    """How a client reaches the broker. The value is the port that the broker advertises. A proxy forwards it to the port before it."""

    LOOPBACK = PORT
    FAR = PORT + 3
    FAR_WITH_READ_ALONE = PORT + 5


class Client(enum.Enum):
    KCAT = "kcat"
    MOUNT = "mount"
    COMMAND = "topicfs"


@dataclasses.dataclass(frozen=True)
class Job:
    name: str
    # Shell scripts by client. They have the functions `kcat` and `topicfs`. A mount's script runs in its root.
    scripts: dict[Client, str]
    route: Route = Route.FAR
    # The number of lines, if kcat can't do the job.
    lines: int | None = None
    # How often the script runs with the same cache. The last run counts.
    runs: int = 1


@dataclasses.dataclass
class Result:
    seconds: float
    traffic: Traffic
    peak_kib: int
    output: str


@dataclasses.dataclass
class Session:
    """A client with an empty cache."""

    prelude: str
    directory: str
    mount_pid: int | None = None

    def start(self, script: str, *wrapper: str) -> "subprocess.Popen[str]":
        command = [*wrapper, "bash", "-o", "pipefail", "-c", f"{self.prelude}\n{script}"]
        return subprocess.Popen(command, cwd=self.directory, stdout=subprocess.PIPE, text=True, start_new_session=True)


def reading(name: str, path: str, kcat: str | None, route: Route = Route.FAR, lines: int | None = None, runs: int = 1) -> Job:
    scripts = {Client.MOUNT: f"cat {path}", Client.COMMAND: f"topicfs cat '{path}'"}
    return Job(name, ({Client.KCAT: f"kcat {kcat}"} if kcat else {}) | scripts, route, lines, runs)


def jobs_of(partitions: dict[str, int]) -> Iterator[Job]:
    """Yields the jobs for a cluster with these topics and numbers of partitions."""
    wide = sorted((topic for topic in partitions if topic.startswith("wide-")), key=partitions.__getitem__)
    for topic in ["orders", *wide]:
        consume = f"-C -e -t {topic}"
        yield reading(f"{topic}/each-log", f"{topic}/[0-9]*/log", consume)
        yield reading(f"{topic}/all-log", f"{topic}/all/log", consume)
        yield reading(f"{topic}/minute", f"{topic}/all/by-time/{MINUTE}..{MINUTE + 60}.txt", f"{consume} -o s@{MINUTE}000 -o e@{MINUTE + 60}000")
        yield reading(f"{topic}/all-tail-10", f"{topic}/all/tail-10.txt", f"{consume} -o -10 | tail -n 10")
        tails = {Client.KCAT: f"kcat {consume} -o -3", Client.MOUNT: f"tail -qn 3 {topic}/[0-9]*/log"}
        yield Job(f"{topic}/tail-of-each-log", tails, Route.FAR_WITH_READ_ALONE)
    first = "-C -e -p 0 -t"
    yield Job("orders/tail-of-log", {Client.KCAT: f"kcat {first} orders -o -3", Client.MOUNT: "tail -n 3 orders/0/log"}, Route.FAR_WITH_READ_ALONE)
    yield reading("orders/by-offset", "orders/0/by-offset/4000.txt", f"{first} orders -o 4000 -c 1")
    head = {Client.KCAT: f"kcat {first} orders -c 1", Client.MOUNT: "head -1 orders/0/log", Client.COMMAND: "topicfs cat orders/0/head-1.txt"}
    yield Job("orders/head-1", head)
    yield reading("orders/tail-10", "orders/0/tail-10.txt", f"{first} orders -o -10")
    yield reading("root/topics.tsv", "topics.tsv", "-X log_level=3 -Q -m 60 $(cat ends)")
    for name, path in [*((topic, topic) for topic in ["orders", *wide]), ("root", ".")]:
        yield Job(f"{name}/find", {Client.MOUNT: f"find {path} -name log"}, lines=partitions.get(name, sum(partitions.values())))
        yield Job(f"{name}/du", {Client.MOUNT: f"du -s {path}"}, lines=1)
    yield reading("sparse/log", "sparse/0/log", f"{first} sparse")
    alone = Route.FAR_WITH_READ_ALONE
    yield reading("read-alone/sparse-log", "sparse/0/log", f"{first} sparse", alone)
    yield reading("read-alone/large-tail-1", "large/0/tail-1.txt", f"{first} large -o -1", alone)
    yield reading("read-alone/by-offset", "orders/0/by-offset/4000.txt", f"{first} orders -o 4000 -c 1", alone)
    yield reading("read-alone/all-log", "orders/all/log", "-C -e -t orders", alone)
    yield reading("read-alone/wide-log", "wide-1000/all/log", "-C -e -t wide-1000", alone)
    yield reading("groups/one", "groups/group-500/offsets.tsv", None, lines=partitions["orders"])
    yield reading("groups/all", "groups.tsv", None, lines=1000)
    for name, runs in [("first", 1), ("second", 2)]:
        yield reading(f"loopback/{name}-read", "gigabyte/0/log", f"{shlex.join(LARGE_FETCHES)} {first} gigabyte", Route.LOOPBACK, runs=runs)
    for topic in wide:
        yield reading(f"{topic}/follow", f"{topic}/all/follow", f"-C -u -t {topic} -o end")


class Bench:
    def __init__(self, directory: Path, arguments: argparse.Namespace) -> None:
        self.directory, self.rounds, self.limit_s = directory, arguments.rounds, arguments.limit
        self.option = arguments.option
        self.proxies = {route: DelayProxy(route.value, route.value - 1, arguments.rtt / 1000) for route in Route if route != Route.LOOPBACK}

    @contextlib.contextmanager
    def session(self, client: Client, route: Route) -> Iterator[Session]:
        settings = [f"bootstrap.servers={HOST}:{route.value}"]
        if route == Route.FAR_WITH_READ_ALONE:
            settings += ["security.protocol=SASL_PLAINTEXT", "sasl.mechanisms=PLAIN", "sasl.username=reader", "sasl.password=reader"]
        with tempfile.TemporaryDirectory(dir=self.directory) as cache, tempfile.NamedTemporaryFile("w", suffix=".conf") as source:
            print(*settings, sep="\n", file=source, flush=True)
            if client == Client.MOUNT:
                with mounted(self.directory, source.name) as (point, pid):
                    yield Session("", point, pid)
            else:
                kcat = f'kcat() {{ command {shlex.join(TUNED_KCAT)} -F {source.name} "$@"; }}'
                topicfs = f'topicfs() {{ command {shlex.quote(TOPICFS)} "$1" -o cache_dir={shlex.quote(cache)} -o {shlex.quote(self.option)} {source.name} "${{@:2}}"; }}'
                yield Session(f"{kcat}\n{topicfs}", str(self.directory))

    def run(self, job: Job, client: Client, sink: str) -> Result | None:
        """Runs a job whose output goes to `sink`. Returns `None` if it fails or takes too long."""
        proxy, script = self.proxies.get(job.route), f"{job.scripts[client]} {sink}"
        with self.session(client, job.route) as session, tempfile.NamedTemporaryFile("r") as peak:
            for _ in range(job.runs):
                if proxy:
                    proxy.take_traffic()
                begun, process = time.monotonic(), session.start(script, "time", "-f", "%M", "-o", peak.name)
                with time_limit(process, self.limit_s):
                    output, _ = process.communicate()
                seconds = time.monotonic() - begun
                if process.returncode != 0:
                    return None
            if proxy:
                proxy.wait_for_downloads()
            peak_kib = process_status(session.mount_pid, "VmHWM") if session.mount_pid else int(peak.read())
            return Result(seconds, proxy.take_traffic() if proxy else Traffic(), peak_kib, output)

    def measure(self, job: Job) -> bool:
        """Prints a row for each client. Returns whether all of them printed the right number of lines."""
        counted = {client: self.run(job, client, "| wc -l") for client in job.scripts}
        lines = {client: int(result.output) for client, result in counted.items() if result}
        expected = lines.get(Client.KCAT, job.lines)
        results: dict[Client, list[Result | None]] = {client: [] for client, count in lines.items() if count == expected}
        for _ in range(self.rounds):
            for client, runs in results.items():
                runs.append(self.run(job, client, "> /dev/null"))
        sound = {client: [run for run in runs if run] for client, runs in results.items() if all(runs)}
        medians = {client: statistics.median(run.seconds for run in runs) for client, runs in sound.items()}
        for client in job.scripts:
            if client in sound:
                ratio = f"{medians[client] / medians[Client.KCAT]:.2f}" if Client.KCAT in medians else ""
                print_row(job.name, client.value, f"{medians[client]:.2f}", ratio, *costs(sound[client]))
            elif lines.get(client, expected) != expected:
                print_row(job.name, client.value, f"{lines[client]} lines instead of {expected}")
            else:
                print_row(job.name, client.value, f"failed, or took more than {self.limit_s} s")
        return len(sound) == len(job.scripts)

    def follow(self, job: Job, client: Client) -> bool:
        """Prints what an idle follower costs. Returns whether it printed a new record."""
        proxy = self.proxies[job.route]
        with self.session(client, job.route) as session:
            threads_before = process_status(session.mount_pid, "Threads") if session.mount_pid else 0
            connections_before = proxy.open_connections if session.mount_pid else 0
            # `exec` makes the follower itself the process whose threads are counted.
            process = dataclasses.replace(session, prelude=session.prelude.replace("command ", "exec ")).start(job.scripts[client])
            with time_limit(process, self.limit_s + 2 * IDLE_SECONDS):
                if not prints_new_record(process, job.name.partition("/")[0]):
                    print_row(job.name, client.value, "printed no new record")
                    return False
                time.sleep(IDLE_SECONDS)
                proxy.take_traffic()
                time.sleep(IDLE_SECONDS)
                idle, pid = proxy.take_traffic(), session.mount_pid or process.pid
                threads, connections = f"{threads_before}, {process_status(pid, 'Threads')}", f"{connections_before}, {proxy.open_connections}"
                per_second = [f"{figure / IDLE_SECONDS:.1f}" for figure in (idle.requests, idle.downloaded_bytes / 1000)]
                print_row(job.name, client.value, threads, connections, *per_second, f"{process_status(pid, 'VmHWM') / 1024:.0f}")
            process.wait()
        return True


@contextlib.contextmanager
def time_limit(process: "subprocess.Popen[str]", seconds: int) -> Iterator[None]:
    """Kills a script when it has taken too long, or at the end of the block."""

    def kill() -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)

    timer = threading.Timer(seconds, kill)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        kill()


def prints_new_record(follower: "subprocess.Popen[str]", topic: str) -> bool:
    """Appends a record each second until the follower prints one. Nothing else tells when it has begun to follow."""
    printed: list[str] = []
    reader = threading.Thread(target=lambda: printed.append(follower.stdout.readline() if follower.stdout else ""))
    reader.start()
    while reader.is_alive():
        subprocess.run(["kcat", "-P", "-b", BOOT, "-t", topic, "-p", "0"], input=b"new\n", check=True)
        reader.join(1)
    return printed == ["new\n"]


def costs(runs: list[Result]) -> list[str]:
    """Returns the medians of the traffic and the memory. Jobs without a proxy have no traffic."""
    figures = [(run.traffic.requests, run.traffic.round_trips, run.traffic.new_connections, run.traffic.downloaded_bytes // 1000) for run in runs]
    traffic = [f"{statistics.median_low(column):,}" if figures[0][0] else "" for column in zip(*figures)]
    return [*traffic, f"{statistics.median(run.peak_kib for run in runs) / 1024:.0f}"]


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def print_header(*cells: str) -> None:
    print()
    print_row(*cells)
    print_row(*["---"] * len(cells))


def partitions_of_topics() -> dict[str, int]:
    metadata = json.loads(subprocess.check_output(["kcat", "-b", BOOT, "-L", "-J", "-m", "60"]))
    return {topic["topic"]: len(topic["partitions"]) for topic in metadata["topics"]}


def measure(directory: Path, arguments: argparse.Namespace) -> None:
    partitions = partitions_of_topics()
    ends = [f"-t{topic}:{number}:-1" for topic, count in partitions.items() for number in range(count)]
    # The list is too long for one argument of `bash -c`.
    (directory / "ends").write_text("\n".join(ends))
    # A broker accepts connections before it leads all its partitions.
    while subprocess.run(["kcat", "-b", BOOT, "-Q", "-m", "60", *ends], stdout=subprocess.DEVNULL).returncode != 0:
        time.sleep(1)
    jobs = [job for job in jobs_of(partitions) if any(fnmatch.fnmatch(job.name, pattern) for pattern in arguments.patterns or ["*"])]
    if not jobs:
        sys.exit("no job has such a name; `far.py jobs DIR` lists them")
    following = [job for job in jobs if job.name.endswith("/follow")]
    bench, are_right = Bench(directory, arguments), []
    if timed := [job for job in jobs if job not in following]:
        print_header("job", "client", "median s", "time ÷ kcat's", "requests", "round trips", "new connections", "kB downloaded", "peak MiB")
        are_right += [bench.measure(job) for job in timed]
    if following:
        print_header("job", "client", "threads before, after", "connections before, after", "requests per idle s", "kB per idle s", "peak MiB")
        are_right += [bench.follow(job, client) for job in following for client in job.scripts]
    if not all(are_right):
        sys.exit("some jobs failed")


def broker(*words: str | Path) -> None:
    far, alone = Route.FAR.value, Route.FAR_WITH_READ_ALONE.value
    properties = f"""
listeners=PLAINTEXT://{BOOT},CONTROLLER://{HOST}:{PORT + 1},FAR://{HOST}:{far - 1},READER://{HOST}:{alone - 1}
advertised.listeners=PLAINTEXT://{BOOT},FAR://{HOST}:{far},READER://{HOST}:{alone}
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FAR:PLAINTEXT,READER:SASL_PLAINTEXT
sasl.enabled.mechanisms=PLAIN
listener.name.reader.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_reader="reader";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
offsets.retention.minutes=5000000
log.cleaner.backoff.ms=1000
log.index.size.max.bytes=4194304
"""
    subprocess.run([HERE / "broker.sh", *words], env={"HEAP": "2g", **os.environ, "EXTRA": properties}, check=True)


def set_up(directory: Path, widths: list[str]) -> None:
    broker("start", directory)
    try:
        broker("java", HERE / "MakeFar.java", BOOT, *widths)
        while sum(log.stat().st_size for log in directory.glob("data/sparse-0/*.log")) > SPARSE_BYTES:
            time.sleep(1)
    finally:
        broker("stop", directory)


def allow_most_files() -> None:
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))


@contextlib.contextmanager
def running_broker(directory: Path) -> Iterator[bool]:
    """Runs the broker during a `with` block, and tells whether its data is new."""
    allow_most_files()
    is_new = not (directory / "data").exists()
    broker("start", directory)
    try:
        yield is_new
    finally:
        broker("stop", directory)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["setup", "start", "measure", "stop", "jobs"])
    parser.add_argument("directory", type=Path)
    parser.add_argument("patterns", nargs="*")
    parser.add_argument("--ten-thousand", action="store_true", help="setup: also create a topic with 10,000 partitions")
    parser.add_argument("--rtt", type=float, default=40, help="the round trip in milliseconds (40)")
    parser.add_argument("--rounds", type=int, default=3, help="timed runs of each job (3)")
    parser.add_argument("--limit", type=int, default=60, help="seconds after which a run is stopped (60)")
    parser.add_argument("--option", default="", help="an option for the command `topicfs`, such as ssh=localhost")
    arguments = parser.parse_intermixed_args()
    directory = arguments.directory.resolve()
    allow_most_files()
    match arguments.command:
        case "setup":
            set_up(directory, ["100", "1000", *(["10000"] if arguments.ten_thousand else [])])
        case "measure":
            measure(directory, arguments)
        case "jobs":
            print(*(job.name for job in jobs_of(partitions_of_topics())), sep="\n")
        case command:
            broker(command, directory)


if __name__ == "__main__":
    main()
