#!/usr/bin/env python3
"""Measures decoding, beside Java consumers that print the same records with the libraries of Avro and Protobuf.

  benches/schemas.py DIR [ROUNDS]

The first run writes 1 GB of Avro to a broker in DIR, and the same orders as Protobuf (Schemas.java). Then all readers run ROUNDS times
(default 3), alternately, each with an empty cache. All must print the same number of lines. Needs what broker.sh needs, and FUSE.
TOPICFS is the program (default `topicfs` in PATH).
"""

import os
import shlex
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
BROKER = str(HERE / "broker.sh")
TOPICFS = os.environ.get("TOPICFS", "topicfs")
ADDRESS = "127.0.0.1:" + os.environ.get("PORT", "29392")
JAVA = [BROKER, "java", str(HERE / "Schemas.java"), ADDRESS]
RIVALS = {"avro": ["avro", "avro-text"], "protobuf": ["protobuf"]}


def count_lines(command: list[str]) -> tuple[float, int]:
    """Returns the seconds that a command takes, and the number of its lines."""
    begun = time.monotonic()
    lines = subprocess.check_output(["bash", "-o", "pipefail", "-c", f"{shlex.join(command)} | wc -l"])
    return time.monotonic() - begun, int(lines)


def one_round(directory: Path, topic: str) -> dict[str, tuple[float, int]]:
    cache, mount, file = directory / "cache", directory / "mnt", f"{topic}/0@decoded/log"
    results = {f"Java, {rival}": count_lines([*JAVA, rival]) for rival in RIVALS[topic]}
    for kind, source in [("cluster", f"kafka://{ADDRESS}"), ("directory", str(directory / "data"))]:
        shutil.rmtree(cache, ignore_errors=True)
        subprocess.run([TOPICFS, "mount", "-o", f"cache_dir={cache}", "--log-file", "/dev/null", source, mount], check=True)
        try:
            results[f"cat, mounted {kind}"] = count_lines(["cat", str(mount / file)])
        finally:
            subprocess.run([TOPICFS, "umount", mount], check=True)
        shutil.rmtree(cache, ignore_errors=True)
        results[f"topicfs cat, {kind}"] = count_lines([TOPICFS, "cat", "-o", f"cache_dir={cache}", source, file])
    if len({lines for _, lines in results.values()}) != 1:
        sys.exit(f"the readers have printed different numbers of lines: {results}")
    return results


def main() -> None:
    directory, rounds = Path(sys.argv[1]).resolve(), int(sys.argv[2]) if len(sys.argv) > 2 else 3
    # A directory of jars from before this benchmark would lack the two libraries.
    os.environ.setdefault("KAFKA_LIB", str(directory / "jars"))
    (directory / "mnt").mkdir(parents=True, exist_ok=True)
    subprocess.run([BROKER, "start", directory], check=True)
    try:
        if not (directory / "data/avro-0").exists():
            subprocess.run([*JAVA, "make", str(10**9)], check=True)
        print("| topic | reader | records | seconds | times the best Java |\n|---|---|---|---|---|")
        for topic in RIVALS:
            all_rounds = [one_round(directory, topic) for _ in range(rounds)]
            medians = {reader: statistics.median(one[reader][0] for one in all_rounds) for reader in all_rounds[0]}
            best = min(seconds for reader, seconds in medians.items() if reader.startswith("Java"))
            for reader, seconds in medians.items():
                print(f"| {topic} | {reader} | {all_rounds[0][reader][1]} | {seconds:.1f} | {best / seconds:.1f} |", flush=True)
    finally:
        subprocess.run([BROKER, "stop", directory], check=True)


if __name__ == "__main__":
    main()
