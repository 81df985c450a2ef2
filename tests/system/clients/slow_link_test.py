"""Tests a client whose link is so slow that its probes wait behind large values."""

import threading
import time

import pytest

from tests.support.cluster import STEADY_LEADER, Cluster
from tests.support.proxy import Proxy
from tests.system.clients.drivers import for_each

BYTES_PER_S = 1_000_000
VALUE = "x" * 1_000_000
COUNT = 3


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
    """Three members that advertise the addresses of proxies, so that clients reach them only over one slow link."""

    def __init__(self, program):
        super().__init__(program, extra=[STEADY_LEADER])
        self.up, self.down = Direction(), Direction()
        self.proxies = [Proxy(member.endpoint, self.up.carry, self.down.carry) for member in self.members]

    def start(self, *more, **changed):
        for member, proxy in zip(self.members, self.proxies):
            member.start(*more, advertise_client_urls=f"http://{proxy.endpoint}", **changed)
        self.wait_healthy()

    def close(self):
        for proxy in self.proxies:
            proxy.close()
        super().close()


def transfer_large_values(cluster, driver):
    def check_traffic(direction, what, factor_max):
        factor = direction.carried_bytes / (COUNT * len(VALUE))
        print(f"{driver.name}: the link has carried the {what} {factor:.1f} times", flush=True)
        assert factor < factor_max, f"the link has carried the {what} {factor:.1f} times"

    endpoints = [proxy.endpoint for proxy in cluster.proxies]
    with driver.open(*endpoints) as client:
        revisions = [client.put(key="large", value=VALUE)["revision"] for _ in range(COUNT)]
    check_traffic(cluster.up, "puts", 1.5)
    # The puts have made the first client patient, so the watch needs a new one.
    with driver.open(*endpoints) as client, client.create("watch", key="large", start=revisions[0]) as watch:
        assert [event["kv"]["mod_revision"] for event in watch.await_revision(revisions[-1])] == revisions, "revisions of the events"
    # A library that sees only whole messages moves a few times before it stays long enough for one.
    check_traffic(cluster.down, "events", 15)


@pytest.mark.slow
def test_large_values_pass_a_slow_link(keeld, drivers):
    def transfer(driver):
        with DistantCluster(keeld) as cluster:
            transfer_large_values(cluster, driver)

    for_each(drivers, transfer)
