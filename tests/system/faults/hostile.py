"""Opens many connections that try to exhaust a server with few bytes of their own. None of these
clients ever reads a reply.

    with Hostile(member, connections=40) as hostile_clients:
        hostile_clients.wait_until_stuck()

Each connection sends the data of its kind as long as the server accepts it, and then stays open.
The program can also attack a running server until it is interrupted:

    python3 -m tests.system.faults.hostile --connections 1000 127.0.0.1:2379"""

import argparse
import collections
import itertools
import selectors
import socket
import struct
import threading
import time

from tests.support.http2 import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    INITIAL_WINDOW_SIZE,
    PING,
    PREFACE,
    RST_STREAM,
    SETTINGS,
    WINDOW_BYTES_MAX,
    WINDOW_UPDATE,
    frame,
    request_head,
)

RANGE, PUT, WATCH = (f"/etcdserverpb.{name}" for name in ("KV/Range", "KV/Put", "Watch/Watch"))
PADDED = 8
CONTINUATION = 9
# A header of 4,000 bytes that the server must add to its HPACK table, and the byte that refers to
# it afterwards.
BOMB = b"\x40\x06x-bomb" + b"\x7f\xa1\x1e" + b"x" * 4000
AGAIN = b"\xbe"


def begin(window_bytes=WINDOW_BYTES_MAX):
    """Returns the HTTP/2 preface with a window for replies of any size."""
    settings = frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, window_bytes))
    room = frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW_BYTES_MAX - 65535))
    return PREFACE + settings + frame(SETTINGS, ACK, 0) + room


def call(stream, path, message):
    body = b"\0" + struct.pack(">I", len(message)) + message
    return frame(HEADERS, END_HEADERS, stream, request_head(path)) + frame(DATA, END_STREAM, stream, body)


def streams():
    return itertools.count(1, 2)


def asks_for_pages():
    while True:
        yield b"GET /metrics HTTP/1.1\r\nHost: me\r\n\r\n"


def asks_for_pages_over_http2():
    yield begin(window_bytes=0)
    for stream in itertools.islice(streams(), 0, 2_000, 2):
        yield frame(HEADERS, END_HEADERS | END_STREAM, stream, b"\x82\x86\x04\x08/metrics\x01\x01x")
        yield call(stream + 2, "/keel.api.Metrics/Get", b"")


def asks_for_all_keys(window_bytes=WINDOW_BYTES_MAX):
    yield begin(window_bytes)
    for stream in itertools.islice(streams(), 80):
        yield call(stream, RANGE, b"\x0a\x01\0\x12\x01\0")


def sends_one_header_bomb():
    yield begin()
    yield frame(HEADERS, 0, 1, request_head(WATCH) + BOMB)
    for _ in range(7):
        yield frame(CONTINUATION, 0, 1, AGAIN * 16384)
    yield frame(CONTINUATION, END_HEADERS, 1, AGAIN * 16384)


def leaves_calls_with_long_headers_open():
    yield begin()
    yield frame(HEADERS, END_HEADERS, 1, request_head(WATCH) + BOMB)
    for stream in itertools.islice(streams(), 1, 5_000):
        yield frame(HEADERS, END_HEADERS, stream, request_head(WATCH) + AGAIN * 3)


def sends_chunks_without_end():
    yield b"POST /metrics HTTP/1.1\r\nHost: me\r\nTransfer-Encoding: chunked\r\n\r\n"
    while True:
        yield b"1\r\nx\r\n" * 100


def sends_half_a_request():
    yield b"GET /metrics HTTP/1.1\r\nHost: m"


def sends_half_a_header_block():
    yield begin()
    yield frame(HEADERS, 0, 1, request_head(PUT))


def sends_puts_without_their_end():
    yield begin()
    for stream in itertools.islice(streams(), 20):
        yield frame(HEADERS, END_HEADERS, stream, request_head(PUT))
        yield frame(DATA, 0, stream, b"\0" + struct.pack(">I", 1_500_000) + b"x" * 16_000)


def gives_up_each_call_at_once():
    yield begin()
    for stream in streams():
        yield call(stream, RANGE, b"\x0a\x01x") + frame(RST_STREAM, 0, stream, struct.pack(">I", 8))


