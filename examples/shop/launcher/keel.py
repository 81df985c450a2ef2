"""A Keel cluster for the shop, which keel-sandbox runs: TLS, one user for each service, and a continuous archive."""

import base64
import concurrent.futures
import json
import os
import re
import shutil
import signal
import subprocess
import urllib.request

from .processes import WAIT_LIMIT_S, ShopError, wait_for

# The key prefixes that each service may use. All may also read services/ and tokens/, and write their
# own entry below services/. "reports" is no service, but the login of `keelctl feed`.
PERMISSIONS = {
    "user": {"readwrite": ["user/", "tokens/", "queue/mail/"]},
    "order": {"readwrite": ["order/", "orders/", "queue/order/"], "write": ["payment/invoices/", "queue/payment/"]},
    "payment": {"readwrite": ["payment/", "queue/payment/"], "write": ["queue/order/", "queue/mail/"]},
    "article": {"readwrite": ["article/"]},
    "bank": {"readwrite": ["bank/"]},
    "operator": {"readwrite": ["operator/", "queue/"]},
    "agent": {},
    "reports": {"read": ["payment/invoices/", "payment/ledger/", "order/items/"]},
}
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("ETCDCTL_", "KEELCTL_"))}


def run(*command):
    done = subprocess.run([str(part) for part in command], capture_output=True, text=True, env=ENVIRONMENT, check=False)
    if done.returncode != 0:
        raise ShopError(done.stderr.strip() or done.stdout.strip())
    return done.stdout


class Member:
    """A member has the methods of a `Process`, so the supervisor and the drills treat both alike."""

    def __init__(self, cluster, status):
        self.cluster = cluster
        self.id, self.pid, self.metrics, self.peer_url = (status[field] for field in ("name", "pid", "metrics", "peer_url"))
        self.name = f"{cluster.name}/{self.id}"
        self.is_wanted, self.ended_at = True, None

    def is_running(self):
        return os.path.exists(f"/proc/{self.pid}")

    def describe_crash(self):
        status = self.cluster.status()[self.id]
        return status["state"] == "exited" and f"{self.name} has exited: see {status['log']}"

    def start(self, command="heal"):
        self.cluster.sandbox(command, self.id)
        self.pid, self.is_wanted, self.ended_at = self.cluster.status()[self.id]["pid"], True, None
        return self

    def restart(self):
        self.is_wanted = False
        self.start("restart")

    def send(self, number):
        self.cluster.sandbox({signal.SIGKILL: "kill", signal.SIGSTOP: "freeze", signal.SIGCONT: "heal"}[number], self.id)

    def stop(self, number):
        self.is_wanted = False
        self.send(number)


