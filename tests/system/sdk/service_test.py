"""Runs those tests of service_live.cc that need a special cluster."""

import signal

import pytest

from tests.support.cluster import STEADY_LEADER
from tests.system.keeld.tracing_test import PARENT, Collector, new_traceparent
from tests.system.sdk.sdk_test import run_tests


@pytest.mark.cluster(nodes=1, starts=False)
def test_the_server_continues_the_trace_of_the_caller(cluster):
    of_thread, given = new_traceparent(), new_traceparent()
    with Collector() as collector:
        cluster.start(*collector.flags)
        run_tests(cluster, "Traced.*", KEEL_TRACE_OF_THREAD=of_thread, KEEL_TRACE_GIVEN=given)
        for traceparent, method in (of_thread, "Txn"), (given, "Put"):
            request, _ = collector.wait_for_trace(traceparent)
            assert request.name.endswith(method) and request.parent_span_id.hex() == PARENT


@pytest.mark.cluster(extra=[STEADY_LEADER])
def test_a_worker_stops_without_a_quorum(cluster):
    leader = cluster.leader()
    majority = [member.process for member in cluster.members if member is not leader]
    try:
        run_tests(cluster, "NoQuorum.*", KEEL_MAJORITY=" ".join(str(process.pid) for process in majority))
    finally:
        for process in majority:
            process.send_signal(signal.SIGCONT)
