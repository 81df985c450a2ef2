"""Tests real members with several client threads. Each case has connections on all of them."""

import base64
import concurrent.futures
import contextlib
import json
import os
import pathlib
import queue
import re
import time
import urllib.request

import grpc
import pytest
from etcd3.etcdrpc import auth_pb2

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, rpc
from tests.support.cluster import CHEAP_PASSWORDS, STEADY_LEADER, field
from tests.support.h2load import h2load
from tests.support.tls_cluster import TlsCluster

pytestmark = pytest.mark.cluster(nodes=1, starts=False, extra=[STEADY_LEADER, CHEAP_PASSWORDS])
THREADS = 3
CLIENTS = 2 * THREADS
FLAG = f"--client-threads={THREADS}"
TIMEOUT_S = 60
Code = grpc.StatusCode


def series(member, name):
    """Returns the values of all series whose name and labels match the regular expression."""
    return [float(value) for value in re.findall(rf"^{name} (\S+)$", member.fetch("/metrics", TIMEOUT_S)[1], re.MULTILINE)]


@contextlib.contextmanager
def connect(member):
    credentials = None
    if member.cluster.tls is not None:
        files = (pathlib.Path(member.cluster.authority.path(name)) for name in ("ca.pem", "client.key", "client.pem"))
        credentials = grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))
    wait_for("earlier connections are closed", lambda: member.metric("keel_client_connections") == 1)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client([member], TIMEOUT_S, credentials=credentials)) for _ in range(CLIENTS)]
        for client in clients:
            client.auth = rpc.AuthStub(client.channel)
            client.status(TIMEOUT_S)
        counts = series(member, "keel_client_thread_connections{.*}")
        assert len(counts) == THREADS and min(counts) >= 1 and max(counts) <= 3, f"the connections are spread: {counts}"
        yield clients


@pytest.fixture
def member(cluster):
    """The last member of a cluster with several client threads. After the test it must stop cleanly."""
    cluster.extra.append(FLAG)
    cluster.start()
    last = cluster.members[-1]
    yield last
    assert (last.stop(TIMEOUT_S) if last.is_running() else last.process.returncode) == 0, "the exit code"


@pytest.fixture
def clients(member):
    with connect(member) as connected:
        yield connected


def in_parallel(function, clients):
    """Calls function(number, client) for all clients at once, and returns the results."""
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        return list(pool.map(function, range(len(clients)), clients))


def code_of(method, request, token=()):
    try:
        method(request, timeout=TIMEOUT_S, metadata=token)
        return Code.OK
    except grpc.RpcError as error:
        return error.code()


def log_in(client, user, password="secret"):
    reply = client.auth.Authenticate(rpc.AuthenticateRequest(name=user, password=password), timeout=TIMEOUT_S)
    return (("token", reply.token),)


def enable_auth(client):
    """Adds root, and ann with a role of the same name."""
    for name in ("root", "ann"):
        client.auth.UserAdd(rpc.AuthUserAddRequest(name=name, password="secret"))
        client.auth.RoleAdd(rpc.AuthRoleAddRequest(name=name))
        client.auth.UserGrantRole(rpc.AuthUserGrantRoleRequest(user=name, role=name))
    client.auth.AuthEnable(rpc.AuthEnableRequest())


def open_watch(client, prefix):
    """Returns a queue for further requests, and the replies after the first."""
    requests = queue.Queue()
    requests.put(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=prefix + b"/", range_end=prefix + b"0")))
    replies = client.watch.Watch(iter(requests.get, None), timeout=2 * TIMEOUT_S)
    assert next(replies).created, "the watch is created"
    return requests, replies


def test_the_default_follows_the_cores_of_the_process(cluster):
    member = cluster.members[0]
    member.runner = ["taskset", "--cpu-list", ",".join(map(str, sorted(os.sched_getaffinity(0))[:3]))]
    cluster.start()
    assert len(series(member, "keel_client_thread_connections{.*}")) == 1, "the threads on at most three cores"


