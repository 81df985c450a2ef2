"""Tests interrupts, refusals and other rare events, by causing each at an exact moment."""

import asyncio
import concurrent.futures
import functools
import threading
from unittest import mock

from servers import KEELD, Cluster, ServerTest, wait_for

import keel
from keel._core import transport
from keel._core.failure import Failure
from keel._core.leases import LeaseKeeper
from keel._core.session import Session


class MishapsTest(ServerTest):
    def patch_next_put(self, instead):
        """Makes a put call `instead` while it holds a lock that its channel needs for closing."""
        self.client.put("a", 1)
        (connection,) = self.client._store.engine.connector._current.values()
        channel, lock = connection.borrow(), threading.RLock()
        raw = channel.raw
        self.is_closed = threading.Event()

        def close():
            with lock:
                raw.close()
                self.is_closed.set()

        channel.raw = mock.Mock(close=close)
        channel["/etcdserverpb.KV/Put"] = lambda *_: lock.acquire() and instead(lock)
        connection.give_back(channel)

    def test_an_interrupt_that_leaves_a_channel_locked_does_not_stop_the_client(self):
        def interrupt(lock):
            raise KeyboardInterrupt

        self.patch_next_put(interrupt)
        # A late attempt could be cancelled before the interrupt.
        with mock.patch.object(transport.Attempt, "cancel"):
            self.assertRaises(KeyboardInterrupt, self.client.put, "a", 2)
        self.assertTrue(self.is_closed.is_set())
        self.assertEqual(self.client.add("n"), 1)

    def test_a_signal_handler_can_close_the_client_in_the_middle_of_a_call(self):
        def handle(lock):
            try:
                self.client.close()
                wait_for("the engine stops", lambda: thread.stopped.is_set)
            finally:
                lock.release()
            raise SystemExit

        thread = self.client._store.engine.thread
        self.patch_next_put(handle)
        self.assertRaises(SystemExit, self.client.put, "a", 2)
        wait_for("the channel is closed", self.is_closed.is_set)

    def test_an_interrupt_leaks_no_sequence(self):
        session, take = self.client._store.engine.session, Session.take

        def interrupt(*arguments):
            take(*arguments)
            raise KeyboardInterrupt

        with mock.patch.object(Session, "take", interrupt):
            self.assertRaises(KeyboardInterrupt, self.client.put, "a", 1)
        wait_for("all is acknowledged", lambda: session._acknowledged == session._last)

    def test_only_the_first_fork_waits_long_for_the_channel_of_another_library(self):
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
        self.assertEqual(self.run_python("-W", "ignore", "-c", program).split(), ["2.0", "0.05"])

    def test_a_watch_that_a_busy_member_rejects_is_created_later(self):
        watches = self.client._store.engine.watches
        create, rejections = watches._on_created, iter(range(6))

        def reject(subscription, reply):
            if next(rejections, None) is not None:
                reply.canceled, reply.cancel_reason = True, "etcdserver: too many requests"
            create(subscription, reply)

        with mock.patch.object(watches, "_on_created", reject), self.client.watch("a") as watch:
            self.client.put("a", "seen")
            self.assertEqual(next(watch).value, "seen")

    def test_a_watch_in_the_future_lets_the_others_advance(self):
        start = self.client.put("a", 0) + 4
        with self.client.watch("idle") as idle, self.client.watch("a", start=start) as future:
            revision = self.client.put("a", 1)
            wait_for("it advances", lambda: idle._subscription.next_revision > revision)
            for value in 2, 3, 4:
                self.client.put("a", value)
            self.assertEqual(next(future).revision, start)

    def test_a_proxy_that_has_once_answered_404_is_not_taken_for_etcd(self):
        with keel.Client(self.member.endpoint) as client:
            engine = client._store.engine
            error = keel.UnsupportedError("Received http2 header with status: 404")
            with mock.patch.object(engine, "call", side_effect=error):
                ended = threading.Event()
                opening = engine._open_session()
                engine.post(lambda: engine.spawn(opening).add_done_callback(lambda _: ended.set()))
                ended.wait()
            wait_for("a write opens a session", lambda: client.put("a", 1) and engine.session)

    def test_only_advertised_addresses_of_the_same_cluster_get_the_token(self):
        with Cluster(KEELD, 1, extra=["--bcrypt-cost=4"], starts=False) as cluster:
            (own,) = cluster.members
            alias = own.client_url.replace("127.0.0.1", "localhost")
            cluster.start(advertise_client_urls=f"{alias},{self.member.client_url}")
            for command in "user add root:pw", "user grant-role root root", "auth enable":
                cluster.etcdctl(*command.split())
            spy = mock.patch("keel._core.engine.Attempt", wraps=transport.Attempt)
            with spy as attempts, keel.Client(own.endpoint, user="root", password="pw") as client:

                def sent_to_stranger():
                    return [
                        call.args[3]
                        for call in attempts.call_args_list.copy()
                        if str(call.args[0]._address) == self.member.endpoint
                    ]

                def has_alias():
                    client.get("a")
                    return len(client._store.engine.members.voters()) == 2

                wait_for("both addresses are asked", lambda: has_alias() and sent_to_stranger())
            self.assertEqual(set(sent_to_stranger()), {()})

    def test_a_login_that_is_refused_unchecked_is_no_outage(self):
        with Cluster(KEELD, 1, extra=["--bcrypt-cost=4"]) as cluster:
            for command in "user add root:pw", "user grant-role root root", "auth enable":
                cluster.etcdctl(*command.split())
            with keel.Client(cluster.members[0].endpoint, user="root", password="no") as client:

                def is_refused_unchecked():
                    with self.assertRaises(keel.LoginError) as caught:
                        client.get("a")
                    return "too many wrong passwords" in str(caught.exception)

                wait_for("the member stops checking", is_refused_unchecked, pause_s=0)

    def test_a_watch_outlasts_too_many_wrong_passwords(self):
        revision = self.client.put("a", "seen")
        login = self.client._store.engine.login
        text = "etcdserver: too many wrong passwords: try again in a second"
        refusals = [Failure("RESOURCE_EXHAUSTED", text).to_error() for _ in range(3)]

        async def log_in():
            if refusals:
                raise refusals.pop()
            login.is_needed = False

        login.task, login.is_needed = mock.Mock(join=log_in), True
        with self.client.watch("a", start=revision) as watch:
            self.assertEqual(next(watch).value, "seen")

    def test_waiters_and_observers_outlast_too_many_wrong_passwords(self):
        call, refused = self.client._store.call, set()

        def refuse_each_read_once(method, request, *more):
            if "sort_target" in str(request) and type(request) not in refused:
                refused.add(type(request))
                raise keel.LoginError("etcdserver: too many wrong passwords: try again in a second")
            return call(method, request, *more)

        patch = mock.patch.object(self.client._store, "call", refuse_each_read_once)
        with patch, self.client.campaign("office", "ann"):
            self.assertEqual(next(self.client.observe("office")).value, "ann")
        self.assertEqual(len(refused), 2)

    def test_a_client_that_is_being_closed_joins_no_queue(self):
        revoke, has_tried = LeaseKeeper.try_to_revoke, threading.Event()

        async def revoke_late(keeper, timeout_s):
            while not has_tried.is_set():
                await asyncio.sleep(0.01)
            await revoke(keeper, timeout_s)

        client = keel.Client(self.member.endpoint)
        client.lease(3600)
        engine = client._store.engine
        with mock.patch.object(LeaseKeeper, "try_to_revoke", revoke_late):
            engine.post(engine.close)
            try:
                wait_for("it is being closed", lambda: engine.is_closing)
                self.assertRaises(keel.ClosedError, client.lock, "l", ttl=3600)
            finally:
                has_tried.set()
                client.close()
        self.assertEqual(list(self.client.scan("__keel/locks/l/@/")), [])

    def test_a_failed_release_does_not_hide_that_the_block_has_committed(self):
        async def write_with_asyncio():
            async with keel.AsyncClient(self.member.endpoint) as client, client.lock("a"):
                await client.add("n")

        outage = mock.patch.object(LeaseKeeper, "revoke", side_effect=keel.UnavailableError("down"))
        with outage, self.assertLogs("keel", "WARNING") as logs:
            for held in self.client.lock("b"), self.client.campaign("c", ""), self.client.lease():
                with held:
                    self.client.add("n")
            asyncio.run(write_with_asyncio())
            self.client.lock("d").release()
        self.assertEqual((self.client.get("n", int), len(logs.output)), (4, 5))

    def test_a_waiter_that_loses_its_lease_queues_again(self):
        def keys():
            return {entry.key for entry in self.client.scan("__keel/locks/l/@/")}

        with concurrent.futures.ThreadPoolExecutor() as pool:
            with self.client.lock("l", ttl=3600) as holder:
                waiting = pool.submit(self.client.lock, "l", ttl=3600)
                wait_for("it has joined", lambda: len(keys()) == 2)
                (old,) = keys() - {holder.key}
                self.member.cluster.etcdctl("lease", "revoke", old.rpartition("/")[2])
            with waiting.result() as lock:
                self.assertEqual(keys(), {lock.key})
                self.assertNotEqual(lock.key, old)

    def test_a_range_in_a_transaction_may_contain_a_number(self):
        def scan(make_range, tx):
            number = tx.add("n")
            tx.put(f"o/{number}/a", "own")
            return [entry.value for entry in tx.scan(make_range(number))]

        for make_range in (
            lambda number: keel.prefix(f"o/{number}/"),
            lambda number: keel.prefix(f"o/{number}"),
            lambda number: keel.Range(f"o/{number}/a", f"o/{number}/z"),
        ):
            self.assertEqual(self.client.transact(functools.partial(scan, make_range)), ["own"])
