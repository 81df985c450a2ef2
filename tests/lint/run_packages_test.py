"""Checks that `./run` asks for the Boost package that the machine's release of Debian offers."""

import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from tests.support.settings import ROOT

RUN = ROOT / "run"


class Packages(unittest.TestCase):
    def test_the_boost_package_is_one_that_apt_offers(self):
        for offered in ("libboost1.81-dev", "libboost1.83-dev"):
            with tempfile.TemporaryDirectory() as folder:
                for name, script in {"dpkg-query": "false", "apt-cache": f'test "$2" != {offered} || echo "$2"'}.items():
                    program = pathlib.Path(folder, name)
                    program.write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
                    program.chmod(0o755)
                done = subprocess.run([RUN, "build", "--no-install"], env={"PATH": f"{folder}:{os.environ['PATH']}"},
                                      capture_output=True, text=True, check=False)
            self.assertEqual(set(re.findall(r"libboost\S*", done.stderr)), {offered})


if __name__ == "__main__":
    unittest.main()
