"""Clusters that `keelctl cluster init` and `cluster join` make with --dir, on the loopback interface."""

import fcntl
import json
import os
import pathlib
import signal
import subprocess

from tests.support.adaptive_timeout import wait_for
from tests.support.ports import free_ports
from tests.support.settings import program_path

# These members outlive keelctl. This script ends them when its input closes, even if the test is killed.
GUARD = 'read -r _; for file in "$0"/*/keeld.pid; do flock -n "$file" true || kill -KILL "$(cat "$file")"; done 2>/dev/null'
ENVIRONMENT = {"PATH": os.environ["PATH"], "KEELCTL_COMMAND_TIMEOUT": "60s", "KEELCTL_DIAL_TIMEOUT": "60s",
               "KEEL_BCRYPT_COST": "4", "KEEL_ELECTION_TIMEOUT": "3000", "KEEL_ELECTION_TIMEOUT_MIN": "3000"}


def keelctl(*words, fails=None, program=None, with_notes=False, **variables):
    """Returns the output of a command that must succeed, or else must fail with the text `fails`."""
    done = subprocess.run([program or program_path("keelctl"), *map(str, words)], env={**ENVIRONMENT, **variables},
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert (done.returncode != 0) == bool(fails) and (fails or "") in done.stderr, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout + (done.stderr if with_notes else "")


def wait_until_archived(host, archive, revision):
    """`keelctl history --archive` would prove nothing, because it gets recent changes from the cluster."""
    def has_it():
        done = subprocess.run([program_path("keelctl"), "archive", "status", archive, "-w=json"], capture_output=True, text=True,
                              env={**ENVIRONMENT, "KEELCTL_CONFIG": str(host.folder / "keelctl.conf")}, check=False)
        return done.returncode == 0 and json.loads(done.stdout)["lastRevision"] >= revision
    wait_for("the archive has the write", has_it, 120)


def read_variables(path):
    lines = subprocess.check_output(["env", "-i", "sh", "-ac", '. "$0"; env', path], text=True)
    return dict(line.split("=", 1) for line in lines.splitlines() if line.startswith("KEELCTL_"))


class Host:
    def __init__(self, folder, port=None):
        self.folder = folder
        self.name = folder.name
        self.port = port or free_ports(2)[0]
        self.endpoint = f"127.0.0.1:{self.port}"
        self.place = [f"--dir={folder}", f"--address={self.endpoint}", "--timeout=3m"]

    def init(self, *words, **options):
        return keelctl("cluster", "init", *self.place, *words, **options)

    def restore(self, *words, **options):
        """A restore also asks the default endpoint, where the cluster of `./run up` may run."""
        return keelctl("restore", *self.place, *words, KEELCTL_ENDPOINTS="127.0.0.1:1", **options)

    def start(self):
        """Does not wait for a majority."""
        script = 'cd "$1" && exec flock keeld.pid sh -c \'echo $$ >keeld.pid; exec "$0" --flagfile=keeld.flags >>keeld.log 2>&1\' "$0"'
        return subprocess.Popen(["sh", "-c", script, program_path("keeld"), self.folder], env=ENVIRONMENT, stdin=subprocess.DEVNULL)

    def join(self, invitation, *words, **options):
        return keelctl("cluster", "join", *invitation, *self.place, *words, **options)

    def ctl(self, *words, **options):
        return keelctl(*words, KEELCTL_CONFIG=str(self.folder / "keelctl.conf"), **options)

    def doctor(self):
        """A busy machine may add findings, so this ignores the exit code."""
        return subprocess.run([program_path("keelctl"), "doctor", "--watch-for=0s"], stdout=subprocess.PIPE, text=True, check=False,
                              env={**ENVIRONMENT, "KEELCTL_CONFIG": str(self.folder / "keelctl.conf")}).stdout

    def invite(self, *words):
        """Returns the arguments of `cluster join`."""
        return [self.endpoint, "--token", json.loads(self.ctl("token", "create", "-w=json", *words))["token"]]

    def add_app(self, name, *words):
        """Returns the variables of the application."""
        folder = self.folder.parent / name
        self.ctl("app", "add", name, f"--dir={folder}", *words)
        return read_variables(folder / "keel.env")

    def names(self):
        self.ctl("get", "anything")  # so that the list is current
        return sorted(member.get("name", "") for member in json.loads(self.ctl("member", "list", "-w=json"))["members"])

    def is_running(self):
        try:
            with open(self.folder / "keeld.pid", "rb") as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False

    def send(self, number):
        os.kill(wait_for("keeld has a process id", lambda: int((self.folder / "keeld.pid").read_text())), number)

    def kill(self):
        if self.is_running():
            self.send(signal.SIGKILL)
        wait_for(f"{self.name} has ended", lambda: not self.is_running())

    def log(self):
        path = self.folder / "keeld.log"
        return path.read_text() if path.exists() else ""


class Site(dict):
    """`site["a"]` is the host a, which gets its ports at the first use."""

    def __init__(self, folder):
        super().__init__()
        self.folder = pathlib.Path(folder)
        self.guard = subprocess.Popen(["sh", "-c", GUARD, folder], stdin=subprocess.PIPE, start_new_session=True)

    def __missing__(self, name):
        return self.setdefault(name, Host(self.folder / name))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.guard.communicate()

    def start(self, names, *words):
        first, *others = hosts = [self[name] for name in names]
        first.init(*words)
        for host in others:
            host.join(first.invite())
        return hosts

    def recovery_key(self, first):
        """Returns the path of the key, after it has been moved off the cluster's first host."""
        kept = self.folder / f"{first.name}.recovery.key"
        return kept if kept.exists() else (first.folder / "recovery.key").rename(kept)

    def start_archive(self, first):
        archive = self.folder / "archive"
        archive.mkdir()
        first.ctl("settings", "set", "archive", archive, f"--recovery-key={self.recovery_key(first)}")
        self.wait_until_archived(first, json.loads(first.ctl("put", "archived", "yes", "-w=json"))["header"]["revision"])
        return archive

    def wait_until_archived(self, host, revision):
        wait_until_archived(host, self.folder / "archive", revision)

    def log_ends(self):
        return "".join(f"---- {name}\n{host.log()[-3000:]}" for name, host in self.items())
