"""The table of costs: the most expensive requests for each method, and the store that makes them so.

costs_test.py limits what they cost, and tests/bench/costs_bench.py measures another user's latency beside them."""

import dataclasses
import functools
import gzip
import json
import struct

from google.protobuf import descriptor_pb2, json_format, message_factory

from tests.support import http2
from tests.support.calls import rpc
from tests.support.cluster import field
from tests.system.faults.calls import KV, call, log_in, parts

KEYS = 20_000
LEASE = 1
LONG = b"data/" + b"x" * 1_400_000
LONG_KEY = LONG[:16_000]  # prepare() raises max-key-bytes for it
LONG_FIELD = field(15, LONG)
FRAME_BYTES = 16_384
HTTP_PATH_OPTION = 50501  # of api/keel/http.proto
JSON_MESSAGES_MAX = 1_000
JSON_BYTES_MAX = 8 << 20  # for each row and user
compress = functools.cache(gzip.compress)
OK, DENIED, WAITS, TOO_MUCH = "OK", "PERMISSION_DENIED", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED"


@dataclasses.dataclass
class Attack:
    about: str
    request: object  # a message, or its bytes
    calls: int = 200
    messages: int = 1  # in each call
    result: str = OK  # of the writer's call; it shows that the request gets as far as it should
    in_session: bool = False
    # Every lookup next to such a key copies it, once LevelDB has moved it to a table (docs/reference/limits.md). These attacks come last,
    # so that the cost of the others does not depend on that moment.
    leaves_long_key: bool = False

    @functools.cached_property
    def encoded(self):
        return self.request if isinstance(self.request, bytes) else self.request.SerializeToString()


def prefix(name):
    return {"key": b"data/%s/" % name, "range_end": b"data/%s0" % name}


def txn(*operations, **fields):
    names = {rpc.RangeRequest: "request_range", rpc.PutRequest: "request_put", rpc.DeleteRangeRequest: "request_delete_range"}
    return rpc.TxnRequest(success=[rpc.RequestOp(**{names[type(each)]: each}) if type(each) in names else each
                                   for each in operations], **fields)


# etcd's messages keep Keel's fields as unknown ones. Field 1000 has the tag c0 3e as a number.
def add(key):
    return rpc.RequestOp.FromString(long_field(1000, field(1, key)))


def put_for_a_moment(key):
    return rpc.PutRequest.FromString(field(1, key) + b"\xc0\x3e\x01")


def nest(operations, width=26):
    """Returns a transaction with any number of operations, at several levels."""
    parts = [txn(*operations[at:at + width]) for at in range(0, len(operations), width)]
    while len(parts) > 1:
        parts = [rpc.TxnRequest(success=[rpc.RequestOp(request_txn=part) for part in parts[at:at + width]])
                 for at in range(0, len(parts), width)]
    return parts[0]


def puts_and_deletes(count):
    return nest([kind(key=b"data/%s%d" % (name, number))
                 for kind, name in ((rpc.DeleteRangeRequest, b"d"), (rpc.PutRequest, b"p")) for number in range(count)])


def long_field(number, data):
    """Encodes a field with a number from 16 to 2047."""
    return bytes([(number << 3 | 2) & 127 | 128, number >> 4]) + field(1, data)[1:]


def merged(path, request):
    """Returns a full BatchRequest."""
    return field(1, field(1, path.encode()) + field(2, request)) * 256


def on_table(kind, name, rest=b""):
    number = {"insert": 1001, "update": 1002, "query": 1003, "enqueue": 1004, "claim": 1005}[kind]
    return rpc.RequestOp.FromString(long_field(number, table(name) + rest))


def query_keys(keys, rest=b""):
    return rpc.RequestOp.FromString(long_field(1003, field(12, keys["key"]) + field(13, keys["range_end"]) + rest))


def steps(mode, *operations):
    return txn(*operations).SerializeToString() + b"\xc0\x3e" + bytes([mode])


def update(name, number, changes):
    return on_table("update", name, field(2, b"%d" % number) + changes)


def table(name, indexes=()):
    """Each index is a sequence of field names. Every request on tables has the name in its first field."""
    return field(1, b"data/" + name) + b"".join(field(2, b"".join(field(1, each.encode()) for each in index)) for index in indexes)


def json_row(**fields):
    return json.dumps(fields, separators=(",", ":")).encode()


def watch(**fields):
    return rpc.WatchRequest(create_request=rpc.WatchCreateRequest(**fields))


