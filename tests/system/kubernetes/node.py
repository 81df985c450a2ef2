"""A real node of Kubernetes, made by kubeadm, whose store is Keel. node.sh isolates it from the host, which needs root.

    with Node(1) as first, Node(2) as second:
        first.init()
        second.join(first)
        first.kubectl("get", "nodes")"""

import contextlib
import ctypes
import os
import pathlib
import resource
import secrets
import ssl
import subprocess

import yaml

from tests.support.adaptive_timeout import wait_for
from tests.support.ports import free_ports
from tests.support.settings import ROOT
from tests.system.kubernetes import programs
from tests.system.kubernetes.apiserver import ApiClient
from tests.system.kubernetes.images import make_images

DEPLOY = ROOT / "deploy" / "kubernetes"
PKI = "/etc/kubernetes/pki"
KUBECONFIG = "/etc/kubernetes/admin.conf"
KUBEADM_CONFIG = "/run/kubeadm.yaml"
KUBEADM_API = "kubeadm.k8s.io/v1beta4"
WAIT_S = 240
LOG_LINES = 15
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "cgroupDriver": "cgroupfs",
    # With these settings, the kubelet accepts the host as it is.
    "featureGates": {"KubeletInUserNamespace": True}, "oomScoreAdj": 0, "failSwapOn": False, "makeIPTablesUtilChains": False,
    "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
    # The kubelet starts before kubeadm writes the last manifest, and by default looks for it only every 20 s.
    "fileCheckFrequency": "2s",
}
# By default, the controllers and the scheduler exit if a busy machine delays them by ten seconds.
LONG_LEASES = {"extraArgs": [{"name": "leader-elect-lease-duration", "value": "120s"},
                             {"name": "leader-elect-renew-deadline", "value": "100s"}]}
# Like the configuration of kubeadm, this one caches no names of the cluster.
COREFILE = f".:53 {{\n errors\n kubernetes cluster.local in-addr.arpa {{\n kubeconfig {KUBECONFIG}\n }}\n}}\n"


def enter_namespace(file):
    if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), 0) != 0:
        raise OSError(ctypes.get_errno(), f"cannot enter {file.name}")


def is_ready(pod):
    return any((each["type"], each["status"]) == ("Ready", "True") for each in pod["status"].get("conditions", []))


def restart_count(pod):
    return pod["status"]["containerStatuses"][0]["restartCount"]


