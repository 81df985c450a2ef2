"""Tests tables with a real member."""

import asyncio
import dataclasses
import datetime
import decimal
import pickle
import uuid
from typing import Optional, TypedDict, Union

import pytest

import keel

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


def test_a_text_is_no_list_of_ids_and_a_query_is_no_read(client, orders):
    with pytest.raises(keel.InvalidArgumentError, match="list of ids"):
        client.get_rows(orders, "tea")
    with pytest.raises(keel.InvalidArgumentError, match="list of ids"):
        orders.by_ids("tea")
    with pytest.raises(keel.InvalidArgumentError, match="by_id"):
        client.transact(lambda txn: txn.read(orders.where(user="ann")))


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
        (keel.InvalidArgumentError, lambda c: c.insert(keel.Table(orders.name), {"user": 1.5})),
        (keel.InvalidArgumentError, lambda c: c.query(keel.Table(orders.name).where(item="cup"))),
        (
            keel.CounterOutOfRangeError,
            lambda c: c.update(orders, "a", add={"total": -2}, min={"total": 0}),
        ),
    ):
        with pytest.raises(kind) as caught:
            client.transact(call) if in_transact else call(client)
        assert kind is not keel.AlreadyExistsError or caught.value.key.startswith(orders.name)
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


def test_an_index_may_use_a_decimal_that_a_codec_stores_as_an_integer(forget_codecs):
    keel.register_codec(decimal.Decimal, int, encode=int, decode=decimal.Decimal)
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
        lambda txn, number: orders.key(number),
        lambda txn, number: client.update(orders, number, set={"total": 1}),
        lambda txn, number: client.get_row(orders, number),
        lambda txn, number: client.query(orders.where(user="ann", total=number)),
        lambda txn, number: client.enqueue(queue, Shipment(number)),
        lambda txn, number: client.transact(lambda other: other.enqueue(queue, Shipment(number))),
    ):
        with pytest.raises(keel.InvalidArgumentError, match="before the commit|the reference"):
            client.transact(lambda txn, use=use: use(txn, txn.insert(orders, Order("ann"))))
    assert client.query(orders) == [] and client.claim(queue, wait=0) is None


def test_a_transaction_reads_its_own_rows(client, orders):
    def write(txn):
        for _ in range(2):
            txn.modify(orders, 1, lambda order: setattr(order, "total", order.total + 1))
        txn.update(orders, 1, add={"total": 5})
        txn.insert(orders, Order("ann", 3), id="a")
        txn.delete_row(orders, 2)
        assert txn.get_rows(orders, [1, 2, "a"]) == [Order("ann", 7), None, Order("ann", 3)]
        assert [each.value.total for each in txn.scan(f"{orders.name}/", Order)] == [7, 3]
        return txn.query(orders.where(user="ann"))

    for _ in range(2):
        client.insert(orders, Order("ann"))
    page = client.transact(write)
    assert page == client.query(orders.where(user="ann")) and [row.id for row in page] == ["a", 1]


def test_a_reference_stands_for_a_pending_row(client, orders):
    def write(txn):
        first, gone = txn.insert(orders, Order("ann")), txn.insert(orders, Order("gone"))
        named = txn.insert(orders, Order("named"), id="n")
        second = txn.insert(orders, Order("bob", first))
        txn.delete_row(orders, gone)
        txn.update(orders, first, add={"total": 4})
        txn.update(orders, named, set={"total": first})
        txn.modify(orders, second, lambda order: setattr(order, "request", "r"))
        txn.modify(orders, named, lambda order: setattr(order, "total", 1))
        assert txn.get_rows(orders, [first, gone, "n"]) == [
            Order("ann", 4),
            None,
            Order("named", 1),
        ]
        (row,) = txn.query(orders.where(user="bob", total=first))
        assert row.id is second and row.value.total is first
        # The numbers change before the commit, which is no conflict.
        runs.append(client.insert(orders, Order("other")))
        return named

    runs = []
    client.insert(orders, Order("old"))
    named = client.transact(write)
    expected = [Order("ann", 4), None, Order("bob", 3, "r"), Order("named", 1)]
    assert (runs, client.get_rows(orders, [3, 4, 5, named])) == ([2], expected)


def test_a_read_of_the_next_number_commits(client, orders):
    def write(txn):
        txn.get_row(orders, 1)
        txn.insert(orders, Order("ann"))
        txn.get_row(orders, 1)
        txn.get(f"__keel/counters/{orders.name}")

    client.transact(write)
    assert client.count(orders) == 1


def test_a_read_reports_the_refusal_of_a_pending_write(client, orders):
    def write(txn):
        txn.update(orders, 1, set={"total": 1})
        with pytest.raises(keel.NotFoundError):
            txn.query(orders)
        seen.append(True)

    seen = []
    with pytest.raises(keel.NotFoundError):
        client.transact(write)
    assert seen


