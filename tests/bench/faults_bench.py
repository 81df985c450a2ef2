"""Measures how faults affect clients: the 99th percentile of puts before the fault and from 5 s after its start, and
the length of the outage.

Each fault gets its own cluster with four writers at a constant rate. The outage is the longest time without a finished
put. The test with a full disk needs root to create a small file system. This program only measures; the tests in
`tests/system/faults` check that no data is lost.

Usage: faults_bench.py [--server PATH/TO/keeld] [--seconds S] [--writes N] [--only NAME]
"""

import argparse
import signal
import statistics
import sys
import time

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.load import Load
from tests.system.faults import behind_test, disk_test

SETTLE_S = 5
FAULTS = {}


def fault(make=Cluster, extra=()):
    """Registers a function `function(cluster, options)` that starts a fault and returns when the fault has ended."""

    def note(function):
        FAULTS[function.__name__.replace("_", "-")] = (function, make, extra)
        return function

    return note


def freeze(member, seconds):
    member.process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    member.process.send_signal(signal.SIGCONT)


@fault()
def a_frozen_leader(cluster, options):
    freeze(cluster.leader(), options.seconds)


@fault()
def a_frozen_follower(cluster, options):
    freeze(cluster.others(cluster.leader())[0], options.seconds)


@fault()
def a_killed_leader(cluster, options):
    dead = cluster.leader()
    dead.kill()
    time.sleep(options.seconds)
    dead.start()
    cluster.wait_healthy([dead])


@fault(make=disk_test.SmallDiskCluster)
def a_full_disk(cluster, options):
    cluster.fill()
    time.sleep(options.seconds)
    cluster.make_room()


@fault(extra=behind_test.KEEP_LITTLE)
def a_member_behind_by_a_snapshot(cluster, _options):
    """Starts a member that was killed before the load began and has missed many writes."""
    late = next(one for one in cluster.members if not one.is_running())
    late.start()
    wait_for("the late member is healthy", late.is_healthy, 300)


def prepare(name, cluster, options):
    leader = cluster.leader()
    if name == "a-full-disk" and cluster.small.leads():
        disk_test.hand_over(leader, cluster.others(leader)[0])
    if name != "a-member-behind-by-a-snapshot":
        return cluster.members
    late = cluster.others(leader)[0]
    late.kill()
    print(f"  {behind_test.write_many(leader, options.writes)}", file=sys.stderr)
    return cluster.others(late)


def p99_ms(puts):
    took = [1000 * took for _, took in puts]
    return statistics.quantiles(took, n=100)[98] if len(took) > 1 else float("nan")


def longest_gap_ms(puts, begin, end):
    back = sorted(at + took for at, took in puts if begin <= at + took <= end)
    return 1000 * max((b - a for a, b in zip([begin, *back], [*back, end])), default=0)


def run(name, options):
    function, make, extra = FAULTS[name]
    with make(options.server, extra=extra) as cluster:
        members = prepare(name, cluster, options)
        with Load(members, writers=4, readers=0, pause_s=0.004, timeout_s=2.0) as load:
            time.sleep(2)
            steady = time.monotonic() - load.began
            time.sleep(options.seconds)
            begin = time.monotonic() - load.began
            function(cluster, options)
            ended = time.monotonic() - load.began
            time.sleep(max(0, begin + SETTLE_S - ended) + options.seconds)
            over = time.monotonic() - load.began
    before = [put for put in load.puts if steady <= put[0] < begin]
    after = [put for put in load.puts if begin + SETTLE_S <= put[0]]
    gap = longest_gap_ms(load.puts, begin, over)
    print(f"{name:32}{p99_ms(before):12.1f}{gap:12.0f}{p99_ms(after):12.1f}{p99_ms(after) / p99_ms(before):8.2f}"
          f"{len(load.errors):8}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--seconds", type=int, default=10, help="seconds before, during and after each fault")
    parser.add_argument("--writes", type=int, default=1_000_000, help="number of writes that the late member missed")
    parser.add_argument("--only", default="", help="run only the faults whose name contains this text")
    options = parser.parse_args()
    print(f"{'fault':32}{'p99 before':>12}{'outage':>12}{'p99 after':>12}{'ratio':>8}{'errors':>8}   (ms)")
    for name in FAULTS:
        if options.only in name:
            run(name, options)


if __name__ == "__main__":
    main()
