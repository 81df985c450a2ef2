"""Members keep to their memory limit whatever clients do, and go on serving the clients that hold little."""

import concurrent.futures
import contextlib
import re

import grpc
import pytest

from tests.support import http2
from tests.support.adaptive_timeout import wait_for
from tests.support.calls import rpc
from tests.support.cluster import STEADY_LEADER, field
from tests.system.faults.calls import KV, MIB, TIMEOUT_S, WATCH, call
from tests.system.faults.costs import LARGE, LONG, Attack, encode_calls, prepare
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
        assert peak_mib < limit_mib


def put_large_values(member, count):
    for number in range(count):
        call(member, KV + "Put", rpc.PutRequest(key=b"data/large/%d" % number, value=LONG))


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
