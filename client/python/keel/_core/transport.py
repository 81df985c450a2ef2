"""Sends requests by the Connect protocol: Protobuf bodies over HTTP/1.1, without ever blocking.

A connection carries one request at a time, and closing it cancels that request.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import re
import socket
import ssl
import time
from collections.abc import Generator, Sequence
from typing import Any

from .._errors import TlsError
from .._settings import Address
from . import fork
from .failure import Failure, explain_response, read_error
from .tls import TlsFiles, explain_tls

Metadata = Sequence[tuple[str, str]]

# A connection on which nothing arrives for this time may be dead.
STALL_S = 9.0
# A member closes a connection after a minute without use.
_IDLE_S_MAX = 50.0
# All clients share a member's limit on connections, so a pool keeps only so many. The others stay
# for a moment, because a handshake costs as much as 40 calls, and another burst may follow.
_IDLE_COUNT_MAX = 8
_SPARE_S = 1.0
_CONNECT_S = 2.0
_CONNECT_BEFORE_NEXT_ADDRESS_S = 0.5
# A request of this size is an upload: on a slow link it delays everything behind it.
_UPLOAD_BYTES_MIN = 16 << 10
# A member that refuses a request of this size closes the connection, and the reason could get lost.
_ANNOUNCED_BYTES_MIN = 2 << 20
_READ_BYTES = 64 << 10
_END_OF_STREAM = 2
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
_CONNECTING = (errno.EINPROGRESS, errno.EALREADY, errno.EWOULDBLOCK)
# With these, a member explains its refusals, and a fenced one refuses every call.
_HEADERS = "connect-protocol-version: 1\r\nkeel-details: true\r\nkeel-avoid-fenced: true\r\n"
# A member begins its replies with exactly these bytes. Only other heads need to be parsed.
_USUAL_HEAD = b"HTTP/1.1 200 OK\r\ncontent-type: application/proto\r\ncontent-length: %d"
_FIELD = re.compile(rb"\r\n(content-type|content-length|transfer-encoding|connection): *([^\r]*)")


class Pool:
    """The idle connections to one address. Any thread may use it."""

    def __init__(self, address: Address) -> None:
        self.address = address
        self.headers = f"host: {address}\r\n{_HEADERS}"  # those that all requests have
        self.uploads: dict[Exchange, int] = {}  # those in flight, with their sizes
        self.is_closed = self._is_shrinking = False
        self._idle: list[tuple[socket.socket, float]] = []

    @property
    def upload_bytes(self) -> int:
        return sum(self.uploads.copy().values())

    def borrow(self, now: float) -> socket.socket | None:
        while self._idle:
            try:
                connection, used_at = self._idle.pop()
            except IndexError:
                break
            try:
                connection.recv(1)  # This finds anything only if the member has closed it.
            except _WOULD_BLOCK:
                if now < used_at + _IDLE_S_MAX:
                    return connection
            except OSError:
                pass
            connection.close()
        return None

    def give_back(self, connection: socket.socket, now: float) -> None:
        self._idle.append((connection, now))
        if self.is_closed:
            self.drop_idle()
        elif len(self._idle) > 1:
            self.drop_idle(before=now - _IDLE_S_MAX)
        if len(self._idle) > _IDLE_COUNT_MAX and not self._is_shrinking and not fork.is_loader():
            self._is_shrinking = True
            try:
                fork.run_aside("keel-pool", self._shrink)
            except RuntimeError:  # The process has too many threads, or is exiting.
                self._is_shrinking = False

    def drop_idle(self, before: float = float("inf"), keep: int = 0) -> None:
        try:
            while len(self._idle) > keep and self._idle[0][1] < before:
                self._idle.pop(0)[0].close()
        except IndexError:  # Another thread has taken the last one.
            pass

    def _shrink(self) -> None:
        """This needs a thread, because no call may follow a burst."""
        while True:
            time.sleep(_SPARE_S)
            self.drop_idle(before=time.monotonic() - _SPARE_S, keep=_IDLE_COUNT_MAX)
            self._is_shrinking = False  # first, so that no `give_back` relies on an ended thread
            if len(self._idle) <= _IDLE_COUNT_MAX:
                return
            self._is_shrinking = True

    def close(self) -> None:
        self.is_closed = True
        self.drop_idle()


class Exchange:
    """One request to one member, and its response. One thread at a time may use it.

    Its owner waits until `descriptor` is ready, and calls `step`, until it `is_done`. It then has a
    `reply` or a `failure`. The `messages` of a stream arrive one by one.
    """

    is_done = is_sent = wants_to_write = False
    is_wanted = True  # Otherwise it only saves its connection, and begins no request.
    failure: Failure | None = None
    reply = b""
    descriptor = -1
    queued_bytes = 0  # for an upload: its size plus that of the uploads ahead of it
    _socket: socket.socket | None = None

    def __init__(
        self,
        pool: Pool,
        files: TlsFiles,
        path: str,
        request: bytes,
        metadata: Metadata,
        is_stream: bool = False,
    ) -> None:
        self.pool, self.metadata = pool, metadata
        self.sent_at = self.moved_at = time.monotonic()  # the latter is that of the last bytes
        self.messages: list[bytes] = []
        self._files, self._is_stream = files, is_stream
        self._type = "application/connect+proto" if is_stream else "application/proto"
        head = f"POST {path} HTTP/1.1\r\n{pool.headers}"
        for name, value in metadata:
            head += f"{name}: {value}\r\n"
        if len(request) >= _UPLOAD_BYTES_MIN:
            pool.uploads[self] = len(request)
            self.queued_bytes = pool.upload_bytes
        if is_stream:
            request = b"\0" + len(request).to_bytes(4, "big") + request
        if len(request) >= _ANNOUNCED_BYTES_MIN:
            head += "expect: 100-continue\r\n"
        head = f"{head}content-type: {self._type}\r\ncontent-length: {len(request)}\r\n\r\n"
        self._steps = self._run(head.encode(), request)
        next(self._steps, None)

    def step(self) -> None:
        """Does what it can without waiting. It may be called at any time."""
        next(self._steps, None)

    def close(self) -> None:
        """Cancels the request if it is still running."""
        self._steps.close()

    def _run(self, head: bytes, body: bytes) -> Generator[None, None, None]:
        is_new = True
        try:
            if (idle := self.pool.borrow(self.sent_at)) is not None:
                self._socket, self.descriptor, is_new = idle, idle.fileno(), False
            else:
                yield from self._connect()
            if not self.is_wanted:
                return self._give_back()
            data = b""
            if len(body) >= _ANNOUNCED_BYTES_MIN:
                head, data = b"", (yield from self._announce(head))
            if not data:
                self.is_sent = True
                rest: bytes | memoryview = head + body
                while rest := self._send(rest):
                    yield
                data = yield from self._receive()
            is_new = False
            head, _, reply = data.partition(b"\r\n\r\n")
            if reply and head == _USUAL_HEAD % len(reply) and not self._is_stream:
                self.reply = reply
                self._give_back()
            elif (yield from self._read_response(data)):
                self._give_back()
        except TlsError as error:
            self.failure = Failure("unavailable", str(error), diagnosis=error)
        except OSError as error:
            # With TLS 1.3, the refusal of our certificate arrives in place of the first response.
            diagnosis = explain_tls(self.pool.address, self._files, error) if is_new else None
            text = str(diagnosis or error.strerror or error)
            self.failure = Failure("unavailable", text, diagnosis=diagnosis)
        except (ValueError, LookupError, TypeError, AttributeError) as error:
            self.failure = Failure("unavailable", f"the response is not one of Keel ({error})")
        except BaseException:
            self.failure = Failure("unavailable", "the attempt was interrupted")
            raise
        finally:
            self.is_done = True
            if self.queued_bytes:
                self.pool.uploads.pop(self, None)
            if self._socket is not None:
                self._use(None)

    def _give_back(self) -> None:
        connection, self._socket = self._socket, None
        assert connection is not None
        self.pool.give_back(connection, self.moved_at)

    def _use(self, connection: socket.socket | None) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = connection
        if connection is not None:
            connection.setblocking(False)
            self.descriptor = connection.fileno()
            fork.sockets.add(connection)

    def _resolve(self) -> Generator[None, None, list[Any]]:
        """Looks a name up on a thread of its own, because that may take longer than the call."""
        host, port, _ = self.pool.address
        with contextlib.suppress(socket.gaierror, UnicodeError):
            return socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM, 0, socket.AI_NUMERICHOST)
        problems: list[str] = []  # gets one item when the lookup ends
        targets: list[Any] = []
        ours, theirs = socket.socketpair()
        self._use(ours)

        def look_up() -> None:
            with theirs:  # Its end wakes the owner.
                try:
                    targets.extend(socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM))
                    problems.append("")
                except (OSError, UnicodeError) as error:
                    problems.append(f"the host name is unknown ({error})")

        fork.run_aside("keel-resolve", look_up)
        while not problems:
            yield
        if not targets:
            raise OSError(problems[0])
        return targets

    def _connect(self) -> Generator[None, None, None]:
        targets = yield from self._resolve()
        self.wants_to_write = True
        for count, (family, kind, _, _, target) in enumerate(targets, 1):
            limit_s = _CONNECT_S if count == len(targets) else _CONNECT_BEFORE_NEXT_ADDRESS_S
            deadline = time.monotonic() + limit_s
            try:
                self._use(connection := socket.socket(family, kind))
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while (code := connection.connect_ex(target)) in _CONNECTING:
                    if time.monotonic() >= deadline:
                        raise TimeoutError("the connection has timed out")
                    yield
                if code not in (0, errno.EISCONN):
                    raise OSError(code, os.strerror(code))
                break
            except OSError:
                if count == len(targets):
                    raise
        if self.pool.address.has_tls:
            self._use(secure := self._files.wrap(connection, self.pool.address))
            while True:
                try:
                    with fork.lock:  # A child must not inherit a lock of OpenSSL.
                        return secure.do_handshake()
                except _WOULD_BLOCK as error:
                    self.wants_to_write = isinstance(error, ssl.SSLWantWriteError)
                yield

    def _announce(self, head: bytes | memoryview) -> Generator[None, None, bytes]:
        """Returns the beginning of the response, or nothing if the member wants the body."""
        while head := self._send(head):
            yield
        data = yield from self._complete_head((yield from self._receive()))
        return b"" if data[9:12] == b"100" else data

    def _send(self, rest: bytes | memoryview) -> bytes | memoryview:
        """Returns the part for which the socket has no room."""
        assert self._socket is not None
        try:
            # gevent's TLS returns 0 if it would block.
            while rest and (sent := self._socket.send(rest)):
                rest = memoryview(rest)[sent:] if sent < len(rest) else b""
                self.moved_at = time.monotonic()
        except _WOULD_BLOCK:
            pass
        except OSError:
            rest = b""  # The member may have said why it has closed the connection.
        self.wants_to_write = len(rest) > 0
        return rest

    def _receive(self) -> Generator[None, None, bytes]:
        assert self._socket is not None
        while True:
            yield
            try:
                data = self._socket.recv(_READ_BYTES)
            except _WOULD_BLOCK:
                continue
            if not data:
                raise ConnectionError("the connection was closed")
            self.moved_at = time.monotonic()
            return data

    def _complete_head(self, data: bytes) -> Generator[None, None, bytes]:
        while (is_http := data.startswith(b"HTTP/"[: len(data)])) and b"\r\n\r\n" not in data:
            if len(data) >= _READ_BYTES:
                raise ValueError("its head is too long")
            data += yield from self._receive()
        if not is_http:
            raise ValueError("it is not HTTP/1.1")
        return data

    def _read_response(self, data: bytes) -> Generator[None, None, bool]:
        """Returns whether the connection can take another request."""
        data, self._body = (yield from self._complete_head(data)), bytearray()
        end = data.find(b"\r\n\r\n")
        status, fields = int(data[9:12]), dict(_FIELD.findall(data[:end].lower()))
        is_reply = status == 200 and fields.get(b"content-type") == self._type.encode()
        self._is_stream &= is_reply
        data, missing = data[end + 4 :], 0
        if b"transfer-encoding" in fields:
            missing = yield from self._read_chunks(bytearray(data))
        elif is_reply or b"content-length" in fields:
            missing = int(fields[b"content-length"]) - len(data)
            self._take(data)
            while missing > 0:
                self._take(data := (yield from self._receive()))
                missing -= len(data)
        else:
            self._take(data)
        if not is_reply:
            self.failure = explain_response(self.pool.address, status, bytes(self._body))
            return (
                self.is_sent and fields.get(b"content-type") == b"application/json" and not missing
            )
        if not self._is_stream:
            self.reply = bytes(self._body)
        elif self.failure is None:
            self.reply = self.messages[0]
        return not missing and fields.get(b"connection") != b"close"

    def _read_chunks(self, data: bytearray) -> Generator[None, None, int]:
        """Returns 0 if nothing follows the last chunk."""
        while True:
            end = data.find(b"\r\n")
            size = abs(int(data[:end].partition(b";")[0], 16)) if end >= 0 else 0
            if end < 0 or len(data) < end + size + 4:
                data += yield from self._receive()
            elif size:
                self._take(data[end + 2 : end + 2 + size])
                del data[: end + size + 4]
            else:
                return data[end:] != b"\r\n\r\n"

    def _take(self, data: bytes | bytearray) -> None:
        """Adds to the body, and moves the whole envelopes of a stream to `messages`."""
        body = self._body
        body += data
        while self._is_stream and len(body) >= (end := 5 + int.from_bytes(body[1:5], "big")):
            if not body[0] & _END_OF_STREAM:
                self.messages.append(bytes(body[5:end]))
            elif error := json.loads(body[5:end]).get("error"):
                self.failure = read_error(error)
            del body[:end]
