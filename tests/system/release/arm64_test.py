"""Tests the programs of the tarball for arm64 under qemu, together with those of this machine."""

import pathlib
import random
import re
import shlex
import shutil
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, equal_hashes, rpc
from tests.support.cluster import ENVIRONMENT, PATIENT_CLIENT, STEADY_LEADER
from tests.support.h2load import h2load
from tests.support.settings import BUILD
from tests.system.release.tools import VERSION, unpack_tarball

UNPACKED = BUILD / "arm64-tarball"
ARM64 = UNPACKED / f"keel-{VERSION}-linux-arm64" / "bin"
# The cross compiler brings glibc and libgcc_s.
SYSROOT = "/usr/aarch64-linux-gnu"
# Kernels for arm64 have pages of 4, 16 or 64 KiB.
PAGE_BYTES_MAX = 65536
LOG_KEPT_BYTES = 4 << 20
# Members report their chain hashes once in this many entries.
CHAIN_HASH_ENTRIES = 16384
TIMEOUT_S = 600

pytestmark = [pytest.mark.xdist_group("arm64"),
              pytest.mark.cluster(extra=[STEADY_LEADER, f"--log-kept-bytes={LOG_KEPT_BYTES}", "--log-level=debug"])]


@pytest.fixture(scope="module", autouse=True)
def tarball():
    UNPACKED.mkdir(exist_ok=True)
    unpack_tarball(UNPACKED, "arm64")
    yield
    shutil.rmtree(UNPACKED)


def emulate(program, *options):
    return ["qemu-aarch64", "-L", SYSROOT, *options, str(ARM64 / program)]


def move_to_arm64(member):
    """The shell takes the name of this machine's program as its own, and passes only the flags on."""
    member.runner = ["sh", "-c", f'exec {shlex.join(emulate("keeld"))} "$@"']


def keelctl(member, *arguments):
    """Runs the keelctl for arm64."""
    command = [*emulate("keelctl"), f"--endpoints={member.endpoint}", *PATIENT_CLIENT, *map(str, arguments)]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, env=ENVIRONMENT)
    assert done.returncode == 0, f"keelctl {arguments[0]}: {done.stderr}"
    return done.stdout


def write_mixed_data(member, seed):
    """Uses many kinds of commands. The keys have every byte, because `char` is signed only on x86-64."""
    choose = random.Random(seed)
    with Client([member], TIMEOUT_S) as client:
        lease = client.lease.LeaseGrant(rpc.LeaseGrantRequest(TTL=86400), timeout=TIMEOUT_S).ID
        for byte in range(256):
            value = choose.randbytes(choose.choice((0, 7, 200, 5000)))
            put = rpc.PutRequest(key=b"bytes/%c%d" % (byte, seed), value=value, lease=lease * (byte % 2))
            client.kv.Put(put, timeout=TIMEOUT_S)
        client.kv.DeleteRange(rpc.DeleteRangeRequest(key=b"bytes/\x7e", range_end=b"bytes/\x82"), timeout=TIMEOUT_S)
        for result in (rpc.Compare.LESS, rpc.Compare.GREATER):
            client.kv.Put(rpc.PutRequest(key=b"compared", value=b"\x80"), timeout=TIMEOUT_S)
            compare = rpc.Compare(key=b"compared", target=rpc.Compare.VALUE, result=result, value=b"\x7f")
            then = rpc.RequestOp(request_put=rpc.PutRequest(key=b"holds/%d" % result))
            client.kv.Txn(rpc.TxnRequest(compare=[compare], success=[then]), timeout=TIMEOUT_S)
    keelctl(member, "add", "counter", "-3")
    keelctl(member, "put", "--ttl=24h", f"expires/{seed}", "tomorrow")


def write_filler(member, count, value_bytes):
    put = rpc.PutRequest(key=b"filler", value=b"v" * value_bytes).SerializeToString()
    h2load(member, "/etcdserverpb.KV/Put", put, count, connections=2)


