"""Tests that keelctl understands what a newcomer types, or says what is wrong: times, names of
members, surplus arguments, wrong ports, missing members and missing users."""

import datetime
import json
import os
import pty
import re
import subprocess
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CHEAP_PASSWORDS, ENVIRONMENT, PATIENT_CLIENT, STEADY_LEADER, end_client
from tests.support.tls_cluster import TlsCluster, client_flags
from tests.system.backup.calls import UNUSED_MEMBER
from tests.system.keelctl.calls import CODES, ETCDCTL, KEELCTL, identity_of, lines

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER, CHEAP_PASSWORDS])


def call(cluster, *arguments, code=0, **options):
    result = cluster.run_client(KEELCTL, *PATIENT_CLIENT, *arguments, **options)
    assert result.returncode == code, f"keelctl {' '.join(arguments)}: {result.stderr}"
    return result


def cannot_connect(cluster, words, *arguments, **options):
    assert words in call(cluster, *arguments, code=CODES["connection"], **options).stderr


@pytest.mark.cluster(nodes=1, starts=False)
def test_all_commands_take_the_same_durations_and_moments(cluster):
    archive = cluster.directory / "archive"
    archive.mkdir()
    cluster.start(f"--archive={archive}")
    wait_for("the archive has a base", lambda: list(archive.glob("*/*/base-*")))
    for ttl, seconds in (("30m", 1800), ("7d", 604800), ("60", 60)):
        assert f"TTL({seconds}s)" in call(cluster, "lease", "grant", ttl).stdout
        call(cluster, "put", "draft", "x", "--ttl", ttl)
        call(cluster, "ttl", "draft", ttl)
        call(cluster, "lock", "job", "--ttl", ttl, "--", "true")
    call(cluster, "settings", "set", "archive-retention", "1w")

    revision = str(json.loads(call(cluster, "put", "k", "old", "-w", "json").stdout)["header"]["revision"])
    time.sleep(0.01)  # times have milliseconds
    when = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
    time.sleep(0.01)
    call(cluster, "put", "k", "new")
    wait_for("the archive has all writes", lambda: json.loads(
        call(cluster, "archive", "status", str(archive), "-w", "json").stdout).get("wholeUntilMs", 0)
        > datetime.datetime.fromisoformat(when).timestamp() * 1000)

    def restore(*flags):
        directory = cluster.directory / f"restored{time.monotonic_ns()}"
        return call(cluster, "restore", str(archive), *UNUSED_MEMBER, f"--data-dir={directory}", *flags)

    for moment in (revision, when):
        assert call(cluster, "get", "k", "--rev", moment).stdout == "k\nold\n"
        assert "k\nold\n" in call(cluster, "txn", stdin=f"\nget k --rev {moment}\n\n\n").stdout
        assert "+ old" in call(cluster, "undo", "k", "--to", moment, "--dry-run").stdout
        assert f"Restored revision {revision} " in restore("--to", moment).stdout
    assert call(cluster, "get", "k", "--rev", "now").stdout == "k\nnew\n"
    watch = cluster.start_client(KEELCTL, *PATIENT_CLIENT, "watch", "k", "--rev", when)
    assert lines(watch, 3) == ["PUT\n", "k\n", "new\n"]
    end_client(watch)

    refused = call(cluster, "restore", str(archive), "--to=1w", "--dry-run", code=CODES["error"]).stderr
    assert "the archive begins later, at revision" in refused
    assert "name one moment" in call(cluster, "undo", "k", "--to=1m", "--to-revision=2", code=CODES["arguments"]).stderr
    for future in ("2999-01-01T00:00:00Z", str(2**64 - 1)):
        assert "nor a time in the past" in call(cluster, "compaction", future, code=CODES["error"]).stderr
        for command, flag in (("undo", "--to"), ("diff", "--from"), ("history", "--from")):
            assert "nor a time in the past" in call(cluster, command, "k", flag, future, code=CODES["feature"]).stderr
    assert "the newest state" in restore("--to=now").stdout
    assert call(cluster, "compaction", when).stdout == f"compacted revision {revision}\n"
    assert "is before the history" in call(cluster, "get", "k", "--rev=1w", code=CODES["error"]).stderr


