"""Tests a cluster with Debian's Python client etcd3. tests/system/current also runs these tests with the newest release,
and with its fork pyetcd, which has the same names."""

import concurrent.futures
import contextlib
import importlib
import os

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.steady_cluster import SHORT_TTL_S, SteadyCluster

etcd3 = importlib.import_module(os.environ.get("TEST_ETCD3_MODULE", "etcd3"))
pytestmark = [pytest.mark.cluster(shared=True, make=SteadyCluster),
              pytest.mark.usefixtures("three_client_threads"),
              pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")]
OPEN_CLIENTS = contextlib.ExitStack()


@pytest.fixture(autouse=True)
def close_clients():
    """The thread of a client's watches reconnects without a pause, and would take a core from all later tests.
    Only the exception from a closed channel ends it."""
    with OPEN_CLIENTS:
        yield


def connect(member):
    host, port = member.endpoint.split(":")
    return OPEN_CLIENTS.enter_context(etcd3.client(host=host, port=int(port), timeout=30))


def once_taken(what, call):
    """Repeats `call` until the cluster accepts it, and returns its result."""

    def taken():
        try:
            return call()
        except (etcd3.exceptions.Etcd3Exception, grpc.RpcError) as error:
            raise ValueError(error) from error

    return wait_for(what, taken)


def test_values_are_put_read_and_deleted(cluster):
    client = connect(cluster.members[0])
    client.put("py/a", "1")
    value, meta = client.get("py/a")
    assert (value, meta.key, meta.version) == (b"1", b"py/a", 1)
    client.put("py/a", b"\x00\xff\xfe")
    assert client.get("py/a")[0] == b"\x00\xff\xfe"
    assert client.delete("py/a")
    assert not client.delete("py/a")
    assert client.get("py/a") == (None, None)
    assert client.put("py/a", "x", prev_kv=True).prev_kv.value == b""


def test_prefixes_and_ranges_are_sorted(cluster):
    client = connect(cluster.members[1])
    for name in "bca":
        client.put(f"py-range/{name}", name)
    assert [v for v, _ in client.get_prefix("py-range/")] == [b"a", b"b", b"c"]
    assert [v for v, _ in client.get_prefix("py-range/", sort_order="descend")] == [b"c", b"b", b"a"]
    by_age = client.get_prefix("py-range/", sort_order="ascend", sort_target="create")
    assert [v for v, _ in by_age] == [b"b", b"c", b"a"]
    assert [v for v, _ in client.get_range("py-range/a", "py-range/c")] == [b"a", b"b"]
    assert client.delete_prefix("py-range/").deleted == 3


def test_replace_needs_the_current_value(cluster):
    client = connect(cluster.members[2])
    client.put("py/cas", "old")
    assert not client.replace("py/cas", "wrong", "new")
    assert client.replace("py/cas", "old", "new")
    assert not client.put_if_not_exists("py/cas", "x")
    assert client.put_if_not_exists("py/fresh", "x")


def test_a_transaction_returns_every_result(cluster):
    client = connect(cluster.members[0])
    client.put("py/txn", "1")
    ok, answers = client.transaction(
        compare=[client.transactions.value("py/txn") == "1", client.transactions.version("py/txn") > 0],
        success=[
            client.transactions.put("py/txn", "2"),
            client.transactions.get("py/txn"),
            client.transactions.delete("py/txn-none"),
        ],
        failure=[client.transactions.delete("py/txn")],
    )
    assert ok
    assert len(answers) == 3
    assert answers[1][0][0] == b"2"


def test_a_watch_receives_all_events(cluster):
    client, writer = connect(cluster.members[0]), connect(cluster.members[1])
    events, cancel = client.watch_prefix("py-watch/")
    for number in range(100):
        writer.put(f"py-watch/{number:03}", str(number))
    writer.delete("py-watch/050")
    seen = [next(events) for _ in range(101)]
    cancel()
    assert [e.key for e in seen[:100]] == [f"py-watch/{n:03}".encode() for n in range(100)]
    assert type(seen[100]).__name__ == "DeleteEvent"


def test_a_watch_can_start_at_an_old_revision(cluster):
    client = connect(cluster.members[2])
    first = client.put("py-past", "0").header.revision
    for number in range(1, 10):
        client.put("py-past", str(number))
    events, cancel = client.watch("py-past", start_revision=first)
    assert [next(events).value for _ in range(10)] == [str(n).encode() for n in range(10)]
    cancel()


def test_a_watch_at_a_follower_continues_when_the_leader_dies(cluster):
    leader, follower = cluster.leader(), cluster.follower()
    client = connect(follower)
    events, cancel = client.watch_prefix("py-survive/")
    for number in range(10):
        client.put(f"py-survive/{number}", "x")
    leader.kill()

    # Use a new client for each attempt, because a client avoids a member for minutes after one
    # failed connection.
    def writer():
        other = connect(follower)
        other.put("py-after", "x")
        return other

    other = once_taken("a successful put after the leader was killed", writer)
    for number in range(10, 20):
        other.put(f"py-survive/{number}", "x")
    assert [next(events).key for _ in range(20)] == [f"py-survive/{n}".encode() for n in range(20)]
    cancel()
    leader.start()
    cluster.wait_healthy()
    # All clients of a process share gRPC's pause after a failed connection, also those of the next cases.
    once_taken("a read from the restarted member", lambda: connect(leader).get("py-after"))


@pytest.mark.cluster(shared=False)
def test_a_lease_deletes_its_keys_when_it_ends(cluster):
    client = connect(cluster.members[0])
    lease = client.lease(SHORT_TTL_S)
    client.put("py-leased", "x", lease)
    assert lease.keys == [b"py-leased"]
    # Without refreshes, the first lease would expire before this one.
    client.put("py-left", "x", client.lease(SHORT_TTL_S))
    wait_for("the lease to expire", lambda: lease.refresh() and client.get("py-left")[0] is None)
    assert client.get("py-leased")[0] == b"x"
    lease.revoke()
    assert client.get("py-leased")[0] is None


def test_a_lock_is_visible_to_other_clients_and_can_be_reacquired(cluster):
    # Acquire the lock without contention, because this client cannot wait for a lock with Debian's
    # version of tenacity.
    first, second = (connect(m).lock("py-lock", ttl=20) for m in cluster.members[:2])
    for holder, other in ((first, second), (second, first)):
        assert holder.acquire()
        assert holder.is_acquired()
        assert not other.is_acquired()
        assert holder.release()


def test_counters_add_up_under_contention(cluster):
    clients = [connect(m) for m in cluster.members[:3]]
    clients[0].put("py-counter", "0")

    def add(client):
        for _ in range(20):
            while True:
                old = client.get("py-counter")[0]
                if client.replace("py-counter", old, str(int(old) + 1)):
                    break

    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(add, clients))
    assert clients[0].get("py-counter")[0] == b"60"


