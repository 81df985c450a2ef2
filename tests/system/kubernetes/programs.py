"""Finds the programs of Kubernetes, and fetches them with micromamba if they are missing."""

import shutil
import subprocess
import sys

from tests.support.settings import ROOT

FETCHED = ROOT / "build" / "tools" / "kubernetes"
# kubeadm changes the flags of its static pod between releases, and deploy/kubernetes follows this one.
PACKAGES = ("kubernetes-server=1.34", "kubernetes-client=1.34", "kubernetes-helm=4")


def find(name):
    """Returns the path of a program in PACKAGES."""
    if path := shutil.which(name) or shutil.which(name, path=FETCHED / "bin"):
        return path
    if shutil.which("micromamba"):
        subprocess.run(["micromamba", "create", "--quiet", "--yes", "--prefix", FETCHED, "--channel", "conda-forge",
                        *PACKAGES], stdin=subprocess.DEVNULL, stdout=sys.stderr, check=False)
    return shutil.which(name, path=FETCHED / "bin") or sys.exit(
        f"{name} is missing: put it on the PATH, or install micromamba, which fetches {', '.join(PACKAGES)}")


def fetch_all():
    """A suite must call this before it enters its own network, which reaches no registry."""
    for name in "kube-apiserver", "kube-controller-manager", "kubeadm", "kubectl", "helm":
        find(name)


def run(*command, stdin=None, timeout_s=300, **options):
    """Runs a command and returns its output. Raises an AssertionError with its messages if it fails."""
    words = [str(word) for word in command]
    done = subprocess.run(words, input=stdin or "", capture_output=True, text=True, timeout=timeout_s, check=False,
                          **options)
    if done.returncode != 0:
        raise AssertionError(f"{' '.join(words)} exited with {done.returncode}: {done.stderr[-2000:]}{done.stdout[-2000:]}")
    return done.stdout
