"""Tests the things that are special to Python; tests/system/clients has the common scenarios."""

import asyncio
import gc
import re
import threading
import warnings

import pytest

import keel
from tests.support.adaptive_timeout import wait_for
from tests.support.settings import ROOT

pytestmark = pytest.mark.usefixtures("client")
LIBRARY = ROOT / "client/python"


def test_a_slow_reader_pauses_its_watch_and_loses_nothing(client):
    with client.watch("big", bytes) as slow, client.watch("small") as other:
        revisions = [client.put("big", bytes(1 << 20)) for _ in range(20)]
        wait_for("the watch pauses", lambda: slow._subscription.is_paused)
        client.put("small", "goes on")
        assert next(other).value == "goes on"
        assert [next(slow).revision for _ in revisions] == revisions
        assert slow.poll() is None


def test_many_watches_share_one_stream(client):
    watches = [client.watch(f"k{each}", int) for each in range(100)]
    assert threading.active_count() < 20
    client.txn(then=[keel.Put(f"k{each}", each) for each in range(100)])
    assert [next(watch).value for watch in watches] == list(range(100))


WATCHERS = "etcd_debugging_mvcc_watcher_total"


def test_calls_need_neither_a_thread_nor_grpcio(run_python):
    program = """if True:
        import asyncio, sys, threading, keel
        sys.modules["grpc"] = None
        threading.Thread.start = None
        client, queue = keel.Client(), keel.Queue("threadless")
        client.create(queue)
        client.enqueue(queue, "task")
        client.finish(client.claim(queue, wait=60))
        print(client.add("n"), asyncio.run(keel.AsyncClient().add("n")))
    """
    assert run_python("-c", program) == "1 2\n"


def test_forgotten_watches_and_clients_end_their_threads(member):
    def count_threads():
        gc.collect()
        return sum(thread.name == "keel-client" for thread in threading.enumerate())

    before, client = count_threads(), keel.Client(member.endpoint)
    watch = client.watch("a")
    assert (member.metric(WATCHERS), count_threads()) == (1, before + 1)
    del watch
    wait_for("the stream ends", lambda: member.metric(WATCHERS) == 0)
    del client
    wait_for("the client ends", lambda: count_threads() <= before)


def test_closing_ends_a_blocked_call_and_a_blocked_watch(member, client, request):
    errors, watch = [], client.watch("a")

    def run(function):
        try:
            function()
        except keel.KeelError as error:
            errors.append(type(error))

    member.freeze()
    request.addfinalizer(member.wake)
    functions = lambda: client.get("a"), lambda: next(watch)
    threads = [threading.Thread(target=run, args=[each]) for each in functions]
    for thread in threads:
        thread.start()
    wait_for("the call has begun", lambda: client._store.engine.cluster.slots._holders)
    client.close()
    for thread in threads:
        thread.join()
    assert errors == [keel.ClosedError] * 2


def test_a_write_moves_to_a_new_session_if_the_old_one_has_ended(member, client):
    number = int(dict(client._store.engine.cluster.session.describe(0, 0))["keel-session"])
    # The only field of a CloseRequest has the type and the number of a lease's id.
    member.call(
        "/keel.api.Session/Close", keel._proto.LeaseRevokeRequest(ID=number).SerializeToString()
    )
    old = client._store.engine.cluster.session
    assert client.add("n") == 1
    assert client._store.engine.cluster.session is not old


def test_a_clone_never_gets_the_reply_of_its_original(client):
    for lead in 1, 2:  # With 2, the original has acknowledged the clone's next sequence.
        session = client._store.engine.cluster.session
        before = session._last
        last = [client.add("n") for _ in range(lead)][-1]
        session._last = session._acknowledged = before
        assert client.add("n") == last + 1


def test_more_writes_than_fit_into_a_session_wait_for_room(member):
    async def main():
        async with keel.AsyncClient(member.endpoint, timeout=300) as client:
            return await asyncio.gather(*(client.add("n") for _ in range(2500)))

    assert sorted(asyncio.run(main())) == list(range(1, 2501))


def test_a_cancelled_task_leaves_the_queue_of_a_lock(member, client):
    async def main():
        async with keel.AsyncClient(member.endpoint) as async_client, async_client.lock("l"):
            waiting = asyncio.create_task(async_client.lock("l", ttl=3600))
            async with async_client.watch(
                keel.prefix("__keel/locks/l/@/"), start=1 + client.put("a", 1)
            ) as watch:
                assert (await watch.poll(300)).type == "put"
                waiting.cancel()
                assert (await watch.poll(300)).type == "delete"

    asyncio.run(main())


