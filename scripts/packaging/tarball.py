"""Makes the tarball and its SBOM: the programs of Keel's Debian packages, with all their libraries except glibc."""

import pathlib
import tempfile

from common import ROOT, Archive, download_packages, project_version, run
from sbom import write_sbom

PROGRAMS = {"keeld": "keel-server", "keelctl": "keel-client", "keel-sandbox": "keel-sandbox"}
TEXTS = ("LICENSE", "CHANGELOG.md", "deploy/keeld.service", "deploy/keeld.flags")
README = """Keel {version}, for Linux with glibc {glibc} or later

The programs in bin/ load their libraries from lib/, so keep both folders together. Add bin/ to your
PATH, or make symbolic links to the programs. `keelctl demo` gives a tour.

keeld.service and keeld.flags are examples for systemd. licenses/ has the licenses of the libraries,
which are unchanged files of Debian's packages.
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
    """Returns the libraries that the files load, directly or through others, except those of glibc."""
    needed, waiting = {}, list(files)
    while waiting:
        for name in run("patchelf", "--print-needed", waiting.pop()).split():
            path, deb = libraries[name]
            if name not in needed and deb.name != "libc6":
                needed[name] = (path, deb)
                waiting.append(path)
    return needed


def read_licenses(root, debs):
    # Debian's files refer to the full texts in common-licenses.
    paths = {f"common-licenses/{path.name}": path for path in (root / "usr/share/common-licenses").iterdir()}
    paths |= {deb.name: root / "usr/share/doc" / deb.name / "copyright" for deb in debs}
    return {name: path.read_bytes() for name, path in paths.items()}


def write_tarball(output, all_debs):
    keel = [deb for deb in all_debs if deb.name in PROGRAMS.values()]
    others = download_packages(keel)
    top = f"keel-{project_version()}-linux-{keel[0].fields['Architecture']}"
    tarball = Archive()
    with tempfile.TemporaryDirectory(prefix="keel_tarball_") as scratch:
        root = pathlib.Path(scratch)
        libraries = unpack_packages(keel + others, root)
        programs = [root / "usr/bin" / name for name in PROGRAMS]
        for program in programs:
            # Unlike RUNPATH, RPATH also applies to the libraries of libraries, so these stay unchanged.
            run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN/../lib", program)
            tarball.add(f"{top}/bin/{program.name}", program.read_bytes(), mode=0o755)
        needed = find_needed(programs, libraries)
        for name, (path, _) in needed.items():
            tarball.add(f"{top}/lib/{name}", path.read_bytes())
        used = keel + [deb for deb in others if any(deb is owner for _, owner in needed.values())]
        for name, text in read_licenses(root, used).items():
            tarball.add(f"{top}/licenses/{name}", text)
    for path in (ROOT / name for name in TEXTS):
        tarball.add(f"{top}/{path.name}", path.read_bytes())
    [glibc] = (deb.fields["Version"].partition("-")[0] for deb in others if deb.name == "libc6")
    tarball.add(f"{top}/README", README.format(version=project_version(), glibc=glibc).encode())
    tarball.write_compressed(output / f"{top}.tar.gz")
    write_sbom(output / f"{top}.cdx.json", "application", [(deb.fields, deb.path) for deb in used])
