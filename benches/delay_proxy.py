"""A TCP proxy on the loopback interface that makes a Kafka broker look far away, and counts what passes.

Each direction is delayed by half a round trip. A new connection costs one round trip more, as TCP's handshake does. Bandwidth and TCP's slow start are not
imitated, so large answers are cheaper here than on a real network.
"""

import contextlib
import dataclasses
import queue
import socket
import threading
import time
from collections.abc import Callable, Iterator

HOST = "127.0.0.1"
# The bytes that may be on their way in one direction of a connection, like TCP's window.
WINDOW_BYTES = 8 << 20
PIECE_BYTES = 1 << 20


@dataclasses.dataclass
class Traffic:
    requests: int = 0
    # Requests that are sent within one round trip count as one.
    round_trips: int = 0
    downloaded_bytes: int = 0
    new_connections: int = 0


class DelayProxy:
    """Listens on `port` until the process ends, and forwards connections to `target_port`."""

    def __init__(self, port: int, target_port: int, round_trip_s: float) -> None:
        self.round_trip_s = round_trip_s
        self.open_connections = 0
        self._traffic = Traffic()
        self._round_trip_end = 0.0
        self._lock = threading.Lock()
        self._clients: set[socket.socket] = set()
        self._is_cut = False
        _spawn(self._accept, socket.create_server((HOST, port), backlog=4096), target_port)

    def take_traffic(self) -> Traffic:
        """Returns the traffic since the last call."""
        with self._lock:
            traffic, self._traffic = self._traffic, Traffic()
        return traffic

    def wait_for_downloads(self) -> None:
        """Waits until a client has stopped reading ahead. Answers to idle requests are too small to count."""
        while True:
            before = self._traffic.downloaded_bytes
            time.sleep(0.1 + 3 * self.round_trip_s)
            if self._traffic.downloaded_bytes - before < 100_000:
                return

    @contextlib.contextmanager
    def cut(self) -> Iterator[None]:
        """Breaks all connections, and closes new ones at once."""
        with self._lock:
            self._is_cut = True
            for client in self._clients:
                with contextlib.suppress(OSError):
                    client.shutdown(socket.SHUT_RDWR)
        try:
            yield
        finally:
            self._is_cut = False

    def _accept(self, listener: socket.socket, target_port: int) -> None:
        while True:
            _spawn(self._link, listener.accept()[0], target_port)

    def _link(self, client: socket.socket, target_port: int) -> None:
        with self._lock:
            if self._is_cut:
                client.close()
                return
            self._clients.add(client)
            self._traffic.new_connections += 1
            self.open_connections += 1
        time.sleep(self.round_trip_s)
        with client, contextlib.suppress(OSError), socket.create_connection((HOST, target_port)) as broker:
            answers = _spawn(_forward, self._answers(broker), client, self.round_trip_s / 2)
            _forward(self._requests(client), broker, self.round_trip_s / 2)
            answers.join()
        with self._lock:
            self._clients.remove(client)
            self.open_connections -= 1

    def _requests(self, client: socket.socket) -> Iterator[bytes]:
        with client.makefile("rb") as stream:
            while length := stream.read(4):
                request = length + stream.read(int.from_bytes(length, "big"))
                with self._lock:
                    self._traffic.requests += 1
                    if (now := time.monotonic()) >= self._round_trip_end:
                        self._traffic.round_trips += 1
                        self._round_trip_end = now + self.round_trip_s
                yield request

    def _answers(self, broker: socket.socket) -> Iterator[bytes]:
        while piece := broker.recv(PIECE_BYTES):
            with self._lock:
                self._traffic.downloaded_bytes += len(piece)
            yield piece


def _forward(pieces: Iterator[bytes], to: socket.socket, delay_s: float) -> None:
    """Sends each piece `delay_s` after it has arrived. Shuts the connection down after the last one."""
    waiting: queue.SimpleQueue[tuple[float, bytes] | None] = queue.SimpleQueue()
    window, waiting_bytes = threading.Condition(), 0

    def send() -> None:
        nonlocal waiting_bytes
        for due, piece in iter(waiting.get, None):
            time.sleep(max(0.0, due - time.monotonic()))
            with contextlib.suppress(OSError):
                to.sendall(piece)
            with window:
                waiting_bytes -= len(piece)
                window.notify()

    to.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sender = _spawn(send)
    with contextlib.suppress(OSError):
        for piece in pieces:
            waiting.put((time.monotonic() + delay_s, piece))
            with window:
                waiting_bytes += len(piece)
                window.wait_for(lambda: waiting_bytes < WINDOW_BYTES)
    waiting.put(None)
    sender.join()
    with contextlib.suppress(OSError):
        to.shutdown(socket.SHUT_RDWR)


def _spawn(work: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread
