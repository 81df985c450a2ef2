"""Tests a cluster with the official Go client.

Without --client the suite builds Debian's release from Debian's packages, without Go modules.
`./run conformance --current` passes a client that newest.py has built from the same sources with
other import paths."""

import os
import pathlib
import shutil
import subprocess

from tests.system.conformance.newest import GO_SOURCES, HERE
from tests.system.conformance.program_suite import ProgramSuite

# Compiling the client takes longer than the test, so it is not optimised. Go's own library is compiled already.
QUICK_BUILD = ("-gcflags=all=-N -l -dwarf=false", "-gcflags=std=", "-ldflags=-s -w")


class GoSuite(ProgramSuite):
    name = "go"

    def prepare(self, build_dir):
        folder = build_dir / self.name
        folder.mkdir(parents=True, exist_ok=True)
        for name in GO_SOURCES:
            shutil.copy(HERE / "go" / name, folder / name)
        environment = dict(os.environ, GO111MODULE="off", GOPATH="/usr/share/gocode", GOFLAGS="", GOTOOLCHAIN="local",
                           GOGC="400")
        environment.setdefault("GOCACHE", str(folder / "cache"))
        subprocess.run(["/usr/bin/go", "build", *QUICK_BUILD, "-o", "suite", *GO_SOURCES], cwd=folder, env=environment,
                       check=True)
        return pathlib.Path(folder / "suite")

    def command(self, client, cluster):
        return [str(client), *[m.client_url for m in cluster.members]]


if __name__ == "__main__":
    GoSuite().main()
