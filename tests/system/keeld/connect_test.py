"""Tests the Connect protocol with plain HTTP clients: http.client for HTTP/1.1, and curl for HTTP/2."""

import contextlib
import http.client
import json
import ssl
import struct
import subprocess

import pytest

from examples.shop.launcher.processes import find_tool
from tests.support.adaptive_timeout import wait_for
from tests.support.calls import rpc
from tests.support.cluster import CALL_TIMEOUT_S
from tests.support.ports import free_ports
from tests.support.tls_cluster import PASSWORD, USER, AuthCluster

pytestmark = pytest.mark.cluster(nodes=1)
PUT, RANGE, WATCH = "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range", "/etcdserverpb.Watch/Watch"
RENEW = "/etcdserverpb.Lease/LeaseKeepAlive"
AUTH = "/etcdserverpb.Auth/"
DIRECT = ["keel-http/1.1", "http/1.1"]
UNARY, STREAM = "application/proto", "application/connect+proto"


def envelope(message):
    data = message.SerializeToString()
    return struct.pack(">BI", 0, len(data)) + data


def read_envelope(response):
    flags, size = struct.unpack(">BI", response.read(5))
    return flags, response.read(size)


def post(connection, path, body, kind=UNARY, **headers):
    headers = {"content-type": kind, **{name.replace("_", "-"): value for name, value in headers.items()}}
    connection.request("POST", path, body if isinstance(body, bytes) else body.SerializeToString(), headers)
    return connection.getresponse()


def failure_of(response):
    return response.status, json.loads(response.read())["code"]


@pytest.fixture
def connection(cluster):
    with contextlib.closing(http.client.HTTPConnection(cluster.members[0].endpoint, timeout=4 * CALL_TIMEOUT_S)) as opened:
        yield opened


def test_calls_and_their_failures_share_one_connection(cluster, connection):
    response = post(connection, PUT, rpc.PutRequest(key=b"k", value=b"v"), connect_protocol_version="1")
    assert (response.getheader("content-type"), rpc.PutResponse.FromString(response.read()).header.revision) == (UNARY, 2)
    first = connection.sock
    assert failure_of(post(connection, RANGE, rpc.RangeRequest(key=b"k", revision=9))) == (400, "out_of_range")
    assert failure_of(post(connection, PUT, rpc.PutRequest(key=b"k", lease=7))) == (404, "not_found")
    assert failure_of(post(connection, PUT, rpc.PutRequest(key=b"k", value=bytes(3 << 20)))) == (429, "resource_exhausted")
    assert failure_of(post(connection, PUT, b"", content_encoding="gzip")) == (501, "unimplemented")
    for header in {"connect_timeout_ms": "soon"}, {"connect_timeout_ms": "1" * 11}, {"connect_protocol_version": "2"}:
        assert failure_of(post(connection, RANGE, rpc.RangeRequest(key=b"k"), **header)) == (400, "invalid_argument")
    for path, kind in (PUT, "text/plain"), (PUT, STREAM), (WATCH, UNARY):
        response = post(connection, path, b"", kind)
        assert (response.status, b"content type" in response.read()) == (415, True)
    assert rpc.RangeResponse.FromString(post(connection, RANGE, rpc.RangeRequest(key=b"k")).read()).kvs[0].value == b"v"
    assert connection.sock is first
    assert cluster.members[0].metric('grpc_server_handled_total{grpc_code="NotFound",grpc_method="Put",'
                                     'grpc_service="etcdserverpb.KV",grpc_type="unary"}') == 1


def test_a_stream_ends_with_its_status(connection):
    response = post(connection, RENEW, envelope(rpc.LeaseKeepAliveRequest(ID=7)), STREAM)
    assert rpc.LeaseKeepAliveResponse.FromString(read_envelope(response)[1]).ID == 7
    assert (read_envelope(response), response.read()) == ((2, b"{}"), b"")
    whole = envelope(rpc.LeaseKeepAliveRequest(ID=7))
    for body in b"", whole[:-1], whole + b"\0", b"\1" + whole[1:], whole * 1001:
        response = post(connection, RENEW, body, STREAM)
        flags, end = read_envelope(response)
        assert (response.status, flags, json.loads(end)["error"]["code"], response.read()) == (200, 2, "invalid_argument", b"")


