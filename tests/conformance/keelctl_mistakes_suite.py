#!/usr/bin/env python3
"""Tests that keelctl understands what a newcomer types, or says what is wrong: times, names of
members, surplus arguments, wrong ports, missing members and missing users."""

import datetime
import json
import os
import pty
import re
import subprocess
import sys
import time

sys.path.append(sys.path[0] + "/../support")

from adaptive_timeout import wait_for
from cluster import CHEAP_PASSWORDS, ENVIRONMENT, PATIENT_CLIENT, STEADY_LEADER, end_client
from keelctl_calls import CODES, ETCDCTL, KEELCTL, identity_of, lines
from suite import Suite, check, contains, equal
from tls_cluster import TlsCluster, client_flags

SUITE = Suite("keelctl-mistakes", extra=[STEADY_LEADER, CHEAP_PASSWORDS])


def call(cluster, *arguments, code=0, **options):
    result = cluster.run_client(KEELCTL, *PATIENT_CLIENT, *arguments, **options)
    equal(result.returncode, code, f"keelctl {' '.join(arguments)}: {result.stderr}")
    return result


def cannot_connect(cluster, words, *arguments, **options):
    contains(call(cluster, *arguments, code=CODES["connection"], **options).stderr, words)


@SUITE.case(nodes=1, starts=False)
def all_commands_take_the_same_durations_and_moments(cluster):
    archive = cluster.directory / "archive"
    archive.mkdir()
    cluster.start(f"--archive={archive}")
    wait_for("the archive has a base", lambda: list(archive.glob("*/base-*")))
    for ttl, seconds in (("30m", 1800), ("7d", 604800), ("60", 60)):
        contains(call(cluster, "lease", "grant", ttl).stdout, f"TTL({seconds}s)")
        call(cluster, "put", "draft", "x", "--ttl", ttl)
        call(cluster, "ttl", "draft", ttl)
        call(cluster, "lock", "job", "--ttl", ttl, "--", "true")
    call(cluster, "archive", "prune", str(archive), "--keep=1w", "--dry-run")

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
        return call(cluster, "restore", f"--archive={archive}", f"--data-dir={directory}", *flags)

    for moment in (revision, when):
        equal(call(cluster, "get", "k", "--rev", moment).stdout, "k\nold\n")
        contains(call(cluster, "txn", stdin=f"\nget k --rev {moment}\n\n\n").stdout, "k\nold\n")
        contains(call(cluster, "undo", "k", "--to", moment, "--dry-run").stdout, "+ old")
        contains(restore("--to", moment).stdout, f"that of revision {revision},")
    equal(call(cluster, "get", "k", "--rev", "now").stdout, "k\nnew\n")
    watch = cluster.start_client(KEELCTL, *PATIENT_CLIENT, "watch", "k", "--rev", when)
    equal(lines(watch, 3), ["PUT\n", "k\n", "new\n"])
    end_client(watch)

    for flag in ("--to", "--to-time"):
        refused = call(cluster, "restore", f"--archive={archive}", flag, "1w", code=CODES["error"]).stderr
        contains(refused, "the archive begins later, at revision")
    contains(call(cluster, "undo", "k", "--to=1m", "--to-revision=2", code=CODES["arguments"]).stderr, "name one moment")
    for future in ("2999-01-01T00:00:00Z", str(2**64 - 1)):
        contains(call(cluster, "compaction", future, code=CODES["error"]).stderr, "nor a time in the past")
        for command, flag in (("undo", "--to"), ("diff", "--from"), ("history", "--from")):
            contains(call(cluster, command, "k", flag, future, code=CODES["feature"]).stderr, "nor a time in the past")
    contains(call(cluster, "restore", f"--archive={archive}", "--to=now", code=CODES["arguments"]).stderr, "use --latest")
    equal(call(cluster, "compaction", when).stdout, f"compacted revision {revision}\n")
    contains(call(cluster, "get", "k", "--rev=1w", code=CODES["error"]).stderr, "is before the history")


@SUITE.case(nodes=1)
def surplus_arguments_are_refused(cluster):
    contains(call(cluster, "put", "motd", "hello", "world", code=CODES["arguments"]).stderr, "in quotes")
    contains(call(cluster, "txn", stdin="\nput motd hello world\n\n\n", code=CODES["input"]).stderr, "in quotes")
    equal(call(cluster, "get", "motd").stdout, "")
    for command in ("defrag", "endpoint health", "status", "member list"):
        contains(call(cluster, *command.split(), "n2", code=CODES["arguments"]).stderr, 'takes no arguments, but got "n2"')


