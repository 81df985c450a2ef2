"""Tests clusters of keeld processes as an operator uses them: starts, stops, wrong flags and metrics."""

import contextlib
import copy
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import threading
import time

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, field
from tests.support.ports import free_ports
from tests.support.settings import program_path

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])
PATIENCE_S = 30


@pytest.mark.cluster(starts=False)
def test_all_members_return_the_same_value(cluster):
    """All members return a value that one of them wrote, and they are ready. They need no flags for the
    advertised URLs."""
    cluster.start(advertise_client_urls=None, initial_advertise_peer_urls=None)
    assert cluster.members[0].put("a", "one"), "a put is acknowledged"
    for member in cluster.members:
        assert member.has("a", "one"), f"{member.name} reads the value"
        assert member.fetch("/readyz?verbose")[0] == 200, f"{member.name} is ready"
        assert "3.6" in member.fetch("/version")[1], "/version names the API version"
        variables = json.loads(member.fetch("/debug/vars")[1])
        assert variables["file_descriptor_limit"] > 0 and variables["raft.status"]["commit"] > 0, "/debug/vars is JSON"
        assert member.fetch("/nothing")[0] == 404, "an unknown page returns 404"
    assert sum(one.leads() for one in cluster.members) == 1, "exactly one member leads"


def refused(member, needle, *more, **changed):
    """Starts the member with these flags. It must exit with an error that contains `needle`."""
    before = len(member.log())
    member.start(*more, **changed)
    code = member.process.wait(timeout=60)
    said = member.log()[before:]
    assert code != 0, "keeld exits with an error"
    assert needle in said, f"the log contains {needle!r}, not: {said}"


def test_wrong_flags_are_refused(cluster):
    """keeld rejects wrong tokens, names, ports and flags with a clear error."""
    member = cluster.follower()
    assert member.put("a", "b"), "a put is acknowledged"
    member.stop()
    refused(member, "token", initial_cluster_token="other")
    renamed = cluster.initial.replace(member.name + "=", "other=")
    refused(member, "correct --name", name="other", initial_cluster=renamed)
    refused(member, "belongs to the member", name="nobody")
    refused(member, "--insecure", listen_client_urls="http://0.0.0.0:1")
    refused(member, "did you mean --election-timeout?", "--election-timeuot=5")
    other = cluster.others(member)[0]
    refused(member, "another process has the port", listen_client_urls=f"http://{other.endpoint}")
    # This process has the ports of the stopped member and the data directory of the other one.
    twin = copy.copy(member)
    twin.name, twin.data_dir = other.name, other.data_dir
    swapped = {other.name: member.peer_url, member.name: other.peer_url}
    refused(twin, "another process uses the data directory",
            initial_cluster=",".join(f"{name}={url}" for name, url in swapped.items()))
    # The failed starts have not harmed the member. A later start ignores the flags that only matter
    # for the first one.
    member.start(initial_cluster="somebody=http://127.0.0.1:1")
    cluster.wait_healthy()


@pytest.mark.cluster(nodes=1)
def test_a_stop_does_not_wait_for_queued_password_hashes(cluster):
    """Counts CPU time, because the thread that hashes has a low priority."""
    member = cluster.members[0]
    with cluster.open_channel(member.endpoint) as channel:
        add = channel.unary_unary("/etcdserverpb.Auth/UserAdd")
        began_s = member.cpu_s()
        add(field(1, b"first") + field(2, b"password"), timeout=600)
        hash_s = member.cpu_s() - began_s
        calls = [add.future(field(1, b"user%d" % number) + field(2, b"password"), timeout=600) for number in range(300)]
        calls[0].result()
    began_s = member.cpu_s()
    member.process.terminate()
    # The kernel keeps the CPU time of a process until its parent collects it.
    wait_for("the member exits", lambda: os.waitid(os.P_PID, member.process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT), 120)
    used_s = member.cpu_s() - began_s
    assert used_s < 100 * hash_s, f"the stop has used {used_s:.2f} s of CPU time, and one hash {hash_s:.2f} s"
    assert member.process.wait() == 0, "the member exits with code 0"