def test_a_pending_row_is_the_same_by_its_reference_and_by_its_number(client, orders):
    def write(txn):
        order = txn.insert(orders, Order("ann"))
        for changed, read in (order, 1), (1, order):
            total = txn.get_row(orders, read).total
            txn.update(orders, changed, add={"total": 1})
            assert txn.get_row(orders, read).total == total + 1

    client.transact(write)


def test_a_read_of_some_fields_conflicts_only_with_their_changes(client, orders):
    def write(txn):
        runs.append(txn.get_row(orders.select("user"), 1).user)
        txn.query(orders.select("user").where(user="ann"))
        client.update(orders, 1, set={"user": "bob"}, add={"total": 1})
        txn.put("a", 1)

    runs = []
    client.insert(keel.Table(orders.name), {"user": "ann"})
    assert vars(client.get_row(orders.select("total", "user"), 1)) == {"user": "ann", "total": 0}
    client.transact(write)
    assert runs == ["ann", "bob"]
    assert client.query(keel.Table(orders.name).select("total")) == [keel.Row(1, {"total": 2})]


def test_an_update_can_return_its_row(client, orders):
    def add(txn):
        row = txn.update(
            orders, txn.insert(orders, Order("bob")), add={"total": 1}, returns_row=True
        )
        with pytest.raises(keel.InvalidArgumentError, match="after the commit"):
            _ = row.value
        return row

    assert client.transact(add).value == Order("bob", 1)
    assert client.update(orders, 1, add={"total": 1}, returns_row=True).value == Order("bob", 2)


def test_rows_are_counted_and_found_by_a_missing_field(client, orders):
    def count(txn):
        txn.insert(orders, Order("bob"))
        return txn.count(orders), txn.count(orders.where(request=None))

    client.insert(orders, Order("ann", 1, "r"))
    client.insert(orders, {"user": "ann"})
    assert client.transact(count) == (3, 2)
    assert client.count(orders.select("total").where(user="ann")) == 2
    assert [row.id for row in client.query(orders.where(request=None))] == [2, 3]


class OrderDict(TypedDict):
    user: str
    total: int


@pytest.mark.parametrize("kind", [Order, OrderDict])
def test_a_typed_table_refuses_wrong_names_and_values_without_a_call(kind):
    table, client = keel.Table("a", kind), keel.Client("127.0.0.1:1")
    for field, use in (
        ("usr", lambda: keel.Table("a", kind, unique=["usr"])),
        ("usr", lambda: table.select("total", "usr")),
        ("usr", lambda: table.where(usr=None)),
        ("usr", lambda: table.where().order_by("usr")),
        ("usr", lambda: client.insert(table, {"user": "ann", "total": 1, "usr": 1})),
        ("usr", lambda: client.update(table, 1, set={"usr": "ann"})),
        ("usr", lambda: client.update(table, 1, expect={"usr": None})),
        ("usr", lambda: client.update(table, 1, remove=["usr"])),
        ("usr", lambda: client.update(table, 1, add={"usr": 1})),
        ("total", lambda: table.where(total="1")),
        ("total", lambda: table.where().order_by("total", below="1")),
        ("total", lambda: client.update(table, 1, set={"total": None})),
        ("total", lambda: client.update(table, 1, expect={"total": True})),
        ("user", lambda: client.insert(table, {"total": 1})),
        ("user", lambda: client.insert(table, {"user": 3, "total": 1})),
        ("user", lambda: client.update(table, 1, set={"user": 3})),
        ("user", lambda: client.update(table, 1, remove=["user"])),
        ("user", lambda: client.update(table, 1, add={"user": 1})),
    ):
        with pytest.raises(keel.InvalidArgumentError, match=f"field '{field}'"):
            use()


def test_modify_checks_the_changes_of_a_typed_dict(client, orders):
    table = keel.Table(orders.name, OrderDict)
    client.insert(orders, Order("ann", 1, "r"))
    for change in {"usr": "bob"}, {"user": 3}:
        with pytest.raises(keel.InvalidArgumentError, match="field 'use?r'"):
            client.modify(table, 1, lambda row, change=change: row.update(change))
    client.modify(table, 1, lambda row: row.update(user="bob"))
    assert client.get_row(orders, 1) == Order("bob", 1, "r")


def test_a_row_that_does_not_fit_fails_alone_and_can_be_repaired(client, orders):
    for total in "many", 2:
        client.insert(keel.Table(orders.name), {"user": "ann", "total": total})
    bad, good = client.query(orders)
    assert (bad.id, good) == (1, keel.Row(2, Order("ann", 2))) and "1" in repr(bad)
    assert repr(pickle.loads(pickle.dumps([bad, good]))) == repr([bad, good])
    assert vars(good) == {"id": 2, "value": Order("ann", 2)}
    for read in lambda: bad.value, lambda: client.get_row(orders, 1):
        with pytest.raises(keel.DecodeError, match=f"row 1 of the table '{orders.name}'.*total"):
            read()
    client.update(orders, bad.id, set={"total": 1})
    assert client.get_row(orders, 1) == Order("ann", 1)


