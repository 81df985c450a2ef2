"""Compares Keel with etcd after a crash: how soon a cluster with many keys takes writes again, and its memory.

Starts three members of each side, and loads --keys keys with values of 256 bytes. The sides take turns, and the one that
waits is stopped. The table shows medians. The sections are:

  memory    resident memory after the keys were loaded in random order
  restart   from the start of all three members with these keys to the first write
  failover  from kill -9 of the leader to the next write through another member
  leases    restart and failover with a fifth of --keys keys, each with a lease of its own
"""

import argparse
import contextlib
import select
import socket
import statistics
import sys
import time

from tests.bench.data_side import BULK, CALL_TIMEOUT_S, find_programs, make_parser, run_main, start_sides, take_turns
from tests.bench.report import medians, print_heading, print_row
from tests.support import http2
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import field

SECTIONS = ("memory", "restart", "failover", "leases")
VALUE_BYTES = 256
LEASE_TTL_S = 36_000
RETRY_S = 0.001
SETTLE_STEP_S = 0.25


def load_keys(side):
    side.create_keys(0, side.keys, order="shuffled", value_bytes=VALUE_BYTES, **BULK)
    side.settle()
    return {name: side.memory_bytes(name) / 1e6 for name in ("VmRSS", "RssAnon", "VmHWM")}


def load_leased_keys(side):
    side.run("grant", count=side.keys, ttl=LEASE_TTL_S, seconds=CALL_TIMEOUT_S)
    side.create_keys(0, side.keys, order="shuffled", value_bytes=VALUE_BYTES, leased=True, **BULK)
    side.settle()


def print_memory(loads):
    for label, name in (("resident memory of the largest member, MB", "VmRSS"), ("  without mapped files", "RssAnon"),
                        ("  peak during the load", "VmHWM")):
        print_row(label, [each[0][name] for each in loads])


def connect(member):
    """Returns a connection on which the member has sent its settings. An open port does not prove that the member serves:
    while it starts, it may reset the connection or refuse it with a GOAWAY."""
    def attempt():
        with contextlib.suppress(EOFError), contextlib.ExitStack() as stack:
            connection = stack.enter_context(contextlib.closing(http2.Connection(member)))
            connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.begin()
            if connection.read_frame()[0] == http2.SETTINGS:
                stack.pop_all()
                return connection
        return None

    return wait_for(f"{member.name} accepts a connection", attempt, CALL_TIMEOUT_S, RETRY_S)


def await_write(connection, patience_s=0, stream=1):
    """Sends puts until one succeeds. A put that fails, or has no reply after `patience_s`, is followed by the next within
    1 ms or 2% of the time so far. A gRPC library would add its own pauses to the time that is measured."""
    began = sent = due = time.monotonic()
    while (now := time.monotonic()) < began + CALL_TIMEOUT_S:
        pause_s = max(RETRY_S, (now - began) / 50)
        if now >= due:
            stream += 2
            connection.call(stream, "/etcdserverpb.KV/Put", field(1, b"after") + field(2, b"x"), ends=True)
            sent, due = now, now + max(pause_s, patience_s)
        elif connection.buffer or select.select([connection.socket], [], [], due - now)[0]:
            kind, flags, which, payload = connection.read_frame()
            if kind == http2.DATA and payload:  # an error has no message
                return stream
            if which == stream and (kind == http2.RST_STREAM or flags & http2.END_STREAM):
                due = sent + pause_s
    sys.exit(f"bench: no write has succeeded within {CALL_TIMEOUT_S} s")


def restart(sides, options):
    def measure(side, end):
        members = side.cluster.members
        for member in members:
            getattr(member.process, end)()
        for member in members:
            member.process.wait(CALL_TIMEOUT_S)
        began = time.monotonic()
        for member in members:
            member.start()
        with contextlib.closing(connect(members[0])) as connection:
            await_write(connection)
            result = argparse.Namespace(seconds=time.monotonic() - began)
        side.cluster.wait_healthy(timeout_s=CALL_TIMEOUT_S)
        return result

    for name, end in (("kill -9", "kill"), ("SIGTERM", "terminate")):
        results = take_turns(sides, options.rounds, f"restart after {name}", lambda side: measure(side, end))
        print_row(f"restart of all three to the first write, after {name}, s", medians(results, "seconds"))


def fail_over(side, survivor, patience_s):
    """Returns the milliseconds from the kill to the next write."""
    leader = side.cluster.leader()
    with contextlib.closing(connect(side.cluster.others(leader)[survivor])) as connection:
        stream = await_write(connection, CALL_TIMEOUT_S)
        began = time.monotonic()
        leader.process.kill()
        await_write(connection, patience_s, stream)
        gap_ms = 1000 * (time.monotonic() - began)
    leader.process.wait()
    leader.start()
    side.cluster.wait_healthy(timeout_s=CALL_TIMEOUT_S)
    side.settle(SETTLE_STEP_S)
    return gap_ms


def failover(sides, options):
    def measure(times, patience_s):
        turns = take_turns(sides, 1, f"{times} failovers", lambda side: [fail_over(side, n % 2, patience_s) for n in range(times)])
        return [each[0] for each in turns]

    gaps = measure(options.failovers, 0)
    print_row("next write after kill -9 of the leader, ms", [statistics.median(each) for each in gaps])
    print_row(f"  the worst of {options.failovers}", [max(each) for each in gaps])
    print_row("  for a client that waits up to 2 s for each reply", [statistics.median(each) for each in measure(options.rounds, 2)])


def parse_options():
    parser = make_parser(__doc__, SECTIONS)
    parser.add_argument("--keys", type=int, default=500_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--failovers", type=int, default=10)
    options = parser.parse_args()
    if options.keys < 1000 or min(options.rounds, options.failovers) <= 0:
        parser.error("want at least 1000 keys, and --rounds and --failovers above 0")
    return options


def main():
    options = parse_options()
    programs = find_programs(options)
    with_many_keys = [section for section in (restart, failover) if section.__name__ in options.only]
    if with_many_keys or "memory" in options.only:
        with start_sides(programs, options.client, options.keys) as sides:
            print_heading(f"{options.keys:,} keys", sides)
            print_memory(take_turns(sides, 1, "loading the keys", load_keys))
            for section in with_many_keys:
                section(sides, options)
    if "leases" in options.only:
        with start_sides(programs, options.client, options.keys // 5) as sides:
            print_heading(f"{sides[0].keys:,} keys with leases", sides)
            take_turns(sides, 1, "loading the keys", load_leased_keys)
            restart(sides, options)
            failover(sides, options)


if __name__ == "__main__":
    run_main(main)
