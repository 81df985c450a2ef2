"""Follows docs/reference/recovery.md on real members after a damaged log, an entry that stops them, or a refused restore."""

import re
import secrets
import shutil

import grpc
import pytest
from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import STEADY_LEADER, Cluster, field
from tests.system.backup.calls import keelctl, succeeds, wait_until_archived

# A member that applies nothing for ten election timeouts no longer leads, so the timeout is long.
pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])
TIMEOUT_S = 60
MANY = 20_000
NO_LIMITS = (f"--max-txn-ops={MANY}", f"--max-txn-read-bytes={1 << 60}")
# That limit as a varint. The entries before the deadly one try the same request with smaller budgets.
FULL_BUDGET = b"\x80" * 8 + b"\x10"
TXN = "/etcdserverpb.KV/Txn"


def write(member, *keys):
    for key in keys:
        wait_for("a put", lambda each=key: member.put(each, f"<{each}>"))


def demand_keys(member, *keys):
    member.await_values({key: f"<{key}>" for key in keys})


def wait_for_line(member, pattern, since=0):
    return wait_for(f"{member.name} logs {pattern}", lambda: re.search(pattern, member.log()[since:]))


def start_refused(member, *flags, code=1):
    """Returns what the member has logged."""
    since = len(member.log())
    member.start(*flags)
    assert wait_for_end(member.process, TIMEOUT_S) == code, f"the exit code with {flags}"
    return member.log()[since:]


def read_start(segment):
    """Returns the part of a segment that these tests fill."""
    with open(segment, "rb") as file:
        return file.read(4 << 20)


def flip(member, key):
    """Flips a bit in each record of the log that has put the key. Returns the first damaged file."""
    damaged = []
    for path in sorted((member.data_dir / "wal").glob("*.wal")):
        with open(path, "r+b") as file:
            for found in re.finditer(f"<{key}>".encode(), read_start(path)):
                file.seek(found.start())
                file.write(b"=")
                damaged.append(path)
    return damaged[0]


def restore_alone(cluster, *command):
    member = cluster.members[0]
    succeeds(*command, f"--name={member.name}", f"--data-dir={member.data_dir}",
             f"--initial-cluster={cluster.initial}", "--initial-cluster-token=test")
    cluster.start()
    return member


def restart_cleanly(cluster, key):
    """Makes the state of each member durable, at least up to the put of `key`."""
    for member in cluster.members:
        demand_keys(member, key)
    for member in cluster.members:
        assert member.stop() == 0
    cluster.start()


def flip_an_applied_record_everywhere(cluster):
    write(cluster.members[0], "old", "later")
    restart_cleanly(cluster, "later")
    write(cluster.members[0], "newest")  # the state may lose this one
    for member in cluster.members:
        member.kill()
    paths = [flip(member, "old") for member in cluster.members]
    assert "The best source is" in succeeds("restore", "--dry-run", f"--data-dir={cluster.members[0].data_dir}")
    cluster.start()
    for member, path in zip(cluster.members, paths):
        wait_for_line(member, rf"event=log_damage_skipped path={re.escape(str(path))} offset=\d+")
        wait_for("the doctor can see the damage", lambda: member.metric("keel_repairs_total"))
        demand_keys(member, "old", "later", "newest")


@pytest.mark.cluster(nodes=1)
def test_an_applied_record_does_not_stop_the_only_member(cluster):
    flip_an_applied_record_everywhere(cluster)


def test_an_applied_record_does_not_stop_three_members(cluster):
    flip_an_applied_record_everywhere(cluster)


def test_the_leader_repairs_a_damaged_log_and_doctor_still_mentions_it(cluster):
    member = cluster.follower()
    write(member, "kept", "lost", "last")
    assert member.stop() == 0
    shutil.rmtree(member.data_dir / "kv")
    flip(member, "lost")
    member.start()
    wait_for_line(member, "event=log_healed")
    demand_keys(member, "kept", "lost", "last")
    warning = f"member {member.name} has found damaged data"
    wait_for("doctor mentions the repair", lambda: warning in keelctl("doctor", member=member).stdout, TIMEOUT_S)


