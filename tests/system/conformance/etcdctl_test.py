"""Tests a cluster with the etcdctl on the PATH, which is Debian's by default. It runs every command
that users type and checks exit code and output."""

import itertools
import json
import os

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import end_client
from tests.support.steady_cluster import SHORT_TTL_S, SteadyCluster
from tests.system.conformance.calls import run

pytestmark = [pytest.mark.cluster(shared=True, make=SteadyCluster),
              pytest.mark.usefixtures("three_client_threads")]


def fails(cluster, *arguments, **options):
    result = cluster.etcdctl(*arguments, **options)
    if result.returncode == 0:
        raise AssertionError(f"etcdctl {' '.join(arguments)} succeeded: {result.stdout}")
    return result.stderr


def as_json(cluster, *arguments):
    return json.loads(run(cluster, *arguments, "-w", "json"))


def test_a_put_is_read_back_through_every_member(cluster):
    assert run(cluster, "put", "plain", "value one") == "OK\n"
    for member in cluster.members:
        assert run(cluster, "get", "plain", endpoints=[member]) == "plain\nvalue one\n"
    assert run(cluster, "get", "plain", "--print-value-only") == "value one\n"
    assert run(cluster, "get", "missing") == ""


def test_puts_support_all_options(cluster):
    run(cluster, "put", "opt", "first")
    assert run(cluster, "put", "opt", "second", "--prev-kv") == "OK\nopt\nfirst\n"
    lease = as_json(cluster, "lease", "grant", "100")["ID"]
    run(cluster, "put", "opt", "third", f"--lease={lease:x}")
    run(cluster, "put", "opt", "--ignore-value", f"--lease={lease:x}")
    run(cluster, "put", "opt", "fourth", "--ignore-lease")
    assert as_json(cluster, "get", "opt")["kvs"][0]["lease"] == lease
    run(cluster, "put", "opt", "fifth")
    assert "lease" not in as_json(cluster, "get", "opt")["kvs"][0]
    assert "key not found" in fails(cluster, "put", "opt-none", "--ignore-value")
    assert "requested lease not found" in fails(cluster, "put", "opt", "x", "--lease=123")
    assert "key is not provided" in fails(cluster, "put", "", "x")
    assert run(cluster, "put", "opt-stdin", stdin="from stdin") == "OK\n"
    assert run(cluster, "get", "opt-stdin", "--print-value-only") == "from stdin\n"


def test_gets_support_all_options(cluster):
    for name in "cabed":
        run(cluster, "put", f"range/{name}", f"value {name}")
    everything = [f"range/{name}" for name in "abcde"]

    # The serializable read goes to the member of the reads before it, which is known to have the keys.
    def keys(*arguments):
        return run(cluster, "get", *arguments, "--keys-only", endpoints=cluster.members[:1]).split()

    assert keys("range/", "--prefix") == everything
    assert keys("range/b", "range/d") == ["range/b", "range/c"]
    assert keys("range/c", "--from-key", "--limit=2") == ["range/c", "range/d"]
    assert keys("range/", "--prefix", "--order=DESCEND", "--sort-by=KEY") == everything[::-1]
    assert keys("range/", "--prefix", "--order=ASCEND", "--sort-by=CREATE") == [f"range/{n}" for n in "cabed"]
    assert keys("range/", "--prefix", "--sort-by=VALUE", "--order=DESCEND") == everything[::-1]
    assert keys("range/", "--prefix", "--consistency=s") == everything
    first = as_json(cluster, "get", "range/c")["kvs"][0]["mod_revision"]
    run(cluster, "put", "range/c", "later")
    assert run(cluster, "get", "range/c", f"--rev={first}", "--print-value-only") == "value c\n"
    assert "future revision" in fails(cluster, "get", "range/c", "--rev=99999999")
    assert as_json(cluster, "get", "range/", "--prefix", "--limit=2")["more"]
    assert as_json(cluster, "get", "range/", "--prefix", "--limit=2")["count"] == 5


