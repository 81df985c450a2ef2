"""Fills a cluster of etcd or Keel with data of every kind, and reads all of it back."""

import contextlib
import itertools
import queue
import random
import threading

import grpc
from etcd3 import etcdrpc as pb
from etcd3.etcdrpc import auth_pb2

from tests.support.adaptive_timeout import wait_for

CALL_S = 120
ALL = {"key": b"\0", "range_end": b"\0"}
PASSWORDS = {"root": "root's password", "ann": "ann's password", "bob": "bob's password"}
AS_ROOT = f"--user=root:{PASSWORDS['root']}"


class Client:
    """A connection to one member. It logs in as `user` if authentication is on."""

    def __init__(self, member, user="root", password=None):
        self.channel = grpc.insecure_channel(member.endpoint, [("grpc.max_receive_message_length", -1)])
        self.stubs = [stub(self.channel) for stub in (pb.KVStub, pb.LeaseStub, pb.AuthStub, pb.WatchStub)]
        self.user = user
        self.password = password or PASSWORDS[user]
        self.metadata = []
        self.log_in()

    def log_in(self):
        self.metadata = []
        try:
            self.metadata = [("token", self.call("Authenticate", name=self.user, password=self.password).token)]
        except grpc.RpcError as error:
            if "not enabled" not in error.details():
                raise

    def call(self, method, **fields):
        request = {"Compact": "Compaction"}.get(method, method)
        request = f"Auth{request}" if method.startswith(("User", "Role")) else request
        stub = next(stub for stub in self.stubs if hasattr(stub, method))
        return getattr(stub, method)(getattr(pb, f"{request}Request")(**fields), CALL_S, metadata=self.metadata)

    def put(self, key, value=b"", **fields):
        return self.call("Put", key=key, value=value, **fields).header.revision

    @contextlib.contextmanager
    def leased(self, key):
        """Puts a key with a short lease, and renews that until the block ends."""
        lease, is_ended = self.call("LeaseGrant", TTL=5).ID, threading.Event()
        renewals = (pb.LeaseKeepAliveRequest(ID=lease) for _ in iter(lambda: is_ended.wait(0.2), True))
        replies = self.stubs[1].LeaseKeepAlive(renewals, metadata=self.metadata)
        try:
            self.put(key, lease=lease)
            yield
        finally:
            is_ended.set()
            replies.cancel()

    def revision(self):
        return self.call("Range", key=b"a").header.revision

    def keys(self, revision=0):
        found, key = [], b"\0"
        while True:
            page = self.call("Range", key=key, range_end=b"\0", limit=5000, revision=revision)
            found += [kv.SerializeToString() for kv in page.kvs]
            if not page.more:
                return found
            key, revision = page.kvs[-1].key + b"\0", revision or page.header.revision

    @contextlib.contextmanager
    def watch(self, start):
        """Yields the replies of a watch of all keys, after the one that confirms it."""
        requests = queue.Queue()
        requests.put(pb.WatchRequest(create_request=pb.WatchCreateRequest(start_revision=start, **ALL)))
        replies = self.stubs[-1].Watch(iter(requests.get, None), 5 * CALL_S, metadata=self.metadata)
        try:
            assert next(replies).created
            yield replies
        finally:
            requests.put(None)
            replies.cancel()

    def events(self, after, through):
        """If a revision has changed a key twice, only the second event counts."""
        found = {}
        with self.watch(after + 1) as replies:
            while after < through:
                reply = next(replies)
                assert not reply.compact_revision, f"compacted at {reply.compact_revision}"
                found.update(((event.kv.mod_revision, event.kv.key), event.SerializeToString()) for event in reply.events)
                after = reply.events[-1].kv.mod_revision
        return list(found.values())

    def lease_ids(self):
        """The stubs are older than this method."""
        reply = self.channel.unary_unary("/etcdserverpb.Lease/LeaseLeases")(b"", CALL_S, metadata=self.metadata)
        # The reply has the same fields as one with alarms: a header, and messages that begin with a number.
        return sorted(each.memberID for each in pb.AlarmResponse.FromString(reply).alarms)

    def contents(self, compacted):
        """Returns everything that clients can read, by kind."""
        revision = self.revision()
        leases = [self.call("LeaseTimeToLive", ID=each, keys=True) for each in self.lease_ids()]
        return {
            "revision": revision, "keys": self.keys(), "oldest keys": self.keys(compacted),
            "is compacted": "compacted" in failure_of(lambda: self.call("Range", key=b"a", revision=compacted - 1)),
            "history": self.events(compacted, revision),
            "leases": [(lease.ID, lease.grantedTTL, sorted(lease.keys)) for lease in leases],
            "users": [(name, list(self.call("UserGet", name=name).roles)) for name in self.call("UserList").users],
            "roles": [(name, [each.SerializeToString() for each in self.call("RoleGet", role=name).perm])
                      for name in self.call("RoleList").roles if name != "root"],  # only new versions list root's rights
            "needs a login": bool(self.metadata)}


