"""A minimal Debian system for tests of packages: debootstrap makes it, and systemd-nspawn boots it.

The booted system has its own systemd and its own network, which has only loopback. This needs root."""

import os
import pathlib
import platform
import shutil
import subprocess
import tempfile

from tests.support.adaptive_timeout import wait_for
from tests.support.fetch import fetch
from tests.system.release.tools import TIMEOUT_S, run

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
BOOTSTRAP = """mkdir "$0"; cd "$0"
unshare --mount debootstrap --variant=minbase "$1" root "$2"
printf %s "$3" >root/etc/apt/sources.list
apt-config dump --no-empty Acquire::http Acquire::Check-Valid-Until Acquire::Check-Date >root/etc/apt/apt.conf.d/test
echo force-unsafe-io >root/etc/dpkg/dpkg.cfg.d/test
tar --create --file root.tar --exclude='*.deb' --exclude='./var/lib/apt/lists/*' --directory root .
rm -r root
"""


def apt_sources(suite):
    """Returns the suite and those of its updates, each with its mirror in this machine's apt configuration."""
    lines = run("apt-get", "indextargets", "--format", "$(CODENAME) $(REPO_URI)", "Origin: Debian", "Component: main")
    own = platform.freedesktop_os_release()["VERSION_CODENAME"]
    return {name.replace(own, suite): mirror for name, mirror in map(str.split, lines.splitlines()) if name.startswith(own)}


def fetch_debian(suite):
    """Returns a tar archive of a minimal system. Like Debian's container images, it has no lists of packages."""
    def command(folder):
        sources = apt_sources(suite)
        assert suite in sources, "apt knows a mirror of Debian: run apt-get update"
        lines = "".join(f"deb {mirror} {name} main\n" for name, mirror in sources.items())
        return ["sh", "-ec", BOOTSTRAP, str(folder), suite, sources[suite], lines]

    return fetch(f"debian-{suite}", command) / "root.tar"


class CleanSystem:
    def __init__(self, suite):
        self.suite = suite
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="keel_system_"))
        self.root = self.directory / "system"
        self.nspawn = None
        self.init_pid = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.nspawn:
            self.nspawn.terminate()  # systemd-nspawn shuts the system down
            self.nspawn.wait(TIMEOUT_S)
        shutil.rmtree(self.directory)

    def bootstrap(self):
        self.root.mkdir()
        run("tar", "--extract", "--numeric-owner", "--file", fetch_debian(self.suite), "--directory", self.root)
        self.path("/etc/apt/apt.conf.d/minimal").write_text('APT::Install-Recommends "false";\n')
        shutil.copy("/etc/resolv.conf", self.path("/etc"))
        self.run_before_boot("apt-get update; apt-get install --yes systemd-sysv dbus")

    def run_before_boot(self, script):
        run("unshare", "--pid", "--kill-child", "--mount", "chroot", self.root, "sh", "-ec",
            f"mount -t proc proc /proc; {script}", env=os.environ | ENVIRONMENT)

    def download(self, packages):
        """Fills apt's cache, because the booted system cannot reach the mirror."""
        self.run_before_boot(f"apt-get install --yes --download-only {packages}")

    def boot(self):
        # Without systemd on this machine, systemd-nspawn cannot create a unit for the system.
        keep_unit = [] if os.path.isdir("/run/systemd/system") else ["--keep-unit"]
        with open(self.directory / "console", "wb") as console:
            self.nspawn = subprocess.Popen(
                ["systemd-nspawn", "--boot", "--register=no", *keep_unit, "--private-network", "--link-journal=no",
                 "--console=read-only", "--directory", self.root],
                stdin=subprocess.DEVNULL, stdout=console, stderr=console)
        self.init_pid = wait_for("systemd starts", self.find_init, TIMEOUT_S)
        wait_for("the system has booted",
                 lambda: self.run("systemctl is-system-running || true") in ("running", "degraded"), TIMEOUT_S, 0.5)

    def find_init(self):
        assert self.nspawn.poll() is None, f"systemd-nspawn runs: {(self.directory / 'console').read_text()}"
        for pid in pathlib.Path(f"/proc/{self.nspawn.pid}/task/{self.nspawn.pid}/children").read_text().split():
            if pathlib.Path(f"/proc/{pid}/comm").read_text() == "systemd\n":
                return pid
        return None

    def path(self, path):
        return self.root / path.lstrip("/")

    def run(self, script):
        """Runs a shell script as root of the booted system, and returns its output."""
        return run("nsenter", "--all", "--target", self.init_pid, "sh", "-ec", script, env=ENVIRONMENT).strip()

    def log_ends(self):
        return self.run("journalctl --no-pager --lines=40")
