"""Tests OpenTelemetry traces with a collector that decodes them with OpenTelemetry's own Protobuf messages."""

import contextlib
import functools
import http.server
import json
import secrets
import ssl
import subprocess
import sys
import threading
import time
import urllib.request

import grpc
import pytest
from etcd3 import etcdrpc as rpc
from google.protobuf import descriptor_pool, message_factory

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client
from tests.support.cluster import STEADY_LEADER, field
from tests.support.fetch import fetch_from_pypi
from tests.support.h2load import h2load
from tests.support.tls_cluster import PASSWORD, USER, AuthCluster

# The last version that works with Debian's Protobuf.
PROTOS = "opentelemetry-proto==1.27.0"
PRINT_PROTOS = """
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2
from opentelemetry.proto.common.v1 import common_pb2
from opentelemetry.proto.resource.v1 import resource_pb2
from opentelemetry.proto.trace.v1 import trace_pb2
for module in common_pb2, resource_pb2, trace_pb2, trace_service_pb2:
    print(module.DESCRIPTOR.serialized_pb.hex())
"""

pytestmark = [pytest.mark.cluster(extra=[STEADY_LEADER]),
              pytest.mark.usefixtures("three_client_threads")]
ALL = "--distributed-tracing-sampling-rate=1000000"
PARENT = "00f067aa0ba902b7"
QUEUED_MAX, BATCH_MAX = 8192, 1024


@functools.cache
def load_request_type():
    """Another process imports OpenTelemetry's package, so that it does not become visible to later tests."""
    folder, pool = fetch_from_pypi(PROTOS.replace("==", "-"), "--no-deps", PROTOS), descriptor_pool.DescriptorPool()
    for line in subprocess.check_output([sys.executable, "-c", PRINT_PROTOS], cwd=folder, text=True).split():
        pool.AddSerializedFile(bytes.fromhex(line))
    return message_factory.MessageFactory(pool).GetPrototype(
        pool.FindMessageTypeByName("opentelemetry.proto.collector.trace.v1.ExportTraceServiceRequest"))


class Collector(http.server.ThreadingHTTPServer):
    """Answers with the HTTP codes in `codes`, and then with 200. It reads no request while `is_open` is cleared."""

    def __init__(self, tls=None):
        self.request_type = load_request_type()
        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.flags = ["--enable-distributed-tracing",
                      f"--distributed-tracing-address={'https' if tls else 'http'}://127.0.0.1:{self.server_port}"]
        self.codes = []
        self.is_open = threading.Event()
        self.is_open.set()
        self.posts = []  # path, headers and body of each accepted request
        self.resources = []
        self.spans = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.is_open.set()
        self.shutdown()
        self.server_close()

    def of(self, traceparent):
        return [span for span in self.spans if span.trace_id.hex() in traceparent]

    def wait_for_trace(self, traceparent):
        """Returns the span of the request, and those of its stages."""
        request, *stages = wait_for(f"the trace {traceparent} arrives", lambda: self.of(traceparent))
        return request, stages

    def requests(self):
        return [span for span in self.spans if span.kind == span.SPAN_KIND_SERVER]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.is_open.wait()
        body = self.rfile.read(int(self.headers["Content-Length"]))
        code = self.server.codes.pop(0) if self.server.codes else 200
        if code == 200:
            [batch] = self.server.request_type.FromString(body).resource_spans
            self.server.posts.append((self.path, self.headers, body))
            self.server.resources.append(attributes(batch.resource))
            self.server.spans += list(batch.scope_spans[0].spans)
        self.send_response(code)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def attributes(holder):
    return {each.key: getattr(each.value, each.value.WhichOneof("value")) for each in holder.attributes}


def new_traceparent(flags="01"):
    return f"00-{secrets.token_hex(16)}-{PARENT}-{flags}"


def traced(method, request, traceparent=None, **metadata):
    """Calls a method, which may fail, and returns the traceparent that it has sent."""
    traceparent = traceparent or new_traceparent()
    with contextlib.suppress(grpc.RpcError):
        method(request, timeout=60, metadata=(("traceparent", traceparent), *metadata.items()))
    return traceparent


def put(client, traceparent=None):
    return traced(client.kv.Put, rpc.PutRequest(key=b"k", value=b"v" * 1024), traceparent)


