"""Clusters of real server processes on the loopback interface, for all test suites.

    with Cluster("build/bin/keeld") as cluster:
        cluster.leader().kill()

The servers use free ports and keep their data in a temporary directory. They get only flags that
etcd and Keel share, so `program` may also be etcd. A cluster stops its own processes by their
process ids, and prints the end of their logs if the test fails. A sanitizer's report in a log
fails the test."""

import atexit
import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import urllib.error
import urllib.request

import grpc

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.ports import free_ports

# Remove the user's settings for etcdctl and keelctl, because they would act as flags, and etcdctl
# warns about unknown ones.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("ETCDCTL_", "KEELCTL_"))}
# keelctl reads its settings and writes its notes below the home directory.
HOME = tempfile.TemporaryDirectory(prefix="keel-test-home-")  # pylint: disable=consider-using-with
atexit.register(HOME.cleanup)
ENVIRONMENT.update(HOME=HOME.name, XDG_CONFIG_HOME=HOME.name, XDG_STATE_HOME=HOME.name)
# While all calls of a channel fail at once, gRPC continues its handshakes only every 5 s by default, so they time out.
os.environ["GRPC_CLIENT_CHANNEL_BACKUP_POLL_INTERVAL_MS"] = "50"
LOG_LINES = 25
# On a busy machine a member may get no CPU time for seconds.
CALL_TIMEOUT_S = 30.0
# This limit only ends a command that hangs. It must be far above the time that a command waits on purpose, such as the
# 45 s of `keelctl rollout promote`.
COMMAND_TIMEOUT_S = 180
# With this flag such a pause causes no election. A start or a killed leader still causes one at once, but a leader
# that is frozen or cut off stays for five seconds, and the shortest lease lasts eight. Member.start raises
# --election-timeout-min with it.
STEADY_LEADER = "--election-timeout=5000"
# With these flags etcdctl and keelctl outlast such a pause. Later flags override them.
PATIENT_CLIENT = ("--dial-timeout=20s", "--command-timeout=20s")
# The same for commands of keelctl that a test does not put together itself.
PATIENT_ENVIRONMENT = dict(ENVIRONMENT, KEELCTL_DIAL_TIMEOUT="20s", KEELCTL_COMMAND_TIMEOUT="20s")
# Each login checks a password, which takes a tenth of a second at the default cost.
CHEAP_PASSWORDS = "--bcrypt-cost=4"
SANITIZER_REPORT = re.compile(r"(?:(?:WARNING|ERROR): \w+Sanitizer:|^\S+: runtime error:).{0,20000}", re.DOTALL | re.MULTILINE)
LOG_TRIMMED = re.compile(r"log_trimmed\W+index\W+(\d+)")
# etcdctl prints a line for the environment, and keelctl a flag.
INITIAL_CLUSTER = re.compile(r"""(?:--initial-cluster=|ETCD_INITIAL_CLUSTER=")([^\s"]+)""")


def field(number, data):
    """Encodes a length-delimited field of a Protobuf message."""
    size, out = len(data), bytearray([number << 3 | 2])
    while size > 127:
        out.append(size & 127 | 128)
        size >>= 7
    return bytes(out) + bytes([size]) + data


def end_client(process, timeout_s=10):
    """Stops a command that `start_client` has started, and returns the rest of its output."""
    process.terminate()
    try:
        return process.communicate(timeout=timeout_s)[0]
    except subprocess.TimeoutExpired:
        process.kill()
        process.communicate()
        raise


