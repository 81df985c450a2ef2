"""keeld takes over the data directory of a real etcd, or refuses and changes nothing.

tests/system/current runs these tests again with etcd 3.5, 3.6 and 3.7."""

import fcntl
import hashlib
import itertools
import json
import os
import shutil
import signal
import subprocess
import urllib.request

import pytest
from etcd3 import etcdrpc as pb
from etcd3.etcdrpc import auth_pb2

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_ENVIRONMENT
from tests.support.settings import program_path
from tests.system.migration.clusters import COMMAND_S, ETCD, ETCDUTL, KEELCTL, make_cluster, restore, run, save
from tests.system.migration.contents import AS_ROOT, Client, Writer, add_users, check_logins, failure_of, fill, put_op, same

KEELD = program_path("keeld")
# With this flag, etcd soon writes a Raft snapshot, which then has its members and its v2 keys.
SNAPSHOTS = "--snapshot-count=5"
NAMES_OF_STEPS = ("", "keel-takeover", "proxy", "old-etcd", "member", "kv", "vote", "VERSION")


@pytest.fixture
def etcd():
    with make_cluster(ETCD, nodes=1, starts=False) as cluster:
        yield cluster


def swap(cluster):
    """Makes the cluster start keeld under the name etcd, with the same flags. Returns its first member."""
    link = cluster.directory / "bin/etcd"
    if not link.exists():
        link.parent.mkdir()
        link.symlink_to(KEELD)
    cluster.program = str(link)
    return cluster.members[0]


def hash_files(directory):
    return {path: path.is_file() and hashlib.sha256(path.read_bytes()).digest() for path in directory.rglob("*")}


def starts(member, *flags, **changed):
    """Returns whether the member serves, or has ended."""
    member.start(*flags, **changed)
    wait_for("the member serves or ends", lambda: not member.is_running() or member.is_healthy(), 120)
    return member.is_running()


def refusal(member, *flags, **changed):
    """Starts the member, which must fail and change no file. Returns what it has logged."""
    files, before = hash_files(member.data_dir), len(member.log())
    assert not starts(member, *flags, **changed) and member.process.returncode > 0
    assert hash_files(member.data_dir) == files
    return member.log()[before:]


def doctor(member, *flags):
    done = subprocess.run([KEELCTL, f"--endpoints={member.endpoint}", *flags, "doctor", "-w=json"], env=PATIENT_ENVIRONMENT,
                          capture_output=True, text=True, timeout=COMMAND_S, check=False)
    return {each["name"]: each for each in json.loads(done.stdout)}


def put_some(member):
    for number in range(12):
        Client(member).put(b"key%d" % number, b"value")


def test_the_swap_keeps_everything_and_etcd_cannot_return_to_old_data(etcd):
    member, database = etcd.members[0], etcd.members[0].data_dir / "member/snap/db"
    etcd.start()
    compacted = fill(Client(member), 500)
    save(etcd, member.data_dir / "backup.db")
    member.stop()
    old = shutil.copy(database, etcd.directory / "old.db")
    etcd.start()
    with Writer(member, 500) as writer:
        writer.wait_for_writes()
    wanted = Client(member).contents(compacted)
    member.kill()
    shutil.copy(old, database)  # as if etcd had crashed before it wrote anything to it
    files = hash_files(member.data_dir / "member")

    etcd.program = KEELD
    assert "keeld --take-over" in refusal(member)
    swap(etcd)
    # etcd ignores these flags after its first start, so they may be out of date.
    assert starts(member, initial_cluster="gone=http://127.0.0.1:1", initial_cluster_state="existing")
    same(Client(member).contents(compacted), wanted)
    check_logins(member)
    assert "etcd has had a key of 22000 bytes" in member.log()
    assert sorted(filter(None, hash_files(member.data_dir / "old-etcd/member").values())) == sorted(filter(None, files.values()))
    assert f"{member.data_dir}/old-etcd" in json.dumps(doctor(member, AS_ROOT)["old-etcd-files"])
    Client(member).put(b"on Keel", b"kept")
    wanted = Client(member).contents(compacted)
    member.kill()

    etcd.program = ETCD
    refusal(member)
    refusal(member, data_dir=member.data_dir / "old-etcd")
    assert "lacks all later writes" in refusal(swap(etcd), data_dir=member.data_dir / "old-etcd")
    assert starts(member)
    same(Client(member).contents(compacted), wanted)
    shutil.rmtree(member.data_dir / "old-etcd")
    assert "old-etcd-files" not in doctor(member, AS_ROOT)
    member.stop()

    # The user deletes the file about which etcd complains.
    (member.data_dir / "member").unlink()
    etcd.program = ETCD
    refusal(member)
    assert "--accept-damage" in refusal(swap(etcd))
    run(KEELCTL, "snapshot", "save", etcd.directory / "rescued", "--accept-damage", "--data-dir", member.data_dir)
    member.data_dir = etcd.directory / "new"
    restore(KEELCTL, etcd.directory / "rescued", etcd)
    assert Client(member).keys() == wanted["keys"]


