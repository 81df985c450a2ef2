"""Puts the members of a cluster far apart by delaying their traffic. This needs neither root nor netem."""

import contextlib
import heapq
import itertools
import random
import select
import socket
import threading
import time

from tests.support.ports import free_ports


class Relay:
    """Forwards TCP connections on its own thread, and delays the data in each direction by `delay_s` and by a random time
    of up to `jitter_s`. The data of a connection keeps its order."""

    def __init__(self, delay_s, jitter_s=0):
        self.delay_s = delay_s
        self.jitter_s = jitter_s
        self.random = random.Random(1)
        self.listeners = {}  # the address to which each listener forwards
        self.partners = {}
        self.last_due = {}  # for each open socket, when the last data from it is due
        self.numbers = itertools.count()
        self.delayed = []  # a heap of (due time, number, socket, data); no data closes the socket
        self.is_over = False
        self.thread = threading.Thread(target=self.forward, daemon=True)

    def carry_peers(self, cluster, host="127.0.0.1"):
        """Makes the members reach each other through this relay, and starts it. Call this before the members start."""
        for member in cluster.members:
            port, = free_ports(1)
            target = member.endpoint.partition(":")[0], int(member.listen_peer_url.rpartition(":")[2])
            self.listeners[socket.create_server((host, port))] = target
            member.peer_url = f"http://{host}:{port}"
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
                self.send(*heapq.heappop(self.delayed)[2:])

    def accept(self, listener):
        near = listener.accept()[0]
        try:
            far = socket.create_connection(self.listeners[listener])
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
        due = time.monotonic() + self.delay_s + self.random.uniform(0, self.jitter_s)
        due = self.last_due[source] = max(due, self.last_due.get(source, 0))
        heapq.heappush(self.delayed, (due, next(self.numbers), self.partners[source], data))
        if not data:
            del self.partners[source], self.last_due[source]
            source.close()

    def send(self, target, data):
        if data:
            with contextlib.suppress(OSError):
                target.sendall(data)
        else:
            self.partners.pop(target, None)
            self.last_due.pop(target, None)
            target.close()
