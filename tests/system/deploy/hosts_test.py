"""Runs the commands of docs/guides/hosts.md on five hosts and checks that no acknowledged write is lost.

Each host is a network namespace with an address of the page. It also has its own mount namespace
with an overlay over the root file system, so that files and programs of a command block exist on
that host only."""

import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.load import Load
from tests.support.network import command, own_network
from tests.support.pages import shell_blocks
from tests.support.settings import ROOT, program_path

PAGE = "docs/guides/hosts.md"
BLOCK = re.compile(r"# on ([a-e ]+): ([^\n]+)\n(.*)", re.DOTALL)
TITLES = ["make certificates", "install", "start", "check the health", "enable authentication", "add an application",
          "add d", "join", "replace b, and leave it running", "take the place of b", "list the members",
          "upgrade", "save", "restore", "check the data"]
HOSTS = "abcde"
BLOCK_SECONDS = 120

# This script creates the root file system of a host inside its namespaces. $1 is the folder of the
# host. The data of the member is on a real disk.
ENTER = """
set -euo pipefail
cd "$1"
mount -t tmpfs keel-host layer
mkdir layer/upper layer/work layer/root
mount -t overlay keel-host -o lowerdir=/,upperdir=layer/upper,workdir=layer/work layer/root
mount --rbind /proc layer/root/proc
mount --rbind /dev layer/root/dev
mkdir -p layer/root/var/lib/keel
mount --bind disk layer/root/var/lib/keel
exec chroot layer/root bash -c 'echo ready; exec sleep infinity'
"""


