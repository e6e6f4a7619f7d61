#!/usr/bin/env python3
"""Measures how long it takes to look up one thing in a large partition through the mount: open, read and close.

  benches/lookups.py DIR [COUNT [SEGMENTS [MIB]]]

DIR gets a partition of SEGMENTS (default 1000) segments with MIB (default 100) MiB each (DIR/data, which is kept for later runs). `benches/programs/sparse_log.rs` creates it.
By default it has 98 GiB, most of which are records with 1 MiB of zeros, so that it takes 2 GiB on disk. The script looks up the records of 1 KiB.

It does COUNT (default 1000) look-ups of each kind, each of another random record:

* warm: the second time in the same order. For comparison, the same loop runs on a FUSE file system that answers at once (`benches/programs/null_fuse.rs`), with the same flags and
  with names that are new to the kernel, and on files in tmpfs, which shows the cost of the loop itself.
* cold: fifty of each kind. Before each, the partition's files are removed from the page cache. The mount keeps running with its memory.

Then it measures `stat` of an open `log`, and the commands `wc -c log` and `tail -n 10`. For comparison, the commands also run on an empty file in tmpfs.

TOPICFS is the program (default `topicfs` in PATH). EXAMPLES is the directory of the built examples (default target/release/examples).
"""

import datetime
import os
import random
import shutil
import statistics
import subprocess
import sys
import time

topicfs = os.environ.get("TOPICFS", "topicfs")
examples = os.environ.get("EXAMPLES", os.path.join(os.path.dirname(os.path.abspath(__file__)), "../target/release/examples"))
# As in benches/programs/sparse_log.rs: the records of a segment, how many at its start are small (at least), and the timestamps.
OF_SEGMENT, SMALL, BEGIN_MS, STEP_MS = 2048, 512, 1_700_000_000_000, 100
RECORD = 1024


def main():
    directory = os.path.abspath(sys.argv[1])
    count, segments, mebibytes = (list(map(int, sys.argv[2:5])) + [1000, 1000, 100][len(sys.argv[2:5]):])
    data, mountpoint = os.path.join(directory, "data"), os.path.join(directory, "mnt")
    os.environ["XDG_CACHE_HOME"] = os.path.join(directory, "cache")
    os.makedirs(mountpoint, exist_ok=True)
    if not os.path.exists(os.path.join(data, "meta.properties")):
        make(data, segments, mebibytes)
    subprocess.run([topicfs, "index", data], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    subprocess.run([topicfs, "mount", data, mountpoint], check=True, stderr=subprocess.DEVNULL)
    try:
        ask(os.path.join(mountpoint, "t", "0"), os.path.join(data, "t-0"), count)
    finally:
        subprocess.run([topicfs, "umount", mountpoint], check=True)
    ask_null(os.path.join(directory, "null"), count)


def make(data, segments, mebibytes):
    shutil.rmtree(data, ignore_errors=True)
    os.makedirs(data)
    subprocess.run([os.path.join(examples, "sparse_log"), os.path.join(data, "t-0"), str(segments), str(mebibytes)], check=True)
    with open(os.path.join(data, "meta.properties"), "w") as out:
        out.write("version=1\nnode.id=1\n")


def ask(partition, source, count):
    with open(f"{partition}/offsets/latest") as file:
        end = int(file.read())
    chosen = random.Random(2)
    offsets = [chosen.randrange(end // OF_SEGMENT) * OF_SEGMENT + chosen.randrange(SMALL) for _ in range(count)]
    instants = [BEGIN_MS + offset * STEP_MS - chosen.randrange(STEP_MS) for offset in offsets]
    iso = [datetime.datetime.fromtimestamp(ms / 1000, datetime.timezone.utc).isoformat(timespec="milliseconds").removesuffix("+00:00") for ms in instants]
    kinds = {
        "by-offset/N": [f"by-offset/{offset}" for offset in offsets],
        "by-offset/N.jsonl": [f"by-offset/{offset}.jsonl" for offset in offsets],
        "by-offset/last-N": [f"by-offset/last-{end - offset}" for offset in offsets],
        "offsets/MS": [f"offsets/{ms}" for ms in instants],
        "offsets/ISO": [f"offsets/{time}" for time in iso],
        "by-time/ISO..+100ms.txt": [f"by-time/{time}..+100ms.txt" for time in iso],
    }
    for name, names in kinds.items():
        paths = [f"{partition}/{one}".encode() for one in names]
        answer = read(paths[0])
        if name.startswith("offsets") and int(answer) != offsets[0] or name == "by-offset/N" and int(answer[:12]) != offsets[0]:
            sys.exit(f"{names[0]} is {answer[:40]}")
        begun = time.perf_counter()
        for path in paths:
            read(path)
        first = (time.perf_counter() - begun) / count * 1e6
        report(f"{name}, warm (first {first:.0f})", [timed(path) for path in paths])
        report(f"{name}, cold", [cold(path, source) for path in paths[:50]])
    log = os.open(f"{partition}/log", os.O_RDONLY)
    times = []
    for _ in range(count):
        begun = time.perf_counter()
        os.fstat(log)
        times.append((time.perf_counter() - begun) * 1e6)
    report("fstat of an open log", times)
    os.close(log)
    empty = "/dev/shm/topicfs-empty"
    open(empty, "w").close()
    for command in [["wc", "-c"], ["tail", "-n", "10"]]:
        for path in [f"{partition}/log", empty]:
            report(f"{' '.join(command)} {path if path == empty else 'log'}", [process(command + [path]) for _ in range(40)])
    os.unlink(empty)


def ask_null(directory, count):
    """Runs the same loop without look-ups, to measure the cost of FUSE and of Python."""
    os.makedirs(directory, exist_ok=True)
    backing = os.path.join(os.path.dirname(directory), "backing")
    server = subprocess.Popen([os.path.join(examples, "null_fuse"), directory, backing, str(RECORD)])
    try:
        while not os.path.ismount(directory):
            time.sleep(0.01)
        paths = [f"{directory}/{number}".encode() for number in range(2 * count)]
        for path in paths[:count]:
            read(path)
        report("null file system, names looked up", [timed(path) for path in paths[count:]])
        report("null file system, names known", [timed(path) for path in paths[count:]])
    finally:
        subprocess.run(["umount", directory], check=True)
        server.wait()
        os.unlink(backing)
    there = "/dev/shm/topicfs-lookups"
    with open(there, "wb") as out:
        out.write(b"x" * RECORD)
    report("tmpfs", [timed(there.encode()) for _ in range(count)])
    os.unlink(there)


def read(path):
    file = os.open(path, os.O_RDONLY)
    content = os.read(file, 64 * 1024)
    os.close(file)
    return content


def timed(path):
    begun = time.perf_counter()
    read(path)
    return (time.perf_counter() - begun) * 1e6


def cold(path, source):
    """Removes the partition from the page cache, and nothing else."""
    for name in os.listdir(source):
        file = os.open(os.path.join(source, name), os.O_RDONLY)
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(file)
    return timed(path)


def process(command):
    begun = time.perf_counter()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    return (time.perf_counter() - begun) * 1e6


def report(what, times):
    times.sort()
    print(f"{what:44} median {statistics.median(times):8.0f} us   99 % {times[len(times) * 99 // 100]:8.0f} us", flush=True)


main()
