"""Tests `keelctl rollout` and `keelctl instances` with real members. The cases write the reports of instances
themselves; tests/system/clients runs releases with the real libraries."""

import base64
import hashlib
import json
import signal
import time
import urllib.error
from itertools import cycle, takewhile

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.steady_cluster import SteadyAuthCluster, SteadyCluster
from tests.support.tls_cluster import client_flags
from tests.system.clients.direct import Gateway
from tests.system.keelctl.calls import KEELCTL, keelctl, run

pytestmark = pytest.mark.cluster(make=SteadyCluster, nodes=1)
OLD, NEW = {"limit": "5", "mode": "slow"}, {"limit": "6", "mode": "slow"}


def version_of(values):
    text = "".join(f"{len(name)}:{name}{len(value)}:{value}" for name, value in sorted(values.items()))
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def file_of(cluster, values, name="config.json"):
    (cluster.directory / name).write_text(json.dumps(values))
    return str(cluster.directory / name)


def as_json(cluster, *arguments):
    return json.loads(run(cluster, *arguments, "-w", "json"))


def contents(cluster, prefix, *more):
    found = as_json(cluster, "get", "--prefix", prefix, *more).get("kvs", [])
    return {base64.b64decode(one["key"]).decode()[len(prefix):]: base64.b64decode(one["value"]).decode() for one in found}


def fails(cluster, words, *arguments):
    result = keelctl(cluster, *arguments)
    assert result.returncode > 0, f"keelctl {' '.join(arguments)} fails: {result.stdout}"
    assert words in result.stderr


def report(cluster, name, runs, rejects=None, needs_restart=(), key=None, unhealthy=False, **labels):
    value = {"prefix": "shop/", "instance": name, "labels": labels, "version": version_of(runs), "needs_restart": needs_restart}
    if unhealthy:
        value["unhealthy"] = True
    if rejects:
        value["rejected"] = {"version": version_of(rejects), "reason": "too high\x1b[2J"}
    run(cluster, "put", f"__keel/instances/shop/@{key or name}", json.dumps(value))


def encode(text):
    return base64.b64encode(text.encode()).decode()


def refusal(cluster, **request):
    """Returns the server's error for a step that keelctl has not checked."""
    with pytest.raises(urllib.error.HTTPError) as failure:
        Gateway(cluster.members[0].endpoint).post("keel/releases/step", prefix=encode("shop/"), **request)
    return json.load(failure.value)["message"]


def start_arguments(cluster, values, *more):
    return "rollout", "start", "--prefix=shop/", "-f", file_of(cluster, values), *more


def prepare(cluster, *more):
    run(cluster, "apply", "--prefix=shop/", "-f", file_of(cluster, OLD), *more)


def await_release(cluster):
    wait_for("the release", lambda: contents(cluster, "__keel/releases/"))


def test_a_release_widens_and_is_promoted_in_one_revision(cluster):
    prepare(cluster)
    report(cluster, "a", OLD, zone="a")
    report(cluster, "b", OLD, zone="b")
    wanted = {"limit": "6", "new": "x"}
    assert "2 instances" in run(cluster, *start_arguments(cluster, wanted, "--prune", "--percent=100", "--dry-run"))
    assert contents(cluster, "__keel/releases/") == {}
    process = cluster.start_client(KEELCTL, *start_arguments(cluster, wanted, "--prune", "--label=zone=a", "--wait", "--soak=0",
                                                             "-m", "more"))
    await_release(cluster)
    assert (contents(cluster, "shop/"), contents(cluster, "__keel/candidates/shop/")) == (OLD, wanted)
    assert as_json(cluster, "rollout", "status", "shop")["instances"] == {
        "chosen": 1, "running": 0, "waiting": 1, "needing_restart": 0, "starting": 0, "unhealthy": 0, "stopped": 0,
        "still_unhealthy": 0, "rejections": []}
    report(cluster, "a", wanted, zone="a")
    assert "It runs on 1 instance," in process.communicate(timeout=120)[0]
    assert process.returncode == 0
    assert f"{version_of(wanted)} (candidate)" in run(cluster, "instances")
    assert "all instances with zone=a" in run(cluster, "rollout", "status")
    fails(cluster, "already goes to", "rollout", "widen", "shop/", "--label=zone=a", "--percent=50")
    assert as_json(cluster, "rollout", "widen", "shop/", "--percent=100")["chosen"] == 2
    report(cluster, "b", wanted, zone="b")
    revision = as_json(cluster, "rollout", "promote", "shop/")["revision"]
    assert contents(cluster, "shop/", f"--rev={revision - 1}") == OLD
    assert contents(cluster, "shop/", f"--rev={revision}") == wanted
    assert list(contents(cluster, "__keel/")) == ["instances/shop/@a", "instances/shop/@b"]
    assert ": more\n" in run(cluster, "history", "shop/", "--limit=1")
    assert "no changes" in run(cluster, *start_arguments(cluster, wanted, "--percent=1"))


