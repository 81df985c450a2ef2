"""Tests that a removed host, a used token and a read replica's files open no door, and that honest members still find each other."""

import concurrent.futures
import json
import re
import shutil
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import program_path
from tests.support.site import ENVIRONMENT, keelctl


@pytest.mark.parametrize("role", [[], ["--read-replica"]], ids=["voter", "replica"])
def test_nothing_from_a_removed_host_logs_in_or_joins(site, role):
    a, b, c = *site.start("ab"), site["c"]
    c.join(a.invite(), *role)
    assert (c.folder / "ca/ca.key").exists() == (not role) and not (c.folder / "join.key").exists()
    made = [a.endpoint, *c.invite("--joins=5")[1:]]
    site["d"].join(made, *role, "--replace=c", "--timeout=1s", fails="c is still running")
    with subprocess.Popen([program_path("keelctl"), "watch", "k", "--rev=1", f"--endpoints={a.endpoint}"], text=True, stdout=subprocess.PIPE,
                          env={**ENVIRONMENT, "KEELCTL_CONFIG": str(c.folder / "keelctl.conf")}) as watch:
        try:
            a.ctl("put", "k", "before")
            assert watch.stdout.readline() == "PUT\n"
            a.ctl("member", "remove", "c")
            assert watch.wait() != 0
        finally:
            watch.kill()
    site["d"].join(made, fails="has ended with the removal of a member")
    for host in (a, b):
        host.ctl("get", "k", f"--endpoints={host.endpoint}")
        c.ctl("get", "k", f"--endpoints={host.endpoint}", fails="belongs to no member")
    if not role:
        keelctl("cert", f"--dir={c.folder}/ca", "--client=root", "--hosts=localhost")
        a.ctl("get", "k", f"--cert={c.folder}/ca/root.pem", f"--key={c.folder}/ca/root.key", fails="belongs to no member")


def test_a_removed_host_cannot_pose_as_another_member(site):
    a, b, c, thief = site.start("abcd")
    a.ctl("member", "remove", "d")
    b.ctl("get", "k", f"--endpoints={b.endpoint}")
    c.kill()
    for name in ("member.key", "vouchers.pem"):
        shutil.copy(thief.folder / "ca" / name, c.folder / "ca")
    c.init("--timeout=1s", fails="keeld keeps trying")
    for event in ("peer_refused", "peer_cannot_connect"):
        wait_for(f"a logs {event}", lambda event=event: re.search(f"event={event} .*no member has vouched", a.log()), 120)
    a.ctl("put", "secret", "after-the-removal", f"--endpoints={a.endpoint}")
    assert not any(b"after-the-removal" in path.read_bytes() for path in (c.folder / "data/wal").iterdir())


def test_a_member_that_knows_none_of_the_others_catches_up(site):
    a, r = *site.start("a"), site["r"]
    r.join(a.invite(), "--read-replica")
    r.kill()
    for name in "bcd":
        new = site[name]
        new.join(a.invite())
        new.ctl("member", "remove", a.name, f"--endpoints={new.endpoint}")
        a = new
    a.ctl("put", "k", "v", f"--endpoints={a.endpoint}")
    r.init()
    assert r.ctl("get", "k", f"--endpoints={r.endpoint}") == "k\nv\n"
    site["e"].join([r.endpoint, *a.invite()[1:]], fails="give the address of a voter")
    site["e"].join(a.invite())


def test_a_token_works_for_its_number_of_joins_and_needs_no_command_line(site):
    a, = site.start("a")
    a.ctl("token", "create", "--joins=0", fails="1 to 100 joins")
    command, = re.findall(r"  (echo .*)", a.ctl("token", "create"))
    hosts = [site[name] for name in "bcd"]

    def join(host):
        return subprocess.run(["sh", "-c", command.replace("keelctl", '"$0"') + ' "$@"', program_path("keelctl"), *host.place],
                              env=ENVIRONMENT, capture_output=True, text=True, check=False).stderr
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert sorted("is used up" in said for said in pool.map(join, hosts)) == [False, True, True]
    assert len(a.names()) == 2
    assert [token["joinsLeft"] for token in json.loads(a.ctl("token", "list", "-w=json"))] == [2], "only the token of init is left"
    site["e"].join([a.endpoint], fails="give a token on standard input")


def test_a_lock_out_lists_what_the_thief_has_left(site):
    a, _, thief = site.start("abc")
    (site.folder / "loot").mkdir()
    thief.ctl("settings", "set", "archive", site.folder / "loot", "--plain")
    thief.ctl("user", "add", "helper:secret")
    thief.ctl("user", "grant-role", "helper", "root")
    site["spy"].join(thief.invite(), "--read-replica")
    said = a.ctl("cluster", "lock-out", "c", f"--endpoints={a.endpoint}")
    assert all(text in said for text in ("c is removed", f"archive = {site.folder}/loot", "helper: root", "spy at https://", "--new-password"))
    assert "--recovery-key" in said
    a.ctl("cluster", "lock-out", "c", fails="there is no member c")
    spy, = (member["ID"] for member in json.loads(a.ctl("member", "list", "-w=json"))["members"] if member["name"] == "spy")
    a.ctl("cluster", "lock-out", f"{spy:x}")
    assert a.names() == ["a", "b"]
    thief.ctl("get", "k", f"--endpoints={a.endpoint}", fails="belongs to no member")


def test_a_lock_out_fails_while_the_host_can_read_the_encrypted_archive(site):
    a, _, _ = site.start("abc")
    site.start_archive(a)
    a.ctl("cluster", "lock-out", "c", fails="can still read new backups")
    assert a.names() == ["a", "b"]
