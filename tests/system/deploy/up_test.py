"""Runs ./run up and ./run down as a new user would, on free ports and in a temporary directory.

Usage: up_test.py PATH/TO/keeld PATH/TO/keelctl"""

import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile

from tests.support.ports import free_ports
from tests.support.settings import ROOT

PATIENCE_S = 90


class Door:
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


def try_all(door):
    said = door.works("up")
    assert "n3" in said, "./run up starts three members by default"
    assert "ETCDCTL_" not in said, "./run up prints no ETCDCTL_ variables, because etcdctl rejects some of them"
    began = door.pids()
    assert len(began) == 3, "three processes are running"
    door.works("up")
    assert door.pids() == began, "a second ./run up does not restart the members"
    door.refuses("there is a cluster of 3 here", "up", "--nodes", "5")
    assert "n3 is down" in door.works("down"), "./run down stops the members"
    assert "Nothing" in door.works("down"), "a second ./run down finds no member"
    door.works("down", "--wipe")
    assert not os.path.exists(door.directory), "./run down --wipe deletes the directory"
    with socket.socket() as taken:
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        taken.bind(("127.0.0.1", door.port + 2))
        taken.listen()
        door.refuses(f"port {door.port + 2} is taken", "up")
        assert door.pids() == [], "no member was started"
    assert "n5" in door.works("up", "--nodes=5"), "./run up --nodes=5 starts five members"
    door.works("down")
    moved = {**door.environment, "KEEL_CLUSTER_PORT": str(door.port + 1)}
    door.refuses("./run down --wipe", "up", environment=moved)
    assert door.pids() == [], "no member was started on other ports"
    del moved["KEEL_CLUSTER_PORT"]
    assert f":{door.port} " in door.works("up", environment=moved), "the cluster keeps its ports"
    door.works("down")
    assert "n5" in door.works("up"), "the cluster keeps its size"
    assert len(door.pids()) == 5, "five processes are running"
    door.works("down", "--wipe")
    door.refuses("between 1 and 5", "up", "--nodes", "6")
    door.works("up", "--nodes", "1")
    assert len(door.pids()) == 1, "one process is running"
    door.refuses("a cluster without TLS", "up", "--tls")
    door.works("down", "--wipe")
    said = door.works("up", "--nodes", "3", "--tls")
    assert "https://127.0.0.1" in said and "leader" in said, "./run up --tls starts members with https:// URLs"
    door.works("down")
    assert "https://" in door.works("up"), "the cluster keeps TLS"


def main():
    parent = tempfile.mkdtemp(prefix="keel_up_")
    door = Door(sys.argv[1], sys.argv[2], os.path.join(parent, "cluster"))
    try:
        try_all(door)
    except (AssertionError, subprocess.SubprocessError) as error:
        sys.exit(f"FAILED  {error}")
    finally:
        door.run("down", "--wipe")
        shutil.rmtree(parent, ignore_errors=True)
    print("ok      ./run up and ./run down")


if __name__ == "__main__":
    main()
