"""Tests `keelctl restore` on clusters of `cluster init`: its choice, its refusals, and repeated or killed commands.

tests/system/deploy/disasters_test.py has the main disasters, with systemd and under load."""

import json
import re
import shutil
import signal
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import program_path
from tests.support.site import ENVIRONMENT, keelctl, wait_until_archived


def revision_of_put(host, key, value):
    return json.loads(host.ctl("put", key, value, "-w=json"))["header"]["revision"]


def value_of(host, key):
    return host.ctl("get", key, "--print-value-only", f"--endpoints={host.endpoint}").strip()


def set_aside(host):
    return sorted(str(path.relative_to(host.folder)).partition("-")[0] for path in host.folder.glob("**/before-*"))


def test_the_operator_must_say_what_the_restore_is(site):
    a, = site.start("a")
    a.ctl("snapshot", "save", site.folder / "saved")
    for words in ([], ["--drill", "--replace"]):
        site["b"].restore(site.folder / "saved", *words, fails="choose --replace")
    site["b"].restore("--drill", fails="a drill needs a backup")
    site["b"].restore("--replace", fails="there is nothing to restore")
    keelctl("restore", "--replace", f"--dir={site.folder}/typo", fails=f"there is no member in {site.folder}/typo yet")
    drill = keelctl("restore", site.folder / "saved", "--drill", "--dry-run", with_notes=True, KEELCTL_CONFIG=str(a.folder / "keelctl.conf"))
    assert "does not prove that you have the recovery key" in drill
    a.restore(site.folder / "saved", "--drill", fails="which a drill never touches")
    a.restore("--replace", fails="takes writes")
    assert "would be refused" in a.restore("--dry-run")
    assert a.log().count("event=starting") == 1 and not set_aside(a)


def test_the_host_with_the_newest_writes_is_named_and_the_other_one_joins_it(site):
    behind, ahead, *lost = site.start("abcd")
    behind.kill()
    old_revision = revision_of_put(ahead, "k", "newest")
    assert value_of(ahead, "k") == "newest"
    # If the member that is ahead still led, it would send its writes to the other one.
    for host in (*lost, ahead):
        host.kill()
    for host in (ahead, behind):
        host.start()
        wait_for("it runs", lambda host=host: host.log().count("event=started") == 2, 120)
    behind.restore("--replace", fails="the member b has the newest writes: run this command on its host, with --dir")
    wait_for("the refused member runs again", lambda: behind.log().count("event=started") == 3, 120)
    assert json.loads(behind.restore("--dry-run", "-w=json"))["best"] == "b"
    old_key = (ahead.folder / "ca/member.key").read_text()

    said = keelctl("restore", "--replace", f"--dir={ahead.folder}", with_notes=True)
    assert f"the old private keys are in {next(ahead.folder.glob('before-*'))};" in said
    assert "from the disk of this host" in said and "every write that the old cluster acknowledged" in said
    assert value_of(ahead, "k") == "newest" and revision_of_put(ahead, "k", "later") > old_revision + 10**9
    assert set_aside(ahead) == ["before", "data/before"] and next(ahead.folder.glob("before-*/ca/member.key")).read_text() == old_key
    ahead.restore("--replace", fails="takes writes")
    behind.restore("--replace", fails="takes writes")
    (behind.folder / "data/notes").write_text("mine")
    behind.join(ahead.invite(), fails="notes is not a file of the member")
    assert behind.is_running()
    (behind.folder / "data/notes").unlink()
    behind.join(ahead.invite())
    assert value_of(behind, "k") == "later" and set_aside(behind) == ["before", "data/before"]


def test_a_join_keeps_the_data_of_a_cluster_that_was_not_replaced(site):
    (a,), (b,) = site.start("a"), site.start("b")
    b.join(a.invite(), fails="has not replaced")
    assert b.is_running() and not set_aside(b)


