"""Tests real members near the limits of their machine, --max-request-bytes, --max-key-bytes and --quota-backend-bytes."""

import base64
import json
import random
import re
import urllib.error
import urllib.request

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, rpc
from tests.support.cluster import STEADY_LEADER, field

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])
TIMEOUT_S = 60
MIB = 1 << 20
QUOTA_BYTES = 8 * MIB
CHOOSE = random.Random(1)


def random_text(size_bytes):
    return base64.b64encode(CHOOSE.randbytes(size_bytes * 3 // 4)).decode()


def put(client, key, value):
    """Repeats the put until it succeeds, because an election or an alarm may refuse it for a while."""
    wait_for("a put succeeds", lambda: client.tries(key, value, TIMEOUT_S), TIMEOUT_S)


@pytest.mark.cluster(extra=(f"--max-request-bytes={16 * MIB}",))
def test_a_put_of_15_mib_reaches_all_members(cluster):
    """A follower forwards the put. The other follower is down and gets it later."""
    value = random_text(15 * MIB)
    follower, late = cluster.others(cluster.leader())
    late.kill()
    with Client([follower]) as client:
        put(client, "large", value)
    late.start()
    cluster.wait_healthy()
    for member in cluster.members:
        with Client([member], TIMEOUT_S) as client:
            assert client.get("large") == value, f"{member.name} has the value"


@pytest.mark.cluster(nodes=1, extra=(f"--quota-backend-bytes={QUOTA_BYTES}",))
def test_overwriting_one_key_does_not_fill_the_quota(cluster):
    """Each round writes twice the quota. The member must free the space without an operator."""
    member = cluster.members[0]
    with Client([member], TIMEOUT_S) as client:
        for _ in range(8):
            for _ in range(64):
                value = random_text(QUOTA_BYTES // 32)
                put(client, "key", value)
            wait_for("the size is within the quota", lambda: client.status(TIMEOUT_S).dbSize <= QUOTA_BYTES, TIMEOUT_S)
        assert client.get("key") == value, "the key has its last value"
    wait_for("the files of the store are small", lambda: sum(
        file.stat().st_size for file in member.data_dir.rglob("*.ldb")) <= 2 * QUOTA_BYTES, TIMEOUT_S)
    assert "event=quota_reached" in member.log()
    assert member.metric("keel_forced_compactions_total", 30) > 0, "a metric counts the compactions"


@pytest.mark.cluster(nodes=1, extra=(f"--quota-backend-bytes={12 * MIB}", f"--max-request-bytes={16 * MIB}", "--max-txn-ops=10000"))
def test_a_crash_does_not_clear_the_alarm_of_a_member_at_its_quota(cluster):
    """The small keys delay the collector, which measures the values again after a start."""
    member, = cluster.members
    for first in range(0, 200_000, 10_000):
        puts = (field(2, field(2, field(1, b"%d" % number))) for number in range(first, first + 10_000))
        member.call("/etcdserverpb.KV/Txn", b"".join(puts))
    member.stop()
    cluster.start()
    with Client([member], TIMEOUT_S) as client:
        put(client, "large", random_text(13 * MIB))
    wait_for("the alarm is raised", lambda: "NOSPACE" in member.fetch("/health")[1], TIMEOUT_S, pause_s=0.01)
    member.kill()
    before = len(member.log())
    member.start()
    wait_for("the member compacts under the alarm", lambda: "event=quota_reached" in member.log()[before:], TIMEOUT_S)
    assert "event=quota_alarm_cleared" not in member.log()


def writes_of(key):
    """Returns the path and the JSON of each kind of request that writes a key as long as `key`."""
    def encode(data):
        return base64.b64encode(data).decode()
    plain, name = {"key": encode(key)}, {"name": encode(key[:-len("/1")]), "lease": 1}
    row = {"table": "t", "id": encode(key[len("t/"):]), "value": "{}"}
    return [("election/proclaim", {"leader": {"key": encode(key.upper()), "lease": 1}}),
            ("keel/txn", {"success": [{"request_add": {**plain, "delta": 1}}]}),
            ("kv/put", plain),
            ("keel/txn", {"success": [{"request_insert": row}]}),
            ("keel/txn", {"success": [{"request_update": {"table": "t", "id": row["id"]}}]}),
            ("auth/role/add", {"name": key.decode()}),
            ("auth/user/add", {"name": key.decode(), "options": {"no_password": True}}),
            ("kv/txn", {"success": [{"request_put": plain}]}),
            ("kv/txn", {"success": [{"request_txn": {"failure": [{"request_put": plain}]}}]}),
            ("lock/lock", name),
            ("election/campaign", name)]


@pytest.mark.cluster(nodes=1)
def test_no_request_writes_a_key_above_4_kib(cluster):
    def post(path, request):
        urllib.request.urlopen(f"{cluster.members[0].client_url}/v3/{path}", json.dumps(request).encode(), TIMEOUT_S).close()
    post("lease/grant", {"ID": 1, "TTL": 3600})
    cluster.members[0].call("/keel.api.Tables/Create", field(1, b"t"))
    for write in writes_of(b"k" * 4_097):
        with pytest.raises(urllib.error.HTTPError) as refused:
            post(*write)
        assert json.load(refused.value)["message"] == (
            "etcdserver: key is too long: it has 4097 bytes, and the limit is 4096: shorten it, or raise the setting max-key-bytes")
    for write in writes_of(b"k" * 4_096):
        post(*write)


@pytest.mark.cluster(nodes=2, starts=False)
def test_a_member_applies_reads_and_deletes_keys_above_a_lowered_limit(cluster):
    (lenient, strict), key = cluster.members, "k" * 20_000
    lenient.start(max_key_bytes=len(key))
    strict.start()
    cluster.wait_healthy()
    with Client([lenient]) as writer, Client([strict]) as client:
        wait_for("the flag holds on the other member", lambda: strict.put(key, "old"))
        strict.call("/keel.api.Admin/ResetSetting", field(1, b"max-key-bytes"))
        with pytest.raises(grpc.RpcError, match="key is too long") as refused:
            client.put(key, "new")
        assert refused.value.code() == grpc.StatusCode.INVALID_ARGUMENT
        assert client.get(key) == "old"
        delete = rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=key.encode()))
        client.kv.Txn(rpc.TxnRequest(compare=[rpc.Compare(key=key.encode(), version=1)], success=[delete]), timeout=TIMEOUT_S)
        assert writer.get(key) is None


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_member_logs_the_limits_of_its_machine(cluster):
    member = cluster.members[0]
    member.runner = ["prlimit", "--nofile=1024:2404"]
    cluster.start(client_threads=1)
    line = wait_for("the line in the log", lambda: re.search(r"event=limits (.*)\n", member.log()))[1]
    limits = {name: int(number) for name, number in re.findall(r"(\w+)=(\d+)", line)}
    assert (limits["files"], limits["open_sstables"], limits["open_value_files"]) == (2404, 200, 100)
    assert limits["key_cache_bytes"] == limits["memory_bytes"] // 8
