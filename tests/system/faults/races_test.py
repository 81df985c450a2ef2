"""Keeps the threads of every member busy at once, so that a sanitizer sees them work on the same data."""

import contextlib
import functools
import queue
import random

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, equal_hashes, rpc
from tests.support.repeating import repeating

# With more keys or shorter pauses, members under ThreadSanitizer leave two slow cores no time for
# scans, whose threads have a low priority.
KEYS = 1000
PAUSE_S = 0.5
ALL_KEYS = {"key": b"key/", "range_end": b"key0"}
TIMEOUT_S = 120
CHOOSE = random.Random(1)
# A member may be down or overloaded, and a revision may be compacted.
EXPECTED_CODES = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.OUT_OF_RANGE)


def random_key():
    return b"key/%05d;" % CHOOSE.randrange(KEYS)


def make_put(key, **fields):
    """The value repeats the key, so every reader can check it."""
    return rpc.PutRequest(key=key, value=key * CHOOSE.choice((6, 100, 500)), **fields)


def check_values(pairs):
    for pair in pairs:
        assert pair.value and not pair.value.replace(pair.key, b""), f"{pair.key} has its own value: {pair.value[:50]}"


def call_together(method, requests):
    return [call.result() for call in [method.future(request, TIMEOUT_S) for request in requests]]


def put(client):
    replies = call_together(client.kv.Put, [make_put(random_key(), prev_kv=True) for _ in range(50)])
    check_values(reply.prev_kv for reply in replies if reply.HasField("prev_kv"))


def transact(client):
    deleted, *keys = {random_key() for _ in range(100)}
    operations = [rpc.RequestOp(request_put=make_put(key)) for key in keys]
    operations.append(rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=deleted)))
    client.kv.Txn(rpc.TxnRequest(success=operations), TIMEOUT_S)


def get(client):
    requests = [rpc.RangeRequest(key=random_key(), serializable=number % 2 == 0) for number in range(50)]
    for reply in call_together(client.kv.Range, requests):
        check_values(reply.kvs)


def list_keys(client):
    reply = client.kv.Range(rpc.RangeRequest(**ALL_KEYS), TIMEOUT_S)
    check_values(reply.kvs)
    assert reply.count == len(reply.kvs), "the count of a list"


def watch(client):
    start = max(1, client.status(TIMEOUT_S).header.revision - 20)
    requests = queue.Queue()
    requests.put(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(**ALL_KEYS, start_revision=start, prev_kv=True)))
    replies = client.watch.Watch(iter(requests.get, None), TIMEOUT_S)
    try:
        last = client.kv.Put(make_put(random_key()), TIMEOUT_S).header.revision
        for reply in replies:
            check_values(event.kv for event in reply.events if event.type == event.PUT)
            if reply.canceled or any(event.kv.mod_revision >= last for event in reply.events):
                break
    finally:
        requests.put(None)
        replies.cancel()


def use_lease(client):
    lease = client.lease.LeaseGrant(rpc.LeaseGrantRequest(TTL=3600), TIMEOUT_S).ID
    client.kv.Put(make_put(random_key(), lease=lease), TIMEOUT_S)
    list(client.lease.LeaseKeepAlive(iter([rpc.LeaseKeepAliveRequest(ID=lease)]), TIMEOUT_S))
    client.lease.LeaseRevoke(rpc.LeaseRevokeRequest(ID=lease), TIMEOUT_S)


def compact(client):
    revision = max(1, client.status(TIMEOUT_S).header.revision - 100)
    client.kv.Compact(rpc.CompactionRequest(revision=revision), TIMEOUT_S)
    client.maintenance.Defragment(rpc.DefragmentRequest(), TIMEOUT_S)


def inspect(client):
    client.hash_kv()
    client.channel.unary_unary("/keel.api.Metrics/Get")(b"", TIMEOUT_S)
    list(client.maintenance.Snapshot(rpc.SnapshotRequest(), TIMEOUT_S))


ACTIONS = (put, transact, get, list_keys, watch, use_lease, compact, inspect)


@contextlib.contextmanager
def run_actions(members):
    """Repeats each action in a thread of its own. Yields a function that waits for three more successes of each."""
    def succeeds(action, client):
        try:
            action(client)
            return True
        except grpc.RpcError as error:
            if error.code() not in EXPECTED_CODES:
                raise
            return False

    def await_progress():
        for action, before in [(action, sum(results[action])) for action in ACTIONS]:
            wait_for(f"{action.__name__} succeeds", lambda: sum(results[action]) >= before + 3, TIMEOUT_S)

    with contextlib.ExitStack() as stack:
        results = {}
        for action in ACTIONS:
            attempt = functools.partial(succeeds, action, stack.enter_context(Client(members)))
            results[action] = stack.enter_context(repeating(attempt, PAUSE_S))
        yield await_progress


def leave_leader_behind(cluster, await_progress):
    """Kills the leader, and starts it when the others have trimmed their logs."""
    late = cluster.leader()
    late.kill()
    rest = cluster.others(late)
    end = cluster.leader().last_index()
    with Client(rest) as client:
        for number in range(8):
            wait_for("a large put", lambda: client.tries(f"large/{number}", "v" * 1_000_000, TIMEOUT_S), TIMEOUT_S)
    await_progress()
    wait_for("the others have trimmed their logs", lambda: all(one.has_trimmed(end) for one in rest), TIMEOUT_S)
    late.start()
    cluster.wait_healthy(timeout_s=TIMEOUT_S)
    wait_for("the member counts a snapshot", lambda: late.metric("keel_snapshots_received_total"), TIMEOUT_S)


@pytest.mark.slow
@pytest.mark.cluster(extra=("--client-threads=3", "--log-kept-bytes=1048576", "--log-level=debug"))
def test_members_stop_and_catch_up_beside_every_kind_of_request(cluster):
    with run_actions(cluster.members) as await_progress:
        await_progress()
        leave_leader_behind(cluster, await_progress)
        for member in cluster.members:
            await_progress()
            assert member.stop(TIMEOUT_S) == 0, "the exit code"
            member.start()
            cluster.wait_healthy(timeout_s=TIMEOUT_S)
    wait_for("all members have the same hash", lambda: equal_hashes(cluster.members, revision=0), TIMEOUT_S)
