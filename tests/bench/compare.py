#!/usr/bin/python3
"""Compares Keel with etcd: the same load on the same machine, in turns, with Keel's goal beside each row.

Starts three members of each side on loopback; the side that waits is stopped. Values have 256 bytes, and "8x64" means
8 connections with 64 open calls each. The table shows medians. On a shared machine, only the ratios mean something.

  put       h2load puts one key again and again; the rate is also shown as a share of that of a bare echo on nghttp2
  latency   h2load sends one put at a time
  get       linearizable gets of that key, also as a share of the echo's rate
  memory    resident memory after --keys keys were loaded in random order
  restart   from the start of all three members with these keys to the first write
  random    puts and gets of random ones of these keys, by a client that checks every reply
  failover  from kill -9 of the leader to the next write through another member
  leases    restart and failover with a fifth of --keys keys, each with a lease of its own
"""

import argparse
import contextlib
import os
import select
import socket
import statistics
import subprocess
import sys
import tempfile
import time

sys.path += [f"{sys.path[0]}/../{folder}" for folder in ("support", "faults", "conformance")]

import http2
from adaptive_timeout import wait_for
from cluster import field
from data_side import (BULK, CALL_TIMEOUT_S, find_programs, is_listening, make_parser, require, run_main, start_sides, take_turns)
from h2load import h2load
from ports import free_ports
from report import medians, print_heading, print_row

SECTIONS = ("put", "latency", "get", "memory", "restart", "random", "failover", "leases")
VALUE_BYTES = 256
REQUESTS = {
    "put": ("/etcdserverpb.KV/Put", field(1, b"bench/key") + field(2, b"v" * VALUE_BYTES)),
    "get": ("/etcdserverpb.KV/Range", field(1, b"bench/key")),
}
# For each number of connections and of calls on each: the goals for the rate of puts, their CPU time, and gets.
GOALS = {
    (8, 64): ("ratio >= 6", "ratio <= 1/8", ">= 0.7"),
    (256, 1): ("ratio >= 4.5", "ratio <= 1/6", ">= 0.85"),
}
LEASE_TTL_S = 36_000
RETRY_S = 0.001
SETTLE_STEP_S = 0.25


class Echo:
    """echo-server, which takes its turns like a side."""

    name = "echo"

    def __init__(self, program):
        self.port, = free_ports(1)
        self.client_url = f"http://127.0.0.1:{self.port}"
        self.process = subprocess.Popen([program, str(self.port)])  # pylint: disable=consider-using-with

    def turn(self, _label):
        wait_for("the echo server", lambda: is_listening(self.port))
        return contextlib.nullcontext()

    def close(self):
        self.process.kill()
        self.process.wait()


def count_for(seconds, server, operation, shape):
    """Warms the server up, and returns the number of requests that take about this long."""
    count_min = shape[0] * shape[1]
    rate = h2load(server, *REQUESTS[operation], max(100, 8 * count_min), *shape)
    return max(count_min, round(rate * seconds))


def with_cpu(side, load):
    """Adds `cpu_us` to the result of `load`. It includes the work that the members put off until after the load."""
    side.settle(SETTLE_STEP_S)
    before_s = side.cluster.cpu_s()
    result = load()
    side.settle(SETTLE_STEP_S)
    result.cpu_us = 1e6 * (side.cluster.cpu_s() - before_s) / result.count
    return result


def send_one_key(side, operation, shape, count, flags=()):
    revision = side.revision()
    rate = h2load(side.leader, *REQUESTS[operation], count, *shape, VALUE_BYTES if operation == "get" else 0, flags)
    written = side.revision() - revision
    if operation == "put" and written != count:
        sys.exit(f"bench: {side.name} has answered {count} puts, but has written {written}")
    return argparse.Namespace(rate=rate, count=count)


def measure_one_key(side, operation, shape, seconds):
    if isinstance(side, Echo):
        count = count_for(seconds, side, operation, shape)
        return argparse.Namespace(rate=h2load(side, *REQUESTS[operation], count, *shape, reply_bytes_min=5))
    side.call(*REQUESTS["put"])
    count = count_for(seconds, side.leader, operation, shape)
    return with_cpu(side, lambda: send_one_key(side, operation, shape, count))


def print_load(label, results, rate_goal="", cpu_goal=""):
    print_row(f"{label}, a second", medians(results, "rate"), rate_goal)
    print_row("  CPU of all members, µs each", medians(results, "cpu_us"), cpu_goal)


def compare_one_key(sides, options, operation, shape, load_goals=(), echo_goal=""):
    label = "{} {}x{}".format("linearizable get" if operation == "get" else operation, *shape)
    with contextlib.closing(Echo(options.echo)) as echo:
        *results, echoes = take_turns([*sides, echo], options.rounds, label,
                                      lambda side: measure_one_key(side, operation, shape, options.seconds))
    print_load(label, results, *load_goals)
    echo_rate, = medians([echoes], "rate")
    print_row(f"  share of a bare nghttp2 echo ({echo_rate:,.0f} a second)", medians(results, "rate", 1 / echo_rate), echo_goal)


