"""Cases in which all members are lost, and --restore-from brings the cluster back."""

import re
import secrets
import shlex
import shutil
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.system.backup.calls import now_ms, wait_until_archived
from tests.system.s3.s3_cluster import (
    FREQUENT_CHECKS,
    QUICK,
    S3Cluster,
    await_checks,
    await_log,
    await_manifest,
    await_more,
    await_refusal,
    encrypt,
    files_with_plain_values,
    header_of,
    revision_of,
    write_and_archive,
    write_and_destroy,
)

pytestmark = [pytest.mark.cluster(make=S3Cluster, extra=[STEADY_LEADER]), pytest.mark.xdist_group("s3")]


def lose_the_cluster_under_load(cluster):
    """Returns how many writes the archive must have: those acknowledged before its last segment but one arrived."""
    wait_until_archived(cluster)
    with cluster.load.running():
        await_more(cluster, 3)
        goal = cluster.load.acknowledged + 20
        wait_for("writes that are not archived yet", lambda: cluster.load.acknowledged >= goal)
        cluster.destroy()
    arrived_s = cluster.proxy.done("put", "segment")[-2].arrived_s
    return sum(write.acknowledged_s < arrived_s for write in cluster.load.writes[:cluster.load.acknowledged])


def test_one_flag_brings_a_lost_cluster_back_twice(cluster):
    """The members have no other flag of the archive than its address."""
    cluster.extra.append(f"--restore-from={cluster.archive}")
    for life in range(2):
        before = revision_of(cluster.leader())
        needed = lose_the_cluster_under_load(cluster)
        cluster.start()
        count = cluster.check_restored()
        assert count >= needed, f"{count} writes were restored, but the archive must have {needed}"
        assert cluster.load.revision_of(count) > before, "the restored writes are those of the newest cluster"
        assert revision_of(cluster.leader()) > cluster.load.revision_of(cluster.load.acknowledged), "no revision is used twice"
        lost = max(cluster.load.acknowledged - count, 0)
        print(f"  disaster {life + 1} lost {lost} acknowledged writes, those of {cluster.load.rewind(count):.2f} s", flush=True)


@pytest.mark.cluster(extra=QUICK)
def test_the_flag_is_harmless_in_a_living_cluster(cluster):
    write_and_destroy(cluster)
    cluster.extra.append(f"--restore-from={cluster.archive}")
    cluster.start()
    cluster.load.rewind(cluster.check_restored())
    # The archive lacks these writes, so another restore would lose them.
    cluster.proxy.choose_fault = lambda request: "503"
    cluster.load.write(10)
    for member in cluster.members:
        member.kill()
    cluster.start()
    cluster.proxy.release()
    for member in cluster.members:
        assert cluster.load.check_state(member) == 40, "writes after a restart"

    empty = cluster.follower()
    empty.kill()
    shutil.rmtree(empty.data_dir)
    empty.start()
    advice = re.search(r"`keelctl (member replace [^`]+)`", await_refusal(empty))
    assert advice, f"the refusal names member replace: {empty.log()[-500:]}"
    replace = cluster.start_keelctl(*shlex.split(advice[1]), variables={"KEELCTL_ENDPOINTS": None})
    wait_for("the cluster expects the new member", lambda: "unstarted" in cluster.keelctl("member", "list").stdout)
    empty.start()
    replaced = cluster.finish(replace)
    assert replaced.returncode == 0, replaced.stderr
    cluster.wait_healthy()
    assert cluster.load.check_state(empty) == 40, "writes on the new member"
    assert [member.log().count("event=restore_begins") for member in cluster.members] == [1, 0, 0], "restores of each member"


@pytest.mark.cluster(extra=QUICK)
def test_the_members_must_agree_on_the_moment(cluster):
    wait_until_archived(cluster)
    early = cluster.load.write(10)
    time.sleep(0.002)  # the log's times are in milliseconds
    moment = now_ms()
    time.sleep(0.002)
    write_and_destroy(cluster)
    source = f"--restore-from={cluster.archive}"
    for first, others, words in (([source, f"--restore-to-revision={early}"], [source], "the same moment"),
                                 ([], [source], "set it on all initial members"),
                                 ([source + "-typo"], [source + "-typo"], "has no archive")):
        for member in cluster.members:
            member.start(*(first if member is cluster.members[0] else others))
        refusing = wait_for("a member ends", lambda: [one for one in cluster.members if not one.is_running()], 60)[0]
        assert words in await_refusal(refusing)
        assert [one.name for one in cluster.members if "bootstrap_done" in one.log()] == [], "members that have founded a cluster"
        for member in cluster.running():
            member.kill()
    # The refusals have left nothing that an operator must delete.
    cluster.start(source, f"--restore-to-time={moment}")
    assert cluster.check_restored() == 10, "writes before the moment"


