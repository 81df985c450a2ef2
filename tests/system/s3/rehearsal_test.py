"""Cases in which a member rehearses a restore."""

import collections
import pathlib
import re

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.system.backup.calls import make_leader, wait_until_archived
from tests.system.s3.s3_cluster import (
    QUICK,
    S3Cluster,
    await_log,
    await_more,
    await_rehearsal,
    encrypt,
    files_with_plain_values,
    grow_log,
    write_and_archive,
)

pytestmark = [pytest.mark.cluster(make=S3Cluster, extra=[STEADY_LEADER]), pytest.mark.xdist_group("s3")]

OFTEN = (*QUICK, "--archive-rehearsal-interval=300ms")
# The member gets a disk of 256 MiB, of which a rehearsal leaves three quarters free.
SMALL_DISK = 'mount -t tmpfs -o size=256m keel-test "$0" && head -c 100M /dev/zero >"$0/filler" && exec "$@"'


def passed_at(member):
    return member.metric("keel_archive_rehearsal_seconds")


@pytest.mark.cluster(extra=["--archive-interval=100ms"])
def test_the_next_leader_keeps_the_schedule_of_rehearsals(cluster):
    first = cluster.leader()
    passed_s = wait_for("the first rehearsal passes", lambda: passed_at(first), 60)
    assert list(cluster.directory.glob("*/rehearsal")) == [], "scratch directories"
    wait_for("the archive knows it", lambda: "the last rehearsal passed" in cluster.succeeds("archive", "status", cluster.archive))
    second = cluster.follower()
    make_leader(cluster, second)
    with cluster.load.running():
        await_more(cluster, 10)
    assert (passed_at(second), passed_at(first)) == (passed_s, 0), "the last rehearsal on the new and on the old leader"
    assert sum(member.log().count("event=rehearsal_passed") for member in cluster.members) == 1, "rehearsals"


@pytest.mark.cluster(nodes=2, extra=QUICK)
def test_a_follower_rehearses_and_replays_the_longest_stretch(cluster):
    """The rehearsal comes just after a base, which leaves nothing to replay for the newest moment."""
    leader = cluster.leader()
    wait_until_archived(cluster)
    grow_log(leader, 500_000)
    write_and_archive(cluster, 1)
    cluster.succeeds("settings", "set", "archive-base-interval", "1ms")
    wait_for("there is a second base", lambda: cluster.archive_status()["bases"] > 1, 60)
    cluster.succeeds("settings", "set", "archive-rehearsal-interval", "1h")
    rehearser = await_rehearsal(cluster)
    assert rehearser is not leader and "event=rehearsal_" not in leader.log(), "the leader leaves it to the follower"
    replayed = dict(re.findall(r"event=rehearsal_replayed base=(\S+) entries=(\d+)", rehearser.log()))
    oldest = "/".join(cluster.objects("base")[0].split("/")[-2:])
    assert len(replayed) == 2 and int(replayed[oldest]) > 50, f"the entries after each base: {replayed}"
    wait_for("the leader knows the result", lambda: passed_at(leader))


