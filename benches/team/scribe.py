"""A writer of the shared run: `scribe.py FILE NAME LINES SEED`.

It writes numbered lines in pieces that end anywhere, as buffered programs do. It prints how many lines each `write`, `fsync` and `close` has confirmed.
"""

import os
import random
import sys
import time

KEYS = 3


def line(name: str, number: int) -> str:
    return f"{name}-k{number % KEYS}\t{name},{number},{'x' * (number * 37 % 200)},end\n"


def main(path: str, name: str, lines: int, numbers: random.Random) -> None:
    data = "".join(line(name, number) for number in range(lines)).encode()
    file, at = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT), 0

    def confirm(call: str) -> None:
        os.write(1, b"%s %d\n" % (call.encode(), data.count(b"\n", 0, at)))

    while at < len(data):
        # An `fsync` would end an unfinished line.
        syncs = numbers.random() < 0.15
        end = min(len(data), at + numbers.randint(1, 4096))
        at += os.write(file, data[at : data.index(b"\n", end - 1) + 1 if syncs else end])
        confirm("write")
        if syncs and data[at - 1] == ord("\n"):
            os.fsync(file)
            confirm("fsync")
        time.sleep(numbers.uniform(0, 0.1))
    os.close(file)
    confirm("close")


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]), random.Random(sys.argv[4]))
