"""Tests that encryption at rest is a fact about the cluster: no restore, join, copy or reader of its archive puts its data on a disk in plain text."""

import contextlib
import os
import pathlib
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.system.backup.calls import KEELCTL, keelctl, succeeds, wait_until_archived

CARD = "4929173650284817"
REFUSAL = "would store its data in plain text"
pytestmark = pytest.mark.cluster(nodes=1, starts=False, extra=[STEADY_LEADER])


def new_key(cluster, digit):
    path = cluster.directory / f"{digit}.key"
    path.write_text(digit * 64)
    return f"--encryption-key-file={path}"


def files_in(folder):
    """Returns the contents of the files. A program may be deleting them."""
    contents = []
    for parent, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                contents.append(pathlib.Path(parent, name).read_bytes())
    return contents


def has_card(folder):
    return any(CARD.encode() in content for content in files_in(folder))


def is_encrypted(member):
    return " true " in succeeds("settings", "list", member=member).partition("encryption-at-rest")[2].partition("\n")[0]


def start_with_card(cluster, *flags):
    member, = cluster.members
    cluster.start(new_key(cluster, "1"), *flags)
    wait_for("the cluster knows of the key", lambda: is_encrypted(member))
    succeeds("put", "card", CARD, member=member)
    return member


def test_a_restore_needs_some_key_or_the_flag_that_drops_the_encryption(cluster, keeld):
    archive, snapshot, member = cluster.directory / "archive", cluster.directory / "a.keel", cluster.members[0]
    archive.mkdir()
    # The only base is older than the encryption.
    cluster.start(f"--archive={archive}")
    wait_until_archived(cluster)
    member.stop()
    start_with_card(cluster, f"--archive={archive}")
    succeeds("snapshot", "save", snapshot.as_posix(), member=member)
    wait_until_archived(cluster)
    member.stop()
    commands = ("restore", str(archive), "--drill"), ("restore", str(snapshot), "--drill"), ("snapshot", "restore", str(snapshot))
    for number, command in enumerate(commands):
        folder = cluster.directory / f"restored{number}"
        restore = *command, "--name=a", "--initial-cluster=a=http://127.0.0.1:1", f"--data-dir={folder}"
        assert REFUSAL in keelctl(*restore, "--encryption-key-file=").stderr
        assert not folder.exists()
        succeeds(*restore, new_key(cluster, "2"))
        assert files_in(folder) and not has_card(folder)
        succeeds(*restore, f"--data-dir={folder}-plain", "--drop-encryption")
        assert has_card(f"{folder}-plain")
    with Cluster(keeld, nodes=1, extra=[STEADY_LEADER, f"--restore-from={archive}"], starts=False) as restored:
        first, = restored.members
        first.start()
        assert wait_for_end(first.process, 60) not in (None, 0) and REFUSAL in first.log()
        restored.start("--drop-encryption")
        assert first.has("card", CARD) and not is_encrypted(first)


def test_a_member_that_is_added_by_hand_needs_a_key_until_the_setting_is_reset(cluster):
    first, second = start_with_card(cluster), cluster.new_member("second")
    second.join(cluster.add(second, "--learner"))
    assert wait_for_end(second.process, 60) not in (None, 0) and REFUSAL in second.log()
    assert not has_card(second.data_dir)
    succeeds("settings", "reset", "encryption-at-rest", member=first)
    second.start()
    wait_for("the plain member has the data", lambda: has_card(second.data_dir))
    first.stop()
    first.start(new_key(cluster, "1"))
    wait_for("the plain member warns", lambda: "event=not_encrypted" in second.log())


def test_a_reader_of_the_archive_unpacks_nothing_in_plain_text(cluster):
    archive, temporary = cluster.directory / "archive", cluster.directory / "tmp"
    archive.mkdir()
    member = start_with_card(cluster, f"--archive={archive}")
    wait_until_archived(cluster)
    # The archive stays behind, so the command keeps its store while it waits.
    subprocess.run(["cp", "-r", archive, f"{archive}-copy"], check=True)
    succeeds("put", "card", "none", member=member)
    succeeds("put", "card", "gone", member=member)
    succeeds("compaction", "4", member=member)
    temporary.mkdir()
    undo = KEELCTL, f"--endpoints={member.endpoint}", "undo", "card", "--to=3", f"--archive={archive}-copy", "--yes"
    with subprocess.Popen(undo, env={**os.environ, "TMPDIR": str(temporary)}, stdin=subprocess.DEVNULL) as process:
        has_unpacked = False
        while process.poll() is None:
            has_unpacked |= any(files_in(temporary))
            assert not has_card(temporary)
    assert has_unpacked


def test_a_copy_needs_an_encrypted_target_and_leaves_nothing_plain_when_it_is_killed(cluster, keeld):
    source, work = start_with_card(cluster), cluster.directory / "work"
    with Cluster(keeld, nodes=1, extra=[STEADY_LEADER]) as standby:
        target, = standby.members
        migrate = "migrate", f"--from={source.endpoint}", f"--work-dir={work}"
        for flag in ("--dry-run", "--switch"):
            assert "--drop-encryption" in keelctl(*migrate, flag, member=target).stderr
        target.stop()
        standby.start(new_key(cluster, "2"))
        wait_for("the target knows of its key", lambda: is_encrypted(target))
        with subprocess.Popen([KEELCTL, f"--endpoints={target.endpoint}", *migrate], stdout=subprocess.DEVNULL) as process:
            while process.poll() is None and not any(work.glob("*.db")) and not target.metric("keel_standby"):
                assert not has_card(work)
            process.kill()
        assert not has_card(work)
        succeeds(*migrate, "--switch", member=target)
        assert target.has("card", CARD) and not has_card(target.data_dir)


def test_the_temporary_copy_of_a_snapshot_from_a_pipe_is_encrypted(cluster):
    start_with_card(cluster)
    snapshot = cluster.directory / "etcd.db"
    assert cluster.etcdctl("snapshot", "save", str(snapshot)).returncode == 0 and CARD.encode() in snapshot.read_bytes()
    with subprocess.Popen([KEELCTL, "snapshot", "verify", "-"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        process.stdin.write(snapshot.read_bytes())
        process.stdin.flush()

        def find_copy():
            with contextlib.suppress(FileNotFoundError):
                for path in pathlib.Path(f"/proc/{process.pid}/fd").iterdir():
                    if "keelctl-" in os.readlink(path) and path.stat().st_size >= snapshot.stat().st_size:
                        return path.read_bytes()
            return None
        assert CARD.encode() not in wait_for("the copy is written", find_copy)
    assert process.returncode == 0
