"""Tests the things that are special to Python; tests/system/clients has those that all clients share."""

import asyncio
import gc
import re
import threading
import warnings

from servers import LIBRARY, ServerTest, wait_for

import keel


class ClientTest(ServerTest):
    def test_a_slow_reader_pauses_its_watch_and_loses_nothing(self):
        with self.client.watch("big", bytes) as slow, self.client.watch("small") as other:
            revisions = [self.client.put("big", bytes(1 << 20)) for _ in range(20)]
            wait_for("the watch pauses", lambda: slow._subscription.is_paused)
            self.client.put("small", "goes on")
            self.assertEqual(next(other).value, "goes on")
            self.assertEqual([next(slow).revision for _ in revisions], revisions)
            self.assertIsNone(slow.poll())

    def test_many_watches_share_one_stream(self):
        watches = [self.client.watch(f"k{each}", int) for each in range(100)]
        self.assertLess(threading.active_count(), 20)
        self.client.txn(then=[keel.Put(f"k{each}", each) for each in range(100)])
        self.assertEqual([next(watch).value for watch in watches], list(range(100)))

    def test_forgotten_watches_and_clients_end_their_threads(self):
        def count(name):
            gc.collect()
            return sum(thread.name == name for thread in threading.enumerate())

        client = keel.Client(self.member.endpoint)
        watch = client.watch("a")
        wait_for("both run", lambda: (count("keel-watch"), count("keel-client")) == (1, 2))
        del watch
        wait_for("the stream ends", lambda: count("keel-watch") == 0)
        del client
        wait_for("the client ends", lambda: count("keel-client") == 1)

    def test_closing_ends_a_blocked_call_and_a_blocked_watch(self):
        errors, watch = [], self.client.watch("a")

        def run(function):
            try:
                function()
            except keel.KeelError as error:
                errors.append(type(error))

        self.member.freeze()
        self.addCleanup(self.member.wake)
        functions = lambda: self.client.get("a"), lambda: next(watch)
        threads = [threading.Thread(target=run, args=[each]) for each in functions]
        for thread in threads:
            thread.start()
        wait_for("the call is late", lambda: self.client._store.engine.retriers)
        self.client.close()
        for thread in threads:
            thread.join()
        self.assertEqual(errors, [keel.ClosedError] * 2)

    def test_a_write_moves_to_a_new_session_if_the_old_one_has_ended(self):
        number = int(dict(self.client._store.engine.session.describe(0, 0))["keel-session"])
        # The only field of a CloseRequest has the type and the number of a lease's id.
        self.member.call(
            "/keel.api.Session/Close", keel._proto.LeaseRevokeRequest(ID=number).SerializeToString()
        )
        old = self.client._store.engine.session
        self.assertEqual(self.client.add("n"), 1)
        self.assertIsNot(self.client._store.engine.session, old)

    def test_a_clone_never_gets_the_reply_of_its_original(self):
        for lead in 1, 2:  # With 2, the original has acknowledged the clone's next sequence.
            session = self.client._store.engine.session
            before = session._last
            last = [self.client.add("n") for _ in range(lead)][-1]
            session._last = session._acknowledged = before
            self.assertEqual(self.client.add("n"), last + 1)

    def test_more_writes_than_fit_into_a_session_wait_for_room(self):
        async def main():
            async with keel.AsyncClient(self.member.endpoint, timeout=300) as client:
                return await asyncio.gather(*(client.add("n") for _ in range(2500)))

        self.assertEqual(sorted(asyncio.run(main())), list(range(1, 2501)))

    def test_a_cancelled_task_leaves_the_queue_of_a_lock(self):
        async def main():
            async with keel.AsyncClient(self.member.endpoint) as client, client.lock("l"):
                waiting = asyncio.create_task(client.lock("l", ttl=3600))
                async with client.watch(
                    keel.prefix("__keel/locks/l/@/"), start=1 + self.client.put("a", 1)
                ) as watch:
                    self.assertEqual((await watch.poll(300)).type, "put")
                    waiting.cancel()
                    self.assertEqual((await watch.poll(300)).type, "delete")

        asyncio.run(main())

    def test_a_client_that_closes_right_after_a_cancellation_leaves_the_queue(self):
        async def main():
            async with keel.AsyncClient(self.member.endpoint) as client:
                waiting = asyncio.create_task(client.lock("l", ttl=3600))
                await asyncio.to_thread(wait_for, "it has joined", lambda: count() == 2)
                waiting.cancel()
                await asyncio.wait([waiting])

        def count():
            return len(list(self.client.scan("__keel/locks/l/@/")))

        with self.client.lock("l"):
            asyncio.run(main())
            wait_for("it has left", lambda: count() == 1)

    def test_a_checked_transaction_commits_only_while_the_lock_is_held(self):
        def write(value, meanwhile):
            self.client.transact(lambda txn: (lock.check(txn), meanwhile(), txn.put("a", value)))

        lock = self.client.lock("l", ttl=3600)
        write("held", lambda: None)
        self.assertRaises(keel.LeaseNotFoundError, write, "lost", lock.release)
        self.assertEqual(self.client.get("a"), "held")

    def test_an_asyncio_leader_checks_its_transactions(self):
        async def main():
            async with keel.AsyncClient(self.member.endpoint) as client:
                async with client.campaign("e", "me", ttl=3600) as leadership:
                    await client.transact(leadership.check)
                with self.assertRaises(keel.LeaseNotFoundError):
                    await client.transact(leadership.check)

        asyncio.run(main())

    def test_a_key_that_looks_like_a_prefix_gets_a_warning(self):
        for method in self.client.delete, self.client.watch:
            with self.assertWarnsRegex(UserWarning, r"keel\.prefix\('a/'\)") as caught:
                method("a/")
            self.assertEqual(caught.filename, __file__)
            with warnings.catch_warnings():
                warnings.filterwarnings("error", category=UserWarning)
                for keys in "a", b"a/", keel.prefix("a/"):
                    method(keys)

    def test_https_for_a_plain_server_advises_http(self):
        with keel.Client("https://" + self.member.endpoint.split("//")[-1]) as client:
            self.assertRaisesRegex(keel.TlsError, "use http://", client.get, "a")

    def test_create_only_in_a_transaction_overwrites_nothing(self):
        def create(txn, key):
            txn.put(key, "new", create_only=True)

        first = f"rows/{keel.pad(1)}"
        self.client.put(first, "old")
        for function in (
            lambda txn: create(txn, first),
            lambda txn: create(txn, f"rows/{txn.add('n')}"),
            lambda txn: (create(txn, key := f"rows/{txn.add('n')}"), txn.put(key, "newer")),
            lambda txn: (create(txn, f"rows/{txn.add('n')}"), txn.get("n")),
            lambda txn: (txn.put("a", ""), create(txn, "a")),
        ):
            self.assertRaises(keel.AlreadyExistsError, self.client.transact, function)
        self.client.transact(lambda txn: (create(txn, k := f"rows/{txn.add('n')}"), txn.delete(k)))
        self.assertEqual(self.client.get(first), "old")
        self.client.transact(lambda txn: (txn.delete(first), create(txn, first)))
        self.client.transact(lambda txn: create(txn, f"rows/{txn.add('n')}"))
        self.assertEqual([row.value for row in self.client.scan("rows/")], ["new", "new"])

    def test_an_asyncio_client_outlives_its_event_loop(self):
        client = keel.AsyncClient(self.member.endpoint)
        self.assertEqual([asyncio.run(client.add("n")) for _ in range(2)], [1, 2])
        asyncio.run(client.aclose())

    def test_a_program_that_exits_releases_its_lock(self):
        self.run_python(
            "-c", "import keel; c = keel.Client(); c.lock('l', ttl=3600); w = c.watch('a')"
        )
        # The revocation gets only a second, so its result may come after the exit.
        wait_for("the lock is free", lambda: self.client.leader("l") is None)

    def test_the_messages_do_not_enter_the_default_pool_of_protobuf(self):
        from google.protobuf import descriptor_pool

        for name in "etcdserverpb.RangeRequest", "keel.client.RangeRequest":
            self.assertRaises(KeyError, descriptor_pool.Default().FindMessageTypeByName, name)

    def test_a_busy_client_works_in_the_parent_and_in_its_forked_children(self):
        self.run_python(str(LIBRARY / "tests/forking.py"))

    def test_a_call_notices_a_fork_that_has_run_no_hooks(self):
        program = """if True:
            import os, keel
            client = keel.Client()
            lease, session = client.lease(3600), client._store.engine.session
            os.getpid = lambda: 0
            print(client.add("n"), lease.alive, client._store.engine.session is session, flush=True)
            os._exit(0)
        """
        self.assertEqual(self.run_python("-c", program), "1 False False\n")

    def test_a_fork_leaves_no_epoll_object_to_share(self):
        program = "import keel, os; c = keel.Client(); c.get('a'); os.fork() and os._exit(0)\n"
        program += "for fd in os.scandir('/proc/self/fd'): print(os.readlink(fd))"
        files = self.run_python("-W", "ignore", "-c", program)
        self.assertIn("pipe:", files)
        self.assertNotIn("eventpoll", files)


class ReadmeTest(ServerTest):
    def test_the_readme_stores_a_user_and_an_order(self):
        program = re.search(r"```python\n(.*?)```", (LIBRARY / "README.md").read_text(), re.S)[1]
        output = self.run_python("-c", program.replace("127.0.0.1:2379", self.member.endpoint))
        self.assertEqual(
            output.splitlines(),
            [
                "User(name='Ann', email='ann@example.com')",
                "order 1",
                f"orders/ann/{keel.pad(1)} {{'item': 'teapot', 'user': 'ann'}}",
            ],
        )
