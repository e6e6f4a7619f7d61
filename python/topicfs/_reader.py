"""Reads the Arrow stream of a command. The stream is whole, or reading it fails."""

import contextlib
import io
import weakref
from collections.abc import Callable, Iterator
from typing import Any

import pyarrow as pa

from topicfs._exit import note_read
from topicfs._process import Process, TopicfsError

_END_MARK = bytes(4)
_READ_BEFORE = "this reader was read before; call topicfs.read again, or keep the table of read_all()"


class Reader(pa.ipc.RecordBatchStreamReader):
    """Waits for the schema, and keeps the command running.

    A second reading is an error. With pyarrow's own reader, it would lack the rows that the first one has taken.
    """

    def __init__(self, process: Process) -> None:
        self._output = _Output(process)
        super().__init__(pa.PythonFile(self._output, "r"))
        # The cast converts nothing. It keeps this stream alive after `_refuse_others` has replaced it.
        self._stream = self.cast(self.schema)
        self._is_read_by_methods = False
        self._output.on_first_read = weakref.WeakMethod(self._refuse_others)

    def __iter__(self) -> Iterator[pa.RecordBatch]:  # type: ignore[override]
        self._output.check()
        return iter(self.read_next_batch, None)

    def read_next_batch(self) -> pa.RecordBatch:
        self._claim()
        with self._output.ending_on_error():
            return self._stream.read_next_batch()

    def read_all(self) -> pa.Table:
        self._output.check()
        self._claim()
        with self._output.ending_on_error():
            return self._stream.read_all()

    def read_pandas(self, **options: Any) -> Any:
        """Keeps integers exact. Beside a null, pandas would otherwise make floats of them."""
        options.setdefault("integer_object_nulls", True)
        return self.read_all().to_pandas(**options)

    def close(self) -> None:
        self._output.end("this reader is closed")

    def _claim(self) -> None:
        """Fails if another engine has taken the first rows."""
        if self._output.on_first_read is None and not self._is_read_by_methods:
            raise TopicfsError(_READ_BEFORE)
        self._is_read_by_methods = True

    def _refuse_others(self) -> None:
        """Gives later engines a stream that fails. DuckDB 1 and `pyarrow.dataset` call no method that could refuse them."""
        super().__init__(pa.PythonFile(_Refusal(self.schema), "r"))


class _Refusal(io.IOBase):
    """A stream that fails behind its schema."""

    def __init__(self, schema: pa.Schema) -> None:
        self._schema = io.BytesIO(schema.serialize().to_pybytes())

    def readable(self) -> bool:
        return True

    def read(self, size: int = -1, /) -> bytes:
        if data := self._schema.read(size):
            return data
        raise TopicfsError(_READ_BEFORE)


class _Output(io.IOBase):
    """The command's output. The exit status is checked here, since every engine reads through this file."""

    def __init__(self, process: Process) -> None:
        self.on_first_read: weakref.WeakMethod[Callable[[], None]] | None = None
        self._process = process
        self._end_reason: str | None = None

    def readable(self) -> bool:
        return True

    def read(self, size: int, /) -> pa.Buffer:  # type: ignore[override]  # pyarrow always passes a size
        note_read(self._process)
        self.check()
        if self.on_first_read and (notify := self.on_first_read()):
            self.on_first_read = None
            notify()
        with self.ending_on_error():
            return self._read(size)

    @contextlib.contextmanager
    def ending_on_error(self) -> Iterator[None]:
        """Makes an error final. After Ctrl-C, the next read would lack the rows that pyarrow had collected."""
        try:
            yield
        except BaseException as error:
            self.end(str(error) or "reading was interrupted")
            raise

    def check(self) -> None:
        if self._end_reason is not None:
            raise TopicfsError(self._end_reason)

    def end(self, reason: str) -> None:
        self._end_reason = self._end_reason or reason
        self._process.end()

    def _read(self, size: int) -> pa.Buffer:
        # Arrow's own memory is aligned and has huge pages. `bytes` take twice the time.
        buffer = pa.allocate_buffer(size)
        # pyarrow would take the output of a killed command for a whole stream.
        if self._process.output.readinto(buffer) < size:
            raise self._process.failure()
        # Only the two words before a message have four bytes, and the length 0 ends the stream.
        if size == len(_END_MARK) and buffer.to_pybytes() == _END_MARK:
            self._process.finish()
            self.end(_READ_BEFORE)
        return buffer
