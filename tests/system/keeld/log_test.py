"""Tests the log of keeld: etcd's field names and messages in JSON, and the lines of --log-level debug."""

import contextlib
import json
import os
import re
import signal
import socket

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import field

PATIENCE_S = 30


@pytest.mark.cluster(nodes=1, starts=False)
def test_the_json_log_has_the_fields_of_etcd(cluster):
    """The JSON log has the field names of etcd and the messages for which etcd scripts wait."""
    member = cluster.members[0]
    member.start(log_format="json", log_outputs="stderr")
    wait_for("the member is ready", lambda: '"msg":"ready to serve client requests"' in member.log())
    assert member.put("a", "b"), "a put succeeds after the ready message"
    assert member.stop() == 0, "the member exits with code 0"
    lines = [json.loads(line) for line in member.log().splitlines()]
    for line in lines:
        assert {"level", "ts", "caller", "msg"} <= line.keys(), line
        assert line["level"] != "debug", line
    assert any(re.fullmatch(r"raft\.node: (\w+) elected leader \1 at term \d+", line["msg"])
               for line in lines), "the log names the leader"


def has_json_message(member, pattern, start=0):
    return any(re.fullmatch(pattern, json.loads(line)["msg"]) for line in member.log()[start:].splitlines())


@pytest.mark.cluster(extra=("--log-format=json", "--log-level=debug"))
def test_the_json_log_reports_a_changed_and_a_lost_leader(cluster):
    """A voter loses the old leader when it votes. A learner does not vote, so it sees a direct change."""
    voters = list(cluster.members)
    learner = cluster.new_member("learner")
    learner.join(cluster.add(learner, "--learner"))
    wait_for("the learner knows the leader", lambda: learner.metric("etcd_server_has_leader") == 1)

    def move_leader():
        leader = cluster.leader()
        successor = next(one for one in voters if one is not leader)
        status = cluster.etcdctl("endpoint", "status", endpoints=[successor]).stdout
        cluster.etcdctl("move-leader", status.split(", ")[1], endpoints=[leader])
        return has_json_message(learner, r"raft\.node: \w+ changed leader from \w+ to \w+ at term \d+")

    wait_for("the learner logs the change", move_leader)
    wait_for("the leader logs the transfer", lambda: has_event(voters, "leader_transfer"))
    last = cluster.leader()
    start = len(last.log())
    for one in cluster.others(last):
        one.kill()
    wait_for("the member logs the loss", lambda: has_json_message(last, r"raft\.node: \w+ lost leader \w+ at term \d+", start))


@pytest.mark.cluster(nodes=1, extra=("--log-format=json", "--warning-apply-duration=1ms", "--max-request-bytes=16000000"))
def test_the_json_log_reports_a_slow_apply(cluster):
    member = cluster.members[0]
    wait_for("a large put is logged as slow", lambda: member.put("a", "v" * 15_000_000, PATIENCE_S)
             and has_json_message(member, "apply request took too long"))


def has_event(members, event, **fields):
    """Returns whether the JSON log of one of the members has a complete line with these fields."""
    wanted = {"event": event, **fields}.items()
    return any(wanted <= json.loads(line).items() for member in members for line in member.log().split("\n")[:-1])


@pytest.mark.cluster(extra=("--log-format=json", "--log-level=debug"))
def test_the_debug_log_shows_connections_failures_elections_and_compactions(cluster):
    def expect(event, **fields):
        wait_for(f"the log has {event} with {fields}", lambda: has_event(cluster.members, event, level="debug", **fields))

    expect("role", role="leader")
    expect("vote_request", pre_vote=False)
    expect("vote_reply", pre_vote=False, granted=True)
    expect("peer_connected")
    member = cluster.members[0]
    wait_for("a put succeeds", lambda: member.put("a", "secret-value", PATIENCE_S))
    expect("client_connected")
    expect("client_disconnected")

    def fail_to_put():
        try:
            member.call("/etcdserverpb.KV/Put", field(2, b"secret-value"), PATIENCE_S)
        except grpc.RpcError as error:
            return error.code() == grpc.StatusCode.INVALID_ARGUMENT
        return False

    wait_for("a put without a key is refused", fail_to_put)
    expect("request_failed", method="/etcdserverpb.KV/Put", code="INVALID_ARGUMENT")

    def compact():
        cluster.etcdctl("compaction", "2")
        return has_event(cluster.members, "compacted", level="debug", revision=2)

    wait_for("the compaction is logged", compact)
    cluster.members[2].kill()
    expect("peer_closed")
    expect("peer_disconnected")
    assert not any("secret" in one.log() for one in cluster.members), "no line contains a value"