def put_many(member, count):
    h2load(member, "/etcdserverpb.KV/Put", field(1, b"k") + field(2, b"v" * 1024), count)


@pytest.mark.cluster(starts=False)
def test_requests_have_spans_with_their_stages(cluster):
    with Collector() as collector:
        cluster.start(*collector.flags)
        member = cluster.follower()
        with Client([member]) as client:
            began_ns = time.time_ns()
            write = put(client)
            read = traced(client.kv.Range, rpc.RangeRequest(key=b"a", range_end=b"z"))
            future = traced(client.kv.Range, rpc.RangeRequest(key=b"k", revision=10**9))
        request, stages = collector.wait_for_trace(write)
        assert (request.name, request.kind, request.parent_span_id.hex()) == ("etcdserverpb.KV/Put", request.SPAN_KIND_SERVER, PARENT)
        found = attributes(request)
        assert found.pop("client.port") > 0, "the span has the client's port"
        assert found == {"rpc.system": "grpc", "rpc.service": "etcdserverpb.KV", "rpc.method": "Put", "rpc.grpc.status_code": 0,
                         "client.address": "127.0.0.1"}
        assert [stage.name for stage in stages] == ["queue", "leader", "commit", "apply"]
        assert {stage.parent_span_id for stage in stages} == {request.span_id}
        assert len({span.span_id for span in (request, *stages)}) == 5, "different ids"
        times = [began_ns - 1000, request.start_time_unix_nano, *(
            each for stage in stages for each in (stage.start_time_unix_nano, stage.end_time_unix_nano)),
            request.end_time_unix_nano, time.time_ns()]
        assert times == sorted(times), "the stages follow each other within the request"
        assert [stage.name for stage in collector.wait_for_trace(read)[1]] == ["queue", "index", "apply", "read"]
        mistake = collector.wait_for_trace(future)[0]
        assert (attributes(mistake)["rpc.grpc.status_code"], mistake.status.code) == (11, mistake.status.STATUS_CODE_UNSET)
        path, headers, _ = collector.posts[0]
        assert (path, headers["Content-Type"]) == ("/v1/traces", "application/x-protobuf")
        assert (collector.resources[0]["service.name"], collector.resources[0]["service.instance.id"]) == ("keel", member.name)

        for other in cluster.others(member):
            other.kill()
        wait_for("the member has no leader", lambda: member.metric("etcd_server_has_leader") == 0)
        with Client([member]) as client:
            refused = traced(client.kv.Put, rpc.PutRequest(key=b"k"), hasleader="true")
        failure = collector.wait_for_trace(refused)[0].status
        assert (failure.code, failure.message) == (failure.STATUS_CODE_ERROR, "UNAVAILABLE")


@pytest.mark.cluster(nodes=1, starts=False)
def test_the_gateway_watches_and_locks_are_traced(cluster):
    with Collector() as collector:
        cluster.start(*collector.flags)
        for path, body, name in (("kv/put", {"key": "YQ=="}, "etcdserverpb.KV/Put"),
                                 ("watch", {"create_request": {"key": "YQ=="}}, "etcdserverpb.Watch/Watch"),
                                 ("lock/lock", {"name": "YQ=="}, "v3lockpb.Lock/Lock")):
            traceparent = new_traceparent()
            with urllib.request.urlopen(urllib.request.Request(
                    f"{cluster.members[0].client_url}/v3/{path}", json.dumps(body).encode(), {"Traceparent": traceparent})):
                assert collector.wait_for_trace(traceparent)[0].name == name


@pytest.mark.cluster(nodes=1, starts=False)
def test_the_client_decides_about_sampling_and_an_invalid_header_counts_as_none(cluster):
    valid = new_traceparent()
    invalid = [valid.upper(), valid[:-1], valid + "-x", "ff" + valid[2:], valid.replace(PARENT, "0" * 16),
               f"00-{'0' * 32}-{PARENT}-01", valid.replace("-", "_"), "01" + valid[2:] + "x"]
    with Collector() as collector, Client(cluster.members) as client:
        cluster.start(*collector.flags, ALL)
        for traceparent in (new_traceparent("00"), *invalid):
            put(client, traceparent)
        collector.wait_for_trace(put(client, "01" + new_traceparent("03")[2:] + "-more"))
        assert [span.parent_span_id.hex() for span in collector.requests()] == [""] * len(invalid) + [PARENT]
        assert len({span.trace_id for span in collector.requests()}) == len(invalid) + 1, "different traces"


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_share_of_the_requests_is_sampled_and_a_stop_sends_the_rest(cluster):
    with Collector() as collector:
        cluster.start(*collector.flags, "--experimental-distributed-tracing-sampling-rate=100000")
        put_many(cluster.members[0], 3000)
        with Client(cluster.members) as client:
            last = put(client)
        assert cluster.members[0].stop() == 0
        collector.wait_for_trace(last)
        # The bounds are nine standard deviations from the mean.
        assert 150 < len(collector.requests()) < 450, f"{len(collector.requests())} is about a tenth of 3000"


