"""The common part of the benchmarks that compare servers: a cluster of each, the loads of data-load, and their costs."""

import argparse
import contextlib
import ctypes
import json
import mmap
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import grpc
from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster, field
from tests.support.ports import free_ports
from tests.support.repeating import repeating
from tests.system.conformance import newest

KEY_BYTES = len("/registry/pods/ns123/p000000456")
PUT_BYTES = KEY_BYTES + 1024
BULK = {"batch": 100, "in_flight": 8}
ETCD_QUOTA_BYTES = 64 << 30
CALL_TIMEOUT_S = 300
ATTEMPTS_MAX = 10
# A load with a fixed number of calls fails if it is slower than this.
PUTS_PER_SECOND_MIN = 200
COMPACTION_INTERVAL_S = 5
SETTLE_S_MAX = 30
IDLE_CPU_SHARE = 0.1
IDLE_BYTES_PER_SECOND = 256 << 10
BEGAN = time.monotonic()


def show_progress(text):
    minutes, seconds = divmod(int(time.monotonic() - BEGAN), 60)
    print(f"  [{minutes}:{seconds:02}] {text}", file=sys.stderr, flush=True)


@contextlib.contextmanager
def start_client(program, url, **flags):
    """Runs data-load until the end of the block."""
    command = [program, f"--url={url}", *(f"--{name}={value}" for name, value in flags.items())]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


def run_client(program, url, **flags):
    with start_client(program, url, **flags) as process:
        return await_result(process, flags["seconds"])


def await_result(process, seconds):
    output = process.communicate(timeout=seconds + CALL_TIMEOUT_S)[0]
    if process.returncode != 0:
        sys.exit(f"bench: this load failed: {' '.join(process.args)}")
    return parse_result(output)


def parse_result(output):
    """Returns the measurements of data-load, with `rate` in operations per second. `client_percent` is the part of
    the time in which the client's only thread was busy: no server can take it beyond 100."""
    result = argparse.Namespace(**json.loads(output))
    result.rate = 1e6 * getattr(result, "count", 0) / result.elapsed_us
    result.client_percent = 100 * getattr(result, "client_cpu_us", 0) / result.elapsed_us
    if result.retries:
        show_progress(f"the client had to repeat {result.retries} calls")
    return result


def read_proc_number(member, file, name):
    text = pathlib.Path(f"/proc/{member.process.pid}/{file}").read_text(encoding="utf-8")
    return int(re.search(rf"^{name}:\s+(\d+)", text, re.MULTILINE)[1])


def is_etcd(program):
    return subprocess.run([program, "--version"], capture_output=True, check=False).stdout.startswith(b"etcd")


@contextlib.contextmanager
def locked_in_memory(paths):
    """Keeps the files in the kernel's cache until the end of the block. Raises OSError if that is not possible."""
    available_kib = int(re.search(r"MemAvailable:\s+(\d+)", pathlib.Path("/proc/meminfo").read_text(encoding="utf-8"))[1])
    size_bytes = sum(path.stat().st_size for path in paths)
    if size_bytes > 0.8 * 1024 * available_kib:
        raise OSError(f"{size_bytes / 1e9:.1f} GB of files do not fit into the free memory")
    # Python's mmap can neither lock a mapping nor tell the address of a read-only one.
    libc = ctypes.CDLL(None, use_errno=True)
    libc.mmap.restype = ctypes.c_void_p
    with contextlib.ExitStack() as mappings:
        for path in paths:
            with open(path, "rb") as file:
                size = ctypes.c_size_t(os.fstat(file.fileno()).st_size)
                if size.value == 0:
                    continue
                address = ctypes.c_void_p(libc.mmap(None, size, mmap.PROT_READ, mmap.MAP_SHARED, file.fileno(), ctypes.c_long(0)))
            mappings.callback(libc.munmap, address, size)
            if libc.mlock(address, size) != 0:
                raise OSError(f"cannot lock {path}: {os.strerror(ctypes.get_errno())}; see `ulimit -l`")
        yield


