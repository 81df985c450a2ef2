"""Tests the value files with real keeld processes: repair, a log on another disk, and freeing space."""

import os
import pathlib
import random
import re
import shutil
import tempfile

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_CLIENT, STEADY_LEADER, field
from tests.support.settings import program_path
from tests.system.faults.disk_test import SmallDiskCluster

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])
CHOOSE = random.Random(1)
SERIALIZABLE = b"\x38\x01"  # the field of a RangeRequest


def write(member, count, size=2_000):
    pairs = {f"key/{number}": CHOOSE.randbytes(size // 2).hex() for number in range(count)}
    for key, value in pairs.items():
        wait_for("a put succeeds", lambda: member.put(key, value))
    return pairs


def value_files(member):
    return sorted(member.data_dir.glob("kv/*/*.values"))


def await_doctors_warning(cluster, member):
    def find_repairs():
        report = cluster.run_client(program_path("keelctl"), *PATIENT_CLIENT, "doctor", "--watch-for=1ms").stdout
        return re.findall(r"member (\S+) has found damaged data", report)

    assert wait_for("doctor mentions the repair", find_repairs) == [member.name]


def test_values_that_the_kernel_has_not_cached_are_read_at_the_first_try(cluster):
    member = cluster.leader()
    pairs = write(member, 20, size=20_000)
    for key, value in pairs.items():
        for path in value_files(member):
            with open(path, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert value.encode() in member.call("/etcdserverpb.KV/Range", field(1, key.encode()))


@pytest.mark.cluster(extra=["--scrub-bytes-per-second=0"])
def test_a_damaged_value_is_named_and_fetched_from_a_peer(cluster):
    member = cluster.follower()
    pairs = write(member, 20)
    path = value_files(member)[0]
    assert path.stat().st_nlink == 2, "names of a value file that is a segment of the log"
    with open(path, "r+b") as file:
        offset = file.read(1 << 20).index(pairs["key/7"].encode())
        file.seek(offset + 100)
        file.write(b"!")
    try:
        member.call("/etcdserverpb.KV/Range", field(1, b"key/7"), 30)
        assert False, "the read of a damaged value fails"
    except grpc.RpcError as error:
        assert error.code() == grpc.StatusCode.UNAVAILABLE, "the code of the error"
        assert f"{path.name} at offset {offset}" in error.details()
    member.await_values(pairs)
    wait_for("the log reports the repair", lambda: "event=value_repaired" in member.log())
    await_doctors_warning(cluster, member)
    # The next start finds the damage in the log too, and cuts the log there. The values behind it stay.
    member.kill()
    member.start()
    member.await_values(pairs)


FAST_SCRUB = ("--scrub-bytes-per-second=2000000000",)


def flip_bit(path, offset):
    with open(path, "r+b") as file:
        byte = os.pread(file.fileno(), 1, offset)[0]
        os.pwrite(file.fileno(), bytes([byte ^ 1]), offset)


def damage_sstable(member):
    sstable = min(member.data_dir.glob("kv/*/*.ldb"))
    flip_bit(sstable, sstable.stat().st_size - 1)  # no read needs the end of an open SSTable again
    wait_for("the log names the SSTable", lambda: f'event=store_damaged reason="{sstable}' in member.log())


def await_rebuild(cluster, member, pairs):
    wait_for("the log reports the new store", lambda: "event=store_rebuilt" in member.log(), 60)
    cluster.wait_healthy()
    member.await_values(pairs)
    wait_for("the old store is deleted", lambda: len(list(member.data_dir.glob("kv/store-*"))) == 1)
    await_doctors_warning(cluster, member)


@pytest.mark.cluster(extra=FAST_SCRUB)
def test_the_scrubber_repairs_a_value_that_nobody_reads_once_a_peer_is_back(cluster):
    member, *others = cluster.members
    for _ in range(2):
        pairs = write(member, 20)
    revision = int(wait_for("the revision is known", lambda: member.metric("etcd_debugging_mvcc_current_revision")))
    for command in (("compact", str(revision)), ("defrag",)):
        assert cluster.etcdctl(*command, endpoints=[member]).returncode == 0, f"exit code of {command}"
    wait_for("the collector has moved the values", lambda: len(value_files(member)) == 1)
    for other in others:
        other.kill()
    flip_bit(value_files(member)[0], 30_000)
    wait_for("the member is not ready", lambda: member.fetch("/readyz/not_damaged")[0] == 503)
    for other in others:
        other.start()
    cluster.wait_healthy(timeout_s=60)
    wait_for("the log reports the repair", lambda: "event=value_repaired" in member.log())
    assert member.metric("keel_scrub_findings_total", 30) >= 1, "the finding is counted"
    member.await_values(pairs)


@pytest.mark.parametrize("is_encrypted", [False, True])
@pytest.mark.cluster(starts=False, extra=FAST_SCRUB)
def test_the_scrubber_finds_damage_in_the_logs_of_all_members_and_stops_none(cluster, is_encrypted):
    if is_encrypted:
        key = cluster.directory / "key"
        key.write_text(CHOOSE.randbytes(32).hex())
        cluster.extra.append(f"--encryption-key-file={key}")
    cluster.start()
    pairs = write(cluster.leader(), 100, size=100)  # the store has its own copy of such small values
    for member in cluster.members:
        member.await_values(pairs)
        member.stop()  # closes the segment
        member.start()
        member.await_values(pairs)
        assert "event=log_damage" not in member.log()
    pairs |= write(cluster.leader(), 1)  # after a start, a member shortens its log only once it has applied an entry
    segments = {member: min(member.data_dir.glob("wal/*.wal")) for member in cluster.members}
    for segment in segments.values():
        flip_bit(segment, 16_000)
    for member, segment in segments.items():
        wait_for("the log names the segment", lambda: f"{segment}: damage at offset" in member.log(), 60)
        assert "event=log_damage_found" in member.log()
        assert member.metric("keel_scrub_findings_total", 30) >= 1, "the finding is counted"
        wait_for("the member has dropped the segment", lambda: not segment.exists(), 60)
    pairs |= write(cluster.leader(), 3)
    cluster.wait_healthy()
    for member in cluster.members:
        member.kill()
    cluster.start()
    for member in cluster.members:
        member.await_values(pairs)
        assert "event=log_damage_skipped" not in member.log(), "the start finds an intact log"


@pytest.mark.cluster(extra=FAST_SCRUB)
def test_a_leader_with_a_damaged_sstable_hands_over_and_rebuilds_its_store(cluster):
    pairs = write(cluster.leader(), 20)
    for member in cluster.members:
        member.stop()  # writes an SSTable
        member.start()
        member.await_values(pairs)
    member = cluster.leader()
    damage_sstable(member)
    await_rebuild(cluster, member, pairs)
    assert "this member's store is damaged\"" in member.log(), "the reason of the handover"


@pytest.mark.cluster(make=SmallDiskCluster, extra=FAST_SCRUB)
def test_a_damaged_store_is_dropped_if_a_second_one_does_not_fit(cluster):
    member = cluster.small
    pairs = write(member, 48, size=1_000_000)
    member.stop()  # writes an SSTable
    member.start()
    member.await_values(pairs)
    # With less than 48 MiB, the member would rewrite its SSTables to free space, and the damage would be gone.
    with open(cluster.filler, "wb") as filler:
        os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(cluster.mount).free - (60 << 20))
    damage_sstable(member)
    wait_for("the member drops its store", lambda: "event=store_dropped" in member.log(), 60)
    wait_for("the member is healthy", member.is_healthy, 60)
    member.await_values(pairs)


def test_a_member_whose_store_does_not_open_serves_nothing_until_a_peer_has_sent_one(cluster):
    member = cluster.follower()
    pairs = write(member, 20)
    member.stop()
    for other in cluster.others(member):
        other.kill()
    sstable = min(member.data_dir.glob("kv/*/*.ldb"))
    flip_bit(sstable, sstable.stat().st_size - 1)
    member.start()
    wait_for("the member runs without its state", lambda: member.metric("keel_raft_state_lost") == 1)
    with pytest.raises(grpc.RpcError) as refusal:
        member.call("/etcdserverpb.KV/Range", field(1, b"key/7") + SERIALIZABLE, 30)
    assert refusal.value.code() == grpc.StatusCode.UNAVAILABLE
    assert sstable.exists(), "the damaged store is kept"
    for other in cluster.others(member):
        other.start()
    await_rebuild(cluster, member, pairs)


@pytest.mark.cluster(nodes=1, extra=FAST_SCRUB)
def test_the_only_member_reports_a_damaged_sstable_and_serves_what_it_can(cluster):
    member = cluster.members[0]
    pairs = write(member, 20)
    member.stop()  # writes an SSTable
    member.start()
    member.await_values(pairs)
    damage_sstable(member)
    wait_for("the health check says why it fails", lambda: "DAMAGED" in member.fetch("/health")[1])
    wait_for("the metric is set", lambda: member.metric("keel_store_damaged") == 1)
    assert b"delete nothing" in member.call("/etcdserverpb.Maintenance/Status", b"", 30)
    member.await_values(pairs | write(member, 3))


@pytest.mark.cluster(nodes=1)
def test_a_member_keeps_its_values_when_the_log_moves_to_another_file_system(cluster):
    member = cluster.members[0]
    pairs = write(member, 5)
    member.stop()
    with tempfile.TemporaryDirectory(dir="/dev/shm") as other:
        wal = member.data_dir / "wal"
        shutil.move(wal, other)
        wal.symlink_to(pathlib.Path(other) / "wal")
        cluster.start()
        pairs |= write(member, 3)
        member.kill()
        cluster.start()
        member.await_values(pairs)
        member.stop()


@pytest.mark.cluster(nodes=1)
def test_defrag_frees_the_space_of_compacted_values(cluster):
    member = cluster.members[0]
    for _ in range(4):
        pairs = write(member, 10, 200_000)
    assert cluster.etcdctl("compact", "41").returncode == 0, "exit code of compact"
    assert cluster.etcdctl("defrag").returncode == 0, "exit code of defrag"
    wait_for("only the live values are left", lambda: sum(path.stat().st_size for path in value_files(member)) == 2_000_000)
    member.await_values(pairs)


@pytest.mark.cluster(nodes=1)
def test_a_start_reports_that_it_has_cut_the_log_of_the_store(cluster):
    member = cluster.members[0]
    pairs = write(member, 20)
    member.kill()
    path = max(member.data_dir.glob("kv/*/*.log"))
    with open(path, "r+b") as file:
        file.write(b"flaw")
    cluster.start()
    assert f"event=store_truncated path={path} offset=0 " in member.log()
    member.await_values(pairs)
