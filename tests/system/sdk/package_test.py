"""Installs libkeel as a user does, and runs the C++ programs of the SDK's page, the quick start and the recipes.

A project with its own copy of etcd's messages gets the SDK by FetchContent, and links it into a shared library. The test installs
that SDK below the build directory, and builds the programs of the page with pkg-config and with find_package(Keel). Each program runs against a real member, and must print what the page shows. Most of the time
goes into compiling the headers, so the programs that include <keel/keel.h> become one, which is compiled only once.
"""

import os
import re
import shutil
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT
from tests.support.pages import join_blocks
from tests.support.settings import BUILD, ROOT

# The recipes come first, because they need an empty store.
PAGES = ("docs/guides/recipes.md", "docs/tutorial/quick_start.md", "docs/reference/sdk.md", "docs/guides/live_config.md", "docs/guides/services.md")
INCLUDE = re.compile(r"^#include .*\n", re.MULTILINE)
MORE_INCLUDES = ("coroutines", "recipes", "config", "services")
ENDPOINT = '"127.0.0.1:2379"'

CONSUMER = """cmake_minimum_required(VERSION 3.25)
project(consumer LANGUAGES CXX)
find_package(Keel 0.1 REQUIRED)
add_executable(together together.o)
set_target_properties(together PROPERTIES LINKER_LANGUAGE CXX)
target_link_libraries(together PRIVATE Keel::keel)
add_executable(archive archive.cc)
target_link_libraries(archive PRIVATE Keel::archive)
"""

FETCHER = """cmake_minimum_required(VERSION 3.25)
project(fetcher LANGUAGES CXX)
add_compile_options(-Wall -Wextra -Werror)
include(FetchContent)
FetchContent_Declare(keel SOURCE_DIR ${KEEL})
FetchContent_MakeAvailable(keel)
find_package(Protobuf REQUIRED)
protobuf_generate_cpp(sources headers etcd.proto)
add_library(plugin SHARED plugin.cc ${sources})
target_include_directories(plugin SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(plugin PRIVATE Keel::keel protobuf::libprotobuf)
target_link_options(plugin PRIVATE LINKER:--no-undefined)
add_executable(host host.cc)
target_link_libraries(host PRIVATE plugin)
"""
FETCHER_FILES = {
    "CMakeLists.txt": FETCHER,
    "etcd.proto": 'syntax = "proto3";\npackage etcdserverpb;\nmessage PutRequest { bytes key = 1; }\n',
    "host.cc": "bool Put();\nint main() { return Put() ? 0 : 1; }\n",
    "plugin.cc": """#include <keel/kv.h>
#include "etcd.pb.h"
bool Put() {
  etcdserverpb::PutRequest own;
  own.set_key("plugin");
  keel::client::Client client;
  return keel::client::Kv(&client).Put(own.key(), own.DebugString()).ok();
}
"""}


def run(*command, **options):
    result = subprocess.run(
        [str(each) for each in command], capture_output=True, text=True, check=False, timeout=1800, **options
    )
    assert result.returncode == 0, f"{command}:\n{(result.stdout + result.stderr)[-4000:]}"
    return result.stdout


def write_if_changed(path, text):
    if not path.exists() or path.read_text(encoding="utf-8") != text:
        path.write_text(text, encoding="utf-8")


def check_headers(folder):
    """A program's own headers must not be able to replace those of the SDK, unless they are in a folder keel/."""
    assert [path.name for path in folder.iterdir()] == ["keel"]
    for header in folder.rglob("*.h"):
        for name in re.findall(r'^#include ["<](.*?)[">]', header.read_text(encoding="utf-8"), re.MULTILINE):
            is_ours = name.startswith("keel/") or (ROOT / name).exists() or name.endswith(".pb.h") and not name.startswith("google/")
            assert not is_ours or (folder / name).exists(), f"{header} includes {name}, which is not installed"


