"""Points the libraries at etcd. Those for Python, Go and Java refuse it; libkeel and clientv3 must not repeat a write there."""

import re

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.ports import free_ports
from tests.support.settings import program_path
from tests.system.clients.direct import Gateway, LossyCluster
from tests.system.clients.drivers import await_reply, fails, for_each, open_clients

ADVICE = "the server is not Keel: if it is etcd, use etcd's own client"
# No test waits this long, so a library that retries until its timeout fails the test.
TIMEOUT_MS = 600_000


@pytest.fixture(scope="module")
def etcd():
    with Cluster(program_path("etcd"), nodes=1) as started:
        yield started.members[0]


@pytest.fixture
def refusing(drivers):
    """The drivers whose libraries work only with Keel."""
    return [driver for driver in drivers if not driver.accepts_etcd]


def count_calls(member):
    """Counts the requests that would give etcd a key, a lease or a password."""
    pattern = r'^grpc_server_started_total\{grpc_method="(?:Range|Put|Txn|Watch|LeaseGrant|Authenticate)".* (\S+)$'
    counts = re.findall(pattern, member.fetch("/metrics")[1], re.MULTILINE)
    assert counts
    return sum(map(float, counts))


@pytest.mark.parametrize("login", [{}, {"user": "ann", "password": "secret"}], ids=["anonymous", "with a login"])
def test_every_call_to_etcd_fails_with_one_clear_error(etcd, refusing, login):
    def check(driver):
        for op, fields in (("get", {"key": "k"}), ("put", {"key": "k", "value": "v"}), ("add", {"key": "k", "delta": 1}),
                           ("watch", {"name": "w", "key": "k", "start": 1}), ("lease", {"name": "l", "ttl_s": 60}),
                           ("lock", {"name": "m", "lock": "k", "ttl_s": 60}),
                           ("register", {"name": "r", "service": "orders", "address": "10.0.0.1:80"})):
            with driver.open(etcd.endpoint, timeout_ms=TIMEOUT_MS, **login) as client, fails("unsupported", saying=ADVICE):
                await_reply(client.send(op, **fields))

    before = count_calls(etcd)
    for_each(refusing, check)
    assert count_calls(etcd) == before


def test_the_error_names_etcd_although_another_endpoint_is_down(etcd, refusing):
    def check(driver):
        with driver.open(etcd.endpoint, down, timeout_ms=TIMEOUT_MS) as client, fails("unavailable", saying=ADVICE):
            client.put(key="k", value="v")

    down = f"127.0.0.1:{free_ports(1)[0]}"
    for_each(refusing, check)


@pytest.mark.cluster(nodes=1)
def test_etcd_among_the_endpoints_gets_no_call(cluster, etcd, refusing):
    def check(driver):
        for endpoints in [(etcd.endpoint, gateway.endpoint), (gateway.endpoint, etcd.endpoint)] * 3:
            with driver.open(*endpoints) as client, client.create("watch", key=driver.name) as watch:
                watch.await_revision(client.put(key=driver.name, value="v")["revision"])
        assert int(gateway.find(driver.name)["version"]) == 6

    gateway, before = Gateway(cluster.members[0].endpoint), count_calls(etcd)
    for_each(refusing, check)
    assert count_calls(etcd) == before


@pytest.mark.cluster(make=LossyCluster)
def test_a_write_is_not_repeated_at_an_etcd_that_has_taken_over_the_endpoint(cluster, etcd, refusing):
    before = count_calls(etcd)
    with open_clients(cluster, refusing, timeout_ms=5000) as clients:
        with cluster.losing_replies():
            sent = {driver: clients[driver].send("put", key=driver.name, value="v") for driver in refusing}
            wait_for("the writes are executed", lambda: all(cluster.gateway.find(driver.name) for driver in refusing))
            cluster.proxy.switch_to(etcd.cluster)
        for driver in refusing:
            with fails("outcome_unknown", saying=ADVICE):
                await_reply(sent[driver])
    assert count_calls(etcd) == before


@pytest.mark.cluster(make=lambda _: LossyCluster(program_path("etcd")))
def test_without_sessions_a_write_is_not_repeated(cluster, all_drivers):
    def check_write(driver):
        with fails("outcome_unknown") if driver.is_complete else fails("outcome_unknown", "other"):
            await_reply(sent[driver.name])
        assert int(cluster.gateway.find(driver.name)["version"]) == 1, "executions"

    accepting = [driver for driver in all_drivers if driver.accepts_etcd]
    with open_clients(cluster, accepting) as clients:
        with cluster.losing_replies():
            sent = {driver.name: clients[driver].send("put", key=driver.name, value="v") for driver in accepting}
            wait_for("the writes are executed", lambda: all(map(cluster.gateway.find, sent)))
        for_each(accepting, check_write)