@pytest.mark.parametrize("call", ["rename", "fsync"])
def test_after_a_kill_at_any_step_each_program_has_all_writes_or_refuses(etcd, call):
    """etcd writes once more whenever it can start, so that a copy from before the kill is out of date."""
    member, original = etcd.members[0], etcd.directory / "original"
    etcd.start()
    put_some(member)
    before = Client(member).keys()
    member.kill()
    member.data_dir.rename(original)
    outcomes = []
    for count in itertools.count(1):
        shutil.rmtree(member.data_dir, ignore_errors=True)
        run("cp", "--archive", "--sparse=always", original, member.data_dir)
        logged = len(swap(etcd).log())
        member.runner = ["strace", "--daemonize", "--output=/dev/null", f"--inject=/^{call}:signal=KILL:when={count}",
                         *(f"--trace-path={member.data_dir / name}" for name in NAMES_OF_STEPS)]
        if starts(member) or "event=takeover_done" in member.log()[logged:]:
            break
        assert member.process.returncode == -signal.SIGKILL
        etcd.program, member.runner, wanted = ETCD, [], before
        outcomes.append(starts(member))
        if outcomes[-1]:
            assert Client(member).keys() == before
            Client(member).put(b"after the kill")
            wanted = Client(member).keys()
            member.kill()
        swap(etcd)
        assert starts(member) and Client(member).keys() == wanted
        assert "keel-takeover" not in os.listdir(member.data_dir)
        member.kill()
    assert False in outcomes


def test_a_directory_that_etcd_uses_or_that_lacks_its_log_is_refused(etcd):
    member = etcd.members[0]
    etcd.start()
    put_some(member)
    other = etcd.new_member("other")
    swap(etcd)
    assert not starts(other, data_dir=member.data_dir) and "etcd is running there" in other.log()
    assert os.listdir(member.data_dir) == ["member"] and member.put("still", "works")
    member.stop()
    # While etcd defragments its database, it holds only the lock of its log.
    log = max((member.data_dir / "member/wal").glob("*.wal"))
    with open(log, "r+b") as locked:
        fcntl.lockf(locked, fcntl.LOCK_EX)
        assert not starts(member) and "etcd is running on" in member.log()
    check = [KEELD, "--check", "--take-over", f"--data-dir={member.data_dir}", f"--listen-client-urls={member.client_url}",
             f"--listen-peer-urls={member.peer_url}"]
    assert "can start" in run(*check) and os.listdir(member.data_dir) == ["member"]
    log.write_bytes(log.read_bytes().replace(b"key3", b"kex3"))
    assert f"{log.name} is damaged" in refusal(member) and "is damaged" in run(*check, succeeds=False)
    shutil.rmtree(log.parent)
    assert "--wal-dir" in refusal(member)


@pytest.mark.parametrize("flags", [(), (SNAPSHOTS,)])
def test_only_a_member_that_is_alone_is_taken_over(etcd, flags):
    """The flags name one member all the time."""
    member = etcd.members[0]
    etcd.start(*flags)
    added = wait_for("a learner is added", lambda: etcd.etcdctl("member", "add", "b", "--learner", "--peer-urls=http://127.0.0.1:1").stdout)
    put_some(member)
    member.kill()
    swap(etcd)
    assert "keelctl migrate" in refusal(member)
    etcd.program = ETCD
    etcd.start(*flags)
    wait_for("it is removed", lambda: etcd.etcdctl("member", "remove", added.split()[1]).returncode == 0)
    member.kill()
    assert starts(swap(etcd)) and member.has("key1", "value")


def test_a_member_that_etcd_has_restored_from_a_larger_cluster_is_alone(etcd):
    with make_cluster(ETCD, nodes=2) as larger:
        put_some(larger.members[0])
        restore(ETCDUTL, save(larger, etcd.directory / "backup.db"), etcd)
    Client(etcd.members[0]).put(b"later", b"too")
    etcd.members[0].kill()
    member = swap(etcd)
    assert starts(member) and member.has("key1", "value") and member.has("later", "too")


