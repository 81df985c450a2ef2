"""Sends the whole table of costs at once: each row by three users, over gRPC and JSON, each on a connection of its own."""

import contextlib
import selectors
import socket
import struct

import grpc

from tests.support import http2
from tests.system.faults.calls import read_methods
from tests.system.faults.costs import ROWS, encode_calls, encode_json_calls, open_session, to_json

LAST_PING = b"the end."


def encode_table(member, users):
    """Returns the frames for each connection."""
    with grpc.insecure_channel(member.endpoint) as channel:
        methods = read_methods(channel)
    bursts = []
    for path, attack in ROWS:
        request = to_json(methods[path], attack)
        for login in (users["nobody"], users["reader"], users["writer"]):
            bursts.append(encode_calls(path, attack, login, attack.calls, open_session(member, attack, login)))
            if request:
                bursts.append(encode_json_calls(*request, attack.calls, login))
    return bursts


class Sender:
    def __init__(self, endpoint, frames, window_bytes):
        host, port = endpoint.split(":")
        self.socket = socket.create_connection((host, int(port)))
        self.socket.sendall(http2.PREFACE + http2.frame(http2.SETTINGS, 0, 0, struct.pack(">HI", http2.INITIAL_WINDOW_SIZE, window_bytes))
                            + http2.frame(http2.SETTINGS, http2.ACK, 0)
                            + http2.frame(http2.WINDOW_UPDATE, 0, 0, struct.pack(">I", window_bytes)))
        self.socket.setblocking(False)
        self.unsent = bytearray(frames + http2.frame(http2.PING, 0, 0, LAST_PING))
        self.received = bytearray()
        self.is_read = False  # the member has read all frames, or has closed the connection

    def send(self):
        del self.unsent[:self.socket.send(self.unsent)]

    def receive(self):
        """Answers pings, so that the member takes this for a client that reads."""
        if not (data := self.socket.recv(1 << 18)):
            raise ConnectionResetError
        self.received += data
        while len(self.received) >= (size := 9 + int.from_bytes(self.received[:3], "big")):
            if self.received[3] == http2.PING and self.received[4]:
                self.is_read = True
            elif self.received[3] == http2.PING:
                self.unsent += http2.frame(http2.PING, http2.ACK, 0, bytes(self.received[9:size]))
            del self.received[:size]


def send_at_once(endpoint, bursts, window_bytes=65_535):
    """Each connection takes about `window_bytes` of replies. Returns when the member has read all requests, and then has
    sent nothing for a second."""
    with selectors.DefaultSelector() as selector, contextlib.ExitStack() as stack:
        senders = [Sender(endpoint, frames, window_bytes) for frames in bursts]
        for sender in senders:
            selector.register(stack.enter_context(sender.socket), selectors.EVENT_WRITE, sender)
        while (ready := selector.select(1)) or not all(sender.is_read for sender in senders):
            for (_, _, _, sender), events in ready:
                try:
                    sender.receive() if events & selectors.EVENT_READ else sender.send()
                except BlockingIOError:
                    continue
                except ConnectionError:
                    sender.is_read = True
                    selector.unregister(sender.socket)
                    continue
                selector.modify(sender.socket, selectors.EVENT_READ | selectors.EVENT_WRITE * bool(sender.unsent), sender)
