#!/usr/bin/env python3
"""Measures how topicfs reads a live cluster, beside a tuned kcat on the same broker.

  benches/live.py DIR [TOPIC [ROUNDS]]

DIR is a directory of make-data.sh with a running broker (`broker.sh start DIR`). TOPIC is one of its sets, by default `kib`. In each round, kcat and topicfs
read partition 0 in turns: topicfs with an empty cache, then again. At the end 32 programs read one partition each through a mount, and the script prints the
mount's peak memory. It makes their topic from the records of TOPIC. TOPICFS is the program (default `topicfs` in PATH).
"""

import collections
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time

TOPICFS = os.environ.get("TOPICFS", "topicfs")
BOOT = "127.0.0.1:" + os.environ.get("PORT", "29392")
SOURCE = f"kafka://{BOOT}"
# With its defaults, kcat sleeps for much of the time.
TUNED_KCAT = ["kcat", "-q", "-X", "fetch.wait.max.ms=10", "-X", "fetch.error.backoff.ms=5", "-X", "queued.min.messages=1000000"]
# These make kcat faster on one long partition.
LARGE_FETCHES = ["-X", "max.partition.fetch.bytes=8388608", "-X", "queued.max.messages.kbytes=1048576"]
READERS = 32
WARM_UP_ROUNDS = 10
IDLE_SECONDS = 3


def main(directory, topic="kib", rounds="9"):
    times = collections.defaultdict(list)

    def timed(name, *command):
        begun = time.monotonic()
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
        times[name].append(time.monotonic() - begun)

    def copy(name):
        with tempfile.TemporaryDirectory(dir=directory) as copied:
            timed(name, "cp", "-r", "--reflink=never", f"{directory}/data/{topic}-0", copied)

    log = f"{topic}/0/log"
    warm_up(directory, topic)
    for _ in range(int(rounds)):
        timed("tuned kcat", *kcat_reading(topic))
        # Some virtual machines hand idle memory back to their host, and take long to get it again. The cache needs
        # as much page cache as a copy of the log, so both are measured with idle memory and with memory just freed.
        time.sleep(IDLE_SECONDS)
        copy("cp of the broker's files, idle memory")
        time.sleep(IDLE_SECONDS)
        with mounted(directory) as (point, _):
            timed("cat tail-10.jsonl", "cat", f"{point}/{topic}/0/tail-10.jsonl")
            timed("cat log, first, idle memory", "cat", f"{point}/{log}")
            timed("cat log, again", "cat", f"{point}/{log}")
        with mounted(directory) as (point, _):
            timed("cat log, first", "cat", f"{point}/{log}")
        with tempfile.TemporaryDirectory(dir=directory) as cache:
            arguments = ["-o", f"cache_dir={cache}", SOURCE, log]
            timed("topicfs tail -n 10", TOPICFS, "tail", "-n", "10", *arguments)
            timed("topicfs cat, first", TOPICFS, "cat", *arguments)
            timed("topicfs cat, cache=on, first", TOPICFS, "cat", "-o", "cache=on", *arguments)
            timed("topicfs cat, cache=on, again", TOPICFS, "cat", "-o", "cache=on", *arguments)
        copy("cp of the broker's files")
        with mounted(directory, f"{directory}/data") as (point, _):
            timed("cat log of the directory, first", "cat", f"{point}/{log}")
            timed("cat log of the directory, again", "cat", f"{point}/{log}")
    kcat = statistics.median(times["tuned kcat"])
    print("| command | median s | fastest | slowest | times as fast as kcat |\n|---|---|---|---|---|")
    for name, seconds in times.items():
        median = statistics.median(seconds)
        print(f"| {name} | {median:.3f} | {min(seconds):.3f} | {max(seconds):.3f} | {kcat / median:.2f} |")
    read_side_by_side(directory, spread(directory, topic))


def kcat_reading(topic):
    return [*TUNED_KCAT, *LARGE_FETCHES, "-C", "-b", BOOT, "-t", topic, "-p", "0", "-e"]


def process_status(process, name):
    """Returns a number from /proc/PID/status, such as Threads, or VmHWM in KiB."""
    with open(f"/proc/{process}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith(f"{name}:"))


def warm_up(directory, topic):
    """Lets the broker compile its code for both clients. Until then its compiler takes one of the processors."""
    for _ in range(WARM_UP_ROUNDS):
        subprocess.run(kcat_reading(topic), stdout=subprocess.DEVNULL, check=True)
        with tempfile.TemporaryDirectory(dir=directory) as cache:
            subprocess.run([TOPICFS, "cat", "-o", f"cache_dir={cache}", SOURCE, f"{topic}/0/log"], stdout=subprocess.DEVNULL, check=True)


@contextlib.contextmanager
def mounted(directory, source=SOURCE):
    """Mounts a source with an empty cache. Yields the mountpoint and the process id."""
    with tempfile.TemporaryDirectory(dir=directory) as cache, tempfile.TemporaryDirectory() as point:
        server = subprocess.Popen([TOPICFS, "mount", "--foreground", "-o", f"cache_dir={cache}", source, point], stderr=subprocess.DEVNULL)
        while not os.path.ismount(point):
            if server.poll() is not None:
                sys.exit(f"{source} can't be mounted")
            time.sleep(0.01)
        try:
            yield point, server.pid
        finally:
            subprocess.run([TOPICFS, "umount", "--lazy", point], check=True)
            server.wait()


def spread(directory, topic):
    """Returns a topic with one partition for each reader. Each has the first 32,768 records of `topic`."""
    name = f"{topic}-spread"
    if not os.path.isdir(f"{directory}/data/{name}-0"):
        create = ["org.apache.kafka.tools.TopicCommand", "--bootstrap-server", BOOT, "--create", "--topic", name, "--partitions", str(READERS)]
        subprocess.run([os.path.join(os.path.dirname(__file__), "broker.sh"), "java", *create], stdout=subprocess.DEVNULL, check=True)
        lines = subprocess.check_output([*kcat_reading(topic), "-c", "32768"])
        for number in range(READERS):
            subprocess.run(["kcat", "-P", "-b", BOOT, "-t", name, "-p", str(number), "-X", "batch.size=16384"], input=lines, check=True)
    return name


def read_side_by_side(directory, topic):
    with mounted(directory) as (point, process):
        cats = [subprocess.Popen(["cat", f"{point}/{topic}/{number}/log"], stdout=subprocess.DEVNULL) for number in range(READERS)]
        if any([cat.wait() for cat in cats]):
            sys.exit("cat failed")
        peak = process_status(process, "VmHWM")
    print(f"{READERS} readers through a mount: at most {peak / 1024:.0f} MiB of resident memory")


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]), *sys.argv[2:])
