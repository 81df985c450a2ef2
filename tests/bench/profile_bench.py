#!/usr/bin/python3
"""Shows what one operation costs three members: CPU time by role, system calls, context switches, allocations, instructions.

The counts change much less than rates do, so they show a gain on a noisy machine. The loads are those of compare.py:
one key, unless the name says random. Roles that share the worker threads have their own rows for CPU time.

System calls need perf and the right to use it. Instructions are those in user space. If the machine has no counter for
them, callgrind counts them, and its files stay in build/bench/ for callgrind_annotate. Its loads are short, so
it leaves out the background writes and compactions of LevelDB, and opening 256 connections is a noticeable part of them.

--check compares with the figures of the last release, and fails if allocations or instructions have grown by more than
a fifth. Its other ratios depend on the machine. --record replaces the figures of the loads that ran.
"""

import collections
import contextlib
import json
import math
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import types

sys.path += [f"{sys.path[0]}/../{folder}" for folder in ("support", "faults", "conformance")]

from compare import REQUESTS, SETTLE_STEP_S, VALUE_BYTES, send_one_key
from data_side import (CALL_TIMEOUT_S, Side, describe_machine, find_programs, is_etcd, make_parser, read_version, require,
                       run_main, show_progress, start_sides, take_turns)
from report import print_heading, print_row

# For each load: the operation, the connections, the open calls on each, and its share of --requests.
LOADS = {
    "put-8x64": ("put", 8, 64, 1), "put-256x1": ("put", 256, 1, 0.5), "put-1x1": ("put", 1, 1, 0.02),
    "get-8x64": ("get", 8, 64, 1), "get-256x1": ("get", 256, 1, 0.5),
    "random-put-8x64": ("put", 8, 64, 1), "random-get-8x64": ("get", 8, 64, 1),
}
SYSTEM_CALLS = ("futex", "epoll_wait", "epoll_ctl", "timerfd_settime", "sendto", "sendmsg", "recvfrom", "recvmsg",
                "read", "write", "pread64", "pwrite64", "pwritev", "pwritev2", "fdatasync")
ALL_CALLS = "raw_syscalls:sys_enter"
INSTRUCTIONS = "instructions:u"
CHECKED = ("allocations", "instructions", "instructions under callgrind")
GROWTH_MAX = 1.2
THREAD_IDS_MAX = 1 << 22
# Callgrind makes a member about 50 times slower, so it gets this share of the requests, and longer timeouts.
CALLGRIND_SHARE = 0.03
CALLGRIND_FLAGS = (f"--max-queue-time={CALL_TIMEOUT_S}s", "--heartbeat-interval=500", "--election-timeout=5000")
# Timers start these functions, so their share of a short load would depend on the speed of the machine.
UNCOUNTED = ("keel::server::LoadSampler::Sample*", "keel::kv::LevelEngine::Sync()")


class ProfiledSide(Side):
    """Keel's members count their allocations in `counters`; count_allocations.cc describes that file."""

    def __init__(self, program, client, keys):
        super().__init__(program, client, keys)
        self.is_keel = not is_etcd(program)
        self.counters = os.memfd_create("allocations")
        os.ftruncate(self.counters, 8 * THREAD_IDS_MAX)
        library = pathlib.Path(shutil.which(client)).resolve().with_name("libcount-allocations.so")
        if not library.exists():
            sys.exit(f"bench: {library} is missing: run ./run build count-allocations")
        for member in self.cluster.members if self.is_keel else ():
            member.runner = ["env", f"LD_PRELOAD={library}", f"COUNT_ALLOCATIONS_FILE=/proc/{os.getpid()}/fd/{self.counters}"]

    def load(self, name, requests):
        """Returns the number of operations."""
        operation, connections, streams, share = LOADS[name]
        count = max(int(requests * share), connections * streams)
        if name.startswith("random"):
            return self.run(operation, count=count, connections=connections, in_flight=connections * streams,
                            value_bytes=VALUE_BYTES, seconds=CALL_TIMEOUT_S).count
        return send_one_key(self, operation, (connections, streams), count).count

    def read_threads(self):
        """Returns the sums so far for each figure and each part of it: a thread, the leader, or the followers."""
        sums = collections.Counter()
        for member in self.cluster.members:
            for thread in pathlib.Path(f"/proc/{member.process.pid}/task").iterdir():
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
                    role, times, status = ((thread / name).read_text(encoding="utf-8") for name in ("comm", "schedstat", "status"))
                    figures = {"CPU, µs": int(times.split()[0]) / 1000,
                               "context switches": sum(map(int, re.findall(r"ctxt_switches:\s+(\d+)", status)))}
                    if self.is_keel:
                        figures["allocations"] = int.from_bytes(os.pread(self.counters, 8, 8 * int(thread.name)), sys.byteorder)
                    for figure, value in figures.items():
                        for part in ("", "on the leader" if member is self.leader else "on both followers", role.strip()):
                            sums[figure, part] += value
        return sums