@pytest.mark.cluster(nodes=1)
def test_garbage_on_the_peer_port_does_not_flood_the_log(cluster):
    member = cluster.members[0]
    for _ in range(100):
        with socket.create_connection(("127.0.0.1", int(member.peer_url.rpartition(":")[2])), timeout=60) as connection:
            connection.sendall(b"\xff" * 64)
            with contextlib.suppress(ConnectionError):
                connection.recv(1)
    member.stop()
    assert 0 < member.log().count("peer_protocol_error") < 20, "the log reports the errors in a few lines"


@pytest.mark.cluster(nodes=1, starts=False)
def test_too_few_open_files_are_refused(cluster):
    """keeld says which limit to raise, and runs with the lowest limit that it accepts."""
    member = cluster.members[0]
    for files in (6, 9, 20, 99):
        member.runner = ["prlimit", f"--nofile={files}:{files}"]
        refused(member, "ulimit -Hn", client_threads="1")
    member.runner = ["prlimit", "--nofile=100:100"]
    member.start(client_threads="1")
    cluster.wait_healthy()
    assert member.put("a", "b"), "a put is acknowledged"


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_single_member_serves_requests(cluster):
    """A single member serves requests, and environment variables set its flags."""
    member = cluster.members[0]
    member.runner = ["env", "ETCD_LOG_FORMAT=json"]
    cluster.start()
    assert member.log().startswith('{"level":'), "the environment variable for --log-format has an effect"
    assert member.put("a", "b") and member.has("a", "b"), "the member serves requests"
    assert member.stop() == 0, "the member exits with code 0"
    assert '"event":"stopped"' in member.log(), "the log reports the stop"


@pytest.mark.cluster(nodes=1, starts=False)
def test_keeld_notifies_systemd(cluster):
    """keeld notifies systemd when it is ready, as systemd units for etcd expect (Type=notify)."""
    member = cluster.members[0]
    for name in [f"{member.data_dir}.notify", f"@{member.data_dir}"]:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            systemd.bind(name.replace("@", "\0"))
            systemd.settimeout(PATIENCE_S)
            member.runner = ["env", f"NOTIFY_SOCKET={name}"]
            member.start()
            assert systemd.recv(64) == b"READY=1", "keeld notifies systemd"
        assert member.put("a", "b"), "a put succeeds after the notification"
        member.kill()


def test_one_member_becomes_a_new_cluster(cluster):
    """One of three members becomes a new cluster with all data, and the old members cannot join it.
    """
    assert cluster.members[0].put("a", "one"), "a put is acknowledged"
    wait_for("all members have the value", lambda: all(one.has("a", "one") for one in cluster.members))
    for one in cluster.members:
        one.kill()
    last, *old = cluster.members
    last.start("--force-new-cluster")
    wait_for("the member is healthy", last.is_healthy)
    assert last.has("a", "one"), "the new cluster has all data"
    for one in old:
        one.start()
    wait_for("the others are healthy", lambda: all(one.is_healthy() for one in old))
    assert last.put("b", "two") and last.has("b", "two"), "the new cluster accepts writes"
    assert not old[0].has("b", "two"), "the old members are a separate cluster"
    last.kill()
    last.start()
    wait_for("the member is healthy without --force-new-cluster", last.is_healthy)
    assert last.has("b", "two"), "the new cluster keeps its data after a restart"


@pytest.mark.cluster(starts=False)
def test_slow_requests_are_logged(cluster):
    """A request that waits long for other members is logged and counted."""
    cluster.start(warning_unary_request_duration="100ms")
    leader = cluster.leader()
    others = cluster.others(leader)
    with cluster.open_channel(leader.endpoint) as channel:
        for one in others:
            one.process.send_signal(signal.SIGSTOP)
        end = leader.last_index()
        put = channel.unary_unary("/etcdserverpb.KV/Put").future(field(1, b"config/a") + field(2, b"secret"), PATIENCE_S)
        wait_for("the put is in the log", lambda: leader.last_index() > end)
        time.sleep(0.15)
        for one in others:
            one.process.send_signal(signal.SIGCONT)
        put.exception()
    line = wait_for("the log has a slow_request line", lambda: next(
        (line for line in leader.log().splitlines() if "event=slow_request" in line and "KV/Put" in line), None))
    assert 'key="config/a"' in line and " commit_ms=" in line, line
    assert 'msg="request stats"' in line, "the line has the message of etcd"
    assert "secret" not in leader.log(), "the log does not contain values"
    assert "\nkeel_slow_requests_total 0\n" not in leader.fetch("/metrics")[1], "the slow request is counted"


