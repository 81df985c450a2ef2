"""Checks where and for how long login tokens are valid: at copies of a cluster, after restarts, and after a revocation."""

import concurrent.futures
import contextlib
import queue
import shutil

import grpc
import pytest
from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CHEAP_PASSWORDS, STEADY_LEADER, Cluster, end_client
from tests.system.backup.calls import KEELCTL, succeeds

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER, CHEAP_PASSWORDS])
TIMEOUT_S = 60
ROOT = "--user=root:secret"
FENCE_WRITES, FENCE_READS = b"\x08\x01\x10\x07", b"\x08\x02\x10\x07"  # the step, and the id of a target
REFUSALS = ("etcdserver: invalid auth token", "etcdserver: revision of auth store is old")


def run(member, *arguments):
    return succeeds(ROOT, *arguments, member=member)


def call(member, path, request, token):
    with grpc.insecure_channel(member.endpoint) as channel:
        data = request if isinstance(request, bytes) else request.SerializeToString()
        return channel.unary_unary(path)(data, TIMEOUT_S, [("token", token)])


def enable_auth(member):
    for command in ("user add root:secret", "user grant-role root root", "auth enable"):
        run(member, *command.split())


def log_in(member):
    reply = call(member, "/etcdserverpb.Auth/Authenticate", rpc.AuthenticateRequest(name="root", password="secret"), "")
    return rpc.AuthenticateResponse.FromString(reply).token


def accepts(member, token):
    try:
        call(member, "/etcdserverpb.Auth/UserList", b"", token)
        return True
    except grpc.RpcError as error:
        assert error.details() in REFUSALS, error
        return False


def check_copies(cluster):
    """The copies take turns in the place of the original, so that all their flags are the same."""
    member = cluster.members[0]
    snapshot = cluster.directory / "snapshot"

    def start_from(name):
        member.kill()
        cluster.start(data_dir=cluster.directory / name)

    cluster.start()
    enable_auth(member)
    original = log_in(member)
    run(member, "snapshot", "save", str(snapshot))
    member.kill()
    shutil.copytree(member.data_dir, cluster.directory / "clone")
    start_from("clone")
    copied = [log_in(member)]
    for name in ("restored", "restored-with-the-same-ids"):
        succeeds("snapshot", "restore", str(snapshot), f"--name={member.name}", f"--data-dir={cluster.directory / name}",
                 f"--initial-cluster={cluster.initial}", "--initial-cluster-token=test")
        start_from(name)
        own = log_in(member)
        assert [token for token in (original, *copied, own) if accepts(member, token)] == [own], name
        copied.append(own)
    start_from(member.name)
    assert [token for token in (original, *copied) if accepts(member, token)] == [original]


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_login_at_a_copy_is_worthless_at_the_original(cluster):
    check_copies(cluster)


@pytest.mark.cluster(nodes=1, starts=False)
def test_that_holds_for_copies_with_the_same_jwt_key_too(cluster):
    (cluster.directory / "key").write_text("a secret for tokens")
    cluster.extra.append(f"--auth-token=jwt,sign-method=HS256,priv-key={cluster.directory / 'key'}")
    check_copies(cluster)


def test_a_token_outlives_its_issuer_but_not_its_removal_or_a_forced_new_cluster(cluster):
    leader = cluster.leader()
    issuer, late = cluster.others(leader)
    enable_auth(leader)
    own = log_in(leader)
    late.freeze()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        token, *_ = pool.map(log_in, [issuer] * 4)
    issuer_id = rpc.StatusResponse.FromString(call(issuer, "/etcdserverpb.Maintenance/Status", b"", token)).header.member_id
    issuer.kill()
    late.wake()
    assert accepts(late, token) and accepts(leader, token)

    def is_removed():
        with contextlib.suppress(grpc.RpcError):  # until the leader has heard from the others for long enough
            call(leader, "/etcdserverpb.Cluster/MemberRemove", rpc.MemberRemoveRequest(ID=issuer_id), own)
        return not accepts(late, token) and not accepts(leader, token)

    watch = rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=b"k"))
    with grpc.insecure_channel(late.endpoint) as channel, open_stream(rpc.WatchStub(channel).Watch, watch, token) as events:
        wait_for("the removal ends the token", is_removed)
        assert REFUSALS[0] in next(events).cancel_reason
    assert accepts(late, own)
    leader.kill()
    late.kill()
    leader.start("--force-new-cluster")
    cluster.wait_healthy([leader])
    assert accepts(leader, log_in(leader)) and not accepts(leader, own)


@contextlib.contextmanager
def open_stream(method, request, token):
    """Yields the replies after the first one."""
    requests = queue.SimpleQueue()
    requests.put(request)
    try:
        replies = method(iter(requests.get, None), TIMEOUT_S, [("token", token)])
        next(replies)
        yield replies
    finally:
        requests.put(None)


def check_revocation(member):
    token = log_in(member)
    watch = rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=b"k"))
    with grpc.insecure_channel(member.endpoint) as channel, open_stream(rpc.WatchStub(channel).Watch, watch, token) as events:
        run(member, "auth", "revoke-tokens")
        assert REFUSALS[0] in next(events).cancel_reason
    assert accepts(member, log_in(member)) and not accepts(member, token)


@pytest.mark.cluster(nodes=1)
def test_an_operator_ends_all_tokens_and_their_streams(cluster):
    member = cluster.members[0]
    enable_auth(member)
    token = log_in(member)
    with grpc.insecure_channel(member.endpoint) as channel:
        with open_stream(rpc.LeaseStub(channel).LeaseKeepAlive, rpc.LeaseKeepAliveRequest(ID=1), token) as renewals:
            check_revocation(member)
            assert renewals.details() == REFUSALS[0]
    member.stop()
    cluster.start()
    assert not accepts(member, token)


@pytest.mark.cluster(nodes=1)
def test_logins_and_revocations_work_while_writes_are_refused(cluster):
    member = cluster.members[0]
    enable_auth(member)
    alarm, fence = "/etcdserverpb.Maintenance/Alarm", "/keel.api.Standby/Fence"
    for path, request in ((alarm, rpc.AlarmRequest(action=1, memberID=1, alarm=rpc.NOSPACE)), (fence, FENCE_WRITES), (fence, FENCE_READS),
                          (alarm, rpc.AlarmRequest(action=1, memberID=1, alarm=rpc.CORRUPT))):
        token = log_in(member)
        call(member, path, request, token)
        run(member, "auth", "revoke-tokens")
        assert accepts(member, log_in(member)) and not accepts(member, token)


@pytest.mark.cluster(nodes=1)
def test_a_standby_has_its_own_tokens(cluster):
    source = cluster.members[0]
    enable_auth(source)
    token = log_in(source)
    with Cluster(cluster.program, nodes=1, extra=cluster.extra) as other:
        standby = other.members[0]
        copier = other.start_client(KEELCTL, ROOT, "standby", "follow", f"--from={source.endpoint}", f"--work-dir={other.directory}/work")
        try:
            wait_for("the users are copied", lambda: "true" in succeeds("auth", "status", member=standby))
            assert not accepts(standby, token) and not accepts(source, log_in(standby))
            check_revocation(standby)
            check_revocation(standby)
            run(source, "role", "add", "later")
            wait_for("the next change is copied", lambda: "later" in run(standby, "role", "list"))
        finally:
            end_client(copier, TIMEOUT_S)
