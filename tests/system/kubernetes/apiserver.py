"""A real kube-apiserver on the loopback interface, which stores its objects in Keel or etcd.

    with TlsCluster("build/bin/keeld") as cluster, ApiServer.on(cluster) as server:
        server.call("POST", "/api/v1/namespaces/default/configmaps", {"metadata": {"name": "a"}})
        server.kubectl("get", "configmaps")

The caller puts tests/support on the module path. To change the store, call stop(), set `store` and
call start(): the server keeps its port, its certificate and its token."""

import dataclasses
import http.client
import json
import pathlib
import secrets
import shutil
import ssl
import subprocess
import tempfile

from tests.support.adaptive_timeout import wait_for, wait_for_end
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


class ApiServer:
    """`with ApiServer(store)` starts the server, and deletes its files at the end. `extra` has more flags."""

    def __init__(self, store, extra=()):
        self.store = store
        self.extra = list(extra)
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="keel-test-apiserver-"))
        self.log_path = self.directory / "apiserver.log"
        self.kubeconfig = self.directory / "kubeconfig"
        self.port, = free_ports(1)
        self.token = secrets.token_hex(16)
        self.process = None
        self.authority = Authority(self.directory)
        self.authority.issue("apiserver")
        self.tls = ssl.create_default_context(cafile=self.authority.path("ca.pem"))
        (self.directory / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        self.kubeconfig.touch(mode=0o600)
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://127.0.0.1:{self.port}",
                                                      "certificate-authority": self.authority.path("ca.pem")}}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}))

    @classmethod
    def on(cls, cluster, extra=()):
        return cls(Store.of(cluster), extra)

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
            # This plugin refuses pods until a controller has created the default service account.
            "disable-admission-plugins": "ServiceAccount",
        }
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                [programs.find("kube-apiserver"), *(f"--{name}={value}" for name, value in flags.items()), *self.extra],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_for("kube-apiserver is ready", self.is_ready, START_S, pause_s=0.25)

    def is_ready(self):
        if self.process.poll() is not None:
            raise AssertionError(f"kube-apiserver exited with {self.process.returncode}")
        return self.request("GET", "/readyz")[0] == 200 and self.request("GET", "/api/v1/namespaces/default")[0] == 200

    def stop(self, timeout_s=120):
        """Sends SIGTERM and waits for the exit. An open watch delays it by up to a minute."""
        self.process.terminate()
        if wait_for_end(self.process, timeout_s) is None:
            raise AssertionError(f"kube-apiserver did not exit within {timeout_s} s after SIGTERM")

    def kill(self):
        self.process.kill()
        self.process.wait()

    def open(self, method, path, body=None, timeout_s=60):
        """Sends a request and returns the open response. The response of a watch has one event per line."""
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=timeout_s, context=self.tls)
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

    def kubectl(self, *arguments, stdin=None):
        """Returns the output of a command that must succeed."""
        return programs.run(programs.find("kubectl"), f"--kubeconfig={self.kubeconfig}",
                            f"--cache-dir={self.directory / 'cache'}", *arguments, stdin=stdin)

    def print_log(self):
        lines = self.log_path.read_text(errors="replace").splitlines() if self.log_path.exists() else []
        print("---- the end of kube-apiserver's log", *lines[-LOG_LINES:], sep="\n")

    def close(self):
        if self.process is not None:
            self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)
