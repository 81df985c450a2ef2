"""Runs the container of a pod without a container runtime.

A container has its own mount and PID namespaces, and a root directory with only the files of its
image. It gets the command, environment, user and volumes of the pod's manifest. There are no cgroups
and no seccomp profile. This needs root, and the bridge of `network.enter_own_network`."""

import itertools
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import tempfile

from tests.support.adaptive_timeout import wait_for_end
from tests.support.network import command
from tests.system.kubernetes import programs

VERSION = re.search(r"project\(keel VERSION (\S+)", (programs.ROOT / "CMakeLists.txt").read_text())[1]
IMAGE_USER = 65532
LOG_LINES = 15
HOST_NUMBERS = itertools.count(1)


def make_image(directory, *paths):
    """Fills a directory like Keel's image: these programs, BusyBox, and the libraries that they need."""
    tools = directory / "usr" / "bin"
    tools.mkdir(parents=True)
    (directory / "bin").symlink_to("usr/bin")
    for path in (*paths, shutil.which("busybox")):
        shutil.copy(path, tools)
        for library in re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", path], capture_output=True, text=True).stdout):
            target = directory / library.lstrip("/")
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, target)
    for tool in set(programs.run("busybox", "--list").split()) - {"busybox"}:
        (tools / tool).symlink_to("busybox")
    (directory / "etc").mkdir()
    # The name service is a hosts file in a mounted directory, so that the test can replace it atomically.
    (directory / "etc" / "nsswitch.conf").write_text("hosts: files\n")
    (directory / "etc" / "hosts").symlink_to("/run/dns/hosts")
    return directory


class Network:
    """The network namespace of a pod or a node, with an address that no earlier one had."""

    def __init__(self):
        number = next(HOST_NUMBERS)
        self.address = f"10.77.0.{number}"
        # The namespace lasts until the input of this process is closed.
        self.holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo && exec cat"], stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        self.enter = ["nsenter", f"--target={self.holder.pid}", "--net"]
        command("ip", "link", "add", f"port{number}", "up", "master", "hub", "type", "veth", "peer", "name", "eth0",
                "netns", str(self.holder.pid))
        command(*self.enter, "sh", "-ec", f"ip link set lo up; ip link set eth0 up; "
                f"ip address add {self.address}/24 dev eth0; ip route add default dev eth0")

    def close(self):
        self.holder.communicate()


class Container:
    """The only container of `pod`. `volumes` has a directory for the name of each volume, and `dns` is a
    directory with the file `hosts`. The container keeps its files beside `image`."""

    def __init__(self, pod, image, network, volumes, dns=None):
        self.pod = pod
        self.spec, = pod["spec"]["containers"]
        self.network = network
        self.directory = pathlib.Path(tempfile.mkdtemp(dir=image.parent, prefix="container-"))
        self.root = self.directory / "root"
        self.log_path = self.directory / "log"
        self.log_path.touch()
        self.process = None
        command("cp", "--archive", "--link", str(image), str(self.root))
        self.mounts = [(volumes[mount["name"]], mount["mountPath"], mount.get("readOnly"))
                       for mount in self.spec["volumeMounts"]]
        self.mounts += [("/dev", "/dev", False), *([(dns, "/run/dns", True)] if dns else [])]
        for target in ("/proc", *(target for _, target, _ in self.mounts)):
            (self.root / target.lstrip("/")).mkdir(parents=True, exist_ok=True)

    def environment(self):
        values = {"PATH": "/usr/bin"}
        for variable in self.spec.get("env", []):
            if "valueFrom" in variable:
                part, field = variable["valueFrom"]["fieldRef"]["fieldPath"].split(".")
                values[variable["name"]] = self.pod[part][field]
            else:
                values[variable["name"]] = variable.get("value", "")
        return values

    def in_root(self, words):
        """Returns a command that runs `words` in the root directory, as the pod's user."""
        security = self.pod["spec"].get("securityContext", {})
        user = f"{security.get('runAsUser', IMAGE_USER)}:{security.get('runAsGroup', IMAGE_USER)}"
        return ["env", "-i", *(f"{name}={value}" for name, value in self.environment().items()), shutil.which("chroot"),
                f"--userspec={user}", f"--groups={security.get('fsGroup', '')}", str(self.root), *words]

    def start(self):
        is_read_only = self.spec.get("securityContext", {}).get("readOnlyRootFilesystem")
        steps = [["mount", "-o", "bind,ro" if read_only else "bind", str(source), f"{self.root}{target}"]
                 for source, target, read_only in [(self.root, "", is_read_only), *self.mounts]]
        steps += [["mount", "-t", "proc", "proc", f"{self.root}/proc"],
                  ["exec", *self.in_root(self.spec["command"] + self.spec.get("args", []))]]
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                [*self.network.enter, "unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-ec",
                 "\n".join(map(shlex.join, steps))], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def execute(self, *words):
        """Runs a command as `kubectl exec` would, and returns its output."""
        return programs.run("nsenter", f"--target={self.process.pid}", "--net", "--mount", *self.in_root(words))

    def passes(self, probe_name):
        """Sends the request of a probe once."""
        probe = self.spec[probe_name]
        request = probe["httpGet"]
        port, = (port["containerPort"] for port in self.spec["ports"] if port["name"] == request["port"])
        url = f"{request['scheme'].lower()}://{request.get('host', self.network.address)}:{port}{request['path']}"
        node = self.network.enter if self.pod["spec"].get("hostNetwork") else []
        return subprocess.run([*node, "curl", "--silent", "--fail", "--insecure", "--noproxy", "*",
                               "--max-time", str(probe["timeoutSeconds"]), url], capture_output=True).returncode == 0

    def send(self, number):
        """Sends a signal to the first process of the container."""
        pid = self.process.pid
        try:
            for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
                os.kill(int(child), number)
        except (FileNotFoundError, ProcessLookupError):
            pass  # it has ended meanwhile

    def stop(self, grace_s):
        """Sends SIGTERM, and kills the container after the grace period. Returns whether it
        ended in time."""
        if self.is_running():
            self.send(signal.SIGTERM)
        has_ended = self.process is None or wait_for_end(self.process, grace_s) is not None
        self.kill()
        return has_ended

    def kill(self):
        while self.is_running():
            self.send(signal.SIGKILL)
            wait_for_end(self.process, 1)

    def log(self):
        return self.log_path.read_text(errors="replace")

    def print_log(self):
        print(f"---- the end of the log of {self.pod['metadata']['name']} at {self.network.address}",
              *self.log().splitlines()[-LOG_LINES:], sep="\n")
