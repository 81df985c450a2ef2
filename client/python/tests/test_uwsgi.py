"""Serves requests with real uWSGI, which forks its workers without Python's hooks."""

import os
import pathlib
import signal
import socket
import subprocess
import sys
import sysconfig
import tempfile
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from servers import LIBRARY, ServerTest, wait_for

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


class UwsgiTest(ServerTest):
    def start(self, *flags):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        pathlib.Path(folder.name, "shop.py").write_text(APPLICATION)
        # uWSGI embeds the system's Python, which cannot load the packages of another version.
        paths = [str(LIBRARY), sysconfig.get_path("platlib") if sys.base_prefix == "/usr" else ""]
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.url = f"http://127.0.0.1:{listener.getsockname()[1]}"
            command = ["uwsgi_python3", "--master", "--need-app", "--disable-logging", *flags]
            server = subprocess.Popen(
                [*command, "--wsgi-file=shop.py", f"--http-socket=fd://{listener.fileno()}"],
                cwd=folder.name,
                env={**self.environment, "HOME": folder.name, "PYTHONPATH": ":".join(paths)},
                stdin=subprocess.DEVNULL,
                pass_fds=[listener.fileno()],
                start_new_session=True,
            )
        self.addCleanup(server.wait)
        self.addCleanup(os.killpg, server.pid, signal.SIGKILL)

    def fetch(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"{self.url}/{path}", timeout=120) as reply:
            return reply.read().decode()

    def check_orders(self):
        with ThreadPoolExecutor(4) as pool:
            numbers = list(map(int, pool.map(self.fetch, range(100))))
        self.assertEqual(sorted(numbers), list(range(1, 101)))
        self.assertEqual([self.client.get(f"orders/{each}", int) for each in range(100)], numbers)

    def test_every_order_of_every_worker_is_stored_with_its_own_number(self):
        self.start("--processes=3")
        self.check_orders()

    def test_a_worker_that_replaces_another_writes_and_follows_its_config(self):
        self.start("--threads=4")
        os.kill(worker := int(self.fetch("process")), signal.SIGKILL)
        wait_for("the worker is gone", lambda: not os.path.exists(f"/proc/{worker}"))
        self.client.put("shop/greeting", "new")
        wait_for("the worker has the change", lambda: self.fetch("greeting") == "new")
        self.check_orders()
