"""Watches that resume from the kept history, on real members."""

import queue

import pytest
from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client
from tests.support.cluster import CALL_TIMEOUT_S, CHEAP_PASSWORDS, STEADY_LEADER, Cluster
from tests.system.backup.calls import succeeds, wait_until_archived

pytestmark = pytest.mark.cluster(nodes=1, starts=False, extra=[STEADY_LEADER, CHEAP_PASSWORDS])


def watch(member, prefix, start, until, login=None):
    """Returns the events up to the revision `until`, or the reply that has cancelled the watch."""
    requests, events = queue.SimpleQueue(), []
    end = prefix[:-1] + bytes([prefix[-1] + 1])
    requests.put(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=prefix, range_end=end, start_revision=start, prev_kv=True)))
    with Client([member]) as client:
        token = login and [("token", rpc.AuthStub(client.channel).Authenticate(login, CALL_TIMEOUT_S).token)]
        try:
            for reply in client.watch.Watch(iter(requests.get, None), 60, token):
                if reply.canceled:
                    assert not events
                    return reply
                events += [(each.kv.mod_revision, each.kv.key, each.prev_kv.value, each.kv.value) for each in reply.events]
                if events and events[-1][0] >= until:
                    return events
        finally:
            requests.put(None)


def compact_all(client):
    revision = client.put("other", "").header.revision
    client.kv.Compact(rpc.CompactionRequest(revision=revision, physical=True), 60)
    return revision


def test_a_watch_resumes_from_the_kept_history_but_not_across_a_restore(cluster):
    archive = cluster.directory / "archive"
    archive.mkdir()
    cluster.extra += [f"--archive={archive}", "--archive-interval=20ms"]
    cluster.start()
    member, values, events = cluster.members[0], {}, []
    succeeds("history", "keep", "orders/", "--for=1d", member=member)
    with Client([member]) as client:
        for number in range(60):
            key, value = b"orders/%d" % (number % 7), b"" if number % 10 == 9 else b"%d" % number * 1000
            request = rpc.DeleteRangeRequest(key=key)
            reply = client.put(key.decode(), value.decode()) if value else client.kv.DeleteRange(request, CALL_TIMEOUT_S)
            events.append((reply.header.revision, key, values.get(key, b""), value))
            values[key] = value
            if number in (20, 50):
                compacted = compact_all(client)
    last = events[-1][0]
    assert watch(member, b"orders/", 1, last) == events
    member.kill()
    cluster.start()
    assert watch(member, b"orders/", events[30][0], last) == events[30:]
    assert watch(member, b"orders", 2, last).compact_revision == compacted, "this range is wider than the kept prefix"

    wait_until_archived(cluster)
    with Cluster(cluster.program, nodes=1, extra=[f"--restore-from={archive}"]) as restored, Client(restored.members) as client:
        first = client.put("orders/new", "1").header.revision
        compact_all(client)
        assert last < watch(restored.members[0], b"orders/", last + 1, first).compact_revision < first
        assert watch(restored.members[0], b"orders/", first, first) == [(first, b"orders/new", b"", b"1")]

    succeeds("history", "keep", "orders/", "--versions=10", "--yes", member=member)
    wait_for("the queue is trimmed", lambda: not isinstance(watch(member, b"orders/", events[40][0], last), list))
    assert watch(member, b"orders/", 1, last).compact_revision == events[41][0]
    assert watch(member, b"orders/", events[41][0], last) == events[41:]

    for words in ("user add root:secret", "user add ann:secret", "auth enable"):
        assert cluster.etcdctl(*words.split()).returncode == 0
    refused = watch(member, b"orders/", events[41][0], last, rpc.AuthenticateRequest(name="ann", password="secret"))
    assert "permission denied" in refused.cancel_reason
