"""Checks which folders may include which. Each folder belongs to a layer.

A file may include only files of its own folder and of lower layers. docs/design/architecture.md shows the layers.
"""

import functools
import re

from tests.lint.source import Complaint

# The layer of each folder. Folders of the same layer must not include each other.
LAYERS = {
    "base": 0,
    "api": 0,
    "raft": 1,
    "wal": 1,
    "kv": 1,
    "net": 1,
    "schema": 1,
    "releases": 1,
    "backup": 2,
    "server/auth": 2,
    "server/node": 2,
    "server/observe": 2,
    "encryption": 3,
    "server/backup/archiver": 3,
    "server/peer": 3,
    "server/api": 3,
    "server/admin": 3,
    "server/console": 3,
    "server/backup/restore": 4,
    "server": 5,
}

# Folders outside the layers, each with the complete list of folders that it may include.
VISITORS = {
    "client": {"base", "api", "net", "releases"},
    "tools": {"base", "api", "net", "schema", "releases", "client", "wal", "kv", "backup", "encryption", "tools/flags",
              "tools/backup", "server/backup/restore", "server/auth", "server/console"},
    "tools/flags": {"base"},
    # A restore creates the data directory of a member with the node's own code, and translates etcd's requests.
    "tools/backup": {"base", "api", "net", "client", "raft", "wal", "kv", "backup", "encryption", "server/node", "server/api",
                      "server/backup/restore"},
    "jepsen": {"base", "api", "net", "client", "wal", "kv", "tools/flags"},
    "examples": {"base", "api", "net", "client", "raft", "examples"},
    # Tests may include everything, but no other folder may include tests.
    "tests": set(LAYERS) | {"client", "tools", "tools/flags", "tools/backup", "jepsen", "examples", "tests"},
}

# Headers that would give the core a clock, a thread, randomness or a library. The core's outputs
# must depend only on its inputs. A name that ends in a slash stands for everything in that folder.
BANNED_IN_CORE = (
    "thread", "mutex", "shared_mutex", "condition_variable", "atomic", "future", "semaphore",
    "latch", "barrier", "stop_token", "coroutine", "pthread.h",
    "random", "chrono", "ctime", "time.h",
    "iostream", "fstream", "filesystem", "unistd.h", "fcntl.h", "sys/",
    "boost/", "asio/", "asio.hpp", "glog/", "gflags/", "google/protobuf/", "leveldb/", "nghttp2/",
    "openssl/",
)
# Functions that the core must not call for the same reason.
BANNED_CALLS_IN_CORE = re.compile(
    r"\b(?:std::(?:rand|srand|time|clock|getenv)|clock_gettime|gettimeofday|random_device)\b")

# Only code from server/ up may use logging and flags. Lower layers report by Status and by CHECK.
BANNED_BELOW_SERVER = ("glog/", "gflags/")
BELOW_SERVER = ("base", "api", "raft", "wal", "kv", "net", "schema", "releases", "backup", "encryption", "client")

INCLUDE = re.compile(r'\s*#\s*include\s*([<"])([^>"]+)[>"]')


@functools.cache
def folder_of(path):
    """Returns the innermost folder from the tables above that contains `path`, or None."""
    if path.startswith("keel/"):
        return "client"  # a public header of the SDK
    known = set(LAYERS) | set(VISITORS)
    parts = path.split("/")[:-1]
    for length in range(len(parts), 0, -1):
        folder = "/".join(parts[:length])
        if folder in known:
            return folder
    return None


def may_see(folder, target):
    if folder == target:
        return True
    if folder in VISITORS:
        return target in VISITORS[folder]
    return target in LAYERS and LAYERS[target] < LAYERS[folder]


def includes_of(source):
    """Yields (line number, bracket, name) for every include."""
    # `code_lines` contain no string literals, so the name is read from the raw line.
    for number, (code, raw) in enumerate(zip(source.code_lines, source.lines), start=1):
        if "#" in code and (match := INCLUDE.match(raw)):
            yield number, match.group(1), match.group(2)


def is_banned(name, banned):
    return any(name == entry or (entry.endswith("/") and name.startswith(entry))
               for entry in banned)


def check_arrows(source):
    folder = folder_of(source.path)
    if folder is None:
        yield Complaint(source.path, 1, "this folder has no layer: add it in tests/lint/layers.py")
        return
    for number, bracket, name in includes_of(source):
        target = folder_of(name)
        if bracket == "<" and not name.startswith("keel/"):
            if target is not None and target != "tests":
                yield Complaint(source.path, number, f"<{name}> is a file of this tree: include it in quotes")
            continue
        if target is None:
            yield Complaint(source.path, number,
                            f'"{name}" is not a path from the root of the tree: write "folder/file.h"')
        elif not may_see(folder, target):
            yield Complaint(
                source.path, number,
                f'{folder}/ must not include {target}/ ("{name}"): move shared code to a lower layer, '
                f"or pass it in from a higher one")


def check_libraries(source):
    folder = folder_of(source.path)
    if folder not in BELOW_SERVER:
        return
    for number, _, name in includes_of(source):
        if is_banned(name, BANNED_BELOW_SERVER):
            yield Complaint(source.path, number,
                            f"<{name}> is allowed only from server/ up: report by Status, or by KEEL_CHECK for a bug")


def check_core(source, sources):
    """Checks that neither the core nor a header that it includes uses clocks, threads, randomness or libraries."""
    if folder_of(source.path) != "raft":
        return
    for number, line in enumerate(source.code_lines, start=1):
        if match := BANNED_CALLS_IN_CORE.search(line):
            yield Complaint(source.path, number,
                            f"{match.group(0)} is not allowed in the core: pass the time or random value in as an input")
    for number, _, name in includes_of(source):
        for chain in banned_chains(name, sources, {source.path}):
            yield Complaint(
                source.path, number,
                f"the core includes <{chain[-1]}>{by_way_of(chain[:-1])}: it must not use a clock, thread, "
                f"randomness or library; take the value as an input, or return a request as an output")


def by_way_of(headers):
    return " by way of " + " -> ".join(headers) if headers else ""


def banned_chains(name, sources, seen):
    """Yields the chains of includes from `name` to a header that the core must not use."""
    if is_banned(name, BANNED_IN_CORE) or name.endswith((".pb.h", ".pb.cc")):
        yield [name]
    elif name in sources and name not in seen:
        seen.add(name)
        for _, _, deeper in includes_of(sources[name]):
            for chain in banned_chains(deeper, sources, seen):
                yield [name, *chain]
