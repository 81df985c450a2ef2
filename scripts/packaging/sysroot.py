"""Unpacks Debian's arm64 packages, and all that they depend on, into a directory for the cross compiler.

Usage: python3 -m scripts.packaging.sysroot DIRECTORY PACKAGE..."""

import os
import pathlib
import shutil
import sys

from scripts.packaging.common import run
from scripts.packaging.programs import download_packages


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
    for deb in download_packages("arm64", names):
        run("dpkg-deb", "--extract", deb.path, root)
    make_links_relative(root)
    listed.write_text("\n".join(names) + "\n")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(pathlib.Path(sys.argv[1]), sys.argv[2:])
