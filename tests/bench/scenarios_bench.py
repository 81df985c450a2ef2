"""Compares Keel with etcd when they have many watchers, leases or keys.

Each section starts three members of each side. The sides take turns, and the figures are medians. Values have 256 bytes,
and the client checks every reply. If "client busy" is 100%, a faster server would not raise the rate.

  watchers  --watchers watch one key over 100 connections. A put counts when the last watcher has its event. The delay is
            that of one put at a time; for the rate, 16 puts are open.
  leases    --leases have a key each and a TTL of 60 s. The client renews them as fast as it can, and then each one every
            10 s. No lease may expire, and no key may vanish.
  keys      Transactions load --keys keys in their order; then 512 calls are open, to all keys alike.

The default run needs about 30 GB of disk and 16 GB of memory. If a peer fails, its figures are missing and the run goes on.
"""

import math
import statistics
import subprocess

import grpc

from tests.bench.data_side import describe_machine, find_programs, make_parser, run_main, start_sides, take_turns
from tests.bench.report import print_heading, print_row

VALUE_BYTES = 256
LEASE_TTL_S = 60
RENEWAL_INTERVAL_S = 10
GRANTS_AT_ONCE = 50_000
FAILURES = (SystemExit, AssertionError, grpc.RpcError, subprocess.TimeoutExpired, OSError)


def compare(sides, rounds, label, measure):
    """`measure(side)` returns a dictionary of figures. Each becomes a row."""
    def attempt(side):
        try:
            return measure(side)
        except FAILURES as error:
            if side is sides[0]:
                raise
            print(f"  {side.name} has failed: {' '.join(str(error).split())[:300]}", flush=True)
            return {}

    results = take_turns(sides, rounds, label, attempt)
    print_heading(label, sides)
    for figure in results[0][0]:
        print_row(figure, [statistics.median([result[figure] for result in each if result] or [math.nan]) for each in results])


def watchers(sides, options):
    count = options.watchers

    def measure(side):
        flags = {"watchers": count, "connections": min(count, 100), "value_bytes": VALUE_BYTES, "seconds": options.seconds}
        single, many = (side.run("fanout", in_flight=in_flight, **flags) for in_flight in (1, 16))
        return {"ms to the last watcher, median": single.p50_us / 1000, "ms to the last watcher, p99": single.p99_us / 1000,
                "events a second": many.rate * count, "  client busy, %": many.client_percent,
                "CPU, µs per event": many.cpu_us / count, "peak memory, MB": side.memory_bytes("VmHWM") / 1e6}

    compare(sides, options.rounds, f"{count:,} watchers of one key", measure)


def leases(sides, options):
    count = options.leases

    def grant(side):
        """Returns the grants per second. A slow server needs more than the TTL for all, so it renews in between."""
        elapsed_us = 0
        for first in range(0, count, GRANTS_AT_ONCE):
            end = min(first + GRANTS_AT_ONCE, count)
            elapsed_us += side.run("grant", first=first, count=end - first, ttl=LEASE_TTL_S, seconds=LEASE_TTL_S).elapsed_us
            side.run("renew", leases=end, count=end, seconds=LEASE_TTL_S)
        return 1e6 * count / elapsed_us

    def measure(side):
        grant_rate, seconds = grant(side), options.lease_seconds
        side.fill(value_bytes=VALUE_BYTES, leased=True)
        peak = side.run("renew", leases=count, count=2 * count, seconds=LEASE_TTL_S)
        side.settle(min(1, seconds))
        paced = side.run("renew", leases=count, rate=math.ceil(count / RENEWAL_INTERVAL_S), seconds=seconds)
        side.run("count", count=1, seconds=seconds)
        return {"grants a second": grant_rate, "most renewals a second": peak.rate, "  client busy, %": peak.client_percent,
                "kept alive: % of a core": paced.cpu_us * paced.rate / 1e4, "kept alive: p99, ms": paced.p99_us / 1000,
                "memory, MB": side.memory_bytes() / 1e6}

    compare(sides, 1, f"{count:,} leases", measure)


def keys(sides, options):
    def load(side):
        rate = side.fill(value_bytes=VALUE_BYTES)
        side.settle(min(1, options.seconds))
        return {"keys loaded a second": rate, "memory, MB": side.memory_bytes() / 1e6, "disk, MB": side.disk_bytes() / 1e6}

    def measure(side):
        side.cache_files()
        get, put = (side.run(mode, value_bytes=VALUE_BYTES, seconds=options.seconds) for mode in ("get", "put"))
        return {"gets a second": get.rate, "  client busy with gets, %": get.client_percent, "puts a second": put.rate,
                "  client busy with puts, %": put.client_percent, "puts, p99, ms": put.p99_us / 1000}

    compare(sides, 1, f"Loading {options.keys:,} keys", load)
    compare(sides, options.rounds, f"Calls to {options.keys:,} keys", measure)


def main():
    sections = {section.__name__: section for section in (watchers, leases, keys)}
    parser = make_parser(__doc__, sections)
    parser.add_argument("--watchers", type=int, default=10_000)
    parser.add_argument("--leases", type=int, default=100_000)
    parser.add_argument("--keys", type=int, default=10_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=5, help="length of one load")
    parser.add_argument("--lease-seconds", type=float, default=1.5 * LEASE_TTL_S, help="time for which the leases are kept alive")
    options = parser.parse_args()
    if min(options.watchers, options.leases, options.keys, options.rounds, options.seconds, options.lease_seconds) <= 0:
        parser.error("want numbers above 0")
    programs = find_programs(options)
    print(describe_machine())
    for name in options.only:
        with start_sides(programs, options.client, options.leases if name == "leases" else options.keys) as sides:
            sections[name](sides, options)


if __name__ == "__main__":
    run_main(main)
