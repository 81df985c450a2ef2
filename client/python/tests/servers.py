"""Starts the servers of the tests. KEEL_BIN names the folder of keeld."""

import os
import pathlib
import subprocess
import sys
import unittest

import keel

LIBRARY = pathlib.Path(__file__).resolve().parents[1]
ROOT = LIBRARY.parents[1]
KEELD = pathlib.Path(os.environ.get("KEEL_BIN", ROOT / "build/bin"), "keeld")
sys.path.append(str(ROOT / "tests/support"))

from adaptive_timeout import wait_for  # noqa: E402
from cluster import Cluster  # noqa: E402
from tls_cluster import Authority  # noqa: E402

__all__ = ["KEELD", "LIBRARY", "Authority", "Cluster", "ServerTest", "wait_for"]


class ServerTest(unittest.TestCase):
    """The tests of a class share one member. Each has a new client, and starts without keys."""

    @classmethod
    def setUpClass(cls):
        cluster = Cluster(KEELD, 1)
        cls.member = cluster.__enter__().members[0]
        cls.addClassCleanup(cluster.close)

    def setUp(self):
        self.client = keel.Client(self.member.endpoint)
        self.addCleanup(self.client.close)
        self.client.delete(keel.Range())

    @property
    def environment(self):
        kept = {k: v for k, v in os.environ.items() if not k.startswith(("KEELCTL_", "ETCDCTL_"))}
        return {**kept, "KEELCTL_ENDPOINTS": self.member.endpoint}

    def run_python(self, *arguments):
        """Returns the output of a program, which must succeed and log nothing."""
        done = subprocess.run(
            [sys.executable, *arguments],
            env=self.environment,
            text=True,
            capture_output=True,
            timeout=300,
        )
        self.assertEqual((done.returncode, done.stderr), (0, ""), done.stdout)
        return done.stdout
