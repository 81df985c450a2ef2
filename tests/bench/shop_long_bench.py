"""Compares Keel with PostgreSQL in a shop with a million orders, for long enough to reach compactions.

The stores are those of `./run bench --shop`, and only one of them runs at a time. Each user has 20 orders, which lie far apart.
Each caller has a client of its own, and waits for a reply before its next call. Reads go to random rows. These parts run:

  writes  new orders and changes of a status, half each
  reads   gets, and pages of a user's newest 20 orders
  python  the same reads from Python, with Keel's library and with psycopg; each caller is a process. It also reads pages
          of 4,000 invoices, which have a time, an enum, a decimal and a list, as dataclasses and as Pydantic models
  cold    the same reads from Go after a restart, with little memory for each server and its page cache
  slow    the same as cold, on a disk that delays each read

The memory limit and the slow disk need root. The result is printed as Markdown. Its CPU time is that of all three servers, and
its reads and writes are those of the whole disk, so the machine should be idle. A million orders need about 15 GB in $TMPDIR.
"""

import contextlib
import json
import math
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time

from tests.bench.data_side import describe_machine, require, run_main, show_progress
from tests.bench.limits import copy_to_slow_disk, drop_from_cache, limit_memory, run_tool, size_on_disk
from tests.bench.report import format_number
from tests.bench.shop_bench import FILL_CALLERS, Postgres, build_client, fetch_postgres, make_parser
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.fetch import fetch_from_pypi
from tests.support.settings import ROOT

PARTS = ("writes", "reads", "python", "cold", "slow")
READS = {"get": "get an order", "page": "a user's newest 20 orders"}
PYTHON_READS = {**READS, "invoices": "20 invoices as dataclasses", "models": "20 invoices as Pydantic models"}
FIGURES = {
    "p50_ms": "p50, ms",
    "p99_ms": "p99, ms",
    "p999_ms": "p99.9, ms",
    "server_us": "servers' CPU, µs",
    "client_us": "client's CPU, µs",
    "written_kb": "written, KB",
    "disk_reads": "disk reads",
}
PYTHON_CALLER = (sys.executable, "-B", pathlib.Path(__file__).with_name("shop_python.py"))
PYTHON_CALLERS = 4
ORDERS_MIN, CALLERS_MAX = 20, 90  # A user has 20 orders, and PostgreSQL accepts 100 connections.
IMPORTS_A_SECOND_MIN = 500
# This limits a start or a stop of a server, and the time by which a load may be late.
STEP_S_MAX = 300
SETTLE_S_MAX = 30
SECTOR_BYTES = 512


class Keel:
    """Three members, with the interface of `LongPostgres`."""

    name = "Keel"

    def __init__(self, program):
        self.program = program
        self.cluster = None
        self.address = None
        self.processes = []

    @contextlib.contextmanager
    def serve(self, folder, runners=((), (), ())):
        with Cluster(self.program, starts=False) as self.cluster:
            members = self.cluster.members
            # The data contains the members' addresses, so they must stay the same.
            urls_path = folder / "urls.json"
            if not urls_path.exists():
                urls_path.write_text(json.dumps([[member.client_url, member.peer_url] for member in members]))
            for member, (client_url, peer_url) in zip(members, json.loads(urls_path.read_text())):
                member.client_url, member.peer_url, member.listen_peer_url = client_url, peer_url, peer_url
            for member, runner in zip(members, runners):
                member.data_dir, member.runner = folder / member.name, runner
                member.start()
            self.address = ",".join(member.client_url for member in members)
            self.processes = [member.process for member in members]
            wait_for("Keel is healthy", lambda: has_ended(self) or all(member.is_healthy() for member in members), STEP_S_MAX)
            if has_ended(self):
                raise RuntimeError("a member of Keel has ended")
            yield
            for member in members:
                member.stop(STEP_S_MAX)

    def finish_import(self):
        """Keel needs no maintenance."""

    @contextlib.contextmanager
    def report_background_work(self, report):
        folder = self.cluster.members[0].data_dir
        before = set(folder.rglob("*.ldb"))
        yield
        replaced = before - set(folder.rglob("*.ldb"))
        report(f"During the writes, LevelDB's compactions replaced {len(replaced)} of the {len(before)} SSTables of a member.")


class LongPostgres(Postgres):
    """Adds the steps that only the long run needs."""

    def finish_import(self):
        self.query("VACUUM ANALYZE")

    @contextlib.contextmanager
    def report_background_work(self, report):
        before = self.log("primary")
        yield
        count = self.log("primary").removeprefix(before).count("checkpoint starting")
        report(f"During the writes, PostgreSQL's primary began {count} checkpoint{'' if count == 1 else 's'}.")


