"""Tests interrupts, refusals and other rare events, by causing each at an exact moment."""

import asyncio
import concurrent.futures
import threading
from unittest import mock

import pytest

import keel
from keel._core import transport
from keel._core.failure import Failure
from keel._core.leases import LeaseKeeper
from keel._core.session import Session
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.proxy import Proxy

pytestmark = pytest.mark.usefixtures("client")


def patch_next_put(client, instead):
    """Makes a put call `instead` while it holds a lock that its channel needs for closing.
    Returns an event that is set when the channel is closed."""
    client.put("a", 1)
    (connection,) = client._store.engine.cluster.connector._current.values()
    channel, lock = connection.borrow(), threading.RLock()
    raw = channel.raw
    is_closed = threading.Event()

    def close():
        with lock:
            raw.close()
            is_closed.set()

    channel.raw = mock.Mock(close=close)
    channel["/etcdserverpb.KV/Put"] = lambda *_: lock.acquire() and instead(lock)
    connection.give_back(channel)
    return is_closed


def test_an_interrupt_that_leaves_a_channel_locked_does_not_stop_the_client(client):
    def interrupt(lock):
        raise KeyboardInterrupt

    is_closed = patch_next_put(client, interrupt)
    # A late attempt could be cancelled before the interrupt.
    with mock.patch.object(transport.Attempt, "cancel"):
        with pytest.raises(KeyboardInterrupt):
            client.put("a", 2)
    assert is_closed.is_set()
    assert client.add("n") == 1


def test_a_signal_handler_can_close_the_client_in_the_middle_of_a_call(client):
    def handle(lock):
        try:
            client.close()
            wait_for("the engine stops", lambda: thread.stopped.is_set)
        finally:
            lock.release()
        raise SystemExit

    thread = client._store.engine.thread
    is_closed = patch_next_put(client, handle)
    with pytest.raises(SystemExit):
        client.put("a", 2)
    wait_for("the channel is closed", is_closed.is_set)


def test_an_interrupt_leaks_no_sequence(client):
    session, take = client._store.engine.cluster.session, Session.take

    def interrupt(*arguments):
        take(*arguments)
        raise KeyboardInterrupt

    with mock.patch.object(Session, "take", interrupt):
        with pytest.raises(KeyboardInterrupt):
            client.put("a", 1)
    wait_for("all is acknowledged", lambda: session._acknowledged == session._last)


def test_only_the_first_fork_waits_long_for_the_channel_of_another_library(run_python):
    program = """if True:
        import os, keel
        from keel._core import fork
        # A fork during gRPC's shutdown can hang, so this only pretends to wait in vain.
        wait = fork._wait_until
        fork._wait_until = lambda met, *limit: print(*limit, end="") or wait(met, 60) and False
        client = keel.Client()
        for _ in range(2):
            client.get("a")
            os.fork() or os._exit(0)
            print()
    """
    assert run_python("-W", "ignore", "-c", program).split() == ["2.0", "0.05"]


def test_a_watch_that_a_busy_member_rejects_is_created_later(client):
    watches = client._store.engine.watches
    create, rejections = watches._on_created, iter(range(6))

    def reject(subscription, reply):
        if next(rejections, None) is not None:
            reply.canceled, reply.cancel_reason = True, "etcdserver: too many requests"
        create(subscription, reply)

    with mock.patch.object(watches, "_on_created", reject), client.watch("a") as watch:
        client.put("a", "seen")
        assert next(watch).value == "seen"


def test_a_watch_in_the_future_lets_the_others_advance(client):
    start = client.put("a", 0) + 4
    with client.watch("idle") as idle, client.watch("a", start=start) as future:
        revision = client.put("a", 1)
        wait_for("it advances", lambda: idle._subscription.next_revision > revision)
        for value in 2, 3, 4:
            client.put("a", value)
        assert next(future).revision == start


def test_a_write_is_repeated_after_a_proxy_has_answered_404(client):
    accept, failures = transport.Attempt._accept, ["Received http2 header with status: 404"]

    def refuse(attempt, reply):
        accept(attempt, reply)
        if attempt._path.endswith("/Txn") and failures:
            attempt.failure = Failure("UNIMPLEMENTED", failures.pop())

    with mock.patch.object(transport.Attempt, "_accept", refuse):
        assert client.add("n") == 1
    assert not failures


def test_only_advertised_addresses_of_the_same_cluster_get_the_token(keeld, member):
    with Cluster(keeld, 1, extra=["--bcrypt-cost=4"], starts=False) as cluster:
        (own,) = cluster.members
        alias = own.client_url.replace("127.0.0.1", "localhost")
        cluster.start(advertise_client_urls=f"{alias},{member.client_url}")
        for command in "user add root:pw", "user grant-role root root", "auth enable":
            cluster.etcdctl(*command.split())
        spy = mock.patch("keel._core.sender.Attempt", wraps=transport.Attempt)
        with spy as attempts, keel.Client(own.endpoint, user="root", password="pw") as client:

            def sent_to_stranger():
                return [
                    call.args[3]
                    for call in attempts.call_args_list.copy()
                    if str(call.args[0]._address) == member.endpoint
                ]

            def has_alias():
                client.get("a")
                return len(client._store.engine.cluster.members.voters()) == 2

            wait_for("both addresses are asked", lambda: has_alias() and sent_to_stranger())
        assert set(sent_to_stranger()) == {()}


