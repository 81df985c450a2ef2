"""Tests the libraries that merge concurrent calls (docs/design/merged_calls.md).

A library decides by itself when it merges. So a scenario repeats until the member's metric shows that its calls were merged, and
each repetition must be correct."""

import contextlib
import itertools
import re
import socket
import subprocess
import threading
import urllib.request

import pytest

from examples.shop.launcher.processes import find_tool
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CALL_TIMEOUT_S, Cluster
from tests.support.ports import free_ports
from tests.support.proxy import Proxy
from tests.support.sandbox import TIMEOUT_S, Sandbox
from tests.support.settings import program_path
from tests.support.tls_cluster import PASSWORD, USER, AuthCluster, client_flags
from tests.system.clients.abilities import step
from tests.system.clients.direct import LossyCluster
from tests.system.clients.drivers import MERGING, await_reply, fails, in_language
from tests.system.clients.security_test import tls_files
from tests.system.clients.workload import Workload

CALLERS = 32
MERGED = "keel_merged_calls_total"
STREAMS = 'grpc_server_started_total{grpc_method="Calls",grpc_service="keel.api.Batch",grpc_type="bidi_stream"}'
NAMES = (f"app/{number}" for number in itertools.count())


@pytest.fixture(params=map(in_language, MERGING))
def driver(request, all_drivers):
    """One driver at a time, because the metric does not say whose calls were merged."""
    return next(each for each in all_drivers if each.name == request.param)


def read_metric(endpoint, name):
    with urllib.request.urlopen(f"http://{endpoint}/metrics", timeout=CALL_TIMEOUT_S) as reply:
        return float(re.search(rf"^{re.escape(name)} (\S+)$", reply.read().decode(), re.MULTILINE)[1])


def count_together(client, value=""):
    """Adds to a new counter from many callers at once. Each must get its own number, and none may count twice."""
    key = next(NAMES)
    steps = [step("add", key, delta=1), step("put", key + "/value", value)]
    replies = [await_reply(future) for future in [client.send("txn", then=steps) for _ in range(CALLERS)]]
    in_order = sorted(replies, key=lambda reply: reply["revision"])
    assert [reply["results"][0]["value"] for reply in in_order] == list(range(1, CALLERS + 1))
    assert client.read(key) == str(CALLERS)


def repeat_until_merged(member, calls, scenario):
    def is_merged():
        before = member.metric(MERGED)
        scenario()
        return member.metric(MERGED) - before >= calls
    wait_for(f"{calls} calls are merged", is_merged, TIMEOUT_S)


def await_merging(member, client):
    repeat_until_merged(member, CALLERS, lambda: count_together(client))


@pytest.mark.cluster(make=AuthCluster, nodes=1)
def test_each_call_has_its_own_result_and_permissions(cluster, driver):
    def mix():
        key = next(NAMES)
        client.put(key=key, value="old")
        groups = [(client.send("put", key=f"{key}/{number}", value=str(number)), client.send("put", key=f"other/{number}", value=""),
                   client.send("put", key=key, value="new", create_only=True), client.send("get", key="app/large"))
                  for number in range(8)]
        for number, (put, denied, existing, get) in enumerate(groups):
            assert await_reply(put)["revision"] == client.get(key=f"{key}/{number}")["kv"]["mod_revision"]
            with fails("denied", saying=f'may not write the key "other/{number}"'):
                await_reply(denied)
            with fails("already_exists", key=key):
                await_reply(existing)
            assert await_reply(get)["kv"]["value"] == large
        assert len({await_reply(group[0])["revision"] for group in groups}) == len(groups)

    member, large = cluster.members[0], "".join(map(str, range(30_000)))
    with driver.open(member.endpoint, **tls_files(cluster.authority), user=USER, password=PASSWORD) as client:
        client.put(key="app/large", value=large)
        repeat_until_merged(member, 1 + 8 * 5, mix)
        cluster.run_client(program_path("keelctl"), *client_flags(cluster, client="root"), "auth", "revoke-tokens").check_returncode()
        repeat_until_merged(member, 1 + 8 * 5, mix)


@pytest.mark.cluster(nodes=1)
def test_one_caller_and_the_option_for_single_calls_open_no_stream(cluster, driver):
    member = cluster.members[0]
    with driver.open(member.endpoint) as client:
        for _ in range(CALLERS):
            client.put(key="k", value="v")
    with driver.open(member.endpoint, single_calls=True) as client:
        for _ in range(5):
            count_together(client)
    assert read_metric(member.endpoint, STREAMS) == 0


@pytest.mark.cluster(nodes=1)
def test_an_idle_client_closes_its_stream_and_later_opens_another(cluster, driver):
    member = cluster.members[0]
    ended = STREAMS.replace("started_total{", 'handled_total{grpc_code="OK",')
    with driver.open(member.endpoint) as client:
        await_merging(member, client)
        wait_for("the streams have ended with OK", lambda: read_metric(member.endpoint, ended) > 0, TIMEOUT_S)
        await_merging(member, client)