def test_streamed_gets_return_the_same_result(cluster):
    """etcdctl supports streams since 3.7."""
    for name in "abcdefgh":
        run(cluster, "put", f"stream/{name}", stdin=name * 100_000)
    first = as_json(cluster, "get", "stream/a")["kvs"][0]["mod_revision"]
    asked = [["get", "stream/", "--prefix", *more] for more in ([], ["--limit=3"], ["--keys-only"], [f"--rev={first + 2}"])]
    whole = [as_json(cluster, *arguments) for arguments in asked]
    assert [len(answer["kvs"]) for answer in whole] == [8, 3, 8, 3]
    if "--stream" not in run(cluster, "get", "--help"):
        return
    for arguments, answer in zip(asked, whole):
        stream = as_json(cluster, *arguments, "--stream")
        for part in ("kvs", "count", "more"):
            assert stream.get(part) == answer.get(part), f"{part} of {arguments}"
        assert stream["header"]["revision"] == answer["header"]["revision"]
    refusal = fails(cluster, "get", "stream/", "--prefix", "--stream", "--order=DESCEND", "--sort-by=KEY")
    assert "RangeStream does not support custom sort orders" in refusal


def test_deletes_return_count_and_previous_values(cluster):
    for name in "abc":
        run(cluster, "put", f"del/{name}", name)
    assert run(cluster, "del", "del/a", "--prev-kv") == "1\ndel/a\na\n"
    assert run(cluster, "del", "del/", "--prefix") == "2\n"
    assert run(cluster, "del", "del/a") == "0\n"


def test_transactions_run_the_branch_of_their_comparison(cluster):
    run(cluster, "put", "txn/a", "1")
    text = 'value("txn/a") = "1"\n\nput txn/b yes\nget txn/a\n\nput txn/b no\n\n'
    out = run(cluster, "txn", stdin=text)
    assert "SUCCESS" in out
    assert run(cluster, "get", "txn/b", "--print-value-only") == "yes\n"
    text = 'version("txn/a") > "7"\n\nput txn/b wrong\n\ndel txn/a\n\n'
    assert "FAILURE" in run(cluster, "txn", stdin=text)
    assert run(cluster, "get", "txn/a") == ""
    text = 'create("txn/new") = "0"\nmod("txn/b") > "0"\n\nput txn/new made\n\n\n'
    assert "SUCCESS" in run(cluster, "txn", stdin=text)
    assert "duplicate key" in fails(cluster, "txn", stdin="\nput txn/d 1\nput txn/d 2\n\n\n")


def test_watches_see_puts_and_deletes_in_order(cluster):
    began = as_json(cluster, "put", "watch/0", "x")["header"]["revision"]
    process = cluster.start_client("etcdctl", "watch", "watch/", "--prefix", f"--rev={began}", "--prev-kv")
    for number in range(1, 4):
        run(cluster, "put", f"watch/{number}", f"v{number}")
    run(cluster, "del", "watch/2")
    want = ["PUT", "watch/0", "x", "PUT", "watch/1", "v1", "PUT", "watch/2", "v2", "PUT", "watch/3", "v3"]
    want += ["DELETE", "watch/2", "v2", "watch/2"]
    run(cluster, "put", "watch/end", "last")  # a missing or extra event shows before this one
    seen = [line.rstrip("\n") for line in itertools.takewhile(lambda line: line != "last\n", process.stdout)]
    assert seen == [*want, "", "PUT", "watch/end"]
    end_client(process)


def test_a_watch_from_a_compacted_revision_says_so(cluster):
    revision = 0
    for number in range(5):
        revision = as_json(cluster, "put", "old", str(number))["header"]["revision"]
    run(cluster, "compaction", str(revision - 1))
    assert "compacted" in fails(cluster, "get", "old", f"--rev={revision - 3}")
    assert run(cluster, "get", "old", f"--rev={revision - 1}", "--print-value-only") == "3\n"
    assert "compacted" in fails(cluster, "compaction", str(revision - 1))
    assert "future revision" in fails(cluster, "compaction", "99999999")
    for member in cluster.running():
        cluster.etcdctl("get", "old", endpoints=[member]).check_returncode()  # waits until the member has compacted
    result = cluster.etcdctl("watch", "old", f"--rev={revision - 3}")
    assert "compacted" in result.stdout + result.stderr


@pytest.mark.cluster(shared=False)
def test_a_lease_expires_unless_it_is_kept_alive_through_any_member(cluster):
    def grant(key):
        out = run(cluster, "lease", "grant", str(SHORT_TTL_S))
        assert f"granted with TTL({SHORT_TTL_S}s)" in out
        run(cluster, "put", key, "x", f"--lease={out.split()[1]}")
        return out.split()[1]

    def has_expired():
        for member in cluster.members:
            assert f"TTL({SHORT_TTL_S})" in run(cluster, "lease", "keep-alive", "--once", kept, endpoints=[member])
        return run(cluster, "get", "left") == ""

    # Without renewals, the first lease would expire before the second.
    kept, left = grant("kept"), grant("left")
    wait_for("the lease to expire", has_expired, pause_s=1)
    assert "already expired" in run(cluster, "lease", "timetolive", left)
    assert run(cluster, "get", "kept", "--print-value-only") == "x\n"