@SUITE.case(nodes=1, starts=False)
def only_the_documented_flags_of_etcdctl_are_missing(_):
    """docs/reference/keelctl.md lists them. Debian's etcdctl may be of version 3.4 or 3.5."""
    def help_of(program, *command):
        return subprocess.run([program, *command, "--help"], capture_output=True, text=True, check=False).stdout

    commands = re.findall(r"^\t([a-z-]+(?: [a-z-]+)?)\t", help_of(ETCDCTL), re.MULTILINE)
    check("put" in commands, commands)
    missing = set()
    for command in commands:
        if command.split()[0] not in ("migrate", "completion", "help"):
            flags = re.findall(r"^ +(?:-\w, )?(--[a-z-]+)", help_of(ETCDCTL, *command.split()), re.MULTILINE)
            ours = help_of(KEELCTL, *command.split())
            missing |= {f"{command} {flag}" for flag in flags if not re.search(rf"{flag}\s", ours)}
    equal(missing - {"snapshot restore --wal-dir", "make-mirror --rev", "make-mirror --max-txn-ops"}, set())


@SUITE.case(nodes=3)
def members_are_named_by_name_or_id(cluster):
    follower = cluster.follower()
    identity = identity_of(cluster, follower)
    contains(call(cluster, "move-leader", follower.name, endpoints=[follower]).stdout, f"to {identity}")
    wait_for("the member leads", follower.leads)
    contains(call(cluster, "member", "update", follower.name, f"--peer-urls={follower.peer_url}").stdout, identity)
    for command in ("member remove", "member promote", "move-leader"):
        contains(call(cluster, *command.split(), "zed", code=CODES["arguments"]).stderr, f"{follower.name} ({identity})")
    other = cluster.follower()
    call(cluster, "member", "remove", other.name, endpoints=[follower])
    check(other.peer_url not in call(cluster, "member", "list", endpoints=[follower]).stdout, "the member is removed")


@SUITE.case(nodes=1)
def the_peer_port_tells_clients_what_it_is(cluster):
    member = cluster.members[0]
    cannot_connect(cluster, "this is the peer port", "put", "a", "b", f"--endpoints={member.peer_url}")
    member.client_url = member.peer_url
    status, text = member.fetch("/console")
    equal(status, 400)
    contains(text, "the member's client port")


@SUITE.case(nodes=3, starts=False, beside=True, make=TlsCluster)
def a_new_cluster_names_the_member_that_it_waits_for(cluster):
    first, second, missing = cluster.members
    first.start()
    wait_for("the member names both others", lambda: f"for n2 at {second.peer_url} and n3" in first.fetch("/health")[1])
    second.start()
    words = f"waits for n3 at {missing.peer_url};"
    wait_for("the member has found the second one", lambda: words in first.fetch("/health")[1])
    cannot_connect(cluster, words, "put", "a", "b", endpoints=[first])
    cannot_connect(cluster, words, "doctor", endpoints=[missing, first, second])
    equal(first.fetch("/health")[0], 503)
    missing.start()
    cluster.wait_healthy()
    call(cluster, "put", "a", "b", endpoints=[first])


@SUITE.case(nodes=1, make=TlsCluster)
def wrong_ports_and_schemes_are_explained_with_tls(cluster):
    member = cluster.members[0]
    cannot_connect(cluster, "clients must use the client port", "get", "a", f"--endpoints={member.peer_url}")
    cannot_connect(cluster, "this port speaks TLS", "put", "a", "b", f"--endpoints=http://{member.endpoint}")


@SUITE.case(nodes=1, make=TlsCluster)
def a_certificate_without_a_user_is_named_before_and_after_the_lockout(cluster):
    cluster.authority.issue("root")
    root = client_flags(cluster, client="root")
    call(cluster, "user", "add", "root", "--no-password")
    keyboard, terminal = pty.openpty()
    os.write(keyboard, b"n\n")
    asked = subprocess.run(cluster.client_command(KEELCTL, *PATIENT_CLIENT, "auth", "enable"), stdin=terminal, stdout=terminal,
                           stderr=subprocess.PIPE, text=True, env=ENVIRONMENT, timeout=60, check=False)
    os.close(keyboard)
    os.close(terminal)
    contains(asked.stderr, "anyway? [y/N]")
    contains(call(cluster, "auth", "status").stdout, "false")

    warning = call(cluster, "auth", "enable", stdin="").stderr
    contains(warning, 'the user "client" (the common name of --cert), which does not exist')
    error, explanation = call(cluster, "put", "a", "b", code=CODES["error"]).stderr.splitlines()
    equal(error, "Error: etcdserver: permission denied")
    contains(explanation, 'you are the user "client"')
    call(cluster, "user", "add", "ann:secret", *root)
    contains(call(cluster, "put", "a", "b", "--user=ann:secret", code=CODES["error"]).stderr, 'you are the user "ann", whose roles')

    for command in warning.partition("run as root: ")[2].split("&&"):
        call(cluster, *command.split()[1:], *root)
    call(cluster, "auth", "disable")
    equal(call(cluster, "auth", "enable", stdin="").stderr, "")