def test_the_operators_own_files_are_neither_set_aside_nor_deleted(site):
    a, = site.start("a")
    data, snapshot = a.folder / "data", site.folder / "backups/nightly.keel"
    snapshot.parent.mkdir()
    revision = revision_of_put(a, "k", "v")
    a.ctl("snapshot", "save", snapshot)
    a.kill()
    a.restore("--replace", fails="TMPDIR names a directory", TMPDIR=str(site.folder / "missing"))
    (data / ".gitkeep").touch()
    shutil.copy(snapshot, data)
    a.restore("--replace", fails="nightly.keel is not a file of the member")
    a.restore("--replace", "--dry-run", fails="nightly.keel is not a file of the member")
    (data / "next").mkdir()
    (data / snapshot.name).rename(data / "next" / snapshot.name)
    a.restore("--replace", fails="next/nightly.keel is not a file of the member")
    (data / "next" / snapshot.name).unlink()
    (data / "next/tls").mkdir()
    a.restore("--replace", fails="next/tls is not a file of the member")
    (data / "next/tls").rmdir()
    (data / "wal").rename(site.folder / "wal")
    (data / "wal").symlink_to(site.folder / "wal")
    a.restore("--replace", fails="wal is a link or a mount point")
    (data / "wal").unlink()
    (site.folder / "wal").rename(data / "wal")
    certificates = [data / "tls/ca.key", data / "fixtures/key.pem"]
    for path in certificates:
        path.parent.mkdir()
        path.write_text("key")
    a.restore("--replace")
    assert all(path.exists() for path in certificates)
    a.kill()

    # This is what a killed restore leaves on a host whose join has failed.
    for path in data.iterdir():
        if path.name != "LOCK" and not path.name.startswith("before-"):
            subprocess.run(["rm", "-r", path], check=True)
    (data / "restoring").mkdir()
    (data / "backups").symlink_to(snapshot.parent)
    words = snapshot, "--replace", "--force", f"--to={revision}", f"--recovery-key={site.recovery_key(a)}"
    a.restore(*words, fails="backups is not a file of the member")
    (data / "backups").rename(data / "restoring/link")  # nothing is deleted through a link
    a.restore(*words)
    assert snapshot.exists() and value_of(a, "k") == "v" and "data/before" in set_aside(a)


def test_a_surviving_disk_is_shared_and_stays_usable(site):
    key = site.folder / "key"
    key.write_text("1" * 64)
    flags = "--", f"--encryption-key-file={key}"
    a, b, c = *site.start("a", *flags), site["b"], site["c"]
    for host in (b, c):
        host.join(a.invite(), *flags)
    large = "a card number " * 5000
    a.ctl("put", "in the store", large)
    a.send(signal.SIGTERM)
    wait_for("it has stopped", lambda: not a.is_running())
    a.init()
    a.ctl("put", "in the log", large)
    assert value_of(a, "in the log")
    for host in (a, b, c):
        host.kill()
    before = {path.relative_to(a.folder / "data"): path.read_bytes() for path in (a.folder / "data").rglob("*") if path.is_file()}
    assert "were raised" not in a.restore("--replace", "--skip-ids=0")
    assert value_of(a, "in the store") == value_of(a, "in the log") == large.strip()
    aside, = a.folder.glob("data/before-*")
    a.ctl("put", "after", large)
    a.kill()
    assert all((aside / path).read_bytes() == old for path, old in before.items() if path.name != "LOCK")
    assert {path.stat().st_ino for path in aside.rglob("*.values")} & {path.stat().st_ino for path in (a.folder / "data/kv").rglob("*.values")}
    shutil.rmtree(aside)
    a.init()
    assert value_of(a, "in the store") == value_of(a, "after") == large.strip()
    assert not any(b"a card number" in path.read_bytes() for path in a.folder.rglob("*") if path.is_file())


def test_an_archive_that_cannot_be_read_needs_force(site):
    a, b = site.start("ab")
    archive = site.start_archive(a)
    a.ctl("put", "k", "v")
    assert value_of(b, "k") == "v"
    for host in (a, b):
        host.kill()
    archive.rename(site.folder / "unmounted")
    archive.mkdir()
    b.restore("--replace", fails="cannot be read")
    b.restore("--replace", "--force")
    assert value_of(b, "k") == "v"


