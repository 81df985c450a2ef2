"""Tests keelctl commands that run for some time or during failures: watches, locks, elections,
snapshots and Keel's own commands."""

import fcntl
import json
import os
import pathlib
import random
import re
import signal
import socket
import struct
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import ENVIRONMENT, end_client, field
from tests.support.settings import ROOT
from tests.support.steady_cluster import SHORT_TTL_S, SteadyCluster
from tests.system.keelctl.calls import (
    ALSO_WITH_ETCD,
    CODES,
    ETCDCTL,
    KEELCTL,
    identity_of,
    join_as_printed,
    keelctl,
    lines,
    poll,
    run,
)
from tests.system.keelctl.terminal import Terminal, on_a_terminal

pytestmark = [pytest.mark.cluster(shared=True, make=SteadyCluster), ALSO_WITH_ETCD]


def test_watches_run_programs_and_read_commands(cluster):
    process = cluster.start_client(KEELCTL, "watch", "wx", "--", "sh", "-c", "echo $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE")
    wait_for("the first event", lambda: run(cluster, "put", "wx", "one") and poll(process))
    got = lines(process, 4)
    assert (got[0], got[3]) == ("PUT\n", '"PUT" "wx" "one"\n')
    end_client(process)
    process = cluster.start_client(KEELCTL, "watch", "-i")
    process.stdin.write("watch wi/ --prefix --rev=1\nwatch wj\nnonsense\n")
    process.stdin.flush()
    assert process.stdout.readline() == "Invalid command nonsense (only support watch)\n"
    run(cluster, "put", "wi/a", "x")
    assert lines(process, 3) == ["PUT\n", "wi/a\n", "x\n"]
    process.stdin.close()
    assert "error reading watch request line: EOF" in process.stdout.read()
    assert process.wait(10) == CODES["input"]


def test_a_watch_from_a_compacted_revision_ends(cluster):
    revision = 0
    for number in range(4):
        revision = int(re.search(r'"revision":(\d+)', run(cluster, "put", "wc", str(number), "-w", "json")).group(1))
    assert run(cluster, "compaction", str(revision)) == f"compacted revision {revision}\n"
    for member in cluster.running():
        wait_for(f"{member.name} has applied the compaction", lambda m=member: m.has("wc", "3"))
    result = keelctl(cluster, "watch", "wc", f"--rev={revision - 2}")
    assert result.returncode == 5, result.stderr
    assert "watch was canceled (etcdserver: mvcc: required revision has been compacted)" in result.stderr
    assert "--auto-compaction-retention=0 keeps all of it" in result.stderr
    result = keelctl(cluster, "get", "wc", f"--rev={revision - 2}")
    assert result.returncode == 1, result.stderr
    assert "--auto-compaction-retention=0 keeps all of it" in result.stderr


@pytest.mark.cluster(nodes=1, shared=False)
def test_a_program_is_stopped_when_its_lock_is_lost(cluster):
    holder = cluster.start_client(KEELCTL, "lock", "lost-lock", f"--ttl={SHORT_TTL_S}", "--",
                                  "sh", "-c", "echo $ETCD_LOCK_KEY; exec sleep 600")
    run(cluster, "lease", "revoke", holder.stdout.readline().strip().partition("/")[2])
    assert "The lock is lost" in holder.communicate(timeout=60)[0]
    assert holder.returncode == 1
    for command, *rest in (("lock", "--", "sh", "-c", "echo $ETCD_LOCK_KEY; exec sleep 600"), ("lock",), ("elect", "ann")):
        holder = cluster.start_client(KEELCTL, command, "--library-layout", "a@b", *rest)
        key = holder.stdout.readline().strip()
        assert run(cluster, "del", "__keel/locks/a%40b/@/" + key.rpartition("/")[2]) == "1\n"
        assert f'session expired: the key "{key}" was deleted' in holder.communicate(timeout=60)[0]
        assert holder.returncode == 1


