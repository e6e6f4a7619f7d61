"""Reads the Arrow stream of a command. The stream is whole, or reading it fails."""

import io
import weakref
from collections.abc import Callable, Iterator

import pyarrow as pa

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
        # The cast changes nothing. It is the way to keep this stream when `_refuse_others` has replaced it.
        self._stream = self.cast(self.schema)
        self._output.on_first_read = weakref.WeakMethod(self._refuse_others)

    def __iter__(self) -> Iterator[pa.RecordBatch]:  # type: ignore[override]
        self._output.check()
        return iter(self._stream)

    def read_next_batch(self) -> pa.RecordBatch:
        return self._stream.read_next_batch()

    def read_all(self) -> pa.Table:
        self._output.check()
        return self._stream.read_all()

    def close(self) -> None:
        self._output.end("this reader is closed")

    def _refuse_others(self) -> None:
        """DuckDB 1 and `pyarrow.dataset` take the stream without calling a method. So later ones have to find a stream that fails."""
        super().__init__(pa.PythonFile(_Refusal(self.schema), "r"))


class _Refusal(io.IOBase):
    """A stream that fails behind its schema."""

    def __init__(self, schema: pa.Schema) -> None:
        self._schema = io.BytesIO(schema.serialize().to_pybytes())

    def readable(self) -> bool:
        return True

    def read(self, size: int) -> bytes:
        if data := self._schema.read(size):
            return data
        raise TopicfsError(_READ_BEFORE)


class _Output(io.IOBase):
    """The command's output. It checks the command's end itself, since all ways to read the stream come by here."""

    def __init__(self, process: Process) -> None:
        self.on_first_read: weakref.WeakMethod[Callable[[], None]] | None = None
        self._process = process
        self._end_reason: str | None = None

    def readable(self) -> bool:
        return True

    def read(self, size: int) -> pa.Buffer:
        self.check()
        if self.on_first_read and (notify := self.on_first_read()):
            self.on_first_read = None
            notify()
        try:
            return self._read(size)
        except BaseException as error:
            # After an interrupt, the next read would begin within a message.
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
