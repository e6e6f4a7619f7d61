#!/usr/bin/env python3
"""Times `recover --repair` of a partition with one corrupt batch, beside `salvage` and a durable `cp`.

  benches/make-data.sh DIR json-none json-zstd
  benches/repair.py DIR [ROUNDS]

Each job gets a new copy of the partition. TOPICFS is the program (default `topicfs` in PATH).
"""

import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

SETS = ["json-none", "json-zstd"]
JOBS = {
    "cp and sync": "sh -c 'cp -r data copy && sync'",
    "salvage": '"$TOPICFS" salvage -o copy data',
    "--repair --dry-run": '"$TOPICFS" recover --repair "*" --dry-run data',
    "--repair": '"$TOPICFS" recover --repair "*" --quarantine copy data',
}
PREPARE = """mkdir data; cp -r "$1" data; log=$(ls data/*/*.log | head -n 1)
printf XXXX | dd of="$log" bs=1 seek=100000 conv=notrunc status=none; sync"""


def run(partition: Path, job: str) -> tuple[float, float]:
    """Returns the seconds and the peak memory in MB."""
    with tempfile.TemporaryDirectory(dir=partition.parent.parent) as directory:
        subprocess.run(["bash", "-ec", PREPARE, "-", partition], cwd=directory, check=True)
        script = f"command time -q -o figures -f '%e %M' {job}"
        done = subprocess.run(["bash", "-c", script], cwd=directory, env={"TOPICFS": "topicfs"} | os.environ, capture_output=True, text=True, check=False)
        # `salvage` exits with 1 if it has left something out.
        if done.returncode > 1:
            sys.exit(done.stderr)
        seconds, peak_kib = Path(directory, "figures").read_text().split()
    return float(seconds), int(peak_kib) * 1024 / 1e6


def main(directory: Path, rounds: str = "3") -> None:
    for topic in SETS:
        partition = directory / "data" / f"{topic}-0"
        turns = [[run(partition, job) for job in JOBS.values()] for _ in range(int(rounds))]
        print(f"{topic}: {sum(log.stat().st_size for log in partition.glob('*.log')) / 1e6:.0f} MB")
        for name, results in zip(JOBS, zip(*turns, strict=True), strict=True):
            seconds, peak_mb = map(statistics.median, zip(*results, strict=True))
            print(f"  {name:20} {seconds:5.2f} s {peak_mb:4.0f} MB", flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve(), *sys.argv[2:])
