"""Sets the wall clocks of real members wrong, and checks TTLs, undo, restores and the doctor. The library for that does not
work with sanitizers."""

import concurrent.futures
import json
import struct
import time
import urllib.error
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CALL_TIMEOUT_S, CHEAP_PASSWORDS, PATIENT_CLIENT, STEADY_LEADER
from tests.support.settings import program_path

HOUR_S = 3600
WALL_OFFSET_AT, SUSPENDED_AT = 16, 40  # in ShimControl (jepsen/shim/control.h)


def start(cluster, *flags):
    for member in cluster.members:
        control = cluster.directory / f"{member.name}.control"
        control.write_bytes(bytes(4096))
        library = program_path("libkeel-chaos.so")
        member.runner = ["env", f"LD_PRELOAD={library}", f"CHAOS_CONTROL={control}"]
    cluster.extra += flags
    cluster.start()


def set_clock(member, ahead_s, field_at=WALL_OFFSET_AT):
    with open(member.cluster.directory / f"{member.name}.control", "r+b") as control:
        control.seek(field_at)
        control.write(struct.pack("q", ahead_s * 1_000_000))


def keelctl(cluster, line):
    program = program_path("keelctl")
    done = cluster.run_client(program, *PATIENT_CLIENT, *line.split(), timeout_s=120)
    return done.stdout + done.stderr


def put_with_ttl(member):
    """Returns the reply or the error. Unlike keelctl, it makes only one attempt."""
    body = json.dumps({"success": [{"request_put": {"key": "YQ==", "ttl_ms": HOUR_S * 1000}}]}).encode()
    try:
        with urllib.request.urlopen(f"{member.client_url}/v3/keel/txn", body, 60) as reply:
            return reply.read().decode()
    except urllib.error.HTTPError as refusal:
        return refusal.read().decode()


@pytest.mark.cluster(nodes=3, starts=False)
def test_a_leader_with_a_wrong_clock_deletes_no_key_after_a_pause_of_all_members(cluster):
    start(cluster)
    wait_for("the key is written", lambda: "OK" in keelctl(cluster, "put --ttl 1h login ann"))
    leader = cluster.leader()
    set_clock(leader, 8 * HOUR_S)
    assert leader.metric("keel_clock_seconds") > time.time() + HOUR_S, "the clock is wrong"
    for member in (*cluster.others(leader), leader):
        member.freeze()
    time.sleep(4)  # the fault: the leader's readings of the other clocks get old
    leader.wake()
    leader.last_index()
    for member in cluster.others(leader):
        member.wake()
    wait_for("a write succeeds", lambda: leader.put("after", "pause"))
    leader.await_values({"login": "ann"})
    assert abs(leader.metric("keel_clock_jump_seconds")) < HOUR_S, "the cluster's time has not followed"
    assert f"the clock of member {leader.name}" in keelctl(cluster, "doctor")


@pytest.mark.cluster(nodes=3, starts=False)
def test_a_member_with_a_wrong_clock_shares_tokens_with_the_others(cluster):
    start(cluster, STEADY_LEADER, CHEAP_PASSWORDS)
    for line in ("user add root:secret", "user grant-role root root", "auth enable"):
        keelctl(cluster, line)
    set_clock(cluster.follower(), 8 * HOUR_S)

    def post(member, path, body, **headers):
        request = urllib.request.Request(f"{member.client_url}/v3/{path}", json.dumps(body).encode(), headers)
        with urllib.request.urlopen(request, timeout=CALL_TIMEOUT_S) as reply:
            return json.load(reply)

    for issuer in cluster.members:
        token = post(issuer, "auth/authenticate", {"name": "root", "password": "secret"})["token"]
        for member in cluster.members:
            assert post(member, "auth/user/list", {}, Authorization=token)["users"] == ["root"]


@pytest.mark.cluster(nodes=3, starts=False)
def test_no_ttl_begins_while_the_only_two_clocks_disagree(cluster):
    """The two members cannot tell whose clock is right. The third one shows that the earlier time was hours slow."""
    start(cluster, STEADY_LEADER)
    for member in cluster.members:
        member.kill()
    slow, right, late = cluster.members
    for member in (right, late):
        set_clock(member, 8 * HOUR_S)
    for member in (slow, right):
        member.start()
    for member in (slow, right):
        wait_for("other writes succeed", lambda one=member: one.put("order", "teapot"))
        assert "correct the clocks" in put_with_ttl(member)
    late.start()
    wait_for("the key is written", lambda: "OK" in keelctl(cluster, "put --ttl 1h login ann"))
    late.await_values({"login": "ann"})


