"""Unpacks the images of the release with skopeo, and runs their programs: those for arm64 under qemu."""

import json
import shutil
import ssl
import subprocess
import types

import pytest

from scripts.packaging.common import image_name
from tests.system.release.tools import RELEASE, VERSION, run

IMAGE_BYTES_MAX = 65_000_000


@pytest.fixture(scope="module", params=["amd64", "arm64"])
def image(request, tmp_path_factory):
    directory = tmp_path_factory.mktemp("image")
    archive = RELEASE / f"keel-{VERSION}-image{'-arm64' if request.param == 'arm64' else ''}.tar"
    for transport in ("docker-archive", "oci-archive"):
        run("skopeo", "--insecure-policy", "copy", f"{transport}:{archive}:{image_name()}:{VERSION}", f"dir:{directory}/{transport}")
    manifest = json.loads((directory / "oci-archive" / "manifest.json").read_text())
    config, layer = (directory / "oci-archive" / blob["digest"].removeprefix("sha256:")
                     for blob in (manifest["config"], *manifest["layers"]))
    (directory / "files").mkdir(mode=0o755)
    run("tar", "--extract", "--numeric-owner", "--file", layer, "--directory", directory / "files")
    unpacked = types.SimpleNamespace(archive=archive, files=directory / "files", **json.loads(config.read_text()))
    assert unpacked.architecture == request.param
    return unpacked


def add_emulator(files):
    """Copies qemu and its libraries into a root directory, and returns its path there."""
    qemu = shutil.which("qemu-aarch64")
    for path in (qemu, *(word for word in run("ldd", qemu).split() if word.startswith("/"))):
        run("install", "-D", path, f"{files}{path}")
    return qemu


def test_the_image_is_small_and_serves(image):
    config, files = image.config, image.files
    assert int(run("du", "--summarize", "--bytes", files).split()[0]) <= IMAGE_BYTES_MAX
    assert (config["User"], config.get("Entrypoint"), config["Cmd"]) == ("65532:65532", None, ["/usr/bin/keeld"])
    bundle = ssl.create_default_context(cafile=files / "etc/ssl/certs/ca-certificates.crt")
    assert len(bundle.get_ca_certs()) > 50, "the image has the public CAs"
    enter = ["unshare", f"--root={files}", f"--wd={config['WorkingDir']}", "--setuid=65532", "--setgid=65532"]
    if image.architecture == "arm64":
        enter.append(add_emulator(files))
    environment = dict(each.split("=", 1) for each in config["Env"]) | {"KEELCTL_COMMAND_TIMEOUT": "120s", "KEELCTL_DIAL_TIMEOUT": "120s"}
    own_network = ["unshare", "--net", "sh", "-ec", 'ip link set lo up; exec "$@"', "sh"]
    with subprocess.Popen(own_network + enter + config["Cmd"], env=environment, stderr=subprocess.PIPE, text=True) as keeld:
        def inside(*command):
            return run("nsenter", "--net", f"--target={keeld.pid}", *enter, *command, env=environment).strip()

        try:
            assert any("ready to serve" in line for line in keeld.stderr), "keeld becomes ready"
            assert inside("/usr/bin/keelctl", "put", "user", inside("/usr/bin/id", "-un")) == "OK"
            assert inside("/usr/bin/keelctl", "get", "user", "--print-value-only") == "keel"
            assert inside("/bin/sh", "-c", "command -v keelctl; echo *").split() == ["/usr/bin/keelctl", "default.keel"]
            assert inside("/bin/sh", "-c", "command -v etcd") == "/usr/local/bin/etcd"
            assert "etcd Version:" in inside("/usr/local/bin/etcd", "--version")
            assert inside("/usr/local/bin/etcdctl", "get", "user", "--print-value-only") == "keel"
        finally:
            keeld.terminate()
            keeld.communicate()
    assert keeld.returncode == 0, "exit code of keeld"


def test_the_sbom_lists_every_package_of_the_image(image):
    components = json.loads(image.archive.with_suffix(".cdx.json").read_text())["components"]
    installed = run("dpkg-query", f"--admindir={image.files}/var/lib/dpkg", "--show", "--showformat=${Package}=${Version}\n")
    assert {f"{each['name']}={each['version']}" for each in components if "hashes" in each} == set(installed.split())