def plain(result=OK):
    """Returns the row of a method whose work does not depend on the store."""
    return [Attack("many calls", b"", result=result), Attack("a long unknown field", LONG_FIELD, 1, result=result)]


MANY, GONE, LARGE = prefix(b"many"), prefix(b"gone"), prefix(b"large")
GET_LARGE = rpc.RangeRequest(key=b"data/large/0")
PUT = rpc.PutRequest(key=b"data/written")
BY_VALUE = rpc.RangeRequest(**MANY, sort_target=rpc.RangeRequest.VALUE, sort_order=rpc.RangeRequest.DESCEND)
PUTS_OF_LONG_KEYS = [rpc.PutRequest(key=LONG_KEY + b"%d" % number) for number in range(88)]
COUNT_MANY = rpc.Compare(**MANY, target=1001, result=rpc.Compare.NOT_EQUAL).SerializeToString() + b"\xc8\x3e\xff\xff\x7f"
LEASE_ID = b"\x08\x01"
TABLES = "/keel.api.Tables/"
TABLE_ROWS = 4_000
EIGHT_INDEXES = ("abc", "acb", "bac", "bca", "cab", "cba", "ab", "ba")
SMALL_ROW, LONG_ROW = json_row(a=1, b=2, c=3), json_row(**dict.fromkeys("abc", "x" * 310))
# An update parses each level of this row again.
DEEP_ROW = b'{"a":1,"o":' * 8 + json_row(list=[0] * 300_000) + b"}" * 8
STEPS, PREVIEW = 1, 2
STEPS_MAX = 2_000
# These are fields of a query.
BY_A, LIMIT_1, COUNT_ONLY, ONLY_FIELD_A = field(3, b"a"), b"\x48\x01", b"\x80\x01\x01", field(15, b"a")
NEW_ROW, ADD_TO_C = on_table("insert", b"new", field(2, SMALL_ROW)), field(7, field(1, b"c") + b"\x10\x01")
# The operations of each list are repeated until they fill a transaction. A preview and a commit each run them after a put.
COSTLY_STEPS = {
    "inserts, each with a count": ([NEW_ROW, on_table("query", b"new", BY_A + COUNT_ONLY)], TOO_MUCH),
    "updates of long index entries, each with a query": ([update(b"long", 0, ADD_TO_C), on_table("query", b"long", BY_A + LIMIT_1)], OK),
    "updates of a large row": ([update(b"deep", 0, field(4, b"{}"))], TOO_MUCH),
    "copies of a large value": ([rpc.PutRequest(key=b"data/large/1", ignore_value=True)], TOO_MUCH),
    "puts and deletes of one key": ([PUT, rpc.DeleteRangeRequest(key=PUT.key)], OK),
    "one field of large rows": ([on_table("query", b"deep", ONLY_FIELD_A)], TOO_MUCH),
    "queries of deleted keys": ([query_keys(GONE)], OK)}
