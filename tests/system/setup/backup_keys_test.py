"""Tests that the recovery key is all that the operator of a cluster of `keelctl cluster init` keeps."""

import json
import shutil

from tests.support.adaptive_timeout import wait_for
from tests.support.site import keelctl, wait_until_archived

SECRET = "card-4111111111111111"


def new_archive(site, name="archive"):
    (site.folder / name).mkdir()
    return site.folder / name


def put_and_await(host, archive, key):
    """Only the host's own keys read the archive here."""
    wait_until_archived(host, archive, json.loads(host.ctl("put", key, SECRET, "-w=json"))["header"]["revision"])


def lead(host):
    member = next(line.split(",")[0] for line in host.ctl("member", "list").splitlines() if f", {host.name}, " in line)
    host.ctl("move-leader", member)


def test_the_archive_needs_the_recovery_key_from_outside_or_the_choice_of_plain_backups(site):
    archive, plain, wrong = new_archive(site), new_archive(site, "plain"), site.folder / "wrong.key"
    wrong.write_text("1" * 64)
    for flag in (f"--archive={archive}", f"--archive-key-file={wrong}"):
        site["a"].init("--", flag, fails="need only its recovery key")
    a, = site.start("a")
    switch_on = "settings", "set", "archive", archive
    a.ctl(*switch_on, fails="--recovery-key FILE")
    (site.folder / "link").symlink_to(a.folder / "recovery.key")
    for path in (a.folder / "recovery.key", site.folder / "link"):
        a.ctl(*switch_on, f"--recovery-key={path}", fails="lost or stolen with this host")
    a.ctl(*switch_on, f"--recovery-key={shutil.copy(a.folder / 'recovery.key', site.folder)}", fails="its host still has")
    key = f"--recovery-key={site.recovery_key(a)}"
    for words in (switch_on, ("cluster", "init", *a.place), ("snapshot", "save", site.folder / "no.keel")):
        a.ctl(*words, f"--recovery-key={wrong}", fails="not the cluster's recovery key")
    a.ctl(*switch_on, key)
    put_and_await(a, archive, "order")
    assert "\n  encrypted" in keelctl("archive", "status", archive, key)
    keelctl("archive", "verify", archive, fails="--recovery-key")
    a.ctl(*switch_on, "--plain", fails="cannot have both kinds")

    snapshot = site.folder / "snapshot.keel"
    a.ctl("snapshot", "save", snapshot)
    keelctl("snapshot", "verify", snapshot, fails="is encrypted")
    assert "encrypted" in keelctl("snapshot", "verify", snapshot, key)
    root = f"--endpoints={a.endpoint}", f"--cacert={a.folder}/ca.pem", f"--cert={a.folder}/root.pem", f"--key={a.folder}/root.pem"
    keelctl("snapshot", "save", site.folder / "remote.keel", *root, fails="their key is not here")
    keelctl("snapshot", "save", site.folder / "remote.keel", *root, key)
    a.ctl("snapshot", "verify", site.folder / "remote.keel")

    a.ctl("settings", "set", "archive", plain, "--plain")
    put_and_await(a, plain, "later")
    assert "not encrypted" in keelctl("archive", "status", plain)
    a.ctl("snapshot", "save", site.folder / "plain.keel")
    keelctl("snapshot", "verify", site.folder / "plain.keel")
    a.ctl("settings", "reset", "archive")
    a.ctl(*switch_on, fails="--recovery-key FILE")


def test_a_stolen_host_opens_no_backup_from_after_its_lock_out(site):
    archive = new_archive(site)
    a, b, c = site.start("abc")
    key = f"--recovery-key={site.recovery_key(a)}"
    a.ctl("settings", "set", "archive", archive, key)
    thief = site["thief"]
    thief.join(a.invite())
    put_and_await(thief, archive, "before")
    thief.ctl("cluster", "lock-out", "thief", key, fails="the host of another member")
    c.kill()
    old_objects = set(archive.rglob("*"))
    lead(a)
    assert "The backups have a new key" in a.ctl("cluster", "lock-out", "thief", key)
    put_and_await(a, archive, "after")
    a.ctl("snapshot", "save", site.folder / "after.keel")

    # The thief's member asks its former peers, and then its whole disk is tried.
    thief.kill()
    thief.init(fails="keeld has stopped")
    thief.ctl("archive", "verify", archive, fails="another key")
    base = wait_for("a base has the new key", lambda: set(archive.rglob("base-*")) - old_objects, 120).pop()
    for backup in (base, site.folder / "after.keel"):
        thief.ctl("snapshot", "verify", backup, fails="another key")

    # A member that was down gets the key, and continues the archive.
    c.init()
    lead(c)
    a.kill()
    put_and_await(c, archive, "last")
    b.ctl("archive", "verify", archive)
    keelctl("archive", "verify", archive, key)
    assert "gap" not in keelctl("archive", "status", archive, key)
    assert len([folder for folder in archive.iterdir() if not folder.name.startswith(".")]) == 1


def test_a_lost_recovery_key_is_replaced_and_the_new_one_opens_the_whole_archive(site):
    archive, new = new_archive(site), site.folder / "new.key"
    a, = site.start("a")
    old = f"--recovery-key={site.recovery_key(a)}"
    a.ctl("settings", "set", "archive", archive, old)
    put_and_await(a, archive, "before")
    a.ctl("cluster", "new-recovery-key", a.folder / "new.key", fails="lost or stolen with this host")
    a.ctl("cluster", "new-recovery-key", new)
    a.ctl("cluster", "new-recovery-key", new, fails="It is the cluster's recovery key now")
    a.kill()
    keelctl("archive", "verify", archive, old, fails="another key")
    keelctl("archive", "verify", archive, f"--recovery-key={new}")
    b = site["b"]
    b.restore(archive, "--replace", f"--recovery-key={new}")
    assert SECRET in b.ctl("get", "before") and not (b.folder / "recovery.key").exists()
    put_and_await(b, archive, "after")
    assert "\n  encrypted" in keelctl("archive", "status", archive, f"--recovery-key={new}")
    a.ctl("archive", "status", archive, fails="another key")


def test_a_member_without_the_key_archives_nothing_until_it_gets_a_new_one(site):
    archive, master_key = new_archive(site), site.folder / "master.key"
    master_key.write_text("1" * 64)
    a, = site.start("a", "--", f"--encryption-key-file={master_key}")
    key = f"--recovery-key={site.recovery_key(a)}"
    a.ctl("settings", "set", "archive", archive, key)
    put_and_await(a, archive, "before")
    a.kill()
    shutil.rmtree(a.folder / "data/kv")
    a.init()
    assert SECRET in a.ctl("get", "before"), "the keys lie outside the store"
    a.kill()
    (a.folder / "data/backup-keys").write_text("damaged")
    objects = set(archive.rglob("*"))
    a.init()
    a.ctl("put", "meanwhile", SECRET)
    wait_for("the member says why", lambda: "lacks the current key of the backups" in a.log(), 120)
    assert "lacks the backup encryption key" in a.doctor() and set(archive.rglob("*")) == objects
    a.init(key)
    wait_for("the archive goes on", lambda: any(path.name.startswith("base-") for path in set(archive.rglob("*")) - objects), 120)
    assert "gap" not in keelctl("archive", "status", archive, key)
    keelctl("archive", "verify", archive, key)
