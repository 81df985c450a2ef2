"""Checks that each source file compiles without the help of other files, so that it includes all that it uses.

    python3 -m tests.lint.compile_alone COMPILE_COMMANDS [--jobs N]

Large headers of libraries are compiled once. A file gets only those that it includes anyway.
"""

import argparse
import collections
import concurrent.futures
import functools
import json
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

from tests.support.settings import ROOT

PROTOBUF = "google/protobuf/message.h"
LARGE_HEADERS = {"gtest/gtest.h", "gmock/gmock.h", "boost/asio/any_io_executor.hpp", PROTOBUF,
                 "functional", "memory", "sstream", "string", "vector", "map"}
INCLUDE = re.compile(r'^#include ["<](.*?)[">]', re.MULTILINE)


def find(name):
    return ROOT / "client/cpp/include" / name if name.startswith("keel/") else ROOT / name


@functools.cache
def large_headers_of(path):
    found = set()
    for name in INCLUDE.findall(path.read_text(encoding="utf-8")) if path.is_file() else ():
        found |= {PROTOBUF} if name.endswith(".pb.h") else {name} & LARGE_HEADERS | large_headers_of(find(name))
    return frozenset(found)


def precompile(headers, path):
    """Returns the compiler's options for using the result."""
    path.write_text("".join(f"#include <{name}>\n" for name in sorted(headers)), encoding="utf-8")
    subprocess.run(["clang++", "-std=c++20", "-O2", "-D_GLIBCXX_ASSERTIONS", "-D_FORTIFY_SOURCE=2", "-fstack-protector-strong",
                    "-fpch-instantiate-templates", "-x", "c++-header", path, "-o", f"{path}.pch"], check=True)
    return ["-include-pch", f"{path}.pch"]


def check(entry, options):
    """Returns whether the file fails. A failure counts only without compiled headers, which some options rule out."""
    command = [*shlex.split(re.sub(r" -o \S+", " ", entry["command"])), "-fsyntax-only", *options]
    result = subprocess.run(command, cwd=entry["directory"], capture_output=True, text=True, check=False)
    if result.returncode and options:
        return check(entry, [])
    if result.returncode:
        print(f"{entry['file']} does not compile alone:\n{result.stderr}", flush=True)
    return result.returncode != 0


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("compile_commands")
    parser.add_argument("--jobs", type=int, default=1)
    arguments = parser.parse_args()
    generated = pathlib.Path(arguments.compile_commands).resolve().parent
    with open(arguments.compile_commands, encoding="utf-8") as file:
        entries = {entry["file"]: entry for entry in json.load(file) if generated not in pathlib.Path(entry["file"]).parents}
    groups = collections.defaultdict(list)
    for path, entry in entries.items():
        groups[large_headers_of(pathlib.Path(path))].append(entry)
    with tempfile.TemporaryDirectory() as directory, concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        checks = []
        for number, (headers, group) in enumerate(groups.items()):
            options = precompile(headers, pathlib.Path(directory, f"{number}.h")) if len(group) > 3 else []
            checks += [pool.submit(check, entry, options) for entry in group]
        failed = sum(each.result() for each in checks)
    print(f"includes: files={len(entries)} failed={failed}")
    return 1 if failed or not entries else 0


if __name__ == "__main__":
    sys.exit(main())
