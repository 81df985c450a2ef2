"""Cases in which keelctl works with s3://, with pipes, and with copies of an archive in a directory."""

import contextlib
import json
import os
import re
import shutil
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.support.ports import free_ports
from tests.support.settings import program_path
from tests.system.backup.calls import UNUSED_MEMBER, wait_until_archived
from tests.system.s3.s3_cluster import QUICK, S3Cluster, await_log, await_more, await_refusal, write_and_archive

pytestmark = [pytest.mark.cluster(make=S3Cluster, extra=[STEADY_LEADER]), pytest.mark.xdist_group("s3")]


@pytest.mark.cluster(nodes=1, archives=False)
def test_a_snapshot_is_saved_checked_and_restored(cluster):
    revision, address = cluster.load.write(20), f"{cluster.folder}/daily (1).keel"
    faults = ["error in 200"]
    cluster.proxy.choose_fault = lambda request: faults.pop() if faults and request.does("put") else None
    assert address in cluster.succeeds("snapshot", "save", address)
    assert (cluster.objects(), faults) == ([f"{cluster.prefix}/daily (1).keel"], []), "objects and unused faults"
    assert "complete and consistent" in cluster.succeeds("snapshot", "verify", address)
    assert json.loads(cluster.succeeds("snapshot", "status", address, "-w", "json"))["revision"] == revision, "the revision"
    with cluster.restored_by_keelctl("snapshot", "restore", address) as member:
        assert cluster.load.check_state(member) == 20, "restored writes"

    cluster.load.write(1)
    cluster.members[0].kill()
    cluster.succeeds("snapshot", "save", f"--data-dir={cluster.members[0].data_dir}", f"{cluster.folder}/stopped.keel")
    assert cluster.restore_beside(source=f"{cluster.folder}/stopped.keel") == 21, "writes in the snapshot of a stopped member"
    whole = cluster.store.get(f"{cluster.prefix}/stopped.keel")
    for name, content in (("cut", whole[:-1]), ("flipped", cluster.proxy.flip(whole)), ("empty", b"")):
        cluster.store.put(f"{cluster.prefix}/{name}.keel", content)
        assert f"{name}.keel" in cluster.fails("snapshot", "verify", f"{cluster.folder}/{name}.keel")


@pytest.mark.cluster(nodes=1, archives=False, starts=False)
def test_a_snapshot_of_etcd_is_saved_and_restored(cluster):
    with Cluster(program_path("etcd"), nodes=1) as etcd:
        cluster.load.cluster = etcd
        cluster.load.write(20)
        cluster.succeeds("snapshot", "save", f"{cluster.folder}/by-keelctl.db", f"--endpoints={etcd.members[0].endpoint}")
        assert etcd.etcdctl("snapshot", "save", str(etcd.directory / "saved")).returncode == 0, "the exit code of etcdctl"
        cluster.store.put(f"{cluster.prefix}/by-etcdctl.db", (etcd.directory / "saved").read_bytes())
    for name in ("by-keelctl.db", "by-etcdctl.db"):
        assert "complete and consistent" in cluster.succeeds("snapshot", "verify", f"{cluster.folder}/{name}")
        with cluster.restored_by_keelctl("snapshot", "restore", f"{cluster.folder}/{name}") as member:
            assert cluster.load.check_state(member) == 20, f"writes in {name}"


@pytest.mark.cluster(nodes=1, extra=(*QUICK, "--archive-base-interval=300ms"))
def test_an_archive_is_checked_restored_and_pruned(cluster):
    load, archive = cluster.load, cluster.archive
    cluster.proxy.page_size = 2
    for name in ("-other", "0 other"):  # the archive's folder is on the second page
        cluster.store.put(f"{cluster.prefix}/archive/{name}/file", b"x")
    with load.running():
        await_more(cluster, 3, kind="base")
    revision = load.write(5)
    wait_until_archived(cluster)
    await_log(cluster.members[0], f" revision={revision}")  # the last base

    def is_status_right():
        """Whole segments have replaced all pieces, which stay for a while."""
        status, segments = cluster.archive_status(), [key for key in cluster.objects() if re.search(r"/segment-\d+\.kseg", key)]
        return (status["bases"], status["segments"], status["gaps"]) == (len(cluster.objects("base")), len(segments), 0)
    wait_for("the status counts the objects", is_status_right, 60)
    assert {"marker"} <= {name for one in cluster.proxy.done("list") for name in one.query}, (
        "the listings of folders and of objects have several pages")
    assert "complete and consistent" in cluster.succeeds("archive", "verify", archive)
    with cluster.restored_by_keelctl("restore", "--drill", archive, f"--to={revision - 3}") as member:
        assert load.check_state(member) == load.acknowledged - 3, "restored writes"

    cluster.succeeds("settings", "set", "archive-daily-bases", "0")
    cluster.succeeds("settings", "set", "archive-retention", "1ms")
    wait_for("only the newest base is left", lambda: len(cluster.objects("base")) == 1, 120)
    cluster.destroy()
    assert "complete and consistent" in cluster.succeeds("archive", "verify", archive)
    assert cluster.restore_beside() == load.acknowledged, "restored writes after pruning"