def damage_is_found_and_healed(cluster, damaged):
    member, proxy = cluster.members[0], cluster.proxy
    passed = member.log().count("event=rehearsal_passed")
    wait_for("two rehearsals pass", lambda: member.log().count("event=rehearsal_passed") >= passed + 2, 60)
    proxy.choose_fault = lambda request: "hang" if request.does("put", "base") else None
    content = bytearray(cluster.store.get(damaged))
    content[len(content) // 2] ^= 1
    cluster.store.put(damaged, bytes(content))
    assert damaged.rpartition("/")[2] in await_log(member, "rehearsal_failed")
    wait_for("the metric shows the failure", lambda: member.metric("keel_archive_rehearsal_failed") == 1)
    assert member.metric("keel_archive_lost") == 1, "the first failure names the object"
    wait_for("the archive knows it", lambda: "the last rehearsal FAILED" in cluster.succeeds("archive", "status", cluster.archive))
    assert "is damaged" in cluster.fails("archive", "verify", cluster.archive)
    assert "a rehearsal has found" in cluster.keelctl("restore", cluster.archive, "--dry-run").stderr
    proxy.release()
    wait_for("a rehearsal passes with the new base", lambda: member.metric("keel_archive_rehearsal_failed") == 0, 60)
    assert cluster.restore_beside() == 20, "restored writes"


@pytest.mark.cluster(nodes=1, extra=OFTEN)
def test_a_rehearsal_finds_a_damaged_segment_and_a_new_base_heals(cluster):
    write_and_archive(cluster, 20)
    damaged = cluster.objects("segment")[-1]
    # Otherwise the leader would still have the entries in memory, and replace this piece by a whole segment.
    cluster.members[0].stop()
    cluster.start()
    damage_is_found_and_healed(cluster, damaged)


@pytest.mark.cluster(nodes=1, archives=False, extra=OFTEN)
def test_a_rehearsal_finds_a_damaged_base_and_a_new_one_heals(cluster):
    """Nothing is written after the base, and yet a new one is due."""
    cluster.load.write(20)
    cluster.members[0].stop()
    cluster.start(f"--archive={cluster.archive}")
    wait_until_archived(cluster)
    damage_is_found_and_healed(cluster, cluster.objects("base")[-1])


@pytest.mark.cluster(nodes=1, starts=False, extra=OFTEN)
def test_a_rehearsal_is_skipped_while_space_is_short(cluster):
    member, disk = cluster.members[0], cluster.directory / "disk"
    disk.mkdir()
    member.data_dir = disk / "data"
    member.runner = ["unshare", "--map-root-user", "--mount", "sh", "-c", SMALL_DISK, disk]
    cluster.start()
    assert "disk space is short" in await_log(member, "rehearsal_skipped")
    wait_for("the metric counts that", lambda: member.metric("keel_archive_rehearsals_skipped_total") > 0)
    cluster.load.write(5)
    assert (passed_at(member), member.metric("keel_archive_rehearsal_failed")) == (0, 0), "rehearsals that have passed or failed"
    pathlib.Path(f"/proc/{member.process.pid}/root{disk}/filler").unlink()
    await_log(member, "rehearsal_passed")


@pytest.mark.cluster(nodes=1, starts=False, extra=QUICK)
def test_the_scratch_copy_is_encrypted_and_removed_after_a_crash(cluster):
    member = cluster.members[0]
    scratch = member.data_dir / "rehearsal"
    encrypt(cluster)
    # The first base comes after these writes, so it has values.
    cluster.proxy.choose_fault = lambda request: "hang"
    cluster.start()
    cluster.load.write(20)
    cluster.proxy.release()
    wait_until_archived(cluster)
    cluster.load.write(5)
    wait_until_archived(cluster)
    # A rehearsal reads the segments when it has unpacked the base.
    cluster.proxy.choose_fault = lambda request: "hang" if request.does("get", "segment") and scratch.exists() else None
    cluster.succeeds("settings", "set", "archive-rehearsal-interval", "1h")
    wait_for("the rehearsal waits for a segment", lambda: any(one.does("get") for one in cluster.proxy.injected()), 60)
    member.kill()
    assert any(path.is_file() for path in scratch.rglob("*")), "the crash has left a scratch copy"
    assert files_with_plain_values(scratch) == [], "files with readable values"
    # No new rehearsal begins, which would remove the copy at its end.
    cluster.proxy.choose_fault = lambda request: "hang" if request.does("get", "segment") else None
    cluster.start()
    wait_for("the scratch copy is removed", lambda: not scratch.exists())


@pytest.mark.cluster(nodes=1, extra=QUICK)
def test_a_rehearsal_finds_damage_before_the_newest_base(cluster):
    member = cluster.members[0]
    wait_until_archived(cluster)
    cluster.load.write(10)
    wait_until_archived(cluster)
    damaged = cluster.objects("segment")[0]
    cluster.succeeds("settings", "set", "archive-base-interval", "100ms")
    with cluster.load.running():
        await_more(cluster, 3, kind="base")
    cluster.succeeds("settings", "set", "archive-base-interval", "24h")
    member.kill()
    cluster.store.put(damaged, cluster.store.get(damaged)[:-1])
    cluster.start()
    cluster.succeeds("settings", "set", "archive-rehearsal-interval", "1h")
    assert damaged.rpartition("/")[2] in await_log(member, "rehearsal_failed")


@pytest.mark.cluster(nodes=1, extra=QUICK)
def test_seven_rehearsals_read_each_old_base_once_more_and_report_each_damage_once(cluster):
    member, proxy = cluster.members[0], cluster.proxy

    def await_passes(count):
        goal = member.log().count("event=rehearsal_passed") + count
        wait_for(f"{count} more rehearsals pass", lambda: member.log().count("event=rehearsal_passed") >= goal, 120)

    wait_until_archived(cluster)
    cluster.succeeds("settings", "set", "archive-base-interval", "100ms")
    with cluster.load.running():
        await_more(cluster, 5, kind="base")
    cluster.succeeds("settings", "set", "archive-base-interval", "24h")
    cluster.succeeds("settings", "set", "archive-rehearsal-interval", "300ms")
    await_passes(1)
    passed, seen = member.log().count("event=rehearsal_passed"), len(proxy.requests)
    await_passes(15)
    replayed = tuple(re.findall(r"event=rehearsal_replayed base=(\S+)", member.log()))
    old, second, *_ = [key for key in cluster.objects("base") if not key.endswith(replayed)]
    reads = collections.Counter(one.identity for one in proxy.requests[seen:] if one.does("get") and one.key == old)
    cycles = (member.log().count("event=rehearsal_passed") - passed) // 7
    assert reads and 2 <= min(reads.values()) <= cycles + 1, f"reads of an old base in {cycles} cycles: {reads}"

    def flip_a_bit(key):
        content = bytearray(cluster.store.get(key))
        content[len(content) // 2] ^= 1
        cluster.store.put(key, bytes(content))

    # The second base is older than the first failure.
    for count, key in enumerate((old, second), 1):
        flip_a_bit(key)
        wait_for("a rehearsal finds the damage",
                 lambda key=key: re.search("event=rehearsal_failed.*" + key.rpartition("/")[2], member.log()), 120)
        await_passes(8)
        assert member.log().count("event=rehearsal_failed") == count, "reports of damage"
        assert member.metric("keel_archive_lost") == count, "the damage stays visible"
    wait_for("the archive knows it", lambda: cluster.succeeds("archive", "status", cluster.archive).count("DAMAGED") == 2)
    for key in (old, second):
        flip_a_bit(key)
    wait_for("a rehearsal sees the repair", lambda: member.metric("keel_archive_lost") == 0, 120)