@pytest.mark.cluster(nodes=1)
def test_surplus_arguments_are_refused(cluster):
    assert "in quotes" in call(cluster, "put", "motd", "hello", "world", code=CODES["arguments"]).stderr
    assert "in quotes" in call(cluster, "txn", stdin="\nput motd hello world\n\n\n", code=CODES["input"]).stderr
    assert call(cluster, "get", "motd").stdout == ""
    for command in ("defrag", "endpoint health", "status", "member list"):
        assert 'takes no arguments, but got "n2"' in call(cluster, *command.split(), "n2", code=CODES["arguments"]).stderr


@pytest.mark.parametrize("words, pointers", [
    ("make-mirror --prefix=app/ 127.0.0.1:1", ("`etcdctl make-mirror`", "`keelctl standby follow`")),
    ("check perf --load=s", ("`etcdctl check perf`",)), ("check datascale", ("`etcdctl check datascale`",)),
    ("edit key", ("`keelctl console`",)), ("stats", ("`keelctl tree`",)), ("shell", ("`keelctl completion",))])
def test_a_command_that_keelctl_lacks_names_the_one_to_use(words, pointers):
    result = subprocess.run([KEELCTL, *words.split()], capture_output=True, text=True, env=ENVIRONMENT, check=False)
    assert (result.returncode, result.stdout) == (CODES["error"], "")
    (line,) = result.stderr.splitlines()
    assert [pointer for pointer in pointers if pointer not in line] == []


def test_only_the_documented_flags_of_etcdctl_are_missing():
    """docs/reference/keelctl.md lists them. Debian's etcdctl may be of version 3.4 or 3.5."""
    def help_of(program, *command):
        return subprocess.run([program, *command, "--help"], capture_output=True, text=True, check=False).stdout

    commands = re.findall(r"^\t([a-z-]+(?: [a-z-]+)?)\t", help_of(ETCDCTL), re.MULTILINE)
    assert "put" in commands, commands
    missing = set()
    for command in commands:
        if command.split()[0] not in ("migrate", "completion", "help", "make-mirror", "check"):
            flags = re.findall(r"^ +(?:-\w, )?(--[a-z-]+)", help_of(ETCDCTL, *command.split()), re.MULTILINE)
            ours = help_of(KEELCTL, *command.split())
            missing |= {f"{command} {flag}" for flag in flags if not re.search(rf"{flag}\s", ours)}
    assert missing - {"snapshot restore --wal-dir"} == set()


@pytest.mark.cluster(nodes=3)
def test_members_are_named_by_name_or_id(cluster):
    follower = cluster.follower()
    identity = identity_of(cluster, follower)
    assert f"to {identity}" in call(cluster, "move-leader", follower.name, endpoints=[follower]).stdout
    wait_for("the member leads", follower.leads)
    assert identity in call(cluster, "member", "update", follower.name, f"--peer-urls={follower.peer_url}").stdout
    for command in ("member remove", "member promote", "move-leader"):
        assert f"{follower.name} ({identity})" in call(cluster, *command.split(), "zed", code=CODES["arguments"]).stderr
    other = cluster.follower()
    call(cluster, "member", "remove", other.name, endpoints=[follower])
    assert other.peer_url not in call(cluster, "member", "list", endpoints=[follower]).stdout, "the member is removed"


@pytest.mark.cluster(nodes=1)
def test_the_peer_port_tells_clients_what_it_is(cluster):
    member = cluster.members[0]
    cannot_connect(cluster, "this is the peer port", "put", "a", "b", f"--endpoints={member.peer_url}")
    member.client_url = member.peer_url
    status, text = member.fetch("/console")
    assert status == 400
    assert "the member's client port" in text


@pytest.mark.cluster(nodes=3, starts=False, make=TlsCluster)
def test_a_new_cluster_names_the_member_that_it_waits_for(cluster):
    first, second, missing = cluster.members
    first.start()
    wait_for("the member names both others", lambda: f"for n2 at {second.peer_url} and n3" in first.fetch("/health")[1])
    second.start()
    words = f"waits for n3 at {missing.peer_url};"
    wait_for("the member has found the second one", lambda: words in first.fetch("/health")[1])
    cannot_connect(cluster, words, "put", "a", "b", endpoints=[first])
    cannot_connect(cluster, words, "doctor", endpoints=[missing, first, second])
    assert first.fetch("/health")[0] == 503
    missing.start()
    cluster.wait_healthy()
    call(cluster, "put", "a", "b", endpoints=[first])