@pytest.mark.cluster(extra=["--election-timeout=1000"])
def test_a_member_without_a_quorum_is_alive_but_not_ready(cluster):
    """A member without a quorum is alive and serves its own data, but it is not ready."""
    left = cluster.members[0]
    for one in cluster.members[1:]:
        one.kill()
    wait_for("the remaining member is not healthy", lambda: left.fetch("/health")[0] == 503)
    assert left.fetch("/health?exclude=NOSPACE&serializable=true")[0] == 200, "a serializable health check succeeds"
    assert left.fetch("/livez?verbose") == (200, "[+]serializable_read ok\nok\n"), "the liveness probe succeeds"
    assert left.fetch("/livez/serializable_read")[0] == 200, "a liveness check has its own page"
    assert left.fetch("/readyz/serializable_read")[0] == 200, "a readiness check has its own page"
    assert left.fetch("/readyz/linearizable_read")[0] == 503, "the linearizable_read check fails"
    assert left.fetch("/readyz/nothing")[0] == 404, "an unknown check returns 404"
    assert 'keel_role_answers{role="apply"} 1' in left.fetch("/metrics")[1], "the apply role responds"
    pages = [left.fetch("/metrics")[1] for _ in range(20)]
    began = {re.search(r"^process_start_time_seconds (.*)", page, re.MULTILINE)[1] for page in pages}
    assert len(began) == 1, f"the start time stays the same, not {sorted(began)}"


def samples(member):
    """Returns the name and the value of each sample on the metrics page."""
    lines = [line.rsplit(" ", 1) for line in member.fetch("/metrics")[1].splitlines()
             if not line.startswith("#")]
    return {name: float(value) for name, value in lines}


@pytest.mark.cluster(nodes=1, starts=False)
def test_metrics_count_what_clients_do(cluster):
    """The metrics that etcd dashboards use count exactly what the clients do."""
    member = cluster.members[0]
    cluster.start(metrics="extensive")
    before = samples(member)

    def moved(name):
        return samples(member)[name] - before[name]
    assert member.put("a", "b") and member.put("a", "cd"), "two puts succeed"
    assert member.has("a", "cd"), "a get succeeds"
    member.call("/etcdserverpb.KV/DeleteRange", field(1, b"a"))
    # The first transaction has two puts. The second has only ranges, so it is not written to the
    # log.
    put = field(2, field(1, b"x") + field(2, b"1"))
    member.call("/etcdserverpb.KV/Txn", field(2, put) + field(2, put.replace(b"x", b"y")))
    get = field(1, field(1, b"x"))
    member.call("/etcdserverpb.KV/Txn", field(2, get) + field(2, get))
    member.call("/etcdserverpb.Lease/LeaseGrant", b"\x08\x3c\x10\x07")
    member.call("/etcdserverpb.Lease/LeaseRevoke", b"\x08\x07")
    member.call("/etcdserverpb.Maintenance/HashKV", b"")
    for name, count in {"etcd_mvcc_put_total": 4, "etcd_debugging_mvcc_put_total": 4,
                        "etcd_debugging_mvcc_total_put_size_in_bytes": 2 + 3 + 2 + 2,
                        "etcd_mvcc_delete_total": 1, "etcd_mvcc_range_total": 3,
                        "etcd_mvcc_txn_total": 2, "etcd_debugging_lease_granted_total": 1,
                        "etcd_debugging_lease_revoked_total": 1,
                        "etcd_mvcc_hash_rev_duration_seconds_count": 1,
                        'etcd_server_request_duration_seconds_count{type="Put",success="true"}': 2,
                        'etcd_server_request_duration_seconds_count{type="Txn",success="true"}': 2,
                        }.items():
        assert moved(name) == count, f"{name} increases by {count}, not {moved(name)}"
    of_put = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"'
    for name in ["started_total{%s}", "msg_received_total{%s}", "msg_sent_total{%s}",
                 'handled_total{grpc_code="OK",%s}', "handling_seconds_count{%s}"]:
        assert moved("grpc_server_" + name % of_put) == 2, name
    batches = 'etcd_server_apply_duration_seconds_count{version="v3",op="Batch",success="true"}'
    assert moved(batches) > 0, "the duration of applied batches is measured"
    assert samples(member)["etcd_server_quota_backend_bytes"] == float("inf"), "without a quota, etcd's alert on it never fires"
    for name in ["received", "sent"]:
        assert moved(f"etcd_network_client_grpc_{name}_bytes_total") > 0, f"{name} bytes are counted"
    assert moved("etcd_disk_wal_fsync_duration_seconds_count") > 0, "syncs of the WAL are counted"
    check_watch_counts(member, samples)


