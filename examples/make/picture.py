#!/usr/bin/env python3
"""Prints the README's picture of a terminal as SVG, from the real output of its commands.

    examples/make/picture.py > docs/terminal.svg

Run it beside `data`, the unpacked sample data, with topicfs and jq in PATH. It mounts `data` on the new directory `kafka`.
"""

import os
import subprocess
from html import escape
from pathlib import Path

MOUNT = "topicfs mount data kafka"
COMMANDS = [
    ("ls -C -w 100 kafka", "each topic is a directory"),
    ("tail -n 2 kafka/orders/0/log", "each partition has a log"),
    ("grep -c payment-failed kafka/orders/*/log", ""),
    ("jq -r .value kafka/orders/by-key/order-4711.jsonl | jq -c '[.at, .status]'", "one key's history"),
    ("tail -n 1 kafka/sensors/0@decoded/log", "Avro as JSON"),
]
COLUMNS = 104
COLUMN_PIXELS = 8.4
LINE_PIXELS = 19
MARGIN_PIXELS = 16


def run(command: str) -> list[str]:
    result = subprocess.run(["sh", "-c", command], check=True, stdout=subprocess.PIPE, text=True, env=os.environ | {"LC_ALL": "C"})
    return result.stdout.expandtabs().splitlines()


def prompt(command: str, comment: str) -> str:
    remark = f'<tspan fill="#8b949e">   # {escape(comment)}</tspan>' if comment else ""
    return f'<tspan fill="#7ee787">$ </tspan><tspan fill="#ffffff" font-weight="bold">{escape(command)}</tspan>{remark}'


def session() -> list[str]:
    """Returns the lines of the screen as SVG. Long lines wrap, as in a terminal."""
    lines = [prompt(MOUNT, "or kafka://host:9092, backup.tar, s3://bucket/prefix")]
    for command, comment in COMMANDS:
        lines.append(prompt(command, comment))
        for line in run(command):
            lines.extend(escape(line[start : start + COLUMNS]) for start in range(0, len(line), COLUMNS))
    return lines


def draw(lines: list[str]) -> None:
    width = round(COLUMNS * COLUMN_PIXELS) + 2 * MARGIN_PIXELS
    height = len(lines) * LINE_PIXELS + 2 * MARGIN_PIXELS
    print(f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}">')
    print('<rect width="100%" height="100%" rx="8" fill="#161b22"/>')
    print('<g font-family="DejaVu Sans Mono, Menlo, Consolas, monospace" font-size="14" fill="#c9d1d9">')
    for number, line in enumerate(lines, start=1):
        print(f'<text x="{MARGIN_PIXELS}" y="{MARGIN_PIXELS + number * LINE_PIXELS - 5}" xml:space="preserve">{line}</text>')
    print("</g>\n</svg>")


def main() -> None:
    Path("kafka").mkdir()
    run(MOUNT)
    try:
        draw(session())
    finally:
        run("topicfs umount kafka && rmdir kafka")


if __name__ == "__main__":
    main()
