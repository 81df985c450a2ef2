"""Builds the commit at which the newest formats were frozen, so that tests can run it beside this tree."""

import subprocess

from tests.support.fetch import fetch
from tests.support.settings import ROOT
from tests.system.clients.drivers import ENVIRONMENT, VARIANTS, Driver, Language
from tests.system.formats.samples import FOLDER

SAMPLES = max((path.parent for path in FOLDER.glob("*/commit")), key=lambda path: [int(part) for part in path.name.split(".")])
COMMIT = (SAMPLES / "commit").read_text().strip()
# The commit builds itself, with its own script and the packages that it needs.
BUILD = 'mkdir "$0" && git -C "$1" archive "$2" | tar --extract --directory "$0" && "$0/run" build keeld keelctl client_driver'


class EarlierVersion:
    def __init__(self):
        has_commit = subprocess.run(["git", "-C", ROOT, "cat-file", "-e", COMMIT], check=False).returncode == 0
        assert has_commit, f"this clone lacks the commit {COMMIT}: fetch the whole history with git fetch --unshallow"
        self.root = fetch(f"keel-{COMMIT[:12]}", lambda folder: ["bash", "-o", "pipefail", "-c", BUILD, str(folder), str(ROOT), COMMIT])

    def program(self, name):
        return str(self.root / "build/bin" / name)

    def start_drivers(self, stack):
        """Returns a running driver for the library of each language."""
        drivers = []
        for name in VARIANTS:
            language = Language(name)
            language.root, language.folder = self.root, self.root / "build/clients" / name
            driver = Driver(language, name, [self.program("client_driver")], ENVIRONMENT) if name == "cpp" else language.build().start()
            drivers.append(stack.enter_context(driver))
        return drivers
