"""Tests that an application on libkeel leaves a silent member, and no busy one. The firewall needs root.

The application is tests/system/sdk/load_silence.cc. It has no timeouts, and the election timeout is so long that no member gives up
a request or a watch, so only libkeel's probes can explain its progress. The cases print its times, and assert none."""

import re
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import ENVIRONMENT
from tests.support.hosts import HostsCluster, batch, writes
from tests.support.settings import program_path

pytestmark = pytest.mark.cluster(make=HostsCluster, extra=["--election-timeout=50000"])
TIMEOUT_S = 60


def survive(cluster, victims, silence):
    # The first requests of a client go to its first endpoint.
    members = [*victims, *(member for member in cluster.members if member not in victims)]
    command = [program_path("client_load"), "--mode=silence", "--count=500",
               "--endpoints=" + ",".join(member.endpoint for member in members)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as application:
        try:
            assert application.stdout.readline() == "ready\n"
            for victim in victims:
                silence(victim)
            print(file=application.stdin, flush=True)
            code = wait_for_end(application, TIMEOUT_S)
        finally:
            application.kill()
        output = application.stdout.read()
    print("  " + output.partition("\n")[0])
    assert code == 0, f"the application hangs or has failed: {output}"


def slow_down_replies(member):
    batch(["tc", "-n", member.host, "-batch", "-"], """qdisc add dev eth0 root handle 1: htb
        class add dev eth0 parent 1: classid 1:1 htb rate 10gbit
        qdisc add dev eth0 parent 1:1 tbf rate 3mbit burst 64k latency 20ms
        filter add dev eth0 parent 1: protocol ip u32 match ip sport 2379 0xffff flowid 1:1\n""")


def replied_bytes(member):
    return int(re.search(r"tbf.*\n Sent (\d+)", subprocess.check_output(["tc", "-n", member.host, "-s", "qdisc"], text=True))[1])


def test_a_watch_stays_with_a_member_whose_large_events_delay_the_probes(cluster):
    count, size = 3, 1_000_000
    leader = cluster.leader()
    for i in range(count):
        wait_for("a large put", lambda: writes(leader, f"large/{i}", "x" * size))
    for member in cluster.members:
        slow_down_replies(member)
    events = cluster.directory / "events"
    command = cluster.client_command(program_path("keelctl"), "watch", "--prefix", "large/", "--rev=1")
    with events.open("wb") as output, subprocess.Popen(command, stdout=output, env=ENVIRONMENT) as watch:
        try:
            wait_for("all events", lambda: events.stat().st_size >= count * size, TIMEOUT_S)
        finally:
            watch.kill()
    traffic = sum(map(replied_bytes, cluster.members))
    assert traffic < 1.5 * count * size, f"the members sent {traffic} bytes for {count * size} bytes of events"


def test_a_frozen_leader_is_left(cluster):
    survive(cluster, [cluster.leader()], lambda member: member.freeze())


def test_a_follower_without_power_is_left(cluster):
    survive(cluster, [cluster.follower()], cluster.power_off)


def test_a_leader_that_is_cut_off_from_its_peers_is_left(cluster):
    survive(cluster, [cluster.leader()], cluster.cut_off)


def test_a_follower_that_is_cut_off_from_its_peers_is_left(cluster):
    survive(cluster, [cluster.follower()], cluster.cut_off)


@pytest.mark.cluster(nodes=5)
def test_two_of_five_members_without_power_are_left(cluster):
    survive(cluster, [cluster.follower(), cluster.leader()], cluster.power_off)
