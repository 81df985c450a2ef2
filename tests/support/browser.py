"""Runs Node scripts with their packages. Most of them drive Debian's Chromium with Playwright."""

import fcntl
import pathlib
import shutil
import subprocess

from tests.support.settings import BUILD


def is_copy(copy, original):
    return copy.exists() and copy.read_bytes() == original.read_bytes()


def node_command(folder, manifest, script, *modules):
    """Installs the packages of a package.json in `folder`, copies the script and its modules beside them, and returns
    the command that runs the script."""
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / "lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several tests may run at once
        for path in (manifest, script, *modules):
            if not is_copy(folder / path.name, path):
                shutil.copy(path, folder)
        installed = folder / "node_modules/.installed.json"
        if not is_copy(installed, manifest):
            subprocess.run(["npm", "install", "--no-package-lock", "--no-audit", "--no-fund", "--ignore-scripts"],
                           cwd=folder, check=True, timeout=600, stdout=subprocess.DEVNULL)
            shutil.copy(manifest, installed)
    return ["node", folder / script.name]


def browser_command(script, *modules):
    """Returns the command that runs a script with Playwright, and with Chromium's path as its first argument."""
    manifest = pathlib.Path(__file__).with_name("package.json")
    return [*node_command(BUILD / "playwright", manifest, script, *modules), shutil.which("chromium-headless-shell")]
