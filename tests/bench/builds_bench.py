#!/usr/bin/python3
"""Compares two builds of keeld to within a few percent, even on a machine whose speed changes from second to second.

Each build has three members and a load of its own. They take turns every 80 ms: one side runs while the other is
stopped with its load, so both meet the same noise. The pauses distort latencies and etcd's timers, so this shows only
the rates and the CPU time of Keel. The loads are those of profile_bench.py.
"""

import contextlib
import itertools
import signal
import sys
import time
import types

sys.path += [f"{sys.path[0]}/../{folder}" for folder in ("support", "faults", "conformance")]

from adaptive_timeout import wait_for
from compare import REQUESTS, SETTLE_STEP_S, VALUE_BYTES
from data_side import CALL_TIMEOUT_S, Side, find_programs, is_etcd, make_parser, require, run_main, start_sides, take_turns
from h2load import start_h2load
from profile_bench import LOADS
from report import print_heading, print_row

TURN_S = 0.08
COUNTERS = {"put": "etcd_mvcc_put_total", "get": "etcd_mvcc_range_total"}


def make_side(*arguments):
    """On a busy machine a side may be stopped for seconds. That must not cause an election."""
    side = Side(*arguments)
    side.cluster.extra.append("--election-timeout=20000")
    return side


def start_load(side, name, seconds):
    operation, connections, streams, _ = LOADS[name]
    if name.startswith("random"):
        return side.start(operation, connections=connections, in_flight=connections * streams, value_bytes=VALUE_BYTES,
                          seconds=seconds)
    return start_h2load(side.leader, *REQUESTS[operation], connections, streams, [f"--duration={round(seconds)}"])


def count_operations(side, name):
    return side.leader.metric(COUNTERS[LOADS[name][0]], CALL_TIMEOUT_S)


def read_totals(side, name):
    """Returns the operations and the CPU seconds so far, including the work that the members have put off."""
    side.call(*REQUESTS["put"])
    side.settle(SETTLE_STEP_S)
    return count_operations(side, name), side.cluster.cpu_s()


def run_in_turns(sides, name, seconds):
    """Returns the seconds for which each side has run."""
    loads, run_s = {}, dict.fromkeys(sides, 0)
    with contextlib.ExitStack() as stack:
        for side in itertools.cycle(sides):
            if min(run_s.values()) >= seconds:
                return run_s.values()
            began = time.monotonic()
            side.signal(signal.SIGCONT)
            if side not in loads:
                before = count_operations(side, name)
                loads[side] = stack.enter_context(start_load(side, name, 2 * seconds + CALL_TIMEOUT_S))
                # On a busy machine, the start of a load can take longer than all its turns.
                wait_for(f"the start of {name}", lambda: loads[side].poll() is not None or count_operations(side, name) != before,
                         CALL_TIMEOUT_S)
            if loads[side].poll() is not None:
                sys.exit(f"bench: the load {name} on {side.name} has failed")
            loads[side].send_signal(signal.SIGCONT)
            time.sleep(TURN_S)
            loads[side].send_signal(signal.SIGSTOP)
            side.signal(signal.SIGSTOP)
            run_s[side] += time.monotonic() - began


def compare(sides, name, seconds):
    before = take_turns(sides, 1, name, lambda side: read_totals(side, name))
    run_s = run_in_turns(sides, name, seconds)
    after = take_turns(sides, 1, f"{name}, counting", lambda side: read_totals(side, name))
    work = [types.SimpleNamespace(count=new[0] - old[0], cpu_s=new[1] - old[1]) for (old,), (new,) in zip(before, after)]
    if min(each.count for each in work) <= 0:
        sys.exit(f"bench: the leader has changed during {name}: run it again")
    print_row(f"{name}, a second", [each.count / own_s for each, own_s in zip(work, run_s)])
    print_row("  CPU of all members, µs each", [1e6 * each.cpu_s / each.count for each in work])


def main():
    parser = make_parser(__doc__, LOADS, peer="")
    parser.epilog = "Sections: " + ", ".join(LOADS)
    parser.add_argument("--seconds", type=float, default=10, help="how long each side runs each load")
    parser.add_argument("--keys", type=int, default=200_000, help="number of random keys")
    options = parser.parse_args()
    if options.peer in ("", "etcd") or is_etcd(find_programs(options)[1]):
        parser.error("want the path of another keeld; to compare with etcd, run ./run bench --peer etcd")
    if min(options.seconds, options.keys) <= 0:
        parser.error("--seconds and --keys must be above 0")
    require("h2load")
    with start_sides([options.server, options.peer], options.client, options.keys, make_side) as sides:
        if any(name.startswith("random") for name in options.only):
            take_turns(sides, 1, "loading the keys", lambda side: side.fill(value_bytes=VALUE_BYTES))
        print_heading("Two builds in short turns", sides)
        for name in options.only:
            compare(sides, name, options.seconds)


if __name__ == "__main__":
    run_main(main)
