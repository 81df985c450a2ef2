"""Makes the Debian packages and their SBOM from the release build, with the rules in deploy/debian."""

import email
import email.utils
import os
import pathlib
import re
import shutil
import tempfile
import time

from scripts.packaging.common import ROOT, Deb, dependency_names, project_version, run, source_time_s
from scripts.packaging.programs import HEADERS, PACKAGE_OF, Program, describe_sources, native_architecture
from scripts.packaging.sbom import write_sbom


def write_changelog(debian, time_s):
    """The version contains the time of the commit, so that apt upgrades to every later commit."""
    version = project_version() + time.strftime("-%Y%m%d.%H%M%S", time.gmtime(time_s))
    maintainer = re.search(r"^Maintainer: (.*)", (debian / "control").read_text(), re.MULTILINE)[1]
    date = email.utils.formatdate(time_s).replace("-0000", "+0000")
    (debian / "changelog").write_text(f"keel ({version}) unstable; urgency=medium\n\n"
                                      f"  * CHANGELOG.md lists the changes.\n\n -- {maintainer}  {date}\n")


def write_sources(source):
    """Lists the foreign code that each package contains."""
    files = {"libkeel-dev": HEADERS}
    files.update((package, Program(name, native_architecture()).embedded_files) for name, package in PACKAGE_OF.items())
    (source / "sources.substvars").write_text("".join(f"sources:{package}={describe_sources(*files[package])}\n" for package in files))


def build_packages(scratch):
    source = scratch / "keel"
    shutil.copytree(ROOT / "deploy" / "debian", source / "debian")
    (source / "tree").symlink_to(ROOT)
    write_changelog(source / "debian", source_time_s())
    write_sources(source)
    # The caller's locale, umask and options for dpkg must not change the output.
    environment = {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8"}
    run("dpkg-buildpackage", "--build=binary", "--no-sign", cwd=source, env=environment, umask=0o022)
    return sorted(scratch.glob("*.deb"))


def installed_dependencies(debs):
    """Returns the control fields of the libraries against which the packages were built."""
    names = {name for deb in debs for name in dependency_names(deb.fields) if name.startswith(("lib", "zlib"))}
    architecture = debs[0].fields["Architecture"]
    return [email.message_from_string(run("dpkg-query", "--status", f"{name}:{architecture}"))
            for name in sorted(names)]


def write_debs(output):
    with tempfile.TemporaryDirectory(prefix="keel_debs_") as scratch:
        debs = [Deb(pathlib.Path(shutil.copy(path, output))) for path in build_packages(pathlib.Path(scratch))]
    sbom = output / f"keel-{project_version()}-debs.cdx.json"
    write_sbom(sbom, "application", [(deb.fields, deb.path) for deb in debs] +
               [(fields, None) for fields in installed_dependencies(debs)])
