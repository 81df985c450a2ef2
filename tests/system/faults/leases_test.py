"""Renews short leases while one huge command keeps the apply role of every member busy."""

import concurrent.futures
import queue
import threading
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, rpc
from tests.support.cluster import field

KEYS = 1_000_000
KEYS_PER_TXN = 1_000
TTLS_S = (2, 3, 5)


def fill(client):
    """Encodes the transactions by hand, because Python's Protobuf would take minutes."""
    txn = client.channel.unary_unary("/etcdserverpb.KV/Txn")
    head = field(2, field(2, field(1, b"huge/0000000")))[:-len(b"0000000")]
    for first in range(0, KEYS, KEYS_PER_TXN):
        txn(b"".join(head + b"%07d" % number for number in range(first, first + KEYS_PER_TXN)), timeout=60)


def hold(member, lease, stop):
    """Renews the lease three times per TTL, each time after the last reply, as etcd's clients do.
    Returns the longest wait for a reply, or None if the lease has ended."""
    requests = queue.Queue()
    longest_s = 0.0
    with Client([member]) as client:
        replies = client.lease.LeaseKeepAlive(iter(requests.get, None))
        try:
            while not stop.wait(lease.TTL / 3):
                began = time.monotonic()
                requests.put(rpc.LeaseKeepAliveRequest(ID=lease.ID))
                if next(replies).TTL == 0:
                    return None
                longest_s = max(longest_s, time.monotonic() - began)
        finally:
            requests.put(None)
    return longest_s


def count_keys(client, prefix):
    return client.kv.Range(rpc.RangeRequest(key=prefix + b"/", range_end=prefix + b"0", count_only=True), timeout=60).count


@pytest.mark.soak
@pytest.mark.heavy
@pytest.mark.cluster(extra=[f"--max-txn-ops={KEYS_PER_TXN}"])
def test_a_huge_delete_ends_no_lease_that_is_renewed(cluster):
    """Holds leases through every member, while a watcher gets a million events. The one lease that nobody renews must end."""
    stop = threading.Event()
    with Client([cluster.leader()]) as client, concurrent.futures.ThreadPoolExecutor(16) as pool:
        def grant(key, ttl_s):
            lease = client.lease.LeaseGrant(rpc.LeaseGrantRequest(TTL=ttl_s), timeout=60)
            client.kv.Put(rpc.PutRequest(key=key.encode(), lease=lease.ID), timeout=60)
            return lease

        fill(client)
        watch = client.channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([field(1, field(1, b"huge/") + field(2, b"huge0"))]))
        next(watch)
        try:
            holders = [pool.submit(hold, member, grant(f"held/{member.name}/{ttl_s}", ttl_s), stop)
                       for member in cluster.members for ttl_s in TTLS_S]
            grant("abandoned/key", max(TTLS_S))
            began = time.monotonic()
            # The call may time out, but the delete is executed all the same.
            client.kv.DeleteRange.future(rpc.DeleteRangeRequest(key=b"huge/", range_end=b"huge0")).exception()
            wait_for("the leader has applied the delete", lambda: not client.kv.Range(
                rpc.RangeRequest(key=b"huge/0000000", serializable=True), timeout=60).kvs, timeout_s=300, pause_s=0.2)
            took_s = time.monotonic() - began
            next(watch)
            grant("abandoned/later", max(TTLS_S))
            wait_for("the leases that nobody renews end", lambda: count_keys(client, b"abandoned") == 0, timeout_s=60)
            held = count_keys(client, b"held")
        finally:
            stop.set()
    print(f"  the delete took {took_s:.1f} s; {held} of {len(holders)} leases are left")
    assert held == len(holders), "leases that are left"
    print(f"  the slowest renewal took {1000 * max(holder.result() for holder in holders):.0f} ms")
