"""Runs the rendered pods of the chart as plain processes, so that a test decides which of them run.
Only their paths and listen addresses are changed. The service for clients does not exist."""

import base64
import os
import re
import secrets
import shutil
import signal
import subprocess

import pytest
import yaml

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT
from tests.support.network import command, own_network
from tests.support.settings import BIN, OPTIONS
from tests.system.kubernetes import programs
from tests.system.kubernetes.release import CHART

WAIT_S = 180


def render(settings):
    helm = OPTIONS.programs.get("helm") or programs.find("helm")
    return list(filter(None, yaml.safe_load_all(programs.run(helm, "template", "keel", CHART, f"--set={settings}"))))


class Pod:
    def __init__(self, directory, ordinal, manifests):
        self.name, self.address = f"keel-{ordinal}", f"127.0.1.{ordinal + 1}"
        self.root = directory / self.name
        self.volume = self.root / "var/lib/keel"
        self.process = self.environment = None
        for manifest in manifests:
            name, is_secret = manifest["metadata"]["name"].removeprefix("keel-"), manifest["kind"] == "Secret"
            for file, text in manifest.get("data", {}).items():
                path = self.root / "etc/keel" / (f"{name}-tls" if is_secret else name) / file
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(base64.b64decode(text).decode() if is_secret else self.localize(text))

    def localize(self, text):
        return re.sub(r"/(etc|run|var/lib)/keel|^/backups", rf"{self.root}\g<0>", text).replace("0.0.0.0", self.address)

    def create(self, manifests):
        container, = next(one for one in manifests if one["kind"] == "StatefulSet")["spec"]["template"]["spec"]["containers"]
        self.environment = dict(ENVIRONMENT, PATH=f"{BIN}:{os.environ['PATH']}")
        for variable in container["env"]:
            value = self.localize(variable.get("value", self.name))
            self.environment[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda name: self.environment[name[1]], value)
        for folder in (self.volume, self.root / "run/keel"):
            folder.mkdir(parents=True, exist_ok=True)
        with open(self.root / "log", "wb") as log:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                ["sh", "-c", 'while :; do "$@"; sleep 1; done', "kubelet", *map(self.localize, container["command"] + container["args"])],
                env=self.environment, stdout=log, stderr=log, start_new_session=True)

    def delete(self):
        if self.process and self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
            shutil.rmtree(self.root / "run")

    def log(self):
        return (self.root / "log").read_text()

    def keelctl(self, *arguments):
        return subprocess.run(["keelctl", *arguments], env=self.environment, capture_output=True, text=True, check=False).stdout

    def wait_output(self, pattern, *arguments):
        return wait_for(f"{pattern} at {self.name}", lambda: re.search(pattern, self.keelctl(*arguments)), WAIT_S, pause_s=0.5)


@pytest.fixture
def pods(root, tmp_path):
    manifests = render("replicas=3")
    made = [Pod(tmp_path, ordinal, manifests) for ordinal in range(3)]
    (tmp_path / "hosts").write_text("".join(f"{pod.address} {pod.name}.keel-members.default.svc.cluster.local\n" for pod in made))
    with own_network():
        command("mount", "--bind", str(tmp_path / "hosts"), "/etc/hosts")
        for pod in made:
            pod.create(manifests)
        yield made
        for pod in made:
            pod.delete()
            print(f"---- {pod.name}\n{pod.log()[-3000:]}")


def wait_for_one_cluster(pods, value):
    pods[0].wait_output(r"(.*, started, .*, false\n){3}", "member", "list")
    pods[0].wait_output("OK", "put", value, value)
    for pod in pods:
        pod.wait_output(value, "get", value)
        pod.wait_output("first", "get", "first")


def test_one_volume_brings_the_cluster_back_twice_and_the_value_can_stay(pods):
    survivor, others = pods[1], pods[::2]
    wait_for_one_cluster(pods, "first")
    for old_volumes_return in (True, False):
        for pod in others:
            pod.delete()
        lost = survivor.wait_output(r"The best source is keel-1, of the cluster (\w+)", "restore", "--dry-run")[1]
        survivor.wait_output("no-quorum|no-leader", "doctor", "--command-timeout=2s")
        survivor.delete()
        manifests = render(f"tls.create=false,recover=keel-1/{lost}")
        for pod in others:
            if not old_volumes_return:
                shutil.rmtree(pod.volume)
            pod.create(manifests)
        waits = "has data of the lost cluster" if old_volumes_return else "event=bootstrap_begins"
        wait_for("the others wait", lambda: all(waits in pod.log() for pod in others), WAIT_S)
        assert not any("event=started" in pod.log() for pod in others)
        survivor.create(manifests)
        wait_for_one_cluster(pods, lost)
    for pod in pods:
        pod.delete()
    for pod in (survivor, *others):
        pod.create(manifests)
        wait_for("the member starts", lambda: "event=started" in pod.log(), WAIT_S)
        assert "Restored" not in pod.log()
    wait_for_one_cluster(pods, "last")


def test_a_restored_pod_is_encrypted_and_keeps_the_data_that_a_recovery_has_set_aside(pods, tmp_path):
    wait_for_one_cluster(pods, "first")
    pod, key = pods[0], tmp_path / "key"
    (pod.root / "backups").mkdir()
    pod.wait_output("saved", "snapshot", "save", pod.root / "backups/a.keel")
    for each in pods:
        each.delete()
    shutil.rmtree(pod.volume / "data")
    (pod.volume / "data/before-1").mkdir(parents=True)
    (pod.volume / "data/before-1/file").write_text("old")
    key.touch(0o600)
    key.write_text(secrets.token_hex(32))
    (pod.root / "etc/keel/scripts/replicas").write_text("1")
    pod.create(render(f"tls.create=false,replicas=1,extraArgs={{--encryption-key-file={key}}},backup.claim=backups,backup.restore=a.keel"))
    pod.wait_output("first", "get", "first")
    assert (pod.volume / "data.removed/before-1/file").read_text() == "old"
    assert not any(b"first" in path.read_bytes() for path in pod.volume.rglob("*") if path.is_file())


@pytest.mark.parametrize("settings", ["extraArgs={--force-new-cluster}", "extraEnv[0].name=ETCD_FORCE_NEW_CLUSTER",
                                      "recover=true", "recover=keel-0", "recover=other-0/ab"])
def test_the_chart_refuses_a_recovery_that_does_not_name_one_pod_and_one_cluster(settings):
    with pytest.raises(AssertionError, match="POD/ID"):
        render(f"tls.create=false,{settings}")
