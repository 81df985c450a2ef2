"""Makes every sync of real members slow, and checks leases and reads. The library for that does not work with sanitizers."""

import concurrent.futures
import json
import struct
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CALL_TIMEOUT_S, STEADY_LEADER
from tests.support.settings import program_path

SLOW_SYNC_AT, SLOWED_SYNCS_AT = 8, 64  # in ShimControl (jepsen/shim/control.h)
TTL_S = 10
RENEWED, FORGOTTEN = 1, 2  # the ids of two leases

pytestmark = pytest.mark.cluster(nodes=3, starts=False)


def control_of(member):
    return member.data_dir.with_suffix(".control")


def post(member, path, **request):
    with urllib.request.urlopen(f"{member.client_url}/v3/{path}", json.dumps(request).encode(), CALL_TIMEOUT_S) as reply:
        return json.load(reply)


def start_with_slow_disks(cluster, sync_s):
    """The renewed lease is the older one, so without its renewals it would expire first."""
    for member in cluster.members:
        control_of(member).write_bytes(bytes(4096))
        member.runner = ["env", f"LD_PRELOAD={program_path('libkeel-chaos.so')}", f"CHAOS_DATA={member.data_dir}",
                         f"CHAOS_CONTROL={control_of(member)}"]
    cluster.start(STEADY_LEADER)
    leader = cluster.leader()
    assert leader.put("order", "paid")
    for lease in (RENEWED, FORGOTTEN):
        post(leader, "lease/grant", ID=lease, TTL=TTL_S)
    for member in cluster.members:
        member.await_values({"order": "paid"})
    for member in cluster.members:
        with open(control_of(member), "r+b") as control:
            control.seek(SLOW_SYNC_AT)
            control.write(struct.pack("Q", sync_s * 1_000_000))
    return leader


def count_slow_syncs(member):
    return struct.unpack_from("Q", control_of(member).read_bytes(), SLOWED_SYNCS_AT)[0]


def renew_through_every_member(cluster):
    for member in cluster.members:
        assert post(member, "lease/keepalive", ID=RENEWED)["result"].get("TTL") == str(TTL_S), member.name


def repeat_until(what, condition, step):
    """Unlike in the condition of `wait_for`, no failure of the step is tried again."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(wait_for, what, condition, 120)
        while not concurrent.futures.wait([waiting], timeout=0.2).done:
            step()
        waiting.result()
    step()


def test_a_renewed_lease_survives_while_every_sync_takes_seconds(cluster):
    def step():
        leader.put("load", "x", timeout_s=0.2)
        renew_through_every_member(cluster)

    leader = start_with_slow_disks(cluster, sync_s=7)
    repeat_until("the other lease is revoked", lambda: post(leader, "lease/leases")["leases"] == [{"ID": str(RENEWED)}], step)
    assert all(count_slow_syncs(member) > 1 for member in cluster.members)


def test_reads_and_renewals_are_answered_while_no_sync_ends(cluster):
    def step():
        assert not leader.put("order", "sent", timeout_s=0.2)
        renew_through_every_member(cluster)
        for member in cluster.members:
            assert member.has("order", "paid"), member.name

    def is_overdue():
        return int(post(leader, "lease/timetolive", ID=FORGOTTEN).get("TTL", 0)) <= 0

    leader = start_with_slow_disks(cluster, sync_s=1_000)
    repeat_until("the time of the other lease is over", is_overdue, step)
    assert all(map(count_slow_syncs, cluster.members))
