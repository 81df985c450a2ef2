"""A cluster that has its own folder in the bucket, its own fault proxy, and a load with a model."""

import contextlib
import itertools
import json
import random
import re
import secrets
import shutil
import subprocess

from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import PATIENT_ENVIRONMENT, Cluster, field
from tests.system.backup.calls import KEELCTL, wait_until_archived, wait_until_voters
from tests.system.s3.fault_proxy import FaultProxy
from tests.system.s3.load import Load
from tests.system.s3.s3_servers import BUCKET, REGION, USER

# Most cases neither wait for the usual second between two segments, nor want the requests of rehearsals.
QUICK = ("--archive-interval=100ms", "--archive-rehearsal-interval=0")
# The leader checks its archive, and deletes garbage, at least once within the retention.
FREQUENT_CHECKS = "--archive-retention=1s"
# An upload has parts of 16 MiB.
TWO_PARTS_MIB = 17
NUMBERS = itertools.count()


class S3Cluster(Cluster):
    """With `archives`, the members get --archive. The cluster fails the test if the proxy has seen a mistake, or if a
    log or an output of keelctl contains a secret."""

    store = None  # the server of all clusters

    def __init__(self, program, archives=True, **options):
        super().__init__(program, **options)
        self.proxy = FaultProxy(self.store)
        # Each signature, listing and delete must get these characters right.
        self.prefix = f"case {next(NUMBERS)}/a+b&c=ü%41~"
        self.folder = f"s3://{BUCKET}/{self.prefix}"
        self.archive = f"{self.folder}/archive"
        self.extra += [f"--archive={self.archive}"] * archives
        self.environment = {name: value for name, value in PATIENT_ENVIRONMENT.items()
                            if not name.startswith("AWS_") and not name.lower().endswith("_proxy")}
        self.environment.update(AWS_ENDPOINT_URL=self.proxy.url, AWS_REGION=REGION, TMPDIR=str(self.directory), **variables_of(USER))
        self.load = Load(self)
        self.outputs = []
        self.clients = []

    def start_keelctl(self, *arguments, variables=None, **options):
        """`variables` change the environment; None removes one."""
        endpoints = {"KEELCTL_ENDPOINTS": ",".join(member.endpoint for member in self.running()) or None}
        environment = {name: str(value) for name, value in (self.environment | endpoints | (variables or {})).items() if value is not None}
        options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True, **options}
        self.clients.append(subprocess.Popen([KEELCTL, *arguments], env=environment, cwd=self.directory, **options))
        return self.clients[-1]

    def finish(self, process, timeout_s=180):
        """Returns the exit code, the output and the errors of keelctl."""
        output, errors = process.communicate(timeout=timeout_s)
        self.outputs += [output or "", errors]
        return subprocess.CompletedProcess(process.args, process.returncode, output, errors)

    def keelctl(self, *arguments, **options):
        return self.finish(self.start_keelctl(*arguments, **options))

    def succeeds(self, *arguments, **options):
        result = self.keelctl(*arguments, **options)
        assert result.returncode == 0, f"{result.stderr} from {arguments}"
        return result.stdout

    def fails(self, *arguments, **options):
        result = self.keelctl(*arguments, **options)
        assert result.returncode > 0, f"{arguments} must fail, but ends with {result.returncode}: {result.stdout}{result.stderr}"
        return result.stderr

    def objects(self, kind=""):
        """Returns the keys of the objects whose names begin with `kind`, the oldest first."""
        keys = [key for key in self.store.keys(self.prefix + "/") if key.rpartition("/")[2].startswith(kind)]
        return sorted(keys, key=lambda key: self.proxy.stored_s.get(key, 0))

    def archive_status(self, *arguments):
        return json.loads(self.succeeds("archive", "status", self.archive, "-w", "json", *arguments))

    def findings(self):
        return {each["name"] for each in json.loads(self.keelctl("doctor", "--watch-for=1ms", "-w", "json").stdout)}

    def unfinished(self):
        return self.store.unfinished(self.prefix + "/")

    def fill(self, mebibytes):
        """Writes values that cannot be compressed."""
        generator, leader = random.Random(2), self.leader()
        for number in range(mebibytes):
            leader.call("/etcdserverpb.KV/Put", field(1, b"bulk/%d" % number) + field(2, generator.randbytes(1 << 20)))

    def destroy(self):
        """Kills all members at once, and deletes their disks."""
        for member in self.running():
            member.process.kill()
        for member in self.members:
            member.process.wait()
            shutil.rmtree(member.data_dir, ignore_errors=True)
            member.log_path.rename(member.log_path.with_suffix(f".{next(NUMBERS)}.log"))
        self.proxy.await_end_of_clients()

    def check_restored(self, members=None):
        """Checks that all members have the model's state at one revision. Returns how many writes that includes."""
        members = members or self.members
        wait_until_voters(members[0].cluster)
        counts = {self.load.check_state(member) for member in members}
        revisions = {revision_of(member) for member in members}
        assert (len(counts), len(revisions)) == (1, 1), f"the members have the writes {counts} and the revisions {revisions}"
        count, = counts
        logged = re.findall(r"event=restored .*revision=(\d+)", members[0].log())
        assert int(logged[-1]) == self.load.revision_of(count), "the revision in the log of the first member"
        assert [member.name for member in members[1:] if "event=restore_begins" in member.log()] == [], "others that have restored"
        return count

    @contextlib.contextmanager
    def beside(self, *flags, starts=True, nodes=1, variables=None):
        """Yields the first member of another cluster."""
        other = Cluster(self.program, nodes=nodes, extra=flags, starts=starts)
        other.environment = self.environment | (variables or {})
        with other:
            yield other.members[0]
            self.outputs += [member.log() for member in other.members]

    def restore_beside(self, *flags, source=None):
        """Restores the archive into another cluster, and returns how many writes that has."""
        with self.beside(f"--restore-from={source or self.archive}", *flags) as member:
            return self.check_restored([member])

    @contextlib.contextmanager
    def restored_by_keelctl(self, *arguments, **options):
        """Yields a running member whose data directory this command has made."""
        with self.beside(starts=False) as member:
            self.succeeds(*arguments, f"--name={member.name}", f"--data-dir={member.data_dir}", "--initial-cluster-token=test",
                          f"--initial-cluster={member.cluster.initial}", **options)
            member.cluster.start()
            yield member

    def close(self):
        for process in (*self.clients, *(member.process for member in self.running())):
            process.kill()
            process.wait()
        self.proxy.close()
        texts = [*self.outputs, *(path.read_text(encoding="utf-8", errors="replace") for path in self.directory.glob("*.log"))]
        super().close()
        assert self.proxy.mistakes[:3] == [], "the proxy's complaints"
        # A part of a secret is enough, because a message may shorten or escape it.
        for secret in self.proxy.secrets():
            part = max(re.findall(r"\w+", secret), key=len)[:16]
            assert [text for text in texts if part in text] == [], "texts with a secret"


