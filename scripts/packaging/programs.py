"""The built programs of one architecture, and the Debian packages that they need."""

import dataclasses
import email
import functools
import pathlib
import re
import subprocess
import sys
import tempfile

from scripts.packaging.common import DOWNLOADS, ROOT, Deb, project_version, run

PACKAGE_OF = {"keeld": "keel-server", "keelctl": "keel-client", "keel-sandbox": "keel-sandbox"}
# The code of these files is compiled into the programs, so no library records it.
HEADERS = ("/usr/include/boost/version.hpp", "/usr/include/nlohmann/json.hpp")
EDITOR = "/usr/share/doc/libjs-codemirror"


@functools.cache
def native_architecture():
    return run("dpkg", "--print-architecture").strip()


@functools.cache
def prepare_apt(architecture):
    """Returns an apt-get command that plans for an empty system. It needs no root and changes no installed package."""
    options = {"Dir::State::status": "/dev/null", "Dir::Cache": DOWNLOADS / architecture, "Debug::NoLocking": "true",
               "Dir::Cache::pkgcache": "packages.bin"}
    lists = DOWNLOADS / architecture / "lists"
    (lists / "partial").mkdir(parents=True, exist_ok=True)
    is_foreign = architecture != native_architecture()
    if is_foreign:
        options |= {"APT::Architecture": architecture, "APT::Architectures": architecture, "Dir::State::lists": lists}
    apt = ("apt-get", *(f"--option={name}={value}" for name, value in options.items()))
    if is_foreign:
        run(*apt, "update")
    return apt


def download_packages(architecture, with_dependencies=(), alone=()):
    apt = prepare_apt(architecture)
    plan = run(*apt, "--simulate", "--no-install-recommends", "install", *with_dependencies)
    names = [*alone, *re.findall(r"^Inst (\S+)", plan, re.MULTILINE)]
    # apt prints only the files that the current directory lacks, so it runs in an empty one.
    with tempfile.TemporaryDirectory(prefix="keel_downloads_") as empty:
        listed = run(*apt, "--print-uris", "download", *names, cwd=empty)
    run(*apt, "download", *names, cwd=DOWNLOADS)
    return [Deb(DOWNLOADS / name) for name in sorted(line.split()[1] for line in listed.splitlines())]


def needed_libraries(path):
    return re.findall(r"\(NEEDED\).*\[(.+)\]", run("readelf", "--dynamic", path))


def installed_libraries(path):
    """Returns this machine's variants of a program's libraries. Only the loader's name differs between architectures."""
    folder = pathlib.Path("/usr/lib", run("gcc", "-print-multiarch").strip())
    return [folder / name for name in needed_libraries(path) if name.startswith("lib")]


@functools.cache
def find_owners(*paths):
    """Returns the installed packages that have these files. Debian 12 lists some files of /usr/lib under /lib."""
    short = {str(path).removeprefix("/usr") for path in paths}
    found = subprocess.run(["dpkg-query", "--search", *paths, *short], capture_output=True, text=True, check=False).stdout
    owners = {path: name for name, path in re.findall(r"^([^:\s]+)\S*: (?:/usr)?(.+)", found, re.MULTILINE)}
    if missing := short - owners.keys():
        sys.exit(f"no Debian package has /usr{min(missing)}: build Keel with Debian's libraries")
    return sorted(set(owners.values()))


def describe_sources(*paths):
    """Names the source packages of these files, as the control field Static-Built-Using does."""
    lines = run("dpkg-query", "--show", "--showformat=${source:Package} (= ${source:Version})\n", *find_owners(*paths))
    return ", ".join(lines.splitlines())


def tool_for(architecture, name):
    return name if architecture == native_architecture() else f"aarch64-linux-gnu-{name}"


@dataclasses.dataclass
class Program:
    name: str
    architecture: str

    @property
    def path(self):
        preset = "" if self.architecture == native_architecture() else self.architecture
        return ROOT / "build" / preset / "bin" / self.name

    @property
    def embedded_files(self):
        return (*HEADERS, EDITOR) if self.name == "keeld" else HEADERS

    @functools.cached_property
    def dependencies(self):
        return find_owners(*installed_libraries(self.path))

    @functools.cached_property
    def control(self):
        """Describes the program as a Debian package, for SBOMs and scanners."""
        return (f"Package: {PACKAGE_OF[self.name]}\nSource: keel\nVersion: {project_version()}\n"
                f"Architecture: {self.architecture}\nMaintainer: Keel maintainers\nDepends: {', '.join(self.dependencies)}\n"
                f"Static-Built-Using: {describe_sources(*self.embedded_files)}\nDescription: {self.name}\n")

    @property
    def fields(self):
        return email.message_from_string(self.control)

    def copy_to(self, directory):
        """keeld keeps its symbol table, from which it takes the names of the functions in the report of a crash."""
        copy = pathlib.Path(directory, self.name)
        run(tool_for(self.architecture, "strip"), "--strip-debug" if self.name == "keeld" else "--strip-all",
            "-o", copy, self.path)
        return copy