def test_a_client_that_closes_right_after_a_cancellation_leaves_the_queue(member, client):
    async def main():
        async with keel.AsyncClient(member.endpoint) as async_client:
            waiting = asyncio.create_task(async_client.lock("l", ttl=3600))
            await asyncio.to_thread(wait_for, "it has joined", lambda: count() == 2)
            waiting.cancel()
            await asyncio.wait([waiting])

    def count():
        return len(list(client.scan("__keel/locks/l/@/")))

    with client.lock("l"):
        asyncio.run(main())
        wait_for("it has left", lambda: count() == 1)


def test_a_checked_transaction_commits_only_while_the_lock_is_held(client):
    def write(value, meanwhile):
        client.transact(lambda txn: (lock.check(txn), meanwhile(), txn.put("a", value)))

    lock = client.lock("l", ttl=3600)
    write("held", lambda: None)
    with pytest.raises(keel.LeaseNotFoundError):
        write("lost", lock.release)
    assert client.get("a") == "held"


def test_an_asyncio_leader_checks_its_transactions(member):
    async def main():
        async with keel.AsyncClient(member.endpoint) as client:
            async with client.campaign("e", "me", ttl=3600) as leadership:
                await client.transact(leadership.check)
            with pytest.raises(keel.LeaseNotFoundError):
                await client.transact(leadership.check)

    asyncio.run(main())


def test_a_key_that_looks_like_a_prefix_gets_a_warning(client):
    for method in client.delete, client.watch:
        with pytest.warns(UserWarning, match=r"keel\.prefix\('a/'\)") as caught:
            method("a/")
        assert caught.pop(UserWarning).filename == __file__
        with warnings.catch_warnings():
            warnings.filterwarnings("error", category=UserWarning)
            for keys in "a", b"a/", keel.prefix("a/"):
                method(keys)


def test_https_for_a_plain_server_advises_http(member):
    with keel.Client("https://" + member.endpoint.split("//")[-1]) as client:
        with pytest.raises(keel.TlsError, match="use http://"):
            client.get("a")


def test_create_only_in_a_transaction_overwrites_nothing(client):
    def create(txn, key):
        txn.put(key, "new", create_only=True)

    first = f"rows/{keel.pad(1)}"
    client.put(first, "old")
    for function in (
        lambda txn: create(txn, first),
        lambda txn: (create(txn, first), txn.put(first, "newer")),
        lambda txn: (create(txn, first), txn.delete(first)),
        lambda txn: (txn.put("a", ""), create(txn, "a")),
    ):
        with pytest.raises(keel.AlreadyExistsError):
            client.transact(function)
    assert client.get(first) == "old"
    client.transact(lambda txn: (txn.delete(first), create(txn, first)))
    client.transact(lambda txn: create(txn, "rows/next"))
    assert [row.value for row in client.scan("rows/")] == ["new", "new"]


def test_an_asyncio_client_outlives_its_event_loop(member):
    client = keel.AsyncClient(member.endpoint)
    assert [asyncio.run(client.add("n")) for _ in range(2)] == [1, 2]
    asyncio.run(client.aclose())


def test_a_program_that_exits_releases_its_lock(client, run_python):
    run_python("-c", "import keel; c = keel.Client(); c.lock('l', ttl=3600); w = c.watch('a')")
    # The revocation gets only a second, so its result may come after the exit.
    wait_for("the lock is free", lambda: client.leader("l") is None)


def test_the_messages_do_not_enter_the_default_pool_of_protobuf():
    from google.protobuf import descriptor_pool

    for name in "etcdserverpb.RangeRequest", "keel.client.RangeRequest":
        with pytest.raises(KeyError):
            descriptor_pool.Default().FindMessageTypeByName(name)


def test_a_busy_client_works_in_the_parent_and_in_its_forked_children(run_python):
    run_python(str(LIBRARY / "tests/forking.py"))


def test_a_call_notices_a_fork_that_has_run_no_hooks(run_python):
    program = """if True:
        import os, keel
        client = keel.Client()
        lease, session = client.lease(3600), client._store.engine.cluster.session
        os.getpid = lambda: 1
        total = client.add("n")
        print(total, lease.alive, client._store.engine.cluster.session is session, flush=True)
        os._exit(0)
    """
    assert run_python("-c", program) == "1 False False\n"


def test_a_fork_leaves_no_epoll_object_to_share(run_python):
    program = "import keel, os; c = keel.Client(); c.get('a'); os.fork() and os._exit(0)\n"
    program += "for fd in os.scandir('/proc/self/fd'): print(os.readlink(fd))"
    files = run_python("-W", "ignore", "-c", program)
    assert "pipe:" in files
    assert "eventpoll" not in files


def test_the_readme_stores_and_pays_an_order(member, run_python):
    program = re.search(r"```python\n(.*?)```", (LIBRARY / "README.md").read_text(), re.S)[1]
    output = run_python("-c", program.replace("127.0.0.1:2379", member.endpoint))
    assert output == "ann\n1 teapot paid\n"
