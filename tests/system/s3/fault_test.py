"""Cases in which the object storage fails, is slow, or refuses deletes, and cases that count its requests."""

import itertools
import json
import random
import re
import shutil
import signal
import threading

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.system.backup.calls import UNUSED_MEMBER, make_leader, wait_until_archived
from tests.system.s3.fault_proxy import DOWNLOAD_FAULTS, UPLOAD_FAULTS
from tests.system.s3.s3_cluster import (
    FREQUENT_CHECKS,
    QUICK,
    TWO_PARTS_MIB,
    S3Cluster,
    await_checks,
    await_log,
    await_manifest,
    await_more,
    await_rehearsal,
    write_and_archive,
)

pytestmark = [pytest.mark.cluster(make=S3Cluster, extra=[STEADY_LEADER]), pytest.mark.xdist_group("s3")]


def faults_in_turn():
    """Half of the requests get a fault, and each operation gets each fault in turn. No request gets two in a row, and no
    reply is flipped twice, so a client that repeats its requests must succeed."""
    turns, generator, hit, flipped = {}, random.Random(3), set(), set()

    def choose_fault(request):
        if request.identity in hit or generator.random() < 0.5:
            hit.discard(request.identity)
            return None
        fault = next(turns.setdefault(request.operation, itertools.cycle(DOWNLOAD_FAULTS if request.method == "GET" else UPLOAD_FAULTS)))
        if fault == "flip reply":
            if request.identity in flipped:
                return None
            flipped.add(request.identity)
        hit.add(request.identity)
        return fault
    return choose_fault


