"""A gRPC client that writes HTTP/2 frames itself, so that a test can do what a correct client never
does.

It reads only when the test calls a read method, and it grants only the flow-control window that
the test requests. It has one connection and must stay on one thread."""

import functools
import socket
import struct
import time

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
ACK = END_STREAM = 1
END_HEADERS = 4
CANCEL = 8
INITIAL_WINDOW_SIZE = 4
WINDOW_BYTES_MAX = (1 << 31) - 1
# A client that does not read answers no ping. With this flag a member does not close its connection for that, however slow the test is.
NO_PINGS = "--grpc-keepalive-interval=1h"


def literal(name, value):
    """Encodes a header as a literal without indexing (RFC 7541, 6.2.2). The name must be shorter than 127 bytes."""
    size, rest = [min(len(value), 127)], len(value) - 127
    while rest >= 0:
        size.append(rest & 127 | 128 * (rest > 127))
        rest = rest >> 7 or -1
    return b"\0" + bytes([len(name)]) + name + bytes(size) + value


@functools.cache
def request_head(path):
    pairs = ((b":method", b"POST"), (b":scheme", b"http"), (b":path", path.encode()), (b":authority", b"keel"),
             (b"te", b"trailers"), (b"content-type", b"application/grpc"))
    return b"".join(literal(name, value) for name, value in pairs)


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(">I", stream) + payload


def json_calls(path, body, calls, metadata=(), prefix="grpc-metadata-"):
    """Returns the frames of so many requests to the HTTP gateway on a new connection."""
    pairs = ((":method", "POST"), (":scheme", "http"), (":path", path), (":authority", "keel"),
             *((prefix + name, text) for name, text in metadata))
    head = b"".join(literal(name.encode(), text.encode()) for name, text in pairs)
    return b"".join(frame(HEADERS, END_HEADERS, stream, head)
                    + b"".join(frame(DATA, END_STREAM * (at + 16_384 >= len(body)), stream, body[at:at + 16_384])
                               for at in range(0, len(body), 16_384)) for stream in range(1, 2 * calls, 2))


