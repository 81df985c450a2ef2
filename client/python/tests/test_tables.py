"""Tests tables and queues with a real member."""

import asyncio
import dataclasses
import decimal
import json
import sys
import threading
import time
import uuid
from typing import Optional, TypedDict, Union

import pytest

import keel
from keel._hints import Codec
from tests.support.adaptive_timeout import wait_for

BIG = 2**63 - 1


@dataclasses.dataclass
class Order:
    user: str
    total: int = 0
    request: Optional[str] = None


@dataclasses.dataclass(frozen=True)
class Shipment:
    order: Union[int, keel.Reference]


@pytest.fixture
def orders(client):
    table = keel.Table(uuid.uuid4().hex, Order, indexes=[("user", "total")], unique=["request"])
    client.create(table)
    return table


@pytest.fixture
def queue(client):
    new = keel.Queue(uuid.uuid4().hex, max_attempts=2, backoff=0.01)
    client.create(new)
    return new


def end_claim(client, queue, number):
    """Takes a task from its worker, as another worker does after the claim has ended."""
    key = f"{queue.name}/{keel.pad(number)}"
    client.put(key, {**client.get(key, dict), "due_ms": 1})
    return client.claim(queue, duration=3600)


def test_rows_are_inserted_read_updated_and_deleted(client, orders):
    assert client.insert(orders, Order("ann", BIG)) == 1
    client.insert(orders, Order("bob", 5, "r"), id="b", ttl=3600)
    client.update(orders, "b", expect={"user": "bob"}, set={"user": "bo"}, add={"total": -5})
    client.update(orders, "b", remove=["request"])
    assert client.get_rows(orders, [1, 2, "b"]) == [Order("ann", BIG), None, Order("bo")]
    assert client.ttl(orders.key("b"))
    assert [row.id for row in client.query(orders)] == [1, "b"]
    assert [client.delete_row(orders, 1) for _ in range(2)] == [True, False]
    assert client.get_row(orders, 1) is None


@pytest.mark.parametrize("in_transact", [False, True])
def test_each_refusal_has_its_error(client, orders, in_transact):
    client.insert(orders, Order("ann", 1, 'TTL: key "x"'), id="a")
    for kind, call in (
        (keel.NotFoundError, lambda c: c.insert(keel.Table("missing"), {})),
        (keel.NotFoundError, lambda c: c.update(orders, 7, set={"total": 1})),
        (keel.NotFoundError, lambda c: c.modify(orders, 7, lambda row: None)),
        (keel.NotAsExpectedError, lambda c: c.update(orders, "a", expect={"total": 2})),
        (keel.AlreadyExistsError, lambda c: c.insert(orders, Order("bob"), id="a")),
        (keel.AlreadyExistsError, lambda c: c.insert(orders, Order("bob", 1, 'TTL: key "x"'))),
        (keel.InvalidArgumentError, lambda c: c.insert(orders, {"user": 1.5})),
        (keel.InvalidArgumentError, lambda c: c.query(orders.where(item="cup"))),
        (
            keel.CounterOutOfRangeError,
            lambda c: c.update(orders, "a", add={"total": -2}, min={"total": 0}),
        ),
    ):
        with pytest.raises(kind) as caught:
            client.transact(call) if in_transact else call(client)
        assert getattr(caught.value, "key", orders.name).startswith(orders.name)
    assert len(client.query(orders)) == 1


@dataclasses.dataclass
class Priced:
    user: str
    total: Optional[decimal.Decimal]


class PricedDict(TypedDict):
    user: str
    total: decimal.Decimal


@pytest.mark.parametrize("kind", [Priced, type("Child", (Priced,), {}), PricedDict])
def test_no_index_or_query_uses_a_decimal_field(kind):
    table = keel.Table("a", kind, indexes=["user"])
    for use in (
        lambda: keel.Table("a", kind, indexes=[("user", "total")]),
        lambda: keel.Table("a", kind, unique=["total"]),
        lambda: table.where(total="20"),
        lambda: table.where().order_by("total"),
    ):
        with pytest.raises(keel.InvalidArgumentError, match=r"'total'.*cents"):
            use()


def test_no_query_has_a_decimal_value():
    with pytest.raises(keel.InvalidArgumentError, match="cents"):
        keel.Table("a").where().order_by("total", at_least=decimal.Decimal(20))
    with pytest.raises(keel.InvalidArgumentError, match="cents"):
        keel.Table("a").where(total=decimal.Decimal(20))


def test_an_index_may_use_a_decimal_that_a_codec_stores_as_an_integer(monkeypatch):
    monkeypatch.setattr("keel._hints.codecs", {decimal.Decimal: Codec(int, int, decimal.Decimal)})
    keel.Table("a", Priced, indexes=["total"]).where(total=decimal.Decimal(20))


def test_a_table_may_be_declared_before_the_types_of_its_fields():
    keel.Table("a", dataclasses.make_dataclass("Early", [("user", "Later")]), indexes=["user"])


def test_creating_waits_for_the_indexes_and_reports_duplicates(client):
    name = uuid.uuid4().hex
    for first in range(0, 600, 100):
        client.txn(then=[keel.Put(f"{name}/{first + n}", {"n": n}) for n in range(100)])
    with pytest.raises(keel.InvalidArgumentError, match=f"has failed: .*{name}/"):
        client.create(keel.Table(name, unique=["n"]))
    table = keel.Table(name, indexes=[("n", "m")])
    client.create(table)
    assert len(client.query(table.where(n=99))) == 6


