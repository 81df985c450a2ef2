"""Tests the old side of a replacement: what its hosts say, and that a replacement stays undone once an operator has undone it."""

import json
import re
import subprocess

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import program_path
from tests.support.site import ENVIRONMENT
from tests.system.setup.bad_days_test import at, is_fenced, recover


def replace_cluster(host, *words):
    """Makes the member the only one of a new cluster, and returns the id of that."""
    recover(host, *words)
    return cluster_of(host)


def cluster_of(host):
    return f"{json.loads(at(host, 'get', 'k', '-w=json'))['header']['cluster_id']:x}"


def run(*words, host=None):
    profile = {"KEELCTL_CONFIG": str(host.folder / "keelctl.conf")} if host else {}
    return subprocess.run([program_path("keelctl"), *map(str, words)], env={**ENVIRONMENT, **profile}, capture_output=True, text=True, check=False)


def test_old_hosts_say_that_their_cluster_was_replaced(site):
    a, b, c = site.start("abc")
    old = cluster_of(a)
    for host in (b, c):
        host.kill()
    new = replace_cluster(a)
    # First without a majority, which could set the fence, and then with one.
    for host in (b, c):
        host.init(fails=f"fenced, because the cluster {new} has taken over")
        status = run("status", host=host)
        assert status.returncode == 1 and f"cluster {old}" in status.stdout and f"fenced, because {new} has replaced it" in status.stdout, status
        assert re.search(rf"^\W*{host.name}\W", status.stdout, re.MULTILINE), status.stdout
        assert re.findall(r"^(?:fault|warning) +(\S+)", host.doctor(), re.MULTILINE) == ["fenced"]
    wait_for("the old cluster is fenced", lambda: is_fenced(b) and is_fenced(c), 120)
    assert run("status", host=b).returncode == 1
    for words in (["put", "k", "v"], ["get", "k"]):
        b.ctl(*words, fails="fenced")

    b.ctl("switchover", "undo", fails=f"nothing has changed, because the cluster {new} runs")
    assert is_fenced(b)
    b.ctl("switchover", "undo", "--force")
    at(b, "put", "k", "v")


def test_a_replacement_stays_undone(site):
    a, b, c = site.start("abc")
    archive = site.start_archive(a)
    production = cluster_of(a)

    def wait_until_a_restore_chooses(host, value):
        """`archive status` chooses as a restore does, and no two of these clusters use the same revision."""
        revision = json.loads(at(host, "put", "k", value, "-w=json"))["header"]["revision"]
        wait_for("the chosen archive ends with the write", lambda: revision ==
                 json.loads(run("archive", "status", archive, "-w=json", host=host).stdout or "{}").get("lastRevision"), 120)

    def restart_production_beside(rejected):
        for host in (b, c):
            host.kill()
            host.start()
        wait_for("they have called it", lambda: re.search(f"the rejected cluster .*{rejected}", b.doctor()), 120)
        wait_until_a_restore_chooses(b, f"beside {rejected}")
        assert cluster_of(c) == production

    for host in (b, c):
        host.kill()
    mistaken = replace_cluster(a, "--force")
    wait_until_a_restore_chooses(a, "mistaken")
    for host in (b, c):
        host.start()
    wait_for("the old cluster is fenced", lambda: is_fenced(b) and is_fenced(c), 120)
    a.kill()
    b.ctl("switchover", "undo")
    a.init()
    restart_production_beside(mistaken)

    # A cluster that is made from the mistaken one is no better.
    for host in (a, b, c):
        host.kill()
    restart_production_beside(replace_cluster(a, "--force", f"--cluster-id={mistaken}"))

    # A later replacement of production itself counts.
    for host in (a, c):
        host.kill()
    intended = replace_cluster(b, "--force")
    assert at(b, "get", "k").startswith("k\nbeside")
    wait_until_a_restore_chooses(b, "intended")
    c.init(fails=f"the cluster {intended} has taken over")


def test_the_archive_ends_an_old_cluster_that_never_meets_the_new_one(site):
    old = a, b, _ = site.start("abc")
    archive, new, stranger = site.start_archive(a), site["new"], site["stranger"]
    notice = archive / cluster_of(a) / ".replaced"
    a.ctl("snapshot", "save", site.folder / "saved", "--plain")

    def restart_old_cluster():
        starts = b.log().count("event=started")
        for host in old:
            host.kill()
        for host in old:
            host.start()
        wait_for("b listens", lambda: b.log().count("event=started") > starts, 120)

    # This restore has the credentials for the archive, but no key that the old members trust.
    stranger.restore(site.folder / "saved", "--replace", "--force")
    wait_for("the stranger has left a notice", notice.exists, 120)
    stranger.kill()
    restart_old_cluster()
    at(b, "put", "k", "goes on")
    assert not any("cluster_replaced" in host.log() for host in old)
    forged = notice.read_text()

    own = cluster_of(b)
    for host in old:
        host.kill()
    new.restore(archive, "--replace", "--force", f"--cluster-id={own}", f"--recovery-key={site.recovery_key(a)}")
    successor = cluster_of(new)
    wait_for("the successor has left a notice", lambda: notice.read_text() != forged, 120)
    restart_old_cluster()
    wait_for("the old cluster is fenced", lambda: is_fenced(b), 120)
    b.ctl("switchover", "undo", fails=f"the cluster {successor} runs at https://{new.endpoint}")
    new.kill()
    b.ctl("switchover", "undo")
    restart_old_cluster()
    at(b, "put", "k", "after the undo")
    assert "rejected-cluster" not in b.doctor() and not is_fenced(b)


def test_a_forced_copy_of_a_member_leaves_no_notice_for_the_living_cluster(site):
    a, b = site.start("ab")
    archive = site.start_archive(a)
    old = cluster_of(a)
    for host in (a, b):
        host.kill()
    with open(a.folder / "keeld.flags", "a", encoding="utf-8") as flags:
        flags.write("--force-new-cluster\n")
    # A leader decides about its notices right after its election, long before it has archived a write.
    for value in ("first", "second"):
        a.kill()
        a.init()
        site.wait_until_archived(a, json.loads(at(a, "put", "k", value, "-w=json"))["header"]["revision"])
    assert cluster_of(a) != old and not (archive / old / ".replaced").exists()
