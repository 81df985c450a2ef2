"""Tests the bad days of a cluster of `keelctl cluster init`: a lost majority, new addresses, and texts that an attacker has set."""

import json
import shutil
import signal
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import program_path
from tests.support.site import ENVIRONMENT, keelctl


def recover(host, *words, **options):
    return keelctl("restore", "--replace", f"--dir={host.folder}", *words, **options)


def at(host, *words, **options):
    return host.ctl(*words, f"--endpoints={host.endpoint}", **options)


def is_fenced(host):
    said = subprocess.run([program_path("keelctl"), "get", "k", f"--endpoints={host.endpoint}", "--command-timeout=2s"], text=True, check=False,
                          env={**ENVIRONMENT, "KEELCTL_CONFIG": str(host.folder / "keelctl.conf")}, capture_output=True)
    return "is fenced" in said.stderr


def test_old_members_that_return_after_a_recovery_stop_serving(site):
    a, b, c = site.start("abc")
    a.ctl("put", "k", "old")
    at(a, "get", "k")
    recover(a, fails="takes writes")
    for host in (b, c):
        host.kill()
    assert "keelctl cluster join" in recover(a)
    at(a, "put", "k", "new")
    assert "only one voter" in a.doctor()

    for host in (b, c):
        host.start()
    wait_for("the old cluster is fenced", lambda: is_fenced(b) and is_fenced(c), 120)
    at(b, "put", "k", "lost", fails="is fenced")
    wait_for("doctor names them", lambda: all(f"127.0.0.1:{host.port + 1}" in a.doctor() for host in (b, c)), 60)
    recover(b, fails="takes writes")

    # The fence outlasts a restart without the new cluster, keeps the data, and root can lift it.
    for host in (a, b, c):
        host.kill()
    for host in (b, c):
        host.start()
    wait_for("it is still fenced", lambda: is_fenced(b), 120)
    c.kill()
    recover(b, fails="was fenced")
    c.start()
    b.ctl("switchover", "undo")
    assert b.ctl("get", "k") == "k\nold\n"


def test_a_second_recovery_also_ends_the_first_cluster(site):
    a, b, c = site.start("abc")
    a.ctl("put", "k", "1")
    at(a, "get", "k")
    for host in (b, c):
        host.kill()
    recover(a)
    site["d"].join(a.invite())
    at(a, "put", "k", "2")
    site["d"].kill()
    recover(a)
    for host in (b, c):
        host.start()
    wait_for("the first cluster is fenced", lambda: is_fenced(b), 120)
    assert at(a, "get", "k") == "k\n2\n"


@pytest.mark.parametrize("words, has_proof", [(["--replace"], True), (["--drill"], False), (["--replace", "stranger"], False)])
def test_only_a_restore_that_replaces_under_the_same_ca_ends_the_old_cluster(site, words, has_proof):
    a, b, c = site.start("abc")
    archive, backup = site.folder / "archive", site.folder / "backup.keel"
    archive.mkdir()
    a.ctl("settings", "set", "archive", archive, "--plain")
    a.ctl("put", "k", "old")
    at(a, "get", "k")
    at(a, "snapshot", "save", backup)
    site["e"].restore(backup, "--replace", fails="takes writes")
    for host in (a, b, c):
        host.kill()
    shutil.rmtree(a.folder if "stranger" in words else a.folder / "data")
    is_drill = words[0] == "--drill"
    said = a.restore(backup, words[0], *([] if is_drill else ["--force"]))
    assert (str(archive) not in at(a, "settings", "list")) == is_drill == ("This is a drill" in said)
    for host in (b, c):
        host.start()
    if has_proof:
        wait_for("the old cluster is fenced", lambda: is_fenced(b), 120)
        return
    for host in (b, c):
        wait_for("it has called the new cluster", lambda host=host: "other_cluster" in host.log() or "signed by no trusted CA" in host.log(), 120)
    at(b, "put", "k", "goes on")
    assert "cluster_replaced" not in b.log() + c.log()


def test_a_restore_on_a_new_host_ends_the_old_cluster_with_the_recovery_key(site):
    a, b, c = site.start("abc")
    a.ctl("snapshot", "save", site.folder / "backup.keel")
    key = shutil.move(a.folder / "recovery.key", site.folder)
    a.init(f"--recovery-key={key}")
    for host in (b, c):
        at(host, "get", "k")
    for host in (a, b, c):
        host.kill()
    shutil.rmtree(a.folder)
    site["e"].restore(site.folder / "backup.keel", "--replace", f"--recovery-key={key}")
    a.join(site["e"].invite())
    for host in (b, c):
        host.start()
    wait_for("the old cluster is fenced", lambda: is_fenced(b), 120)


