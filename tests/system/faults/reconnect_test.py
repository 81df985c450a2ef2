"""Tests that members find each other again after faults that close no connection and return no
error: lost packets, a host that loses power, and silent name servers. Further cases do the same to
the connections of clients. The namespaces need root."""

import contextlib
import http.client
import itertools
import json
import subprocess
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT
from tests.support.hosts import NAME_SERVERS, HostsCluster, encode, post, serves, writes
from tests.support.proxy import ProxiedCluster
from tests.support.settings import program_path

pytestmark = pytest.mark.cluster(make=HostsCluster)
# The limits of ./run chaos.
TIMEOUTS_S = {"write": 15, "serve": 20}
PROXY_RESTARTS = 3


def settle(cluster):
    """Writes through each member, so that the connections that a working cluster needs are open."""
    for member in cluster.members:
        wait_for(f"{member.name} accepts a write", lambda: writes(member))
    time.sleep(1)


def await_recovery(members):
    """Waits until a write has succeeded and each member has served a read."""
    wait_for("a write succeeds", lambda: writes(members[0]), TIMEOUTS_S["write"])
    waiting = list(members)

    def all_serve():
        while waiting and serves(waiting[0]):
            waiting.pop(0)
        return not waiting

    wait_for("each member serves", all_serve, TIMEOUTS_S["serve"])


def restart(cluster, member):
    member.kill()
    member.start()
    await_recovery(cluster.running())


def test_a_firewall_forgets_its_connections(cluster):
    settle(cluster)
    cluster.forget_connections(2380)
    await_recovery(cluster.members)


def test_a_follower_returns_at_a_new_address(cluster):
    settle(cluster)
    follower = cluster.follower()
    cluster.power_off(follower)
    wait_for("the others accept a write", lambda: writes(cluster.running()[0]))
    cluster.move_to_new_host(follower)
    follower.start()
    await_recovery(cluster.others(follower) + [follower])


def black_out(cluster, seconds):
    settle(cluster)
    cluster.drop_packets(itertools.permutations(cluster.members, 2))
    assert not writes(cluster.members[0]), "a write during the blackout"
    time.sleep(seconds - 1)
    cluster.heal()
    await_recovery(cluster.members)


# TCP retransmits after about 55, 110 and 220 s. A member that waits for that misses the limits.
@pytest.mark.slow
def test_the_network_returns_after_70_s(cluster):
    black_out(cluster, 70)


@pytest.mark.slow
def test_the_network_returns_after_130_s(cluster):
    black_out(cluster, 130)


def test_a_follower_restarts_while_the_first_name_server_is_down(cluster):
    settle(cluster)
    cluster.dns.silent.add(NAME_SERVERS[0])
    restart(cluster, cluster.follower())


def test_a_follower_restarts_while_a_dead_members_name_gets_no_answer(cluster):
    settle(cluster)
    dead, follower = cluster.others(cluster.leader())
    cluster.dns.silent.add(dead.host_name)
    dead.kill()
    time.sleep(3)  # the others now wait for the name servers
    restart(cluster, follower)


def test_a_follower_restarts_while_ipv6_drops_packets(cluster):
    settle(cluster)
    for member in cluster.members:
        cluster.dns.addresses[member.host_name] = [member.ipv6_address, member.address]
    restart(cluster, cluster.follower())


# The long election timeout keeps a slow machine from causing an election.
@pytest.mark.cluster(make=ProxiedCluster, extra=["--election-timeout=3000", "--election-timeout-min=3000"])
def test_the_proxy_before_the_leader_restarts(cluster):
    def term():
        return int(wait_for("the status", lambda: post(cluster.leader(), "/v3/maintenance/status", {}))["raftTerm"])

    for _ in range(PROXY_RESTARTS):
        settle(cluster)
        before, proxy = term(), cluster.proxies[cluster.leader()]
        proxy.stop_listening()
        proxy.disconnect(resets=True)  # the connections that the leader has opened stay
        time.sleep(0.3)
        proxy.listen()
        await_recovery(cluster.members)
        assert term() == before, "there was an election"


