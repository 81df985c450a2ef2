"""Calls a cluster like etcd's Go client: it uses all members in turn and repeats only calls that
are safe to repeat.

The Go client repeats a read after Unavailable, and a write only if the error proves that the
request was not sent. The program sees every other error. This client does the same, so a test
counts exactly the errors that such a program would see."""

import json
import time

import grpc
from etcd3 import etcdrpc as rpc

ROUND_ROBIN = json.dumps({"loadBalancingConfig": [{"round_robin": {}}]})
OPTIONS = (
    ("grpc.service_config", ROUND_ROBIN),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.max_receive_message_length", -1),
    # Some tests stop all members for a second or two, and the default backoff would wait longer
    # than that. The minimum is also the time limit for establishing a connection.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.min_reconnect_backoff_ms", 10_000),
    ("grpc.max_reconnect_backoff_ms", 500),
)
# Errors which prove that the request was not sent: two of the Go client, and those of the C library
# for the same cases.
NEVER_LEFT = (
    "there is no address available",
    "there is no connection available",
    "failed to connect to all addresses",
    "connections to all backends failing",
)
PAUSE_S = 0.025
READS_MAX = 100


def is_unavailable(error):
    return error.code() == grpc.StatusCode.UNAVAILABLE


def never_left(error):
    return is_unavailable(error) and any(text in (error.details() or "") for text in NEVER_LEFT)


def describe(error):
    if isinstance(error, grpc.RpcError):
        return f"{error.code().name}: {error.details()}"
    return repr(error)


class Client:
    """A client with one connection to each member. Any thread may use it."""

    def __init__(self, members, timeout_s=30.0, options=(), credentials=None):
        addresses = ",".join(member.endpoint for member in members)
        options = (*OPTIONS, *options)
        if credentials is None:
            self.channel = grpc.insecure_channel(f"ipv4:{addresses}", options)
        else:
            # gRPC checks one name for all addresses of a channel.
            name = ("grpc.ssl_target_name_override", "localhost")
            self.channel = grpc.secure_channel(f"ipv4:{addresses}", credentials, (*options, name))
        self.timeout_s = timeout_s
        self.kv = rpc.KVStub(self.channel)
        self.lease = rpc.LeaseStub(self.channel)
        self.maintenance = rpc.MaintenanceStub(self.channel)
        self.cluster = rpc.ClusterStub(self.channel)
        self.watch = rpc.WatchStub(self.channel)

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        self.channel.close()

    def _again(self, call, is_safe):
        for _ in range(READS_MAX):
            try:
                return call()
            except grpc.RpcError as error:
                if not is_safe(error):
                    raise
            time.sleep(PAUSE_S)
        return call()

    def put(self, key, value, lease=0):
        request = rpc.PutRequest(key=key.encode(), value=value.encode(), lease=lease)
        return self._again(lambda: self.kv.Put(request, timeout=self.timeout_s), never_left)

    def get(self, key, serializable=False):
        """Returns the value, or None if the key does not exist."""
        request = rpc.RangeRequest(key=key.encode(), serializable=serializable)
        answer = self._again(lambda: self.kv.Range(request, timeout=self.timeout_s), is_unavailable)
        return answer.kvs[0].value.decode() if answer.kvs else None

    def keys(self, prefix):
        """Returns all keys with this prefix as a set of strings."""
        begin = prefix.encode()
        request = rpc.RangeRequest(key=begin, range_end=begin[:-1] + bytes([begin[-1] + 1]), keys_only=True)
        answer = self._again(lambda: self.kv.Range(request, timeout=60), is_unavailable)
        return {each.key.decode() for each in answer.kvs}

    def tries(self, key, value, timeout_s):
        """Tries a write once. Returns whether it was acknowledged in time."""
        request = rpc.PutRequest(key=key.encode(), value=value.encode())
        try:
            self.kv.Put(request, timeout=timeout_s)
            return True
        except grpc.RpcError:
            return False

    def status(self, timeout_s=30.0):
        return self.maintenance.Status(rpc.StatusRequest(), timeout=timeout_s)

    def hash_kv(self, revision=0):
        """Returns the hash, its revision and the compacted revision."""
        answer = self.channel.unary_unary(
            "/etcdserverpb.Maintenance/HashKV",
            request_serializer=rpc.HashKVRequest.SerializeToString,
            response_deserializer=rpc.HashKVResponse.FromString,
        )(rpc.HashKVRequest(revision=revision), timeout=60)
        return answer.hash, answer.header.revision, answer.compact_revision


def equal_hashes(members, revision):
    """Returns whether all members have the same hash of the history up to `revision`. For 0, they must also be at
    the same revision."""
    found = set()
    for member in members:
        with Client([member]) as client:
            digest, newest, compacted = client.hash_kv(revision)
            found.add((digest, revision or newest, compacted))
    return len(found) == 1
