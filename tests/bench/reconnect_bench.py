"""Runs the faults of tests/system/faults/reconnect_test.py against Keel and etcd, and prints how long each
cluster needed until a write had succeeded and every running member had served a linearizable read.

Both servers meet each fault at the same time, on three members each. The program needs root."""

import argparse
import concurrent.futures
import pathlib
import time

from tests.support.suite import require
from tests.system.conformance import newest
from tests.system.faults import reconnect_test

# The faults start this far apart, so that starting servers do not slow down another measurement.
STAGGER_S = 4


def measure(function, make, program):
    with make(program) as cluster:
        try:
            return function(cluster)
        except AssertionError as error:
            return f"({error})"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--peer", default="etcd", help="path of an etcd or another keeld; etcd builds the current one")
    parser.add_argument("--only", default="", help="run only the faults whose name contains this text")
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault runs")
    parser.add_argument("--seconds", type=int, default=120, help="how long to wait for a recovery")
    options = parser.parse_args()
    if options.peer == "etcd":
        tools = pathlib.Path("build/newest").resolve()
        options.peer, release = newest.etcd(newest.Go(tools), tools)
        print(release)
    programs = [options.server, options.peer]
    require(*programs, "ip", "nft")
    reconnect_test.TIMEOUTS_S.update(write=options.seconds, serve=options.seconds)
    cases = [(function, make) for function, _, make in reconnect_test.MEMBER_CASES if options.only in function.__name__]
    print(f"{'fault':64}{pathlib.Path(programs[0]).name:16}{pathlib.Path(programs[1]).name}", flush=True)
    for _ in range(options.rounds):
        with concurrent.futures.ThreadPoolExecutor(2 * len(cases)) as pool:
            rows = []
            for function, make in cases:
                rows.append((function.__name__, [pool.submit(measure, function, make, each) for each in programs]))
                time.sleep(STAGGER_S)
            for name, (ours, theirs) in rows:
                print(f"{name.replace('_', ' '):64}{ours.result():15} {theirs.result()}", flush=True)


if __name__ == "__main__":
    main()
