"""Makes the wheel keel-sandbox from a tarball, so that pip can install the programs."""

import base64
import hashlib
import stat
import tarfile
import time
import zipfile

from scripts.packaging.common import project_version, repository_url, source_time_s

MODULE = '''"""Keel's programs. keel.testing starts them for your tests."""

import os
import sys


def main():
    """Runs the program that has the name of this command."""
    name = os.path.basename(sys.argv[0])
    os.execv(os.path.join(os.path.dirname(__file__), "bin", name), [name, *sys.argv[1:]])
'''
METADATA = """Metadata-Version: 2.1
Name: keel-sandbox
Version: {version}
Summary: Keel's server and tools, for tests that start and break a cluster
License: Apache-2.0, and for the libraries the texts in keel_sandbox/licenses
Requires-Python: >=3.9
"""


def describe(path, content):
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
    return f"{path},sha256={digest},{len(content)}\n"


def write_programs_wheel(output, tarball_path, architecture):
    name = f"keel_sandbox-{project_version()}"
    tag = f"py3-none-manylinux_2_34_{ {'amd64': 'x86_64', 'arm64': 'aarch64'}[architecture] }"
    files = {"keel_sandbox/__init__.py": MODULE.encode()}
    with tarfile.open(tarball_path) as tarball:
        for entry in tarball:
            path = entry.name.partition("/")[2]
            if entry.isfile() and path.startswith(("bin/", "lib/", "licenses/", "LICENSE")):
                files[f"keel_sandbox/{path}"] = tarball.extractfile(entry).read()
    programs = [path for path in files if path.startswith("keel_sandbox/bin/")]
    commands = "".join(f"{path.rpartition('/')[2]} = keel_sandbox:main\n" for path in programs)
    link = f"Project-URL: Homepage, {repository_url()}\n" if repository_url() else ""
    texts = {"METADATA": METADATA.format(version=project_version()) + link,
             "WHEEL": f"Wheel-Version: 1.0\nGenerator: keel\nRoot-Is-Purelib: false\nTag: {tag}\n",
             "entry_points.txt": f"[console_scripts]\n{commands}"}
    files |= {f"{name}.dist-info/{path}": text.encode() for path, text in texts.items()}
    record = f"{name}.dist-info/RECORD"
    files[record] = ("".join(describe(*each) for each in files.items()) + f"{record},,\n").encode()
    with zipfile.ZipFile(output / f"{name}-{tag}.whl", "w") as wheel:
        for path, content in files.items():
            entry = zipfile.ZipInfo(path, time.gmtime(source_time_s())[:6])
            entry.external_attr = (stat.S_IFREG | (0o755 if path in programs else 0o644)) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)
