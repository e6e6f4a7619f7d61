#!/usr/bin/env python3
"""Measures how fast lines are appended, and compares it with the hardware's limits and with other tools.

  benches/append.py [--cluster] DIR [ROUNDS [MB]]

DIR must be on a real disk and should be empty. The commands run ROUNDS times (default 5), alternately. The script prints medians and ratios for:

* a file of MB (default 1024) with lines of 1 KiB, written to `append` by dd in writes of 128 KiB and 1 MiB. There are two file systems to compare with
  (benches/programs/null_fuse.rs). The first only writes the data to a file in DIR, which shows the upper limit. The second also writes as many bytes as the headers of
  batches have, which shows the cost of the format.
* `cat FILE > append`, and the same with the first file system
* 200,000 lines of 101 bytes, one per write, and the same with the first file system
* 300 lines with an fsync after each, and the same with the first file system and with a plain file in DIR
* `topicfs append` of the first file

With --cluster, it writes to a broker on this machine instead, and compares with `kcat -P`: see append_to_cluster.py. PORT is the first of four ports.

TOPICFS is the topicfs program (default `topicfs` in PATH). NULL_FUSE is the example null_fuse (default target/release/examples/null_fuse).
Needs root or fusermount3, and for --cluster kcat and a JDK.
"""

import os
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path

import append_to_cluster

here = os.path.dirname(os.path.abspath(__file__))
topicfs = os.environ.get("TOPICFS", "topicfs")
null_fuse = os.environ.get("NULL_FUSE", os.path.join(here, "../target/release/examples/null_fuse"))
LINES, LINE, SMALL = 200_000, 1024, 101


def main():
    is_cluster = sys.argv[1] == "--cluster"
    if is_cluster:
        del sys.argv[1]
    directory = os.path.abspath(sys.argv[1])
    rounds, megabytes = (list(map(int, sys.argv[2:4])) + [5, 1024][len(sys.argv[2:4]):])
    os.makedirs(directory, exist_ok=True)
    if is_cluster:
        append_to_cluster.compare(Path(directory), rounds, megabytes)
        return
    lines = os.path.join(directory, "lines")
    count = megabytes * 1024
    make(lines, count, LINE)
    small = os.path.join(directory, "small")
    make(small, LINES, SMALL)
    done = {}
    for _ in range(rounds):
        for name, work in works(directory, lines, small):
            seconds = work()
            if seconds is not None:
                done.setdefault(name, []).append(seconds)
    report(done, megabytes)


def make(path, count, size):
    line = lambda number: (f"{number:012} " + "abcdefghijklmnopqrstuvwxyz0123456789" * 30)[:size - 1] + "\n"
    with open(path, "w") as out:
        for number in range(count):
            out.write(line(number))


def works(directory, lines, small):
    """The measurements, in the order in which they run: each has a name and a function that returns seconds."""
    through = {
        "128 KiB": lambda to: run(["dd", f"if={lines}", f"of={to}", "bs=128K", "conv=notrunc", "status=none"]),
        "1 MiB": lambda to: run(["dd", f"if={lines}", f"of={to}", "bs=1M", "conv=notrunc", "status=none"]),
        "cat": lambda to: run(["sh", "-c", f"cat {lines} > {to}"]),
        "line a write": lambda to: run(["dd", f"if={small}", f"of={to}", f"bs={SMALL}", "conv=notrunc", "status=none"]),
        "fsync a line": lambda to: synced(to),
    }
    for name, work in through.items():
        yield f"{name}: append", lambda work=work: mounted(directory, work)
        yield f"{name}: null", lambda work=work: nulled(directory, "file", work)
        if name == "fsync a line":
            yield f"{name}: plain file", lambda: synced(os.path.join(directory, "plain"))
        elif name != "line a write":
            yield f"{name}: framed", lambda work=work: nulled(directory, "framed", work)
    yield "topicfs append", lambda: appended(directory, lines)


def run(words, **more):
    begun = time.monotonic()
    subprocess.run(words, check=True, stderr=subprocess.DEVNULL, stdout=subprocess.DEVNULL, **more)
    return time.monotonic() - begun


def synced(path):
    begun = time.monotonic()
    file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    for number in range(300):
        os.write(file, b"x" * 100 + b"\n")
        os.fsync(file)
    os.close(file)
    return time.monotonic() - begun


def fresh(*paths):
    for path in paths:
        shutil.rmtree(path, ignore_errors=True)
        os.makedirs(path)
    os.sync()


def mounted(directory, work):
    data, mount = os.path.join(directory, "data"), os.path.join(directory, "mnt")
    fresh(data, mount)
    subprocess.run([topicfs, "mount", "--rw", data, mount], check=True)
    try:
        os.mkdir(os.path.join(mount, "t"))
        return work(os.path.join(mount, "t/0/append"))
    finally:
        subprocess.run([topicfs, "umount", mount], check=True)


def nulled(directory, name, work):
    mount, backing = os.path.join(directory, "null"), os.path.join(directory, "backing")
    fresh(mount)
    serving = subprocess.Popen([null_fuse, mount, backing])
    file = os.path.join(mount, name)
    while not os.path.exists(file):
        time.sleep(0.01)
    try:
        return work(file)
    finally:
        subprocess.run(["umount", mount], check=True)
        serving.wait()
        os.remove(backing)


def appended(directory, lines):
    data = os.path.join(directory, "data")
    fresh(data)
    with open(lines) as stdin:
        return run([topicfs, "append", "--create", data, "t/0"], stdin=stdin)


def report(done, megabytes):
    print(f"| what | median s | least s | MB/s or per s |\n|---|---|---|---|")
    medians = {name: statistics.median(seconds) for name, seconds in done.items()}
    for name, seconds in done.items():
        median = medians[name]
        if name.startswith("line a write"):
            rate = f"{LINES / median:,.0f} lines/s"
        elif name.startswith("fsync"):
            rate = f"{300 / median:,.0f} lines/s"
        else:
            rate = f"{megabytes * 1.048576 / median:,.0f} MB/s"
        print(f"| {name} | {median:.3f} | {min(seconds):.3f} | {rate} |")
    print()
    for name in ("128 KiB", "1 MiB", "cat", "line a write"):
        framed = medians.get(f"{name}: framed")
        print(f"{name}: {medians[name + ': null'] / medians[name + ': append']:.2f} of the null file system"
              + (f", {framed / medians[name + ': append']:.2f} of the one that frames" if framed else ""))
    for rival in ("plain file", "null"):
        print(f"fsync a line: {medians[f'fsync a line: {rival}'] / medians['fsync a line: append']:.2f} of a {rival}")


main()