def test_a_rejection_stops_the_release(cluster):
    prepare(cluster)
    fails(cluster, "needs a chosen instance", *start_arguments(cluster, NEW, "--percent=100", "--wait"))
    report(cluster, "a", OLD)
    fails(cluster, "does not run yet on 1 chosen instance: a\nThe release was aborted",
          *start_arguments(cluster, NEW, "--percent=100", "--wait", "--timeout=1ms"))
    process = cluster.start_client(KEELCTL, *start_arguments(cluster, NEW, "--percent=100", "--wait"))
    await_release(cluster)
    report(cluster, "a", OLD, rejects=NEW)
    assert 'a: "too high\\x1b[2J"\nThe release was aborted' in process.communicate(timeout=120)[0]
    assert (process.returncode, list(contents(cluster, "__keel/"))) == (1, ["instances/shop/@a"])
    run(cluster, *start_arguments(cluster, NEW, "--label=instance=a"))
    for command in (["widen", "--percent=100"], ["promote"]):
        fails(cluster, "1 instance rejected the candidate", "rollout", *command, "--prefix=shop/")
        assert contents(cluster, "shop/") == OLD
        run(cluster, "rollout", *command, "--prefix=shop/", "--force")
    assert contents(cluster, "shop/") == NEW


def test_a_candidate_whose_instances_stop_goes_no_further(cluster):
    prepare(cluster)
    report(cluster, "a", NEW)
    process = cluster.start_client(KEELCTL, *start_arguments(cluster, NEW, "--percent=100", "--wait", "--soak=1h"))
    await_release(cluster)
    run(cluster, "del", "__keel/instances/shop/@a")
    assert "1 of 1 chosen instances have stopped, perhaps because of the candidate\nThe release was aborted" in process.communicate(timeout=120)[0]
    report(cluster, "a", NEW)
    run(cluster, *start_arguments(cluster, NEW, "--percent=100", "--wait", "--soak=0"))
    run(cluster, "del", "__keel/instances/shop/@a")
    fails(cluster, "have stopped", "rollout", "promote", "shop/")


def test_a_crash_is_noticed_by_default_although_the_instance_starts_again(cluster):
    prepare(cluster)
    report(cluster, "a", NEW)
    process = cluster.start_client(KEELCTL, *start_arguments(cluster, NEW, "--percent=100", "--wait"))
    assert "1 instance now" in "".join(takewhile(lambda line: "Watching" not in line, process.stdout))
    run(cluster, "put", "__keel/instances/shop/@again", contents(cluster, "__keel/instances/shop/@")["a"])
    run(cluster, "del", "__keel/instances/shop/@a")
    assert "1 of 1 chosen instances have stopped" in process.stdout.read()
    assert (process.wait(), contents(cluster, "__keel/releases/")) == (1, {})