@pytest.mark.cluster(nodes=3, starts=False)
def test_no_ttl_begins_at_the_time_of_a_leader_that_was_suspended(cluster):
    """One voter fails during the suspension, so the other cannot replace the leader. The write arrives before the
    leader has heard that voter again."""
    suspended_s = 3
    start(cluster, STEADY_LEADER)
    leader = cluster.leader()
    failing, other = cluster.others(leader)
    wait_for("a TTL can begin", lambda: "succeeded" in put_with_ttl(leader))
    leader.freeze()
    other.freeze()
    failing.kill()
    time.sleep(suspended_s)  # the fault
    set_clock(leader, suspended_s, SUSPENDED_AT)
    leader.wake()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        reply = pool.submit(put_with_ttl, leader)
        for _ in range(3):  # other writes overtake it
            last = leader.last_index()
            pool.submit(leader.put, "order", "teapot")
            wait_for("the leader appends a write", lambda last=last: leader.last_index() > last)
        other.wake()
        assert "succeeded" not in reply.result()
    wait_for("TTLs are refused", lambda: "correct the clocks" in put_with_ttl(cluster.leader()))
    set_clock(leader, suspended_s)  # as NTP does
    wait_for("a TTL can begin again", lambda: "succeeded" in put_with_ttl(leader))


def write_orders(member, name):
    """Writes four orders, and returns a true time between the second and the third."""
    moments_ms = []
    for number in range(4):
        wait_for("the order is written", lambda: member.put(f"orders/{name}{number}", "teapot"))
        moments_ms.append(int(time.time() * 1000) + 5)
        wait_for("the clock moves on", lambda: time.time() * 1000 > moments_ms[-1] + 5)
    return moments_ms[1]


def check_a_jump_and_its_correction(cluster, change_clock):
    archive = cluster.directory / "archive"
    archive.mkdir()
    start(cluster, f"--archive={archive}", STEADY_LEADER)
    member = cluster.members[0]
    wait_for("the archive has a base", lambda: list(archive.glob("*/*/base*")))

    def restore(time_ms):
        return keelctl(cluster, f"restore --drill {archive} --to={time_ms} --data-dir={cluster.directory}/{time_ms} "
                                "--name=a --initial-cluster=a=http://127.0.0.1:1")

    def undo(time_ms, flags=""):
        return keelctl(cluster, f"undo orders/ --to {time_ms} --dry-run {flags}")

    before_ms = write_orders(member, "a")
    change_clock(member, 8 * HOUR_S)
    during_ms = write_orders(member, "b")
    assert "is ambiguous" in undo(during_ms)
    assert "ahead of this machine's clock" in keelctl(cluster, "doctor")
    change_clock(member, 0)
    wait_for("the idle cluster corrects its time", lambda: member.metric("keel_clock_jump_seconds") < -HOUR_S)
    wait_for("the jump is logged", lambda: "event=clock_jumped" in member.log())
    after_ms = write_orders(member, "c")
    assert "the cluster's time jumped back" in keelctl(cluster, "doctor")
    assert "is ambiguous" in undo(during_ms)
    revision = json.loads(keelctl(cluster, "put other key -w json"))["header"]["revision"]
    for flags in ("", f"--archive={archive}"):
        assert undo(before_ms, flags).count("- orders/") == 10
        assert undo(after_ms, flags).count("- orders/") == 2
        keelctl(cluster, f"compaction {revision}")
    wait_for("the last orders are archived", lambda: "Restored revision 11 " in restore(after_ms))
    assert "is ambiguous" in restore(during_ms)
    assert "Restored revision 3 " in restore(before_ms)


@pytest.mark.cluster(nodes=1, starts=False)
def test_undo_and_restore_refuse_the_times_that_a_jump_has_skipped(cluster):
    check_a_jump_and_its_correction(cluster, set_clock)


@pytest.mark.cluster(nodes=1, starts=False)
def test_so_they_do_if_the_clock_jumps_while_the_member_is_down(cluster):
    def restart(member, ahead_s):
        member.stop()
        set_clock(member, ahead_s)
        cluster.start()
    check_a_jump_and_its_correction(cluster, restart)
