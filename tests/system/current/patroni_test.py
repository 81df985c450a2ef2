"""Patroni keeps PostgreSQL available through the cluster: it stores the leader's lease there, by the
JSON gateway. The test kills members of the cluster and PostgreSQL itself, and no acknowledged row may
be lost. Needs Debian's package postgresql, and a Patroni of 2026 or later, which logs in before it
lists the members."""

import glob
import json
import os
import pathlib
import pwd
import signal
import subprocess
import tempfile
import urllib.error
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.ports import free_ports
from tests.system.conformance import newest

POSTGRES_BIN = max(glob.glob("/usr/lib/postgresql/*/bin"), default=None)
USER = "keel"
PASSWORD = "patroni's password"


class Postgres:
    """A PostgreSQL server under its own Patroni. Both refuse to run as root."""

    def __init__(self, patroni, cluster, name):
        self.patroni = patroni
        self.name = name
        self.folder = cluster.directory / f"postgres-{name}"
        self.folder.mkdir()
        self.port, self.rest_port = free_ports(2)
        self.process = None
        settings = {
            "scope": "shop", "name": name,
            "restapi": {"listen": f"127.0.0.1:{self.rest_port}", "connect_address": f"127.0.0.1:{self.rest_port}"},
            "etcd3": {"hosts": [m.endpoint for m in cluster.members], "username": USER, "password": PASSWORD},
            "bootstrap": {
                "dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 5, "synchronous_mode": True},
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums"],
                "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
            },
            "postgresql": {
                "listen": f"127.0.0.1:{self.port}", "connect_address": f"127.0.0.1:{self.port}",
                "data_dir": str(self.folder / "data"), "bin_dir": POSTGRES_BIN, "pgpass": str(self.folder / "pgpass"),
                "authentication": {"superuser": {"username": "postgres", "password": "p"},
                                   "replication": {"username": "copy", "password": "p"}},
                "parameters": {"unix_socket_directories": str(self.folder), "max_connections": 20},
            },
        }
        (self.folder / "patroni.yml").write_text(json.dumps(settings), encoding="utf-8")  # JSON is YAML
        if os.geteuid() == 0:
            account = pwd.getpwnam("postgres")
            os.chmod(cluster.directory, 0o755)
            for path in (self.folder, self.folder / "patroni.yml"):
                os.chown(path, account.pw_uid, account.pw_gid)

    def start(self):
        as_user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"] if os.geteuid() == 0 else []
        with open(self.folder.with_suffix(".log"), "ab") as log:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                [*as_user, self.patroni, str(self.folder / "patroni.yml")], stdin=subprocess.DEVNULL,
                stdout=log, stderr=log, cwd=self.folder, start_new_session=True,
            )

    def is_primary(self):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.rest_port}/primary", timeout=5) as response:
                return response.status == 200
        except (urllib.error.URLError, OSError):
            return False

    def is_synchronous(self):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.rest_port}/synchronous", timeout=5) as response:
                return response.status == 200
        except (urllib.error.URLError, OSError):
            return False

    def sql(self, text):
        done = subprocess.run(
            [f"{POSTGRES_BIN}/psql", "-h", "127.0.0.1", "-p", str(self.port), "-U", "postgres", "-qAt", "-c", text],
            capture_output=True, text=True, timeout=60, check=False,
        )
        return done.stdout.strip() if done.returncode == 0 else None

    def kill(self):
        """Kills Patroni and every process of PostgreSQL, as a crash of the host would."""
        postmaster = self.folder / "data" / "postmaster.pid"
        if postmaster.exists():
            os.kill(int(postmaster.read_text(encoding="utf-8").split()[0]), signal.SIGQUIT)
        if self.process is not None and self.process.poll() is None:
            self.process.kill()
            wait_for_end(self.process, 20)


@pytest.fixture
def patroni(tested):
    assert POSTGRES_BIN, "PostgreSQL is missing: install Debian's package postgresql"
    # Under root, Patroni runs as the user postgres, who may be unable to read the build directory and tmp_path.
    with tempfile.TemporaryDirectory(prefix="keel-patroni-") as folder:
        os.chmod(folder, 0o755)
        python, found = newest.python_clients(pathlib.Path(folder), "patroni", ["patroni[etcd3,psycopg2-binary]"])
        tested.append(f"patroni {found['patroni']}")
        yield python.with_name("patroni")


def primary_of(servers):
    return next((server for server in servers if server.is_primary()), None)


def test_a_failover_goes_through_while_members_die(patroni, cluster):
    for user, role in (("root", "root"), (USER, "patroni")):
        for arguments in (("user", "add", f"{user}:{PASSWORD}"), ("role", "add", role), ("user", "grant-role", user, role)):
            assert cluster.etcdctl(*arguments).returncode == 0, str(arguments)
    assert cluster.etcdctl("role", "grant-permission", "patroni", "readwrite", "/service/", "--prefix").returncode == 0
    assert cluster.etcdctl("auth", "enable").returncode == 0
    servers = [Postgres(patroni, cluster, "a"), Postgres(patroni, cluster, "b")]
    try:
        for server in servers:
            server.start()
        first = wait_for("a primary", lambda: primary_of(servers), 120)
        other = next(server for server in servers if server is not first)
        wait_for("the replica", other.is_synchronous, 120)
        assert first.sql("create table orders (id int primary key); insert into orders select generate_series(1, 1000)") == ""
        leader = cluster.leader()
        leader.kill()
        first.kill()
        wait_for("the replica to take over", other.is_primary, 120)
        assert wait_for("the rows", lambda: other.sql("select count(*) from orders"), 60) == "1000"
        leader.start()
        assert wait_for("a write", lambda: other.sql("insert into orders values (1001) returning id"), 60) == "1001"
    except BaseException:
        for server in servers:
            print(f"---- the log of {server.name}\n" + server.folder.with_suffix(".log").read_text(errors="replace")[-3000:])
        raise
    finally:
        for server in servers:
            server.kill()
