"""Tests wrong settings, settings from the environment, logins that expire, and certificates that are replaced."""

import contextlib
import os
import socket
import subprocess
import time

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CALL_TIMEOUT_S, field
from tests.support.ports import free_ports
from tests.support.tls_cluster import PASSWORD, USER, AuthCluster, Authority, TlsCluster
from tests.system.clients.drivers import (
    fails,
    for_each,
    run_all,
)

TOKEN_TTL_S = 2
# The suite gives up long before this, so a library that waits for its timeout fails.
ENDLESS_MS = 3_600_000


def tls_files(authority):
    return {"ca": authority.path("ca.pem"), "cert": authority.path("client.pem"), "key": authority.path("client.key")}


def check_failures(drivers, attempts):
    """Each attempt has an endpoint, options, the allowed kinds of error, and words of the message."""
    def attempt(driver, endpoint, options, kinds, words):
        with fails(*kinds, saying=words), driver.open(endpoint, timeout_ms=ENDLESS_MS, **options) as client:
            client.put(key="app/k", value="v")

    # A new client gives up after two seconds, so the handshakes must not compete for the CPU.
    run_all({f"{driver.name}: {name}": lambda driver=driver, each=each: attempt(driver, *each)
             for driver in drivers for name, each in attempts.items()}, at_once=3)


def test_a_wrong_endpoint_fails_early_and_is_named(drivers):
    closed, silent = free_ports(2)
    with socket.create_server(("127.0.0.1", silent)):
        check_failures(drivers, {"nothing listens": (f"127.0.0.1:{closed}", {}, ["unavailable"], f"127.0.0.1:{closed}"),
                                 "nothing answers": (f"127.0.0.1:{silent}", {}, ["unavailable"], f"127.0.0.1:{silent}"),
                                 "invalid port": ("127.0.0.1:99999", {}, ["invalid_argument"], "99999")})


@pytest.mark.cluster(make=AuthCluster, nodes=1)
def test_a_wrong_certificate_or_password_fails_early_and_is_named(cluster, drivers):
    endpoint = cluster.members[0].endpoint
    right = {**tls_files(cluster.authority), "user": USER, "password": PASSWORD}
    stranger = Authority(cluster.directory / "stranger")
    cert, key = stranger.issue("client")
    check_failures(drivers, {
        "another CA": (endpoint, {**right, "ca": stranger.path("ca.pem")}, ["tls"], "certificate"),
        "a stranger's certificate": (endpoint, {**right, "cert": cert, "key": key}, ["tls"], "certificate"),
        "no certificate": (endpoint, {"ca": right["ca"]}, ["tls"], "certificate"),
        "no TLS": (endpoint, {}, ["tls", "unavailable"], "TLS"),
        "a missing file": (endpoint, {**right, "ca": stranger.path("missing.pem")}, ["tls", "invalid_argument"], "missing.pem"),
        "a directory": (endpoint, {**right, "ca": str(stranger.directory)}, ["tls", "invalid_argument"], "stranger"),
        "an empty key": (endpoint, {**right, "key": os.devnull}, ["tls", "invalid_argument"], os.devnull),
        "a wrong password": (endpoint, {**right, "password": "wrong"}, ["denied"], "password")})

    def overstep(driver):
        with driver.open(endpoint, **right) as client:
            with fails("denied", saying=f'user "{USER}" may not write the key "other"'):
                client.put(key="other", value="v")
            with fails("denied", saying=f'user "{USER}" may not read the key "other"'):
                client.create("watch", key="other").await_revision(1)

    for_each(drivers, overstep)


@pytest.mark.cluster(make=AuthCluster, nodes=1)
def test_a_lock_names_the_permission_that_it_needs(cluster, drivers):
    def lock(driver):
        with driver.open(cluster.members[0].endpoint, user=USER, password=PASSWORD, **tls_files(cluster.authority)) as client:
            for name in "app", "app/a":
                client.create("lock", lock=name, ttl_s=600).close()
            with fails("denied", saying="__keel/locks/apple/"):
                client.create("lock", lock="apple", ttl_s=600)
            with fails("denied", saying="__keel/locks/apple/"):
                client.leader(election="apple")

    cluster.run_as_root("role", "grant-permission", "app", "readwrite", "__keel/locks/app/", "--prefix")
    for_each(drivers, lock)


@pytest.mark.cluster(make=TlsCluster, nodes=1)
def test_the_certificate_must_name_the_host(cluster, drivers):
    endpoint, files = cluster.members[0].endpoint, tls_files(cluster.authority)
    cluster.authority.issue("server", hosts="DNS:localhost")
    check_failures(drivers, {"the address": (endpoint, files, ["tls"], "certificate")})
    for driver in drivers:
        with driver.open(endpoint.replace("127.0.0.1", "localhost"), **files) as client:
            client.put(key="k", value="v")


@pytest.mark.cluster(make=TlsCluster, nodes=1)
@pytest.mark.parametrize("hosts", ["IP:127.0.0.1", None])
def test_a_common_name_is_no_host_name(cluster, drivers, hosts):
    endpoint = cluster.members[0].endpoint.replace("127.0.0.1", "localhost")
    cluster.authority.issue("server", hosts=hosts, subject="/CN=localhost")
    check_failures(drivers, {"the name": (endpoint, tls_files(cluster.authority), ["tls"], "certificate")})


