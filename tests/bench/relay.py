"""Puts the members of a cluster far apart by delaying their traffic. This needs neither root nor netem."""

import collections
import contextlib
import select
import socket
import threading
import time

from ports import free_ports


class Relay:
    """Forwards TCP connections on its own thread, and delays the data in each direction by `delay_s`."""

    def __init__(self, delay_s):
        self.delay_s = delay_s
        self.listeners = {}  # the port to which each listener forwards
        self.partners = {}
        self.delayed = collections.deque()  # (due time, socket, data); no data closes the socket
        self.is_over = False
        self.thread = threading.Thread(target=self.forward, daemon=True)

    def carry_peers(self, cluster):
        """Makes the members reach each other through this relay, and starts it. Call this before the members start."""
        for member in cluster.members:
            port, = free_ports(1)
            self.listeners[socket.create_server(("127.0.0.1", port))] = int(member.listen_peer_url.rpartition(":")[2])
            member.peer_url = f"http://127.0.0.1:{port}"
        self.thread.start()

    def close(self):
        self.is_over = True
        self.thread.join()
        for each in (*self.listeners, *self.partners):
            each.close()

    def forward(self):
        while not self.is_over:
            # Unlike poll and epoll, select can wait for less than a millisecond.
            wait_s = max(0, self.delayed[0][0] - time.monotonic()) if self.delayed else 0.1
            for ready in select.select([*self.listeners, *self.partners], [], [], wait_s)[0]:
                (self.accept if ready in self.listeners else self.receive)(ready)
            while self.delayed and self.delayed[0][0] <= time.monotonic():
                self.send(*self.delayed.popleft()[1:])

    def accept(self, listener):
        near = listener.accept()[0]
        try:
            far = socket.create_connection(("127.0.0.1", self.listeners[listener]))
        except OSError:
            near.close()
            return
        self.partners.update({near: far, far: near})
        for each in (near, far):
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def receive(self, source):
        data = b""
        with contextlib.suppress(OSError):
            data = source.recv(1 << 20)
        self.delayed.append((time.monotonic() + self.delay_s, self.partners[source], data))
        if not data:
            del self.partners[source]
            source.close()

    def send(self, target, data):
        if data:
            with contextlib.suppress(OSError):
                target.sendall(data)
        else:
            self.partners.pop(target, None)
            target.close()