@SUITE.case(nodes=1, make=TlsCluster)
def a_wrong_file_is_not_taken_for_a_lost_cluster(cluster):
    for command in "doctor", "status", "survivor":
        for path in cluster.directory, cluster.directory / "missing.pem":
            result = call(cluster, command, f"--cacert={path}", code=CODES["error"])
            equal(result.stdout, "")
            contains(result.stderr, f"cannot read {path}")


@SUITE.case(nodes=1, make=TlsCluster)
def a_key_from_a_pipe_is_not_taken_for_a_lost_cluster(cluster):
    pipe = cluster.directory / "pipe"
    os.mkfifo(pipe)
    with subprocess.Popen(["timeout", "60", "cp", cluster.authority.path("client.key"), pipe]):
        contains(call(cluster, "survivor", f"--key={pipe}", code=CODES["error"]).stderr, "has a majority")


@SUITE.case(nodes=2, starts=False, extra=["--listen-client-http-urls=http://127.0.0.1:0"])
def a_port_without_http_is_not_taken_for_a_lost_cluster(cluster):
    for member in cluster.members:
        member.start()
    wait_for("a successful put", lambda: cluster.run_client(KEELCTL, "put", "a", "b").returncode == 0)
    contains(call(cluster, "survivor", code=CODES["error"]).stderr, "has a majority")
    cluster.members[1].kill()
    wait_for("the advice to recover", lambda: "Recover from" in cluster.run_client(KEELCTL, "survivor").stdout)


@SUITE.case(nodes=1, starts=False)
def a_certificate_is_signed_by_the_ca_that_belongs_to_the_key(cluster):
    old, new = cluster.directory / "old", cluster.directory / "new"
    for directory in old, new:
        call(cluster, "cert", f"--dir={directory}")
    old_ca, new_ca = ((directory / "ca.pem").read_text() for directory in (old, new))
    (new / "ca.pem").write_text(old_ca + new_ca)
    call(cluster, "cert", f"--dir={new}")
    subprocess.run(["openssl", "verify", "-CAfile", new / "ca.pem", new / "client.pem"], check=True)
    (new / "ca.pem").write_text(old_ca)
    contains(call(cluster, "cert", f"--dir={new}", code=CODES["error"]).stderr, "does not belong")
    before = {path: path.read_bytes() for path in new.iterdir()}
    contains(call(cluster, "cert", f"--dir={new}", "--hosts=localhost", code=CODES["error"]).stderr, f"{new}/ca.key")
    equal({path: path.read_bytes() for path in new.iterdir()}, before)


@SUITE.case(beside=True, nodes=1)
def locks_and_elections_work_for_a_user_with_one_prefix(cluster):
    for command in ("user add root:secret", "user grant-role root root", "user add ann:secret", "role add jobs", "user grant-role ann jobs",
                    "role grant-permission jobs readwrite job/ --prefix", "auth enable"):
        call(cluster, *command.split())
    ann = "--user=ann:secret"
    result = call(cluster, ann, "lock", "job", "echo", "ran")
    equal((result.stdout, result.stderr), ("ran\n", ""))
    for arguments in (("lock", "job"), ("elect", "job", "ann"), ("elect", "-l", "job")):
        contains(call(cluster, ann, *arguments, "--library-layout", code=1).stderr, 'its keys under "__keel/locks/job/@/"')
    observer = cluster.start_client(KEELCTL, *PATIENT_CLIENT, ann, "elect", "-l", "job")
    try:
        for leader in "first", "second":
            call(cluster, ann, "put", "job/1", leader)
            equal(lines(observer, 2), ["job/1\n", leader + "\n"])
            call(cluster, "--user=root:secret", "auth", "revoke-tokens")
    finally:
        end_client(observer)


@SUITE.case(nodes=1)
def a_name_that_a_library_uses_needs_a_choice_of_layout(cluster):
    holder = cluster.start_client(KEELCTL, *PATIENT_CLIENT, "lock", "--library-layout", "report")
    contains(holder.stdout.readline(), "__keel/locks/report/")
    for arguments in (("lock", "report", "echo", "ran"), ("elect", "report", "ann"), ("elect", "-l", "report")):
        result = call(cluster, *arguments, code=1)
        equal(result.stdout, "")
        contains(result.stderr, "pass --library-layout")
    equal(call(cluster, "lock", "--library-layout=false", "report", "echo", "ran").stdout, "ran\n")
    end_client(holder)
    equal(call(cluster, "lock", "report", "echo", "ran").stdout, "ran\n")


@SUITE.case(nodes=1)
def a_wait_behind_data_is_explained(cluster):
    for arguments in (("lock", "carts"), ("elect", "carts", "ann")):
        call(cluster, "put", "carts/1", "x")
        waiter = cluster.start_client(KEELCTL, *PATIENT_CLIENT, *arguments)
        contains(waiter.stdout.readline(), 'Waiting until the key "carts/1" is deleted')
        call(cluster, "del", "carts/1")
        contains(waiter.stdout.readline(), "carts/")
        end_client(waiter)


if __name__ == "__main__":
    SUITE.main()
