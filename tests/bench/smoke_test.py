"""Runs the benchmarks at tiny sizes, so that they keep working. No check depends on a speed.

    smoke_test.py build/bin
"""

import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import re
import subprocess
import sys

from tests.bench import apps_bench
from tests.support.cluster import STEADY_LEADER
from tests.support.suite import judge, report

PROGRAMS = pathlib.Path(sys.argv[1])
# An election ends a load with an error. The members of all benchmarks inherit this setting.
os.environ["KEEL_ELECTION_TIMEOUT"] = os.environ["KEEL_ELECTION_TIMEOUT_MIN"] = STEADY_LEADER.partition("=")[2]


def bench(script, arguments):
    command = [sys.executable, "-B", f"{sys.path[0]}/{script}", f"--server={PROGRAMS}/keeld", f"--client={PROGRAMS}/data-load",
               "--peer", "--keys=1000", *arguments.split()]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    output = result.stdout + result.stderr
    if result.returncode != 0:
        print(output)
    assert result.returncode == 0, result.stderr[-300:]  # the reason is at the end; the members' logs are in stdout
    return output


def a_cluster_is_compared_with_another_build(_):
    output = bench("restart_bench.py", f"--peer {PROGRAMS}/keeld --only memory")
    assert re.search(r"^resident memory.*MB( +[\d,.]+){3}$", output, re.MULTILINE), f"two figures and their ratio are in {output}"


def restarts_and_failovers_are_timed(_):
    output = bench("restart_bench.py", "--rounds=1 --failovers=1 --only leases")
    for row in ("after kill -9, s", "after SIGTERM, s", "next write after kill -9"):
        assert row in output


def each_condition_of_the_main_benchmark_takes_effect(_):
    """A deployment verifies its condition. The loads do not run, because they need the newest Go client."""
    for section in ("secure", "disk", "distant"):
        with contextlib.ExitStack() as stack:
            apps_bench.Deployment(stack, PROGRAMS / "keeld", section, argparse.Namespace(slow_syncs=PROGRAMS / "slow-syncs"))


def a_partition_and_its_price_are_measured(_):
    """The sections with faults need root."""
    sections = ["jitter", "disk", "idle", *["failover", "application"] * (os.geteuid() == 0)]
    command = [sys.executable, "-B", f"{sys.path[0]}/partitions_bench.py", f"--server={PROGRAMS}/keeld", "--peer",
               f"--client={PROGRAMS}/steady-client", f"--slow-syncs={PROGRAMS}/slow-syncs", "--kinds=dropped", "--members=3",
               "--apart=20", "--faults=1", "--hold=0.1", "--pause=0.1", "--minutes=0.005", "--only", *sections]
    defaults = {name: value for name, value in os.environ.items() if not name.startswith("KEEL_ELECTION_")}
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, env=defaults).stdout
    for section in sections:
        assert re.search(rf"^{section}.*\n  .* [\d,.]+$", output, re.MULTILINE), f"{section} has a figure in {output}"


def an_attack_runs_beside_another_user(_):
    command = [sys.executable, "-B", f"{sys.path[0]}/costs_bench.py", f"--server={PROGRAMS}/keeld", "--seconds=0.1", "--only", "DeleteRange"]
    assert "DeleteRange, deleted keys" in subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def the_aged_store_has_all_its_figures(_):
    output = bench("aged_bench.py", "--nodes=1 --keys=200 --watchers=20 --rounds=2 --seconds=0.1 --compactions=2")
    for row in ("taking a lock", "as a multiple of the first round", "The same after a restart", "each from an earlier revision"):
        assert row in output


def the_scenarios_have_all_their_figures(_):
    output = bench("scenarios_bench.py", "--rounds=1 --seconds=0.02 --watchers=150 --leases=200 --lease-seconds=0.1")
    for row in ("ms to the last watcher", "grants a second", "disk, MB", "gets a second"):
        assert row in output
    assert float(re.search(r"client busy, % +(\S+)", output)[1]) > 0, "the client measures its CPU time"


if __name__ == "__main__":
    CASES = (a_cluster_is_compared_with_another_build, restarts_and_failovers_are_timed, the_scenarios_have_all_their_figures,
             each_condition_of_the_main_benchmark_takes_effect, an_attack_runs_beside_another_user, the_aged_store_has_all_its_figures,
             a_partition_and_its_price_are_measured)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        ERRORS = [error for error in pool.map(lambda case: judge(case, contextlib.nullcontext, None), CASES) if error]
    report("bench", len(CASES) - len(ERRORS), len(ERRORS), ERRORS)
