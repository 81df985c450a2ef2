"""Replaces the etcd of a real Milvus by Keel, and goes back to etcd.

Milvus keeps its rows in files, and the list of these files in the store. Its garbage collector deletes the files that
the store does not list, so a store that starts empty or with old data destroys rows.

Milvus listens on all addresses, so the test has a network of its own. It needs root and build/bin, but no release."""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import time
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import LOG_LINES, PATIENT_CLIENT, PATIENT_ENVIRONMENT
from tests.support.fetch import fetch, fetch_from_pypi
from tests.support.network import own_network
from tests.support.settings import program_path
from tests.system.migration.clusters import ETCDUTL
from tests.system.release.tools import run

# The package `milvus` has the server. The client fails with newer marshmallow and setuptools.
PACKAGES = ("milvus==2.3.5", "pymilvus==2.3.7", "marshmallow<4", "setuptools<80")
UNPACK = "import milvus, sys; milvus._initialize_data_files(sys.argv[1])"
CLIENT = pathlib.Path(__file__).with_name("milvus_client.py")
TIMEOUT_S = 180
# Docker kills a container this long after SIGTERM. That is how Milvus ends if it has loaded a collection, because it
# waits for another node to take it. So it leaves leases behind, which must expire in the next store.
STOP_S = 10
# Milvus builds no index for fewer than 1,024 rows.
ROWS = 2000
# The flags and variables of etcd in Milvus's compose file, and the one variable that the swap adds.
STORE_FLAGS = ("-advertise-client-urls=http://127.0.0.1:2379", "-listen-client-urls", "http://0.0.0.0:2379", "--data-dir")
STORE_VARIABLES = {"ETCD_AUTO_COMPACTION_MODE": "revision", "ETCD_AUTO_COMPACTION_RETENTION": "1000",
                   "ETCD_QUOTA_BACKEND_BYTES": "4294967296", "ETCD_SNAPSHOT_COUNT": "50000", "KEEL_INSECURE": "true"}
MILVUS_VARIABLES = {
    "DEPLOY_MODE": "STANDALONE", "ETCD_USE_EMBED": "false", "ETCD_ENDPOINTS": "127.0.0.1:2379",
    "DATACOORD_GC_INTERVAL": "1",  # in seconds, instead of an hour
    "DATACOORD_ENABLECOMPACTION": "false",  # a compaction would turn live files into garbage
}
# The collector spares files that are younger than an hour. The test makes its files older instead of shortening that
# time, or the collector could delete a file between its flush and its entry in the store.
GARBAGE_AGE_S = 2 * 3600
DATA_FOLDERS = ("insert_log", "stats_log", "index_files")


