"""Measures how rows get into and out of Keel. Three members, PostgreSQL and all clients share this machine.

  lag    The shop's orders at full speed, with and without the feed. The lag is the time from Keel's reply to a write until a
         query in PostgreSQL sees it, so it does not rely on the feed's own metric. It includes up to 20 ms between two queries.
  bulk   The import and export of orders of 300 bytes with two indexes, the feed's first copy of them, and a repair,
         which compares all rows and finds two differences.
  disk   The size of a member's files while orders keep coming, with a history of a minute and a retirement of old orders.
"""

import argparse
import bisect
import contextlib
import json
import os
import statistics
import subprocess
import time

from tests.bench.data_side import describe_machine, require, run_main, show_progress
from tests.bench.report import format_number, print_cells, print_row
from tests.bench.shop_bench import LOADS, Side, build_client
from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client
from tests.support.cluster import PATIENT_ENVIRONMENT, Cluster
from tests.support.postgres import Postgres, postgres_program
from tests.support.repeating import repeating

DISK_SAMPLES = 12
WAIT_S = 600


class Shop:
    """A new cluster with a new PostgreSQL."""

    def __init__(self, stack, options):
        self.options = options
        self.cluster = stack.enter_context(Cluster(options.server))
        self.postgres = stack.enter_context(Postgres())

    def fill(self):
        return Side("the shop", self.options.client, ",".join(member.client_url for member in self.cluster.members))

    def command(self, *arguments):
        return self.cluster.client_command(self.options.keelctl, *arguments)

    def keelctl(self, *arguments):
        done = subprocess.run(self.command(*arguments), env=PATIENT_ENVIRONMENT, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"keelctl {arguments[0]} has failed: {done.stderr}")
        return done.stdout

    def catch_up(self, *tables):
        self.keelctl("feed", *tables, f"--to={self.postgres.url}", "--once")

    def feeding(self, *tables):
        self.catch_up(*tables)
        return running(self.command("feed", *tables, f"--to={self.postgres.url}"))

    def count(self, sql_table):
        return int(self.postgres.value(f"SELECT count(*) FROM keel.{sql_table}"))

    def check_equal(self):
        in_keel = int(self.keelctl("table", "query", "orders", "--count"))
        if self.count("orders") != in_keel:
            raise RuntimeError(f"Keel has {in_keel} orders, and PostgreSQL {self.count('orders')}")


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, env=PATIENT_ENVIRONMENT, **options) as process:
        try:
            yield process
            if process.poll():
                raise RuntimeError(f"{command} has failed")
        finally:
            process.kill()


@contextlib.contextmanager
def probing(shop, lags_s):
    """Writes the time into a row 20 times a second, and adds the lag of each such write to the list."""
    path = shop.cluster.directory / "seen"

    def write():
        sent_us = time.time_ns() // 1000
        client.put("probes/time", json.dumps({"us": sent_us}))
        return sent_us, time.time()

    def read_seen():
        return [tuple(map(float, line.split(","))) for line in path.read_text().split("\n")[:-1] if line]

    with open(path, "wb") as output, Client(shop.cluster.members) as client, running(
            [postgres_program("psql"), "--no-psqlrc", "--csv", "--tuples-only", shop.postgres.url], stdin=subprocess.PIPE, stdout=output) as psql:
        psql.stdin.write(b"SELECT data->>'us', extract(epoch FROM clock_timestamp()) FROM keel.probes \\watch 0.02\n")
        psql.stdin.flush()
        write()
        wait_for("the feed runs", read_seen, WAIT_S)
        with repeating(write, 0.05) as writes:
            yield
        writes.append(write())  # PostgreSQL has every order once it has this write
        wait_for("PostgreSQL has the last write", lambda: read_seen()[-1][0] >= writes[-1][0], WAIT_S)
    seen = read_seen()
    lags_s += [max(seen[bisect.bisect_left(seen, (sent_us,))][1] - replied_s, 0) for sent_us, replied_s in writes]