@pytest.mark.cluster(extra=QUICK)
def test_a_kill_during_the_restore_does_no_harm(cluster):
    write_and_destroy(cluster)
    cluster.extra.append(f"--restore-from={cluster.archive}")
    first, waiting, _ = cluster.members
    seen = len(cluster.proxy.done("get", "base"))
    cluster.proxy.choose_fault = lambda request: (
        "hang" if request.does("get", "segment") and len(cluster.proxy.done("get", "base")) > seen else None)
    for member in cluster.members:
        member.start()
    wait_for("the first member is in the middle of its restore", cluster.proxy.injected, 60)
    assert first.stop() == 0, "the exit code after SIGTERM"
    cluster.proxy.await_end_of_clients()
    seen, hung = len(cluster.proxy.done("get", "base")), len(cluster.proxy.injected())
    first.start()
    wait_for("it is there again", lambda: len(cluster.proxy.injected()) > hung, 60)
    assert [member.name for member in cluster.members if "bootstrap_done" in member.log()] == [], "members that have not waited"
    for member in (first, waiting):
        member.kill()
    cluster.proxy.release()
    for member in (first, waiting):
        member.start()
    cluster.wait_healthy()
    assert cluster.check_restored() == 30, "restored writes"
    assert list(cluster.directory.glob("*/restoring")) == [], "remains of the restore"


@pytest.mark.cluster(archives=False)
def test_a_snapshot_file_brings_a_cluster_back(cluster):
    cluster.load.write(20)
    cluster.succeeds("snapshot", "save", f"{cluster.folder}/one.keel")
    cluster.load.write(5)
    cluster.destroy()
    cluster.start(f"--restore-from={cluster.folder}/one.keel")
    assert cluster.check_restored() == 20, "restored writes"


@pytest.mark.cluster(nodes=1, starts=False, extra=QUICK)
def test_an_encrypted_archive_is_restored_into_an_encrypted_directory(cluster):
    key = encrypt(cluster)
    cluster.start()
    write_and_destroy(cluster)
    with cluster.beside(f"--restore-from={cluster.archive}", starts=False) as member:
        member.start()
        assert "is encrypted" in await_refusal(member)
    with cluster.beside(f"--restore-from={cluster.archive}", key, "--drop-encryption") as member:
        assert files_with_plain_values(member.data_dir), "the search finds values in a directory without a key"
    assert [name for name in cluster.objects() if b"plain-" in cluster.store.get(name)] == [], "objects with readable values"
    cluster.start(f"--restore-from={cluster.archive}")
    assert cluster.check_restored() == 30, "restored writes"
    assert files_with_plain_values(cluster.members[0].data_dir) == [], "files with readable values"


@pytest.mark.cluster(nodes=1, extra=QUICK)
def test_a_founder_that_has_lost_its_disk_does_not_split_a_grown_cluster(cluster):
    founder, alone = cluster.members[0], cluster.initial
    for name in ("second", "third"):
        member = cluster.new_member(name)
        add = ("member", "add", name, f"--peer-urls={member.peer_url}", f"--endpoints={founder.endpoint}")
        member.join(wait_for("the member is added", lambda: cluster.keelctl(*add, variables={"KEELCTL_ENDPOINTS": None}).stdout))
        cluster.wait_healthy()
        # Until then, the next member's --initial-cluster would lack this name.
        wait_for("the founder knows the name", lambda: name in cluster.keelctl("member", "list", add[-1], variables={"KEELCTL_ENDPOINTS": None}).stdout)
    wait_until_archived(cluster)
    founder.kill()
    shutil.rmtree(founder.data_dir)
    founder.start(f"--restore-from={cluster.archive}", initial_cluster=alone)
    assert "keelctl member replace" in await_refusal(founder)
    assert founder.process.returncode == 2, "the exit code after which systemd does not try again"


@pytest.mark.cluster(nodes=1, extra=QUICK)
def test_a_flag_from_the_last_disaster_brings_back_no_old_data(cluster):
    member = cluster.members[0]

    def folder():
        return f"{cluster.archive}/{header_of(member).cluster_id:x}"
    first = f"--restore-from={folder()}"
    write_and_destroy(cluster)
    cluster.start(first)
    cluster.load.rewind(cluster.check_restored())
    undone, undone_revision = folder(), write_and_archive(cluster, 10)
    cluster.destroy()
    member.start(first)
    assert f"/{undone.rpartition('/')[2]} has later writes" in await_refusal(member)
    # An earlier moment is a new decision. Its cluster replaces both others, and repeats no revision.
    cluster.start(first, f"--restore-to-revision={cluster.load.revision_of(20)}")
    assert revision_of(member) > undone_revision, "no revision is used twice"
    cluster.load.rewind(cluster.check_restored())
    newest = header_of(member).cluster_id
    write_and_destroy(cluster, 3)
    # Each of the old addresses would bring back the writes that this restore has undone.
    for flag in (first, f"--restore-from={undone}"):
        member.log_path.write_text("", encoding="ascii")
        member.start(flag)
        assert f"/{newest:x} has later writes" in await_refusal(member)
    assert cluster.restore_beside() == 23, "writes that members without --archive restore"
    cluster.start(f"--restore-from={cluster.archive}")
    assert cluster.check_restored() == 23, "writes of the newest cluster"
    # A return to the cluster that was undone repeats no revision either.
    seen = revision_of(member)
    cluster.destroy()
    cluster.start(f"--restore-from={undone}", f"--restore-to-revision={undone_revision}")
    assert revision_of(member) > seen, "no revision is used twice after the return"