def test_a_watch_has_heartbeats_and_ends_with_its_timeout_or_its_connection(cluster, connection):
    def watch(start, **headers):
        create = rpc.WatchCreateRequest(key=b"k", start_revision=start, progress_notify=True)
        response = post(connection, WATCH, envelope(rpc.WatchRequest(create_request=create)), STREAM, **headers)
        assert rpc.WatchResponse.FromString(read_envelope(response)[1]).created and response.getheader("x-accel-buffering") == "no"
        return response

    member = cluster.members[0]
    response = watch(0, connect_timeout_ms="300")
    assert json.loads(read_envelope(response)[1])["error"]["code"] == "deadline_exceeded" and response.read() == b""
    for start, reached in (0, 1), (100, 0):  # A watch in the future has made no progress.
        response = watch(start, keel_heartbeat="true")
        assert rpc.WatchResponse.FromString(read_envelope(response)[1]).header.revision == reached
        response.close()
        connection.close()
        wait_for("the watch has ended", lambda: member.metric("etcd_debugging_mvcc_watcher_total") == 0)


def test_a_large_range_is_sent_in_parts_over_both_versions_of_http(cluster, connection):
    values = [bytes([number]) * (1 << 20) for number in range(12)]
    for number, value in enumerate(values):
        post(connection, PUT, rpc.PutRequest(key=b"k%02d" % number, value=value)).read()
    request = rpc.RangeRequest(key=b"k", range_end=b"l")
    curl = ["curl", "--fail", "--silent", "--noproxy", "*", "--http2-prior-knowledge", "--header", f"content-type: {UNARY}",
            "--data-binary", "@-", cluster.members[0].client_url + RANGE]
    for body in post(connection, RANGE, request).read(), subprocess.check_output(curl, input=request.SerializeToString()):
        assert [kv.value for kv in rpc.RangeResponse.FromString(body).kvs] == values
    assert post(connection, RANGE, rpc.RangeRequest(key=b"a")).status == 200


def test_it_is_served_exactly_where_grpc_is_and_never_to_web_pages(cluster, connection):
    member, pages = cluster.members[0], f"127.0.0.1:{free_ports(1)[0]}"
    for flags in ["--enable-grpc-gateway=false", "--host-whitelist=127.0.0.1"], [f"--listen-client-http-urls=http://{pages}"]:
        member.stop()
        member.start(*flags)
        connection.close()
        wait_for("the member serves", lambda: member.put("k", "v"))
        assert post(connection, RANGE, rpc.RangeRequest(key=b"k"), host="any.example").read()
        assert post(connection, RANGE, rpc.RangeRequest(key=b"k"), origin="http://any.example").status == 403
    with contextlib.closing(http.client.HTTPConnection(pages)) as other:
        assert post(other, RANGE, rpc.RangeRequest(key=b"k")).status == 404


def make_context(cluster, name):
    context, path = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), cluster.authority.path
    context.load_verify_locations(path("ca.pem"))
    context.load_cert_chain(path(f"{name}.pem"), path(f"{name}.key"))
    return context