def check_watch_counts(member, samples_of):
    """Open watch streams, watchers and sent events are counted."""
    open_streams = "etcd_debugging_mvcc_watch_stream_total"
    of_watch = 'grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"'
    before = samples_of(member)
    with grpc.insecure_channel(member.endpoint) as channel:
        asked = threading.Event()

        def ask():
            yield field(1, field(1, b"w"))
            asked.wait()
        answers = channel.stream_stream("/etcdserverpb.Watch/Watch")(ask())
        next(answers)
        assert samples_of(member)[open_streams] == 1, "one stream is open"
        assert samples_of(member)["etcd_debugging_mvcc_watcher_total"] == 1, "the stream has one watcher"
        for value in ["1", "2"]:
            assert member.put("w", value), "a put is acknowledged"
            next(answers)
        asked.set()
        answers.cancel()
    wait_for("the stream is closed", lambda: samples_of(member)[open_streams] == 0)
    after = samples_of(member)
    assert after["etcd_debugging_mvcc_watcher_total"] == 0, "the watcher is removed"
    assert after["etcd_debugging_mvcc_slow_watcher_total"] == 0, "no watcher is slow"
    events = "etcd_debugging_mvcc_events_total"
    assert after[events] - before[events] == 2, "two events are counted"
    started = f"grpc_server_started_total{{{of_watch}}}"
    ended = sum(value for name, value in after.items()
                if name.startswith("grpc_server_handled_total") and of_watch in name)
    assert after[started] == ended == 1, "the cancelled stream counts as handled"


@pytest.mark.cluster(nodes=1, starts=False)
def test_the_metrics_port_serves_only_probes_and_metrics(cluster):
    """The metrics port serves the probes and the metrics, and nothing else."""
    member = cluster.members[0]
    other = copy.copy(member)
    other.client_url = f"http://127.0.0.1:{free_ports(1)[0]}"
    cluster.start(listen_metrics_urls=other.client_url)
    for page in ["/health", "/livez", "/readyz", "/readyz/non_learner"]:
        assert other.fetch(page)[0] == 200, page
    assert other.leads(), "/metrics"
    assert other.fetch("/version")[0] == 404, "the metrics port has no other page"
    assert not other.put("a", "b"), "the metrics port does not serve gRPC"
    assert member.put("a", "b"), "the client port serves gRPC"


@pytest.mark.cluster(nodes=1, starts=False)
def test_http_and_grpc_can_use_separate_ports(cluster):
    """Clients can use separate ports for HTTP and gRPC. If a port is 0, the log shows the port that
    keeld chose."""
    member = cluster.members[0]
    member.start(listen_client_http_urls="http://127.0.0.1:0")
    wait_for("the member is ready", lambda: "event=ready" in member.log())  # this line follows both URLs
    urls = re.findall(r"event=serving_clients url=(http://127.0.0.1:\d+)", member.log())
    assert urls[0] == member.client_url and len(urls) == 2, f"the log has a URL for gRPC and one for HTTP, not {urls}"
    other = copy.copy(member)
    other.client_url = urls[1]
    wait_for("the member is healthy", other.is_healthy)
    assert other.fetch("/version")[0] == 200, "the HTTP port serves the pages"
    assert member.fetch("/version")[0] == 404, "the gRPC port does not serve the pages"
    assert member.put("a", "b") and not other.put("a", "b"), "only the gRPC port serves gRPC"


