"""Tests Keel as the store of a kubeadm cluster, on up to three real nodes."""

import pytest
import yaml

from tests.support.adaptive_timeout import wait_for
from tests.support.pages import shell_blocks
from tests.support.settings import program_path
from tests.support.verdicts import check_healthy
from tests.system.kubernetes.images import IMAGE, VERSION
from tests.system.kubernetes.node import DEPLOY, KUBEADM_CONFIG, PKI, WAIT_S, Node, is_ready, restart_count

pytestmark = pytest.mark.xdist_group("kubernetes")
MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"


@pytest.fixture(scope="module")
def first():
    with Node(1) as node:
        node.init()
        yield node


def keelctl(node, *arguments):
    return node.run(
        program_path("keelctl"), "--endpoints=https://127.0.0.1:2379", "--command-timeout=60s", "--dial-timeout=60s",
        f"--cacert={PKI}/etcd/ca.crt", f"--cert={PKI}/etcd/healthcheck-client.crt",
        f"--key={PKI}/etcd/healthcheck-client.key", *arguments)


def voters(node):
    rows = [line.split(", ") for line in keelctl(node, "member", "list").splitlines()]
    assert all(row[-1] == "false" for row in rows), f"no member is a learner: {rows}"
    return sorted(row[2] for row in rows)


def wait_ready(first, name, restarts=0):
    def find_ready():
        pod = first.find(f"/api/v1/namespaces/kube-system/pods/{name}")
        return is_ready(pod) and restart_count(pod) >= restarts and pod
    return wait_for(f"{name} is ready", find_ready, WAIT_S, pause_s=0.3)


def test_the_manifest_is_kubeadms_with_the_patch(first):
    written = yaml.safe_load(first.path(MANIFEST).read_text())
    del written["status"]
    ours = yaml.safe_load((DEPLOY / "kubeadm" / "etcd.yaml").read_text())
    assert ours == written, "etcd.yaml differs from the manifest of this kubeadm"
    assert ours["spec"]["containers"][0]["image"] == f"{IMAGE}:{VERSION}"


def test_kubeadm_grows_and_shrinks_a_control_plane(first):
    first.kubectl("create", "configmap", "with-one-member")
    with Node(2) as second, Node(3) as third:
        second.join(first)
        third.join(first)
        for node in first, second, third:
            assert restart_count(wait_ready(first, f"etcd-{node.name}")) == 0
            wait_ready(first, f"kube-apiserver-{node.name}")
            # The kubelet would report a wrong liveness probe only after more than a minute.
            node.run("busybox", "wget", "-O-", "http://127.0.0.1:2381/livez")
        assert voters(first) == ["cp1", "cp2", "cp3"]
        [block] = shell_blocks("docs/guides/kubernetes.md", __file__)
        check_healthy(first.run("bash", "-euc", block.script, NODE=first.name))
        first.kubectl("create", "configmap", "with-three-members")

        first.run("kubeadm", "certs", "renew", "all", f"--config={KUBEADM_CONFIG}")
        wait_for("keeld loads the renewed certificates", lambda: "event=tls_files_reloaded" in first.pod_log("kube-system", "etcd-cp1"))

        # The member is frozen first, because the kubelet restarts a killed one at once.
        container = wait_ready(first, "etcd-cp1")["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
        first.run("ctr", "--namespace=k8s.io", "tasks", "kill", "--signal=SIGSTOP", container)
        assert "with-one-member" in keelctl(third, "get", "/registry/configmaps/default/", "--prefix", "--keys-only")
        first.run("ctr", "--namespace=k8s.io", "tasks", "kill", "--signal=SIGKILL", container)
        wait_ready(first, "etcd-cp1", restarts=1)
        wait_for("kube-apiserver is ready again", lambda: first.request("GET", "/readyz")[0] == 200, WAIT_S)
        assert "with-three-members" in first.kubectl("get", "configmaps")

        third.run("kubeadm", "reset", "phase", "remove-etcd-member")
        assert voters(first) == ["cp1", "cp2"]
        first.kubectl("create", "configmap", "with-two-members")
