#!/usr/bin/env python3
"""Tests that an application on libkeel leaves a silent member. The firewall needs root.

The application is tests/client/load_silence.cc. It has no timeouts, and the election timeout is so long that no member gives up
a request or a watch, so only libkeel's probes can explain its progress. The cases print its times, and assert none."""

import pathlib
import subprocess
import sys

sys.path.append(sys.path[0] + "/../support")

from adaptive_timeout import wait_for_end
from hosts import HostsCluster
from suite import Suite, equal

SUITE = Suite("libkeel", make=HostsCluster, parallel=2, extra=["--election-timeout=50000"])
TIMEOUT_S = 60


def survive(cluster, victims, silence):
    # The first requests of a client go to its first endpoint.
    members = [*victims, *(member for member in cluster.members if member not in victims)]
    command = [pathlib.Path(cluster.program).parent / "client_load", "--mode=silence", "--count=500",
               "--endpoints=" + ",".join(member.endpoint for member in members)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as application:
        try:
            equal(application.stdout.readline(), "ready\n")
            for victim in victims:
                silence(victim)
            print(file=application.stdin, flush=True)
            code = wait_for_end(application, TIMEOUT_S)
        finally:
            application.kill()
        output = application.stdout.read()
    print("  " + output.partition("\n")[0])
    assert code == 0, f"the application hangs or has failed: {output}"


@SUITE.case
def a_frozen_leader_is_left(cluster):
    survive(cluster, [cluster.leader()], lambda member: member.freeze())


@SUITE.case
def a_follower_without_power_is_left(cluster):
    survive(cluster, [cluster.follower()], cluster.power_off)


@SUITE.case
def a_leader_that_is_cut_off_from_its_peers_is_left(cluster):
    survive(cluster, [cluster.leader()], cluster.cut_off)


@SUITE.case
def a_follower_that_is_cut_off_from_its_peers_is_left(cluster):
    survive(cluster, [cluster.follower()], cluster.cut_off)


@SUITE.case(nodes=5)
def two_of_five_members_without_power_are_left(cluster):
    survive(cluster, [cluster.follower(), cluster.leader()], cluster.power_off)


if __name__ == "__main__":
    SUITE.main("nft")
