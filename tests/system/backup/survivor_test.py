"""Loses the majority of real clusters, whose members have their own flags, and brings them back with `keelctl restore`."""

import concurrent.futures
import hashlib
import itertools
import json
import os
import shutil

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster, field
from tests.support.hosts import post, serves, writes
from tests.support.network import command, own_network
from tests.support.tls_cluster import TlsCluster
from tests.system.backup.calls import UNUSED_MEMBER, keelctl, succeeds, wait_until_voters

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])


def keys_of(member, *flags):
    return set(succeeds("get", "--from-key", "", "--keys-only", *flags, member=member).split())


def write_all(member, keys, value="x"):
    for key in keys:
        wait_for("a put", lambda each=key: member.put(each, value))


def fingerprint(directory):
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in directory.rglob("*")
            if path.is_file() and path.name != "start_reserve"}


def replace_from(member, *flags):
    return keelctl("restore", "--replace", f"--name={member.name}", f"--data-dir={member.data_dir}", f"--initial-cluster={member.cluster.initial}",
                   "--initial-cluster-token=test", *flags)


def plan_at(member, *flags):
    return keelctl("restore", "--dry-run", f"--data-dir={member.data_dir}", *flags, member=member)


def continue_from(member, *flags):
    """The others join with empty directories."""
    done = replace_from(member, *flags)
    assert done.returncode == 0, done.stderr
    for other in member.cluster.others(member):
        other.kill()
        shutil.rmtree(other.data_dir)
    member.cluster.start(*flags)
    wait_until_voters(member.cluster)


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
    assert "has a majority" in plan_at(right).stdout
    for member in cluster.running():
        member.kill()
    for member in (deposed, right):
        member.start()
        wait_for("it answers", lambda one=member: one.metric("keel_raft_last_index"))
    assert deposed.metric("keel_raft_last_index", 30) > right.metric("keel_raft_last_index", 30), "its log is longer"
    assert "`keelctl restore --dry-run`" in keelctl("doctor", "--command-timeout=2s", "--watch-for=1ms", member=deposed).stdout
    plan = plan_at(deposed).stdout
    assert f"The best source is {right.name}," in plan and plan.count("does not answer at") == 3
    assert "stop it first" in replace_from(right).stderr
    deposed.kill()
    assert f"the member {right.name} has the newest writes" in replace_from(deposed).stderr
    right.kill()
    continue_from(right)
    assert keys_of(deposed) == acknowledged | {"early"}


@pytest.mark.cluster(starts=False)
def test_an_encrypted_survivor_is_restored_with_all_writes_after_a_kill_under_load(cluster):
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
    def end_of(member):
        source, = json.loads(plan_at(member, f"--encryption-key-file={key}", "-w=json").stdout)["sources"]
        return source["term"], source["index"]
    before = {member: fingerprint(member.data_dir) for member in cluster.others(leader)}
    best = max(before, key=end_of)
    assert "--encryption-key-file" in replace_from(best).stderr
    assert replace_from(best, f"--encryption-key-file={wrong_key}").returncode != 0, "a wrong key is refused"
    assert ({member: fingerprint(member.data_dir) for member in before} == before) == True, "the directories are unchanged"
    continue_from(best, f"--encryption-key-file={key}")
    assert acknowledged - keys_of(leader) == set()


def test_a_damaged_member_is_not_restored_but_can_be_saved(cluster):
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
    assert "no source is intact" in (said := replace_from(damaged).stderr) and "its log is damaged" in said
    assert "first by name" in replace_from(emptied).stderr
    assert f"The best source is {undamaged.name}," in plan_at(undamaged).stdout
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
    assert json.loads(succeeds("restore", "--dry-run", "-w", "json", member=last))["best"] == last.name
    last.kill()
    continue_from(last)
    assert keys_of(last, "--user=root:password") == {"secret"}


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
    assert plan_at(member).returncode == 0
    assert {path.read_bytes() for path in unfinished} == {b"partial"}


@pytest.mark.cluster(nodes=1, make=TlsCluster)
def test_a_member_that_refuses_the_client_may_have_a_majority(cluster):
    member = cluster.members[0]
    succeeds("snapshot", "save", str(cluster.directory / "saved"), member=member)
    said = keelctl("restore", str(cluster.directory / "saved"), "--replace", *UNUSED_MEMBER[1:], f"--data-dir={cluster.directory}/made")
    assert "refuses this client" in said.stderr and not (cluster.directory / "made").exists()


@pytest.mark.usefixtures("root")
@pytest.mark.cluster(nodes=1, starts=False)
def test_a_survivor_that_fills_most_of_its_own_mount_is_restored(cluster):
    member = cluster.members[0]
    with own_network():  # for its namespace of mounts
        member.data_dir.mkdir(exist_ok=True)
        command("mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", str(member.data_dir))
        member.start()
        for number in range(60):
            wait_for("a put", lambda: writes(member, f"k{number}", os.urandom(500_000).hex(), 30))
        member.stop()
        (member.data_dir / "lost+found").write_bytes(bytes(shutil.disk_usage(member.data_dir).free - 30_000_000))
        assert (done := replace_from(member)).returncode == 0, done.stderr
        (member.data_dir / "lost+found").unlink()
        assert list(member.data_dir.glob("before-*/VERSION"))
        member.start()
        wait_for("it serves", lambda: serves(member))
        assert post(member, "/v3/kv/range", {"key": "AA==", "range_end": "AA==", "count_only": True}, 30)["count"] == "60"
        member.kill()
