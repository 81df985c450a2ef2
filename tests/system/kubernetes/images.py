"""Makes container images from programs, so that a node pulls none."""

import hashlib
import io
import json
import os
import re
import subprocess
import tarfile

from scripts.packaging.common import image_name, project_version
from tests.support.settings import program_path
from tests.system.kubernetes import programs

IMAGE, VERSION = image_name(), project_version()
CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")


def add_entry(tar, name, content=b"", **fields):
    entry = tarfile.TarInfo(name)
    for field, value in {"size": len(content), **fields}.items():
        setattr(entry, field, value)
    tar.addfile(entry, io.BytesIO(content))


def make_layer(paths):
    """Returns a tar archive with BusyBox, the programs that `paths` has by their names, and their libraries."""
    busybox = programs.find("busybox")
    files = {f"/usr/bin/{name}": path for name, path in {"busybox": busybox, **paths}.items()}
    # The programs of Kubernetes need the dynamic loader, but ldd names it only for programs with libraries.
    for path in (*paths.values(), "/bin/true"):
        libraries = subprocess.run(["ldd", path], capture_output=True, text=True, check=False).stdout
        files.update({os.path.normpath(library): library for library in re.findall(r"(/\S+) \(0x", libraries)})
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as tar:
        for name, path in files.items():
            tar.add(path, name)
        for tool in sorted(set(programs.run(busybox, "--list").split()) - {"busybox"}):
            add_entry(tar, f"usr/bin/{tool}", type=tarfile.SYMTYPE, linkname="busybox")
        add_entry(tar, "bin", type=tarfile.SYMTYPE, linkname="usr/bin")
        add_entry(tar, "etc/nsswitch.conf", b"hosts: files dns\n")
    return layer.getvalue()


def make_image(name, paths, **settings):
    """Returns an archive in the format of `docker save`."""
    layer = make_layer(paths)
    config = {"architecture": programs.run("dpkg", "--print-architecture").strip(), "os": "linux",
              "config": {"Env": ["PATH=/usr/bin"], **settings},
              "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    image = io.BytesIO()
    with tarfile.open(fileobj=image, mode="w") as tar:
        add_entry(tar, "layer.tar", layer)
        add_entry(tar, "config.json", json.dumps(config).encode())
        add_entry(tar, "manifest.json", json.dumps(manifest).encode())
    return image.getvalue()


def make_images(kubernetes_version):
    """Yields all images of a node. Keel's has the name, the user and the working directory of the released one."""
    yield make_image(f"{IMAGE}:{VERSION}", {name: program_path(name) for name in ("keeld", "keelctl")},
                     User="65532:65532", WorkingDir="/var/lib/keel")
    yield make_image("test/pause:1", {}, Entrypoint=["sleep", "1000000"])
    for name in CONTROL_PLANE:
        yield make_image(f"test/{name}:{kubernetes_version}", {name: programs.find(name)})
