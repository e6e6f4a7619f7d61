"""Runs the command `topicfs`, and turns its messages into errors and warnings."""

import ctypes
import functools
import importlib.metadata
import io
import os
import shutil
import subprocess
import tempfile
import warnings
import weakref
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import IO

from topicfs._client import ClientFile

_MFD_CLOEXEC = 1


class TopicfsError(Exception):
    """Records are missing, or the command has failed. The text is its message."""


class TopicfsWarning(UserWarning):
    """The command has succeeded, but has something to say."""


class Process:
    """A running command. It is ended when nothing refers to it any more."""

    def __init__(
        self,
        command: str,
        words: Sequence[str],
        long_flags: Mapping[str, str],
        client: ClientFile | None = None,
    ) -> None:
        """The values of `long_flags` are passed in files, since an argument has at most 128 KiB."""
        owned = ExitStack()
        self.end = weakref.finalize(self, _close_in_parent, owned, os.getpid())
        # A pipe would block the command while nobody reads its messages.
        self._messages = owned.enter_context(_file_with(""))
        # A reader that stops early gets the warnings too.
        owned.callback(_warn_of, self._messages)
        files = {
            flag: owned.enter_context(_file_with(text)).fileno()
            for flag, text in long_flags.items()
        }
        flags = [f"{flag}=@/dev/fd/{number}" for flag, number in files.items()]
        if client:
            # A relative path in the settings is first looked for beside this file, so the directory has nothing else.
            path = Path(owned.enter_context(tempfile.TemporaryDirectory()), "client.conf")
            path.write_text(client.text)
            flags.append(f"--command-config={path}")
        self._process = subprocess.Popen(
            [_program(), command, *flags, *words],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=self._messages,
            pass_fds=list(files.values()),
            env=os.environ | client.variables if client else None,
        )
        owned.enter_context(self._process)
        owned.callback(self._process.kill)
        assert isinstance(self._process.stdout, io.BufferedReader)
        self.output = self._process.stdout

    def lines(self) -> list[str]:
        """Returns the whole output."""
        output = self.output.read()
        self.finish()
        return [line.decode() for line in output.splitlines()]

    def finish(self) -> None:
        """Waits for the end of a command whose output was read."""
        if self._process.wait() != 0:
            raise self.failure()
        self.end()

    def failure(self) -> TopicfsError:
        """Returns the error for a command whose output has ended too early."""
        status = self._process.wait()
        messages = _take_text(self._messages)
        self.end()
        if status > 0 and messages:
            return TopicfsError(messages)
        ending = f"by signal {-status}" if status < 0 else f"with status {status}"
        return TopicfsError(f"{messages}\ntopicfs has ended {ending}".lstrip())


def _take_text(file: IO[bytes]) -> str:
    file.seek(0)
    text = file.read().decode(errors="replace").strip()
    file.truncate(0)
    return text


def _warn_of(messages: IO[bytes]) -> None:
    for line in _take_text(messages).splitlines():
        warnings.warn(line, TopicfsWarning, stacklevel=1)


def _close_in_parent(owned: ExitStack, parent: int) -> None:
    # A forked copy of this object must not kill the command of its original.
    if os.getpid() == parent:
        owned.close()


def _file_with(text: str) -> IO[bytes]:
    """Returns a file in memory, since the text may hold a password."""
    # A Python that was built for an old glibc has no `os.memfd_create`.
    descriptor = ctypes.CDLL(None, use_errno=True).memfd_create(b"topicfs", _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    file = os.fdopen(descriptor, "w+b")
    file.write(text.encode())
    file.flush()
    return file


@functools.cache
def _program() -> str:
    """Returns the command of this package's wheel, which needn't be in PATH. Without a wheel, PATH decides."""
    try:
        installed = importlib.metadata.files("topicfs") or []
    except importlib.metadata.PackageNotFoundError:
        installed = []
    own = [str(file.locate()) for file in installed if file.name == "topicfs"]
    for candidate in [*own, "topicfs"]:
        if path := shutil.which(candidate):
            return path
    raise TopicfsError("the command topicfs is neither part of this package nor in PATH")
