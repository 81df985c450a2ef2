"""Saves snapshots of a cluster under load, and restores the cluster after the loss of all data directories."""

import fcntl
import json
import os
import pathlib
import shutil
import subprocess
import threading

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_CLIENT, STEADY_LEADER
from tests.system.backup.calls import KEELCTL, keelctl, succeeds

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])


def contents(member):
    """Returns all fields of all current keys."""
    answer = json.loads(succeeds("get", "--from-key", "", "-w", "json", member=member))
    return [tuple(sorted(kv.items())) for kv in answer.get("kvs", [])]


def hash_of(member, revision=0):
    answer = json.loads(succeeds("endpoint", "hashkv", f"--rev={revision}", "-w", "json", member=member))
    return answer[0]["HashKV"]["hash"]


def revision_of(member):
    return json.loads(succeeds("endpoint", "status", "-w", "json", member=member))[0]["Status"]["header"]["revision"]


class Load:
    """Puts one key after another without a pause, and records the acknowledged ones."""

    def __init__(self, member):
        self.member = member
        self.acknowledged = []
        self.stopped = False
        self.thread = threading.Thread(target=self.run)

    def run(self):
        number = 0
        while not self.stopped:
            key = f"load{number % 300}"
            if self.member.put(key, f"value{number}"):
                self.acknowledged.append((key, f"value{number}"))
            number += 1

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopped = True
        self.thread.join()


def fill(cluster):
    for first in range(0, 200, 50):
        puts = "".join(f"put k{number % 50} v{number}\n" for number in range(first, first + 50))
        done = cluster.run_client(KEELCTL, *PATIENT_CLIENT, "txn", stdin=f"\n{puts}\n\n")
        assert done.returncode == 0, done.stderr
    lease = succeeds("lease", "grant", "600", member=cluster.members[0]).split()[1]
    succeeds("put", f"--lease={lease}", "leased", "x", member=cluster.members[0])
    succeeds("del", "k7", member=cluster.members[0])


def restore(cluster, path, token, *more):
    for member in cluster.members:
        text = succeeds("snapshot", "restore", path, f"--name={member.name}", f"--data-dir={member.data_dir}",
                        f"--initial-cluster={cluster.initial}", f"--initial-cluster-token={token}", *more)
        assert "new cluster" in text, text


def lose_everything(cluster):
    for member in cluster.members:
        member.kill()
        shutil.rmtree(member.data_dir)


def test_snapshots_are_saved_under_load(cluster):
    """Saves a snapshot from each member during puts. It must contain all earlier writes."""
    with Load(cluster.members[0]) as load:
        for member in cluster.members:
            wait_for("some puts", lambda: len(load.acknowledged) > 20, 60)
            path = os.path.join(cluster.directory, f"{member.name}.keel")
            succeeds("get", "load0", member=member)  # a linearizable read, after which the member has caught up
            before = revision_of(member)
            succeeds("snapshot", "save", "--rate=50MB", path, member=member)
            text = succeeds("snapshot", "verify", path)
            assert "complete and consistent" in text, text
            status = json.loads(succeeds("snapshot", "status", path, "-w", "json"))
            assert status["revision"] >= before, f"{status} is older than revision {before}"
            load.acknowledged.clear()


def test_a_cluster_returns_after_the_loss_of_all_data(cluster):
    """Deletes all three data directories and restores them. The keys must be the same."""
    fill(cluster)
    one = cluster.members[1]
    path = os.path.join(cluster.directory, "saved.keel")
    succeeds("get", "k1", member=one)
    succeeds("snapshot", "save", path, member=one)
    before_loss, hashed, revision = contents(one), hash_of(one), revision_of(one)
    lose_everything(cluster)

    restore(cluster, path, "second")
    again = keelctl("snapshot", "restore", path, f"--name={one.name}", f"--data-dir={one.data_dir}",
                    f"--initial-cluster={cluster.initial}")
    assert again.returncode == 1 and "not empty" in again.stderr, again.stderr
    cluster.start(initial_cluster_token="second")
    for member in cluster.members:
        assert contents(member) == before_loss, f"the keys of {member.name} differ from those before the loss"
    assert len({hash_of(member) for member in cluster.members}) == 1, "the hashes of the members differ"
    assert revision_of(one) >= revision + 10**9, "the new revisions must be higher than all old ones"
    old = keelctl("get", "k1", f"--rev={revision}", member=one)
    assert "compacted" in old.stderr, f"a read at an old revision must fail: {old.stderr}"
    watch = keelctl("watch", "k1", f"--rev={revision}", member=one)
    assert "compacted" in watch.stderr, f"a watch from an old revision must fail: {watch.stderr}"
    assert one.put("after", "restore"), "the restored cluster must accept writes"

    # Without a bump of the revision, the restored state has the same hash.
    lose_everything(cluster)
    restore(cluster, path, "third", "--bump-revision=0", "--mark-compacted=false")
    cluster.start(initial_cluster_token="third")
    assert {hash_of(member, revision) for member in cluster.members} == {hashed}, "the hash has changed"


