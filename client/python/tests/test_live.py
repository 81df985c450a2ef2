"""Tests how live config and services work with threads, event loops and `fork`."""

import asyncio
import gc
import queue
import re
import threading
from unittest import mock

import pytest

import keel
from tests.support.adaptive_timeout import wait_for
from tests.support.settings import ROOT

LIBRARY = ROOT / "client/python"

TIMEOUT_S = 120


@pytest.fixture(autouse=True)
def first_config(client):
    client.put("app/n", 1)


def list_keys(client, prefix):
    return [entry.key for entry in client.scan(prefix)]


def test_callbacks_may_use_the_client_and_exit_and_close_it(member, client):
    other, seen = keel.Client(member.endpoint), queue.SimpleQueue()

    def on_change(config):
        if config.value["n"] == 2:
            other.put("app/n", 3)
            raise SystemExit
        other.close()
        seen.put(config.value)

    other.load_config("app/", dict, check=lambda _: other.get("app/n"), on_change=on_change)
    gc.collect()  # A config that the program does not keep must go on.
    client.put("app/n", 2)
    assert seen.get(timeout=TIMEOUT_S) == {"n": 3}


def test_only_a_release_that_concerns_the_instance_causes_a_read(client):
    job = client.load_config("app/", dict)._job
    reading = mock.Mock(revision=10, is_chosen=False)

    def causes_read(key, percent, revision=11):
        value = b'{"version": "v", "targets": [{"percent": %d}]}' % percent
        event = mock.Mock(kv=mock.Mock(key=key, value=value, mod_revision=revision))
        return job._is_outdated(reading, [mock.Mock(take=iter([event, None]).__next__)])

    assert not causes_read(b"__keel/releases/app/", 0)
    assert not causes_read(b"app/n", 0, revision=10)
    assert causes_read(b"__keel/releases/app/", 100)
    assert causes_read(b"app/n", 0)
    reading.is_chosen = True
    assert causes_read(b"__keel/releases/app/", 0)


def test_a_check_may_return_false_and_a_long_reason_is_cut_between_characters(client):
    def check(value):
        if value["n"] == 3:
            raise ValueError("a" + "é" * 1000)
        return value["n"] == 1

    config = client.load_config("app/", dict, check=check)
    client.put("app/n", 2)
    wait_for("it is rejected", lambda: config.rejected)
    with pytest.raises(keel.ConfigRejectedError):
        client.load_config("app/", dict, check=check)
    client.put("app/n", 3)
    wait_for("the next is rejected", lambda: config.rejected.reason == "a" + "é" * 499)
    assert config.current().value == {"n": 1}


def test_a_blocked_callback_holds_up_neither_the_list_nor_closing(client, request):
    entered, released = threading.Event(), threading.Event()
    request.addfinalizer(released.set)
    with client.resolve("s", on_change=lambda _: entered.set() or released.wait()) as s:
        with pytest.raises(keel.NoInstanceError):
            s.pick()
        client.register("s", "a:1")
        assert entered.wait(TIMEOUT_S)
        client.register("s", "b:1")
        wait_for("both are listed", lambda: len(s.instances()) == 2)
    assert s.is_stale


def test_closing_a_client_removes_its_keys_and_ends_its_threads(member, client):
    before = set(threading.enumerate())
    with keel.Client(member.endpoint) as other:
        handles = [other.register("s", "a:1"), other.resolve("s")]
        handles.append(other.load_config("app/", dict))
        wait_for("it reports", lambda: list_keys(client, "__keel/instances/"))
    for handle in handles:
        handle.close()
    with pytest.raises(keel.ClosedError):
        other.resolve("s")
    wait_for("the keys are gone", lambda: list_keys(client, "") == ["app/n"])
    wait_for(
        "the threads end",
        lambda: not [each for each in set(threading.enumerate()) - before if "keel" in each.name],
    )


def test_a_health_function_that_returns_nothing_is_named_in_a_warning(client, caplog):
    with client.register("s", "a:1", is_healthy=lambda: None):
        wait_for("the library warns", lambda: "return True or False" in caplog.text)
        assert not list_keys(client, "services/s/")


def test_two_registrations_of_one_address_do_not_compete(client):
    with client.register("s", "a:1"):
        with client.watch("services/s/a:1") as watch:
            client.register("s", "a:1").close()
            assert [next(watch).type for _ in range(3)] == ["put", "delete", "put"]


def test_async_callbacks_run_in_the_loop_and_after_it_has_closed(member, client, request):
    async_client, threads = keel.AsyncClient(member.endpoint), queue.SimpleQueue()
    request.addfinalizer(lambda: asyncio.run(async_client.aclose()))

    async def check(value):
        await async_client.get("app/n")
        threads.put(threading.current_thread())
        return value["n"] != 3

    async def load():
        async with async_client.register("s", "a:1"), async_client.resolve("s") as resolver:
            assert resolver.pick().address == "a:1"
        return await async_client.load_config("app/", dict, check=check)

    config = asyncio.run(load())
    assert threads.get_nowait() is threading.current_thread()
    client.put("app/n", 2)
    wait_for("it changes", lambda: config.current().value == {"n": 2})
    client.put("app/n", 3)
    wait_for("it rejects", lambda: config.rejected)


def test_a_cancelled_load_leaves_nothing_running(member):
    async def run():
        entered = asyncio.Event()

        async def check(_):
            entered.set()
            await asyncio.Event().wait()

        async with keel.AsyncClient(member.endpoint) as client:
            loading = asyncio.create_task(client.load_config("app/", dict, check=check))
            await entered.wait()
            assert client._store.engine.jobs
            loading.cancel()
            await asyncio.wait([loading])
            wait_for("the job ends", lambda: not client._store.engine.jobs)

    asyncio.run(run())


def test_the_second_program_of_the_readme_serves_a_request(run_python):
    program = re.findall(r"```python\n(.*?)```", (LIBRARY / "README.md").read_text(), re.S)[1]
    output = run_python("-c", "from dataclasses import dataclass\nimport keel\n" + program)
    assert output == "hello from 10.0.0.7:8080\n"


def test_a_child_follows_config_and_services_and_leaves_the_registration_alone(
    run_python,
):
    run_python(LIBRARY / "tests/forking_live.py")
