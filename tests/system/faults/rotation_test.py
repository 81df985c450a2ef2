"""Replaces the CA, all certificates and a password again and again while clients write and read. No
request may fail. Each rotation follows the steps of docs/reference/security.md."""

import base64
import concurrent.futures
import itertools
import pathlib
import resource
import socket
import ssl
import threading
import time

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import rpc
from tests.support.cluster import STEADY_LEADER
from tests.support.tls_cluster import PASSWORD, USER, AuthCluster, Authority, TlsCluster

pytestmark = [pytest.mark.cluster(make=AuthCluster, extra=[STEADY_LEADER]),
              pytest.mark.usefixtures("three_client_threads")]
TIMEOUT_S = 60
PAUSE_S = 0.01
# After these errors etcd's clients log in again and repeat the request.
TOKEN_ERRORS = ("etcdserver: invalid auth token", "etcdserver: revision of auth store is old")


def read(authority, name):
    return pathlib.Path(authority.path(name)).read_bytes()


def put_and_get(channel, key, value, metadata=()):
    kv = rpc.KVStub(channel)
    kv.Put(rpc.PutRequest(key=key.encode(), value=b"%d" % value), TIMEOUT_S, metadata)
    assert int(kv.Range(rpc.RangeRequest(key=key.encode()), TIMEOUT_S, metadata).kvs[0].value) == value, key


