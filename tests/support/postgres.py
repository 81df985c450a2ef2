"""A real PostgreSQL from Debian's packages, on loopback, with its data in a temporary directory.

    def test_something(postgres):
        assert postgres.query("SELECT 1, 'a'") == [["1", "a"]]

The programs are those of the system, or those that ./run has unpacked into build/tools."""

import contextlib
import csv
import io
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

from tests.support.adaptive_timeout import wait_for
from tests.support.ports import free_ports
from tests.support.settings import ROOT

csv.field_size_limit(1 << 26)


class PostgresError(OSError):
    """A statement or the connection has failed. `wait_for` tries again after it."""


def postgres_program(name):
    for top in (pathlib.Path("/"), pathlib.Path(ROOT) / "build/tools"):
        if found := sorted(top.glob(f"usr/lib/postgresql/*/bin/{name}")):
            return str(found[-1])
    raise AssertionError(f"PostgreSQL's program {name} is missing: run the tests with ./run pytest")


class Postgres:
    """`settings` are those of postgresql.conf. The user `keel` may do everything, and needs no password."""

    def __init__(self, encoding="UTF8", **settings):
        self.encoding, self.settings = encoding, settings
        self.port = free_ports(1)[0]
        self.url = f"postgresql://keel@127.0.0.1:{self.port}/postgres"
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="keel-test-postgres-"))
        self.data_dir = self.directory / "data"
        self.process = None

    @staticmethod
    def command(program, *arguments):
        # PostgreSQL refuses to run as root. In a user namespace it has another id, and can still read build/.
        as_user = ["unshare", "--user", "--map-user=65534", "--map-group=65534"] if os.geteuid() == 0 else []
        return [*as_user, postgres_program(program), *arguments]

    def __enter__(self):
        try:
            subprocess.run(self.command("initdb", f"--pgdata={self.data_dir}", "--username=keel", "--auth=trust", "--no-locale",
                                        f"--encoding={self.encoding}", "--no-sync"), stdout=subprocess.DEVNULL, check=True)
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self.is_running():
            self.process.send_signal(signal.SIGQUIT)  # unlike SIGKILL, this frees the shared memory
            self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def start(self):
        settings = {"port": self.port, "listen_addresses": "127.0.0.1", "unix_socket_directories": "", "jit": "off", **self.settings}

        def is_ready():
            # After a kill, a start fails until the last process of the old server has gone.
            if not self.is_running():
                with open(self.directory / "log", "ab") as log:
                    self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                        self.command("postgres", "-D", self.data_dir, *(f"--{name}={value}" for name, value in settings.items())),
                        stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            return self.query("SELECT 1")

        wait_for("PostgreSQL accepts queries", is_ready, 120)

    def kill(self):
        """Kills all processes of the server. Each has a session of its own, so they are found as its children."""
        pid = self.process.pid
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        for status in pathlib.Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError, IndexError):
                if int(status.read_bytes().rsplit(b") ", 1)[1].split()[1]) == pid:
                    os.kill(int(status.parent.name), signal.SIGKILL)
        self.process.kill()
        self.process.wait()

    def environment(self, others):
        """Returns `others` with the variables that lead psql and libpq to this server."""
        return dict(others, PGHOST="127.0.0.1", PGPORT=str(self.port), PGUSER="keel",
                    PATH=f"{os.path.dirname(postgres_program('psql'))}:{others['PATH']}")

    def psql(self, *arguments, stdin=None):
        """Runs psql, and returns its output. A failure raises a PostgresError."""
        result = subprocess.run([postgres_program("psql"), "--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1", *arguments, self.url],
                                input=stdin or "", capture_output=True, encoding="utf-8", check=False,
                                env=dict(os.environ, PGCLIENTENCODING="UTF8"))
        if result.returncode != 0:
            raise PostgresError(result.stderr)
        return result.stdout

    def query(self, statement):
        """Returns the rows as lists of texts, in which NULL is the empty text."""
        return [row or [""] for row in csv.reader(io.StringIO(self.psql("--csv", "--tuples-only", f"--command={statement}")))]

    def value(self, statement):
        return self.query(statement)[0][0]

    def add_owner(self, user, password, database):
        """Makes a database whose owner logs in with a password, from any address on which the server listens."""
        self.psql(stdin=f"CREATE USER {user} PASSWORD '{password}'; CREATE DATABASE {database} OWNER {user};")
        with open(self.data_dir / "pg_hba.conf", "a", encoding="ascii") as rules:
            rules.write(f"host {database} {user} all scram-sha-256\n")
        self.query("SELECT pg_reload_conf()")
        self.url = f"{self.url.rpartition('/')[0]}/{database}"

    def log_ends(self):
        lines = (self.directory / "log").read_text(encoding="utf-8", errors="replace").splitlines()
        return "\n".join(["---- the end of PostgreSQL's log", *(line[:300] for line in lines[-25:])])
