"""One caller of shop_long_bench.py in Python, with Keel's library or with psycopg. Its flags, input and output are those of shop/long.go.

An order has four plain fields. An invoice also has fields that the client must convert, as most real rows do. The load `fill` stores the invoices.
"""

import argparse
import contextlib
import dataclasses
import datetime
import decimal
import enum
import importlib
import itertools
import json
import random
import sys
import time

PAGE_ROWS = 20
INVOICE_USERS_MAX = 200


@dataclasses.dataclass
class Order:
    user: int
    item: int
    status: str
    note: str


class Payment(enum.Enum):
    OPEN = "OPEN"
    PAID = "PAID"


@dataclasses.dataclass
class Invoice(Order):
    created: datetime.datetime
    payment: Payment
    total: decimal.Decimal
    tags: list[str]


def make_invoice(user):
    return Invoice(user, random.randrange(1000), "new", "x" * 150, datetime.datetime.now(datetime.timezone.utc), random.choice(list(Payment)),
                   decimal.Decimal(random.randrange(100_000)) / 100, ["gift", "express", "insured"])


def make_invoice_model():
    return importlib.import_module("pydantic").create_model("InvoiceModel", **{each.name: (each.type, ...) for each in dataclasses.fields(Invoice)})


class KeelShop:
    """The methods `prepare_*` return the function that is measured."""

    def __init__(self, address):
        self.keel = importlib.import_module("keel")
        self.client = self.keel.Client(address)
        self.close = self.client.close

    def store_invoices(self, batches):
        table = self.keel.Table("invoices", Invoice, indexes=["user"])
        self.client.create(table)
        for batch in batches:
            self.client.transact(lambda txn, batch=batch: [txn.insert(table, each) for each in batch])

    def prepare_get(self):
        client, table = self.client, self.keel.Table("orders", Order)
        return lambda number: client.get_row(table, number)

    def prepare_page(self, name, row_type):
        client, table = self.client, self.keel.Table(name, row_type)
        return lambda user: [row.value for row in client.query(table.where(user=user), reverse=True, limit=PAGE_ROWS)]


class PostgresShop:
    """It has the methods of `KeelShop`."""

    COLUMNS = {"orders": 'buyer AS "user", item, status, note', "invoices": 'buyer AS "user", item, status, note, created, payment, total, tags'}

    def __init__(self, address):
        self.psycopg = importlib.import_module("psycopg")
        self.connection = self.psycopg.connect(address, autocommit=True, prepare_threshold=0)
        self.close = self.connection.close
        if payment := self.psycopg.types.enum.EnumInfo.fetch(self.connection, "payment"):
            self.psycopg.types.enum.register_enum(payment, self.connection, Payment)

    def store_invoices(self, batches):
        self.connection.execute("""
            CREATE TYPE payment AS ENUM ('OPEN', 'PAID');
            CREATE TABLE invoices (id bigserial PRIMARY KEY, buyer int, item int, status text, note text, created timestamptz, payment payment, total numeric, tags text[]);
            CREATE INDEX ON invoices (buyer, id)""", prepare=False)
        with self.connection.cursor().copy("COPY invoices (buyer, item, status, note, created, payment, total, tags) FROM STDIN") as copy:
            for invoice in itertools.chain.from_iterable(batches):
                copy.write_row(dataclasses.astuple(invoice))
        self.connection.execute("VACUUM ANALYZE invoices")

    def make_cursor(self, row_type):
        # Arguments by position are faster, but a model takes none.
        rows = self.psycopg.rows
        return self.connection.cursor(row_factory=(rows.args_row if dataclasses.is_dataclass(row_type) else rows.class_row)(row_type))

    def prepare_get(self):
        cursor, statement = self.make_cursor(Order), f"SELECT {self.COLUMNS['orders']} FROM orders WHERE id = %s"
        return lambda number: cursor.execute(statement, [number]).fetchone()

    def prepare_page(self, name, row_type):
        cursor, statement = self.make_cursor(row_type), f"SELECT {self.COLUMNS[name]} FROM {name} WHERE buyer = %s ORDER BY id DESC LIMIT {PAGE_ROWS}"
        return lambda user: cursor.execute(statement, [user]).fetchall()


def count_invoice_users(rows):
    return min(rows // PAGE_ROWS, INVOICE_USERS_MAX)


def prepare(shop, load, rows):
    """Returns a function that makes one call, and says whether that has found its rows."""
    if load == "get":
        get = shop.prepare_get()
        return lambda: get(1 + random.randrange(rows))
    if load == "page":
        read, users = shop.prepare_page("orders", Order), rows // PAGE_ROWS
    else:
        read, users = shop.prepare_page("invoices", make_invoice_model() if load == "models" else Invoice), count_invoice_users(rows)
    return lambda: len(read(random.randrange(users))) == PAGE_ROWS


def repeat(seconds, operation):
    """Returns the latencies in nanoseconds."""
    latencies = []
    end = time.monotonic_ns() + seconds * 1e9
    while (sent := time.monotonic_ns()) < end or not latencies:
        if not operation():
            sys.exit("bench: a row is missing")
        latencies.append(time.monotonic_ns() - sent)
    return latencies


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-address", required=True)
    parser.add_argument("-load", choices=["fill", "get", "page", "invoices", "models"], required=True)
    parser.add_argument("-rows", type=int, required=True)
    for flag in ("-warm-up", "-duration"):
        parser.add_argument(flag, type=lambda text: float(text.removesuffix("s")), default=0)
    options = parser.parse_args()
    connect = PostgresShop if options.address.startswith("postgres://") else KeelShop
    with contextlib.closing(connect(options.address)) as shop:
        if options.load == "fill":
            shop.store_invoices([make_invoice(user) for user in range(count_invoice_users(options.rows))] for _ in range(PAGE_ROWS))
            return
        operation = prepare(shop, options.load, options.rows)
        repeat(options.warm_up, operation)
        print("ready", flush=True)
        input()
        began, cpu_before = time.monotonic(), time.process_time()
        latencies = repeat(options.duration, operation)
        print(json.dumps({"seconds": time.monotonic() - began, "cpu_s": time.process_time() - cpu_before, "latencies_ns": latencies}), flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