def test_a_removed_host_cannot_end_the_cluster_with_the_key_of_the_ca(site):
    a, b, c, thief = site.start("abcd")
    a.ctl("snapshot", "save", site.folder / "backup.keel", "--plain")
    a.ctl("member", "remove", "d")
    for host in (b, c):
        at(host, "get", "k")
    for host in (a, b, c, thief):
        host.kill()
    shutil.rmtree(thief.folder / "data")
    keelctl("restore", site.folder / "backup.keel", "--replace", f"--dir={thief.folder}", f"--address={a.endpoint}")
    for host in (b, c):
        host.start()
    wait_for("they have called the thief", lambda: all("no member has vouched" in host.log() for host in (b, c)), 120)
    at(b, "put", "k", "goes on")
    assert "cluster_replaced" not in b.log() + c.log()


def test_a_member_that_has_missed_a_removal_believes_no_proof_of_the_removed_host(site):
    a, b, thief = site.start("abc")
    replica = site["r"]
    replica.join(a.invite(), "--read-replica")
    for host in (replica, thief):
        host.kill()
    at(a, "cluster", "lock-out", "c")
    for host in (a, b):
        host.send(signal.SIGSTOP)
    recover(thief)
    replica.start()
    wait_for("the replica has the proof", lambda: "has replaced" in replica.log(), 120)
    for host in (a, b):
        host.send(signal.SIGCONT)
    wait_for("the replica has caught up", lambda: "count=3" in replica.log().partition("has replaced")[2], 120)
    for value in "123":
        at(replica, "put", "k", value)
    assert "cluster_replaced" not in replica.log()


def test_a_cluster_archives_again_after_its_fence_is_lifted(site):
    a, b, c = site.start("abc")
    archive = site.folder / "archive"
    archive.mkdir()
    a.ctl("settings", "set", "archive", archive, "--plain")
    site.wait_until_archived(a, json.loads(at(a, "put", "k", "archived", "-w=json"))["header"]["revision"])
    for host in (b, c):
        host.kill()
    recover(a)
    for host in (b, c):
        host.start()
    wait_for("both have set the fence", lambda: all("cluster_replaced" in host.log() for host in (b, c)), 120)
    a.kill()
    at(b, "switchover", "undo")
    header = json.loads(at(b, "put", "k", "after the undo", "-w=json"))["header"]
    dry_run = [program_path("keelctl"), "restore", f"{archive}/{header['cluster_id']:x}", "--dry-run", f"--to={header['revision']}"]
    wait_for("the archive has the write", lambda: subprocess.run(dry_run, env=ENVIRONMENT, capture_output=True, check=False).returncode == 0, 120)


def move(host, *pairs, **options):
    said = keelctl("cluster", "move", *pairs, f"--dir={host.folder}", **options)
    host.endpoint = f"{dict(pair.split('=') for pair in pairs).get(host.name, host.endpoint.split(':')[0])}:{host.port}"
    return said


def peer_hosts(host):
    at(host, "get", "k")
    members = json.loads(at(host, "member", "list", "-w=json"))["members"]
    return {member["name"]: [url.split("/")[2].split(":")[0] for url in member["peerURLs"]] for member in members}


def test_one_address_or_all_can_change(site):
    a, b, c = hosts = site.start("abc")
    a.ctl("put", "k", "v")
    keelctl("cluster", "init", f"--dir={a.folder}", "--address=127.0.0.2", fails="use `keelctl cluster move`")
    for wrong, error in (("a", "want NAME=HOST"), ("a=127.0.0.2:1", "without a port"), ("a=x\n--y", "want NAME=HOST"), ("a=192.0.2.1", "cannot listen")):
        keelctl("cluster", "move", wrong, f"--dir={a.folder}", fails=error)
    assert a.is_running()
    assert "tells the others" in move(a, "a=127.0.0.2")
    wait_for("a has reported", lambda: peer_hosts(b) == {"a": ["127.0.0.2"], "b": ["127.0.0.1"], "c": ["127.0.0.1"]})

    for host in hosts:
        host.kill()
    pairs = ("a=127.0.0.1", "b=127.0.0.2", "c=127.0.0.3")
    move(c, *pairs)
    c.ctl("member", "list", fails="no leader")  # the profile finds its member, although all listed addresses are old
    for host in (a, b):
        move(host, *pairs)
    wait_for("the members have reported", lambda: peer_hosts(a) == {pair[0]: [pair[2:]] for pair in pairs}, 120)
    site["d"].join(b.invite())
    a.kill()
    assert site["d"].ctl("get", "k") == "k\nv\n"
    said = subprocess.run([program_path("keelctl"), "cluster", "move", "x=127.0.0.9", f"--dir={b.folder}"], env=ENVIRONMENT,
                          capture_output=True, text=True, check=True)
    assert "knows no member x" in said.stderr