class Node(ApiClient):
    """The node cpNUMBER at 10.0.0.NUMBER. After init(), it is also a client of its kube-apiserver."""

    port = 6443

    def __init__(self, number):
        self.name = f"cp{number}"
        self.address = f"10.0.0.{number}"
        self.environment = {"PATH": programs.search_path(), "HOME": "/run", "TMPDIR": "/run", "KUBECONFIG": KUBECONFIG}
        self.version = programs.run(programs.find("kubeadm"), "version", "--output=short").strip()
        self.certificate_key = secrets.token_hex(32)
        self.process = None
        self.pid = None

    def __enter__(self):
        assert os.geteuid() == 0, "a node needs root for its namespaces: run the tests with sudo"
        # In its own session, the script survives a signal to pytest's process group, and cleans up.
        self.process = subprocess.Popen(
            [pathlib.Path(__file__).with_name("node.sh"), "boot", self.name, self.address], env=self.environment, cwd="/",
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True, umask=0o022)
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.pid = self.process.stdout.readline().strip()
            assert self.pid, "node.sh has failed: see its messages"
            wait_for("containerd listens", self.path("/run/containerd/containerd.sock").exists, WAIT_S)
            for image in make_images(self.version):
                subprocess.run(self.command("ctr", "--namespace=k8s.io", "images", "import", "-"), input=image,
                               stdout=subprocess.DEVNULL, env=self.environment, check=True)
            # The commands of the guide run in /run, and name the chart by its path in the repository.
            self.path("/run/deploy").symlink_to(DEPLOY.parent)
            on_failure.pop_all()
        return self

    def __exit__(self, failure, *_):
        try:
            if failure and self.pid:
                print(self.log_ends())
        finally:
            self.process.communicate()
        assert failure or self.process.returncode == 0, "node.sh has failed: see its messages"

    def path(self, name):
        """Returns the path at which the test finds a file of the node."""
        return pathlib.Path(f"/proc/{self.pid}/root{name}")

    def command(self, *words):
        return ["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", "--uts", "--ipc", "--wdns=/run", *words]

    def run(self, *words, stdin=None, **variables):
        """Runs a command on the node, and returns its output."""
        return programs.run(*self.command(*words), stdin=stdin, timeout_s=600, env=self.environment | variables)

    def kubectl(self, *arguments, **options):
        return self.run("kubectl", *arguments, **options)

    @contextlib.contextmanager
    def in_network(self):
        """The sockets and processes that this thread creates during the block are in the network of the node."""
        with open("/proc/thread-self/ns/net", "rb") as outside, open(f"/proc/{self.pid}/ns/net", "rb") as inside:
            enter_namespace(inside)
            try:
                yield
            finally:
                enter_namespace(outside)

    def open(self, *arguments, **options):
        with self.in_network():
            return super().open(*arguments, **options)

    @contextlib.contextmanager
    def forwarding(self, address, port):
        """Yields a loopback endpoint that leads into the node's network. gRPC needs it, as it connects on its own threads."""
        own_port, = free_ports(1)
        connect = f"nsenter --target={self.pid} --net busybox nc {address} {port}"
        with subprocess.Popen(["setpriv", "--pdeathsig=KILL", "socat", f"TCP-LISTEN:{own_port},bind=127.0.0.1,reuseaddr,fork,nodelay",
                               f"EXEC:{connect},nofork"], env=self.environment, stderr=subprocess.DEVNULL) as process:
            try:
                yield f"127.0.0.1:{own_port}"
            finally:
                process.kill()

    def run_kubeadm(self, command, settings, *documents, flags=()):
        settings = {"apiVersion": KUBEADM_API, "kind": f"{command.title()}Configuration",
                    "patches": {"directory": str(DEPLOY / "kubeadm" / "patches")}, **settings}
        self.path(KUBEADM_CONFIG).write_text(yaml.safe_dump_all([settings, *documents]))
        self.run("kubeadm", command, f"--config={KUBEADM_CONFIG}", *flags)

    def init(self):
        """Makes this the first node. The checks and the add-ons of kubeadm are left out, because they would pull images."""
        self.run_kubeadm(
            "init", {"skipPhases": ["preflight", "addon"], "certificateKey": self.certificate_key, "nodeRegistration": {"taints": []}},
            {"apiVersion": KUBEADM_API, "kind": "ClusterConfiguration", "controlPlaneEndpoint": self.address,
             "kubernetesVersion": self.version, "imageRepository": "test", "controllerManager": LONG_LEASES, "scheduler": LONG_LEASES},
            {**KUBELET, "clusterDNS": [self.address]}, flags=["--upload-certs"])
        self.tls = ssl.create_default_context(cafile=self.path(f"{PKI}/ca.crt"))
        self.kubectl("create", "serviceaccount", "test")
        self.kubectl("create", "clusterrolebinding", "test", "--clusterrole=cluster-admin", "--serviceaccount=default:test")
        self.token = self.kubectl("create", "token", "test", "--duration=24h").strip()

    def join(self, first):
        """Joins the control plane of the first node."""
        programs.run("ip", "link", "add", self.name, "netns", first.pid, "type", "veth", "peer", "name", first.name, "netns", self.pid)
        for node, other in (self, first), (first, self):
            node.run("ip", "link", "set", other.name, "master", "eth0", "up")
        _, _, endpoint, _, token, _, ca_hash = first.run("kubeadm", "token", "create", "--print-join-command").split()
        self.run_kubeadm("join", {
            "skipPhases": ["preflight"], "controlPlane": {"certificateKey": first.certificate_key},
            "discovery": {"bootstrapToken": {"apiServerEndpoint": endpoint, "token": token, "caCertHashes": [ca_hash]}}})

    def start_addons(self):
        """Starts CoreDNS and kube-proxy as plain processes."""
        self.path("/run/Corefile").write_text(COREFILE)
        self.run("bash", "-c", "coredns &>/var/log/coredns.log &")
        self.run("bash", "-c", f"kube-proxy --kubeconfig={KUBECONFIG} --proxy-mode=nftables --masquerade-all "
                 "--conntrack-max-per-core=0 --oom-score-adj=0 &>/var/log/kube-proxy.log &")

    def find(self, path):
        """Returns an object of the API. If it is missing, the error is one after which wait_for tries again."""
        try:
            return self.call("GET", path)
        except AssertionError as error:
            raise LookupError(error) from None

    def pod_log(self, namespace, name, uid="*"):
        """Returns the output of a pod. Unlike `kubectl logs`, this includes the container before the last restart."""
        paths = sorted(self.path("/var/log/pods").glob(f"{namespace}_{name}_{uid}/*/*.log"))
        return "".join(path.read_text(errors="replace") for path in paths)

    def log_ends(self, namespace="kube-system"):
        logs, lines = self.path("/var/log"), []
        with contextlib.suppress(FileNotFoundError):  # the kubelet deletes the logs of deleted pods
            for path in sorted([*logs.glob("*.log"), *logs.glob(f"pods/{namespace}_*/*/*.log")]):
                lines += [f"---- the end of {path.relative_to(logs)} on {self.name}",
                          *path.read_text(errors="replace").splitlines()[-LOG_LINES:]]
        return "\n".join(lines)
