#!/usr/bin/python3
"""Runs the benchmarks at tiny sizes, so that they keep working. No check depends on a speed.

    smoke_test.py build/bin
"""

import concurrent.futures
import json
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.append(sys.path[0] + "/../support")

from suite import check, contains, equal, judge, report

PROGRAMS = pathlib.Path(sys.argv[1])


def bench(script, arguments, code=0):
    command = [sys.executable, "-B", f"{sys.path[0]}/{script}", f"--server={PROGRAMS}/keeld", f"--client={PROGRAMS}/data-load",
               "--peer=", "--keys=1000", *arguments.split()]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    output = result.stdout + result.stderr
    if result.returncode != code:
        print(output)
    equal(result.returncode, code, result.stderr[-300:])  # the reason is at the end; the members' logs are in stdout
    return output


def the_comparison_judges_its_goals(_directory):
    output = bench("compare.py", f"--echo={PROGRAMS}/echo-server --rounds=1 --seconds=0.01 --failovers=1")
    for row in ("share of a bare nghttp2 echo", "after kill -9, s", "after SIGTERM, s", "next write after kill -9"):
        check(re.search(rf"{row}.*: (met|MISSED)$", output, re.MULTILINE), f"'{row}' has a verdict in {output}")
    contains(output.partition("keys with leases")[2], "next write after kill -9")
    check(float(re.search(r"client busy, % +(\S+)", output)[1]) > 0, "the client measures its CPU time")


def two_builds_take_turns(_directory):
    output = bench("builds_bench.py", f"--peer={PROGRAMS}/keeld --seconds=0.2 --only put-8x64 random-get-8x64")
    equal(len(re.findall(r"8x64, a second( +[\d,.]+){3}$", output, re.MULTILINE)), 2, output)
    contains(bench("builds_bench.py", "", code=2), "want the path of another keeld")


def an_attack_runs_beside_another_user(_directory):
    command = [sys.executable, "-B", f"{sys.path[0]}/costs_bench.py", f"--server={PROGRAMS}/keeld", "--seconds=0.1", "--only", "DeleteRange"]
    contains(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout, "DeleteRange, deleted keys")


def the_aged_store_has_all_its_figures(_directory):
    output = bench("aged_bench.py", "--nodes=1 --keys=200 --watchers=20 --rounds=2 --seconds=0.1 --compactions=2")
    for row in ("taking a lock", "as a multiple of the first round", "The same after a restart", "each from an earlier revision"):
        contains(output, row)


def draw(directory, names, rounds=1):
    bench("scenarios_bench.py", f"--page={directory}/page.html --rounds={rounds} --seconds=0.02 --watchers=150 --leases=200 "
                                f"--lease-seconds=0.1 --large-keys=1000 --rate=200 --steady-seconds=0.2 --only {names}")
    sections = pathlib.Path(directory, "page.html").read_text(encoding="utf-8").split("<h2>")[1:]
    equal(["<rect" in section for section in sections], [True] * len(names.split()))
    return sections


def scenarios_of_clients_draw_plots(directory):
    draw(directory, "watchers leases threads")
    draw(directory, "ycsb", rounds=3)  # each round continues behind the inserts of the earlier ones


def scenarios_of_sizes_and_times_draw_plots(directory):
    contains(draw(directory, "values keys distance steady")[-1], "<polyline")


def the_check_finds_more_allocations(directory):
    path = pathlib.Path(directory, "figures.json")
    arguments = f"--figures={path} --quick --requests=1000 --only random-put-8x64"
    contains(bench("profile_bench.py", f"--record {arguments}"), "keel-wal")
    kept = json.loads(path.read_text(encoding="utf-8"))
    kept["loads"]["random-put-8x64"]["allocations"][""] /= 100
    path.write_text(json.dumps(kept), encoding="utf-8")
    contains(bench("profile_bench.py", f"--check {arguments}", code=1), "the last release: allocations of random-put-8x64")


def unusable_files_are_refused_before_the_run(directory):
    path = pathlib.Path(directory, "figures.json")
    for text, error in (("{", "cannot read"), ("[]", "cannot read"), ('{"loads": {}}', "has no figures for get-8x64")):
        path.write_text(text, encoding="utf-8")
        contains(bench("profile_bench.py", f"--check --figures={path} --quick --requests=1000 --only get-8x64", code=2), error)
    contains(bench("scenarios_bench.py", f"--page={path}/page.html", code=2), "choose another --page")


if __name__ == "__main__":
    CASES = (the_comparison_judges_its_goals, scenarios_of_clients_draw_plots, scenarios_of_sizes_and_times_draw_plots,
             two_builds_take_turns, an_attack_runs_beside_another_user, the_check_finds_more_allocations, unusable_files_are_refused_before_the_run,
             the_aged_store_has_all_its_figures)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        ERRORS = [error for error in pool.map(lambda case: judge(case, tempfile.TemporaryDirectory, None), CASES) if error]
    report("bench", len(CASES) - len(ERRORS), len(ERRORS), ERRORS)
