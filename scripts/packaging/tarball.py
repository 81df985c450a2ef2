"""Makes the tarball, its SBOM and a wheel of it: the programs, with all their libraries except glibc and libgcc_s."""

import pathlib
import tempfile

from scripts.packaging import glibc
from scripts.packaging.common import COPYRIGHT, ROOT, Archive, project_version, run
from scripts.packaging.programs import PACKAGE_OF, Program, download_packages, needed_libraries
from scripts.packaging.sbom import write_sbom
from scripts.packaging.wheel import write_programs_wheel

TEXTS = ("LICENSE", "CHANGELOG.md", "deploy/keeld.service", "deploy/keeld.flags", "deploy/keel-feed@.service", "deploy/feed.env",
         "deploy/keel-retire@.service", "deploy/keel-retire@.timer", "deploy/retire.env")
README = """Keel {version}, for Linux with glibc 2.34 or later

The programs in bin/ load their libraries from lib/, so keep both folders together. Add bin/ to your
PATH, or make symbolic links to the programs. `keelctl demo` gives a tour.

keeld.service and keeld.flags are examples for systemd. The other units, with feed.env and
retire.env, copy and move rows to PostgreSQL. licenses/ has the licenses of the libraries,
which come from Debian's packages. Two are changed: libstdc++ and libcrypt no longer ask for
glibc 2.36, because libkeel-arc4random.so has the functions that they need of it.
"""


def unpack_packages(debs, root):
    """Unpacks the packages. Returns the path and the package of each shared library, by its name."""
    libraries = {}
    for deb in debs:
        for name in run("dpkg-deb", "--vextract", deb.path, root).splitlines():
            path = root / name
            if ".so" in path.suffixes and path.parent.parent.name == "lib":
                libraries[path.name] = (path, deb)
    return libraries


def find_needed(files, libraries):
    """Returns the libraries that the files load, directly or through others, except those of the system."""
    needed, waiting = {}, list(files)
    while waiting:
        for name in needed_libraries(waiting.pop()):
            path, deb = libraries[name]
            if name not in needed and deb.name not in glibc.SYSTEM_PACKAGES:
                needed[name] = (path, deb)
                waiting.append(path)
    return needed


def read_licenses(root, debs):
    # Debian's files refer to the full texts in common-licenses.
    paths = {f"common-licenses/{path.name}": path for path in (root / "usr/share/common-licenses").iterdir()}
    paths |= {deb.name: root / "usr/share/doc" / deb.name / "copyright" for deb in debs}
    paths |= dict.fromkeys(PACKAGE_OF.values(), COPYRIGHT)
    return {name: path.read_bytes() for name, path in paths.items()}


def write_tarball(output, architecture):
    programs = [Program(name, architecture) for name in PACKAGE_OF]
    debs = download_packages(architecture, [name for each in programs for name in each.dependencies], alone=["base-files"])
    top = f"keel-{project_version()}-linux-{architecture}"
    tarball = Archive()
    with tempfile.TemporaryDirectory(prefix="keel_tarball_") as scratch:
        root = pathlib.Path(scratch)
        needed = find_needed([each.path for each in programs], unpack_packages(debs, root))
        files = {f"lib/{name}": path for name, (path, _) in needed.items()}
        files[f"lib/{glibc.BACKPORT_LIBRARY}"] = glibc.build_backport(architecture, root)
        for program in programs:
            copy = files[f"bin/{program.name}"] = program.copy_to(root)
            run("patchelf", "--add-needed", glibc.BACKPORT_LIBRARY, copy)
            # Unlike RUNPATH, RPATH also applies to the libraries of libraries.
            run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN/../lib", copy)
        for name, path in files.items():
            glibc.use_backport(path)
            tarball.add(f"{top}/{name}", path.read_bytes(), mode=0o755 if name.startswith("bin/") else 0o644)
        glibc.check_versions(files.values())
        used = {deb for _, deb in needed.values()}
        for name, text in read_licenses(root, used).items():
            tarball.add(f"{top}/licenses/{name}", text)
        write_sbom(output / f"{top}.cdx.json", "application",
                   [(each.fields, root / each.name) for each in programs] + [(deb.fields, deb.path) for deb in used])
    for path in (ROOT / name for name in TEXTS):
        tarball.add(f"{top}/{path.name}", path.read_bytes())
    tarball.add(f"{top}/README", README.format(version=project_version()).encode())
    tarball.write_compressed(output / f"{top}.tar.gz")
    write_programs_wheel(output, output / f"{top}.tar.gz", architecture)
