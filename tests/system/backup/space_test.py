"""Measures the most disk space that each way of replaying an archive takes."""

import concurrent.futures
import contextlib
import os
import random
import threading

import pytest
from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.system.backup.calls import UNUSED_MEMBER, succeeds, wait_until_archived

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])
TIMEOUT_S = 120
# The cluster writes 96 MiB, and never has more than 4 MiB that are not compacted.
ROUNDS, KEYS, VALUE_BYTES = 48, 8, 256 << 10
PEAK_BYTES_MAX = 40 << 20


def size_of(directory):
    """Leaves out the log and the reserve, which a running member allocates in advance."""
    size = 0
    for folder, _, names in os.walk(directory):
        for name in set(names) - {"start_reserve"} if os.path.basename(folder) != "wal" else ():
            with contextlib.suppress(FileNotFoundError):
                size += os.stat(f"{folder}/{name}").st_size
    return size


@contextlib.contextmanager
def staying_small(what, directory, bytes_max=PEAK_BYTES_MAX):
    done = threading.Event()

    def measure():
        largest = 0
        while not done.wait(0.02):
            # A walk that is interrupted may add a file that is then deleted to one that grows later, so a second must confirm it.
            if (size := size_of(directory)) > largest:
                largest = max(largest, min(size, size_of(directory)))
        return max(largest, size_of(directory))

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        peak = pool.submit(measure)
        try:
            yield
        finally:
            done.set()
    print(f"{what} took {peak.result() >> 20} MiB")
    assert peak.result() <= bytes_max, f"{what} took {peak.result()} bytes"


def overwrite_and_compact(member):
    """Returns the last values. Each round leaves one that stays, so that no file consists only of garbage."""
    values = {}
    for number in range(ROUNDS):
        written = {f"key{key}": f"{number:03}{key}" * (VALUE_BYTES // 4) for key in range(KEYS)} | {f"stays{number}": f"{number:04}" * 250}
        for key, value in written.items():
            reply = member.call("/etcdserverpb.KV/Put", rpc.PutRequest(key=key.encode(), value=value.encode()).SerializeToString(), TIMEOUT_S)
        compaction = rpc.CompactionRequest(revision=rpc.PutResponse.FromString(reply).header.revision)
        member.call("/etcdserverpb.KV/Compact", compaction.SerializeToString(), TIMEOUT_S)
        values |= written
    return values


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_replay_frees_what_the_cluster_has_compacted(cluster):
    source, archive = cluster.members[0], cluster.directory / "archive"
    archive.mkdir()
    cluster.start(archive=archive, archive_rehearsal_interval="0")
    wait_for("the first base", lambda: list(archive.glob("*/*/base-*")))
    values = overwrite_and_compact(source)
    wait_until_archived(cluster)
    with staying_small("a rehearsal", source.data_dir / "rehearsal"):
        succeeds("settings", "reset", "archive-rehearsal-interval", member=source)
        wait_for("a rehearsal", lambda: "event=rehearsal_passed" in source.log(), TIMEOUT_S)
    source.stop()
    assert len(list(archive.glob("*/*/base-*"))) == 1, "a later base would shorten the replay"

    with staying_small("keelctl restore", cluster.directory / "restored"):
        succeeds("restore", str(archive), *UNUSED_MEMBER, f"--data-dir={cluster.directory}/restored")
    with Cluster(cluster.program, nodes=1, starts=False) as restored, staying_small("--restore-from", restored.members[0].data_dir):
        restored.start(restore_from=archive)
        restored.members[0].await_values(values)


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_replay_frees_long_keys(cluster):
    source, archive, restored = cluster.members[0], cluster.directory / "archive", cluster.directory / "restored"
    archive.mkdir()
    cluster.start(archive=archive, archive_rehearsal_interval="0", archive_interval="3s",  # for full segments
                  max_key_bytes=16_384)
    wait_for("the first base", lambda: list(archive.glob("*/*/base-*")))
    keys = random.Random(1)
    for _ in range(ROUNDS):
        puts = [rpc.RequestOp(request_put=rpc.PutRequest(key=b"q/" + keys.randbytes(16_000))) for _ in range(32)]
        for method, request in (("Txn", rpc.TxnRequest(success=puts)), ("DeleteRange", rpc.DeleteRangeRequest(key=b"q/", range_end=b"q0")),
                                ("Put", rpc.PutRequest(key=b"last"))):
            reply = source.call(f"/etcdserverpb.KV/{method}", request.SerializeToString(), TIMEOUT_S)
        compaction = rpc.CompactionRequest(revision=rpc.PutResponse.FromString(reply).header.revision)
        source.call("/etcdserverpb.KV/Compact", compaction.SerializeToString(), TIMEOUT_S)
    wait_until_archived(cluster)
    source.stop()
    with staying_small("keelctl restore", restored, 2 * PEAK_BYTES_MAX):
        succeeds("restore", str(archive), *UNUSED_MEMBER, f"--data-dir={restored}")
    assert size_of(restored) <= PEAK_BYTES_MAX // 2, f"{size_of(restored)} bytes remain"
