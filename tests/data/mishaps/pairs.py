#!/usr/bin/env python3
"""pairs.py SEED...: makes one or two random mishaps, runs the commands that verify prints without judgement, and starts the broker.

The law: each batch that was on the disks is served afterwards, or lies where the commands have put it. A broker does what the last verdict
says, and an all-clear precedes no broker that serves fewer records than before.

It needs topicfs and the variables of lib.sh. Without $CLASSPATH it starts no broker, and checks only that the commands lose nothing.
It prints a line for each seed, and ends with status 1 if the law is broken.
"""

import gzip
import json
import os
import random
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
MOST_ROUNDS = 6
ALL_CLEAR = "nothing in these files stops the broker"


def bash(directory, script):
    done = subprocess.run(["bash", "-c", f'. "{HERE}/lib.sh"; {script}'], cwd=directory, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    return done.stdout


def batches_of(directory):
    """Returns the partition and the offsets of each batch that the broker has written, by its bytes."""
    found = {}
    for path in directory.glob("?/orders-?/*.log"):
        rest = path.read_bytes()
        while rest:
            base, size, last_delta = struct.unpack_from(">qi11xi", rest)
            found[rest[: 12 + size]] = {(int(path.parent.name[-1]), base + delta) for delta in range(last_delta + 1)}
            rest = rest[12 + size :]
    return found


def records_in(directories, batches):
    """Returns the records whose batches are whole in any file."""
    paths = [Path(parent, name) for directory in directories for parent, _, names in os.walk(directory, followlinks=True) for name in names]
    contents = [gzip.decompress(path.read_bytes()) if path.suffix == ".gz" else path.read_bytes() for path in paths if "index" not in path.suffix and path.is_file()]
    return {record for batch, records in batches.items() if any(batch in content for content in contents) for record in records}


def follow(directory):
    """Returns the first and the last verdict. Verify is run again for as long as it has new commands."""
    verdicts, before = [], []
    while True:
        lines = bash(directory, "topicfs verify server.properties 2>&1 > /dev/null").splitlines()
        verdicts.append(lines[-1])
        commands = [line.removeprefix("  $ ") for line in lines if line.startswith("  $ ")]
        if commands in ([], before) or len(verdicts) == MOST_ROUNDS:
            break
        before = commands
        bash(directory, "\n".join(commands))
    return verdicts[0], verdicts[-1]


def faults_of_start(directory, verdicts, everything, before, saved):
    summary = bash(directory, "topicfs verify --json server.properties 2>&1 > /dev/null").splitlines()[-1]
    start = json.loads(summary)["start"][0] if '"start"' in summary else {"verdict": "unknown"}
    refuses = bash(directory, "PATIENCE=60 CRCS=true outcome").strip() == "refuses"
    served = {(int(path.name[-1]), int(offset)) for path in directory.glob("served-?") for offset in path.read_text().split()}
    if start["verdict"] == "unknown" or "may fail" in verdicts[1] and refuses:
        return
    if refuses != (start["verdict"] == "refuses"):
        yield "the broker refuses" if refuses else "the broker starts"
    elif not refuses:
        dropped = {one["partition"] for one in start["dropped"] if one["topic"] == "orders"}
        if lost := {record for record in before - served - saved if record[0] not in dropped}:
            yield f"{len(lost)} records are neither served nor saved, such as {min(lost)}"
        if ALL_CLEAR in verdicts[0] and served != everything:
            yield f"only {len(served)} records are served after an all-clear"


def check(seed, mishaps, directory):
    chosen = random.Random(seed).sample(mishaps, 2 if seed % 4 else 1)
    bash(directory, "prepare")
    batches = batches_of(directory)
    everything = set().union(*batches.values())
    # The first mishap may leave nothing for the second one to change.
    bash(directory, "\n".join(["prepare", *(f"({script})" for _, script in chosen)]))
    disks = [directory / name for name in "abc"]
    before = records_in(disks, batches)
    verdicts = follow(directory)
    saved = records_in([directory / "SAFE"], batches)
    faults = [f"the commands have lost {len(lost)} records"] if (lost := before - saved - records_in(disks, batches)) else []
    if os.environ.get("CLASSPATH"):
        faults += faults_of_start(directory, verdicts, everything, before, saved)
    names = " + ".join(name for name, _ in chosen)
    print(seed, names, verdicts[1].removeprefix("Verdict for server.properties: ")[:60], "; ".join(faults) or "ok", sep="\t", flush=True)
    return not faults


def main(seeds):
    lines = (HERE / "mishaps.txt").read_text().splitlines()
    mishaps = [line.split(" :: ")[:2] for line in lines if not line.startswith(("#", "root-"))]
    results = []
    for seed in seeds:
        with tempfile.TemporaryDirectory() as directory:
            results.append(check(int(seed), mishaps, Path(directory)))
    return all(results)


if __name__ == "__main__":
    sys.exit(0 if main(sys.argv[1:]) else 1)
