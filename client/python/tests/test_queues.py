"""Tests tasks and workers with a real member."""

import asyncio
import json
import sys
import threading
import time
import uuid

import pytest

import keel
from tests.support.adaptive_timeout import wait_for


def end_claim(client, queue, number):
    """Takes a task from its worker, as another worker does after the claim has ended."""
    key = f"{queue.name}/{keel.pad(number)}"
    client.put(key, {**client.get(key, dict), "due_ms": 1})
    return client.claim(queue, duration=3600)


def test_a_task_is_claimed_extended_failed_and_finished(client, queue):
    client.enqueue(queue, "later", delay=3600)
    number = client.enqueue(queue, "7")
    first = client.claim(queue)
    client.extend(first, 3600)
    assert (first.number, first.body, client.claim(queue, wait=0.01)) == (number, "7", None)
    assert not client.fail(first, ValueError("no stamps"))
    second = client.claim(queue)
    assert (second.attempts, second.error) == (2, "no stamps")
    with pytest.raises(keel.ClaimLostError):
        client.transact(lambda txn: (txn.put("a", 1), txn.finish(first)))
    client.finish(second)
    assert client.get("a") is None and len(client.query(keel.Table(queue.name))) == 1


def test_workers_repeat_failed_tasks_until_they_are_dead_letters(client, queue):
    def run(txn, task):
        txn.add("done")
        if task.attempts <= task.body:
            raise ValueError("no stamps")

    def left():
        return [row.value for row in client.query(keel.Table(queue.name))]

    with client.work(queue, run, workers=3):
        for failures in 2, 1, 0, 0:
            client.enqueue(queue, failures)
        wait_for("one dead letter is left", lambda: ["dead_ms" in t for t in left()] == [True])
    assert client.get("done", int) == 3 and "ValueError: no stamps" in json.dumps(left())


def test_workers_run_at_once_and_extend_their_claims(client, queue):
    together, may_end = threading.Barrier(3, timeout=120), threading.Event()
    keys = [f"{queue.name}/{keel.pad(client.enqueue(queue, n))}" for n in range(2)]
    with client.work(queue, lambda *_: (together.wait(), may_end.wait()), workers=2, duration=6):
        try:
            together.wait()
            # The enqueue and the claim have made the first two versions.
            wait_for("they extend", lambda: all(client.entry(key).version > 2 for key in keys))
        finally:
            may_end.set()
    assert client.get_many(keys) == [None, None]


def test_a_worker_goes_on_extending_after_a_refusal(client, queue, monkeypatch):
    engine, refused = client._store.engine, []
    call = engine.call

    async def refuse_once(waiter, method, request, *more, **options):
        if not refused and "request_settle" in str(request):
            refused.append(request)
            raise keel.KeelError("etcdserver: this cluster is read-only")
        return await call(waiter, method, request, *more, **options)

    def run(txn, task):
        key = f"{queue.name}/{keel.pad(task.number)}"
        wait_for("it extends", lambda: refused and client.entry(key).version > 2)
        txn.put("extended", task.attempts)
        txn.finish(task)
        workers.stop()

    monkeypatch.setattr(engine, "call", refuse_once)
    workers = client.work(queue, run, duration=9)
    client.enqueue(queue, 0)
    workers.join()
    assert client.get("extended", int) == 1


def test_a_lost_claim_writes_nothing_and_the_worker_goes_on(client, queue, count_warnings):
    def run(txn, task):
        txn.put(task.body, "done")
        if task.body == "lost":
            end_claim(client, queue, task.number)
        else:
            workers.stop()

    workers = client.work(queue, run, duration=3600)
    client.enqueue(queue, "lost")
    client.enqueue(queue, "next")
    workers.join()
    assert (client.get_many(["lost", "next"]), count_warnings()) == ([None, "done"], 1)


def test_a_task_that_outlasts_the_timeout_runs_again_after_a_conflict(client, queue):
    attempts = []

    def run(txn, task):
        attempts.append(task.attempts)
        txn.put("seen", txn.get("contested") or "nothing")
        if len(attempts) == 1:
            client.put("contested", "changed")
            time.sleep(15.1)
        workers.stop()

    workers = client.work(queue, run, timeout=15)
    client.enqueue(queue, 0)
    workers.join()
    assert (attempts, client.get("seen")) == ([1, 1], "changed")


