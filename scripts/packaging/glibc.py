"""Lets the libraries of Debian 12 run on glibc 2.34, and checks that a file needs nothing newer.

libstdc++ and libcrypt each call one function of glibc 2.36. A small library of ours defines the two. The loader would
still refuse a file that names the version GLIBC_2.36, so that name is replaced by an older one."""

import os
import pathlib
import re
import sys

from scripts.packaging.common import run
from scripts.packaging.programs import tool_for

# The tarball leaves these packages to the system. glibc needs libgcc_s itself, so every system has both.
SYSTEM_PACKAGES = ("libc6", "libgcc-s1")
# These are their versions in RHEL 9 and Amazon Linux 2023.
VERSIONS_MAX = {"GLIBC": (2, 34), "GCC": (11, 0)}
BACKPORT_LIBRARY = "libkeel-arc4random.so"
BACKPORTED = {"arc4random@GLIBC_2.36", "arc4random_buf@GLIBC_2.36"}


def read_elf(option, path):
    return run("readelf", "--wide", option, path, env=os.environ | {"LC_ALL": "C"})


def is_too_new(version):
    """A version without a number, such as GLIBC_PRIVATE or GLIBC_ABI_DT_RELR, counts as too new."""
    family, _, number = version.partition("_")
    return family in VERSIONS_MAX and (not number[0].isdigit() or tuple(map(int, number.split("."))) > VERSIONS_MAX[family])


def find_new_symbols(path):
    symbols = re.findall(r" UND (\S+)@(\S+)", read_elf("--dyn-syms", path))
    return {f"{name}@{version}" for name, version in symbols if is_too_new(version)}


def read_needed_versions(path):
    """Yields the library, the name and the file offset of each version that the file needs (Elf64_Vernaux)."""
    header, *parts = read_elf("--version-info", path).partition("Version needs section")[2].split("File: ")
    for part in parts:
        start = int(re.search(r"Offset: (\w+)", header)[1], 16)
        for offset, name in re.findall(r"(\w+): +Name: (\S+)", part):
            yield part.split()[0], name, start + int(offset, 16)


def build_backport(architecture, directory):
    library = directory / BACKPORT_LIBRARY
    run(tool_for(architecture, "gcc"), "-O2", "-shared", "-fPIC", "-s", "-Wl,-z,relro,-z,now", "-o", library,
        pathlib.Path(__file__).with_name("arc4random.c"))
    return library


def use_backport(path):
    """Changes a file only if the backport has all its new symbols, so that `check_versions` finds any other."""
    symbols = find_new_symbols(path)
    if not symbols or symbols - BACKPORTED:
        return
    offsets = {name: offset for library, name, offset in read_needed_versions(path) if library == "libc.so.6"}
    new, old = offsets["GLIBC_2.36"], next(offset for name, offset in offsets.items() if not is_too_new(name))
    data = bytearray(path.read_bytes())
    for field in (0, 8):  # vna_hash and vna_name
        data[new + field:new + field + 4] = data[old + field:old + field + 4]
    path.write_bytes(data)


def check_versions(paths):
    problems = []
    for path in paths:
        if versions := {name for _, name, _ in read_needed_versions(path) if is_too_new(name)}:
            problems.append(f"  {path.name} needs {', '.join(sorted(find_new_symbols(path) or versions))}\n")
    if problems:
        sys.exit(f"the tarball would not run on glibc 2.34:\n{''.join(problems)}"
                 "Avoid these symbols, or backport them in scripts/packaging/glibc.py.")
