"""Drives the tour of `keelctl demo`, and checks that the demo leaves nothing behind, however it ends."""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT
from tests.system.formats.samples import FOLDER
from tests.system.keelctl.calls import KEELCTL
from tests.system.keelctl.terminal import Terminal


class Place:
    """A temporary directory for the demo. The user's settings name another cluster, which the demo must ignore."""

    def __init__(self, keeld, directory):
        self.keeld = pathlib.Path(keeld).resolve()
        self.directory = pathlib.Path(directory)
        self.temp = self.directory / "tmp"
        self.temp.mkdir()
        self.variables = [f"TMPDIR={self.temp}", "KEELCTL_ENDPOINTS=127.0.0.1:1", "ETCD_NAME=other", "KEEL_CERT_FILE=/none"]

    def client_command(self, program, *arguments):
        return ["env", *self.variables, program, *arguments]

    def members(self):
        found = []
        for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
            with contextlib.suppress(OSError):
                if f"--data-dir={self.temp}".encode() in path.read_bytes():
                    found.append(int(path.parent.name))
        return found

    def is_clean(self):
        return not self.members() and not list(self.temp.iterdir())


@pytest.fixture
def place(keeld, tmp_path):
    return Place(keeld, tmp_path)


def test_the_tour_has_five_steps_and_ends_at_a_prompt(place):
    with Terminal(place, "demo") as terminal:
        for step in (1, 2, 3):
            terminal.type(b"\n", after=f"[Enter] step {step} of 5")
        terminal.type(b"", after="[Enter] step 4 of 5")
        assert len(place.members()) == 2, "members after the kill"
        with urllib.request.urlopen(re.search(r"Console +(\S+)", terminal.shown)[1], timeout=30) as page:
            assert "text/html" in page.headers["Content-Type"]
        for step in (4, 5):
            terminal.type(b"\n", after=f"[Enter] step {step} of 5")
        # Ctrl-C clears the line, and must not reach the members.
        terminal.type(b"\x03", after="keel> ")
        terminal.type(b"get shop/prices/teapot\n", after="keel> ", times=2)
        terminal.type(b"exit\n", after="keel> ", times=3)
        assert terminal.end() == 0, terminal.shown
    for part in ("The watch prints:\nPUT\nshop/orders/00000000000000000003", "has taken over", "    - 0.24\n    + 24.00\n",
                 "Restored 2 keys", "Start n1 with its usual flags", "shop/prices/teapot\n24.00\n"):
        assert part in terminal.shown
    assert re.search(r"^3 .*tea.*paid", terminal.shown.split("Step 2")[0], re.MULTILINE), terminal.shown
    assert re.search(r"^3 .*tea.*shipped", terminal.shown.split("starts all three")[1], re.MULTILINE), terminal.shown
    assert "Error" not in terminal.shown, terminal.shown
    assert place.is_clean(), "nothing is left"


def test_a_user_can_leave_the_tour_and_the_sandbox_may_be_in_the_path(place):
    program = shutil.copy(KEELCTL, place.directory)
    def demo(path):
        return subprocess.run(place.client_command(f"PATH={path}", program, "demo"), input="\ne\ntable get shop/orders 3\n",
                              env=ENVIRONMENT, text=True, capture_output=True, timeout=200, check=False)
    missing = demo("/none")
    assert (missing.returncode, missing.stdout) == (1, "")
    assert "install the package keel-sandbox" in missing.stderr
    found = demo(f"/none:{place.keeld.parent}")
    assert found.returncode == 0, found.stderr
    assert "paid" in found.stdout.split("The cluster is yours")[1]
    assert "Step 2" not in found.stdout and place.is_clean(), found.stdout


def test_a_restore_that_fails_ends_the_tour(place):
    with subprocess.Popen(place.client_command(KEELCTL, "demo"), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=ENVIRONMENT, text=True) as demo:
        print("\n" * 3, file=demo.stdin, flush=True)
        assert any("Restored 2 keys" in line for line in demo.stdout), "the tour reaches its fourth step"
        # The restore does not choose between the demo's archive and that of another cluster.
        subprocess.run(["tar", "--extract", f"--file={FOLDER}/0.1.0/plain.tar.gz", f"--directory={next(place.temp.glob('*/archive'))}",
                        "--strip-components=2", "plain/archive"], check=True)
        output = demo.communicate("\n", timeout=200)[0]
        assert "several clusters" in output and "the restore failed" in output, output
        assert demo.returncode == 1


def test_every_signal_ends_the_members_and_deletes_their_data(place):
    for number, options in ((signal.SIGINT, []), (signal.SIGTERM, ["--no-tour"]), (signal.SIGHUP, []), (signal.SIGKILL, [])):
        with subprocess.Popen(place.client_command(KEELCTL, "demo", *options), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              env=ENVIRONMENT, text=True, start_new_session=True) as demo:
            assert "Three members are running" in demo.stdout.readline()
            assert len(place.members()) == 3
            os.killpg(demo.pid, number)
            assert demo.wait(60) == (0 if number in (signal.SIGINT, signal.SIGTERM) else -number)
        wait_for(f"nothing is left after {number.name}", place.is_clean)
