#!/usr/bin/env python3
"""Measures tar files and buckets as SOURCE, beside the same files in a directory, curl and rclone.

  benches/archives.py DIR [ROUNDS]

DIR is that of `make-data.sh DIR kib`. The first run adds a tar file, its unpacked copy and the data of an S3 server, 3.7 GB. The jobs of a table run in turns.
All files are in the page cache. "First" means that topicfs's cache is empty. Needs `minio` and `rclone` in PATH, and curl 7.75 or later.

TOPICFS is the program (default `topicfs` in PATH). The server listens on port 29490 of the loopback interface, and is 40 ms away on 29491.
"""

import contextlib
import os
import re
import shutil
import socket
import statistics
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from delay_proxy import HOST, PIECE_BYTES, DelayProxy

TOPICFS = os.environ.get("TOPICFS", "topicfs")
NEAR, FAR = 29490, 29491
KEY, SECRET = "benchkey", "benchsecret123"
BUCKET = "s3://bench/data"
COUNTS = (10_000, 100_000)

Job = Callable[[], float]


class HttpDelay(DelayProxy):
    """Forwards any bytes, and not only Kafka's requests."""

    def _requests(self, client: socket.socket) -> Iterator[bytes]:
        while piece := client.recv(PIECE_BYTES):
            yield piece


def timed(*command: str | Path) -> float:
    begun = time.monotonic()
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - begun


def remote(port: int, key: str) -> str:
    return f":s3,provider=Minio,endpoint='http://{HOST}:{port}',access_key_id={KEY},secret_access_key={SECRET}:{key}"


