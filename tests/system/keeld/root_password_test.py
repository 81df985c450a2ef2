"""Bitnami's image of etcd turns a variable into the password of root. Keel does not, so it must not found an open cluster."""

import os

import pytest

from tests.support.adaptive_timeout import wait_for_end
from tests.support.cluster import CHEAP_PASSWORDS, PATIENT_CLIENT, STEADY_LEADER
from tests.support.settings import program_path

pytestmark = pytest.mark.cluster(nodes=1, starts=False, extra=[CHEAP_PASSWORDS, STEADY_LEADER])
WITH_PASSWORD = dict(os.environ, ETCD_ROOT_PASSWORD="hush")


def keelctl(cluster, *words):
    return cluster.run_client(program_path("keelctl"), *PATIENT_CLIENT, *words)


@pytest.mark.parametrize("variable, others", [("ETCD_ROOT_PASSWORD", 0), ("ETCD_ROOT_PASSWORD_FILE", 0), ("ETCD_ROOT_PASSWORD", 2)])
def test_a_new_cluster_is_refused_and_leaves_nothing(cluster, variable, others):
    member = cluster.members[0]
    for number in range(others):
        cluster.new_member(f"other{number}")
    cluster.environment = {**os.environ, variable: "hush"}
    for flags, code in ((["--check"], 1), ([], 2)):
        before = len(member.log())
        member.start(*flags)
        assert wait_for_end(member.process, 60) == code
        said = member.log()[before:]
        assert f"{variable} is set" in said and "keelctl auth enable" in said and "hush" not in said
        assert not member.data_dir.exists()


def test_the_advice_gives_logins_and_a_member_with_data_starts(cluster):
    member = cluster.members[0]
    cluster.environment = dict(os.environ, ETCD_ROOT_PASSWORD="")
    cluster.start()
    snapshot = cluster.directory / "snapshot"
    for words in (("user", "add", "root:hush"), ("auth", "enable"), ("--user=root:hush", "snapshot", "save", snapshot)):
        assert keelctl(cluster, *words).returncode == 0, words
    cluster.environment = WITH_PASSWORD
    for flags in ({}, {"data_dir": cluster.directory / "restored", "restore_from": snapshot}):
        member.stop()
        cluster.start(**flags)
        assert keelctl(cluster, "put", "k", "v").returncode != 0
        assert keelctl(cluster, "--user=root:hush", "put", "k", "v").returncode == 0


@pytest.mark.parametrize("state", ["existing", "new"])
def test_a_member_may_join_a_running_cluster(cluster, state):
    cluster.start()
    cluster.environment = WITH_PASSWORD
    second = cluster.new_member("n2")
    assert keelctl(cluster, "member", "add", second.name, f"--peer-urls={second.peer_url}").returncode == 0
    second.start(initial_cluster_state=state)
    cluster.wait_healthy()
