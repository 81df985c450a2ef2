"""A client of Kubernetes' API, and a kube-apiserver without a node, which stores its objects in Keel or etcd."""

import dataclasses
import http.client
import json
import secrets
import ssl
import subprocess

from tests.support.adaptive_timeout import wait_for
from tests.support.ports import free_ports
from tests.support.tls_cluster import Authority
from tests.system.kubernetes import programs

START_S = 240
LOG_LINES = 25


@dataclasses.dataclass
class Store:
    """The client URLs of a store, and the paths of the files with which a client connects."""
    urls: list
    ca: str
    certificate: str
    key: str

    @classmethod
    def of(cls, cluster):
        """Describes a TlsCluster."""
        path = cluster.authority.path
        return cls([member.client_url for member in cluster.members], path("ca.pem"), path("client.pem"),
                   path("client.key"))


class ApiClient:
    """A subclass says where the server is, and how to log in."""

    address = port = tls = token = None

    def open(self, method, path, body=None, timeout_s=60):
        """Sends a request and returns the open response. The response of a watch has one event per line."""
        connection = http.client.HTTPSConnection(self.address, self.port, timeout=timeout_s, context=self.tls)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        connection.request(method, path, None if body is None else json.dumps(body),
                           {"Authorization": f"Bearer {self.token}", "Content-Type": kind, "Connection": "close"})
        return connection.getresponse()

    def request(self, method, path, body=None, timeout_s=60):
        """Returns the status and the text of the response."""
        with self.open(method, path, body, timeout_s) as response:
            return response.status, response.read().decode()

    def call(self, method, path, body=None):
        """Returns the decoded response of a request that must succeed."""
        status, text = self.request(method, path, body)
        if status >= 300:
            raise AssertionError(f"{method} {path}: {status} {text[:1000]}")
        return json.loads(text)


class ApiServer(ApiClient):
    """`with ApiServer(store, directory)` runs the server. After a restart it has the same port, certificate and token."""

    address = "127.0.0.1"

    def __init__(self, store, directory):
        self.store = store
        self.directory = directory
        self.log_path = self.directory / "apiserver.log"
        self.port, = free_ports(1)
        self.token = secrets.token_hex(16)
        self.process = None
        self.authority = Authority(self.directory)
        self.authority.issue("apiserver")
        self.tls = ssl.create_default_context(cafile=self.authority.path("ca.pem"))
        (self.directory / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.print_log()
            self.close()
            raise
        return self

    def __exit__(self, kind, error, trace):
        if kind is not None:
            self.print_log()
        self.close()

    def start(self):
        """Starts the server and waits until it is ready."""
        path = self.authority.path
        flags = {
            "etcd-servers": ",".join(self.store.urls), "etcd-cafile": self.store.ca,
            "etcd-certfile": self.store.certificate, "etcd-keyfile": self.store.key,
            "bind-address": "127.0.0.1", "secure-port": self.port,
            # The endpoints of the service `kubernetes` must not be loopback addresses, so it gets none.
            "advertise-address": "127.0.0.1", "endpoint-reconciler-type": "none",
            "tls-cert-file": path("apiserver.pem"), "tls-private-key-file": path("apiserver.key"),
            "token-auth-file": path("tokens.csv"), "authorization-mode": "RBAC",
            "service-account-issuer": "keel-test", "service-account-key-file": path("apiserver.pem"),
            "service-account-signing-key-file": path("apiserver.key"), "service-cluster-ip-range": "10.96.0.0/24",
        }
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                ["setpriv", "--pdeathsig=KILL", programs.find("kube-apiserver"),
                 *(f"--{name}={value}" for name, value in flags.items())],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_for("kube-apiserver is ready", self.is_ready, START_S, pause_s=0.25)

    def is_ready(self):
        if self.process.poll() is not None:
            raise AssertionError(f"kube-apiserver exited with {self.process.returncode}")
        return self.request("GET", "/readyz")[0] == 200 and self.request("GET", "/api/v1/namespaces/default")[0] == 200

    def kill(self):
        self.process.kill()
        self.process.wait()

    def print_log(self):
        lines = self.log_path.read_text(errors="replace").splitlines() if self.log_path.exists() else []
        print("---- the end of kube-apiserver's log", *lines[-LOG_LINES:], sep="\n")

    def close(self):
        if self.process is not None:
            self.kill()
