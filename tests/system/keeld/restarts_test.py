"""Tests that a member never takes back what it has shown, and that members find each other after a
crash. keelctl must be beside the server."""

import concurrent.futures
import shutil

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, field
from tests.support.settings import program_path

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])
SERIALIZABLE = bytes([7 << 3, 1])


def crash(cluster):
    for member in cluster.members:
        member.process.kill()
    for member in cluster.members:
        member.process.wait()


def start_alone(member):
    member.start()
    wait_for("/livez answers", lambda: member.fetch("/livez")[0] == 200)


def expect_unavailable(member, path, request):
    try:
        member.call(path, request, timeout_s=30)
    except grpc.RpcError as error:
        assert error.code() == grpc.StatusCode.UNAVAILABLE, (path, error)
    else:
        raise AssertionError(f"{path} was served")


def test_a_crashed_member_shows_nothing_before_it_has_caught_up(cluster):
    member = cluster.members[0]
    assert member.put("secret", "sesame")
    for command in (("user", "add", "root:pw"), ("user", "grant-role", "root", "root"), ("auth", "enable")):
        assert cluster.etcdctl(*command).returncode == 0
    crash(cluster)
    start_alone(member)
    requests = {"KV/Range": field(1, b"secret") + SERIALIZABLE, "Maintenance/Status": b"", "Maintenance/Defragment": b""}
    with concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
        list(pool.map(lambda name: expect_unavailable(member, f"/etcdserverpb.{name}", requests[name]), requests))
    assert member.metric("keel_catching_up") == 1
    assert member.metric("etcd_debugging_mvcc_current_revision") is None
    keelctl = program_path("keelctl")

    def describes_the_member(*login):
        """The short timeout ends the calls that need a majority, but on a busy machine it may end others too."""
        said = cluster.run_client(keelctl, "doctor", "--command-timeout=2s", *login, endpoints=cluster.members, timeout_s=120).stdout
        return "no-quorum" in said and "member-catching-up" in said
    wait_for("doctor describes the member", describes_the_member)
    wait_for("doctor describes the member with a login", lambda: describes_the_member("--user=root:pw"))

    cluster.members[1].start()
    read = ("get", "secret", "--consistency=s")
    wait_for("the member serves", lambda: "sesame" in cluster.etcdctl(*read, "--user=root:pw", endpoints=[member]).stdout)
    assert "user name is empty" in cluster.etcdctl(*read, endpoints=[member]).stderr


def test_keelctl_describes_the_only_member_that_is_back_after_a_crash(cluster):
    crash(cluster)
    start_alone(cluster.members[0])
    status = cluster.run_client(program_path("keelctl"), "status", endpoints=cluster.members)
    assert "no-quorum" in status.stdout and "n3 does not answer" in status.stdout, status


def test_a_member_that_was_stopped_cleanly_serves_without_a_quorum(cluster):
    member = cluster.members[0]
    assert member.put("key", "value")
    for each in cluster.members:
        assert each.stop() == 0
    start_alone(member)
    assert b"value" in member.call("/etcdserverpb.KV/Range", field(1, b"key") + SERIALIZABLE, timeout_s=30)


@pytest.mark.cluster(nodes=1)
def test_two_members_find_each_other_after_a_crash_right_after_the_second_has_joined(cluster):
    first = cluster.members[0]
    second = cluster.new_member("n2")
    second.join(cluster.add(second))
    wait_for("the second member is ready", lambda: "event=ready" in second.log())
    assert first.put("key", "value", timeout_s=30)
    crash(cluster)
    for member in cluster.members:
        # A power loss keeps only the log for sure.
        shutil.rmtree(member.data_dir / "kv")
        member.start()
    cluster.wait_healthy()
    second.await_values({"key": "value"})
