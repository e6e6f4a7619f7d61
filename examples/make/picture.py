#!/usr/bin/env python3
"""Prints the README's picture of a terminal as SVG, from the real output of its commands.

    examples/make/picture.py > docs/terminal.svg

Run it beside `data`, the unpacked sample data, with topicfs and jq in PATH. It mounts `data` on the new directory `kafka`.
"""

import os
import pty
import re
import subprocess
from html import escape
from itertools import groupby
from pathlib import Path

MOUNT = "topicfs mount data kafka"
COMMANDS = [
    ("ls kafka/orders/0", "each partition is a directory"),
    ("tail -n 1 kafka/app-logs/0/log", ""),
    ("jq -c '[.at, .status]' kafka/orders/by-key/order-4711.txt", "a key's history"),
    ("topicfs grep 'order-4711.*captured' data", "search all topics"),
    ("topicfs tail -n 1 --pretty data shipments", "Protobuf, decoded"),
]
# Most shells have such an alias. The width is that of the picture.
PRELUDE = 'ls() { command ls --color=auto --tabsize=0 --width=80 "$@"; }'
COLUMNS = 80
COLUMN_PIXELS = 8.43
LINE_PIXELS = 19
MARGIN_PIXELS = 16
GREY = "#8b949e"
# By the parameters of the escape sequence SGR.
COLOURS = {"2": GREY, "31": "#ff7b72", "32": "#7ee787", "33": "#e3b341", "34": "#79c0ff", "35": "#d2a8ff", "36": "#56d4dd"}

# A character, and its colour. An empty colour is the default one.
Cell = tuple[str, str]


def run(command: str) -> str:
    """Returns the text that a command prints on a terminal. The text must fit the terminal's buffer."""
    screen, terminal = pty.openpty()
    environment = {name: value for name, value in os.environ.items() if "COLOR" not in name}
    environment |= {"LC_ALL": "C", "TERM": "xterm", "TZ": "UTC"}
    subprocess.run(["sh", "-c", f"{PRELUDE}; {command} && printf '\\0'"], check=True, stdout=terminal, env=environment)
    printed = b""
    while not printed.endswith(b"\0"):
        printed += os.read(screen, 4096)
    os.close(screen)
    os.close(terminal)
    return printed[:-1].decode()


def cells(line: str) -> list[Cell]:
    found: list[Cell] = []
    colour = ""
    for parameters, character in re.findall(r"\x1b\[([\d;]*)m|(.)", line):
        if character:
            found.append((character, colour))
        else:
            colour = COLOURS.get(parameters.split(";")[-1], "")
    return found


def spans(row: list[Cell]) -> str:
    runs = [(colour, escape("".join(cell[0] for cell in same))) for colour, same in groupby(row, lambda cell: cell[1])]
    return "".join(f'<tspan fill="{colour}">{text}</tspan>' if colour else text for colour, text in runs)


def prompt(command: str, comment: str) -> str:
    remark = f'<tspan fill="{GREY}">  # {escape(comment)}</tspan>' if comment else ""
    return f'<tspan fill="#7ee787">$ </tspan><tspan fill="#ffffff" font-weight="bold">{escape(command)}</tspan>{remark}'


def session() -> list[str]:
    """Returns the lines of the screen as SVG. Long lines wrap, as in a terminal."""
    lines = [prompt(MOUNT, "or kafka://host:9092, broker.tar, s3://bucket")]
    for command, comment in COMMANDS:
        lines.append(prompt(command, comment))
        for line in map(cells, run(command).splitlines()):
            lines.extend(spans(line[start : start + COLUMNS]) for start in range(0, len(line), COLUMNS))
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
