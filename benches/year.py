#!/usr/bin/env python3
"""Measures a backup of 1,000 partitions with hourly runs, in a simulated bucket that is 40 ms away.

  benches/year.py [RUNS]

RUNS is 8760 by default. The backup begins without summaries, and gains them from real runs. Their source is a data directory.
It needs faketime, and the package crc32c. TOPICFS is the program (default `topicfs` in PATH). The bucket listens on port 29492 of the loopback interface.
"""

import os
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from delay_proxy import HOST
from year_bucket import HOUR_MS, PARTITIONS, RECORDS, Bucket, Year, batch

TOPICFS = os.environ.get("TOPICFS", "topicfs")
PORT = 29492
BACKUP = "s3://year"
ROUND_TRIP_S = 0.04
# A run that has this many requests has still summarised earlier runs.
CATCHING_UP_REQUESTS = 100
LOGIN = {"AWS_ACCESS_KEY_ID": "benchkey", "AWS_SECRET_ACCESS_KEY": "benchsecret123", "AWS_EC2_METADATA_DISABLED": "true"}


class Bench:
    def __init__(self, bucket: Bucket, scratch: Path) -> None:
        self.bucket = bucket
        self.scratch = scratch
        self.added = 0
        year = bucket.year
        # Only the start of each log and its end matter to a run.
        for partition in PARTITIONS:
            directory = scratch / "data" / partition
            directory.mkdir(parents=True)
            (directory / f"{year.start_of(year.runs):020}.log").touch()
            (directory / f"{year.runs * RECORDS:020}.log").touch()

    def measure(self, label: str, *words: str, wrapper: tuple[str, ...] = ()) -> int:
        """Prints the cost of a command, and returns its requests."""
        options = f"-ocache_dir={tempfile.mkdtemp(dir=self.scratch)},s3.endpoint=http://{HOST}:{PORT}"
        command = ["time", "-f", "%M %U %S", "-o", "cost", *wrapper, TOPICFS, *words, options]
        self.bucket.counts.clear()
        begun = time.monotonic()
        done = subprocess.run(command, cwd=self.scratch, env=os.environ | LOGIN, capture_output=True, text=True, check=False)
        seconds = time.monotonic() - begun
        if done.returncode != 0:
            sys.exit(f"{label}: {done.stderr}")
        peak_kib, user_s, system_s = map(float, (self.scratch / "cost").read_text().split())
        counts = self.bucket.counts
        traffic = f"{counts['requests']:5} requests {counts['bytes'] / 1e6:7.1f} MB"
        print(f"{label:34} {traffic}  {seconds:6.2f} s  {user_s + system_s:6.2f} s of CPU  {peak_kib * 1024 / 1e6:4.0f} MB", flush=True)
        return counts["requests"]

    def take_run(self, label: str, wrapper: tuple[str, ...] = ()) -> int:
        """Adds one record to each partition of `orders` first."""
        end = self.bucket.year.runs * RECORDS
        for path in self.scratch.glob(f"data/orders-*/{end:020}.log"):
            with path.open("ab") as log:
                log.write(batch(end + self.added, 1, int(time.time() * 1000)))
        self.added += 1
        return self.measure(label, "backup", "data", BACKUP, wrapper=wrapper)


def measure_year(bench: Bench) -> None:
    year = bench.bucket.year
    while bench.take_run("a run that may summarise others") > CATCHING_UP_REQUESTS:
        pass
    for _ in range(4):
        bench.take_run("a run with little new")
    for source, run in ((f"{BACKUP}/history", year.runs // 2), (BACKUP, year.runs - 20)):
        hour = (f"--from=@{year.time_of(run) // 1000}", f"--to=@{(year.time_of(run) + HOUR_MS) // 1000}")
        bench.measure(f"last record of {source}", "tail", "-n1", source, "orders")
        bench.measure(f"one hour of {source}", "cat", *hour, source, "orders")
    bench.measure("last record before an accident", "tail", "-n1", f"{BACKUP}/history-to-{year.runs + bench.added - 1}", "orders")
    bench.measure("the newest 24 runs of --list", "backup", "--list", "-olast_runs=24", BACKUP)
    bench.take_run("a run 11 hours later", ("faketime", "-m", "-f", "+11h"))
    bench.take_run("a run with a slice of the check", ("faketime", "-m", "-f", "+12h"))


def main() -> None:
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 8760
    with Bucket((HOST, PORT), Year(runs)) as bucket, tempfile.TemporaryDirectory() as scratch:
        bucket.delay_s = ROUND_TRIP_S
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        measure_year(Bench(bucket, Path(scratch)))


if __name__ == "__main__":
    main()
