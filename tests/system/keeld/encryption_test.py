"""Tests encryption at rest with real keeld processes: no plaintext on disk, restarts, wrong keys and rotation."""

import hashlib
import pathlib
import random
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.settings import program_path

WALDUMP = program_path("waldump")
MARKER = "confidential"
CHOOSE = random.Random(1)


def new_key(cluster, name):
    path = cluster.directory / name
    path.write_text(CHOOSE.randbytes(32).hex() + "\n")
    return path


def write(member, batch):
    """Writes small and large values, and returns them by key."""
    pairs = {f"{MARKER}-key/{batch}/{size}": f"{MARKER}-value" + CHOOSE.randbytes(size).hex() for size in (1, 500, 50_000)}
    for key, value in pairs.items():
        wait_for("a put succeeds", lambda: member.put(key, value))
    return pairs


def files_of(member):
    return sorted(path for path in member.data_dir.rglob("*") if path.is_file())


def files_with(member, text):
    return [str(path.relative_to(member.data_dir)) for path in files_of(member) if text.encode() in path.read_bytes()]


def fingerprint(member):
    return {path: (path.stat().st_mtime_ns, hashlib.md5(path.read_bytes()).digest()) for path in files_of(member)}


def check_refusal(member, message, **flags):
    logged = len(member.log())
    member.start(**flags)
    assert wait_for_end(member.process, 30) not in (None, 0), f"keeld fails with {flags}"
    assert message in member.log()[logged:]


def waldump(member, *options):
    return subprocess.run([WALDUMP, "--records", "--payload-bytes", "100", *options, f"{member.data_dir}/wal/"],
                          capture_output=True, text=True, check=False)


@pytest.mark.cluster(starts=False)
def test_no_file_contains_plaintext_after_restarts_and_kills(cluster):
    key = new_key(cluster, "key")
    pairs = {}
    for batch, end in enumerate(("kill", "stop", "kill")):
        cluster.start(encryption_key_file=key)
        pairs |= write(cluster.members[0], batch)
        for member in cluster.members:
            member.await_values(pairs)
        for member in cluster.members:
            getattr(member, end)()
    for member in cluster.members:
        assert files_with(member, MARKER) == [], "files with plaintext"
        assert files_with(member, key.read_text().strip()) == [], "files with the key"


@pytest.mark.cluster(nodes=1)
def test_a_plain_directory_is_encrypted_at_the_first_start_with_a_key(cluster):
    member = cluster.members[0]
    pairs = write(member, 0)
    member.stop()
    cluster.start()
    pairs |= write(member, 1)
    member.kill()
    assert {path.split("/")[0] for path in files_with(member, MARKER)} == {"kv", "wal"}, "plaintext before"
    secret = new_key(cluster, "key").read_text().strip()
    cluster.start(encryption_key_command=f"echo {secret}")
    member.await_values(pairs)
    member.stop()
    assert files_with(member, MARKER) == [], "files with plaintext"
    assert "event=encrypting_directory" in member.log()
    assert secret not in member.log(), "the log does not contain the key"


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_missing_or_wrong_key_changes_nothing(cluster):
    member, key, other = cluster.members[0], new_key(cluster, "key"), new_key(cluster, "other")
    check_refusal(member, "exit code 3", encryption_key_command="exit 3")
    assert not member.data_dir.exists(), "no directory is created without the key"
    cluster.start(encryption_key_file=key)
    pairs = write(member, 0)
    member.stop()
    before = fingerprint(member)
    check_refusal(member, "is encrypted: give its key with --encryption-key-file")
    check_refusal(member, "is encrypted with another key", encryption_key_file=other)
    check_refusal(member, "is encrypted with another key", encryption_key_file=other, encryption_previous_key_file=other)
    check_refusal(member, "--encryption-key-file: ", encryption_key_file=cluster.directory / "missing")
    check_refusal(member, "exit code 1", encryption_key_command=f"cat {key}; false")
    check_refusal(member, "printed no key", encryption_key_command=f"cat {key} {key}")
    check_refusal(member, "remove one of them", encryption_key_file=key, encryption_key_command=f"cat {key}")
    assert fingerprint(member) == before, "no file has changed"
    assert key.read_text().strip() not in member.log(), "the log does not contain the key"
    cluster.start(encryption_key_file=key)
    member.await_values(pairs)


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_signal_ends_the_wait_for_the_key_command(cluster):
    member, pid_file = cluster.members[0], cluster.directory / "pid"
    member.start(encryption_key_command=f"echo $$ > {pid_file}; exec sleep 100")
    wait_for("the command runs", lambda: pid_file.exists() and pid_file.read_text().strip())
    assert member.stop() == 0, "the exit code"
    assert not pathlib.Path("/proc", pid_file.read_text().strip()).exists(), "the command has ended"


@pytest.mark.cluster(nodes=1, starts=False)
def test_after_a_rotation_only_the_new_key_opens_the_directory(cluster):
    member, old, new = cluster.members[0], new_key(cluster, "old"), new_key(cluster, "new")
    cluster.start(encryption_key_file=old)
    pairs = write(member, 0)
    member.kill()
    cluster.start(encryption_key_file=new, encryption_previous_key_command=f"cat {old}")
    pairs |= write(member, 1)
    member.kill()
    check_refusal(member, "is encrypted with another key", encryption_key_file=old)
    old.unlink()
    cluster.start(encryption_key_file=new, encryption_previous_key_command=f"cat {old}")
    member.await_values(pairs)
    assert member.log().count("event=encryption_key_rotated") == 1, "rotations"


@pytest.mark.cluster(nodes=1, starts=False)
def test_waldump_needs_the_key(cluster):
    member, key = cluster.members[0], new_key(cluster, "key")
    cluster.start(encryption_key_file=key)
    write(member, 0)
    member.stop()
    for options in (["--encryption-key-file", key], ["--encryption-key-command", f"cat {key}"]):
        dump = waldump(member, *options)
        assert dump.returncode == 0, dump.stderr
        assert f"{MARKER}-key/0/1" in dump.stdout
    for options, message in (([], "is encrypted: give the member's key"),
                             (["--encryption-key-file", new_key(cluster, "other")], "another key")):
        dump = waldump(member, *options)
        assert dump.returncode == 3, dump.stdout
        assert message in dump.stderr
