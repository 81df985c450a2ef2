"""Tests that the user of keeld cannot lead root's restore to other files.

tests/system/deploy/disasters_test.py has the cases in which root works as the user `keel`."""

import contextlib
import fcntl
import os
import signal
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import program_path
from tests.support.site import ENVIRONMENT, keelctl


@pytest.fixture
def data(site):
    """The directory of a killed member, whose store has a log that the next reader turns into an SSTable."""
    a, = site.start("a")
    a.ctl("put", "k", "v")
    a.send(signal.SIGTERM)
    wait_for("it has stopped", lambda: not a.is_running())
    a.init()
    a.ctl("put", "k", "later")
    a.ctl("snapshot", "save", site.folder / "saved", "--plain")
    a.kill()
    return a.folder / "data"


@pytest.mark.usefixtures("root")
@pytest.mark.parametrize("entry", ["VERSION", "next"])
def test_root_refuses_the_member_of_another_user(data, entry):
    (data / "next").mkdir()
    os.chown(data / entry, 54321, 54321)
    keelctl("restore", "--replace", f"--data-dir={data}", "--name=a", "--initial-cluster=a=http://127.0.0.1:1",
            fails="belongs to the user 54321: run this command as that user")
    assert not list(data.glob("before-*"))


@contextlib.contextmanager
def paused_inspection(data, path):
    """Runs a dry run, and holds it with a lease when it opens the path."""
    handler = signal.signal(signal.SIGIO, lambda *_: None)
    with open(path, "rb") as file:
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        process = subprocess.Popen([program_path("keelctl"), "restore", "--dry-run", f"--data-dir={data}"],
                                   env={**ENVIRONMENT, "KEELCTL_ENDPOINTS": "127.0.0.1:1"})
        wait_for("keelctl opens the file", lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK, 120)
        yield
    process.wait()
    signal.signal(signal.SIGIO, handler)


def test_an_inspection_changes_nothing_through_files_that_become_links(site, data):
    elsewhere = site.folder / "elsewhere"
    elsewhere.mkdir()
    (elsewhere / "file").write_text("unchanged")
    store, = data.glob("kv/store-*")
    # The names of the store's next SSTables seem old beside this log, which LevelDB ignores.
    (store / "999999.x.log").touch()
    links = {store / f"{number:06}.ldb": elsewhere / "file" for number in range(1, 40)}
    links = {path: target for path, target in links.items() if not path.exists()}
    links[data / "kv/store-0.values"] = elsewhere
    for path in links:
        path.touch()
    with paused_inspection(data, store / "CURRENT"):
        for path, target in links.items():
            path.unlink()
            path.symlink_to(target)
    assert (elsewhere / "file").read_text() == "unchanged"


def test_the_lock_is_not_created_through_a_link(site, data):
    (data / "LOCK").unlink()
    (data / "LOCK").symlink_to(site.folder / "elsewhere")
    site["a"].restore("--replace", fails="LOCK")
    assert not (site.folder / "elsewhere").exists()