def has_ended(store):
    return any(process.poll() is not None for process in store.processes)


def server_cpu_s(store):
    """Includes the children of the servers, whether they still run or have ended."""
    servers, ticks = {process.pid for process in store.processes}, 0
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            fields = pathlib.Path(f"/proc/{pid}/stat").read_bytes().rsplit(b") ", 1)[1].split()
            if int(pid) in servers or int(fields[1]) in servers:
                ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def disk_counters(folder):
    """Returns the reads and the written bytes of a folder's disk, or NaN if it has none.

    The counters of a process would not do: they count a whole folio of the page cache when one of its blocks changes."""
    os.sync()
    device = folder.stat().st_dev
    path = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    if not path.exists():
        return math.nan, math.nan
    fields = path.read_text(encoding="ascii").split()
    return int(fields[0]), int(fields[6]) * SECTOR_BYTES


def settle(store, seconds_max):
    """Waits until the servers use less than a tenth of a core, so that a load does not pay for the one before it."""
    pause_s, end = 0.5, time.monotonic() + seconds_max
    while time.monotonic() + pause_s < end:
        before = server_cpu_s(store)
        time.sleep(pause_s)
        if server_cpu_s(store) - before < pause_s / 10:
            return


@contextlib.contextmanager
def start_caller(command, seconds_max, environment):
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment) as process:
        watchdog = threading.Timer(seconds_max, process.kill)
        watchdog.start()
        try:
            yield process
            process.communicate()
        finally:
            watchdog.cancel()
            process.kill()


def read_line(process):
    line = process.stdout.readline()
    if not line:
        raise RuntimeError(f"the load has ended with status {process.wait()}")
    return line


