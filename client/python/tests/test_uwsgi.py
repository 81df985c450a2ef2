"""Serves requests with real uWSGI, which forks its workers without Python's hooks."""

import os
import signal
import sys
import sysconfig
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from serving import serve

import keel
from tests.support.adaptive_timeout import wait_for
from tests.support.settings import ROOT

LIBRARY = ROOT / "client/python"


APPLICATION = """
import asyncio, os, threading, keel

client, async_client = keel.Client(), keel.AsyncClient()
client.put("shop/greeting", "old")
asyncio.run(async_client.put("count", 0))
config = client.load_config("shop/", dict)
client.register("shop", "uwsgi:1")
resolver = client.resolve("shop")
for needs_thread in client.lease, lambda: client.watch("a"), lambda: client.lock("a"):
    try:
        needs_thread()
        raise AssertionError
    except keel.UnsupportedError as error:
        assert "--lazy-apps" in str(error)
assert threading.active_count() == 1

def application(environment, start_response):
    start_response("200 OK", [])
    path = environment["PATH_INFO"]
    if path == "/greeting":
        return [config.current().value["greeting"].encode()]
    if path == "/process":
        return [b"%d" % os.getpid()]
    number = client.add("count")
    asyncio.run(async_client.put(f"orders{path}", number))
    return [b"%d" % number]
"""


@pytest.fixture
def url(client, environment, tmp_path, flags):
    """The address of a uWSGI that runs with the test's flags."""
    (tmp_path / "shop.py").write_text(APPLICATION)
    # uWSGI embeds the system's Python, which cannot load the packages of another version.
    paths = [str(LIBRARY), sysconfig.get_path("platlib") if sys.base_prefix == "/usr" else ""]
    command = ["uwsgi_python3", "--need-app", "--enable-threads", "--disable-logging", *flags]
    command += ["--wsgi-file=shop.py", "--http-socket=fd://FD"]
    variables = {**environment, "HOME": str(tmp_path), "PYTHONPATH": ":".join(paths)}
    with serve(command, tmp_path, variables) as address:
        yield address


def fetch(url, path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"{url}/{path}", timeout=120) as reply:
        return reply.read().decode()


def check_orders(client, url):
    with ThreadPoolExecutor(4) as pool:
        numbers = list(map(int, pool.map(lambda each: fetch(url, each), range(100))))
    assert sorted(numbers) == list(range(1, 101))
    assert [client.get(f"orders/{each}", int) for each in range(100)] == numbers


@pytest.mark.parametrize(
    "flags", [["--processes=1"], ["--processes=3"], ["--master", "--processes=24"]]
)
def test_every_order_of_every_worker_is_stored_with_its_own_number(member, client, url, flags):
    check_orders(client, url)
    client.put("shop/greeting", "new")
    workers = int(flags[-1].partition("=")[2])

    def count_current():
        reports = [each.value for each in client.scan("__keel/instances/shop/", dict)]
        return sum(each["version"] == version for each in reports)

    with keel.Client(member.endpoint) as other:
        version = other.load_config("shop/", dict).current().version
    wait_for("every worker follows the config", lambda: count_current() == workers)
    assert client.get("services/shop/uwsgi:1")


@pytest.mark.parametrize("flags", [["--master", "--threads=4"]])
def test_a_worker_that_replaces_another_writes_and_follows_its_config(client, url):
    worker = int(fetch(url, "process"))
    client.put("shop/greeting", "new")
    os.kill(worker, signal.SIGKILL)
    wait_for("the worker is gone", lambda: not os.path.exists(f"/proc/{worker}"))
    assert fetch(url, "greeting") == "new"  # The master has only the old one.
    check_orders(client, url)