def test_leases_are_listed_and_revoked(cluster):
    lease = run(cluster, "lease", "grant", "100").split()[1]
    run(cluster, "put", "leased", "x", f"--lease={lease}")
    assert "attached keys([leased])" in run(cluster, "lease", "timetolive", lease, "--keys")
    assert lease in run(cluster, "lease", "list")
    assert "keepalived with TTL(100)" in run(cluster, "lease", "keep-alive", "--once", lease)
    assert run(cluster, "get", "leased", "--print-value-only") == "x\n"
    assert "revoked" in run(cluster, "lease", "revoke", lease)
    assert run(cluster, "get", "leased") == ""
    assert "requested lease not found" in fails(cluster, "lease", "revoke", lease)


def test_a_lock_is_held_by_one(cluster):
    assert "held" in run(cluster, "lock", "the-lock", "--", "echo", "held")
    first = cluster.start_client("etcdctl", "lock", "the-lock")
    assert "the-lock/" in first.stdout.readline()
    second = cluster.start_client("etcdctl", "lock", "the-lock")
    wait_for("two clients in the queue", lambda: len(run(cluster, "get", "the-lock/", "--prefix", "--keys-only").split()) == 2)
    end_client(first)
    assert "the-lock/" in second.stdout.readline()
    end_client(second)


def test_an_election_has_one_leader(cluster):
    first = cluster.start_client("etcdctl", "elect", "the-office", "alice")
    assert "the-office/" in first.stdout.readline()
    assert first.stdout.readline() == "alice\n"
    observer = cluster.start_client("etcdctl", "elect", "-l", "the-office")
    assert "the-office/" in observer.stdout.readline()
    assert observer.stdout.readline() == "alice\n"
    second = cluster.start_client("etcdctl", "elect", "the-office", "bob")
    end_client(first)
    assert "the-office/" in second.stdout.readline()
    assert second.stdout.readline() == "bob\n"
    end_client(second)
    end_client(observer)


def test_endpoints_report_their_state(cluster):
    result = cluster.etcdctl("endpoint", "health")
    assert result.returncode == 0
    assert (result.stdout + result.stderr).count("is healthy") == 3
    statuses = as_json(cluster, "endpoint", "status")
    assert len(statuses) == 3
    assert len({s["Status"]["leader"] for s in statuses}) == 1
    assert len({s["Status"]["header"]["cluster_id"] for s in statuses}) == 1
    for status in statuses:
        assert "3." in status["Status"]["version"]
    run(cluster, "put", "hashed", "x")

    def same():
        hashes = as_json(cluster, "endpoint", "hashkv")
        return len({h["HashKV"]["hash"] for h in hashes}) == 1

    wait_for("equal hashes", same)


def test_members_are_listed(cluster):
    out = run(cluster, "member", "list")
    assert len(out.splitlines()) == 3
    for member in cluster.members[:3]:
        assert f"started, {member.name}, {member.peer_url}, {member.client_url}, false" in out


def test_alarms_and_defragmentation(cluster):
    assert run(cluster, "alarm", "list") == ""
    assert run(cluster, "alarm", "disarm") == ""
    assert "Finished defragmenting" in run(cluster, "defrag")


def test_a_snapshot_is_saved(cluster):
    path = os.path.join(cluster.directory, "backup.db")
    run(cluster, "put", "in-the-snapshot", "x")
    run(cluster, "snapshot", "save", path, endpoints=[cluster.members[0]])
    assert os.path.getsize(path) % 512 == 32


def test_move_leader_transfers_the_leadership(cluster):
    leader = cluster.leader()
    target = cluster.follower()
    status = as_json_of(cluster, target)
    run(cluster, "move-leader", f"{status['header']['member_id']:x}", endpoints=[leader])
    wait_for("the new leader", lambda: cluster.leader() is target)
    result = cluster.etcdctl(
        "move-leader", f"{status['header']['member_id']:x}", endpoints=[m for m in cluster.running() if m is not target]
    )
    if result.returncode == 0:
        raise AssertionError("move-leader succeeded on a member that does not lead")


def as_json_of(cluster, member):
    return json.loads(run(cluster, "endpoint", "status", "-w", "json", endpoints=[member]))[0]["Status"]


