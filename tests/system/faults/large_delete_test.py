"""Tests a delete of a million keys, which a member applies in steps."""

import concurrent.futures
import pathlib

import pytest

from tests.bench.data_side import run_client
from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, rpc
from tests.support.cluster import STEADY_LEADER
from tests.support.settings import program_path

KEYS = 1_000_000
ALL_KEYS = {"key": b"\0", "range_end": b"\0"}
# Applied at once, the delete takes more than 300 MiB.
MORE_MEMORY_MAX = 128 << 20
# The member first tries the delete with two small budgets (server/api/limits/write_budget.h). These entries change nothing.
ENTRIES = 3

pytestmark = [pytest.mark.heavy, pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER, "--max-txn-ops=1000"])]


def count_keys(client):
    return client.kv.Range(rpc.RangeRequest(**ALL_KEYS, count_only=True, serializable=True), timeout=60).count


@pytest.fixture
def member(cluster):
    one, = cluster.members
    run_client(program_path("data-load"), one.client_url, mode="put", order="sorted", keys=KEYS, count=KEYS, batch=1000,
               value_bytes=16, connections=1, in_flight=4, seconds=600)
    return one


def begin_delete(client):
    """Returns the call as soon as the member has begun to apply it."""
    before = client.status().raftIndex
    call = client.kv.DeleteRange.future(rpc.DeleteRangeRequest(**ALL_KEYS), timeout=600)
    wait_for("the delete is committed", lambda: client.status().raftIndex >= before + ENTRIES)
    return call


def test_it_takes_little_memory_and_the_member_answers_meanwhile(member):
    with Client([member]) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        pathlib.Path(f"/proc/{member.process.pid}/clear_refs").write_text("5", encoding="ascii")
        before, index = member.memory_bytes(), client.status().raftIndex
        call = begin_delete(client)
        readiness = pool.submit(member.fetch, "/readyz")
        counts = []
        while not call.done():
            assert member.fetch("/livez")[0] == 200
            counts.append(count_keys(client))
        assert call.result().deleted == KEYS and readiness.result()[0] == 200
        assert client.status().raftIndex == index + ENTRIES
        assert counts[0] == KEYS, "a probe has waited for the end of the delete"
        assert set(counts) <= {KEYS, 0}, "a reader has seen a part of the delete"
        assert member.memory_bytes("VmHWM") - before < MORE_MEMORY_MAX


def test_a_member_that_is_killed_in_the_middle_applies_all_of_it_once(cluster, member):
    with Client([member]) as client:
        revision = client.status().header.revision
        call = begin_delete(client)
        for _ in range(3):
            client.status()  # each reply follows a further step
        member.kill()
        assert call.exception() is not None, "the delete has ended before the crash"
    cluster.start()
    with Client([member]) as client:
        wait_for("the delete is applied", lambda: count_keys(client) == 0, 120)
        assert client.status().header.revision == revision + 1
        assert client.kv.Range(rpc.RangeRequest(**ALL_KEYS, count_only=True, revision=revision), timeout=60).count == KEYS
