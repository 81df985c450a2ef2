"""Members keep to their memory limit whatever clients do, and go on serving the clients that hold little."""

import collections
import concurrent.futures
import contextlib
import random
import re

import grpc
import pytest

from tests.support import http2
from tests.support.adaptive_timeout import wait_for
from tests.support.calls import rpc
from tests.support.cluster import CHEAP_PASSWORDS, STEADY_LEADER, field
from tests.support.settings import program_path
from tests.system.backup.calls import wait_until_archived
from tests.system.faults.calls import KV, MIB, TIMEOUT_S, WATCH, call, log_in
from tests.system.faults.costs import BY_VALUE, LARGE, LONG, MANY, Attack, encode_calls, prepare, txn, watch
from tests.system.faults.storm import encode_table, send_at_once

pytestmark = [pytest.mark.heavy, pytest.mark.cluster(extra=[STEADY_LEADER, http2.NO_PINGS])]
SMALLEST = pytest.mark.cluster(nodes=1, extra=("--memory-limit=256MiB",))


def accounts(member):
    found = re.findall(r'^keel_memory_bytes{account="(\w+)"} (\S+)$', member.fetch("/metrics", TIMEOUT_S)[1], re.MULTILINE)
    return {name: float(size) for name, size in found}


def check_limit(cluster, limit_mib):
    """The peak includes the program's own pages, so a container with this limit would never have killed a member."""
    for member in cluster.members:
        wait_for("the clients' accounts are empty", lambda member=member: [
            accounts(member).get(name) for name in ("requests", "scans", "watchers")] == [0, 0, 0], 5 * TIMEOUT_S)
        peak_mib = member.memory_bytes("VmHWM") // MIB
        print(f"{member.name}: at most {peak_mib} MiB")
        assert peak_mib < limit_mib, f"{member.name} has used {peak_mib} MiB, and its limit is {limit_mib} MiB"


def put_large_values(member, count):
    for number in range(count):
        call(member, KV + "Put", rpc.PutRequest(key=b"data/large/%d" % number, value=LONG))


def put_keys(member, names, value=b""):
    for first in range(0, len(names), 80):
        call(member, KV + "Txn", txn(*(rpc.PutRequest(key=MANY["key"] + name, value=value) for name in names[first:first + 80])))


def hold_open(cluster, frames):
    """Sends the frames on a connection that stays open until the test ends, unless the member closes it."""
    client = cluster.cleanup.enter_context(contextlib.closing(http2.Connection(cluster.members[0])))
    with contextlib.suppress(ConnectionError):
        client.begin()
        client.socket.sendall(frames)
    return client


@pytest.mark.cluster(nodes=2, extra=("--memory-limit=512MiB", "--bcrypt-cost=4", "--auth-token-ttl=3600"))
def test_members_survive_the_whole_table_of_costs_at_once(cluster):
    users, member = prepare(cluster), cluster.follower()
    requests = {"Put": rpc.PutRequest(key=b"other/key"), "Range": rpc.RangeRequest(key=b"other/", range_end=b"other0")}
    with concurrent.futures.ThreadPoolExecutor() as pool, grpc.insecure_channel(member.endpoint) as channel:
        storm, served = pool.submit(send_at_once, member.endpoint, encode_table(member, users)), 0
        while not concurrent.futures.wait([storm], 0.05).done:
            assert member.fetch("/version", TIMEOUT_S)[0] == 200
            for method, request in requests.items():
                reply = channel.unary_unary(KV + method).future(request.SerializeToString(), TIMEOUT_S, metadata=users["other"])
                served += reply.exception() is None
                assert "memory" not in (reply.details() or "")  # on a starved machine a call may wait too long
        storm.result()
    assert served > 0
    check_limit(cluster, 512)


@SMALLEST
@pytest.mark.parametrize("door", ["gRPC", "JSON"])
def test_large_ranges_on_hundreds_of_connections(cluster, door):
    member, = cluster.members
    put_large_values(member, 8)
    frames = (encode_calls(KV + "Range", Attack("", rpc.RangeRequest(**LARGE)), [], 2) if door == "gRPC" else
              http2.json_calls("/v3/kv/range", b'{"key": "ZA==", "range_end": "ZQ=="}', 2))
    send_at_once(member.endpoint, [frames] * 500)
    check_limit(cluster, 256)
    assert member.metric('keel_memory_refused_total{account="scans"}') > 0
    assert rpc.RangeResponse.FromString(call(member, KV + "Range", rpc.RangeRequest(**LARGE))).count == 8


