"""Makes the container image and its SBOM from Keel's programs and the Debian packages that they need.

The packages are only unpacked: no maintainer script runs, so this needs neither root nor Docker.

The Dockerfile takes the same files from: python3 -m scripts.packaging.image ROOT.tar"""

import gzip
import io
import json
import pathlib
import posixpath
import re
import subprocess
import sys
import tarfile
import tempfile
import time

from scripts.packaging.common import COPYRIGHT, DOWNLOADS, Archive, image_name, project_version, repository_url, run, sha256, source_time_s
from scripts.packaging.programs import PACKAGE_OF, Program, download_packages, native_architecture
from scripts.packaging.sbom import write_sbom

USER_ID = 65532
DATA_DIRECTORY = "var/lib/keel"
# These directories are links into /usr, as on every current Debian system.
MERGED = ("bin", "sbin", "lib", "lib64")
# The image needs no documents except the licenses, and no tables of character sets. No program
# loads glibc's vector functions, or the plugin of SASL with its Berkeley DB.
UNUSED = re.compile(r"usr/share/(doc/[^/]+/(?!copyright$)|(man|info|locale|lintian|gcc|gdb|initramfs-tools"
                    r"|bash-completion|zsh|fish)(/|$))|usr/lib/([^/]+/(gconv|sasl2)|systemd|sysusers\.d)(/|$)"
                    r"|usr/lib/[^/]+/lib(mvec|db-)")
# The image takes two things from base-files: the release's name, which scanners read, and the licenses.
USED_OF_BASE_FILES = re.compile(r"(etc|usr/lib)/os-release|etc/debian_version|usr/share/(common-licenses|doc)/")
# From ca-certificates it takes only the license and the public CAs, which it joins into one file.
PUBLIC_CAS = "usr/share/ca-certificates/"
CA_BUNDLE = "etc/ssl/certs/ca-certificates.crt"
TEXT_FILES = {
    "etc/passwd": f"root:x:0:0::/:/bin/sh\nkeel:x:{USER_ID}:{USER_ID}::/{DATA_DIRECTORY}:/bin/sh\n",
    "etc/group": f"root:x:0:\nkeel:x:{USER_ID}:\n",
    "etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
}
# Debian's names of architectures, where OCI has other ones.
ARCHITECTURES = {"i386": "386", "armhf": "arm", "ppc64el": "ppc64le"}
MEDIA_TYPE = "application/vnd.oci.image."


def unpack_package(deb, layer):
    data = subprocess.run(["dpkg-deb", "--fsys-tarfile", deb.path], stdout=subprocess.PIPE, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(data)) as tar:
        for entry in tar:
            path = posixpath.normpath(entry.name)
            if path.split("/")[0] in MERGED:
                path = f"usr/{path}"
            if entry.isdir() or UNUSED.match(path):
                continue
            if deb.name == "base-files" and not USED_OF_BASE_FILES.match(path):
                continue
            if deb.name == "ca-certificates" and not path.startswith((PUBLIC_CAS, "usr/share/doc/")):
                continue
            if entry.issym():
                layer.add_link(path, entry.linkname)
            else:
                layer.add(path, tar.extractfile(entry).read(), mode=entry.mode & 0o755)


def link_busybox_tools(layer):
    """BusyBox has the same tools on all architectures, so the one that runs on this machine lists them."""
    [deb] = download_packages(native_architecture(), alone=["busybox"])
    with tempfile.TemporaryDirectory(dir=DOWNLOADS) as directory:
        run("dpkg-deb", "--extract", deb.path, directory)
        [busybox] = pathlib.Path(directory).glob("**/bin/busybox")
        for tool in run(busybox, "--list").split():
            if f"usr/bin/{tool}" not in layer.entries:
                layer.add_link(f"usr/bin/{tool}", "busybox")


def bundle_public_cas(layer):
    """Makes the file that libcurl reads. On Debian, a maintainer script of ca-certificates does that."""
    taken = [layer.entries.pop(path) for path in sorted(layer.entries) if f"{path}/".startswith(PUBLIC_CAS)]
    layer.add(CA_BUNDLE, b"".join(content.rstrip() + b"\n" for _, content in taken if content))


