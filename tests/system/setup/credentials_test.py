"""Tests who can use a cluster with its own CA: applications, strangers, and the clients of a restored copy."""

import json
import shutil
import subprocess

import grpc

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster, field
from tests.support.settings import program_path
from tests.support.site import ENVIRONMENT, keelctl


def test_an_application_reaches_only_its_prefix_and_a_stranger_nothing(site):
    a, = site.start("a")
    app = a.add_app("shop", "--prefix=shop/")
    keelctl("put", "shop/k", "v", **app)
    keelctl("put", "other/k", "v", fails="permission denied", **app)
    keelctl("token", "create", fails="permission denied", **app)
    keelctl("get", "shop/k", f"--endpoints={a.endpoint}", f"--cacert={a.folder}/ca.pem", fails="user name is empty")
    a.ctl("auth", "disable", fails="always needs logins")
    a.ctl("app", "add", "shop", "--prefix=other/", f"--dir={site.folder}/shop", fails="also has a permission for")
    assert a.add_app("shop", "--prefix=shop/,other/", "--read-only") == app
    keelctl("get", "other/k", **app)
    keelctl("put", "other/k", "v", fails="permission denied", **app)
    a.ctl("app", "add", "shop", "--prefix=shop/,other/", f"--dir={site.folder}/elsewhere", fails="--new-password")
    keelctl("get", "shop/k", **a.add_app("shop", "--prefix=shop/,other/", "--new-password"))
    keelctl("get", "shop/k", fails="authentication failed", **app)
    secrets = [site.folder / "shop/keel.env", a.folder / "root.pem", *a.folder.rglob("*.key")]
    assert [path.stat().st_mode & 0o077 for path in secrets] == [0] * 5
    again = "app", "add", "shop", "--prefix=less/", f"--dir={site.folder}/shop", "--new-password"
    a.ctl("user", "grant-role", "shop", "root")
    a.ctl(*again, fails="has the role root")
    a.ctl("user", "delete", "shop")
    a.ctl(*again, fails="also has a permission")
    a.ctl("user", "add", "shop:pw")
    a.ctl(*again, fails="also has a permission")
    a.ctl(*again, "--prefix=shop/,other/")


def test_an_old_and_a_new_password_overlap_until_the_old_one_is_dropped(site):
    a, = site.start("a")
    old = a.add_app("shop", "--prefix=shop/")
    a.ctl("app", "add", "shop", "--prefix=shop/", "--keep-old", fails="needs --new-password")
    new = a.add_app("shop", "--prefix=shop/", "--new-password", "--keep-old")
    assert new != old and a.add_app("shop", "--prefix=shop/") == new
    a.ctl("app", "add", "shop", "--prefix=shop/", f"--dir={site.folder}/shop", "--new-password", "--keep-old", fails="use --drop-old first")
    for app in (old, new):
        keelctl("put", "shop/k", "v", **app)
    assert a.add_app("shop", "--prefix=shop/", "--drop-old") == new
    keelctl("put", "shop/k", "v", **new)
    keelctl("put", "shop/k", "v", fails="authentication failed", **old)


def connect(host):
    return grpc.secure_channel(host.endpoint, grpc.ssl_channel_credentials((host.folder / "ca.pem").read_bytes()))


def log_in(channel, name, password):
    return channel.unary_unary("/etcdserverpb.Auth/Authenticate").future(field(1, name.encode()) + field(2, password.encode()))


def test_an_application_logs_in_while_strangers_guess(site):
    a, = site.start("a", "--", "--bcrypt-cost=13")
    a.ctl("user", "add", "ann:secret")
    password = a.add_app("shop", "--prefix=shop/")["KEELCTL_PASSWORD"]
    with connect(a) as channel:
        guesses = [log_in(channel, name, "guess") for name in ["ann"] * 10 + [f"user{number}" for number in range(50)]]
        for _ in range(20):
            assert log_in(channel, "shop", "guess").code() == grpc.StatusCode.INVALID_ARGUMENT
        assert log_in(channel, "shop", password).code() == grpc.StatusCode.OK
        assert not all(guess.done() for guess in guesses)


def test_an_application_that_may_only_read_can_store_nothing_but_reports(site):
    a, = site.start("a")
    app, key = a.add_app("shop", "--config=shop/"), "__keel/instances/shop/@"
    lease = "--lease=" + keelctl("lease", "grant", "600", **app).split()[1]
    for words in (["put", key, "v"], ["put", key, "v" * 8192, lease], ["add", key, "1"]):
        keelctl(*words, fails="may write only reports", **app)
    keelctl("put", key, "v", lease, **app)
    with grpc.secure_channel(a.endpoint, grpc.ssl_channel_credentials(*((a.folder / f"{name}.pem").read_bytes() for name in ("ca", "root", "root")))) as channel:
        for first in range(1, 10_000, 101):
            puts = (field(2, field(2, field(1, f"{key}{number}".encode()))) for number in range(first, first + 101))
            channel.unary_unary("/etcdserverpb.KV/Txn")(b"".join(puts))
    keelctl("put", key + "new", "v", lease, fails="10000 reports", **app)
    keelctl("put", key, "changed", lease, **app)
    other = a.add_app("mail", "--config=mail/")
    keelctl("put", "__keel/instances/mail/@", "v", "--lease=" + keelctl("lease", "grant", "600", **other).split()[1], **other)
    a.ctl("settings", "set", "quota-backend-bytes", "32MiB")
    keelctl("put", key + "new", "v", lease, fails="512 reports", **app)


