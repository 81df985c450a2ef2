"""Installs the same Debian packages in clean systems of Debian 12 and 13.

The cases share a system and follow the life of an installation, so each needs those before it."""

import io
import json
import os
import re
import shutil
import subprocess
import tarfile

import pytest

from scripts.packaging.common import source_time_s
from tests.support.adaptive_timeout import wait_for
from tests.support.pages import shell_blocks
from tests.support.settings import ROOT
from tests.system.release.clean_system import CleanSystem
from tests.system.release.tools import RELEASE, TIMEOUT_S, make_release

EXPOSURE_MAX = 2.0
SDK_TOOLS = "g++ cmake make pkg-config"

# The service is member a; b and c run beside it.
CLIENT_PORTS = {"a": 2379, "b": 22379, "c": 32379}
ENDPOINTS = ",".join(f"127.0.0.1:{port}" for port in CLIENT_PORTS.values())
KEELCTL = f"keelctl --endpoints={ENDPOINTS} --command-timeout={TIMEOUT_S}s"
WRITERS = 3
WRITER = f"""n=0
while [ ! -e /srv/stop ]; do
  n=$((n + 1))
  if {KEELCTL} put load/$1/$n value; then echo load/$1/$n >>/srv/acknowledged; else echo load/$1/$n >>/srv/failed; fi
done >/dev/null
"""
PARTITION_SCRIPT = f"""cd /
keel-sandbox start --detach
trap 'keel-sandbox stop' EXIT
keel-sandbox cut n1 --clients
keel-sandbox leader
keelctl --endpoints=127.0.0.1:2392 --command-timeout={TIMEOUT_S}s put greeting written-during-the-cut
keel-sandbox heal
keelctl --endpoints=127.0.0.1:2391 --command-timeout={TIMEOUT_S}s get greeting
"""
CMAKE_PROJECT = """cmake_minimum_required(VERSION 3.25)
project(first LANGUAGES CXX)
find_package(Keel REQUIRED)
add_executable(first first.cc)
target_link_libraries(first PRIVATE Keel::keel)
"""

pytestmark = [pytest.mark.xdist_group("packages"), pytest.mark.timeout(2 * TIMEOUT_S)]


@pytest.fixture(scope="module")
def later_packages(tmp_path_factory):
    folder = tmp_path_factory.mktemp("later") / "release"
    make_release(folder, "debs", env=os.environ | {"SOURCE_DATE_EPOCH": str(source_time_s() + 1)})
    return folder


@pytest.fixture(scope="module", params=["bookworm", "trixie"])
def system(request, later_packages):
    """A booted system with the packages in /srv/old, and those of a later commit in /srv/new."""
    with CleanSystem(request.param) as clean:
        clean.bootstrap()
        shutil.copytree(RELEASE, clean.path("/srv/old"))
        shutil.copytree(later_packages, clean.path("/srv/new"))
        clean.download(f"/srv/old/*.deb {SDK_TOOLS}")
        clean.boot()
        yield clean


def service_property(system, name):
    return system.run(f"systemctl show --value --property={name} keeld")


def member_flags(name):
    cluster = ",".join(f"{each}=http://127.0.0.1:{port + 1}" for each, port in CLIENT_PORTS.items())
    return (f"--name={name}\n--data-dir=/var/lib/keel/{name}\n--initial-cluster={cluster}\n"
            f"--listen-client-urls=http://127.0.0.1:{CLIENT_PORTS[name]}\n"
            f"--listen-peer-urls=http://127.0.0.1:{CLIENT_PORTS[name] + 1}\n")


def wait_until_healthy(system, keelctl="keelctl"):
    wait_for("the members are healthy",
             lambda: system.run(f"if {keelctl} endpoint health >&2; then echo yes; fi"), 120, 0.2)


def make_service_the_leader(system):
    status = json.loads(system.run("keelctl endpoint status -w json"))[0]["Status"]
    if status["leader"] != status["header"]["member_id"]:
        system.run(f"{KEELCTL} move-leader {status['header']['member_id']:x}")


def wait_for_writes(system, count):
    def acknowledged():
        return len(system.path("/srv/acknowledged").read_text().split())

    goal = acknowledged() + count
    wait_for(f"{count} more writes succeed", lambda: acknowledged() >= goal, 300, 0.2)


def test_all_files_have_the_time_of_the_commit():
    for deb in RELEASE.glob("*.deb"):
        with tarfile.open(fileobj=io.BytesIO(subprocess.check_output(["dpkg-deb", "--fsys-tarfile", deb]))) as tar:
            assert {entry.mtime for entry in tar} == {source_time_s()}, deb.name


def test_the_installation_does_not_start_the_service(system):
    system.run("apt-get install --yes /srv/old/keel-*.deb")
    assert service_property(system, "ActiveState") == "inactive"
    assert service_property(system, "UnitFileState") == "disabled"
    assert system.run("stat --format='%U %a' /etc/keel/keeld.env") == "root 600"
    assert "BEGIN CERTIFICATE" in system.run("cat /etc/ssl/certs/ca-certificates.crt")
    assert r"\fB\-\-data\-dir\fR" in system.run("zcat /usr/share/man/man1/keeld.1.gz")
    assert '"uid": "keel"' in system.run("cat /usr/share/doc/keel-server/examples/dashboard.json")
    assert "keelctl feed" in system.run("systemctl cat keel-feed@shop keel-retire@orders keel-retire@orders.timer")
    assert "TABLES=" in system.run("cat /usr/share/doc/keel-client/examples/feed.env")
    assert "keelctl" in system.run("bash -c '. /usr/share/bash-completion/completions/keelctl; complete -p'")