@SMALLEST
def test_the_settings_show_the_limit_that_holds_and_take_no_size_without_its_unit(cluster):
    def settings(*words):
        return cluster.run_client(program_path("keelctl"), "settings", *words, timeout_s=TIMEOUT_S)
    for words in (["list"], ["reset", "max-txn-read-bytes"]):
        assert re.search(f"max-txn-read-bytes +{32 * MIB} ", settings(*words).stdout)
    assert "add a unit" in settings("set", "max-kept-history-bytes", "256").stderr


@SMALLEST
def test_idle_streams_count_too(cluster):
    head = http2.request_head(WATCH)
    frames = b"".join(http2.frame(http2.HEADERS, http2.END_HEADERS, stream, head) for stream in range(1, 10_000, 2))
    send_at_once(cluster.members[0].endpoint, [frames] * 20)
    check_limit(cluster, 256)
    assert "reason=memory_limit" in cluster.members[0].log()


@SMALLEST
def test_a_watch_ends_at_a_revision_that_does_not_fit(cluster):
    member, = cluster.members
    put_large_values(member, 120)
    with contextlib.closing(http2.Connection(member)) as client:
        client.begin()
        creates = [field(1, rpc.WatchCreateRequest(**LARGE, prev_kv=wanted).SerializeToString()) for wanted in (False, True)]
        client.exchange(1, WATCH, creates)
        deleted = rpc.DeleteRangeResponse.FromString(call(member, KV + "DeleteRange", rpc.DeleteRangeRequest(**LARGE)))
        plain, with_values = sorted((rpc.WatchResponse.FromString(client.read_message(1)) for _ in creates), key=lambda each: each.watch_id)
    assert len(plain.events) == 120
    assert with_values.canceled and not with_values.events and "--memory-limit" in with_values.cancel_reason
    assert with_values.compact_revision == deleted.header.revision + 1
    check_limit(cluster, 256)


@SMALLEST
def test_a_large_revision_for_thousands_of_streams(cluster):
    member, = cluster.members
    put_keys(member, [b"%d" % number for number in range(6_000)])
    client = hold_open(cluster, encode_calls(WATCH, Attack("", watch(**MANY)), [], 5_000))
    wait_for("all watchers", lambda: member.metric("etcd_debugging_mvcc_watcher_total") == 5_000, TIMEOUT_S)
    call(member, KV + "DeleteRange", rpc.DeleteRangeRequest(**MANY))
    wait_for("the first events", lambda: member.metric("etcd_debugging_mvcc_events_total"), TIMEOUT_S)
    call(member, KV + "Range", rpc.RangeRequest(**MANY))
    assert member.metric("etcd_debugging_mvcc_events_total", TIMEOUT_S) < 100 * 6_000, "it encodes more than the client takes"
    client.close()
    check_limit(cluster, 256)


@pytest.mark.cluster(nodes=1, extra=("--memory-limit=256MiB", "--client-threads=1"))
@pytest.mark.parametrize("later_revisions", [0, 100])
def test_streams_that_resume_together_wait_for_their_connection(cluster, later_revisions):
    """A connection queues 4 MiB here. Recent and old revisions take different paths."""
    member, = cluster.members
    put_large_values(member, 1)
    for _ in range(later_revisions):
        put_keys(member, [b"later"])
    streams, received, resume = range(1, 60, 2), collections.Counter(), Attack("", watch(key=b"data/large/0", start_revision=1))
    client = hold_open(cluster, encode_calls(WATCH, resume, [], len(streams)))
    wait_for("all watchers", lambda: member.metric("etcd_debugging_mvcc_watcher_total") == len(streams), TIMEOUT_S)
    last = hold_open(cluster, encode_calls(WATCH, resume, [], 1))  # its read of the disk follows all others
    assert [len(rpc.WatchResponse.FromString(last.read_message(1)).events) for _ in range(2)] == [0, 1]
    assert member.metric("etcd_debugging_mvcc_events_total") < 10, "it reads more than the connection takes"
    while min(received[stream] for stream in streams) < len(LONG):
        kind, _, stream, payload = client.read_frame()
        if kind == http2.DATA and payload:
            received[stream] += len(payload)
            client.grant(stream, len(payload))


