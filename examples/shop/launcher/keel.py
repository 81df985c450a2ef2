"""A Keel cluster for the shop: TLS, one user for each service, and a continuous archive."""

import base64
import concurrent.futures
import json
import os
import re
import shutil
import signal
import subprocess
import urllib.request

from .processes import ShopError, wait_for

# The key prefixes that each service may use. All may also read services/ and tokens/, and write their
# own entry below services/.
PERMISSIONS = {
    "user": {"readwrite": ["user/", "tokens/", "queue/mail/"]},
    "order": {"readwrite": ["order/", "orders/", "queue/order/"], "write": ["payment/invoices/", "queue/payment/"]},
    "payment": {"readwrite": ["payment/", "queue/payment/"], "write": ["queue/order/", "queue/mail/"]},
    "article": {"readwrite": ["article/"]},
    "bank": {"readwrite": ["bank/"]},
    "operator": {"readwrite": ["operator/", "queue/"]},
    "agent": {},
}
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("ETCDCTL_", "KEELCTL_"))}


def run(*command):
    done = subprocess.run([str(part) for part in command], capture_output=True, text=True, env=ENVIRONMENT, check=False)
    if done.returncode != 0:
        raise ShopError(done.stderr.strip() or done.stdout.strip())
    return done.stdout


class Cluster:
    """Each member uses three of the `ports`: for clients, for peers and for metrics."""

    def __init__(self, shop, name, ports):
        self.shop = shop
        self.name = name
        self.ports = {f"{name}-{number + 1}": ports[3 * number:3 * number + 3] for number in range(3)}
        self.endpoints = ",".join(f"127.0.0.1:{client}" for client, _, _ in self.ports.values())
        self.initial = ",".join(f"{member}=https://127.0.0.1:{peer}" for member, (_, peer, _) in self.ports.items())
        self.archive = shop.directory / f"{name}-archive"
        # Each restore makes a new cluster, which has its own token.
        self.token_file = shop.directory / f"{name}-token"
        self.members = []

    def start(self):
        self.archive.mkdir(exist_ok=True)
        self.members = [self.shop.supervisor.start(member, self._command(member)) for member in self.ports]
        wait_for(f"the cluster {self.name} is healthy", self.is_healthy)
        if "true" not in self.keelctl("auth", "status"):
            self._create_users()

    def _command(self, member):
        client, peer, metrics = self.ports[member]
        certificates = self.shop.certificates
        tls = [f"--{prefix}{flag}" for prefix, name in (("", "server"), ("peer-", "peer"))
               for flag in (f"cert-file={certificates}/{name}.pem", f"key-file={certificates}/{name}.key",
                            f"trusted-ca-file={certificates}/{prefix}ca.pem", "client-cert-auth")]
        token = self.token_file.read_text() if self.token_file.exists() else self.name
        return [self.shop.options.programs / "keeld", f"--name={member}", f"--data-dir={self.shop.directory / member}",
                f"--listen-client-urls=https://127.0.0.1:{client}", f"--advertise-client-urls=https://127.0.0.1:{client}",
                f"--listen-peer-urls=https://127.0.0.1:{peer}", f"--initial-advertise-peer-urls=https://127.0.0.1:{peer}",
                f"--listen-metrics-urls=http://127.0.0.1:{metrics}", f"--initial-cluster={self.initial}",
                f"--initial-cluster-token={token}", f"--archive={self.archive}", "--auto-compaction-retention=24h", *tls]

    def _create_users(self):
        with concurrent.futures.ThreadPoolExecutor(len(PERMISSIONS) + 1) as pool:
            list(pool.map(self._create_user, ["root", *PERMISSIONS]))
        wait_for("logins are switched on", lambda: self.keelctl("auth", "enable"))

    def _create_user(self, name):
        commands = [("role", "add", name), ("user", "add", name, "--no-password"), ("user", "grant-role", name, name)]
        if name != "root":
            grants = [("read", "services/"), ("read", "tokens/"), ("readwrite", f"services/{name}/")]
            grants += [(access, prefix) for access, prefixes in PERMISSIONS[name].items() for prefix in prefixes]
            commands += [("role", "grant-permission", name, access, prefix, "--prefix") for access, prefix in grants]
        for command in commands:
            wait_for(f"keelctl {' '.join(command)} succeeds", lambda command=command: self._create(command))

    def _create(self, command):
        try:
            return self.keelctl(*command)
        except ShopError as error:
            if "already exists" not in str(error):
                raise
            return True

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
        with urllib.request.urlopen(f"http://127.0.0.1:{self.ports[member.name][2]}{path}", timeout=10) as page:
            return page.read().decode()

    def is_healthy(self):
        return all('"health":"true"' in self._page(member, "/health") for member in self.members)

    def leader(self):
        def find():
            return next((member for member in self.members
                         if member.is_running() and "\netcd_server_is_leader 1" in self._page(member, "/metrics")), None)
        return wait_for(f"the cluster {self.name} has a leader", find)

    def archived_until_ms(self):
        return json.loads(run(self.shop.options.programs / "keelctl", "archive", "status", self.archive, "-w", "json"))["wholeUntilMs"]

    def destroy(self):
        """Kills all members and deletes their data. Only the archive is left."""
        for member in self.members:
            member.stop(signal.SIGKILL)
            shutil.rmtree(self.shop.directory / member.name)

    def restore(self, time_ms):
        token = f"{self.name}-restored-{time_ms}"
        first = min(self.ports)  # the others join it
        run(self.shop.options.programs / "keelctl", "restore", self.archive, f"--to={time_ms}", f"--name={first}",
            f"--data-dir={self.shop.directory / first}", f"--initial-cluster={self.initial}", f"--initial-cluster-token={token}")
        self.token_file.write_text(token)
        self.start()
