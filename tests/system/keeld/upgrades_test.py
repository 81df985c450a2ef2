"""Tests rolling upgrades, rollbacks and the cluster version, with real members of two Keel versions."""

import json

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_CLIENT, STEADY_LEADER
from tests.support.settings import program_path
from tests.system.keeld.versions import NEEDS_NEW_PROGRAM, expect_refused_start, expect_version, keelctl, start

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])


def install(members, program):
    for member in members:
        start(member, program)
        member.cluster.wait_healthy([member])


def test_a_rolling_upgrade_can_be_undone_until_the_cluster_version_rises(cluster):
    first, second, third = cluster.members
    assert first.put("order/1", "paid")
    assert "Nothing to do" in keelctl(cluster, "cluster", "upgrade").stdout
    assert "under way" not in keelctl(cluster, "status").stdout
    install([first, second], "keeld-next")
    for command in (["status"], ["cluster", "upgrade", "--dry-run"]):
        shown = keelctl(cluster, *command).stdout
        for part in (" on n3; keel 99.0.0 on n1, n2\n", "next step   n3 supports only version 1", "rollback    possible"):
            assert part in shown, shown
    early = cluster.run_client(program_path("keelctl"), *PATIENT_CLIENT, "put", "next/1", "new", endpoints=[first])
    assert "the cluster version is too old" in early.stderr, early
    refused = keelctl(cluster, "cluster", "upgrade")
    assert refused.returncode == 1 and "n3 supports only version 1" in refused.stderr, refused

    install([third], "keeld-next")
    assert "raise the cluster version to 2" in keelctl(cluster, "status").stdout
    progress = json.loads(keelctl(cluster, "cluster", "upgrade", "--dry-run", "-w", "json").stdout)
    assert progress["ready"] and progress["programVersions"] == {"keel 99.0.0": ["n1", "n2", "n3"]}, progress
    install([first], "keeld")
    first.await_values({"order/1": "paid"})
    assert first.stop() == 0
    assert keelctl(cluster, "cluster", "upgrade").returncode == 1
    expect_version(cluster, 1)

    install([first], "keeld-next")
    upgraded = keelctl(cluster, "cluster", "upgrade")
    assert upgraded.returncode == 0 and "is now 2" in upgraded.stdout, upgraded
    expect_version(cluster, 2)
    assert json.loads(keelctl(cluster, "status", "-w", "json").stdout)["clusterVersion"] == 2
    assert "rollback    no longer possible" in keelctl(cluster, "cluster", "upgrade", "--dry-run").stdout
    assert "under way" not in keelctl(cluster, "status").stdout
    assert second.put("next/1", "new")
    start(first, "keeld")
    expect_refused_start(first)
    install([first], "keeld-next")
    first.await_values({"order/1": "paid", "next/1": "new"})


@pytest.mark.cluster(nodes=2, starts=False)
def test_the_progress_names_a_member_that_keelctl_cannot_reach(cluster):
    first, hidden = cluster.members
    hidden.start(advertise_client_urls=first.client_url)
    start(first, "keeld-next")
    cluster.wait_healthy()

    def upgrade(*flags):
        return cluster.run_client(program_path("keelctl"), *PATIENT_CLIENT, "cluster", "upgrade", *flags, endpoints=[first])
    wait_for("both members have their names", lambda: "keel 99.0.0 on n1; unknown on n2\n" in upgrade("--dry-run").stdout)
    progress = json.loads(upgrade("--dry-run", "-w", "json").stdout)
    assert not progress["ready"] and progress["programVersions"]["unknown"] == ["n2"], progress
    assert progress["nextStep"].startswith("check the Keel version on n2"), progress
    assert upgrade().returncode == 1, "the leader knows that n2 is too old"


@pytest.mark.cluster(starts=False)
def test_a_new_cluster_has_the_version_that_all_founders_support(cluster):
    for member, program in zip(cluster.members, ("keeld-next", "keeld", "keeld-next")):
        start(member, program)
    cluster.wait_healthy()
    expect_version(cluster, 1)


@pytest.mark.cluster(nodes=1, starts=False)
def test_an_old_program_neither_joins_nor_restores_a_newer_cluster(cluster):
    install(cluster.members, "keeld-next")
    wait_for("the entry with the version is applied", lambda: cluster.members[0].metric("etcd_server_proposals_applied_total") >= 2)
    expect_version(cluster, 2)
    snapshot = cluster.directory / "snapshot"
    assert keelctl(cluster, "snapshot", "save", snapshot).returncode == 0
    restored = keelctl(cluster, "snapshot", "restore", snapshot, f"--data-dir={cluster.directory / 'restored'}")
    assert restored.returncode != 0 and NEEDS_NEW_PROGRAM in restored.stderr, restored

    joiner = cluster.new_member("n2")
    added = cluster.add(joiner)
    cluster.program = program_path("keeld")
    joiner.join(added)
    expect_refused_start(joiner)
    install([joiner], "keeld-next")
