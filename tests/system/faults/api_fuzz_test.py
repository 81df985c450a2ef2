"""Sends random requests to every method of a cluster, between restarts and snapshots.

The members describe their methods by reflection, so a new method needs no change here. No member may
end by itself, each must start again, and in the end all must have the same keys, and indexes that
match their rows. A failure names its seed for --seed, but only the requests are repeatable, not the timing."""

import collections
import contextlib
import itertools
import random

import grpc
import pytest
from google.protobuf import message_factory
from google.protobuf.descriptor import FieldDescriptor as Field

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CHEAP_PASSWORDS, STEADY_LEADER, Cluster, end_client
from tests.support.settings import OPTIONS, program_path
from tests.system.faults.calls import read_methods

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER, CHEAP_PASSWORDS, "--log-kept-bytes=1048576", "--log-level=debug"])
TIMEOUT_S = 60
# Watches, locks and elections never end by themselves.
CALL_TIMEOUT_S = 0.1
# Few names, so that requests meet the results of earlier ones. None of them is "root".
TEXTS = ("", "a", "b", "a/", "a/b", "c", "\0", "http://127.0.0.1:1", "{}", "1", "#", "a/#", "x" * 5_000)
NUMBERS = (0, 0, 0, 1, 1, 2, 3, 7, 100, -1, -7, 2**31 - 1, 2**63 - 1, -(2**63))
NUMBER_BITS = {Field.CPPTYPE_INT32: -32, Field.CPPTYPE_INT64: -64, Field.CPPTYPE_UINT32: 32, Field.CPPTYPE_UINT64: 64}
STANDBY = "/keel.api.Standby/"
KEEL_TXN = "/keel.api.KV/Txn"
TABLES = "/keel.api.Tables/"
BATCH = "/keel.api.Batch/Calls"
MERGEABLE = (KEEL_TXN, *(f"/etcdserverpb.KV/{name}" for name in ("Range", "Put", "DeleteRange", "Txn")))
ROWS = ('{"a": 1}', '{"a": 2, "b": "x"}', '{"a": "x", "u": 1}', '{"b": true, "u": 2}', '{"u": null, "o": {"a": 1}}', '{"o": {"b": [1]}}')
PENDING_ID = "\0" + "0"
# The messages of tables mostly get these values, by the name of the field, so that many are valid.
TABLE_VALUES = {
    **dict.fromkeys(("name", "table"), ("rows",)), "queue": ("tasks",), "id": ("1", "1", "1", f"{1:020}", PENDING_ID), "cursor": ("",), "revision": (0,),
    **dict.fromkeys(("value", "body", "set", "base"), ROWS), **dict.fromkeys(("expected", "equal"), ("{}", '{"a": 1}')),
    **dict.fromkeys(("field", "fields", "remove", "order_by"), ("a", "b", "u")), "insert": (0,),
    **dict.fromkeys(("at_least", "above", "at_most", "below"), ("", "1", '"x"')),
    **dict.fromkeys(("ttl_ms", "delay_ms", "duration_ms", "wait_ms", "backoff_ms", "max_attempts", "limit"), (0, 1, 50))}
# How often some of their fields are left out.
TABLE_GAPS = {**dict.fromkeys(("id", "value", "body", "number", "claim"), 0.05),
              **dict.fromkeys(("references", "min", "max", "at_least", "above", "at_most", "below", "key", "range_end", "digest"), 0.9)}
TABLE_OPERATIONS = ("request_insert", "request_update", "request_query", "request_enqueue", "request_claim", "request_settle")
STEPS, PREVIEW = 1, 2
STATES = ("plain", "no_space", "corrupt", "fenced", "auth")


def is_of_tables(kind):
    return kind.containing_type.file.name.endswith("/tables.proto")