class Side:
    """A cluster that is stopped (SIGSTOP) except during its turns. `with` starts and removes it."""

    def __init__(self, program, client, keys, nodes=3):
        self.client = client
        self.keys = keys
        self.name = pathlib.Path(program).name
        quota = [f"--quota-backend-bytes={ETCD_QUOTA_BYTES}"] if is_etcd(program) else []
        self.cluster = Cluster(program, nodes, extra=["--auto-compaction-retention=0", *quota])
        self.leader = None
        self.compacted = 0

    def __enter__(self):
        self.cluster.__enter__()
        self.signal(signal.SIGSTOP)
        return self

    def __exit__(self, kind, error, trace):
        self.cluster.__exit__(None if kind is KeyboardInterrupt else kind, error, trace)

    def signal(self, number):
        for member in self.cluster.running():
            member.process.send_signal(number)

    @contextlib.contextmanager
    def turn(self, label):
        show_progress(f"{self.name}: {label}")
        self.signal(signal.SIGCONT)
        # The members may elect a new leader after the pause.
        for member in self.cluster.members:
            wait_for("a write after the pause", lambda m=member: m.put("warm", "x"), 120)
        self.leader = self.cluster.leader()
        yield
        self.signal(signal.SIGSTOP)

    def start(self, mode, member=None, **flags):
        return start_client(self.client, (member or self.leader).client_url, mode=mode, keys=self.keys, **flags)

    def run(self, mode, **flags):
        """Adds `cpu_us`, the CPU time of all members for each put or get, to the measurements."""
        before_s = self.cluster.cpu_s()
        result = run_client(self.client, self.leader.client_url, mode=mode, keys=self.keys, **flags)
        result.cpu_us = 1e6 * (self.cluster.cpu_s() - before_s) / getattr(result, "count", 1)
        return result

    def create_keys(self, first, end, **flags):
        result = self.run("put", first=first, count=end - first, seconds=60 + (end - first) / PUTS_PER_SECOND_MIN, **flags)
        if result.count != end - first:
            sys.exit(f"bench: {self.name} took fewer than {PUTS_PER_SECOND_MIN} puts a second")
        return result

    def fill(self, **flags):
        """Creates all keys in their order, by transactions. Returns the keys per second."""
        step, elapsed_us = max(self.keys // 10, 100_000), 0
        for first in range(0, self.keys, step):
            end = min(first + step, self.keys)
            result = self.create_keys(first, end, order="sorted", **BULK, **flags)
            elapsed_us += result.elapsed_us
            show_progress(f"{self.name}: {end:,} of {self.keys:,} keys, {result.rate:,.0f} a second")
        return 1e6 * self.keys / elapsed_us

    def call(self, path, request):
        """Repeats the call if an election interrupts it, which happens to an overloaded cluster."""
        for _ in range(ATTEMPTS_MAX - 1):
            try:
                return self.leader.call(path, request, CALL_TIMEOUT_S)
            except grpc.RpcError as error:
                if error.code() == grpc.StatusCode.OUT_OF_RANGE:
                    return b""  # an earlier attempt of a compaction has succeeded
                if error.code() != grpc.StatusCode.UNAVAILABLE:
                    raise
                time.sleep(1)
        return self.leader.call(path, request, CALL_TIMEOUT_S)

    def revision(self):
        reply = self.call("/etcdserverpb.KV/Range", field(1, b"warm"))
        return rpc.RangeResponse.FromString(reply).header.revision

    def compact(self, revision, physical=False):
        if revision > self.compacted:
            request = rpc.CompactionRequest(revision=revision, physical=physical)
            self.call("/etcdserverpb.KV/Compact", request.SerializeToString())
            self.compacted = revision

    def written_bytes(self):
        """Returns the bytes that an average member has written to its disk."""
        members = self.cluster.members
        return sum(read_proc_number(member, "io", "write_bytes") for member in members) / len(members)

    def memory_bytes(self, name="VmRSS"):
        """Returns a figure of /proc/PID/status for the member that has the largest."""
        return 1024 * max(read_proc_number(member, "status", name) for member in self.cluster.members)

    def files(self):
        return [path for path in self.leader.data_dir.rglob("*") if path.is_file()]

    def cache_files(self):
        """Reads the leader's files, because some machines drop the cached pages of a side while it waits for its turn."""
        buffer = bytearray(1 << 20)
        for path in self.files():
            with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
                while file.readinto(buffer):
                    pass

    def disk_bytes(self):
        """Returns the size of the leader's files. Unlike a sum of sizes, du counts a hard link once."""
        listing = subprocess.run(["du", "-sk", self.leader.data_dir], capture_output=True, check=False).stdout
        return 1024 * int(listing.split()[0])

    def settle(self, step_s=1):
        """Waits for the work that the members have put off, so that it counts for the load that caused it."""
        for _ in range(int(SETTLE_S_MAX / step_s)):
            cpu_s, written_bytes = self.cluster.cpu_s(), self.written_bytes()
            time.sleep(step_s)
            if (self.cluster.cpu_s() - cpu_s < IDLE_CPU_SHARE * step_s
                    and self.written_bytes() - written_bytes < IDLE_BYTES_PER_SECOND * step_s):
                return
        show_progress(f"{self.name} is still busy {SETTLE_S_MAX} s after the load")


class History:
    """Keeps the history of a side's last seconds under load. Time in which the side waits does not count."""

    def __init__(self, side, seconds):
        self.side = side
        self.kept_s = seconds
        self.loaded_s = 0
        self.revisions = []  # (seconds under load, revision)

    def overwrite(self, **flags):
        began = time.monotonic()
        written_bytes = self.side.written_bytes()
        with repeating(lambda: self.compact(self.loaded_s + time.monotonic() - began), COMPACTION_INTERVAL_S):
            result = self.side.run("put", **flags)
        result.written_bytes = self.side.written_bytes() - written_bytes
        result.disk_bytes = self.side.disk_bytes()
        self.loaded_s += time.monotonic() - began
        return result

    def compact(self, now_s):
        self.revisions.append((now_s, self.side.revision()))
        self.side.compact(max((revision for at_s, revision in self.revisions if at_s <= now_s - self.kept_s), default=0))


def name_sides(sides, programs):
    """Gives each side the name of its program, with its folder if an earlier program has the same name. Returns the sides."""
    paths = [pathlib.Path(program) for program in programs]
    for number, (side, path) in enumerate(zip(sides, paths)):
        is_taken = path.name in [earlier.name for earlier in paths[:number]]
        side.name = f"{path.parent.name}/{path.name}" if is_taken else path.name
    return sides


@contextlib.contextmanager
def start_sides(programs, client, keys, make=Side):
    with contextlib.ExitStack() as stack:
        sides = [stack.enter_context(make(program, client, keys)) for program in programs]
        yield name_sides(sides, programs)


def take_turns(sides, rounds, label, measure):
    """Calls `measure(side)` `rounds` times for each side, and returns a list of results for each side."""
    results = {side: [] for side in sides}
    for number in range(rounds):
        for side in sides if number % 2 == 0 else sides[::-1]:
            with side.turn(label + (f", round {number + 1}/{rounds}" if rounds > 1 else "")):
                results[side].append(measure(side))
    return list(results.values())


def make_parser(description, sections):
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--peer", nargs="*", default=["etcd"], metavar="PROGRAM",
                        help="the servers to compare with: etcd (builds the current release), paths of an etcd or a keeld, or none")
    parser.add_argument("--client", default="build/bin/data-load")
    parser.add_argument("--only", nargs="+", choices=sections, default=sections, metavar="SECTION")
    parser.add_argument("--directory", type=pathlib.Path, help="where the members keep their data; not a tmpfs")
    return parser


def build_etcd():
    show_progress("building the current etcd")
    tools = pathlib.Path("build/newest").resolve()
    program, release = newest.etcd(newest.Go(tools), tools)
    print(release)
    return program


def find_programs(options):
    """Acts on the options of `make_parser`, and returns the server of each side."""
    if options.directory:
        free_ports(1)  # reserves a block of ports in the usual directory, where other tests see it
        options.directory.mkdir(parents=True, exist_ok=True)
        tempfile.tempdir = str(options.directory.resolve())
    programs = [options.server, *(build_etcd() if peer == "etcd" else peer for peer in options.peer)]
    require(*programs)
    return programs


def describe_machine():
    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8"))
    return f"{len(os.sched_getaffinity(0))} cores, {model[1] if model else os.uname().machine}"


def require(*programs):
    for program in programs:
        if shutil.which(program) is None:
            sys.exit(f"bench: cannot find the program {program}")


def run_main(main):
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except KeyboardInterrupt:
        show_progress("interrupted; the servers and their data are removed")
        sys.exit(130)