class Cluster:
    """The sandbox takes 15 ports from `port` on."""

    def __init__(self, shop, name, port):
        self.shop = shop
        self.name = name
        self.directory = shop.directory / name
        self.archive = shop.directory / f"{name}-archive"
        self.command = [shop.options.programs / "keel-sandbox", f"--port={port}", f"--timeout={WAIT_LIMIT_S}"]
        self.endpoints = None
        self.members = []

    def start(self):
        for folder in (self.directory, self.archive):
            folder.mkdir(exist_ok=True)
        certificates = self.shop.certificates
        tls = [f"--{prefix}{flag}" for prefix, name in (("", "server"), ("peer-", "peer"))
               for flag in (f"cert-file={certificates}/{name}.pem", f"key-file={certificates}/{name}.key",
                            f"trusted-ca-file={certificates}/{prefix}ca.pem", "client-cert-auth")]
        self.shop.supervisor.start(self.name, [*self.command, "start", f"--dir={self.directory}", "--",
                                               f"--archive={self.archive}", "--auto-compaction-retention=24h", *tls])
        self.endpoints = wait_for(f"the cluster {self.name} serves (see {self.directory}.log)", lambda: self.sandbox("endpoints"))
        self.members = [Member(self, status) for status in self.status().values()]
        self.shop.supervisor.members += self.members
        if "true" not in self.keelctl("auth", "status"):
            self._create_users()

    def sandbox(self, *arguments):
        return run(*self.command, *arguments).strip()

    def status(self):
        return {member["name"]: member for member in json.loads(self.sandbox("status", "--json"))["members"]}

    def _create_users(self):
        with concurrent.futures.ThreadPoolExecutor(len(PERMISSIONS) + 1) as pool:
            list(pool.map(self._create_user, ["root", *PERMISSIONS]))
        wait_for("logins are switched on", lambda: self.keelctl("auth", "enable"))

    def _create_user(self, name):
        commands = [("role", "add", name), ("user", "add", name, "--no-password"), ("user", "grant-role", name, name)]
        grants = [] if name in ("root", "reports") else [("read", "services/"), ("read", "tokens/"), ("readwrite", f"services/{name}/")]
        # These come last, because a grant replaces an earlier one for the same prefix.
        grants += [(access, prefix) for access, prefixes in PERMISSIONS.get(name, {}).items() for prefix in prefixes]
        commands += [("role", "grant-permission", name, access, prefix, "--prefix") for access, prefix in grants]
        for command in commands:
            wait_for(f"keelctl {' '.join(command)} succeeds", lambda command=command: self._create(command))

    def _create(self, command):
        try:
            return self.keelctl(*command)
        except ShopError:
            if command[1] != "add":
                raise
            return self.keelctl(command[0], "get", command[2])  # An earlier attempt may have added it.

    def client_flags(self, user):
        folder = self.shop.certificates
        return [f"--endpoints={self.endpoints}", f"--cacert={folder}/ca.pem", f"--cert={folder}/{user}.pem",
                f"--key={folder}/{user}.key"]

    def keelctl(self, *arguments, user="root"):
        return run(self.shop.options.programs / "keelctl", *self.client_flags(user), "--command-timeout=60s",
                   "--dial-timeout=60s", *arguments)

    def read(self, prefix, parse=json.loads):
        """Returns all keys with the prefix and their JSON values, at one revision."""
        reply = json.loads(self.keelctl("get", prefix, "--prefix", "--write-out=json"))
        return {base64.b64decode(kv["key"]).decode(): parse(base64.b64decode(kv["value"]))
                for kv in reply.get("kvs", [])}

    def count(self, prefix):
        return json.loads(self.keelctl("get", prefix, "--prefix", "--limit=1", "--write-out=json")).get("count", 0)

    def metric(self, name):
        """Returns a metric of the first member."""
        return float(re.search(rf"^{name} (\S+)$", self._page(self.members[0], "/metrics"), re.MULTILINE)[1])

    def _page(self, member, path):
        with urllib.request.urlopen(f"http://{member.metrics}{path}", timeout=10) as page:
            return page.read().decode()

    def is_healthy(self):
        return all('"health":"true"' in self._page(member, "/health") for member in self.members)

    def leader(self):
        name = self.sandbox("leader")
        return next(member for member in self.members if member.id == name)

    def archived_until_ms(self):
        return json.loads(run(self.shop.options.programs / "keelctl", "archive", "status", self.archive, "-w", "json"))["wholeUntilMs"]

    def destroy(self):
        """Kills all members and deletes their data. Only the archive is left."""
        for member in self.members:
            member.stop(signal.SIGKILL)
            shutil.rmtree(self.shop.directory / member.name)

    def restore(self, time_ms):
        """Restores the first member, and the others join it. All are surely gone, so --force skips the wait for signs of life."""
        peers = ",".join(f"{member.id}={member.peer_url}" for member in self.members)
        run(self.shop.options.programs / "keelctl", "restore", self.archive, "--replace", "--force", f"--to={time_ms}", "--name=n1",
            f"--data-dir={self.directory}/n1", f"--initial-cluster={peers}")
        self.sandbox("heal")
        for member in self.members:
            member.start()