def test_an_older_snapshot_is_restored_only_on_request(site):
    a, = site.start("a")
    revision = revision_of_put(a, "k", "saved")
    a.ctl("snapshot", "save", site.folder / "saved")
    a.ctl("put", "k", "newer")
    a.kill()
    a.restore(site.folder / "saved", "--replace", fails=f"add --to={revision}")
    a.restore(site.folder / "saved", "--replace", f"--to={revision}")
    assert value_of(a, "k") == "saved"


def test_a_copy_of_the_disk_that_has_run_is_a_fork(site):
    a, = site.start("a")
    archive = site.start_archive(a)
    a.kill()
    shutil.copytree(a.folder / "data", site.folder / "copy")
    a.init()
    site.wait_until_archived(a, revision_of_put(a, "k", "original"))
    a.kill()
    shutil.rmtree(a.folder / "data")
    (site.folder / "copy").rename(a.folder / "data")
    archive.rename(site.folder / "unmounted")
    for _ in range(2):  # so that the copy has the higher term
        a.init()
        a.ctl("put", "k", "copy")
        a.kill()
    (site.folder / "unmounted").rename(archive)
    a.restore("--replace", "--force", fails="are a fork")
    a.restore("--dry-run", fails="are a fork")
    a.restore("--replace", "--timeline=disk")
    assert value_of(a, "k") == "copy"


def test_a_repeat_finishes_only_the_same_unfinished_restore(site):
    a, b = *site.start("a"), site["b"]
    backup = site.folder / "saved"
    for value in ("first", "second"):
        a.ctl("put", "k", value)
        a.ctl("snapshot", "save", backup)
        b.restore(backup, "--drill", f"--recovery-key={site.recovery_key(a)}")
        assert value_of(b, "k") == value, "a finished drill is made again"
    a.kill()
    real = backup, "--replace", f"--recovery-key={site.recovery_key(a)}"
    b.restore(*real, "--timeout=1us", fails="keeps trying")
    wait_for("it serves", lambda: "event=ready" in b.log().rpartition("event=starting")[2], 120)
    b.restore(*real, "--read-only", fails="takes writes")
    assert "keelctl cluster join" in b.restore(*real) and set_aside(b).count("data/before") == 2
    assert (b.folder / "ca.pem").read_text() == (a.folder / "ca.pem").read_text()
    b.restore(*real, fails="takes writes")


@pytest.mark.usefixtures("root")
def test_a_restore_that_is_killed_at_any_move_loses_nothing(site):
    a, b = site.start("ab")
    a.ctl("put", "k", "v")
    assert value_of(a, "k") == "v"
    for host in (a, b):
        host.kill()
    shutil.copytree(a.folder, site.folder / "unchanged")

    def restore_under_strace(*options):
        a.kill()
        shutil.rmtree(a.folder)
        shutil.copytree(site.folder / "unchanged", a.folder)
        words = ["strace", "-o", site.folder / "calls", "-e", "trace=/^rename", *options, program_path("keelctl"), "restore", "--replace", *a.place]
        return subprocess.run(words, env=ENVIRONMENT, capture_output=True, check=False).returncode

    assert restore_under_strace() == 0
    moves = [line for line in (site.folder / "calls").read_text().splitlines() if line.startswith("rename")]
    first = next(number for number, line in enumerate(moves, 1) if "exchange" in line)
    last = next(number for number, line in enumerate(moves, 1) if re.search(r'next/keeld.flags", [^"]*"[^"]*/a/keeld.flags', line))
    for number in (first + 1, *range(first, last + 1, 2)):
        assert restore_under_strace("-e", f"inject=/^rename:signal=KILL:when={number}") != 0
        a.restore("--replace")
        assert value_of(a, "k") == "v" and set_aside(a).count("data/before") == 1, moves[number - 1]


def test_of_two_hosts_that_restore_at_once_one_gives_way(site):
    a, b, *others = site.start("abc")
    assert value_of(a, "k") == value_of(b, "k") == ""
    for host in (a, b, *others):
        host.kill()
    b.restore("--replace", "--timeout=1us", fails="keeps trying")
    wait_for("it runs", b.is_running)
    b.kill()
    a.restore("--replace")
    b.restore("--replace", fails="only one host may restore")
    assert not b.is_running()
    b.join(a.invite())
    assert a.names() == ["a", "b"]


