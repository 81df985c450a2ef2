"""Runs shop.py in each kind of server, and freezes the leader under it."""

import functools
import pathlib
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from serving import serve

from tests.support.cluster import ENVIRONMENT
from tests.support.tls_cluster import TlsCluster

HERE = pathlib.Path(__file__).parent
GUNICORN = f"{sys.executable} -m gunicorn --timeout=0 --bind=fd://FD"
SERVERS = {
    "gunicorn": f"{GUNICORN} --preload --workers=2 --threads=4 shop",
    "gevent": f"{GUNICORN} --worker-class=gevent shop",
    "uWSGI": "uwsgi_python3 --master --need-app --processes=2 --threads=4 --wsgi-file=shop.py "
    "--disable-logging --http-socket=fd://FD",
    "asyncio": f"{sys.executable} shop.py FD",
}


@pytest.fixture(params=SERVERS)
def url(request, keel_cluster, tmp_path):
    variables = {
        "HOME": str(tmp_path),
        "KEELCTL_ENDPOINTS": keel_cluster.endpoints,
        "PYTHONDONTWRITEBYTECODE": "1",
        "PYTHONPATH": str(HERE.parent),
    }
    with serve(SERVERS[request.param].split(), HERE, {**ENVIRONMENT, **variables}) as address:
        yield address


def send_order(url, name):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"{url}/{name}", timeout=180) as reply:
        return int(reply.read())


def test_a_frozen_leader_loses_no_order_and_hangs_no_request(keel_cluster, url):
    order = functools.partial(send_order, url)
    with ThreadPoolExecutor(20) as pool:
        numbers = list(pool.map(order, range(20)))
        keel_cluster.freeze("leader")
        numbers += pool.map(order, range(20, 60))
    assert sorted(numbers) == list(range(1, 61))
    keel_cluster.heal()
    client = keel_cluster.client(timeout=120, connect_timeout=120)
    assert client.get_many([f"orders/{name}" for name in range(60)], int) == numbers


def test_a_client_with_tls_may_be_older_than_the_patches_of_gevent(keeld, environment):
    command = f"{GUNICORN} --worker-class=gevent --preload shop".split()
    with TlsCluster(keeld, nodes=1) as cluster:
        variables = {
            "KEELCTL_ENDPOINTS": cluster.members[0].client_url,
            "KEELCTL_CACERT": cluster.authority.path("ca.pem"),
            "KEELCTL_CERT": cluster.authority.path("client.pem"),
            "KEELCTL_KEY": cluster.authority.path("client.key"),
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        with serve(command, HERE, {**environment, **variables}) as url:
            with ThreadPoolExecutor(10) as pool:
                numbers = pool.map(functools.partial(send_order, url), range(20))
                assert sorted(numbers) == list(range(1, 21))


def test_under_gevent_a_child_does_not_take_the_wake_ups_of_its_parent(run_python):
    program = """
from gevent import monkey
monkey.patch_all()
import keel, os, signal, time
client = keel.Client(timeout=60, connect_timeout=60)
client.get("key")
if (child := os.fork()) == 0:
    time.sleep(300)
    os._exit(0)
try:
    for _ in range(12):
        time.sleep(0.3)  # An idle client has no timer that would wake it anyway.
        client.watch("key").close()
finally:
    os.kill(child, signal.SIGKILL)
"""
    run_python("-W", "ignore", "-c", program)


def test_a_thread_that_is_older_than_the_patches_of_gevent_says_so(run_python):
    program = """
import keel, os, pytest
client = keel.Client(connect_timeout=120)
client.watch("key").close()
from gevent import monkey
monkey.patch_all(ssl=False)
with pytest.raises(keel.UnsupportedError, match="patch_all"):
    client.get("key")
os._exit(0)
"""
    run_python("-W", "ignore", "-c", program)