@pytest.mark.cluster(nodes=1, starts=False)
def test_tracing_is_off_by_default(cluster):
    with Collector() as collector, Client(cluster.members) as client:
        cluster.start(*collector.flags[1:], ALL)
        put(client)
        assert cluster.members[0].stop() == 0
        assert collector.posts == []
        assert "no effect without --enable-distributed-tracing" in cluster.members[0].log()


@pytest.mark.cluster(nodes=1, starts=False)
def test_requests_go_on_while_the_collector_hangs(cluster):
    member = cluster.members[0]
    count = QUEUED_MAX + BATCH_MAX + 500
    with Collector() as collector:
        collector.is_open.clear()
        cluster.start(*collector.flags, ALL)
        put_many(member, count)
        dropped = member.metric("keel_traces_dropped_total")
        assert 500 <= dropped <= 500 + BATCH_MAX, f"{dropped} requests did not fit into the queue"
        collector.is_open.set()
        wait_for("the queued spans are sent", lambda: member.metric("keel_traces_exported_total") == count - dropped)
        assert len({span.span_id for span in collector.requests()}) == count - dropped
        collector.is_open.clear()
        put_many(member, 100)
        assert member.stop() == 0


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_batch_is_sent_again_unless_the_collector_refuses_it(cluster):
    member = cluster.members[0]
    with Collector() as collector, Client([member]) as client:
        cluster.start(*collector.flags)
        collector.codes = [503, 429]
        collector.wait_for_trace(put(client))
        collector.codes = [400]
        refused = put(client)
        wait_for("the refused span is counted", lambda: member.metric("keel_traces_dropped_total") == 1)
        collector.wait_for_trace(put(client))
        assert collector.of(refused) == []
        wait_for("the log has the reason", lambda: "event=traces_not_sent" in member.log() and "HTTP 503" in member.log())


@pytest.mark.cluster(make=AuthCluster, nodes=1, starts=False)
def test_spans_travel_with_tls_and_have_no_secrets(cluster):
    path = cluster.authority.path
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=path("ca.pem"))
    tls.load_cert_chain(path("server.pem"), path("server.key"))
    tls.verify_mode = ssl.CERT_REQUIRED
    member = cluster.members[0]
    with Collector(tls) as collector, cluster.open_channel(member.endpoint) as channel:
        cluster.start(collector.flags[0], collector.flags[1] + "/otlp/traces", ALL, distributed_tracing_cacert=path("ca.pem"),
                      distributed_tracing_cert=path("client.pem"), distributed_tracing_key=path("client.key"),
                      distributed_tracing_headers="Authorization=Bearer c2VjcmV0==", distributed_tracing_service_name="config")
        token = rpc.AuthStub(channel).Authenticate(rpc.AuthenticateRequest(name=USER, password=PASSWORD), timeout=60).token
        allowed, denied = (traced(rpc.KVStub(channel).Put, rpc.PutRequest(key=key, value=b"secret value"), token=token)
                           for key in (b"app/secret key", b"other/secret key"))
        for traceparent, code in ((allowed, 0), (denied, 7)):
            found = attributes(collector.wait_for_trace(traceparent)[0])
            assert (found["user.name"], found["rpc.grpc.status_code"]) == (USER, code)
        assert any(span.name.endswith("/Authenticate") for span in collector.spans), "the login has a span"
        for where, headers, body in collector.posts:
            assert (where, headers["Authorization"]) == ("/otlp/traces", "Bearer c2VjcmV0==")
            for secret in ("secret", "app/", PASSWORD, token):
                assert secret.encode() not in body, f"no span contains {secret}"
        assert collector.resources[0]["service.name"] == "config"
        assert "c2VjcmV0" not in member.log(), "the log does not show the header"