@pytest.mark.cluster(nodes=1)
def test_the_only_member_goes_on_without_a_lost_entry_if_the_operator_accepts_that(cluster):
    member = cluster.members[0]
    write(member, "kept", "lost", "last")
    assert member.stop() == 0
    shutil.rmtree(member.data_dir / "kv")
    path = flip(member, "lost")
    refusal = start_refused(member, "--force-new-cluster")
    assert f"event=log_entries_lost path={path} offset=" in refusal
    assert "--accept-damage" in refusal
    member.start()
    wait_for_line(member, "no leader can be elected without it")
    wait_for("doctor names the way out", lambda: "--accept-damage" in keelctl("doctor", member=member).stdout, TIMEOUT_S)
    member.kill()
    rest = str(cluster.directory / "rest.keel")
    succeeds("snapshot", "save", rest, f"--data-dir={member.data_dir}", "--accept-damage")
    shutil.rmtree(member.data_dir)
    restore_alone(cluster, "snapshot", "restore", rest)
    demand_keys(member, "kept")
    write(member, "new")


def endless_txn():
    """Returns a write that compares 400 million keys first, which takes minutes."""
    compare = rpc.Compare(key=b"many/", range_end=b"many0", target=rpc.Compare.VERSION, result=rpc.Compare.GREATER)
    put = rpc.RequestOp(request_put=rpc.PutRequest(key=b"deadly"))
    return rpc.TxnRequest(compare=[compare] * MANY, success=[put]).SerializeToString()


def kill_in_the_entry(members):
    """Kills the members as the kernel does when they are out of memory, once they are busy."""
    began_s = {member: member.cpu_s() for member in members}
    for member in members:
        wait_for(f"{member.name} works", lambda each=member: each.cpu_s() > began_s[each] + 0.2, TIMEOUT_S)
    for member in members:
        member.kill()


def restart_until_named(members):
    """Restarts the members, as a supervisor would, until each has named the same entry twice."""
    named = {}
    for _ in range(20):
        for member in members:
            since = len(member.log())
            member.start()
            wait_for_line(member, "event=started", since)
            if found := re.search(r"event=apply_interrupted index=(\d+) term=(\d+) attempts=2", member.log()):
                named[member] = (int(found[1]), int(found[2]))
            if member is members[-1] and len(named) == len(members):
                for each in members:
                    each.kill()
                assert len(set(named.values())) == 1, f"the entries {named.values()}"
                return named[member]
        kill_in_the_entry(members)
    raise AssertionError("the members do not name the entry")


def call(member, path, request, metadata=()):
    """Returns the encoded reply or the message of the error. Repeats the call after an election."""
    def attempt():
        try:
            with member.cluster.open_channel(member.endpoint) as channel:
                return channel.unary_unary(path)(request, timeout=TIMEOUT_S, metadata=metadata)
        except grpc.RpcError as error:
            return error.code() != grpc.StatusCode.UNAVAILABLE and error.details()
    return wait_for(f"a reply to {path}", attempt, TIMEOUT_S)


def append_to_all_logs(leader, text, path, request, metadata=()):
    """Sends a write that gets no reply, and waits until its `text` is in the log of each member."""
    def is_in_log(member):
        return any(text in read_start(each) for each in (member.data_dir / "wal").glob("*.wal"))
    cluster = leader.cluster
    with cluster.open_channel(leader.endpoint) as channel:
        calls = []

        def has_arrived():
            if all(each.done() for each in calls):  # an election may drop the write
                calls.append(channel.unary_unary(path).future(request, metadata=metadata))
            return all(map(is_in_log, cluster.members))
        wait_for(f"all logs have {text}", has_arrived, TIMEOUT_S)


def stop_with_an_entry(cluster):
    """Leaves all members dead. Returns the metadata of the request that has stopped them."""
    leader = cluster.leader()
    puts = [rpc.RequestOp(request_put=rpc.PutRequest(key=b"many/%d" % number)) for number in range(MANY)]
    call(leader, TXN, rpc.TxnRequest(success=puts).SerializeToString())
    # The reply has the same fields as this one of etcd.
    session = rpc.LeaseGrantResponse.FromString(call(leader, "/keel.api.Session/Open", b"")).ID % (1 << 64)
    metadata = (("keel-session", str(session)), ("keel-sequence", "1"), ("keel-nonce", "7"), ("keel-acknowledged", "0"))
    write(leader, "before")
    restart_cleanly(cluster, "before")  # so that no later start applies the many puts again
    leader = cluster.leader()
    append_to_all_logs(leader, FULL_BUDGET, TXN, endless_txn(), metadata)
    append_to_all_logs(leader, b"<after>", "/etcdserverpb.KV/Put", field(1, b"after") + field(2, b"<after>"))
    kill_in_the_entry(cluster.members)
    return metadata


