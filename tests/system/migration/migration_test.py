"""Moves data between real clusters of etcd and Keel in every way, and compares all of it at each step.

tests/system/current runs these tests again with the newest etcd and with more keys."""

import concurrent.futures
import contextlib
import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_ENVIRONMENT
from tests.system.backup.calls import UNUSED_MEMBER
from tests.system.conformance.calls import b64, post
from tests.system.migration.clusters import COMMAND_S, ETCD, ETCDUTL, KEELCTL, endpoints, make_cluster, restore, run, save
from tests.system.migration.contents import (
    ALL,
    AS_ROOT,
    PASSWORDS,
    Client,
    Writer,
    add_users,
    check_logins,
    failure_of,
    fill,
    put_op,
    same,
)

KEYS = int(os.environ.get("TEST_MIGRATION_KEYS", 2000))
pytestmark = pytest.mark.cluster(make=make_cluster)


def contents_of(cluster, compacted):
    return Client(cluster.members[-1]).contents(compacted)


def check_the_way_back(keel, compacted, wanted):
    with make_cluster(ETCD, nodes=1, starts=False) as etcd:
        restore(ETCDUTL, save(keel, etcd.directory / "keel.db"), etcd)
        same(contents_of(etcd, compacted), wanted)


def status_of(tool, path):
    status = json.loads(run(tool, "snapshot", "status", path, "--write-out=json"))
    return status["hash"], status["revision"]


@contextlib.contextmanager
def copying(keel, *words):
    """Runs `migrate` or `standby follow` in the background. Its output is in the attribute `log`."""
    log = keel.directory / f"copy-{time.monotonic_ns()}.log"
    command = [KEELCTL, *words, f"--to={endpoints(keel)}", f"--work-dir={keel.directory}/work", AS_ROOT]
    with open(log, "wb") as out, subprocess.Popen(command, stdout=out, stderr=out, env=PATIENT_ENVIRONMENT) as process:
        process.log = log
        try:
            yield process
        finally:
            process.kill()
            print(log.read_text())


def complete_time_of(keel):
    return keel.members[0].metric("keel_standby_complete_time_seconds") or 0


def wait_until_equal(keel, source, copier):
    """Waits for the source's current revision."""
    revision = Client(source.running()[0]).revision()

    def has_it():
        assert copier.poll() is None, copier.log.read_text()
        return all((member.metric("etcd_debugging_mvcc_current_revision") or 0) >= revision for member in keel.running())
    wait_for(f"the standby has revision {revision}", has_it, COMMAND_S, pause_s=0.1)


