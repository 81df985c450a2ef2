#!/usr/bin/env python3
"""Runs ninja or ctest and shows the progress and the estimated time left.

    scripts/progress.py build DIRECTORY [NINJA ARGUMENTS]
    scripts/progress.py test DIRECTORY [CTEST ARGUMENTS]
    scripts/progress.py estimate DIRECTORY CORES --parallel N [CTEST ARGUMENTS]    only says how long both will take

On a terminal it updates one line; otherwise it prints a line every 30 seconds. The output of the compiler and of failed
tests is passed on. The exit code is that of the command.
"""

import functools
import json
import os
import re
import shutil
import subprocess
import sys
import time
import timeit

BYTES_A_UNIT = 12_000  # bytes of source code per unit of work
LINK_UNITS = 0.3
# These times are from the machine on which tests/costs.txt was measured.
UNIT_S = 2.0
PROBE_S = 0.03
WAITING_SHARE = 0.3  # tests wait for this share of their time, which a faster machine does not shorten
STEP = re.compile(r"^\[(\d+)/(\d+)\] (.*)")
TEST_DONE = re.compile(r"^ *\d+/\d+ Test +#\d+: (\S+) ")
INCLUDE = re.compile(r'^#include "(/.*)"', re.MULTILINE)


def size_of(path):
    try:
        return os.path.getsize(path)
    except OSError:
        return BYTES_A_UNIT  # the file is not generated yet


@functools.cache  # generated files must count the same before and after they exist
def units_of_step(directory, step):
    """Estimates the work of a ninja step from the size of the files that it compiles."""
    if " object " not in f"{step} " or not step.endswith(".o"):
        return LINK_UNITS
    unity = os.path.join(directory, step.split()[-1][:-2])
    if "/Unity/" not in unity or not os.path.exists(unity):
        return 1
    with open(unity, encoding="utf-8") as file:
        return 2 + sum(map(size_of, INCLUDE.findall(file.read()))) / BYTES_A_UNIT


class Progress:
    """Prints which share of `total` units is done, and an estimate of the time left."""

    def __init__(self, what, total):
        self.what, self.total, self.done = what, max(total, 1e-9), 0
        self.began = self.written = time.monotonic()
        self.is_terminal = sys.stdout.isatty()

    def advance(self, units):
        self.done += units
        now = time.monotonic()
        if now - self.written >= (0.2 if self.is_terminal else 30):
            self.written = now
            self.write(now)

    def write(self, now):
        share = min(self.done / self.total, 1)
        left = "" if share < 0.1 else f", about {minutes((now - self.began) * (1 - share) / share)} left"
        line = f"{self.what}: {100 * share:.0f}%{left}"
        print(f"\r{line}\033[K" if self.is_terminal else line, end="" if self.is_terminal else "\n", flush=True)

    def clear(self):
        if self.is_terminal:
            print("\r\033[K", end="", flush=True)

    def end(self):
        self.clear()
        print(f"{self.what}: done in {minutes(time.monotonic() - self.began)}", flush=True)


def minutes(seconds):
    seconds = round(seconds)
    return f"{seconds} s" if seconds < 90 else f"{seconds // 60} min {seconds % 60} s"


def run(command, on_line):
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    try:
        for line in process.stdout:
            on_line(line)
        return process.wait()
    except KeyboardInterrupt:
        process.wait()
        return 130


def planned_steps(directory, arguments):
    """Lists the steps that ninja will run."""
    run(["ninja", "-C", directory, "build.ninja"], lambda line: None)
    # A dry run stops at the rule that brings build.ninja itself up to date. A copy has no such rule.
    shutil.copyfile(os.path.join(directory, "build.ninja"), os.path.join(directory, "plan.ninja"))
    command = ["ninja", "-C", directory, "-f", "plan.ninja", "-n", *arguments]
    plan = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    return [match.group(3) for match in map(STEP.match, plan.splitlines()) if match]


def build(directory, arguments):
    steps = planned_steps(directory, arguments)
    progress = Progress("building", sum(units_of_step(directory, step) for step in steps))

    def on_line(line):
        if match := STEP.match(line):
            progress.advance(units_of_step(directory, match.group(3)))
        elif not line.startswith(("ninja: Entering", "ninja: no work")):
            progress.clear()
            print(line, end="", flush=True)

    code = run(["ninja", "-C", directory, *arguments], on_line)
    if code == 0 and steps:
        progress.end()
    return code


def planned_tests(directory, arguments):
    """Returns the name and the seconds of each test that ctest will run."""
    command = ["ctest", "--test-dir", directory, *arguments, "--show-only=json-v1"]
    plan = json.loads(subprocess.run(command, capture_output=True, text=True, check=True).stdout)
    return {each["name"]: next((entry["value"] for entry in each.get("properties", []) if entry["name"] == "COST"), 1)
            for each in plan["tests"]}


def test(directory, arguments):
    costs = planned_tests(directory, arguments)
    progress = Progress("testing", sum(costs.values()))

    def on_line(line):
        progress.clear()
        if not line.lstrip().startswith("Start "):
            print(line, end="", flush=True)
        if match := TEST_DONE.match(line):
            progress.advance(costs.get(match.group(1), 1))

    return run(["ctest", "--test-dir", directory, *arguments], on_line)


def measure_slowness():
    """Returns how many times longer this machine computes than the one on which the costs were measured."""
    probe = "sorted(str(number) for number in range(100_000))"
    return min(timeit.repeat(probe, timer=time.process_time, number=1, repeat=10)) / PROBE_S


def describe_work(units, costs, *, cores, parallel, slowness):
    build_s = units * UNIT_S * slowness / cores
    test_s = max([sum(costs) / parallel, *costs]) * (WAITING_SHARE + (1 - WAITING_SHARE) * slowness)
    build_min, test_min = round(build_s / 60), max(round(test_s / 60), 1)
    tests = f"{len(costs)} tests"
    if not build_min:
        return f"The {tests} will take about {test_min} min on this machine."
    return (f"This will take about {build_min + test_min} min on this machine: "
            f"{build_min} to build (less with a warm ccache), and {test_min} for {tests}.")


def estimate(directory, arguments):
    cores, *selection = arguments
    units = sum(units_of_step(directory, step) for step in planned_steps(directory, []))
    parallel = int(selection[selection.index("--parallel") + 1])
    costs = planned_tests(directory, selection).values()
    print(describe_work(units, costs, cores=int(cores), parallel=parallel, slowness=measure_slowness()), flush=True)
    return 0


if __name__ == "__main__":
    COMMANDS = {"build": build, "test": test, "estimate": estimate}
    if len(sys.argv) < 3 or sys.argv[1] not in COMMANDS:
        sys.exit(__doc__)
    sys.exit(COMMANDS[sys.argv[1]](sys.argv[2], sys.argv[3:]))