def test_a_member_joins_a_restored_cluster(cluster):
    """Adds a member to a restored cluster. It must get the restored data."""
    fill(cluster)
    path = os.path.join(cluster.directory, "saved.keel")
    succeeds("snapshot", "save", path, member=cluster.members[0])  # it has applied the last write
    before_loss = contents(cluster.members[0])
    lose_everything(cluster)
    restore(cluster, path, "second")
    cluster.start(initial_cluster_token="second")
    late = cluster.new_member("late")
    cluster.add(late)
    late.start(initial_cluster_state="existing", initial_cluster_token="second")

    def answers():
        # A learner refuses reads, so the first reply comes from a voter.
        result = keelctl("get", "--from-key", "", "-w", "json", member=late)
        return result.returncode == 0 and result
    got = json.loads(wait_for("the new member serves a read", answers).stdout)
    assert [tuple(sorted(kv.items())) for kv in got.get("kvs", [])] == before_loss, "the keys of the new member differ"


@pytest.mark.cluster(nodes=1)
def test_a_snapshot_needs_its_key_and_every_byte(cluster):
    """Encrypts a snapshot. A restore without the key, with another one, or of a damaged or replaced file fails."""
    fill(cluster)
    one = cluster.members[0]
    key, other = (os.path.join(cluster.directory, name) for name in ("key", "other"))
    pathlib.Path(key).write_text("ab" * 32 + "\n", encoding="ascii")
    pathlib.Path(other).write_text("cd" * 32 + "\n", encoding="ascii")
    path = os.path.join(cluster.directory, "saved.keel")
    succeeds("snapshot", "save", path, f"--key-file={key}", member=one)
    succeeds("snapshot", "verify", path, f"--key-file={key}")
    flags = [f"--name={one.name}", f"--data-dir={cluster.directory}/made", f"--initial-cluster={cluster.initial}"]

    def refused(why, *more):
        for command in (["verify", path], ["restore", path, *flags]):
            result = keelctl("snapshot", *command, *more)
            assert result.returncode != 0 and why in result.stderr, f"{why}: {result.stderr}"
        assert not os.path.exists(f"{cluster.directory}/made"), "a refused restore must create nothing"

    refused("is encrypted")
    refused("another key", f"--key-file={other}")
    whole = pathlib.Path(path).read_bytes()
    for at in range(0, len(whole), max(1, len(whole) // 8)):
        damaged = bytearray(whole)
        damaged[at] ^= 1 << at % 8
        pathlib.Path(path).write_bytes(damaged)
        refused("saved.keel", f"--key-file={key}")
    pathlib.Path(path).write_bytes(whole[:-1])
    refused("cut off", f"--key-file={key}")
    assert cluster.etcdctl("snapshot", "save", path).returncode == 0, "etcdctl replaces the file"
    refused("not encrypted", f"--key-file={key}")
    os.truncate(path, os.path.getsize(path) - 32)
    refused("no checksum")


@pytest.mark.cluster(nodes=1)
def test_a_member_does_not_call_a_snapshot_in_the_format_of_etcd_damaged(cluster):
    member, = cluster.members
    path = cluster.directory / "etcd.db"
    assert cluster.etcdctl("snapshot", "save", str(path)).returncode == 0
    member.stop()
    member.start(data_dir=cluster.directory / "restored", restore_from=path)
    assert member.process.wait(300) != 0
    assert "restore it with `keelctl snapshot restore`" in member.log().splitlines()[-1]


@pytest.mark.cluster(nodes=1)
def test_keys_are_exported_and_imported(cluster):
    """Exports and imports keys as JSON lines, and resumes both after an interruption."""
    fill(cluster)
    one = cluster.members[0]
    path = os.path.join(cluster.directory, "keys.jsonl")
    part, progress = pathlib.Path(path + ".part"), pathlib.Path(path + ".imported")
    succeeds("export", f"--output={path}", member=one)
    lines = pathlib.Path(path).read_text(encoding="utf-8").splitlines(keepends=True)
    assert len(lines) == len(contents(one)) + 2, "want one line for each key, a header and an end"

    with open(part, "w", encoding="utf-8") as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        second = keelctl("export", f"--output={path}", member=one)
        assert second.returncode != 0 and "another export" in second.stderr, f"a second export must fail: {second.stderr}"

    # Simulate an export that was killed inside a line. Since then one key has changed and one is new.
    part.write_text("".join(lines[:20]) + lines[20][:9], encoding="utf-8")
    assert one.put("k1", "later") and one.put("zzz", "later"), "the puts after the export failed"
    resumed = keelctl("export", f"--output={path}", member=one)
    assert resumed.returncode == 0 and "continuing after 19 keys" in resumed.stderr, resumed.stderr
    assert pathlib.Path(path).read_text(encoding="utf-8") == "".join(lines), "the revision must stay the same"
    assert not part.exists(), "the .part file must be deleted"
    assert keelctl("export", "k1", member=one).stdout.count('"key"') == 11, "want the 11 keys with the prefix"

    succeeds("del", "--from-key", "", member=one)
    progress.write_text("40 lines, checksum 1, cluster 2\n", encoding="ascii")
    whole = keelctl("import", path, member=one)
    assert whole.returncode == 0 and "starting with the first line" in whole.stderr, whole.stderr
    assert len(contents(one)) == len(lines) - 2, "the progress of another import must be ignored"
    assert not progress.exists(), "the progress file must be deleted"
    succeeds("del", "--from-key", "", member=one)
    assert one.put("leased", "kept"), "the put before the import failed"
    succeeds("import", "--only-new", path, member=one)
    assert len(contents(one)) == len(lines) - 2, "some keys were not imported"
    assert one.has("leased", "kept") and one.has("k1", "v151"), "--only-new must not change existing keys"
    pathlib.Path(path).write_text("".join(lines[:-1]), encoding="utf-8")
    cut = keelctl("import", path, member=one)
    assert cut.returncode == 1 and "is incomplete" in cut.stderr, cut.stderr


def write_export(path, sample, count):
    """Writes an export of `count` keys, with the header and the end of `sample`."""
    header, end = json.loads(sample[0]), json.loads(sample[-1])
    header["keys"] = end["keys"] = count
    with open(path, "w", encoding="utf-8") as file:
        file.write(json.dumps(header) + "\n")
        for number in range(count):
            file.write(json.dumps({"key": f"many{number:06}", "value": f"value {number}"}) + "\n")
        file.write(json.dumps(end) + "\n")


def test_an_import_continues_after_a_member_dies(cluster, start_proxy):
    """Kills the member through which keys are imported. The import continues with the others and puts each key once."""
    first = cluster.leader()
    path = os.path.join(cluster.directory, "many.jsonl")
    count = 6000
    sample = succeeds("export", member=first).splitlines()
    write_export(path, sample, count)
    others = cluster.others(first)
    is_killed, sizes = threading.Event(), []

    def hold_the_rest(data):
        """Keeps the import from ending before the kill."""
        sizes.append(len(data))
        if sum(sizes) > 10 * count:
            is_killed.wait()

    proxy = start_proxy(first.endpoint, hold_the_rest)
    command = cluster.client_command(KEELCTL, *PATIENT_CLIENT, "import", path, endpoints=[proxy, *others])
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True) as run:
        try:
            wait_for("the import has begun", lambda: others[0].has("many000000", "value 0"), pause_s=0)
            assert sizes and run.poll() is None, "the import runs through the member"
            proxy.stop_listening()
            first.kill()
        finally:
            is_killed.set()
        _, errors = run.communicate(timeout=120)
    assert run.returncode == 0, errors
    kvs = json.loads(succeeds("get", "--prefix", "many", "-w", "json", member=others[0]))["kvs"]
    assert len(kvs) == count, f"want {count} keys, have {len(kvs)}"
    assert all(kv["version"] == 1 for kv in kvs), "a key was put more than once"
    assert not pathlib.Path(path + ".imported").exists(), "the progress file must be deleted"
