#!/usr/bin/env python3
"""Unpacks Debian's arm64 packages, and all that they depend on, into a directory for the cross compiler.

Usage: sysroot.py DIRECTORY PACKAGE...

apt works with lists of its own here, so this needs no root and changes no installed package."""

import os
import pathlib
import shutil
import sys
import tempfile

from common import run


def download_packages(scratch, names):
    for name in ("lists", "archives"):
        (scratch / name / "partial").mkdir(parents=True)
    # With an empty status file, apt plans an installation on an empty system.
    options = {"APT::Architecture": "arm64", "APT::Architectures": "arm64", "Dir::State::status": "/dev/null",
               "Dir::State::lists": scratch / "lists", "Dir::Cache": scratch, "Debug::NoLocking": "true"}
    apt = ["apt-get", *(f"--option={name}={value}" for name, value in options.items())]
    run(*apt, "update")
    run(*apt, "install", "--yes", "--download-only", "--no-install-recommends", *names)
    return sorted(scratch.glob("archives/*.deb"))


def make_links_relative(root):
    """An absolute link would lead to this machine's own library."""
    for link in list(root.rglob("*")):
        if link.is_symlink() and (target := link.readlink()).is_absolute():
            link.unlink()
            link.symlink_to(os.path.relpath(root / target.relative_to("/"), link.parent))


def main(root, names):
    # This file is written last, so a directory that has it is complete.
    listed = root / "packages.txt"
    if listed.exists() and listed.read_text().split() == names:
        return
    print(f"+ apt-get download of the libraries for arm64 (unpacked into {root}, not installed)", flush=True)
    shutil.rmtree(root, ignore_errors=True)
    root.mkdir(parents=True)
    with tempfile.TemporaryDirectory(prefix="keel_sysroot_") as scratch:
        for deb in download_packages(pathlib.Path(scratch), names):
            run("dpkg-deb", "--extract", deb, root)
    make_links_relative(root)
    listed.write_text("\n".join(names) + "\n")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(pathlib.Path(sys.argv[1]), sys.argv[2:])