@pytest.mark.cluster(make=AuthCluster, nodes=1)
def test_a_certificate_is_a_login(cluster, drivers):
    def write(driver):
        with driver.open(cluster.members[0].endpoint, ca=cluster.authority.path("ca.pem"), cert=cert, key=key) as client:
            client.put(key="app/k", value="v")
            with fails("denied", saying=f'user "{USER}" may not write'):
                client.put(key="other", value="v")

    cert, key = cluster.authority.issue(USER)
    for_each(drivers, write)


@pytest.mark.cluster(make=AuthCluster, nodes=1)
def test_without_endpoints_the_variables_of_keelctl_apply(cluster, drivers):
    files = tls_files(cluster.authority)
    variables = {"KEELCTL_ENDPOINTS": f"127.0.0.1:{free_ports(1)[0]},{cluster.members[0].endpoint}", "ETCDCTL_ENDPOINTS": "wrong:1",
                 "KEELCTL_CACERT": "", "ETCDCTL_CACERT": files["ca"], "KEELCTL_CERT": files["cert"], "KEELCTL_KEY": files["key"],
                 "KEELCTL_USER": f"{USER}:{PASSWORD}"}

    def connect(driver):
        with driver.language.start(driver.name, **variables) as configured:
            configured.open().put(key="app/k", value="v")
            with fails("denied"):  # with endpoints, the login of the variables does not apply
                configured.open(cluster.members[0].endpoint, **files).put(key="app/k", value="v")

    for_each(drivers, connect)


def await_expiry_of_tokens(cluster, password):
    """Logs in after the clients' last calls, and waits until that token has expired. Each use extends it."""
    member = cluster.members[0]
    reply = member.call("/etcdserverpb.Auth/Authenticate", field(1, USER.encode()) + field(2, password.encode()))
    token = reply[2 + reply[1] + 3:].decode()  # it follows the header; their lengths take one and two bytes

    def is_refused():
        time.sleep(TOKEN_TTL_S + 1)
        try:
            with cluster.open_channel(member.endpoint) as channel:
                channel.unary_unary("/etcdserverpb.KV/Range")(field(1, b"app/k"), CALL_TIMEOUT_S, [("token", token)])
        except grpc.RpcError as error:
            return "invalid auth token" in error.details()
        return False

    wait_for("the token expires", is_refused)


@contextlib.contextmanager
def watching_clients(cluster, drivers, **options):
    """Yields a function that has each client add to its counter, and checks that its watch sees each value once."""
    def count(driver):
        client, watch = pairs[driver.name]
        value = client.add(key=f"app/{driver.name}", delta=1)["value"]
        events = watch.await_revision(client.get(key=f"app/{driver.name}")["kv"]["mod_revision"])
        assert [event["kv"]["value"] for event in events] == [str(number + 1) for number in range(value)]

    def connect(driver):
        client = stack.enter_context(driver.open(cluster.members[0].endpoint, **options))
        return client, stack.enter_context(client.create("watch", key=f"app/{driver.name}"))

    with contextlib.ExitStack() as stack:
        pairs = for_each(drivers, connect)
        yield lambda: for_each(drivers, count)


@pytest.mark.cluster(make=AuthCluster, nodes=1, extra=[f"--auth-token-ttl={TOKEN_TTL_S}"])
def test_a_login_renews_itself(cluster, drivers):
    def set_password():
        """Also ends the user's tokens."""
        cluster.run_as_root("user", "passwd", USER, "--interactive=false", stdin=options["password"] + "\n")

    member = cluster.members[0]
    options = {**tls_files(cluster.authority), "user": USER, "password": "one-word"}
    set_password()
    with contextlib.ExitStack() as stack:
        clients = {driver: stack.enter_context(driver.open(member.endpoint, **options)) for driver in drivers}
        for_each(drivers, lambda driver: clients[driver].add(key=f"app/idle/{driver.name}", delta=1))
        await_expiry_of_tokens(cluster, options["password"])
        sums = for_each(drivers, lambda driver: clients[driver].add(key=f"app/idle/{driver.name}", delta=1)["value"])
        assert sums == dict.fromkeys(sums, 2)
    with watching_clients(cluster, drivers, **options) as count:
        count()
        set_password()
        count()
        set_password()
        member.kill()
        member.start()
        count()


@pytest.mark.cluster(make=TlsCluster, nodes=1)
def test_new_certificates_need_no_restart(cluster, drivers):
    member = cluster.members[0]
    with watching_clients(cluster, drivers, **tls_files(cluster.authority)) as count:
        count()
        member.kill()
        successor = Authority(cluster.authority.directory)  # overwrites the CA, so nobody accepts the old certificates
        successor.issue("server")
        successor.issue("client")
        member.start()
        count()


@pytest.mark.languages("java")
@pytest.mark.cluster(make=TlsCluster, nodes=1)
def test_java_does_the_tls_handshake_on_the_thread_that_times_it(cluster, library):
    """On a thread of gRPC, the slow first handshake of a busy JVM would look like a silent member."""
    with library("java").start() as driver:
        driver.connect(cluster.members[0].endpoint, **tls_files(cluster.authority))
        threads = subprocess.check_output(["jcmd", str(driver.process.pid), "Thread.print"], text=True)
    assert "keel-io" in threads
    assert "grpc-default-executor" not in threads, "gRPC has needed no thread of its own"
