"""Reads the Arrow stream of a command. The stream is whole, or reading it fails."""

import io
from collections.abc import Iterator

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
        self._schema_bytes = self._output.position

    def __iter__(self) -> Iterator[pa.RecordBatch]:  # type: ignore[override]
        """The iterator is another object, so that it may be asked again at its end."""
        self._output.check()
        return iter(self.read_next_batch, None)

    def read_all(self) -> pa.Table:
        self._output.check()
        return super().read_all()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Other engines take the stream for the whole table, so none of it may be gone."""
        self._output.check()
        if self._output.position > self._schema_bytes:
            raise TopicfsError(_READ_BEFORE)
        return super().__arrow_c_stream__(requested_schema)

    def close(self) -> None:
        self._output.end("this reader is closed")


class _Output(io.IOBase):
    """The command's output. All checks are here, since some of pyarrow reads a stream without calling its methods."""

    def __init__(self, process: Process) -> None:
        self.position = 0
        self._process = process
        self._end_reason: str | None = None

    def readable(self) -> bool:
        return True

    def read(self, size: int) -> pa.Buffer:
        self.check()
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
        self.position += size
        # Only the two words before a message have four bytes, and the length 0 ends the stream.
        if size == len(_END_MARK) and buffer.to_pybytes() == _END_MARK:
            self._process.finish()
            self.end(_READ_BEFORE)
        return buffer