class Member:
    """A server with its addresses, its files and, while it runs, its process."""

    def __init__(self, cluster, name):
        client_port, peer_port = free_ports(2)
        self.cluster = cluster
        self.name = name
        self.data_dir = cluster.directory / name
        self.log_path = cluster.directory / f"{name}.log"
        self.client_url = f"{cluster.scheme}://127.0.0.1:{client_port}"
        self.peer_url = f"{cluster.scheme}://127.0.0.1:{peer_port}"
        self.listen_peer_url = self.peer_url
        self.runner = []  # command that starts the program, such as prlimit
        self.joined = {}  # flags of a member that joined later
        self.process = None

    @property
    def endpoint(self):
        return self.client_url.partition("://")[2]

    def start(self, *more, **changed):
        """Starts the server. `changed` replaces flags for this start; None removes a flag."""
        flags = {
            "name": self.name,
            "data-dir": self.data_dir,
            "listen-client-urls": self.client_url,
            "advertise-client-urls": self.client_url,
            "listen-peer-urls": self.listen_peer_url,
            "initial-advertise-peer-urls": self.peer_url,
            "initial-cluster": self.cluster.initial,
            "initial-cluster-token": "test",
            **self.joined,
            **{name.replace("_", "-"): value for name, value in changed.items()},
        }
        if STEADY_LEADER in (*self.cluster.extra, *more) and pathlib.Path(self.cluster.program).name != "etcd":
            flags.setdefault("election-timeout-min", 5000)
        arguments = [f"--{name}={value}" for name, value in flags.items() if value is not None]
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                [*self.runner, self.cluster.program, *arguments, *self.cluster.extra, *more],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.cluster.environment)

    def join(self, output):
        """Starts a member that was added to a running cluster, with the --initial-cluster that
        `member add` has printed. Later starts use it too, as a systemd unit would."""
        self.joined = {"initial-cluster": INITIAL_CLUSTER.search(output)[1], "initial-cluster-state": "existing"}
        self.start()

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        self.process.kill()
        self.process.wait()

    def freeze(self):
        """Stops all threads of the server with SIGSTOP. Its connections stay open."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def wake(self):
        self.process.send_signal(signal.SIGCONT)

    def stop(self, timeout_s=30):
        """Sends SIGTERM to the server and returns its exit code."""
        self.process.terminate()
        code = wait_for_end(self.process, timeout_s)
        if code is None:
            raise AssertionError(f"{self.name} did not exit within {timeout_s} s after SIGTERM")
        return code

    def cpu_s(self):
        """Returns the CPU time that the process of the member has used."""
        text = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text(encoding="utf-8")
        user, system = text.rsplit(") ", 1)[1].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def memory_bytes(self, kind="VmRSS"):
        """Returns a figure of /proc/PID/status: VmRSS is the memory in use, VmHWM its peak, and RssAnon leaves out mapped files."""
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text(encoding="utf-8")
        return int(re.search(rf"{kind}:\s*(\d+)", status)[1]) << 10

    def log(self):
        return self.log_path.read_text(encoding="utf-8", errors="replace") if self.log_path.exists() else ""

    def fetch(self, path, timeout_s=CALL_TIMEOUT_S):
        """Returns status and text of a GET request, or (None, "") if the member does not reply."""
        try:
            with urllib.request.urlopen(self.client_url + path, timeout=timeout_s, context=self.cluster.tls) as page:
                return page.status, page.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except (OSError, http.client.HTTPException):
            return None, ""

    def metric(self, name, timeout_s=CALL_TIMEOUT_S):
        """Returns the value of a metric without labels, or None if the member does not reply."""
        found = re.search(rf"^{name} (\S+)$", self.fetch("/metrics", timeout_s)[1], re.MULTILINE)
        return float(found[1]) if found else None

    def last_index(self):
        return wait_for(f"{self.name} reports the end of its log", lambda: self.metric("keel_raft_last_index"))

    def has_trimmed(self, index):
        """Returns whether the log has lost the entry after `index`, so that a member whose log ends there needs a
        snapshot. A periodic job trims the log, and reports that only with --log-level=debug."""
        return any(int(base) > index for base in LOG_TRIMMED.findall(self.log()))

    def leads(self, timeout_s=CALL_TIMEOUT_S):
        return self.metric("etcd_server_is_leader", timeout_s) == 1

    def is_healthy(self):
        status, body = self.fetch("/health")
        return status == 200 and json.loads(body)["health"] == "true"

    def call(self, path, request, timeout_s=CALL_TIMEOUT_S):
        """Sends an encoded message to a gRPC method and returns the encoded reply."""
        with self.cluster.open_channel(self.endpoint) as channel:
            return channel.unary_unary(path)(request, timeout=timeout_s)

    def put(self, key, value, timeout_s=CALL_TIMEOUT_S):
        """Returns whether the put was acknowledged."""
        try:
            self.call("/etcdserverpb.KV/Put", field(1, key.encode()) + field(2, value.encode()), timeout_s)
            return True
        except grpc.RpcError:
            return False

    def await_values(self, pairs, timeout_s=30):
        for key, value in pairs.items():
            wait_for(f"{self.name} returns {key}", lambda: self.has(key, value), timeout_s)

    def has(self, key, value):
        """Returns whether a linearizable read finds this value."""
        try:
            reply = self.call("/etcdserverpb.KV/Range", field(1, key.encode()))
            return field(1, key.encode()) in reply and field(5, value.encode()) in reply
        except grpc.RpcError:
            return False


class Cluster:
    """`with Cluster(...)` starts the servers, unless `starts` is false, and deletes their data at the
    end. `extra` has flags for all servers."""

    # These four say how clients connect. A cluster with TLS replaces all of them, and names its
    # certificates in `extra`; tls_cluster.py has one.
    scheme = "http"
    tls = None  # the ssl.SSLContext for HTTP
    client_flags = ()  # of etcdctl and keelctl, such as --cacert
    open_channel = staticmethod(grpc.insecure_channel)

    environment = None  # of the servers; None: that of the test
    needs_root = False

    def __init__(self, program, nodes=3, extra=(), starts=True):
        self.program = str(program)
        self.extra = list(extra)
        self.starts = starts
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="keel-test-"))
        self.cleanup = contextlib.ExitStack()  # closes after the members have ended
        self.members = []
        for number in range(nodes):
            self.new_member(f"n{number + 1}")

    def new_member(self, name):
        """Creates a member that is not running."""
        self.members.append(Member(self, name))
        return self.members[-1]

    @property
    def initial(self):
        """The value of --initial-cluster."""
        return ",".join(f"{member.name}={member.peer_url}" for member in self.members)

    def __enter__(self):
        try:
            if self.starts:
                self.start()
        except BaseException:
            self.print_logs()
            self.close()
            raise
        return self

    def __exit__(self, kind, error, trace):
        if kind is not None:
            self.print_logs()
        self.close()

    def start(self, *more, **changed):
        for member in self.members:
            member.start(*more, **changed)
        self.wait_healthy()

    def wait_healthy(self, members=None, timeout_s=60):
        for member in members or self.members:
            wait_for(f"{member.name} is healthy", member.is_healthy, timeout_s)

    def running(self):
        return [member for member in self.members if member.is_running()]

    def leader(self, among=None):
        # A frozen member must not delay the search for long.
        return wait_for("a member leads", lambda: next((one for one in among or self.running() if one.leads(2)), None))

    def cpu_s(self):
        return sum(member.cpu_s() for member in self.running())

    def others(self, member):
        return [one for one in self.members if one is not member]

    def follower(self):
        leader = self.leader()
        return next(member for member in self.running() if member is not leader)

    def client_command(self, program, *arguments, endpoints=None):
        """Returns the command line of etcdctl or keelctl for these members, by default for those that
        run."""
        addresses = ",".join(member.endpoint for member in endpoints or self.running())
        return [program, f"--endpoints={addresses}", *self.client_flags, *arguments]

    def run_client(self, program, *arguments, endpoints=None, stdin=None, timeout_s=COMMAND_TIMEOUT_S):
        """Runs etcdctl or keelctl and returns the finished process with its output as text."""
        return subprocess.run(self.client_command(program, *arguments, endpoints=endpoints), input=stdin, text=True,
                              capture_output=True, timeout=timeout_s, check=False, env=ENVIRONMENT)

    def etcdctl(self, *arguments, **options):
        return self.run_client("etcdctl", *PATIENT_CLIENT, *arguments, **options)

    def add(self, member, *options):
        """Adds a member with etcdctl and returns the output. etcd rejects the command for some seconds
        after a member was down."""
        def add():
            result = self.etcdctl("member", "add", member.name, f"--peer-urls={member.peer_url}", *options)
            if result.returncode != 0 and "unhealthy cluster" not in result.stderr:
                raise AssertionError(result.stderr)
            return result.stdout
        return wait_for("a successful member add", add)

    def start_client(self, program, *arguments):
        """Starts a command that runs until `end_client` stops it. Its output can be read line by line."""
        return subprocess.Popen(self.client_command(program, *arguments), stdin=subprocess.PIPE, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=ENVIRONMENT)

    def log_ends(self):
        return "\n".join(line for member in self.members
                         for line in (f"---- the end of {member.name}'s log", *member.log().splitlines()[-LOG_LINES:]))

    def print_logs(self):
        print(self.log_ends())

    def close(self):
        for member in self.running():
            member.kill()
        logs = {member.name: member.log() for member in self.members}
        self.cleanup.close()
        shutil.rmtree(self.directory, ignore_errors=True)
        for name, log in logs.items():
            if report := SANITIZER_REPORT.search(log):
                raise AssertionError(f"a sanitizer has found an error in {name}:\n{report[0]}")
