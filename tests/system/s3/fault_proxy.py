"""A proxy in front of an S3 server. It checks each request as AWS does, records it, and injects faults.
Unlike tests/support/proxy.py, which forwards bytes, it is an HTTP server that ends TLS and may answer by itself.

botocore computes every signature again, from the decoded path and query. A wrong signature or checksum, or an object
that is overwritten with other bytes, is a mistake of Keel and fails the test. Requests of USER go on unchanged, so
that a server which checks signatures sees Keel's own.

`choose_fault` gets each request, and returns None or one of these:

    500, 503        the status, with S3's error code
    expired         the credentials are refused as expired
    hang            no reply until `release` is called; an object is stored even if its client has given up
    slow            the reply comes after 25 s
    cut request     the connection closes in the middle of the request
    flip request    a bit of the request's body is flipped
    lose reply      the server executes the request, and the connection closes
    cut reply       the connection closes in the middle of the reply
    flip reply      a bit of the reply's body is flipped
    error in 200    the status is 200, but the body is an error, as S3 may answer the completion of an upload
    locked          a delete is refused for each object, as in a bucket with object lock

Listings leave out the keys for which `hides` is true, as those of a server do that lists new objects late."""

import base64
import calendar
import contextlib
import dataclasses
import hashlib
import http.server
import random
import re
import select
import socket
import sys
import threading
import time
import traceback
import urllib.parse
from xml.etree import ElementTree
from xml.sax.saxutils import escape

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.adaptive_timeout import wait_for
from tests.support.ports import free_ports
from tests.system.s3.s3_servers import REGION, USER, texts

# The proxy refuses this secret, but does not count its signatures as mistakes.
WRONG_SECRET = "wrong/Secret+5d20b8e6"
SKEW_S_MAX = 900
SLOW_S = 25
AUTHORIZATION = re.compile(r"AWS4-HMAC-SHA256 Credential=(\w+)/\d{8}/([\w-]+)/s3/aws4_request, ?SignedHeaders=(\S+), ?Signature=(\w+)")
ERRORS = {"500": (500, "InternalError"), "503": (503, "SlowDown"), "expired": (400, "ExpiredToken"),
          "error in 200": (200, "InternalError"), "denied": (403, "AccessDenied")}
UPLOAD_FAULTS = ("500", "503", "expired", "cut request", "flip request", "lose reply")
DOWNLOAD_FAULTS = ("500", "503", "expired", "lose reply", "cut reply", "flip reply")


@dataclasses.dataclass
class Request:
    method: str
    target: str
    headers: dict
    bucket: str = ""
    key: str = ""
    query: dict = None
    key_id: str = ""
    fault: str = None
    status: int = None  # of the server's reply, once it has answered
    size_bytes: int = 0  # of both bodies
    arrived_s: float = dataclasses.field(default_factory=time.monotonic)

    @property
    def operation(self):
        if "uploadId" in self.query:
            return {"PUT": "part", "POST": "complete", "DELETE": "abort"}[self.method]
        if "uploads" in self.query:
            return "begin" if self.method == "POST" else "list uploads"
        if "delete" in self.query:
            return "delete"
        return self.method.lower() if self.key else "list"

    @property
    def identity(self):
        """Is the same for all attempts of a request."""
        return self.method, self.target, self.headers.get("range")

    def does(self, operation, kind=""):
        """`kind` is the start of the object's name, such as segment."""
        return self.operation == operation and self.key.rpartition("/")[2].startswith(kind)


class LoopbackServer(http.server.ThreadingHTTPServer):
    """Serves from its creation until `close`."""

    request_queue_size = 128

    def __init__(self, handler):
        self.port, = free_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"
        self.mistakes = []
        super().__init__(("127.0.0.1", self.port), handler)
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()

    def handle_error(self, request, client_address):
        if not isinstance(sys.exc_info()[1], OSError):  # clients get killed
            self.mistakes.append(traceback.format_exc())

    def close(self):
        self.shutdown()
        self.server_close()


