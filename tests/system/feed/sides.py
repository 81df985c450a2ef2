"""Writes and reads the two sides of a feed, and runs the feed between them."""

import contextlib
import json
import re
import subprocess

from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client
from tests.support.cluster import PATIENT_CLIENT, ENVIRONMENT
from tests.system.keelctl.calls import KEELCTL, keelctl, run

# In both directions of the protocol. Without its end, the word would also match READ COMMITTED.
COMMIT = b"COMMIT\0"


def row_key(table, row_id):
    """An id is a number, a text or bytes."""
    part = f"{row_id:020}" if isinstance(row_id, int) else row_id
    return f"{table}/".encode() + (part if isinstance(part, bytes) else part.encode())


def write(cluster, table, rows, **other_tables):
    """Writes the rows, in one transaction if there are up to 100, and returns the revision. A value is a dict, bytes, or None for a delete."""
    operations = []
    for name, some in {table: rows, **other_tables}.items():
        for row_id, value in some.items():
            key = row_key(name, row_id)
            if value is None:
                operations.append(rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=key)))
            else:
                data = value if isinstance(value, bytes) else json.dumps(value).encode()
                operations.append(rpc.RequestOp(request_put=rpc.PutRequest(key=key, value=data)))
    with Client(cluster.running()) as client:
        replies = [client.kv.Txn(rpc.TxnRequest(success=operations[at:at + 100]), timeout=60) for at in range(0, len(operations), 100)]
    return replies[-1].header.revision


def create(cluster, *tables):
    for table in tables:
        run(cluster, *PATIENT_CLIENT, "table", "create", table)


def compact(cluster, revision):
    with Client(cluster.running()) as client:
        client.kv.Compact(rpc.CompactionRequest(revision=revision), timeout=60)


def rows_in_keel(cluster, table):
    with Client(cluster.running()) as client:
        found = client.kv.Range(rpc.RangeRequest(key=f"{table}/".encode(), range_end=f"{table}0".encode()), timeout=60).kvs
    return {row.key.decode()[len(table) + 1:].lstrip("0"): json.loads(row.value) for row in found}


def rows_in_sql(postgres, table):
    rows = postgres.query(f"SELECT id, data FROM keel.{table}")
    assert len(rows) == len(dict(rows)), "an id occurs twice"
    return {row_id: json.loads(data) for row_id, data in rows}


def feed_once(cluster, url, *arguments):
    return keelctl(cluster, *PATIENT_CLIENT, "feed", *arguments, "--to", url, "--once")


def catch_up(cluster, postgres, *arguments):
    result = feed_once(cluster, postgres.url, *arguments)
    assert result.returncode == 0, result.stderr
    return result.stderr


def accept_word(result):
    assert result.returncode == 1, result.stderr
    return re.search(r"--accept-cluster (\S+):", result.stderr)[1]


def await_revision(postgres, revision):
    wait_for(f"SQL has revision {revision}", lambda: int(postgres.value("SELECT revision FROM keel.keel_status")) >= revision, 60)


@contextlib.contextmanager
def running(cluster, *arguments):
    """Runs keelctl in the background. `said()` of the process returns its output so far."""
    path = cluster.directory / f"keelctl-{len(list(cluster.directory.glob('keelctl-*')))}.log"
    with open(path, "wb") as log, subprocess.Popen(cluster.client_command(KEELCTL, *PATIENT_CLIENT, *arguments), stdin=subprocess.DEVNULL,
                                                   stdout=log, stderr=log, env=ENVIRONMENT) as process:
        process.said = lambda: path.read_text(encoding="utf-8")
        try:
            yield process
        finally:
            process.kill()
            print(process.said()[-2000:])


def through(start_proxy, postgres, **hooks):
    """Returns the address of a proxy in front of PostgreSQL, whose hooks see the statements as plain text."""
    return f"postgresql://keel@{start_proxy(f'127.0.0.1:{postgres.port}', **hooks).endpoint}/postgres?sslmode=disable"
