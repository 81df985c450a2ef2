#!/usr/bin/env python3
"""Measures the memory and CPU time of a member while many hostile clients attack it, and the latency of another client.

The other client puts small keys, one after the other: first alone, then while the hostile clients of
tests/faults/hostile.py connect and send as much as the member accepts. They run in a process with low priority, because
they stand for other machines. The last lines show the ratio of the latencies, and why the member closed connections.

Usage: hostile_bench.py [--server PATH/TO/keeld] [--connections N] [--kind "header bomb"] [--seconds S]
"""

import argparse
import pathlib
import re
import socket
import statistics
import subprocess
import sys
import time

FAULTS = pathlib.Path(__file__).resolve().parent.parent / "faults"
sys.path[:0] = [str(FAULTS), str(FAULTS.parent / "support")]

from calls import Client, rpc  # noqa: E402  pylint: disable=wrong-import-position
from cluster import Cluster  # noqa: E402  pylint: disable=wrong-import-position
from hostile import KINDS  # noqa: E402  pylint: disable=wrong-import-position
from http2 import Connection  # noqa: E402  pylint: disable=wrong-import-position
from many_clients_suite import mebibytes, resident_bytes  # noqa: E402  pylint: disable=wrong-import-position

PAUSE_S = 0.002


class Writer:
    """Puts keys on one connection and measures each put."""

    def __init__(self, member):
        self.member = member
        self.connection = Connection(member)
        self.connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.connection.begin()
        self.stream = 1

    def put_ms(self):
        message = rpc.PutRequest(key=b"beside/%d" % (self.stream % 1000), value=b"x" * 100).SerializeToString()
        began = time.monotonic()
        self.connection.call(self.stream, "/etcdserverpb.KV/Put", message, ends=True)
        self.connection.read_message(self.stream)
        self.stream += 2
        return 1000 * (time.monotonic() - began)

    def run(self, name, seconds):
        """Puts keys for some seconds, prints a row of the table and returns the 99th percentile."""
        took_ms, peak_bytes = [], 0
        cpu_before_s, began = self.member.cpu_s(), time.monotonic()
        while time.monotonic() < began + seconds:
            took_ms.append(self.put_ms())
            peak_bytes = max(peak_bytes, resident_bytes(self.member))
            time.sleep(PAUSE_S)
        cpu = (self.member.cpu_s() - cpu_before_s) / (time.monotonic() - began)
        p99_ms = statistics.quantiles(took_ms, n=100)[98]
        print(f"{name:16}{len(took_ms):8}{statistics.median(took_ms):10.1f}{p99_ms:10.1f}{max(took_ms):10.1f}"
              f"{cpu:12.2f}{mebibytes(peak_bytes):>12}", flush=True)
        return p99_ms


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--connections", type=int, default=1000)
    parser.add_argument("--kind", choices=KINDS, action="append", default=[], help="only these kinds of clients")
    parser.add_argument("--seconds", type=int, default=10, help="length of each of the three phases; at most 18")
    options = parser.parse_args()
    seconds = min(options.seconds, 18)
    with Cluster(options.server, nodes=1) as cluster:
        member = cluster.members[0]
        with Client([member], timeout_s=60) as client:
            for number in range(20):
                client.put(f"large/{number:02}", "v" * 100_000)
        print(f"{'':16}{'puts':>8}{'p50 ms':>10}{'p99 ms':>10}{'max ms':>10}{'CPU cores':>12}{'memory':>12}")
        writer = Writer(member)
        alone_ms = writer.run("alone", seconds)
        command = ["nice", "-n19", sys.executable, FAULTS / "hostile.py", member.endpoint,
                   f"--connections={options.connections}", *(f"--kind={kind}" for kind in options.kind)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as hostile:
            try:
                first_ms = writer.run("they connect", seconds)
                then_ms = writer.run("they continue", seconds)
            finally:
                hostile.terminate()
        print(f"p99, compared with alone: {first_ms / alone_ms:.2f}, then {then_ms / alone_ms:.2f}")
        cuts = re.findall(r'cut_total\{reason="(\w+)"\} ([1-9]\d*)', member.fetch("/metrics", 30)[1])
        print("closed connections:", ", ".join(f"{reason} {count}" for reason, count in cuts))


if __name__ == "__main__":
    main()