def test_a_restore_needs_only_the_recovery_file_and_names_what_it_revives(site):
    archive, recovery = site.folder / "archive", site.folder / "later.key"
    archive.mkdir()
    a, = site.start("a")
    first_key = f"--recovery-key={site.recovery_key(a)}"
    a.ctl("settings", "set", "archive", archive, first_key)
    a.add_app("shop", "--prefix=shop/")
    wait_for("the archive has a base", lambda: list(archive.rglob("base-*")), 120)
    a.ctl("cluster", "new-recovery-key", recovery)
    revision = json.loads(a.ctl("put", "k", "v", "-w=json"))["header"]["revision"]
    a.add_app("shop", "--prefix=shop/", "--new-password")
    a.ctl("user", "add", "bob:secret")
    site.wait_until_archived(a, json.loads(a.ctl("put", "last", "archived", "-w=json"))["header"]["revision"])
    a.kill()
    keelctl("restore", archive, "--dry-run", first_key, fails="another key")
    said = subprocess.run([program_path("keelctl"), "restore", archive, f"--to={revision}", "--replace", f"--recovery-key={recovery}", *site["b"].place],
                          env=ENVIRONMENT, capture_output=True, text=True, check=False)
    assert said.returncode == 0 and 'the password of "shop" changed' in said.stderr and 'the user "bob" changed' in said.stderr, said.stderr
    assert "root" not in said.stderr and "does not show all" not in said.stderr


def test_neither_a_join_nor_a_restore_drops_the_encryption(site):
    key, backup, b = site.folder / "key", site.folder / "backup.keel", site["b"]
    key.write_text("1" * 64)
    flags = "--", f"--encryption-key-file={key}"
    a, = site.start("a", *flags)
    b.join(a.invite(), fails="--encryption-key-file=FILE")
    b.join(a.invite(), "--read-replica", "--", "--encryption-key-file=", fails="--encryption-key-file=FILE")
    b.join(a.invite(), *flags)
    a.ctl("snapshot", "save", backup, f"--key-file={key}")
    restore = backup, "--drill", f"--key-file={key}"
    site["c"].restore(*restore, fails="--drop-encryption")
    site["c"].restore(*restore, *flags)
    site["d"].join(site["c"].invite(), "--read-replica", fails="--drop-encryption")
    site["d"].join(site["c"].invite(), "--read-replica", "--drop-encryption")
    site["e"].join(site["c"].invite(), "--read-replica")


def test_the_data_of_another_cluster_moves_in_by_a_snapshot_or_live(site, keeld):
    with Cluster(keeld, nodes=1, extra=[STEADY_LEADER]) as source:
        wait_for("a put", lambda: source.members[0].put("shop/k", "v"))
        assert source.etcdctl("snapshot", "save", f"{site.folder}/etcd.db").returncode == 0
        site["a"].restore(site.folder / "etcd.db", "--replace")
        assert site["a"].ctl("get", "shop/k") == "shop/k\nv\n"
        b, = site.start("b")
        b.ctl("migrate", f"--from={source.members[0].client_url}", "--switch", f"--work-dir={site.folder}/work")
    keelctl("get", "shop/k", f"--endpoints={b.endpoint}", f"--cacert={b.folder}/ca.pem", fails="only clients with a certificate")
    b.ctl("snapshot", "save", site.folder / "no logins.keel")
    keelctl("snapshot", "verify", site.folder / "no logins.keel", fails="is encrypted")
    b.init()
    app = b.add_app("shop", "--prefix=shop/")
    c, = site.start("c")
    c.ctl("migrate", f"--from=https://{b.endpoint}", f"--from-cacert={b.folder}/ca.pem", f"--from-cert={b.folder}/root.pem",
          f"--from-key={b.folder}/root.pem", "--switch", f"--work-dir={site.folder}/work")
    assert keelctl("get", "shop/k", f"--endpoints={c.endpoint}", f"--cacert={c.folder}/ca.pem", **app) == "shop/k\nv\n"


def test_a_member_is_closed_before_its_logins_are_on(site):
    a, cas = site["a"], site.folder / "cas"
    keelctl("cert", f"--dir={cas}")
    shutil.copy(cas / "client.pem", cas / "vouchers.pem")
    shutil.copy(cas / "client.key", cas / "member.key")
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