def change_leaders_under_faults(cluster, changes, hangs):
    proxy, load = cluster.proxy, cluster.load
    wait_until_archived(cluster)
    proxy.page_size = 20
    faults = faults_in_turn()
    must_hang = threading.Event()

    def has_had(operation, kinds):
        return set(kinds) <= {one.fault for one in proxy.injected() if one.operation == operation}

    def choose_fault(request):
        if must_hang.is_set() and request.does("put", "segment"):
            must_hang.clear()
            return "hang"
        return faults(request)
    proxy.choose_fault = choose_fault
    with load.running():
        for change in itertools.count():
            if change >= changes and has_had("put", UPLOAD_FAULTS) and has_had("get", DOWNLOAD_FAULTS):
                break
            # The segment that hangs arrives after the next leader has begun, or just when it does.
            if change < hangs:
                must_hang.set()
                wait_for("an upload hangs", lambda: not must_hang.is_set(), 60)
            leader = cluster.leader()
            if change % 2 == 0:
                make_leader(cluster, cluster.others(leader)[change // 2 % 2])
            else:
                leader.kill()
                leader.start()
                cluster.wait_healthy()
            await_more(cluster, 2)
    load.write(1)
    wait_until_archived(cluster)
    wait_for("the leader has checked the archive", lambda: cluster.leader().metric("keel_archive_checks_total"), 120)
    for event in ("rehearsal_failed", "archive_objects_lost", "archive_forked"):
        assert [member.name for member in cluster.members if event in member.log()] == [], f"members with the false alarm {event}"
    cluster.destroy()
    text = cluster.succeeds("archive", "verify", cluster.archive)
    assert "gap" not in text, text
    while not has_had("list", DOWNLOAD_FAULTS):
        assert cluster.archive_status()["lastRevision"] == load.revision_of(load.acknowledged), "the end of the archive"
    assert cluster.restore_beside() == load.acknowledged, "writes of the latest restore"
    for number in random.Random(4).sample(range(1, load.acknowledged), changes // 2):
        assert cluster.restore_beside(f"--restore-to-revision={load.revision_of(number)}") == number, "restored writes"
    print(f"  {len(proxy.injected())} faults in {len(proxy.requests)} requests, {change} leader changes, {load.acknowledged} writes", flush=True)


BUSY_ARCHIVE = ("--archive-interval=200ms", "--archive-base-interval=3s", "--archive-rehearsal-interval=1s")


@pytest.mark.cluster(extra=BUSY_ARCHIVE)
def test_faults_during_leader_changes_leave_no_hole(cluster):
    change_leaders_under_faults(cluster, changes=4, hangs=2)


@pytest.mark.slow
@pytest.mark.cluster(extra=BUSY_ARCHIVE)
def test_faults_during_many_leader_changes_leave_no_hole(cluster):
    change_leaders_under_faults(cluster, changes=20, hangs=10)


@pytest.mark.cluster(nodes=1, extra=QUICK)
def test_a_flipped_bit_never_changes_a_restore(cluster):
    proxy = cluster.proxy
    for _ in range(4):
        wait_until_archived(cluster)
        revision = cluster.load.write(2)
    wait_until_archived(cluster)
    cluster.destroy()
    proxy.page_size = 3
    restore = ("restore", cluster.archive, *UNUSED_MEMBER, "--data-dir=made", "-w", "json")

    def restore_despite(operation, choose_bit):
        """Flips the first reply to each request."""
        seen = len(proxy.requests)
        proxy.choose_bit = choose_bit
        proxy.choose_fault = lambda request: "flip reply" if request.operation == operation and not any(
            one.identity == request.identity for one in proxy.requests[seen:]) else None
        assert json.loads(cluster.succeeds(*restore))["revision"] == revision, f"the revision after a damaged {operation}"
        shutil.rmtree(cluster.directory / "made")
    # A file begins with its kind and its version, and ends with its hash.
    for at in (0, 4, 8, 12, 40, -1):
        restore_despite("get", lambda body: (at % len(body), 1))
    # These bits make an object, or the place of the next page, seem to be a later one.
    for text, offset in ((b"/segment-", 1), (b"/segment-", 10), (b"/manifest-", 1), (b"/manifest-", 12), (b"</Size>", -1),
                         (b"</NextContinuationToken>", -1), (b"</Key>", -1), (b"</IsTruncated>", -1)):
        restore_despite("list", lambda body: (max(body.rfind(text) + offset, 0), 2))
    proxy.choose_fault = lambda request: "flip reply" if request.does("get", "segment") else None
    proxy.choose_bit = lambda body: (len(body) // 2, 0)
    assert "segment-" in cluster.fails(*restore)
    assert list(cluster.directory.glob("made*")) == [], "remains of a failed restore"


@pytest.mark.cluster(nodes=1, extra=QUICK)
@pytest.mark.parametrize("is_promised", [True, False])
def test_a_lost_segment_is_reported(cluster, is_promised):
    """Either a manifest names the segment, or a later segment shows that it has existed."""
    wait_until_archived(cluster)
    early = cluster.objects("manifest")
    for _ in range(3):
        write_and_archive(cluster, 5)
    if is_promised:
        await_manifest(cluster)
    cluster.destroy()
    for key in (cluster.objects("segment")[-2], *(() if is_promised else set(cluster.objects("manifest")) - set(early))):
        cluster.store.call("DELETE", key)
    for command in (("archive", "verify"), ("restore", "--data-dir=made", *UNUSED_MEMBER)):
        assert re.search(r"segment-\S+ (is|are) missing", cluster.fails(*command, cluster.archive)), command
    assert is_promised or "OUTDATED" in cluster.succeeds("archive", "status", cluster.archive)


@pytest.mark.cluster(extra=QUICK)
def test_a_dead_store_delays_no_write_and_no_stop(cluster):
    proxy, load = cluster.proxy, cluster.load
    load.write(5)
    wait_until_archived(cluster)
    proxy.choose_fault = lambda request: "hang"
    load.write(1)
    wait_for("an upload hangs", proxy.injected)
    load.write(100)
    assert len(proxy.injected()) < 20, "the writes have not waited for requests to time out"
    leader = cluster.leader()
    assert leader.metric("keel_archive_exposure_seconds") > 0, "the leader shows that the archive is behind"
    # A member gives up on a silent server only after 50 s.
    assert leader.stop(timeout_s=20) == 0, "the exit code after SIGTERM"
    load.write(20)
    proxy.release()
    wait_until_archived(cluster)
    assert cluster.restore_beside() == load.acknowledged, "writes in the archive after it has caught up"


@pytest.mark.cluster(nodes=1,
                     extra=(*QUICK, "--archive-base-interval=300ms", "--archive-retention=600ms", "--archive-daily-bases=0"))
def test_refused_deletes_are_tried_again(cluster):
    proxy, member = cluster.proxy, cluster.members[0]
    proxy.choose_fault = lambda request: "locked" if request.operation == "delete" else None
    with cluster.load.running():
        wait_for("the delete of a base is refused", lambda: any("/base-" in key for key in list(proxy.refused_deletes)), 60)
        wait_for("the metric shows that", lambda: member.metric("keel_archive_cleaning_postponed") == 1)
    cluster.load.write(1)
    wait_until_archived(cluster)
    assert member.metric("keel_archive_failures_total") == 0, "failures of the archive"
    cluster.succeeds("archive", "verify", cluster.archive)
    refused = {key for key in list(proxy.refused_deletes) if "/.check-" not in key}
    assert refused <= set(cluster.objects()), "the locked objects still exist"
    proxy.release()
    with cluster.load.running():
        wait_for("they are deleted", lambda: refused.isdisjoint(cluster.objects()), 60)
        wait_for("the metric shows that", lambda: member.metric("keel_archive_cleaning_postponed") == 0)
    cluster.load.write(1)
    wait_until_archived(cluster)
    cluster.destroy()
    assert cluster.restore_beside() == cluster.load.acknowledged, "restored writes"


@pytest.mark.cluster(nodes=1, extra=(*QUICK, "--archive-base-interval=300ms"))
def test_a_failed_base_shows_although_later_segments_succeed(cluster):
    member = cluster.members[0]
    wait_until_archived(cluster)
    cluster.proxy.choose_fault = lambda request: "denied" if request.does("put", "base") else None
    with cluster.load.running():
        wait_for("a base has failed", lambda: member.metric("keel_archive_base_failed") == 1, 60)
    cluster.load.write(1)
    wait_until_archived(cluster)
    wait_for("doctor says so", lambda: "archive-base-failed" in cluster.finish(cluster.start_keelctl("doctor", "--watch-for=1ms")).stdout)


def hang_second_parts(cluster):
    """Returns a function that waits until an upload has stored its first part, and hangs in its second."""
    proxy, seen = cluster.proxy, len(cluster.proxy.requests)
    proxy.choose_fault = lambda request: "hang" if request.query.get("partNumber") == "2" else None
    return lambda: wait_for("an upload is half done", lambda: {(None, 200), ("hang", None)} <= {
        (one.fault, one.status) for one in proxy.requests[seen:] if one.operation == "part"}, 60)


@pytest.mark.cluster(nodes=1, archives=False)
def test_a_large_snapshot_is_whole_or_absent(cluster):
    proxy = cluster.proxy
    cluster.fill(TWO_PARTS_MIB)
    cluster.load.write(5)
    save = ("snapshot", "save", "--rate=0", f"{cluster.folder}/large.keel")
    for ending, left in ((signal.SIGINT, 0), (signal.SIGKILL, 1)):
        await_half = hang_second_parts(cluster)
        saving = cluster.start_keelctl(*save)
        await_half()
        saving.send_signal(ending)
        assert cluster.finish(saving).returncode != 0, "an interrupted save fails"
        assert (cluster.objects(), len(cluster.unfinished())) == ([], left), f"objects and unfinished uploads after {ending.name}"
    assert "does not exist" in cluster.fails("snapshot", "verify", save[-1])

    faults = {"part": ["flip request", "cut request", "503", "lose reply"], "complete": ["error in 200", "lose reply"]}
    proxy.choose_fault = lambda request: faults[request.operation].pop(0) if faults.get(request.operation) else None
    cluster.succeeds(*save)
    left = 0 if cluster.store.lists_uploads_by_prefix else 1
    assert (faults, len(cluster.unfinished())) == ({"part": [], "complete": []}, left), "unused faults and unfinished uploads"
    faults["get"] = [None, "cut reply", "flip reply", "500", "flip reply"]
    with cluster.restored_by_keelctl("snapshot", "restore", save[-1]) as member:
        assert cluster.load.check_state(member) == 5, "restored writes"
    assert faults["get"] == [], "unused faults"


@pytest.mark.cluster(archives=False, extra=(*QUICK, FREQUENT_CHECKS))
def test_the_next_leader_aborts_an_abandoned_base(cluster):
    cluster.fill(TWO_PARTS_MIB)
    cluster.load.write(5)
    for member in cluster.members:
        member.kill()
    await_half = hang_second_parts(cluster)
    cluster.start(f"--archive={cluster.archive}")
    await_half()
    abandoned = cluster.unfinished()
    assert (len(abandoned), cluster.objects("base")) == (1, []), "unfinished uploads and bases"
    cluster.proxy.choose_fault = lambda request: "hang" if request.key in abandoned and request.operation == "part" else None
    cluster.leader().kill()
    await_log(cluster.leader(), "event=archive_base")
    if cluster.store.lists_uploads_by_prefix:
        wait_for("the upload is aborted", lambda: not cluster.unfinished())
    assert len(set(cluster.objects("base")) - set(abandoned)) == len(cluster.objects("base")), "bases of the new leader"
    assert cluster.restore_beside() == 5, "restored writes"


@pytest.mark.slow
@pytest.mark.cluster(nodes=1, extra=("--archive-interval=1ms", "--archive-rehearsal-interval=0"))
def test_an_archive_has_more_objects_than_a_listing(cluster):
    wait_until_archived(cluster)
    with cluster.load.running(pause_s=0.002):
        await_more(cluster, 1100)
    cluster.members[0].kill()
    cluster.start()
    cluster.succeeds("settings", "set", "archive-base-interval", "1s")
    cluster.load.write(5)
    wait_for("there is a second base", lambda: len(cluster.objects("base")) > 1)
    wait_until_archived(cluster)
    segments = len(cluster.objects("segment"))
    assert segments > 1100, f"there are only {segments} segments"
    await_checks(cluster.members[0])
    assert cluster.members[0].metric("keel_archive_lost") == 0, "losses"
    assert "complete and consistent" in cluster.succeeds("archive", "verify", cluster.archive)
    count = cluster.load.acknowledged - 10
    assert cluster.restore_beside(f"--restore-to-revision={cluster.load.revision_of(count)}") == count, "writes from the first base on"
    cluster.succeeds("settings", "set", "archive-retention", "1s")
    wait_for("all old segments are deleted, although a delete has at most 1,000", lambda: len(cluster.objects("segment")) < 100, 240)
    assert cluster.members[0].metric("keel_archive_cleaning_postponed") == 0, "failed deletes"
    cluster.destroy()
    assert cluster.restore_beside() == cluster.load.acknowledged, "restored writes after the deletes"


def await_first_rehearsal(cluster):
    await_rehearsal(cluster)
    wait_for("the leader has looked for losses", lambda: cluster.leader().metric("keel_archive_checks_total"), 120)
    wait_for("each member has checked the archive", lambda: len(cluster.proxy.done("delete")) >= len(cluster.members))


@pytest.mark.slow
@pytest.mark.xdist_group("s3_rates")
def test_a_busy_cluster_sends_at_most_a_request_a_second(cluster):
    """A slow machine only lowers the rate. The 70 segments include a manifest."""
    with cluster.load.running():
        await_first_rehearsal(cluster)
        await_more(cluster, 2)
        first = len(cluster.proxy.requests)
        await_more(cluster, 70)
        requests = cluster.proxy.requests[first:]
    rate = (len(requests) - 1) / (requests[-1].arrived_s - requests[0].arrived_s)
    print(f"  busy: {rate:.2f} requests a second", flush=True)
    assert rate <= 1, f"{rate} requests a second: {[one.operation for one in requests]}"


@pytest.mark.slow
@pytest.mark.xdist_group("s3_rates")
def test_an_idle_cluster_sends_at_most_a_request_a_minute(cluster):
    await_first_rehearsal(cluster)
    cluster.load.write(5)
    first = cluster.proxy.requests.index(await_manifest(cluster))
    one, following = wait_for("the next request", lambda: len(cluster.proxy.requests) > first + 1 and cluster.proxy.requests[first:first + 2], 180)
    print(f"  idle: a request every {following.arrived_s - one.arrived_s:.0f} s", flush=True)
    assert following.arrived_s - one.arrived_s >= 60, f"this request came too early: {following.operation} {following.key}"
