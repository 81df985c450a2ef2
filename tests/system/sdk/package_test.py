"""Builds projects outside the tree as users do, and runs the C++ programs of the documentation.

consumer/ is such a project. It has the programs of the pages and the recipes as coroutines, under ASan and with strict warnings,
in a shared library beside its own copy of etcd's messages. CI builds it with g++ by FetchContent, and installs that SDK below the
build directory for the other tests. The slow tests add the other compiler, the newest Boost, a current Protobuf, and
find_package. Each program runs against an empty member, and must print what its page shows. The programs become one file, because
most of the time goes into compiling the headers.
"""

import os
import pathlib
import re
import shutil
import subprocess

import pytest

from tests.support import pages
from tests.support.cluster import ENVIRONMENT
from tests.support.settings import BUILD, ROOT, program_path
from tests.system.docs.partitions_test import ONLY_THE_KILL
from tests.system.release.tools import fetch_from_conda

pytestmark = [pytest.mark.xdist_group("sdk_package"), pytest.mark.timeout(2400)]

PAGES = ("README.md", "docs/tutorial/quick_start.md", "docs/guides/users_and_orders.md", "docs/guides/recipes.md",
         "docs/reference/sdk.md", "docs/guides/live_config.md", "docs/guides/services.md")
PROGRAMS, OUTPUTS = pages.join_blocks(PAGES, "cpp"), pages.join_blocks(PAGES, "text")
EXPECTED = {name: OUTPUTS[name] for name in PROGRAMS} | {"recipes_as_coroutines": OUTPUTS["recipes"]}
INCLUDE = re.compile(r"^#include .*\n", re.MULTILINE)
ENDPOINT = '"127.0.0.1:2379"'
PACKAGE = BUILD / "sdk_package"
LAUNCHER = ["ccache"] if shutil.which("ccache") else []
STRICT = ("-std=c++20", "-Wall", "-Wextra", "-Werror", "-fsanitize=address")

SMALL_PROJECT = """cmake_minimum_required(VERSION 3.25)
project(first LANGUAGES CXX)
{}
find_package(Keel 0.1 REQUIRED)
add_executable(first first.cc)
target_link_libraries(first PRIVATE Keel::keel)
"""


def run(*command, **options):
    result = subprocess.run([str(each) for each in command], capture_output=True, text=True, check=False, timeout=1800, **options)
    assert result.returncode == 0, f"{command}:\n{(result.stdout + result.stderr)[-4000:]}"
    return result.stdout


def write(path, text):
    """Keeps the time of a file that is up to date, so that it is not compiled again."""
    text = text.replace(ENDPOINT, 'std::getenv("KEELCTL_ENDPOINTS")')
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.exists() or path.read_text(encoding="utf-8") != text:
        path.write_text(text, encoding="utf-8")
    return path


def join_programs():
    """Returns a file that has each program in a namespace, and a function that runs one by its name."""
    parts, calls = sorted(set(INCLUDE.findall("".join(PROGRAMS.values())))), []
    for name, text in PROGRAMS.items():
        # Only the real main may end without a return.
        body = INCLUDE.sub("", text).replace("\n} catch", "\n  return 0;\n} catch").rstrip().removesuffix("}")
        parts.append(f"namespace page_{name} {{\n{body}  return 0;\n}}\n}}\n")
        calls.append(f'  if (name == "{name}") return page_{name}::main();\n')
    return "".join([*parts, "int RunPage(std::string_view name) {\n", *calls, "  return 2;\n}\n"])


def build(source, name, *options):
    out = PACKAGE / name
    run("cmake", "-G", "Ninja", "-S", source, "-B", out, f"-DCMAKE_CXX_COMPILER_LAUNCHER={''.join(LAUNCHER)}", *options)
    run("cmake", "--build", out, "--parallel", 2)
    return out


