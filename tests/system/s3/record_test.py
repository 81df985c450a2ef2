"""Cases in which only its own record shows what an archive holds: moves, copied disks, lost objects and bad listings."""

import json
import re
import shutil
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.system.backup.calls import UNUSED_MEMBER, wait_until_archived
from tests.system.s3.s3_cluster import (
    FREQUENT_CHECKS,
    QUICK,
    S3Cluster,
    await_checks,
    await_log,
    await_more,
    await_refusal,
    encrypt,
    grow_log,
    write_and_archive,
    write_and_destroy,
)

pytestmark = [pytest.mark.cluster(make=S3Cluster, nodes=1, extra=[STEADY_LEADER, *QUICK]), pytest.mark.xdist_group("s3")]


def refusal(member, *flags):
    member.log_path.write_text("", encoding="ascii")
    member.start(*flags)
    return await_refusal(member)


def test_an_old_flag_restores_nothing_after_the_flag_has_moved_the_archive(cluster):
    """The flag gives only the first value of the setting, so the archive moves when the cluster is restored."""
    member, moved = cluster.members[0], f"{cluster.folder}/moved"
    write_and_archive(cluster, 10)
    member.stop()
    cluster.extra += [f"--restore-from={cluster.archive}", f"--archive={moved}"]
    cluster.start()
    write_and_destroy(cluster, 10)
    cluster.start()
    assert cluster.check_restored() == 20, "writes after the first disaster"
    write_and_archive(cluster, 20)
    assert "restore-flag-outdated" in cluster.findings()
    cluster.destroy()
    assert re.search(r"/moved/\w+ has later writes", refusal(member))
    cluster.start(f"--restore-from={moved}")
    assert cluster.check_restored() == 40, "writes after the second disaster"


@pytest.mark.parametrize("is_noted", [True, False])
def test_an_old_flag_restores_nothing_after_the_setting_has_moved_the_archive(cluster, is_noted):
    """If the old address gets no note of the move, only a corrected --archive can show it."""
    member, moved = cluster.members[0], f"{cluster.folder}/moved"
    cluster.extra.append(f"--restore-from={cluster.archive}")
    write_and_archive(cluster, 10)
    cluster.proxy.choose_fault = lambda request: "denied" if request.does("put", "left") and not is_noted else None
    member.stop()
    cluster.start()
    cluster.succeeds("settings", "set", "archive", moved)
    await_log(member, "archive_move_noted" if is_noted else "archive_move_not_noted")
    write_and_archive(cluster, 30)
    assert "restore-flag-outdated" in cluster.findings()
    cluster.destroy()
    if is_noted:
        for text in (refusal(member), cluster.fails("restore", cluster.archive, "--dry-run")):
            assert re.search(r"has left this archive for .*/moved, so restore from there", text), text
    assert re.search("has left this archive" if is_noted else r"/moved/\w+ has later writes", refusal(member, f"--archive={moved}"))
    cluster.start(f"--restore-from={moved}", f"--archive={moved}")
    assert cluster.check_restored() == 40, "restored writes"


@pytest.mark.cluster(archives=False, starts=False)
def test_a_restored_cluster_refuses_an_address_that_its_old_flag_would_not_find(cluster):
    member, moved = cluster.members[0], f"{cluster.folder}/moved"
    cluster.start(f"--archive={cluster.archive}")
    write_and_destroy(cluster, 10)
    cluster.start(f"--restore-from={cluster.archive}")
    assert "its --restore-from would bring back the old data" in cluster.fails("settings", "set", "archive", moved)
    # A move from the old address leaves a note there.
    cluster.succeeds("settings", "set", "archive", cluster.archive)
    await_log(member, "event=archive_base")
    write_and_archive(cluster, 1)
    cluster.succeeds("settings", "set", "archive", moved)
    await_log(member, "archive_move_noted")
    cluster.destroy()
    assert "has left this archive" in refusal(member, f"--restore-from={cluster.archive}")


@pytest.mark.parametrize("source", ["snapshot", "archive"])
def test_an_unattended_restore_gives_up_no_later_write_of_the_family(cluster, source):
    """The snapshot is older than its own cluster's archive. The archive's cluster has gone on beside a restored one."""
    flags = [f"--restore-from={cluster.archive}", f"--archive={cluster.folder}/moved"]
    write_and_archive(cluster, 5)
    if source == "snapshot":
        cluster.succeeds("snapshot", "save", f"{cluster.folder}/one.keel")
        flags = [f"--restore-from={cluster.folder}/one.keel"]
    else:
        with cluster.beside(*flags) as successor:
            wait_until_archived(successor.cluster)
    write_and_destroy(cluster, 5)
    assert "has later writes" in refusal(cluster.members[0], *flags)