def test_a_put_survives_the_leaders_death(cluster):
    leader = cluster.leader()
    run(cluster, "put", "survivor", "x")
    leader.kill()
    wait_for("a successful put", lambda: cluster.etcdctl("put", "survivor-2", "y").returncode == 0)
    assert run(cluster, "get", "survivor", "--print-value-only") == "x\n"
    leader.start()
    cluster.wait_healthy([leader])
    assert run(cluster, "get", "survivor-2", "--print-value-only", endpoints=[leader]) == "y\n"


def test_a_member_joins_and_leaves(cluster):
    joiner = cluster.new_member("joiner")
    out = cluster.add(joiner)
    assert "added to cluster" in out
    identity = out.split()[1]
    joiner.join(out)
    cluster.wait_healthy([joiner])
    # The new member rejects reads until it votes. In etcd its reads work as soon as it has caught
    # up.
    wait_for(
        "a read through the new member",
        lambda: cluster.etcdctl("get", "survivor", "--print-value-only", endpoints=[joiner]).stdout == "x\n",
    )
    wait_for("the name of the new member in the list", lambda: f"{identity}, started, joiner" in run(cluster, "member", "list"))
    assert "removed from cluster" in run(cluster, "member", "remove", identity, endpoints=cluster.members[:3])
    wait_for("a list of three", lambda: len(run(cluster, "member", "list", endpoints=cluster.members[:3]).splitlines()) == 3)
    joiner.process.wait(20)
    assert "member not found" in fails(cluster, "member", "remove", identity, endpoints=cluster.members[:3])
    cluster.members.remove(joiner)


def test_a_learner_is_promoted(cluster):
    learner = cluster.new_member("learner")
    out = cluster.add(learner, "--learner")
    identity = out.split()[1]
    learner.join(out)
    voters = cluster.members[:3]

    def promoted():
        result = cluster.etcdctl("member", "promote", identity, endpoints=voters)
        return result.returncode == 0 or "can only promote a learner" in result.stderr

    wait_for("the promotion", promoted)
    wait_for("the name of the new member in the list", lambda: "started, learner" in run(cluster, "member", "list", endpoints=voters))
    run(cluster, "member", "remove", identity, endpoints=voters)
    learner.process.wait(20)
    cluster.members.remove(learner)


@pytest.mark.cluster(nodes=1, shared=False)
def test_check_datascale_passes(cluster):
    # etcdctl prints the verdict last, so a failure message must contain the end of the output.
    out = cluster.etcdctl("check", "datascale", "--load=s", timeout_s=300)
    assert "PASS" in out.stderr + out.stdout


def test_check_perf_writes_its_keys(cluster):
    """The command repeats the same put for a whole minute, so only the slow case waits for its verdict."""
    process = cluster.start_client("etcdctl", "check", "perf", "--load=s", "--prefix=perf/")
    try:
        wait_for("the puts of a second", lambda: as_json(cluster, "get", "perf/", "--prefix", "--limit=1").get("count", 0) >= 150)
    finally:
        end_client(process)


@pytest.mark.slow
def test_check_perf_runs_without_errors_and_deletes_its_keys(cluster):
    out = cluster.etcdctl("check", "perf", "--load=s", timeout_s=120)
    # Whether the rate is high enough depends on the machine, but no request may fail.
    said = out.stderr + out.stdout
    assert " writes/s" in said
    assert "too many errors" not in said, said[-350:]
    assert said.split()[-1] in ("PASS", "FAIL"), said[-350:]
    assert as_json(cluster, "get", "/etcdctl-check-perf/", "--prefix", "--limit=1").get("count", 0) == 0


def test_make_mirror_copies_keys_and_then_their_changes(cluster):
    def copied():
        return run(destination, "get", "", "--prefix").split()

    for key in ("mirror/a", "mirror/b", "not-mirrored"):
        run(cluster, "put", key, "1")
    with SteadyCluster(cluster.program, nodes=1) as destination:
        process = cluster.start_client("etcdctl", "make-mirror", "--prefix=mirror/", "--dest-prefix=copy/", destination.members[0].endpoint)
        try:
            wait_for("the first copy", lambda: copied() == ["copy/a", "1", "copy/b", "1"])
            run(cluster, "del", "mirror/a")
            run(cluster, "put", "mirror/b", "2")
            run(cluster, "put", "mirror/c", "3")
            wait_for("the changes in the copy", lambda: copied() == ["copy/b", "2", "copy/c", "3"])
        finally:
            end_client(process)
