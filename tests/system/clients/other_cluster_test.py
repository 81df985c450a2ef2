"""Gives the advertised address of a member to another cluster, in a way that breaks no connection of the client."""

import contextlib
import re

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.support.settings import program_path
from tests.system.clients.balancer import BalancedCluster
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import REPLY_TIMEOUT_S, CallError, fails

WATCHERS = "etcd_debugging_mvcc_watcher_total"

pytestmark = pytest.mark.cluster(make=BalancedCluster, nodes=2, extra=[STEADY_LEADER])


@pytest.fixture
def stranger(request):
    with Cluster(program_path(request.param), nodes=1) as other:
        yield other.members[0]


def count_puts(member):
    """Also counts those that have failed in their execution, as for lack of a session."""
    pattern = r'^grpc_server_handled_total\{grpc_code="(?!Unavailable)\w+",grpc_method="(?:Put|Txn)".* (\S+)$'
    return sum(map(float, re.findall(pattern, member.fetch("/metrics")[1], re.MULTILINE)))


def await_use(client, leader):
    """Returns when the client sends its writes to the leader's advertised address."""
    def is_used():
        before = count_puts(leader)
        client.put(key="k", value="v")
        return count_puts(leader) > before

    wait_for("the client writes to the leader", is_used, REPLY_TIMEOUT_S)


@pytest.mark.parametrize("stranger", ["keeld"], indirect=True)
def test_a_write_does_not_reach_another_cluster_at_an_advertised_address(cluster, stranger, drivers):
    leader, seed = cluster.leader(), cluster.follower()
    for driver in drivers:
        with driver.open(cluster.balancers[seed].endpoint) as client:
            await_use(client, leader)
            cluster.balancers[leader].target = stranger
            client.put(key=f"app/{driver.name}", value="v")
            cluster.balancers[leader].target = leader
            await_use(client, leader)  # The client has not given the address up for ever.
    assert count_puts(stranger) == 0
    assert len(Gateway(seed.endpoint).list("app/")) == len(drivers)


@pytest.mark.parametrize("stranger", ["etcd"], indirect=True)
@pytest.mark.parametrize("answer", ["a reply", "lease not found", "unimplemented"])
def test_no_answer_of_etcd_at_an_advertised_address_reaches_the_program(cluster, stranger, drivers, answer):
    leader, seed = cluster.leader(), cluster.follower()
    gateway = Gateway(seed.endpoint)
    lease = int(gateway.post("lease/grant", TTL=3600)["ID"])
    for driver in drivers:
        key = f"app/{driver.name}"
        with driver.open(cluster.balancers[seed].endpoint) as client:
            await_use(client, leader)
            cluster.balancers[leader].target = stranger
            if answer == "a reply":
                assert client.put(key=key, value="1")["revision"] == int(gateway.find(key)["mod_revision"]), driver.name
            elif answer == "lease not found":
                client.put(key=key, value="1", lease=lease)
            else:
                client.add(key=key, delta=1)
            assert gateway.read(key) == b"1", driver.name
            cluster.balancers[leader].target = leader
            await_use(client, leader)
            with fails("lease_not_found"):  # The same error of its own cluster still counts.
                client.put(key=key, value="2", lease=lease ^ 1)


@pytest.mark.languages("cpp")
@pytest.mark.cluster(make=lambda _, nodes, extra: BalancedCluster(program_path("etcd"), nodes=nodes))
@pytest.mark.parametrize("stranger", ["etcd"], indirect=True)
def test_a_write_without_a_session_is_not_repeated_after_a_restored_etcd_has_executed_it(cluster, stranger, drivers):
    leader, seed = cluster.leader(), cluster.follower()
    for driver in (each for each in drivers if each.accepts_etcd):
        with driver.open(cluster.balancers[seed].endpoint) as client:
            await_use(client, leader)
            for balancer in cluster.balancers.values():
                balancer.target = stranger
            with contextlib.suppress(CallError):  # It succeeds if the client has already noticed the new cluster.
                client.put(key=driver.name, value="v")
            assert int(Gateway(stranger.endpoint).find(driver.name)["version"]) == 1, driver.name
            for member, balancer in cluster.balancers.items():
                balancer.target = member


@pytest.mark.parametrize("stranger", ["keeld", "etcd"], indirect=True)
def test_a_watch_does_not_resume_in_another_cluster_at_an_advertised_address(cluster, stranger, drivers):
    def is_at_seed():
        if leader.metric(WATCHERS):
            cluster.balancers[leader].proxy.disconnect()
            return False
        return seed.metric(WATCHERS)

    leader, seed = cluster.leader(), cluster.follower()
    for driver in drivers:
        wait_for("the last watch has ended", lambda: not seed.metric(WATCHERS))
        with driver.open(cluster.balancers[seed].endpoint) as client, client.create("watch", key=driver.name) as watch:
            wait_for("the follower serves the watch", is_at_seed)
            await_use(client, leader)
            cluster.balancers[leader].target = stranger
            cluster.balancers[seed].proxy.disconnect()
            watch.await_revision(Gateway(seed.endpoint).put(driver.name, "v"))
            cluster.balancers[leader].target = leader
