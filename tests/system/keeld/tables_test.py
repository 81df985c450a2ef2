"""Tests tables and queues on real members, through the JSON gateway. The model in tests/unit/kv covers their rules."""

import base64
import concurrent.futures
import json
import os
import re
import shutil
import threading
import urllib.error
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.system.backup.calls import succeeds
from tests.system.faults.disk_test import SmallDiskCluster

pytestmark = pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER, "--max-txn-ops=1000"])
HOUR_MS = 3_600_000


def post(member, path, **message):
    """Returns the reply, which has the field `error` after a failure."""
    try:
        with urllib.request.urlopen(f"{member.client_url}/v3/keel/{path}", json.dumps(message).encode(), timeout=120) as reply:
            return json.load(reply)
    except urllib.error.HTTPError as error:
        return json.load(error)
    except OSError as error:
        return {"error": str(error)}


def txn(member, *operations):
    return post(member, "txn", success=operations)


def insert(**row):
    return {"request_insert": {"table": "orders", "value": json.dumps(row)}}


def enqueue(body, delay_ms=0):
    return {"request_enqueue": {"queue": "mails", "body": json.dumps(body), "delay_ms": delay_ms}}


def create(member, *fields):
    return post(member, "tables/create", name="orders", indexes=[{"fields": [field]} for field in fields])


def fill(member, thousands):
    for _ in range(thousands):
        assert "error" not in txn(member, *(insert(user=number % 10, total=number) for number in range(1000)))


def count_rows(member, **equal):
    reply = txn(member, {"request_query": {"table": "orders", "equal": json.dumps(equal)}})
    return reply.get("error") or len(reply["responses"][0]["response_query"].get("rows", []))


def verify(member):
    reply = post(member, "tables/verify", name="orders")
    return reply.get("error") or (int(reply.get("rows", 0)), int(reply.get("entries", 0)), reply.get("problems", []))


def claim(member, duration_ms):
    """Returns the task, or None."""
    reply = txn(member, {"request_claim": {"queue": "mails", "duration_ms": duration_ms}})
    return None if "error" in reply else reply["responses"][0]["response_claim"].get("task")


def start_workers(pool, member, count, duration_ms):
    """Returns when all of them wait. Each ends with one task, or with an empty one if its wait fails."""
    def work():
        while post(member, "tables/await", queue="mails", wait_ms=HOUR_MS).get("is_due"):
            if task := claim(member, duration_ms):
                return task
        return {}
    calls = [pool.submit(work) for _ in range(count)]
    started = re.compile(rf'^grpc_server_started_total{{.*"AwaitTask".*}} {count}$', re.MULTILINE)
    wait_for("the workers wait", lambda: started.search(member.fetch("/metrics")[1]))
    return calls


@pytest.mark.cluster(nodes=3)
def test_an_index_is_built_under_writes_and_across_a_failover(cluster):
    leader = cluster.leader()
    member = cluster.others(leader)[0]
    create(leader)
    fill(leader, 20)
    done = threading.Event()

    def change_rows():
        number = 0
        while not done.is_set():
            number = (number + 7919) % 20_000
            txn(member, {"request_update": {"table": "orders", "id": base64.b64encode(b"%020d" % (number + 1)).decode(),
                                            "add": [{"field": "total", "delta": 1}]}})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(change_rows)
        try:
            assert create(leader, "user", "total")["tables"][0]["indexes"][1]["state"] == "BUILDING"
            leader.kill()
            wait_for("the new leader completes the indexes", lambda: count_rows(member, user=3) == 2000 and count_rows(member, total=-1) == 0, 120)
        finally:
            done.set()
        writer.result()
    leader.start()
    for one in cluster.members:
        wait_for(f"the indexes of {one.name} are right", lambda each=one: verify(each) == (20_000, 40_000, []), 120)


def test_waiting_workers_get_a_task_each_without_polling(cluster):
    member = cluster.members[0]
    post(member, "tables/create", name="mails", queue={})
    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        calls = start_workers(pool, member, 20, duration_ms=HOUR_MS)
        before = member.last_index()
        txn(member, enqueue("first"))
        next(concurrent.futures.as_completed(calls))
        assert member.last_index() < before + 10, "one task has woken many workers"
        txn(member, *(enqueue(number) for number in range(18)), enqueue("late", delay_ms=300))
        assert sorted(int(call.result()["number"]) for call in calls) == list(range(1, 21))
    assert post(member, "tables/await", queue="mails", wait_ms=50).keys() == {"header"}
    assert claim(member, HOUR_MS) is None
    assert 'keel_queue_later_tasks{queue="mails"} 20\n' in member.fetch("/metrics")[1]


