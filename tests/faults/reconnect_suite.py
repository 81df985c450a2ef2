#!/usr/bin/env python3
"""Tests that members find each other again after faults that close no connection and return no
error: lost packets, a host that loses power, and silent name servers. It needs root.

Each case returns the figure that `./run bench --reconnect` shows beside etcd's. The cases mostly
wait, so all of them run at once."""

import sys
import time

sys.path.append(sys.path[0] + "/../support")

from adaptive_timeout import wait_for
from hosts import NAME_SERVERS, HostsCluster, post, serves, writes
from network import ProxiedCluster
from suite import Suite, equal

SUITE = Suite("reconnect", make=HostsCluster, parallel=16)
# The limits of ./run chaos. The benchmark raises them.
TIMEOUTS_S = {"write": 15, "serve": 20}
PROXY_RESTARTS = 3


def settle(cluster):
    """Writes through each member, so that the connections that a working cluster needs are open."""
    for member in cluster.members:
        wait_for(f"{member.name} accepts a write", lambda: writes(member))
    time.sleep(1)


def measure_recovery(members):
    """Returns the time from now until a write has succeeded and each member has served a read."""
    began = time.monotonic()
    wait_for("a write succeeds", lambda: writes(members[0]), TIMEOUTS_S["write"])
    waiting = list(members)

    def all_serve():
        while waiting and serves(waiting[0]):
            waiting.pop(0)
        return not waiting

    wait_for("each member serves", all_serve, TIMEOUTS_S["serve"])
    return f"{time.monotonic() - began:.1f} s"


def restart(cluster, member):
    member.kill()
    member.start()
    return measure_recovery(cluster.running())


@SUITE.case
def a_firewall_forgets_its_connections(cluster):
    settle(cluster)
    cluster.forget_connections(2380)
    return measure_recovery(cluster.members)


@SUITE.case
def a_follower_returns_at_a_new_address(cluster):
    settle(cluster)
    follower = cluster.follower()
    cluster.power_off(follower)
    wait_for("the others accept a write", lambda: writes(cluster.running()[0]))
    cluster.move_to_new_host(follower)
    follower.start()
    return measure_recovery(cluster.others(follower) + [follower])


def black_out(cluster, seconds):
    settle(cluster)
    cluster.start_blackout()
    equal(writes(cluster.members[0]), False, "a write during the blackout")
    time.sleep(seconds - 1)
    cluster.end_blackout()
    return measure_recovery(cluster.members)


# TCP retransmits after about 55, 110 and 220 s. A member that waits for that misses the limits.
@SUITE.case(slow=True)
def the_network_returns_after_70_s(cluster):
    return black_out(cluster, 70)


@SUITE.case(slow=True)
def the_network_returns_after_130_s(cluster):
    return black_out(cluster, 130)


@SUITE.case
def a_follower_restarts_while_the_first_name_server_is_down(cluster):
    settle(cluster)
    cluster.dns.silent.add(NAME_SERVERS[0])
    return restart(cluster, cluster.follower())


@SUITE.case
def a_follower_restarts_while_a_dead_members_name_gets_no_answer(cluster):
    settle(cluster)
    dead, follower = cluster.others(cluster.leader())
    cluster.dns.silent.add(dead.host_name)
    dead.kill()
    time.sleep(3)  # the others now wait for the name servers
    return restart(cluster, follower)


@SUITE.case
def a_follower_restarts_while_ipv6_drops_packets(cluster):
    settle(cluster)
    for member in cluster.members:
        cluster.dns.addresses[member.host_name] = [member.ipv6_address, member.address]
    return restart(cluster, cluster.follower())


def count_elections_after_proxy_restarts(cluster):
    def term():
        return int(wait_for("the status", lambda: post(cluster.leader(), "/v3/maintenance/status", {}))["raftTerm"])

    elections = 0
    for _ in range(PROXY_RESTARTS):
        settle(cluster)
        before = term()
        cluster.restart_proxy(cluster.leader(), down_s=0.3)
        measure_recovery(cluster.members)
        elections += term() != before
    return elections


# The long election timeout keeps a slow machine from causing an election.
@SUITE.case(make=ProxiedCluster, extra=["--election-timeout=3000"])
def the_proxy_before_the_leader_restarts(cluster):
    elections = count_elections_after_proxy_restarts(cluster)
    equal(elections, 0, f"elections after {PROXY_RESTARTS} restarts")
    return "no election"


if __name__ == "__main__":
    SUITE.main("ip", "nft", "ss", "nsenter", "setpriv")