class Deployment:
    """One Milvus and its store, with their files in `directory`. Each runs for the time of a `with` block."""

    def __init__(self, directory):
        self.directory = directory
        self.storage = directory / "local_storage_dir"
        packages = fetch_from_pypi("milvus-2.3.5", *PACKAGES)
        self.python = ("env", f"PYTHONPATH={packages}", sys.executable, "-S", "-P")  # it sees none of Debian's packages
        self.programs = fetch("milvus-2.3.5-server", lambda folder: [*self.python, "-c", UNPACK, str(folder)]) / "bin"
        # A placeholder is {{ name }} or {{ name: default }}. Those without a default are folders.
        template = (packages / "milvus/data/config.yaml.template").read_text()
        (directory / "configs").mkdir()
        (directory / "configs/glog.conf").write_text("--logtostderr=true\n")
        (directory / "configs/milvus.yaml").write_text(
            re.sub(r"{{ ([^:}]+)(?:: (\S+))? }}", lambda found: found[2] or str(directory / found[1]), template))

    def link(self, program, name):
        """Returns a path of one of Keel's programs under another name, as the image has it."""
        path = self.directory / name
        path.symlink_to(program_path(program))
        return path

    @contextlib.contextmanager
    def _serve(self, name, command, variables, health_url):
        with open(self.directory / f"{name}.log", "ab") as log, subprocess.Popen(
                command, cwd=self.directory, env={**os.environ, **variables}, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process:
            try:
                wait_for(f"{name} is healthy", lambda: process.poll() is not None or fetch_page(health_url), TIMEOUT_S)
                assert process.poll() is None, f"{name} did not start"
                yield
                assert process.poll() is None, f"{name} has ended by itself"
                process.terminate()
                wait_for_end(process, STOP_S)
            finally:
                process.kill()

    def store(self, program, data_dir):
        return self._serve("store", [program, *STORE_FLAGS, data_dir], STORE_VARIABLES, "http://127.0.0.1:2379/health")

    def milvus(self):
        variables = {**MILVUS_VARIABLES, "LD_LIBRARY_PATH": str(self.programs)}
        return self._serve("milvus", [self.programs / "milvus", "run", "standalone"], variables, "http://127.0.0.1:9091/healthz")

    def client(self, *arguments):
        run(*self.python, CLIENT, *map(str, arguments), timeout_s=TIMEOUT_S)

    def data_files(self):
        return {path for folder in DATA_FOLDERS for path in (self.storage / folder).rglob("*") if path.is_file()}

    def collect_garbage(self):
        """Returns after a whole round of the collector in which every data file was old enough to be deleted. The test
        sees a round by the orphan that it deletes. The first may have begun too early, and the third shows that the second has ended."""
        long_ago = (time.time() - GARBAGE_AGE_S,) * 2
        for path in self.data_files():
            with contextlib.suppress(FileNotFoundError):
                os.utime(path, long_ago)
        for number in range(3):
            orphan = self.storage / f"insert_log/1/1/1/1/{number}"  # collection, partition, segment, field and file
            orphan.parent.mkdir(parents=True, exist_ok=True)
            draft = self.directory / "orphan"
            draft.touch()
            os.utime(draft, long_ago)
            draft.rename(orphan)
            wait_for("the garbage collector deletes an orphan", lambda path=orphan: not path.exists(), TIMEOUT_S)

    def check_nothing_is_lost(self, files, rows):
        self.collect_garbage()
        assert not files - self.data_files(), "the garbage collector has deleted live files"
        for collection, count in rows.items():
            self.client("check", collection, count)

    def log_ends(self):
        return "\n".join(f"---- {path.name}\n" + "\n".join(path.read_text(errors="replace").splitlines()[-LOG_LINES:])
                         for path in sorted(self.directory.glob("*.log")))


def fetch_page(url):
    with urllib.request.urlopen(url, timeout=TIMEOUT_S) as page:
        return page.read().decode()


@pytest.fixture
def deployment(tmp_path):
    fetched = Deployment(tmp_path)
    with own_network():
        for folder in ("/run/milvus", "/tmp/milvus"):  # Milvus keeps its lock and its ids there, whatever its settings say
            run("mount", "--mkdir", "-t", "tmpfs", "milvus", folder)
        yield fetched


def test_milvus_keeps_all_rows_through_the_swap_and_the_way_back(deployment):
    etcd, data_dir = program_path("etcd"), deployment.directory / "volume"
    with deployment.store(etcd, data_dir), deployment.milvus():
        deployment.client("insert", "old", 0, ROWS)
        deployment.client("check", "old", ROWS)
        old_files = deployment.data_files()

    rows, snapshot = {"old": 2 * ROWS, "new": ROWS}, deployment.directory / "snapshot.db"
    with deployment.store(deployment.link("keeld", "etcd"), data_dir):
        assert "\nkeel_raft_last_index " in fetch_page("http://127.0.0.1:2379/metrics"), "the store is Keel"
        with deployment.milvus():
            deployment.check_nothing_is_lost(old_files, {"old": ROWS})
            deployment.client("insert", "old", ROWS, 2 * ROWS)
            deployment.client("insert", "new", 0, ROWS)
            all_files = deployment.data_files()
            assert all_files > old_files
            deployment.check_nothing_is_lost(all_files, rows)
        run(deployment.link("keelctl", "etcdctl"), *PATIENT_CLIENT, "snapshot", "save", snapshot, env=PATIENT_ENVIRONMENT)

    # On its old files etcd would not list the newer data files, and Milvus would delete them.
    refused = subprocess.run([etcd, *STORE_FLAGS, data_dir], capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
    assert refused.returncode != 0 and "member and proxy directories exist" in refused.stderr, refused.stderr

    restored = deployment.directory / "restored"
    run(program_path(ETCDUTL), "snapshot", "restore", snapshot, "--data-dir", restored)
    with deployment.store(etcd, restored), deployment.milvus():
        deployment.check_nothing_is_lost(all_files, rows)
        deployment.client("insert", "new", ROWS, 2 * ROWS)
        deployment.client("check", "new", 2 * ROWS)


def test_milvus_deletes_all_its_data_files_beside_an_empty_store(deployment):
    """Shows that the test above would notice a store that has lost its data."""
    etcd = program_path("etcd")
    with deployment.store(etcd, deployment.directory / "volume"), deployment.milvus():
        deployment.client("insert", "old", 0, ROWS)
    assert {path.relative_to(deployment.storage).parts[0] for path in deployment.data_files()} == set(DATA_FOLDERS)
    with deployment.store(etcd, deployment.directory / "empty"), deployment.milvus():
        deployment.collect_garbage()
        assert not deployment.data_files()
