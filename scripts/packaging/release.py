"""Makes parts of a release from the release build, and their checksums. `./run help release` lists the parts.

Usage: python3 -m scripts.packaging.release NEW_DIRECTORY PART..."""

import os
import pathlib
import shutil
import sys
import tempfile
import time

from scripts.packaging.common import ROOT, Archive, project_version, run, sha256, source_time_s
from scripts.packaging.debs import write_debs
from scripts.packaging.image import write_image
from scripts.packaging.programs import native_architecture
from scripts.packaging.tarball import write_tarball

JAVA_PROJECTS = {"keel-client": ROOT / "client" / "java", "keel-spring-boot-starter": ROOT / "client" / "spring"}
# Maven builds both projects in one run, so that the starter finds the library without an installation.
PARENT_POM = """<project><modelVersion>4.0.0</modelVersion><groupId>keel</groupId><artifactId>release</artifactId>
<version>0</version><packaging>pom</packaging><modules>{modules}</modules></project>"""


def write_chart(output):
    """Makes the same kind of archive as `helm package`, which would put the time of day into it."""
    source = ROOT / "deploy" / "kubernetes" / "chart"
    chart = Archive()
    chart.add("keel/LICENSE", (ROOT / "LICENSE").read_bytes())
    for path in source.rglob("*"):
        if path.is_file():
            chart.add(f"keel/{path.relative_to(source)}", path.read_bytes())
    chart.write_compressed(output / f"keel-{project_version()}.tgz")


def write_wheel(output):
    with tempfile.TemporaryDirectory(prefix="keel_wheel_") as scratch:
        shutil.copytree(ROOT / "client" / "python", scratch, dirs_exist_ok=True)
        shutil.copy(ROOT / "LICENSE", scratch)
        run("/usr/bin/python3", "-m", "flit_core.wheel", cwd=scratch,
            env=os.environ | {"SOURCE_DATE_EPOCH": str(source_time_s())})
        # flit makes a file that only its owner can read, so this copies only the contents.
        [wheel] = pathlib.Path(scratch).glob("dist/*.whl")
        shutil.copyfile(wheel, output / wheel.name)


def write_jars(output):
    with tempfile.TemporaryDirectory(prefix="keel_jars_") as directory:
        scratch = pathlib.Path(directory).resolve()
        modules = "".join(f"<module>{os.path.relpath(path, scratch)}</module>" for path in JAVA_PROJECTS.values())
        (scratch / "pom.xml").write_text(PARENT_POM.format(modules=modules))
        timestamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(source_time_s()))
        run("mvn", "--batch-mode", "--quiet", "package", "-Dmaven.test.skip", f"-Dproject.build.outputTimestamp={timestamp}",
            f"-Dkeel.output={scratch}/library", f"-Dkeel.spring.output={scratch}/starter", cwd=scratch)
        for artifact, project in JAVA_PROJECTS.items():
            name = f"{artifact}-{project_version()}"
            [jar] = scratch.glob(f"*/{name}.jar")
            shutil.copyfile(jar, output / jar.name)
            shutil.copyfile(project / "pom.xml", output / f"{name}.pom")


def main(output, parts):
    os.umask(0o022)  # the jars record the modes of their files
    output.mkdir(parents=True)
    if "debs" in parts:
        write_debs(output)
    if "tarball" in parts:
        write_tarball(output, native_architecture())
    if "image" in parts:
        write_image(output, native_architecture())
    if "arm64" in parts:
        write_tarball(output, "arm64")
        write_image(output, "arm64")
    if "chart" in parts:
        write_chart(output)
    if "python" in parts:
        write_wheel(output)
    if "java" in parts:
        write_jars(output)
    files = sorted(output.iterdir())
    (output / "SHA256SUMS").write_text("".join(f"{sha256(path.read_bytes())}  {path.name}\n" for path in files))
    print(f"{output}:", *sorted(path.name for path in output.iterdir()), sep="\n  ")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(pathlib.Path(sys.argv[1]).resolve(), set(sys.argv[2:]))
