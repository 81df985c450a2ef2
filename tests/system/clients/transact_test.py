"""The rules of Transact that all libraries share: refused writes, pending numbers, and the number of calls."""

import json
import re

import pytest

from tests.support.cluster import STEADY_LEADER
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import CallError, await_reply

pytestmark = pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
TIMEOUT_MS = 600_000
ITEMS = [7, 3, 12, 5, 9]


def key_of(table, number):
    return f"{table}/{number:020}"


def read_row(gateway, table, number):
    return json.loads(gateway.read(key_of(table, number)))


def count_transactions(member):
    """Returns how many previews and commits the member has received."""
    lines = re.findall(r"^grpc_server_started_total\{(.*)\} (\S+)$", member.fetch("/metrics")[1], re.MULTILINE)
    return sum(float(count) for labels, count in lines if '"keel.api.KV"' in labels)


def test_a_refusal_that_the_function_has_caught_fails_the_transaction(cluster, drivers):
    """New stock arrives after the function has seen that there is none. A commit would take it, and report "sold out"."""
    gateway = Gateway(cluster.members[0].endpoint)
    gateway.post("keel/tables/create", name="stock")
    for driver in drivers:
        gateway.put(key_of("stock", 1), '{"count": 0}')
        with driver.connect(gateway.endpoint, timeout_ms=TIMEOUT_MS) as client, pytest.raises(CallError) as failure:
            client.sell(table="stock")
        assert (failure.value.kind, read_row(gateway, "stock", 1)) == ("out_of_range", {"count": 1}), driver.name


@pytest.mark.parametrize("step, advice", [
    ({"do": "get", "key": "t/x"}, "read it through its table"),
    ({"do": "scan", "prefix": "t/x", "limit": 0, "reverse": False}, "read it through its table"),
    ({"do": "scan", "prefix": "t/0", "limit": 0, "reverse": False}, "read it through its table"),
    ({"do": "put", "key": "u/\x000", "value": "{}"}, "only in its own table"),
    ({"do": "get_row", "table": "u", "id": {"insert": 0}}, "only in its own table"),
    ({"do": "delete_row", "table": "u", "id": {"insert": 0}}, "only in its own table")],
    ids=["field", "scanned field", "scanned key", "copied key", "read elsewhere", "deleted elsewhere"])
def test_a_pending_number_is_never_taken_for_a_final_one(cluster, drivers, step, advice):
    gateway = Gateway(cluster.members[0].endpoint)
    for table in "tu":
        gateway.post("keel/tables/create", name=table)
    inserts = [{"do": "insert", "table": "t", "row": {"a": 1}}, {"do": "insert", "table": "t", "id": "x", "row": {"a": {"insert": 0}}}]
    for driver in drivers:
        with driver.connect(gateway.endpoint, timeout_ms=TIMEOUT_MS) as client, pytest.raises(CallError, match=advice):
            client.steps(program=[*inserts, step])
    assert not gateway.list("t/") and not gateway.list("u/")


def test_each_run_of_a_new_order_takes_two_calls(cluster, drivers):
    member = cluster.members[0]
    gateway = Gateway(member.endpoint)
    rows = {"warehouses": {1: {"tax": 1000, "orders": 0}}, "districts": {1: {"tax": 200, "next_order": 1}}, "customers": {1: {"discount": 30}},
            "items": {item: {"price": item} for item in ITEMS}, "stock": {item: {"count": 100 * item} for item in ITEMS}, "orders": {}}
    for table, content in rows.items():
        gateway.post("keel/tables/create", name=table)
        gateway.commit({key_of(table, number): json.dumps(row) for number, row in content.items()})
    for done, driver in enumerate(drivers, 1):
        with driver.connect(member.endpoint, timeout_ms=TIMEOUT_MS) as client:
            before = count_transactions(member)
            runs = await_reply(client.send("new_order", items=ITEMS, conflicts=2))["runs"]
            # The driver itself makes one call for each conflict.
            assert (runs, count_transactions(member) - before - 2) == (3, 6), driver.name
        assert read_row(gateway, "orders", 3 * done) == {"total": 1000 + 200 - 30 + sum(ITEMS)}
        assert [read_row(gateway, "stock", item)["count"] for item in ITEMS] == [100 * item - done for item in ITEMS]
