"""Measures the memory and CPU time of a member while many hostile clients attack it, and the latency of another client.

The other client puts small keys, one after the other: first alone, then while the hostile clients of
tests/system/faults/hostile.py connect and send as much as the member accepts. They run in a process with low priority, because
they simulate other machines. For reference, the client also writes to a member that nobody attacks. The last line shows
why the attacked member closed connections.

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

from tests.support.calls import Client, rpc
from tests.support.cluster import Cluster
from tests.support.http2 import Connection
from tests.system.faults.hostile import KINDS
from tests.system.faults.many_clients_test import mebibytes, resident_bytes

PAUSE_S = 0.001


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


def p99(values):
    return statistics.quantiles(values, n=100)[98]


def measure(name, seconds, writer, reference):
    """Puts keys to both members in turn, so that background load affects them equally, and prints a row of the table."""
    member, took_ms, reference_ms, peak_bytes = writer.member, [], [], 0
    cpu_before_s, began = member.cpu_s(), time.monotonic()
    while time.monotonic() < began + seconds:
        for each, times_ms in ((writer, took_ms), (reference, reference_ms)):
            peak_bytes = max(peak_bytes, resident_bytes(member))
            time.sleep(PAUSE_S)
            times_ms.append(each.put_ms())
    cpu = (member.cpu_s() - cpu_before_s) / (time.monotonic() - began)
    print(f"{name:16}{len(took_ms):6}{statistics.median(took_ms):8.1f}{p99(took_ms):8.1f}{max(took_ms):8.1f}"
          f"{p99(reference_ms):18.1f}{p99(took_ms) / p99(reference_ms):7.2f}{cpu:11.2f}{mebibytes(peak_bytes):>10}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--connections", type=int, default=1000)
    parser.add_argument("--kind", choices=KINDS, action="append", default=[], help="only these kinds of clients")
    parser.add_argument("--seconds", type=int, default=10, help="length of each of the three phases; at most 18")
    options = parser.parse_args()
    seconds = min(options.seconds, 18)
    with Cluster(options.server, nodes=1) as cluster, Cluster(options.server, nodes=1) as untouched:
        member = cluster.members[0]
        with Client([member], timeout_s=60) as client:
            for number in range(20):
                client.put(f"large/{number:02}", "v" * 100_000)
        print("                  puts  p50 ms  p99 ms  max ms  reference p99 ms  ratio  CPU cores    memory")
        writers = Writer(member), Writer(untouched.members[0])
        measure("alone", seconds, *writers)
        command = ["chrt", "--idle", "0", sys.executable, FAULTS / "hostile.py", member.endpoint,
                   f"--connections={options.connections}", *(f"--kind={kind}" for kind in options.kind)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as hostile:
            try:
                measure("they connect", seconds, *writers)
                measure("they continue", seconds, *writers)
            finally:
                hostile.terminate()
        cuts = re.findall(r'cut_total\{reason="(\w+)"\} ([1-9]\d*)', member.fetch("/metrics", 30)[1])
        print("closed connections:", ", ".join(f"{reason} {count}" for reason, count in cuts))


if __name__ == "__main__":
    main()