def test_locks_and_elections_also_exclude_etcdctl(cluster):
    first = cluster.start_client(ETCDCTL, "lock", "the-lock")
    assert "the-lock/" in first.stdout.readline()
    second = cluster.start_client(KEELCTL, "lock", "the-lock")
    wait_for("two clients in the queue of the lock", lambda: len(run(cluster, "get", "the-lock/", "--prefix", "--keys-only").split()) == 2)
    assert not poll(second)
    end_client(first)
    assert "the-lock/" in second.stdout.readline()
    end_client(second)
    assert second.returncode == 0
    assert run(cluster, "get", "the-lock/", "--prefix") == ""
    held = keelctl(cluster, "lock", "the-lock", "--", "sh", "-c", "echo held $ETCD_LOCK_KEY; exit 7")
    assert held.returncode == 7
    assert "held the-lock/" in held.stdout
    alice = cluster.start_client(KEELCTL, "elect", "the-office", "alice")
    assert "the-office/" in alice.stdout.readline()
    assert alice.stdout.readline() == "alice\n"
    observer = cluster.start_client(KEELCTL, "elect", "-l", "the-office")
    assert "the-office/" in observer.stdout.readline()
    assert observer.stdout.readline() == "alice\n"
    bob = cluster.start_client(ETCDCTL, "elect", "the-office", "bob")
    wait_for("the candidate bob", lambda: "bob" in run(cluster, "get", "the-office/", "--prefix"))
    end_client(alice)
    assert "the-office/" in bob.stdout.readline()
    assert "the-office/" in observer.stdout.readline()
    assert observer.stdout.readline() == "bob\n"
    end_client(bob)
    end_client(observer)


@pytest.mark.cluster(nodes=1, shared=False)
def test_a_lease_is_kept_until_it_is_revoked(cluster):
    lease = run(cluster, "lease", "grant", str(SHORT_TTL_S)).split()[1]
    process = cluster.start_client(KEELCTL, "lease", "keep-alive", lease)
    renewed = f"lease {lease} keepalived with TTL({SHORT_TTL_S})\n"
    assert lines(process, 2) == [renewed] * 2
    run(cluster, "lease", "revoke", lease)
    assert process.stdout.read().replace(renewed, "") == f"lease {lease} expired or revoked.\n"
    assert process.wait(10) == 0


def test_a_snapshot_is_saved_whole_or_not_at_all(cluster):
    path = os.path.join(cluster.directory, "saved.db")
    one = cluster.members[:1]
    assert run(cluster, "snapshot", "save", path, endpoints=one) == f"Snapshot saved at {path}\n"
    status = keelctl(cluster, "snapshot", "status", path)
    if status.returncode == CODES["feature"]:
        assert "etcdutl" in status.stderr
        assert os.path.getsize(path) % 512 == 32
        return
    assert "is complete and consistent" in run(cluster, "snapshot", "verify", path)
    assert len(status.stdout.split(", ")) == 4, status.stderr
    invalid = keelctl(cluster, "snapshot", "restore", path, f"--data-dir={path}.data", "--initial-cluster=default=http://h:99999")
    assert "invalid port" in invalid.stderr
    with open(path, "r+b") as file:
        file.seek(100)
        file.write(b"damage")
    damaged = keelctl(cluster, "snapshot", "status", path)
    assert damaged.returncode == CODES["error"]
    assert "damaged" in damaged.stderr
    nowhere = keelctl(cluster, "snapshot", "save", os.path.join(cluster.directory, "missing", "saved.db"), endpoints=one)
    assert (nowhere.returncode, len(nowhere.stderr.splitlines())) == (6, 1)


def snapshot_messages(member):
    """Returns how many snapshot messages the member has sent so far."""
    return sum(float(line.split()[-1]) for line in member.fetch("/metrics")[1].splitlines()
               if line.startswith("grpc_server_msg_sent_total") and 'grpc_method="Snapshot"' in line)


def test_an_interrupted_save_exits_soon_and_leaves_no_file(cluster):
    member = cluster.members[0]
    run(cluster, "put", "large", stdin="x" * 100_000)
    folder = os.path.join(cluster.directory, "interrupted")
    os.mkdir(folder)
    for number in (signal.SIGINT, signal.SIGTERM):
        before = snapshot_messages(member)
        command = cluster.client_command(KEELCTL, "snapshot", "save", os.path.join(folder, "saved"), "--rate=1", endpoints=[member])
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, env=ENVIRONMENT) as process:
            wait_for("the first bytes of the snapshot", lambda b=before: snapshot_messages(member) > b)
            process.send_signal(number)
            try:
                assert process.wait(10) == 5
            finally:
                process.kill()
        assert os.listdir(folder) == []


