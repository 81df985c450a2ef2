"""Tests Keel as the store of a kubeadm cluster. The real kubeadm writes the certificates and the static
pods, and adds and removes members. The test starts those pods in place of a kubelet.

Usage: kubeadm_suite.py [--server PATH/TO/keeld] [--only NAME]

keelctl must be beside keeld. The suite needs root for its namespaces."""

import concurrent.futures
import contextlib
import pathlib
import shutil
import tempfile

import pytest
import yaml

from tests.support.adaptive_timeout import wait_for
from tests.support.network import enter_own_network
from tests.support.pages import shell_blocks
from tests.support.verdicts import check_healthy
from tests.system.kubernetes import programs
from tests.system.kubernetes.containers import VERSION, Container, Network, make_image

DEPLOY = programs.ROOT / "deploy" / "kubernetes" / "kubeadm"
WAIT_S = 240
PKI = "/etc/kubernetes/pki"
# All nodes of a control plane have the same copies of these files.
SHARED_FILES = ("ca.crt", "ca.key", "sa.key", "sa.pub", "front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key")
API = "kubeadm.k8s.io/v1beta4"
CRI_SOCKET = "unix:///run/none.sock"


class Node:
    """A node of the control plane: a network namespace, and a directory that kubeadm takes for the root."""

    def __init__(self, name, image):
        self.name = name
        self.image = image
        self.network = Network()
        self.root = image.parent / name
        self.containers = {}
        shutil.copytree(DEPLOY / "patches", self.root / "patches")
        (self.root / "proc").mkdir()
        self.settings = {"patches": {"directory": "/patches"},
                         "nodeRegistration": {"name": name, "criSocket": CRI_SOCKET}}
        self.endpoint = {"advertiseAddress": self.network.address}

    def path(self, name):
        return self.root / name.lstrip("/")

    def kubeadm(self, *arguments):
        # kubeadm reads the routes from /proc.
        return programs.run(*self.network.enter, "unshare", f"--mount-proc={self.root}/proc", programs.find("kubeadm"),
                            f"--rootfs={self.root}", *arguments, timeout_s=600)

    def run_phases(self, command, *phases):
        for phase in phases:
            self.kubeadm(command, "phase", *phase.split(), "--config=/kubeadm.yaml")

    def kubectl(self, *arguments, stdin=None):
        return programs.run(programs.find("kubectl"), f"--kubeconfig={self.path('/etc/kubernetes/super-admin.conf')}",
                            f"--cache-dir={self.path('cache')}", *arguments, stdin=stdin)

    def keelctl(self, *arguments):
        return self.containers["etcd"].execute(
            "keelctl", "--endpoints=https://127.0.0.1:2379", "--command-timeout=60s", "--dial-timeout=60s",
            f"--cacert={PKI}/etcd/ca.crt", f"--cert={PKI}/etcd/healthcheck-client.crt",
            f"--key={PKI}/etcd/healthcheck-client.key", *arguments)

    def configure_init(self):
        self.path("kubeadm.yaml").write_text(yaml.safe_dump_all([
            {"apiVersion": API, "kind": "InitConfiguration", "localAPIEndpoint": self.endpoint, **self.settings},
            {"apiVersion": API, "kind": "ClusterConfiguration", "controlPlaneEndpoint": self.network.address,
             "kubernetesVersion": programs.run(programs.find("kubeadm"), "version", "--output=short").strip()}]))

    def configure_join(self, first):
        self.path(f"{PKI}/etcd").mkdir(parents=True)
        for name in SHARED_FILES:
            shutil.copy(first.path(f"{PKI}/{name}"), self.path(f"{PKI}/{name}"))
        shutil.copy(first.path("/etc/kubernetes/admin.conf"), self.path("discovery.conf"))
        self.path("kubeadm.yaml").write_text(yaml.safe_dump(
            {"apiVersion": API, "kind": "JoinConfiguration", "controlPlane": {"localAPIEndpoint": self.endpoint},
             "discovery": {"file": {"kubeConfigPath": "/discovery.conf"}}, **self.settings}))

    def manifest(self, name):
        path = self.path(f"/etc/kubernetes/manifests/{name}.yaml")
        return yaml.safe_load(path.read_text()) if path.exists() else None

    def start_pod(self, name):
        pod = self.manifest(name)
        if name == "kube-apiserver":
            pod["spec"]["securityContext"]["runAsUser"] = 0  # the user of its own image
        volumes = {volume["name"]: self.path(volume["hostPath"]["path"]) for volume in pod["spec"]["volumes"]}
        for directory in volumes.values():
            directory.mkdir(parents=True, exist_ok=True)
        self.containers[name] = Container(pod, self.image, self.network, volumes)
        self.containers[name].start()

    def wait_probes(self, name):
        container = self.containers[name]
        for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
            wait_for(f"{name} on {self.name} passes its {probe}", lambda: container.passes(probe), WAIT_S, pause_s=0.3)

    def register(self, first):
        """Creates the objects of a kubelet, from which kubeadm learns the names and addresses of the nodes."""
        objects = [{"apiVersion": "v1", "kind": "Node", "metadata": {
            "name": self.name, "annotations": {"kubeadm.alpha.kubernetes.io/cri-socket": CRI_SOCKET}}}]
        for pod in map(self.manifest, ("etcd", "kube-apiserver")):
            pod["metadata"]["name"] += f"-{self.name}"
            pod["metadata"]["annotations"]["kubernetes.io/config.mirror"] = "test"
            pod["spec"]["nodeName"] = self.name
            objects.append(pod)
        first.kubectl("create", "--filename=-", stdin=yaml.safe_dump_all(objects))
        self.path("/etc/kubernetes/kubelet.conf").write_text(first.kubeadm(
            "kubeconfig", "user", "--config=/kubeadm.yaml", "--org=system:nodes", f"--client-name=system:node:{self.name}"))

    def close(self):
        for container in self.containers.values():
            container.kill()
        self.network.close()