@pytest.mark.parametrize("flags", [(), (SNAPSHOTS,)])
def test_keys_of_the_v2_api_are_not_left_behind(etcd, flags):
    member = etcd.members[0]

    def send(method, path):
        request = urllib.request.Request(f"{member.client_url}/v2/keys{path}", b"value=1", method=method)
        urllib.request.urlopen(request, timeout=COMMAND_S).close()

    etcd.start("--enable-v2", *flags)
    for method, path in (("PUT", "/service/config"), ("POST", "/queue"), ("PUT", "/single")):
        send(method, path)
    put_some(member)
    member.stop()
    assert "3 keys of the v2 API" in refusal(swap(etcd))
    restored = subprocess.run([KEELCTL, "snapshot", "restore", member.data_dir, f"--data-dir={etcd.directory}/copy"],
                              env=PATIENT_ENVIRONMENT, capture_output=True, text=True, check=True)
    assert "lacks 3 keys of the v2 API" in restored.stderr
    etcd.program = ETCD
    etcd.start("--enable-v2", *flags)
    for path in ("/service?recursive=true", "/queue?recursive=true", "/single"):
        send("DELETE", path)
    member.stop()
    assert starts(swap(etcd)) and member.has("key1", "value")


def test_a_write_that_only_etcd_permits_is_not_dropped(etcd):
    """Before 3.7, etcd lets a user's transaction use a lease that has other users' keys."""
    member, database = etcd.members[0], etcd.members[0].data_dir / "member/snap/db"
    etcd.start()
    root = Client(member)
    add_users(root)
    root.call("RoleGrantPermission", name="reader", perm=auth_pb2.Permission(permType="WRITE", key=b"ann"))
    lease = root.call("LeaseGrant", TTL=10_000).ID
    root.put(b"root", lease=lease)
    member.stop()
    old = shutil.copy(database, etcd.directory / "old.db")
    etcd.start()
    is_written = not failure_of(lambda: Client(member, "ann").call("Txn", success=[put_op(b"ann", b"", lease)]))
    member.kill()
    shutil.copy(old, database)
    assert "put any key" in refusal(swap(etcd))
    etcd.program = ETCD
    etcd.start()
    Client(member).put(b"any")
    member.stop()
    assert starts(swap(etcd)) and Client(member).call("Range", key=b"ann").count == is_written


def test_an_etcd_that_a_migration_has_left_is_refused(etcd):
    member = etcd.members[0]
    etcd.start()
    member.call("/etcdserverpb.Maintenance/Alarm", pb.AlarmRequest(action="ACTIVATE", memberID=1).SerializeToString() + b"\x18\x02")
    member.kill()
    assert "alarm CORRUPT" in refusal(swap(etcd))


def test_a_directory_with_the_files_of_both_is_refused(etcd):
    """The user has gone back by hand, and now each of the two may have the newer writes."""
    member = etcd.members[0]
    etcd.start()
    member.kill()
    assert starts(swap(etcd))
    member.stop()
    (member.data_dir / "member").unlink()
    (member.data_dir / "old-etcd/member").rename(member.data_dir / "member")
    assert "also contains VERSION" in refusal(member)


def test_after_the_way_back_keel_does_not_return_to_its_old_data(etcd):
    member, first = etcd.members[0], etcd.members[0].data_dir
    etcd.start()
    member.stop()
    assert starts(swap(etcd)) and member.put("on Keel", "1")
    snapshot = save(etcd, first / "back.db")
    member.stop()
    etcd.program, member.data_dir = ETCD, first / "restored"
    restore(ETCDUTL, snapshot, etcd)
    assert member.put("on etcd", "2")
    for _ in range(2):
        member.stop()
        etcd.program = KEELD
        assert f"etcd has had a data directory in {first}/restored" in refusal(member, data_dir=first)
        assert starts(swap(etcd)) and member.has("on Keel", "1") and member.has("on etcd", "2")
    purged = etcd.run_client(KEELCTL, "purge", "--yes")
    assert purged.returncode != 0 and f"{first}/kv and {first}/wal" in purged.stdout, purged
    # A restore of the outdated member must not take the live one away.
    member.stop()
    snapshot.unlink()
    refused = etcd.run_client(KEELCTL, "restore", "--replace", f"--data-dir={first}", "--name=n1", f"--initial-cluster={etcd.initial}",
                              endpoints=[member])
    assert f"{first}/restored is not a file of the member" in refused.stderr, refused
    assert starts(member) and member.has("on etcd", "2")