def join_programs(programs):
    """Returns one program that has each of these in a namespace, and runs the one that its argument names."""
    includes = {"".join(INCLUDE.findall(text)) for name, text in programs.items() if name not in MORE_INCLUDES}
    assert len(includes) == 1, f"the programs have different includes; build the odd one alone: {includes}"
    parts, calls = [includes.pop(), *INCLUDE.findall("".join(programs[name] for name in MORE_INCLUDES))], []
    for name, text in programs.items():
        # Only the real main may end without a return.
        body = INCLUDE.sub("", text).rstrip().removesuffix("}")
        parts.append(f"namespace page_{name} {{\n{body}  return 0;\n}}\n}}\n")
        calls.append(f'  if (std::string_view(argv[1]) == "{name}") return page_{name}::main();\n')
    return "".join([*parts, "int main(int, char** argv) {\n", *calls, "  return 2;\n}\n"])


def fetch_and_install(folder, prefix, launcher):
    """Returns the program that uses the SDK through a shared library."""
    folder.mkdir(exist_ok=True)
    for name, text in FETCHER_FILES.items():
        write_if_changed(folder / name, text)
    run("cmake", "-G", "Ninja", "-S", folder, "-B", folder / "out", f"-DKEEL={ROOT}", f"-DCMAKE_CXX_COMPILER_LAUNCHER={launcher}")
    run("cmake", "--build", folder / "out", "--parallel", 2)
    run("cmake", "--install", folder / "out", "--component", "sdk", "--prefix", prefix)
    # If a program shared a symbol of Boost with the library, another version of Boost could crash it.
    symbols = run("nm", "--defined-only", "--extern-only", "--demangle", prefix / "lib" / "libkeel.a")
    names = set(re.findall(r"\w*boost::", symbols))
    assert names == {"libkeel_boost::"}
    return folder / "out" / "host"


def build(build_dir, programs):
    """Builds the programs, and returns the command of each by its name."""
    package = build_dir / "sdk_package"
    prefix, source, out = package / "prefix", package / "source", package / "out"
    shutil.rmtree(prefix, ignore_errors=True)
    source.mkdir(parents=True, exist_ok=True)
    launcher = "ccache" if shutil.which("ccache") else ""
    host = fetch_and_install(package / "fetcher", prefix, launcher)
    run("cmake", "--install", build_dir, "--component", "archive", "--prefix", prefix)
    assert all(ENDPOINT in text or "Client client;" in text for text in programs.values())
    together = {name: text for name, text in programs.items() if name != "archive"}
    for name, text in {"together": join_programs(together), "archive": programs["archive"]}.items():
        text = "#include <cstdlib>\n" + text.replace(ENDPOINT, 'std::getenv("KEELCTL_ENDPOINTS")')
        write_if_changed(source / f"{name}.cc", text)
    write_if_changed(source / "CMakeLists.txt", CONSUMER)
    check_headers(prefix / "include")
    found = {**os.environ, "PKG_CONFIG_PATH": str(prefix / "lib" / "pkgconfig")}
    cflags, libs = (run("pkg-config", option, "keel", env=found).split() for option in ("--cflags", "--libs"))
    run(*([launcher] if launcher else []), "g++", "-std=c++20", "-c", source / "together.cc", "-o", source / "together.o", *cflags)
    run("g++", source / "together.o", "-o", package / "together", *libs)
    run("cmake", "-G", "Ninja", "-S", source, "-B", out, f"-DCMAKE_PREFIX_PATH={prefix}",
        f"-DCMAKE_CXX_COMPILER_LAUNCHER={launcher}")
    run("cmake", "--build", out)
    # The example "coroutines" runs from the program that was linked with pkg-config, and the others from that of CMake.
    commands = {name: [(package if name == "coroutines" else out) / "together", name] for name in together}
    return {name: commands.get(name, [out / name]) for name in programs} | {"host": [host]}


@pytest.mark.timeout(2400)
@pytest.mark.cluster(nodes=1, starts=False)
def test_the_examples_build_with_the_installed_sdk_and_print_what_their_pages_show(cluster):
    programs, outputs = join_blocks(PAGES, "cpp"), join_blocks(PAGES, "text")
    assert programs and programs.keys() == outputs.keys()
    commands = build(BUILD, programs)
    (cluster.directory / "archive").mkdir()
    cluster.start(archive=cluster.directory / "archive")
    wait_for("the first base", lambda: list(cluster.directory.glob("archive/*/*/base-*")))
    environment = {**ENVIRONMENT, "KEELCTL_ENDPOINTS": cluster.members[0].endpoint}
    for name, command in commands.items():
        assert run(*command, env=environment, cwd=cluster.directory) == outputs.get(name, ""), f"the output of {name}"
