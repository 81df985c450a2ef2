"""Tests how live config and services work with threads, event loops and `fork`."""

import asyncio
import gc
import logging
import os
import queue
import re
import threading
from unittest import mock

from servers import LIBRARY, ServerTest, wait_for

import keel

TIMEOUT_S = 120


class LiveTest(ServerTest):
    def setUp(self):
        super().setUp()
        self.client.put("app/n", 1)
        handler = logging.NullHandler()
        logging.getLogger("keel").addHandler(handler)
        self.addCleanup(logging.getLogger("keel").removeHandler, handler)

    def list_keys(self, prefix):
        return [entry.key for entry in self.client.scan(prefix)]

    def test_callbacks_may_use_the_client_and_exit_and_close_it(self):
        client, seen = keel.Client(self.member.endpoint), queue.SimpleQueue()

        def on_change(config):
            if config.value["n"] == 2:
                client.put("app/n", 3)
                raise SystemExit
            client.close()
            seen.put(config.value)

        client.load_config("app/", dict, check=lambda _: client.get("app/n"), on_change=on_change)
        gc.collect()  # A config that the program does not keep must go on.
        self.client.put("app/n", 2)
        self.assertEqual(seen.get(timeout=TIMEOUT_S), {"n": 3})

    def test_only_a_release_that_concerns_the_instance_causes_a_read(self):
        job = self.client.load_config("app/", dict)._job
        reading = mock.Mock(revision=10, is_chosen=False)

        def causes_read(key, percent, revision=11):
            value = b'{"version": "v", "targets": [{"percent": %d}]}' % percent
            event = mock.Mock(kv=mock.Mock(key=key, value=value, mod_revision=revision))
            return job._is_outdated(reading, [mock.Mock(take=iter([event, None]).__next__)])

        self.assertFalse(causes_read(b"__keel/releases/app/", 0))
        self.assertFalse(causes_read(b"app/n", 0, revision=10))
        self.assertTrue(causes_read(b"__keel/releases/app/", 100))
        self.assertTrue(causes_read(b"app/n", 0))
        reading.is_chosen = True
        self.assertTrue(causes_read(b"__keel/releases/app/", 0))

    def test_a_check_may_return_false_and_a_long_reason_is_cut_between_characters(self):
        def check(value):
            if value["n"] == 3:
                raise ValueError("a" + "é" * 1000)
            return value["n"] == 1

        config = self.client.load_config("app/", dict, check=check)
        self.client.put("app/n", 2)
        wait_for("it is rejected", lambda: config.rejected)
        self.assertRaises(
            keel.ConfigRejectedError, self.client.load_config, "app/", dict, check=check
        )
        self.client.put("app/n", 3)
        wait_for("the next is rejected", lambda: config.rejected.reason == "a" + "é" * 499)
        self.assertEqual(config.current().value, {"n": 1})

    def test_a_blocked_callback_holds_up_neither_the_list_nor_closing(self):
        entered, released = threading.Event(), threading.Event()
        self.addCleanup(released.set)
        with self.client.resolve("s", on_change=lambda _: entered.set() or released.wait()) as s:
            self.assertRaises(keel.NoInstanceError, s.pick)
            self.client.register("s", "a:1")
            self.assertTrue(entered.wait(TIMEOUT_S))
            self.client.register("s", "b:1")
            wait_for("both are listed", lambda: len(s.instances()) == 2)
        self.assertTrue(s.is_stale)

    def test_closing_a_client_removes_its_keys_and_ends_its_threads(self):
        before = set(threading.enumerate())
        with keel.Client(self.member.endpoint) as client:
            handles = [client.register("s", "a:1"), client.resolve("s")]
            handles.append(client.load_config("app/", dict))
            wait_for("it reports", lambda: self.list_keys("__keel/instances/"))
        for handle in handles:
            handle.close()
        self.assertRaises(keel.ClosedError, client.resolve, "s")
        wait_for("the keys are gone", lambda: self.list_keys("") == ["app/n"])
        wait_for(
            "the threads end",
            lambda: (
                not [each for each in set(threading.enumerate()) - before if "keel" in each.name]
            ),
        )

    def test_two_registrations_of_one_address_do_not_compete(self):
        with self.client.register("s", "a:1"):
            with self.client.watch("services/s/a:1") as watch:
                self.client.register("s", "a:1").close()
                self.assertEqual([next(watch).type for _ in range(3)], ["put", "delete", "put"])

    def test_async_callbacks_run_in_the_loop_and_after_it_has_closed(self):
        client, threads = keel.AsyncClient(self.member.endpoint), queue.SimpleQueue()
        self.addCleanup(lambda: asyncio.run(client.aclose()))

        async def check(value):
            await client.get("app/n")
            threads.put(threading.current_thread())
            return value["n"] != 3

        async def load():
            async with client.register("s", "a:1"), client.resolve("s") as resolver:
                self.assertEqual(resolver.pick().address, "a:1")
            return await client.load_config("app/", dict, check=check)

        config = asyncio.run(load())
        self.assertIs(threads.get_nowait(), threading.current_thread())
        self.client.put("app/n", 2)
        wait_for("it changes", lambda: config.current().value == {"n": 2})
        self.client.put("app/n", 3)
        wait_for("it rejects", lambda: config.rejected)

    def test_a_cancelled_load_leaves_nothing_running(self):
        async def run():
            entered = asyncio.Event()

            async def check(_):
                entered.set()
                await asyncio.Event().wait()

            async with keel.AsyncClient(self.member.endpoint) as client:
                loading = asyncio.create_task(client.load_config("app/", dict, check=check))
                await entered.wait()
                self.assertTrue(client._store.engine.jobs)
                loading.cancel()
                await asyncio.wait([loading])
                wait_for("the job ends", lambda: not client._store.engine.jobs)

        asyncio.run(run())

    def test_the_second_program_of_the_readme_serves_a_request(self):
        program = re.findall(r"```python\n(.*?)```", (LIBRARY / "README.md").read_text(), re.S)[1]
        output = self.run_python("-c", "from dataclasses import dataclass\nimport keel\n" + program)
        self.assertEqual(output, "hello from 10.0.0.7:8080\n")

    def test_a_child_follows_config_and_services_and_leaves_the_registration_alone(self):
        # grpcio 1.51 sometimes logs a cancelled timer as an error when it shuts down.
        with mock.patch.dict(os.environ, GRPC_VERBOSITY="NONE"):
            self.run_python(LIBRARY / "tests/forking_live.py")
