"""Gives the advertised address of a member to another cluster, in a way that breaks no connection of the client."""

import concurrent.futures
import contextlib
import http.client
import http.server
import re
import select
import socket

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.support.ports import free_ports
from tests.support.proxy import Proxy, start_thread
from tests.support.settings import program_path
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import REPLY_TIMEOUT_S, CallError, fails

WATCHERS = "etcd_debugging_mvcc_watcher_total"


class Forwarder(http.server.BaseHTTPRequestHandler):
    """Passes a connection of HTTP/2 to the balancer's server for gRPC, and each request of HTTP/1.1 to its target."""

    protocol_version = "HTTP/1.1"

    def handle(self):
        with contextlib.suppress(OSError, http.client.HTTPException):
            if self.request.recv(3, socket.MSG_PEEK | socket.MSG_WAITALL) != b"PRI":
                return super().handle()
            with socket.create_connection(self.server.grpc_address.split(":")) as inner:
                inner.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while data := (ready := select.select([inner, self.request], [], [])[0][0]).recv(1 << 16):
                    (self.request if ready is inner else inner).sendall(data)

    def do_POST(self):
        with contextlib.closing(http.client.HTTPConnection(self.server.balancer.target.endpoint)) as inner:
            inner.request("POST", self.path, self.rfile.read(int(self.headers["content-length"])), dict(self.headers))
            response = inner.getresponse()
            head = f"HTTP/1.1 {response.status} -\r\ncontent-type: {response.getheader('content-type')}\r\ntransfer-encoding: chunked\r\n\r\n"
            self.wfile.write(head.encode())
            while data := response.read1():
                self.wfile.write(b"%x\r\n%b\r\n" % (len(data), data))
            self.wfile.write(b"0\r\n\r\n")


class Balancer(grpc.GenericRpcHandler):
    """Forwards each new call to the member `target`. A broken connection would make the client check its members."""

    def __init__(self, stack, target):
        self.target = target
        address = f"127.0.0.1:{free_ports(1)[0]}"
        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(32), handlers=[self])
        self._server.add_insecure_port(address)
        self._server.start()
        stack.callback(self._server.stop, None)
        front = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Forwarder))
        front.balancer, front.grpc_address = self, address
        front.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        start_thread(front.serve_forever, 0.05)
        stack.callback(front.shutdown)
        self.proxy = stack.enter_context(Proxy(f"127.0.0.1:{front.server_port}"))
        self.endpoint = self.proxy.endpoint

    def service(self, handler_call_details):
        def forward(requests, context):
            with grpc.insecure_channel(self.target.endpoint) as channel:
                replies = channel.stream_stream(handler_call_details.method)(requests, metadata=context.invocation_metadata())
                context.add_callback(replies.cancel)
                try:
                    yield from replies
                except grpc.RpcError as error:
                    context.set_code(error.code())
                    context.set_details(error.details())

        return grpc.stream_stream_rpc_method_handler(forward)


class BalancedCluster(Cluster):
    """Each member advertises the address of a balancer."""

    def start(self):
        self.balancers = {member: Balancer(self.cleanup, member) for member in self.members}
        for member, balancer in self.balancers.items():
            member.start(advertise_client_urls=f"http://{balancer.endpoint}")
        self.wait_healthy()


pytestmark = pytest.mark.cluster(make=BalancedCluster, nodes=2, extra=[STEADY_LEADER])


@pytest.fixture
def stranger(request):
    with Cluster(program_path(request.param), nodes=1) as other:
        yield other.members[0]


def count_puts(member):
    """Also counts those that have failed in their execution, as for lack of a session."""
    pattern = r'^grpc_server_handled_total\{grpc_code="(?!Unavailable)\w+",grpc_method="(?:Put|Txn)".* (\S+)$'
    return sum(map(float, re.findall(pattern, member.fetch("/metrics")[1], re.MULTILINE)))


