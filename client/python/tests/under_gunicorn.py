"""Serves requests with real gunicorn, from a client that was used before gunicorn forked."""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from servers import ServerTest, wait_for

APPLICATION = """
import keel

client = keel.Client()
client.put("hits", 0)
lease = client.lease(3600)
client.put("master", "here", lease=lease)
watch = client.watch("hits")
client.put("shop/greeting", "old")
config = client.load_config("shop/", dict)
client.register("shop", "master:1")
resolver = client.resolve("shop")

def application(environment, start_response):
    start_response("200 OK", [])
    if environment["PATH_INFO"] == "/live":
        return [f"{config.current().value['greeting']} {len(resolver.instances())}".encode()]
    return [str(client.add("hits")).encode()]
"""


class GunicornTest(ServerTest):
    def test_workers_that_are_replaced_all_the_time_count_each_request_once(self):
        for kind in ["--worker-class=sync"], ["--worker-class=gthread", "--threads=4"]:
            with (
                tempfile.TemporaryDirectory() as folder,
                socket.create_server(("127.0.0.1", 0)) as listener,
            ):
                with open(os.path.join(folder, "shop.py"), "w") as file:
                    file.write(APPLICATION)
                # The threaded worker drops connections when it is replaced, so only the other is.
                flags = ["--max-requests=10"] if len(kind) == 1 else []
                flags += [*kind, "--preload", "--workers=3", f"--bind=fd://{listener.fileno()}"]
                server = subprocess.Popen(
                    [
                        sys.executable,
                        "-m",
                        "gunicorn",
                        *flags,
                        f"--chdir={folder}",
                        "--log-level=warning",
                        "shop",
                    ],
                    env={**self.environment, "HOME": folder},
                    pass_fds=[listener.fileno()],
                )
                try:
                    self.check_requests(f"http://127.0.0.1:{listener.getsockname()[1]}")
                finally:
                    server.send_signal(signal.SIGTERM)
                    self.assertEqual(server.wait(), 0)

    def check_requests(self, url):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with ThreadPoolExecutor(4) as pool:
            hits = pool.map(lambda _: int(opener.open(url, timeout=120).read()), range(100))
            self.assertEqual(sorted(hits), list(range(1, 101)))
        self.assertEqual(self.client.get("master"), "here")
        self.assertIsNotNone(self.client.get("services/shop/master:1"))
        self.client.put("shop/greeting", "new")
        with self.client.register("shop", "other:1"):
            wait_for(
                "a worker has both changes",
                lambda: opener.open(url + "/live", timeout=120).read() == b"new 2",
            )


if __name__ == "__main__":
    unittest.main()