def test_an_address_that_passes_to_a_cluster_with_logins_is_left(keeld):
    def count_voters():
        engine.post(engine.cluster.discovery.refresh)
        return len(engine.cluster.members.voters())

    with Cluster(keeld, 1, extra=["--bcrypt-cost=4"]) as stranger:
        for command in "user add root:pw", "user grant-role root root", "auth enable":
            stranger.etcdctl(*command.split())
        with Cluster(keeld, 1, starts=False) as cluster, Proxy(cluster) as proxy:
            cluster.start(advertise_client_urls=f"http://{proxy.endpoint}")
            with keel.Client(cluster.members[0].endpoint) as client:
                engine = client._store.engine
                wait_for("the address is used", lambda: count_voters() == 2)
                proxy.switch_to(stranger)
                wait_for("the address is left", lambda: count_voters() == 1)
                client.put("a", 1)


def test_a_login_that_is_refused_unchecked_is_no_outage(keeld):
    with Cluster(keeld, 1, extra=["--bcrypt-cost=4"]) as cluster:
        for command in "user add root:pw", "user grant-role root root", "auth enable":
            cluster.etcdctl(*command.split())
        with keel.Client(cluster.members[0].endpoint, user="root", password="no") as client:

            def is_refused_unchecked():
                with pytest.raises(keel.LoginError) as caught:
                    client.get("a")
                return "too many wrong passwords" in str(caught.value)

            wait_for("the member stops checking", is_refused_unchecked, pause_s=0)


def test_a_watch_outlasts_too_many_wrong_passwords(client):
    revision = client.put("a", "seen")
    login = client._store.engine.cluster.login
    text = "etcdserver: too many wrong passwords: try again in a second"
    refusals = [Failure("RESOURCE_EXHAUSTED", text).to_error() for _ in range(3)]

    async def log_in():
        if refusals:
            raise refusals.pop()
        login.is_needed = False

    login.task, login.is_needed = mock.Mock(join=log_in), True
    with client.watch("a", start=revision) as watch:
        assert next(watch).value == "seen"


def test_waiters_and_observers_outlast_too_many_wrong_passwords(client):
    call, refused = client._store.call, set()

    def refuse_each_read_once(method, request, *more):
        if "sort_target" in str(request) and type(request) not in refused:
            refused.add(type(request))
            raise keel.LoginError("etcdserver: too many wrong passwords: try again in a second")
        return call(method, request, *more)

    patch = mock.patch.object(client._store, "call", refuse_each_read_once)
    with patch, client.campaign("office", "ann"):
        assert next(client.observe("office")).value == "ann"
    assert len(refused) == 2


def test_a_client_that_is_being_closed_joins_no_queue(member, client):
    revoke, has_tried = LeaseKeeper.try_to_revoke, threading.Event()

    async def revoke_late(keeper, timeout_s):
        while not has_tried.is_set():
            await asyncio.sleep(0.01)
        await revoke(keeper, timeout_s)

    other = keel.Client(member.endpoint)
    other.lease(3600)
    engine = other._store.engine
    with mock.patch.object(LeaseKeeper, "try_to_revoke", revoke_late):
        engine.post(engine.close)
        try:
            wait_for("it is being closed", lambda: engine.is_closing)
            with pytest.raises(keel.ClosedError):
                other.lock("l", ttl=3600)
        finally:
            has_tried.set()
            other.close()
    assert list(client.scan("__keel/locks/l/@/")) == []


def test_a_failed_release_does_not_hide_that_the_block_has_committed(
    member, client, count_warnings
):
    async def write_with_asyncio():
        async with keel.AsyncClient(member.endpoint) as async_client, async_client.lock("a"):
            await async_client.add("n")

    outage = mock.patch.object(LeaseKeeper, "revoke", side_effect=keel.UnavailableError("down"))
    with outage:
        for held in client.lock("b"), client.campaign("c", ""), client.lease():
            with held:
                client.add("n")
        asyncio.run(write_with_asyncio())
        client.lock("d").release()
    assert (client.get("n", int), count_warnings()) == (4, 5)


def test_a_waiter_that_loses_its_lease_queues_again(member, client):
    def keys():
        return {entry.key for entry in client.scan("__keel/locks/l/@/")}

    with concurrent.futures.ThreadPoolExecutor() as pool:
        with client.lock("l", ttl=3600) as holder:
            waiting = pool.submit(client.lock, "l", ttl=3600)
            wait_for("it has joined", lambda: len(keys()) == 2)
            (old,) = keys() - {holder.key}
            member.cluster.etcdctl("lease", "revoke", old.rpartition("/")[2])
        with waiting.result() as lock:
            assert keys() == {lock.key}
            assert lock.key != old
