"""Clusters whose network a test can break: members in their own network namespaces, or with a proxy
before each member.

Namespaces need root. They are connected to a bridge in a network namespace that only this
process uses. So other processes see nothing of it, and the test must remove only the named
namespaces of the members."""

import asyncio
import ctypes
import itertools
import os
import socket
import struct
import subprocess
import sys
import threading

from tests.support.cluster import Cluster
from tests.support.ports import free_ports

CLONE_NEWNET = 0x40000000
# With this option close() sends a reset instead of an orderly end of the connection.
NO_LINGER = struct.pack("ii", 1, 0)
CHUNK_BYTES = 65536
HOST_NUMBERS = itertools.count(1)  # several clusters may share the bridge


def command(*words):
    result = subprocess.run(words, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise AssertionError(f"{' '.join(words)}: {result.stderr.strip()}")


def enter_own_network():
    """Moves this process to a new network namespace. Call this before the first thread starts."""
    if os.geteuid() != 0:
        sys.exit("faults: network namespaces need root: run sudo ctest -R faults_network, or this program with sudo")
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWNET) != 0:
        error = os.strerror(ctypes.get_errno())
        sys.exit(f"faults: cannot create a network namespace ({error}): the kernel needs CONFIG_NET_NS, and this "
                 "process CAP_SYS_ADMIN")
    command("ip", "link", "set", "lo", "up")
    command("ip", "link", "add", "hub", "type", "bridge")
    command("ip", "address", "add", "10.77.0.254/24", "dev", "hub")
    command("ip", "link", "set", "hub", "up")


class NamespacedCluster(Cluster):
    """A cluster whose members communicate as if each had its own machine."""

    def __init__(self, program, **options):
        super().__init__(program, **options)
        self.extra.append("--insecure")
        self.spaces = []
        try:
            for member in self.members:
                self._connect(member, next(HOST_NUMBERS))
        except BaseException:
            self.close()
            raise

    def _connect(self, member, number):
        space, port = f"keel-{os.getpid()}-{number}", f"port{number}"
        command("ip", "netns", "add", space)
        self.spaces.append(space)
        command("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", space)
        command("ip", "link", "set", port, "master", "hub", "up")
        command("ip", "-n", space, "address", "add", f"10.77.0.{number}/24", "dev", "eth0")
        command("ip", "-n", space, "link", "set", "lo", "up")
        command("ip", "-n", space, "link", "set", "eth0", "up")
        member.port = port
        member.runner = ["ip", "netns", "exec", space]
        member.client_url = f"http://10.77.0.{number}:2379"
        member.peer_url = member.listen_peer_url = f"http://10.77.0.{number}:2380"

    def cut(self, member):
        """Drops all packets from and to the member silently, without a reset or a loss of carrier.
        """
        command("bridge", "link", "set", "dev", member.port, "state", "0")

    def heal(self, member):
        command("bridge", "link", "set", "dev", member.port, "state", "3")

    def close(self):
        super().close()
        for space in self.spaces:
            subprocess.run(["ip", "netns", "delete", space], capture_output=True, check=False)
        for member in self.members:
            if hasattr(member, "port"):
                subprocess.run(["ip", "link", "delete", member.port], capture_output=True, check=False)


class ProxiedCluster(Cluster):
    """A cluster with a proxy before the peer port of each member. The test can reset the
    connections of the proxies."""

    def __init__(self, program, **options):
        super().__init__(program, **options)
        self.pairs = {}  # for each open connection, the port of its proxy
        self.listeners = {}
        self.resets = 0
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()
        for member, port in zip(self.members, free_ports(len(self.members))):
            asyncio.run_coroutine_threadsafe(self._listen(port, member.peer_url), self.loop).result(10)
            member.peer_url = f"http://127.0.0.1:{port}"

    async def _listen(self, port, target):
        host, target_port = target.removeprefix("http://").split(":")

        async def serve(reader, writer):
            try:
                far_reader, far_writer = await asyncio.open_connection(host, int(target_port))
            except OSError:
                reset(writer)
                return
            pair = (writer, far_writer)
            self.pairs[pair] = port
            await asyncio.gather(pump(reader, far_writer), pump(far_reader, writer))
            del self.pairs[pair]

        self.listeners[port] = await asyncio.start_server(serve, "127.0.0.1", port)

    def restart_proxy(self, member, down_s):
        """Resets the connections to a member, and refuses new ones for a while. The connections that
        the member has opened stay."""
        port = int(member.peer_url.rpartition(":")[2])

        async def restart():
            self.listeners[port].close()
            for pair in [pair for pair, its_port in self.pairs.items() if its_port == port]:
                for writer in pair:
                    reset(writer)
            await asyncio.sleep(down_s)
            await self._listen(port, member.listen_peer_url)

        asyncio.run_coroutine_threadsafe(restart(), self.loop).result(30)

    def reset_all(self):
        """Resets all open connections between members."""

        async def cut():
            for pair in list(self.pairs):
                self.resets += 1
                for writer in pair:
                    reset(writer)

        asyncio.run_coroutine_threadsafe(cut(), self.loop).result(10)

    def close(self):
        super().close()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join(10)


def reset(writer):
    try:
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, NO_LINGER)
        writer.transport.abort()
    except OSError:
        pass  # the connection was already closed


async def pump(reader, writer):
    """Forwards one direction until either end closes, and then resets both."""
    try:
        while data := await reader.read(CHUNK_BYTES):
            writer.write(data)
            await writer.drain()
    except OSError:
        pass
    reset(writer)