def test_modify_stores_a_field_that_is_set_to_its_default(client, orders):
    client.insert(orders, {"user": "ann"})
    client.modify(orders, 1, lambda order: setattr(order, "total", 0))
    assert client.get(orders.key(1), dict)["total"] == 0
    assert client.count(orders.where(user="ann", total=0)) == 1


def test_an_addition_begins_at_the_default_of_a_missing_field(client, orders):
    account = dataclasses.make_dataclass("Account", [("credit", int, 100)])
    table = keel.Table(orders.name, account)
    client.insert(keel.Table(orders.name), {})
    assert client.update(table, 1, add={"credit": 10}, returns_row=True).value == account(110)


def test_a_named_row_has_no_number_and_a_generator_is_no_function(client, orders):
    named = client.transact(lambda txn: txn.insert(orders, Order("ann"), id="ann"))
    with pytest.raises(keel.InvalidArgumentError, match="has no number"):
        client.insert(keel.Table(orders.name), {"order": named})
    with pytest.raises(keel.InvalidArgumentError, match="generator"):
        client.transact(lambda txn: (txn.put(key, "") for key in "ab"))


def test_modify_can_clear_a_pending_reference(client, orders):
    table = keel.Table(orders.name)
    client.insert(table, {"cart": None})

    def function(txn):
        txn.update(table, 1, set={"cart": txn.insert(table, {})})
        txn.modify(table, 1, lambda row: row.update(cart=None))

    client.transact(function)
    assert client.get_row(table, 1) == {"cart": None}


def test_each_id_has_one_text_form(client, orders):
    ids = {keel.pad(7): 7, "42": "=42", "=42": "==42", "042": "042", "=": "=", "=x": "=x"}
    ids |= {str(BIG): f"={BIG}", str(BIG + 1): str(BIG + 1), "9" * 20: "9" * 20}
    for key in ids:
        client.put(f"{orders.name}/{key}", Order(key))
    assert {row.value.user: row.id for row in client.query(orders)} == ids
    assert client.get_rows(orders, map(str, ids.values())) == list(map(Order, ids))
    assert client.get_row(orders, "42") is None
    with pytest.raises(keel.InvalidArgumentError, match="reserved"):
        client.get_row(orders, "\x000")


def test_only_an_explicit_call_revives_an_index(client, orders, count_warnings):
    client.drop_index(orders, "request", unique=True)
    client.create(orders)
    assert count_warnings() == 1
    for _ in range(2):
        client.insert(orders, Order("ann", 1, "twice"))
    for call in client.rebuild_indexes, client.create:
        with pytest.raises(keel.InvalidArgumentError, match="has failed.*rebuild_indexes"):
            call(orders)
    client.delete_row(orders, 2)
    client.rebuild_indexes(orders)
    assert client.count(orders.where(request="twice")) == 1


def test_modify_keeps_the_fields_that_its_type_lacks(client, orders):
    address = dataclasses.make_dataclass("Address", [("city", str)])
    narrow = keel.Table(orders.name, dataclasses.make_dataclass("Narrow", [("address", address)]))
    row = {"user": "ann", "total": BIG, "address": {"city": "Rome", "zip": "00100"}}
    client.insert(keel.Table(orders.name), row)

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
    assert pages[0].cursor.isalnum() and isinstance(pages[0].cursor, str)
    assert pages[-1] == [keel.Row(2, Order("ann", 10))]


def test_asyncio_has_tables_and_workers(member, orders, queue):
    async def main():
        async def ship(txn, task):
            await txn.modify(orders, task.body["order"], lambda row: setattr(row, "total", 9))
            workers.stop()

        async def order(txn):
            assert await txn.query(orders) == [] and await txn.get_rows(orders, [1]) == [None]
            txn.enqueue(queue, {"order": txn.insert(orders, Order("ann"))})
            assert await txn.count(orders) == 1

        async with keel.AsyncClient(member.endpoint) as client:
            async with client.work(queue, ship, workers=2) as workers:
                await client.transact(order)
                await workers.join()
            await client.drop_index(orders, ("user", "total"))
            await client.rebuild_indexes(orders)
            assert await client.count(orders.where(user="ann")) == 1
            return await client.query(orders)

    assert asyncio.run(main()) == [keel.Row(1, Order("ann", 9))]


@dataclasses.dataclass
class Invoice:
    total: decimal.Decimal
    at: datetime.datetime


@pytest.mark.parametrize(
    "changes",
    [{"total": 0.3}, {"total": "NaN"}, {"at": "2024-01-01T00:00:00"}, {"at": datetime.date.max}],
)
def test_an_update_refuses_a_value_that_the_row_could_not_have(client, changes):
    table = keel.Table(uuid.uuid4().hex, Invoice)
    client.create(table)
    now = datetime.datetime.now(datetime.timezone.utc)
    number = client.insert(table, Invoice(decimal.Decimal(1), now))
    with pytest.raises(keel.InvalidArgumentError, match=f"field '{min(changes)}'"):
        client.update(table, number, set=changes)
    client.update(table, number, set={"total": decimal.Decimal("0.3"), "at": now})
    client.update(table, number, expect={"total": client.get_row(table, number).total})
