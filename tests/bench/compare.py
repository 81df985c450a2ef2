#!/usr/bin/python3
"""Compares Keel with etcd: the same load on the same machine, in turns, with the CPU time of the servers.

Starts three servers of each kind on loopback and loads them in turns; the servers that wait are stopped (SIGSTOP), so
that they cost nothing. Two kinds of load: h2load sends one small key again and again, which shows what the servers can
do at most, and libkeel sends random keys with random values of 1 KB. The table shows medians and their ratios. Only
the ratios mean something on a shared machine.

`--peer etcd` builds the current release of etcd through Go's module proxy; `--peer PATH` takes a program.
"""

import argparse
import pathlib
import re
import shutil
import signal
import statistics
import subprocess
import sys
import time

import etcd3
import grpc

sys.path += [sys.path[0] + "/../support", sys.path[0] + "/../conformance"]

import newest
from adaptive_timeout import wait_for
from cluster import Cluster, field
from h2load import h2load

VALUE_BYTES = 256
SHAPES = ((256, 1), (8, 64))
# Random keys: processes of client-bench, and the requests that each has in flight.
RANDOM_SHAPE = (4, 64)
RANDOM_KEYS = 100_000
RANDOM_VALUE_BYTES = 1024
# The timeouts for one attempt of a write; tests/faults/leaders_suite.py uses the same two.
FAILOVER_DEADLINES_S = (0.1, 2.0)


REQUESTS = {
    "put": ("/etcdserverpb.KV/Put", field(1, b"bench/key") + field(2, b"v" * VALUE_BYTES)),
    "get": ("/etcdserverpb.KV/Range", field(1, b"bench/key")),
}


class Side:
    """One kind of server: its cluster and its measurements."""

    def __init__(self, name, program):
        self.name = name
        self.cluster = Cluster(program)
        self.rates = {}
        self.costs = {}

    def signal(self, number):
        for member in self.cluster.running():
            member.process.send_signal(number)

    def revision(self):
        status = self.cluster.etcdctl("endpoint", "status", "-w", "fields", endpoints=[self.cluster.leader()])
        return int(re.search(r'"Revision" : (\d+)', status.stdout)[1])

    def load(self, what, clients, streams, count):
        before, revision = self.cluster.cpu_s(), self.revision()
        rate = h2load(self.cluster.leader(), *REQUESTS[what], count, clients, streams)
        spent = self.cluster.cpu_s() - before
        wrote = self.revision() - revision
        if what == "put" and wrote != count:
            raise SystemExit(f"compare: {self.name}: {count} puts succeeded, but {wrote} keys were written")
        shape = (what, clients, streams)
        self.rates.setdefault(shape, []).append(rate)
        self.costs.setdefault(shape, []).append(1e6 * spent / count)

    def load_random(self, what, client, count):
        processes, in_flight = RANDOM_SHAPE
        before = self.cluster.cpu_s()
        command = [client, f"--endpoints={self.cluster.leader().endpoint}", f"--operation={what}",
                   f"--requests={count // processes}", f"--in_flight={in_flight}", f"--keys={RANDOM_KEYS}",
                   f"--value_bytes={RANDOM_VALUE_BYTES}", "--exactly_once=false"]
        running = [subprocess.Popen(command, stdout=subprocess.PIPE, text=True) for _ in range(processes)]
        outputs = [process.communicate(timeout=600)[0] for process in running]
        spent = self.cluster.cpu_s() - before
        rates = [re.search(r"errors=0 per_second=(\d+)", output) for output in outputs]
        if not all(rates):
            raise SystemExit(f"compare: {self.name}: requests failed\n{''.join(outputs)}")
        shape = (f"{what} random", processes, in_flight)
        self.rates.setdefault(shape, []).append(sum(int(rate[1]) for rate in rates))
        self.costs.setdefault(shape, []).append(1e6 * spent / count)


def take_turns(sides, rounds, label, load):
    """Calls `load(side)` `rounds` times for each side; the other side is stopped meanwhile."""
    for turn in range(rounds):
        for side in sides if turn % 2 == 0 else sides[::-1]:
            print(f"{label} round {turn + 1}/{rounds}: {side.name}", file=sys.stderr)
            side.signal(signal.SIGCONT)
            wait_for("a write", lambda s=side: s.cluster.etcdctl("put", "warm", "x").returncode == 0)
            load(side)
            if len(sides) > 1:
                side.signal(signal.SIGSTOP)


