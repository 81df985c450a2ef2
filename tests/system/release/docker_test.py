"""Builds the Dockerfile with Buildah, and runs compose.yaml with Docker Compose on Podman.

No image is pulled: the base comes from debootstrap. Podman has its own storage, network and processes, so "the host"
of the guide is a network namespace here."""

import json
import os
import pathlib
import platform
import re
import shutil
import subprocess
import tempfile

import pytest

from scripts.packaging.common import image_name
from tests.support import pages
from tests.support.adaptive_timeout import wait_for
from tests.support.pages import shell_blocks
from tests.support.settings import ROOT, program_path
from tests.system.release.clean_system import fetch_debian
from tests.system.release.tools import TIMEOUT_S, VERSION, fetch_from_conda, run

# Without hits in the compiler cache, the image takes as long as a first build.
BUILD_TIMEOUT_S = 3 * TIMEOUT_S
PORTS = {"keel1": 2379, "keel2": 22379, "keel3": 32379}
STORAGE_CONF = """[storage]
driver = "overlay"
graphroot = "{0}/storage"
runroot = "{0}/run"
"""
CONTAINERS_CONF = """[containers]
cgroups = "disabled"
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
log_driver = "k8s-file"
# A query that Podman's DNS server misses after a container has stopped is repeated only after five seconds.
env = ["KEELCTL_DIAL_TIMEOUT=30s", "KEELCTL_COMMAND_TIMEOUT=30s"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "crun"
[network]
network_backend = "netavark"
network_config_dir = "{0}/networks"
"""
# The namespaces end, with all containers, when the test closes the standard input of this script.
SERVICE = """ip link set lo up
for path in /run /dev/shm; do mount -t tmpfs tmpfs $path; done
# crun refuses to start if it sees both versions of cgroups.
if mountpoint --quiet /sys/fs/cgroup/unified; then umount /sys/fs/cgroup/unified; fi
podman system service --time=0 "$DOCKER_HOST" &
read -r _
"""
# Podman leaves the repetition of health checks to systemd, which does not run here.
DOCKER = """docker() {
  [ "$1" = compose ]
  docker-compose "${@:2}" &
  while [[ "$*" == *--wait* ]] && kill -0 $! 2>/dev/null; do
    for id in $(podman ps --quiet); do podman healthcheck run "$id" >&2 || true; done
    sleep 5
  done
  wait $!
}
"""
# This image has Debian's etcd, and starts it as etcd's own image does.
ETCD_IMAGE = """FROM keel-keel1
USER root
COPY etcd etcdctl /opt/etcd/
ENV PATH=/opt/etcd:/usr/bin
"""
IMAGE = f"{image_name()}:{VERSION}"
SWAP_GUIDE = "docs/guides/replace_etcd.md"

pytestmark = [pytest.mark.xdist_group("docker"), pytest.mark.timeout(2 * BUILD_TIMEOUT_S)]


def build_image(environment):
    """The base has this machine's compiler, locale and path of the sources, so that its compiler cache has hits."""
    def buildah(*arguments):
        return run("unshare", "--mount", "buildah", *arguments, env=environment, timeout_s=BUILD_TIMEOUT_S).strip()

    base = buildah("from", "scratch")
    buildah("add", base, fetch_debian(platform.freedesktop_os_release()["VERSION_CODENAME"]), "/")
    locale = [f"--env={name}={value}" for name, value in os.environ.items() if name.startswith(("LANG", "LC_"))]
    buildah("config", "--env=CCACHE_DIR=/ccache", *locale, base)
    buildah("commit", "--rm", base, "base")
    # With these tags, Compose finds the images and does not build them again.
    print(buildah("build", "--isolation=chroot", "--format=docker", "--pull-never", "--build-arg=BASE=base",
                  f"--build-arg=SOURCE={ROOT}", f"--volume={run('ccache', '--get-config=cache_dir').strip()}:/ccache",
                  *(f"--tag=keel-{name}" for name in PORTS), f"--tag={IMAGE}", ROOT))