@pytest.mark.cluster(starts=False)
def test_snapshots_go_from_etcd_to_keel_and_back(keel):
    with make_cluster(ETCD, nodes=1) as etcd:
        compacted = fill(Client(etcd.members[0]), KEYS)
        wanted = contents_of(etcd, compacted)
        file = save(etcd, keel.directory / "etcd.db")
    assert status_of(KEELCTL, file) == status_of(ETCDUTL, file)
    restore(KEELCTL, file, keel)
    same(contents_of(keel, compacted), wanted)
    check_logins(keel.members[0])
    with Writer(keel.members[0], KEYS) as writer:
        writer.wait_for_writes()
    Client(keel.members[0]).call("UserAdd", name="bob", password=PASSWORDS["bob"])
    wanted = contents_of(keel, compacted)
    own = keel.directory / "own.keel"
    run(KEELCTL, f"--endpoints={keel.members[0].endpoint}", AS_ROOT, "snapshot", "save", own)
    run(KEELCTL, "snapshot", "verify", own)
    file = save(keel, keel.directory / "keel.db")
    assert status_of(ETCDUTL, file) == status_of(KEELCTL, file)
    with make_cluster(ETCD, nodes=1, starts=False) as etcd:
        restore(ETCDUTL, file, etcd)
        same(contents_of(etcd, compacted), wanted)
        check_logins(etcd.members[0])
        assert Client(etcd.members[0], "bob").metadata
        # etcd must also be able to split, merge and free the pages that Keel has written.
        client = Client(etcd.members[0])
        client.call("DeleteRange", key=b"/registry/pods/ns1", range_end=b"/registry/pods/ns8")
        client.call("Compact", revision=client.revision(), physical=True)
        status_of(ETCDUTL, save(etcd, keel.directory / "again.db"))
    # A file of Keel is a backup, whoever has saved it: old revisions must not return.
    with make_cluster(keel.program, nodes=1, starts=False) as other:
        restore(KEELCTL, file, other)
        assert Client(other.members[0]).revision() == wanted["revision"] + 1_000_000_000
        file = save(other, keel.directory / "bumped.db")
    with make_cluster(ETCD, nodes=1, starts=False) as etcd:
        restore(ETCDUTL, file, etcd)
        client = Client(etcd.members[0])
        assert (client.revision(), client.keys() == wanted["keys"]) == (wanted["revision"] + 1_000_000_000, True)


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_data_directory_keeps_the_writes_that_are_only_in_its_log(keel):
    with make_cluster(ETCD, nodes=1) as etcd:
        member = etcd.members[0]
        compacted = fill(Client(member), KEYS)
        database = member.data_dir / "member/snap/db"
        restoring = [KEELCTL, "snapshot", "restore", member.data_dir, f"--data-dir={keel.directory}/refused"]
        assert "etcd is running" in run(*restoring, succeeds=False)
        member.stop()
        old = shutil.copy(database, etcd.directory / "old.db")
        etcd.start()
        with Writer(member, KEYS) as writer:
            writer.wait_for_writes(50)
        client = Client(member)
        assert failure_of(lambda: Client(member, "ann").put(b"forbidden"))
        assert failure_of(lambda: client.put(b"without its lease", lease=1))
        client.call("RoleAdd", name="late")
        client.call("UserGrantRole", user="ann", role="late")
        assert failure_of(lambda: client.call("Txn", success=[put_op(b"a", b"1", lease=1)]))
        Client(member).put(b"the last write")
        wanted = contents_of(etcd, compacted)
        member.kill()
        shutil.copy(old, database)  # as if etcd had written nothing to it since
        restore(KEELCTL, member.data_dir, keel)
        same(contents_of(keel, compacted), wanted)
        check_the_way_back(keel, compacted, wanted)
        log = max((member.data_dir / "member/wal").glob("*.wal"))
        whole = log.read_bytes()
        sector = whole.index(b"the last write") // 512 * 512 - 2048
        for damaged in (whole.replace(b"without its lease", b"without its leash"), whole[:whole.index(b"the last write")],
                        whole[:sector] + bytes(512) + whole[sector + 512:]):
            log.write_bytes(damaged)
            assert f"{log.name} is damaged: byte " in run(*restoring, succeeds=False)
        assert not (keel.directory / "refused").exists()


@pytest.mark.cluster(nodes=1, starts=False)
def test_entries_that_etcd_has_not_committed_are_left_out(keel):
    with make_cluster(ETCD) as etcd:
        leader = etcd.leader()
        for key in ("first", "second"):
            wait_for("a put", lambda each=key: leader.put(each, "committed"))
        for member in etcd.others(leader):
            member.process.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, member.process.pid, os.WSTOPPED | os.WNOWAIT)  # until then its threads still run
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            put = pool.submit(leader.put, "third", "never committed")
            with open(max((leader.data_dir / "member/wal").glob("*.wal")), "rb") as log:
                wait_for("the entry is in the log", lambda: b"never committed" in os.pread(log.fileno(), 100_000, 0))
            leader.kill()
        assert not put.result()
        restore(KEELCTL, leader.data_dir, keel)
        assert keel.members[0].has("second", "committed") and not keel.members[0].has("third", "never committed")
        with make_cluster(keel.program, nodes=1, starts=False) as other:
            restore(KEELCTL, leader.data_dir, other, "--with-uncommitted")
            assert other.members[0].has("third", "never committed")


