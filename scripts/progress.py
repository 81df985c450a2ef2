#!/usr/bin/env python3
"""Runs ninja and shows the progress and the estimated time left.

    scripts/progress.py DIRECTORY [NINJA ARGUMENTS]

On a terminal it updates one line; otherwise it prints a line every 30 seconds. The compiler's output is passed on, and
its warnings are repeated in later builds until their file compiles without them. The exit code is that of ninja.
"""

import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

BYTES_A_UNIT = 12_000  # bytes of source code per unit of work
LINK_UNITS = 0.3
STEP = re.compile(r"^\[(\d+)/(\d+)\] (.*)")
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
    record = pathlib.Path(directory, "warnings.json")
    warnings = json.loads(record.read_text(encoding="utf-8")) if record.exists() else {}
    rules = pathlib.Path(directory, "build.ninja").read_text(encoding="utf-8")
    warnings = {step: line for step, line in warnings.items() if step not in steps and step.split()[-1] in rules}
    print(*warnings.values(), sep="", end="")
    step = None

    def on_line(line):
        nonlocal step
        if step and "warning: " in line:
            warnings[step] = line
        if match := STEP.match(line):
            step = match.group(3)
            progress.advance(units_of_step(directory, step))
        elif not line.startswith(("ninja: Entering", "ninja: no work")):
            progress.clear()
            print(line, end="", flush=True)

    code = run(["ninja", "-C", directory, *arguments], on_line)
    record.write_text(json.dumps(warnings), encoding="utf-8")
    if code == 0 and steps:
        progress.end()
    return code


if __name__ == "__main__":
    sys.exit(build(sys.argv[1], sys.argv[2:]) if len(sys.argv) > 1 else __doc__)
