"""A Kafka client for offsets alone. It keeps no state and never waits or retries, so the time of each answer is known closely."""

import gzip
import io
import socket
import struct
from collections.abc import Iterator

EARLIEST = -2
LATEST = -1
FETCH = 1
LIST_OFFSETS = 2
READ_UNCOMMITTED = 0
READ_COMMITTED = 1
FETCH_BYTES = 1 << 20
BATCH_HEADER_BYTES = 61
GZIP = 1


class Connection:
    """Each method raises `OSError` if the broker doesn't answer, or answers with an error."""

    def __init__(self, connection: socket.socket) -> None:
        self.socket = connection

    def offset(self, topic: str, partition: int, which: int) -> int:
        """Returns the log start offset for `EARLIEST`, and the last stable offset for `LATEST`."""
        answer = self._ask(LIST_OFFSETS, 2, struct.pack(">ib", -1, READ_COMMITTED), topic, partition, struct.pack(">q", which))
        _timestamp, offset = _unpack(">qq", answer)
        return offset

    def record_offsets(self, topic: str, partition: int) -> set[int]:
        """Returns the offsets of all records and markers in a log that starts at 0."""
        offsets: set[int] = set()
        next_offset = 0
        while True:
            limits = struct.pack(">iiiib", -1, 0, 0, FETCH_BYTES, READ_UNCOMMITTED)
            answer = self._ask(FETCH, 4, limits, topic, partition, struct.pack(">qi", next_offset, FETCH_BYTES))
            high_watermark, _stable, _aborted_count, size = _unpack(">qqii", answer)
            if size <= 0 and next_offset < high_watermark:
                raise OSError(f"{topic}-{partition} has no batch at offset {next_offset}")
            while len(head := answer.read(12)) == 12:
                base_offset, length = struct.unpack(">qi", head)
                batch = head + answer.read(length)
                if len(batch) == 12 + length:
                    offsets.update(base_offset + delta for delta in _offset_deltas(batch))
                    next_offset = base_offset + struct.unpack_from(">i", batch, 23)[0] + 1
            if next_offset >= high_watermark:
                return offsets

    def _ask(self, key: int, version: int, head: bytes, topic: str, partition: int, rest: bytes) -> io.BytesIO:
        """Sends a request about one partition. Returns the part of the answer after the partition's error code."""
        place = struct.pack(f">ih{len(topic)}sii", 1, len(topic), topic.encode(), 1, partition)
        request = struct.pack(">hhih", key, version, 0, 0) + head + place + rest
        self.socket.sendall(len(request).to_bytes(4, "big") + request)
        with self.socket.makefile("rb") as stream:
            size = int.from_bytes(stream.read(4), "big")
            answer = io.BytesIO(frame := stream.read(size))
        if size == 0 or len(frame) < size:
            raise OSError("the broker has closed the connection")
        # The correlation id and the throttle time come first.
        answer.seek(8 + len(place))
        if error := _unpack(">h", answer)[0]:
            raise OSError(f"{topic}-{partition}: Kafka's error {error}")
        return answer


def _offset_deltas(batch: bytes) -> Iterator[int]:
    records = batch[BATCH_HEADER_BYTES:]
    stream = io.BytesIO(gzip.decompress(records) if batch[22] & 7 == GZIP else records)
    for _ in range(struct.unpack_from(">i", batch, BATCH_HEADER_BYTES - 4)[0]):
        record = io.BytesIO(stream.read(_varint(stream)))
        # The attributes and the timestamp come first.
        record.seek(1)
        _varint(record)
        yield _varint(record)


def _varint(stream: io.BytesIO) -> int:
    number = shift = 0
    while True:
        byte = stream.read(1)[0]
        number |= (byte & 127) << shift
        shift += 7
        if byte < 128:
            return number >> 1 ^ -(number & 1)


def _unpack(layout: str, stream: io.BytesIO) -> tuple[int, ...]:
    return struct.unpack(layout, stream.read(struct.calcsize(layout)))
