"""Stores users and their orders with each library, as an application does, and kills the leader meanwhile.

It uses plain keys and a counter; tables_test.py does the same with a table."""

import contextlib

import pytest

from tests.support.cluster import STEADY_LEADER
from tests.system.clients.abilities import USER, step
from tests.system.clients.drivers import (
    await_reply,
)

ORDERS_AT_ONCE = 10


@pytest.mark.cluster(extra=[STEADY_LEADER])
def test_users_and_orders_survive_a_killed_leader(cluster, drivers):
    orders = {}  # the future of each order's reply, by its text

    def send_orders():
        for client in clients * ORDERS_AT_ONCE:
            text = f"item {len(orders)} for {client.driver.name}"
            orders[text] = client.send("transact", steps=[step("add", "sold", delta=1), step("get", f"users/{client.driver.name}"),
                                                          step("put", f"orders/{text}", text)])

    def await_orders():
        return sorted((await_reply(future)["results"][0]["value"], text) for text, future in orders.items())

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(driver.open(*(member.endpoint for member in cluster.members))) for driver in drivers]
        users = {f"users/{driver.name}": {**USER, "name": driver.name} for driver in drivers}
        for client, (key, user) in zip(clients, users.items()):
            client.put_typed(key=key, type="json", value=user)
        send_orders()
        await_orders()

        leader = cluster.leader()
        leader.freeze()  # So the next orders are still unanswered when it dies.
        send_orders()
        leader.kill()
        send_orders()

        acknowledged = await_orders()
        assert [number for number, _ in acknowledged] == list(range(1, len(orders) + 1))
        for client in clients:
            assert {key: client.get_typed(key=key, type="json")["value"] for key in users} == users
            assert [(kv["value"], kv["version"]) for kv in client.list(prefix="orders/")["kvs"]] == [(text, 1) for text in sorted(orders)]
            assert client.read("sold") == str(len(orders))