def test_only_the_recovery_key_brings_the_ca_back(site):
    a, = site.start("a")
    app, invitation = a.add_app("shop", "--prefix=shop/"), a.invite()
    keelctl("put", "shop/k", "v", **app)
    backup, key = site.folder / "backup.keel", shutil.move(a.folder / "recovery.key", site.folder)
    a.ctl("snapshot", "save", backup, "--plain")
    stored = b"".join(path.read_bytes() for path in (a.folder / "data/wal").iterdir())
    assert b"shop/k" in stored and b"PRIVATE KEY" not in stored and invitation[-1][-32:].encode() not in stored
    drill, new = site["drill"], site["new"]
    a.restore(backup, "--drill", fails="a drill never touches")

    assert "The CA differs" in drill.restore(backup, "--drill")
    keelctl("get", "shop/k", f"--endpoints={drill.endpoint}", "--command-timeout=5s", fails="Error", **app)
    assert keelctl("get", "shop/k", f"--endpoints={drill.endpoint}", f"--cacert={drill.folder}/ca.pem", **app) == "shop/k\nv\n"
    assert "recovery key" not in drill.init() and not list(drill.folder.glob("recovery.key*"))

    other_key, right = site.folder / "other.key", ("--replace", f"--recovery-key={key}")
    drill.ctl("cluster", "new-recovery-key", other_key)
    new.restore(backup, *right, fails="takes writes")
    a.kill()
    new.restore(backup, "--replace", f"--recovery-key={other_key}", fails="not the recovery key")
    keelctl("restore", backup, "--dry-run", f"--recovery-key={other_key}", fails="not the recovery key")
    keelctl("restore", backup, "--dry-run", f"--recovery-key={key}")
    assert "its clients trust it" in new.restore(backup, *right)
    keelctl("put", "shop/later", "v", f"--endpoints={new.endpoint}", **app)
    new.restore(backup, *right, fails="takes writes")
    assert new.ctl("get", "shop/", "--prefix") == "shop/k\nv\nshop/later\nv\n"
    site["b"].join([new.endpoint, *invitation[1:]], fails="is wrong or was revoked")
    a.join(new.invite())
    assert keelctl("get", "shop/k", **app) == "shop/k\nv\n"
    for host in (a, new):
        host.kill()
        shutil.rmtree(host.folder / "data")
    new.restore(backup, "--replace", fails="has replaced that cluster before")


def test_a_drill_that_has_got_an_archive_is_no_longer_replaced_by_the_next_drill(site):
    a, = site.start("a")
    backup, archive, drill = site.folder / "backup.keel", site.folder / "archive", site["drill"]
    a.ctl("snapshot", "save", backup, "--plain")
    for _ in range(2):
        drill.restore(backup, "--drill")
    archive.mkdir()
    drill.ctl("settings", "set", "archive", archive, "--plain")
    wait_for("the archive has a base", lambda: list(archive.rglob("base-*")), 120)
    drill.restore(backup, "--drill", fails="a drill never touches")


def test_a_second_restore_of_a_backup_repeats_no_revision(site):
    def put(host):
        return json.loads(host.ctl("put", "k", "v", "-w=json"))["header"]["revision"]
    a, = site.start("a")
    backup, revisions = site.folder / "backup.keel", []
    for name in ("first", "second", "of-restored", "of-restored-again"):
        if name in ("first", "of-restored"):
            a.ctl("snapshot", "save", backup, "--plain")
        revisions += [put(a), put(a)]
        a.kill()
        a = site[name]
        a.restore(backup, "--replace")
    revisions.append(put(a))
    assert revisions == sorted(set(revisions))


def test_a_new_ca_ends_the_certificates_of_the_old_one(site):
    """These are the steps of docs/reference/security.md."""
    hosts = a, b = site.start("ab")
    replica = site["r"]
    replica.join(a.invite(), "--read-replica")
    old, new = shutil.copytree(a.folder / "ca", site.folder / "old"), site.folder / "new"
    stolen = shutil.copy(a.folder / "root.pem", old)
    keelctl("cert", f"--dir={new}", "--days=36500")
    earlier, backup, key = a.invite(), site.folder / "backup.keel", site.folder / "new.key"
    a.ctl("snapshot", "save", backup)
    a.ctl("cluster", "new-recovery-key", key)
    for ending, sources in ((".pem", (old, new)), (".key", (new,)), (".pem", (new,))):
        name = "ca" + ending
        for host in hosts + ([replica] if ending == ".pem" else []):
            (host.folder / "ca" / name).write_bytes(b"".join((source / name).read_bytes() for source in sources))
        wait_for("doctor notices the change", lambda: "ca-not-in-backups" in a.doctor())
        for host in hosts:
            assert "Move the recovery key" not in host.init(f"--recovery-key={key}")
        replica.init()
        if ending == ".key":
            site["thief"].join(a.invite(), fails="trusts several CAs")
    replica.kill()
    replica.init()
    b.kill()
    b.join(earlier)
    site["thief"].join([*earlier[:2], a.invite()[-1][:-32] + earlier[-1][-32:]], fails="is wrong or was revoked")
    assert "ca-not-in-backups" not in a.doctor()
    a.ctl("get", "k", f"--cert={stolen}", f"--key={stolen}", "--command-timeout=5s", fails="Error")
    a.kill()
    shutil.rmtree(a.folder / "data")
    old_key, = a.folder.glob("recovery.key*")
    a.restore(backup, "--replace", f"--recovery-key={old_key}", fails="another CA than the backup")
