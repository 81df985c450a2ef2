"""Tests networks that drop packets or reset connections. The namespaces need root."""

import itertools
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CALL_TIMEOUT_S, STEADY_LEADER
from tests.support.hosts import HostsCluster, has_value, writes
from tests.support.load import Load
from tests.support.proxy import ProxiedCluster
from tests.support.repeating import repeating

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])

# An election begins within two election timeouts. The rest is reserve for a split vote.
GAP_MAX_S = 30
DEFAULT_TIMEOUT = ["--election-timeout=1000"]
SHORT_S = 5
LONG_S = 600


def count_lost_leaders(member):
    return member.log().count(" lost leader ")


def isolate(cluster, member):
    cluster.drop_packets(link for link in itertools.permutations(cluster.members, 2) if member in link)


@pytest.mark.cluster(make=HostsCluster)
def test_a_leader_whose_packets_are_dropped_is_replaced(cluster):
    """The leader neither sends nor receives packets. Another member soon leads, and the old leader
    follows it after the link is repaired."""
    old = cluster.leader()
    rest = cluster.others(old)
    losses = count_lost_leaders(old)
    assert writes(rest[0], "value", "before", CALL_TIMEOUT_S)
    isolate(cluster, old)
    with repeating(lambda: writes(rest[0], "value", "after", 10), 0.02) as results:
        wait_for("a write succeeds", lambda: any(results), GAP_MAX_S)
    new = cluster.leader(among=rest)
    wait_for("the old leader steps down", lambda: count_lost_leaders(old) > losses)
    cluster.heal()
    wait_for("the old leader follows", lambda: old.is_healthy() and not old.leads())
    assert has_value(old, "value", "after"), "the old leader returned an old value"
    assert new.leads(), "the new leader lost its leadership when the old one came back"


@pytest.mark.cluster(make=HostsCluster)
def test_a_follower_that_was_cut_off_does_not_disturb(cluster):
    """The isolated follower cannot win an election, and it comes back without causing one."""
    leader = cluster.leader()
    cut = cluster.others(leader)[0]
    before = leader.metric("etcd_server_leader_changes_seen_total")
    turns = enumerate(itertools.cycle(itertools.permutations(cluster.others(cut))))

    def write_and_read():
        number, (writer, reader) = next(turns)
        key = f"load/{number}"
        assert writes(writer, key, "value", CALL_TIMEOUT_S) and has_value(reader, key, "value")
        return key

    def await_writes():
        count = len(keys) + 10
        wait_for("ten more writes", lambda: len(keys) >= count)

    with repeating(write_and_read, 0.05) as keys:
        await_writes()
        losses = count_lost_leaders(cut)
        isolate(cluster, cut)
        wait_for("the follower campaigns", lambda: count_lost_leaders(cut) > losses)
        await_writes()
        cluster.heal()
        wait_for(f"{cut.name} is healthy", cut.is_healthy)
        await_writes()
        assert leader.leads() and leader.metric("etcd_server_leader_changes_seen_total") == before, "the leader changed"
    for member in cluster.members:
        assert [key for key in keys if not has_value(member, key, "value")] == [], f"keys that {member.name} has lost"


def leader_changes(cluster):
    """Returns how many leader changes all members together have seen."""
    return sum(one.metric("etcd_server_leader_changes_seen_total") or 0 for one in cluster.running())


def keep_resetting(cluster, seconds):
    leader = cluster.leader()
    before, resets = leader_changes(cluster), 0
    # All clients use the leader. If a follower had forwarded a write when its connection was reset,
    # the outcome of that write would be unknown.
    with Load([leader], writers=2, readers=1, pause_s=0.005) as load:
        for _ in range(seconds):
            time.sleep(1.0)
            resets += sum(proxy.disconnect(resets=True) for proxy in cluster.proxies.values())
            load.wait_writes(10)
    print(f"  {resets} resets; {load.summary()}")
    assert leader_changes(cluster) == before and leader.leads(), "the leader changed after connections were reset"
    assert resets >= seconds, f"only {resets} connections were reset"
    load.demand_no_errors()
    load.demand_nothing_lost(cluster.members)


@pytest.mark.cluster(make=ProxiedCluster)
def test_resets_do_not_unseat_the_leader(cluster):
    """The test resets every connection between members once a second. With the long election timeout
    only a reset can cause an election, and a busy machine cannot."""
    keep_resetting(cluster, SHORT_S)


@pytest.mark.soak
@pytest.mark.cluster(make=ProxiedCluster, extra=DEFAULT_TIMEOUT)
def test_resets_do_not_unseat_the_leader_for_long(cluster):
    """The same test for ten minutes, with the default timeouts."""
    keep_resetting(cluster, LONG_S)


@pytest.mark.soak
@pytest.mark.cluster(extra=DEFAULT_TIMEOUT)
def test_quiet_minutes_have_no_elections(cluster):
    """The cluster is under load, but there are no faults. The machine must not stand still for a second."""
    before = leader_changes(cluster)
    with Load(cluster.members, pause_s=0.01) as load:
        time.sleep(LONG_S)
    print(f"  {load.summary()}")
    load.demand_nothing_lost()
    assert leader_changes(cluster) == before, "there was an election without any fault"
    load.demand_no_errors()
