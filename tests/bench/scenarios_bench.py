#!/usr/bin/python3
"""Measures Keel beside etcd in many situations, prints tables, and draws them on one HTML page.

Each scenario starts three members of each side. The sides take turns, and the figures are medians. Keys are random,
values have 1 KB unless the scenario says otherwise, and the client checks every reply. "Client busy" shows the distance
to the ceiling: at 100%, a faster server would not raise the rate.

  watchers  up to --watchers watch one key
  leases    up to --leases, each with a key, are kept alive
  ycsb      the workloads A to F of YCSB on --keys records
  values    values of 64 B to 1 MiB
  keys      10,000 to --large-keys keys
  distance  members that are 1, 10 and 50 ms apart
  threads   1 to 16 client threads
  steady    --rate puts a second for --steady-seconds, with compactions

The whole run takes about three hours and needs 40 GB of disk and 16 GB of memory; --short takes about 12 minutes.
If a side fails, its figures are missing and the run goes on. The exit code is 1 if --server has failed.
"""

import contextlib
import math
import os
import pathlib
import statistics
import subprocess
import sys
import time

import grpc

sys.path += [sys.path[0] + "/../support", sys.path[0] + "/../conformance"]

from data_side import (PUT_BYTES, History, Side, await_result, describe_machine, find_programs, make_parser, read_version,
                       run_main, show_progress, start_sides, take_turns)
from distant_side import DistantSide
from repeating import repeating
from report import Page, print_heading, print_row

SMALL_VALUE_BYTES = 256
LEASE_TTL_S = 60
RENEWAL_INTERVAL_S = 10
GRANTS_AT_ONCE = 50_000
FAILURES = (SystemExit, AssertionError, grpc.RpcError, subprocess.TimeoutExpired, OSError)
# For each option: its value in a whole run, its value with --short, and its help.
SIZES = {
    "rounds": (3, 1, "rounds of each measurement"),
    "seconds": (5.0, 2.0, "length of one load"),
    "keys": (100_000, 100_000, "ycsb, distance, threads, steady: number of keys"),
    "watchers": (10_000, 10_000, "largest number of watchers"),
    "leases": (100_000, 100_000, "largest number of leases"),
    "lease_seconds": (1.5 * LEASE_TTL_S, 10.0, "time for which the largest number of leases is kept alive"),
    "large_keys": (10_000_000, 1_000_000, "keys: largest number of keys"),
    "rate": (2000, 2000, "steady: puts a second"),
    "steady_seconds": (3600.0, 60.0, "steady: length for each side"),
}


class Run:
    """Starts the sides of the scenarios, and collects their figures."""

    def __init__(self, options):
        self.options = options
        self.programs = find_programs(options)
        self.has_failed = False
        self.plots = {}  # for each figure of the current scenario, its points
        self.page = Page(options.page, "Benchmarks of Keel", [pathlib.Path(program).name for program in self.programs])
        self.page.add_text(f"{' and '.join(map(read_version, self.programs))}, on {time.strftime('%Y-%m-%d')}. "
                           f"Three members and the client share one machine: {describe_machine()}.")
        self.page.add_text(" ".join(["./run bench --scenarios", *sys.argv[1:]]), "pre")

    def start(self, keys, make=Side):
        return start_sides(self.programs, self.options.client, keys, make)

    def play(self, scenario):
        title, _, text = scenario.__doc__.partition("\n")
        print_heading(title, [pathlib.Path(program) for program in self.programs])
        self.page.add_text(title, "h2")
        self.page.add_text(" ".join(text.split()))
        self.plots = {}
        try:
            scenario(self, self.options)
        except FAILURES as error:
            self.report_failure(f"the scenario {scenario.__name__}", error, is_ours=True)
        finally:
            for figure, points in self.plots.items():
                self.page.add_plot(figure, points)

    def report_failure(self, subject, error, is_ours):
        self.has_failed |= is_ours
        text = f"FAILED: {subject}: {' '.join(str(error).split())[:300]}"
        print(text, flush=True)
        self.page.add_text(text)

    def measure(self, sides, label, measure, rounds=None):
        """`measure(side)` returns a dictionary of figures. Each becomes a row, and the point `label` of its plot."""
        def attempt(side):
            try:
                return measure(side)
            except FAILURES as error:
                self.report_failure(f"{side.name}, {label}", error, is_ours=side is sides[0])
                return {}

        results = take_turns(sides, rounds or self.options.rounds, label, attempt)
        for figure in {name: None for each in results for result in each for name in result}:
            values = [statistics.median([result[figure] for result in each if result] or [math.nan]) for each in results]
            print_row(f"{label}: {figure}", values)
            self.plots.setdefault(figure, {})[label] = values


