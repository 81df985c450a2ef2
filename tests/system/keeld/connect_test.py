"""Tests the Connect protocol with plain HTTP clients: http.client for HTTP/1.1, and curl for HTTP/2."""

import contextlib
import http.client
import json
import ssl
import struct
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import rpc
from tests.support.cluster import CALL_TIMEOUT_S
from tests.support.ports import free_ports
from tests.support.tls_cluster import AuthCluster

pytestmark = pytest.mark.cluster(nodes=1)
PUT, RANGE, WATCH = "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range", "/etcdserverpb.Watch/Watch"
RENEW = "/etcdserverpb.Lease/LeaseKeepAlive"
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


@pytest.mark.cluster(make=AuthCluster, nodes=1)
def test_a_client_certificate_counts_as_it_does_for_grpc(cluster):
    def read_as(name, **headers):
        context, path = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), cluster.authority.path
        context.load_verify_locations(path("ca.pem"))
        context.load_cert_chain(path(f"{name}.pem"), path(f"{name}.key"))
        with contextlib.closing(http.client.HTTPSConnection(cluster.members[0].endpoint, context=context)) as secure:
            return post(secure, RANGE, rpc.RangeRequest(key=b"k"), **headers).status

    assert (read_as("root"), read_as("client"), read_as("root", x_forwarded_for="192.0.2.1")) == (200, 403, 400)
