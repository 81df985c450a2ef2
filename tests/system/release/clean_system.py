"""A minimal Debian system for tests of packages: debootstrap makes it, and systemd-nspawn boots it.

The booted system has its own systemd and its own network, which has only loopback. This needs root."""

import os
import pathlib
import platform
import shutil
import subprocess
import tempfile

from tests.support.adaptive_timeout import wait_for

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
# This limit only ends a test that hangs.
TIMEOUT_S = 1200


def run(*command, **options):
    """Returns the output of a command, which must succeed."""
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
                           timeout=TIMEOUT_S, **options)
    assert ended.returncode == 0, (f"exit code {ended.returncode} of {command[-1]}: "
                                   f"{ended.stdout[-2000:]}{ended.stderr[-2000:]}")
    return ended.stdout


def apt_sources():
    """Returns the suites of Debian in this machine's apt configuration, with the mirror of each."""
    lines = run("apt-get", "indextargets", "--format", "$(CODENAME) $(REPO_URI)", "Origin: Debian", "Component: main")
    return dict(line.split() for line in lines.splitlines())


class CleanSystem:
    def __init__(self):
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
        sources = apt_sources()
        suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
        assert suite in sources, f"apt knows a mirror of Debian {suite}: run apt-get update"
        # Its own mount namespace keeps the mounts of debootstrap away from this machine.
        run("unshare", "--mount", "debootstrap", "--variant=minbase", "--include=systemd-sysv,dbus",
            suite, self.root, sources[suite])
        self.path("/etc/apt/sources.list").write_text(
            "".join(f"deb {mirror} {name} main\n" for name, mirror in sources.items()))
        options = run("apt-config", "dump", "--no-empty", "Acquire::http", "Acquire::Check-Valid-Until",
                      "Acquire::Check-Date")
        self.path("/etc/apt/apt.conf.d/test").write_text(options + 'APT::Install-Recommends "false";\n')
        self.path("/etc/dpkg/dpkg.cfg.d/test").write_text("force-unsafe-io\n")

    def download(self, packages):
        """Fills apt's cache before the boot, because the booted system cannot reach the mirror."""
        run("chroot", self.root, "sh", "-ec", f"apt-get update; apt-get install --yes --download-only {packages}",
            env=os.environ | ENVIRONMENT)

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

    def print_logs(self):
        if self.init_pid:
            print(self.run("journalctl --no-pager --lines=40"))