def can_count(event):
    if shutil.which("perf") is None:
        return False
    return re.match(r"\d", subprocess.run(["perf", "stat", "-x,", "-e", event, "true"], capture_output=True, text=True, check=False).stderr)


def measure_threads(side, name, requests):
    side.call(*REQUESTS["put"])
    side.load(name, requests // 10)
    side.settle(SETTLE_STEP_S)
    before = side.read_threads()
    count = side.load(name, requests)
    side.settle(SETTLE_STEP_S)
    return {key: (value - before[key]) / count for key, value in side.read_threads().items()}


def measure_events(side, name, requests, events):
    """Runs the load again, because tracing would add to the CPU time."""
    pids = ",".join(str(member.process.pid) for member in side.cluster.members)
    with tempfile.NamedTemporaryFile("r") as output:
        # perf counts while its command runs, and this one runs until its input ends.
        command = ["perf", "stat", "-x,", "-o", output.name, "-e", ",".join(events), "-p", pids, "--", "sh", "-c", "echo; cat"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as perf:
            if not perf.stdout.readline():
                sys.exit(f"bench: perf has failed: {perf.stderr.read()}")
            count = side.load(name, requests)
            perf.communicate()
        return {events[event]: int(number) / count for number, event in re.findall(r"^(\d+),[^,]*,([^,]+)", output.read(), re.MULTILINE)}


def restart_under_callgrind(side):
    side.settle()
    side.cluster.extra += CALLGRIND_FLAGS
    for member in side.cluster.members:
        member.stop(CALL_TIMEOUT_S)
    for member in side.cluster.members:
        member.runner = ["valgrind", "--tool=callgrind", "--fair-sched=yes", "--instr-atstart=no", f"--callgrind-out-file={member.data_dir}.callgrind",
                         *(f"--toggle-collect={function}" for function in UNCOUNTED), "--collect-atstart=yes"]
        member.start()
    side.cluster.wait_healthy(timeout_s=CALL_TIMEOUT_S)
    side.settle()
    control_callgrind(side, "--instr=on")


def control_callgrind(side, action):
    pids = [str(member.process.pid) for member in side.cluster.members]
    subprocess.run(["callgrind_control", action, *pids], capture_output=True, check=True, timeout=CALL_TIMEOUT_S)


def measure_with_callgrind(side, name, requests, directory):
    side.load(name, requests // 10)
    control_callgrind(side, "--zero")
    count = side.load(name, requests)
    control_callgrind(side, "--dump")
    figures = collections.Counter()
    for number, member in enumerate([side.leader, *side.cluster.others(side.leader)]):
        dump, = side.cluster.directory.glob(f"{member.name}.callgrind.*")
        total = int(re.search(rb"^totals: (\d+)", dump.read_bytes(), re.MULTILINE)[1])
        shutil.move(dump, directory / f"callgrind.{side.name}.{name}.{f'follower{number}' if number else 'leader'}")
        for part in ("", "on both followers" if number else "on the leader"):
            figures["instructions under callgrind", part] += total / count
    return figures


def choose_events():
    """Returns the events that perf can count here, each with its figure and part."""
    events = {INSTRUCTIONS: ("instructions", "")} if can_count(INSTRUCTIONS) else {}
    if can_count(ALL_CALLS):
        listed = subprocess.run(["perf", "list", "--raw-dump", "tracepoint"], capture_output=True, text=True, check=False).stdout.split()
        events[ALL_CALLS] = ("system calls", "")
        events.update({event: ("system calls", call) for call in SYSTEM_CALLS if (event := f"syscalls:sys_enter_{call}") in listed})
    else:
        print("No system calls are counted: install linux-perf, and run this as root.")
    return events


def profile(sides, options):
    """Returns for each side its figures: {load: {figure: {part: value}}}. The part "" is the whole."""
    profiles = {side: {name: {} for name in options.only} for side in sides}

    def measure_all(chosen, label, measure):
        for name in options.only:
            for side, (figures,) in zip(chosen, take_turns(chosen, 1, f"{name}, {label}", lambda side: measure(side, name))):
                for (figure, part), value in figures.items():
                    if value or not part:
                        profiles[side][name].setdefault(figure, {})[part] = float(f"{value:.4g}")

    if any(name.startswith("random") for name in options.only):
        take_turns(sides, 1, "loading the keys", lambda side: side.fill(value_bytes=VALUE_BYTES))
    measure_all(sides, "threads", lambda side, name: measure_threads(side, name, options.requests))
    events = {} if options.quick else choose_events()
    if events:
        measure_all(sides, "perf", lambda side, name: measure_events(side, name, options.requests, events))
    if INSTRUCTIONS not in events and not options.quick:
        require("valgrind", "callgrind_control")
        directory = pathlib.Path("build/bench")
        directory.mkdir(parents=True, exist_ok=True)
        keels = [side for side in sides if side.is_keel]
        take_turns(keels, 1, "restarting under callgrind", restart_under_callgrind)
        measure_all(keels, "callgrind", lambda side, name: measure_with_callgrind(side, name, int(options.requests * CALLGRIND_SHARE), directory))
    return list(profiles.values())


def print_profiles(profiles, names, checks):
    """Returns the checked figures that have grown too much. Parts below 1% of their figure are left out."""
    grown = []
    for load, figures in profiles[0].items():
        print_heading(f"{load}: all members, for each operation", [types.SimpleNamespace(name=name) for name in names])
        for figure in figures:
            columns = [each.get(load, {}).get(figure, {}) for each in profiles]
            goal = f"ratio <= {GROWTH_MAX}" if checks and figure in CHECKED else ""
            if print_row(figure, [column.get("", math.nan) for column in columns], goal):
                grown.append(f"{figure} of {load}")
            parts = {part for column in columns for part, value in column.items() if part and value > column[""] / 100}
            for part in sorted(parts, key=lambda part: (not part.startswith("on "), -columns[0].get(part, 0))):
                print_row(f"  {part}", [column.get(part, math.nan) for column in columns])
    return grown


def parse_options():
    parser = make_parser(__doc__, LOADS, peer="")
    parser.epilog = "Sections: " + ", ".join(LOADS)
    parser.add_argument("--requests", type=int, default=100_000, help="number of operations of the fastest loads")
    parser.add_argument("--keys", type=int, default=200_000, help="number of random keys")
    parser.add_argument("--quick", action="store_true", help="leave out system calls and instructions")
    parser.add_argument("--check", action="store_true", help="compare with the figures of the last release")
    parser.add_argument("--record", action="store_true", help="keep the figures as those of the last release")
    parser.add_argument("--figures", type=pathlib.Path, default=pathlib.Path(__file__).with_name("release_figures.json"))
    options = parser.parse_args()
    if min(options.requests, options.keys) <= 0:
        parser.error("--requests and --keys must be above 0")
    if options.check and options.peer:
        parser.error("--check compares with the last release, so leave out --peer")
    try:
        options.kept = json.loads(options.figures.read_text(encoding="utf-8")) if options.figures.exists() else {"loads": {}}
        missing = [name for name in options.only if name not in options.kept["loads"]]
    except (OSError, ValueError, LookupError, TypeError) as error:
        parser.error(f"cannot read the figures in {options.figures} ({error}): choose another --figures")
    if options.check and missing:
        parser.error(f"{options.figures} has no figures for {', '.join(missing)}: make them with --profile --record")
    return options


def main():
    options = parse_options()
    programs = find_programs(options)
    require("h2load")
    settings = {"version": read_version(options.server), "machine": describe_machine(), "requests": options.requests, "keys": options.keys}
    kept = options.kept
    with start_sides(programs, options.client, options.keys, ProfiledSide) as sides:
        profiles, names = profile(sides, options), [side.name for side in sides]
    if options.check:
        for name, value in settings.items():
            if kept.get(name) != value:
                print(f"{name}: {value} now, {kept.get(name)} for the release")
        profiles, names = [*profiles, kept["loads"]], [*names, "release"]
    grown = print_profiles(profiles, names, options.check)
    if options.record:
        text = json.dumps({**settings, "loads": {**kept["loads"], **profiles[0]}}, indent=1, ensure_ascii=False)
        options.figures.write_text(re.sub(r'\n {4}|\n {3}(?=})', " ", text) + "\n", encoding="utf-8")  # a line for each figure
        show_progress(f"wrote {options.figures}")
    if grown:
        sys.exit(f"bench: more than {GROWTH_MAX} times the last release: {', '.join(grown)}")


if __name__ == "__main__":
    run_main(main)
