"""The TCP proxy with which tests and benchmarks delay, hold, lose and reset traffic. It needs no root.

    def test_a_lost_reply_is_repeated(cluster, start_proxy):
        proxy = start_proxy(cluster, before_replying=lose_the_first)

The fixture `start_proxy` closes its proxies after the test. Other code uses `with Proxy(...)` or calls `close`."""

import collections
import contextlib
import itertools
import random
import select
import socket
import struct
import threading
import time

from tests.support.cluster import Cluster
from tests.support.ports import free_ports

CHUNK_BYTES = 1 << 16
CLOSE_TIMEOUT_S = 60
# With this option close() sends a reset instead of an orderly end of the connection.
NO_LINGER = struct.pack("ii", 1, 0)


def start_thread(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


class Connection:
    """The sockets to a client and to its server."""

    def __init__(self, client, server):
        self.sockets = client, server
        self.has_ended = False
        self._lock = threading.Lock()
        for each in self.sockets:
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            each.settimeout(0.1)  # so that a sender whose peer reads nothing notices the end

    def send(self, target, data):
        while data and not self.has_ended:
            with contextlib.suppress(TimeoutError):
                data = data[target.send(data):]

    def end(self, resets=False):
        """Wakes the threads of the connection, which then close the sockets."""
        with self._lock:
            if self.has_ended:
                return
            self.has_ended = True
            for each in self.sockets:
                with contextlib.suppress(OSError):
                    if resets:
                        each.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, NO_LINGER)
                    each.shutdown(socket.SHUT_RD if resets else socket.SHUT_RDWR)


class Proxy:
    """Forwards connections to `target`, which is HOST:PORT or a cluster, whose members then take turns.

    `before_sending` gets each piece of data from a client, and the piece waits until it returns. `before_replying` does
    the same for the other direction. An OSError from either closes the connection. Each direction also delays its data
    by `delay_s` and a random time of up to `jitter_s`, which keeps the order and does not limit the rate."""

    def __init__(self, target, before_sending=lambda data: None, before_replying=lambda data: None, *,
                 delay_s=0, jitter_s=0, host="127.0.0.1"):
        self.host, self.port = host, free_ports(1)[0]
        self.endpoint = f"{host}:{self.port}"
        self.before_sending, self.before_replying = before_sending, before_replying
        self.delay_s, self.jitter_s = delay_s, jitter_s
        self.connections = {}  # the thread of each open connection
        self._lock = threading.RLock()  # guards the connections and the targets
        self._random = random.Random(1)
        self.switch_to(target)
        self.listen()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def listen(self):
        self._listener = socket.create_server((self.host, self.port))
        self._acceptor = start_thread(self._accept)

    def stop_listening(self):
        """Refuses new connections until `listen` is called. The open ones stay."""
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._acceptor.join()
        self._listener.close()

    def disconnect(self, resets=False):
        """Closes or resets the open connections, and returns their number. Data that still waits is lost."""
        with self._lock:
            for connection in self.connections:
                connection.end(resets)
            return len(self.connections)

    def switch_to(self, target, keeps_connections=False):
        """Forwards new connections to `target`. A load balancer or a changed DNS name keeps the open ones."""
        with self._lock:
            self._targets = itertools.cycle([target] if isinstance(target, str) else [one.endpoint for one in target.members])
            if not keeps_connections:
                self.disconnect()

    def close(self):
        self.stop_listening()
        with self._lock:
            self.disconnect()
            threads = list(self.connections.values())
        for thread in threads:
            thread.join(CLOSE_TIMEOUT_S)
            assert not thread.is_alive(), "before_sending or before_replying still waits: release it before the proxy closes"

    def _accept(self):
        with contextlib.suppress(OSError):  # the proxy has stopped listening
            while True:
                self._connect(self._listener.accept()[0])

    def _connect(self, client):
        with self._lock:
            try:
                connection = Connection(client, socket.create_connection(next(self._targets).rsplit(":", 1)))
            except OSError:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, NO_LINGER)
                client.close()
                return
            self.connections[connection] = start_thread(self._serve, connection)

    def _serve(self, connection):
        client, server = connection.sockets
        with client, server:
            # A test may replace the two functions while the connection is open.
            for thread in (start_thread(self._forward, connection, client, server, lambda data: self.before_sending(data)),
                           start_thread(self._forward, connection, server, client, lambda data: self.before_replying(data))):
                thread.join()
        with self._lock:
            del self.connections[connection]

    def _forward(self, connection, source, target, before):
        try:
            for data in self._receive(source):
                if connection.has_ended:
                    break
                before(data)
                connection.send(target, data)
        except OSError:
            pass
        finally:
            connection.end()

    def _receive(self, source):
        """Yields each piece of data when its delay is over."""
        pieces, poll = collections.deque(), select.poll()
        poll.register(source, select.POLLIN)
        while True:
            wait_s = pieces[0][0] - time.monotonic() if pieces else 60
            if wait_s <= 0:
                if not (data := pieces.popleft()[1]):
                    return
                yield data
            elif poll.poll(int(1000 * wait_s)):
                data = source.recv(CHUNK_BYTES)
                pieces.append((time.monotonic() + self.delay_s + self._random.uniform(0, self.jitter_s), data))
                if not data:
                    poll.unregister(source)
            elif wait_s < 0.001:  # poll cannot wait for less than a millisecond
                time.sleep(min(wait_s, 0.0002))


def proxy_peers(stack, cluster, **options):
    """Makes the members reach each other through proxies, until the ExitStack closes. Call this before the members
    start. Returns the proxy in front of each member."""
    proxies = {}
    for member in cluster.members:
        target = f"{member.endpoint.partition(':')[0]}:{member.listen_peer_url.rpartition(':')[2]}"
        proxies[member] = stack.enter_context(Proxy(target, **options))
        member.peer_url = f"{cluster.scheme}://{proxies[member].endpoint}"
    return proxies


class ProxiedCluster(Cluster):
    """A cluster with a proxy in front of the peer port of each member."""

    def __init__(self, program, **options):
        super().__init__(program, **options)
        self.proxies = proxy_peers(self.cleanup, self)
