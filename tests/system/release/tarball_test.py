"""Runs the tarballs on the oldest glibc that they promise, and tests the check of their symbols."""

import json
import pathlib
import re
import shutil
import signal

import pytest

from scripts.packaging import glibc
from scripts.packaging.programs import find_owners
from tests.support.cluster import Cluster
from tests.system.release.tools import RELEASE, VERSION, fetch_from_conda, run, unpack_tarball

GLIBC_PROMISED = (2, 34)
# The empty root has its own network, and its processes end with this script. The loader needs /proc
# to find the program's folder. Only the DNS server knows the name keel.test.
IN_EMPTY_ROOT = """ip link set lo up
mount -t proc proc proc
for device in null urandom; do touch dev/$device; mount --bind /dev/$device dev/$device; done
echo 'nameserver 127.0.0.1' >etc/resolv.conf
dnsmasq --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --local=/test/ --host-record=keel.test,127.0.0.1
inside() { env -i LD_BIND_NOW=1 HOME=/tmp PATH=/bin KEELCTL_COMMAND_TIMEOUT=60s "$(command -v chroot)" . "$@"; }
inside /lib64/libc.so.6
inside keeld --version
inside keel-sandbox start --detach
inside keel-sandbox slow-disk 1ms
inside keelctl --endpoints=127.0.0.1:2391 put greeting hello-from-the-tarball
inside keelctl --endpoints=keel.test:2392 get greeting
inside keelctl --endpoints=keel.test:2391 user add alice:secret
inside keel-sandbox stop
for n in 1 2; do
  inside keeld --name=n$n --data-dir=/tmp/n$n --insecure --listen-client-urls=http://127.0.0.1:${n}2379 \\
    --listen-peer-urls=http://127.0.0.1:${n}2380 --initial-advertise-peer-urls=http://keel.test:${n}2380 \\
    --initial-cluster=n1=http://keel.test:12380,n2=http://keel.test:22380 &
done
until inside keelctl --endpoints=keel.test:12379 put members-find-each-other by-dns; do kill -0 $!; sleep 1; done
"""
RANDOM_PROGRAM = """#include <stdio.h>
#include <stdlib.h>
int main(void) {
  static unsigned char bytes[100000];
  arc4random_buf(bytes, sizeof bytes);
  for (int i = 1; i <= 16; i++) printf("%02x", bytes[sizeof bytes - i]);
  printf(" %u-%u", arc4random(), arc4random());
}
"""
both_architectures = pytest.mark.parametrize("architecture", ["amd64", "arm64"])


def fetch_old_glibc(platform):
    [root] = fetch_from_conda(f"sysroot_{platform}=2.34").glob("*/sysroot")
    return root


def compile_program(folder, text, *flags):
    (folder / "program.c").write_text(text)
    run("gcc", "-o", "program", "program.c", *flags, cwd=folder)
    return folder / "program"


def test_the_tarball_runs_a_cluster_in_a_root_that_has_only_glibc(tmp_path):
    root = tmp_path / "root"
    for name in ("bin", "dev", "etc", "lib64", "proc", "tmp"):
        (root / name).mkdir(parents=True)
    for path in (*fetch_old_glibc("linux-64").glob("lib64/*.so.*"), fetch_from_conda("libgcc-ng=11") / "lib/libgcc_s.so.1"):
        shutil.copy(path, root / "lib64")
    top = unpack_tarball(root)
    for program in (top / "bin").iterdir():
        (root / "bin" / program.name).symlink_to(f"/{top.name}/bin/{program.name}")
    output = run("unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", IN_EMPTY_ROOT, cwd=root)
    assert "release version 2.34" in output
    assert VERSION in output
    assert "hello-from-the-tarball" in output


def test_the_programs_for_arm64_start_on_the_old_glibc(tmp_path):
    old = fetch_old_glibc("linux-aarch64")
    libgcc = fetch_from_conda("libgcc", "--platform=linux-aarch64") / "lib"
    for program in unpack_tarball(tmp_path, "arm64").glob("bin/*"):
        run("qemu-aarch64", "-L", old, "-E", f"LD_BIND_NOW=1,LD_LIBRARY_PATH={libgcc}", program, "--help")


def test_a_crash_of_the_released_server_names_its_functions(tmp_path):
    with Cluster(unpack_tarball(tmp_path) / "bin" / "keeld", nodes=1) as cluster:
        member = cluster.members[0]
        member.process.send_signal(signal.SIGSEGV)
        member.process.wait()
        assert "keel::server::Main()" in member.log()


@both_architectures
def test_the_tarball_needs_no_newer_glibc_than_promised_and_replaces_no_part_of_it(tmp_path, architecture):
    top = unpack_tarball(tmp_path, architecture)
    needs = run("readelf", "--version-info", *top.glob("bin/*"), *top.glob("lib/*"))
    assert max((int(major), int(minor)) for major, minor in re.findall(r"Name: GLIBC_(\d+)\.(\d+)", needs)) <= GLIBC_PROMISED
    parts = {pathlib.Path(path).name for path in run("dpkg-query", "--listfiles", "libc6").splitlines()}
    assert parts & {path.name for path in top.glob("lib/*")} == set()


@both_architectures
def test_the_sbom_and_the_licenses_cover_every_library_of_the_tarball(tmp_path, architecture):
    top = unpack_tarball(tmp_path, architecture)
    libraries = [f"/usr/lib/x86_64-linux-gnu/{path.name}" for path in top.glob("lib/*") if path.name != glibc.BACKPORT_LIBRARY]
    packages = {*find_owners(*libraries), "keel-server", "keel-client", "keel-sandbox"}
    sbom = json.loads((RELEASE / f"{top.name}.cdx.json").read_text())
    assert {each["name"] for each in sbom["components"] if "hashes" in each} == packages
    assert {path.name for path in top.glob("licenses/*") if path.is_file()} == packages


def test_the_backport_gives_random_bytes_on_the_old_glibc(tmp_path):
    program, old = compile_program(tmp_path, RANDOM_PROGRAM), fetch_old_glibc("linux-64") / "lib64"
    glibc.use_backport(program)
    command = [old / "ld-linux-x86-64.so.2", "--library-path", old, "--preload", glibc.build_backport("amd64", tmp_path), program]
    assert len({*run(*command).split(), *run(*command).split()}) == 4


@pytest.mark.parametrize("call, flag, complaint", [
    ("arc4random_uniform(9)", "-O0", "arc4random_uniform@GLIBC_2.36"),
    ("0", "-Wl,-z,pack-relative-relocs", "GLIBC_ABI_DT_RELR"),
], ids=["function", "relocations"])
def test_any_other_need_of_a_newer_glibc_fails_the_release(tmp_path, call, flag, complaint):
    program = compile_program(tmp_path, f"#include <stdlib.h>\nint main(void) {{ return arc4random() + {call}; }}", flag)
    glibc.use_backport(program)
    with pytest.raises(SystemExit, match=complaint):
        glibc.check_versions([program])