@pytest.mark.cluster(nodes=1, extra=QUICK)
def test_history_and_undo_read_the_archive(cluster):
    member = cluster.members[0]
    wait_until_archived(cluster)
    revisions = [json.loads(cluster.succeeds("put", "app/color", value, "-w", "json"))["header"]["revision"]
                 for value in ("green", "yellow", "mistake")]
    cluster.succeeds("compaction", str(revisions[-1]))
    wait_until_archived(cluster)
    undo = ("undo", "--prefix=app/", f"--to-revision={revisions[0]}", "--yes")
    cluster.fails(*undo)
    assert "yellow" in cluster.succeeds("history", "app/color", f"--from={revisions[0]}", f"--archive={cluster.archive}")
    cluster.succeeds(*undo, f"--archive={cluster.archive}")
    assert member.has("app/color", "green"), "the old value is back"


@pytest.mark.cluster(nodes=1, archives=False)
def test_snapshots_go_through_pipes_and_fifos(cluster):
    cluster.fill(1)  # more than a pipe holds
    cluster.load.write(10)
    os.mkfifo(cluster.directory / "fifo")
    for address in ("-", "fifo"):
        saving = cluster.start_keelctl("snapshot", "save", address)
        with cluster.restored_by_keelctl("snapshot", "restore", address, stdin=saving.stdout) as member:
            assert cluster.load.check_state(member) == 10, f"writes restored from {address}"
        assert cluster.finish(saving).returncode == 0, "the exit code of the save"
    assert not (cluster.directory / "-").exists() and (cluster.directory / "fifo").is_fifo(), "no file was made"

    saving = cluster.start_keelctl("snapshot", "save", "-")
    with subprocess.Popen(["head", "--bytes=100000"], stdin=saving.stdout, stdout=subprocess.PIPE) as head:
        saving.stdout.close()
        cluster.fails("snapshot", "restore", "-", "--data-dir=made", stdin=head.stdout)
    assert saving.wait(60) != 0, "a save fails if its reader ends early"
    assert [path.name for path in cluster.directory.iterdir() if path.name.startswith(("made", "keelctl-"))] == [], "remains"


@pytest.mark.cluster(archives=False)
def test_a_save_passes_over_a_member_that_is_cut_off(cluster):
    cluster.load.write(5)
    stale = cluster.follower()
    stale.stop()
    revision = cluster.load.write(5)
    stale.start(listen_peer_urls=f"http://127.0.0.1:{free_ports(1)[0]}")
    wait_for("the member answers", lambda: stale.metric("etcd_server_has_leader") == 0)
    endpoints = ",".join(member.endpoint for member in (stale, *cluster.others(stale)))
    for name, chosen in (("stale", stale.endpoint), ("current", endpoints)):
        cluster.succeeds("snapshot", "save", name, variables={"KEELCTL_ENDPOINTS": chosen})
        saved = json.loads(cluster.succeeds("snapshot", "status", name, "-w", "json"))["revision"]
        assert (saved == revision) == (name == "current"), f"the {name} snapshot has the revision {saved} of {revision}"


@pytest.mark.cluster(nodes=1, archives=False, starts=False, extra=QUICK)
def test_a_copy_of_a_live_archive_verifies_and_a_lost_end_fails_a_restore(cluster):
    """Copies the directory as rsync does: it lists the files first, and reads them later."""
    archive, copy = cluster.directory / "archive", cluster.directory / "copy"
    archive.mkdir()
    cluster.start(f"--archive={archive}", "--archive-interval=10ms")
    member, load = cluster.members[0], cluster.load
    write_and_archive(cluster, 10)
    listed = [path for path in archive.rglob("*") if path.is_file()]
    with load.running(pause_s=0.005):
        wait_for("a segment replaces its pieces", lambda: [path for path in archive.glob("*/*/segment-*") if path.name.count("-") == 1], 120)
    kept_revision = write_and_archive(cluster, 1)
    kept = set(archive.glob("*/*/segment*"))
    write_and_archive(cluster, 5)
    # One manifest may be on its way already.
    manifests = len(list(archive.glob("*/manifest-*")))
    wait_for("a manifest names the end", lambda: len(list(archive.glob("*/manifest-*"))) >= manifests + 2, 120)
    for path in listed:
        (copy / path.relative_to(archive)).parent.mkdir(parents=True, exist_ok=True)
        with contextlib.suppress(FileNotFoundError):
            shutil.copy(path, copy / path.relative_to(archive))
    assert "complete and consistent" in cluster.succeeds("archive", "verify", str(copy))
    assert cluster.restore_beside(source=copy) == 10, "writes in the copy"

    member.kill()
    assert cluster.keelctl("archive", "status", str(archive)).stderr == "", "warnings about a whole archive"
    for path in set(archive.glob("*/*/segment*")) - kept:
        path.unlink()
    restore = ("restore", str(archive), "--data-dir=made", *UNUSED_MEMBER)
    with cluster.beside(f"--restore-from={archive}", starts=False) as other:
        other.start()
        for text in (cluster.fails(*restore), await_refusal(other), cluster.fails("archive", "verify", str(archive))):
            assert "is missing, although the archive's manifest promises it" in text
    restored = json.loads(cluster.succeeds(*restore, f"--to={kept_revision}", "-w", "json"))
    assert restored["revision"] == kept_revision, "the revision of a restore to a moment before the loss"