class Run:
    """Runs the parts for one store after the other, and collects the figures."""

    def __init__(self, options):
        self.options = options
        self.results = {}  # for the label of each load: for the name of each store, its figures
        self.notes = []
        self.environment = dict(os.environ, PYTHONPATH=os.pathsep.join(map(str, find_python_packages(options))))
        self.has_failed = False
        self.parts = [part for part in PARTS if part in options.only]
        self.limits_memory = bool({"cold", "slow"} & set(self.parts)) and options.memory_mib > 0 and can_limit_memory()
        if not self.limits_memory and {"cold", "slow"} & set(self.parts):
            self.note("The servers had no memory limit, which needs root and cgroups. Reads from the disk only began with an empty page cache.")
        if "slow" in self.parts and not (os.geteuid() == 0 and os.path.exists("/dev/fuse") and os.path.exists("/dev/loop-control")):
            self.parts.remove("slow")
            self.note("The slow disk was skipped: it needs root, FUSE and a loop device.")

    def note(self, sentence):
        show_progress(sentence)
        self.notes.append(sentence)

    @contextlib.contextmanager
    def attempt(self, store, step):
        """A step that fails does not stop the others."""
        try:
            yield
        except (AssertionError, OSError, RuntimeError, subprocess.SubprocessError) as error:
            self.has_failed = True
            self.note(f"{store.name} has failed in {step}: {error}")

    def fill(self, store, folder):
        """Imports the orders into the folder, or copies those of an earlier run."""
        rows = self.options.rows
        kept = self.options.keep and self.options.keep / f"{store.name.lower()}-{rows}"
        if kept and kept.exists():
            show_progress(f"{store.name}: copying {kept}")
            run_tool("cp", "--archive", f"{kept}/.", folder)
            return
        show_progress(f"{store.name}: importing {rows:,} orders")
        with store.serve(folder):
            subprocess.run([self.options.client, f"-address={store.address}", f"-rows={rows}", "-load=fill", f"-callers={FILL_CALLERS}"],
                           check=True, timeout=STEP_S_MAX + rows / IMPORTS_A_SECOND_MIN)
            store.finish_import()
            settle(store, SETTLE_S_MAX)
        if kept:
            kept.parent.mkdir(parents=True, exist_ok=True)
            with tempfile.TemporaryDirectory(dir=kept.parent) as incomplete:
                run_tool("cp", "--archive", folder, f"{incomplete}/copy")
                os.rename(f"{incomplete}/copy", kept)

    def measure(self, store, folder, label, load, *, seconds, in_python=False):
        options = self.options
        flags = [f"-address={store.address}", f"-rows={options.rows}", f"-load={load}", f"-duration={seconds:f}s", f"-warm-up={options.seconds / 3:f}s"]
        if in_python:
            commands = [[*PYTHON_CALLER, *flags]] * PYTHON_CALLERS
        else:
            commands = [[options.client, f"-callers={options.callers}", *flags]]
        label = f"{label}, {PYTHON_CALLERS if in_python else options.callers} callers"
        show_progress(f"{store.name}: {label}")
        settle(store, min(SETTLE_S_MAX, options.seconds))
        with contextlib.ExitStack() as stack:
            callers = [stack.enter_context(start_caller(command, options.seconds + seconds + STEP_S_MAX, self.environment)) for command in commands]
            for caller in callers:
                read_line(caller)
            (reads_before, written_before), cpu_before = disk_counters(folder), server_cpu_s(store)
            for caller in callers:
                os.write(caller.stdin.fileno(), b"\n")
            lines = [read_line(caller) for caller in callers]
            cpu_s, (reads, written) = server_cpu_s(store) - cpu_before, disk_counters(folder)
        if has_ended(store):
            raise RuntimeError("a server has ended, perhaps for lack of memory")
        figures = summarize([json.loads(line) for line in lines], cpu_s=cpu_s, reads=reads - reads_before, written_bytes=written - written_before)
        self.results.setdefault(label, {})[store.name] = figures
        show_progress(f"  {format_number(figures['rate'])} a second; " + "; ".join(f"{text} {format_number(figures[name])}" for name, text in FIGURES.items()))

    def write(self, store, folder):
        with store.report_background_work(self.note):
            self.measure(store, folder, "new orders and changes of a status", "mix", seconds=self.options.write_seconds)

    def read(self, store, folder, condition=""):
        for load in self.options.reads:
            if load in READS:
                self.measure(store, folder, READS[load] + condition, load, seconds=self.options.seconds)

    def read_from_python(self, store, folder):
        subprocess.run([*PYTHON_CALLER, f"-address={store.address}", f"-rows={self.options.rows}", "-load=fill"],
                       env=self.environment, check=True, timeout=STEP_S_MAX)
        for load in self.options.reads:
            self.measure(store, folder, f"{PYTHON_READS[load]}, from Python", load, seconds=self.options.seconds, in_python=True)

    def read_from_disk(self, store, folder, condition):
        show_progress(f"{store.name}: starting with an empty page cache")
        size_bytes = self.options.memory_mib << 20 if self.limits_memory else 0
        condition = (f", {self.options.memory_mib} MiB of memory" if self.limits_memory else ", empty page cache") + condition
        with contextlib.ExitStack() as stack:
            runners = [stack.enter_context(limit_memory(f"server{number}", size_bytes)) for number in range(3)]
            # A cgroup does not count the pages that another one has read.
            drop_from_cache(folder.rglob("*"))
            with store.serve(folder, runners):
                self.read(store, folder, condition)

    def run_store(self, store):
        with self.attempt(store, "its start or stop"), tempfile.TemporaryDirectory(prefix="keel-shop-") as name:
            folder = pathlib.Path(name)
            self.fill(store, folder)
            in_memory = {"writes": lambda: self.write(store, folder),
                         "reads": lambda: self.read(store, folder),
                         "python": lambda: self.read_from_python(store, folder)}
            if parts := [part for part in self.parts if part in in_memory]:
                with store.serve(folder):
                    for part in parts:
                        with self.attempt(store, f"the part {part}"):
                            in_memory[part]()
                    settle(store, min(SETTLE_S_MAX, self.options.write_seconds))
            self.note(f"A server of {store.name} had {size_on_disk(folder) // 3 >> 20:,} MiB on its disk, with its log.")
            if "cold" in self.parts:
                with self.attempt(store, "the part cold"):
                    self.read_from_disk(store, folder, "")
            if "slow" in self.parts:
                show_progress(f"{store.name}: copying the data to the slow disk")
                with self.attempt(store, "the part slow"), copy_to_slow_disk(folder, self.options.slow_reads, self.options.read_us) as copy:
                    self.read_from_disk(store, copy, f", {self.options.read_us / 1000:g} ms for each disk read")


def find_python_packages(options):
    folders = [options.python_library]
    if "python" in options.only:
        folders.append(fetch_from_pypi("pydantic-2", "pydantic==2.*"))
        if options.store != "keel":
            folders.append(fetch_from_pypi("psycopg-3", "psycopg[binary]==3.*"))
    return folders


def can_limit_memory():
    try:
        with limit_memory("trial", 64 << 20) as runner:
            return subprocess.run([*runner, "true"], stdin=subprocess.DEVNULL, capture_output=True, check=False).returncode == 0
    except OSError:
        return False