def test_members_status_and_maintenance(cluster):
    client = connect(cluster.members[0])
    assert sorted(m.name for m in client.members) == sorted(m.name for m in cluster.members)
    status = client.status()
    assert status.leader.name == cluster.leader().name
    assert client.hash() != 0
    client.defragment()
    assert list(client.list_alarms()) == []
    client.create_alarm()
    pytest.raises(Exception, lambda: client.put("py/alarmed", "x"))
    client.disarm_alarm()
    client.put("py/alarmed", "x")


def test_members_are_added_changed_and_removed(cluster):
    client = connect(cluster.members[1])
    before = {m.id for m in client.members}
    # etcd rejects membership changes until the cluster has been healthy for five seconds.
    added = once_taken("a successful member add", lambda: client.add_member(["http://127.0.0.1:1"]))
    assert list(added.peer_urls) == ["http://127.0.0.1:1"]
    assert {m.id for m in client.members} == before | {added.id}
    client.update_member(added.id, ["http://127.0.0.1:2"])
    assert [list(m.peer_urls) for m in client.members if m.id == added.id] == [["http://127.0.0.1:2"]]
    client.remove_member(added.id)
    assert {m.id for m in client.members} == before
    pytest.raises(Exception, lambda: client.remove_member(added.id))
    client.put("py/members", "x")


def test_history_is_compacted(cluster):
    client = connect(cluster.members[0])
    revision = client.put("py-compact", "1").header.revision
    client.put("py-compact", "2")
    client.compact(revision, physical=True)
    assert client.get("py-compact")[0] == b"2"


def test_errors_have_the_types_of_the_client(cluster):
    client = connect(cluster.members[0])
    try:
        client.lease(9_000_000_001)
        raise AssertionError("the server granted a lease with a time to live of centuries")
    except grpc.RpcError as error:
        assert (error.code(), error.details()) == (grpc.StatusCode.OUT_OF_RANGE, "etcdserver: too large lease TTL")
    dead = connect(type("", (), {"endpoint": "127.0.0.1:1"})())
    pytest.raises(etcd3.exceptions.ConnectionFailedError, lambda: dead.get("x"))