@contextlib.contextmanager
def server(directory: Path) -> Iterator[None]:
    settings = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "_MINIO_DRIVE_SYNC": "off", "MINIO_API_ODIRECT": "off"}
    settings |= dict.fromkeys(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"], "off")
    command = ["minio", "server", "minio", "--certs-dir", "certs", "--quiet", "--address", f"{HOST}:{NEAR}"]
    with subprocess.Popen(command, cwd=directory, env=os.environ | settings, stdout=subprocess.DEVNULL) as process:
        try:
            timed("rclone", "-q", "mkdir", remote(NEAR, "bench"))
            yield
        finally:
            process.terminate()


def options(directory: Path, port: int) -> str:
    return f"-ocache=on,cache_dir={directory}/cache,s3.endpoint=http://{HOST}:{port}"


def clear_cache(directory: Path) -> None:
    shutil.rmtree(directory / "cache", ignore_errors=True)
    os.sync()


@contextlib.contextmanager
def mounted(directory: Path, source: str | Path, port: int = NEAR) -> Iterator[Path]:
    point = directory / "archive-mount"
    point.mkdir(exist_ok=True)
    timed(TOPICFS, "mount", options(directory, port), "--log-file", os.devnull, source, point)
    try:
        yield point
    finally:
        timed(TOPICFS, "umount", point)


def metric(point: Path, pattern: str) -> int:
    return sum(int(value) for value in re.findall(rf"^topicfs_{pattern} (\d+)$", (point / ".topicfs/metrics").read_text(), re.MULTILINE))


def compare(jobs: dict[str, Job], rounds: int) -> None:
    """Prints the speed of each job as a share of the first one's."""
    times = [[job() for job in jobs.values()] for _ in range(rounds)]
    medians = [statistics.median(column) for column in zip(*times)]
    for name, seconds in zip(jobs, medians):
        print(f"  {name:34} {seconds:6.2f} s  {medians[0] / seconds:5.2f}")


def scans(directory: Path, rounds: int) -> None:
    def cat(source: str | Path, port: int = NEAR) -> float:
        with mounted(directory, source, port) as point:
            return timed("cat", point / "kib/0/log")

    def command(source: str | Path, port: int = NEAR) -> float:
        return timed(TOPICFS, "cat", options(directory, port), source, "kib/0/log")

    def first(read: Callable[[str | Path, int], float], source: str | Path, port: int = NEAR) -> Job:
        def job() -> float:
            clear_cache(directory)
            return read(source, port)

        return job

    def again(read: Callable[[str | Path], float], source: str | Path) -> Job:
        def job() -> float:
            read(source)
            os.sync()
            return read(source)

        return job

    urls = [f"http://{HOST}:{NEAR}/bench/data/kib-0/{log.name}" for log in sorted((directory / "data/kib-0").glob("*.log"))]
    curl = ["curl", "-fsS", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{KEY}:{SECRET}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", *urls]
    data, rclone = directory / "data", ["rclone", "-q", "cat", "--include", "*.log", remote(FAR, "bench/data/kib-0")]
    for name, read in (("cat in a mount", cat), ("topicfs cat", command)):
        print(name)
        compare({"unpacked directory, first": first(read, directory / "unpacked/data"), "tar file, first": first(read, directory / "kib.tar")}, rounds)
        compare({"curl": lambda: timed(*curl), "bucket, first": first(read, BUCKET)}, rounds)
        compare({"directory, again": again(read, data), "bucket, again": again(read, BUCKET)}, rounds)
        compare({"rclone cat at 40 ms": lambda: timed(*rclone), "bucket at 40 ms, first": first(read, BUCKET, FAR)}, rounds)
    uncached = [TOPICFS, "cat", f"{options(directory, NEAR)},cache=off", BUCKET, "kib/0/log"]
    compare({"curl": lambda: timed(*curl), "bucket, cache=off": lambda: timed(*uncached)}, rounds)


def look_ups(directory: Path) -> None:
    print("the segment of 1 GiB alone, at 40 ms, with the requests of mounting")
    for name in ("tail-10", "by-offset/500000"):
        clear_cache(directory)
        with mounted(directory, f"{BUCKET}/kib-0/{0:020}.log", FAR) as point:
            seconds = timed("cat", point / "kib/0" / name)
            requests, received = metric(point, "bucket_(?:list|get)_requests_total"), metric(point, "bucket_received_bytes_total")
        print(f"  {name:34} {seconds:6.2f} s  {requests} requests  {received / 2**20:.1f} MiB")


def fill_with_empty_objects(directory: Path, count: int) -> None:
    """MinIO unpacks a tar file with this header into single objects, which is far quicker than uploading each."""
    path = directory / f"objects-{count}.tar"
    if path.exists():
        return
    with tarfile.open(path, "w") as archive:
        for number in range(count):
            suffix = ("log", "index", "timeindex", "snapshot")[number % 4]
            archive.addfile(tarfile.TarInfo(f"objects-{count}/wide-{number // 100}/{number % 100 // 4 * 1000:020}.{suffix}"))
    extract = ["--header-upload", "X-Amz-Meta-Snowball-Auto-Extract: true", "--s3-no-head", "--ignore-checksum", "--s3-upload-cutoff", "1G"]
    timed("rclone", "-q", "--timeout", "1h", "copyto", *extract, path, remote(NEAR, f"bench/{path.name}"))


def mounting(directory: Path) -> None:
    print("mounting and `ls wide`")
    for count in COUNTS:
        fill_with_empty_objects(directory, count)
        listing = timed("rclone", "-q", "lsf", "-R", "--files-only", remote(NEAR, f"bench/objects-{count}"))
        for name, source in (("objects", f"s3://bench/objects-{count}"), ("members of a tar file", str(directory / f"objects-{count}.tar"))):
            begun = time.monotonic()
            with mounted(directory, source) as point:
                partitions = sum(one.name.isdigit() for one in (point / "wide").iterdir())
                seconds, memory = time.monotonic() - begun, metric(point, "resident_memory_bytes")
            print(f"  {count:7} {name:26} {seconds:6.2f} s  {memory / 1e6:4.0f} MB  {partitions} partitions")
        print(f"  {count:7} {'objects, by rclone lsf':26} {listing:6.2f} s")


def use_own_keys() -> None:
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET, AWS_REGION="us-east-1", AWS_EC2_METADATA_DISABLED="true", RCLONE_CONFIG=os.devnull)


def main(path: str, rounds: str = "5") -> None:
    directory = Path(path).resolve()
    use_own_keys()
    with server(directory):
        if not (directory / "kib.tar").exists():
            timed("rclone", "-q", "copy", "--s3-upload-cutoff", "2G", directory / "data/kib-0", remote(NEAR, "bench/data/kib-0"))
            timed("tar", "-C", directory, "-cSf", directory / "kib.tar", "data/kib-0")
            timed("tar", "-C", directory, "-xf", directory / "kib.tar", "--one-top-level=unpacked")
        HttpDelay(FAR, NEAR, 0.04)
        scans(directory, int(rounds))
        look_ups(directory)
        mounting(directory)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
