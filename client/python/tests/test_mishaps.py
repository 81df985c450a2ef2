"""Tests interrupts, refusals and other rare events, by causing each at an exact moment."""

import asyncio
import concurrent.futures
import contextlib
import gc
import select
import signal
import socket
import threading
from unittest import mock

import pytest

import keel
from keel._core import call, transport
from keel._core.leases import LeaseKeeper
from keel._core.sender import Sender
from keel._core.session import Session
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.proxy import Proxy

pytestmark = pytest.mark.usefixtures("client")


def test_an_interrupt_during_a_call_leaves_its_reply_to_nobody(client):
    client.put("a", "of the interrupted call")
    with mock.patch("keel._core.waiting._block_on_sockets", side_effect=KeyboardInterrupt):
        with pytest.raises(KeyboardInterrupt):
            client.get("a")
    assert client.get("b") is None
    assert not client._store.engine.cluster.slots._holders


def test_a_signal_handler_can_close_the_client_in_the_middle_of_a_call(member, client, request):
    client.lease(3600)
    member.freeze()
    request.addfinalizer(member.wake)
    old = signal.signal(signal.SIGUSR1, lambda *_: client.close())
    request.addfinalizer(lambda: signal.signal(signal.SIGUSR1, old))
    step = transport.Exchange.step

    def step_and_signal(exchange):
        step(exchange)
        if threading.current_thread() is threading.main_thread():
            signal.raise_signal(signal.SIGUSR1)

    with mock.patch.object(transport.Exchange, "step", step_and_signal):
        with pytest.raises(keel.OutcomeUnknownError, match="closed"):
            client.put("a", 2)


def test_an_interrupt_leaks_no_sequence(client):
    session, take = client._store.engine.cluster.session, Session.take

    def interrupt(*arguments):
        take(*arguments)
        raise KeyboardInterrupt

    with mock.patch.object(Session, "take", interrupt):
        with pytest.raises(KeyboardInterrupt):
            client.put("a", 1)
    wait_for("all is acknowledged", lambda: session._acknowledged == session._last)


def test_an_interrupt_at_the_end_of_a_call_leaks_neither_its_sequence_nor_its_slot(client):
    client.put("a", 1)
    cluster = client._store.engine.cluster

    def interrupt(*_):
        raise KeyboardInterrupt

    with mock.patch.object(Session, "release", interrupt), contextlib.suppress(KeyboardInterrupt):
        client.put("a", 2)
    gc.collect()
    client.put("a", 3)
    assert cluster.session._acknowledged == cluster.session._last and not cluster.slots._holders


def test_an_interrupted_attempt_is_no_empty_reply(member):
    def interrupt(*_):
        raise KeyboardInterrupt

    with keel.Client(member.endpoint) as client:
        client.get("a")
        with mock.patch.object(transport.Exchange, "_receive", interrupt):
            with pytest.raises(KeyboardInterrupt):
                client.put("a", 1)  # while it opens its session
        client.put("a", 2)


def test_a_full_socket_that_takes_no_bytes_lets_the_call_wait():
    # That is how a TLS socket of gevent says that it would block.
    exchange = mock.Mock(**{"_socket.send.side_effect": [0]})
    assert transport.Exchange._send(exchange, b"request") == b"request"
    assert exchange.wants_to_write is True


def test_a_watch_that_a_busy_member_rejects_is_created_later(client):
    watches = client._store.engine.watches
    receive, rejections = watches._receive, iter(range(6))
    details = keel._proto.ErrorDetails(retry=keel._proto.Retry.LATER)
    rejection = keel._proto.WatchResponse(created=True, canceled=True, cancel_details=details)

    def reject(subscription, member, message):
        is_rejected = next(rejections, None) is not None
        return receive(
            subscription, member, rejection.SerializeToString() if is_rejected else message
        )

    with mock.patch.object(watches, "_receive", reject), client.watch("a") as watch:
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