@pytest.mark.cluster(nodes=1, extra=("--memory-limit=512MiB", "--client-threads=8"))
@pytest.mark.parametrize("door", ["gRPC", "JSON"])
def test_the_largest_revision_for_watchers_on_all_client_threads(cluster, door):
    member, = cluster.members
    put_large_values(member, 23)
    again = txn(*(rpc.PutRequest(key=b"data/large/%d" % number, ignore_value=True) for number in range(23)))
    revision = rpc.TxnResponse.FromString(call(member, KV + "Txn", again)).header.revision
    create = b'{"create_request": {"key": "ZA==", "range_end": "ZQ==", "prev_kv": true, "start_revision": %d}}' % revision
    frames = (encode_calls(WATCH, Attack("", watch(**LARGE, start_revision=revision, prev_kv=True)), [], 1) if door == "gRPC" else
              http2.json_calls("/v3/watch", create, 1))
    clients = [hold_open(cluster, frames) for _ in range(16)]
    wait_for("all events are read", lambda: member.metric("etcd_debugging_mvcc_events_total", TIMEOUT_S) == 16 * 23, 5 * TIMEOUT_S)
    for client in clients:
        client.close()
    check_limit(cluster, 512)


@pytest.mark.cluster(nodes=1, extra=("--memory-limit=512MiB", CHEAP_PASSWORDS, "--auth-token-ttl=3600"))
def test_a_user_who_reads_no_sorted_list_gets_no_list_of_another_refused(cluster):
    member, = cluster.members
    put_keys(member, [b"%05d" % number for number in range(12_000)], b"v" * 2_000)
    for command in ("user add root:root", "user grant-role root root", "user add ann:ann", "user grant-role ann root", "auth enable"):
        assert cluster.etcdctl(*command.split()).returncode == 0, command
    ann, root = log_in(member, "ann"), log_in(member, "root")
    for _ in range(40):
        hold_open(cluster, encode_calls(KV + "Range", Attack("", BY_VALUE), ann, 1))
    small = rpc.RangeRequest(key=MANY["key"], range_end=MANY["key"] + b"01500", sort_target=rpc.RangeRequest.VALUE)

    def has_ended_a_list():
        assert rpc.RangeResponse.FromString(call(member, KV + "Range", small, root, 5 * TIMEOUT_S)).count == 1_500
        return re.search(r'grpc_code="ResourceExhausted",grpc_method="Range".* [1-9]', member.fetch("/metrics", TIMEOUT_S)[1])
    wait_for("the member ends an unread list", has_ended_a_list, 5 * TIMEOUT_S, pause_s=0.2)
    # This one must exceed the account too. If it waited for all of Ann's, it would fail after two minutes.
    assert rpc.RangeResponse.FromString(call(member, KV + "Range", BY_VALUE, root, 5 * TIMEOUT_S)).count == 12_000


@SMALLEST
def test_hundreds_of_snapshots(cluster):
    put_large_values(cluster.members[0], 8)
    send_at_once(cluster.members[0].endpoint, [encode_calls("/etcdserverpb.Maintenance/Snapshot", Attack("", b""), [], 400)])
    check_limit(cluster, 256)


@SMALLEST
def test_sorted_lists_that_do_not_fit_together_wait_for_each_other(cluster):
    member, = cluster.members
    put_keys(member, [b"%d" % number for number in range(3_000)], b"v" * 1_000)
    with concurrent.futures.ThreadPoolExecutor(40) as pool:
        replies = pool.map(lambda _: call(member, KV + "Range", BY_VALUE), range(40))
        assert [rpc.RangeResponse.FromString(reply).count for reply in replies] == [3_000] * 40
    check_limit(cluster, 256)