def throughput(sides, options):
    count = options.requests
    for what in REQUESTS:
        for clients, streams in SHAPES:
            take_turns(sides, options.rounds, f"{what} {clients}x{streams}",
                       lambda side, w=what, c=clients, s=streams: side.load(w, c, s, count))
        take_turns(sides, options.rounds, f"{what} random keys",
                   lambda side, w=what: side.load_random(w, options.client, count))
    for side in sides:
        side.signal(signal.SIGCONT)


def print_table(sides):
    print(f"{'load':18}" + "".join(f"{s.name + ' ops/s':>16}{s.name + ' µs CPU/op':>20}" for s in sides) +
          ("      rate ratio   CPU ratio" if len(sides) > 1 else ""))
    for shape in sides[0].rates:
        rates = [statistics.median(s.rates[shape]) for s in sides]
        costs = [statistics.median(s.costs[shape]) for s in sides]
        row = f"{shape[0]} {shape[1]}x{shape[2]:<6}".ljust(18)
        row += "".join(f"{r:16,.0f}{c:20.1f}" for r, c in zip(rates, costs))
        if len(sides) > 1:
            row += f"{rates[0] / rates[1]:16.2f}{costs[0] / costs[1]:12.2f}"
        print(row)


def connect(member, deadline_s):
    host, port = member.endpoint.split(":")
    return etcd3.client(host=host, port=int(port), timeout=deadline_s)


def wrote(client):
    """Tries one write with the client's deadline. Returns whether it succeeded."""
    try:
        client.put("after", "x")
        return True
    except (etcd3.exceptions.Etcd3Exception, grpc.RpcError):
        return False


def gap_of(side, deadline_s):
    """Returns the seconds from a SIGKILL of the leader to the next successful write through another member."""
    cluster = side.cluster
    leader = cluster.leader()
    client = connect(next(m for m in cluster.running() if m is not leader), deadline_s)
    wait_for("a write before the failover", lambda: wrote(client))
    began = time.monotonic()
    leader.kill()
    while not wrote(client):
        if time.monotonic() - began > 30:
            raise SystemExit(f"compare: {side.name}: no write within 30 s of the leader's death")
    gap = time.monotonic() - began
    leader.start()
    cluster.wait_healthy([leader])
    return gap


def failover(side, times):
    """Measures with a short and a long deadline per attempt, because an attempt may wait for the dead leader."""
    for deadline_s in FAILOVER_DEADLINES_S:
        found = [1000 * gap_of(side, deadline_s) for _ in range(times)]
        print(f"failover of {side.name}, {1000 * deadline_s:.0f} ms an attempt: median {statistics.median(found):.0f} ms, "
              f"worst {max(found):.0f} ms, of {times}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--peer", default="etcd", help="etcd, the path of a program, or empty for none")
    parser.add_argument("--client", default="build/bin/client-bench")
    parser.add_argument("--tools", default="build/newest", type=pathlib.Path, help="where the current etcd is built")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--requests", type=int, default=20000)
    parser.add_argument("--failovers", type=int, default=10)
    options = parser.parse_args()
    if options.peer == "etcd":
        options.peer, release = newest.etcd(newest.Go(options.tools.resolve()), options.tools.resolve())
        print(release)
    for tool in ("h2load", "etcdctl", *([options.peer] if options.peer else [])):
        if shutil.which(tool) is None:
            sys.exit(f"compare: {tool} is missing; Debian has it in nghttp2-client, etcd-client or etcd-server")
    sides = [Side(pathlib.Path(options.server).name, options.server)]
    if options.peer:
        sides.append(Side(pathlib.Path(options.peer).name, options.peer))
    try:
        for side in sides:
            side.cluster.__enter__()
        if options.rounds:
            throughput(sides, options)
            print_table(sides)
        if options.failovers:
            for side in sides:
                # The other cluster stays stopped, as in the throughput test.
                for other in sides:
                    other.signal(signal.SIGCONT if other is side else signal.SIGSTOP)
                wait_for("a write", lambda s=side: s.cluster.etcdctl("put", "warm", "x").returncode == 0)
                failover(side, options.failovers)
    finally:
        for side in sides:
            side.signal(signal.SIGCONT)
            side.cluster.close()


if __name__ == "__main__":
    main()