class Host:
    """A host of the page. The attributes `name` and `endpoint` let a Load use it
    like a member."""

    def __init__(self, name, folder):
        self.name = name
        self.address = f"10.0.0.{HOSTS.index(name) + 1}"
        self.endpoint = f"{self.address}:2379"
        self.folder = pathlib.Path(folder) / name
        self.space = f"keel-{name}"
        self.shell = None

    def make(self):
        for part in ("layer", "disk"):
            (self.folder / part).mkdir(parents=True)
        port = f"port-{self.name}"
        command("ip", "netns", "add", self.space)
        command("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", self.space)
        command("ip", "link", "set", port, "master", "hub", "up")
        command("ip", "-n", self.space, "address", "add", f"{self.address}/24", "dev", "eth0")
        command("ip", "-n", self.space, "link", "set", "lo", "up")
        command("ip", "-n", self.space, "link", "set", "eth0", "up")
        # This shell keeps the namespaces alive, and each command block enters them.
        self.shell = subprocess.Popen(
            ["ip", "netns", "exec", self.space, "unshare", "--mount", "--propagation", "private", "bash", "-c", ENTER, "bash",
             self.folder],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        if self.shell.stdout.readline() != "ready\n":
            sys.exit("deploy: cannot create the file system of a host: run as root, on a kernel "
                     "with overlay file systems (modprobe overlay; in a container use --privileged)")

    def put(self, source, target):
        self.inside("mkdir", "-p", os.path.dirname(target))
        # Write the file from inside the namespace, because only processes in there see its root
        # file system.
        with open(source, "rb") as data:
            subprocess.run(self.entered("sh", "-c", f"cat > {target} && chmod 755 {target}"), stdin=data, check=True)

    def entered(self, *words):
        return ["nsenter", "--target", str(self.shell.pid), "--mount", "--net", f"--root=/proc/{self.shell.pid}/root",
                "env", "--chdir=/", *words]

    def inside(self, *words):
        return subprocess.run(self.entered(*words), capture_output=True, text=True, check=True).stdout

    def start(self, text):
        """Starts a command block of the page in its own shell."""
        environment = [f"NAME={self.name}", f"HOST={self.address}", "HOME=/root", "PATH=/usr/local/bin:/usr/bin:/usr/sbin:/bin:/sbin",
                       # A busy machine must cause neither an election nor a timeout.
                       "KEEL_ELECTION_TIMEOUT=5000", "KEELCTL_COMMAND_TIMEOUT=20s", "KEELCTL_DIAL_TIMEOUT=20s"]
        return subprocess.Popen(
            self.entered("env", "-i", *environment, "bash", "-euo", "pipefail", "-c", "cd /opt/keel\n" + text),
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def keeld(self):
        """Returns the process id of the host's member, or None if it is not running."""
        try:
            pid = int(self.inside("cat", "/run/keeld.pid"))
        except (subprocess.CalledProcessError, ValueError):
            return None
        return pid if is_running(pid) else None

    def lose(self):
        """Kills the member and deletes all its data."""
        if pid := self.keeld():
            os.kill(pid, signal.SIGKILL)
            wait_for("the killed member has ended", lambda: not is_running(pid))
        for path in (self.folder / "disk").iterdir():
            shutil.rmtree(path)

    def log(self):
        try:
            return self.inside("tail", "-n", "15", "/var/log/keeld.log")
        except subprocess.CalledProcessError:
            return ""


def is_running(pid):
    try:
        return "\nState:\tZ" not in pathlib.Path(f"/proc/{pid}/status").read_text(encoding="utf-8")
    except OSError:
        return False


def ended(process, title, output=""):
    try:
        output += process.communicate(timeout=BLOCK_SECONDS)[0]
    except subprocess.TimeoutExpired as error:
        process.kill()
        raise AssertionError(
            f"{title}: the block did not end within {BLOCK_SECONDS} s\n{output}{process.communicate()[0]}") from error
    if process.returncode != 0:
        raise AssertionError(f"{title}: exit code {process.returncode}\n{output}")
    return output


class Page:
    def __init__(self, hosts):
        self.hosts = hosts
        self.blocks = [BLOCK.fullmatch(block.script).groups() for block in shell_blocks(PAGE, __file__)]
        titles = [title for _, title, _ in self.blocks]
        if titles != TITLES:
            raise AssertionError(f"{PAGE} has the blocks {titles}, not {TITLES}")

    def block(self, title):
        return next((names.split(), text) for names, wanted, text in self.blocks if wanted == title)

    def run_step(self, title):
        """Runs the block on each of its hosts, one after the other, and returns the output."""
        names, text = self.block(title)
        output = "".join(ended(self.hosts[name].start(text), f"{title}, on {name}") for name in names)
        print(f"done: {title}", flush=True)
        return output

    def replace(self):
        (name,), text = self.block("replace b, and leave it running")
        waits = self.hosts[name].start(text)
        begun = ""
        while "if it is not running, start it" not in begun:
            line = waits.stdout.readline()
            if not line:
                break
            begun += line
        self.run_step("take the place of b")
        output = ended(waits, "replace b", begun)
        print("done: replace b", flush=True)
        if " votes\n" not in output:
            raise AssertionError(output)


def copy_certificates(hosts):
    """Copies the certificates from the first host to the others. Returns the credentials of a client."""
    first, *others = hosts.values()
    for name in ("ca.pem", "server.pem", "server.key", "peer-ca.pem", "peer.pem", "peer.key", "root.pem", "root.key"):
        (first.folder / name).write_text(first.inside("cat", f"/opt/keel/certs/{name}"))
        for host in others:
            host.put(first.folder / name, f"/opt/keel/certs/{name}")
    return grpc.ssl_channel_credentials(*((first.folder / name).read_bytes() for name in ("ca.pem", "root.key", "root.pem")))


def follow_page(page, hosts, keeld, keelctl):
    for host in hosts.values():
        for source, target in ((keeld, "/opt/keel/keeld"), (keelctl, "/opt/keel/keelctl"), (keeld, "/opt/keel/new/keeld"),
                               (keelctl, "/opt/keel/new/keelctl"), (ROOT / "deploy/keeld.service", "/opt/keel/keeld.service"),
                               (pathlib.Path(__file__).with_name("systemctl"), "/usr/local/bin/systemctl")):
            host.put(source, target)
    page.run_step("make certificates")
    credentials = copy_certificates(hosts)
    page.run_step("install")
    page.run_step("start")
    page.run_step("check the health")
    page.run_step("enable authentication")
    page.run_step("add an application")
    started = [hosts[name] for name in "ac"]
    with Load(started, writers=2, readers=1, pause_s=0.01, credentials=credentials) as load:
        page.run_step("add d")
        page.run_step("join")
        load.wait_writes(20)
        hosts["b"].lose()
        page.replace()
        page.run_step("list the members")
        load.wait_writes(20)
        before = {name: hosts[name].keeld() for name in "acde"}
        page.run_step("upgrade")
        load.wait_writes(20)
        if any(hosts[name].keeld() in (None, pid) for name, pid in before.items()):
            raise AssertionError("a host still runs the process from before the upgrade")
    print(f"load during the test: {load.summary()}", flush=True)
    load.demand_nothing_lost([hosts[name] for name in "acde"])
    page.run_step("save")
    snapshot = hosts["a"].folder / "latest.keel"
    with open(snapshot, "wb") as copy:
        subprocess.run(hosts["a"].entered("cat", "/var/backups/latest.keel"), stdout=copy, check=True)
    for name in "acde":
        hosts[name].lose()
    for name in "cd":
        hosts[name].put(snapshot, "/var/backups/latest.keel")
    page.run_step("restore")
    if not page.run_step("check the data").endswith("greeting\nhello\n"):
        raise AssertionError("the restored cluster does not have the key greeting")
    load.demand_nothing_lost([hosts[name] for name in "acd"])


def run_hosts(keeld, keelctl, folder):
    hosts = {name: Host(name, folder) for name in HOSTS}
    for host in hosts.values():
        host.make()
    try:
        follow_page(Page(hosts), hosts, keeld, keelctl)
    finally:
        for host in hosts.values():
            print(f"---- the end of {host.name}'s log\n{host.log()}")


@pytest.mark.usefixtures("root")
def test_the_guide_loses_no_acknowledged_write(keeld, tmp_path):
    """The threads of gRPC cannot change their network, so a new process does the work. The hosts end with it."""
    with own_network():
        command("ip", "address", "add", "10.0.0.254/24", "dev", "hub")
        subprocess.run(["setpriv", "--pdeathsig=KILL", "unshare", "--pid", "--kill-child", "--mount-proc",
                        "bash", "-c", '"$@"; exit', "init",  # this shell collects the members that have ended
                        sys.executable, "-B", "-m", __name__, keeld, program_path("keelctl"), tmp_path], check=True)


if __name__ == "__main__":
    run_hosts(*sys.argv[1:])