def test_a_read_replica_gets_a_certificate_for_its_new_address(site):
    a, r = *site.start("a"), site["r"]
    r.join(a.invite(), "--read-replica")
    move(r, "r=127.0.0.2")
    assert at(r, "put", "k", "v") == "OK\n"
    for host in (a, r):
        host.kill()
    pairs = "a=127.0.0.3", "r=127.0.0.4"
    move(a, pairs[0], "r=127.0.0.9")  # one side of each pair may have a wrong address
    move(r, *pairs)
    assert at(r, "get", "k") == "k\nv\n"


def test_no_text_of_the_cluster_becomes_a_flag_or_a_command(site):
    a, = site.start("a")
    for host in ("x\n--encryption-key-command=id\n#", "$(id)", "a;id"):
        a.ctl("member", "update", "a", f"--peer-urls=https://{host}:1", fails="Error")
    # A member names itself, and whoever owns its host can choose any name.
    a.kill()
    name = "a\n--force-new-cluster\n#"
    with subprocess.Popen([program_path("keeld"), f"--flagfile={a.folder}/keeld.flags", f"--name={name}", f"--data-dir={a.folder}/other",
                           "--initial-cluster=", "--initial-cluster-state=new"], env=ENVIRONMENT, stderr=subprocess.PIPE, text=True) as hostile:
        try:
            assert any("event=ready" in line for line in hostile.stderr)
            for words in ("role add root", "user add root --no-password", "user grant-role root root", "auth enable"):
                a.ctl(*words.split())
            site["d"].join(a.invite(), fails="not a plain name or URL")
        finally:
            hostile.kill()
    assert not (site["d"].folder / "keeld.flags").exists()


def test_a_removed_member_exits_for_good(site):
    a, b = site.start("ab")
    b.kill()
    member = b.start()
    a.ctl("get", "k")
    a.ctl("member", "remove", "b")
    assert member.wait() == 0, "systemd does not restart a member that exits with this code"


def test_doctor_names_a_recovery_key_that_would_be_lost_with_the_host(site):
    a, = site.start("a")
    assert "recovery.key is still on the host of a" in a.doctor()
    (a.folder / "recovery.key").rename(site.folder / "recovery.key")
    assert "recovery.key is still" not in a.doctor()


def test_an_archive_inside_the_data_directory_of_any_member_is_refused(site):
    a, b = site.start("ab")
    (b.folder / "data/backups").mkdir()
    (site.folder / "link").symlink_to(b.folder / "data/backups")
    for address in (a.folder / "data", b.folder / "data/backups", site.folder / "link"):
        a.ctl("settings", "set", "archive", address, "--plain", fails="is inside the data directory")
    (a.folder / "data-backups").mkdir()
    a.ctl("settings", "set", "archive", a.folder / "data-backups", "--plain")


def test_applications_can_be_listed_and_removed(site):
    a, = site.start("a")
    shop, mail = (a.add_app(name, f"--prefix={name}/") for name in ("shop", "mail"))
    a.ctl("app", "add", "$(id)", "--prefix=x/", fails="letters, digits")
    keelctl("put", "shop/k", "v", **shop)
    assert a.ctl("app", "list") == "mail\nshop\n"
    a.ctl("app", "remove", "shop")
    keelctl("get", "shop/k", fails="authentication failed", **shop)
    a.ctl("app", "remove", "root", fails="cannot find the application")
    assert [app["name"] for app in json.loads(a.ctl("app", "list", "-w=json"))] == ["mail"]
    assert a.ctl("get", "shop/k") == "shop/k\nv\n" and keelctl("put", "mail/k", "v", **mail)
