"""A host with real systemd: systemd-nspawn boots an overlay of this machine's files in a network namespace. This needs root."""

import contextlib
import os
import pathlib
import signal
import subprocess
import tempfile

from tests.support.adaptive_timeout import wait_for
from tests.support.network import command

# The host boots none of this machine's services. Only its member's data is on a real disk.
BOOT = """
cd "$0"; name=$1; shift
for group; do echo $$ >"$group/cgroup.procs"; done
mount -t tmpfs keel-host layer
mount --mkdir -t tmpfs keel-host /run/systemd
mkdir layer/upper layer/work layer/root
mount -t overlay keel-host -o lowerdir=/,upperdir=layer/upper,workdir=layer/work layer/root
rm -rf layer/root/etc/{systemd/system/*,fstab,keel} layer/root/root/.config/keel layer/root/lib/systemd/system/keeld.service
rm -rf layer/root/lib/systemd/system/{sysinit,timers}.target.wants
echo "$name" >layer/root/etc/hostname
exec systemd-nspawn --register=no --keep-unit --link-journal=no --console=pipe --resolv-conf=off --timezone=off \
  --machine="$name" --network-namespace-path="/run/netns/$name" --directory=layer/root --bind="$0/disk:/var/lib/keel" \
  /lib/systemd/systemd --unit=basic.target
"""
# A busy machine must cause no timeout.
ENVIRONMENT = {"HOME": "/root", "PATH": "/usr/local/bin:/usr/bin:/usr/sbin", "KEELCTL_COMMAND_TIMEOUT": "60s", "KEELCTL_DIAL_TIMEOUT": "60s"}


def own_control_groups():
    """Yields the folders of this process in the hierarchies in which systemd tracks its services."""
    for line in pathlib.Path("/proc/self/cgroup").read_text(encoding="utf-8").splitlines():
        _, controllers, path = line.split(":", 2)
        for mount in {"": ("", "unified"), "name=systemd": ("systemd",)}.get(controllers, ()):
            if os.path.exists(f"/sys/fs/cgroup/{mount}{path}/cgroup.procs"):
                yield f"/sys/fs/cgroup/{mount}{path}"


class BootedHost:
    """The attributes `name` and `endpoint` let a Load use it like a member. It needs the bridge of `own_network`."""

    def __init__(self, name, address, folder):
        self.name = name
        self.endpoint = f"{address}:2379"
        self.folder = pathlib.Path(folder) / name
        for part in ("layer", "disk"):
            (self.folder / part).mkdir(parents=True)
        command("ip", "netns", "add", name)
        command("ip", "link", "add", f"port-{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
        command("ip", "link", "set", f"port-{name}", "master", "hub", "up")
        command("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            command("ip", "-n", name, "link", "set", device, "up")
        # In a shared group, each systemd would take the other hosts' services for its own.
        unique = os.path.basename(tempfile.mkdtemp(prefix="keel-test-", dir=self.folder))
        self.groups = [os.path.join(parent, unique) for parent in own_control_groups()]
        for group in self.groups:
            os.mkdir(group)
        self.nspawn = subprocess.Popen(["unshare", "--mount", "bash", "-euc", BOOT, self.folder, name, *self.groups], stdin=subprocess.DEVNULL)
        self.init_pid = None

    def __enter__(self):
        self.init_pid = wait_for("systemd starts", self.find_init, 120)
        wait_for("the host has booted", lambda: self.run("systemctl is-active basic.target || true") == "active\n", 120)
        return self

    def __exit__(self, failure, *_):
        if failure and self.nspawn.poll() is None:
            print(f"---- {self.name}\n{self.run('journalctl --lines=30 --output=cat || true')}")
        self.lose()
        for group in self.groups:
            for folder, _, _ in os.walk(group, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(folder)

    def find_init(self):
        assert self.nspawn.poll() is None, "systemd-nspawn runs; it needs overlay file systems, and in a container --privileged"
        children = pathlib.Path(f"/proc/{self.nspawn.pid}/task/{self.nspawn.pid}/children").read_text(encoding="ascii").split()
        return next((pid for pid in children if pathlib.Path(f"/proc/{pid}/comm").read_text(encoding="ascii") == "systemd\n"), None)

    def run(self, script, stdin=b"", **variables):
        """Runs a script that must succeed, and returns its output."""
        done = subprocess.run(["nsenter", "--all", "--target", self.init_pid, "bash", "-euo", "pipefail", "-c", "cd /root\n" + script],
                              input=stdin, env={**ENVIRONMENT, **variables}, capture_output=True, timeout=300, check=False)
        assert done.returncode == 0, f"on {self.name}: {script}\n{done.stdout.decode()}{done.stderr.decode()}"
        return done.stdout.decode()

    def put(self, path, contents, mode="600"):
        self.run(f"install -D -m {mode} /dev/stdin {path}", contents)

    def lose(self):
        if self.nspawn.poll() is None:
            os.kill(int(self.init_pid), signal.SIGKILL)
            self.nspawn.wait()