def test_an_exit_or_a_cancelled_subtask_fails_only_its_task(member, client, queue):
    def count_dead():
        return len(client.query(keel.Table(queue.name).where().order_by("dead_ms")))

    async def cancelled(txn, task):
        raise asyncio.CancelledError

    async def main():
        async with keel.AsyncClient(member.endpoint) as other, other.work(queue, cancelled):
            await other.enqueue(queue, 2)
            await asyncio.to_thread(wait_for, "it is a dead letter", lambda: count_dead() == 2)

    with client.work(queue, lambda txn, task: sys.exit(1)):
        client.enqueue(queue, 1)
        wait_for("it is a dead letter", lambda: count_dead() == 1)
    asyncio.run(main())


def test_workers_report_a_missing_queue_once_and_go_on(client, count_warnings, monkeypatch):
    def pause(failures):
        pauses.append(failures)
        return 0.01

    queue, pauses = keel.Queue(uuid.uuid4().hex), []
    monkeypatch.setattr("keel._worker.backoff_s", pause)
    with client.work(queue, lambda txn, task: txn.put("done", task.body), workers=2):
        wait_for("they try again", lambda: len(pauses) > 5)
        assert count_warnings() == 1
        client.create(queue)
        client.enqueue(queue, "yes")
        wait_for("the task is finished", lambda: client.get("done"))


def test_a_function_may_fail_or_extend_its_task_with_its_writes(client, queue):
    def run(txn, task):
        txn.add("runs")
        if task.attempts == 1:
            txn.fail(task, "later")
        else:
            txn.put("error", task.error)
            txn.extend(task)
            workers.stop()

    workers = client.work(queue, run)
    client.enqueue(queue, 0)
    workers.join()
    assert client.get_many(["runs", "error"]) == ["2", "later"]
    assert client.count(keel.Table(queue.name)) == 0


@pytest.mark.parametrize("by_the_function", [False, True])
def test_closing_the_client_lets_a_worker_finish(member, client, queue, by_the_function):
    def run(txn, task):
        has_begun.set()
        if by_the_function:
            other.close()
        wait_for("the client closes", lambda: workers._loop.stopping.is_set)
        txn.put("done", other.get("missing") or "yes")

    other, has_begun = keel.Client(member.endpoint), threading.Event()
    workers = other.work(queue, run, workers=2)
    client.enqueue(queue, 0)
    has_begun.wait()
    workers.join() if by_the_function else other.close()
    assert client.get("done") == "yes"
    wait_for("the client is closed", lambda: other._store._is_closed)


def hold_claims(client, monkeypatch):
    """Returns two events: a claim has got a task, and its caller may see that."""
    engine, has_claimed, may_return = client._store.engine, threading.Event(), threading.Event()
    call = engine.call

    async def call_and_hold(*arguments):
        reply = await call(*arguments)
        if "response_claim" in str(reply) and "attempts" in str(reply):
            has_claimed.set()
            while not may_return.is_set():
                await arguments[0].sleep(0.01)
        return reply

    monkeypatch.setattr(engine, "call", call_and_hold)
    return has_claimed, may_return


def test_a_worker_that_stops_during_a_claim_runs_the_task(client, queue, monkeypatch):
    has_claimed, may_return = hold_claims(client, monkeypatch)
    client.enqueue(queue, 0)
    workers = client.work(queue, lambda txn, task: txn.put("done", task.attempts))
    has_claimed.wait()
    workers.stop()
    may_return.set()
    workers.join()
    assert client.get("done", int) == 1


def test_a_cancelled_claim_gives_its_attempt_back(member, client, queue, monkeypatch):
    async def main():
        async with keel.AsyncClient(member.endpoint) as other:
            has_claimed, may_return = hold_claims(other, monkeypatch)
            claiming = asyncio.ensure_future(other.claim(queue, duration=3600))
            await asyncio.to_thread(has_claimed.wait)
            claiming.cancel()
            await asyncio.wait([claiming])
            may_return.set()

    client.enqueue(queue, 0)
    asyncio.run(main())
    assert client.claim(queue, wait=0).attempts == 1


def test_workers_survive_an_outage(member, queue, count_warnings):
    with keel.Client(member.endpoint) as client:
        assert member.stop() == 0
        with client.work(queue, lambda txn, task: txn.put("done", task.body)):
            wait_for("the claim fails", count_warnings)
            member.cluster.start()
            client.enqueue(queue, "yes")
            wait_for("the task is finished", lambda: client.get("done"))
