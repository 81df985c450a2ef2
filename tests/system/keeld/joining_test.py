"""Tests how keeld processes form, join and leave a cluster in the ways that scripts for etcd use."""

import contextlib
import json
import os
import socket
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.support.tls_cluster import TlsCluster

pytestmark = [pytest.mark.cluster(extra=[STEADY_LEADER]),
              pytest.mark.usefixtures("three_client_threads")]
READY = "ready to serve client requests"


def post(member, path, **request):
    with urllib.request.urlopen(f"{member.client_url}/v3/{path}", json.dumps(request).encode(), timeout=30) as reply:
        return json.load(reply)


def wait_ready(member):
    wait_for(f"{member.name} is ready", lambda: READY in member.log(), pause_s=0.002)


def join(cluster, is_learner):
    """Adds the second member to the first. Returns its id as soon as it reports that it is ready."""
    first, second = cluster.members
    first.start(initial_cluster=None)
    wait_ready(first)
    added = post(first, "cluster/member/add", peerURLs=[second.peer_url], isLearner=is_learner)
    second.start(initial_cluster_state="existing")
    wait_ready(second)
    return added["member"]["ID"]


@pytest.mark.cluster(nodes=2, starts=False)
def test_a_new_member_takes_writes_once_it_is_ready(cluster):
    join(cluster, is_learner=False)
    assert cluster.members[1].put("a", "x"), "the first put succeeds"


@pytest.mark.cluster(nodes=2, starts=False)
def test_a_learner_can_be_promoted_once_it_is_ready(cluster):
    learner = join(cluster, is_learner=True)
    members = wait_for("the promotion", lambda: post(cluster.members[0], "cluster/member/promote", ID=learner))["members"]
    assert not any(member.get("isLearner") for member in members), "both members vote"


@pytest.mark.cluster(nodes=2, starts=False, make=TlsCluster)
def test_silent_clients_do_not_use_up_the_files_of_a_founder(cluster):
    member = cluster.members[0]
    member.start()
    wait_for("the member says that it waits", lambda: member.fetch("/health")[0] == 503)
    with contextlib.ExitStack() as clients:
        for _ in range(500):
            clients.enter_context(socket.create_connection(tuple(member.endpoint.split(":"))))
        assert member.fetch("/health")[0] == 503, "the member has accepted all of them, and still answers"
        assert len(os.listdir(f"/proc/{member.process.pid}/fd")) < 250, "most of their connections are closed"


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_member_with_a_long_name_makes_its_certificates(cluster):
    member = cluster.members[0]
    member.start("--auto-tls", "--peer-auto-tls", name="n" * 65, initial_cluster=None)
    wait_ready(member)


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_member_may_advertise_any_address_to_clients(cluster):
    member = cluster.members[0]
    member.start(advertise_client_urls="http://0.0.0.0:2379")
    wait_ready(member)
    assert "others cannot reach http://0.0.0.0:2379" in member.log(), "the log has a warning"


@pytest.mark.cluster(nodes=4)
def test_a_member_that_removes_itself_confirms_that(cluster):
    for choose in (cluster.follower, cluster.leader):
        member = choose()
        own_id = post(member, "maintenance/status")["header"]["member_id"]
        # Only a refusal is tried again: the leader may not have heard from every member yet.
        while True:
            removed = cluster.etcdctl("member", "remove", f"{int(own_id):x}", "-w", "json", endpoints=[member])
            if "unhealthy cluster" not in removed.stderr:
                break
        assert removed.returncode == 0, removed.stderr
        wait_for("the member exits", lambda one=member: not one.is_running())
        left = [each["ID"] for each in json.loads(removed.stdout)["members"]]
        assert len(left) == len(cluster.running()) and int(own_id) not in left, removed.stdout