def build_consumer(name, *options):
    return build(pathlib.Path(__file__).with_name("consumer"), name, f"-DPAGES={write(PACKAGE / 'pages.cc', join_programs())}", *options)


def run_on(cluster, *command):
    return run(*command, env=ENVIRONMENT | {"KEELCTL_ENDPOINTS": cluster.members[0].endpoint}, cwd=cluster.directory)


@pytest.fixture(scope="module")
def consumer():
    return build_consumer("consumer", f"-DKEEL_SOURCE={ROOT}", "-DCMAKE_CXX_COMPILER=g++")


@pytest.fixture(scope="module")
def prefix(consumer):
    """The installed SDK. It was compiled with ASan, so its programs must be too."""
    folder = PACKAGE / "prefix"
    shutil.rmtree(folder, ignore_errors=True)
    run("cmake", "--install", consumer, "--component", "sdk", "--prefix", folder)
    return folder


def compile_with_pkg_config(prefix, source, *more, others=()):
    """Here the SDK's headers are not system headers, so their warnings count."""
    found = os.environ | {"PKG_CONFIG_PATH": ":".join(str(each / "lib" / "pkgconfig") for each in (prefix, *others))}
    cflags, libs = (run("pkg-config", option, "keel", env=found).split() for option in ("--cflags", "--libs"))
    run(*LAUNCHER, "g++", *STRICT, "-c", source, "-o", source.with_suffix(".o"), *cflags)
    run("g++", *STRICT, source.with_suffix(".o"), "-o", source.with_suffix(""), *libs, *more)
    return source.with_suffix("")


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("name", EXPECTED)
def test_a_program_prints_what_its_page_shows(consumer, cluster, name):
    assert run_on(cluster, consumer / "host", name) == EXPECTED[name]


def other_consumers():
    ways = [(way, compiler, boost) for way in ("FetchContent", "find_package") for compiler in ("g++", "clang++") for boost in ("debian", "conda")]
    return [pytest.param(way, id="-".join(way)) for way in ways[1:]]


@pytest.fixture(scope="module", params=other_consumers())
def other_consumer(request, prefix):
    way, compiler, boost = request.param
    options = [f"-DCMAKE_CXX_COMPILER={compiler}", f"-DKEEL_SOURCE={ROOT}" if way == "FetchContent" else f"-DCMAKE_PREFIX_PATH={prefix}"]
    if boost == "conda":
        options += [f"-DBoost_DIR={next(fetch_from_conda('libboost-devel').glob('lib/cmake/Boost-*'))}"]
    return build_consumer("-".join(request.param), *options)


@pytest.mark.slow
@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("name", EXPECTED)
def test_a_program_also_works_with_other_compilers_and_boosts(other_consumer, cluster, name):
    assert run_on(cluster, other_consumer / "host", name) == EXPECTED[name]


@pytest.fixture(scope="module")
def protobuf():
    """Unlike Debian 12's Protobuf, this one needs Abseil."""
    return fetch_from_conda("libprotobuf=7.35")


@pytest.fixture(scope="module")
def protobuf_prefix(protobuf):
    out = build_consumer("protobuf", f"-DKEEL_SOURCE={ROOT}", "-DCMAKE_CXX_COMPILER=g++", f"-DCMAKE_PREFIX_PATH={protobuf}")
    run("cmake", "--install", out, "--component", "sdk", "--prefix", PACKAGE / "protobuf_prefix")
    return PACKAGE / "protobuf_prefix"