def await_use(client, leader):
    """Returns when the client sends its writes to the leader's advertised address."""
    def is_used():
        before = count_puts(leader)
        client.put(key="k", value="v")
        return count_puts(leader) > before

    wait_for("the client writes to the leader", is_used, REPLY_TIMEOUT_S)


@pytest.mark.parametrize("stranger", ["keeld"], indirect=True)
def test_a_write_does_not_reach_another_cluster_at_an_advertised_address(cluster, stranger, drivers):
    leader, seed = cluster.leader(), cluster.follower()
    for driver in drivers:
        with driver.open(cluster.balancers[seed].endpoint) as client:
            await_use(client, leader)
            cluster.balancers[leader].target = stranger
            client.put(key=f"app/{driver.name}", value="v")
            cluster.balancers[leader].target = leader
            await_use(client, leader)  # The client has not given the address up for ever.
    assert count_puts(stranger) == 0
    assert len(Gateway(seed.endpoint).list("app/")) == len(drivers)


@pytest.mark.parametrize("stranger", ["etcd"], indirect=True)
@pytest.mark.parametrize("answer", ["a reply", "lease not found", "unimplemented"])
def test_no_answer_of_etcd_at_an_advertised_address_reaches_the_program(cluster, stranger, drivers, answer):
    leader, seed = cluster.leader(), cluster.follower()
    gateway = Gateway(seed.endpoint)
    lease = int(gateway.post("lease/grant", TTL=3600)["ID"])
    for driver in drivers:
        key = f"app/{driver.name}"
        with driver.open(cluster.balancers[seed].endpoint) as client:
            await_use(client, leader)
            cluster.balancers[leader].target = stranger
            if answer == "a reply":
                assert client.put(key=key, value="1")["revision"] == int(gateway.find(key)["mod_revision"]), driver.name
            elif answer == "lease not found":
                client.put(key=key, value="1", lease=lease)
            else:
                client.add(key=key, delta=1)
            assert gateway.read(key) == b"1", driver.name
            cluster.balancers[leader].target = leader
            await_use(client, leader)
            with fails("lease_not_found"):  # The same error of its own cluster still counts.
                client.put(key=key, value="2", lease=lease ^ 1)


@pytest.mark.languages("cpp")
@pytest.mark.cluster(make=lambda _, nodes, extra: BalancedCluster(program_path("etcd"), nodes=nodes))
@pytest.mark.parametrize("stranger", ["etcd"], indirect=True)
def test_a_write_without_a_session_is_not_repeated_after_a_restored_etcd_has_executed_it(cluster, stranger, drivers):
    leader, seed = cluster.leader(), cluster.follower()
    for driver in (each for each in drivers if each.accepts_etcd):
        with driver.open(cluster.balancers[seed].endpoint) as client:
            await_use(client, leader)
            for balancer in cluster.balancers.values():
                balancer.target = stranger
            with contextlib.suppress(CallError):  # It succeeds if the client has already noticed the new cluster.
                client.put(key=driver.name, value="v")
            assert int(Gateway(stranger.endpoint).find(driver.name)["version"]) == 1, driver.name
            for member, balancer in cluster.balancers.items():
                balancer.target = member


@pytest.mark.parametrize("stranger", ["keeld", "etcd"], indirect=True)
def test_a_watch_does_not_resume_in_another_cluster_at_an_advertised_address(cluster, stranger, drivers):
    def is_at_seed():
        if leader.metric(WATCHERS):
            cluster.balancers[leader].proxy.disconnect()
            return False
        return seed.metric(WATCHERS)

    leader, seed = cluster.leader(), cluster.follower()
    for driver in drivers:
        wait_for("the last watch has ended", lambda: not seed.metric(WATCHERS))
        with driver.open(cluster.balancers[seed].endpoint) as client, client.create("watch", key=driver.name) as watch:
            wait_for("the follower serves the watch", is_at_seed)
            await_use(client, leader)
            cluster.balancers[leader].target = stranger
            cluster.balancers[seed].proxy.disconnect()
            watch.await_revision(Gateway(seed.endpoint).put(driver.name, "v"))
            cluster.balancers[leader].target = leader