def powers_of_ten(smallest, largest):
    """Returns `largest` and its tenths down to `smallest`, in rising order."""
    return [largest] if largest // 10 < smallest else [*powers_of_ten(smallest, largest // 10), largest]


def fill(sides):
    take_turns(sides, 1, "loading the keys", Side.fill)


def client_figures(put, get):
    return {"puts, client busy, %": put.client_percent, "gets, client busy, %": get.client_percent}


def watchers(run, options):
    """Watchers of one key
    The watchers share 100 connections, and values have 256 bytes. A put counts when the last watcher has its event.
    The delay is that of one put at a time; for the rate, 16 puts are open."""
    def measure(side, count):
        flags = {"watchers": count, "connections": min(count, 100), "value_bytes": SMALL_VALUE_BYTES, "seconds": options.seconds}
        single, many = (side.run("fanout", in_flight=in_flight, **flags) for in_flight in (1, 16))
        return {"ms to the last watcher, median": single.p50_us / 1000, "ms to the last watcher, p99": single.p99_us / 1000,
                "events a second": many.rate * count, "CPU, µs per event": many.cpu_us / count, "client busy, %": many.client_percent,
                "peak memory, MB": side.memory_bytes("VmHWM") / 1e6}

    with run.start(options.keys) as sides:
        for count in powers_of_ten(100, options.watchers):
            run.measure(sides, f"{count:,} watchers", lambda side: measure(side, count))


def leases(run, options):
    """Leases that are kept alive
    Each lease has a key and a TTL of 60 s. The client renews them as fast as it can, and then each one every 10 s.
    No lease may expire, and no key may vanish."""
    def grant(side):
        """Returns the grants per second. A slow server needs more than the TTL for all, so it renews in between."""
        elapsed_us = 0
        for first in range(0, side.keys, GRANTS_AT_ONCE):
            end = min(first + GRANTS_AT_ONCE, side.keys)
            elapsed_us += side.run("grant", first=first, count=end - first, ttl=LEASE_TTL_S, seconds=LEASE_TTL_S).elapsed_us
            side.run("renew", leases=end, count=end, seconds=LEASE_TTL_S)
        return 1e6 * side.keys / elapsed_us

    def measure(side, seconds):
        count, grant_rate = side.keys, grant(side)
        side.fill(value_bytes=SMALL_VALUE_BYTES, leased=True)
        peak = side.run("renew", leases=count, count=2 * count, seconds=LEASE_TTL_S)
        side.settle(min(1, seconds))
        paced = side.run("renew", leases=count, rate=math.ceil(count / RENEWAL_INTERVAL_S), seconds=seconds)
        side.run("count", count=1, seconds=seconds)
        return {"grants a second": grant_rate, "most renewals a second": peak.rate, "renewals, client busy, %": peak.client_percent,
                "kept alive: % of a core": paced.cpu_us * paced.rate / 1e4, "kept alive: p99, ms": paced.p99_us / 1000,
                "memory, MB": side.memory_bytes() / 1e6}

    for count in powers_of_ten(10_000, options.leases):
        with run.start(count) as sides:
            seconds = options.lease_seconds if count == options.leases else options.seconds
            run.measure(sides, f"{count:,} leases", lambda side: measure(side, seconds), rounds=1)