class FaultProxy(LoopbackServer):
    def __init__(self, store):
        self.store = store
        self.choose_fault = lambda request: None
        self.hides = lambda key: False
        self.hidden = set()
        self.stored_s = {}  # when each object was first written, in that order
        self.users = {USER.access_key: USER}
        self.expired = set()  # ids of keys
        self.clock_offset_s = 0
        self.page_size = None  # of listings; None: the server's
        self.tls = None  # an ssl.SSLContext
        self.requests = []
        self.refused_deletes = set()
        self.connections = []
        self.lock = threading.Lock()
        self.released = threading.Event()
        self.random = random.Random(1)
        self.choose_bit = lambda body: divmod(self.random.randrange(8 * len(body)), 8)
        self.digests = {}
        super().__init__(Handler)

    def process_request(self, request, client_address):
        self.connections.append(request)
        super().process_request(request, client_address)

    def finish_request(self, request, client_address):
        request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with self.tls.wrap_socket(request, server_side=True) if self.tls else contextlib.nullcontext(request) as connection:
            super().finish_request(connection, client_address)

    def add_user(self, has_token=True):
        """Returns new credentials. A token is as long as AWS's, and has the same characters."""
        with self.lock:
            secret, token = (base64.b64encode(self.random.randbytes(size)).decode() for size in (30, 700))
            user = Credentials(f"ASIAKEEL{len(self.users)}", secret, token if has_token else None)
            self.users[user.access_key] = user
        return user

    def secrets(self):
        return [WRONG_SECRET, *(part for user in list(self.users.values()) for part in (user.secret_key, user.token) if part)]

    def release(self):
        """Ends all faults. Requests that hang go on."""
        self.choose_fault = lambda request: None
        released, self.released = self.released, threading.Event()
        released.set()

    def await_end_of_clients(self):
        """Waits until the last requests of killed clients have taken effect. Connections are accepted in order."""
        with socket.create_connection(("127.0.0.1", self.port)) as last:
            last.shutdown(socket.SHUT_WR)
            last.recv(1)
        wait_for("all connections have ended", lambda: all(one.fileno() < 0 for one in self.connections))

    def done(self, operation, kind=""):
        """Returns the requests of this kind that the server has executed."""
        return [one for one in self.requests if one.does(operation, kind) and one.status in (200, 204, 206)]

    def injected(self, fault=None):
        return [one for one in self.requests if one.fault and fault in (None, one.fault)]

    def flip(self, body):
        if not body:
            return body
        at, bit = self.choose_bit(body)
        return body[:at] + bytes([body[at] ^ 1 << bit]) + body[at + 1:]

    def hide_keys(self, listing):
        def keep_or_drop(found):
            key = ElementTree.fromstring(found[0]).findtext("Key")
            if not self.hides(key):
                return found[0]
            self.hidden.add(key)
            return b""
        return re.sub(rb"<Contents>.*?</Contents>", keep_or_drop, listing, flags=re.DOTALL)

    def find_refusal(self, request, body):
        """Returns the status and the code with which AWS would refuse the request, or None."""
        headers = request.headers
        _, region, signed, signature = AUTHORIZATION.fullmatch(headers["authorization"]).groups()
        user = self.users.get(request.key_id)
        if user is None:
            return 403, "InvalidAccessKeyId"
        if region != REGION:
            return 400, "AuthorizationHeaderMalformed"
        if abs(calendar.timegm(time.strptime(headers["x-amz-date"], "%Y%m%dT%H%M%SZ")) - time.time() - self.clock_offset_s) > SKEW_S_MAX:
            return 403, "RequestTimeTooSkewed"
        if signature != sign(request, signed, user.secret_key):
            if signature != sign(request, signed, WRONG_SECRET):
                self.mistakes.append(f"a wrong signature: {request}")
            return 403, "SignatureDoesNotMatch"
        if {name for name in headers if name == "host" or name.startswith("x-amz-")} - set(signed.split(";")):
            self.mistakes.append(f"a header is not signed: {request}")
        if headers.get("x-amz-security-token") != user.token:
            return 400, "InvalidToken"
        if request.key_id in self.expired:
            return 400, "ExpiredToken"
        md5 = base64.b64encode(hashlib.md5(body).digest()).decode() if request.method in ("PUT", "POST") else None
        if (headers["x-amz-content-sha256"], headers.get("content-md5")) != (hashlib.sha256(body).hexdigest(), md5):
            if request.fault != "flip request":
                self.mistakes.append(f"a checksum is wrong or missing: {request}")
            return 400, "XAmzContentSHA256Mismatch"
        return None

    def execute(self, request, body):
        if request.operation in ("put", "complete"):
            self.stored_s.setdefault(request.key, time.monotonic())
            digest = request.headers["x-amz-content-sha256"]
            if self.digests.setdefault((request.bucket, request.key), digest) != digest:
                self.mistakes.append(f"{request.key} was overwritten with other bytes")
        page = {"max-keys": self.page_size} if self.page_size and request.operation == "list" else {}
        if request.key_id == USER.access_key and request.headers["host"].startswith("127.") and not page:
            headers = {name: value for name, value in request.headers.items() if name != "expect"}
            return self.store.forward(request.method, request.target, headers, body)
        headers = {name: value for name, value in request.headers.items() if name in ("range", "content-md5")}
        return self.store.send(request.method, request.key, request.query | page, body, headers, request.bucket)


