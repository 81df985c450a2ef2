"""Members keep to their memory limit whatever clients do, and go on serving the clients that hold little."""

import concurrent.futures
import contextlib
import hashlib
import random
import re

import grpc
import pytest

from tests.support import http2
from tests.support.adaptive_timeout import wait_for
from tests.support.calls import rpc
from tests.support.cluster import CHEAP_PASSWORDS, STEADY_LEADER, field
from tests.support.settings import program_path
from tests.system.backup.calls import make_leader, wait_until_archived
from tests.system.faults.calls import KV, MIB, TIMEOUT_S, WATCH, call, log_in
from tests.system.faults.costs import BY_VALUE, LARGE, LONG, MANY, Attack, encode_calls, prepare, txn, watch
from tests.system.faults.storm import encode_table, send_at_once

pytestmark = [pytest.mark.heavy, pytest.mark.cluster(extra=[STEADY_LEADER, http2.NO_PINGS])]
LONG_PREFIX = b"k" * 16_000
RANDOM_PREFIX = random.Random(1).randbytes(16_000)
LONG_NAMES = {
    "compressible": lambda number: LONG_PREFIX + b"%05d" % number,
    "random": lambda number: RANDOM_PREFIX + b"%05d" % number,
    # An index needs only the first bytes to tell these apart, until a key has a second version.
    "early_difference": lambda number: bytes([number >> 12, number >> 6 & 63, 2 * (number & 63)]) + LONG_PREFIX,
}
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
        assert peak_mib < limit_mib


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


def restore(cluster, member, snapshot):
    restored = cluster.directory / f"restored-{member.name}"
    keelctl(cluster, "snapshot", "restore", str(snapshot), f"--data-dir={restored}", f"--name={member.name}",
            f"--initial-cluster={cluster.initial}", f"--initial-advertise-peer-urls={member.peer_url}",
            "--initial-cluster-token=test")
    return restored


def expect_refusal(member, **flags):
    member.start(memory_limit="256MiB", **flags)
    assert member.process.wait(5 * TIMEOUT_S) != 0
    assert "give the member more memory" in member.log().splitlines()[-1]


def fill_with_long_keys(member, name_of=LONG_NAMES["compressible"]):
    with pytest.raises(grpc.RpcError, match="no more memory for keys above 1024 bytes"):
        for first in range(0, 40_000, 80):
            put_keys(member, [name_of(number) for number in range(first, first + 80)])


def shrink_a_member_that_is_behind(cluster, large_limit, small_limit):
    """Returns the leader, which is full of long keys, and the member that has missed them."""
    large, _, small = cluster.members
    cluster.start(memory_limit=large_limit)
    make_leader(cluster, large)
    small.stop()
    fill_with_long_keys(large)
    assert large.put("short", "key")
    generous = large.metric("keel_memory_long_keys_limit_bytes")
    small.start(memory_limit=small_limit)
    wait_for("the cluster knows the limit", lambda: large.metric("keel_memory_long_keys_limit_bytes") < generous, 5 * TIMEOUT_S)
    return large, small


def remove_long_keys(member):
    call(member, KV + "DeleteRange", rpc.DeleteRangeRequest(**MANY))
    reply = rpc.PutResponse.FromString(call(member, KV + "Put", rpc.PutRequest(key=b"short")))
    call(member, KV + "Compact", rpc.CompactionRequest(revision=reply.header.revision, physical=True))
    call(member, "/etcdserverpb.Maintenance/Defragment", b"")


@pytest.mark.cluster(nodes=1, starts=False)
@pytest.mark.parametrize("limit_mib", [256, 512])
@pytest.mark.parametrize("shape", LONG_NAMES)
def test_long_keys_are_refused_while_the_memory_still_suffices_to_delete_them(cluster, shape, limit_mib):
    cluster.start(f"--memory-limit={limit_mib}MiB")
    member, = cluster.members
    fill_with_long_keys(member, LONG_NAMES[shape])
    remove_long_keys(member)
    assert member.metric("keel_memory_long_keys_bytes") < member.metric("keel_memory_long_keys_limit_bytes")
    wait_for("the memory is no longer short", lambda: member.put("k" * 16_000, ""), TIMEOUT_S)
    check_limit(cluster, limit_mib)


@pytest.mark.cluster(nodes=3, starts=False)
def test_the_smallest_member_limits_long_keys_even_while_it_is_down_and_after_a_restart(cluster):
    large, other, small = cluster.members
    for member in cluster.members:
        member.start(memory_limit="4GiB")
    cluster.wait_healthy()
    generous = large.metric("keel_memory_long_keys_limit_bytes")
    small.stop()
    small.start(memory_limit="256MiB")
    wait_for("the cluster knows the new limit", lambda: large.metric("keel_memory_long_keys_limit_bytes") < generous)
    small.stop()
    wait_for("the others take writes", lambda: large.put("short", "key"))
    fill_with_long_keys(large)
    assert "long-keys" in cluster.run_client(program_path("keelctl"), "doctor", "-w", "json").stdout
    for member in (large, other):
        member.stop()
        member.start("--scrub-bytes-per-second=0", memory_limit="4GiB")
    cluster.wait_healthy([large, other])
    with pytest.raises(grpc.RpcError, match="no more memory"):
        put_keys(large, [LONG_PREFIX])
    small.start(memory_limit="256MiB")
    small.await_values({"short": "key"}, 5 * TIMEOUT_S)
    assert small.memory_bytes("VmHWM") < 256 * MIB


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_member_gives_up_a_rehearsal_for_which_it_has_no_memory(cluster):
    """The long keys are gone from the store, but a replay of the archive brings them back."""
    member, = cluster.members
    archive = cluster.directory / "archive"
    archive.mkdir()
    cluster.start(memory_limit="2GiB", archive=archive, archive_rehearsal_interval="0")
    wait_until_archived(cluster)
    fill_with_long_keys(member)
    remove_long_keys(member)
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


