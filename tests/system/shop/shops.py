"""Starts the example shop for a test."""

import json
import shutil
import subprocess
import tempfile
import urllib.request
import uuid

from examples.shop.launcher.main import parse
from examples.shop.launcher.processes import find_tool
from examples.shop.launcher.shop import PORTS, SHOP, Shop
from tests.support.ports import free_ports

# With this timeout a request fails only if the shop loses it.
PATIENT = "--timeout-ms=60000"
SERVICE_FLAGS = {"all": ["--lease_seconds=10"], "user": ["--task_attempts=4"]}


class TemporaryShop(Shop):
    """`arguments` are those of ./run shop."""

    def __init__(self, *arguments, flags=SERVICE_FLAGS):
        super().__init__(parse([*arguments, "--customers=4", f"--port={free_ports(PORTS)[0]}",
                                f"--directory={tempfile.mkdtemp(prefix='keel-shop-')}"]), flags)

    def _start_monitoring(self):
        """The tests that look at metrics or alerts start Prometheus themselves."""

    def __exit__(self, *error):
        super().__exit__(*error)
        shutil.rmtree(self.directory)

    def log_ends(self):
        ends = []
        for log in sorted(self.directory.glob("*.log")):
            lines = [line for line in log.read_text(errors="replace").splitlines() if '"status":200' not in line]
            ends += [f"---- the end of {log.name}", *lines[-8:]]
        return "\n".join(ends)


def new_key():
    return str(uuid.uuid4())


def call_instance(shop, process, method, path, token, body=None):
    """Calls one instance, not the balancer."""
    request = urllib.request.Request(f"http://{shop.addresses[process.name]}{path}", json.dumps(body).encode() if body else None,
                                     {"Authorization": f"Bearer {token}", "Idempotency-Key": new_key()}, method=method)
    with urllib.request.urlopen(request, timeout=120) as reply:
        return reply.read().decode()


def check_pages(shop):
    api = shop.api()
    for page in (SHOP / "web").iterdir():
        reply = api.call("GET", "/" if page.name == "index.html" else f"/{page.name}")
        assert (reply.status, reply.body) == (200, page.read_text())
        assert "default-src 'self'" in reply.headers["Content-Security-Policy"]
    api.connection.request("GET", "/api/items", headers={"A": "a" * 5000, "B": "b" * 5000})
    assert api.connection.getresponse().status == 200, "long headers"
    api = shop.api()
    subprocess.run([find_tool("promtool"), "check", "metrics"], text=True, check=True,
                   input=call_instance(shop, shop.instances["order"][0], "GET", "/metrics", ""))
    for path in ("/metrics", "/transfers", "/bank-answers", "/api/payments/../../bank-answers", "/api/nothing"):
        assert api.call("POST", path, {}).status in (400, 404), path