def repeats(piece):
    """Returns a kind of client that opens a call and then repeats one frame without end."""

    def pieces():
        yield begin()
        yield frame(HEADERS, END_HEADERS, 1, request_head(WATCH))
        while True:
            yield piece * 100

    return pieces


KINDS = {
    "pages": asks_for_pages,
    "pages over HTTP/2": asks_for_pages_over_http2,
    "all keys": asks_for_all_keys,
    "all keys without room": lambda: asks_for_all_keys(window_bytes=0),
    "header bomb": sends_one_header_bomb,
    "long headers": leaves_calls_with_long_headers_open,
    "endless chunks": sends_chunks_without_end,
    "half a request": sends_half_a_request,
    "half a header block": sends_half_a_header_block,
    "half of each put": sends_puts_without_their_end,
    "resets": gives_up_each_call_at_once,
    "pings": repeats(frame(PING, 0, 0, b"12345678")),
    "settings": repeats(frame(SETTINGS, 0, 0)),
    "empty data": repeats(frame(DATA, 0, 1)),
    "padding": repeats(frame(DATA, PADDED, 1, b"\x05\0\0\0\0\0")),
    "window updates": repeats(frame(WINDOW_UPDATE, 0, 1, b"\0\0\0\1")),
}


class HostileClient:
    def __init__(self, endpoint, kind):
        self.kind = kind
        self.pieces = KINDS[kind]()
        self.rest = b""
        host, port = endpoint.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=30)
        self.socket.setblocking(False)

    def say_more(self):
        """Sends the next bytes. Returns False if there is nothing more to send, and raises OSError
        if the server has closed the connection."""
        while len(self.rest) < 4096:
            piece = next(self.pieces, None)
            if piece is None:
                break
            self.rest += piece
        if not self.rest:
            return False
        try:
            self.rest = self.rest[self.socket.send(self.rest):]
        except BlockingIOError:
            pass
        return True


class Hostile:
    """Opens hostile connections of each kind and serves them on its own thread. It does not replace
    connections that the server closes."""

    def __init__(self, member, connections, kinds=tuple(KINDS)):
        self.closed = collections.Counter()
        self.selector = selectors.DefaultSelector()
        chosen = itertools.islice(itertools.cycle(kinds), connections)
        self.clients = [HostileClient(member.endpoint, kind) for kind in chosen]
        for client in self.clients:
            self.selector.register(client.socket, selectors.EVENT_WRITE, client)
        self.ends = threading.Event()
        self.stuck = threading.Event()
        self.thread = threading.Thread(target=self._run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, kind, error, trace):
        self.ends.set()
        self.thread.join()
        self.selector.close()
        for client in self.clients:
            client.socket.close()

    def _run(self):
        while not self.ends.is_set():
            ready = self.selector.select(timeout=0.5)
            if not ready:
                self.stuck.set()
            for key, _ in ready:
                client = key.data
                try:
                    goes_on = client.say_more()
                except OSError:
                    self.closed[client.kind] += 1
                    goes_on = False
                if not goes_on:
                    self.selector.unregister(client.socket)

    def wait_until_stuck(self, timeout_s=180):
        """Waits until the server accepts no more data from any connection."""
        if not self.stuck.wait(timeout_s):
            raise AssertionError(f"after {timeout_s} s the server still accepts data from hostile clients")


def main():
    parser = argparse.ArgumentParser(description="Open many hostile connections to a server and keep them open.")
    parser.add_argument("endpoint")
    parser.add_argument("--connections", type=int, default=1000)
    parser.add_argument("--kind", choices=KINDS, action="append", help="only these kinds")
    member = parser.parse_args()
    with Hostile(member, member.connections, member.kind or tuple(KINDS)) as hostile_clients:
        began = time.monotonic()
        hostile_clients.wait_until_stuck(600)
        print(f"stuck after {time.monotonic() - began:.1f} s; closed: {dict(hostile_clients.closed)}", flush=True)
        try:
            threading.Event().wait()
        except KeyboardInterrupt:
            pass


if __name__ == "__main__":
    main()
