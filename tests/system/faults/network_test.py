"""Tests networks that drop packets or reset connections. The namespaces need root.

Usage: network_suite.py [--server PATH/TO/keeld] [--only NAME] [--slow]"""

import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client
from tests.support.cluster import STEADY_LEADER
from tests.support.load import Load, time_next_write
from tests.support.network import NamespacedCluster, ProxiedCluster, enter_own_network

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])

# An election begins within two election timeouts. The rest is reserve for a split vote.
GAP_MAX_S = 30
DEFAULT_TIMEOUT = ["--election-timeout=1000"]
SHORT_S = 5
LONG_S = 600


def count_lost_leaders(member):
    return member.log().count(" lost leader ")


@pytest.mark.cluster(make=NamespacedCluster)
def test_a_leader_whose_packets_are_dropped_is_replaced(cluster):
    """The leader neither sends nor receives packets. Another member soon leads, and the old leader
    follows it after the link is repaired."""
    old = cluster.leader()
    rest = cluster.others(old)
    losses = count_lost_leaders(old)
    with Client(rest) as client:
        client.put("value", "before")
        cluster.cut(old)
        gap = time_next_write(client, "value", "after", 10, GAP_MAX_S)
        new = cluster.leader(among=rest)
        wait_for("the old leader steps down", lambda: count_lost_leaders(old) > losses)
        cluster.heal(old)
        wait_for("the old leader follows", lambda: old.is_healthy() and not old.leads())
        with Client([old]) as back:
            if back.get("value") != "after":
                raise AssertionError("the old leader returned an old value")
        if not new.leads():
            raise AssertionError("the new leader lost its leadership when the old one came back")
    print(f"  leader cut off: the next write after {1000 * gap:.0f} ms")


@pytest.mark.cluster(make=NamespacedCluster)
def test_a_follower_that_was_cut_off_does_not_disturb(cluster):
    """The isolated follower cannot win an election, and it comes back without causing one."""
    leader = cluster.leader()
    cut = cluster.others(leader)[0]
    reached = [one for one in cluster.members if one is not cut]
    before = leader.metric("etcd_server_leader_changes_seen_total")
    with Load(reached, writers=2, readers=1, pause_s=0.01) as load:
        load.wait_writes(10)
        losses = count_lost_leaders(cut)
        cluster.cut(cut)
        wait_for("the follower campaigns", lambda: count_lost_leaders(cut) > losses)
        load.wait_writes(10)
        cluster.heal(cut)
        wait_for(f"{cut.name} is healthy", cut.is_healthy)
        load.wait_writes(10)
        if not leader.leads() or leader.metric("etcd_server_leader_changes_seen_total") != before:
            raise AssertionError("the leader changed")
    load.demand_no_errors()
    load.demand_nothing_lost(cluster.members)


def leader_changes(cluster):
    """Returns how many leader changes all members together have seen."""
    return sum(one.metric("etcd_server_leader_changes_seen_total") or 0 for one in cluster.running())


def keep_resetting(cluster, seconds):
    leader = cluster.leader()
    before = leader_changes(cluster)
    # All clients use the leader. If a follower had forwarded a write when its connection was reset,
    # the outcome of that write would be unknown.
    with Load([leader], writers=2, readers=1, pause_s=0.005) as load:
        for _ in range(seconds):
            time.sleep(1.0)
            cluster.reset_all()
            load.wait_writes(10)
    print(f"  {cluster.resets} resets; {load.summary()}")
    if leader_changes(cluster) != before or not leader.leads():
        raise AssertionError("the leader changed after connections were reset")
    if cluster.resets < seconds:
        raise AssertionError(f"only {cluster.resets} connections were reset")
    load.demand_no_errors()
    load.demand_nothing_lost(cluster.members)


@pytest.mark.cluster(make=ProxiedCluster)
def test_resets_do_not_unseat_the_leader(cluster):
    """The test resets every connection between members once a second. With the long election timeout
    only a reset can cause an election, and a busy machine cannot."""
    keep_resetting(cluster, SHORT_S)


@pytest.mark.slow
@pytest.mark.cluster(make=ProxiedCluster, extra=DEFAULT_TIMEOUT)
def test_resets_do_not_unseat_the_leader_for_long(cluster):
    """The same test for ten minutes, with the default timeouts."""
    keep_resetting(cluster, LONG_S)


@pytest.mark.slow
@pytest.mark.cluster(extra=DEFAULT_TIMEOUT)
def test_quiet_minutes_have_no_elections(cluster):
    """The cluster is under load, but there are no faults. The machine must not stand still for a second."""
    before = leader_changes(cluster)
    with Load(cluster.members, pause_s=0.01) as load:
        time.sleep(LONG_S)
    print(f"  {load.summary()}")
    load.demand_nothing_lost()
    if leader_changes(cluster) != before:
        raise AssertionError("there was an election without any fault")
    load.demand_no_errors()


if __name__ == "__main__":
    enter_own_network()
    SUITE.main()
