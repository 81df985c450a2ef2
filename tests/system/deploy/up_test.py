"""Runs ./run up and ./run down as a new user would, on free ports and in a temporary directory."""

import os
import pathlib
import socket
import subprocess

import pytest

from tests.support.ports import free_ports
from tests.support.settings import ROOT, program_path

PATIENCE_S = 90


class RunScript:
    def __init__(self, keeld, keelctl, directory):
        self.directory = directory
        self.port = free_ports(10)[0]
        self.environment = {**os.environ, "KEEL_CLUSTER_DIRECTORY": directory,
                            "KEEL_CLUSTER_PORT": str(self.port), "KEEL_CLUSTER_PROGRAM": keeld,
                            "KEEL_CLUSTER_KEELCTL": keelctl}

    def run(self, *arguments, environment=None):
        return subprocess.run([ROOT / "run", *arguments], env=environment or self.environment, text=True,
                              capture_output=True, timeout=PATIENCE_S)

    def works(self, *arguments, environment=None):
        done = self.run(*arguments, environment=environment)
        assert done.returncode == 0, f"./run {' '.join(arguments)} succeeds, not: {done.stdout}{done.stderr}"
        return done.stdout

    def refuses(self, words, *arguments, environment=None):
        done = self.run(*arguments, environment=environment)
        assert done.returncode != 0 and words in done.stderr, f"the error contains {words!r}, not: {done.stderr}"

    def pids(self):
        return sorted(path.read_text() for path in pathlib.Path(self.directory).glob("n*/pid"))


@pytest.fixture
def script(keeld, tmp_path):
    own = RunScript(keeld, program_path("keelctl"), tmp_path / "cluster")
    yield own
    own.run("down", "--wipe")


def test_up_and_down_can_be_repeated(script):
    said = script.works("up")
    assert "n3" in said, "./run up starts three members by default"
    assert "ETCDCTL_" not in said, "./run up prints no ETCDCTL_ variables, because etcdctl rejects some of them"
    began = script.pids()
    assert len(began) == 3, "three processes are running"
    script.works("up")
    assert script.pids() == began, "a second ./run up does not restart the members"
    script.refuses("there is a cluster of 3 here", "up", "--nodes", "5")
    assert "n3 is down" in script.works("down"), "./run down stops the members"
    assert "Nothing" in script.works("down"), "a second ./run down finds no member"
    script.works("down", "--wipe")
    assert not os.path.exists(script.directory), "./run down --wipe deletes the directory"


def test_a_cluster_needs_free_ports_and_keeps_its_ports_and_size(script):
    with socket.socket() as taken:
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        taken.bind(("127.0.0.1", script.port + 2))
        taken.listen()
        script.refuses(f"port {script.port + 2} is taken", "up")
        assert script.pids() == [], "no member was started"
    assert "n5" in script.works("up", "--nodes=5"), "./run up --nodes=5 starts five members"
    script.works("down")
    moved = {**script.environment, "KEEL_CLUSTER_PORT": str(script.port + 1)}
    script.refuses("./run down --wipe", "up", environment=moved)
    assert script.pids() == [], "no member was started on other ports"
    del moved["KEEL_CLUSTER_PORT"]
    assert f":{script.port} " in script.works("up", environment=moved), "the cluster keeps its ports"
    script.works("down")
    assert "n5" in script.works("up"), "the cluster keeps its size"
    assert len(script.pids()) == 5, "five processes are running"
    script.works("down", "--wipe")


def test_a_cluster_keeps_its_scheme(script):
    script.refuses("between 1 and 5", "up", "--nodes", "6")
    script.works("up", "--nodes", "1")
    assert len(script.pids()) == 1, "one process is running"
    script.refuses("a cluster without TLS", "up", "--tls")
    script.works("down", "--wipe")
    said = script.works("up", "--nodes", "3", "--tls")
    assert "https://127.0.0.1" in said and "leader" in said, "./run up --tls starts members with https:// URLs"
    script.works("down")
    assert "https://" in script.works("up"), "the cluster keeps TLS"
