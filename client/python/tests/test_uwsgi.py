"""Serves requests with real uWSGI, which forks its workers without Python's hooks."""

import os
import signal
import sys
import sysconfig
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from serving import serve

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import ROOT

LIBRARY = ROOT / "client/python"


APPLICATION = """
import asyncio, os, threading, time, keel

client, async_client = keel.Client(), keel.AsyncClient()
client.put("shop/greeting", "old")
asyncio.run(async_client.put("count", 0))
lease = client.lease(3600)
config = client.load_config("shop/", dict)

def hold_the_gil(until):
    while time.monotonic() < until:
        pass

threading.Thread(target=hold_the_gil, args=[time.monotonic() + 1]).start()

def application(environment, start_response):
    start_response("200 OK", [])
    path = environment["PATH_INFO"]
    if path == "/greeting":
        return [config.current().value["greeting"].encode()]
    if path == "/process":
        return [b"%d" % os.getpid()]
    assert not lease.alive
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
    command = ["uwsgi_python3", "--master", "--need-app", "--disable-logging", *flags]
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


@pytest.mark.parametrize("flags", [["--processes=3"]])
def test_every_order_of_every_worker_is_stored_with_its_own_number(client, url):
    check_orders(client, url)


@pytest.mark.parametrize("flags", [["--threads=4"]])
def test_a_worker_that_replaces_another_writes_and_follows_its_config(client, url):
    os.kill(worker := int(fetch(url, "process")), signal.SIGKILL)
    wait_for("the worker is gone", lambda: not os.path.exists(f"/proc/{worker}"))
    client.put("shop/greeting", "new")
    wait_for("the worker has the change", lambda: fetch(url, "greeting") == "new")
    check_orders(client, url)
