"""Compares `transact` with a model, and tests the corners of counters and TTLs in it."""

import asyncio
import functools
import random

import pytest

import keel


class Model:
    """A transaction on a dict. It knows each number at once."""

    def __init__(self, data):
        self.data = data

    def get(self, key):
        return self.data.get(key)

    def put(self, key, value):
        self.data[key] = value

    def delete(self, key):
        self.data.pop(key, None)

    def add(self, key, delta):
        self.data[key] = str(int(self.data.get(key, 0)) + delta)
        return int(self.data[key])

    def scan(self, prefix, reverse, limit):
        found = sorted(item for item in self.data.items() if item[0].startswith(prefix))
        return (found[::-1] if reverse else found)[:limit]


def play(txn, seed):
    """Runs random steps, and returns all that they have read."""
    choices, numbers, seen = random.Random(seed), [], []
    for _ in range(choices.randint(1, 9)):
        key, step = f"{choices.choice('xy')}/{choices.choice('abc')}", choices.randrange(8)
        if step == 0:
            seen.append(txn.get(key))
        elif step == 1:
            rows = txn.scan(
                key[:2], reverse=choices.random() < 0.5, limit=choices.choice([None, 1, 2])
            )
            seen.append([row if isinstance(row, tuple) else (row.key, row.value) for row in rows])
        elif step == 2:
            txn.delete(key)
        elif step < 5:
            txn.put(key, str(choices.choice([1, 2])))
        else:
            numbers.append(txn.add(key, choices.randint(0, 2)))
    return seen, numbers


def test_random_transactions_agree_with_a_model(client):
    data = {}
    for seed in range(300):
        seen, numbers = client.transact(lambda txn, seed=seed: play(txn, seed))
        assert (seen, list(map(int, numbers))) == play(Model(data), seed), seed
        assert {each.key: each.value for each in client.scan("")} == data, seed


def test_a_put_keeps_the_ttl_unless_it_says_otherwise(client):
    def change(txn, value):
        txn.get("read")
        txn.delete("deleted")
        txn.put("cleared", 2, keep_ttl=False)
        for key in "read", "unread", "deleted":
            txn.put(key, value)

    for value in "small", "large" * 20000:
        keys = "read", "unread", "deleted", "cleared"
        for key in keys:
            client.put(key, 1, ttl=3600)
        client.transact(functools.partial(change, value=value))
        assert [key for key in keys if client.ttl(key)] == ["read", "unread"]


def test_a_transaction_may_have_many_numbers_and_1000_writes(client):
    def write(txn):
        for each in range(500):
            txn.put(f"rows/{each}", each)
            txn.add(f"counters/{each}")

    client.transact(write)
    assert client.get_many(["rows/499", "counters/499"], int) == [499, 1]


def test_repeated_additions_to_a_counter_cause_no_conflict(client):
    def add_twice(txn):
        numbers = txn.add("n"), txn.get("other"), txn.add("n", 2)
        client.add("n", 10)
        return numbers

    assert client.transact(add_twice) == (11, None, 13)


def test_many_keys_are_read_in_calls_of_2000_at_one_revision(client, monkeypatch):
    def call_and_interfere(*arguments):
        monkeypatch.undo()
        calls.append(client.put("4099", len(calls)))
        monkeypatch.setattr(client._store, "call", call_and_interfere)
        return call(*arguments)

    calls, call = [], client._store.call
    monkeypatch.setattr(client._store, "call", call_and_interfere)
    assert client.get_many(map(str, range(4100))) == [None] * 4099 + ["0"]
    assert len(calls) == 3


