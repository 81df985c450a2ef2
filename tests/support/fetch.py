"""Installs tools from package registries below build/tools."""

import fcntl
import shutil
import subprocess
import sys

from tests.support.settings import TOOLS


def fetch(name, make_command):
    """Returns the folder of a tool, and installs it first if it is missing. Several processes may call this at once."""
    folder = TOOLS / name
    TOOLS.mkdir(parents=True, exist_ok=True)
    with open(TOOLS / f"{name}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists():
            shutil.rmtree(folder, ignore_errors=True)
            command = make_command(folder)
            if subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode != 0:
                raise RuntimeError(f"{name} could not be fetched: check that this works: {' '.join(command)}")
            (folder / "complete").touch()
    return folder


def fetch_from_pypi(name, *arguments):
    return fetch(name, lambda folder: [
        sys.executable, "-m", "pip", "install", "--quiet", "--no-warn-conflicts", f"--target={folder}", *arguments])