def test_an_instance_that_needs_a_restart_holds_the_release_until_it_has_survived_one(cluster):
    prepare(cluster)
    report(cluster, "a", OLD)
    process = cluster.start_client(KEELCTL, *start_arguments(cluster, NEW, "--percent=100", "--wait"))
    await_release(cluster)
    report(cluster, "a", NEW, needs_restart=["spring.datasource.url"])
    assert "only after a restart:\n  a: spring.datasource.url\nThe release goes on." in process.communicate(timeout=120)[0]
    assert process.returncode == 1
    assert "needs a restart for spring.datasource.url" in run(cluster, "instances")
    assert "It runs on 0 of the 1 chosen" in run(cluster, "rollout", "status", "shop/")
    assert "need a restart for their config: a of shop/" in keelctl(cluster, "doctor", "--watch-for=1ms").stdout
    for command in (["widen", "--percent=100"], ["promote"]):
        fails(cluster, "only after a restart", "rollout", *command, "shop/")
        assert "only after a restart" in refusal(cluster, step=command[0].upper(), target={"percent": 100})
    run(cluster, "del", "__keel/instances/shop/@a")
    fails(cluster, "1 of 1 chosen instances have stopped", "rollout", "promote", "shop/")
    report(cluster, "a", NEW, key="again")
    assert "1 new instance must first run for 30 seconds" in refusal(cluster, step="PROMOTE", overruled=["STOPPED"])
    assert "have stopped" in refusal(cluster, step="PROMOTE", overruled=["REJECTED", "WAITING", "NEEDS_RESTART"])
    run(cluster, "compaction", "now")
    assert "have stopped" in refusal(cluster, step="PROMOTE")
    assert contents(cluster, "shop/") == OLD
    run(cluster, "rollout", "promote", "shop/")
    assert contents(cluster, "shop/") == NEW


def test_an_instance_that_becomes_unhealthy_holds_the_release_unless_it_was_so_before(cluster):
    prepare(cluster)
    for name in "abc":
        report(cluster, name, OLD, unhealthy=name == "c")
    assert "1 instance is unhealthy" in run(cluster, "rollout", "status", "shop/")
    assert run(cluster, "instances").count("unhealthy") == 1
    run(cluster, *start_arguments(cluster, NEW, "--percent=100"))
    for name in "abc":
        report(cluster, name, NEW, unhealthy=name != "a")
    assert ("It runs on 2 of the 3 chosen instances.\n! 1 chosen instance became unhealthy with the candidate: b\n"
            in run(cluster, "rollout", "status", "shop/"))
    process = cluster.start_client(KEELCTL, "rollout", "promote", "shop/")
    assert "Waiting, because 1 chosen instance became unhealthy" in process.stdout.readline()
    assert contents(cluster, "shop/") == OLD
    report(cluster, "b", NEW)
    assert "1 instance stayed unhealthy" in process.communicate(timeout=120)[0]
    assert contents(cluster, "shop/") == NEW


def test_an_instance_that_flaps_never_outlasts_the_soak(cluster):
    prepare(cluster)
    report(cluster, "a", NEW)
    process = cluster.start_client(KEELCTL, *start_arguments(cluster, NEW, "--percent=100", "--wait", "--soak=10s", "--timeout=3s"))
    await_release(cluster)
    health = cycle((False, True))

    def flap():
        report(cluster, "a", NEW, unhealthy=next(health))
        return process.poll() is not None

    wait_for("the end of the command", flap)
    assert "became unhealthy with the candidate: a\nThe release was aborted." in process.communicate(timeout=120)[0]


def test_a_step_acts_only_on_the_release_that_its_caller_has_seen(cluster):
    prepare(cluster)
    report(cluster, "a", OLD)
    seen = as_json(cluster, *start_arguments(cluster, NEW, "--percent=100"))["revision"]
    process = cluster.start_client(KEELCTL, "rollout", "promote", "shop/")
    assert "Waiting, because" in process.stdout.readline()
    run(cluster, "rollout", "abort", "shop/")
    run(cluster, *start_arguments(cluster, {"limit": "7"}, "--label=instance=b"))
    assert "somebody else has ended the release" in process.communicate(timeout=120)[0]
    for step in ("WIDEN", "PROMOTE", "ABORT"):
        assert "has changed the keys meanwhile" in refusal(cluster, step=step, seen_revision=seen, target={"percent": 100})
    assert contents(cluster, "shop/") == OLD


def test_a_release_can_be_aborted_whatever_has_become_of_its_keys(cluster):
    run(cluster, *start_arguments(cluster, NEW, "--percent=10"))
    for number in range(5):
        Gateway(cluster.members[0].endpoint).post("kv/put", key=encode(f"__keel/candidates/shop/{number}"), value=encode("x" * 1_000_000))
    run(cluster, "put", "__keel/releases/shop/", "[")
    fails(cluster, "too large for a release", "rollout", "promote", "shop/")
    run(cluster, "rollout", "abort", "shop/")
    assert contents(cluster, "__keel/") == {}


