"""The ways to the source: near, at 40 ms, and through the broker's data directory. Each has a mount and the commands, and all share one cache."""

import contextlib
import dataclasses
import enum
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from team.source import PATIENCE_S, wait_until

# The option `tail_records`. It is small, so that the file `tail` is shorter than the logs.
TAIL_RECORDS = 50


class Kind(enum.Enum):
    NEAR = "near"
    FAR = "far"
    DIRECTORY = "directory"


@dataclasses.dataclass
class Route:
    kind: Kind
    directory: Path
    source: str
    options: list[str]
    # Tells the mounts for writing from the others.
    suffix: str = ""
    pid: int = 0
    # The files of the mount that followers have open.
    followed: list[str] = dataclasses.field(default_factory=list)

    @property
    def point(self) -> Path:
        return self.directory / f"{self.kind.value}{self.suffix}"

    @property
    def log(self) -> Path:
        return self.point.with_suffix(".log")

    def command(self, *words: str, path: str) -> list[str]:
        options = ["cache=on", f"cache_dir={self.directory / 'cache'}", f"tail_records={TAIL_RECORDS}", *self.options]
        return [str(self.directory / "topicfs"), *words, "-o", ",".join(options), self.source, path]

    @contextlib.contextmanager
    def mounted(self) -> Iterator[None]:
        self.point.mkdir()
        with self.log.open("ab") as log:
            server = subprocess.Popen(self.command("mount", "--foreground", path=str(self.point)), stderr=log, start_new_session=True)
        self.pid = server.pid
        try:
            wait_until("the mount appears", lambda: server.poll() is not None or os.path.ismount(self.point))
            if server.poll() is not None:
                raise RuntimeError(self.log.read_text())
            yield
        finally:
            # It would list the records of all killed writers, which the mount's log has too.
            subprocess.run([self.directory / "topicfs", "umount", "--lazy", self.point], check=False, timeout=PATIENCE_S, stderr=subprocess.DEVNULL)
            server.kill()
            server.wait()

    def sync(self) -> None:
        """Waits for all queued records. The status would only say that writers were killed."""
        subprocess.run(["sync", self.point], check=False, timeout=PATIENCE_S, stderr=subprocess.DEVNULL)

    def log_since(self, position: int) -> list[str]:
        with self.log.open("rb") as log:
            log.seek(position)
            return log.read().decode(errors="replace").splitlines()

    def memory_mib(self, figure: str) -> float:
        """Returns a figure of the mount's /proc/PID/status, such as VmRSS."""
        lines = Path(f"/proc/{self.pid}/status").read_text().splitlines()
        sizes_kib = [int(line.split()[1]) for line in lines if line.startswith(f"{figure}:")]
        if not sizes_kib:
            raise RuntimeError(f"the mount has ended; see {self.log}")
        return sizes_kib[0] / 1024
