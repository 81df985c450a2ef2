"""Sends small requests that could cost a member much time or memory, or pass a check of permissions.

The limits on CPU time are a few times below what each attack costs if it works, and far above what
it costs otherwise."""

import base64
import concurrent.futures
import contextlib
import gzip
import http.client
import signal
import socket
import struct

import grpc
import pytest

from tests.support import http2
from tests.support.adaptive_timeout import wait_for
from tests.support.calls import rpc
from tests.support.cluster import STEADY_LEADER, Cluster, field
from tests.support.ports import free_ports
from tests.support.tls_cluster import TlsCluster
from tests.system.faults.calls import AUTH, KV, MIB, TIMEOUT_S, WATCH, call, log_in

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER, http2.NO_PINGS])


@contextlib.contextmanager
def costs_at_most(member, cpu_s, memory_bytes):
    cpu_before_s, before_bytes = member.cpu_s(), member.memory_bytes("VmHWM")
    yield
    assert member.is_running(), f"{member.name} runs"
    used_s, used_bytes = member.cpu_s() - cpu_before_s, member.memory_bytes("VmHWM") - before_bytes
    assert used_s <= cpu_s, f"{member.name} has used {used_s:.1f} s of CPU time, want at most {cpu_s}"
    assert used_bytes <= memory_bytes, f"{member.name} has grown by {used_bytes // MIB} MiB"


def error_of(function, *arguments, **options):
    try:
        function(*arguments, **options)
    except grpc.RpcError as error:
        return f"{error.code().name}: {error.details()}"
    raise AssertionError(f"{arguments[1:2]} has succeeded")


def stream(member, path, messages):
    with grpc.insecure_channel(member.endpoint, compression=grpc.Compression.Gzip) as channel:
        return list(channel.stream_stream(path)(iter(messages), timeout=TIMEOUT_S))


def enable_auth(cluster, *users):
    """Adds root and these users, who have the role root too. Each password is its user's name."""
    for command in ("role add root", *(text for user in ("root", *users) for text in
                                       (f"user add {user}:{user}", f"user grant-role {user} root")), "auth enable"):
        assert cluster.etcdctl(*command.split()).returncode == 0, command


def test_a_small_transaction_cannot_exhaust_the_memory_of_all_members(cluster):
    called = cluster.follower()
    for number in range(10):
        call(called, KV + "Put", rpc.PutRequest(key=b"k%d" % number, value=b"v" * MIB))
    read = rpc.RequestOp(request_range=rpc.RangeRequest(key=b"k", range_end=b"l"))
    write = rpc.RequestOp(request_put=rpc.PutRequest(key=b"written"))
    with contextlib.ExitStack() as stack:
        for member in cluster.members:
            stack.enter_context(costs_at_most(member, 2, (150 if member is called else 50) * MIB))
        assert "reads too much" in error_of(call, called, KV + "Txn", rpc.TxnRequest(success=[write] + [read] * 127))
        for member in cluster.members:
            assert rpc.RangeResponse.FromString(call(member, KV + "Range", field(1, b"written"))).count == 0
    reply = rpc.TxnResponse.FromString(call(called, KV + "Txn", rpc.TxnRequest(success=[write, read])))
    assert len(reply.responses[1].response_range.kvs) == 10


@pytest.mark.cluster(nodes=1, extra=[f"--max-txn-read-bytes={MIB}"])
def test_a_large_read_only_transaction_names_the_limit_that_it_exceeds(cluster):
    member = cluster.members[0]
    call(member, KV + "Put", rpc.PutRequest(key=b"k", value=b"v" * MIB))
    read = rpc.RequestOp(request_range=rpc.RangeRequest(key=b"k", range_end=b"l"))
    said = error_of(call, member, KV + "Txn", rpc.TxnRequest(success=[read] * 2))
    assert f"more than {MIB} bytes" in said and "max-txn-read-bytes" in said


@pytest.mark.cluster(nodes=1)
def test_reflection_refuses_a_name_with_many_dots(cluster):
    with costs_at_most(cluster.members[0], 1, 50 * MIB):
        assert ("INVALID_ARGUMENT"
                in error_of(stream, cluster.members[0], "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
                            [field(4, b"a." * 200_000)]))


