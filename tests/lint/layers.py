"""Checks which folders may include which. docs/design/architecture.md shows the layers."""

import functools
import re

from tests.lint.source import Complaint

# The top folders, lowest first, each with all the others that it may include.
TOP_FOLDERS = {
    "base": "",
    "api": "base",
    "raft": "base",
    "wal": "base",
    "kv": "base",
    "net": "base api",
    "client": "base api net",
    "server": "base api net raft wal kv",
    "tools": "base api net raft wal kv client server",
    "examples": "base api net client",
    "jepsen": "base api net wal kv client tools",
    "tests": "base api net raft wal kv client server tools examples jepsen",
}
# The layers within server/, lowest first. A folder may include only the layers before its own.
SERVER_LAYERS = ("node auth console", "log", "metrics peer", "storage", "backup", "api", "config etcd_import", "process")
SERVER_LAYER_OF = {f"server/{name}": number for number, names in enumerate(SERVER_LAYERS) for name in names.split()}
SERVER_LAYER_OF["server"] = len(SERVER_LAYERS)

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
BELOW_SERVER = ("base", "api", "raft", "wal", "kv", "net", "client")

INCLUDE = re.compile(r'\s*#\s*include\s*([<"])([^>"]+)[>"]')


@functools.cache
def folder_of(path):
    """Returns the folder from the tables above that contains `path`, or None."""
    top, *rest = path.split("/")
    if top == "keel":
        return "client"  # a public header of the SDK
    folder = f"server/{rest[0]}" if top == "server" and len(rest) > 1 else top
    return folder if folder in TOP_FOLDERS or folder in SERVER_LAYER_OF else None


def may_see(folder, target):
    if folder == target:
        return True
    if folder in SERVER_LAYER_OF and target in SERVER_LAYER_OF:
        return SERVER_LAYER_OF[target] < SERVER_LAYER_OF[folder]
    return target.partition("/")[0] in TOP_FOLDERS[folder.partition("/")[0]].split()


def includes_of(source):
    """Yields (line number, bracket, name) for every include."""
    # `code_lines` contain no string literals, so the name is read from the raw line.
    for number, (code, raw) in enumerate(zip(source.code_lines, source.lines), start=1):
        if "#" in code and (match := INCLUDE.match(raw)):
            yield number, match.group(1), match.group(2)


def is_banned(name, banned):
    return any(name == entry or (entry.endswith("/") and name.startswith(entry))
               for entry in banned)


# These folders are projects of their own, which are built outside the tree.
OWN_PROJECTS = ("examples/starter/", "tests/system/sdk/consumer/", "tests/system/sdk/drogon/")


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
        if folder == "kv" and name.startswith("api/errors/"):
            continue  # The store shares its errors with the API, but knows none of its messages.
        if target is None and not str(source.path).startswith(OWN_PROJECTS):
            yield Complaint(source.path, number,
                            f'"{name}" is not a path from the root of the tree: write "folder/file.h"')
        elif target is not None and not may_see(folder, target):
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
