"""A balancer that works on calls instead of bytes, for gRPC and HTTP/1.1. So it can change its target, or answer by itself,
without breaking a connection."""

import concurrent.futures
import contextlib
import http.client
import http.server
import json
import select
import socket
import typing

import grpc

from tests.support.cluster import Cluster
from tests.support.ports import free_ports
from tests.support.proxy import Proxy, start_thread


class Refusal(typing.NamedTuple):
    """A failure without details. In HTTP/1.1 its body is the message, or else an error of the Connect protocol."""

    code: grpc.StatusCode
    http_status: int
    message: str
    is_connect: bool = False

    def to_http(self):
        text = json.dumps({"code": self.code.name.lower(), "message": self.message}) if self.is_connect else self.message
        kind = "application/json" if self.is_connect else "text/plain"
        return f"HTTP/1.1 {self.http_status} -\r\ncontent-type: {kind}\r\ncontent-length: {len(text)}\r\n\r\n{text}".encode()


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
            if refusal := self.server.balancer.choose_refusal(self.headers):
                self.wfile.write(refusal.to_http())
                return
            head = f"HTTP/1.1 {response.status} -\r\ncontent-type: {response.getheader('content-type')}\r\ntransfer-encoding: chunked\r\n\r\n"
            self.wfile.write(head.encode())
            while data := response.read1():
                self.wfile.write(b"%x\r\n%b\r\n" % (len(data), data))
            self.wfile.write(b"0\r\n\r\n")


class Balancer(grpc.GenericRpcHandler):
    """Forwards each new call to the member `target`. A broken connection would make the client check its members.

    If `choose_refusal` returns a Refusal for the metadata of a call, that replaces the member's answer."""

    def __init__(self, stack, target):
        self.target = target
        self.choose_refusal = lambda metadata: None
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
                if refusal := self.choose_refusal(dict(context.invocation_metadata())):
                    with contextlib.suppress(grpc.RpcError):
                        next(replies)
                    context.abort(refusal.code, refusal.message)
                try:
                    yield from replies
                except grpc.RpcError as error:
                    context.set_code(error.code())
                    context.set_details(error.details())
                    context.set_trailing_metadata(error.trailing_metadata())

        return grpc.stream_stream_rpc_method_handler(forward)


class BalancedCluster(Cluster):
    """Each member advertises the address of a balancer."""

    def start(self):
        self.balancers = {member: Balancer(self.cleanup, member) for member in self.members}
        for member, balancer in self.balancers.items():
            member.start(advertise_client_urls=f"http://{balancer.endpoint}")
        self.wait_healthy()