def test_a_running_survivor_with_flags_of_its_own_is_restored(site):
    key = site.folder / "data.key"
    key.write_text("1" * 64)
    flags = "--", f"--encryption-key-file={key}"
    a, b = *site.start("a", *flags), site["b"]
    b.join(a.invite(), *flags)
    a.ctl("put", "k", "v")
    b.kill()
    a.restore("--replace")
    assert value_of(a, "k") == "v"


def test_an_interrupted_restore_is_forgotten_once_the_cluster_has_grown(site):
    a, b = *site.start("a"), site["b"]
    a.kill()
    a.restore("--replace", "--timeout=1us", fails="keeps trying")
    wait_for("it serves", lambda: "event=ready" in a.log().rpartition("event=starting")[2], 120)
    b.join(a.invite())
    a.ctl("put", "k", "later")
    wait_for("it has noted the new member", lambda: b.endpoint in (a.folder / "data/endpoints").read_text(), 120)
    b.kill()
    assert "Restored" in a.restore("--replace") and value_of(a, "k") == "later"


def test_a_drill_is_not_taken_for_the_cluster(site):
    a, drill = *site.start("a"), site["drill"]
    a.ctl("snapshot", "save", site.folder / "saved", "--plain")
    drill.restore(site.folder / "saved", "--drill")
    own_id = json.loads(drill.ctl("put", "k", "drill", "-w=json"))["header"]["cluster_id"]
    drill.restore("--replace", fails="has only a drill")
    drill.kill()
    drill.restore("--replace", "--force", fails="has only a drill")
    drill.restore("--replace", f"--cluster-id={own_id:x}")
    assert value_of(drill, "k") == "drill"


@pytest.mark.parametrize("had_plain_archive, backup", [(False, "saved"), (True, "saved"), (True, "plain")])
def test_an_old_backup_does_not_take_back_the_archive_or_its_encryption(site, had_plain_archive, backup):
    a, = site.start("a")
    if had_plain_archive:
        (site.folder / "plain").mkdir()
        a.ctl("settings", "set", "archive", site.folder / "plain", "--plain")
        wait_for("the archive has a base", lambda: any((site.folder / "plain").rglob("base-*")), 120)
    revision = revision_of_put(a, "k", "saved")
    a.ctl("snapshot", "save", site.folder / "saved")
    if backup == "plain":
        wait_until_archived(a, site.folder / "plain", revision_of_put(a, "k", "a mistake"))
    archive = site.start_archive(a)
    a.kill()
    # With only the keys of a host, a restore refuses an archive that is not encrypted.
    key = [f"--recovery-key={site.recovery_key(a)}"] if backup == "plain" else []
    assert f"archives to {archive}" in a.restore(site.folder / backup, "--replace", f"--to={revision}", *key)
    site.wait_until_archived(a, revision_of_put(a, "k", "later"))
    keelctl("restore", archive, "--drill", "--dry-run", fails="encrypted")


@pytest.mark.parametrize("second", ["sibling", "child"])
def test_a_second_replacement_with_the_recovery_key_ends_both_earlier_clusters(site, second):
    """The host `stale` stays in the cluster that the last one must end."""
    stale, a = site.start("sa")
    key, first = f"--recovery-key={site.recovery_key(stale)}", site.folder / "first"
    revision = revision_of_put(a, "k", "v")
    a.ctl("snapshot", "save", first)
    for host in (a, stale):
        host.kill()
    a.restore("--replace", "--force", key)
    if second == "sibling":
        stale.join(a.invite())
        stale.kill()
    a.kill()
    a.restore(*([first, f"--to={revision}"] if second == "sibling" else []), "--replace", "--force", key)
    last_id = json.loads(a.ctl("get", "k", "-w=json"))["header"]["cluster_id"]
    stale.init(fails=f"the cluster {last_id:x} has taken over")
