"""Tests etcdctl, etcd3 for Python and curl against a cluster that has both TLS and auth. The suites of
the Go and Node clients have a case of their own for this."""

import base64
import contextlib
import json
import queue
import subprocess

import etcd3
import grpc
import pytest

from tests.support.cluster import ENVIRONMENT
from tests.support.steady_cluster import SteadyAuthCluster
from tests.support.tls_cluster import PASSWORD, USER, client_flags
from tests.system.conformance.calls import b64, run

pytestmark = [pytest.mark.cluster(shared=True, make=SteadyAuthCluster),
              pytest.mark.usefixtures("three_client_threads")]
LOGIN = f"--user={USER}:{PASSWORD}"
DENIED = "etcdserver: permission denied"
TIMEOUT_S = 60


@contextlib.contextmanager
def stream_output(command):
    """Runs a command until the end of the block, and yields the lines of its output."""
    with subprocess.Popen(["timeout", str(TIMEOUT_S), *command], stdout=subprocess.PIPE, text=True, env=ENVIRONMENT) as process:
        try:
            yield process.stdout
        finally:
            process.terminate()


def curl_command(member, path, body, token, client="client"):
    certificates = [word for flag in client_flags(member.cluster, client=client) for word in flag.split("=", 1)]
    return ["curl", "-sSN", *certificates, "-H", f"Authorization: {token}", "-d", json.dumps(body),
            f"{member.client_url}/v3/{path}"]


def curl(member, path, body, token="", **options):
    return json.loads(subprocess.check_output(curl_command(member, path, body, token, **options), timeout=TIMEOUT_S))


def log_in(member):
    return curl(member, "auth/authenticate", {"name": USER, "password": PASSWORD})["token"]


def test_etcdctl_uses_keys_watches_and_leases(cluster):
    lease = run(cluster, LOGIN, "lease", "grant", "600").split()[1]
    run(cluster, LOGIN, "put", "app/etcdctl", "1", f"--lease={lease}")
    assert run(cluster, LOGIN, "get", "app/etcdctl") == "app/etcdctl\n1\n"
    run(cluster, LOGIN, "lease", "keep-alive", "--once", lease)
    with stream_output(cluster.client_command("etcdctl", LOGIN, "watch", "app/etcdctl", "--rev=1")) as lines:
        assert [next(lines) for _ in range(3)] == ["PUT\n", "app/etcdctl\n", "1\n"]
        run(cluster, LOGIN, "lease", "revoke", lease)
        assert next(lines) == "DELETE\n"
    run(cluster, LOGIN, "put", "other", "1", fails_with=DENIED)
    run(cluster, LOGIN, "get", "other", fails_with=DENIED)


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_the_python_client_uses_keys_watches_and_leases(cluster, request):
    path = cluster.authority.path
    host, port = cluster.follower().endpoint.split(":")
    client = etcd3.client(host=host, port=port, ca_cert=path("ca.pem"), cert_cert=path("client.pem"),
                          cert_key=path("client.key"), user=USER, password=PASSWORD, timeout=TIMEOUT_S)
    request.addfinalizer(client.close)  # This ends the thread of its watches, which would reconnect for ever.
    replies = queue.Queue()
    watch = client.add_watch_callback("app/python", replies.put)
    lease = client.lease(600)
    client.put("app/python", "1", lease=lease)
    assert client.get("app/python")[0] == b"1"
    assert replies.get(timeout=TIMEOUT_S).events[0].value == b"1"
    client.cancel_watch(watch)
    assert lease.refresh()[0].TTL == 600
    lease.revoke()
    assert client.get("app/python")[0] is None
    try:
        client.put("other", "1")
        raise AssertionError("a put without permission succeeded")
    except grpc.RpcError as error:
        assert (error.code(), error.details()) == (grpc.StatusCode.PERMISSION_DENIED, DENIED)


def test_curl_uses_keys_watches_and_leases(cluster):
    member, key = cluster.follower(), {"key": b64("app/curl")}
    token = log_in(member)
    with stream_output(curl_command(member, "watch", {"create_request": key}, token)) as lines:
        results = (json.loads(line)["result"] for line in lines)
        assert next(results)["created"]
        lease = curl(member, "lease/grant", {"TTL": 600}, token)["ID"]
        curl(member, "kv/put", {**key, "value": b64("1"), "lease": lease}, token)
        assert curl(member, "kv/range", key, token)["kvs"][0]["value"] == b64("1")
        assert next(results)["events"][0]["kv"]["value"] == b64("1")
        assert curl(member, "lease/keepalive", {"ID": lease}, token)["result"]["TTL"] == "600"
        curl(member, "lease/revoke", {"ID": lease}, token)
        assert next(results)["events"][0]["type"] == "DELETE"
    assert curl(member, "kv/range", {"key": b64("other")}, token).get("message") == DENIED


def test_the_common_name_of_a_certificate_is_the_user(cluster):
    cluster.authority.issue(USER)
    certificate = client_flags(cluster, client=USER)
    run(cluster, *certificate, "put", "app/certificate", "1")
    assert run(cluster, *certificate, "get", "app/certificate") == "app/certificate\n1\n"
    run(cluster, *certificate, "put", "other", "1", fails_with=DENIED)
    # The default certificate belongs to no user.
    run(cluster, "get", "app/certificate", fails_with=DENIED)
    # A token takes precedence over the certificate, and the gateway accepts only tokens.
    run(cluster, *client_flags(cluster, client="root"), LOGIN, "put", "other", "1", fails_with=DENIED)
    reply = curl(cluster.members[0], "kv/range", {"key": b64("other")}, client="root")
    assert reply.get("message") == "etcdserver: user name is empty"


def encode_jwt_part(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def test_every_member_accepts_a_jwt_unless_it_is_forged_or_expired(cluster):
    private, public = cluster.authority.path("jwt.key"), cluster.authority.path("jwt.pub")
    subprocess.run(["openssl", "genrsa", "-out", private, "2048"], check=True, capture_output=True)
    subprocess.run(["openssl", "rsa", "-in", private, "-pubout", "-out", public], check=True, capture_output=True)
    for member in cluster.members:
        member.kill()
    for member in cluster.members:
        member.start(auth_token=f"jwt,sign-method=RS256,pub-key={public},priv-key={private},ttl=1h")
    cluster.wait_healthy()
    run(cluster, LOGIN, "put", "app/jwt", "1")
    run(cluster, LOGIN, "put", "other", "1", fails_with=DENIED)

    token = log_in(cluster.members[0])
    header, payload, signature = token.split(".")
    claims = json.loads(base64.urlsafe_b64decode(payload + "=="))
    assert claims["username"] == USER

    def change_claims(**changed):
        return f"{header}.{encode_jwt_part(json.dumps({**claims, **changed}).encode())}"

    def sign(text):
        signed = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", private], input=text.encode())
        return f"{text}.{encode_jwt_part(signed)}"

    key = {"key": b64("app/jwt")}
    for member in cluster.members:
        for valid in (token, sign(change_claims(exp=claims["exp"] - 1))):
            assert curl(member, "kv/range", key, valid)["kvs"][0]["value"] == b64("1")
        for invalid in (f"{change_claims(username='root')}.{signature}", sign(change_claims(exp=1))):
            assert curl(member, "kv/range", key, invalid).get("message") == "etcdserver: invalid auth token"
