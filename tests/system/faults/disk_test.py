"""Tests members whose disk is full. The test needs root to mount a small file system for them."""

import functools
import os
import random
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, describe, equal_hashes, rpc
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.support.load import Load
from tests.support.settings import program_path
from tests.system.faults.calls import KV, call
from tests.system.faults.costs import EIGHT_INDEXES, TABLES, Attack, json_row, nest, open_session, table, txn, update

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])

DISK_BYTES = 192 << 20
SHARED_DISK_BYTES = 512 << 20
VALUE_BYTES = 16 << 10
LARGE_VALUE_BYTES = 256 << 10
PATIENCE_S = 60
CHOOSE = random.Random(1)


class SmallDiskCluster(Cluster):
    """A cluster whose first member has its own small disk."""

    disk_bytes = DISK_BYTES
    needs_root = True

    def __init__(self, program, **options):
        super().__init__(program, **options)
        self.small = self.members[0]
        self.mount = self.mount_disk("disk", self.disk_bytes)
        self.small.data_dir = self.mount / self.small.name
        self.filler = self.mount / "filler"

    def mount_disk(self, name, size_bytes):
        mount = self.directory / name
        mount.mkdir()
        result = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size_bytes}", "keel-faults", str(mount)],
                                capture_output=True, text=True, check=False)
        if result.returncode != 0:
            shutil.rmtree(self.directory)
            raise AssertionError(f"cannot mount a small disk: {result.stderr.strip()}")
        self.cleanup.callback(subprocess.run, ["umount", mount], capture_output=True, check=False)
        return mount

    def fill(self):
        """Uses up all free space on the disk."""
        with open(self.filler, "ab", buffering=0) as file:
            for size in (1 << 20, 4096):
                try:
                    while True:
                        file.write(b"\0" * size)
                except OSError:
                    pass  # the disk is full

    def make_room(self):
        self.filler.unlink(missing_ok=True)


class SharedDiskCluster(SmallDiskCluster):
    """A cluster whose members share one small disk."""

    disk_bytes = SHARED_DISK_BYTES

    def __init__(self, program, **options):
        super().__init__(program, **options)
        for member in self.members:
            member.data_dir = self.mount / member.name


class UnequalDiskCluster(SmallDiskCluster):
    """A cluster in which each member has a larger disk than the one before."""

    disk_bytes = 128 << 20

    def __init__(self, program, **options):
        super().__init__(program, **options)
        for member, size_bytes in zip(self.others(self.small), (256 << 20, 384 << 20)):
            member.data_dir = self.mount_disk(f"disk-{member.name}", size_bytes) / member.name


def hand_over(leader, successor):
    """Moves the leadership with MoveLeader, as etcdctl does."""
    with Client([leader]) as client, Client([successor]) as other:
        target = other.status().header.member_id
        client.maintenance.MoveLeader(rpc.MoveLeaderRequest(targetID=target), timeout=30)
    wait_for("another member leads", lambda: not leader.leads())


def serve_while_full(cluster, load, before):
    """Writes through the other members until the full disk has stopped its member, which must say why."""
    big = "v" * VALUE_BYTES
    with Client(cluster.others(cluster.small)) as client:
        def has_stopped():
            cluster.fill()  # the member frees space now and then
            client.put("disk", big)
            return not cluster.small.is_running() or "event=disk_full" in cluster.small.log()[before:]
        wait_for("the member with the full disk stops", has_stopped, PATIENCE_S, pause_s=0)
    load.wait_writes(20)
    if cluster.small.is_running():
        cluster.small.kill()
        return
    said = cluster.small.log()[before:]
    assert "event=failed" in said and "No space left on device" in said, (
        f"the member did not log that its disk is full:\n{said[-2000:]}")


@pytest.mark.cluster(make=SmallDiskCluster)
def test_a_full_disk_stops_one_member_alone(cluster):
    """Other files take all the space. The member takes no more entries, or exits if a write fails first. Clients of the
    others see no error. Restarts on the full disk damage nothing, and the member recovers when space is free again."""
    small = cluster.small
    rest = cluster.others(small)
    with Load(rest, writers=2, readers=1, pause_s=0.01) as load:
        load.wait_writes(20)
        if small.leads():
            hand_over(small, rest[0])
        before = len(small.log())
        serve_while_full(cluster, load, before)
        for _ in range(3):
            before = len(small.log())
            small.start()
            serve_while_full(cluster, load, before)
        cluster.make_room()
        small.start()
        wait_for(f"{small.name} is healthy again", small.is_healthy, PATIENCE_S)
        load.wait_writes(20)
    print(f"  {load.summary()}")
    load.demand_no_errors()
    load.demand_nothing_lost(cluster.members)