@pytest.mark.cluster(extra=("--log-format=json", "--log-level=debug", "--log-kept-bytes=4194304"))
def test_the_debug_log_shows_why_a_member_gets_a_snapshot(cluster):
    late = cluster.follower()
    late.kill()
    rest = cluster.others(late)
    end = cluster.leader().last_index()
    for _ in range(6):
        wait_for("a large put succeeds", lambda: rest[0].put("large", "v" * 1_000_000, PATIENCE_S))
    wait_for("the others have trimmed their logs", lambda: all(one.has_trimmed(end) for one in rest), 120)
    late.start()
    wait_for("the leader logs that a snapshot is needed", lambda: has_event(rest, "snapshot_needed"))


@pytest.mark.cluster(nodes=2)
def test_no_probe_passes_before_the_member_is_ready(cluster):
    member = cluster.follower()
    assert member.stop() == 0
    cluster.others(member)[0].kill()
    member.start()
    wait_for("the member is alive", lambda: member.fetch("/livez")[0] == 200)
    assert member.call("/grpc.health.v1.Health/Check", b"") == b"\x08\x02", "gRPC's health is NOT_SERVING"
    assert member.fetch("/readyz/serving")[0] == 503


@pytest.mark.cluster(nodes=1, starts=False, extra=("--client-threads=2",))
def test_all_probes_agree_as_soon_as_the_member_is_ready(cluster):
    member = cluster.members[0]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(cluster.directory / "notify"))
        systemd.settimeout(PATIENCE_S)
        cluster.environment = dict(os.environ, NOTIFY_SOCKET=systemd.getsockname())
        for _ in range(10):
            member.start()
            assert systemd.recv(100) == b"READY=1"
            assert member.call("/grpc.health.v1.Health/Check", b"") == b"\x08\x01", "gRPC's health is SERVING"
            assert [member.fetch(page)[0] for page in ("/readyz", "/health")] == [200, 200]
            member.kill()


@contextlib.contextmanager
def stalled_stderr(member, *flags):
    """Starts the member with a full pipe as its stdout and stderr."""
    path = member.cluster.directory / "pipe"
    os.mkfifo(path)
    with open(os.open(path, os.O_RDWR | os.O_NONBLOCK), "wb", buffering=0) as pipe:
        while pipe.write(b"x" * 4096):
            pass
        member.runner = ["sh", "-c", 'ulimit -c 0; exec "$@" >"$0" 2>&1', path]
        member.start(*flags)
        member.cluster.wait_healthy()
        yield


def make_protobuf_complain(member):
    with grpc.insecure_channel(member.endpoint) as channel:
        for _ in range(300):
            reply = channel.unary_unary("/etcdserverpb.Auth/Authenticate").future(field(1, b"\xff"), PATIENCE_S)
            assert reply.code() == grpc.StatusCode.INTERNAL


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_stalled_reader_of_the_log_blocks_neither_requests_nor_the_exit(cluster):
    member = cluster.members[0]
    with stalled_stderr(member):
        make_protobuf_complain(member)
        assert member.put("a", "b"), "a put succeeds"
        assert member.stop() == 0


@pytest.mark.cluster(nodes=1, extra=("--log-format=json",))
def test_the_output_of_a_library_becomes_a_few_lines_of_the_log(cluster):
    member = cluster.members[0]
    make_protobuf_complain(member)
    assert member.stop() == 0
    assert has_event([member], "library_output") and has_event([member], "log_lines_dropped"), member.log()


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_crash_leaves_its_stack_even_if_one_output_is_stalled(cluster):
    member = cluster.members[0]
    with stalled_stderr(member, f"--log-outputs=stderr,{member.log_path}"):
        member.process.send_signal(signal.SIGABRT)
        assert member.process.wait(PATIENCE_S) == -signal.SIGABRT
    assert "keel::server::Main()" in member.log()
