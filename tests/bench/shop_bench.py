"""Compares tables and queues with PostgreSQL, in the everyday tasks of a shop. Keel is called through its Go library.

Three members of Keel run beside a PostgreSQL with two standbys, one of which must have synced each commit. PostgreSQL does a little
less than Keel: it reads at its primary without asking a majority, and its order numbers may have gaps. Both run on this machine with
their default settings, and take turns. The table shows medians, and only the ratios mean something.

An order has 300 bytes, and is indexed by its user and its status. The shop begins with 20 orders for each of 200 users.
With --aged, a second cluster of Keel first gets that many further orders and finished tasks, and is compared with the young one.

These runs are too short to reach a compaction or a checkpoint. `./run bench --shop --long` runs for longer.
"""

import argparse
import contextlib
import json
import os
import pathlib
import pwd
import shutil
import signal
import subprocess
import sys
import tempfile

from tests.bench.data_side import describe_machine, require, run_main, show_progress
from tests.bench.report import medians, print_heading, print_row
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.fetch import fetch
from tests.support.ports import free_ports
from tests.support.settings import TOOLS

# For each load of the program in shop/: its label and its callers. Those that add orders come last, so that the others
# see a store of a known size.
LOADS = {
    "page": ("a user's newest 20 orders", 32),
    "status": ("change an order's status", 32),
    "queue": ("enqueue, claim and finish", 32),
    "orders": ("orders of 1,000 products", 64),
    "hot": ("orders of one product", 64),
}
FILL_CALLERS = 8
CONDA_PACKAGE = "postgresql=18"