def test_a_running_etcd_is_migrated_through_interruptions(keel):
    with make_cluster(ETCD, nodes=1) as etcd:
        compacted = fill(Client(etcd.members[0]), KEYS)
        migrate = ["migrate", f"--from={endpoints(etcd)}"]
        direct = [KEELCTL, *migrate, f"--to={endpoints(keel)}", f"--work-dir={keel.directory}/work", AS_ROOT]
        assert "a new cluster" in run(*direct, "--dry-run")
        assert keel.members[0].metric("keel_standby", COMMAND_S) == 0
        with Writer(etcd.members[0], KEYS) as writer:
            with copying(keel, *migrate):
                wait_for("the copy begins", lambda: keel.members[0].metric("etcd_debugging_mvcc_keys_total"), COMMAND_S)
            with copying(keel, *migrate) as copier:
                wait_for("both are compared", lambda: "has caught up" in copier.log.read_text() or copier.poll(), COMMAND_S)
                assert "standby" in failure_of(lambda: Client(keel.members[0]).put(b"early"))
                leader = keel.leader()
                leader.kill()
                writer.wait_for_writes()
                wait_until_equal(keel, etcd, copier)
                leader.start()
                copier.send_signal(signal.SIGINT)
                assert copier.wait() != 0
            keel.wait_healthy()
            writer.wait_for_writes()
            # A copier that is killed just after its last write leaves its download.
            source_id = run(*direct, "--dry-run").partition("the cluster ")[2].partition(",")[0]
            (keel.directory / "work").mkdir(exist_ok=True)
            (keel.directory / f"work/keelctl-source-{source_id}.db").touch()
            report = json.loads(run(*direct, "--switch", "--write-out=json"))
            wait_for("the source refuses writes", lambda: writer.failure)
        print(report)
        assert "corrupt cluster" in writer.failure
        assert writer.acknowledged[-1] <= report["revision"]
        wanted = contents_of(etcd, compacted)
        same(contents_of(keel, compacted), wanted)
        check_the_way_back(keel, compacted, wanted)
        check_logins(keel.members[1])
        assert Client(keel.members[0]).put(b"late") == report["revision"] + 1
        assert "use a new cluster" in run(*direct, succeeds=False)
        assert not (keel.directory / "work").exists()
        assert ("make-mirror"
                in run(KEELCTL, "migrate", f"--from={endpoints(keel)}", f"--to={endpoints(etcd)}", "--dry-run",
                       AS_ROOT, succeeds=False))


@pytest.mark.cluster(nodes=1)
def test_a_migration_names_long_keys_before_it_begins_and_copies_them(keel):
    with make_cluster(ETCD, nodes=1) as etcd:
        keys = [b"fits".ljust(4_096, b"-"), b"long".ljust(4_097, b"-"), b"longest".ljust(9_000, b"-")]
        for key in keys:
            Client(etcd.members[0]).put(key)
        for flag in ("--dry-run", "--switch"):
            notes = keel.run_client(KEELCTL, "migrate", f"--from={endpoints(etcd)}", f"--work-dir={keel.directory}/work", flag,
                                    timeout_s=COMMAND_S).stderr
            assert all(part in notes for part in ("2 in all", "settings set max-key-bytes 9000", '"long--', '"longest--')), notes
            assert "fits" not in notes
    assert [Client(keel.members[0]).call("Range", key=key).count for key in keys] == [1, 1, 1]


def follow_and_promote(keel, source):
    """Changes everything at the source while the standby follows, then loses the source."""
    client = Client(source.members[0])
    compacted = fill(client, KEYS, is_etcd=False)
    with copying(keel, "standby", "follow", f"--from={endpoints(source)}") as copier:
        wait_until_equal(keel, source, copier)
        client.call("UserAdd", name="bob", password=PASSWORDS["bob"])
        # One revision that is larger than any request.
        for part in range(3):
            client.call("Txn", success=[put_op(b"long/%d/%d" % (part, each) + b"x" * 10_000, b"") for each in range(100)])
        client.call("DeleteRange", key=b"long/", range_end=b"long0")
        with Writer(source.members[0], KEYS) as writer:
            writer.wait_for_writes()
        since = time.time()
        client.put(b"last", b"copied")
        wait_until_equal(keel, source, copier)
        wait_for("the standby is complete", lambda: complete_time_of(keel) > since)
        wanted = contents_of(source, compacted)
        del wanted["is compacted"]  # a standby compacts by its own flags
        wait_for("ended leases are dropped", lambda: len(Client(keel.members[0]).lease_ids()) == len(wanted["leases"]))
        same(contents_of(keel, compacted), wanted)
        assert "lag at most" in run(KEELCTL, f"--endpoints={endpoints(keel)}", AS_ROOT, "status")
        with client.leased(b"short-lived"):
            wait_until_equal(keel, source, copier)
            source.members[0].kill()
        standby = Client(keel.members[0])
        keys, revision = standby.keys(), standby.revision()
        # This client has seen revisions of the source that the standby never got.
        with standby.watch(revision + 5) as replies:
            assert "Promoted" in run(KEELCTL, f"--endpoints={endpoints(keel)}", AS_ROOT, "standby", "promote")
            assert next(replies).compact_revision == revision + 1_000_000_000
        assert copier.wait(COMMAND_S) == 0
    assert standby.put(b"first write") > revision + 1_000_000_000
    wait_for("the lease expires", lambda: not standby.call("Range", key=b"short-lived").count)
    assert [each for each in set(keys) - set(standby.keys()) if b"short-lived" not in each] == []


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_range_that_a_role_has_twice_permits_both_kinds_of_access(keel):
    with make_cluster(ETCD, nodes=1) as etcd:
        for words in ("role add both", "role grant-permission both read /a", "role grant-permission both read /a /b",
                      "role grant-permission both write /a /b"):
            assert etcd.etcdctl(*words.split()).returncode == 0
        assert len(Client(etcd.members[0]).call("RoleGet", role="both").perm) == 3
        restore(KEELCTL, save(etcd, keel.directory / "etcd.db"), keel)
    assert ([(each.range_end, each.permType) for each in Client(keel.members[0]).call("RoleGet", role="both").perm]
            == [(b"", 0), (b"/b", 2)])


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_restore_from_the_archive_of_a_standby_never_passes_its_revision(keel):
    archive = keel.directory / "archive"
    archive.mkdir()
    keel.start(f"--archive={archive}")
    wait_for("the first base", lambda: list(archive.glob("*/*/base-*")))
    with make_cluster(keel.program, nodes=1) as source:
        for value in "abc":
            assert source.members[0].put("key", value, COMMAND_S)
        run(KEELCTL, "migrate", f"--from={endpoints(source)}", f"--to={endpoints(keel)}", "--switch",
            f"--work-dir={keel.directory}/work")
    restoring = [KEELCTL, "restore", archive, *UNUSED_MEMBER, f"--data-dir={keel.directory}/restored"]
    wait_for("the copy is archived", lambda: "from revision 1 to 4" in run(*restoring, "--to=3", succeeds=False))


