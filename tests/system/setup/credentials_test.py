"""Tests who can use a cluster with its own CAs: applications, strangers, and the clients of a restored copy."""

import json
import shutil
import subprocess

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.support.settings import program_path
from tests.support.site import keelctl


def test_an_application_reaches_only_its_prefix_and_a_stranger_nothing(site):
    a, = site.start("a")
    app = a.add_app("shop", "--prefix=shop/")
    keelctl("put", "shop/k", "v", **app)
    keelctl("put", "other/k", "v", fails="permission denied", **app)
    keelctl("token", "create", fails="permission denied", **app)
    keelctl("get", "shop/k", f"--endpoints={a.endpoint}", f"--cacert={a.folder}/ca.pem", fails="user name is empty")
    a.ctl("auth", "disable", fails="always needs logins")
    assert a.add_app("shop", "--prefix=other/", "--read-only") == app
    keelctl("get", "other/k", **app)
    keelctl("put", "other/k", "v", fails="permission denied", **app)
    a.ctl("app", "add", "shop", "--prefix=shop/", f"--dir={site.folder}/elsewhere", fails="--new-password")
    keelctl("get", "shop/k", **a.add_app("shop", "--prefix=shop/", "--new-password"))
    keelctl("get", "shop/k", fails="authentication failed", **app)
    secrets = [site.folder / "shop/keel.env", a.folder / "root.pem", *a.folder.rglob("*.key")]
    assert [path.stat().st_mode & 0o077 for path in secrets] == [0] * 5
    again = "app", "add", "shop", "--prefix=less/", f"--dir={site.folder}/shop", "--new-password"
    a.ctl("user", "grant-role", "shop", "root")
    a.ctl(*again, fails="has the role root")
    a.ctl("user", "delete", "shop")
    a.ctl(*again, fails="left from an earlier user")
    a.ctl("user", "add", "shop:pw")
    a.ctl(*again, fails="left from an earlier user")
    a.ctl(*again, "--prefix=shop/,other/")


def test_neither_a_join_nor_a_restore_drops_the_encryption(site):
    key, backup, b = site.folder / "key", site.folder / "backup.keel", site["b"]
    key.write_text("1" * 64)
    flags = "--", f"--archive-key-file={key}", f"--encryption-key-file={key}"
    a, = site.start("a", *flags)
    b.join(a.invite(), fails="--archive-key-file=FILE --encryption-key-file=FILE")
    b.join(a.invite(), *flags)
    a.ctl("snapshot", "save", backup, f"--key-file={key}")
    restore = backup, f"--key-file={key}"
    site["c"].restore(*restore, fails="the next ones would not be")
    site["c"].restore(*restore, *flags)


def test_the_data_of_another_cluster_moves_in_by_a_snapshot_or_live(site, keeld):
    with Cluster(keeld, nodes=1, extra=[STEADY_LEADER]) as source:
        wait_for("a put", lambda: source.members[0].put("shop/k", "v"))
        assert source.etcdctl("snapshot", "save", f"{site.folder}/etcd.db").returncode == 0
        site["a"].restore(site.folder / "etcd.db")
        assert site["a"].ctl("get", "shop/k") == "shop/k\nv\n"
        b, = site.start("b")
        b.ctl("migrate", f"--from={source.members[0].client_url}", "--switch", f"--work-dir={site.folder}/work")
    keelctl("get", "shop/k", f"--endpoints={b.endpoint}", f"--cacert={b.folder}/ca.pem", fails="only clients with a certificate")
    b.init()
    app = b.add_app("shop", "--prefix=shop/")
    c, = site.start("c")
    c.ctl("migrate", f"--from=https://{b.endpoint}", f"--from-cacert={b.folder}/ca.pem", f"--from-cert={b.folder}/root.pem",
          f"--from-key={b.folder}/root.pem", "--switch", f"--work-dir={site.folder}/work")
    assert keelctl("get", "shop/k", f"--endpoints={c.endpoint}", f"--cacert={c.folder}/ca.pem", **app) == "shop/k\nv\n"


def test_a_member_is_closed_before_its_logins_are_on(site):
    a, cas = site["a"], site.folder / "cas"
    keelctl("cert", f"--dir={cas}")
    flags = [f"--ca-dir={cas}", f"--data-dir={a.folder}", f"--listen-client-urls=https://{a.endpoint}",
             f"--listen-peer-urls=https://127.0.0.1:{a.port + 1}"]
    with subprocess.Popen(["setpriv", "--pdeathsig=KILL", program_path("keeld"), *flags], stderr=subprocess.PIPE, text=True) as member:
        try:
            assert any("ready to serve" in line for line in member.stderr)
            address = f"--endpoints={a.endpoint}", f"--cacert={cas}/ca.pem"
            keelctl("get", "k", *address, f"--cert={cas}/client.pem", f"--key={cas}/client.key")
            for words in (["get", "k"], ["user", "add", "root:stolen"], ["token", "create"]):
                keelctl(*words, *address, fails="only clients with a certificate")
        finally:
            member.kill()