def test_a_read_makes_a_call_and_carries_writes_only_if_it_must(client, monkeypatch):
    def call_and_count(method, request, timeout):
        steps.append(len(request.success))
        return call(method, request, timeout)

    def run(txn):
        txn.get_row(table, 1)
        txn.put("own", 1)
        txn.delete("deleted")
        txn.insert(table, {}, id=2)
        assert txn.get_many(["own", "deleted"]) == ["1", None] and txn.get_row(table, 1) == {}
        assert txn.get("n") is txn.get("n") is None
        txn.add("n")
        assert txn.get("n") == txn.get("n") == "1"

    table, steps, call = keel.Table("counted"), [], client._store.call
    client.create(table)
    client.insert(table, {}, id=1)
    monkeypatch.setattr(client._store, "call", call_and_count)
    client.transact(run)
    assert steps == [1, 1, 5, 7]


def test_a_concurrent_read_keeps_the_place_at_which_it_began(member, client):
    async def write(txn):
        reading = asyncio.ensure_future(txn.get("a"))
        await asyncio.sleep(0)
        txn.add("a")
        runs.append((await reading, await txn.get("a")))

    async def main():
        async with keel.AsyncClient(member.endpoint) as async_client:
            await async_client.transact(write)

    runs = []
    asyncio.run(main())
    assert runs == [(None, "1")]


def test_a_number_has_no_value_before_the_commit(client):
    for use in int, str, hash, lambda n: n < 0, lambda n: n == 1, lambda n: f"{n:06d}":
        with pytest.raises(keel.InvalidArgumentError, match="before the commit"):
            client.transact(lambda txn, use=use: use(txn.add("n")))
    assert client.get("n") is None


def test_a_number_is_true_or_false_only_after_the_commit(client):
    with pytest.raises(keel.InvalidArgumentError, match="not known before the commit"):
        client.transact(lambda txn: bool(txn.add("stock", 1)))
    assert client.transact(lambda txn: txn.add("stock", 1))
    assert not client.transact(lambda txn: txn.add("stock", -1))


def test_a_committed_number_compares_and_formats_like_an_integer(client):
    one, two = client.transact(lambda txn: (txn.add("a"), txn.add("b", 2)))
    assert (one, {two}, f"{one:03d}", f"{one}") == (1, {2}, "001", "1")
    assert 0 < one < two <= 2 and one != two and one != "1"


def test_the_blocking_client_refuses_a_function_that_returns_a_coroutine(client):
    async def write(txn):
        txn.put("a", 1)

    for function in write, lambda txn: write(txn):
        with pytest.raises(keel.InvalidArgumentError):
            client.transact(function)


def test_a_transaction_cannot_be_used_after_its_function(client):
    txn = client.transact(lambda txn: txn)
    with pytest.raises(keel.InvalidArgumentError):
        txn.put("a", 1)


def test_a_compaction_restarts_even_a_function_that_swallows_errors(member, client):
    runs = []

    def read(txn):
        runs.append(txn.get("a"))
        if len(runs) == 1:
            revision = client.put("b", "new")
            member.cluster.etcdctl("compact", str(revision))
        try:
            return txn.get("b")
        except keel.KeelError:
            return "swallowed"

    assert (client.transact(read), len(runs)) == ("new", 2)


def test_a_timeout_in_a_read_after_a_conflict_is_a_conflict(member, client):
    def change(txn):
        if txn.get("a") is not None:
            member.freeze()
            txn.get("b")
        client.put("a", 1)
        txn.put("b", 1)

    try:
        with pytest.raises(keel.ConflictError):
            client.transact(change, timeout=5)
    finally:
        member.wake()


def test_concurrent_reads_of_one_transaction_see_one_revision(member, client):
    async def increment(txn):
        a, b = await asyncio.gather(txn.get("a", int), txn.get("b", int))
        assert a == b
        txn.put("a", (a or 0) + 1)
        txn.put("b", (b or 0) + 1)

    async def main():
        async with keel.AsyncClient(member.endpoint, timeout=300) as async_client:
            await asyncio.gather(*(async_client.transact(increment) for _ in range(20)))

    asyncio.run(main())
    assert client.get("b", int) == 20
