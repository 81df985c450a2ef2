"""The parts that make_samples.py and frozen_test.py share: how to reach a sample's member, and how to describe
its contents."""

import base64
import hashlib
import json
import pathlib
import subprocess
import tempfile

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CALL_TIMEOUT_S, CHEAP_PASSWORDS, PATIENT_CLIENT, field
from tests.support.settings import program_path

FOLDER = pathlib.Path(__file__).resolve().parent
KINDS = ("plain", "encrypted")
# The passwords and keys of the samples protect nothing.
PASSWORD = "sample"
# A compaction or a rehearsal would change the sample while it is described.
FLAGS = (CHEAP_PASSWORDS, "--auto-compaction-retention=0", "--archive-rehearsal-interval=0")
# The data contain this address, so it must lead to the archive wherever a sample is unpacked.
ARCHIVE_ADDRESS = "/proc/self/cwd/archive"


def fields_of(message):
    """Decodes the numbers and strings of a Protobuf message, by field number."""
    fields, at = {}, 0

    def varint():
        nonlocal at
        size = next(count for count, byte in enumerate(message[at:], 1) if byte < 128)
        at += size
        return sum((byte & 127) << 7 * place for place, byte in enumerate(message[at - size : at]))

    while at < len(message):
        tag, value = varint(), varint()
        if tag & 7 == 2:
            value, at = message[at : at + value], at + value
        fields[tag >> 3] = value
    return fields


def printed_bytes():
    return subprocess.check_output([program_path("format-bytes")], text=True).splitlines()


class Sample:
    """A cluster of one member, with the files of a sample in `folder`."""

    def __init__(self, cluster, kind):
        self.cluster = cluster
        self.member = cluster.members[0]
        self.folder = cluster.directory / kind
        self.member.data_dir = self.folder / "data"
        self.member.runner = ["env", f"--chdir={self.folder}"]
        self.snapshot = self.folder / "snapshot.keel"
        self.archive = self.folder / "archive"
        self.is_encrypted = kind == "encrypted"
        self.key_flags = [f"--key-file={self.folder / 'backup.key'}"] if self.is_encrypted else []
        self.user = f"root:{PASSWORD}"

    def start(self, archives=False, **flags):
        if self.is_encrypted:
            flags.setdefault("encryption_key_file", self.folder / "data.key")
        if archives:
            flags.update(archive=ARCHIVE_ADDRESS, archive_key_file=self.folder / "backup.key" if self.is_encrypted else None)
        self.member.start(*FLAGS, **flags)
        wait_for("the member is healthy", lambda: not self.member.is_running() or self.member.is_healthy(), 60)
        assert self.member.is_running(), self.member.log()[-400:]

    def run(self, *arguments, user=None, stdin=None):
        login = [f"--user={user or self.user}"] if user or self.user else []
        keelctl = program_path("keelctl")
        return self.cluster.run_client(keelctl, *PATIENT_CLIENT, *login, *map(str, arguments), endpoints=[self.member],
                                       stdin=stdin, timeout_s=120)

    def keelctl(self, *arguments, **options):
        result = self.run(*arguments, **options)
        assert result.returncode == 0, (arguments, result.stderr)
        return result.stdout

    def json(self, *arguments):
        return json.loads(self.keelctl(*arguments, "-w", "json"))

    def revision(self):
        return self.json("get", "none")["header"]["revision"]

    def await_archive(self):
        # The log may end with a note about the archive, which is archived only with the next write.
        index = self.member.last_index()
        self.keelctl("del", "none")
        wait_for("the archive has all writes",
                 lambda: self.json("archive", "status", self.archive, *self.key_flags)["lastIndex"] > index)

    def restore(self, *command):
        """Replaces the member's directory by a restored one, and starts the member. Returns the output of the command."""
        self.member.data_dir = pathlib.Path(tempfile.mkdtemp(dir=self.cluster.directory)) / "restored"
        at_rest = [f"--encryption-key-file={self.folder / 'data.key'}"] if self.is_encrypted else []
        output = self.keelctl(*command, *self.key_flags, *at_rest, f"--name={self.member.name}", f"--data-dir={self.member.data_dir}",
                              f"--initial-cluster={self.cluster.initial}", "--initial-cluster-token=test")
        self.start()
        return output

    def call(self, path, request, metadata=()):
        login = field(1, b"root") + field(2, PASSWORD.encode())
        token = fields_of(self.member.call("/etcdserverpb.Auth/Authenticate", login))[2].decode()
        with self.cluster.open_channel(self.member.endpoint) as channel:
            return fields_of(channel.unary_unary(path)(request, timeout=CALL_TIMEOUT_S, metadata=[("token", token), *metadata]))

    def put_in_session(self, session):
        """Sends the first write of the session, and returns the previous value in its reply."""
        wants_previous = bytes([4 << 3, 1])
        reply = self.call("/etcdserverpb.KV/Put", field(1, b"once") + field(2, b"after") + wants_previous,
                          [("keel-session", str(session)), ("keel-sequence", "1"), ("keel-nonce", "7")])
        return fields_of(reply[2])[5].decode()

    def keys(self, revision=0):
        """Returns all keys with their fields. A long or binary value is replaced by its SHA-256."""
        keys = {}
        for record in self.json("get", "", "--prefix", f"--rev={revision}")["kvs"]:
            value = base64.b64decode(record.get("value", ""))
            is_readable = len(value) < 200 and value.isascii()
            record["value"] = value.decode() if is_readable else "sha256 " + hashlib.sha256(value).hexdigest()
            keys[base64.b64decode(record.pop("key")).decode("latin-1")] = record
        return keys

    def describe(self, old_revision, hashed_revision=0):
        """Returns everything that a backup holds too."""
        hashed = self.json("endpoint", "hashkv", f"--rev={hashed_revision}")[0]["HashKV"]
        leases = {}
        for lease in self.keelctl("lease", "list").split()[3:]:
            found = self.json("lease", "timetolive", lease, "--keys")
            leases[lease] = [found["granted-ttl"], sorted(found["keys"] or [])]
        return {
            "revision": self.revision(),
            "hash": hashed["hash"],
            "compacted": hashed["compact_revision"],
            "keys": sorted(self.keys().items()),
            "old keys": sorted(self.keys(old_revision).items()),
            "leases": sorted(leases.items()),
            "users": [[user, self.json("user", "get", user).get("roles")] for user in self.json("user", "list")["users"]],
            "roles": [[role, self.json("role", "get", role).get("perm")] for role in self.json("role", "list")["roles"]],
            "kept prefixes": self.json("history", "keep"),
            "kept history": [json.loads(line) for line in self.keelctl("history", "config/", "-w", "json").splitlines()],
        }

    def describe_members(self):
        listed = self.json("member", "list")
        return {"cluster": listed["header"]["cluster_id"],
                "members": sorted([member["ID"], member.get("isLearner", False)] for member in listed["members"])}