@contextlib.contextmanager
def three_nodes(keeld):
    with tempfile.TemporaryDirectory(prefix="keel-test-") as directory, contextlib.ExitStack() as stack:
        image = make_image(pathlib.Path(directory, "image"), keeld, pathlib.Path(keeld).with_name("keelctl"),
                           programs.find("kube-apiserver"))
        nodes = [stack.enter_context(contextlib.closing(Node(f"cp{number}", image))) for number in (1, 2, 3)]
        try:
            yield nodes
        except BaseException:
            for container in (container for node in nodes for container in node.containers.values()):
                container.print_log()
            raise


pytestmark = pytest.mark.cluster(make=three_nodes)


def init(node):
    node.configure_init()
    node.run_phases("init", "certs all", "kubeconfig all", "etcd local", "control-plane apiserver")
    for name in ("etcd", "kube-apiserver"):
        node.start_pod(name)
        node.wait_probes(name)
    node.register(node)
    node.run_phases("init", "upload-config all", "bootstrap-token")


def join(node, first):
    """kubeadm adds a learner, writes its manifest, and then waits until it can promote it."""
    node.configure_join(first)
    node.run_phases("join", *(f"control-plane-prepare {part}" for part in ("certs", "kubeconfig", "control-plane")))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        joining = pool.submit(node.run_phases, "join", "etcd-join")
        wait_for("kubeadm writes the manifest", lambda: node.manifest("etcd") or (joining.done() and [joining.result()]),
                 WAIT_S, pause_s=0.3)
        node.start_pod("etcd")
        joining.result()
    node.wait_probes("etcd")
    node.register(first)


def voters(node):
    rows = [line.split(", ") for line in node.keelctl("member", "list").splitlines()]
    assert all(row[-1] == "false" for row in rows), f"no member is a learner: {rows}"
    return sorted(row[2] for row in rows)


def test_the_manifest_is_kubeadms_with_the_patch(nodes):
    node = nodes[0]
    node.configure_init()
    node.run_phases("init", "etcd local")
    written = node.manifest("etcd")
    del written["status"]
    ours = yaml.safe_load((DEPLOY / "etcd.yaml").read_text().replace("10.0.0.1", node.network.address))
    assert ours == written, "etcd.yaml differs from the manifest of this kubeadm"
    assert ours["spec"]["containers"][0]["image"] == f"keel:{VERSION}"


def test_kubeadm_grows_and_shrinks_a_control_plane(nodes):
    first, second, third = nodes
    init(first)
    first.kubectl("create", "configmap", "with-one-member")
    join(second, first)
    join(third, first)
    assert voters(first) == ["cp1", "cp2", "cp3"]
    [block] = shell_blocks("docs/guides/kubernetes.md", __file__)
    [command] = block.commands
    check_healthy(first.containers["etcd"].execute(*command.partition(" -- ")[2].split()))
    first.kubectl("create", "configmap", "with-three-members")

    first.kubeadm("certs", "renew", "all", "--config=/kubeadm.yaml")
    wait_for("keeld loads the renewed certificates", lambda: "event=tls_files_reloaded" in first.containers["etcd"].log())

    first.containers["etcd"].kill()
    assert "with-one-member" in third.keelctl("get", "/registry/configmaps/default/", "--prefix", "--keys-only")
    first.start_pod("etcd")
    first.wait_probes("etcd")
    first.wait_probes("kube-apiserver")
    assert "with-three-members" in first.kubectl("get", "configmaps")

    third.kubeadm("reset", "phase", "remove-etcd-member")
    assert voters(first) == ["cp1", "cp2"]
    first.kubectl("create", "configmap", "with-two-members")


if __name__ == "__main__":
    programs.fetch_all()
    enter_own_network()
    SUITE.main("busybox", "curl")