def summarize(reports, *, cpu_s, reads, written_bytes):
    latencies_ns = sorted(latency for report in reports for latency in report["latencies_ns"])
    count = len(latencies_ns)
    return {
        "rate": sum(len(report["latencies_ns"]) / report["seconds"] for report in reports),
        **{name: latencies_ns[int(count * share)] / 1e6 for name, share in (("p50_ms", 0.5), ("p99_ms", 0.99), ("p999_ms", 0.999))},
        "server_us": cpu_s * 1e6 / count,
        "client_us": sum(report["cpu_s"] for report in reports) * 1e6 / count,
        "written_kb": round(written_bytes / 1000 / count, 1),
        "disk_reads": round(reads / count, 2),
    }


def print_markdown(heading, rows):
    print()
    print("| " + " | ".join(heading) + " |")
    print("|---" * len(heading) + "|")
    for row in rows:
        print("| " + " | ".join(row) + " |")


def print_results(results, names):
    def cells(by_store, figure):
        """Returns the figure of each store, and their ratio if there are two."""
        values = [by_store[name][figure] if name in by_store else math.nan for name in names]
        ratio = values[0] / values[-1] if values[-1] else math.nan
        return [*map(format_number, values), *["-" if math.isnan(ratio) else f"{ratio:.{2 if ratio < 1 else 1}f}"] * (len(names) - 1)]

    def combine(first, second=None, ratio="-"):
        return first + (f" / {second}" if second else "") + (f" ({ratio})" if ratio != "-" else "")

    print_markdown(["load", *(f"{name}, a second" for name in names), *["ratio"] * (len(names) - 1)],
                   ([label, *cells(by_store, "rate")] for label, by_store in results.items()))
    print_markdown([f"for each call: {combine(*names, *['ratio'] * (len(names) - 1))}", *FIGURES.values()],
                   ([label, *(combine(*cells(by_store, figure)) for figure in FIGURES)] for label, by_store in results.items()))


def parse_options():
    parser = make_parser(__doc__)
    parser.add_argument("--slow-reads", default="build/bin/slow-reads")
    parser.add_argument("--python-library", type=pathlib.Path, default=ROOT / "client/python", metavar="FOLDER")
    parser.add_argument("--store", choices=["keel", "postgres"], help="run only this store")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, metavar="PART", help=" ".join(PARTS))
    parser.add_argument("--reads", nargs="+", choices=PYTHON_READS, default=PYTHON_READS, metavar="LOAD", help="get page; from Python also invoices models")
    parser.add_argument("--rows", type=int, default=1_000_000, help="the number of imported orders")
    parser.add_argument("--keep", type=pathlib.Path, metavar="FOLDER",
                        help="keep the imported orders here; later runs with as many rows begin with a copy of them")
    parser.add_argument("--callers", type=int, default=32, help=f"callers in Go; Python has {PYTHON_CALLERS}")
    parser.add_argument("--write-seconds", type=float, default=60, help="length of the writes; from 330 on, PostgreSQL reaches a checkpoint")
    parser.add_argument("--seconds", type=float, default=9, help="length of each load that reads; all loads first warm up for a third of this")
    parser.add_argument("--memory-mib", type=int, default=256, help="memory of each server in the parts cold and slow; 0 is no limit")
    parser.add_argument("--read-us", type=int, default=1000, help="delay of each read on the slow disk")
    options = parser.parse_args()
    if options.rows < ORDERS_MIN or not 1 <= options.callers <= CALLERS_MAX:
        parser.error(f"--rows must be at least {ORDERS_MIN}, and --callers from 1 to {CALLERS_MAX}")
    if min(options.seconds, options.write_seconds, options.read_us) <= 0 or options.memory_mib < 0:
        parser.error("--seconds, --write-seconds and --read-us must be above 0, and --memory-mib at least 0")
    return options


def main():
    options = parse_options()
    options.client = options.client or build_client()
    run = Run(options)
    require(options.client, *[options.slow_reads] * ("slow" in run.parts))
    stores, title = [], f"{options.rows:,} orders; {describe_machine()}"
    if options.store != "postgres":
        require(options.server)
        stores.append(Keel(options.server))
    if options.store != "keel":
        programs = (options.postgres or fetch_postgres()).resolve()
        require(programs / "postgres")
        stores.append(LongPostgres(programs))
        title += f"; PostgreSQL {run_tool(str(programs / 'postgres'), '--version').split()[2]}"
    try:
        for store in stores:
            run.run_store(store)
    finally:
        print(f"\n{title}")
        print_results(run.results, [store.name for store in stores])
        print("", *run.notes, sep="\n")
    sys.exit(int(run.has_failed))


if __name__ == "__main__":
    run_main(main)