def variables_of(user):
    return {"AWS_ACCESS_KEY_ID": user.access_key, "AWS_SECRET_ACCESS_KEY": user.secret_key,
            **({"AWS_SESSION_TOKEN": user.token} if user.token else {})}


def header_of(member):
    return rpc.RangeResponse.FromString(member.call("/etcdserverpb.KV/Range", field(1, b"none"))).header


def revision_of(member):
    return header_of(member).revision


def write_and_archive(cluster, count):
    """Returns the revision of the last write."""
    wait_until_archived(cluster)  # so that the writes are in segments, and not in the first base
    revision = cluster.load.write(count)
    wait_until_archived(cluster)
    return revision


def write_and_destroy(cluster, count=30):
    write_and_archive(cluster, count)
    cluster.destroy()


def grow_log(member, size_bytes):
    """Deletes long keys that do not exist, so the state does not grow."""
    for _ in range(size_bytes // 10_000):
        member.call("/etcdserverpb.KV/DeleteRange", field(1, b"x" * 10_000))


def await_manifest(cluster):
    """Waits until a manifest promises all writes, and returns its request. One follows the last segment after seconds."""
    wait_until_archived(cluster)

    def find():
        after_s = cluster.proxy.done("put", "segment")[-1].arrived_s
        return next((one for one in cluster.proxy.done("put", "manifest") if one.arrived_s > after_s + 5), None)
    return wait_for("a manifest follows the last segment", find, 180)


def await_checks(member, count=1):
    """Waits for more checks of the archive. The first one comes 10 s after a start or a change of the settings."""
    goal = member.metric("keel_archive_checks_total") + count
    wait_for(f"{count} more checks of the archive", lambda: member.metric("keel_archive_checks_total") >= goal, 120)


def await_rehearsal(cluster):
    """Returns the member that has passed one."""
    return wait_for("a rehearsal passes", lambda: next((one for one in cluster.members if "event=rehearsal_passed" in one.log()), None), 120)


def await_log(member, text):
    """Returns the first line of the member's log that contains the text."""
    return wait_for(f"{member.name} logs {text}", lambda: next((line for line in member.log().splitlines() if text in line), None), 60)


def await_refusal(member):
    """Returns the log of a member that must end by itself."""
    code = wait_for_end(member.process, 60)
    assert code is not None and code > 0, f"{member.name} must refuse to start, but its exit code is {code}"
    return member.log()


def await_more(cluster, count, operation="put", kind="segment"):
    goal = len(cluster.proxy.done(operation, kind)) + count
    wait_for(f"{count} more requests: {operation} {kind}", lambda: len(cluster.proxy.done(operation, kind)) >= goal, 60 + 4 * count)


def files_with_plain_values(directory):
    return [path for path in directory.rglob("*") if path.is_file() and path.name != "start_reserve" and b"plain-" in path.read_bytes()]


def encrypt(cluster):
    """Gives the archive and the data directories a key each. Returns the flag for the first."""
    for name in ("archive", "encryption"):
        path = cluster.directory / f"{name}.key"
        path.touch(0o600)
        path.write_text(secrets.token_hex(32), encoding="ascii")
        cluster.extra.append(f"--{name}-key-file={path}")
    return cluster.extra[-2]
