"""Loses the majority of real clusters, and recovers them with the commands that `keelctl survivor` prints."""

import concurrent.futures
import hashlib
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster, field
from tests.system.backup.calls import KEELCTL, keelctl, succeeds

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])


def keys_of(member, *flags):
    return set(succeeds("get", "--from-key", "", "--keys-only", *flags, member=member).split())


def write_all(member, keys, value="x"):
    for key in keys:
        wait_for("a put", lambda each=key: member.put(each, value))


def fingerprint(directory):
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in directory.rglob("*")
            if path.is_file() and path.name != "start_reserve"}


def save_as_printed(cluster, advice):
    """Runs the printed command in an empty directory, and returns the path of the snapshot."""
    folder = cluster.directory / "saved"
    folder.mkdir()
    path = f"{pathlib.Path(KEELCTL).resolve().parent}:{os.environ['PATH']}"
    subprocess.run(["bash", "-c", re.search(r"keelctl snapshot save .*", advice)[0]], cwd=folder, check=True, timeout=120,
                   env=dict(os.environ, PATH=path))
    assert os.listdir(folder) == ["survivor.keel"]
    return folder / "survivor.keel"


def keys_in_snapshot(program, path, *flags):
    with Cluster(program, nodes=1, starts=False) as restored:
        member = restored.members[0]
        succeeds("snapshot", "restore", str(path), f"--name={member.name}", f"--data-dir={member.data_dir}",
                 f"--initial-cluster={restored.initial}", "--initial-cluster-token=test")
        restored.start()
        return keys_of(member, *flags)


def depose_the_leader(cluster):
    """Returns the old leader, which is stopped, and whose log ends with many writes that have failed."""
    leader = cluster.leader()
    before = leader.metric("keel_raft_last_index", 30)
    with cluster.open_channel(leader.endpoint) as channel:
        put = channel.unary_unary("/etcdserverpb.KV/Put")
        put(field(1, b"early"), timeout=30)
        for member in cluster.others(leader):
            member.process.kill()  # without waiting, because the leader will soon step down
        calls = [put.future(field(1, b"failed/%d" % number), timeout=30) for number in range(50)]
        wait_for("the writes are in the log", lambda: (leader.metric("keel_raft_last_index") or 0) > before + 25)
        for member in cluster.members:
            member.kill()
        assert all(call.exception() for call in calls), "all these writes fail"
    return leader


# The long timeout keeps the old leader in office until it has appended the writes.
@pytest.mark.cluster(nodes=5)
def test_the_longer_log_of_a_deposed_leader_is_not_chosen(cluster):
    deposed = depose_the_leader(cluster)
    for member in cluster.others(deposed):
        member.start()
    right = cluster.leader()
    acknowledged = {f"acknowledged/{number}" for number in range(10)}
    write_all(right, acknowledged)
    assert "has a majority" in keelctl("survivor", member=right).stderr
    for member in cluster.running():
        member.kill()
    for member in (deposed, right):
        member.start()
        wait_for("it answers", lambda one=member: one.metric("keel_raft_last_index"))
    assert deposed.metric("keel_raft_last_index", 30) > right.metric("keel_raft_last_index", 30), "its log is longer"
    assert "`keelctl survivor`" in keelctl("doctor", "--command-timeout=2s", "--watch-for=1ms", member=deposed).stdout
    advice = succeeds("survivor", member=deposed)
    assert f"Recover from {right.name}." in advice
    lost = sorted(member.name for member in cluster.members if member not in (deposed, right))
    assert f"Not compared: {', '.join(lost)}." in advice
    assert "stop it first" in keelctl("survivor", str(right.data_dir)).stderr
    reports = []
    for member in (deposed, right):
        member.kill()
        reports.append(cluster.directory / f"{member.name}.report")
        reports[-1].write_text(succeeds("survivor", "--report", str(member.data_dir)))
    for sources in ([deposed.data_dir, right.data_dir], reports, [right.data_dir, reports[0]]):
        assert succeeds("survivor", *map(str, sources)) == advice
    assert keys_in_snapshot(cluster.program, save_as_printed(cluster, advice)) == acknowledged | {"early"}
    right.start("--force-new-cluster")
    cluster.wait_healthy([right])
    assert keys_of(right) == acknowledged | {"early"}
    right.kill()
    assert "different clusters" in keelctl("survivor", str(right.data_dir), str(deposed.data_dir)).stderr