@pytest.mark.cluster(nodes=1)
def test_a_standby_follows_a_running_cluster(keel):
    with make_cluster(keel.program, nodes=1) as source:
        run(KEELCTL, f"--endpoints={endpoints(source)}", "settings", "set", "max-key-bytes", "16KiB")
        follow_and_promote(keel, source)


@pytest.mark.cluster(nodes=1)
def test_a_standby_reaches_a_revision_without_events(keel):
    ops = [{"request_txn": {"success": [{name: {"key": b64("k")}}]}} for name in ("request_put", "request_delete_range")]
    with make_cluster(keel.program, nodes=1) as source, copying(keel, "standby", "follow", f"--from={endpoints(source)}") as copier:
        wait_for("it follows", lambda: "has caught up" in copier.log.read_text())
        for revision in (2, 3):
            assert post(source, "kv/txn", {"success": ops})[1]["header"]["revision"] == str(revision)
            wait_for("the standby has the revision", lambda wanted=revision: Client(keel.members[0]).revision() == wanted)
        Client(source.members[0]).put(b"later")
        wait_for("the standby has the later key", lambda: Client(keel.members[0]).keys())


def lose_the_source_under_load(keel, source):
    """Prints what a disaster costs, and checks the promise that `standby promote` makes."""
    acknowledged = {}  # times by key

    def write(number):
        client = Client(source.members[number % 3])
        for key in (b"%d/%d" % (number, each) for each in itertools.count()):
            if failure_of(lambda key=key: client.put(key, bytes(1000))):
                return
            acknowledged[key] = time.time()
    with copying(keel, "standby", "follow", f"--from={endpoints(source)}") as copier, concurrent.futures.ThreadPoolExecutor(8) as pool:
        try:
            wait_for("it follows", lambda: "has caught up" in copier.log.read_text())
            began = time.time()
            pool.map(write, range(8))
            wait_for("it has copied some writes", lambda: complete_time_of(keel) > began + 2)
            time.sleep(random.Random(1).random())
        finally:
            for member in source.members:
                member.process.kill()
        lost_at = time.time()
        report = json.loads(run(KEELCTL, f"--endpoints={endpoints(keel)}", "standby", "promote", "-w", "json"))
        standby = Client(keel.members[0])
        standby.put(b"first write")
        took_s = time.time() - lost_at
    kept = {kv.key for kv in standby.call("Range", keys_only=True, **ALL).kvs}
    lost = [when for key, when in acknowledged.items() if key not in kept]
    assert all(when * 1000 >= report["completeAtMs"] for when in lost)
    print(f"{len(acknowledged) / (lost_at - began):.0f} puts a second; lost {len(lost)} of the last "
          f"{lost_at - min(lost, default=lost_at):.3f} s; first write after {took_s:.3f} s")