# keelctl pings after 10 s of silence.
CLIENT_TIMEOUT_S = 30


@contextlib.contextmanager
def run_keelctl(cluster, *arguments):
    """Keeps keelctl running, and yields the path of its output."""
    program = program_path("keelctl")
    path = cluster.directory / "keelctl.log"
    with open(path, "wb") as log, subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", program, "--keepalive-timeout=2s", *arguments], cwd=cluster.directory,
            stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=ENVIRONMENT) as process:
        try:
            yield path
        except AssertionError as error:
            raise AssertionError(f"{error}; keelctl printed: {path.read_text()[-300:]}") from error
        finally:
            process.kill()


def count_watchers(member):
    return member.metric("etcd_debugging_mvcc_watcher_total")


@pytest.mark.cluster(nodes=1)
def test_a_watch_continues_after_its_connection_is_forgotten(cluster):
    member = cluster.members[0]
    with run_keelctl(cluster, f"--endpoints={member.endpoint}", "watch", "key") as output:
        wait_for("the first event", lambda: writes(member, value="before") and "before" in output.read_text())
        cluster.forget_connections(2379)
        wait_for("a write", lambda: writes(member, value="after"))
        wait_for("the next event", lambda: "after" in output.read_text(), CLIENT_TIMEOUT_S)


@pytest.mark.cluster(nodes=1)
def test_keelctl_skips_an_address_that_drops_packets(cluster):
    member = cluster.members[0]
    # A host tries the IPv6 address first only if it has one itself.
    subprocess.run(["ip", "address", "add", "2001:db8::ffff/64", "dev", "hub", "nodad"], check=True)
    cluster.dns.addresses[member.host_name] = [member.ipv6_address, member.address]
    wait_for("a write", lambda: writes(member, value="found"))
    with run_keelctl(cluster, f"--endpoints={member.host_name}:2379", "--command-timeout=60s", "get", "key") as output:
        wait_for("the value", lambda: "found" in output.read_text(), TIMEOUTS_S["serve"])


def copy_through_forgotten_connections(cluster, make_arguments):
    source, target = cluster.members
    for member in cluster.members:
        member.start(initial_cluster=f"{member.name}={member.peer_url}")
    cluster.wait_healthy()

    def copy(value):
        wait_for("a write", lambda: writes(source, value=value))
        wait_for(f"the target has the value '{value}'",
                 lambda: encode(value) in json.dumps(post(target, "/v3/kv/range", {"key": encode("key")})),
                 CLIENT_TIMEOUT_S)

    with run_keelctl(cluster, *make_arguments(source.endpoint, target.endpoint)):
        copy("in the snapshot")
        copy("before")
        cluster.forget_connections(2379)
        copy("after")


@pytest.mark.cluster(nodes=2, starts=False)
def test_a_standby_follows_after_its_connections_are_forgotten(cluster):
    copy_through_forgotten_connections(
        cluster, lambda source, target: [f"--endpoints={target}", "standby", "follow", "--from", source])


@pytest.mark.cluster(nodes=2, starts=False)
def test_migrate_follows_after_its_connections_are_forgotten(cluster):
    copy_through_forgotten_connections(cluster, lambda source, target: ["migrate", "--from", source, "--to", target])


@pytest.mark.cluster(nodes=1, extra=["--grpc-keepalive-interval=2s", "--grpc-keepalive-timeout=3s"])
def test_a_member_ends_the_watches_of_clients_that_have_vanished(cluster):
    """The member sends events to one watch of each protocol, and nothing to a third watch."""
    member = cluster.members[0]
    with contextlib.ExitStack() as stack:
        for key in ("key", "idle"):
            connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(member.endpoint)))
            connection.request("POST", "/v3/watch", json.dumps({"create_request": {"key": encode(key)}}))
        with run_keelctl(cluster, f"--endpoints={member.endpoint}", "watch", "key"):
            wait_for("three watches are open", lambda: count_watchers(member) == 3)
            cluster.forget_connections(2379)
        wait_for("all watches have ended", lambda: writes(member) and count_watchers(member) == 0, pause_s=0.2)
