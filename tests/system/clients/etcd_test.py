"""Points the libraries at etcd. Those for Python, Go and Java write nothing there; libkeel and clientv3 must not repeat a write."""

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.settings import program_path
from tests.system.clients.direct import Gateway, LossyCluster
from tests.system.clients.drivers import await_reply, fails, for_each, open_clients

ADVICE = "the server is not Keel: if it is etcd, use etcd's own client; if it is a proxy, let it forward the services keel.api.*"
# No test waits this long, so a library that retries until its timeout fails the test.
TIMEOUT_MS = 600_000
WRITES = [("put", {"key": "k", "value": "v"}),
          ("put", {"key": "k", "value": "v", "ttl_ms": 60_000}),
          ("delete", {"key": "old"}),
          ("add", {"key": "k", "delta": 1}),
          ("txn", {"then": [{"op": "put", "key": "k", "value": "v"}]}),
          ("transact", {"steps": [{"op": "append", "key": "old", "value": "v"}]}),
          ("lease", {"name": "l", "ttl_s": 60}),
          ("lock", {"name": "m", "lock": "k", "ttl_s": 60}),
          ("campaign", {"name": "c", "election": "k", "value": "v", "ttl_s": 60}),
          ("insert", {"table": "orders", "user": "ann", "item": "tea"}),
          ("order", {"table": "orders", "queue": "shipments", "user": "ann", "item": "tea"}),
          ("register", {"name": "r", "service": "orders", "address": "10.0.0.1:80"})]


@pytest.mark.cluster(make=lambda _: Cluster(program_path("etcd"), nodes=1))
@pytest.mark.parametrize("login", [{}, {"user": "ann", "password": "secret"}], ids=["anonymous", "with a login"])
def test_every_write_to_etcd_fails_at_once_with_one_clear_error(cluster, drivers, login):
    def check(driver):
        with driver.open(gateway.endpoint, timeout_ms=TIMEOUT_MS, **login) as client:
            for op, fields in WRITES:
                with fails("unsupported", saying=ADVICE):
                    await_reply(client.send(op, **fields), op)

    gateway = Gateway(cluster.members[0].endpoint)
    revision = gateway.put("old", "v")
    if login:
        for command in ("user add root:secret", "user grant-role root root", "user add ann:secret", "role add all",
                        "role grant-permission all readwrite --from-key !", "user grant-role ann all", "auth enable"):
            assert cluster.etcdctl(*command.split()).returncode == 0, command
        gateway.log_in("root", "secret")
    for_each([driver for driver in drivers if not driver.accepts_etcd], check)
    leases = gateway.post("lease/leases")
    assert int(leases["header"]["revision"]) == revision and "leases" not in leases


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
