"""The worker loops of all libraries use no attempt of a task without running it, and never end by themselves.

Each task has one attempt, and its claim outlasts the test. So a task that loses its attempt stays in the queue."""

import contextlib
import json
import re

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CHEAP_PASSWORDS, STEADY_LEADER
from tests.system.clients.direct import Gateway, LossyCluster, key_range
from tests.system.clients.drivers import REPLY_TIMEOUT_S, for_each, open_clients
from tests.system.clients.live.permissions_test import add_user

CLAIM_MS = 3_600_000


class Shop:
    """The table and the queue of one driver. Each task adds 1 to the field `shipped` of an order of its own."""

    def __init__(self, gateway, driver):
        self.gateway = gateway
        self.table, self.queue = f"shops/{driver.name}/orders", f"shops/{driver.name}/shipping"
        gateway.post("keel/tables/create", name=self.table)
        self.create_queue()

    def create_queue(self):
        self.gateway.post("keel/tables/create", name=self.queue, queue={"max_attempts": 1})

    def add_orders(self, count, **body):
        self.gateway.post("keel/txn", success=[
            *[{"request_insert": {"table": self.table, "value": "{}"}}] * count,
            *({"request_enqueue": {"queue": self.queue, "body": json.dumps(body), "references": [{"field": "order", "insert": place}]}}
              for place in range(count))])

    def work(self, client, workers=1):
        return client.create("work", table=self.table, queue=self.queue, workers=workers, claim_ms=CLAIM_MS)

    def read_attempts(self):
        return [json.loads(task)["attempts"] for task in self.gateway.list(self.queue + "/").values()]

    def await_progress(self):
        before = len(self.read_attempts())
        wait_for(f"a task of {self.queue} is finished", lambda: len(self.read_attempts()) < max(before, 1), REPLY_TIMEOUT_S, pause_s=0.005)

    def await_all_shipped(self):
        wait_for(f"all tasks of {self.queue} are finished", lambda: not self.read_attempts(), REPLY_TIMEOUT_S)
        assert {json.loads(order).get("shipped") for order in self.gateway.list(self.table + "/").values()} == {1}


@contextlib.contextmanager
def awaiting_refusal(member, code):
    """After the block, waits until the member has answered another call with this code of gRPC."""
    def count():
        return sum(map(float, re.findall(rf'^grpc_server_handled_total{{.*"{code}".*}} (\S+)$', member.fetch("/metrics")[1], re.MULTILINE)))
    before = count()
    yield
    wait_for(f"a worker gets {code}", lambda: count() > before, REPLY_TIMEOUT_S)


@pytest.mark.cluster(extra=[STEADY_LEADER])
def test_killed_leaders_cost_no_task_its_attempt(cluster, drivers):
    gateway = Gateway(cluster.leader().endpoint)
    shops = [Shop(gateway, driver) for driver in drivers]
    with contextlib.ExitStack() as stack:
        for shop, driver in zip(shops, drivers):
            stack.enter_context(shop.work(stack.enter_context(driver.connect(*(member.endpoint for member in cluster.members))), workers=8))
        for _ in range(3):
            leader = cluster.leader()
            for shop in shops:
                shop.add_orders(60)
            shops[-1].await_progress()
            leader.kill()
            gateway.endpoint = cluster.leader().endpoint
            leader.start()
            for shop in shops:
                shop.await_all_shipped()
            cluster.wait_healthy()


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
def test_a_closed_worker_leaves_no_task_claimed(cluster, drivers):
    def run(driver):
        shop = Shop(Gateway(cluster.members[0].endpoint), driver)
        with driver.connect(shop.gateway.endpoint) as client:
            for _ in range(5):
                with shop.work(client, workers=8):
                    shop.add_orders(60)
                    shop.await_progress()
                assert not any(shop.read_attempts()), "the attempts that the remaining tasks have used"
            with shop.work(client, workers=8):
                shop.await_all_shipped()
    for_each(drivers, run)


@pytest.mark.cluster(make=LossyCluster)
def test_a_worker_gets_a_large_task_although_the_reply_to_its_claim_is_lost(cluster, drivers):
    """A session keeps only small replies, so the member must read the task's body again."""
    shops = {driver: Shop(cluster.gateway, driver) for driver in drivers}
    with open_clients(cluster, drivers) as clients, contextlib.ExitStack() as loops:
        with cluster.losing_replies():
            for driver, shop in shops.items():
                shop.add_orders(1, note="n" * 200_000)
                loops.enter_context(shop.work(clients[driver]))
            wait_for("all tasks are claimed", lambda: all(shop.read_attempts() == [1] for shop in shops.values()), REPLY_TIMEOUT_S)
        for shop in shops.values():
            shop.await_all_shipped()


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
def test_a_worker_outlives_its_queue(cluster, drivers):
    member = cluster.leader()
    gateway = Gateway(member.endpoint)
    for driver in drivers:
        shop = Shop(gateway, driver)
        with driver.connect(member.endpoint) as client, shop.work(client):
            shop.add_orders(1)
            shop.await_all_shipped()
            with awaiting_refusal(member, "NotFound"):
                gateway.post("keel/tables/drop", name=shop.queue)
                gateway.put(shop.queue + "/key", "This ends the worker's wait.")
            gateway.commit({shop.queue + "/key": None})
            shop.create_queue()
            shop.add_orders(1)
            shop.await_all_shipped()


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER, CHEAP_PASSWORDS])
def test_a_worker_outlives_a_revoked_permission(cluster, drivers):
    member = cluster.leader()
    gateway = Gateway(member.endpoint)
    add_user(gateway, "root")
    add_user(gateway, "worker", "app/", "shops/")
    gateway.post("auth/enable")
    gateway.log_in("root", "password")
    for driver in drivers:
        shop = Shop(gateway, driver)
        with driver.connect(member.endpoint, user="worker", password="password") as client, shop.work(client):
            shop.add_orders(1)
            shop.await_all_shipped()
            with awaiting_refusal(member, "PermissionDenied"):
                gateway.post("auth/role/revoke", role="worker", **key_range("shops/"))
                shop.add_orders(1)
            gateway.post("auth/role/grant", name="worker", perm={"permType": "READWRITE", **key_range("shops/")})
            shop.await_all_shipped()