def failure_of(call):
    try:
        call()
    except grpc.RpcError as error:
        return error.details()
    return ""


def same(got, wanted):
    """Compares two results of Client.contents."""
    for kind, value in wanted.items():
        if got[kind] != value:
            pairs = itertools.zip_longest(got[kind], value) if isinstance(value, list) else [(got[kind], value)]
            raise AssertionError(f"{kind} differ: {next(pair for pair in pairs if pair[0] != pair[1])!r:.1000}")


def put_op(key, value, lease=0):
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value, lease=lease))


def key_of(number):
    return f"/registry/pods/ns{number % 97}/p{number:09}".encode()


def churn(client, choose, keys, leases):
    """Makes one random change."""
    key, kind = key_of(choose.randrange(keys)), choose.randrange(10)
    if kind < 5:
        client.put(key, choose.randbytes(choose.choice((0, 20, 1000, 5000))), lease=choose.choice((0, 0, *leases)))
    elif kind < 7:
        client.call("DeleteRange", key=key, range_end=key[:-1] + b":" if kind == 5 else b"")
    elif kind < 9:
        client.call("Txn", success=[put_op(key + b"/z", b"1"), put_op(key + b"/a", b"2"),
                                    pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key))])
    else:
        lease = client.call("LeaseGrant", TTL=choose.randrange(1000, 9000)).ID
        client.put(key, b"leased", lease=lease)
        if choose.randrange(2):
            client.call("LeaseRevoke", ID=lease)


def add_users(client):
    client.call("RoleAdd", name="reader")
    client.call("RoleGrantPermission", name="reader",
                perm=auth_pb2.Permission(permType=auth_pb2.Permission.READ, key=b"/registry/", range_end=b"/registry0"))
    client.call("RoleAdd", name="root")
    for name, role in (("root", "root"), ("ann", "reader")):
        client.call("UserAdd", name=name, password=PASSWORDS[name])
        client.call("UserGrantRole", user=name, role=role)
    client.call("AuthEnable")
    client.log_in()


def fill(client, keys, is_etcd=True):
    """Writes keys of 1 KB in random order, history, leases and users. Returns the compacted revision."""
    choose = random.Random(keys)
    leases = [client.call("LeaseGrant", TTL=10_000 + number).ID for number in range(5)]
    numbers = choose.sample(range(keys), keys)
    for begin in range(0, keys, 100):
        client.call("Txn", success=[put_op(key_of(number), choose.randbytes(1000)) for number in numbers[begin:begin + 100]])
    client.put(b"\0\xff binary \0", choose.randbytes(1_400_000))
    if is_etcd:
        client.put(b"above --max-key-bytes " * 1_000, b"is copied too")
    for _ in range(100):
        churn(client, choose, keys, leases)
    compacted = client.revision()
    client.call("Compact", revision=compacted, physical=True)
    for _ in range(100):
        churn(client, choose, keys, leases)
    if is_etcd:
        # Only etcd accepts a deletion and a put of the same key in one transaction.
        client.put(b"\xffreplaced", b"old")
        client.call("Txn", success=[pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"\xff", range_end=b"\0")),
                                    put_op(b"\xffreplaced", b"new")])
        client.put(b"\xffreplaced", b"newer")
    add_users(client)
    return compacted


def check_logins(member):
    ann = Client(member, "ann")
    assert ann.call("Range", key=b"/registry/", range_end=b"/registry0", count_only=True).count
    assert "permission denied" in failure_of(lambda: ann.put(b"/registry/x"))
    assert "authentication failed" in failure_of(lambda: ann.call("Authenticate", name="ann", password="wrong"))


class Writer:
    """`with Writer(member)` changes keys and leases on a thread, until a write fails."""

    def __init__(self, member, keys, password=None):
        self.client = Client(member, password=password)
        self.keys = keys
        self.acknowledged = []  # revisions
        self.failure = ""
        self.is_ended = threading.Event()
        self.thread = threading.Thread(target=self.write)

    def write(self):
        choose = random.Random(len(self.acknowledged))

        def once():
            churn(self.client, choose, self.keys, ())
            self.acknowledged.append(self.client.put(b"counter", str(len(self.acknowledged)).encode()))
        while not self.failure and not self.is_ended.wait(0.005):
            self.failure = failure_of(once)

    def wait_for_writes(self, count=20):
        goal = len(self.acknowledged) + count
        wait_for("more writes", lambda: self.failure or len(self.acknowledged) >= goal)
        assert not self.failure, self.failure

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_ended.set()
        self.thread.join()
