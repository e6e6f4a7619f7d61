"""Lets Python end while an engine still reads ahead, as DuckDB 1 does after a `LIMIT`.

Arrow's threads need the interpreter to read a stream and to free its buffers. If it is shutting down by then, the process aborts or hangs.
"""

import atexit
import threading
import time
import weakref
from pathlib import Path

from topicfs._process import Process

_POLL_S = 0.005
# A thread that waits for the interpreter looks idle for a moment.
_IDLE_POLLS = 4
# The program's own threads may never be idle.
_MAX_WAIT_S = 2.0

_processes: weakref.WeakSet[Process] = weakref.WeakSet()
_has_reading_threads = threading.Event()


def note_read(process: Process) -> None:
    """Remembers a command if another thread than the main one reads its output."""
    if threading.get_ident() != threading.main_thread().ident:
        _processes.add(process)
        _has_reading_threads.set()


@atexit.register
def _wait_for_reading_threads() -> None:
    """pyarrow can't be asked to wait for its threads, so the kernel tells when they are idle."""
    if not _has_reading_threads.is_set():
        return
    for process in list(_processes):
        process.end()
    deadline = time.monotonic() + _MAX_WAIT_S
    idle_polls = 0
    while idle_polls < _IDLE_POLLS and time.monotonic() < deadline:
        time.sleep(_POLL_S)
        is_busy = any(map(_is_other_busy_thread, Path("/proc/self/task").glob("*")))
        idle_polls = 0 if is_busy else idle_polls + 1


def _is_other_busy_thread(task: Path) -> bool:
    try:
        state = (task / "stat").read_bytes().rpartition(b")")[2].split()[0]
    except OSError:
        return False
    return state in (b"R", b"D") and task.name != str(threading.get_native_id())
