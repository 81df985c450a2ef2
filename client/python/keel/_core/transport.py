"""Connections, single attempts and streams. Only this module uses gRPC, and any thread may use it.

A blocking call of grpcio is much faster than one with a future, but only the closing of its channel
can cancel it. So each blocking attempt borrows a channel for itself. All channels of a `Connection`
have the same options, which makes gRPC use one TCP connection for them.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import queue
import sys
import threading
import time
from collections.abc import Sequence
from typing import Any, Callable

import grpc  # type: ignore[import-untyped, unused-ignore]

from .._settings import Address
from . import fork
from .failure import FOREIGN_ANSWER, Failure, Outcome, is_foreign
from .tls import TlsFiles

Metadata = Sequence[tuple[str, str]]

_GRPC_VERSION = tuple(map(int, grpc.__version__.split(".")[:2]))
_OPTIONS: tuple[tuple[str, int], ...] = (
    ("grpc.max_receive_message_length", -1),
    ("grpc.enable_retries", 0),
    ("grpc.enable_channelz", 0),
    ("grpc.enable_http_proxy", 0),
    ("grpc.service_config_disable_resolution", 1),
    ("grpc.min_reconnect_backoff_ms", 2000),  # Despite its name, this is the connect timeout.
    ("grpc.keepalive_time_ms", 6000),
    ("grpc.keepalive_timeout_ms", 3000),
    ("grpc.http2.ping_timeout_ms", 3000),
    ("grpc.http2.max_pings_without_data", 0),
)
# Since 1.59 the ping timeout also covers the pings that size the window. Their answers wait behind
# a large reply, so a slow link would lose its connection. A fixed window needs no such pings.
if _GRPC_VERSION >= (1, 59):
    _OPTIONS += (("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", 4 << 20))
# Beyond this number, a channel is closed after its attempt.
_IDLE_CHANNELS_MAX = 256
# A stream's reader waits while this many of its messages have not been handled.
_MESSAGES_AHEAD_MAX = 8
# A healthy member completes a handshake within this time.
_HANDSHAKE_S = 1.0
# The closing of a connection waits this long for the channels that other threads have borrowed.
_ABORT_WAIT_S = 0.2
# A request of this size is an upload: on a slow link it delays everything behind it.
_UPLOAD_BYTES_MIN = 16 << 10
_CLOSED = Failure("CANCELLED", "the connection was closed", Outcome.NOT_SENT)

_connection_numbers = itertools.count()

# Before 1.60, gRPC's epoll object outlives its shutdown. A forked child would share it, take its
# parent's events, and crash. The strategy "poll" has no such object.
if _GRPC_VERSION < (1, 60) and sys.platform == "linux":
    os.environ.setdefault("GRPC_POLL_STRATEGY", "poll")


def _to_failure(error: Any) -> Failure:
    return Failure(error.code().name, error.details() or "")


class _Channel(dict[str, Any]):
    """A channel of gRPC, which maps the paths of unary methods to their stubs."""

    def __init__(self, raw: Any) -> None:
        self.raw = raw

    def __missing__(self, path: str) -> Any:
        stub = self[path] = self.raw.unary_unary(path)
        return stub


class Connection:
    """One TCP connection to a member. A retired connection is closed when its calls have ended."""

    def __init__(self, address: Address, files: TlsFiles) -> None:
        self.is_retired = False
        self.users: set[Attempt | Stream] = set()
        self.uploads: dict[Attempt, int] = {}  # those in flight, with their sizes
        self.is_established = False
        self._opened_at = time.monotonic()
        self._address = address
        self._pems = files.read() if address.has_tls else None
        self._options = (*_OPTIONS, ("keel.connection", next(_connection_numbers)))
        self._channels: dict[int, _Channel] = {}
        self._idle: list[_Channel] = []
        self._shared: _Channel | None = None

    @property
    def is_busy(self) -> bool:
        """Whether closing it now would leak a socket.

        grpcio 1.51 never frees a connection whose channel is closed during the handshake.
        """
        is_new = not self.is_established and time.monotonic() < self._opened_at + _HANDSHAKE_S
        return is_new and bool(self._channels and self.users)

    @property
    def upload_bytes(self) -> int:
        return sum(self.uploads.copy().values())

    def _open(self) -> _Channel:
        with fork.lock:
            if self.is_retired:
                raise ValueError("closed")  # gRPC raises the same for a closed channel.
            if self._pems is None:
                raw = grpc.insecure_channel(self._address.target, self._options)
            else:
                credentials = grpc.ssl_channel_credentials(*self._pems)
                raw = grpc.secure_channel(self._address.target, credentials, self._options)
            fork.note_first_channel()
            channel = _Channel(raw)
            self._channels[id(channel)] = channel
            return channel

    def share(self) -> _Channel:
        """Returns the channel for all calls that have a future."""
        if self._shared is None:
            with fork.lock:
                if self._shared is None:
                    self._shared = self._open()
        return self._shared

    def borrow(self) -> _Channel:
        try:
            return self._idle.pop()
        except IndexError:
            return self._open()

    def give_back(self, channel: _Channel) -> None:
        if len(self._idle) < _IDLE_CHANNELS_MAX:
            self._idle.append(channel)
        else:
            self.discard(channel)

    def discard(self, channel: _Channel) -> None:
        """Closes a channel that no other thread has borrowed."""
        with fork.lock:
            if self._channels.pop(id(channel), None) is not None:
                channel.raw.close()

    def abort(self, channel: _Channel) -> threading.Thread:
        """Closes a borrowed channel on a new thread.

        A signal may have stopped the borrower while it holds gRPC's lock of the channel.
        """
        closer = threading.Thread(target=channel.raw.close, name="keel-abort", daemon=True)
        with fork.lock:
            if self._channels.pop(id(channel), None) is not None:
                try:
                    closer.start()
                except RuntimeError:  # Python 3.12 starts no threads while it exits.
                    channel.raw.close()
        return closer

    def close(self) -> None:
        with fork.lock:
            self.is_retired = True
            for user in self.users.copy():
                if isinstance(user, Stream):
                    user.interrupt()
            if self._shared is not None:
                self.discard(self._shared)
            with contextlib.suppress(IndexError):
                while True:
                    self.discard(self._idle.pop())
            closers = [self.abort(channel) for channel in list(self._channels.values())]
        deadline = time.monotonic() + _ABORT_WAIT_S
        for closer in filter(threading.Thread.is_alive, closers):
            closer.join(max(0, deadline - time.monotonic()))


class Connector:
    """Owns the connections of a client. Probes have their own, to bypass large messages."""

    def __init__(self, files: TlsFiles) -> None:
        self._files = files
        self._current: dict[Address, Connection] = {}
        self._for_probes: dict[Address, Connection] = {}
        self._all: set[Connection] = set()
        self._is_closed = False
        with fork.lock:
            fork.participants.add(self)

    def connect(self, address: Address, is_probe: bool = False) -> Connection:
        current = self._for_probes if is_probe else self._current
        connection = current.get(address)
        if connection is not None and not connection.is_retired:
            return connection
        with fork.lock:
            connection = current.get(address)
            if connection is None or connection.is_retired:
                connection = current[address] = Connection(address, self._files)
                connection.is_retired = self._is_closed
                self._all.add(connection)
            return connection

    def upload_bytes(self, address: Address) -> int:
        return self._current[address].upload_bytes if address in self._current else 0

    def retire(self, address: Address) -> None:
        for current in (self._current, self._for_probes):
            if address in current:
                current[address].is_retired = True

    def close_retired(self) -> None:
        for connection in self._all.copy():
            if connection.is_retired and not connection.users:
                with fork.lock:
                    connection.close()
                    self._all.discard(connection)

    def drain(self) -> bool:
        connections = self._all.copy()
        for connection in connections:
            connection.is_retired = True
        return not any(each.is_busy for each in connections)

    def disconnect(self) -> bool:
        connections, self._all = self._all, set()
        for connection in connections:
            connection.close()
        return bool(connections)

    async def close(self) -> None:
        with fork.lock:
            self._is_closed = True
        deadline = time.monotonic() + _HANDSHAKE_S
        while not self.drain() and time.monotonic() < deadline:
            await asyncio.sleep(0.002)
        with fork.lock:
            self.disconnect()


class Attempt:
    """One request to one member. When it has ended, it has a `reply` or a `failure`."""

    def __init__(self, connection: Connection, path: str, request: bytes, metadata: Metadata):
        self.connection = connection
        self.metadata = metadata
        self.reply = b""
        self.failure: Failure | None = None
        self.cluster_id = 0  # the only cluster whose reply counts; 0: any
        self._future: Any = None
        self._reason: Failure | None = None
        self.sent_at = time.monotonic()
        self._path = path
        self._request = request
        # The thread that takes the channel out of this list may close it or give it back.
        self._borrowed: list[_Channel] = []
        self.queued_bytes = 0  # for an upload: its size plus that of the uploads ahead of it
        if len(request) >= _UPLOAD_BYTES_MIN:
            connection.uploads[self] = len(request)
            self.queued_bytes = connection.upload_bytes

    def run(self) -> None:
        """Sends the request, and blocks until the attempt has ended."""
        self.connection.users.add(self)
        try:
            channel = self.connection.borrow()
            self._borrowed.append(channel)
            if self._reason is not None:
                raise ValueError("cancelled")
            self._accept(channel[self._path](self._request, None, self.metadata or None))
        except grpc.RpcError as error:
            self.failure = self._reason or _to_failure(error)
        except ValueError:
            self.failure = _CLOSED
        except BaseException:
            # An interrupt can leave gRPC's lock of the channel held by this thread.
            self._hand_over(self.connection.discard)
            raise
        finally:
            self.connection.users.discard(self)
            self.connection.uploads.pop(self, None)
        self._hand_over(self.connection.give_back)

    def start(self, on_end: Callable[[], object], timeout_s: float | None = None) -> None:
        """Sends the request. Any thread may call `on_end`, which must not block."""

        def finish(future: Any) -> None:
            if future is None:
                self.failure = _CLOSED
            elif future.code() == grpc.StatusCode.OK:
                self._accept(future.result())
            else:
                self.failure = self._reason or _to_failure(future)
            self._future = None
            self.connection.users.discard(self)
            self.connection.uploads.pop(self, None)
            on_end()

        self.connection.users.add(self)
        try:
            stub = self.connection.share()[self._path]
            self._future = future = stub.future(self._request, timeout_s, self.metadata)
        except ValueError:
            finish(None)
        else:
            future.add_done_callback(finish)

    def cancel(self) -> None:
        self._reason = Failure("CANCELLED", "the call was cancelled")
        future = self._future
        if future is not None:
            future.cancel()
        self._hand_over(self.connection.abort)

    def _accept(self, reply: bytes | None) -> None:
        self.connection.is_established = True
        self.reply = reply or b""
        if is_foreign(self.reply, self.cluster_id):
            self.failure = FOREIGN_ANSWER

    def _hand_over(self, receiver: Callable[[_Channel], object]) -> None:
        try:
            channel = self._borrowed.pop()
        except IndexError:
            return
        receiver(channel)


class Stream:
    """A call with many requests and replies. `post` runs its two callbacks on another thread."""

    def __init__(
        self,
        connection: Connection,
        path: str,
        metadata: Metadata,
        post: Callable[..., bool],
        on_message: Callable[[bytes], None],
        on_end: Callable[[Failure], None],
    ) -> None:
        self.connection = connection
        self._post, self._on_message, self._on_end = post, on_message, on_end
        self._requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._room = threading.Semaphore(_MESSAGES_AHEAD_MAX)
        self._is_closed = False
        self._call: Any = None
        with fork.lock:
            try:
                stub = connection.share().raw.stream_stream(path)
                self._call = stub(iter(self._requests.get, None), metadata=metadata)
            except ValueError:
                post(self._end, _CLOSED)
                return
            connection.users.add(self)
            threading.Thread(
                target=self._read, args=[self._call], name="keel-watch", daemon=True
            ).start()

    def send(self, request: bytes) -> None:
        self._requests.put(request)

    def close(self) -> None:
        """Ends the call. No callback runs afterwards."""
        self._is_closed = True
        self.interrupt()
        self.connection.users.discard(self)

    def interrupt(self) -> None:
        """Ends the call and its two threads, which would keep gRPC from shutting down."""
        call, self._call = self._call, None
        if call is not None:
            call.cancel()
        self._requests.put(None)
        self._room.release()

    def _read(self, call: Any) -> None:
        failure = Failure("UNAVAILABLE", "etcdserver: the stream has ended")
        try:
            for message in call:
                self.connection.is_established = True
                self._room.acquire()
                if self._call is None or not self._post(self._deliver, message):
                    failure = _CLOSED
                    break
        except grpc.RpcError as error:
            failure = _CLOSED if self._call is None else _to_failure(error)
            # The call is its own exception, and the traceback would keep it alive in a cycle.
            error.__traceback__ = None
        self._post(self._end, failure)

    def _deliver(self, message: bytes) -> None:
        self._room.release()
        if not self._is_closed:
            self._on_message(message)

    def _end(self, failure: Failure) -> None:
        if not self._is_closed:
            self._on_end(failure)
