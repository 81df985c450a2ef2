"""Tests in which a member executes requests, and their replies never arrive.

The order of their events is fixed, so they always find the planted bugs."""

import contextlib

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import program_path
from tests.system.clients.abilities import LONG_TTL_S, step
from tests.system.clients.direct import LossyCluster
from tests.system.clients.drivers import (
    CallError,
    await_reply,
    fails,
    for_each,
    open_clients,
)

pytestmark = pytest.mark.cluster(make=LossyCluster)


def test_a_write_whose_reply_is_lost_takes_effect_once(cluster, all_drivers):
    def send_writes(driver):
        put, txn, add, transact = (f"{driver.name}/{op}" for op in ("put", "txn", "add", "transact"))
        is_new = {"key": txn, "target": "version", "is": "=", "to": 0}
        writes = {put: ("put", {"key": put, "value": "v"}), txn: ("txn", {"if_": [is_new], "then": [step("put", txn, "v")]})}
        if driver.is_complete:
            writes.update({add: ("add", {"key": add, "delta": 1}), transact: ("transact", {"steps": [step("put", transact, "v")]})})
        futures = {key: clients[driver].send(op, **request) for key, (op, request) in writes.items()}
        wait_for("the writes are executed", lambda: all(map(cluster.gateway.find, writes)))
        return futures

    def check_writes(driver):
        for key, future in sent[driver.name].items():
            reply, kv = await_reply(future), cluster.gateway.find(key)
            assert int(kv["version"]) == 1, f"executions of {key}"
            first = {"revision": int(kv["mod_revision"]), "succeeded": True, "value": 1, "runs": 1}
            assert {**first, **reply, "results": None} == {**first, "results": None}, f"the reply to {key}"

    with open_clients(cluster, all_drivers) as clients:
        with cluster.losing_replies():
            sent = for_each(all_drivers, send_writes)
        for_each(all_drivers, check_writes)


def test_a_timeout_says_whether_something_may_be_written(cluster, drivers):
    def time_out(driver):
        read = clients[driver].send("get", key="warm")
        with fails("outcome_unknown"):
            clients[driver].add(key=driver.name, delta=1)
        with fails("unavailable"):
            await_reply(read)
        assert cluster.gateway.read(driver.name) == b"1"

    with open_clients(cluster, drivers, timeout_ms=6000) as clients, cluster.losing_replies():
        for_each(drivers, time_out)


def test_a_timeout_says_why_the_members_have_refused_the_call(cluster, drivers):
    def time_out(driver):
        lease = clients[driver].begin("lease", ttl_s=LONG_TTL_S)
        while not lease.future.done():  # The success of other calls must not hide the reason.
            with contextlib.suppress(CallError):
                clients[driver].read("warm")
        with fails("unavailable", "outcome_unknown", saying="too many leases"):
            lease.await_reply()

    assert cluster.run_client(program_path("keelctl"), "settings", "set", "max-leases", "2").returncode == 0
    for _ in range(2):
        cluster.gateway.post("lease/grant", TTL=LONG_TTL_S)
    with open_clients(cluster, drivers, timeout_ms=6000) as clients:
        for_each(drivers, time_out)


def test_a_watch_resumes_without_a_gap(cluster, drivers):
    """One watch has delivered an event when its stream breaks, and the other has not."""
    def check_watches(driver):
        busy, idle = watches[driver.name]
        for watch, revisions in ((busy, [seen, *missed[::2], last[0]]), (idle, [*missed[1::2], last[1]])):
            assert [event["kv"]["mod_revision"] for event in watch.await_revision(revisions[-1])] == revisions, "revisions of the events"
            watch.close()

    with open_clients(cluster, drivers) as clients:
        watches = for_each(drivers, lambda driver: [clients[driver].create("watch", key=key) for key in ("busy", "idle")])
        seen = cluster.gateway.put("busy", "v")
        for_each(drivers, lambda driver: watches[driver.name][0].await_revision(seen))
        with cluster.losing_replies():
            missed = [cluster.gateway.put(key, "v") for key in ("busy", "idle") * 2]
        last = [cluster.gateway.put(key, "v") for key in ("busy", "idle")]
        for_each(drivers, check_watches)


def test_a_watch_reports_events_that_were_compacted(cluster, drivers):
    def check_watch(driver):
        with fails("compacted"):
            watches[driver.name].await_revision(last)
        with fails("compacted"):
            clients[driver].create("watch", key="k", start=missed).await_revision(last)
        with clients[driver].create("watch", key="k", start=last) as watch:
            watch.await_revision(last)

    with open_clients(cluster, drivers) as clients:
        watches = for_each(drivers, lambda driver: clients[driver].create("watch", key="k"))
        with cluster.losing_replies():
            missed, _, last = (cluster.gateway.put("k", value) for value in "123")
            cluster.gateway.compact(last)
        for_each(drivers, check_watch)


def test_a_holder_notices_a_deletion_that_was_compacted(cluster, drivers):
    with open_clients(cluster, drivers) as clients:
        locks = for_each(drivers, lambda driver: clients[driver].create("lock", lock=driver.name, ttl_s=LONG_TTL_S))
        wait_for("the holders watch their keys", lambda: cluster.members[0].metric("etcd_debugging_mvcc_watcher_total") == len(locks))
        with cluster.losing_replies():
            cluster.gateway.commit({lock.await_reply()["key"]: None for lock in locks.values()})
            cluster.gateway.compact(cluster.gateway.put("k", "v"))
        for name, lock in locks.items():
            wait_for(f"{name} reports the loss", lambda: not lock.is_alive())
            lock.close()


def test_a_release_during_an_outage_never_says_that_nothing_was_written(cluster, drivers):
    def release(driver):
        with fails("unavailable"):  # afterwards the client has no connection on which it could send the release
            clients[driver].get(key="warm")
        with fails("outcome_unknown") if driver.name in ("cpp", "go") else contextlib.nullcontext():
            locks[driver.name].close()

    with open_clients(cluster, drivers, timeout_ms=6000) as clients:
        locks = for_each(drivers, lambda driver: clients[driver].create("lock", lock=driver.name, ttl_s=LONG_TTL_S))
        cluster.proxy.stop_listening()
        cluster.members[0].kill()
        for_each(drivers, release)


def test_a_lease_that_cannot_be_renewed_counts_as_lost(cluster, drivers):
    with open_clients(cluster, drivers) as clients:
        leases = for_each(drivers, lambda driver: clients[driver].create("lease", ttl_s=5))
        with cluster.losing_replies():
            for_each(drivers, lambda driver: wait_for("the lease counts as lost", lambda: not leases[driver.name].is_alive()))
        for_each(drivers, lambda driver: leases[driver.name].close())
