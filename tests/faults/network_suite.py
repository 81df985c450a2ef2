#!/usr/bin/env python3
"""Tests networks that drop packets or reset connections. The namespaces need root.

Usage: network_suite.py [--server PATH/TO/keeld] [--only NAME] [--slow]"""

import os
import sys
import tempfile
import threading
import time

sys.path.append(sys.path[0] + "/../support")

from adaptive_timeout import wait_for
from calls import Client
from load import Load, time_next_write
from network import NamespacedCluster, ProxiedCluster, enter_own_network
from suite import Suite

SUITE = Suite("network")

# Two default election timeouts take 2 s. The rest is reserve for a busy machine.
GAP_MAX_S = 6.0
SHORT_S = 5
LONG_S = 600


@SUITE.case(make=NamespacedCluster)
def a_leader_whose_packets_are_dropped_is_replaced(cluster):
    """The leader neither sends nor receives packets. Another member soon leads, and the old leader
    follows it after the link is repaired."""
    old = cluster.leader()
    rest = cluster.others(old)
    with Client(rest) as client:
        client.put("value", "before")
        time.sleep(1.0)
        cluster.cut(old)
        gap = time_next_write(client, "value", "after", 0.5, GAP_MAX_S)
        new = cluster.leader(among=rest)
        time.sleep(2.0)
        cluster.heal(old)
        wait_for("the old leader follows", lambda: old.is_healthy() and not old.leads())
        with Client([old]) as back:
            if back.get("value") != "after":
                raise AssertionError("the old leader returned an old value")
        if not new.leads():
            raise AssertionError("the new leader lost its leadership when the old one came back")
    print(f"  leader cut off: the next write after {1000 * gap:.0f} ms")


@SUITE.case(make=NamespacedCluster)
def a_follower_that_was_cut_off_does_not_disturb(cluster):
    """The isolated follower cannot win an election, and it comes back without causing one."""
    leader = cluster.leader()
    cut = cluster.others(leader)[0]
    reached = [one for one in cluster.members if one is not cut]
    before = leader.metric("etcd_server_leader_changes_seen_total")
    with Load(reached, writers=2, readers=1, pause_s=0.01) as load:
        load.wait_writes(10)
        cluster.cut(cut)
        time.sleep(4.0)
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


@SUITE.case(make=ProxiedCluster, beside=True, extra=["--election-timeout=5000"])
def resets_do_not_unseat_the_leader(cluster):
    """The test resets every connection between members once a second. With the long election timeout
    only a reset can cause an election, and a busy machine cannot."""
    keep_resetting(cluster, SHORT_S)


@SUITE.case(make=ProxiedCluster, slow=True)
def resets_do_not_unseat_the_leader_for_long(cluster):
    """The same test for ten minutes, with the default timeouts."""
    keep_resetting(cluster, LONG_S)


class Unrest(threading.Thread):
    """Measures the longest delay of a thread that sleeps and syncs a file. It shows how long the
    machine stood still."""

    def __init__(self, folder):
        super().__init__(daemon=True)
        self.longest_s = 0.0
        self._folder = folder
        self._done = threading.Event()

    def run(self):
        with tempfile.TemporaryFile(dir=self._folder) as file:
            while not self._done.is_set():
                began = time.monotonic()
                time.sleep(0.02)
                file.write(b"x")
                file.flush()
                os.fdatasync(file.fileno())
                self.longest_s = max(self.longest_s, time.monotonic() - began - 0.02)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *unused):
        self._done.set()
        self.join()


# If the machine itself stands still for half an election timeout, an election is correct behaviour.
UNREST_S = 0.5
ATTEMPTS = 5


def stay_quiet(cluster, seconds, pause_s):
    for attempt in range(ATTEMPTS):
        before = leader_changes(cluster)
        with Unrest(tempfile.gettempdir()) as unrest:
            with Load(cluster.members, writers=4, readers=2, pause_s=pause_s) as load:
                time.sleep(seconds)
        print(f"  {load.summary()}; the machine stood still for {1000 * unrest.longest_s:.0f} ms at most")
        load.demand_nothing_lost()
        if leader_changes(cluster) == before:
            return load.demand_no_errors()
        if unrest.longest_s < UNREST_S:
            raise AssertionError("there was an election without any fault")
        print(f"  attempt {attempt + 1} of {ATTEMPTS} does not count, because the machine was too busy")
    raise AssertionError(f"this machine stood still for more than {UNREST_S} s in each of {ATTEMPTS} attempts: "
                         "run this test on a less busy machine")


@SUITE.case
def quiet_minutes_have_no_elections(cluster):
    """The cluster is under load, but there are no faults."""
    stay_quiet(cluster, SHORT_S, 0.002)


@SUITE.case(slow=True)
def quiet_minutes_have_no_elections_for_long(cluster):
    """The same test for ten minutes."""
    stay_quiet(cluster, LONG_S, 0.01)


if __name__ == "__main__":
    enter_own_network()
    SUITE.main()
