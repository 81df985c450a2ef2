"""Runs Node scripts that drive Debian's Chromium with Playwright."""

import fcntl
import pathlib
import shutil
import subprocess


def browser_command(build_directory, script, *modules):
    """Installs Playwright below the build directory, copies the script and its modules beside it, and
    returns the command that runs the script with Chromium's path as its first argument."""
    folder = pathlib.Path(build_directory).resolve() / "playwright"
    folder.mkdir(exist_ok=True)
    with open(folder / "lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several suites may run at once
        for path in (pathlib.Path(__file__).with_name("package.json"), script, *modules):
            copy = folder / path.name
            if not copy.exists() or copy.read_bytes() != path.read_bytes():
                shutil.copy(path, copy)
        subprocess.run(["npm", "install", "--no-package-lock", "--no-audit", "--no-fund", "--ignore-scripts"],
                       cwd=folder, check=True, timeout=600, stdout=subprocess.DEVNULL)
    return ["node", folder / script.name, shutil.which("chromium-headless-shell")]