@pytest.mark.cluster(make=SmallDiskCluster)
def test_a_member_whose_own_disk_is_low_frees_its_garbage(cluster):
    """A third of the values is garbage, which the collector ordinarily leaves. The other members
    have room, so the cluster neither raises an alarm nor shortens its history."""
    small = cluster.small
    with Client(cluster.members, timeout_s=30) as client:
        for number in [*range(60), *range(0, 60, 2)]:
            client.put(f"disk/{number}", large_value())
    assert cluster.etcdctl("compact", "--physical", "91", endpoints=[small]).returncode == 0, "the compaction has failed"
    with open(cluster.filler, "wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(cluster.mount).free - (30 << 20))

    def size_bytes():
        return small.metric("etcd_mvcc_db_total_size_in_bytes") or DISK_BYTES
    wait_for("the garbage is gone", lambda: size_bytes() < 63 * LARGE_VALUE_BYTES, PATIENCE_S)
    assert "event=quota_reached" not in small.log(), "the member has shortened the history"


@functools.cache
def random_text():
    return CHOOSE.randbytes(2 << 20).hex()


def large_value():
    """Returns text that can be compressed only by half."""
    start = CHOOSE.randrange(len(random_text()) - LARGE_VALUE_BYTES)
    return random_text()[start:start + LARGE_VALUE_BYTES]


def put_until_refused(client):
    """Puts keys until the cluster refuses one for lack of disk space. Returns the keys."""
    keys = []
    while True:
        key = f"disk/{len(keys):06}"
        try:
            client.put(key, large_value())
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.RESOURCE_EXHAUSTED:
                raise
            if error.details() != "etcdserver: mvcc: database space exceeded":
                raise AssertionError(f"etcd refuses the write in other words: {describe(error)}") from error
            return keys
        keys.append(key)


def delete(client, first, end):
    request = rpc.DeleteRangeRequest(key=first.encode(), range_end=end.encode())
    return client.kv.DeleteRange(request, timeout=30).deleted


def alarms(cluster):
    reply = rpc.AlarmResponse.FromString(cluster.leader().call("/etcdserverpb.Maintenance/Alarm", b""))
    return [each.alarm for each in reply.alarms]


def wait_until_writable(cluster, client):
    def is_writable():
        for member in cluster.members:
            assert member.is_running(), f"{member.name} has exited: {member.log().splitlines()[-1]}"
        return client.tries("after", "v", 5)
    wait_for("writes are accepted again", is_writable, PATIENCE_S)
    wait_for("the alarm is lowered", lambda: not alarms(cluster), PATIENCE_S)


@pytest.mark.cluster(make=SharedDiskCluster)
@pytest.mark.heavy
def test_writes_are_refused_before_the_disk_is_full(cluster):
    """All members keep running and serve reads and deletes. They also start when other files have
    taken the rest of the disk, and accept writes again when there is space."""
    with Client(cluster.members, timeout_s=30) as client:
        keys = put_until_refused(client)
        print(f"  {len(keys)} puts of {LARGE_VALUE_BYTES} bytes")
        assert len(cluster.running()) >= len(cluster.members), "a member exited before writes were refused"
        assert len(client.get(keys[0])) == LARGE_VALUE_BYTES, "a value is not complete"
        wait_for("the alarm is raised", lambda: rpc.NOSPACE in alarms(cluster), PATIENCE_S)
        quarter = len(keys) // 4
        assert delete(client, keys[0], keys[quarter]) == quarter, "keys were not deleted"

        cluster.fill()
        for member in cluster.members:
            member.kill()
        # The first member needs new blocks to write its vote, as on a copy-on-write file system.
        os.truncate(cluster.members[0].data_dir / "vote", 8192)
        cluster.fill()
        before = {member.name: len(member.log()) for member in cluster.members}
        for member in cluster.members:
            member.start()
        for member in cluster.members:
            wait_for(f"{member.name} serves reads", lambda m=member: m.fetch("/readyz")[0] == 200, PATIENCE_S)
        assert client.keys("disk/") == set(keys[quarter:]), "a restart on a full disk lost keys"
        assert any("event=start_reserve_used" in one.log()[before[one.name]:] for one in cluster.members), (
            "no member has logged that its disk is full")

        cluster.make_room()
        delete(client, "disk/", "disk0")
        wait_until_writable(cluster, client)


@pytest.mark.cluster(make=SharedDiskCluster)
@pytest.mark.heavy
def test_a_single_delete_ends_the_alarm(cluster):
    with Client(cluster.members, timeout_s=30) as client:
        put_until_refused(client)
        delete(client, "disk/", "disk0")
        wait_until_writable(cluster, client)


@pytest.mark.cluster(make=SharedDiskCluster, nodes=1)
def test_the_alarm_ends_if_space_was_freed_while_the_member_was_down(cluster):
    member = cluster.members[0]
    with open(cluster.filler, "wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(cluster.mount).free - (80 << 20))
    wait_for("the alarm is raised", lambda: rpc.NOSPACE in alarms(cluster), PATIENCE_S)
    member.kill()
    cluster.make_room()
    member.start()
    wait_for("the member serves reads", lambda: member.fetch("/readyz")[0] == 200, PATIENCE_S)
    with Client([member]) as client:
        wait_for("writes are accepted again", lambda: client.tries("after", "v", 5), PATIENCE_S)


@pytest.mark.cluster(make=SmallDiskCluster, nodes=1)
def test_old_revisions_make_room_for_new_ones(cluster):
    """The same keys are written until their history would not fit on the disk."""
    with Client(cluster.members, timeout_s=30) as client:
        for number in range(3 * DISK_BYTES // 2 // LARGE_VALUE_BYTES):
            key, value = f"disk/{number % 20}", large_value()
            wait_for("a write is accepted", lambda k=key, v=value: client.tries(k, v, 30), PATIENCE_S)
        assert len(client.keys("disk/")) == 20, "keys are missing"


def flood(cluster):
    """Sends twice as many bytes as the disk holds, as fast as possible and whatever the replies are.
    Afterwards, a delete must make the cluster writable again."""
    members, writers, value = cluster.members, 12, CHOOSE.randbytes(1 << 20)

    def write(writer):
        member = members[writer % len(members)]
        with Client([member]) as client:
            for number in range(2 * cluster.disk_bytes // len(value) // writers):
                try:
                    client.kv.Put(rpc.PutRequest(key=f"disk/{writer}/{number}".encode(), value=value), timeout=PATIENCE_S)
                except grpc.RpcError as error:
                    # On a shared disk, the others can take a member's room. It then answers like one without a leader.
                    is_left_behind = len(members) > 1 and error.code() == grpc.StatusCode.UNAVAILABLE and error.details().startswith("etcdserver:")
                    if error.code() != grpc.StatusCode.RESOURCE_EXHAUSTED and not is_left_behind:
                        raise AssertionError(f"a put was neither accepted nor refused: {describe(error)}") from error
                assert shutil.disk_usage(cluster.mount).free > 0, "the disk is full"
    with ThreadPoolExecutor(writers) as pool:
        list(pool.map(write, range(writers)))
    with Client([cluster.leader()]) as client:
        delete(client, "disk/", "disk0")
        wait_until_writable(cluster, client)


@pytest.mark.cluster(make=SmallDiskCluster, nodes=1)
@pytest.mark.heavy
def test_a_flood_of_puts_does_not_fill_the_disk(cluster):
    flood(cluster)


@pytest.mark.cluster(make=SharedDiskCluster)
@pytest.mark.heavy
def test_a_flood_through_all_members_does_not_fill_the_disk(cluster):
    flood(cluster)


def flood_with_transactions(cluster, through, make_request, count=256):
    """Sends requests of a MiB, and checks after each reply that no disk is full. Returns the keys of the acknowledged requests."""
    running, value = cluster.running(), CHOOSE.randbytes(1 << 20)
    with Client(through) as client:
        def send(number):
            key = f"disk/{number}"
            try:
                client.kv.Txn(make_request(key.encode(), value), timeout=PATIENCE_S)
            except grpc.RpcError as error:
                # A change of the leader may leave the outcome open.
                assert error.code() in (grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.UNAVAILABLE), describe(error)
                key = None
            for member in running:
                assert member.is_running(), f"{member.name} has exited"
                assert shutil.disk_usage(member.data_dir).free > 0, f"the disk of {member.name} is full"
            return key
        with ThreadPoolExecutor(8) as pool:
            return set(pool.map(send, range(count))) - {None}


def large_put(key, value):
    return rpc.TxnRequest(success=[rpc.RequestOp(request_put=rpc.PutRequest(key=key, value=value))])


def delete_with_large_compare(key, value):
    return rpc.TxnRequest(compare=[rpc.Compare(key=b"missing", target=rpc.Compare.VALUE, value=value)],
                          success=[rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=key))])


def make_leader(cluster, member):
    if not member.leads():
        hand_over(cluster.leader(), member)


def wait_until_equal(cluster):
    for member in cluster.members:
        wait_for(f"{member.name} is healthy", member.is_healthy, 2 * PATIENCE_S)
    wait_for("all members have the same data", lambda: equal_hashes(cluster.members, 0), PATIENCE_S)


@pytest.mark.cluster(make=UnequalDiskCluster)
@pytest.mark.heavy
def test_a_flood_leaves_the_smallest_disk_behind_and_a_delete_brings_it_back(cluster):
    """The smallest member leads at first. The others go on without it until the next disk is nearly full."""
    rest = cluster.others(cluster.small)
    make_leader(cluster, cluster.small)
    keys = flood_with_transactions(cluster, rest, large_put)
    with Client([cluster.small]) as client:
        assert client.status().header.revision < len(keys), "the smallest disk has stopped the cluster"
    with Client(rest) as client:
        assert keys <= client.keys("disk/"), "acknowledged writes are lost"
        delete(client, "disk/", "disk0")
        wait_until_writable(cluster, client)
    wait_until_equal(cluster)


@pytest.mark.cluster(make=UnequalDiskCluster)
@pytest.mark.heavy
def test_with_a_member_down_no_flood_through_the_largest_disk_fills_the_smallest(cluster):
    small, absent, large = cluster.members
    make_leader(cluster, large)
    absent.kill()
    logged = flood_with_transactions(cluster, [large], delete_with_large_compare)
    with Client([large]) as client:
        assert logged, "nothing was admitted"
        wait_for("the log for the absent member gives way", lambda: client.tries("between", "v", 5), PATIENCE_S)
        keys = flood_with_transactions(cluster, [large], large_put)
        keys_of_deletes = flood_with_transactions(cluster, [large, small], delete_with_large_compare, count=64)
        print(f"  admitted {len(logged)} deletes, {len(keys)} puts, and then {len(keys_of_deletes)} deletes")
        with Client([small]) as reader:
            assert keys and keys <= reader.keys("disk/"), "acknowledged writes are lost"
        delete(client, "disk/", "disk0")
        wait_for("writes are accepted again", lambda: client.tries("after", "v", 5), PATIENCE_S)
    absent.start()
    wait_until_equal(cluster)


@pytest.mark.cluster(make=UnequalDiskCluster)
@pytest.mark.heavy
def test_keelctl_avoids_a_full_member_and_names_its_disk(cluster):
    small, _, large = cluster.members
    make_leader(cluster, large)
    (small.data_dir.parent / "other").write_bytes(bytes(shutil.disk_usage(small.data_dir).free - (14 << 20)))
    wait_for("the member is full", lambda: large.put("k", "v") and small.metric("keel_disk_full") == 1, PATIENCE_S)
    assert "DISK FULL" in small.fetch("/health", PATIENCE_S)[1]
    with Client([small], PATIENCE_S) as client:
        assert client.status().leader == 0, "clients choose among the members that name a leader"
    wait_for("the doctor names the disk", lambda: "disk-full" in cluster.run_client(program_path("keelctl"), "doctor", timeout_s=PATIENCE_S).stdout, PATIENCE_S)


@pytest.mark.cluster(make=UnequalDiskCluster)
@pytest.mark.heavy
def test_small_puts_that_keep_a_large_value_fill_no_disk(cluster):
    large = cluster.members[2]
    make_leader(cluster, large)
    with Client([large], PATIENCE_S) as client:
        client.kv.Put(rpc.PutRequest(key=b"disk/", value=CHOOSE.randbytes(1 << 20)), timeout=PATIENCE_S)
    copy = rpc.TxnRequest(success=[rpc.RequestOp(request_put=rpc.PutRequest(key=b"disk/", ignore_value=True))])
    assert len(flood_with_transactions(cluster, [large], lambda _key, _value: copy)) > 50


@pytest.mark.cluster(make=SmallDiskCluster)
@pytest.mark.heavy
@pytest.mark.parametrize("backlog", ["rows", "new indexes"])
def test_a_backlog_of_many_index_entries_does_not_fill_the_disk(cluster, backlog):
    """Ten megabytes of rows become more than the small disk holds. The steps that build indexes have only a few bytes."""
    large = cluster.others(cluster.small)[0]
    make_leader(cluster, large)

    def put_rows():
        for first in range(0, 11_200, 100):
            call(large, KV + "Txn", txn(*(rpc.PutRequest(key=b"data/rows/%d" % number, value=json_row(
                **{name: CHOOSE.randbytes(156).hex() for name in "abc"})) for number in range(first, first + 100))))
    if backlog == "new indexes":
        put_rows()
        wait_until_equal(cluster)
    cluster.small.stop()
    call(large, TABLES + "Create", table(b"rows", EIGHT_INDEXES))
    if backlog == "rows":
        put_rows()
    entries = rpc.RangeRequest(key=b"__keel/tables/index/", range_end=b"__keel/tables/index0", count_only=True)
    wait_for("all entries exist", lambda: rpc.RangeResponse.FromString(call(large, KV + "Range", entries)).count == 89_600, 3 * PATIENCE_S)
    cluster.small.start()
    wait_for("the member has used its room", lambda: "event=disk_low" in cluster.small.log(), PATIENCE_S)
    wait_for("it takes no more entries", lambda: cluster.small.metric("keel_disk_full") == 1, PATIENCE_S)
    assert cluster.small.last_index() < large.last_index() and cluster.small.stop() == 0


@pytest.mark.cluster(make=SmallDiskCluster)
def test_a_write_that_only_might_be_huge_leaves_no_member_behind(cluster):
    """The updates never run. A range at a named revision gives the write its full budget at once."""
    large = cluster.others(cluster.small)[0]
    make_leader(cluster, large)
    updates = rpc.RequestOp(request_txn=nest([update(b"rows", number, b"") for number in range(8_000)]))

    def write(revision):
        unused = txn(updates, rpc.RangeRequest(key=b"a", range_end=b"b", revision=revision))
        try:
            return call(large, "/keel.api.KV/Txn", txn(rpc.PutRequest(key=b"disk/"), failure=unused.success))
        except grpc.RpcError as error:
            assert "a disk is nearly full" in error.details(), describe(error)
            return None
    assert write(revision=0)
    wait_for("the leader refuses a write that the small disk would not take", lambda: not write(revision=1), PATIENCE_S)
    cluster.small.stop()
    wait_for("an absent member does not count", lambda: write(revision=1), PATIENCE_S)
    cluster.small.start()
    wait_until_equal(cluster)


@pytest.mark.cluster(make=SmallDiskCluster, nodes=1)
@pytest.mark.heavy
def test_the_replies_that_sessions_store_do_not_fill_a_full_disk(cluster):
    request = txn(rpc.DeleteRangeRequest(key=b"missing"), rpc.RangeRequest(key=b"value"))
    with Client(cluster.members, PATIENCE_S) as client:
        client.kv.Put(rpc.PutRequest(key=b"value", value=CHOOSE.randbytes(60_000)), timeout=PATIENCE_S)
        put_until_refused(client)
        wait_for("the alarm is raised", lambda: rpc.NOSPACE in alarms(cluster), PATIENCE_S)
        for _ in range(60):
            session = open_session(cluster.small, Attack("", b"", in_session=True), [("user", "any")])
            for sequence in range(1, 16):
                numbers = [("keel-session", str(session)), ("keel-sequence", str(sequence)), ("keel-nonce", "7")]
                assert client.kv.Txn(request, timeout=PATIENCE_S, metadata=numbers).responses[1].response_range.kvs
        delete(client, "disk/", "disk0")
        wait_until_writable(cluster, client)


@pytest.mark.cluster(make=SmallDiskCluster, nodes=1)
@pytest.mark.heavy
def test_a_disk_full_of_keys_has_room_to_delete_them_all_at_once(cluster):
    """A delete writes its keys again, so it needs far more space than its request."""
    with Client(cluster.members) as client:
        def is_refused():
            puts = [rpc.PutRequest(key=b"disk/" + CHOOSE.randbytes(400), value=CHOOSE.randbytes(100)) for _ in range(128)]
            try:
                client.kv.Txn(rpc.TxnRequest(success=[rpc.RequestOp(request_put=put) for put in puts]), timeout=PATIENCE_S)
            except grpc.RpcError as error:
                assert error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED, describe(error)
                return True
            return False
        wait_for("writes are refused", is_refused, PATIENCE_S, pause_s=0)
        assert delete(client, "disk/", "disk0") > 0, "nothing was stored"
        wait_until_writable(cluster, client)