@pytest.mark.cluster(make=SteadyCluster, nodes=3)
def test_an_abort_passes_a_frozen_member(cluster):
    for member in cluster.members:
        if member is not cluster.leader():
            run(cluster, *start_arguments(cluster, NEW, "--percent=10"))
            member.freeze()
            run(cluster, "rollout", "abort", "shop/")
            member.wake()
            assert contents(cluster, "__keel/releases/") == {}


def test_a_new_report_after_an_outage_is_no_crash(cluster):
    prepare(cluster)
    report(cluster, "a", NEW)
    process = cluster.start_client(KEELCTL, *start_arguments(cluster, NEW, "--percent=100", "--wait"))
    assert "1 instance now" in "".join(takewhile(lambda line: "Watching" not in line, process.stdout))
    # For keelctl, a pause of its own looks like an outage of the cluster.
    process.send_signal(signal.SIGSTOP)
    run(cluster, "put", "__keel/instances/shop/@again", contents(cluster, "__keel/instances/shop/@")["a"])
    run(cluster, "del", "__keel/instances/shop/@a")
    time.sleep(5.5)
    process.send_signal(signal.SIGCONT)
    output = process.stdout.read()
    assert "Watching for longer" in output
    assert "It runs on 1 instance" in output
    assert process.wait() == 0


def test_a_timeout_does_not_skip_the_soak(cluster):
    prepare(cluster)
    report(cluster, "a", NEW)
    process = cluster.start_client(KEELCTL, *start_arguments(cluster, NEW, "--percent=100", "--wait", "--timeout=0", "--soak=5m"))
    assert any("Watching them" in line for line in process.stdout), "the soak begins"
    run(cluster, "del", "__keel/instances/shop/@a")
    assert "The release was aborted" in process.stdout.read()


def test_the_soak_outlasts_the_leases_that_a_new_leader_prolongs(cluster):
    prepare(cluster)
    report(cluster, "a", NEW)
    process = cluster.start_client(KEELCTL, *start_arguments(cluster, NEW, "--percent=100", "--wait"))
    assert any("Watching them" in line for line in process.stdout), "the soak begins"
    cluster.members[0].kill()
    cluster.start()
    assert any("Watching for longer" in line for line in process.stdout), "the soak begins again"
    run(cluster, "del", "__keel/instances/shop/@a")
    assert "1 of 1 chosen instances have stopped" in process.stdout.read()


def test_doctor_names_the_instances_that_reject_their_config(cluster):
    prepare(cluster)
    for rejects in (None, OLD):
        report(cluster, "a", NEW, rejects=rejects)
        assert ("rejected their config: a of shop/" in keelctl(cluster, "doctor", "--watch-for=1ms").stdout) == bool(rejects)


def test_a_promotion_fails_after_any_change_of_the_prefix(cluster):
    for change in (["put", "shop/mode", "slow"], ["del", "shop/mode"], ["put", "shop/new", "x"]):
        prepare(cluster, "--prune")
        run(cluster, *start_arguments(cluster, NEW, "--percent=10"))
        run(cluster, *change)
        fails(cluster, "were changed after the release", "rollout", "promote", "shop/", "--force")
        assert "were changed after the release" in run(cluster, "rollout", "status", "shop/")
        run(cluster, "rollout", "abort", "shop/")
    run(cluster, *start_arguments(cluster, NEW, "--percent=10"))
    assert "has a release" in keelctl(cluster, "apply", "--prefix=shop/", "-f", file_of(cluster, NEW), "--dry-run").stderr
    assert "shop/ has a release" in keelctl(cluster, "undo", "shop/limit", "--to=1", "--dry-run").stderr
    run(cluster, "put", "__keel/candidates/shop/limit", "7")
    fails(cluster, "changed by hand", "rollout", "promote", "shop/", "--force")


