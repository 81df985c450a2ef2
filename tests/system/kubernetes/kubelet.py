"""Stands in for the scheduler, the kubelet, DNS and kube-proxy, for the pods of one namespace.

It runs each pod that the real controllers create, restarts its container, and reports the results of
its readiness probe. Host names and the backends of the service come from the real EndpointSlices. It
does not restart a container whose startup or liveness probe fails."""

import base64
import contextlib
import os
import random
import select
import socket
import tempfile
import threading
import time
import traceback

from tests.system.kubernetes.containers import VERSION, Container, Network

POLL_S = 0.3
RESTART_DELAY_S = 1
SERVICE_ADDRESS = "10.77.0.254"
CLIENT_PORT = 2379


def project(directory, files, group, mode):
    """Updates a volume of a secret or ConfigMap as the kubelet does: all files change with one symbolic link."""
    version = tempfile.mkdtemp(dir=directory, prefix="..version-")
    os.chmod(version, 0o755)
    for name, content in files.items():
        path = directory / version / name
        path.write_bytes(content)
        path.chmod(mode)
        os.chown(path, 0, group)
    (directory / "..next").symlink_to(os.path.basename(version))
    (directory / "..next").replace(directory / "..data")
    for name in files:
        if not (directory / name).is_symlink():
            (directory / name).symlink_to(f"..data/{name}")