def sign(request, signed, secret):
    region = AUTHORIZATION.fullmatch(request.headers["authorization"])[2]
    path = urllib.parse.quote(urllib.parse.unquote(request.target.partition("?")[0]))
    copy = AWSRequest(request.method, f"http://{request.headers['host']}{path}", params=request.query,
                      headers={name: request.headers[name] for name in signed.split(";")})
    copy.context["timestamp"] = request.headers["x-amz-date"]
    signer = S3SigV4Auth(Credentials(request.key_id, secret), "s3", region)
    return signer.signature(signer.string_to_sign(copy, signer.canonical_request(copy)), copy)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def date_time_string(self, timestamp=None):
        return super().date_time_string(time.time() + self.server.clock_offset_s)

    def parse(self):
        request = Request(self.command, self.path, {name.lower(): value for name, value in self.headers.items()})
        path, _, query = self.path.partition("?")
        if ".localhost" in request.headers["host"]:
            path = "/" + request.headers["host"].partition(".")[0] + path
        request.bucket, _, request.key = urllib.parse.unquote(path[1:]).partition("/")
        request.query = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
        request.key_id = AUTHORIZATION.fullmatch(request.headers["authorization"])[1]
        return request

    def serve(self):
        proxy, request = self.server, self.parse()
        with proxy.lock:
            released = proxy.released
            request.fault = proxy.choose_fault(request)
            proxy.requests.append(request)
        self.close_connection = True
        size = int(request.headers.get("content-length", 0))
        body = self.rfile.read(size // 2 if request.fault == "cut request" else size)
        if len(body) < size or request.fault == "cut request":
            return
        if request.fault == "hang" and not self.hang(released) and request.operation != "put":
            return
        if request.fault == "slow" and not self.hang(released, SLOW_S):
            return
        status, headers, reply = self.answer(request, proxy.flip(body) if request.fault == "flip request" else body)
        request.size_bytes = size + len(reply)
        if request.fault != "lose reply":
            self.reply(request.fault, status, headers, reply)

    do_GET = do_PUT = do_POST = do_DELETE = serve

    def hang(self, released, seconds=float("inf")):
        """Returns whether the client is still waiting."""
        poll, end_s = select.poll(), time.monotonic() + seconds
        poll.register(self.connection, select.POLLIN)
        while not poll.poll(50):
            if released.is_set() or time.monotonic() >= end_s:
                return True
        return False

    def answer(self, request, body):
        proxy = self.server
        if refusal := proxy.find_refusal(request, body) or ERRORS.get(request.fault):
            # AWS quotes the token too, so Keel must not show the text of an error.
            token = request.headers.get("x-amz-security-token", "")
            region = f"<Region>{REGION}</Region>" if refusal[1] == "AuthorizationHeaderMalformed" else ""
            return refusal[0], {}, f"<Error><Code>{refusal[1]}</Code><Message>{token}</Message>{region}</Error>".encode()
        if request.fault == "locked":
            keys = texts(body, "Key")
            proxy.refused_deletes.update(keys)
            errors = "".join(f"<Error><Key>{escape(key)}</Key><Code>AccessDenied</Code></Error>" for key in keys)
            return 200, {}, f"<DeleteResult>{errors}</DeleteResult>".encode()
        request.status, headers, reply = proxy.execute(request, body)
        return request.status, headers, proxy.hide_keys(reply) if request.operation == "list" else reply

    def reply(self, fault, status, headers, body):
        self.send_response(status)
        for name in ("etag", "content-range", "content-type"):
            if name in headers:
                self.send_header(name, headers[name])
        self.send_header("content-length", len(body))
        self.end_headers()
        if fault == "cut reply":
            self.wfile.write(body[:len(body) // 2])
            return
        self.wfile.write(self.server.flip(body) if fault == "flip reply" else body)
        self.close_connection = False