@pytest.mark.slow
def test_a_disaster_with_a_running_source(keel):
    with make_cluster(keel.program) as source:
        lose_the_source_under_load(keel, source)


@pytest.mark.cluster(nodes=1)
def test_a_standby_keeps_its_leases_and_says_when_the_source_has_compacted_too_much(keel):
    with make_cluster(keel.program, nodes=1) as source:
        client = Client(source.members[0])
        follow = ["standby", "follow", f"--from={endpoints(source)}"]
        with client.leased(b"leased"), copying(keel, *follow) as copier:
            wait_for("it follows", lambda: "has caught up" in copier.log.read_text())
        keys = Client(keel.members[0]).keys()
        assert len(keys) == 1
        with client.leased(b"a later lease"):
            pass
        wait_for("both leases end at the source", lambda: not client.keys())
        assert Client(keel.members[0]).keys() == keys
        client.call("Compact", revision=client.revision())
        with copying(keel, *follow) as copier:
            assert copier.wait(COMMAND_S) != 0
            assert "delete its data directories" in copier.log.read_text()


@pytest.mark.cluster(nodes=1)
def test_a_standby_does_not_follow_a_source_that_was_created_anew(keel):
    """etcd computes its cluster id from its flags, so the new cluster has the same one."""
    with make_cluster(ETCD, nodes=1) as source:
        member = source.members[0]
        assert member.put("key", "old", COMMAND_S)
        with copying(keel, "standby", "follow", f"--from={member.endpoint}") as copier:
            wait_for("it follows", lambda: "has caught up" in copier.log.read_text())
            with make_cluster(keel.program, nodes=1) as third, copying(third, "standby", "follow", f"--from={endpoints(keel)}") as chained:
                assert chained.wait(COMMAND_S) != 0
                assert "a standby itself" in chained.log.read_text()
            copier.send_signal(signal.SIGSTOP)
            member.kill()
            shutil.rmtree(member.data_dir)
            source.start()
            assert member.put("key", "new", COMMAND_S) and member.put("other", "new", COMMAND_S)
            copier.send_signal(signal.SIGCONT)
            assert copier.wait(COMMAND_S) != 0
            assert "created anew" in copier.log.read_text()
    assert Client(keel.members[0]).revision() == 2


@pytest.mark.cluster(nodes=1)
def test_a_promoted_cluster_without_keys_does_not_become_a_standby_again(keel):
    with make_cluster(keel.program, nodes=1) as source, copying(keel, "standby", "follow", f"--from={endpoints(source)}") as copier:
        wait_for("it follows", lambda: "has caught up" in copier.log.read_text())
        run(KEELCTL, f"--endpoints={endpoints(keel)}", "standby", "promote", "--bump-revision=0")
        wait_for("the copier ends", lambda: copier.poll() == 0)
    assert keel.members[0].put("key", "value", COMMAND_S)


@pytest.mark.cluster(nodes=1)
def test_a_switch_works_beside_a_follower_and_after_a_new_password(keel):
    with make_cluster(keel.program, nodes=1) as source:
        client = Client(source.members[0])
        add_users(client)
        follow = ["standby", "follow", f"--from={endpoints(source)}"]
        with copying(keel, *follow) as copier:
            wait_for("it follows", lambda: "has caught up" in copier.log.read_text())
        client.call("UserChangePassword", name="root", password="another password")
        follow.append("--from-user=root:another password")
        with copying(keel, *follow) as copier, Writer(source.members[0], KEYS, "another password") as writer:
            writer.wait_for_writes()
            wait_for("it has the new password", lambda: "has caught up" in copier.log.read_text(), COMMAND_S)
            run(KEELCTL, "migrate", *follow[2:], f"--to={endpoints(keel)}", AS_ROOT, "--switch",
                f"--work-dir={keel.directory}/other")
            assert copier.wait(COMMAND_S) == 0
        with make_cluster(keel.program, nodes=1) as third, copying(third, "migrate", *follow[2:]) as again:
            assert again.wait(COMMAND_S) != 0
            assert "switched over already" in again.log.read_text()
        run(KEELCTL, "switchover", "undo", "--force", f"--endpoints={endpoints(source)}", "--user=root:another password")
        assert Client(keel.members[0], password="another password").keys() == writer.client.keys()
