"""Tests a client whose link is so slow that one large value takes many seconds. The link must carry that value only once."""

import threading
import time

import pytest

from tests.support.cluster import STEADY_LEADER, Cluster
from tests.support.proxy import Proxy
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import for_each

# The value takes seven seconds, which is longer than a probe may wait.
BYTES_PER_S = 200_000
VALUE = "x" * 1_400_000
# A client gives distant members more time, so a busy machine makes none of them look silent.
DELAY_S = 0.1


class Direction:
    """One direction of a link. All connections share its rate."""

    def __init__(self):
        self.carried_bytes = 0
        self._lock = threading.Lock()

    def carry(self, data):
        if len(data) < 1000:  # As with fair queueing, a quiet connection does not wait for the busy ones.
            return
        with self._lock:
            time.sleep(len(data) / BYTES_PER_S)
            self.carried_bytes += len(data)


class DistantCluster(Cluster):
    """Members that advertise the addresses of proxies, so that clients reach them only over one slow link."""

    def __init__(self, program, nodes):
        super().__init__(program, nodes, extra=[STEADY_LEADER])
        self.up, self.down = Direction(), Direction()
        self.proxies = [Proxy(member.endpoint, self.up.carry, self.down.carry, delay_s=DELAY_S) for member in self.members]

    def start(self, *more, **changed):
        for member, proxy in zip(self.members, self.proxies):
            member.start(*more, advertise_client_urls=f"http://{proxy.endpoint}", **changed)
        self.wait_healthy()

    def close(self):
        for proxy in self.proxies:
            proxy.close()
        super().close()


def put_value(cluster, client):
    client.put(key="large/value", value=VALUE)
    return cluster.up


def list_value(cluster, client):
    Gateway(cluster.members[0].endpoint).put("large/value", VALUE)
    assert [len(kv["value"]) for kv in client.list(prefix="large/")["kvs"]] == [len(VALUE)], "sizes of the values"
    return cluster.down


def watch_value(cluster, client):
    revision = Gateway(cluster.members[0].endpoint).put("large/value", VALUE)
    with client.create("watch", key="large/value", start=revision) as watch:
        assert [len(event["kv"]["value"]) for event in watch.await_revision(revision)] == [len(VALUE)], "sizes of the values"
    return cluster.down


@pytest.mark.parametrize("transfer", [put_value, list_value, watch_value])
@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_a_large_value_passes_a_slow_link_once(keeld, drivers, nodes, transfer):
    def check(driver):
        with DistantCluster(keeld, nodes) as cluster, driver.connect(*[proxy.endpoint for proxy in cluster.proxies]) as client:
            for _ in range(5):  # The client learns the round trip.
                client.read("warm")
            factor = transfer(cluster, client).carried_bytes / len(VALUE)
            assert factor < 1.1, f"the link has carried the value {factor:.1f} times"

    for_each(drivers, check)
