"""Tests when keeld lets `systemctl start` return. A socket stands in for systemd."""

import os
import select
import socket

import pytest

from tests.support.adaptive_timeout import wait_for_end
from tests.support.cluster import PATIENT_CLIENT
from tests.support.settings import program_path

pytestmark = pytest.mark.cluster(nodes=2, starts=False)


@pytest.fixture
def systemd(cluster):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(str(cluster.directory / "notify"))
        listener.settimeout(120)
        cluster.environment = dict(os.environ, NOTIFY_SOCKET=listener.getsockname())
        yield listener


def start_unit(systemd, member, *flags):
    member.start(*flags)
    while systemd.recv(100) != b"READY=1":
        pass


def test_members_start_one_after_another_and_a_failed_start_does_not_count(cluster, systemd):
    for _ in ("the first start", "a start after an outage"):
        for member in cluster.members:
            start_unit(systemd, member)
        cluster.wait_healthy()
        for member in cluster.members:
            member.kill()
    member = cluster.members[0]
    member.start(archive=cluster.directory, archive_key_file=cluster.directory / "missing")
    assert wait_for_end(member.process, 60) == 1
    while select.select([systemd], [], [], 0)[0]:
        assert systemd.recv(100) != b"READY=1"


def test_a_member_that_finds_no_cluster_to_join_does_not_block_systemctl(cluster, systemd):
    start_unit(systemd, cluster.members[0], "--initial-cluster-state=existing")


@pytest.mark.parametrize("runs", [True, False])
def test_a_removed_member_exits_with_0_and_never_starts_again(cluster, systemd, runs):
    cluster.new_member("n3")
    cluster.start()
    gone = cluster.follower()
    if not runs:
        gone.stop()
    removal = cluster.run_client(program_path("keelctl"), *PATIENT_CLIENT, "member", "remove", gone.name, endpoints=cluster.others(gone))
    assert removal.returncode == 0, removal.stderr
    assert wait_for_end(gone.process, 60) == 0
    assert ("event=removed" in gone.log()) == runs
    systemd.close()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as own:
        own.bind(str(cluster.directory / "own"))
        cluster.environment["NOTIFY_SOCKET"] = own.getsockname()
        before = len(gone.log())
        gone.start()
        assert wait_for_end(gone.process, 60) == 0
        assert "event=removed" in gone.log()[before:] and f"move {gone.data_dir} away" in gone.log()[before:]
        while select.select([own], [], [], 0)[0]:
            assert own.recv(100) != b"READY=1", "systemctl start fails"