@pytest.mark.cluster(starts=False)
def test_an_encrypted_survivor_is_saved_with_all_writes_after_a_kill_under_load(cluster):
    key, wrong_key = cluster.directory / "the key", cluster.directory / "wrong key"
    key.write_text("ab" * 32)
    wrong_key.write_text("cd" * 32)
    cluster.start(f"--encryption-key-file={key}")
    leader = cluster.leader()
    acknowledged = set()

    def write(writer):
        for number in itertools.count():
            if leader.put(f"{writer}/{number}", "x" * (10, 20_000)[number % 2], 30):
                acknowledged.add(f"{writer}/{number}")
            elif not leader.is_running():
                return
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        try:
            pool.map(write, range(8))
            wait_for("the store has synced some writes", lambda: len(acknowledged) > 300, 120)
        finally:
            for member in cluster.members:
                member.kill()
    # Each acknowledged write is on two of the three disks.
    left = [str(member.data_dir) for member in cluster.others(leader)]
    before = [fingerprint(pathlib.Path(each)) for each in left]
    assert "--encryption-key-file" in keelctl("survivor", *left).stderr
    assert keelctl("survivor", *left, f"--encryption-key-file={wrong_key}").returncode != 0, "a wrong key is refused"
    snapshot = save_as_printed(cluster, succeeds("survivor", *left, f"--encryption-key-file={key}"))
    assert ([fingerprint(pathlib.Path(each)) for each in left] == before) == True, "the directories are unchanged"
    assert acknowledged - keys_in_snapshot(cluster.program, snapshot) == set()


def test_damaged_members_are_passed_over_with_a_warning(cluster):
    undamaged, damaged, emptied = cluster.members
    write_all(undamaged, ["first"])
    undamaged.stop()
    write_all(damaged, ["second"])
    write_all(damaged, ["third"], "the value to damage")
    write_all(damaged, [f"later/{number}" for number in range(5)])
    for member in (damaged, emptied):
        member.kill()
    shutil.rmtree(emptied.data_dir)
    emptied.data_dir.mkdir()
    for path in (damaged.data_dir / "wal").iterdir():
        if (at := path.read_bytes().find(b"the value to damage")) >= 0:
            with open(path, "r+b") as file:
                file.seek(at)
                file.write(b"T")
    shutil.rmtree(damaged.data_dir / "kv")
    advice = succeeds("survivor", *(str(member.data_dir) for member in cluster.members))
    assert f"Recover from {undamaged.name}." in advice
    assert f"{damaged.name} cannot be used, because its log is damaged" in advice
    assert "acknowledged writes may be lost" in advice
    assert "not a data directory" in advice
    assert "found only 1 of 3 members undamaged" in advice
    assert "no member is undamaged" in keelctl("survivor", str(damaged.data_dir)).stderr
    save = ("snapshot", "save", str(cluster.directory / "rest.keel"), f"--data-dir={damaged.data_dir}")
    assert "--accept-damage" in keelctl(*save).stderr
    succeeds(*save, "--accept-damage")
    assert keys_in_snapshot(cluster.program, save[2]) == {"first", "second"}


def test_a_survivor_is_chosen_although_nobody_can_log_in(cluster):
    last = cluster.leader()
    write_all(last, ["secret"])
    for words in ("user add root:password", "user grant-role root root", "auth enable"):
        succeeds(*words.split(), member=last)
    for member in cluster.others(last):
        member.kill()
    assert json.loads(succeeds("survivor", "-w", "json", member=last))["survivor"] == last.name
    last.kill()
    snapshot = save_as_printed(cluster, succeeds("survivor", str(last.data_dir)))
    assert keys_in_snapshot(cluster.program, snapshot, "--user=root:password") == {"secret"}


@pytest.mark.cluster(nodes=1)
def test_an_sstable_that_a_crash_has_left_unfinished_is_not_overwritten(cluster):
    member = cluster.members[0]
    write_all(member, ["key"])
    member.kill()
    store = next((member.data_dir / "kv").glob("store-*"))
    newest = max(int(path.stem) for path in store.glob("*.log"))
    unfinished = [store / f"{newest + step:06}.ldb" for step in range(1, 5)]
    unfinished = [path for path in unfinished if not path.exists()]
    for path in unfinished:
        path.write_bytes(b"partial")
    succeeds("survivor", str(member.data_dir))
    assert {path.read_bytes() for path in unfinished} == {b"partial"}
