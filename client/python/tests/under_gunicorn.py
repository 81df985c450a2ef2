"""Serves requests with real gunicorn, from a client that was used before gunicorn forked."""

import signal
import socket
import subprocess
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.adaptive_timeout import wait_for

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


# The threaded worker drops connections when it is replaced, so only the other is.
@pytest.mark.parametrize(
    "flags",
    [["--worker-class=sync", "--max-requests=10"], ["--worker-class=gthread", "--threads=4"]],
)
def test_workers_that_are_replaced_all_the_time_count_each_request_once(
    client, environment, tmp_path, flags
):
    (tmp_path / "shop.py").write_text(APPLICATION)
    command = [
        sys.executable,
        "-m",
        "gunicorn",
        "--preload",
        "--workers=3",
        "--log-level=warning",
    ]
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = subprocess.Popen(
            [
                *command,
                *flags,
                f"--bind=fd://{listener.fileno()}",
                f"--chdir={tmp_path}",
                "shop",
            ],
            env={**environment, "HOME": str(tmp_path)},
            pass_fds=[listener.fileno()],
        )
        try:
            check_requests(client, f"http://127.0.0.1:{listener.getsockname()[1]}")
        finally:
            server.send_signal(signal.SIGTERM)
            assert server.wait() == 0


def check_requests(client, url):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with ThreadPoolExecutor(4) as pool:
        hits = pool.map(lambda _: int(opener.open(url, timeout=120).read()), range(100))
        assert sorted(hits) == list(range(1, 101))
    assert client.get("master") == "here"
    assert client.get("services/shop/master:1") is not None
    client.put("shop/greeting", "new")
    with client.register("shop", "other:1"):
        wait_for(
            "a worker has both changes",
            lambda: opener.open(url + "/live", timeout=120).read() == b"new 2",
        )
