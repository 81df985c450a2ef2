"""Tests many connections and watches, clients that do not read their replies, and clients that
disappear silently.

Each case prints how much memory the member uses before and after, and limits the difference."""

import contextlib
import os
import resource
import socket
import threading
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, rpc
from tests.support.cluster import STEADY_LEADER
from tests.support.http2 import NO_PINGS, Connection
from tests.support.load import Load
from tests.system.faults.hostile import Hostile

pytestmark = [pytest.mark.cluster(extra=[STEADY_LEADER, NO_PINGS]),
              pytest.mark.usefixtures("three_client_threads")]

CONNECTIONS = 10_000
WATCHES = 10_000
UNFINISHED = 200
LOCKS = 2_500
# Memory limits for one connection and for one watch.
CONNECTION_BYTES_MAX = 64 << 10
WATCH_BYTES_MAX = 8 << 10
# One connection may announce requests of 128 MiB. The rest is reserve for the allocator.
UNFINISHED_BYTES_MAX = 200 << 20
HOSTILE = 90
# All clients together may use a quarter of the machine's memory, and at least 1 GiB. The rest is
# reserve for the allocator and for replies that are being built.
MACHINE_BYTES = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
HOSTILE_BYTES_MAX = max(1 << 30, MACHINE_BYTES // 4) + (512 << 20)
EVENT_BYTES = 100 << 10
EVENTS = 1_000
# This covers the buffer of recent events, the data queued for the sockets, and the caches after 100
# MB of writes.
SLOW_READER_BYTES_MAX = 160 << 20
WATCH_PATH = "/etcdserverpb.Watch/Watch"
# Shorter keepalive times than the defaults keep the test short.
KEEPALIVE = ("--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=2s")


@contextlib.contextmanager
def open_files(count):
    """Raises the limit of open files for this process only. Servers that are already running keep
    their limit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY and hard < count:
        raise AssertionError(f"this test needs {count} open files, but the hard limit is {hard}: raise it (ulimit -Hn)")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, count), hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def mebibytes(size):
    return f"{size / 1048576:.0f} MiB"


def watch_request(key, range_end=b"", start_revision=0):
    create = rpc.WatchCreateRequest(key=key, range_end=range_end, start_revision=start_revision)
    return rpc.WatchRequest(create_request=create)


@pytest.mark.cluster(starts=False)
@pytest.mark.heavy
def test_ten_thousand_idle_connections_cost_little(cluster):
    """A follower that started with a soft limit of 1024 open files accepts all connections and
    continues to serve writes."""
    for member in cluster.members:
        member.runner = ["prlimit", "--nofile=1024:"]  # the default of most systems
    cluster.start()
    member = cluster.follower()
    before = member.memory_bytes()
    with contextlib.ExitStack() as stack:
        stack.enter_context(open_files(CONNECTIONS + 2_000))
        with Load([member], writers=2, readers=1, pause_s=0.05) as load:
            for _ in range(CONNECTIONS):
                connection = stack.enter_context(contextlib.closing(Connection(member)))
                connection.begin()
            wait_for("all connections are open", lambda: (member.metric("keel_client_connections") or 0) >= CONNECTIONS)
            load.wait_writes(20)
            after = member.memory_bytes()
    cost = (after - before) / CONNECTIONS
    print(f"  {CONNECTIONS} connections: RSS {mebibytes(before)} -> {mebibytes(after)}, {cost:.0f} B each; {load.summary()}")
    load.demand_no_errors()
    assert cost <= CONNECTION_BYTES_MAX, f"a connection costs {cost:.0f} bytes, more than {CONNECTION_BYTES_MAX}"
    wait_for("the server has closed the connections", lambda: (member.metric("keel_client_connections") or 0) < 100)


@pytest.mark.cluster(nodes=1, starts=False)
def test_more_connections_than_open_files_do_not_stop_the_member(cluster):
    """The member has a hard limit of 1024 open files. It serves the first connections, closes those
    beyond its limit and keeps running."""
    member = cluster.members[0]
    member.runner = ["prlimit", "--nofile=1024:1024"]
    member.start()
    cluster.wait_healthy()
    with contextlib.ExitStack() as stack, Client([member], timeout_s=30) as client:
        stack.enter_context(open_files(4_000))
        client.put("many/first", "x")
        for _ in range(1_500):
            connection = stack.enter_context(contextlib.closing(Connection(member)))
            with contextlib.suppress(OSError):
                connection.begin()
        for number in range(200):
            client.put(f"many/{number}", "x" * 1000)
        assert len(client.keys("many/")) == 201, "writes are missing"
    wait_for("the member has room for new connections", lambda: (member.metric("keel_client_connections") or 1e9) < 100)
    refused = member.metric("keel_client_connections_refused_total")
    print(f"  {refused:.0f} connections beyond the limit were closed")
    assert refused >= 1_000 and member.process.poll() is None, "the member did not limit its connections"


@pytest.mark.cluster(nodes=1)
def test_ten_thousand_watches_on_one_connection(cluster):
    """All watches share one stream, and each receives only the events of its own key."""
    member = cluster.members[0]
    before = member.memory_bytes()
    with Client([member]) as client, contextlib.closing(Connection(member)) as connection:
        connection.begin()
        requests = [watch_request(b"watched/%05d" % number).SerializeToString() for number in range(WATCHES)]
        created = {rpc.WatchResponse.FromString(reply).watch_id for reply in connection.exchange(1, WATCH_PATH, requests)}
        assert len(created) == WATCHES, f"expected {WATCHES} watches, but the server created {len(created)}"
        after = member.memory_bytes()
        for number in range(0, WATCHES, 100):
            client.put(f"watched/{number:05}", str(number))
        seen = {}
        while len(seen) < WATCHES // 100:
            answer = rpc.WatchResponse.FromString(connection.read_message(1))
            for event in answer.events:
                seen[event.kv.key.decode()] = (answer.watch_id, event.kv.value.decode())
        for key, (watch, value) in seen.items():
            assert int(key.removeprefix("watched/")) == watch and int(value) == watch, (
                f"watch {watch} received the event of another key: {key} = {value}")
    cost = (after - before) / WATCHES
    print(f"  {WATCHES} watches: RSS {mebibytes(before)} -> {mebibytes(after)}, {cost:.0f} B each")
    assert cost <= WATCH_BYTES_MAX, f"a watch costs {cost:.0f} bytes, more than {WATCH_BYTES_MAX}"


def read_through(connection, revision, count):
    """Reads the remaining events of the watch and checks that every revision arrives once and in
    order."""
    got = 0
    while got < count:
        answer = rpc.WatchResponse.FromString(connection.read_message(1))
        assert not answer.canceled, f"the watch was cancelled: {answer}"
        for event in answer.events:
            assert event.kv.mod_revision == revision + got, (
                f"received revision {event.kv.mod_revision} instead of {revision + got}")
            got += 1


@pytest.mark.cluster(nodes=1)
@pytest.mark.heavy
def test_watchers_that_do_not_read_cost_little(cluster):
    """The watchers do not read while 100 MB of events are written. Afterwards each watcher reads
    all events without a gap."""
    member = cluster.members[0]
    watchers = []
    with Client([member], timeout_s=30) as client:
        revision = client.put("slow/begin", "x").header.revision
        for window_bytes in (65535, 1 << 24):
            # The first watcher grants no flow-control window. The second grants a large one but
            # does not read its socket.
            watcher = Connection(member, receive_bytes=4096)
            watcher.begin(window_bytes)
            watcher.call(1, WATCH_PATH, watch_request(b"slow/", b"slow0", revision + 1).SerializeToString())
            if window_bytes > 65535:
                watcher.grant(1, 1 << 24)
            watchers.append(watcher)
        wait_for("both watches exist", lambda: member.metric("etcd_debugging_mvcc_watcher_total") == 2)
        before = member.memory_bytes()
        value = "v" * EVENT_BYTES
        peak = before
        for number in range(EVENTS):
            client.put(f"slow/{number % 50}", value)
            if number % 50 == 0:
                peak = max(peak, member.memory_bytes())
        peak = max(peak, member.memory_bytes())
        for watcher in watchers:
            watcher.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
            read_through(watcher, revision + 1, EVENTS)
            watcher.close()
    print(f"  {EVENTS * EVENT_BYTES / 1e6:.0f} MB of events past two watchers: RSS {mebibytes(before)}, at most "
          f"{mebibytes(peak)}, after they have read {mebibytes(member.memory_bytes())}")
    assert peak - before <= SLOW_READER_BYTES_MAX, f"the memory of the member grew by {mebibytes(peak - before)}"
    assert member.is_healthy(), "the member is not healthy"


@pytest.mark.cluster(nodes=1)
def test_cancelling_many_locks_at_once_keeps_the_connection_open(cluster):
    """A client cancels thousands of waiting locks at once. The server must still serve the next
    call on that connection."""
    member = cluster.members[0]
    lock = b"\x0a\x04lock"
    put = rpc.PutRequest(key=b"after", value=b"x").SerializeToString()
    with contextlib.closing(Connection(member)) as connection:
        connection.begin()
        locks = range(1, 2 * LOCKS, 2)
        for stream in locks:
            connection.call(stream, "/v3lockpb.Lock/Lock", lock)
        connection.reset(locks)
        connection.call(2 * LOCKS + 1, "/etcdserverpb.KV/Put", put, ends=True)
        answer = rpc.PutResponse.FromString(connection.read_message(2 * LOCKS + 1))
    print(f"  {LOCKS} locks were cancelled, and the next put got revision {answer.header.revision}")


@pytest.mark.cluster(nodes=1)
def test_requests_that_are_never_finished_cost_little(cluster):
    """A client starts many puts of 1.5 MB and never sends their last bytes. Other clients are still
    served."""
    member = cluster.members[0]
    before = member.memory_bytes()
    with contextlib.closing(Connection(member)) as connection, Client([member], timeout_s=60) as client:
        connection.begin()
        for number in range(UNFINISHED):
            connection.begin_request(2 * number + 1, "/etcdserverpb.KV/Put", 1_500_000, 1_400_000)
        client.put("beside", "x")
        held = member.metric("keel_client_requests_bytes")
        after = member.memory_bytes()
    print(f"  {UNFINISHED} half-sent puts: {held:.0f} bytes are held, RSS {mebibytes(before)} -> {mebibytes(after)}")
    assert after - before <= UNFINISHED_BYTES_MAX, f"the memory of the member grew by {mebibytes(after - before)}"


@pytest.mark.cluster(nodes=1)
@pytest.mark.heavy
def test_hostile_clients_cost_little_and_others_are_served(cluster):
    """Runs each kind of client in tests/system/faults/hostile.py several times, while a normal client
    writes and reads."""
    member = cluster.members[0]
    with Client([member], timeout_s=60) as client:
        for number in range(20):
            client.put(f"large/{number:02}", "v" * 100_000)
        before = peak = member.memory_bytes()
        with Hostile(member, HOSTILE) as hostile_clients:
            for number in range(200):
                client.put(f"beside/{number}", "x")
                peak = max(peak, member.memory_bytes())
            hostile_clients.wait_until_stuck()
            peak = max(peak, member.memory_bytes())
            assert len(client.keys("beside/")) == 200, "writes are missing"
        wait_for("the server has closed the connections", lambda: (member.metric("keel_client_connections") or 1e9) < 10)
    print(f"  {HOSTILE} hostile clients: RSS {mebibytes(before)}, at most {mebibytes(peak)}; "
          f"closed: {dict(hostile_clients.closed)}")
    assert peak <= HOSTILE_BYTES_MAX, f"the memory of the member grew to {mebibytes(peak)}"


@pytest.mark.cluster(nodes=1)
def test_large_ranges_reach_a_client_that_reads_slowly(cluster):
    """A client requests six ranges of 24 MB at once on one connection, with small writes in
    between. The server rejects none of them."""
    with Client(cluster.members, timeout_s=60) as client:
        value = "v" * (1 << 20)
        for number in range(24):
            client.put(f"large/{number:02}", value)
        wish = rpc.RangeRequest(key=b"large/", range_end=b"large0")
        ranges = [client.kv.Range.future(wish, timeout=120) for _ in range(6)]
        for number in range(50):
            client.put(f"small/{number}", "x")
        for answer in ranges:
            assert sum(len(each.value) for each in answer.result().kvs) == 24 << 20, (
                f"a range returned only {len(answer.result().kvs)} keys")
        assert len(client.keys("small/")) == 50, "writes are missing"


@pytest.mark.cluster(nodes=1)
@pytest.mark.heavy
def test_a_range_of_200_mb_is_sent_as_it_is_read(cluster):
    """The member's memory does not grow with the size of the reply."""
    member = cluster.members[0]
    with Client([member], timeout_s=60) as client:
        for number in range(200):
            client.put(f"large/{number:03}", f"{number:04}" * 250_000)
        before = peak = member.memory_bytes("RssAnon")
        reply = client.kv.Range.future(rpc.RangeRequest(key=b"large/", range_end=b"large0"), timeout=120)
        while not reply.done():
            peak = max(peak, member.memory_bytes("RssAnon"))
            time.sleep(0.01)
        assert [each.value == b"%04d" % number * 250_000 for number, each in enumerate(reply.result().kvs)] == [True] * 200, (
            "the reply differs from what was written")
    print(f"  heap {mebibytes(before)}, at most {mebibytes(peak)} during the read")
    assert peak - before <= 100 << 20, f"the memory of the member grew by {mebibytes(peak - before)}"


@pytest.mark.cluster(nodes=1)
def test_ranges_wait_while_their_clients_read_nothing(cluster):
    """Forty clients request 80 ranges of 2 MB each, which is more than may run at once. The member reads at most one
    range for each of them, and still serves others."""
    member = cluster.members[0]
    with Client([member], timeout_s=60) as client:
        for number in range(20):
            client.put(f"large/{number:02}", "v" * 100_000)
        before = member.metric("etcd_mvcc_range_total")
        with Hostile(member, 40, kinds=["all keys without room"]) as hostile_clients:
            hostile_clients.wait_until_stuck()
            wait_for("the first ranges are read", lambda: member.metric("etcd_mvcc_range_total") >= before + 10, 60)
            for _ in range(10):
                client.keys("large/")
        wait_for("the server has closed the connections", lambda: member.metric("keel_client_connections") < 10)
        client.keys("large/")
    if (ranges := member.metric("etcd_mvcc_range_total") - before) > 60:
        raise AssertionError(f"the member has read {ranges:.0f} ranges")


@pytest.mark.cluster(nodes=1)
def test_a_client_that_reads_overtakes_those_that_never_do(cluster):
    member = cluster.members[0]
    with Client([member], timeout_s=60) as client:
        for number in range(11):
            client.put(f"large/{number:02}", "v" * 100_000)
        with Hostile(member, 400, kinds=["all keys without room"]) as hostile_clients:
            hostile_clients.wait_until_stuck()
            for _ in range(20):
                client.keys("large/")
            if (ranges := member.metric("etcd_mvcc_range_total", 60)) > 200:
                raise AssertionError(f"the member has read {ranges:.0f} ranges")


@pytest.mark.cluster(nodes=1)
def test_unread_pages_over_http2_cost_little(cluster):
    """All unread pages must fit well into the memory for clients, or the member closes connections instead."""
    member = cluster.members[0]
    before = member.memory_bytes()
    with Hostile(member, 40, kinds=["pages over HTTP/2"]) as hostile_clients:
        hostile_clients.wait_until_stuck()
        page_bytes = len(member.fetch("/metrics", 60)[1])
        wait_for("the pages are queued", lambda: member.metric("keel_client_answers_bytes", 60) > 40 * 30 * page_bytes * 0.9, 120)
        held, grown = member.metric("keel_client_answers_bytes", 60), member.memory_bytes() - before
    assert held <= 40 * 40 * page_bytes, f"the member holds {mebibytes(held)} of replies"
    assert grown <= held / 2, f"the member grew by {mebibytes(grown)}: replies of {mebibytes(held)} must share their pages"


@pytest.mark.cluster(nodes=1, extra=KEEPALIVE)
def test_connections_of_silent_clients_are_closed(cluster):
    """Connections on which nobody answers a ping are closed, whether or not the client ever sent a
    request."""
    leader = cluster.members[0]
    silent, mute, half = (cluster.cleanup.enter_context(contextlib.closing(Connection(leader))) for _ in range(3))
    silent.begin()
    silent.call(1, WATCH_PATH, watch_request(b"x").SerializeToString())
    half.socket.sendall(b"PRI * HTT")
    found, threads = {}, []
    for name, connection in (("a watcher", silent), ("a client without a request", mute), ("half a preface", half)):
        thread = threading.Thread(target=lambda n=name, c=connection: found.update({n: c.seconds_until_closed(45)}))
        thread.start()
        threads.append(thread)
    for thread in threads:
        thread.join()
    listed = ", ".join(f"{name} after {spent if spent is None else round(spent, 1)} s" for name, spent in found.items())
    print(f"  cut off: {listed}")
    assert None not in found.values() and leader.leads(), "the server did not close the connection of a silent client"
    page, log = leader.fetch("/metrics")[1], leader.log()
    for reason, count in (("keepalive", 1), ("request_timeout", 1)):  # A client that has sent nothing is merely idle.
        assert f'keel_client_connections_cut_total{{reason="{reason}"}} {count}\n' in page, (
            f"the metrics do not count {count} closed connections with the reason {reason}")
    assert "event=client_cut" in log and "reason=keepalive" in log, "the log does not name the closed connections"
