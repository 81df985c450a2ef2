"""Measures what the most expensive requests of one user do to another user, on three members.

An attacker sends one request of tests/system/faults/costs.py again and again at 1 MB/s, and reads the replies. It opens a new
connection for each tenth of a second, and keeps the last twenty. Meanwhile another user puts a key and lists its own keys,
in turn, on the same member. The attacker has a low priority, because it simulates another machine.
"""

import argparse
import collections
import contextlib
import multiprocessing
import os
import socket
import statistics
import struct
import threading
import time

import grpc

from tests.support import http2
from tests.support.calls import rpc
from tests.support.cluster import Cluster
from tests.system.faults.calls import KV, MIB, TIMEOUT_S
from tests.system.faults.costs import TABLE, encode_calls, open_session, prepare
from tests.system.faults.storm import encode_table, send_at_once

BURST_S = 0.1
BURST_BYTES = 100_000
CONNECTIONS_MAX = 20


def discard_replies(client):
    with contextlib.suppress(OSError, EOFError):
        while True:
            kind, flags, _, payload = client.read_frame()
            if (kind, flags) == (http2.PING, 0):
                client.socket.sendall(http2.frame(http2.PING, http2.ACK, 0, payload))


def run_attack(endpoint, bursts):
    os.nice(19)
    clients = collections.deque()
    for frames in bursts:
        due = time.monotonic() + BURST_S * len(frames) / BURST_BYTES
        clients.append(client := http2.Connection(argparse.Namespace(endpoint=endpoint)))
        with contextlib.suppress(OSError):
            client.begin(http2.WINDOW_BYTES_MAX)
            client.socket.sendall(http2.frame(http2.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)) + frames)
            threading.Thread(target=discard_replies, args=(client,), daemon=True).start()
            if len(clients) > CONNECTIONS_MAX:
                clients.popleft().socket.shutdown(socket.SHUT_RDWR)
        time.sleep(max(due - time.monotonic(), 0))


def measure(member, metadata, is_running):
    """Returns the milliseconds of each call, and the number of failed ones."""
    requests = (("Put", rpc.PutRequest(key=b"other/key")), ("Range", rpc.RangeRequest(key=b"other/", range_end=b"other0")))
    took_ms, failed = [], 0
    with grpc.insecure_channel(member.endpoint) as channel:
        while is_running() or len(took_ms) < 2:
            method, request = requests[len(took_ms) % 2]
            began = time.monotonic()
            try:
                channel.unary_unary(KV + method)(request.SerializeToString(), TIMEOUT_S, metadata=metadata)
            except grpc.RpcError:
                failed += 1
            took_ms.append(1000 * (time.monotonic() - began))
    return took_ms, failed


def report(title, cluster, took_ms, failed):
    print(f"{title}{len(took_ms):7}{failed:8}{statistics.quantiles(took_ms, n=100, method='inclusive')[98]:9.0f}{max(took_ms):9.0f}"
          f"{max(each.memory_bytes('VmHWM') for each in cluster.members) // MIB:6}", flush=True)


def run_row(options, path, attack, user):
    """Each row has a new cluster, so that no attack leaves work or memory to the next one."""
    with Cluster(options.server, extra=["--bcrypt-cost=4"]) as cluster:
        users, member = prepare(cluster), cluster.follower()
        calls = max(BURST_BYTES // len(encode_calls(path, attack, users[user], 1)), 1)
        bursts = []
        while sum(map(len, bursts)) < options.seconds / BURST_S * BURST_BYTES:
            is_new = attack.in_session or not bursts
            bursts.append(encode_calls(path, attack, users[user], calls, open_session(member, attack, users[user])) if is_new else bursts[0])
        attacker = multiprocessing.get_context("spawn").Process(target=run_attack, args=(member.endpoint, bursts), daemon=True)
        attacker.start()
        report(f"{path.rpartition('/')[2] + ', ' + attack.about:48}{user:8}", cluster, *measure(member, users["other"], attacker.is_alive))


def run_storm(*arguments):
    os.nice(19)
    send_at_once(*arguments)


def run_all_at_once(options):
    with Cluster(options.server, extra=["--bcrypt-cost=4", "--memory-limit=512MiB"]) as cluster:
        users, member = prepare(cluster), cluster.follower()
        attacker = multiprocessing.get_context("spawn").Process(target=run_storm, args=(member.endpoint, encode_table(member, users)), daemon=True)
        attacker.start()
        report(f"{'the whole table at once':48}{'all':8}", cluster, *measure(member, users["other"], attacker.is_alive))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--users", nargs="+", choices=("nobody", "reader", "writer"), default=["reader"], help="who attacks")
    parser.add_argument("--only", nargs="+", default=[""], metavar="TEXT", help="only rows whose method or name contains such a text")
    parser.add_argument("--seconds", type=float, default=5, help="length of each attack")
    parser.add_argument("--at-once", action="store_true", help="send the whole table at once to members with 512 MiB, and read no replies")
    options = parser.parse_args()
    print(f"{'attack':48}{'by':8}  calls  failed   p99 ms   max ms   MiB")
    if options.at_once:
        run_all_at_once(options)
        return
    for path, attacks in TABLE.items():
        for attack, user in [(attack, user) for attack in attacks for user in options.users]:
            if any(text in f"{path}, {attack.about}" for text in options.only):
                run_row(options, path, attack, user)


if __name__ == "__main__":
    main()