QUERY_COUNT = query_keys(MANY, COUNT_ONLY)
STEP_TXNS = [
    *(Attack(f"{name} of {about}", steps(mode, PUT, *operations * ((STEPS_MAX - 1) // len(operations))), 1, result=result)
      for about, (operations, result) in COSTLY_STEPS.items() for name, mode in (("a preview", PREVIEW), ("a commit", STEPS))),
    # Only a commit can count without reading the keys.
    Attack("a preview of counts of many keys", steps(PREVIEW, PUT, *[QUERY_COUNT] * (STEPS_MAX - 1)), 1, result=TOO_MUCH),
    Attack("a commit of counts of many keys", steps(STEPS, PUT, *[QUERY_COUNT] * (STEPS_MAX - 1)), 1),
    # Without a write there is no budget. The reply must not keep the memory of the fields that it leaves out.
    Attack("only one field of a long row", steps(PREVIEW, *[query_keys(prefix(b"text"), ONLY_FIELD_A)] * 250), 1),
    Attack("only counts of many keys", steps(PREVIEW, *[QUERY_COUNT] * STEPS_MAX), 2),
    Attack("only queries of deleted keys", steps(PREVIEW, *[query_keys(GONE)] * STEPS_MAX), 2),
    Attack("many previews of many inserts", steps(PREVIEW, *[NEW_ROW] * 500, on_table("query", b"new", BY_A + LIMIT_1)), 20)]
TABLE_TXNS = [
    Attack("many inserts into eight indexes", nest([on_table("insert", b"new", field(2, SMALL_ROW))] * 4_000), 1),
    Attack("inserts with long index entries", nest([on_table("insert", b"new", field(2, LONG_ROW))] * 800), 1),
    Attack("updates of long index entries", nest([update(b"long", number, ADD_TO_C) for number in range(500)]), 1),
    Attack("updates of a large row", txn(*[update(b"deep", 0, field(4, b"{}"))] * 128), 2, result=TOO_MUCH),
    Attack("an update of nested objects", txn(update(b"deep", 0, field(4, DEEP_ROW) + field(5, DEEP_ROW.replace(b"[0", b"[1")))), 1,
           result=TOO_MUCH),
    Attack("an update of many fields", txn(update(b"deep", 0, b"".join(field(7, field(1, b"%d" % number)) for number in range(100_000)))),
           1, result="INVALID_ARGUMENT"),
    Attack("queries of many rows", txn(*[on_table("query", b"rows", BY_A)] * 16), 1),
    Attack("queries of large rows", txn(*[on_table("query", b"deep", BY_A)] * 128), 1, result=TOO_MUCH),
    Attack("a large task, for a moment", txn(on_table("claim", b"heavy", b"\x10\x01")), 10, in_session=True),
    Attack("many claims that pass each other", nest([on_table("claim", b"tasks", b"\x10\x01")] * TABLE_ROWS), 1, result=TOO_MUCH),
    Attack("many tasks", nest([on_table("enqueue", b"unread", field(2, b"0"))] * 8_000), 1)]
ROOT_ONLY = {
    "etcdserverpb.KV": "Compact",
    "etcdserverpb.Cluster": "MemberAdd MemberRemove MemberUpdate MemberPromote",
    "etcdserverpb.Maintenance": "Defragment Hash HashKV Snapshot MoveLeader Downgrade",
    "etcdserverpb.Auth": "AuthEnable AuthDisable UserAdd UserGet UserList UserDelete UserChangePassword UserGrantRole UserRevokeRole "
                         "RoleAdd RoleGet RoleList RoleDelete RoleGrantPermission RoleRevokePermission",
    "keel.api.Setup": "Certify CreateToken ListTokens RevokeToken SaveCa",
    "keel.api.Admin": "ListSettings SetSetting ResetSetting Upgrade GetClusterToken RevokeTokens PurgeHistory PurgeMember",
    "keel.api.Standby": "Status Copy Promote Fence ReleaseLeases",
    "keel.api.History": "Keep",
    "keel.api.Console": "ListSlowRequests ListArchive",
}
TABLE = {
    **{f"/{service}/{name}": plain(DENIED) for service, names in ROOT_ONLY.items() for name in names.split()},
    **{path: plain() for path in (
        "/etcdserverpb.Cluster/MemberList", "/etcdserverpb.Maintenance/Status", "/etcdserverpb.Maintenance/Alarm",
        "/etcdserverpb.Auth/AuthStatus", "/keel.api.Session/Open", "/grpc.health.v1.Health/Check")},
    **{f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo": [
        Attack("a file with its imports", field(4, b"keel.api.Console"), calls=5, messages=200)] for version in ("v1", "v1alpha")},
    **{f"/keel.api.Setup/{name}": plain("FAILED_PRECONDITION") for name in ("GetCa", "Join")},
    "/grpc.health.v1.Health/Watch": [Attack("a long name", field(1, LONG), 3)],
    "/keel.api.Metrics/Get": [Attack("all metrics", b"", 20)],
    "/keel.api.Console/GetCluster": [Attack("all samples", b"\x08\xff\x7f", 20)],
    "/keel.api.Session/Close": [Attack("an unknown session", b"\x08\x01")],
    "/keel.api.History/Changes": [Attack("large values", field(1, LARGE["key"]) + field(2, LARGE["range_end"])),
                                  Attack("many keys", field(1, GONE["key"]) + field(2, GONE["range_end"]), 3)],
    "/keel.api.History/ListKept": [Attack("all prefixes", b"", 20)],
    "/keel.api.History/RevisionAt": [Attack("a far time", b"\x08" + b"\xff" * 8 + b"\x7f")],
    "/etcdserverpb.Auth/Authenticate": [Attack("a long password", field(1, b"other") + field(2, LONG), 1, result="INVALID_ARGUMENT")],
    KV + "Range": [Attack("a large value", GET_LARGE, 1_000), Attack("large values", rpc.RangeRequest(**LARGE), 1_000),
                   Attack("sorted by value", BY_VALUE, 3), Attack("deleted keys", rpc.RangeRequest(**GONE), 5)],
    "/keel.api.Batch/Calls": [Attack("gets of a large value", merged(KV + "Range", GET_LARGE.SerializeToString()), 4),
                              Attack("calls that are returned", merged("", b""), 10, messages=60)],
    KV + "RangeStream": [Attack("large values", rpc.RangeRequest(**LARGE), 1_000)],
    KV + "Put": [Attack("a lease with many keys", rpc.PutRequest(key=b"data/written", lease=LEASE), 1_000),
                 Attack("copies a large value", rpc.PutRequest(key=b"data/large/1", ignore_value=True, prev_kv=True), 10)],
    KV + "DeleteRange": [Attack("deleted keys", rpc.DeleteRangeRequest(**GONE), 3),
                         Attack("rows with eight indexes", rpc.DeleteRangeRequest(**prefix(b"deleted")), 3)],
    KV + "Txn": [Attack("gets of a large value", txn(*[GET_LARGE] * 4), 1_000),
                 Attack("a huge reply", txn(*[rpc.RangeRequest(**LARGE)] * 128), 1, result=TOO_MUCH),
                 Attack("counts in a session", txn(*[rpc.RangeRequest(**MANY, count_only=True)] * 128), 5, in_session=True),
                 Attack("a write with a huge reply", txn(PUT, *[rpc.RangeRequest(**LARGE)] * 127), 2, result=TOO_MUCH),
                 Attack("many puts and deletes", puts_and_deletes(8_000), 2),
                 Attack("many empty ranges", nest([PUT, *[rpc.RangeRequest(key=b"data/a", range_end=b"data/b")] * 4_800]), 2),
                 Attack("a write that sorts", txn(PUT, BY_VALUE), 2)],
    "/etcdserverpb.Watch/Watch": [Attack("many watchers of one key", watch(key=b"data/watched"), calls=5, messages=5_000),
                                  Attack("a long key", watch(key=LONG), 3),
                                  Attack("large events", watch(**LARGE, start_revision=1, prev_kv=True), 5),
                                  Attack("a large event on many streams", watch(key=b"data/large/0", start_revision=1), 100)],
    "/etcdserverpb.Lease/LeaseGrant": [Attack("many leases", rpc.LeaseGrantRequest(TTL=1_000_000), 1_000)],
    "/etcdserverpb.Lease/LeaseRevoke": [Attack("an unknown lease", b"\x08\x02", result="NOT_FOUND")],
    "/etcdserverpb.Lease/LeaseKeepAlive": [Attack("a lease with many keys", LEASE_ID, calls=5, messages=500)],
    "/etcdserverpb.Lease/LeaseTimeToLive": [Attack("a lease with many keys", LEASE_ID + b"\x10\x01", 1_000)],
    "/etcdserverpb.Lease/LeaseLeases": [Attack("all leases", b"", 20)],
    "/v3lockpb.Lock/Lock": [Attack("a long queue", field(1, b"data/many"), 5, result=WAITS),
                            Attack("a long name", field(1, LONG_KEY), 3, leaves_long_key=True),
                            Attack("too long a name", field(1, LONG[:400_000]), 3, result="UNKNOWN")],
    "/v3lockpb.Lock/Unlock": [Attack("a long key", field(1, LONG), 1)],
    "/v3electionpb.Election/Campaign": [Attack("a long value", field(1, b"data/many") + field(3, LONG), 3, result=WAITS)],
    "/v3electionpb.Election/Proclaim": [Attack("a long key", field(1, field(2, LONG_KEY)), 1),
                                        Attack("too long a key", field(1, field(2, LONG[:700_000])), 1, result="UNKNOWN")],
    "/v3electionpb.Election/Resign": [Attack("a long key", field(1, field(2, LONG[:700_000])), 1)],
    "/v3electionpb.Election/Leader": [Attack("a long queue", field(1, b"data/many"), 5)],
    "/v3electionpb.Election/Observe": [Attack("a long queue", field(1, b"data/many"), 5),
                                       Attack("a long name", field(1, LONG), 10, result=WAITS)],
    "/keel.api.KV/Txn": [Attack("many counters", nest([add(b"data/c%d" % number) for number in range(8_000)]), 1),
                         Attack("many keys that expire", nest([put_for_a_moment(b"data/t%d" % number) for number in range(8_000)]), 1),
                         Attack("a write that counts", txn(PUT, compare=[rpc.Compare.FromString(COUNT_MANY)] * 128), 1, result=TOO_MUCH),
                         Attack("a counter and many long keys", txn(add(b"data/n"), *PUTS_OF_LONG_KEYS), 1, leaves_long_key=True),
                         *TABLE_TXNS, *STEP_TXNS],
    "/keel.api.Releases/Describe": [Attack("a config of many keys", field(1, MANY["key"]), 5),
                                    Attack("many reports", field(1, b"data/config/"), 5),
                                    Attack("too large a config", field(1, LARGE["key"]), 5, result="FAILED_PRECONDITION")],
    "/keel.api.Releases/TakeStep": [Attack("a release of many keys", field(1, MANY["key"]) + b"\x10\x03" + field(5, field(1, b"new"))
                                           + field(10, b"\x08\x01"), 3, result="FAILED_PRECONDITION")],
    TABLES + "Create": [Attack("eight indexes over many rows", table(b"plain", EIGHT_INDEXES)),
                        Attack("too many indexes", table(b"refused", [[str(number)] for number in range(100_000)]), 3, result="INVALID_ARGUMENT")],
    TABLES + "Drop": [Attack("eight indexes over many rows", table(b"dropped"))],
    TABLES + "List": [Attack("many long definitions", b"", 10)],
    TABLES + "Verify": [Attack("many rows", table(b"rows"), 5), Attack("large rows", table(b"deep"), 1)],
    TABLES + "AwaitTask": [Attack("many workers that wait", table(b"idle") + b"\x10\xff\xff\x7f", 1_000, result=WAITS),
                           Attack("many due tasks", table(b"tasks") + b"\x10\xff\xff\x7f", 1_000)],
}
ROWS = sorted(((path, attack) for path, attacks in TABLE.items() for attack in attacks), key=lambda row: row[1].leaves_long_key)


def prepare_tables(member):
    for name in (b"new", b"long", b"deep", b"deleted", b"dropped"):
        call(member, TABLES + "Create", table(name, EIGHT_INDEXES))
    call(member, TABLES + "Create", table(b"rows", ["a"]))
    for name in (b"tasks", b"unread", b"idle", b"heavy"):
        call(member, TABLES + "Create", table(name) + field(3, b"\x08\xff\x7f"))  # with many attempts
    for number in range(880):
        call(member, TABLES + "Create", table(b"empty/%d" % number, [[letter * 128 for letter in index] for index in EIGHT_INDEXES]))
    contents = {**dict.fromkeys((b"plain", b"deleted", b"dropped"), (SMALL_ROW, 2_000, 125)), b"rows": (SMALL_ROW, TABLE_ROWS, 125),
                b"long": (json_row(a="x" * 310, b="x" * 310), 500, 125), b"deep": (DEEP_ROW, 4, 1),
                b"text": (json_row(a=1, text="x" * 1_000_000), 1, 1)}
    for name, (value, count, batch) in contents.items():
        for first in range(0, count, batch):
            call(member, KV + "Txn", txn(*(rpc.PutRequest(key=b"data/%s/%d" % (name, number), value=value)
                                           for number in range(first, first + batch))))
    call(member, "/keel.api.KV/Txn", nest([on_table("enqueue", b"tasks", field(2, b"0"))] * TABLE_ROWS))
    call(member, "/keel.api.KV/Txn", txn(on_table("enqueue", b"heavy", field(2, DEEP_ROW))))


def prepare_release(member):
    """Each report is newer than the release, and fits none of its many targets."""
    targets = [{"percent": 100, "labels": {"a": str(number)}} for number in range(1_500)]
    call(member, KV + "Put", rpc.PutRequest(key=b"__keel/releases/data/config/", value=json_row(targets=targets)))
    for first in range(0, 2_000, 125):
        call(member, KV + "Txn", txn(*(rpc.PutRequest(key=b"__keel/instances/data/config/@%d" % number, value=json_row(prefix="data/config/"))
                                       for number in range(first, first + 125))))


def prepare(cluster):
    """Fills the store and enables auth. Returns the metadata of each user. Only `other` may use the keys below other/."""
    member = cluster.leader()
    call(member, "/keel.api.Admin/SetSetting", field(1, b"max-key-bytes") + field(2, b"16KiB"))
    call(member, "/etcdserverpb.Lease/LeaseGrant", rpc.LeaseGrantRequest(ID=LEASE, TTL=1_000_000))
    for first in range(0, KEYS, 125):
        for name, lease in ((b"many", LEASE), (b"gone", 0)):
            call(member, KV + "Txn", txn(*(rpc.PutRequest(key=b"data/%s/%d" % (name, number), lease=lease)
                                           for number in range(first, first + 125))))
    call(member, KV + "DeleteRange", rpc.DeleteRangeRequest(**GONE))
    for number in range(8):
        call(member, KV + "Put", rpc.PutRequest(key=b"data/large/%d" % number, value=LONG))
    prepare_tables(member)
    prepare_release(member)
    commands = ["user add root:root", "user grant-role root root"]
    for user, permission in (("reader", "read data/"), ("writer", "readwrite data/"), ("other", "readwrite other/")):
        commands += [f"user add {user}:{user}", f"role add {user}", f"user grant-role {user} {user}",
                     f"role grant-permission {user} {permission} --prefix"]
    commands += [f"role grant-permission writer readwrite __keel/{family}/data/ --prefix"
                 for family in ("releases", "candidates", "instances", "tables/defined")]
    for command in (*commands, "auth enable"):
        assert cluster.etcdctl(*command.split()).returncode == 0, command
    return {"nobody": [], **{user: log_in(member, user) for user in ("reader", "writer", "other")}}


def encode_calls(path, attack, metadata, calls, session=None):
    """Returns the frames of so many calls on a new connection. Long requests are compressed."""
    message = attack.encoded
    is_packed = len(message) > FRAME_BYTES
    message = compress(message) if is_packed else message
    body = (bytes([is_packed]) + struct.pack(">I", len(message)) + message) * attack.messages
    metadata = [*metadata, *[("grpc-encoding", "gzip")] * is_packed]
    common = http2.request_head(path) + b"".join(http2.literal(name.encode(), text.encode()) for name, text in metadata)
    frames = []
    for number in range(calls):
        head = common
        if session:
            head += http2.literal(b"keel-session", b"%d" % session) + http2.literal(b"keel-sequence", b"%d" % (number + 1))
            head += http2.literal(b"keel-nonce", b"7")
        frames.append(http2.frame(http2.HEADERS, http2.END_HEADERS, 2 * number + 1, head))
        frames += [http2.frame(http2.DATA, 0, 2 * number + 1, body[at:at + FRAME_BYTES]) for at in range(0, len(body), FRAME_BYTES)]
        if not path.endswith("Watch/Watch"):
            frames.append(http2.frame(http2.DATA, http2.END_STREAM, 2 * number + 1))
    return b"".join(frames)


def encode_json_calls(path, body, calls, login):
    """Parsing JSON takes time in proportion to its size, so the limits hold for a limited size."""
    return http2.json_calls(path, body, min(calls, max(1, JSON_BYTES_MAX // len(body))), login)


def encode_connect_calls(method, path, attack, login):
    """Nothing is compressed, so the limits hold for a limited size, as for JSON."""
    body, kind = attack.encoded, "application/proto"
    method.CopyToProto(described := descriptor_pb2.MethodDescriptorProto())
    if described.client_streaming or described.server_streaming:
        body, kind = (struct.pack(">BI", 0, len(body)) + body) * min(attack.messages, JSON_MESSAGES_MAX), "application/connect+proto"
    body = body or b"\xf8\x7f\0"  # an unknown field, so that a frame of data ends the request
    calls = min(attack.calls, max(1, JSON_BYTES_MAX // len(body)))
    return http2.json_calls(path, body, calls, [*login, ("content-type", kind)], prefix="")


def to_json(method, attack):
    """Returns the path and the body of the attack for the JSON gateway, or None if that does not serve the method."""
    if not (paths := parts(method.GetOptions().SerializeToString(), HTTP_PATH_OPTION)):
        return None
    request = message_factory.MessageFactory().GetPrototype(method.input_type).FromString(attack.encoded)
    fields = {"unknown": LONG.decode()} if attack.request is LONG_FIELD else json_format.MessageToDict(request)
    return paths[0].decode(), json.dumps(fields).encode() * min(attack.messages, JSON_MESSAGES_MAX)


def open_session(member, attack, metadata):
    """Returns the id of a new session if the attack needs one, and the user can have one."""
    if not attack.in_session or not metadata:
        return None
    return next(part.data for part in rpc.AuthEnableResponse.FromString(call(member, "/keel.api.Session/Open", b"", metadata))
                .UnknownFields() if part.field_number == 2)