@pytest.mark.cluster(nodes=3, starts=False)
def test_a_member_takes_over_the_long_keys_that_one_of_about_its_size_has_held(cluster):
    """The small member gets its limit while it is behind, so it holds more long keys than it would take over from others."""
    large, small = shrink_a_member_that_is_behind(cluster, "1GiB", "264MiB")
    small.await_values({"short": "key"}, 5 * TIMEOUT_S)
    assert large.put("known", "limit")
    small.await_values({"known": "limit"})
    wait_for("they exceed the limit for copies", lambda: small.metric("keel_memory_long_keys_bytes") > 264 * MIB / 8)
    snapshot = cluster.directory / "snapshot"
    keelctl(cluster, "snapshot", "save", str(snapshot))
    small.stop()
    small.start(memory_limit="256MiB")
    small.await_values({"short": "key"}, 5 * TIMEOUT_S)
    for member in cluster.members:
        member.stop()
    for member in cluster.members:
        member.start(memory_limit="256MiB", data_dir=cluster.directory / f"restored-{member.name}", restore_from=snapshot)
    large.await_values({"short": "key"}, 5 * TIMEOUT_S)


@pytest.mark.cluster(nodes=3, starts=False)
def test_a_backup_knows_the_memory_limit_of_members_that_never_changed(cluster):
    """A restored cluster goes by that limit until all its members have reported their own."""
    first, second, _ = cluster.members
    cluster.start(memory_limit="256MiB")
    strict = first.metric("keel_memory_long_keys_limit_bytes")
    snapshot = cluster.directory / "snapshot"

    def has_members():
        snapshot.unlink(missing_ok=True)
        keelctl(cluster, "snapshot", "save", str(snapshot))
        return b"membership" in snapshot.read_bytes()  # the name of their record

    wait_for("a backup names the members", has_members, TIMEOUT_S)
    for member in cluster.members:
        member.stop()
    for member in (first, second):
        member.start(memory_limit="1GiB", data_dir=restore(cluster, member, snapshot))
    wait_for("the restored cluster serves", lambda: first.put("short", "key"))
    assert first.metric("keel_memory_long_keys_limit_bytes") == strict


@pytest.mark.cluster(nodes=3, starts=False)
def test_a_small_former_member_is_no_reason_to_admit_long_keys_that_cannot_fit(cluster):
    _, small = shrink_a_member_that_is_behind(cluster, "4GiB", "256MiB")
    snapshot = cluster.directory / "snapshot"
    keelctl(cluster, "snapshot", "save", str(snapshot))
    for member in cluster.members:
        member.stop()
    expect_refusal(small, data_dir=restore(cluster, small, snapshot))


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_member_takes_over_no_store_whose_long_keys_do_not_fit(cluster):
    member, = cluster.members
    snapshot = cluster.directory / "snapshot"
    cluster.start(memory_limit="2GiB")
    fill_with_long_keys(member)
    assert member.put("short", "key")
    keelctl(cluster, "snapshot", "save", str(snapshot))
    member.stop()
    expect_refusal(member)
    expect_refusal(member, data_dir=cluster.directory / "direct", restore_from=snapshot)
    restored = restore(cluster, member, snapshot)
    for _ in range(2):
        expect_refusal(member, data_dir=restored)
    cluster.start(memory_limit="2GiB", data_dir=restored)
    member.await_values({"short": "key"})


@pytest.mark.slow
@pytest.mark.cluster(nodes=1, starts=False, extra=("--memory-limit=256MiB",))
@pytest.mark.parametrize("group, is_hashed", [(1, True), (2, False), (3, False), (12, False)])
def test_an_equal_member_restores_long_keys_whose_deletion_is_not_yet_compacted(cluster, group, is_hashed):
    """The keys of a group differ only at their end."""
    def name_of(number):
        start = b"%07d" % (number // group)
        return (hashlib.sha256(start).hexdigest()[:7].encode() if is_hashed else start) + b"k" * 993 + b"%07d" % number

    member, = cluster.members
    archive = cluster.directory / "archive"
    archive.mkdir()
    cluster.start(archive=archive, archive_rehearsal_interval="0")
    with pytest.raises(grpc.RpcError, match="no more memory for keys above 256 bytes"):
        for first in range(0, 1_000_000, 1_000):
            put_keys(member, [name_of(number) for number in range(first, first + 1_000)])
    call(member, KV + "DeleteRange", rpc.DeleteRangeRequest(**MANY))
    assert member.put("short", "key")
    snapshot = cluster.directory / "snapshot"
    keelctl(cluster, "snapshot", "save", str(snapshot))
    assert member.metric("keel_memory_long_keys_bytes") < 256 * MIB / 8, "an equal standby would wait for more memory"
    wait_until_archived(cluster)
    for source in (snapshot, archive):
        member.stop()
        cluster.start(data_dir=cluster.directory / f"from-{source.name}", restore_from=source)
        member.await_values({"short": "key"}, 5 * TIMEOUT_S)
        check_limit(cluster, 256)
