#!/usr/bin/python3
"""Installs libkeel as a user does, and runs the programs of docs/sdk.md with it.

    tests/client/package_suite.py --server build/bin/keeld --build-dir build

The suite installs the component `sdk` below the build directory, and builds every program of the page with
find_package(Keel), one of them also with pkg-config. Each program runs against three members, and must print
what the page shows. Most of the time goes into compiling; later runs take the programs from the compiler cache.
"""

import argparse
import os
import pathlib
import re
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests" / "support"))

from cluster import Cluster

PAGE = ROOT / "docs" / "sdk.md"
BLOCK = re.compile(r"^```(cpp|text) (\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
ENDPOINT = '"127.0.0.1:2379"'

CONSUMER = """cmake_minimum_required(VERSION 3.25)
project(consumer LANGUAGES CXX)
find_package(Keel 0.1 REQUIRED)
foreach(program {programs})
  add_executable(${{program}} ${{program}}.cc)
  target_link_libraries(${{program}} PRIVATE Keel::keel)
endforeach()
target_link_libraries(archive PRIVATE Keel::archive)
# The header takes most of the time. The build with pkg-config shows that it also works uncompiled.
target_precompile_headers(first PRIVATE <keel/keel.h>)
foreach(program {programs})
  if(NOT program MATCHES "^(first|archive)$")
    target_precompile_headers(${{program}} REUSE_FROM first)
  endif()
endforeach()
"""


def run(*command, **options):
    result = subprocess.run(
        [str(each) for each in command], capture_output=True, text=True, check=False, timeout=600, **options
    )
    if result.returncode != 0:
        raise SystemExit(f"{command}: {result.returncode}\n{(result.stdout + result.stderr)[-4000:]}")
    return result.stdout


def page_blocks():
    """Returns the programs of the page and their expected outputs, by name."""
    programs, outputs = {}, {}
    for kind, name, text in BLOCK.findall(PAGE.read_text(encoding="utf-8")):
        (programs if kind == "cpp" else outputs)[name] = text
    assert programs and programs.keys() == outputs.keys()
    return programs, outputs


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


def build(build_dir, programs):
    """Builds all programs with CMake, and the first one also with pkg-config.

    Returns the folder of the former and the path of the latter."""
    package = build_dir / "sdk_package"
    prefix, source, out = package / "prefix", package / "source", package / "out"
    shutil.rmtree(prefix, ignore_errors=True)
    source.mkdir(parents=True, exist_ok=True)
    for component in ("sdk", "archive"):
        run("cmake", "--install", build_dir, "--component", component, "--prefix", prefix)
    for name, text in programs.items():
        assert ENDPOINT in text
        text = "#include <cstdlib>\n" + text.replace(ENDPOINT, 'std::getenv("KEEL_TEST_ENDPOINT")')
        write_if_changed(source / f"{name}.cc", text)
    write_if_changed(source / "CMakeLists.txt", CONSUMER.format(programs=" ".join(programs)))
    check_headers(prefix / "include")
    launcher = "ccache" if shutil.which("ccache") else ""
    run("cmake", "-G", "Ninja", "-S", source, "-B", out, f"-DCMAKE_PREFIX_PATH={prefix}",
        f"-DCMAKE_CXX_COMPILER_LAUNCHER={launcher}")
    run("cmake", "--build", out)
    found = {**os.environ, "PKG_CONFIG_PATH": str(prefix / "lib" / "pkgconfig")}
    flags = run("pkg-config", "--cflags", "--libs", "keel", env=found).split()
    with_pkg_config = out / "first_by_pkg_config"
    run(*([launcher] if launcher else []), "g++", "-std=c++20", "-c", source / "first.cc", "-o", out / "first.o",
        *[flag for flag in flags if flag.startswith("-I")])
    run("g++", out / "first.o", "-o", with_pkg_config, *[flag for flag in flags if not flag.startswith("-I")])
    return out, with_pkg_config


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--build-dir", type=pathlib.Path, default=pathlib.Path("build"))
    options = parser.parse_args()
    programs, outputs = page_blocks()
    out, with_pkg_config = build(options.build_dir.resolve(), programs)
    failed = 0
    with Cluster(options.server, starts=False) as cluster:
        (cluster.directory / "archive").mkdir()
        cluster.start(archive=cluster.directory / "archive")
        environment = {**os.environ, "KEEL_TEST_ENDPOINT": cluster.members[0].endpoint}
        for name, program in [*((name, out / name) for name in programs), ("first", with_pkg_config)]:
            printed = run(program, env=environment, cwd=cluster.directory)
            same = printed == outputs[name]
            failed += not same
            print(f"{'ok' if same else 'FAILED':6} {program.name}" + ("" if same else f"\n{printed}"), flush=True)
    print(f"package: programs={len(programs) + 1} failed={failed}")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
