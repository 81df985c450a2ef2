"""The books of the shop in customers.py, and a reader that checks them in PostgreSQL."""

import subprocess

from tests.support.postgres import postgres_program

TABLES = ("accounts", "stock", "orders")
# So many accounts make a copy last for several steps, between which a fault can fall.
ACCOUNT_COUNT, FIRST_CENTS = 3000, 1_000_000
ITEM_COUNT, FIRST_STOCK = 20, 1_000_000
BALANCE = """
WITH sold AS (SELECT coalesce(sum((data->>'cents')::bigint), 0) AS cents, coalesce(sum((data->>'count')::bigint), 0) AS count
              FROM keel.orders_all)
SELECT (SELECT revision FROM keel.keel_status),
       (SELECT sum((data->>'cents')::bigint) FROM keel.accounts) + cents,
       (SELECT sum((data->>'count')::bigint) FROM keel.stock) + count
FROM sold;
"""
CONNECTION_LOST = 2  # an exit code of psql


class Auditor:
    def __init__(self, postgres):
        self.postgres = postgres
        self.query_count = self.state_count = self.revision = 0

    def check(self):
        """Sends some queries. Their results count even if PostgreSQL is killed before the last one."""
        done = subprocess.run([postgres_program("psql"), "--no-psqlrc", "--quiet", "--csv", "--tuples-only", "--set=ON_ERROR_STOP=1", self.postgres.url],
                              input=f"{BALANCE}SELECT WHERE pg_sleep(0.02) IS NULL;\n" * 20, capture_output=True, text=True, check=False)
        assert done.returncode in (0, CONNECTION_LOST), done.stderr
        for line in done.stdout.split():
            revision, cents, count = map(int, line.split(","))
            assert (cents, count) == (ACCOUNT_COUNT * FIRST_CENTS, ITEM_COUNT * FIRST_STOCK), f"the money and the stock at revision {revision}"
            assert revision >= self.revision, "PostgreSQL has gone back to an older state"
            self.query_count += 1
            self.state_count += revision > self.revision
            self.revision = revision