def test_a_reference_becomes_an_integer_in_rows_and_tasks(client, orders, queue):
    def write(txn):
        txn.insert(orders, Order("ann"), id="a")
        first = txn.insert(orders, Order("ann"))
        txn.enqueue(queue, Shipment(first))
        second = txn.insert(orders, dataclasses.asdict(Order("bob", first)))
        txn.update(orders, "a", set={"total": second})
        return first, second

    first, second = client.transact(write)
    assert (first.value, f"{second}") == (1, "2")
    assert client.get_rows(orders, [second, "a"]) == [Order("bob", 1), Order("ann", 2)]
    assert client.claim(keel.Queue(queue.name, Shipment)).body == Shipment(1)


def test_a_reference_is_refused_anywhere_else(client, orders, queue):
    for use in (
        lambda txn, number: f"INV-{number}",
        lambda txn, number: txn.put("a", number),
        lambda txn, number: txn.put("a", Shipment(number)),
        lambda txn, number: txn.enqueue(queue, number),
        lambda txn, number: txn.enqueue(queue, {"orders": [number]}),
        lambda txn, number: txn.enqueue(queue, {"count": txn.add("n")}),
        lambda txn, number: txn.update(orders, number, set={"total": 1}),
        lambda txn, number: client.enqueue(queue, Shipment(number)),
        lambda txn, number: client.transact(lambda other: other.enqueue(queue, Shipment(number))),
    ):
        with pytest.raises(keel.InvalidArgumentError, match="before the commit|the reference"):
            client.transact(lambda txn, use=use: use(txn, txn.insert(orders, Order("ann"))))
    assert client.query(orders) == [] and client.claim(queue, wait=0) is None


def test_a_transaction_must_read_before_it_writes_to_a_table(client, orders):
    client.insert(orders, Order("ann"))
    for write, read in (
        (lambda txn: txn.update(orders, 1, add={"total": 1}), lambda txn: txn.get_row(orders, 1)),
        (lambda txn: txn.insert(orders, Order("bob")), lambda txn: txn.query(orders)),
        (lambda txn: txn.insert(orders, Order("bob")), lambda txn: txn.scan("")),
        (lambda txn: txn.delete_row(orders, 1), lambda txn: txn.query(orders)),
    ):
        with pytest.raises(keel.InvalidArgumentError, match="read first"):
            client.transact(lambda txn, write=write, read=read: (write(txn), read(txn)))


def test_modify_keeps_the_fields_that_its_type_lacks(client, orders):
    address = dataclasses.make_dataclass("Address", [("city", str)])
    narrow = keel.Table(orders.name, dataclasses.make_dataclass("Narrow", [("address", address)]))
    row = {"user": "ann", "total": BIG, "address": {"city": "Rome", "zip": "00100"}}
    client.insert(orders, row)

    def move(order):
        order.address.city = "Oslo"

    assert client.modify(narrow, 1, move).address.city == "Oslo"
    client.modify(orders, 1, lambda order: dataclasses.replace(order, user="bob"))
    with pytest.raises(keel.InvalidArgumentError, match="return None"):
        client.modify(keel.Table(orders.name), 1, lambda order: order.pop("address"))
    with pytest.raises(keel.InvalidArgumentError):
        client.modify(keel.Table(orders.name), 1, lambda order: order.pop("draft", {}))
    changes = {"user": "bob", "address": {"city": "Oslo", "zip": "00100"}}
    assert client.get(orders.key(1), dict) == {**row, **changes}


def test_only_a_change_of_its_result_is_a_conflict_for_a_query(client, orders):
    def count(txn):
        runs.append(len(txn.query(orders.where(user="ann"))))
        client.insert(orders, Order("ann" if len(runs) == 1 else "bob"))
        assert len(txn.query(orders.where(user="ann"))) == runs[-1]
        txn.put("count", runs[-1])

    runs = []
    client.transact(count)
    assert runs == [0, 1]


def test_pages_follow_their_cursors_within_the_bounds(client, orders):
    for total in range(7):
        client.insert(orders, Order("ann", 10 * total))
    rows = orders.where(user="ann").order_by("total", above=0, at_most=50)
    pages = [client.query(rows, reverse=True, limit=2)]
    while pages[-1].cursor:
        pages.append(client.query(rows, reverse=True, limit=2, cursor=pages[-1].cursor))
    assert [[row.id for row in page] for page in pages] == [[6, 5], [4, 3], [2]]
    assert pages[-1] == [keel.Row(2, Order("ann", 10))]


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


def test_workers_end_without_their_queue_or_their_client(client, queue):
    with pytest.raises(keel.NotFoundError):
        client.work(keel.Queue("missing"), print, workers=2).join()
    workers = client.work(queue, print)
    client.close()
    workers.join()


def test_workers_survive_an_outage(member, queue, count_warnings):
    with keel.Client(member.endpoint) as client:
        assert member.stop() == 0
        with client.work(queue, lambda txn, task: txn.put("done", task.body)):
            wait_for("the claim fails", count_warnings)
            member.cluster.start()
            client.enqueue(queue, "yes")
            wait_for("the task is finished", lambda: client.get("done"))


def test_asyncio_has_tables_and_workers(member, orders, queue):
    async def main():
        async def ship(txn, task):
            await txn.modify(orders, task.body["order"], lambda row: setattr(row, "total", 9))
            workers.stop()

        async def order(txn):
            assert await txn.query(orders) == [] and await txn.get_rows(orders, [1]) == [None]
            txn.enqueue(queue, {"order": txn.insert(orders, Order("ann"))})

        async with keel.AsyncClient(member.endpoint) as client:
            async with client.work(queue, ship, workers=2) as workers:
                await client.transact(order)
                await workers.join()
            return await client.query(orders)

    assert asyncio.run(main()) == [keel.Row(1, Order("ann", 9))]
