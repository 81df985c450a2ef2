"""Reports calls to OpenTelemetry, if the application has it. Keys and values never appear there."""

from __future__ import annotations

import contextlib
import functools
import time
from collections.abc import Iterator

_BUCKETS_S = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)


class Telemetry:
    """Uses the global providers, which the application may also set later."""

    def __init__(self) -> None:
        from opentelemetry import metrics, trace
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

        self._trace = trace
        self._tracer = trace.get_tracer("keel")
        # The server reads this format, whichever the application uses elsewhere.
        self._propagator = TraceContextTextMapPropagator()
        name, meter = "keel.client.call.duration", metrics.get_meter("keel")
        try:
            self._duration = meter.create_histogram(
                name, "s", explicit_bucket_boundaries_advisory=_BUCKETS_S
            )
        except TypeError:  # OpenTelemetry is older than 1.30.
            self._duration = meter.create_histogram(name, "s")

    @contextlib.contextmanager
    def observe(self, path: str) -> Iterator[tuple[tuple[str, str], ...]]:
        """Covers one call with all its attempts, and yields the metadata for them."""
        trace, began = self._trace, time.monotonic()
        attributes = {"rpc.method": path[1:]}
        span: object = None
        headers: dict[str, str] = {}
        # Outside a trace, each poll of a worker would begin one of its own.
        if trace.get_current_span().get_span_context().is_valid:
            span = self._tracer.start_span(path[1:], kind=trace.SpanKind.CLIENT)
            self._propagator.inject(headers, trace.set_span_in_context(span))
        try:
            yield (("traceparent", headers["traceparent"]),) if headers else ()
        except BaseException as error:
            attributes["error.type"] = type(error).__name__
            raise
        finally:
            self._duration.record(time.monotonic() - began, attributes)
            if isinstance(span, trace.Span):
                span.set_attributes(attributes)
                if "error.type" in attributes:
                    span.set_status(trace.Status(trace.StatusCode.ERROR))
                span.end()


@functools.cache
def find_telemetry() -> Telemetry | None:
    try:
        return Telemetry()
    except ImportError:
        return None