@pytest.mark.parametrize(
    "response",
    [
        b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n",
        b"HTTP/1.0 502 Bad Gateway\r\n\r\n<html>",
        b"HTTP/1.1 200 OK\r\ncontent-type: text/html\r\ncontent-length: 2\r\n\r\nhi",
        b"HTTP/1.1 200 OK\r\ncontent-type: application/proto\r\n\r\n",
        b"HTTP/1.1 200 OK\r\ncontent-type: application/proto\r\ntransfer-encoding: x\r\n\r\nz\r\n",
        b"SSH-2.0\r\n\r\n",
    ],
)
def test_a_write_is_repeated_after_a_response_that_is_not_from_keel(client, response):
    receive, responses = transport.Exchange._receive, [response]

    def replace(exchange):
        data = yield from receive(exchange)
        return responses.pop() if responses and "keel-session" in dict(exchange.metadata) else data

    with mock.patch.object(transport.Exchange, "_receive", replace):
        assert client.add("n") == 1
    assert not responses


def test_a_call_and_a_watch_leave_a_dead_connection_to_their_only_address(member, monkeypatch):
    def hold(_):
        if threading.current_thread() in dead:
            may_pass.wait()
        seen.add(threading.current_thread())

    monkeypatch.setattr(call, "STALL_S", 0.5)
    monkeypatch.setattr("keel._core.watches.STALL_S", 4)
    seen, dead, may_pass = set(), set(), threading.Event()
    with Proxy(member.endpoint, before_replying=hold) as proxy:
        try:
            with (
                keel.Client(proxy.endpoint, discover=False) as client,
                client.watch("n", int) as watch,
            ):
                client.put("a", 1)
                dead |= seen
                assert client.add("n") == next(watch).value == 1
        finally:
            may_pass.set()


def test_a_name_may_resolve_slowly_and_have_dead_addresses(member):
    look_up, may_answer, outage = socket.getaddrinfo, threading.Event(), []

    def resolve(host, port, family, kind, protocol=0, flags=0):
        if not flags and host == "slow.test":
            may_answer.wait()
        if not flags and host == "several.test" and not outage:
            return look_up("127.0.0.1", 1, family, kind) + look_up("127.0.0.1", port, family, kind)
        return look_up(host, port, family, kind, protocol, flags or socket.AI_NUMERICHOST)

    port = member.endpoint.partition(":")[2]
    with mock.patch.object(socket, "getaddrinfo", resolve):
        with keel.Client(f"slow.test:{port},several.test:{port}", discover=False) as client:
            assert client.add("n") == 1
            for each in client._store.engine.cluster.members.all:
                each.pool.drop_idle()
            outage.append("the name is no longer known")
            # Its last address may belong to another cluster by now.
            with pytest.raises(keel.UnavailableError):
                client.add("n", timeout=0.5)
        may_answer.set()


def test_a_cancelled_call_keeps_its_connection_and_sends_nothing_more(member, client):
    async def cancel(coroutine):
        task = asyncio.ensure_future(coroutine)
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])

    async def main():
        async with keel.AsyncClient(member.endpoint) as other:
            cluster = other._store.engine.cluster
            await other.put("a", 1)
            cluster.members.all[0].pool.drop_idle()
            with mock.patch.object(transport.Exchange, "_connect", connect_slowly):
                await cancel(other.put("a", 2))
            await cancel(other.get("a"))
            attempts = set(cluster._abandoned)
            while cluster._abandoned:
                assert await other.get("b") is None
            assert len(attempts) == 2 and not any(each._socket or each.failure for each in attempts)

    def connect_slowly(exchange):
        yield from connect(exchange)
        exchange.wants_to_write = True
        yield

    connect = transport.Exchange._connect
    asyncio.run(main())
    assert client.get("a", int) == 1


def test_watches_leave_half_of_the_files_to_the_rest(client):
    with mock.patch("os.sysconf", return_value=4), client.watch("a"), client.watch("b"):
        with pytest.raises(keel.KeelError, match="ulimit -n"):
            client.watch("c")


def test_asyncio_works_on_a_loop_that_cannot_watch_sockets(member):
    async def main():
        asyncio.get_running_loop().add_reader = mock.Mock(side_effect=NotImplementedError)
        async with keel.AsyncClient(member.endpoint) as client:
            return await client.add("n")

    assert asyncio.run(main()) == 1