@pytest.mark.cluster(nodes=1, make=TlsCluster)
def test_wrong_ports_and_schemes_are_explained_with_tls(cluster):
    member = cluster.members[0]
    cannot_connect(cluster, "clients must use the client port", "get", "a", f"--endpoints={member.peer_url}")
    cannot_connect(cluster, "this port speaks TLS", "put", "a", "b", f"--endpoints=http://{member.endpoint}")


@pytest.mark.cluster(nodes=1, make=TlsCluster)
def test_a_certificate_without_a_user_is_named_before_and_after_the_lockout(cluster):
    cluster.authority.issue("root")
    root = client_flags(cluster, client="root")
    call(cluster, "user", "add", "root", "--no-password")
    keyboard, terminal = pty.openpty()
    os.write(keyboard, b"n\n")
    asked = subprocess.run(cluster.client_command(KEELCTL, *PATIENT_CLIENT, "auth", "enable"), stdin=terminal, stdout=terminal,
                           stderr=subprocess.PIPE, text=True, env=ENVIRONMENT, timeout=60, check=False)
    os.close(keyboard)
    os.close(terminal)
    assert "anyway? [y/N]" in asked.stderr
    assert "false" in call(cluster, "auth", "status").stdout

    warning = call(cluster, "auth", "enable", stdin="").stderr
    assert 'the user "client" (the common name of --cert), which does not exist' in warning
    error, explanation = call(cluster, "put", "a", "b", code=CODES["error"]).stderr.splitlines()
    assert error == 'Error: etcdserver: permission denied: user "client" does not exist'
    assert 'you are the user "client"' in explanation
    call(cluster, "user", "add", "ann:secret", *root)
    assert 'you are the user "ann", whose roles' in call(cluster, "put", "a", "b", "--user=ann:secret", code=CODES["error"]).stderr

    for command in warning.partition("run as root: ")[2].split("&&"):
        call(cluster, *command.split()[1:], *root)
    call(cluster, "auth", "disable")
    assert call(cluster, "auth", "enable", stdin="").stderr == ""


@pytest.mark.cluster(nodes=1, make=TlsCluster)
def test_a_wrong_file_is_not_taken_for_a_lost_cluster(cluster):
    for command in ["doctor"], ["status"], ["restore", "--dry-run"]:
        for path in cluster.directory, cluster.directory / "missing.pem":
            result = call(cluster, *command, f"--cacert={path}", code=CODES["error"])
            assert result.stdout == ""
            assert f"cannot read {path}" in result.stderr


@pytest.mark.cluster(nodes=1, make=TlsCluster)
def test_a_key_from_a_pipe_is_not_taken_for_a_lost_cluster(cluster):
    pipe = cluster.directory / "pipe"
    os.mkfifo(pipe)
    with subprocess.Popen(["timeout", "60", "cp", cluster.authority.path("client.key"), pipe]):
        assert "has a majority" in call(cluster, "restore", "--dry-run", f"--key={pipe}").stdout


@pytest.mark.cluster(nodes=2, starts=False, extra=["--listen-client-http-urls=http://127.0.0.1:0"])
def test_a_port_without_http_is_not_taken_for_a_lost_cluster(cluster):
    for member in cluster.members:
        member.start()
    wait_for("a successful put", lambda: cluster.run_client(KEELCTL, "put", "a", "b").returncode == 0)
    assert "has a majority" in call(cluster, "restore", "--dry-run").stdout
    cluster.members[1].kill()
    wait_for("the advice to recover", lambda: "runs without a majority" in cluster.run_client(KEELCTL, "restore", "--dry-run").stdout)