@pytest.fixture(scope="module")
def host():
    """Gives a function that runs a script on the host of the containers."""
    # The paths of pytest's folders are too long for Podman.
    with tempfile.TemporaryDirectory(prefix="keel_") as directory:
        folder = pathlib.Path(directory)
        (folder / "config.json").write_text("{}")
        (folder / "storage.conf").write_text(STORAGE_CONF.format(folder))
        (folder / "containers.conf").write_text(CONTAINERS_CONF.format(folder))
        programs = [fetch_from_conda("docker-compose=2") / "bin", os.path.dirname(program_path("keelctl")), "/usr/sbin", "/usr/bin"]
        environment = os.environ | {
            "CONTAINERS_STORAGE_CONF": f"{folder}/storage.conf", "CONTAINERS_CONF": f"{folder}/containers.conf",
            "DOCKER_HOST": f"unix://{folder}/socket", "DOCKER_CONFIG": directory, "KEELCTL_COMMAND_TIMEOUT": "120s",
            "PATH": os.pathsep.join(map(str, programs))}
        build_image(environment)
        with subprocess.Popen(["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "bash", "-ec", SERVICE],
                              stdin=subprocess.PIPE, env=environment) as service:
            wait_for("Podman listens", (folder / "socket").exists, 120)
            enter = ["nsenter", f"--target={service.pid}", "--net", "--mount", "--wd", f"--pid=/proc/{service.pid}/ns/pid_for_children"]
            yield lambda script: run(*enter, "bash", "-ec", DOCKER + script, env=environment).strip()


def follow_guide(host, words):
    [script] = [block.script for block in shell_blocks("docs/guides/docker.md", __file__) if words in block.script]
    return host(script)


@pytest.fixture
def members(host):
    try:
        assert "hello" in follow_guide(host, "put greeting")
        yield
    finally:
        print(host("docker compose logs --tail=30"))
        follow_guide(host, "--volumes")
    assert host("podman volume ls --quiet") == ""


def read_addresses(host):
    return [host(f"podman exec keel-{name}-1 hostname -i") for name in PORTS]


def test_the_members_have_no_root_and_only_ports_on_loopback(host, members):
    assert host("docker compose exec keel1 id -u") == "65532"
    assert set(re.findall(r"([\d.]+:\d+)->", host("podman ps"))) == {f"127.0.0.1:{port}" for port in PORTS.values()}
    assert int(host("podman image inspect --format={{.Size}} keel-keel1")) < 65_000_000


def test_a_client_on_the_host_finds_all_members_from_one(host, members):
    assert "true" in follow_guide(host, "curl")
    assert "<html" in host("curl --fail --location http://127.0.0.1:22379/console")
    replies = json.loads(host("keelctl endpoint status --cluster -w json"))
    assert len({reply["Status"]["header"]["member_id"] for reply in replies}) == 3


def test_two_members_serve_and_one_alone_is_unhealthy(host, members):
    assert "hello" in follow_guide(host, "stop keel3")
    host("docker compose stop keel2 keel3")
    assert host("podman healthcheck run keel-keel1-1 || true") == "unhealthy"


def test_new_containers_with_other_addresses_keep_the_data(host, members):
    before = read_addresses(host)
    host("docker compose up --wait --force-recreate keel2")
    host("keelctl --endpoints=127.0.0.1:22379 put moved yes")
    assert read_addresses(host)[1] not in before
    # Another network takes the addresses, so now all members move at once.
    host(f"docker compose down; podman network create --subnet={before[0].rpartition('.')[0]}.0/24 other")
    host("docker compose up --wait")
    assert not set(before) & set(read_addresses(host))
    for port in PORTS.values():
        assert host(f"keelctl --endpoints=127.0.0.1:{port} get --prefix '' --print-value-only").split() == ["hello", "yes"]


@pytest.fixture
def project(host, tmp_path):
    """Gives a function that runs a script in tmp_path, where the test writes a compose file."""
    yield lambda script: host(f"cd {tmp_path}\n{script}")
    print(host(f"cd {tmp_path}; docker compose logs --tail=30; docker compose down --volumes"))


def test_the_image_replaces_that_of_etcd_and_keeps_the_data_both_ways(project, tmp_path):
    [changed] = [block.text for block in pages.read(SWAP_GUIDE) if block.language == "yaml"]
    save, restore = (block.script for block in shell_blocks(SWAP_GUIDE, __file__))
    stock = re.sub(r".*# new.*\n", "", changed).replace(IMAGE, "etcd")
    compose = tmp_path / "compose.yaml"
    (tmp_path / "volumes/etcd").mkdir(parents=True)
    for program in ("etcd", "etcdctl"):
        shutil.copy(program_path(program), tmp_path)
    (tmp_path / "Dockerfile").write_text(ETCD_IMAGE)

    def start(text):
        compose.write_text(text)
        project("docker compose up --wait")

    def read_keys():
        return json.loads(project("docker compose exec etcd etcdctl get --prefix by-dev/ -w json"))["kvs"]

    project("buildah build --isolation=chroot --pull-never --tag=etcd .")
    start(stock)
    project("docker compose exec etcd etcdctl put by-dev/meta kept")
    keys = read_keys()
    compose.write_text(re.sub(r".*user: root.*\n", "", changed))
    assert "`user: root`" in project("docker compose run --rm etcd 2>&1 || true")
    start(changed)
    assert "keeld" in project("docker compose exec etcd /usr/local/bin/etcd --version")
    assert read_keys() == keys
    project("docker compose exec etcd etcdctl put by-dev/later kept")
    keys = read_keys()
    project(save)
    compose.write_text(stock)
    assert "member and proxy directories exist" in project("docker compose run --rm etcd 2>&1 || true")
    project(restore.replace("etcdutl", "etcdctl"))
    start(stock.replace("--data-dir /etcd", "--data-dir /etcd/restored"))
    assert read_keys() == keys


@pytest.mark.parametrize("volume", ["/bitnami/etcd", "/var/lib/etcd/default.etcd", "/default.etcd"])
def test_a_volume_at_the_default_place_of_another_image_is_not_ignored(project, tmp_path, volume):
    """These are the settings of APISIX's example, which has no command."""
    variables = {"ETCD_ENABLE_V2": "true", "ALLOW_NONE_AUTHENTICATION": "yes", "ETCD_ADVERTISE_CLIENT_URLS": "http://etcd:2379",
                 "ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379", "KEEL_INSECURE": "true"}
    service = {"image": IMAGE, "user": "root", "volumes": [f"data:{volume}"], "environment": variables}
    compose = {"services": {"etcd": service}, "volumes": {"data": {}}}
    (tmp_path / "compose.yaml").write_text(json.dumps(compose))  # JSON is YAML
    assert SWAP_GUIDE in project("docker compose run --rm etcd 2>&1 || true")
    variables["ETCD_DATA_DIR"] = volume
    (tmp_path / "compose.yaml").write_text(json.dumps(compose))
    assert "healthy" in project("docker compose up --wait; docker compose exec etcd etcdctl --endpoints=etcd:2379 endpoint health 2>&1")


def test_a_clone_on_windows_keeps_the_line_ends(tmp_path):
    run("git", "-c", "core.autocrlf=true", "checkout-index", f"--prefix={tmp_path}/", "run", "scripts/common.sh")
    assert b"\r" not in (tmp_path / "run").read_bytes() + (tmp_path / "scripts/common.sh").read_bytes()
