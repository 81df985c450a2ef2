"""Installs the Helm chart in a Kubernetes whose API server and controllers are real, and run on Keel."""

import base64
import contextlib
import os
import pathlib
import re
import subprocess
import types

import grpc

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.support.load import Load
from tests.support.tls_cluster import TlsCluster
from tests.system.kubernetes import programs
from tests.system.kubernetes.apiserver import ApiServer
from tests.system.kubernetes.containers import make_image
from tests.system.kubernetes.kubelet import CLIENT_PORT, SERVICE_ADDRESS, Kubelet

CHART = programs.ROOT / "deploy" / "kubernetes" / "chart"
CONTROLLERS = "statefulset,job,cronjob,disruption,endpointslice,garbagecollector,pvc-protection"
WAIT_S = 180
SERVICE = types.SimpleNamespace(name="the service", endpoint=f"{SERVICE_ADDRESS}:{CLIENT_PORT}")


@contextlib.contextmanager
def new_release(keeld):
    """Starts a Kubernetes, and yields a Release that is not installed yet."""
    with TlsCluster(keeld, nodes=1, extra=[STEADY_LEADER]) as store, ApiServer.on(store) as server:
        image = make_image(store.directory / "image", keeld, pathlib.Path(keeld).with_name("keelctl"))
        server.call("POST", "/api/v1/nodes", {"metadata": {"name": "node"}})
        with open(store.directory / "controllers.log", "wb") as log, subprocess.Popen(
                [programs.find("kube-controller-manager"), f"--kubeconfig={server.kubeconfig}", "--leader-elect=false",
                 "--secure-port=0", f"--controllers={CONTROLLERS}"], stdout=log, stderr=log) as controllers:
            try:
                release = Release(server, image, "test")
                with release.kubelet:
                    yield release
            finally:
                controllers.kill()


class Release:
    """The release `keel` in a namespace of its own, which admits only restricted pods."""

    def __init__(self, server, image, namespace):
        self.server = server
        self.namespace = namespace
        server.call("POST", "/api/v1/namespaces", {"metadata": {
            "name": namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.kubelet = Kubelet(server, namespace, image)

    def kubectl(self, *arguments, **options):
        return self.server.kubectl(f"--namespace={self.namespace}", *arguments, **options)

    def helm(self, *arguments):
        return programs.run(programs.find("helm"), f"--kubeconfig={self.server.kubeconfig}",
                            f"--namespace={self.namespace}", *arguments,
                            env={"PATH": os.environ["PATH"], "HOME": str(self.server.directory)})

    def run_block(self, block, **variables):
        """Runs a block of the documentation, and returns the output of its last command."""
        folder = self.server.directory
        if not (folder / "deploy").exists():
            (folder / "deploy").symlink_to(CHART.parents[1])
        functions = "".join(f'{name}() {{ {programs.find(name)} --namespace={self.namespace} "$@"; }}; '
                            for name in ("helm", "kubectl"))
        environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "KUBECONFIG": str(self.server.kubeconfig), **variables}
        for command in block.commands:
            # Only a real kubelet could serve kubectl exec.
            if found := re.fullmatch(r"kubectl exec (\S+) -- (.*)", command):
                self.wait_ready()
                output = self.container(found[1]).execute(*found[2].split())
            else:
                output = programs.run("bash", "-euc", functions + command, cwd=folder, env=environment)
        return output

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
        wait_for("all pods are gone", lambda: not self.server.call("GET", f"{self.kubelet.prefix}/pods")["items"],
                 WAIT_S, pause_s=0.3)

    def wait_ready(self):
        """Waits until the StatefulSet has only ready pods of its newest template."""
        def is_ready():
            found = self.server.call("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/keel")
            status, replicas = found["status"], found["spec"]["replicas"]
            return (status.get("observedGeneration") == found["metadata"]["generation"]
                    and all(status.get(count, 0) == replicas for count in ("replicas", "readyReplicas", "updatedReplicas"))
                    and len(self.kubelet.backends) == replicas)
        wait_for("all pods are ready", is_ready, WAIT_S, pause_s=0.3)

    @contextlib.contextmanager
    def replacing(self, *names):
        """Waits at the end of the block until these pods have been replaced by ready ones."""
        old = [self.kubelet.worker(name) for name in names]
        yield
        wait_for(f"new pods {names} are ready", lambda: all(
            (new := self.kubelet.worker(worker.name)) is not worker and new.reported == ("Running", True)
            for worker in old), WAIT_S)
        self.wait_ready()

    def container(self, name):
        return self.kubelet.worker(name).container

    def keelctl(self, *arguments, endpoints="https://localhost:2379"):
        return self.container("keel-0").execute("keelctl", f"--endpoints={endpoints}", "--command-timeout=60s",
                                                "--dial-timeout=60s", *arguments)

    def members(self):
        """Returns the id of each member by its name. A member that never started has an empty name."""
        rows = [line.split(", ") for line in self.keelctl("member", "list").splitlines()]
        return {row[2]: row[0] for row in rows}

    def credentials(self):
        files = self.server.call("GET", f"{self.kubelet.prefix}/secrets/keel-client")["data"]
        return grpc.ssl_channel_credentials(*(base64.b64decode(files[name]) for name in ("ca.crt", "tls.key", "tls.crt")))

    @contextlib.contextmanager
    def under_load(self, title, names_at_end):
        """Writes and reads through the service during the block. Then these pods must be the members, and
        each must have every acknowledged write."""
        with Load([SERVICE], writers=2, readers=1, prefix=f"{title}/", pause_s=0.02, credentials=self.credentials()) as load:
            load.wait_writes(20, WAIT_S)
            yield
            load.wait_writes(20, WAIT_S)
        members = self.members()
        if sorted(members) != names_at_end:
            raise AssertionError(f"{title}: the members are {members}, want {names_at_end}")
        load.demand_nothing_lost([types.SimpleNamespace(
            name=name, endpoint=f"{self.container(name).network.address}:{CLIENT_PORT}") for name in members])
        print(f"       {title}: {load.summary()}", *sorted({error for _, error in load.errors}), sep="\n         ", flush=True)
