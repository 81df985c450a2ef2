"""Compares Keel with etcd on data like that of Kubernetes: many keys with random values of 1 KB.

Starts three members of each side and loads the keys once. The sides take turns, and the one that
waits is stopped. The table shows medians and their ratios. The sections are:

  load       the first load: a tenth of the keys by single puts, the others by transactions
  reads      counts, pages and ranges
  puts       overwriting of random keys, with a compaction every few seconds
  isolation  the latency of puts and watches, alone and beside long reads, hashes and compactions
  large      one member of Keel with --large-keys, beside one with 10,000 keys

reads, puts and isolation include load. The default run needs about 25 GB of disk.
"""

import argparse
import contextlib
import math
import os
import subprocess
import sys
import time

import grpc

from tests.bench.data_side import (
    BULK,
    CALL_TIMEOUT_S,
    PUT_BYTES,
    History,
    Side,
    find_programs,
    is_etcd,
    locked_in_memory,
    make_parser,
    name_sides,
    read_proc_number,
    run_main,
    show_progress,
    start_sides,
    take_turns,
)
from tests.bench.report import divide, medians, print_heading, print_row
from tests.bench.restart_bench import connect
from tests.support.adaptive_timeout import wait_for
from tests.support.repeating import repeating

SECTIONS = ("load", "reads", "puts", "isolation", "large")
FULL_READ_KEYS = 200_000
SMALL_KEYS = 10_000
# Puts per second beside a list, and in the section isolation.
MODERATE_RATE = 300