def demand_void(member):
    demand_keys(member, "before", "after")
    assert succeeds("get", "deadly", "--command-timeout=60s", member=member) == ""


@pytest.mark.cluster(starts=False, extra=NO_LIMITS)
def test_an_entry_that_stops_all_members_is_named_and_voided(cluster):
    archive = cluster.directory / "archive"
    archive.mkdir()
    cluster.extra.append(f"--archive={archive}")
    cluster.start()
    wait_for("the archive has a base", lambda: list(archive.rglob("*.keel")))
    metadata = stop_with_an_entry(cluster)
    first, second, absent = cluster.members
    index, term = restart_until_named([first, second])

    assert f"has term {term}" in start_refused(first, f"--void-entry={index}:{term + 1}")
    assert "this member has applied the entry" in start_refused(first, f"--void-entry={index - 1}:{term}")
    for member in (first, second):
        member.start(f"--void-entry={index}:{term}")
    cluster.wait_healthy([first, second], TIMEOUT_S)
    for member in (first, second):
        wait_for_line(member, f"event=entry_voided index={index} term={term}")
        member.kill()

    cluster.start()
    wait_for_line(absent, f"event=entry_voided index={index} term={term}")
    assert "an operator has voided this request" in call(absent, TXN, endless_txn(), metadata)
    learner = cluster.new_member("n4")
    learner.join(cluster.add(learner, "--learner"))
    wait_for("the learner has the later write", lambda: "<after>" in keelctl(
        "get", "after", "--consistency=s", member=learner).stdout, TIMEOUT_S)
    for member in (first, second, absent):
        demand_void(member)

    wait_until_archived(cluster)
    for member in cluster.members:
        member.kill()
    with Cluster(cluster.program, nodes=1, starts=False) as restored:
        demand_void(restore_alone(restored, "restore", "--drill", str(archive)))


def make_key(cluster, name):
    path = cluster.directory / name
    path.touch(0o600)
    path.write_text(secrets.token_hex(32), encoding="ascii")
    return path


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_refused_restore_gives_advice_that_fits_keeld(cluster):
    member, archive, key = cluster.members[0], cluster.directory / "archive", make_key(cluster, "key")
    archive.mkdir()
    cluster.extra += [f"--archive={archive}", f"--archive-key-file={key}"]

    def write_and_destroy(name):
        """Returns the folder of the cluster's archive."""
        write(member, name)
        wait_until_archived(cluster)
        header = rpc.RangeResponse.FromString(member.call("/etcdserverpb.KV/Range", field(1, b"none"))).header
        member.kill()
        shutil.rmtree(member.data_dir)
        return archive / f"{header.cluster_id:x}"

    cluster.start()
    wait_until_archived(cluster)  # so that the first base is before the writes
    write(member, "early", "late")
    plain, sealed = (str(cluster.directory / name) for name in ("plain.keel", "sealed.keel"))
    succeeds("snapshot", "save", plain, member=member)
    succeeds("snapshot", "save", sealed, f"--key-file={key}", member=member)
    first = write_and_destroy("last")
    start_refused(member, f"--restore-from={cluster.directory}/not-mounted", code=1)
    assert "restore it with keelctl" in start_refused(member, f"--restore-from={plain}", code=2)
    assert "remove --restore-to-time" in start_refused(member, f"--restore-from={first}", "--restore-to-time=2200-01-01T00:00:00Z", code=2)

    # The snapshot has revision 3, and is never restored.
    cluster.start(f"--restore-from={first}", "--restore-to-revision=3")
    write_and_destroy("second")
    cluster.start(f"--restore-from={first}", "--restore-to-revision=4")
    third = write_and_destroy("third")
    refusal = start_refused(member, f"--restore-from={sealed}", code=2)
    assert f"{third} has later writes: set --restore-from to that address" in refusal

    for segment in third.glob("*/segment-*"):
        segment.unlink()
    succeeds("archive", "status", str(third), f"--key-file={key}")
    assert "another key" in keelctl("archive", "status", str(third), f"--key-file={make_key(cluster, 'wrong')}").stderr
