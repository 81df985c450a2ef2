"""Tests members that come back after the log no longer has their next entry, and members that are
wiped, removed or replaced."""

import shutil

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, equal_hashes, rpc
from tests.support.cluster import STEADY_LEADER
from tests.support.h2load import h2load
from tests.support.load import Load

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])

# The members keep so little of the log that the writes of the short case exceed it.
KEEP_LITTLE = ("--log-kept-bytes=4194304",)
BY_SNAPSHOT = (*KEEP_LITTLE, "--log-level=debug")


def write_many(member, count, value_bytes=100):
    """Puts one key many times, and returns how fast that was."""
    put = rpc.PutRequest(key=b"behind/many", value=b"v" * value_bytes).SerializeToString()
    rate = h2load(member, "/etcdserverpb.KV/Put", put, count, connections=4)
    return f"{count} puts, {rate:.0f} a second"


def come_back_by_snapshot(cluster, count, value_bytes):
    leader = cluster.leader()
    late = cluster.others(leader)[0]
    rest = cluster.others(late)
    late.kill()
    end = leader.last_index()
    with Load(rest, writers=2, readers=1, pause_s=0.02) as load:
        print(f"  {write_many(leader, count, value_bytes)}")
        with Client(rest) as client:
            revision = client.status().header.revision
            client.kv.Compact(rpc.CompactionRequest(revision=revision - count // 2), timeout=60)
        wait_for("the others have trimmed their logs", lambda: all(one.has_trimmed(end) for one in rest), 120)
        late.start()
        wait_for(f"{late.name} is healthy", late.is_healthy, 120)
        with Client(rest) as client:
            goal = client.status().header.revision
        with Client([late], timeout_s=30) as client:
            wait_for("the member has applied all writes", lambda: client.status().header.revision >= goal, 120)
            assert client.get("behind/many") is not None, "the member does not have the writes that it missed"
        load.wait_writes(20)
        wait_for("all members have the same hash", lambda: equal_hashes(cluster.members, goal), 30)
    print(f"  {load.summary()}")
    load.demand_no_errors()
    load.demand_nothing_lost(cluster.members)
    assert leader.leads(), "the leader changed during the test"
    wait_for("the member counts a snapshot", lambda: late.metric("keel_snapshots_received_total"))


@pytest.mark.cluster(extra=BY_SNAPSHOT)
def test_a_member_comes_back_after_twenty_thousand_writes(cluster):
    """The log entries that the member needs are gone, so it gets a snapshot while the cluster
    continues to serve."""
    come_back_by_snapshot(cluster, 20_000, value_bytes=800)


@pytest.mark.soak
@pytest.mark.heavy
@pytest.mark.cluster(extra=BY_SNAPSHOT)
def test_a_member_comes_back_after_a_million_writes(cluster):
    """The same test with fifty times as many writes."""
    come_back_by_snapshot(cluster, 1_000_000, value_bytes=100)


def remove(client, member):
    listed = client.cluster.MemberList(rpc.MemberListRequest(), timeout=30).members
    identity = next(one.ID for one in listed if one.name == member.name)

    def is_accepted():
        """The leader refuses the change while another member is behind."""
        try:
            return client.cluster.MemberRemove(rpc.MemberRemoveRequest(ID=identity), timeout=30)
        except grpc.RpcError as error:
            if "unhealthy cluster" not in error.details():
                raise
            return None
    wait_for(f"{member.name} is removed", is_accepted)


def remove_under_load(cluster, gone):
    """Removes a running member, which must exit, while clients use the others. Returns their load."""
    rest = cluster.others(gone)
    with Load(rest, writers=2, readers=1, pause_s=0.005) as load, Client(rest) as client:
        load.wait_writes(20)
        remove(client, gone)
        gone.process.wait(60)
        load.wait_writes(50)
    print(f"  {load.summary()}")
    load.demand_nothing_lost(rest)
    return load


def test_a_running_member_is_removed(cluster):
    """The removed member exits and logs the reason, and clients of the others see no error."""
    gone = cluster.follower()
    load = remove_under_load(cluster, gone)
    assert "was removed from" in gone.log(), f"{gone.name} did not log why it exited:\n{gone.log()[-2000:]}"
    load.demand_no_errors()


def test_a_leader_that_runs_is_removed(cluster):
    """When the running leader is removed, another member takes over at once."""
    remove_under_load(cluster, cluster.leader())


def test_an_emptied_member_is_refused_and_replaced(cluster):
    """A wiped member with its old id could vote twice, so it refuses to start. The test then
    follows the advice in its error message."""
    leader = cluster.leader()
    wiped = cluster.others(leader)[0]
    rest = cluster.others(wiped)
    with Load(rest, writers=2, readers=1, pause_s=0.01) as load, Client(rest) as client:
        load.wait_writes(20)
        wiped.stop()
        shutil.rmtree(wiped.data_dir)
        before = len(wiped.log())
        wiped.start()
        code = wiped.process.wait(30)
        said = wiped.log()[before:]
        if code == 0 or "member replace" not in said:
            raise AssertionError(f"expected an error that suggests 'member replace', but {wiped.name} exited with code "
                                 f"{code} and logged:\n{said}")
        remove(client, wiped)
        shutil.rmtree(wiped.data_dir, ignore_errors=True)
        wiped.join(cluster.add(wiped))
        cluster.wait_healthy([wiped])
        load.wait_writes(20)
        wait_for("the new member votes and has its name", lambda: has_joined(cluster, wiped, rest))
    print(f"  {load.summary()}")
    load.demand_no_errors()
    load.demand_nothing_lost(cluster.members)


def has_joined(cluster, member, voters):
    listed = cluster.etcdctl("member", "list", endpoints=voters).stdout.splitlines()
    ending = f"started, {member.name}, {member.peer_url}, {member.client_url}, false"
    if len(listed) != 3 or not any(line.endswith(ending) for line in listed):
        return False
    # The new member may learn that it is a voter a moment after the others.
    told = cluster.etcdctl("endpoint", "status", "-w", "json", endpoints=[member])
    return told.returncode == 0 and "isLearner" not in told.stdout
