"""A TCP proxy in front of a cluster."""

import contextlib
import itertools
import socket
import threading

from tests.support.ports import free_ports


class Proxy:
    """Forwards TCP connections to the members of a cluster in turn. `before_sending` gets each piece of data
    from a client, and the piece waits until it returns. `before_replying` does the same for the other direction.
    An OSError from either closes the connection."""

    def __init__(self, cluster, before_sending=lambda data: None, before_replying=lambda data: None):
        self.port, = free_ports(1)
        self.endpoint = f"127.0.0.1:{self.port}"
        self.before_sending = before_sending
        self.before_replying = before_replying
        self.listener = socket.create_server(("127.0.0.1", self.port))
        self.sockets = []
        self.lock = threading.Lock()
        self.switch_to(cluster)
        threading.Thread(target=self.accept, daemon=True).start()

    def switch_to(self, cluster):
        with self.lock:
            self.ports = itertools.cycle([int(member.endpoint.rpartition(":")[2]) for member in cluster.members])
            self.shut(*self.sockets)
            self.sockets = []

    @staticmethod
    def shut(*sockets):
        for each in sockets:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def accept(self):
        with contextlib.suppress(OSError):
            while client := self.listener.accept()[0]:
                with self.lock:
                    server = socket.create_connection(("127.0.0.1", next(self.ports)))
                    self.sockets += [client, server]
                for pair in ((client, server, self.before_sending), (server, client, self.before_replying)):
                    pair[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self.forward, args=pair, daemon=True).start()

    def forward(self, source, target, before_sending):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                before_sending(data)
                target.sendall(data)
        self.shut(source, target)
