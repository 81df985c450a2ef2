"""Tests that root restores into another user's directory with only the rights of that user.

tests/system/deploy/disasters_test.py does the same for the service, whose user is `keel`."""

import os
import pathlib
import shutil
import subprocess
import tempfile

import pytest

from tests.support.site import keelctl

OWNER = 54321
pytestmark = pytest.mark.usefixtures("root")


@pytest.fixture(params=[0o755, 0o700], ids=["open", "closed like the volumes of containers"])
def parent(request):
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        os.chmod(folder, request.param)
        yield pathlib.Path(folder)


@pytest.fixture
def data(site, parent):
    """The directory of a stopped member of OWNER. Only root can read its snapshot, `saved`."""
    a, = site.start("a")
    a.ctl("put", "k", "a large value " * 5000)
    a.ctl("snapshot", "save", site.folder / "saved", "--plain")
    (site.folder / "saved").chmod(0o600)
    a.kill()
    shutil.copytree(a.folder / "data", parent / "data")
    subprocess.run(["chown", "-R", f"{OWNER}:{OWNER}", parent / "data"], check=True)
    return parent / "data"


def restore(data, *words, **options):
    return keelctl("restore", *words, f"--data-dir={data}", "--name=a", "--initial-cluster=a=http://127.0.0.1:1", **options)


def owners_in(folder):
    return {(path.lstat().st_uid, path.lstat().st_gid) for path in folder.rglob("*")}


def test_all_new_files_belong_to_the_owner_although_only_root_can_read_the_backup(site, data):
    os.chown(data / "kv", 0, 0)
    restore(data, "--replace", fails=f"kv belongs to the user 0; root works there as the user {OWNER}, so run `chown -R")
    os.chown(data / "kv", OWNER, OWNER)
    assert "from the disk of this host" in restore(data, "--replace")
    assert owners_in(data) == {(OWNER, OWNER)}
    for command in (["restore", "--drill", "--initial-cluster=a=http://127.0.0.1:1"], ["snapshot", "restore"]):
        subprocess.run(["find", data, "-mindepth", "1", "-delete"], check=True)
        keelctl(*command, site.folder / "saved", f"--data-dir={data}", "--name=a")
        assert owners_in(data) == {(OWNER, OWNER)}


def test_a_link_does_not_lead_root_to_write_elsewhere(data):
    elsewhere = data.parent / "elsewhere"
    elsewhere.mkdir()
    elsewhere.chmod(0o775)  # The owner must not get root's group either.
    (data / "LOCK").unlink()
    (data / "LOCK").symlink_to(elsewhere / "lock")
    restore(data, "--replace", fails="LOCK")
    (data / "LOCK").unlink()

    # This looks like an exchange that was committed before a crash.
    (data / "next").mkdir()
    os.chown(data / "next", OWNER, OWNER)
    (data / "next/exchange").write_text("1\nvote")
    (data / "before-1").symlink_to(elsewhere)
    (data / "VERSION").unlink()
    own_groups = os.getgroups()
    os.setgroups([0])
    try:
        restore(data, "--replace", fails="before-1/vote: Permission denied")
    finally:
        os.setgroups(own_groups)
    assert not list(elsewhere.iterdir()) and elsewhere.stat().st_uid == 0