def test_a_restored_cluster_hides_neither_a_sibling_nor_a_parent_that_has_gone_on(cluster):
    moved = f"{cluster.folder}/moved"
    write_and_archive(cluster, 5)
    for address in (moved, moved, cluster.archive):
        with cluster.restored_by_keelctl("restore", "--drill", cluster.archive) as member:
            cluster.members[0].stop()  # it writes a manifest
            cluster.start()
            cluster.succeeds("settings", "set", "archive", address, f"--endpoints={member.endpoint}")
            await_log(member, "event=archive_base")
            wait_until_archived(member.cluster)
    for address in (moved, cluster.archive):
        assert "archives of several clusters" in cluster.fails("restore", address, "--dry-run")


@pytest.mark.cluster(starts=False)
def test_a_restored_cluster_does_not_drop_the_encryption_of_its_backups_by_mistake(cluster):
    key = encrypt(cluster).replace("archive-", "", 1)
    cluster.start()
    write_and_destroy(cluster, 5)
    with cluster.restored_by_keelctl("restore", "--drill", cluster.archive, key, "--drop-encryption") as member:
        command = ("settings", "set", "archive", f"{cluster.folder}/moved", f"--endpoints={member.endpoint}")
        assert "earlier backups were encrypted" in cluster.fails(*command)
        cluster.succeeds("settings", "reset", "archive", command[-1])
        cluster.succeeds(*command)


def test_an_old_snapshot_is_refused_even_if_only_a_later_generation_is_left(cluster):
    member, snapshot = cluster.members[0], f"{cluster.folder}/one.keel"
    write_and_archive(cluster, 5)
    cluster.succeeds("snapshot", "save", snapshot)
    cluster.destroy()
    cluster.start(f"--restore-from={snapshot}")
    cluster.load.rewind(5)
    write_and_destroy(cluster, 5)
    earlier = cluster.objects("manifest") + cluster.objects("base") + cluster.objects("segment")
    cluster.start(f"--restore-from={cluster.archive}")
    write_and_destroy(cluster, 5)
    for key in earlier:
        cluster.store.call("DELETE", key)
    assert "has later writes" in refusal(member, f"--restore-from={snapshot}")


@pytest.mark.parametrize("kind", ["base", "segment"])
def test_a_dry_run_and_the_status_notice_an_object_that_was_lost_with_the_cluster(cluster, kind):
    write_and_archive(cluster, 5)
    cluster.members[0].stop()
    cluster.succeeds("restore", cluster.archive, "--dry-run")
    cluster.store.call("DELETE", cluster.objects(kind)[0 if kind == "base" else -1])
    assert "is missing" in cluster.fails("restore", cluster.archive, "--dry-run")
    assert cluster.archive_status()["lost"] == 1, "lost objects"


def test_a_booted_copy_of_a_disk_is_a_fork_and_does_not_take_over(cluster):
    production = cluster.members[0]
    write_and_archive(cluster, 10)
    with cluster.beside(*cluster.extra, starts=False) as copy:
        production.freeze()
        shutil.copytree(production.data_dir, copy.data_dir)
        production.wake()
        copy.cluster.start()
        assert copy.put("test", "only in the copy")
        wait_until_archived(copy.cluster)
    # Production writes nothing more, but it stores a manifest at least every 65 s.
    wait_for("a restore refuses to guess", lambda: "has a fork" in cluster.keelctl("restore", cluster.archive, "--dry-run").stderr, 240)
    with cluster.beside(f"--restore-from={cluster.archive}", starts=False) as other:
        assert "has a fork" in refusal(other)
    cluster.succeeds("settings", "set", "archive-retention", "1s")
    await_checks(production, 2)
    assert production.metric("keel_archive_forked") == 1, "the metric"
    assert "archive-forked" in cluster.findings()
    own, foreign = re.findall(r"event=archive_forked timeline=(\w+) other=(\w+)", production.log())[-1]
    for timeline in (own, foreign):
        with cluster.restored_by_keelctl("restore", "--drill", cluster.archive, f"--timeline={timeline}") as member:
            assert (cluster.load.check_state(member), member.has("test", "only in the copy")) == (10, timeline == foreign), timeline

    assert "add --yes" in cluster.fails("archive", "drop-fork", cluster.archive, f"--timeline={foreign}")
    assert foreign in cluster.succeeds("archive", "drop-fork", cluster.archive, f"--timeline={foreign}", "--yes")
    wait_for("the alarm ends", lambda: production.metric("keel_archive_forked") == 0, 60)
    assert "archive-forked" not in cluster.findings()
    assert "has no fork" in cluster.fails("archive", "drop-fork", cluster.archive, f"--timeline={own}")
    write_and_destroy(cluster, 5)
    cluster.start(f"--restore-from={cluster.archive}")
    assert (cluster.check_restored(), production.has("test", "only in the copy")) == (15, False), "restored writes"