def test_only_the_recovery_key_brings_the_cas_back(site):
    a, = site.start("a")
    app, invitation = a.add_app("shop", "--prefix=shop/"), a.invite()
    keelctl("put", "shop/k", "v", **app)
    backup, key = site.folder / "backup.keel", shutil.move(a.folder / "recovery.key", site.folder)
    a.ctl("snapshot", "save", backup)
    stored = b"".join(path.read_bytes() for path in (a.folder / "data/wal").iterdir())
    assert b"shop/k" in stored and b"PRIVATE KEY" not in stored and invitation[-1][-32:].encode() not in stored
    drill, new = site["drill"], site["new"]
    a.restore(backup, fails="never overwrites data")

    assert "The CAs differ" in drill.restore(backup)
    keelctl("get", "shop/k", f"--endpoints={drill.endpoint}", "--command-timeout=5s", fails="Error", **app)
    assert keelctl("get", "shop/k", f"--endpoints={drill.endpoint}", f"--cacert={drill.folder}/ca.pem", **app) == "shop/k\nv\n"

    drill.restore(backup, f"--recovery-key={key}", fails="never overwrites data")
    new.restore(backup, f"--recovery-key={drill.folder}/recovery.key", fails="not the recovery key")
    new.restore(backup, f"--recovery-key={key}", fails="still runs")
    a.kill()
    assert "its clients trust it" in new.restore(backup, f"--recovery-key={key}")
    keelctl("put", "shop/later", "v", f"--endpoints={new.endpoint}", **app)
    new.restore(backup, f"--recovery-key={key}")
    assert new.ctl("get", "shop/", "--prefix") == "shop/k\nv\nshop/later\nv\n"
    site["b"].join([new.endpoint, *invitation[1:]], fails="is wrong or was revoked")
    a.join(new.invite(), fails="from before a restore")
    shutil.rmtree(a.folder / "data")
    a.join(new.invite())
    assert keelctl("get", "shop/k", **app) == "shop/k\nv\n"
    for host, refusal in ((a, "still runs"), (new, "has restored a backup before")):
        host.kill()
        shutil.rmtree(host.folder / "data")
        host.restore(backup, fails=refusal)


def test_a_second_restore_of_a_backup_repeats_no_revision(site):
    def put(host):
        return json.loads(host.ctl("put", "k", "v", "-w=json"))["header"]["revision"]
    a, = site.start("a")
    backup, revisions = site.folder / "backup.keel", []
    for name in ("first", "second", "of-restored", "of-restored-again"):
        if name in ("first", "of-restored"):
            a.ctl("snapshot", "save", backup)
        revisions += [put(a), put(a)]
        a.kill()
        a = site[name]
        a.restore(backup)
    revisions.append(put(a))
    assert revisions == sorted(set(revisions))


def test_new_cas_lock_out_a_host_that_has_the_old_ones(site):
    """These are the steps of docs/reference/security.md."""
    hosts = a, b = site.start("ab")
    old, new = shutil.copytree(a.folder / "ca", site.folder / "old"), site.folder / "new"
    stolen = shutil.copy(a.folder / "root.pem", old)
    keelctl("cert", f"--dir={new}", "--days=36500")
    earlier, backup, key = a.invite(), site.folder / "backup.keel", site.folder / "new.key"
    a.ctl("snapshot", "save", backup)
    key.write_text("1" * 64)
    for ending, sources in ((".pem", (old, new)), (".key", (new,)), (".pem", (new,))):
        for host in hosts:
            for name in ("ca" + ending, "peer-ca" + ending):
                (host.folder / "ca" / name).write_bytes(b"".join((source / name).read_bytes() for source in sources))
        wait_for("doctor notices the change", lambda: "cas-not-in-backups" in a.doctor())
        for host in hosts:
            assert "Move the recovery key" not in host.init(f"--recovery-key={key}")
        if ending == ".key":
            site["thief"].join(a.invite(), fails="trusts several CAs")
    b.kill()
    b.join(earlier)
    site["thief"].join([*earlier[:2], a.invite()[-1][:-32] + earlier[-1][-32:]], fails="is wrong or was revoked")
    assert "cas-not-in-backups" not in a.doctor()
    a.ctl("get", "k", f"--cert={stolen}", f"--key={stolen}", "--command-timeout=5s", fails="Error")
    a.kill()
    shutil.rmtree(a.folder / "data")
    old_key, = a.folder.glob("recovery.key*")
    a.restore(backup, f"--recovery-key={old_key}", fails="other CAs than the backup")
