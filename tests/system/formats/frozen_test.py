"""Opens the data directories, snapshots and archives that each version of Keel has written (make_samples.py). This build
must show the same contents and the same hash, and go on writing.

If a case fails, the build has broken a promise to users: mend the build, and leave the samples as they are."""

import concurrent.futures
import json
import os
import struct
import subprocess
import time

import pytest

from tests.support.settings import program_path
from tests.support.site import Host, keelctl, read_variables
from tests.system.formats import host_samples
from tests.system.formats.samples import FOLDER, KINDS, PASSWORD, Sample, printed_bytes

pytestmark = pytest.mark.cluster(nodes=1, starts=False)
VERSIONS = sorted(path.parent for path in FOLDER.glob("*/bytes.txt"))


def expect_same(got, want, where):
    """Compares two values from JSON. Objects may have more fields than they had."""
    if isinstance(want, dict) and isinstance(got, dict):
        for name, value in want.items():
            expect_same(got.get(name), value, f"{where}/{name}")
    elif isinstance(want, list) and isinstance(got, (list, tuple)) and len(got) == len(want):
        for number, value in enumerate(want):
            expect_same(got[number], value, f"{where}/{number}")
    else:
        assert got == want, where


def without_release(keys):
    """A restore ends the release that is open in each sample."""
    rest = [pair for pair in keys if not pair[0].startswith(("__keel/releases/", "__keel/candidates/"))]
    assert len(rest) == len(keys) - 2
    return rest


def expect_writes(sample, **flags):
    """Checks that the old users, counter, table and setting still work, and that old and new data survive a crash."""
    ann = f"ann:{PASSWORD}"
    sample.keelctl("put", "config/shop", '{"limit": 4}', user=ann)
    assert "permission denied" in sample.run("put", "stock/1", "0", user=ann).stderr
    assert sample.keelctl("add", "stock/1", 1).strip() == "6"
    assert sample.keelctl("table", "insert", "users", '{"mail": "a"}').strip() == "3"
    assert "mail" in sample.run("table", "insert", "users", '{"mail": "c"}').stderr
    assert "key is too long" in sample.run("put", "k" * 3_000, "v").stderr
    sample.keelctl("put", "large/new", stdin="new" * 10_000)
    keys = sample.keys()
    sample.member.kill()
    sample.start(**flags)
    assert sample.keys() == keys


@pytest.fixture(params=[f"{version.name}/{kind}" for version in VERSIONS for kind in KINDS])
def sample_path(request):
    return FOLDER / request.param


@pytest.fixture
def sample(cluster, sample_path):
    subprocess.run(["tar", "--extract", "--no-same-owner", f"--file={sample_path}.tar.gz", f"--directory={cluster.directory}"],
                   check=True)
    return Sample(cluster, sample_path.name)


@pytest.fixture
def expected(sample_path):
    """The contents of the sample, as its version of Keel has shown them."""
    return json.loads(sample_path.with_suffix(".json").read_text())


def test_a_data_directory_opens_and_continues_its_archive(sample, expected):
    sample.start()
    expect_same(sample.describe(expected["old revision"]), expected["contents"], "contents")
    assert "a higher limit" in sample.keelctl("rollout", "status", "--prefix=staged/")
    expect_same(sample.describe_members(), expected["membership"], "membership")
    expect_writes(sample, archives=True)
    keys = sample.keys()
    sample.await_archive()
    assert sample.member.stop() == 0
    sample.restore("restore", "--drill", sample.archive)
    assert sample.keys() == dict(without_release(keys.items()))


def test_a_session_remembers_its_reply(sample, expected):
    # A session ends after an hour, so the member gets the clock of the sample (jepsen/shim/control.h).
    control = sample.cluster.directory / "control"
    control.write_bytes(struct.pack("16xq", int((expected["written at"] - time.time()) * 1e6)).ljust(4096, b"\0"))
    library = program_path("libkeel-chaos.so")
    assert os.path.exists(library), f"{library} is missing: build the target keel-chaos"
    sample.member.runner += [f"LD_PRELOAD={library}", f"CHAOS_CONTROL={control}", f"CHAOS_DATA={sample.member.data_dir}/"]
    sample.start()
    assert sample.put_in_session(expected["session"]) == "before"
    assert sample.revision() == expected["contents"]["revision"]


def test_a_snapshot_is_restored(sample, expected):
    sample.keelctl("snapshot", "verify", sample.snapshot, *sample.key_flags)
    sample.restore("snapshot", "restore", sample.snapshot, "--bump-revision=0", "--mark-compacted=false")
    contents = expected["contents"]
    restored = contents | {"keys": without_release(contents["keys"]), "revision": contents["revision"] + 2}
    expect_same(sample.describe(expected["old revision"], hashed_revision=contents["revision"]), restored, "contents")
    expect_writes(sample)


def test_an_archive_is_restored(sample, expected):
    sample.keelctl("archive", "verify", sample.archive, *sample.key_flags)
    contents = expected["contents"]
    sample.restore("restore", "--drill", sample.archive, f"--to={expected['old revision']}")
    expect_same(sorted(sample.keys().items()), contents["old keys"], "old keys")
    sample.member.kill()
    point = json.loads(sample.restore("restore", "--drill", sample.archive, "-w", "json"))
    assert point["revision"] == contents["revision"]
    # A restored cluster has new revisions, and so another hash. But the replay has compared its state with the sample's.
    assert point["checkedIndex"] > point["index"] - point["entries"]
    same = {name: value for name, value in contents.items() if name not in ("revision", "hash", "compacted", "old keys")}
    expect_same(sample.describe(0), same | {"keys": without_release(contents["keys"])}, "contents")
    expect_writes(sample)


@pytest.fixture(params=[version.name for version in VERSIONS])
def hosts(request, root):
    with host_samples.fixed_site() as site:
        subprocess.run(["tar", "--extract", f"--file={FOLDER / request.param / host_samples.FILE}", f"--directory={site.folder}"],
                       check=True)
        yield site


def expect_application(site):
    """Checks that the application's CA, its two passwords and its permission still work."""
    for file in ("old.env", "shop/keel.env"):
        app = read_variables(site.folder / file)
        assert keelctl("get", "shop/k", **app) == "shop/k\nv\n"
        keelctl("put", "other/k", "v", fails="permission denied", **app)


def test_hosts_with_their_own_ca_start_and_let_another_join(hosts):
    with concurrent.futures.ThreadPoolExecutor() as pool:  # each waits for the other
        list(pool.map(lambda name: hosts[name].init(), "ab"))
    expect_application(hosts)
    hosts["c"].join(hosts["b"].invite())
    assert hosts["c"].names() == ["a", "b", "c"]


def test_the_recovery_key_unseals_the_ca_of_a_snapshot(hosts):
    host = Host(hosts.folder / "new", hosts["a"].port)
    host.restore(hosts.folder / "snapshot.keel", "--replace", f"--recovery-key={hosts['a'].folder}/recovery.key")
    expect_application(hosts)


def test_commands_and_messages_keep_their_bytes():
    assert VERSIONS, f"{FOLDER} has no samples"
    printed = printed_bytes()
    for version in VERSIONS:
        changed = [line for line in (version / "bytes.txt").read_text().splitlines() if line not in printed]
        assert changed == [], f"the lines of {version.name}/bytes.txt that format-bytes no longer prints"