def test_one_call_is_enough_to_outlive_the_only_endpoint(keeld):
    with Cluster(keeld, 3, extra=["--bcrypt-cost=4"]) as cluster:
        for command in "user add root:pw", "user grant-role root root", "auth enable":
            cluster.etcdctl(*command.split())
        seed = cluster.members[0]
        with keel.Client(seed.endpoint, user="root", password="pw", timeout=120) as client:
            client.get("a")
            seed.kill()
            assert client.add("n") == 1


def test_only_advertised_addresses_of_the_same_cluster_get_the_token(keeld, member):
    with Cluster(keeld, 1, extra=["--bcrypt-cost=4"], starts=False) as cluster:
        (own,) = cluster.members
        alias = own.client_url.replace("127.0.0.1", "localhost")
        cluster.start(advertise_client_urls=f"{alias},{member.client_url}")
        for command in "user add root:pw", "user grant-role root root", "auth enable":
            cluster.etcdctl(*command.split())
        spy = mock.patch.object(Sender, "send", autospec=True, side_effect=Sender.send)
        with spy as attempts, keel.Client(own.endpoint, user="root", password="pw") as client:

            def sent_to_stranger():
                return [
                    each.args[4]
                    for each in attempts.call_args_list.copy()
                    if str(each.args[1].address) == member.endpoint
                ]

            def has_alias():
                client.get("a")
                return len(client._store.engine.cluster.members.voters()) == 2

            wait_for("both addresses are asked", lambda: has_alias() and sent_to_stranger())
        assert set(sent_to_stranger()) == {()}


def test_an_address_that_passes_to_a_cluster_with_logins_is_left(keeld):
    def count_voters():
        engine.cluster.discovery.refresh()
        client.get("a")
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
                return caught.value.reason == "TooManyLogins"

            wait_for("the member stops checking", is_refused_unchecked, pause_s=0)


def test_a_watch_outlasts_too_many_wrong_passwords(client):
    revision = client.put("a", "seen")
    login = client._store.engine.cluster.login
    refusals = [keel.LoginError(reason="TooManyLogins") for _ in range(3)]

    async def log_in():
        if refusals:
            raise refusals.pop()

    login.log_in, login.is_needed = log_in, True
    with client.watch("a", start=revision) as watch:
        assert next(watch).value == "seen"


def test_waiters_and_observers_outlast_too_many_wrong_passwords(client):
    call, refused = client._store.call, set()

    def refuse_each_read_once(method, request, *more):
        if "sort_target" in str(request) and type(request) not in refused:
            refused.add(type(request))
            raise keel.LoginError(reason="TooManyLogins")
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
        engine.close()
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


def test_after_a_burst_few_connections_stay_open(member):
    async def main():
        async with keel.AsyncClient(member.endpoint, timeout=120) as client:
            with mock.patch.object(transport.Exchange, "_connect", count_and_connect):
                await asyncio.gather(*(client.add("burst") for _ in range(1000)))
            assert len(opened) > 40
            wait_for("few connections", lambda: member.metric("keel_client_connections") <= 20)

    def count_and_connect(exchange):
        opened.append(exchange)
        return connect(exchange)

    opened, connect = [], transport.Exchange._connect
    asyncio.run(main())


def test_a_write_on_a_connection_that_the_member_has_just_closed_happens_once(keeld):
    def borrow_and_lose(pool, now):
        if (connection := borrow(pool, now)) is not None and not lost:
            for _ in range(400):
                other = stack.enter_context(socket.create_connection(connection.getpeername()))
                other.sendall(b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n")
                other.recv(1000)
            assert select.select([connection], [], [], 30)[0], "the member has closed it"
            lost.append(connection)
        return connection

    borrow, lost = transport.Pool.borrow, []
    with Cluster(keeld, nodes=1, starts=False) as cluster, contextlib.ExitStack() as stack:
        member = cluster.members[0]
        member.runner = ["prlimit", "--nofile=1024:1024"]  # allows about 255 connections
        cluster.start(client_threads="1")
        with keel.Client(member.endpoint, timeout=120, connect_timeout=120) as client:
            assert client.add("n") == 1
            with mock.patch.object(transport.Pool, "borrow", borrow_and_lose):
                assert client.add("n") == 2
            assert lost and client.get("n", int) == 2
