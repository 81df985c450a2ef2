"""Tests a cluster with the asynchronous Python client aetcd. clients_test.py installs it and runs this file."""

import asyncio

import aetcd
import pytest

pytestmark = pytest.mark.cluster(shared=True)
LIMIT_SECONDS = 60


def with_clients(work):
    """Turns a coroutine into a test. It gets a client for each of the three members."""

    def run(cluster):
        async def connected():
            clients = []
            try:
                for member in cluster.members[:3]:
                    host, port = member.endpoint.split(":")
                    clients.append(aetcd.Client(host=host, port=int(port), timeout=10))
                    await clients[-1].connect()
                await asyncio.wait_for(work(*clients), LIMIT_SECONDS)
            finally:
                for client in clients:
                    await client.close()

        asyncio.run(connected())

    return run


async def wait_for(what, condition, timeout_s=10):
    for _ in range(timeout_s * 20):
        if await condition():
            return
        await asyncio.sleep(0.05)
    raise AssertionError(f"timed out after {timeout_s} s waiting for: {what}")


@with_clients
async def test_values_are_put_read_and_deleted(first, second, third):
    await first.put(b"aio/a", b"1")
    got = await second.get(b"aio/a")
    assert (got.key, got.value, got.version) == (b"aio/a", b"1", 1)
    await second.put(b"aio/a", b"\x00\xff\xfe")
    assert (await third.get(b"aio/a")).value == b"\x00\xff\xfe"
    assert (await first.delete(b"aio/a", prev_kv=True)).prev_kv.value == b"\x00\xff\xfe"
    assert await first.get(b"aio/a") is None


@with_clients
async def test_prefixes_and_ranges_are_sorted(first, second, third):
    await asyncio.gather(*(first.put(b"aio-range/" + name, name) for name in (b"b", b"c", b"a")))
    assert [kv.value for kv in await second.get_prefix(b"aio-range/")] == [b"a", b"b", b"c"]
    down = await third.get_prefix(b"aio-range/", sort_order="descend")
    assert [kv.value for kv in down] == [b"c", b"b", b"a"]
    assert [kv.value for kv in await first.get_range(b"aio-range/a", b"aio-range/c")] == [b"a", b"b"]
    assert (await second.delete_prefix(b"aio-range/")).deleted == 3


@with_clients
async def test_a_transaction_runs_the_branch_of_its_comparison(first, second, _):
    await first.put(b"aio/txn", b"1")
    make = second.transactions
    for wanted, expected in ((b"1", True), (b"1", False)):
        ok, answers = await second.transaction(
            compare=[make.value(b"aio/txn") == wanted, make.version(b"aio/txn") > 0],
            success=[make.put(b"aio/txn", b"2"), make.get(b"aio/txn"), make.delete(b"aio/txn-none")],
            failure=[make.get(b"aio/txn")],
        )
        assert (ok, len(answers)) == (expected, 3 if expected else 1)
    assert not await first.replace(b"aio/txn", b"wrong", b"x")
    assert await first.replace(b"aio/txn", b"2", b"3")


@with_clients
async def test_counters_add_up_under_contention(*clients):
    await clients[0].put(b"aio-counter", b"0")

    async def add(client):
        for _ in range(20):
            while True:
                old = (await client.get(b"aio-counter")).value
                if await client.replace(b"aio-counter", old, b"%d" % (int(old) + 1)):
                    break

    await asyncio.gather(*(add(client) for client in clients))
    assert (await clients[0].get(b"aio-counter")).value == b"60"


@with_clients
async def test_a_watch_receives_all_events(first, second, _):
    start = (await second.put(b"aio-watch/start", b"x")).header.revision + 1
    watch = await first.watch_prefix(b"aio-watch/", start_revision=start)
    for number in range(100):
        await second.put(b"aio-watch/%03d" % number, b"%d" % number)
    await second.delete(b"aio-watch/050")
    seen = []
    async for event in watch:
        seen.append((event.kind, event.kv.key))
        if len(seen) == 101:
            break
    await watch.cancel()
    wanted = [(aetcd.EventKind.PUT, b"aio-watch/%03d" % n) for n in range(100)]
    assert seen == [*wanted, (aetcd.EventKind.DELETE, b"aio-watch/050")]


@with_clients
async def test_a_watch_from_a_compacted_revision_says_so(first, second, _):
    old = (await first.put(b"aio-compact", b"1")).header.revision
    new = (await first.put(b"aio-compact", b"2")).header.revision
    await first.compact(new, physical=True)
    try:
        async for event in await second.watch(b"aio-compact", start_revision=old):
            raise AssertionError(f"expected an error, but received the event {event}")
    except aetcd.RevisionCompactedError as error:
        assert error.compacted_revision == new
        return
    raise AssertionError("the watch ended without the error RevisionCompactedError")


@with_clients
async def test_a_lease_deletes_its_keys_when_it_ends(first, second, _):
    lease = await first.lease(2)
    await first.put(b"aio-leased", b"x", lease)
    assert list(await lease.keys()) == [b"aio-leased"]
    for _ in range(4):
        assert (await lease.refresh()).TTL == 2
        await asyncio.sleep(0.8)
    assert (await second.get(b"aio-leased")).value == b"x"

    async def gone():
        return await second.get(b"aio-leased") is None

    await wait_for("the end of the lease", gone)
    lease = await first.lease(60)
    await first.put(b"aio-leased", b"x", lease)
    await lease.revoke()
    assert await gone()


@with_clients
async def test_a_lock_has_one_holder_at_a_time(*clients):
    inside = []

    async def hold(client):
        for _ in range(3):
            lock = client.lock(b"aio-lock", ttl=20)
            assert await lock.acquire(timeout=30)
            inside.append(client)
            await asyncio.sleep(0.02)
            assert inside == [client], "clients that hold the lock"
            inside.clear()
            assert await lock.release()

    await asyncio.gather(*(hold(client) for client in clients))


@with_clients
async def test_members_status_and_maintenance(first, second, _):
    names = [member.name async for member in first.members()]
    assert sorted(names) == ["n1", "n2", "n3"]
    status = await second.status()
    assert (status.leader.name in names, status.db_size > 0, status.version[:2]) == (True, True, "3.")
    await first.defragment()
    assert await first.hash() != 0


@with_clients
async def test_errors_have_the_types_of_the_client(first, *_):
    try:
        await first.put(b"", b"x")
    except aetcd.ClientError as error:
        assert type(error).__name__ == "InvalidArgumentError"
    else:
        raise AssertionError("the server accepted a put with an empty key")
    dead = aetcd.Client(host="127.0.0.1", port=1, timeout=5)
    try:
        await dead.get(b"x")
    except aetcd.ConnectionFailedError:
        pass
    else:
        raise AssertionError("a get succeeded on a port without a server")
    finally:
        await dead.close()