@pytest.mark.cluster(nodes=1, starts=False)
def test_a_certificate_is_signed_by_the_ca_that_belongs_to_the_key(cluster):
    old, new = cluster.directory / "old", cluster.directory / "new"
    for directory in old, new:
        call(cluster, "cert", f"--dir={directory}")
    old_ca, new_ca = ((directory / "ca.pem").read_text() for directory in (old, new))
    (new / "ca.pem").write_text(old_ca + new_ca)
    call(cluster, "cert", f"--dir={new}")
    subprocess.run(["openssl", "verify", "-CAfile", new / "ca.pem", new / "client.pem"], check=True)
    (new / "ca.pem").write_text(old_ca)
    assert "does not belong" in call(cluster, "cert", f"--dir={new}", code=CODES["error"]).stderr
    before = {path: path.read_bytes() for path in new.iterdir()}
    assert f"{new}/ca.key" in call(cluster, "cert", f"--dir={new}", "--hosts=localhost", code=CODES["error"]).stderr
    assert {path: path.read_bytes() for path in new.iterdir()} == before


@pytest.mark.cluster(nodes=1)
def test_locks_and_elections_work_for_a_user_with_one_prefix(cluster):
    for command in ("user add root:secret", "user grant-role root root", "user add ann:secret", "role add jobs", "user grant-role ann jobs",
                    "role grant-permission jobs readwrite job/ --prefix", "auth enable"):
        call(cluster, *command.split())
    ann = "--user=ann:secret"
    result = call(cluster, ann, "lock", "job", "echo", "ran")
    assert (result.stdout, result.stderr) == ("ran\n", "")
    for arguments in (("lock", "job"), ("elect", "job", "ann"), ("elect", "-l", "job")):
        assert 'its keys under "__keel/locks/job/@/"' in call(cluster, ann, *arguments, "--library-layout", code=1).stderr
    observer = cluster.start_client(KEELCTL, *PATIENT_CLIENT, ann, "elect", "-l", "job")
    try:
        for leader in "first", "second":
            call(cluster, ann, "put", "job/1", leader)
            assert lines(observer, 2) == ["job/1\n", leader + "\n"]
            call(cluster, "--user=root:secret", "auth", "revoke-tokens")
    finally:
        end_client(observer)


@pytest.mark.cluster(nodes=1)
def test_a_name_that_a_library_uses_needs_a_choice_of_layout(cluster):
    holder = cluster.start_client(KEELCTL, *PATIENT_CLIENT, "lock", "--library-layout", "report")
    assert "__keel/locks/report/" in holder.stdout.readline()
    for arguments in (("lock", "report", "echo", "ran"), ("elect", "report", "ann"), ("elect", "-l", "report")):
        result = call(cluster, *arguments, code=1)
        assert result.stdout == ""
        assert "pass --library-layout" in result.stderr
    assert call(cluster, "lock", "--library-layout=false", "report", "echo", "ran").stdout == "ran\n"
    end_client(holder)
    assert call(cluster, "lock", "report", "echo", "ran").stdout == "ran\n"


@pytest.mark.cluster(nodes=1)
def test_a_wait_behind_data_is_explained(cluster):
    for arguments in (("lock", "carts"), ("elect", "carts", "ann")):
        call(cluster, "put", "carts/1", "x")
        waiter = cluster.start_client(KEELCTL, *PATIENT_CLIENT, *arguments)
        assert 'Waiting until the key "carts/1" is deleted' in waiter.stdout.readline()
        call(cluster, "del", "carts/1")
        assert "carts/" in waiter.stdout.readline()
        end_client(waiter)


@pytest.mark.cluster(nodes=1)
def test_a_long_dial_timeout_outlasts_a_member_that_needs_over_a_second_for_each_reply(cluster, start_proxy):
    call(cluster, "get", "k", endpoints=[start_proxy(cluster, delay_s=0.6)])


@pytest.mark.cluster(nodes=2)
def test_only_a_write_may_still_take_effect_after_a_timeout(cluster):
    call(cluster, "table", "create", "orders")
    leader = cluster.leader()
    cluster.follower().freeze()
    for words in (("put", "k", "v"), ("get", "k"), ("table", "query", "orders")):
        said = cluster.run_client(KEELCTL, "--command-timeout=1s", *words, endpoints=[leader]).stderr
        assert "no reply in time" in said
        assert ("may still take effect" in said) == (words[0] == "put"), said
