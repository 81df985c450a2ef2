"""Tests with OpenTelemetry, which Debian lacks. The task `lint` installs it and runs them."""

import asyncio
import http.server
import threading

import pytest
from opentelemetry import metrics, trace
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

import keel
from keel.testing import Sandbox
from tests.support.adaptive_timeout import wait_for


class Collector(http.server.BaseHTTPRequestHandler):
    received = bytearray()

    def do_POST(self):
        self.received.extend(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()


@pytest.fixture
def traced_cluster():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Collector) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"--distributed-tracing-address=http://127.0.0.1:{server.server_port}"
        with Sandbox(3, ["--enable-distributed-tracing", address]) as sandbox:
            yield sandbox
        server.shutdown()


def test_a_trace_continues_in_the_server_also_after_a_failover(traced_cluster):
    client = traced_cluster.client(timeout=120, connect_timeout=120)
    # The providers may come after the client.
    spans, reader, provider = InMemorySpanExporter(), InMemoryMetricReader(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    trace.set_tracer_provider(provider)
    metrics.set_meter_provider(MeterProvider([reader]))

    async def read():
        async with keel.AsyncClient(traced_cluster.endpoints, connect_timeout=120) as other:
            await other.get("secret")

    client.put("secret", "not a number")
    traced_cluster.kill("leader")
    with provider.get_tracer("shop").start_as_current_span("checkout") as checkout:
        client.put("secret", "still not a number")
        asyncio.run(read())
        with pytest.raises(keel.KeelError) as refused:
            client.add("secret", 1)

    *calls, _ = spans.get_finished_spans()
    put, get = {"rpc.method": "etcdserverpb.KV/Put"}, {"rpc.method": "etcdserverpb.KV/Range"}
    add = {"rpc.method": "keel.api.KV/Txn", "error.type": refused.typename}
    assert [dict(span.attributes) for span in calls] == [put, get, add]
    assert [span.status.is_ok for span in calls] == [True, True, False]
    assert all(span.parent == checkout.get_span_context() for span in calls)
    assert not any("secret" in span.to_json() for span in calls)
    ids = [span.context.span_id.to_bytes(8, "big") for span in calls]
    wait_for("each span has a child", lambda: all(each in Collector.received for each in ids))

    (durations,) = (
        scope.metrics[0].data.data_points
        for scope in reader.get_metrics_data().resource_metrics[0].scope_metrics
        if scope.scope.name == "keel"
    )
    assert [(each.attributes, each.count) for each in durations] == [(put, 2), (get, 1), (add, 1)]