class PodWorker(threading.Thread):
    """Runs one pod from its creation to its deletion. The kubelet's thread updates `pod`."""

    def __init__(self, kubelet, pod):
        super().__init__(daemon=True)
        self.kubelet = kubelet
        self.pod = pod
        self.name = pod["metadata"]["name"]
        self.uid = pod["metadata"]["uid"]
        self.path = f"{kubelet.prefix}/pods/{self.name}"
        self.container = None
        self.volumes = {}
        self.projected = {}  # the files of each volume of a secret or ConfigMap
        self.reported = None
        self.restarts = 0

    def run(self):
        with self.kubelet.recording_errors(), contextlib.closing(Network()) as network:
            while not self.must_stop() and not self.find_volumes():
                time.sleep(POLL_S)
            if self.must_stop():
                return
            self.kubelet.server.request("POST", f"{self.path}/binding",
                                        {"metadata": {"name": self.name, "uid": self.uid}, "target": {"name": "node"}})
            image = {f"keel:{VERSION}": self.kubelet.image}[self.pod["spec"]["containers"][0]["image"]]
            self.container = Container(self.pod, image, network, self.volumes, self.kubelet.dns)
            try:
                self.supervise()
            finally:
                self.container.kill()
            self.kubelet.server.request("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def log(self):
        return self.container.log() if self.container else ""

    def must_stop(self):
        return "deletionTimestamp" in self.pod["metadata"] or self.kubelet.ends.is_set()

    def find_volumes(self):
        """Creates or updates the directory of each volume. Returns false if an object is missing."""
        group = self.pod["spec"]["securityContext"]["fsGroup"]
        for volume in self.pod["spec"]["volumes"]:
            name = volume["name"]
            directory = self.kubelet.directory / f"{self.uid}-{name}"
            if claim := volume.get("persistentVolumeClaim"):
                directory = self.kubelet.claim_directory(claim["claimName"])
                if directory is None:
                    return False
            if not directory.exists():
                (directory / "lost+found" if claim else directory).mkdir(parents=True)
                os.chown(directory, 0, group)
                directory.chmod(0o2775)
            self.volumes[name] = directory
            if source := volume.get("secret") or volume.get("configMap"):
                files = self.kubelet.files_of(source)
                if files is None:
                    return False
                if files != self.projected.get(name):
                    project(directory, files, group, source["defaultMode"])
                    self.projected[name] = files
        return True

    def supervise(self):
        container, has_started = self.container, False
        container.start()
        while not self.must_stop():
            self.find_volumes()
            if container.is_running():
                has_probes = "readinessProbe" in container.spec
                has_started = has_started or not has_probes or container.passes("startupProbe")
                self.report("Running", has_started and has_probes and container.passes("readinessProbe"))
            elif self.pod["spec"]["restartPolicy"] == "Always":
                self.report("Running", False)
                time.sleep(RESTART_DELAY_S)
                self.restarts += 1
                has_started = False
                container.start()
            else:
                self.report_end()
            time.sleep(POLL_S)
        if not self.kubelet.ends.is_set():
            if not container.stop(self.pod["spec"]["terminationGracePeriodSeconds"]):
                raise AssertionError(f"{self.name} did not exit after SIGTERM")
            self.report_end()

    def report_end(self):
        self.report("Succeeded" if self.container.process.returncode == 0 else "Failed", False)

    def report(self, phase, is_ready):
        if (phase, is_ready) == self.reported:
            return
        self.reported = (phase, is_ready)
        address = self.container.network.address
        ready = {"type": "Ready", "status": str(is_ready),
                 "lastTransitionTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}
        self.kubelet.server.request("PATCH", f"{self.path}/status", {
            "metadata": {"uid": self.uid},
            "status": {"phase": phase, "podIP": address, "podIPs": [{"ip": address}], "conditions": [ready]}})


class Kubelet:
    """`with Kubelet(...)` runs the pods of a namespace until the end of the block. Its files are beside `image`."""

    def __init__(self, server, namespace, image):
        self.server = server
        self.namespace = namespace
        self.prefix = f"/api/v1/namespaces/{namespace}"
        self.image = image
        self.directory = image.parent
        self.dns = self.directory / f"dns-{namespace}"
        self.dns.mkdir()
        self.workers = {}  # by the uid of the pod, oldest first; deleted pods stay
        self.objects = {}  # the secrets, ConfigMaps and claims, by kind and name
        self.backends = []  # the ready addresses of the service that has a cluster IP
        self.errors = []
        self.ends = threading.Event()
        self.listener = socket.create_server((SERVICE_ADDRESS, CLIENT_PORT))
        self.threads = [threading.Thread(target=target, daemon=True) for target in (self.follow, self.accept)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, error, trace):
        self.ends.set()
        for thread in self.threads:
            thread.join()
        self.listener.close()
        for worker in self.workers.values():
            worker.join()
        if kind is not None:
            for worker in {worker.name: worker for worker in self.workers.values() if worker.container}.values():
                worker.container.print_log()
        if self.errors:
            raise AssertionError(f"the kubelet failed: {self.errors}") from error

    @contextlib.contextmanager
    def recording_errors(self):
        try:
            yield
        except Exception as error:  # pylint: disable=broad-except
            traceback.print_exc()
            self.errors.append(error)

    def worker(self, name):
        """Returns the worker of the newest pod with this name."""
        return [worker for worker in list(self.workers.values()) if worker.name == name][-1]

    def claim_directory(self, name):
        claim = self.objects.get(("persistentvolumeclaims", name))
        if claim is None or "deletionTimestamp" in claim["metadata"]:
            return None
        return self.directory / claim["metadata"]["uid"]

    def files_of(self, source):
        is_secret = "secretName" in source
        found = self.objects.get(("secrets", source["secretName"]) if is_secret else ("configmaps", source["name"]))
        decode = base64.b64decode if is_secret else str.encode
        return found and {name: decode(text) for name, text in found["data"].items()}

    def follow(self):
        with self.recording_errors():
            while not self.ends.wait(POLL_S):
                pods = self.server.call("GET", f"{self.prefix}/pods")["items"]
                # The selector leaves out the large secrets in which Helm keeps its releases.
                self.objects = {(kind, item["metadata"]["name"]): item
                                for kind in ("secrets", "configmaps", "persistentvolumeclaims")
                                for item in self.server.call("GET", f"{self.prefix}/{kind}?labelSelector=owner!=helm")["items"]}
                self.update_workers({pod["metadata"]["uid"]: pod for pod in pods})
                self.update_services()

    def update_workers(self, pods):
        for uid, worker in self.workers.items():
            worker.pod = pods.pop(uid, None) or {**worker.pod, "metadata": {"deletionTimestamp": "gone"}}
        for uid, pod in pods.items():
            self.workers[uid] = PodWorker(self, pod)
            self.workers[uid].start()

    def update_services(self):
        hosts = ["127.0.0.1 localhost"]
        slices = self.server.call("GET", f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices")
        for item in slices["items"]:
            labels = item["metadata"]["labels"]
            domain = f"{labels['kubernetes.io/service-name']}.{self.namespace}.svc.cluster.local"
            ready = [endpoint for endpoint in item["endpoints"] or [] if endpoint["conditions"]["ready"]]
            if "service.kubernetes.io/headless" in labels:
                hosts += [f"{endpoint['addresses'][0]} {endpoint['hostname']}.{domain}" for endpoint in ready]
            else:
                hosts.append(f"{SERVICE_ADDRESS} {domain}")
                self.backends = [endpoint["addresses"][0] for endpoint in ready]
        (self.dns / "next").write_text("\n".join(hosts) + "\n")
        (self.dns / "next").replace(self.dns / "hosts")

    def accept(self):
        while not self.ends.is_set():
            if select.select([self.listener], [], [], POLL_S)[0]:
                threading.Thread(target=self.forward, args=(self.listener.accept()[0],), daemon=True).start()

    def forward(self, client):
        """Connects a client of the service to a random backend, until one of them closes."""
        with client, contextlib.suppress(OSError, IndexError):
            with socket.create_connection((random.choice(self.backends), CLIENT_PORT), timeout=5) as backend:
                other = {client: backend, backend: client}
                for side in other:
                    side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while True:
                    for side in select.select(other, [], [])[0]:
                        if not (data := side.recv(65536)):
                            return
                        other[side].sendall(data)