class Postgres:
    """A primary with two standbys."""

    name = "PostgreSQL"
    SERVERS = ("primary", "standby1", "standby2")
    START_OR_STOP_S_MAX = 300

    def __init__(self, programs):
        self.programs = programs
        self.ports = free_ports(3)
        self.address = f"postgres://shop@127.0.0.1:{self.ports[0]}/postgres?sslmode=disable"
        # PostgreSQL refuses to run as root.
        self.user = pwd.getpwnam("nobody") if os.geteuid() == 0 else None
        self.folder = None
        self.processes = []

    @contextlib.contextmanager
    def serve(self, folder, runners=((), (), ())):
        """Runs the servers with the data in a folder, which may be empty. A runner is a command that starts a server."""
        self.folder, self.processes = folder, []
        if self.user:
            os.chown(folder, self.user.pw_uid, self.user.pw_gid)
        with contextlib.ExitStack() as stack:
            for name, port, runner in zip(self.SERVERS, self.ports, runners):
                if not (folder / name).exists():
                    self.create(name)
                self.start(stack, name, port, runner)
            wait_for("both standbys of PostgreSQL count for commits",
                     lambda: self.query("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'") == "2")
            yield
            for process in self.processes:
                process.send_signal(signal.SIGINT)
                process.wait(self.START_OR_STOP_S_MAX)

    def command(self, program, *arguments):
        as_user = ["setpriv", f"--reuid={self.user.pw_uid}", f"--regid={self.user.pw_gid}", "--clear-groups"] if self.user else []
        return [*as_user, self.programs / program, *arguments]

    def run(self, *command):
        return subprocess.run(self.command(*command), cwd=self.folder, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                              check=True).stdout.strip()

    def query(self, statement):
        return self.run("psql", "--no-psqlrc", "--tuples-only", f"--command={statement}", self.address)

    def log(self, name):
        return (self.folder / f"{name}.log").read_text(encoding="utf-8")

    def create(self, name):
        if name == "primary":
            self.run("initdb", f"--pgdata={name}", "--username=shop", "--auth=trust", "--no-locale")
        else:
            self.run("pg_basebackup", f"--dbname={self.address}", f"--pgdata={name}", "--write-recovery-conf", "--checkpoint=fast")

    def start(self, stack, name, port, runner):
        command = self.command("postgres", "-D", name, f"--port={port}", "--listen_addresses=127.0.0.1", "--unix_socket_directories=",
                               "--synchronous_standby_names=ANY 1 (*)", f"--primary_conninfo={self.address}")
        with open(self.folder / f"{name}.log", "wb") as log:
            server = stack.enter_context(subprocess.Popen([*runner, *command], cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        stack.callback(server.wait)  # After Ctrl-C, Popen would not wait.
        stack.callback(server.send_signal, signal.SIGQUIT)
        self.processes.append(server)
        wait_for("PostgreSQL is ready", lambda: server.poll() is not None or "database system is ready to accept" in self.log(name), self.START_OR_STOP_S_MAX)
        if server.poll() is not None:
            raise RuntimeError(f"PostgreSQL has ended:\n{self.log(name)}")


class Side:
    """A store that the constructor fills."""

    def __init__(self, name, client, address, aged=0):
        self.name = name
        self.command = [client, f"-address={address}", f"-aged={aged}"]
        show_progress(f"filling {name}")
        self.call("-load=fill", f"-callers={FILL_CALLERS}")

    def call(self, *flags):
        result = subprocess.run([*self.command, *flags], stdout=subprocess.PIPE, check=False)
        if result.returncode != 0:
            raise RuntimeError(f"{flags[0]} has failed against {self.name}")
        return result.stdout

    def run(self, load, seconds):
        return argparse.Namespace(**json.loads(self.call(f"-load={load}", f"-callers={LOADS[load][1]}", f"-duration={seconds}s")))


def start_keel(stack, name, options, aged=0):
    cluster = stack.enter_context(Cluster(options.server))
    return Side(name, options.client, ",".join(member.client_url for member in cluster.members), aged)


def build_client(name="shop", package="."):
    show_progress("building the loads")
    require("go")
    program = TOOLS / f"{name}-load"
    subprocess.run(["go", "build", "-buildvcs=false", "-o", program, package], cwd=pathlib.Path(__file__).with_name("shop"), check=True,
                   env=dict(os.environ, GOWORK="off"))
    return program


def fetch_postgres():
    def command(folder):
        if shutil.which("micromamba") is None:
            sys.exit("bench: PostgreSQL is missing: install micromamba, which fetches it, or name its programs with --postgres")
        return ["micromamba", "create", "--quiet", "--yes", f"--prefix={folder}", "--channel=conda-forge", CONDA_PACKAGE]
    return fetch(CONDA_PACKAGE.replace("=", "-"), command) / "bin"


def measure(sides, load, options):
    """Returns a list of results for each side."""
    show_progress(LOADS[load][0])
    results = {side: [] for side in sides}
    for number in range(options.rounds):
        for side in sides[::-1] if number % 2 else sides:
            results[side].append(side.run(load, options.seconds))
    return results


def print_table(title, sides, results):
    print_heading(title, sides)
    for load, by_side in results.items():
        label, callers = LOADS[load]
        columns = [by_side[side] for side in sides]
        print_row(f"{label}, {callers} callers: a second", medians(columns, "rate"))
        print_row("  median latency, ms", medians(columns, "p50_ms"))
        print_row("  99th percentile, ms", medians(columns, "p99_ms"))


def make_parser(description):
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--client", help="the program of tests/bench/shop; the default is to build it as build/tools/shop-load")
    parser.add_argument("--postgres", type=pathlib.Path, metavar="FOLDER",
                        help=f"PostgreSQL's programs, such as /usr/lib/postgresql/15/bin; the default is conda-forge's {CONDA_PACKAGE}")
    return parser


def parse_options():
    parser = make_parser(__doc__)
    parser.add_argument("--only", nargs="+", choices=LOADS, default=LOADS, metavar="LOAD", help=" ".join(LOADS))
    parser.add_argument("--aged", type=int, default=0, metavar="N", help="the number of old orders, and of finished tasks")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2.5, help="length of each load in each round")
    options = parser.parse_args()
    if options.rounds < 1 or options.seconds <= 0 or options.aged < 0:
        parser.error("--rounds and --seconds must be above 0, and --aged at least 0")
    return options


def main():
    options = parse_options()
    options.client = options.client or build_client()
    programs = (options.postgres or fetch_postgres()).resolve()
    require(options.server, options.client, programs / "postgres")
    with contextlib.ExitStack() as stack:
        aged = [start_keel(stack, "aged", options, options.aged)] if options.aged else []
        young = start_keel(stack, "keeld", options)
        postgres = Postgres(programs)
        stack.enter_context(postgres.serve(pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="keel-postgres-")))))
        rival = Side("postgres", options.client, postgres.address)
        postgres.query("ANALYZE stock, orders")
        print(f"{describe_machine()}; PostgreSQL {postgres.query('SHOW server_version')}")
        results = {load: measure([young, rival, *aged], load, options) for load in options.only}
    print_table("a young store", [young, rival], results)
    if aged:
        print_table(f"after {options.aged:,} orders and finished tasks", [*aged, young], results)


if __name__ == "__main__":
    run_main(main)