@pytest.mark.cluster(nodes=1, extra=("--memory-limit=256MiB", CHEAP_PASSWORDS, "--client-threads=1"))
def test_many_small_connections_without_a_login_do_not_cut_a_large_request(cluster):
    member, = cluster.members
    for command in ("user add root:root", "user grant-role root root", "auth enable"):
        assert cluster.etcdctl(*command.split()).returncode == 0, command
    login, head = log_in(member, "root"), http2.request_head(WATCH)
    with grpc.insecure_channel(member.endpoint) as channel:
        put = channel.unary_unary(KV + "Put")
        put(field(1, b"small"), TIMEOUT_S, login)
        for _ in range(300):
            hold_open(cluster, b"".join(http2.frame(http2.HEADERS, http2.END_HEADERS, stream, head) for stream in range(1, 200, 2)))
        wait_for("the account is full", lambda: "reason=memory_limit" in member.log(), TIMEOUT_S)
        for _ in range(5):
            put(field(1, b"large") + field(2, LONG), TIMEOUT_S, login)


def keelctl(cluster, *arguments):
    done = cluster.run_client(program_path("keelctl"), *arguments, timeout_s=5 * TIMEOUT_S)
    assert done.returncode == 0, done.stderr


@SMALLEST
def test_a_long_key_is_refused_at_its_first_put_or_never(cluster):
    member, = cluster.members
    name = b"k" * 8_000
    with pytest.raises(grpc.RpcError, match="key is too long"):
        put_keys(member, [name])
    keelctl(cluster, "settings", "set", "max-key-bytes", "8KiB")
    for _ in range(2_000):
        put_keys(member, [name])
    check_limit(cluster, 256)


@SMALLEST
def test_short_lived_long_keys_are_refused_at_once_or_never(cluster):
    member, = cluster.members
    with pytest.raises(grpc.RpcError, match="key is too long"):
        put_keys(member, [b"k" * 4_097])
    for first in range(0, 40_000, 50):
        put_keys(member, [b"%05d" % number + b"k" * 1_100 for number in range(first, first + 50)])
        call(member, KV + "DeleteRange", rpc.DeleteRangeRequest(**MANY))
    check_limit(cluster, 256)


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_smaller_member_starts_with_long_keys_and_restores_them(cluster):
    member, = cluster.members
    snapshot = cluster.directory / "snapshot"
    cluster.start(memory_limit="2GiB", max_key_bytes=16_384)
    put_keys(member, [b"k" * 16_000 + b"%05d" % number for number in range(2_800)])
    keelctl(cluster, "settings", "reset", "max-key-bytes")
    keelctl(cluster, "snapshot", "save", str(snapshot))
    for flags in ({}, {"data_dir": cluster.directory / "restored", "restore_from": snapshot}):
        member.stop()
        cluster.start(memory_limit="256MiB", **flags)
        assert rpc.RangeResponse.FromString(call(member, KV + "Range", rpc.RangeRequest(**MANY, count_only=True))).count == 2_800
        check_limit(cluster, 256)


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_member_gives_up_a_rehearsal_for_which_it_has_no_memory(cluster):
    """The long keys are gone from the store, but a replay of the archive brings them back."""
    member, = cluster.members
    archive = cluster.directory / "archive"
    archive.mkdir()
    cluster.start(memory_limit="2GiB", archive=archive, archive_rehearsal_interval="0", max_key_bytes=16_384)
    wait_until_archived(cluster)
    prefix = random.Random(1).randbytes(16_000)
    for first in range(0, 6_000, 80):
        put_keys(member, [prefix + b"%05d" % number for number in range(first, first + 80)])
        call(member, KV + "DeleteRange", rpc.DeleteRangeRequest(**MANY))
    reply = rpc.PutResponse.FromString(call(member, KV + "Put", rpc.PutRequest(key=b"short")))
    call(member, KV + "Compact", rpc.CompactionRequest(revision=reply.header.revision, physical=True))
    call(member, "/etcdserverpb.Maintenance/Defragment", b"")
    wait_until_archived(cluster)
    member.stop()
    cluster.start(memory_limit="256MiB", archive=archive)
    keelctl(cluster, "settings", "set", "archive-rehearsal-interval", "1h")
    ended = wait_for("the rehearsal ends", lambda: re.search("event=rehearsal_(passed|failed|skipped).*", member.log()), 5 * TIMEOUT_S)
    check_limit(cluster, 256)
    assert "memory is short" in ended[0]
    member.stop()
    cluster.start(memory_limit="2GiB", archive=archive)
    wait_for("it passes with more memory", lambda: "event=rehearsal_passed" in member.log(), 5 * TIMEOUT_S)