@pytest.mark.cluster(nodes=1)
def test_streams_refuse_messages_with_a_million_fields(cluster):
    unknown_fields = b"\x78\x00" * 1_000_000
    in_a_group = b"\x7b" + unknown_fields + b"\x7c"
    packed_filters = field(1, field(5, b"\0" * 2_000_000))
    for message in (unknown_fields, in_a_group, packed_filters):
        with costs_at_most(cluster.members[0], 1, 50 * MIB):
            assert "too many fields" in error_of(stream, cluster.members[0], WATCH, [message] * 20)
    assert "too many operations" in error_of(call, cluster.members[0], KV + "Range", in_a_group)


@pytest.mark.cluster(nodes=1)
def test_health_watches_do_not_keep_long_names(cluster):
    packed = gzip.compress(field(1, b"x" * 2_000_000))
    head = http2.request_head("/grpc.health.v1.Health/Watch") + http2.literal(b"grpc-encoding", b"gzip")
    with costs_at_most(cluster.members[0], 10, 60 * MIB), contextlib.closing(http2.Connection(cluster.members[0])) as client:
        client.begin()
        for number in range(1, 200, 2):
            client.socket.sendall(http2.frame(http2.HEADERS, http2.END_HEADERS, number, head) +
                                  http2.frame(http2.DATA, 0, number, b"\1" + struct.pack(">I", len(packed)) + packed))
            client.read_message(number)


@pytest.mark.cluster(nodes=1)
def test_watches_that_never_finish_their_message_are_ended(cluster):
    with costs_at_most(cluster.members[0], 20, 200 * MIB), contextlib.closing(http2.Connection(cluster.members[0])) as client:
        client.begin()
        accepted = [client.begin_request(number, WATCH, 2_000_000, 1_999_999) for number in range(1, 250, 2)]
    assert not all(accepted), "the member has ended a watch"


@pytest.mark.cluster(nodes=1)
def test_renewals_that_end_with_a_reset_keep_their_connection(cluster):
    """Go's KeepAliveOnce renews a lease in this way."""
    call(cluster.members[0], "/etcdserverpb.Lease/LeaseGrant", rpc.LeaseGrantRequest(ID=1, TTL=600))
    with contextlib.closing(http2.Connection(cluster.members[0])) as client:
        client.begin()
        client.socket.sendall(http2.frame(http2.WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        for first in range(1, 32_000, 400):
            numbers = range(first, first + 400, 2)
            for number in numbers:
                client.call(number, "/etcdserverpb.Lease/LeaseKeepAlive", b"\x08\x01")
            for _ in numbers:
                while (kind := client.read_frame()[0]) != http2.DATA:
                    assert kind != http2.GOAWAY, f"the connection is open after {first // 2} renewals"
            client.reset(numbers)


@pytest.mark.cluster(nodes=1)
def test_unread_watch_streams_do_not_each_keep_a_large_event(cluster):
    member = cluster.members[0]
    with costs_at_most(member, 10, 200 * MIB), contextlib.closing(http2.Connection(member)) as client:
        client.begin()
        for number in range(1, 1_000, 2):
            watch_id = b"\x38" + bytes([number & 127 | 128, number >> 7])
            client.call(number, WATCH, field(1, field(1, b"k") + watch_id))
        wait_for("all watchers", lambda: member.metric("etcd_debugging_mvcc_watcher_total") == 500, TIMEOUT_S)
        call(member, KV + "Put", rpc.PutRequest(key=b"k", value=b"v" * MIB))
        wait_for("the first events", lambda: member.metric("etcd_debugging_mvcc_events_total"), TIMEOUT_S)
        call(member, KV + "Put", rpc.PutRequest(key=b"later"))


@pytest.mark.cluster(nodes=1)
def test_many_watchers_multiply_neither_deletes_nor_progress_requests(cluster):
    member, count = cluster.members[0], 30_000
    for first in range(0, 20_000, 125):
        call(member, KV + "Txn", rpc.TxnRequest(success=[rpc.RequestOp(request_put=rpc.PutRequest(key=b"k%d" % number))
                                                         for number in range(first, first + 125)]))
    create = field(1, rpc.WatchCreateRequest(key=b"k", range_end=b"l", start_revision=1 << 40).SerializeToString())
    with contextlib.closing(http2.Connection(member)) as client:
        client.socket.settimeout(5 * TIMEOUT_S)
        client.begin()
        assert all(rpc.WatchResponse.FromString(reply).created for reply in client.exchange(1, WATCH, [create] * count))
        with costs_at_most(member, 4, 100 * MIB):
            call(member, KV + "DeleteRange", rpc.DeleteRangeRequest(key=b"k", range_end=b"l"))
            client.send_messages(1, [field(3, b"")] * 2_000 + [create])
            client.read_message(1)


@pytest.mark.cluster(nodes=1, extra=("--memory-limit=256MiB",))
@pytest.mark.heavy
def test_large_json_ranges_of_many_connections_have_a_limit_together(cluster):
    member = cluster.members[0]
    for number in range(8):
        call(member, KV + "Put", rpc.PutRequest(key=b"k%d" % number, value=b"v" * 1_400_000))
    with costs_at_most(member, 60, 256 * MIB), contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(http.client.HTTPConnection(member.endpoint))) for _ in range(250)]
        for client in clients:
            client.request("POST", "/v3/kv/range", '{"key": "aw==", "range_end": "bA=="}')
        for client in clients:
            client.sock.settimeout(5 * TIMEOUT_S)
            with contextlib.suppress(ConnectionError):
                client.sock.recv(1)