class Fuzzer:
    def __init__(self, cluster, stack, seed):
        self.cluster = cluster
        self.random = random.Random(seed)
        options = [("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 200)]
        self.channels = [stack.enter_context(grpc.insecure_channel(member.endpoint, options)) for member in cluster.members]
        self.methods = read_methods(self.channels[0])
        self.factory = message_factory.MessageFactory()
        self.root = []  # the metadata of root, while auth is on
        self.session, self.sequence, self.revision = 0, 0, 1
        self.successes = collections.Counter()
        self.table_values = dict(TABLE_VALUES)

    def call(self, path, at=0, **fields):
        """Makes a call that must succeed, but may first meet an election or the connection of a killed member."""
        method = self.methods[path]
        request = self.factory.GetPrototype(method.input_type)(**fields).SerializeToString()
        replies = []

        def is_answered():
            try:
                replies.append(self.channels[at].unary_unary(path)(request, TIMEOUT_S, metadata=self.root))
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.UNAVAILABLE:
                    raise
            return bool(replies)

        wait_for(f"{path} is answered", is_answered, TIMEOUT_S)
        return self.factory.GetPrototype(method.output_type).FromString(replies[0])

    def prepare_tables(self):
        """Creates what random calls have removed, and claims a task for them to settle."""
        self.call(TABLES + "Create", name="tasks", queue={})
        with contextlib.suppress(grpc.RpcError):  # random calls may have used up its indexes, or the values of a unique one
            self.call(TABLES + "Create", name="rows", indexes=[{"fields": ["a", "b"]}, {"fields": ["u"], "unique": True}])
            self.call("/etcdserverpb.KV/Put", key=b"rows/1", value=ROWS[0].encode())
        self.call(KEEL_TXN, success=[{"request_enqueue": {"queue": "tasks", "body": "{}"}}])
        task = self.call(KEEL_TXN, success=[{"request_claim": {"queue": "tasks"}}]).responses[0].response_claim.task
        self.table_values.update(number=(task.number,), claim=(task.claim,))

    def pick(self, kind):
        if is_of_tables(kind) and kind.name in self.table_values and self.random.random() < 0.95:
            value = self.random.choice(self.table_values[kind.name])
            return value.encode() if kind.type == Field.TYPE_BYTES else value
        if kind.cpp_type == Field.CPPTYPE_STRING:
            text = self.random.choice(TEXTS)
            return text if kind.type == Field.TYPE_STRING else text.encode()
        if kind.cpp_type == Field.CPPTYPE_BOOL:
            return self.random.random() < 0.4
        if kind.cpp_type == Field.CPPTYPE_ENUM:
            return 99 if self.random.random() < 0.03 else self.random.choice(kind.enum_type.values).number
        number = self.random.choice((*NUMBERS, self.revision - self.random.randrange(5)))
        bits = NUMBER_BITS.get(kind.cpp_type, -64)
        return number % 2**bits if bits > 0 else (number + 2 ** (-bits - 1)) % 2**-bits - 2 ** (-bits - 1)

    def fill(self, message, depth=0):
        message.SetInParent()
        for kind in self.random.sample(list(message.DESCRIPTOR.fields), len(message.DESCRIPTOR.fields)):
            gap = 0.05 if kind.number <= 1 or kind.containing_oneof else 0.6
            if self.random.random() < (TABLE_GAPS.get(kind.name, gap) if is_of_tables(kind) else gap) or depth > 5:
                continue
            is_repeated = kind.label == Field.LABEL_REPEATED
            for _ in range(self.random.randrange(4) if is_repeated else 1):
                if kind.message_type is not None:
                    value = getattr(message, kind.name)
                    self.fill(value.add() if is_repeated else value, depth + 1)
                elif is_repeated:
                    getattr(message, kind.name).append(self.pick(kind))
                else:
                    setattr(message, kind.name, self.pick(kind))
        return message

    def add_steps(self, request):
        """Most of these steps are valid, so that later ones meet the rows that earlier ones have written."""
        choose = self.random.choice
        request.mode = choose((STEPS, PREVIEW))
        request.success.add(request_insert={"table": "rows", "value": choose(ROWS)})
        for _ in range(self.random.randrange(12)):
            row_id = choose(("1", PENDING_ID)).encode()
            key, references = b"rows/" + row_id, choose(([], [{"field": choose("abu")}]))
            shown = choose(({}, {"limit": 1}, {"reverse": True}, {"count_only": True}, {"fields": ["a"]}))
            request.success.add(**choose((
                {"request_insert": {"table": "rows", "value": choose(ROWS), "references": references}},
                {"request_update": {"table": "rows", "id": row_id, "set": choose(ROWS), "references": references}},
                {"request_put": {"key": key, "value": choose((*ROWS, "1")).encode(), "ignore_lease": True}},
                {"request_delete_range": {"key": key}},
                {"request_enqueue": {"queue": "tasks", "body": "{}", "references": references}},
                {"request_query": {"table": choose(("rows", "tasks")), **shown}},
                {"request_query": {"table": "rows", "equal": choose(('{"a": 1}', '{"a": null}', '{"u": 2}')), **shown}},
                {"request_query": {"key": choose((key, b"\0")), "range_end": choose((b"", b"\0")), **shown}})))
        if self.random.random() < 0.3:
            self.fill(request.success.add(), 1)
        return request

    def add_calls(self, batch):
        """Most of these calls reach their methods."""
        for path in self.random.choices(MERGEABLE, k=self.random.randrange(1, 8)):
            lines = "".join(f"{name}:{value}\n" for name, value in self.make_metadata(self.random.random() < 0.5))
            batch.calls.add(path=path, request=self.make_request(path).SerializeToString(), metadata=lines,
                            timeout_us=self.random.choice((0, 0, 1, 1000, 2**64 - 1)))
        batch.cancelled.extend(self.random.sample(range(20), self.random.choice((0, 0, 3))))
        return batch

    def make_metadata(self, is_in_session):
        metadata = list(self.root) if self.random.random() < 0.8 else []
        if is_in_session:
            self.sequence += self.random.random() < 0.9
            metadata += [("keel-session", str(self.session)), ("keel-sequence", str(self.sequence)),
                         ("keel-nonce", str(self.random.randrange(2))), ("keel-acknowledged", str(max(self.sequence - 100, 0)))]
        return metadata

    def make_request(self, path):
        request = self.factory.GetPrototype(self.methods[path].input_type)()
        if path == BATCH and self.random.random() < 0.8:
            return self.add_calls(request)
        if path != KEEL_TXN or self.random.random() < 0.25:
            self.fill(request)
            if path == TABLES + "Create" and request.name == "rows":
                request.ClearField("queue")
            return request
        if self.random.random() < 0.3:
            return self.add_steps(request)
        if self.random.random() < 0.6:
            for name in self.random.choices(TABLE_OPERATIONS, k=self.random.choice((1, 1, 2, 3))):
                operation = self.fill(getattr(request.success.add(), name))
                if name == "request_insert" and self.random.random() < 0.7:
                    operation.ClearField("id")
            return request
        # Few random requests have valid counters and TTLs.
        key, value = (self.random.choice(TEXTS).encode() for _ in range(2))
        request.success.add(request_add={"key": b"next", "delta": self.random.choice((1, 1, -1, 99))})
        request.success.add(request_put={"key": key + b"%d" % self.random.randrange(10_000), "value": value, "ttl_ms": self.random.choice((1, 500, 10**7)),
                                         "create_only": len(key) % 2 == 0})
        if self.random.random() < 0.5:
            self.fill(request.success.add(), 1)
        return request

    def start(self, path):
        """Starts a random call, in a session twice, and returns the calls."""
        method = self.methods[path]
        count = self.random.randrange(4) if method.client_streaming else 1
        requests = [self.make_request(path).SerializeToString() for _ in range(count)]
        repeats = self.random.choice((1, 2))
        metadata = [] if path == BATCH else self.make_metadata(repeats == 2)
        compression = self.random.choice((None, None, grpc.Compression.Gzip))
        return [self.random.choice(self.channels).stream_stream(path)(
            iter(requests), CALL_TIMEOUT_S, metadata=metadata, compression=compression) for _ in range(repeats)]

    def call_randomly(self, paths, times):
        """Calls each method so often, and those of keys more often."""
        paths = [path for path in paths for _ in range(times * (20 if path == KEEL_TXN else 8 if ".KV/" in path or path == BATCH else 1))]
        self.random.shuffle(paths)
        for first in range(0, len(paths), 20):
            for path, call in [(path, call) for path in paths[first:first + 20] for call in self.start(path)]:
                with contextlib.suppress(grpc.RpcError):
                    self.successes[path] += bool(next(call, None))
                call.cancel()
            assert [member.name for member in self.cluster.members if not member.is_running()] == [], "members that have ended"

    def enter(self, state):
        self.session = self.call("/keel.api.Session/Open").session
        if state in ("no_space", "corrupt"):
            self.call("/etcdserverpb.Maintenance/Alarm", action=1, alarm=STATES.index(state), memberID=1)
        elif state == "fenced":
            self.call(STANDBY + "Fence", fence=1, target_id=1)
        elif state == "auth":
            self.call("/etcdserverpb.Auth/AuthEnable")
            self.log_in()
            self.session = self.call("/keel.api.Session/Open").session

    def become_standby(self):
        """Requires that nobody has written to the cluster."""
        with Cluster(self.cluster.program, nodes=1) as source:
            wait_for("a put at the source", lambda: source.members[0].put("a", "b"), TIMEOUT_S)
            follower = self.cluster.start_client(program_path("keelctl"), "standby", "follow", "--from", source.members[0].endpoint)
            try:
                wait_for("a complete copy", lambda: (status := self.call(STANDBY + "Status")).is_standby and not status.is_loading, TIMEOUT_S)
            finally:
                end_client(follower, TIMEOUT_S)
        self.session = self.call("/keel.api.Session/Open").session

    def log_in(self):
        self.root = []
        if self.call("/etcdserverpb.Auth/AuthStatus").enabled:
            self.root = [("token", self.call("/etcdserverpb.Auth/Authenticate", name="root", password="root").token)]

    def becomes_plain(self):
        """Undoes what stops writes. Calls that have timed out may still take effect, so this can fail."""
        try:
            self.log_in()
            for alarm in self.call("/etcdserverpb.Maintenance/Alarm").alarms:
                self.call("/etcdserverpb.Maintenance/Alarm", action=2, alarm=alarm.alarm, memberID=alarm.memberID)
            # A standby refuses to lift a fence, so the promotion comes first.
            if self.call(STANDBY + "Status").is_standby:
                self.call(STANDBY + "Promote")
            self.call(STANDBY + "Fence")
            self.call("/etcdserverpb.Auth/AuthDisable")
            self.root = []
            for member in self.call("/etcdserverpb.Cluster/MemberList", linearizable=True).members:
                if not member.name:
                    self.call("/etcdserverpb.Cluster/MemberRemove", ID=member.ID)
            # Each of these puts comes after the random calls that its member still held.
            for at in range(len(self.channels)):
                self.revision = self.call("/etcdserverpb.KV/Put", at, key=b"a").header.revision
            return True
        except grpc.RpcError as error:
            print(f"not plain yet: {error.details()}")
            return False


def fuzz(cluster, rounds):
    with contextlib.ExitStack() as stack:
        fuzzer = Fuzzer(cluster, stack, OPTIONS.seed)
        print(f"seed {OPTIONS.seed}, {len(fuzzer.methods)} methods")
        # These methods could change the state at once, so they come last in a round.
        changing = [path for path in fuzzer.methods if path.endswith(("/AuthEnable", "/AuthDisable", "/Alarm", "/Fence", "/Promote", "/RevokeTokens"))]

        def run_round():
            fuzzer.call_randomly([path for path in fuzzer.methods if path not in changing], 3)
            fuzzer.call_randomly(changing, 3)
            wait_for("the cluster takes writes again", fuzzer.becomes_plain, TIMEOUT_S)

        fuzzer.become_standby()
        run_round()
        fuzzer.call("/etcdserverpb.Auth/UserAdd", name="root", password="root")
        fuzzer.call("/etcdserverpb.Auth/RoleAdd", name="root")
        fuzzer.call("/etcdserverpb.Auth/UserGrantRole", user="root", role="root")
        for number in range(rounds):
            fuzzer.prepare_tables()
            fuzzer.enter(STATES[number % len(STATES)])
            run_round()
            late = cluster.members[1 + number % 2]
            late.kill()
            end = cluster.leader().last_index()
            for _ in range(3):
                wait_for("a large put", lambda: cluster.members[0].put("large", "v" * 1_000_000), TIMEOUT_S)
            if STATES[number % len(STATES)] == "auth":  # after the other rounds, the member rarely needs a snapshot
                wait_for("the others have trimmed their logs", lambda: all(one.has_trimmed(end) for one in cluster.running()), TIMEOUT_S)
            late.start()
            cluster.wait_healthy(timeout_s=TIMEOUT_S)
        # Most states refuse writes, and most random writes are invalid, so a short run may have had no luck yet.
        for path in ("/etcdserverpb.KV/Put", "/etcdserverpb.KV/Txn", "/etcdserverpb.KV/DeleteRange", KEEL_TXN):
            for _ in range(50):
                if not fuzzer.successes[path]:
                    fuzzer.call_randomly([path], 1)
            assert fuzzer.successes[path] > 0, f"a random {path} has succeeded"
        wait_for("a merged call has reached its method", lambda: fuzzer.call_randomly([BATCH], 1)
                 or any(member.metric("keel_merged_calls_total") for member in cluster.members), TIMEOUT_S)
        for member in cluster.members:
            member.kill()
        cluster.start()
        wait_for("the cluster takes writes", fuzzer.becomes_plain, TIMEOUT_S)
        hashes = {fuzzer.call("/etcdserverpb.Maintenance/HashKV", at, revision=fuzzer.revision).hash
                  for at in range(3) if fuzzer.call("/etcdserverpb.KV/Range", at, key=b"a")}
        assert len(hashes) == 1, "the number of different hashes"
        fuzzer.prepare_tables()
        for at, name in itertools.product(range(3), ("rows", "tasks")):
            assert not fuzzer.call(TABLES + "Verify", at, name=name).problems


def test_members_survive_random_requests_in_every_state(cluster):
    fuzz(cluster, len(STATES))


@pytest.mark.soak
def test_members_survive_many_random_requests(cluster):
    fuzz(cluster, 40 * len(STATES))