def ycsb(run, options):
    """YCSB
    64 operations are open, keys follow Zipf's law, and reads are linearizable. A: half reads, half updates. B: 95% reads.
    C: only reads. D: 95% reads of the newest records, 5% inserts. E: 95% scans of 1 to 100 records, 5% inserts.
    F: half reads, half read-modify-writes."""
    def measure(side, workload):
        side.cache_files()
        result = side.run("ycsb", workload=workload, first=inserted[side], in_flight=64, seconds=options.seconds)
        inserted[side] += result.inserted
        return {"operations a second": result.rate, "p99, ms": result.p99_us / 1000, "CPU, µs each": result.cpu_us,
                "client busy, %": result.client_percent}

    with run.start(options.keys) as sides:
        inserted = dict.fromkeys(sides, 0)
        fill(sides)
        for workload in "ABCDEF":
            run.measure(sides, workload, lambda side: measure(side, workload))


def values(run, options):
    """Sizes of values
    Up to 10,000 keys or 32 MiB of values exist, and up to 512 calls or 8 MiB are open."""
    def measure(side, size):
        flags = {"value_bytes": size, "in_flight": min(512, (8 << 20) // size)}
        side.keys = min(options.keys, 10_000, (32 << 20) // size)
        side.create_keys(0, side.keys, order="sorted", **flags)
        put, get = (side.run(mode, seconds=options.seconds, **flags) for mode in ("put", "get"))
        return {"puts a second": put.rate, "puts, MB/s": put.rate * size / 1e6, "puts, p99, ms": put.p99_us / 1000,
                "gets a second": get.rate, "gets, MB/s": get.rate * size / 1e6, **client_figures(put, get)}

    with run.start(options.keys) as sides:
        for label, size in (("64 B", 64), ("1 KiB", 1 << 10), ("16 KiB", 16 << 10), ("128 KiB", 128 << 10), ("1 MiB", 1 << 20)):
            run.measure(sides, label, lambda side: measure(side, size))


def keys(run, options):
    """Numbers of keys
    Values have 256 bytes. Transactions load the keys in their order; then 512 calls are open, to all keys alike."""
    def load(side):
        rate = side.fill(value_bytes=SMALL_VALUE_BYTES)
        side.settle(min(1, options.seconds))
        return {"keys loaded a second": rate, "memory, MB": side.memory_bytes() / 1e6, "disk, MB": side.disk_bytes() / 1e6}

    def measure(side):
        side.cache_files()
        get, put = (side.run(mode, value_bytes=SMALL_VALUE_BYTES, seconds=options.seconds) for mode in ("get", "put"))
        return {"gets a second": get.rate, "puts a second": put.rate, "puts, p99, ms": put.p99_us / 1000, **client_figures(put, get)}

    for count in powers_of_ten(10_000, options.large_keys):
        with run.start(count) as sides:
            run.measure(sides, f"{count:,} keys", load, rounds=1)
            run.measure(sides, f"{count:,} keys", measure)


def distance(run, options):
    """Members that are far apart
    A relay adds this time to each round trip between members. The client is next to the leader, or to a follower."""
    def measure(side, round_trip_ms):
        side.relay.delay_s = round_trip_ms / 2000
        single = {"in_flight": 1, "seconds": options.seconds / 2}
        figures = {f"one {mode}, median ms": side.run(mode, **single).p50_us / 1000 for mode in ("put", "get")}
        figures["puts a second, 512 open"] = side.run("put", seconds=options.seconds).rate
        with side.start("put", member=side.cluster.follower(), **single) as process:
            figures["one put at a follower, median ms"] = await_result(process, options.seconds).p50_us / 1000
        return figures

    with run.start(min(options.keys, 10_000), DistantSide) as sides:
        fill(sides)
        for round_trip_ms in (1, 10, 50):
            run.measure(sides, f"{round_trip_ms} ms", lambda side: measure(side, round_trip_ms))


def threads(run, options):
    """Client threads
    Each client is a process with one thread and one connection. It has 1 or 64 calls open."""
    def run_clients(side, count, mode, in_flight):
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(side.start(mode, connections=1, in_flight=in_flight, seconds=options.seconds))
                       for _ in range(count)]
            results = [await_result(client, options.seconds) for client in clients]
        cores = min(count, len(os.sched_getaffinity(0)))
        return {f"{mode}s a second, {in_flight} open each": sum(result.rate for result in results),
                f"{mode}s, {in_flight} open each, client busy, %": sum(result.client_percent for result in results) / cores}

    def measure(side, count):
        return {figure: value for mode in ("put", "get") for in_flight in (1, 64)
                for figure, value in run_clients(side, count, mode, in_flight).items()}

    with run.start(options.keys) as sides:
        fill(sides)
        for count in (1, 4, 16):
            run.measure(sides, "1 thread" if count == 1 else f"{count} threads", lambda side: measure(side, count))


def steady(run, options):
    """A fixed rate for a long time
    Latency counts from the moment at which a put was due, so a stall cannot hide. A compaction every 5 s keeps the last
    5 minutes, or a quarter of a shorter run. Bytes written are those of an average member."""
    seconds = options.steady_seconds
    windows = max(2, min(60, int(seconds / 5)))
    window_s = seconds / windows
    series = {}  # for each figure and side, a value for each window

    def sample(side):
        show_progress(f"{side.name}: revision {side.revision():,}")
        return side.written_bytes(), side.memory_bytes() / 1e6, side.disk_bytes() / 1e6, time.monotonic()

    def measure(side):
        side.settle(min(1, seconds))
        with repeating(lambda: sample(side), window_s) as samples:
            result = History(side, min(300, seconds / 4)).overwrite(rate=options.rate, in_flight=4096, seconds=seconds, windows=windows)
        samples.append(sample(side))
        written, memory, disk, times = zip(*(samples[number * (len(samples) - 1) // windows] for number in range(windows + 1)))
        over_time = {f"{name}, ms": [getattr(result, f"window{number}_{name}_us") / 1000 for number in range(windows)]
                     for name in ("p50", "p99", "p999")}
        over_time["bytes written per byte put"] = [
            (written[number + 1] - written[number]) / ((times[number + 1] - times[number]) * result.rate * PUT_BYTES or math.nan)
            for number in range(windows)]
        for figure, each in {**over_time, "memory, MB": memory[1:], "disk, MB": disk[1:]}.items():
            series.setdefault(figure, {})[side] = each
        return {"puts a second": result.rate, "p50, ms": result.p50_us / 1000, "p99, ms": result.p99_us / 1000,
                "p999, ms": result.p999_us / 1000, "bytes written per byte put": result.written_bytes / (result.count * PUT_BYTES),
                "CPU, µs each": result.cpu_us}

    with run.start(options.keys) as sides:
        fill(sides)
        run.measure(sides, f"all {seconds:g} s", measure, rounds=1)
    for figure, of_side in series.items():
        points = {f"{(number + 1) * window_s:.4g} s": [of_side[side][number] if side in of_side else math.nan for side in sides]
                  for number in range(windows)}
        run.page.add_plot(f"{figure}, over time", points, as_lines=True)


SCENARIOS = {scenario.__name__: scenario for scenario in (watchers, leases, ycsb, values, keys, distance, threads, steady)}


def parse_options():
    parser = make_parser(__doc__, SCENARIOS)
    parser.add_argument("--page", type=pathlib.Path, default="build/bench/scenarios.html", help="file for the plots")
    parser.add_argument("--short", action="store_true", help="smaller defaults for the options below")
    for name, (whole, short, text) in SIZES.items():
        parser.add_argument("--" + name.replace("_", "-"), type=type(whole), metavar="N",
                            help=f"{text}; {whole:,.0f}" + (f", or {short:,.0f} with --short" if short != whole else ""))
    options = parser.parse_args()
    for name, (whole, short, _) in SIZES.items():
        if getattr(options, name) is None:
            setattr(options, name, short if options.short else whole)
        if getattr(options, name) <= 0:
            parser.error(f"--{name.replace('_', '-')} must be above 0")
    try:
        options.page.parent.mkdir(parents=True, exist_ok=True)
        options.page.open("a").close()
    except OSError as error:
        parser.error(f"cannot write {options.page} ({error.strerror}): choose another --page")
    return options


def main():
    options = parse_options()
    run = Run(options)
    for name in options.only:
        run.play(SCENARIOS[name])
    print(f"\nThe plots are in {options.page}")
    sys.exit(1 if run.has_failed else 0)


if __name__ == "__main__":
    run_main(main)