def test_a_volume_that_was_taken_over_can_be_restored_in_place(etcd):
    member, volume = etcd.members[0], etcd.members[0].data_dir
    etcd.start()
    member.stop()
    run("mount", "--bind", volume, volume)
    etcd.cleanup.callback(run, "umount", volume)
    assert starts(swap(etcd)) and member.put("saved", "1")
    run(KEELCTL, f"--endpoints={member.endpoint}", "snapshot", "save", etcd.directory / "backup")
    assert member.put("saved", "2")
    member.stop()
    run(KEELCTL, "restore", etcd.directory / "backup", "--replace", "--to=2", f"--data-dir={volume}", "--name=n1",
        f"--initial-cluster={etcd.initial}", "--initial-cluster-token=test")
    assert starts(member) and member.has("saved", "1") and "old-etcd-files" in doctor(member)


def test_a_short_disk_is_refused_until_it_has_room(etcd):
    member, disk = etcd.members[0], etcd.directory / "disk"
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=256m", "keel-takeover", disk)
    etcd.cleanup.callback(run, "umount", disk)
    member.data_dir = disk / "data"
    etcd.start()
    for number in range(8):
        Client(member).put(b"large%d" % number, os.urandom(1 << 20))
    wanted = Client(member).keys()
    member.stop()
    # A quarter of this disk must stay free, and 8 MiB for the log. So the space ends during the conversion.
    with open(disk / "filler", "wb") as filler:
        os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(disk).free - (76 << 20))
    assert "too little space" in refusal(swap(etcd))
    (disk / "filler").unlink()
    assert starts(member) and Client(member).keys() == wanted and member.put("new", "value")


def test_the_default_directory_and_a_key_for_encryption_are_used(etcd, monkeypatch):
    member, key = etcd.members[0], etcd.directory / "master.key"
    monkeypatch.chdir(etcd.directory)
    etcd.start(data_dir=None)
    assert member.put("secret", "plain until now")
    member.kill()
    key.write_text(os.urandom(32).hex())
    key.chmod(0o600)
    for _ in range(2):
        assert starts(swap(etcd), data_dir=None, encryption_key_file=key) and member.has("secret", "plain until now")
        member.kill()
    plain = [path for path in (etcd.directory / "n1.etcd").rglob("*") if path.is_file() and b"plain until now" in path.read_bytes()]
    assert plain and all("old-etcd" in path.parts for path in plain)


def test_keel_never_starts_empty_beside_data_but_ignores_other_files(etcd):
    member = etcd.members[0]
    old = member.data_dir
    etcd.start()
    snapshot = save(etcd, etcd.directory / "etcd.db")
    member.stop()
    assert "is a data directory of etcd or Keel" in refusal(swap(etcd), data_dir=old / "keel/data")

    member.data_dir = volume = etcd.directory / "volume"
    (volume / "notes").mkdir(parents=True)
    (volume / ".gitkeep").touch()
    (volume / "notes/todo").write_text("keel.example")
    os.mkfifo(volume / "pipe")
    for data in (snapshot, old, old / "member/wal"):
        data.rename(volume / "notes/moved")
        assert f"because {volume}/notes/moved" in refusal(member)
        (volume / "notes/moved").rename(data)
    old.rename(volume / "before-upgrade")
    assert "before-upgrade is a data directory" in refusal(member)
    (volume / "before-upgrade").rename(old)
    (volume / "notes/loop").symlink_to(volume)
    assert not starts(member)
    (volume / "notes/loop").unlink()
    assert starts(member) and (volume / ".gitkeep").exists()
    member.stop()
    assert "is a data directory of etcd or Keel" in refusal(member, data_dir=volume / "again")
    for path in volume.iterdir():
        if path.name != "kv":
            run("rm", "--recursive", path)
    assert f"because {volume}/kv/" in refusal(member)


def test_another_users_directory_names_the_user_that_it_needs(etcd):
    member = etcd.members[0]
    etcd.start()
    member.stop()
    etcd.directory.chmod(0o755)
    etcd.program = shutil.copy(KEELD, etcd.directory / "etcd")
    member.runner = ["setpriv", "--reuid=65532", "--regid=65532", "--clear-groups"]
    assert "`user: root`" in refusal(member)
