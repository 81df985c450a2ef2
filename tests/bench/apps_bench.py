#!/usr/bin/python3
"""Compares Keel with etcd as applications use them: etcd's Go client calls all three members, with values of 1 KB.

Both clusters run on this machine and take turns. The table shows medians. Only the ratios mean something.
Each section is one kind of deployment:

  plain     no TLS and no users
  secure    TLS for clients and members, and a user who is not root
  disk      every sync takes 2 ms longer (needs strace)
  distant   the members are 2 ms apart, there and back
"""

import argparse
import contextlib
import json
import pathlib
import shutil
import ssl
import subprocess
import sys

sys.path += [f"{sys.path[0]}/../{folder}" for folder in ("support", "conformance")]

import newest
from cluster import Cluster
from data_side import describe_machine, find_programs, make_parser, require, run_main, show_progress
from distant_side import Relay
from report import medians, print_heading, print_row

SECTIONS = ("plain", "secure", "disk", "distant")
# For each load: its label, and the flags of the program in apps/.
LOADS = {
    "put-1": ("puts, 1 caller", "-load=put"),
    "put-16": ("puts, 16 callers", "-load=put -callers=16"),
    "put-128": ("puts, 128 callers", "-load=put -callers=128"),
    "put-clients": ("puts, 192 separate clients", "-load=put -callers=192 -clients=192"),
    "get-1": ("gets, 1 caller", "-load=get"),
    "get-16": ("gets, 16 callers", "-load=get -callers=16"),
    "get-128": ("gets, 128 callers", "-load=get -callers=128"),
    "get-clients": ("gets, 192 separate clients", "-load=get -callers=192 -clients=192"),
    "update": ("read, then write if unchanged, 128 callers", "-load=update -callers=128"),
    "steady": ("1,000 puts a second", "-load=steady"),
    "hot": ("orders of one product, 64 callers", "-load=hot -callers=64"),
    "lock": ("one lock, 16 callers", "-load=lock -callers=16"),
    "listed": ("puts beside lists of 20 MB, 16 callers", "-load=listed -callers=16"),
    "watched": ("puts with 5,000 watchers, 128 callers", "-load=watched -callers=128"),
}
# With -D the server remains the child process, so the cluster can measure and stop it.
SLOW_SYNCS = "strace -D -f -qq --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_exit=2000"
USERS = ("user add root:root", "user grant-role root root", "user add app:app", "role add app", "user grant-role app app",
         "role grant-permission app readwrite app/ --prefix", "auth enable")


class SelfSignedCluster(Cluster):
    scheme = "https"
    client_flags = ("--insecure-transport=false", "--insecure-skip-tls-verify")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE


class Deployment:
    """A running cluster with 20,000 keys. `stack` stops it."""

    def __init__(self, stack, program, client, section):
        self.name = pathlib.Path(program).name
        if section == "secure":
            self.cluster = SelfSignedCluster(program, starts=False, extra=["--auto-tls", "--peer-auto-tls", "--bcrypt-cost=4"])
        else:
            self.cluster = Cluster(program, starts=False)
        if section == "distant":
            self.add_distance(stack)
        for member in self.cluster.members:
            member.runner = SLOW_SYNCS.split() if section == "disk" else []
        stack.enter_context(self.cluster).start()
        self.command = [client, "-endpoints=" + ",".join(member.client_url for member in self.cluster.members)]
        if section == "secure":
            for command in USERS:
                self.cluster.etcdctl(*command.split()).check_returncode()
            self.command.append("-user=app:app")
        self.run("-load=fill", 0)

    def add_distance(self, stack):
        relay = Relay()
        relay.delay_s = 0.001
        relay.carry_peers(self.cluster)
        stack.callback(relay.close)

    def run(self, flags, seconds):
        before_s = self.cluster.cpu_s()
        done = subprocess.run([*self.command, *flags.split(), f"-duration={seconds}s"], stdout=subprocess.PIPE, check=False)
        if done.returncode != 0:
            sys.exit(f"bench: the load `{flags}` failed against {self.name}")
        result = argparse.Namespace(**json.loads(done.stdout))
        result.rate = result.count / result.elapsed_s
        result.cpu_us = 1e6 * (self.cluster.cpu_s() - before_s) / result.count
        return result


def build_client():
    show_progress("building the loads with the current Go client")
    tools = pathlib.Path("build/newest").resolve()
    go, folder = newest.Go(tools), tools / "apps"
    newest.module_of_its_own(go, folder)
    shutil.copytree(pathlib.Path(sys.path[0], "apps"), folder, dirs_exist_ok=True)
    go.fetch(folder, "get", f"{newest.GO_CLIENT}@latest")
    go.fetch(folder, "get", ".")
    go.build(folder, "apps", ".")
    return str(folder / "apps")


def measure(sides, flags, options):
    """Returns a list of results for each side."""
    results = {side: [] for side in sides}
    for number in range(options.rounds):
        for side in sides[::-1] if number % 2 else sides:
            results[side].append(side.run(flags, options.seconds))
    return list(results.values())


def print_load(name, results):
    label = LOADS[name][0]
    if name == "steady":
        print_row(f"{label}: median latency, ms", medians(results, "p50_ms"), "ratio <= 1")
        print_row("  until the watcher has the event, ms", medians(results, "other_p50_ms"))
    else:
        print_row(f"{label}: a second", medians(results, "rate"), "ratio >= 1")
    print_row("  99th percentile, ms", medians(results, "p99_ms"))
    print_row("  CPU time of all members for each, µs", medians(results, "cpu_us"))


def main():
    parser = make_parser(__doc__, SECTIONS)
    parser.set_defaults(client=None)
    parser.add_argument("--loads", nargs="+", choices=LOADS, default=LOADS, metavar="LOAD", help=" ".join(LOADS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2, help="length of each load in each round")
    options = parser.parse_args()
    if options.rounds < 1 or options.seconds <= 0:
        parser.error("--rounds and --seconds must be above 0")
    require(*["strace"] * ("disk" in options.only))
    options.client = options.client or build_client()
    programs = find_programs(options)
    print(describe_machine())
    for section in options.only:
        with contextlib.ExitStack() as stack:
            sides = [Deployment(stack, program, options.client, section) for program in programs]
            print_heading(section, sides)
            for name in options.loads:
                print_load(name, measure(sides, LOADS[name][1], options))


if __name__ == "__main__":
    run_main(main)