@pytest.mark.cluster(make=AuthCluster, nodes=1, shared=True)
@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["TLS1.2", "TLS1.3"])
def test_over_http1_a_certificate_names_a_user_only_with_the_alpn_name_of_keel(cluster, version):
    def read(context, protocols, session=None, path=RANGE, body=rpc.RangeRequest(key=b"k")):
        context.maximum_version = version
        context.set_alpn_protocols(protocols)
        with contextlib.closing(http.client.HTTPConnection(cluster.members[0].endpoint, timeout=CALL_TIMEOUT_S)) as secure:
            secure.connect()
            secure.sock = context.wrap_socket(secure.sock, server_hostname="localhost", session=session)
            assert secure.sock.session_reused == (session is not None)
            return post(secure, path, body).status, secure.sock.session

    root = make_context(cluster, "root")
    status, session = read(root, DIRECT)
    assert (status, read(root, DIRECT, session)[0], read(make_context(cluster, "client"), DIRECT)[0]) == (200, 200, 403)
    for protocols in [], ["http/1.1"], ["h2"]:
        assert (read(root, protocols)[0], read(root, protocols, session)[0]) == (400, 400), protocols
    assert read(root, DIRECT, path="/v3/kv/range", body=b'{"key": "aw=="}')[0] == 400, "JSON always needs a token"


@pytest.mark.cluster(make=AuthCluster, nodes=1, shared=True)
def test_over_http2_a_certificate_counts_as_it_does_for_grpc(cluster):
    path = cluster.authority.path
    curl = ["curl", "--fail", "--silent", "--noproxy", "*", "--http2", "--cacert", path("ca.pem"), "--cert", path("root.pem"),
            "--key", path("root.key"), "--header", f"content-type: {UNARY}", "--data-binary", "@-", cluster.members[0].client_url + RANGE]
    assert rpc.RangeResponse.FromString(subprocess.check_output(curl, input=rpc.RangeRequest(key=b"k").SerializeToString())).header.revision


@pytest.fixture
def nginx(cluster, tmp_path):
    """The address of an nginx with default settings, which shows the member the certificate of root."""
    address, path = f"127.0.0.1:{free_ports(1)[0]}", cluster.authority.path
    folders = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (tmp_path / "nginx.conf").write_text(f"""daemon off; master_process off; pid nginx.pid; events {{}}
        http {{ access_log off; {folders} server {{ listen {address}; location / {{ proxy_pass {cluster.members[0].client_url};
        proxy_ssl_certificate {path("root.pem")}; proxy_ssl_certificate_key {path("root.key")}; }} }} }}""")

    def listens():
        with contextlib.suppress(ConnectionError), contextlib.closing(http.client.HTTPConnection(address)) as probe:
            return probe.connect() is None

    with subprocess.Popen([find_tool("nginx"), "-p", tmp_path, "-c", "nginx.conf", "-e", "stderr"]) as process:
        try:
            wait_for("nginx listens", listens)
            yield address
        finally:
            process.kill()


@pytest.mark.cluster(make=AuthCluster, nodes=1, shared=True)
def test_nginx_does_not_lend_its_certificate_to_strangers(cluster, nginx):
    def send(path, body, kind=UNARY, **headers):
        with contextlib.closing(http.client.HTTPConnection(nginx, timeout=CALL_TIMEOUT_S)) as stranger:
            if body is None:
                stranger.request("GET", path)
            response = stranger.getresponse() if body is None else post(stranger, path, body, kind, **headers)
            return response.status, response.read()

    cluster.run_as_root("put", "app/secret", "hidden")
    read = rpc.RangeRequest(key=b"app/secret")
    for path, request in (RANGE, read), (AUTH + "UserAdd", rpc.AuthUserAddRequest(name="eve", password="eve")):
        status, body = send(path, request)
        assert status == 400 and "may belong to a proxy: log in" in json.loads(body)["message"]
    watch = rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=b"app/secret", start_revision=1))
    body = send(WATCH, envelope(watch), STREAM, connect_timeout_ms="300")[1]
    assert b"hidden" not in body
    assert json.loads(send("/v3/kv/range", b'{"key": "aw=="}')[1])["message"] == "etcdserver: user name is empty"
    assert (send("/health", None)[0], send("/metrics", None)[0]) == (200, 200)
    token = rpc.AuthenticateResponse.FromString(send(AUTH + "Authenticate", rpc.AuthenticateRequest(name=USER, password=PASSWORD))[1]).token
    assert rpc.RangeResponse.FromString(send(RANGE, read, authorization=token)[1]).kvs[0].value == b"hidden"
