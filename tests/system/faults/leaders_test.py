"""Restarts, kills and pauses leaders while clients read and write."""

import signal
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, rpc
from tests.support.cluster import STEADY_LEADER, field
from tests.support.load import Load, time_next_write

pytestmark = [pytest.mark.cluster(extra=[STEADY_LEADER]),
              pytest.mark.usefixtures("three_client_threads")]

KILLS = 4
TIMEOUT_S = 30
# Five election timeouts leave time for a split vote.
GAP_MAX_S = 25


def test_a_rolling_restart_is_not_noticed(cluster):
    """Stops and restarts each member, the leader last. No client sees an error."""
    leader = cluster.leader()
    with Load(cluster.members) as load:
        load.wait_writes(100)
        for member in [*cluster.others(leader), leader]:
            code = member.stop()
            assert code == 0, f"{member.name} exited with code {code}"
            member.start()
            cluster.wait_healthy([member])
            load.wait_writes(100)
    print(f"  {load.summary()}")
    load.demand_no_errors()
    load.demand_nothing_lost()


def write_again(cluster, dead):
    """Kills the leader and returns the seconds until a client of another member can write again."""
    rest = cluster.others(dead)
    with Client(rest[:1]) as client:
        client.put("failover", "before")
        dead.process.kill()
        gap_s = time_next_write(client, "failover", "after", TIMEOUT_S, GAP_MAX_S)
        dead.process.wait()
        return gap_s


def test_the_leader_is_killed_again_and_again(cluster):
    """Kills the leader with SIGKILL under load and measures the time until the next write. No
    acknowledged write is lost."""
    gaps = []
    with Load(cluster.members, writers=2, readers=1, pause_s=0.002) as load:
        for _ in range(KILLS):
            leader = cluster.leader()
            load.wait_writes(20)
            gaps.append(write_again(cluster, leader))
            leader.start()
            cluster.wait_healthy([leader])
    print(f"  {load.summary()}")
    print("  the next write after", ", ".join(f"{1000 * gap:.0f} ms" for gap in gaps))
    load.demand_nothing_lost()


def test_a_frozen_leader_is_replaced_and_follows(cluster):
    """Pauses the leader with SIGSTOP until another member leads. After SIGCONT the old leader must
    not return old values or expire a lease."""
    old = cluster.leader()
    rest = cluster.others(old)
    with Client(cluster.members) as client, Client(rest) as living, Client([old]) as frozen:
        lease = client.lease.LeaseGrant(rpc.LeaseGrantRequest(TTL=600), timeout=TIMEOUT_S).ID
        client.put("leased", "x", lease)
        client.put("value", "before")
        frozen.get("value")  # opens the connection before the pause
        old.process.send_signal(signal.SIGSTOP)
        try:
            began = time.monotonic()
            new = cluster.leader(among=rest)
            wait_for("a write succeeds", lambda: living.tries("value", "after", TIMEOUT_S))
            gap = time.monotonic() - began
            # Send this read after the write; the old leader answers it after SIGCONT. If it still
            # assumed that it leads, it would return "before".
            asked = frozen.kv.Range.future(rpc.RangeRequest(key=b"value"), timeout=TIMEOUT_S)
            time.sleep(1.0)
        finally:
            old.process.send_signal(signal.SIGCONT)
        answer = asked.result().kvs[0].value
        assert answer == b"after", f"a linearizable read returned {answer!r}, which had been overwritten"
        wait_for("the old leader follows", lambda: not old.leads() and old.is_healthy())
        assert frozen.get("value") == "after" and frozen.get("leased") == "x", (
            "the old leader does not have the writes that it missed")
        assert new.leads(), "the new leader lost its leadership when the old one came back"
    print(f"  frozen leader: the next write after {1000 * gap:.0f} ms")


def test_a_member_that_wakes_up_keeps_the_key_of_a_repeated_lock_call(cluster):
    leader, sleeper = cluster.leader(), cluster.follower()

    def request(name, lease):
        return field(1, name) + bytes([2 << 3, lease])

    def queue(name):
        return [kv.lease for kv in client.kv.Range(rpc.RangeRequest(key=name + b"/", range_end=name + b"0"), TIMEOUT_S).kvs]

    with Client([leader]) as client, cluster.open_channel(sleeper.endpoint) as channel:
        for lease in 1, 2:
            leader.call("/etcdserverpb.Lease/LeaseGrant", rpc.LeaseGrantRequest(ID=lease, TTL=3600).SerializeToString())
        for name, path in (b"lock", "/v3lockpb.Lock/Lock"), (b"office", "/v3electionpb.Election/Campaign"):
            leader.call(path, request(name, 1))
            first = channel.unary_unary(path).future(request(name, 2))
            wait_for("the call waits", lambda: sleeper.metric("etcd_debugging_mvcc_watcher_total") == 1)
            sleeper.freeze()
            first.cancel()
            leader.call("/v3lockpb.Lock/Unlock", field(1, name + b"/1"))
            leader.call(path, request(name, 2))
            sleeper.wake()
            # These follow the cancellation on its connection, so the second one also follows the cleanup.
            for _ in range(2):
                channel.unary_unary("/etcdserverpb.KV/Put")(field(1, b"later"), TIMEOUT_S)
            assert queue(name) == [2], path
