"""Tests that a member on a small disk catches up without an operator. The test needs root to mount the disks."""

import json
import os
import re
import shutil

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client
from tests.support.cluster import STEADY_LEADER
from tests.support.settings import program_path
from tests.system.faults.disk_test import (LARGE_VALUE_BYTES, PATIENCE_S, SmallDiskCluster, large_value, make_leader,
                                           wait_until_equal)

pytestmark = [pytest.mark.cluster(extra=[STEADY_LEADER]), pytest.mark.heavy]


class EqualDiskCluster(SmallDiskCluster):
    disk_bytes = 256 << 20

    def __init__(self, program, **options):
        super().__init__(program, **options)
        for member in self.others(self.small):
            member.data_dir = self.mount_disk(f"disk-{member.name}", self.disk_bytes) / member.name


def write(members, mib, keys=8):
    with Client(members, timeout_s=30) as client:
        for number in range((mib << 20) // LARGE_VALUE_BYTES):
            key, value = f"disk/{number % keys}", large_value()
            wait_for("a write is accepted", lambda k=key, v=value: client.tries(k, v, 30), PATIENCE_S)


def leave_free(cluster, mib):
    with open(cluster.filler, "wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(cluster.mount).free - (mib << 20))


def demand_that_it_can_replace_another(cluster):
    wait_until_equal(cluster)
    other, lost = cluster.others(cluster.small)
    lost.kill()
    write([cluster.small, other], 1)


def shortened_history(cluster):
    return any("event=quota_reached" in member.log() or "event=compaction_for_voter" in member.log() for member in cluster.members)


@pytest.mark.cluster(make=EqualDiskCluster)
def test_a_member_drops_its_stale_history_for_a_snapshot(cluster):
    small, rest = cluster.small, cluster.others(cluster.small)
    make_leader(cluster, rest[0])
    write(rest, 90)
    wait_until_equal(cluster)
    small.kill()
    write(rest, 45)
    wait_for("the leader has deleted the log that the member lacks",
             lambda: rest[0].metric("keel_log_size_bytes") < 20 << 20, PATIENCE_S)
    small.start()
    demand_that_it_can_replace_another(cluster)
    assert "event=store_dropped" in small.log() and "event=failed" not in small.log()


@pytest.mark.cluster(make=EqualDiskCluster)
def test_a_stale_member_and_the_leader_serve_when_the_third_member_has_died(cluster):
    small, (leader, lost) = cluster.small, cluster.others(cluster.small)
    make_leader(cluster, leader)
    write([leader], 90)
    wait_until_equal(cluster)
    small.kill()
    write([leader], 45)
    wait_for("the leader has deleted the log that the member lacks", lambda: leader.metric("keel_log_size_bytes") < 20 << 20, PATIENCE_S)
    lost.kill()
    leave_free(cluster, 10)  # so that the snapshot does not even fit in the place of the stale store
    small.start()
    wait_for("the member refuses the snapshot", lambda: small.metric("keel_disk_full") == 1, PATIENCE_S)

    def count_refusals():
        return sum(map(float, re.findall(r"^etcd_network_snapshot_send_failures\S* (\S+)$", leader.fetch("/metrics")[1], re.MULTILINE)))

    term, refusals = leader.metric("keel_raft_term"), count_refusals()
    doctor = cluster.run_client(program_path("keelctl"), "doctor", "-w=json", endpoints=cluster.members)
    names = {finding["name"] for finding in json.loads(doctor.stdout)}
    assert {"majority-lacks-data", "disk-full"} <= names and not names & {"no-leader", "reads-fail", "member-lags", "elections"}
    wait_for("the leader has tried again and again", lambda: count_refusals() >= refusals + 3, PATIENCE_S)
    assert leader.metric("keel_raft_term") == term and "event=store_dropped" not in small.log()

    cluster.make_room()
    write([small], 1)
    assert "event=store_dropped" in small.log() and "event=failed" not in small.log()
    lost.start()
    wait_until_equal(cluster)


@pytest.mark.cluster(make=EqualDiskCluster)
def test_the_cluster_compacts_for_a_voter_whose_disk_has_other_files(cluster):
    rest = cluster.others(cluster.small)
    make_leader(cluster, rest[0])
    leave_free(cluster, 120)
    write(rest, 120)
    demand_that_it_can_replace_another(cluster)
    assert "event=compaction_for_voter" in rest[0].log()


@pytest.mark.cluster(make=SmallDiskCluster)
def test_nothing_is_given_up_until_the_live_data_fits(cluster):
    small, rest = cluster.small, cluster.others(cluster.small)
    make_leader(cluster, rest[0])
    leave_free(cluster, 70)
    write(rest, 80, keys=1_000)
    wait_for("the member is full", lambda: small.metric("keel_disk_full") == 1, PATIENCE_S)
    write(rest, 20)
    assert "event=store_dropped" not in small.log() and not shortened_history(cluster)
    assert cluster.etcdctl("del", "--prefix", "disk/", endpoints=rest).returncode == 0
    demand_that_it_can_replace_another(cluster)