@pytest.mark.cluster(extra=["--metrics=extensive"])
def test_many_connections_get_their_replies_and_each_role_has_a_thread(member, clients):
    member.put("key", "v" * 1000)
    h2load(member, "/etcdserverpb.KV/Range", field(1, b"key"), 5000, connections=200, streams=1, reply_bytes_min=1000)
    names = set()
    for thread in pathlib.Path(f"/proc/{member.process.pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
            names.add((thread / "comm").read_text(encoding="utf-8").strip())
    for role in ("core", "wal", "apply", *(f"client-{number}" for number in range(THREADS))):
        assert f"keel-{role}" in names, f"{role} has a thread: {names}"
        assert series(member, f'keel_role_cpu_seconds_total{{role="{role}"}}')[0] > 0, f"{role} has used CPU time"


@pytest.mark.cluster(make=TlsCluster, nodes=3)
def test_every_connection_reads_what_another_has_written(clients):
    def write_and_read(number, client):
        for step in range(60):
            value = f"{step}-" * 500
            client.put(f"key/{number}/{step}", value)
            other = clients[(number + 1 + step % (CLIENTS - 1)) % CLIENTS]
            assert other.get(f"key/{number}/{step}", serializable=step % 2 == 0) == value, "the value"
            assert len(other.keys(f"key/{number}/")) == step + 1, "the number of keys"
    in_parallel(write_and_read, clients)


def test_a_revoked_right_or_password_ends_on_all_connections_at_once(clients):
    enable_auth(clients[0])
    root = log_in(clients[0], "root")
    permission = auth_pb2.Permission(permType=auth_pb2.Permission.READ, key=b"key")

    def expect(method, request, token, code):
        assert in_parallel(lambda _, client: code_of(method(client), request, token), clients) == [code] * CLIENTS

    for number, admin in enumerate(clients):
        ann = log_in(clients[number - 1], "ann")
        get = (lambda client: client.kv.Range, rpc.RangeRequest(key=b"key", serializable=True), ann)
        admin.auth.RoleGrantPermission(rpc.AuthRoleGrantPermissionRequest(name="ann", perm=permission), metadata=root)
        expect(*get, Code.OK)
        admin.auth.RoleRevokePermission(rpc.AuthRoleRevokePermissionRequest(role="ann", key="key"), metadata=root)
        expect(*get, Code.PERMISSION_DENIED)
        admin.auth.UserChangePassword(rpc.AuthUserChangePasswordRequest(name="ann", password="secret"), metadata=root)
        expect(*get, Code.UNAUTHENTICATED)


@pytest.mark.cluster(extra=["--auth-token-ttl=8"])
def test_the_use_of_a_token_on_one_connection_renews_it_for_all(clients):
    enable_auth(clients[0])
    unused = log_in(clients[0], "ann")
    token = log_in(clients[0], "root")
    expired_at = time.monotonic() + 8.2
    request = rpc.StatusRequest()

    def use_until_expiry():
        assert code_of(clients[0].maintenance.Status, request, token) == Code.OK
        return time.monotonic() > expired_at
    wait_for("the first lifetime of the token has ended", use_until_expiry)
    assert [code_of(client.maintenance.Status, request, token) for client in clients] == [Code.OK] * CLIENTS
    assert code_of(clients[1].maintenance.Status, request, unused) == Code.UNAUTHENTICATED


def test_more_connections_give_no_more_guesses_at_a_password(clients):
    enable_auth(clients[0])
    in_parallel(lambda _, client: [log_in(client, "ann") for _ in range(10)], clients)
    began = time.monotonic()
    wrong = rpc.AuthenticateRequest(name="ann", password="wrong")
    codes = sum(in_parallel(lambda _, client: [code_of(client.auth.Authenticate, wrong) for _ in range(10)], clients), [])
    checked = codes.count(Code.INVALID_ARGUMENT)
    assert 10 <= checked <= 11 + time.monotonic() - began, f"ten guesses are checked, and then one a second: {checked}"


@pytest.mark.cluster(extra=["--rate-limits=prefix:limited/=20/s"])
def test_a_rate_limit_holds_for_all_connections_together(member, clients):
    began = time.monotonic()
    request = rpc.RangeRequest(key=b"limited/key")
    codes = sum(in_parallel(lambda _, client: [code_of(client.kv.Range, request) for _ in range(30)], clients), [])
    served = codes.count(Code.OK)
    assert 20 <= served <= 21 + 20 * (time.monotonic() - began), f"the limit holds: {served} were served"
    assert member.metric("keel_rate_limited_total") == len(codes) - served


def test_watches_get_all_events_in_order_and_true_progress(member, clients):
    watches = [open_watch(client, b"watched") for client in clients]
    revisions = sorted(sum(in_parallel(
        lambda number, client: [client.put(f"watched/{number}", "v" * 2000).header.revision for _ in range(50)], clients), []))
    last = clients[0].put("other", "v").header.revision
    assert member.metric("etcd_debugging_mvcc_watch_stream_total") == CLIENTS
    for requests, replies in watches:
        requests.put(rpc.WatchRequest.FromString(field(3, b"")))  # asks for the progress
        seen = []
        while (reply := next(replies)).events:
            seen += [event.kv.mod_revision for event in reply.events]
        assert (seen, reply.header.revision) == (revisions, last)
        requests.put(None)
    assert member.metric("etcd_debugging_mvcc_events_total") == CLIENTS * len(revisions)


def test_a_lock_has_one_holder_and_any_connection_renews_its_lease(clients):
    clients[0].put("counter", "0")

    def count(number, client):
        lease = client.lease.LeaseGrant(rpc.LeaseGrantRequest(TTL=600, ID=number + 1)).ID
        for _ in range(15):
            reply = client.channel.unary_unary("/v3lockpb.Lock/Lock")(field(1, b"lock") + bytes([16, lease]), timeout=TIMEOUT_S)
            other = clients[number - 1]
            client.put("counter", str(int(other.get("counter")) + 1))
            assert next(other.lease.LeaseKeepAlive(iter([rpc.LeaseKeepAliveRequest(ID=lease)]))).TTL == 600
            other.channel.unary_unary("/v3lockpb.Lock/Unlock")(field(1, reply[reply.index(b"lock/"):]), timeout=TIMEOUT_S)
    in_parallel(count, clients)
    assert clients[0].get("counter") == str(15 * CLIENTS)


@pytest.mark.cluster(extra=["--metrics=extensive"])
def test_metrics_are_the_sums_of_all_threads(member, clients):
    def work(number, client):
        body = json.dumps({"key": base64.b64encode(b"gateway").decode()}).encode()
        for _ in range(10 + number):
            client.put("key", "value")
            client.get("key")
            urllib.request.urlopen(f"{member.client_url}/v3/kv/put", body, TIMEOUT_S).close()
            assert member.is_healthy(), "the member is healthy"
        client.channel.unary_unary("/keel.api.Metrics/Get")(b"", timeout=TIMEOUT_S)
        # Only this thread has a series for this code.
        if number == 1:
            assert code_of(client.kv.Range, rpc.RangeRequest(key=b"key", revision=1 << 40)) == Code.OUT_OF_RANGE
    probes = member.metric("etcd_server_health_success")
    in_parallel(work, clients)
    rounds = sum(10 + number for number in range(CLIENTS))
    page = member.fetch("/metrics", TIMEOUT_S)[1]
    for name, value in (('grpc_server_started_total{grpc_method="Put"', 2 * rounds),
                        ('grpc_server_handled_total{grpc_code="OutOfRange"', 1),
                        ('grpc_server_handling_seconds_count{grpc_method="Put"', 2 * rounds),
                        ('etcd_server_request_duration_seconds_bucket{type="Range",success="true",le="16.384"', rounds),
                        ("etcd_mvcc_range_total", rounds),
                        ("etcd_mvcc_put_total", 2 * rounds),
                        ("etcd_server_health_success", probes + rounds),
                        ('keel_role_answers{role="client"', 1)):
        assert [float(line.split()[-1]) for line in page.splitlines() if line.startswith(name)] == [value], name
    names = [line.rpartition(" ")[0] for line in page.splitlines() if not line.startswith("#")]
    assert len(names) == len(set(names)), "the number of different series"


def test_a_stop_ends_the_streams_of_all_threads_and_loses_no_write(member, clients):
    watches = [open_watch(client, b"quiet") for client in clients]
    written = []

    def write(number, client):
        while client.tries(key := f"stop/{number}/{len(written)}", "v" * 1000, TIMEOUT_S):
            written.append(key)
            if number == 0 and len(written) > 200:
                member.process.terminate()
                return
    in_parallel(write, clients)
    for requests, replies in watches:
        assert code_of(lambda *_, stream=replies, **__: next(stream), None) == Code.UNAVAILABLE
        assert "server stopped" in replies.details()
        requests.put(None)
    assert member.process.wait(TIMEOUT_S) == 0, "the exit code"
    member.cluster.start()
    with Client([member]) as client:
        assert set(written) - client.keys("stop/") == set(), "the lost writes"
