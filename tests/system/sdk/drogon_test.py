"""A web service on a real Drogon takes orders under ASan while the leader is killed.

Debian 12 has no Drogon, so the service and libkeel are built in a minimal Debian 13, and run there with this machine's network."""

import concurrent.futures
import os
import shutil
import socket
import subprocess
import threading
import urllib.error
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client
from tests.support.ports import free_ports
from tests.support.settings import ROOT
from tests.system.release.clean_system import ENVIRONMENT, CleanSystem

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

PACKAGES = ("g++ cmake ninja-build libdrogon-dev libjsoncpp-dev libprotobuf-dev protobuf-compiler libnghttp2-dev libxxhash-dev "
            "zlib1g-dev libssl-dev nlohmann-json3-dev libboost1.83-dev")
STOCK, CUSTOMERS, TIMEOUT_S = 180, 200, 700


@pytest.fixture(scope="module")
def system():
    with CleanSystem("trixie") as clean:
        clean.bootstrap()
        for folder in ("api", "base", "net", "client/cpp", "tests/system/sdk/drogon"):
            shutil.copytree(ROOT / folder, clean.path(f"/keel/{folder}"))
        shutil.copy(ROOT / "CMakeLists.txt", clean.path("/keel"))
        clean.run_before_boot(f"apt-get install --yes {PACKAGES}")
        # The environment may name a compiler or a cache that this system lacks.
        clean.run_before_boot("env -i PATH=/usr/bin cmake -G Ninja -S /keel/tests/system/sdk/drogon -B /build -DKEEL_SOURCE=/keel/client/cpp; "
                              "cmake --build /build --parallel 2")
        yield clean


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def order(port, checkout):
    """Returns the number of the order, or None if the teapots are sold out."""
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with direct.open(f"http://127.0.0.1:{port}/orders/{checkout}", data=b"", timeout=TIMEOUT_S) as reply:
            return int(reply.read())
    except urllib.error.HTTPError as refusal:
        assert refusal.code == 409, refusal.read()
        return None


def order_through_a_failover(cluster, port):
    """One customer kills the leader, while the orders of the others are under way."""
    killed = threading.Event()

    def buy(checkout):
        if checkout == CUSTOMERS // 3:
            cluster.leader().kill()
            killed.set()
        if checkout > CUSTOMERS // 2:
            assert killed.wait(TIMEOUT_S)
        return order(port, checkout)

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        return list(pool.map(buy, range(CUSTOMERS)))


def test_a_service_on_drogon_sells_each_teapot_once_through_a_failover(system, cluster):
    with Client(cluster.members) as client:
        client.put("stock", str(STOCK))
    port, = free_ports(1)
    command = ["unshare", "--mount", "chroot", system.root, "sh", "-ec", f"mount -t proc proc /proc; exec /build/orders {port}"]
    environment = os.environ | ENVIRONMENT | {"KEELCTL_ENDPOINTS": ",".join(member.endpoint for member in cluster.members)}
    with subprocess.Popen(command, env=environment) as service:
        try:
            wait_for("the service listens", lambda: is_listening(port) or service.poll() is not None, TIMEOUT_S)
            numbers = order_through_a_failover(cluster, port)
            assert sorted(filter(None, numbers)) == list(range(1, STOCK + 1))
            assert [order(port, checkout) for checkout in range(CUSTOMERS)] == numbers
            service.terminate()
            assert service.wait(TIMEOUT_S) == 0, "ASan has found no error and no leak"
        finally:
            service.kill()
