"""The part of append.py that writes to a real broker: lines of 1 KB, near and at 40 ms, with 1 and 24 partitions.

Each command runs in turn with `kcat -P`, which has idempotence. The faster of its default and a longer `linger.ms` counts. Kafka's own end offsets confirm each run.
"""

import contextlib
import itertools
import os
import statistics
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from delay_proxy import HOST, DelayProxy

TOPICFS = os.environ.get("TOPICFS", "topicfs")
BROKER = Path(__file__).parent / "broker.sh"
PORT = int(os.environ.get("PORT", "29392"))
PROXY_PORT = PORT + 2
# The broker advertises the proxy's port on a second listener, so that kcat stays behind the proxy too.
FAR_LISTENER_PORT = PORT + 3
PROPERTIES = f"""\
listeners=PLAINTEXT://{HOST}:{PORT},CONTROLLER://{HOST}:{PORT + 1},FAR://{HOST}:{FAR_LISTENER_PORT}
advertised.listeners=PLAINTEXT://{HOST}:{PORT},FAR://{HOST}:{PROXY_PORT}
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FAR:PLAINTEXT
log.retention.bytes=1
log.segment.bytes=67108864
log.retention.check.interval.ms=1000
log.segment.delete.delay.ms=0
log.initial.task.delay.ms=1000
"""
PLACES = {"near": f"{HOST}:{PORT}", "40 ms": f"{HOST}:{PROXY_PORT}"}
LINE_BYTES = 1024
KCAT = "kcat -P -b $BOOT -t $TOPIC -X enable.idempotence=true -l $LINES"
RIVALS = [KCAT, f"{KCAT} -X linger.ms=50 -X sticky.partitioning.linger.ms=0"]
# Each command with the share of the input that it gets. Without `write_behind`, small writes would take many minutes at 40 ms.
COMMANDS = {
    "topicfs append": ("$TOPICFS append kafka://$BOOT $TOPIC $LINES", 1),
    "cat": ("cat $LINES >> plain/$TOPIC/append", 4),
    "cat, write_behind": ("cat $LINES >> behind/$TOPIC/append", 1),
    "sed": ("sed '' $LINES >> plain/$TOPIC/append", 512),
    "sed, write_behind": ("sed '' $LINES >> behind/$TOPIC/append", 1),
}
WRITERS, LINES_OF_WRITER = 20, 50
MANY_WRITERS = f"for w in $(seq {WRITERS}); do (for n in $(seq {LINES_OF_WRITER}); do echo $n >> plain/$TOPIC/FILE; done) & done; wait"


def end_offsets(topic: str, partitions: int) -> int:
    words = [word for partition in range(partitions) for word in ("-t", f"{topic}:{partition}:-1")]
    output = subprocess.run(["kcat", "-Q", "-b", PLACES["near"], *words], check=True, capture_output=True, text=True).stdout
    return sum(int(row.split()[-1]) for row in output.splitlines())


def lines_per_second(directory: Path, script: str, boot: str, partitions: int, lines: int) -> float:
    topic, file = f"p{partitions}", directory / f"lines-{lines}"
    if not file.exists():
        with file.open("w") as out:
            out.writelines(f"{number:012} ".ljust(LINE_BYTES - 1, "x") + "\n" for number in range(lines))
    environment = os.environ | {"TOPICFS": TOPICFS, "BOOT": boot, "TOPIC": topic, "LINES": str(file)}
    before, began = end_offsets(topic, partitions), time.monotonic()
    subprocess.run(["bash", "-ec", script], cwd=directory, env=environment, check=True, stderr=subprocess.DEVNULL)
    seconds = time.monotonic() - began
    if (stored := end_offsets(topic, partitions) - before) != lines:
        raise RuntimeError(f"{script} has stored {stored} of {lines} lines")
    return lines / seconds


@contextlib.contextmanager
def mounted(point: Path, boot: str, options: str) -> Iterator[None]:
    point.mkdir(exist_ok=True)
    subprocess.run([TOPICFS, "mount", "-o", options, f"kafka://{boot}", point], check=True)
    try:
        yield
    finally:
        subprocess.run([TOPICFS, "umount", point], check=True)


def measure(directory: Path, boot: str, partitions: int, rounds: int, lines: int) -> str:
    """Returns the cells of one row."""
    rates: defaultdict[str, list[float]] = defaultdict(list)
    works = {rival: (rival, lines) for rival in RIVALS} | {name: (script, lines // share) for name, (script, share) in COMMANDS.items()}
    files = ["append", f"$((w % {partitions}))/append"]
    works |= {file: (MANY_WRITERS.replace("FILE", file), WRITERS * LINES_OF_WRITER) for file in files}
    with mounted(directory / "plain", boot, "append"), mounted(directory / "behind", boot, "append,write_behind"):
        for _, (name, (script, count)) in itertools.product(range(rounds), works.items()):
            rates[name].append(lines_per_second(directory, script, boot, partitions, count))
    medians = {name: statistics.median(own) for name, own in rates.items()}
    rival = max(medians[rival] for rival in RIVALS)
    shares = [f"{medians[name] / rival:.2g}" for name in COMMANDS]
    return " | ".join([f"{rival * LINE_BYTES / 1e6:.0f} MB/s", *shares, *(f"{medians[file]:.0f} lines/s" for file in files)])


def compare(directory: Path, rounds: int, megabytes: int) -> None:
    DelayProxy(PROXY_PORT, FAR_LISTENER_PORT, 0.04)
    subprocess.run([BROKER, "start", directory / "kafka"], check=True, env=os.environ | {"EXTRA": PROPERTIES})
    try:
        for partitions in (1, 24):
            create = [TOPICFS, "append", "--create", "--partitions", str(partitions), f"kafka://{PLACES['near']}", f"p{partitions}"]
            subprocess.run(create, check=True, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            # The broker's compiler needs some work first.
            lines_per_second(directory, KCAT, PLACES["near"], partitions, megabytes * 1024)
        print("| place, partitions | kcat -P |", " | ".join(COMMANDS), f"| {WRITERS} writers of the topic | of its partitions |\n" + "|---" * (len(COMMANDS) + 4) + "|")
        for (place, boot), partitions in itertools.product(PLACES.items(), (1, 24)):
            print(f"| {place}, {partitions} | {measure(directory, boot, partitions, rounds, megabytes * 1024)} |", flush=True)
    finally:
        subprocess.run([BROKER, "stop", directory / "kafka"], check=False)