@pytest.mark.cluster(starts=False)
def test_members_and_clients_connect_over_unix_sockets(cluster):
    """Members and clients can connect over Unix sockets. A restarted member replaces the socket
    file that it left after a kill."""
    for one in cluster.members:
        one.peer_url = one.listen_peer_url = f"unix://{one.data_dir}.peer"

    def start(one):
        one.start(listen_client_urls=f"unix://{one.data_dir}.client,{one.client_url}")
    for one in cluster.members:
        start(one)
    cluster.wait_healthy()
    member = cluster.members[0]
    with grpc.insecure_channel(f"unix:{member.data_dir}.client") as channel:
        put = channel.unary_unary("/etcdserverpb.KV/Put")
        put(field(1, b"a") + field(2, b"b"), timeout=PATIENCE_S)
    assert cluster.members[1].has("a", "b"), "another member has the value"
    member.kill()
    assert os.path.exists(f"{member.data_dir}.client"), "the killed member leaves its socket file"
    start(member)
    wait_for("the member is healthy again", member.is_healthy)
    member.kill()
    refused(member, "another process listens there",
            listen_client_urls=f"unix://{cluster.members[1].data_dir}.client")


@pytest.mark.cluster(starts=False)
def test_a_waiting_member_names_the_missing_peer(cluster):
    """A member that waits for its peers logs which one it cannot reach, and why."""
    member = cluster.members[0]
    member.start()
    absent = cluster.members[1]
    wait_for("the log names the missing member",
             lambda: f"event=bootstrap_waits member={absent.name} reason=\"" in member.log())


def test_a_member_does_not_start_empty_beside_the_default_directory_of_etcd(tmp_path):
    (tmp_path / "a.etcd").mkdir()
    done = subprocess.run([program_path("keeld"), "--name=a", "--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"],
                          cwd=tmp_path, capture_output=True, text=True, check=False, timeout=PATIENCE_S)
    assert done.returncode == 2 and "a.etcd may hold etcd's data" in done.stderr
    assert os.listdir(tmp_path) == ["a.etcd"]


@pytest.mark.cluster(nodes=1, starts=False)
def test_foreign_directories_are_refused(cluster):
    """keeld rejects a directory that is not its own and does not change it."""
    member = cluster.members[0]
    os.makedirs(os.path.join(member.data_dir, "member", "snap"))
    refused(member, "keeld --take-over")
    assert os.listdir(member.data_dir) == ["member"], "the directory is unchanged"
    shutil.rmtree(member.data_dir)
    with open(member.data_dir, "w", encoding="utf-8") as file:
        file.write("a file")
    refused(member, "is a file")
    os.remove(member.data_dir)
    os.makedirs(member.data_dir)
    (member.data_dir / 'a "b"').write_text("keel.snp")
    refused(member, r'a \"b\" holds data of etcd or Keel')
    (member.data_dir / "VERSION").write_text("keel 3\n")
    refused(member, "has a format from before Keel's first published version")
    assert sorted(os.listdir(member.data_dir)) == ["VERSION", 'a "b"'], "the directory is unchanged"


@pytest.mark.cluster(starts=False)
def test_an_added_member_catches_up(cluster):
    """A member that was added finds its id, catches up and serves requests. It cannot come back
    with an empty directory."""
    joiner = cluster.members.pop()
    cluster.start()
    assert cluster.members[0].put("before", "x"), "a put succeeds before the join"
    cluster.add(joiner)
    cluster.members.append(joiner)
    joiner.start(initial_cluster_state="existing")
    wait_for("the new member is healthy", joiner.is_healthy)
    wait_for("the new member has the earlier write", lambda: joiner.has("before", "x"))
    wait_for("the member list has the name of the new member",
             lambda: field(2, joiner.name.encode()) in cluster.members[0].call("/etcdserverpb.Cluster/MemberList", b""))
    # The member restarts with its data, even if the flags still describe its first start.
    assert joiner.stop() == 0, "the member exits with code 0"
    joiner.start(initial_cluster_state="existing")
    wait_for("the member is healthy again", joiner.is_healthy)
    joiner.kill()
    shutil.rmtree(joiner.data_dir)
    refused(joiner, "must not vote again", initial_cluster_state="existing")