@pytest.mark.cluster(nodes=1, extra=("--memory-limit=256MiB",))
def test_unread_json_watches_count_towards_the_memory_limit(cluster):
    """The first connection fits into the limit, and all together do not."""
    member, watch = cluster.members[0], b'{"create_request": {"key": "aw=="}}' * 5
    with costs_at_most(member, 30, 200 * MIB), contextlib.ExitStack() as stack:
        for connections, watchers in ((1, 1_000), (24, 25_000)):
            for _ in range(connections):
                client = stack.enter_context(contextlib.closing(http2.Connection(member)))
                client.begin()
                client.socket.sendall(http2.json_calls("/v3/watch", watch, 200))
            wait_for("all watchers", lambda: member.metric("etcd_debugging_mvcc_watcher_total") == watchers, TIMEOUT_S)
            call(member, KV + "Put", rpc.PutRequest(key=b"k", value=b"v" * MIB))
            events = None
            while events != (events := member.metric("etcd_debugging_mvcc_events_total")):
                pass
        wait_for("the member closes a connection", lambda: "reason=memory_limit" in member.log(), TIMEOUT_S)


@pytest.mark.cluster(nodes=1, starts=False)
def test_idle_and_slow_connections_lock_nobody_out_of_any_port(cluster):
    member, metrics_url = cluster.members[0], f"http://127.0.0.1:{free_ports(1)[0]}"
    member.runner = ["prlimit", "--nofile=1024:1024"]  # lowers the limits of all ports
    member.start(listen_metrics_urls=metrics_url)
    cluster.wait_healthy()
    greeting = http2.PREFACE + http2.frame(http2.SETTINGS, 0, 0)
    open_call = greeting + http2.frame(http2.HEADERS, http2.END_HEADERS, 1, http2.request_head(WATCH))
    for url, count, want in ((metrics_url, 100, 200), (member.client_url, 400, 200), (member.peer_url, 600, 400)):
        address = ("127.0.0.1", int(url.rpartition(":")[2]))
        for said in (b"", b"GET /li", b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n", greeting, open_call):
            with contextlib.ExitStack() as stack:
                for _ in range(count):
                    stack.enter_context(socket.create_connection(address)).sendall(said)
                probe = stack.enter_context(contextlib.closing(http.client.HTTPConnection(*address, TIMEOUT_S)))
                probe.request("GET", "/livez")
                assert probe.getresponse().status == want, f"{url} after {said}"


@pytest.mark.cluster(nodes=1, starts=False)
def test_new_connections_cut_no_watch_that_began_below_the_limit(cluster):
    member = cluster.members[0]
    member.runner = ["prlimit", "--nofile=1024:1024"]  # allows about 255 connections
    member.start(client_threads="1")
    cluster.wait_healthy()
    with contextlib.ExitStack() as stack:
        clients = []
        for _ in range(400):
            client = stack.enter_context(contextlib.closing(http2.Connection(member)))
            client.begin()
            client.call(1, WATCH, field(1, field(1, b"k")))
            client.read_message(1)
            clients.append(client)
        call(member, KV + "Put", rpc.PutRequest(key=b"k"))
        for client in clients[:245]:
            assert len(rpc.WatchResponse.FromString(client.read_message(1)).events) == 1


@pytest.mark.cluster(nodes=1, starts=False)
@pytest.mark.parametrize("version", ["HTTP/1.1", "HTTP/2"])
def test_connections_without_a_request_give_way_to_watches(cluster, version):
    def connect():
        return stack.enter_context(contextlib.closing(http2.Connection(member)))

    def open_watches(count):
        for _ in range(count):
            watchers.append(client := connect())
            client.begin()
            client.call(1, WATCH, field(1, field(1, b"k")))
            client.read_message(1)

    def open_idle_connections(count):
        for _ in range(count):
            client = connect()
            if version == "HTTP/2":
                client.begin()
                client.call(1, KV + "Range", field(1, b"k"), ends=True)
                client.read_message(1)
            else:
                client.socket.sendall(b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n")
                client.socket.recv(1000)

    member, watchers = cluster.members[0], []
    member.runner = ["prlimit", "--nofile=1024:1024"]  # allows about 255 connections
    member.start(client_threads="1")
    cluster.wait_healthy()
    with contextlib.ExitStack() as stack:
        open_watches(150)
        open_idle_connections(200)
        open_watches(80)
        open_idle_connections(200)
        call(member, KV + "Put", rpc.PutRequest(key=b"k"))
        for client in watchers:
            assert len(rpc.WatchResponse.FromString(client.read_message(1)).events) == 1
    assert member.metric("keel_client_connections_refused_total") > 300


@pytest.mark.cluster(nodes=1, extra=("--memory-limit=256MiB",))
@pytest.mark.parametrize("fields", [b"a:\r\n" * 2_000, b"a:\r\n" * 2_000 + b"\r\n"], ids=["unfinished", "finished"])
def test_tiny_header_fields_take_little_memory(cluster, fields):
    member = cluster.members[0]
    with costs_at_most(member, 30, 40 * MIB), contextlib.ExitStack() as stack:
        clients = [stack.enter_context(contextlib.closing(http2.Connection(member))) for _ in range(500)]
        for client in clients:
            client.socket.sendall(b"POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n" + fields)
        for client in clients:
            assert b"send at most 100 fields" in client.socket.recv(1000)


@pytest.mark.cluster(nodes=1, extra=("--memory-limit=256MiB", "--client-threads=1"))
def test_unread_watches_of_a_large_revision_have_a_limit_together(cluster):
    """The first round reads the disk. In the second, the remaining watches keep the revision in memory."""
    member, keys = cluster.members[0], {"key": b"k", "range_end": b"l"}
    with costs_at_most(member, 60, 400 * MIB), contextlib.ExitStack() as stack:
        for events in (700, 1_400):
            for number in range(7):
                call(member, KV + "Put", rpc.PutRequest(key=b"k%d" % number, value=b"v" * MIB))
            deleted = rpc.DeleteRangeResponse.FromString(call(member, KV + "DeleteRange", rpc.DeleteRangeRequest(**keys)))
            create = rpc.WatchCreateRequest(prev_kv=True, start_revision=deleted.header.revision, **keys)
            clients = [stack.enter_context(contextlib.closing(http2.Connection(member))) for _ in range(100)]
            for client in clients:
                client.begin()
                client.call(1, WATCH, field(1, field(1, b"other")))
                client.read_message(1)
            member.freeze()
            for client in clients:
                client.call(3, WATCH, field(1, create.SerializeToString()))
            member.wake()
            wait_for("all events", lambda: member.metric("etcd_debugging_mvcc_events_total") == events, TIMEOUT_S)


def with_jwt(program, **options):
    cluster = Cluster(program, nodes=1, **options)
    (cluster.directory / "secret").write_text("a secret for tokens")
    cluster.extra.append(f"--auth-token=jwt,sign-method=HS256,priv-key={cluster.directory / 'secret'}")
    return cluster


@pytest.mark.cluster(make=with_jwt)
def test_an_invalid_token_is_not_parsed(cluster):
    enable_auth(cluster)
    header = base64.urlsafe_b64encode(b'{"a":' + b"[" * 5_000 + b"]" * 5_000 + b"}").decode().rstrip("=")
    with costs_at_most(cluster.members[0], 1, 50 * MIB):
        for _ in range(20):
            assert ("invalid auth token"
                    in error_of(call, cluster.members[0], KV + "Range", field(1, b"k"), [("token", header + ".e30.AAAA")]))


@pytest.mark.cluster(make=with_jwt)
def test_forged_tokens_do_not_lock_out_others_on_a_shared_connection(cluster):
    enable_auth(cluster)
    login = log_in(cluster.members[0], "root")
    with grpc.insecure_channel(cluster.members[0].endpoint) as channel:
        read = channel.unary_unary(KV + "Range")
        for number in range(30):
            assert "invalid auth token" in error_of(read, field(1, b"k"), TIMEOUT_S, [("token", f"{number}{login[0][1]}")])
        read(field(1, b"k"), TIMEOUT_S, login)


@pytest.mark.cluster(nodes=2, extra=("--memory-limit=256MiB",))
def test_calls_with_tokens_from_the_future_have_a_limit_without_a_quorum(cluster):
    enable_auth(cluster)
    member = cluster.follower()
    token = b"999999" + log_in(member, "root")[0][1].encode() + b"A" * 15_000
    head = http2.request_head(KV + "Range") + http2.literal(b"token", token)
    calls = b"".join(http2.frame(http2.HEADERS, http2.END_HEADERS, number, head)
                     + http2.frame(http2.DATA, http2.END_STREAM, number, bytes(5)) for number in range(1, 400, 2))
    cluster.leader().kill()
    with costs_at_most(member, 30, 150 * MIB):
        for _ in range(80):
            with contextlib.closing(http2.Connection(member)) as client:
                client.begin()
                client.socket.sendall(calls + http2.frame(http2.PING, 0, 0, bytes(8)))
                while client.read_frame()[:2] != (http2.PING, http2.ACK):
                    pass


@pytest.mark.cluster(nodes=1)
def test_wrong_logins_of_one_address_do_not_block_another(cluster):
    enable_auth(cluster)
    member = cluster.members[0]
    with contextlib.ExitStack() as stack:
        for first in range(0, 5_000, 20):
            client = stack.enter_context(contextlib.closing(http2.Connection(member, source="127.0.0.2")))
            client.begin()
            for number in range(20):
                client.call(2 * number + 1, AUTH + "Authenticate", field(1, b"user%d" % (first + number)), ends=True)
        # The wrong logins need minutes, and the right one may wait for only one of them.
        with costs_at_most(member, 20, 50 * MIB):
            for _ in range(5):
                log_in(member, "root")


def test_a_member_that_is_behind_does_not_serve_a_former_root(cluster):
    enable_auth(cluster, "ann")
    behind = cluster.follower()
    token = log_in(behind, "ann")
    paths = ["/etcdserverpb.Maintenance/" + name for name in ("Snapshot", "HashKV", "Defragment")]
    paths += ["/keel.api.Admin/GetClusterToken", AUTH + "UserList"]
    for path in paths:
        call(behind, path, b"", token)
    others = cluster.others(behind)
    assert behind.stop() == 0
    assert cluster.etcdctl("--user=root:root", "user", "revoke-role", "ann", "root", endpoints=others).returncode == 0
    for member in others:
        member.process.send_signal(signal.SIGSTOP)
    try:
        behind.start()
        wait_for("the member serves its old state", lambda: behind.fetch("/health?serializable=true")[0] == 200, TIMEOUT_S)
        call(behind, KV + "Range", rpc.RangeRequest(key=b"k", serializable=True), token)
        with concurrent.futures.ThreadPoolExecutor(len(paths)) as pool:
            list(pool.map(lambda path: error_of(call, behind, path, b"", token, timeout_s=2), paths))
    finally:
        for member in others:
            member.process.send_signal(signal.SIGCONT)
    cluster.wait_healthy()
    for path in paths:
        assert "permission denied" in error_of(call, behind, path, b"", token)


@pytest.mark.cluster(make=TlsCluster, nodes=1)
def test_a_certificate_with_two_common_names_is_refused(cluster):
    member = cluster.members[0]
    cluster.tls.load_cert_chain(*cluster.authority.issue("two", subject="/CN=root/CN=ann"))
    assert member.fetch("/version")[0] is None
    wait_for("the log has the reason", lambda: "several common names" in member.log(), TIMEOUT_S)
