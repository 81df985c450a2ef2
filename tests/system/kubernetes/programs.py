"""Fetches the programs of Kubernetes and of a container runtime into build/tools. It installs none of them."""

import os
import shutil
import subprocess

from tests.support.fetch import fetch

# kubeadm changes the flags of its static pod between releases, and deploy/kubernetes follows this one.
RELEASE = "1.34"
CONDA_PACKAGES = (*(f"kubernetes-{part}={RELEASE}" for part in ("server", "node", "client")), "kubernetes-helm=4", "coredns")
DEBIAN_PACKAGES = "busybox-static containerd containernetworking-plugins runc"


def fetch_kubernetes(folder):
    assert shutil.which("micromamba"), f"micromamba is missing: install it, so that it can fetch {', '.join(CONDA_PACKAGES)}"
    return ["micromamba", "create", "--quiet", "--yes", f"--prefix={folder}", "--channel=conda-forge", *CONDA_PACKAGES]


def fetch_runtime(folder):
    return ["sh", "-ec", f'mkdir "$0"; cd "$0"; apt-get -o APT::Sandbox::User="$(id -un)" download {DEBIAN_PACKAGES}; '
            'for deb in *.deb; do dpkg-deb --extract "$deb" .; rm "$deb"; done', str(folder)]


def search_path():
    """Returns a value for PATH in which the fetched programs come first."""
    runtime = fetch("container-runtime", fetch_runtime)
    folders = [fetch(f"kubernetes-{RELEASE}", fetch_kubernetes) / "bin",
               *(runtime / name for name in ("bin", "usr/bin", "usr/sbin", "usr/lib/cni")), "/usr/sbin", "/usr/bin"]
    return os.pathsep.join(map(str, folders))


def find(name):
    return shutil.which(name, path=search_path())


def run(*command, stdin=None, timeout_s=300, **options):
    """Runs a command and returns its output. Raises an AssertionError with its messages if it fails."""
    words = [str(word) for word in command]
    done = subprocess.run(words, input=stdin or "", capture_output=True, text=True, timeout=timeout_s, check=False,
                          **options)
    if done.returncode != 0:
        raise AssertionError(f"{' '.join(words)} exited with {done.returncode}: {done.stderr[-2000:]}{done.stdout[-2000:]}")
    return done.stdout