class Connection:
    def __init__(self, member, receive_bytes=None, source=None):
        host, port = member.endpoint.split(":")
        self.socket = socket.socket()
        if receive_bytes is not None:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_bytes)
        if source is not None:
            self.socket.bind((source, 0))
        self.socket.connect((host, int(port)))
        self.socket.settimeout(30)
        self.buffer = bytearray()
        self.messages = bytearray()
        self.room = {0: 65535}
        self.stream_room = None

    def close(self):
        self.socket.close()

    def begin(self, window_bytes=65535):
        """Sends the preface and the client's settings, and acknowledges the server's settings
        without reading them."""
        settings = struct.pack(">HI", INITIAL_WINDOW_SIZE, window_bytes)
        self.socket.sendall(PREFACE + frame(SETTINGS, 0, 0, settings) + frame(SETTINGS, ACK, 0))

    def call(self, stream, path, message, ends=False):
        """Starts a call and sends a message. The request stays open unless `ends` is true."""
        body = b"\0" + struct.pack(">I", len(message)) + message
        flags = END_STREAM if ends else 0
        self.socket.sendall(frame(HEADERS, END_HEADERS, stream, request_head(path)) + frame(DATA, flags, stream, body))

    def send_messages(self, stream, messages):
        """Sends further messages of a call in one frame, so they must fit into 16 KiB. This ignores flow control: read the
        replies before sending more."""
        self.socket.sendall(frame(DATA, 0, stream, b"".join(b"\0" + struct.pack(">I", len(each)) + each for each in messages)))

    def exchange(self, stream, path, messages):
        """Starts a call, and returns one reply for each of many small messages. gRPC's library needs far more CPU time for that."""
        self.socket.sendall(frame(HEADERS, END_HEADERS, stream, request_head(path)))
        replies = []
        while batch := messages[len(replies):len(replies) + 400]:
            self.send_messages(stream, batch)
            replies += [self.read_message(stream) for _ in batch]
        return replies

    def reset(self, streams):
        """Cancels all these calls with a single write."""
        self.socket.sendall(b"".join(frame(RST_STREAM, 0, stream, struct.pack(">I", CANCEL)) for stream in streams))

    def grant(self, stream, size_bytes):
        update = struct.pack(">I", size_bytes)
        self.socket.sendall(frame(WINDOW_UPDATE, 0, 0, update) + frame(WINDOW_UPDATE, 0, stream, update))

    def _take_update(self):
        """Reads a frame and updates the flow-control windows."""
        kind, flags, stream, payload = self.read_frame()
        if kind == WINDOW_UPDATE:
            self.room[stream] = self.room.get(stream, 0) + int.from_bytes(payload, "big")
        elif kind == SETTINGS and not flags & ACK:
            settings = {payload[i:i + 2]: payload[i + 2:i + 6] for i in range(0, len(payload), 6)}
            window = settings.get(struct.pack(">H", INITIAL_WINDOW_SIZE), struct.pack(">I", 65535))
            self.stream_room = int.from_bytes(window, "big")
        elif kind == GOAWAY:
            raise EOFError(f"the server sent GOAWAY: {payload!r}")
        return kind, stream

    def begin_request(self, stream, path, announced, sent):
        """Announces a message of `announced` bytes but sends only `sent` of them, within the
        flow-control windows. Returns False if the server ends the call first."""
        self.socket.sendall(frame(HEADERS, END_HEADERS, stream, request_head(path)))
        rest = memoryview(b"\0" + struct.pack(">I", announced) + b"x" * sent)
        while self.stream_room is None:
            self._take_update()
        self.room[stream] = self.room.get(stream, 0) + self.stream_room
        while rest:
            size = min(len(rest), self.room[0], self.room[stream], 16384)
            if size > 0:
                self.socket.sendall(frame(DATA, 0, stream, rest[:size]))
                self.room[0] -= size
                self.room[stream] -= size
                rest = rest[size:]
                continue
            if self._take_update() in ((HEADERS, stream), (RST_STREAM, stream)):
                return False
        return True

    def _take(self, count):
        while len(self.buffer) < count:
            data = self.socket.recv(1 << 16)
            if not data:
                raise EOFError("the server has closed the connection")
            self.buffer += data
        taken = bytes(self.buffer[:count])
        del self.buffer[:count]
        return taken

    def read_frame(self):
        """Reads the next frame and returns (kind, flags, stream, payload)."""
        head = self._take(9)
        length = int.from_bytes(head[:3], "big")
        return head[3], head[4], int.from_bytes(head[5:9], "big"), self._take(length)

    def read_message(self, stream):
        """Returns the next message of a call and grants the server as much window as it used."""
        while True:
            if len(self.messages) >= 5:
                size = int.from_bytes(self.messages[1:5], "big")
                if len(self.messages) >= 5 + size:
                    message = bytes(self.messages[5:5 + size])
                    del self.messages[:5 + size]
                    return message
            kind, flags, which, payload = self.read_frame()
            if kind == DATA and which == stream:
                self.messages += payload
                if payload:
                    self.grant(stream, len(payload))
            elif kind == PING and not flags & ACK:
                self.socket.sendall(frame(PING, ACK, 0, payload))
            elif which in (0, stream) and (
                    kind in (RST_STREAM, GOAWAY) or (kind == HEADERS and flags & END_STREAM)):
                raise EOFError(f"the call has ended: frame {kind}, {payload[:200]!r}")

    def seconds_until_closed(self, timeout_s):
        """Reads without ever replying until the server closes the connection. Returns the seconds
        that this took, or None after `timeout_s`."""
        began = time.monotonic()
        self.socket.settimeout(timeout_s)
        try:
            while time.monotonic() < began + timeout_s and self.socket.recv(1 << 16):
                pass
        except TimeoutError:
            return None
        except ConnectionError:
            pass
        spent = time.monotonic() - began
        return spent if spent < timeout_s else None