@pytest.mark.cluster(nodes=1, extra=[*QUICK, FREQUENT_CHECKS])
def test_an_empty_cluster_in_the_place_of_a_restore_is_reported(cluster):
    member = cluster.members[0]
    write_and_archive(cluster, 30)
    await_manifest(cluster)
    cluster.destroy()
    old = set(cluster.objects())
    cluster.start()
    wait_for("doctor warns", lambda: "archives of other clusters" in cluster.keelctl("doctor", "--watch-for=1ms").stdout, 60)
    assert f"/{header_of(member).cluster_id:x}" in await_log(member, "archive_ambiguous")
    wait_until_archived(cluster)
    listed = cluster.fails("archive", "status", cluster.archive)
    assert re.findall(r"^  cluster \w+, .* at revision (.*)$", listed, re.MULTILINE) == [str(cluster.load.revision_of(30)), "1 (empty)"], listed
    cluster.destroy()
    added = set(cluster.objects()) - old
    # SeaweedFS keeps empty folders, and a restore takes those for a newer archive that has been lost.
    for key in sorted(added | {key.rpartition("/")[0] + "/" for key in added}, reverse=True):
        cluster.store.call("DELETE", key)
    cluster.start(f"--restore-from={cluster.archive}")
    cluster.succeeds("settings", "set", "archive-rehearsal-interval", "1h")
    assert cluster.check_restored() == 30, "restored writes"
    await_log(member, "rehearsal_passed")
    await_checks(member)
    assert member.metric("keel_archive_ambiguous") == 0, "the warning in a restored cluster"


@pytest.mark.cluster(nodes=1, archives=False)
def test_two_restores_of_one_snapshot_do_not_share_an_archive(cluster):
    """Like etcd's, `snapshot restore` gives both the same id."""
    member = cluster.members[0]
    cluster.load.write(5)
    cluster.succeeds("snapshot", "save", "one.keel")

    def restore():
        cluster.destroy()
        cluster.succeeds("snapshot", "restore", "one.keel", f"--name={member.name}", f"--data-dir={member.data_dir}",
                         "--initial-cluster-token=test", f"--initial-cluster={cluster.initial}")
        cluster.start(f"--archive={cluster.archive}", *QUICK, FREQUENT_CHECKS)
        wait_until_archived(cluster)
    restore()
    before = cluster.objects("base")
    restore()
    await_log(member, "event=archive_forked")
    await_checks(member, 3)
    assert set(before) < set(cluster.objects("base")), "the bases of both"
    assert "has a fork" in cluster.fails("restore", cluster.archive, "--dry-run")


@pytest.mark.cluster(nodes=1)
def test_a_planned_stop_archives_the_last_write(cluster):
    wait_until_archived(cluster)
    cluster.load.write(20)
    assert cluster.members[0].stop() == 0, "the exit code"
    # On a starved machine the member gives up, and says so.
    if "archive_behind_at_stop" not in cluster.members[0].log():
        assert cluster.restore_beside() == 20, "restored writes"


@pytest.mark.cluster(nodes=1, extra=QUICK)
def test_a_damaged_last_segment_is_followed_by_a_new_base(cluster):
    member = cluster.members[0]
    write_and_archive(cluster, 10)
    member.kill()
    cluster.store.put(cluster.objects("segment")[-1], cluster.store.get(cluster.objects("segment")[-1])[:-1])
    cluster.start()
    cluster.succeeds("settings", "set", "archive-rehearsal-interval", "1h")
    await_log(member, "rehearsal_failed")
    wait_for("there is a new base", lambda: cluster.archive_status()["bases"] == 2, 60)
    cluster.load.write(5)
    wait_until_archived(cluster)
    assert cluster.restore_beside() == 15, "restored writes"


@pytest.mark.cluster(extra=QUICK)
def test_a_follower_with_another_key_or_address_says_so_at_once(cluster):
    wait_until_archived(cluster)
    cluster.load.write(5)
    wait_until_archived(cluster)
    follower, key = cluster.follower(), cluster.directory / "other.key"
    key.write_text(secrets.token_hex(32), encoding="ascii")
    for flag, words, event, metric in (
            (f"--archive-key-file={key}", "the same --archive-key-file", "archive_failed", "keel_archive_unwritable"),
            (f"--archive={cluster.archive}-typo", "-typo", "flag_overridden", 'keel_flag_overridden{flag="archive"}')):
        follower.kill()
        follower.start(flag)
        assert event in await_log(follower, words)
        wait_for("the metric shows it", lambda: follower.metric(metric) == 1)


@pytest.mark.cluster(nodes=2, archives=False)
def test_one_command_switches_on_backups(cluster):
    assert "bucket" in cluster.fails("settings", "set", "archive", "s3://typo/keel")
    cluster.succeeds("settings", "set", "archive", cluster.archive)
    cluster.load.write(5)
    wait_until_archived(cluster)
    assert cluster.restore_beside() == 5, "restored writes"
