"""Compares Keel with etcd as applications use them: etcd's Go client calls all three members, with values of 1 KB.

The clusters run on this machine and take turns. The table shows medians, and the ratios of Keel to each --peer. Only the
ratios mean something. If a load fails against a peer, that round is left out. Each section is one kind of deployment:

  plain     no TLS and no users
  secure    TLS for clients and members, and a user who is not root; etcd may fail the lock with "invalid auth token"
  disk      every sync takes 2 ms longer
  distant   the members are 2 ms apart, there and back; a proxy in Python adds that time, and takes some of the CPU

In the load `orders`, 64 buyers want one product. Each order takes an item from the stock, draws a number, and writes the order and
an entry in its buyer's index. Keel does that in one call of keel.api.KV/Txn, and etcd in a retry loop; in the load `hot`, both use
the loop. After each round the client checks the stock, the numbers and the index. `--only plain --loads orders` runs it alone.
"""

import argparse
import contextlib
import json
import pathlib
import re
import shutil
import ssl
import subprocess
import sys

from tests.bench.data_side import describe_machine, find_programs, make_parser, name_sides, require, run_main, show_progress
from tests.bench.report import divide, medians, print_heading, print_row
from tests.support.cluster import Cluster
from tests.support.proxy import proxy_peers
from tests.system.conformance import newest

SECTIONS = ("plain", "secure", "disk", "distant")
# For each load: its label, and the flags of the program in apps/. Further flags are those of a load to compare it with.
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
    "orders": ("orders of one product, 64 callers", "-load=orders -callers=64", "-load=put -callers=64"),
    "hot": ("the orders in a retry loop on all sides", "-load=hot -callers=64"),
    "lock": ("one lock, 16 callers", "-load=lock -callers=16"),
    "listed": ("puts beside lists of 20 MB, 16 callers", "-load=listed -callers=16"),
    "watched": ("puts with 5,000 watchers, 128 callers", "-load=watched -callers=128"),
}
SYNC_DELAY_US = 2000
FAST_SYNCS = re.escape('etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"}')
ROUND_TRIP_S = 0.002
USERS = ("user add root:root", "user grant-role root root", "user add app:app", "role add app", "user grant-role app app",
         "role grant-permission app readwrite app/ --prefix", "auth enable")


class SelfSignedCluster(Cluster):
    scheme = "https"
    client_flags = ("--insecure-transport=false", "--insecure-skip-tls-verify", "--dial-timeout=30s", "--command-timeout=30s")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE


class Deployment:
    """A running cluster under the condition of a section, which it verifies. `stack` stops it."""

    def __init__(self, stack, program, section, options):
        self.name = pathlib.Path(program).name
        self.options = options
        self.login = []
        if section == "secure":
            self.cluster = SelfSignedCluster(program, starts=False, extra=["--auto-tls", "--peer-auto-tls", "--bcrypt-cost=4"])
        else:
            self.cluster = Cluster(program, starts=False)
        stack.enter_context(self.cluster)
        if section == "secure":
            self.start_with_users()
        elif section == "disk":
            self.start_with_slow_syncs()
        elif section == "distant":
            self.start_far_apart(stack)
        else:
            self.cluster.start()

    def start_with_users(self):
        self.cluster.start()
        for command in USERS:
            self.cluster.etcdctl(*command.split()).check_returncode()
        self.login = ["-user=app:app"]
        if "user name is empty" not in self.cluster.etcdctl("put", "app/key", "value").stderr:
            sys.exit(f"bench: {self.name} does not refuse a put without a login")

    def start_with_slow_syncs(self):
        for member in self.cluster.members:
            member.runner = [self.options.slow_syncs, str(SYNC_DELAY_US)]
        self.cluster.start()
        for member in self.cluster.members:
            if member.metric(FAST_SYNCS, 30) != 0:
                sys.exit(f"bench: {self.name} syncs its log in a way that slow-syncs does not delay")

    def start_far_apart(self, stack):
        proxies = proxy_peers(stack, self.cluster, delay_s=ROUND_TRIP_S / 2)
        self.cluster.start()
        if not any(proxy.connections for proxy in proxies.values()):
            sys.exit(f"bench: the members of {self.name} do not connect through the proxies")

    def run(self, flags, seconds):
        """Returns the measurements of a load, or None if it has failed."""
        endpoints = ",".join(member.client_url for member in self.cluster.members)
        command = [self.options.client, f"-endpoints={endpoints}", *self.login, *flags.split(), f"-duration={seconds}s"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as client:
            client.stdout.readline()  # the CPU time leaves out handshakes, logins and the creation of watchers
            before_s = self.cluster.cpu_s()
            figures = client.stdout.readline()
            cpu_s = self.cluster.cpu_s() - before_s
        if client.returncode != 0:
            show_progress(f"the load `{flags}` has failed against {self.name}")
            return None
        result = argparse.Namespace(**json.loads(figures))
        result.rate = result.count / result.elapsed_s
        result.attempts /= result.count
        result.cpu_us = 1e6 * cpu_s / result.count
        return result


def build_client():
    show_progress("building the loads with the current Go client")
    tools = pathlib.Path("build/newest").resolve()
    go, folder = newest.Go(tools), tools / "apps"
    newest.module_of_its_own(go, folder)
    shutil.copytree(pathlib.Path(__file__).with_name("apps"), folder, dirs_exist_ok=True)
    go.fetch(folder, "get", f"{newest.GO_CLIENT}@latest")
    go.fetch(folder, "get", ".")
    go.build(folder, "apps", ".")
    return str(folder / "apps")


def measure(sides, loads, options):
    """Returns, for each of the loads, a list of results for each side. The loads take turns, as the sides do."""
    results = {flags: {side: [] for side in sides} for flags in loads}
    for number in range(options.rounds):
        for side in sides[::-1] if number % 2 else sides:
            for flags in loads:
                if result := side.run(flags, options.seconds):
                    results[flags][side].append(result)
                elif side is sides[0]:
                    sys.exit(1)
    return [list(by_side.values()) for by_side in results.values()]


def print_load(name, results, puts=None):
    label = LOADS[name][0]
    if name == "steady":
        print_row(f"{label}: median latency, ms", medians(results, "p50_ms"))
        print_row("  until the watcher has the event, ms", medians(results, "other_p50_ms"))
    else:
        print_row(f"{label}: a second", medians(results, "rate"))
    print_row("  99th percentile, ms", medians(results, "p99_ms"))
    print_row("  CPU time of all members for each, µs", medians(results, "cpu_us"))
    if name in ("orders", "hot"):
        print_row("  attempts for each", medians(results, "attempts"))
    if puts:
        print_row("  plain puts of as many callers: a second", medians(puts, "rate"))
        print_row("  their 99th percentile, ms", medians(puts, "p99_ms"))
        print_row("  rate ÷ that of the puts", divide(medians(results, "rate"), medians(puts, "rate")))
        print_row("  99th percentile ÷ that of the puts", divide(medians(results, "p99_ms"), medians(puts, "p99_ms")))


def main():
    parser = make_parser(__doc__, SECTIONS)
    parser.set_defaults(client=None)  # builds the program in apps/
    parser.add_argument("--slow-syncs", default="build/bin/slow-syncs")
    parser.add_argument("--loads", nargs="+", choices=LOADS, default=LOADS, metavar="LOAD", help=" ".join(LOADS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2, help="length of each load in each round")
    options = parser.parse_args()
    if options.rounds < 1 or options.seconds <= 0:
        parser.error("--rounds and --seconds must be above 0")
    options.client = options.client or build_client()
    require(options.client, *[options.slow_syncs] * ("disk" in options.only))
    programs = find_programs(options)
    print(describe_machine())
    for section in options.only:
        with contextlib.ExitStack() as stack:
            sides = name_sides([Deployment(stack, program, section, options) for program in programs], programs)
            if not all(side.run("-load=fill", 0) for side in sides):
                sys.exit(1)
            print_heading(section, sides)
            for name in options.loads:
                print_load(name, *measure(sides, LOADS[name][1:], options))


if __name__ == "__main__":
    run_main(main)