def test_an_interrupted_put_does_not_write_a_part_of_its_input(cluster):
    command = cluster.client_command(KEELCTL, "put", "partial")
    for _ in range(20):
        with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, env=ENVIRONMENT) as process:
            # This is more than a pipe holds, so keelctl has begun to read when the write returns.
            process.stdin.write(b"x" * (fcntl.fcntl(process.stdin, fcntl.F_GETPIPE_SZ) + 1))
            process.stdin.flush()
            process.send_signal(signal.SIGINT)
            assert process.wait(60) == 5
    assert run(cluster, "get", "partial", "--keys-only") == ""


def test_a_failed_read_of_the_input_writes_nothing(cluster):
    for words, text in ((["put", "half"], b"first half"), (["apply", "-f", "-"], b"half: first")):
        with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as reader:
            with listener.accept()[0] as writer:
                writer.sendall(text)
                writer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # closes with a reset
            done = subprocess.run(cluster.client_command(KEELCTL, *words), stdin=reader, capture_output=True, text=True,
                                  env=ENVIRONMENT, timeout=60, check=False)
        assert "cannot read standard input" in done.stderr
        assert done.returncode != 0
    assert run(cluster, "get", "half") == ""


def test_an_interrupted_doctor_gives_no_diagnosis(cluster):
    with cluster.start_client(KEELCTL, "doctor", "--watch-for", "100s") as process:
        threads = pathlib.Path(f"/proc/{process.pid}/task")
        wait_for("keelctl has begun its calls", lambda: len(list(threads.iterdir())) > 1)
        process.send_signal(signal.SIGINT)
        assert (process.stdout.read(), process.wait(60)) == ("Error: interrupted\n", 5)


def test_a_tree_counts_keys_bytes_and_writes(cluster):
    for number in range(30):
        run(cluster, "put", f"tree/{number % 3}/{number}", "x" * 100)
    run(cluster, "put", "tree/2/2", "x" * 100)
    header, *rows = (line.split() for line in run(cluster, "tree", "tree/", "--depth=1").splitlines())
    assert header == ["PREFIX", "KEYS", "BYTES", "SHARE", "LARGEST", "WRITES"]
    assert "└── 2/ 10 1.1 kB 33% 109 B 11".split() in rows


def test_a_tree_shows_which_prefix_is_being_written(cluster):
    run(cluster, "put", "busy/quiet/a", "x")

    def watch_while_writing():
        with cluster.start_client(KEELCTL, "tree", "busy/", "--watch-for=500ms", "-w", "json") as process:
            while process.poll() is None:
                run(cluster, "put", "busy/hot/a", "x")
            writes = {child["name"]: child["writes"] for child in json.loads(process.stdout.read())["children"]}
        assert writes["quiet/"] == 0
        return writes.get("hot/")

    wait_for("the tree counts a write", watch_while_writing)


def test_screens_fit_a_small_terminal(cluster):
    for arguments in (("status",), ("top", "--count=1", "--interval=200ms")):
        shown = on_a_terminal(cluster, *arguments, columns=80)
        assert "ENDPOINT" in shown
        assert [line for line in shown.splitlines() if len(line) > 80] == []


def test_a_key_ends_top(cluster):
    with Terminal(cluster, "top", "--interval=200ms") as terminal:
        terminal.type(b"xq", after="PUT/S")
        assert terminal.end() == 0


def test_the_screens_in_the_documentation_are_current(cluster):
    if os.path.basename(cluster.program) == "etcd":
        return
    page = (ROOT / "docs" / "reference" / "keelctl.md").read_text(encoding="utf-8")

    def heads(text):
        """Returns the lines with column headers, which have only capital letters."""
        return [tuple(line.split()) for line in text.splitlines() if re.fullmatch(r"[A-Z][A-Z0-9/ ]{8,}", line)]

    def block(begin):
        return page[page.index(begin) :].split("```")[0]

    assert heads(on_a_terminal(cluster, "status")) == heads(block("$ keelctl status\n")), "status"
    plan = ("plan", "--keys", "1000000", "--writes", "500", "--new-keys", "0.2", "--key-size", "32", "--value-size", "512", "--disk", "200GB")
    assert on_a_terminal(cluster, *plan) == block("$ keelctl " + " ".join(plan)).split("\n", 1)[1], "plan"
    run(cluster, "snapshot", "save", str(cluster.directory / "for_doctor.keel"), endpoints=cluster.members[:1])
    healthy = re.search(r"healthy: .*", page)[0]
    wait_for("a healthy cluster", lambda: on_a_terminal(cluster, "doctor", "--slow-sync=20s") == healthy + "\n")
    assert f"by {healthy.split()[3]} checks" in page