@pytest.mark.cluster(extra=["--archive-base-interval=1ms"])
def test_deleted_bases_raise_an_alarm_until_they_are_back(cluster):
    member = cluster.members[0]
    while len(cluster.objects("base")) < 8:
        await_log(member, f" revision={write_and_archive(cluster, 1)}")
    wait_for("a manifest has all bases", lambda: cluster.archive_status()["bases"] == len(cluster.objects("base")))
    deleted = {key: cluster.store.get(key) for key in cluster.objects("base")[:7]}
    for key in deleted:
        cluster.store.call("DELETE", key)
    problems = cluster.fails("archive", "verify", cluster.archive)
    assert [key for key in deleted if f"{key.rpartition('/')[2]} is missing" not in problems] == [], problems

    def check_now():
        """A leader checks soon after its start, and then only every ten minutes."""
        member.stop()
        cluster.start()
    check_now()
    wait_for("the metric counts them", lambda: member.metric("keel_archive_lost") == 7, 120)
    await_log(member, "archive_objects_lost")
    assert "archive-lost" in cluster.findings()
    wait_for("the status names them", lambda: cluster.succeeds("archive", "status", cluster.archive).count("LOST: the full snapshot") == 7)
    assert cluster.restore_beside() == cluster.load.acknowledged, "writes of the newest moment"

    for key, content in deleted.items():
        cluster.store.put(key, content)
    check_now()
    await_log(member, "archive_objects_back")
    wait_for("the alarm ends", lambda: member.metric("keel_archive_lost") == 0 == cluster.archive_status()["lost"])
    assert "archive-lost" not in cluster.findings()
    assert "complete and consistent" in cluster.succeeds("archive", "verify", cluster.archive)
    assert cluster.restore_beside(f"--restore-to-revision={cluster.load.revision_of(1)}") == 1, "writes of an early moment"


@pytest.mark.cluster(starts=False, extra=[FREQUENT_CHECKS])
def test_late_listings_cause_no_base_and_hide_no_write(cluster):
    member, proxy = cluster.members[0], cluster.proxy
    proxy.hides = lambda key: time.monotonic() < proxy.stored_s.get(key, 0) + 30
    for _ in range(2):
        cluster.start()
        wait_until_archived(cluster)
        with cluster.load.running():
            await_checks(member, 3)
        write_and_archive(cluster, 1)
        member.kill()
    assert any("/base-" in key for key in proxy.hidden), "a listing has lacked the base"
    assert len(proxy.done("put", "base")) == 1, "bases"
    assert re.findall("archive_objects_lost|archive_gap|archive_failed", member.log()) == [], "false alarms"
    proxy.hides = lambda key: "/manifest-" not in key
    assert cluster.restore_beside() == cluster.load.acknowledged, "restored writes"


@pytest.mark.slow
def test_slow_listings_fail_no_restore(cluster):
    write_and_destroy(cluster)
    cluster.proxy.choose_fault = lambda request: "slow" if request.operation == "list" else None
    restored = cluster.finish(cluster.start_keelctl("restore", cluster.archive, "--data-dir=made", *UNUSED_MEMBER, "-w", "json"), 600)
    assert restored.returncode == 0, restored.stderr
    assert json.loads(restored.stdout)["revision"] == cluster.load.revision_of(30), "the restored revision"


@pytest.mark.cluster(starts=False, extra=["--log-kept-bytes=1000000", "--log-level=debug"])
def test_the_first_base_may_take_longer_than_the_log_is_held(cluster):
    member, proxy = cluster.members[0], cluster.proxy
    proxy.choose_fault = lambda request: "hang" if request.does("put", "base") else None
    cluster.start()
    wait_for("the first base hangs", proxy.injected, 60)
    cluster.load.write(5)
    early = member.last_index()

    def has_lost_the_early_writes():
        """The writes wait for the archive, so that only the base is slow."""
        grow_log(member, 200_000)
        with cluster.load.running():
            await_more(cluster, 2)
        return member.has_trimmed(early)
    wait_for("the log no longer has the early writes", has_lost_the_early_writes, 120)
    proxy.release()
    write_and_archive(cluster, 5)
    status = cluster.archive_status()
    assert (status["bases"], status["gaps"], member.metric("keel_archive_gaps_total")) == (1, 0, 0), "bases and gaps"
    assert cluster.restore_beside() == cluster.load.acknowledged, "restored writes"
    # On a starved machine the upload gives up, and the archive begins with the next base.
    if "step=base" not in member.log():
        assert cluster.restore_beside(f"--restore-to-revision={cluster.load.revision_of(5)}") == 5, "writes of an early moment"
