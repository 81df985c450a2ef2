"""One caller of shop_long_bench.py in Python, with Keel's library or with psycopg. Its flags, input and output are those of shop/long.go."""

import argparse
import contextlib
import dataclasses
import importlib
import json
import random
import sys
import time

PAGE_ROWS = 20


@dataclasses.dataclass
class Order:
    user: int
    item: int
    status: str
    note: str


@contextlib.contextmanager
def connect_to_keel(address):
    """Yields two functions, which return an order by its number and the newest orders of a user."""
    keel = importlib.import_module("keel")
    orders = keel.Table("orders", Order, indexes=["user", "status"])
    with keel.Client(address) as client:
        yield (lambda number: client.get_row(orders, number),
               lambda user: [row.value for row in client.query(orders.where(user=user), reverse=True, limit=PAGE_ROWS)])


@contextlib.contextmanager
def connect_to_postgres(address):
    """Yields the same two functions."""
    psycopg = importlib.import_module("psycopg")
    get = "SELECT buyer, item, status, note FROM orders WHERE id = %s"
    page = f"SELECT buyer, item, status, note FROM orders WHERE buyer = %s ORDER BY id DESC LIMIT {PAGE_ROWS}"
    with psycopg.connect(address, autocommit=True, prepare_threshold=0) as connection:
        cursor = connection.cursor(row_factory=psycopg.rows.args_row(Order))
        yield (lambda number: cursor.execute(get, [number]).fetchone(),
               lambda user: cursor.execute(page, [user]).fetchall())


def repeat(seconds, operation):
    """Returns the latencies in nanoseconds."""
    latencies = []
    end = time.monotonic_ns() + seconds * 1e9
    while (sent := time.monotonic_ns()) < end or not latencies:
        if not operation():
            sys.exit("bench: an order is missing")
        latencies.append(time.monotonic_ns() - sent)
    return latencies


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-address", required=True)
    parser.add_argument("-load", choices=["get", "page"], required=True)
    parser.add_argument("-rows", type=int, required=True)
    for flag in ("-warm-up", "-duration"):
        parser.add_argument(flag, type=lambda text: float(text.removesuffix("s")), required=True)
    options = parser.parse_args()
    connect = connect_to_postgres if options.address.startswith("postgres://") else connect_to_keel
    with connect(options.address) as (get, read_newest):
        operation = {"get": lambda: get(1 + random.randrange(options.rows)),
                     "page": lambda: len(read_newest(random.randrange(options.rows // PAGE_ROWS))) == PAGE_ROWS}[options.load]
        repeat(options.warm_up, operation)
        print("ready", flush=True)
        input()
        began, cpu_before = time.monotonic(), time.process_time()
        latencies = repeat(options.duration, operation)
        print(json.dumps({"seconds": time.monotonic() - began, "cpu_s": time.process_time() - cpu_before, "latencies_ns": latencies}), flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
