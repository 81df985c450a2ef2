"""Cases about what a restore promises: drills only read, revisions never repeat, and its time and disk are known."""

import datetime
import json
import re

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.system.backup.calls import UNUSED_MEMBER, wait_until_archived
from tests.system.s3.s3_cluster import (
    QUICK,
    S3Cluster,
    await_more,
    await_rehearsal,
    encrypt,
    files_with_plain_values,
    grow_log,
    revision_of,
    variables_of,
    write_and_archive,
    write_and_destroy,
)

pytestmark = [pytest.mark.cluster(make=S3Cluster, nodes=1, extra=[STEADY_LEADER, *QUICK]), pytest.mark.xdist_group("s3")]


def restore_in_place(cluster, *flags):
    member = cluster.members[0]
    cluster.succeeds("restore", "--drill", cluster.archive, f"--name={member.name}", f"--data-dir={member.data_dir}",
                     f"--initial-cluster={cluster.initial}", "--initial-cluster-token=test", *flags)
    cluster.start()


def test_a_drill_of_three_members_only_reads_a_live_archive(cluster):
    write_and_archive(cluster, 10)
    user = cluster.proxy.add_user()
    with cluster.beside(f"--restore-from={cluster.archive}", STEADY_LEADER, nodes=3, starts=False, variables=variables_of(user)) as first:
        with cluster.load.running():
            await_more(cluster, 2)
            first.cluster.start()
        assert cluster.check_restored(first.cluster.members) > 10, "restored writes"
        first.kill()
        wait_for("the two that have joined accept a write", lambda: first.cluster.members[1].put("drill", "x"), 60)
        for member in first.cluster.running():
            member.stop()
    assert {one.method for one in cluster.proxy.requests if one.key_id == user.access_key} == {"GET"}, "the requests of the drill"
    write_and_archive(cluster, 5)
    assert cluster.restore_beside() == cluster.load.acknowledged, "writes of a restore after the drill"


@pytest.mark.parametrize("remedy", ["start", "remove"])
def test_a_restored_member_acknowledges_no_write_while_it_has_the_only_copy(cluster, remedy):
    write_and_destroy(cluster, 5)
    with cluster.beside(STEADY_LEADER, nodes=3, starts=False) as first:
        endpoint = f"--endpoints={first.endpoint}"
        cluster.succeeds("restore", "--drill", cluster.archive, f"--name={first.name}", f"--data-dir={first.data_dir}",
                         f"--initial-cluster={first.cluster.initial}", "--initial-cluster-token=test")
        for _ in range(2):
            first.start()
            first.await_values({"load/count": "5"})
            assert "takes no writes until a second member" in cluster.fails("put", "order", "1", endpoint)
            assert '"restored-alone"' in cluster.keelctl("doctor", "--watch-for=1ms", "-w", "json", endpoint).stdout
            first.kill()
        first.start()
        first.await_values({"load/count": "5"})
        if remedy == "start":
            first.cluster.members[1].start()
        else:
            for listed in json.loads(cluster.succeeds("member", "list", "-w", "json", endpoint))["members"]:
                if "name" not in listed:
                    cluster.succeeds("member", "remove", f"{listed['ID']:x}", endpoint)
        wait_for("a write succeeds", lambda: first.put("order", "1"), 60)


@pytest.mark.parametrize("kind", ["archive", "snapshot"])
def test_a_second_restore_repeats_no_revision(cluster, kind):
    """The first restored cluster has no archive, so nothing tells the second one which revisions were used."""
    seen, source = write_and_archive(cluster, 5), cluster.archive
    if kind == "snapshot":
        cluster.succeeds("snapshot", "save", source := f"{cluster.folder}/one.keel")
    cluster.destroy()
    for restore in (lambda: cluster.restored_by_keelctl("restore", "--drill", source), lambda: cluster.beside(f"--restore-from={source}")) * 2:
        with restore() as member:
            assert cluster.load.check_state(member) == 5, "restored writes"
            assert revision_of(member) > seen, "no revision is used twice"
            # A watch that goes on where it was must not miss events silently.
            assert "compacted" in cluster.fails("watch", "token", f"--rev={seen + 1}", f"--endpoints={member.endpoint}")
            for number in range(20):
                assert member.put("token", str(number))
            seen = revision_of(member)


def test_a_revision_of_a_restored_cluster_is_a_moment(cluster):
    """It has more digits than a time in milliseconds."""
    write_and_destroy(cluster, 5)
    restore_in_place(cluster)
    cluster.load.rewind(5)
    revision = write_and_archive(cluster, 5)
    write_and_archive(cluster, 5)
    assert cluster.succeeds("get", "load/count", f"--rev={revision}", "--print-value-only") == "10\n"
    with cluster.restored_by_keelctl("restore", "--drill", cluster.archive, f"--to={revision}") as member:
        assert cluster.load.check_state(member) == 10, "restored writes"