def fill(cluster, batch, choose):
    """Puts 100 keys of 13 bytes with values of 500 bytes."""
    puts = [field(1, b"fill/%04d%04d" % (batch, key)) + field(2, choose.randbytes(250).hex().encode()) for key in range(100)]
    cluster.members[0].call("/etcdserverpb.KV/Txn", b"".join(field(2, field(2, put)) for put in puts), 60)


def test_a_forecast_from_existing_data_is_within_20_percent(cluster):
    if os.path.basename(cluster.program) == "etcd":
        return  # the file of etcd grows by other rules
    choose = random.Random(1)
    with SteadyCluster(cluster.program, nodes=1) as fresh:
        for number in range(90):  # writes 3,000 keys with three versions each
            fill(fresh, number % 30, choose)

        def forecast():
            status = json.loads(run(fresh, "endpoint", "status", "-w", "json"))[0]["Status"]
            plan = json.loads(run(fresh, "plan", "--writes=100", "--history=60s", "--key-size=13", "--value-size=500", "-w", "json"))
            return abs(plan["forecast"][1]["stateBytes"] / status["dbSize"] - 1) < 0.2

        wait_for("a forecast within 20 % of the size", forecast)


def test_a_forecast_from_key_counts_is_within_20_percent(cluster):
    if os.path.basename(cluster.program) == "etcd":
        return
    keys = 10_000
    plan = json.loads(run(cluster, "plan", f"--keys={keys}", "--writes=1", "--key-size=13", "--value-size=500", "-w", "json"))
    expected = plan["forecast"][0]["stateBytes"]
    choose = random.Random(1)
    with SteadyCluster(cluster.program, nodes=1) as fresh:
        for number in range(keys // 100):
            fill(fresh, number, choose)
        status = json.loads(run(fresh, "endpoint", "status", "-w", "json"))[0]["Status"]
    print(f"  forecast {expected}, measured {status['dbSize']}")
    assert abs(expected / status["dbSize"] - 1) < 0.2, f"forecast {expected}, measured {status['dbSize']}"


def test_an_unreachable_cluster_is_reported_at_once(cluster):
    dead = type("Dead", (), {"endpoint": "127.0.0.1:1"})()
    for arguments in (("get", "a"), ("put", "a", "x"), ("watch", "a"), ("lock", "a"), ("elect", "a", "b"), ("status",),
                      ("doctor",), ("tree",), ("top",), ("member", "list"), ("lease", "list"), ("snapshot", "save", "/tmp/none"),
                      ("auth", "status"), ("defrag",), ("endpoint", "health")):
        for endpoints in ([dead], [dead, dead]):
            if arguments[0] == "snapshot" and len(endpoints) == 2:
                continue
            # A command that waited for its timeouts would not end in time.
            result = keelctl(cluster, "--dial-timeout=10m", "--command-timeout=10m", *arguments, endpoints=endpoints)
            if result.returncode in (0, None) or result.stdout:
                raise AssertionError(f"{arguments}: {result}")
            assert len(result.stderr.splitlines()) in (1, 2, 3), result.stderr


def test_a_watch_continues_when_its_member_dies(cluster):
    process = cluster.start_client(KEELCTL, "watch", "goes-on")
    wait_for("the first event", lambda: run(cluster, "put", "goes-on", "0") and poll(process))
    lines(process, 3)
    seen = set()
    for number in range(3):
        victim = cluster.members[number]
        victim.kill()
        wait_for("a successful put", lambda: keelctl(cluster, "put", "goes-on", "now").returncode == 0)
        run(cluster, "put", "goes-on", f"while {victim.name} is dead")
        line = ""
        while line != f"while {victim.name} is dead\n":
            line = process.stdout.readline()
            assert line, "the watch has ended"
        seen.add(line)
        victim.start()
        cluster.wait_healthy([victim])
    assert len(seen) == 3
    end_client(process)


def replace(cluster, old, name, *options):
    """Runs `member replace` and starts the new member with the flags that it prints. Returns the
    new member and the output."""
    fresh = cluster.new_member(name)
    process = cluster.start_client(KEELCTL, "member", "replace", old.name, fresh.peer_url, f"--name={name}", "--wait=200s", *options)
    code, said = join_as_printed(process, fresh)
    assert code == 0, said
    assert "--initial-cluster-token=" in said
    cluster.members.remove(old)
    cluster.wait_healthy([fresh])
    assert len(run(cluster, "member", "list", endpoints=[fresh]).splitlines()) == 3
    return fresh, said


def check_order(cluster, said, identity):
    """keelctl removes the old member last, so that the number of voters never drops. With etcd it
    must remove the old member first, because etcd adds no member while a voter is down."""
    if os.path.basename(cluster.program) == "etcd":
        assert "one voter fewer" in said.split("\nadded ")[0]
        assert f"removed {identity}" in said.split("\nadded ")[0]
    else:
        assert said.startswith("added "), said
        assert said.endswith(f" votes\nremoved {identity}\n"), said


def test_a_dead_member_is_replaced_in_one_step(cluster):
    dead = cluster.members[0]
    identity = identity_of(cluster, dead)
    run(cluster, "put", "before", "x")
    dead.kill()
    wait_for("a leader", lambda: keelctl(cluster, "put", "meanwhile", "x").returncode == 0)
    fresh, said = replace(cluster, dead, "fresh")
    check_order(cluster, said, identity)
    assert run(cluster, "get", "before", endpoints=[fresh]) == "before\nx\n"


def test_a_live_member_is_replaced_in_one_step_even_if_it_leads(cluster):
    for number in range(2):
        old = cluster.leader()
        identity = identity_of(cluster, old)
        run(cluster, "put", "moved", str(number))
        fresh, said = replace(cluster, old, f"moved{number}")
        assert said.startswith("added "), said
        assert said.endswith(f" votes\nremoved {identity}\n"), said
        assert run(cluster, "get", "moved", endpoints=[fresh]) == f"moved\n{number}\n"
        assert identity not in run(cluster, "member", "list", endpoints=[fresh])
        # The leader tells the old member that it was removed, so it exits.
        wait_for("the old member to exit", lambda o=old: o.process.poll() is not None)


def test_a_frozen_member_is_replaced(cluster):
    """The connections of a paused member stay open for some seconds, so keelctl first takes it for
    a running one. The case skips etcd, whose new members do not start beside a paused one."""
    if os.path.basename(cluster.program) == "etcd":
        return
    old = cluster.follower()
    identity = identity_of(cluster, old)
    old.process.send_signal(signal.SIGSTOP)
    said = replace(cluster, old, "thawed", "--dial-timeout=2s", "--command-timeout=5s")[1]
    check_order(cluster, said, identity)
    old.kill()


@pytest.mark.cluster(shared=False)
def test_replace_fails_without_a_majority(cluster):
    """A leader that has just lost its majority still accepts a removal into its log. So keelctl
    must not send one."""
    leader = cluster.leader()
    others = cluster.others(leader)
    before = run(cluster, "member", "list")
    for member in others:
        member.kill()
    result = keelctl(cluster, "member", "replace", others[0].name, "http://127.0.0.1:1", "--command-timeout=5s", endpoints=[leader])
    assert (result.returncode, result.stdout) == (CODES["error"], ""), result.stderr
    assert "no majority" in result.stderr
    for member in others:
        member.start()
    cluster.wait_healthy()
    assert run(cluster, "member", "list") == before


@pytest.mark.cluster(shared=False)
def test_without_a_majority_commands_end_in_time(cluster):
    for member in cluster.members[:2]:
        member.kill()
    last = cluster.members[2:3]
    for arguments in (("get", "a"), ("put", "a", "x"), ("lease", "grant", "5"), ("endpoint", "health"), ("status",)):
        process = cluster.start_client(KEELCTL, "--command-timeout=1s", *arguments)
        code = wait_for_end(process, 15)
        assert code not in (0, None), f"{arguments} ended with {code}: {end_client(process)}"
    # The last member may still report connections to the others for a few seconds.
    wait_for("the finding no-quorum",
             lambda: "no-quorum" in keelctl(cluster, "--command-timeout=1s", "doctor", endpoints=last).stdout)