def load_part(sides, rounds, label, numbers, **flags):
    """Creates the keys with these numbers in `rounds` slices. The costs include the work that follows the load."""
    bounds = [numbers.start + len(numbers) * number // rounds for number in range(rounds + 1)]
    slices = {side: list(zip(bounds, bounds[1:])) for side in sides}

    def load_slice(side):
        first, end = slices[side].pop(0)
        revision, written_bytes, cpu_s = side.revision(), side.written_bytes(), side.cluster.cpu_s()
        result = side.create_keys(first, end, order="shuffled", **flags)
        side.settle()
        result.cpu_us = 1e6 * (side.cluster.cpu_s() - cpu_s) / result.count
        result.written_bytes = side.written_bytes() - written_bytes
        result.before = {"revision": revision, "present": first}
        return result

    return take_turns(sides, rounds, label, load_slice)


def total(results, name):
    return [sum(getattr(result, name) for result in each) for each in results]


def bytes_per_byte(results):
    return divide(total(results, "written_bytes"), [count * PUT_BYTES for count in total(results, "count")])


def load(sides, options):
    """Returns for each side a revision during the load, with the number of keys that it had."""
    keys, split = options.keys, options.keys // 10
    print_heading(f"First load of {keys:,} keys in random order", sides)
    # A new member preallocates its log. That is not a cost of the puts.
    take_turns(sides, 1, "waiting until the members are idle", Side.settle)
    single = load_part(sides, options.rounds, "first puts", range(split))
    print_row("puts/s, 512 in flight", medians(single, "rate"))
    print_row("  client busy, %", medians(single, "client_percent"))
    print_row("CPU of all members, µs per put", medians(single, "cpu_us"))
    print_row("bytes written per byte put, per member", bytes_per_byte(single))
    bulk = load_part(sides, options.rounds, "bulk load", range(split, keys), **BULK)
    print_row(f"bulk load of {keys - split:,} keys, 100 a transaction, s",
              [each / 1e6 for each in total(bulk, "elapsed_us")])
    print_row("bytes written per byte put in it, per member", bytes_per_byte(bulk))
    return {side: each[-1].before for side, each in zip(sides, bulk)}


def reads(sides, options, during_load):
    def measure(label, mode, flags_of=lambda side: {}, count=1):
        def read(side):
            if mode in ("keys", "read"):
                side.cache_files()
            return side.run(mode, count=count, seconds=options.seconds, **flags_of(side))

        results = take_turns(sides, options.rounds, label, read)
        print_row(f"{label}, ms", medians(results, "p50_us", 1e-3))

    def list_pages(side):
        before_lists.setdefault(side, {"revision": side.revision()})
        side.cache_files()
        result = side.run("list", rate=MODERATE_RATE, seconds=2 * options.seconds)
        # A page costs etcd in proportion to the keys after it. This is the least that the whole list can take.
        result.whole_us = result.elapsed_us / (1 - (1 - result.count / side.keys) ** 2)
        return result

    print_heading(f"Reads of {options.keys:,} keys", sides)
    measure("count", "count", count=3)
    measure("first page of 500", "page", count=3)
    measure("keys only", "keys")
    read_keys = min(FULL_READ_KEYS, options.keys)
    measure(f"full read of {read_keys / 1000:.0f} MB", "read", lambda side: {"read_keys": read_keys})
    before_lists = {}
    lists = take_turns(sides, options.rounds, "list in pages", list_pages)
    print_row(f"list in pages of 500, beside {MODERATE_RATE} writes/s, ms", medians(lists, "whole_us", 1e-3))
    for side, count in zip(sides, medians(lists, "count")):
        if count < side.keys:
            print(f"  {side.name} listed {count / side.keys:.0%} in the time limit (2 x --seconds); its figure is a lower estimate")
    measure("count at an old revision: before those writes", "count", before_lists.get, count=3)
    measure("count at an old revision: during the bulk load", "count", during_load.get, count=3)


def puts(sides, options):
    histories = {side: History(side, options.history) for side in sides}
    print_heading(f"Overwriting random keys, with {options.history:g} s of history", sides)
    warm_up = take_turns(sides, 1, "filling the history", lambda side: histories[side].overwrite(seconds=options.history))
    peak = take_turns(sides, options.rounds, "puts", lambda side: histories[side].overwrite(seconds=options.seconds))
    print_row("puts/s, 512 in flight", medians(peak, "rate"))
    print_row("CPU of all members, µs per put", medians(peak, "cpu_us"))
    print_row("bytes written per byte put, per member", bytes_per_byte(peak))
    # A store can write less for a while by not reclaiming space. These two rows show that.
    print_row("  puts per key until the end of that measurement",
              [(a + b) / options.keys for a, b in zip(total(warm_up, "count"), total(peak, "count"))])
    print_row("  data directory then, MB", [each[-1].disk_bytes / 1e6 for each in peak])
    rate = math.ceil(medians(peak, "rate")[-1])
    paced = take_turns(sides, options.rounds, f"{rate} puts a second", lambda side: histories[side].overwrite(
        rate=rate, in_flight=2048, seconds=options.seconds))
    print_row(f"p99 at the peak of {sides[-1].name[:13]} ({rate:,} puts/s), ms", medians(paced, "p99_us", 1e-3))


def isolation(sides, options):
    def watch(side):
        return side.run("watch", rate=MODERATE_RATE, seconds=options.seconds)

    def measure_round(side):
        side.settle()
        first = side.revision()
        alone = watch(side)
        # Each compaction has new work, and none reaches a revision that the reader or the watcher needs.
        targets = iter(range(first, side.revision(), MODERATE_RATE // 2))
        show_progress(f"{side.name}: the same beside reads, hashes and compactions")
        with (side.start("read", read_keys=FULL_READ_KEYS, seconds=2 * options.seconds + CALL_TIMEOUT_S) as reader,
              repeating(lambda: side.call("/etcdserverpb.Maintenance/HashKV", b""), 0),
              repeating(lambda: side.compact(next(targets, 0), physical=True), 1)):
            disturbed = watch(side)
            # The reader's own work delays every process that shares the cores with it.
            os.sched_setscheduler(reader.pid, os.SCHED_IDLE, os.sched_param(0))
            remote = watch(side)
            if reader.poll() is not None:
                sys.exit(f"data_bench: the reader of {side.name} has failed")
            reader.kill()
        return alone, disturbed, remote

    def measure(side):
        # The two measurements alternate, because the latency of a shared disk changes from minute to minute.
        return tuple(zip(*(measure_round(side) for _ in range(options.rounds))))

    def measure_or_give_up(side):
        try:
            return measure(side)
        except (SystemExit, grpc.RpcError, subprocess.TimeoutExpired) as error:
            if side is sides[0]:
                raise
            print(f"  {side.name} has no figures, because it stopped answering: {str(error)[:200]}")
            return ([argparse.Namespace(p99_us=math.nan, watch_p99_us=math.nan)],) * 3

    print_heading(f"{MODERATE_RATE} puts/s, alone and beside reads, hashes, compactions", sides)
    alone, disturbed, remote = zip(*(each[0] for each in take_turns(sides, 1, "puts and a watch", measure_or_give_up)))
    for label, name in (("puts", "p99_us"), ("watch events with prev_kv", "watch_p99_us")):
        before, during = medians(alone, name, 1e-3), medians(disturbed, name, 1e-3)
        print_row(f"p99 of {label}, alone, ms", before)
        print_row(f"p99 of {label}, beside them, ms", during)
        print_row("  as a multiple", divide(during, before))
        print_row("  the same if the reader gets only idle CPU time", divide(medians(remote, name, 1e-3), before))


def restart_under_load(side, seconds):
    """Kills the member during puts. Returns the time from its start to its first answer, and its peak memory."""
    member = side.leader
    with side.start("put", seconds=seconds + CALL_TIMEOUT_S) as writer:
        time.sleep(seconds)
        if writer.poll() is not None:
            sys.exit(f"data_bench: the puts to {side.name} have failed")
        resident_kib = read_proc_number(member, "status", "VmHWM")
        member.kill()
    began = time.monotonic()
    member.start()
    # Wait for the port first, because gRPC pauses for a second after a refused connection.
    connect(member).close()
    wait_for("a first answer", lambda: member.has("warm", "x"), CALL_TIMEOUT_S, 0.005)
    return argparse.Namespace(seconds=time.monotonic() - began, resident_kib=resident_kib)


def get_from_disk(side):
    """Measures single gets after the kernel has dropped the member's files from its cache."""
    side.settle()
    for path in side.files():
        with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
            os.fdatasync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return side.run("get", in_flight=1, count=500, seconds=10)


def warm_up(side, seconds):
    side.cache_files()
    side.run("get", order="hot", seconds=2 * seconds)


def fill(side):
    side.fill()
    side.settle()


def compare_sizes(small, big, options, mode, order, note=""):
    results = take_turns(small + big, options.rounds, f"{order} {mode}s{note}",
                         lambda side: side.run(mode, order=order, seconds=options.seconds / 2))
    rates = medians(results, "rate")
    print_row(f"{mode}s/s, " + ("90% of them to 1% of the keys" if order == "hot" else order) + note, rates[len(small):])
    print_row(f"  as a share of the rate with {SMALL_KEYS:,} keys", divide(rates[len(small):], rates))


def compare_sizes_in_memory(small, big, options):
    """Some machines drop idle pages within seconds. Then only this measurement shows gets that do not read the disk."""
    with contextlib.ExitStack() as stack:
        try:
            stack.enter_context(locked_in_memory([path for side in small + big for path in side.files()]))
        except OSError as error:
            print(f"  no figure for gets with the files locked in memory: {error}")
            return
        compare_sizes(small, big, options, "get", "hot", ", files under mlock")


def large(programs, options):
    seconds = options.seconds / 2
    with contextlib.ExitStack() as stack:
        small, big = (name_sides([stack.enter_context(Side(program, options.client, keys, nodes=1)) for program in programs], programs)
                      for keys in (SMALL_KEYS, options.large_keys))
        print_heading(f"One member with {options.large_keys:,} keys", big)
        take_turns(small + big, 1, "bulk load in the order of the keys", fill)
        take_turns(small + big, 1, "warming up", lambda side: warm_up(side, seconds))
        compare_sizes(small, big, options, "get", "hot")
        compare_sizes_in_memory(small, big, options)
        for mode, order in (("get", "uniform"), ("put", "hot"), ("put", "uniform")):
            compare_sizes(small, big, options, mode, order)
        restarts = take_turns(big, options.rounds, "kill -9 under load", lambda side: restart_under_load(side, seconds))
        print_row("peak resident memory, MiB", [max(one.resident_kib for one in each) / 1024 for each in restarts])
        print_row("first answer after kill -9 under load, s", medians(restarts, "seconds"))
        cached = take_turns(small, 1, "single gets", lambda side: side.run("get", in_flight=1, seconds=1))
        print_row(f"one get at a time, cached ({SMALL_KEYS:,} keys), µs", medians(cached, "p50_us"))
        print_row("one get at a time, from the disk, µs", medians(take_turns(big, 1, "single gets", get_from_disk), "p50_us"))


def parse_options():
    parser = make_parser(__doc__, SECTIONS)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--large-keys", type=int, default=10_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=10, help="length of one round")
    parser.add_argument("--history", type=float, default=60, help="puts: seconds of history, and of the warm-up")
    options = parser.parse_args()
    if min(options.keys, options.large_keys) < 1000 or not 1 <= options.rounds <= 100 or min(options.seconds, options.history) <= 0:
        parser.error("want at least 1000 keys, 1 to 100 rounds, and times above 0")
    return options


def main():
    options = parse_options()
    compares = set(options.only) != {"large"}
    options.peer = [peer for peer in options.peer if compares or peer != "etcd"]
    programs = find_programs(options)
    if compares:
        with start_sides(programs, options.client, options.keys) as sides:
            during_load = load(sides, options)
            if "reads" in options.only:
                reads(sides, options, during_load)
            if "puts" in options.only:
                puts(sides, options)
            if "isolation" in options.only:
                isolation(sides, options)
    if "large" in options.only:
        large([program for program in programs if not is_etcd(program)], options)


if __name__ == "__main__":
    run_main(main)
