"""Installs the Helm chart on a node."""

import base64
import contextlib
import secrets
import shutil
import types

import grpc

from tests.support.adaptive_timeout import wait_for
from tests.support.load import Load
from tests.system.kubernetes.node import DEPLOY, WAIT_S, is_ready

CHART = DEPLOY / "chart"
CLIENT_PORT = 2379
VOLUMES = 12


class Release:
    """The release `keel` in a namespace of its own, which admits only restricted pods. `with Release(node)` creates the
    namespace and its volumes, but installs nothing."""

    def __init__(self, node):
        self.node = node
        self.namespace = f"test-{secrets.token_hex(3)}"
        self.prefix = f"/api/v1/namespaces/{self.namespace}"
        self.volumes = [f"{self.namespace}-{number}" for number in range(VOLUMES)]
        self.earlier_kills = self.count_kills()

    def __enter__(self):
        self.node.call("POST", "/api/v1/namespaces", {"metadata": {
            "name": self.namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.kubectl("config", "set-context", "--current", f"--namespace={self.namespace}")
        on_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [self.node.name]}]}
        for name in self.volumes:
            self.node.path(f"/run/volumes/{name}/lost+found").mkdir(parents=True)
            self.node.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": {
                "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": f"/run/volumes/{name}"},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [on_node]}}}})
        wait_for("pods can be created", lambda: self.node.find(f"{self.prefix}/serviceaccounts/default"), WAIT_S)
        return self

    def __exit__(self, *_):
        self.kubectl("delete", "statefulsets,deployments,cronjobs,jobs", "--all")
        self.node.call("DELETE", self.prefix)
        self.node.call("DELETE", "/api/v1/persistentvolumes")
        self.wait_no_pods()
        shutil.rmtree(self.node.path("/run/volumes"))
        assert self.count_kills() == self.earlier_kills, "a container did not exit after SIGTERM"

    def count_kills(self):
        """Counts the containers that were still running at the end of their grace period."""
        return self.node.path("/var/log/containerd.log").read_text().count('msg="Kill container')

    def log_ends(self):
        return self.kubectl("get", "pods,pvc,events") + self.node.log_ends(self.namespace)

    def kubectl(self, *arguments, **options):
        return self.node.kubectl(*arguments, **options)

    def helm(self, *arguments):
        return self.node.run("helm", *arguments)

    def run_block(self, block, **variables):
        """Runs a block of the documentation, and returns its output."""
        return self.node.run("bash", "-euc", block.script, **variables)

    def install(self, settings):
        self.helm("install", "keel", CHART, "--wait", f"--set={settings}")
        self.wait_ready()

    def upgrade(self, settings, *options):
        self.helm("upgrade", "keel", CHART, "--reuse-values", f"--set={settings}", *options)
        self.wait_ready()

    def uninstall(self):
        """Deletes the release with its data."""
        self.helm("uninstall", "keel")
        self.kubectl("delete", "pvc", "--selector=app.kubernetes.io/instance=keel")
        self.wait_no_pods()

    def wait_no_pods(self):
        wait_for("all pods are gone", lambda: not self.node.find(f"{self.prefix}/pods")["items"], WAIT_S, pause_s=0.3)

    def wait_ready(self):
        """Waits until the StatefulSet has only ready pods of its newest template."""
        def is_complete():
            found = self.node.find(f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/keel")
            status, replicas = found["status"], found["spec"]["replicas"]
            return (status.get("observedGeneration") == found["metadata"]["generation"]
                    and all(status.get(count, 0) == replicas for count in ("replicas", "readyReplicas", "updatedReplicas"))
                    and self.count_backends() == replicas)
        wait_for("all pods are ready", is_complete, WAIT_S, pause_s=0.3)

    def count_backends(self):
        """Counts the pods to which the service sends clients."""
        slices = self.node.find(f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices"
                                "?labelSelector=kubernetes.io/service-name=keel")
        return sum(endpoint["conditions"]["ready"] for item in slices["items"] for endpoint in item["endpoints"] or [])

    @contextlib.contextmanager
    def replacing(self, *names):
        """Waits at the end of the block until these pods have been replaced by ready ones."""
        old = [self.pod(name)["metadata"]["uid"] for name in names]
        yield
        wait_for(f"new pods {names} are ready", lambda: all(
            pod["metadata"]["uid"] not in old and is_ready(pod) for pod in map(self.pod, names)), WAIT_S, pause_s=0.3)
        self.wait_ready()

    def pod(self, name):
        return self.node.find(f"{self.prefix}/pods/{name}")

    def log(self, name):
        return self.node.pod_log(self.namespace, name, self.pod(name)["metadata"]["uid"])

    def wait_log(self, name, text):
        wait_for(f"{name} prints {text!r}", lambda: text in self.log(name), WAIT_S, pause_s=0.3)

    def claim_directory(self, name):
        claim = self.node.find(f"{self.prefix}/persistentvolumeclaims/{name}")
        return self.node.path(f"/run/volumes/{claim['spec']['volumeName']}")

    def keelctl(self, *arguments):
        return self.kubectl("exec", "keel-0", "--", "keelctl", "--endpoints=https://localhost:2379", "--command-timeout=60s",
                            "--dial-timeout=60s", *arguments)

    def members(self):
        """Returns the id of each member by its name. A member that never started has an empty name."""
        rows = [line.split(", ") for line in self.keelctl("member", "list").splitlines()]
        return {row[2]: row[0] for row in rows}

    def credentials(self):
        files = self.node.find(f"{self.prefix}/secrets/keel-client")["data"]
        return grpc.ssl_channel_credentials(*(base64.b64decode(files[name]) for name in ("ca.crt", "tls.key", "tls.crt")))

    @contextlib.contextmanager
    def reaching(self, pod=None):
        """Yields the list of members with which a Client reaches this pod, or else the service."""
        address = self.pod(pod)["status"]["podIP"] if pod else self.node.find(f"{self.prefix}/services/keel")["spec"]["clusterIP"]
        with self.node.forwarding(address, CLIENT_PORT) as endpoint:
            yield [types.SimpleNamespace(name=pod or "the service", endpoint=endpoint)]

    @contextlib.contextmanager
    def under_load(self, title, names_at_end):
        """Writes and reads through the service during the block. Then these pods must be the members, and
        each must have every acknowledged write."""
        with self.reaching() as service, Load(service, writers=2, readers=1, prefix=f"{title}/", pause_s=0.05,
                                              credentials=self.credentials()) as load:
            load.wait_writes(20, WAIT_S)
            yield
            load.wait_writes(20, WAIT_S)
        assert sorted(self.members()) == names_at_end, title
        for name in names_at_end:
            with self.reaching(name) as member:
                load.demand_nothing_lost(member)
        print(f"{title}: {load.summary()}", *sorted({error for _, error in load.errors}), sep="\n  ")