@pytest.mark.cluster(make=LossyCluster)
def test_merged_writes_whose_replies_are_lost_take_effect_once(cluster, driver):
    def lose_replies():
        await_merging(member, client)
        key, before = next(NAMES), member.metric(MERGED)
        with cluster.losing_replies():
            futures = [client.send("add", key=key, delta=1) for _ in range(CALLERS)]
            wait_for("the writes are executed", lambda: cluster.gateway.read(key) == b"%d" % CALLERS)
            were_merged = member.metric(MERGED) - before >= CALLERS
        assert sorted(await_reply(future)["value"] for future in futures) == list(range(1, CALLERS + 1))
        assert cluster.gateway.read(key) == b"%d" % CALLERS
        return were_merged

    member = cluster.members[0]
    with driver.open(cluster.endpoint) as client:
        wait_for("the replies of merged writes are lost", lose_replies, TIMEOUT_S)


class NginxCluster(Cluster):
    """One member that advertises the address of an nginx, so that clients cannot go around it."""

    def __init__(self, program, **options):
        super().__init__(program, nodes=1, **options)
        self.endpoint = f"127.0.0.1:{free_ports(1)[0]}"

    def start(self, *more, **changed):
        super().start(*more, advertise_client_urls=f"http://{self.endpoint}", **changed)

    @contextlib.contextmanager
    def behind_nginx(self, for_streams):
        """`for_streams` has the directives for the stream of merged calls. All other settings are nginx's defaults."""
        folders = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (self.directory / "nginx.conf").write_text(f"""daemon off; master_process off; pid nginx.pid; events {{}}
            http {{ access_log off; {folders} server {{ listen {self.endpoint} http2;
            location / {{ grpc_pass {self.members[0].endpoint}; }} location /keel.api.Batch/ {{ {for_streams} }} }} }}""")

        def listens():
            with contextlib.suppress(ConnectionError), socket.create_connection(self.endpoint.split(":")):
                return True

        log = self.directory / "nginx.log"
        with subprocess.Popen([find_tool("nginx"), "-p", self.directory, "-c", "nginx.conf", "-e", log]) as process:
            try:
                wait_for("nginx listens", listens)
                yield log
            finally:
                process.kill()


@pytest.mark.cluster(make=NginxCluster)
def test_calls_are_merged_through_nginx(cluster, driver):
    member = cluster.members[0]
    with cluster.behind_nginx(f"client_max_body_size 0; grpc_pass {member.endpoint};") as log, driver.open(cluster.endpoint) as client:
        repeat_until_merged(member, 8 * CALLERS, lambda: [count_together(client, "v" * 10_000) for _ in range(8)])
        assert "too large" not in log.read_text()


@pytest.mark.cluster(make=NginxCluster)
def test_no_call_fails_when_nginx_breaks_the_stream_at_its_default_size(cluster, driver):
    def is_broken():
        count_together(client, "v" * 10_000)
        return "too large" in log.read_text()

    member = cluster.members[0]
    with cluster.behind_nginx(f"grpc_pass {member.endpoint};") as log, driver.open(cluster.endpoint) as client:
        wait_for("nginx breaks the stream", is_broken, TIMEOUT_S)
        await_merging(member, client)


@pytest.mark.cluster(make=NginxCluster)
def test_calls_travel_alone_if_a_proxy_refuses_the_stream(cluster, driver):
    def is_refused():
        count_together(client)
        return "forbidden" in log.read_text()

    with cluster.behind_nginx("deny all;") as log, driver.open(cluster.endpoint) as client:
        wait_for("nginx refuses the stream", is_refused, TIMEOUT_S)
        count_together(client)


@pytest.mark.cluster(make=NginxCluster)
def test_calls_leave_a_stream_that_stalls(cluster, driver):
    """The member answers probes and single calls all the time, and the client has no other address."""
    def hold(_):
        if not passes.is_set():
            was_held.set()
        passes.wait()

    def stall():
        passes.set()
        await_merging(member, client)
        before = member.metric(MERGED)
        passes.clear()
        count_together(client)
        return was_held.is_set() and member.metric(MERGED) > before

    member, passes, was_held = cluster.members[0], threading.Event(), threading.Event()
    with Proxy(member.endpoint, before_replying=hold) as proxy, contextlib.ExitStack() as stack:
        stack.callback(passes.set)
        stack.enter_context(cluster.behind_nginx(f"grpc_pass {proxy.endpoint};"))
        client = stack.enter_context(driver.open(cluster.endpoint))
        wait_for("merged calls have stalled", stall, TIMEOUT_S)
        count_together(client)


def test_faults_of_members_cause_no_error_and_no_anomaly(keeld, driver):
    def is_merging():
        return read_metric(leader, MERGED) > before

    with Sandbox(keeld) as sandbox, Workload([driver], list(sandbox.endpoints.values()), pause_s=0.005) as workload:
        for fault in ("kill leader", "freeze leader", "restart leader"):
            leader = sandbox.endpoints[sandbox.run("leader")]
            before = read_metric(leader, MERGED)
            wait_for("the leader gets merged calls", is_merging, TIMEOUT_S)
            sandbox.run(*fault.split())
            workload.await_progress()
            sandbox.run("heal")
        workload.judge(program_path("keel-check"), sandbox.directory)