def test_a_waiting_worker_gets_the_task_of_an_ended_claim_and_does_not_delay_a_stop(cluster):
    member = cluster.members[0]
    post(member, "tables/create", name="mails", queue={"max_attempts": 2})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        calls = start_workers(pool, member, 3, duration_ms=100)
        txn(member, enqueue("never finished"))
        wait_for("it is a dead letter", lambda: 'keel_queue_dead_letters{queue="mails"} 1\n' in member.fetch("/metrics")[1])
        assert member.stop() == 0
        assert sorted(call.result().get("attempts", "") for call in calls) == ["", "1", "2"]


def drain_after_filling(member):
    """Enqueues tasks until they are refused for space. A worker must then get each one, and the cluster take writes again."""
    post(member, "tables/create", name="mails", queue={})
    count = 0
    while "error" not in (reply := txn(member, *(enqueue(os.urandom(20_000).hex()) for _ in range(4)))):
        count += 4
    assert "space exceeded" in reply["error"]
    for _ in range(count):
        task = wait_for("a task is claimed", lambda: claim(member, HOUR_MS), 120)
        assert "error" not in txn(member, {"request_settle": {"queue": "mails", "number": task["number"], "claim": task["claim"]}})
    wait_for("tasks are accepted again", lambda: "error" not in txn(member, enqueue("next")), 120)


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER, "--quota-backend-bytes=8000000"])
def test_workers_drain_a_queue_that_has_filled_the_quota(cluster):
    drain_after_filling(cluster.members[0])


@pytest.mark.cluster(nodes=1, make=SmallDiskCluster)
@pytest.mark.heavy
def test_workers_drain_a_queue_that_has_filled_the_disk(cluster):
    drain_after_filling(cluster.small)


@pytest.mark.parametrize("size_bytes", [5_000, 8_500, 100_000, 1_000_000])
def test_an_update_takes_one_log_entry_however_large_its_row_is(cluster, size_bytes):
    member = cluster.members[0]
    create(member, "total")
    assert "error" not in txn(member, insert(total=0, note="n" * size_bytes))
    before = member.last_index()
    for _ in range(20):
        assert "error" not in txn(member, {"request_update": {"table": "orders", "id": base64.b64encode(b"%020d" % 1).decode(),
                                                              "add": [{"field": "total", "delta": 1}]}})
    assert member.last_index() < before + 25, "the member itself makes only a few entries"


def test_a_crash_in_a_huge_delete_leaves_rows_and_entries_together(cluster):
    member = cluster.members[0]
    create(member, "user", "total")
    fill(member, 30)
    before = member.last_index()
    with cluster.start_client("etcdctl", "del", "orders/", "--prefix", "--command-timeout=120s") as client:
        # The first attempt has too small a budget.
        wait_for("the delete is in the log", lambda: member.last_index() >= before + 2, pause_s=0.01)
        member.kill()
        client.kill()
    cluster.start()
    assert verify(member) in ((0, 0, []), (30_000, 60_000, []))


def test_a_snapshot_in_the_format_of_etcd_brings_the_tables_back(cluster):
    member, path = cluster.members[0], cluster.directory / "saved.db"
    create(member, "user")
    fill(member, 1)
    assert cluster.etcdctl("snapshot", "save", str(path)).returncode == 0
    member.stop()
    shutil.rmtree(member.data_dir)
    succeeds("restore", "--drill", str(path), f"--name={member.name}", f"--data-dir={member.data_dir}", f"--initial-cluster={cluster.initial}",
             "--initial-cluster-token=test")
    cluster.start()
    assert txn(member, insert(user=3))["responses"][0]["response_insert"]["number"] == "1001"
    assert (count_rows(member, user=3), verify(member)) == (101, (1001, 1001, []))


def test_a_large_undo_takes_back_a_unique_value_from_a_newer_row(cluster):
    member = cluster.members[0]
    post(member, "tables/create", name="orders", indexes=[{"fields": ["total"], "unique": True}])
    for first in range(0, 3000, 1000):
        revision = txn(member, *(insert(total=total) for total in range(first, first + 1000)))["header"]["revision"]
    assert cluster.etcdctl("del", "orders/", "--prefix").returncode == 0
    assert "error" not in txn(member, insert(total=7))
    succeeds("undo", "orders/", f"--to={revision}", "--yes", f"--endpoints={member.endpoint}")
    assert verify(member) == (3000, 3000, [])


def test_a_misspelled_definition_is_refused(cluster):
    member = cluster.leader()
    assert "uniqe" in post(member, "tables/create", name="orders", indexes=[{"fields": ["mail"], "uniqe": True}])["error"]
    assert "top-level" in create(member, "address.city")["error"]