@pytest.mark.slow
@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("way", ["FetchContent", "find_package", "find_package_after_the_module", "pkg-config"])
def test_a_program_links_with_a_current_protobuf(protobuf, protobuf_prefix, cluster, way):
    if way == "FetchContent":
        assert run_on(cluster, PACKAGE / "protobuf/host", "first") == EXPECTED["first"]
        return
    source = write(PACKAGE / f"protobuf_{way}/first.cc", PROGRAMS["first"])
    if way == "pkg-config":
        program = compile_with_pkg_config(protobuf_prefix, source, f"-Wl,-rpath,{protobuf}/lib", others=[protobuf])
    else:
        write(source.with_name("CMakeLists.txt"), SMALL_PROJECT.format("" if way == "find_package" else "find_package(Protobuf REQUIRED)"))
        program = build(source.parent, f"protobuf_{way}/build", f"-DCMAKE_PREFIX_PATH={protobuf_prefix};{protobuf}",
                        f"-DCMAKE_CXX_FLAGS={' '.join(STRICT)}") / "first"
    assert run_on(cluster, program) == EXPECTED["first"]


def test_the_sdk_shares_no_header_and_no_symbol_of_boost_with_a_program(prefix):
    folder = prefix / "include"
    assert [path.name for path in folder.iterdir()] == ["keel"]
    for header in folder.rglob("*.h"):
        for name in re.findall(r'^#include ["<](.*?)[">]', header.read_text(encoding="utf-8"), re.MULTILINE):
            is_ours = name.startswith("keel/") or (ROOT / name).exists() or name.endswith(".pb.h")
            assert not is_ours or (folder / name).exists(), f"{header} includes {name}, which is not installed"
    # These libraries take long to compile, and a program may have other versions of them.
    included = run("g++", "-std=c++20", "-M", f"-I{folder}", folder / "keel/keel.h")
    assert re.findall(r"boost/|nlohmann/|google/", included) == []
    symbols = run("nm", "--defined-only", "--extern-only", "--demangle", prefix / "lib" / "libkeel.a")
    assert set(re.findall(r"\w*boost::", symbols)) == {"libkeel_boost::"}
    assert set(re.findall(r"\w*nlohmann::", symbols)) == {"libkeel_nlohmann::"}


@pytest.mark.cluster(nodes=1)
def test_a_coroutine_builds_with_pkg_config_without_a_warning(prefix, cluster):
    program = compile_with_pkg_config(prefix, write(PACKAGE / "coroutines.cc", PROGRAMS["coroutines"]))
    assert run_on(cluster, program) == EXPECTED["coroutines"]


def with_sandbox():
    return ENVIRONMENT | {"KEEL_BIN": os.path.dirname(program_path("keel-sandbox"))}


@pytest.mark.cluster(nodes=1)
def test_the_starter_runs_and_passes_its_test(prefix, cluster):
    out = build(ROOT / "examples/starter", "starter", f"-DCMAKE_PREFIX_PATH={prefix}", f"-DCMAKE_CXX_FLAGS={' '.join(STRICT)}")
    assert [run_on(cluster, out / "shop", checkout) for checkout in "aab"] == [f"order {number} is shipped\n" for number in (1, 1, 2)]
    assert "PASSED  ] 3 tests" in run(out / "shop_test", env=with_sandbox())


@pytest.mark.parametrize("is_fixed, outcome", [(False, "Which is: 40"), (True, "PASSED  ] 1 test")])
def test_the_checkout_of_the_guide_on_partitions_charges_twice_until_it_is_fixed(prefix, is_fixed, outcome):
    test, fix = (block.text for block in pages.read("docs/guides/partitions.md") if block.language == "cpp")
    if is_fixed:
        test = re.sub(r"^keel::Status Checkout.*?^}\n", lambda _: fix, test, flags=re.MULTILINE | re.DOTALL)
    # A starved machine needs longer timeouts.
    test = test.replace("seconds(3)", "minutes(1), .first_contact_timeout = std::chrono::minutes(1)")
    program = compile_with_pkg_config(prefix, write(PACKAGE / f"checkout_{is_fixed}.cc", test), "-lgtest", "-lgtest_main")
    variables = with_sandbox() | ({} if is_fixed else ONLY_THE_KILL)
    assert outcome in subprocess.run([program], env=variables, capture_output=True, text=True, check=False).stdout
