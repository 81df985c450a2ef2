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
    QUICK,
    S3Cluster,
    await_log,
    await_more,
    await_refusal,
    encrypt,
    files_with_plain_values,
    revision_of,
    variables_of,
)

pytestmark = [pytest.mark.cluster(make=S3Cluster, extra=[STEADY_LEADER]), pytest.mark.xdist_group("s3")]


def write_and_destroy(cluster, count=30):
    wait_until_archived(cluster)  # so that the writes are in segments, and not in the first base
    cluster.load.write(count)
    wait_until_archived(cluster)
    cluster.destroy()


def lose_the_cluster_under_load(cluster):
    """Returns how many writes the archive must have: those acknowledged before its last segment but one arrived."""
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
    for member in cluster.members:
        assert member.log().count("event=restore_begins") == 1, f"restores of {member.name}"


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
    fast, _, slow = cluster.members
    usual, user = cluster.environment, cluster.proxy.add_user()
    cluster.proxy.choose_fault = lambda request: "hang" if request.key_id == user.access_key and request.does("get", "segment") else None

    def start(member):
        cluster.environment = usual | variables_of(user) if member is slow else usual
        member.start()
    for member in cluster.members:
        start(member)
    await_log(fast, "restore_waits_for_members")
    wait_for("a member is in the middle of its restore", cluster.proxy.injected)
    assert slow.stop() == 0, "the exit code after SIGTERM"
    hung = len(cluster.proxy.injected())
    start(slow)
    wait_for("it is there again", lambda: len(cluster.proxy.injected()) > hung)
    for member in (slow, fast):
        assert "bootstrap_done" not in member.log(), "the cluster waits for all members"
        member.kill()
    cluster.proxy.release()
    for member in (slow, fast):
        start(member)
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
    with cluster.beside(f"--restore-from={cluster.archive}", key) as member:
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


def newest_id(cluster):
    """Returns the id of the cluster whose base has the highest revision."""
    return max(cluster.objects("base"), key=lambda key: int(key.rpartition("/")[2].split("-")[3])).split("/")[-2]


@pytest.mark.cluster(nodes=1, extra=QUICK)
def test_a_flag_from_the_last_disaster_brings_back_no_old_data(cluster):
    member = cluster.members[0]
    write_and_destroy(cluster)
    first = f"--restore-from={cluster.archive}/{newest_id(cluster)}"
    cluster.start(first)
    cluster.load.rewind(cluster.check_restored())
    write_and_destroy(cluster, 10)
    undone = newest_id(cluster)
    member.start(first)
    assert "has archived newer data" in await_refusal(member)
    # An earlier moment is a new decision. Its cluster replaces both others, and repeats no revision.
    cluster.start(first, f"--restore-to-revision={cluster.load.revision_of(20)}")
    assert revision_of(member) > cluster.load.revision_of(40), "no revision is used twice"
    cluster.load.rewind(cluster.check_restored())
    cluster.load.write(3)
    wait_until_archived(cluster)
    # The first address alone would bring back the writes that this restore has undone.
    cluster.destroy()
    member.start(first)
    assert f"/{newest_id(cluster)} to get it" in await_refusal(member)
    # On other machines, the newest cluster could be a drill, so a restore lets the operator choose.
    with cluster.beside(starts=False) as other:
        other.start(f"--restore-from={cluster.archive}")
        assert "several clusters" in await_refusal(other)
    cluster.start(f"--restore-from={cluster.archive}")
    assert cluster.check_restored() == 23, "writes of the newest cluster"
    # A return to the cluster that was undone repeats no revision either.
    seen = revision_of(member)
    cluster.destroy()
    cluster.start(f"--restore-from={cluster.archive}/{undone}")
    assert revision_of(member) > seen, "no revision is used twice after the return"


@pytest.mark.cluster(nodes=1, extra=[*QUICK, "--archive-rehearsal-interval=0"])
def test_an_empty_cluster_in_the_place_of_a_restore_is_reported(cluster):
    member = cluster.members[0]
    write_and_destroy(cluster)
    old = set(cluster.objects())
    cluster.start()
    wait_for("doctor warns", lambda: "archives of other clusters" in cluster.keelctl("doctor", "--watch-for=1ms").stdout, 60)
    assert "--restore-from=" in await_log(member, "archive_ambiguous")
    listed = cluster.fails("archive", "status", cluster.archive)
    assert re.findall(r"^  \w+: .* newest revision (.*)$", listed, re.MULTILINE) == [str(cluster.load.revision_of(30)), "1 (empty)"], listed
    cluster.destroy()
    for key in set(cluster.objects()) - old:
        cluster.store.call("DELETE", key)
    cluster.start(f"--restore-from={cluster.archive}")
    cluster.succeeds("settings", "set", "archive-rehearsal-interval", "1h")
    assert cluster.check_restored() == 30, "restored writes"
    await_log(member, "rehearsal_passed")
    assert member.metric("keel_archive_ambiguous") == 0, "the warning in a restored cluster"


@pytest.mark.cluster(nodes=1, archives=False)
def test_two_restores_of_one_snapshot_do_not_share_an_archive(cluster):
    member = cluster.members[0]
    cluster.load.write(5)
    cluster.succeeds("snapshot", "save", "one.keel")

    def restore():
        cluster.destroy()
        cluster.succeeds("snapshot", "restore", "one.keel", f"--name={member.name}", f"--data-dir={member.data_dir}",
                         "--initial-cluster-token=test", f"--initial-cluster={cluster.initial}")
        cluster.start(f"--archive={cluster.archive}", *QUICK)
    restore()
    wait_until_archived(cluster)
    restore()
    assert "another cluster with the same id" in await_log(member, "step=resume")


@pytest.mark.cluster(nodes=1)
def test_a_planned_stop_archives_the_last_write(cluster):
    wait_until_archived(cluster)
    cluster.load.write(20)
    assert cluster.members[0].stop() == 0, "the exit code"
    # On a starved machine the member gives up, and says so.
    if "archive_behind_at_stop" not in cluster.members[0].log():
        assert cluster.restore_beside() == 20, "restored writes"


@pytest.mark.cluster(nodes=1, extra=QUICK)
def test_a_damaged_last_segment_becomes_a_gap(cluster):
    wait_until_archived(cluster)
    cluster.load.write(10)
    wait_until_archived(cluster)
    cluster.members[0].kill()
    cluster.store.put(cluster.objects("segment")[-1], cluster.store.get(cluster.objects("segment")[-1])[:-1])
    cluster.start()
    await_log(cluster.members[0], "archive_gap")
    cluster.load.write(5)
    wait_until_archived(cluster)
    assert cluster.restore_beside() == 15, "restored writes"


@pytest.mark.cluster(extra=QUICK)
def test_a_follower_with_another_key_or_address_says_so_at_once(cluster):
    wait_until_archived(cluster)
    cluster.load.write(5)
    await_more(cluster, 1, kind="tip")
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
