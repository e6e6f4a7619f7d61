#!/usr/bin/env python3
"""Measures `topicfs cat --where` beside `topicfs cat | jq`, and `table` beside `log`.

  benches/questions.py DIR [ROUNDS]

The first run writes a data directory of 5 GB into DIR. The programs run in turns, without a cache. Each filter must print the bytes that jq prints.
jq gets only the values, which is its fastest way. TOPICFS is the program (default `topicfs` in PATH), and JQ should be jq 1.8.
"""

import os
import shlex
import statistics
import subprocess
import sys
import time
from pathlib import Path

TOPICFS = os.environ.get("TOPICFS", "topicfs")
JQ = os.environ.get("JQ", "jq")
ORDERS = 1_000_000
KEYS = 10_000_000

ORDER = (
    '{"order":"order-%d","status":"created","at":"2026-11-22T10:27:09.856Z","customer":{"id":"customer-%d","city":"Lyon","tier":"basic"},'
    '"items":[{"sku":"POT-3300","quantity":2,"price":34.5},{"sku":"HONEY-12","quantity":3,"price":6.8}],"total":%d,"currency":"EUR"}'
)
CUSTOMER = '{"customer":"customer-%d","version":%d,"name":"Olga Rossi","city":"Lyon","tier":"silver","points":%d}'
# The value, the records, the keys and the partitions of each topic.
TOPICS = {
    "orders": (ORDER, ORDERS, ORDERS, 6),
    "keys-1": (CUSTOMER, KEYS, KEYS, 1),
    "keys-12": (CUSTOMER, KEYS, KEYS, 12),
    "updates-12": (CUSTOMER, KEYS, KEYS // 10, 12),
}
FILTERS = [".total > 98", '.customer.id == "customer-4711"', ".items[1].quantity > 3", '.order | test("47.1$")', "any(.items[]; .price > 50)", 'tojson | contains("order-4711")']
TABLES = ["keys-12/{}", "keys-12/{}.jsonl", "updates-12/{}", "keys-1/{}", "keys-1/0/{}", "keys-1/0/{}.jsonl"]


def make(data: Path) -> None:
    data.mkdir(parents=True)
    for topic, (value, records, keys, partitions) in TOPICS.items():
        program = f'BEGIN {{ for (n = 0; n < {records}; n++) printf "customer-%d\\t" value "\\n", n % {keys}, n, n % 977, n % 100 }}'
        lines = shlex.join(["awk", "-v", f"value={value}", program])
        append = shlex.join([TOPICFS, "append", "--create", f"--partitions={partitions}", str(data), f"{topic}/append.tsv"])
        subprocess.run(["bash", "-o", "pipefail", "-c", f"{lines} | {append}"], check=True)


def run(script: str) -> tuple[float, int, str]:
    """Returns the seconds, the peak memory of the largest process in MB, and the checksum of the output."""
    begun = time.monotonic()
    done = subprocess.run(["time", "-f", "%M", "bash", "-o", "pipefail", "-c", f"{script} | cksum"], capture_output=True, text=True, check=True)
    return time.monotonic() - begun, int(done.stderr) * 1024 // 1_000_000, done.stdout


def compare(rival: str, ours: str, rounds: int) -> tuple[float, float, int, bool]:
    """Returns the seconds of both, our memory, and whether the outputs are equal."""
    theirs, own = zip(*((run(rival), run(ours)) for _ in range(rounds)), strict=True)
    theirs_s, own_s = (statistics.median(seconds for seconds, _, _ in runs) for runs in (theirs, own))
    return theirs_s, own_s, max(peak for _, peak, _ in own), theirs[0][2] == own[0][2]


def main(directory: str, rounds: str = "3") -> None:
    data = Path(directory) / "questions"
    if not data.exists():
        make(data)
    cat = shlex.join([TOPICFS, "cat", "-o", "cache=off", str(data)])
    for test in FILTERS:
        jq = shlex.join([JQ, "-c", f"select({test})"])
        theirs_s, own_s, peak, is_equal = compare(f"{cat} orders | {jq}", f"{cat} orders --where {shlex.quote('.value | ' + test)}", int(rounds))
        if not is_equal:
            sys.exit(f"{test}: jq prints other records")
        print(f"{test:34} jq {theirs_s:5.2f} s  --where {own_s:5.2f} s  {theirs_s / own_s:4.1f} x as fast  {peak:3} MB", flush=True)
    for path in TABLES:
        log_s, table_s, peak, _ = compare(f"{cat} {path.format('log')}", f"{cat} {path.format('table')}", int(rounds))
        print(f"{path.format('table'):33} log {log_s:5.2f} s    table {table_s:5.2f} s  {table_s / log_s:4.1f} x the time {peak:3} MB", flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