@pytest.mark.parametrize("program", ["keelctl", "keeld"])
def test_the_operator_raises_a_counter_before_applications_can_write(cluster, program):
    member = cluster.members[0]

    def next_order():
        return int(cluster.succeeds("add", "orders/last", "1"))
    next_order()
    wait_until_archived(cluster)
    cluster.proxy.choose_fault = lambda request: "503"
    issued = [next_order() for _ in range(3)]
    cluster.destroy()
    cluster.proxy.release()
    if program == "keelctl":
        restore_in_place(cluster, "--read-only")
    else:
        cluster.extra += [f"--restore-from={cluster.archive}", "--read-only"]
        cluster.start()
    assert member.has("orders/last", "1"), "the archive lacks the last orders"
    for command in (("add", "orders/last", "1"), ("put", "orders/2", "tea"), ("del", "orders/last")):
        assert "this cluster is read-only" in cluster.fails(*command)
    assert "read-only" in cluster.findings()
    cluster.succeeds("add", "orders/last", "1000", "--note=recovery")
    member.kill()
    cluster.start()
    assert "this cluster is read-only" in cluster.fails("add", "orders/last", "1")
    cluster.succeeds("settings", "reset", "read-only")
    assert next_order() == 1002 > max(issued), "no number is issued twice"
    assert "read-only" not in cluster.findings()
    member.kill()
    cluster.start()
    assert next_order() == 1003, "a flag that stays in place has no effect on later starts"


@pytest.mark.cluster(starts=False)
@pytest.mark.parametrize("program", ["keelctl", "keeld"])
def test_no_plain_byte_reaches_the_disk_during_an_encrypted_restore(cluster, program):
    proxy, archive_key = cluster.proxy, encrypt(cluster)
    disk_key = cluster.extra[-1]
    proxy.choose_fault = lambda request: "hang"  # so that the first base has values
    cluster.start()
    cluster.load.write(20)
    proxy.release()
    write_and_archive(cluster, 5)
    write_and_destroy(cluster, 5)
    last = cluster.objects("segment")[-1]

    def find_plain_files_in_the_middle(*flags):
        """Stops the restore when it has unpacked the base, and waits for the last segment."""
        bases, hung = len(proxy.done("get", "base")), len(proxy.injected())
        proxy.choose_fault = lambda request: "hang" if request.key == last and len(proxy.done("get", "base")) > bases else None
        with cluster.beside(f"--restore-from={cluster.archive}", archive_key, *flags, starts=False) as member:
            place = member.cluster.directory
            member.cluster.environment["TMPDIR"] = str(place)
            if program == "keeld":
                member.start()
            else:
                member.process = cluster.start_keelctl("restore", cluster.archive, archive_key.replace("archive-", "", 1), *flags,
                                                       f"--data-dir={member.data_dir}", *UNUSED_MEMBER, variables={"TMPDIR": place})
            wait_for("the restore waits for a segment", lambda: len(proxy.injected()) > hung, 60)
            member.kill()
            proxy.await_end_of_clients()
            return files_with_plain_values(place)
    assert find_plain_files_in_the_middle("--drop-encryption"), "the search finds values in a restore without a key"
    assert find_plain_files_in_the_middle(disk_key) == [], "files with readable values"


@pytest.mark.cluster(extra=["--archive-base-log-bytes=200000"])
def test_bases_follow_the_size_of_the_log(cluster):
    member = cluster.members[0]

    def bases():
        return [int(revision) for revision in re.findall(r"event=archive_base .*revision=(\d+)", member.log())]

    def check_next_base(too_few_bytes, more_bytes):
        before = bases()
        grow_log(member, too_few_bytes)
        write_and_archive(cluster, 1)
        revision = write_and_archive(cluster, 1)
        grow_log(member, more_bytes)
        wait_for("there is another base", lambda: len(bases()) > len(before), 60)
        assert bases() == [*before, revision], "the revisions of the bases"
    wait_until_archived(cluster)
    check_next_base(100_000, 150_000)
    cluster.fill(1)
    wait_for("a base has the large value", lambda: bases()[-1] == revision_of(member), 60)
    # A base costs more than a replay of a log that is smaller than it.
    check_next_base(500_000, 700_000)


def test_the_status_shows_the_window_and_the_cost_of_a_restore(cluster):
    def moment_ms(text):
        return round(datetime.datetime.fromisoformat(text).timestamp() * 1000)
    wait_until_archived(cluster)
    cluster.fill(1)
    revision = write_and_archive(cluster, 5)
    cluster.succeeds("settings", "set", "archive-rehearsal-interval", "1h")
    await_rehearsal(cluster)
    wait_for("the archive knows how fast it was", lambda: cluster.archive_status()["restoreMs"])
    archive = cluster.archive_status()
    backup = json.loads(cluster.succeeds("status", "-w", "json"))["backup"]
    assert archive["firstTimeMs"] == pytest.approx(moment_ms(backup["oldestTime"]), abs=1), "the oldest moment"
    assert archive["firstTimeMs"] < archive["lastTimeMs"] <= moment_ms(backup["restorableTime"]) + 1, "the newest moment"
    assert backup["restoreSeconds"] > 0 and backup["restoreDiskBytes"] >= 1 << 20, backup
    assert archive["restoreDiskBytes"] >= 1 << 20 and archive["lastRevision"] == revision, archive
    cost = r"needs about \S+ ?\w+ and \S+ ?\w+ of disk"
    assert re.search(rf"restorable to 20\S+Z .*\n +earliest 20\S+Z +a restore {cost}", cluster.succeeds("status"))
    assert re.search(cost, cluster.succeeds("archive", "status", cluster.archive))
    plan = cluster.succeeds("restore", cluster.archive, "--dry-run", "--data-dir=made", *UNUSED_MEMBER)
    assert f"the newest state, which is revision {revision}," in plan and re.search(cost, plan), plan
    assert list(cluster.directory.glob("made*")) == [], "files of a dry run"