class Rotation:
    """Holds the current secrets and runs the clients, each on its own thread. A client is a generator
    that yields after each round of one put and one get."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.credentials = None
        self.set_credentials(read(cluster.authority, "ca.pem"), cluster.authority)
        self.password = PASSWORD
        self.password_lock = threading.Lock()  # no client logs in while the password changes
        self.stopped = threading.Event()
        clients = [self.use_new_connections(), *map(self.use_one_connection, cluster.members)]
        self.rounds = [0] * len(clients)
        self.pool = concurrent.futures.ThreadPoolExecutor(len(clients))
        self.futures = [self.pool.submit(self.run_client, *each) for each in enumerate(clients)]

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        self.stopped.set()
        self.pool.shutdown()
        self.raise_client_errors()

    def set_credentials(self, trusted, authority):
        self.credentials = grpc.ssl_channel_credentials(trusted, read(authority, "root.key"), read(authority, "root.pem"))

    def connect(self, member):
        return grpc.secure_channel(member.endpoint, self.credentials, [("grpc.use_local_subchannel_pool", 1)])

    def run_client(self, number, client):
        while not self.stopped.wait(PAUSE_S):
            next(client)
            self.rounds[number] += 1
        client.close()

    def use_new_connections(self):
        for value, member in enumerate(itertools.cycle(self.cluster.members)):
            with self.connect(member) as channel:
                put_and_get(channel, "app/new", value)
            yield

    def use_one_connection(self, member):
        """Uses one channel with the original certificates, so it cannot reconnect if the member closes the connection."""
        values = itertools.count()
        with self.connect(member) as channel:
            while True:
                with self.password_lock:
                    login = rpc.AuthenticateRequest(name=USER, password=self.password)
                    token = rpc.AuthStub(channel).Authenticate(login, TIMEOUT_S).token
                try:
                    for value in values:
                        put_and_get(channel, f"app/{member.name}", value, [("token", token)])
                        yield
                except grpc.RpcError as error:
                    if error.details() not in TOKEN_ERRORS or login.password == self.password:
                        raise

    def raise_client_errors(self):
        for future in self.futures:
            if future.done():
                future.result()

    def wait_for_clients(self):
        """Waits until every client has finished a round that began after this call."""
        targets = [count + 2 for count in self.rounds]

        def have_finished():
            self.raise_client_errors()
            return all(count >= target for count, target in zip(self.rounds, targets))

        wait_for("a round of every client", have_finished, TIMEOUT_S, PAUSE_S)

    def install(self, name, contents):
        """Overwrites a file of the members in place, so they may also find it empty."""
        pathlib.Path(self.cluster.authority.path(name)).write_bytes(contents)

    def replace_certificates(self, old, new):
        both = read(old, "ca.pem") + read(new, "ca.pem")
        self.install("ca.pem", both)
        self.set_credentials(both, old)
        self.wait_for_clients()
        for name in ("server.pem", "server.key"):
            self.install(name, read(new, name))
        self.set_credentials(both, new)
        self.wait_for_clients()
        # All members must have loaded the new certificate before the old CA is removed.
        check_ports(self.cluster, new)
        self.install("ca.pem", read(new, "ca.pem"))
        self.set_credentials(read(new, "ca.pem"), new)

    def replace_password(self, member, password):
        with self.connect(member) as channel, self.password_lock:
            self.password = password
            rpc.AuthStub(channel).UserChangePassword(rpc.AuthUserChangePasswordRequest(name=USER, password=password), TIMEOUT_S)
        self.wait_for_clients()


def make_context(trusted, issuer):
    context = ssl.create_default_context(cafile=trusted.path("ca.pem"))
    context.load_cert_chain(issuer.path("root.pem"), issuer.path("root.key"))
    # In TLS 1.3 the client's handshake ends before the server has checked the client's certificate.
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    return context


def try_handshakes(cluster, context):
    """Yields for each client and peer port the error of a handshake, or None."""
    for member in cluster.members:
        for url in (member.client_url, member.peer_url):
            with socket.create_connection(("127.0.0.1", int(url.rsplit(":", 1)[1])), TIMEOUT_S) as connection:
                try:
                    context.wrap_socket(connection, server_hostname="127.0.0.1").close()
                    yield None
                except OSError as error:
                    yield error


def check_ports(cluster, authority):
    """Checks that all ports show and accept certificates of this CA."""
    assert set(try_handshakes(cluster, make_context(authority, authority))) == {None}, "errors of handshakes"


def rotate(cluster, count):
    old = new = cluster.authority
    with Rotation(cluster) as rotation:
        for number in range(count):
            old, new = new, Authority(cluster.directory / f"certificates-{number}")
            new.issue("server")
            new.issue("root")
            rotation.replace_certificates(old, new)
            rotation.replace_password(cluster.members[number % len(cluster.members)], f"password {number}")
    print(f"  {count} rotations, {2 * sum(rotation.rounds)} requests, {rotation.rounds[0]} new connections")

    assert list(try_handshakes(cluster, make_context(new, old))).count(None) == 0, "ports that accept the old CA"
    for suffix in ("pem", "key"):
        rotation.install(f"client.{suffix}", read(new, f"root.{suffix}"))
    assert "authentication failed" in cluster.etcdctl(f"--user={USER}:{PASSWORD}", "get", "app/new").stderr
    # The members have kept their connections to each other. A restart makes them open new ones.
    cluster.tls = make_context(new, new)
    follower = cluster.follower()
    follower.kill()
    follower.start()
    wait_for("a write through the restarted member", lambda: follower.put("app/restarted", "1"))


def test_no_request_fails_during_three_rotations(cluster):
    rotate(cluster, 3)


@pytest.mark.soak
def test_no_request_fails_during_a_thousand_rotations(cluster):
    rotate(cluster, 1000)


@pytest.mark.cluster(nodes=1)
def test_a_certificate_that_could_not_be_read_is_read_later(cluster):
    (member,) = cluster.members
    limits = resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE, (0, limits[1]))
    cluster.authority.issue("server")
    wait_for("the read fails", lambda: "Too many open files" in member.log())
    time.sleep(4)  # A member reads files that have changed within three seconds again in any case.
    resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE, limits)
    wait_for("the member uses the new certificate", lambda: "event=tls_files_reloaded" in member.log())


@pytest.mark.cluster(nodes=1, make=TlsCluster, starts=False)
def test_no_part_of_a_revocation_file_is_ignored(cluster):
    def is_admitted(contents):
        path.write_bytes(contents)
        return None in try_handshakes(cluster, make_context(authority, authority))

    authority, path = cluster.authority, cluster.directory / "crl"
    authority.issue("other")
    authority.issue("root")
    other, own = authority.revoke("other"), authority.revoke("root")
    other_der, own_der = (base64.b64decode(pem.split(b"-----")[2]) for pem in (other, own))
    path.write_bytes(other)
    cluster.start(f"--client-crl-file={path}", f"--peer-crl-file={path}")
    for both in other + own, b"Two lists:\n" + other + own + b"End\n", other_der + own_der, other_der + own_der + b"\r\n":
        assert [is_admitted(other_der), is_admitted(both)] == [True, False], "before and after the revocation"
    without_begin, without_end = own.partition(b"\n")[2], other.rpartition(b"-----END")[0]
    for damaged in (other + own_der, own_der + b"\n" + other, other + bytes(len(own)), other_der + own_der[:-1],
                    without_begin + other, without_end + own, other + b" " + own):
        assert not is_admitted(damaged), "after the file was damaged"