def trim_logs(cluster):
    """Afterwards a member that is down needs a snapshot."""
    leader = cluster.leader()
    end = leader.last_index()
    write_filler(leader, 400, LOG_KEPT_BYTES // 100)
    with Client([leader], TIMEOUT_S) as client:
        client.kv.Compact(rpc.CompactionRequest(revision=client.status().header.revision - 10), timeout=TIMEOUT_S)
    wait_for("the logs are trimmed", lambda: all(one.has_trimmed(end) for one in cluster.running()), TIMEOUT_S)


def is_ready(member):
    return member.fetch("/readyz")[0] == 200 and member.has("expires/1", "tomorrow")


def read_all(member):
    with Client([member], TIMEOUT_S) as client:
        return list(client.kv.Range(rpc.RangeRequest(key=b"\0", range_end=b"\0"), timeout=TIMEOUT_S).kvs)


def have_same_chain_hash(members):
    hashes = {(member.metric("keel_state_hash_index"), member.metric("keel_state_hash")) for member in members}
    return len(hashes) == 1 and hashes.pop()[0]


def demand_agreement(cluster):
    for member in cluster.members:
        wait_for(f"{member.name} votes and serves reads", lambda: is_ready(member), TIMEOUT_S)
    first, *others = map(read_all, cluster.members)
    assert first and all(other == first for other in others), "all members return the same keys in the same order"
    wait_for("all members have the same hash of the keys", lambda: equal_hashes(cluster.members, 0), TIMEOUT_S)
    assert keelctl(cluster.members[0], "alarm", "list") == ""


def count_snapshots(member):
    return member.metric("keel_snapshots_received_total")


def make_leader(cluster, member):
    with Client([member], TIMEOUT_S) as client:
        keelctl(cluster.leader(), "move-leader", f"{client.status().header.member_id:x}")
    wait_for(f"{member.name} leads", member.leads, TIMEOUT_S)


def join_catch_up_and_lead(cluster):
    cluster.start()
    native = cluster.leader()
    write_mixed_data(native, 1)
    trim_logs(cluster)
    arm = cluster.new_member("arm")
    move_to_arm64(arm)
    arm.join(cluster.add(arm))
    demand_agreement(cluster)
    assert "qemu-aarch64" in pathlib.Path(f"/proc/{arm.process.pid}/comm").read_text()
    assert count_snapshots(arm) > 0, "the new member has received a snapshot"

    arm.kill()
    write_mixed_data(native, 2)
    arm.start()
    demand_agreement(cluster)
    assert count_snapshots(arm) == 0, "snapshots of a member that catches up by the log"
    write_filler(cluster.leader(), CHAIN_HASH_ENTRIES, 10)
    wait_for("all members have the same chain hash", lambda: have_same_chain_hash(cluster.members), TIMEOUT_S)

    # Now the entries and the snapshot come from arm64.
    make_leader(cluster, arm)
    native.kill()
    write_mixed_data(arm, 3)
    trim_logs(cluster)
    native.start()
    demand_agreement(cluster)
    assert arm.leads() and count_snapshots(native) > 0, "the member on arm64 has sent a snapshot"

    # Each of the two opens the data directory that the other architecture has written.
    for member in (arm, native):
        assert member.stop(TIMEOUT_S) == 0, f"exit code of {member.name}"
    arm.runner, native.runner = native.runner, arm.runner
    for member in (arm, native):
        member.start()
    demand_agreement(cluster)
    assert [count_snapshots(arm), count_snapshots(native)] == [0, 0], "snapshots after the exchange"


@pytest.mark.cluster(starts=False)
def test_a_member_on_arm64_joins_catches_up_and_leads(cluster):
    join_catch_up_and_lead(cluster)


@pytest.mark.cluster(starts=False)
def test_the_same_works_with_encryption_at_rest(cluster):
    key = cluster.directory / "key"
    key.write_text(random.Random(1).randbytes(32).hex())
    cluster.extra.append(f"--encryption-key-file={key}")
    join_catch_up_and_lead(cluster)


def test_the_programs_start_and_fit_the_largest_pages():
    """qemu cannot run Debian's libraries with larger pages than this machine has, so this checks only the settings."""
    for program in ("keeld", "keelctl", "keel-sandbox"):
        subprocess.run([*emulate(program), "--help"], stdout=subprocess.DEVNULL, check=True)
        headers = subprocess.check_output(["readelf", "--wide", "--program-headers", ARM64 / program], text=True)
        assert set(re.findall(r"^ *LOAD .* (\w+)$", headers, re.MULTILINE)) == {hex(PAGE_BYTES_MAX)}, f"alignment of {program}"
    # jemalloc refuses to start if the kernel has larger pages than those for which it was built.
    command = [*emulate("keeld", "-E", "MALLOC_CONF=stats_print:true"), "--version"]
    assert f"Page size: {PAGE_BYTES_MAX}" in subprocess.check_output(command, stderr=subprocess.STDOUT, text=True)