def test_the_service_serves_in_its_sandbox(system):
    system.run("sed -i 's/^#AWS_REGION=/AWS_REGION=/' /etc/keel/keeld.env; systemctl enable --now keeld")
    wait_until_healthy(system)
    assert system.run("keelctl put greeting hello") == "OK"
    assert system.run("stat --format='%U %a' /var/lib/keel") == "keel 700"
    status = system.run(f"cat /proc/{service_property(system, 'MainPID')}/status")
    assert "AWS_REGION=" in system.run(f"cat /proc/{service_property(system, 'MainPID')}/environ")
    assert "CapBnd:\t0000000000000000" in status
    assert "NoNewPrivs:\t1" in status
    exposure = float(re.search(r"keeld.service: ([\d.]+)", system.run("systemd-analyze security keeld"))[1])
    print(f"  exposure={exposure}")
    assert exposure <= EXPOSURE_MAX, f"the exposure {exposure} is at most {EXPOSURE_MAX}"


def test_a_program_builds_with_the_sdk(system):
    blocks = dict(re.findall(r"^```(cpp|text) first\n(.*?)^```$", (ROOT / "docs" / "reference" / "sdk.md").read_text(), re.M | re.S))
    system.path("/srv/first.cc").write_text(blocks["cpp"])
    system.path("/srv/CMakeLists.txt").write_text(CMAKE_PROJECT)
    system.run(f"apt-get install --yes /srv/old/libkeel-dev_*.deb {SDK_TOOLS}; cd /srv; cmake -B out; make -C out")
    system.run("cd /srv; g++ -std=c++20 first.cc $(pkg-config --cflags --libs keel)")
    for program in ("/srv/out/first", "/srv/a.out"):
        assert system.run(program) == blocks["text"].strip(), program


def test_a_user_without_root_breaks_a_cluster_beside_the_service(system):
    system.path("/srv/partition").write_text(PARTITION_SCRIPT)
    assert "written-during-the-cut" in system.run("setpriv --reuid=65534 --regid=65534 --clear-groups sh -eu /srv/partition")
    assert system.run("find /tmp -name 'keel-sandbox-*'") == ""
    assert "# Test with partitions" in system.run("zcat -f /usr/share/doc/keel-sandbox/partitions.md*")


def test_an_upgrade_of_the_leader_fails_no_write_and_keeps_the_flags(system):
    system.path("/etc/keel/keeld.flags").write_text(member_flags("a"))
    # The service restarts first, because a new member stops if it meets a member of another cluster.
    system.run("systemctl restart keeld")
    for name in "bc":
        system.run(f"systemd-run --unit=member-{name} --uid=keel keeld {' '.join(member_flags(name).split())}")
    wait_until_healthy(system, KEELCTL)
    make_service_the_leader(system)
    old_pid = service_property(system, "MainPID")
    system.path("/srv/writer").write_text(WRITER)
    system.run("touch /srv/acknowledged /srv/failed")
    for writer in range(WRITERS):
        system.run(f"systemd-run --unit=writer-{writer} sh /srv/writer {writer}")
    wait_for_writes(system, 100)
    system.run("apt-get install --yes /srv/new/*.deb")
    wait_until_healthy(system)
    wait_for_writes(system, 100)
    system.run("touch /srv/stop")
    wait_for("the writers end", lambda: not system.run("systemctl list-units --no-legend 'writer-*'"), 120, 0.2)

    assert system.run("dpkg-query --show keel-server") == system.run("dpkg-deb --show /srv/new/keel-server_*.deb")
    assert service_property(system, "MainPID") not in (old_pid, "0"), "the upgrade restarted the service"
    assert service_property(system, "NRestarts") == "0", "restarts after a crash"
    assert service_property(system, "UnitFileState") == "enabled"
    assert system.path("/etc/keel/keeld.flags").read_text() == member_flags("a")
    assert system.path("/srv/failed").read_text() == "", "failed writes"
    acknowledged = set(system.path("/srv/acknowledged").read_text().split())
    assert set(system.run("keelctl get --prefix --keys-only load/").split()) ^ acknowledged == set(), "lost or extra keys"
    print(f"  writes={len(acknowledged)}")


def test_a_removal_stops_the_service_and_keeps_the_flags(system):
    system.run("apt-get remove --yes keel-server")
    assert service_property(system, "MainPID") == "0"
    assert system.path("/etc/keel/keeld.flags").read_text() == member_flags("a")


def test_a_purge_keeps_only_the_data_and_the_keys(system):
    system.run("systemctl stop member-b member-c; touch /etc/keel/server.key")
    assert "/var/lib/keel was kept" in system.run("apt-get purge --yes '?name(^keel-)' '?name(^libkeel-)'")
    assert system.run("find /etc /usr /var/lib -iname '*keel*' | sort").split() == ["/etc/keel", "/var/lib/keel"]
    assert system.run("ls /etc/keel") == "server.key"
    [install] = shell_blocks("docs/guides/packages.md", __file__)
    system.path("/etc/apt/apt.conf.d/yes").write_text('APT::Get::Assume-Yes "true";\n')
    system.run(f'cd /srv/new; editor() {{ test -w "$1"; }}\n{install.script}')
    wait_until_healthy(system)
    assert "greeting" in system.run("keelctl get greeting")