def make_layer(architecture, scratch):
    """Returns the files of the image, and its packages as `write_sbom` takes them."""
    programs = [Program(name, architecture) for name in PACKAGE_OF]
    debs = download_packages(architecture, ["busybox", *(name for each in programs for name in each.dependencies)],
                             alone=["base-files", "ca-certificates"])
    layer, packages = Archive(), [(deb.fields, deb.path) for deb in debs]
    for program in programs:
        copy = program.copy_to(scratch)
        layer.add(f"usr/bin/{program.name}", copy.read_bytes(), mode=0o755)
        layer.add(f"usr/share/doc/{program.fields['Package']}/copyright", COPYRIGHT.read_bytes())
        packages.append((program.fields, copy))
    for deb in debs:
        unpack_package(deb, layer)
    # etcd's own image has its programs in this directory, and many commands name it.
    layer.add_link("usr/local/bin/etcd", "../../bin/keeld")
    layer.add_link("usr/local/bin/etcdctl", "../../bin/keelctl")
    link_busybox_tools(layer)
    bundle_public_cas(layer)
    for name in MERGED:
        layer.add_directory(f"usr/{name}")
        layer.add_link(name, f"usr/{name}")
    for name in ("dev", "proc", "run", "sys", "etc/keel"):
        layer.add_directory(name)
    layer.add_directory("tmp", mode=0o1777)
    # This is also the working directory, so every user must be able to enter it.
    layer.add_directory(DATA_DIRECTORY, owner=USER_ID)
    for path, text in TEXT_FILES.items():
        layer.add(path, text.encode())
    # Scanners read the list of packages from dpkg's database.
    status = "\n".join(each.control.replace("\n", "\nStatus: install ok installed\n", 1) for each in programs + debs)
    layer.add("var/lib/dpkg/status", status.encode())
    return layer, packages


def make_config(layer_tar, architecture, time_s):
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time_s))
    labels = {"title": "keel", "version": project_version(), "licenses": "Apache-2.0", "source": repository_url()}
    return {
        "created": created,
        "architecture": ARCHITECTURES.get(architecture, architecture),
        "os": "linux",
        "config": {
            "User": f"{USER_ID}:{USER_ID}",
            # The image has no entrypoint, so that a compose file can name `etcd` as its command.
            "Cmd": ["/usr/bin/keeld"],
            "WorkingDir": f"/{DATA_DIRECTORY}",
            "Env": ["PATH=/usr/local/bin:/usr/bin"],
            "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
            "Labels": {f"org.opencontainers.image.{name}": value for name, value in labels.items() if value},
        },
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{sha256(layer_tar)}"]},
        "history": [{"created": created, "created_by": "./run release"}],
    }


def make_image(layer_tar, architecture, time_s):
    """Returns an archive with both OCI's index.json and Docker's manifest.json.

    The marker file `oci-layout` is left out on purpose. With it, containerd stores the short name
    as it is, and Kubernetes, which expands short names, does not find the image. Without it,
    containerd reads manifest.json and expands the name in the same way."""
    image = Archive()
    name = f"{image_name()}:{project_version()}"

    def add_blob(kind, content):
        image.add(f"blobs/sha256/{sha256(content)}", content)
        return {"mediaType": MEDIA_TYPE + kind, "digest": f"sha256:{sha256(content)}", "size": len(content)}

    def path_of(blob):
        return "blobs/" + blob["digest"].replace(":", "/")

    layer = add_blob("layer.v1.tar+gzip", gzip.compress(layer_tar, compresslevel=6, mtime=0))
    config = add_blob("config.v1+json", json.dumps(make_config(layer_tar, architecture, time_s)).encode())
    manifest = add_blob("manifest.v1+json", json.dumps(
        {"schemaVersion": 2, "mediaType": MEDIA_TYPE + "manifest.v1+json", "config": config, "layers": [layer]}
    ).encode())
    manifest["annotations"] = {"org.opencontainers.image.ref.name": name}
    image.add("index.json", json.dumps({"schemaVersion": 2, "manifests": [manifest]}).encode())
    image.add("manifest.json", json.dumps(
        [{"Config": path_of(config), "RepoTags": [name], "Layers": [path_of(layer)]}]).encode())
    return image


def write_image(output, architecture):
    suffix = "" if architecture == "amd64" else f"-{architecture}"
    archive = output / f"keel-{project_version()}-image{suffix}.tar"
    with tempfile.TemporaryDirectory(prefix="keel_image_") as scratch:
        layer, packages = make_layer(architecture, scratch)
        write_sbom(archive.with_suffix(".cdx.json"), "container", packages)
    time_s = source_time_s()
    archive.write_bytes(make_image(layer.serialize(time_s), architecture, time_s).serialize(time_s))


def write_root(path):
    with tempfile.TemporaryDirectory(prefix="keel_image_") as scratch:
        layer, _ = make_layer(native_architecture(), scratch)
    path.write_bytes(layer.serialize(source_time_s()))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    write_root(pathlib.Path(sys.argv[1]))
