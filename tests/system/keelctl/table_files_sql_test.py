"""Passes the files of `keelctl table export` and `table import` through the real PostgreSQL and DuckDB."""

import json
import os
import subprocess
import sys

import pytest

from tests.support.fetch import fetch_from_pypi
from tests.support.steady_cluster import SteadyCluster
from tests.system.keelctl.calls import run
from tests.system.keelctl.table_files import AWKWARD_ROWS, numbered_rows, put_rows, stored_rows

pytestmark = pytest.mark.cluster(make=SteadyCluster, nodes=1)
DUCKDB = "duckdb==2.0.1"
ORDERS = {1: {"note": 'a "b",\n字\\', "paid": True, "sent": "2024-05-06T07:00:00+00:00", "to": {"city": "Ulm"}, "total": 7, "zip": "10115"},
          2: {"note": "", "paid": False, "to": [1, 2], "total": 2**63 - 1, "zip": "01067"},
          3: {"note": "\\."}}
# PostgreSQL has no format for JSON lines. With these characters, which JSON always escapes, CSV leaves each line as it is.
WHOLE_LINES = r"(format csv, quote e'\x01', delimiter e'\x02')"


def export(cluster, table, path):
    run(cluster, "table", "export", table, "--output", str(path))
    return path


def import_as(cluster, table, path, *flags):
    run(cluster, "table", "create", table)
    run(cluster, "table", "import", table, str(path), *flags)
    return table


def put_orders(cluster):
    put_rows(cluster, "orders", {"%020d" % number: row for number, row in ORDERS.items()})


def without_nulls(rows):
    return {number: {name: value for name, value in row.items() if value is not None} for number, row in rows.items()}


def duckdb(statement):
    program = "import duckdb, json, sys; print(json.dumps(duckdb.connect().execute(sys.argv[1]).fetchall()))"
    folder = fetch_from_pypi(DUCKDB.replace("==", "-"), DUCKDB)
    return json.loads(subprocess.run([sys.executable, "-c", program, statement], env=dict(os.environ, PYTHONPATH=str(folder), TZ="UTC"),
                                     stdout=subprocess.PIPE, check=True).stdout)


def test_postgresql_reads_and_writes_the_files(cluster, postgres, tmp_path):
    put_orders(cluster)
    postgres.psql("-c", 'CREATE TABLE orders (id bigint, note text, paid boolean, sent timestamptz, "to" jsonb, total bigint, zip text)',
                  "-c", "SET timezone = 'UTC'",
                  "-c", rf"\copy orders from '{export(cluster, 'orders', tmp_path / 'keel.csv')}' (format csv, header match)",
                  "-c", rf"\copy orders to '{tmp_path}/sql.csv' (format csv, header)",
                  "-c", rf"\copy (SELECT to_jsonb(orders) FROM orders) to '{tmp_path}/sql.jsonl' {WHOLE_LINES}")
    assert numbered_rows(cluster, import_as(cluster, "csv", tmp_path / "sql.csv", "--type=sent=time")) == ORDERS
    assert without_nulls(numbered_rows(cluster, import_as(cluster, "lines", tmp_path / "sql.jsonl"))) == ORDERS

    put_rows(cluster, "awkward", AWKWARD_ROWS)
    postgres.psql("-c", "CREATE TABLE awkward (data jsonb)",
                  "-c", rf"\copy awkward from '{export(cluster, 'awkward', tmp_path / 'awkward.jsonl')}' {WHOLE_LINES}",
                  "-c", rf"\copy awkward to '{tmp_path}/back.jsonl' {WHOLE_LINES}")
    assert stored_rows(cluster, import_as(cluster, "back", tmp_path / "back.jsonl")) == AWKWARD_ROWS


def test_duckdb_reads_and_writes_the_files(cluster, tmp_path):
    put_orders(cluster)
    for kind in ("csv", "jsonl"):
        path = export(cluster, "orders", tmp_path / f"keel.{kind}")
        assert duckdb(f"SELECT id, paid, total, zip FROM '{path}'") == [[1, True, 7, "10115"], [2, False, 2**63 - 1, "01067"], [3, None, None, None]]
        # DuckDB reads "" as NULL unless it is told not to.
        source = f"read_csv('{path}', allow_quoted_nulls = false)" if kind == "csv" else f"'{path}'"
        duckdb(f"COPY (SELECT * EXCLUDE (sent) FROM {source}) TO '{tmp_path}/sql.{kind}'")
        rows = without_nulls(numbered_rows(cluster, import_as(cluster, kind, tmp_path / f"sql.{kind}")))
        assert rows == {number: {name: value for name, value in row.items() if name != "sent"} for number, row in ORDERS.items()}
    put_rows(cluster, "awkward", AWKWARD_ROWS)
    for kind in ("csv", "jsonl"):
        assert duckdb(f"SELECT count(*) FROM '{export(cluster, 'awkward', tmp_path / f'awkward.{kind}')}'") == [[len(AWKWARD_ROWS)]]