def put(sides, options):
    for shape, goals in GOALS.items():
        compare_one_key(sides, options, "put", shape, load_goals=goals[:2])


def time_sync():
    """Returns the median microseconds in which the members' disk overwrites and syncs a page. No put can be faster."""
    times = []
    with tempfile.TemporaryFile() as file:
        for _ in range(200):
            began = time.monotonic()
            os.pwrite(file.fileno(), bytes(4096), 0)
            os.fdatasync(file.fileno())
            times.append(1e6 * (time.monotonic() - began))
    return statistics.median(times)


def latency(sides, options):
    def measure(side):
        with tempfile.NamedTemporaryFile("r") as log:
            count = count_for(options.seconds, side.leader, "put", (1, 1))
            send_one_key(side, "put", (1, 1), count, [f"--log-file={log.name}"])
            return argparse.Namespace(p50_us=statistics.median(int(line.split()[2]) for line in log), sync_us=time_sync())

    results = take_turns(sides, options.rounds, "put 1x1", measure)
    print_row("put 1x1, median latency, µs", medians(results, "p50_us"), "ratio <= 0.5")
    print_row("  a bare write and sync of this disk, µs", medians(results, "sync_us"))


def get(sides, options):
    for shape, goals in GOALS.items():
        compare_one_key(sides, options, "get", shape, echo_goal=goals[2])


def load_keys(side):
    side.create_keys(0, side.keys, order="shuffled", value_bytes=VALUE_BYTES, **BULK)
    side.settle()
    return {name: side.memory_bytes(name) / 1e6 for name in ("VmRSS", "RssAnon", "VmHWM")}


def load_leased_keys(side):
    side.run("grant", count=side.keys, ttl=LEASE_TTL_S, seconds=CALL_TIMEOUT_S)
    side.create_keys(0, side.keys, order="shuffled", value_bytes=VALUE_BYTES, leased=True, **BULK)
    side.settle()


def print_memory(loads):
    for label, name, goal in (("resident memory of the largest member, MB", "VmRSS", "ratio <= 1/8"),
                              ("  without mapped files", "RssAnon", ""), ("  peak during the load", "VmHWM", "")):
        print_row(label, [each[0][name] for each in loads], goal)


def random(sides, options):
    for operation in REQUESTS:
        for (connections, streams), goals in GOALS.items():
            def load(side):
                return side.run(operation, connections=connections, in_flight=connections * streams,
                                value_bytes=VALUE_BYTES, seconds=options.seconds)

            def measure(side):
                side.cache_files()
                return with_cpu(side, lambda: load(side))

            label = f"{operation} of random keys {connections}x{streams}"
            results = take_turns(sides, options.rounds, label, measure)
            print_load(label, results, *(goals[:2] if operation == "put" else ()))
            print_row("  client busy, %", medians(results, "client_percent"))
        print_row(f"resident memory after these {operation}s, MB", [side.memory_bytes() / 1e6 for side in sides])


def connect(member):
    connection = wait_for(f"{member.name} accepts a connection", lambda: http2.Connection(member), CALL_TIMEOUT_S, RETRY_S)
    connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.begin()
    return connection


def await_write(connection, patience_s=0, stream=1):
    """Sends puts until one succeeds. A put that fails, or has no reply after `patience_s`, is followed by the next within
    1 ms or 2% of the time so far. A gRPC library would add its own pauses to the time that is measured."""
    began = sent = due = time.monotonic()
    while (now := time.monotonic()) < began + CALL_TIMEOUT_S:
        pause_s = max(RETRY_S, (now - began) / 50)
        if now >= due:
            stream += 2
            connection.call(stream, REQUESTS["put"][0], field(1, b"after") + field(2, b"x"), ends=True)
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
        print_row(f"restart of all three to the first write, after {name}, s", medians(results, "seconds"), "<= 0.3")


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
    print_row("next write after kill -9 of the leader, ms", [statistics.median(each) for each in gaps], "<= 20")
    print_row(f"  the worst of {options.failovers}", [max(each) for each in gaps])
    print_row("  for a client that waits up to 2 s for each reply", [statistics.median(each) for each in measure(options.rounds, 2)])


def parse_options():
    parser = make_parser(__doc__, SECTIONS)
    parser.add_argument("--echo", default="build/bin/echo-server")
    parser.add_argument("--keys", type=int, default=500_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3, help="length of one round")
    parser.add_argument("--failovers", type=int, default=10)
    options = parser.parse_args()
    if options.keys < 1000 or min(options.rounds, options.failovers, options.seconds) <= 0:
        parser.error("want at least 1000 keys, and --rounds, --failovers and --seconds above 0")
    return options


def main():
    options = parse_options()
    programs = find_programs(options)
    require("h2load", *([options.echo] if {"put", "get"} & set(options.only) else []))
    with_one_key, with_many_keys = ([section for section in sections if section.__name__ in options.only]
                                    for sections in ((put, latency, get), (restart, random, failover)))
    if with_one_key:
        with start_sides(programs, options.client, options.keys) as sides:
            print_heading("One key", sides)
            for section in with_one_key:
                section(sides, options)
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