def test_a_change_while_the_promotion_waits_is_noticed(cluster):
    for change in (["del", "shop/mode"], ["put", "shop/new", "x"], ["del", "__keel/candidates/shop/mode"]):
        prepare(cluster, "--prune")
        report(cluster, "a", OLD)
        run(cluster, *start_arguments(cluster, NEW, "--percent=100"))
        process = cluster.start_client(KEELCTL, "rollout", "promote", "shop/")
        assert "Waiting, because" in process.stdout.readline()
        run(cluster, *change)
        report(cluster, "a", NEW)
        assert " were changed " in process.communicate(timeout=120)[0]
        assert contents(cluster, "shop/")["limit"] == "5"
        run(cluster, "rollout", "abort", "shop/")


def test_a_start_is_refused_for_an_overlap_or_a_lease(cluster):
    prepare(cluster)
    for wrong in ([], ["--percent=0"], ["--percent=101"], ["--label=zone"]):
        fails(cluster, "--percent" if "--label=zone" not in wrong else "NAME=VALUE", *start_arguments(cluster, NEW, *wrong))
    assert contents(cluster, "__keel/releases/") == {}
    for first, second in (("a/", "a/"), ("b/", "b/c/"), ("c/d/", "c/")):
        run(cluster, "rollout", "start", first, "--percent=1", "-f", file_of(cluster, NEW))
        fails(cluster, f'"{first}" has a release already', "rollout", "start", second, "--percent=1", "-f", file_of(cluster, NEW))
    run(cluster, "put", "d/lock", "x", "--ttl=1h")
    fails(cluster, "has a lease or a TTL", "rollout", "start", "d/", "--percent=1", "-f", file_of(cluster, NEW))
    fails(cluster, "has no release", "rollout", "abort", "d/")


def test_a_config_of_4000_keys_is_released_at_once(cluster):
    values = {f"k{number}": "1" for number in range(4000)}
    run(cluster, *start_arguments(cluster, values, "--percent=10"))
    run(cluster, "rollout", "promote", "shop/")
    assert contents(cluster, "shop/") == values
    fails(cluster, "does not fit", *start_arguments(cluster, {f"more{number}": "1" for number in range(200)}, "--percent=10"))


@pytest.mark.cluster(make=SteadyAuthCluster, nodes=1)
def test_each_step_needs_the_permissions_for_its_keys_and_the_history_names_the_releaser(cluster):
    root = client_flags(cluster, client="root")
    bob, web = ([f"--user={name}:secret"] for name in ("bob", "web"))
    written, reports = ("shop/", "__keel/releases/shop/", "__keel/candidates/shop/"), "__keel/instances/shop/"

    def grant(role, access, *prefixes):
        for prefix in prefixes:
            run(cluster, "role", "grant-permission", role, access, prefix, "--prefix", *root)

    prepare(cluster, "--keep-history=365d", *root)
    for name in ("bob", "web"):
        run(cluster, "user", "add", f"{name}:secret", *root)
        run(cluster, "role", "add", name, *root)
        run(cluster, "user", "grant-role", name, name, *root)
        grant(name, "read", *written, reports)
    grant("web", "readwrite", reports)
    grant("bob", "readwrite", *written)
    start = start_arguments(cluster, NEW, "--percent=10", "-m", "raise it")
    fails(cluster, "permission denied", *start, *web)
    # A candidate reaches instances, so even the start needs the permission for the promoted keys.
    for prefix in written:
        grant("bob", "read", prefix)
        fails(cluster, "permission denied", *start, *bob)
        grant("bob", "readwrite", prefix)
    assert contents(cluster, "__keel/", *root) == {}

    run(cluster, *start, *bob)
    for command in (["widen", "--percent=50"], ["promote"], ["abort"]):
        fails(cluster, "permission denied", "rollout", *command, "shop/", *web)
    run(cluster, "role", "revoke-permission", "bob", reports, "--prefix", *root)
    fails(cluster, 'may not read all keys with the prefix "__keel/instances/shop/@"', "rollout", "promote", "shop/", "--force", *bob)
    grant("bob", "read", reports)
    assert contents(cluster, "shop/", *web) == OLD
    run(cluster, "rollout", "promote", "shop/", *bob)
    assert "by bob: raise it (released by bob)" in run(cluster, "history", "shop/", *web)