def measure_lag(shop, options):
    load, rates, lags_s = shop.fill(), {False: [], True: []}, []
    shop.keelctl("table", "create", "probes")
    # The sides take turns at being first, because the store slows down as it grows.
    for has_feed in ([False, True, True, False] * options.rounds)[:2 * options.rounds]:
        show_progress(f"orders {'with' if has_feed else 'without'} the feed")
        with contextlib.ExitStack() as stack:
            if has_feed:
                stack.enter_context(shop.feeding("orders", "probes"))
                stack.enter_context(probing(shop, lags_s))
            rates[has_feed].append(load.run("orders", options.seconds).rate)
        if has_feed:
            shop.check_equal()
    print(f"\n{LOADS['orders'][0]}, {LOADS['orders'][1]} callers")
    print_row("orders a second, without the feed", [statistics.median(rates[False])])
    print_row("orders a second, with the feed", [statistics.median(rates[True])])
    lags_s.sort()
    for label, percent in (("median", 50), ("99th percentile", 99), ("maximum", 100)):
        print_row(f"lag, {label}, ms", [1000 * lags_s[(len(lags_s) - 1) * percent // 100]])


def measure_bulk(shop, options):
    def measure(label, function, *arguments):
        show_progress(label)
        began = time.monotonic()
        function(*arguments)
        print_row(f"{label}, s", [time.monotonic() - began])

    folder = shop.cluster.directory
    with open(folder / "made.jsonl", "w", encoding="ascii") as file:
        file.writelines(f'{{"id":{number},"user":{number * 7919 % 50_000},"item":{number % 1000},"status":"new","note":"{os.urandom(125).hex()}"}}\n'
                        for number in range(1, options.rows + 1))
    for table in ("orders", "copies"):
        shop.keelctl("table", "create", table, "--index=user", "--index=status")
    print(f"\n{options.rows:,} orders")
    measure("import of JSON lines", shop.keelctl, "table", "import", "orders", folder / "made.jsonl")
    measure("export of JSON lines", shop.keelctl, "table", "export", "orders", f"--output={folder}/orders.jsonl")
    measure("export of CSV", shop.keelctl, "table", "export", "orders", f"--output={folder}/orders.csv")
    measure("the feed's first copy", shop.catch_up, "orders")
    for number in (1, 2):
        shop.keelctl("table", "delete", "orders", str(number))
    shop.keelctl("compaction", "--physical", str(json.loads(shop.keelctl("put", "last", "write", "-w=json"))["header"]["revision"]))
    measure("the feed's repair", shop.catch_up, "orders")
    shop.check_equal()
    measure("import of CSV", shop.keelctl, "table", "import", "copies", folder / "orders.csv")


def disk_mb(member):
    # du fails if a file vanishes, but still prints the sum.
    return int(subprocess.run(["du", "--summarize", "--block-size=1MB", member.data_dir], capture_output=True, check=False).stdout.split()[0])


def measure_disk(shop, options):
    def retire():
        shop.keelctl("table", "retire", "orders", f"--before=created={options.age}s", f"--to={shop.postgres.url}", "--yes")

    load = shop.fill()
    shop.keelctl("settings", "set", "auto-compaction-retention", "1m")
    print(f"\norders of {options.disk_callers} callers, which are retired after {options.age} s")
    print_cells("seconds", ["orders so far", "rows in Keel", "disk, MB"])
    command = [*load.command, "-load=dated", f"-callers={options.disk_callers}", f"-duration={options.disk_seconds + WAIT_S}s"]
    with shop.feeding("orders"), running(command), repeating(retire, 1):
        began = time.monotonic()
        for sample in range(1, DISK_SAMPLES + 1):
            time.sleep(max(began + options.disk_seconds * sample / DISK_SAMPLES - time.monotonic(), 0))
            figures = [int(shop.keelctl("get", "__keel/counters/orders", "--print-value-only")), int(shop.keelctl("table", "query", "orders", "--count")),
                       max(map(disk_mb, shop.cluster.members))]
            print_cells(f"{time.monotonic() - began:.0f}", map(format_number, figures))
    print_row("rows retired", [shop.count("orders_retired")])


PARTS = {"lag": measure_lag, "bulk": measure_bulk, "disk": measure_disk}


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--keelctl", default="build/bin/keelctl")
    parser.add_argument("--client", help="the program of tests/bench/shop; the default is to build it as build/tools/shop-load")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, metavar="PART", help=" ".join(PARTS))
    parser.add_argument("--rounds", type=int, default=2, help="lag: the loads with the feed, and as many without it")
    parser.add_argument("--seconds", type=float, default=15, help="lag: the length of each load")
    parser.add_argument("--rows", type=int, default=1_000_000, help="bulk: the number of orders")
    parser.add_argument("--disk-seconds", type=float, default=300, help="disk: the length of the load")
    parser.add_argument("--disk-callers", type=int, default=8, help="disk: the callers that order; one retirement must keep up with them")
    parser.add_argument("--age", type=int, default=10, metavar="SECONDS", help="disk: the age at which an order is retired")
    options = parser.parse_args()
    if min(options.rounds, options.seconds, options.disk_seconds, options.disk_callers, options.age) <= 0 or options.rows < 2:
        parser.error("all numbers must be above 0, and --rows at least 2")
    return options


def main():
    options = parse_options()
    options.client = options.client or build_client()
    require(options.server, options.keelctl, options.client)
    print(f"{describe_machine()}; {subprocess.check_output([postgres_program('postgres'), '--version'], text=True).strip()}")
    for part in options.only:
        with contextlib.ExitStack() as stack:
            PARTS[part](Shop(stack, options), options)


if __name__ == "__main__":
    run_main(main)
