"""Runs the steps of docs/reference/recovery.md for a locked bucket whose objects an attacker has hidden."""

import base64
import hashlib
import os
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.support.pages import shell_blocks
from tests.system.backup.calls import KEELCTL
from tests.system.backup.pages import run_blocks
from tests.system.s3.s3_cluster import QUICK, S3Cluster, encrypt, variables_of, write_and_destroy
from tests.system.s3.s3_servers import texts

pytestmark = [pytest.mark.cluster(make=S3Cluster, extra=[STEADY_LEADER]), pytest.mark.xdist_group("s3")]

LOCKED = "locked"


def next_second():
    """Some servers keep the times of versions in whole seconds."""
    second = int(time.time()) + 1
    wait_for("the next second begins", lambda: time.time() > second)
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


@pytest.mark.cluster(nodes=1, archives=False, starts=False, extra=QUICK)
def test_the_documented_steps_bring_back_an_archive_that_an_attacker_has_hidden(cluster):
    store, archive, key_flag = cluster.store, f"s3://{LOCKED}/keel", encrypt(cluster)
    key_file, copy = key_flag.partition("=")[2], cluster.directory / "recovered"
    # Debian's tools come before any others of these names.
    environment = cluster.environment | variables_of(store.admin) | {
        "PATH": f"{os.path.dirname(KEELCTL)}:/usr/bin:{os.environ['PATH']}", "AWS_ENDPOINT_URL": store.url,
        "AWS_EC2_METADATA_DISABLED": "true", "BUCKET": LOCKED, "COPY": str(copy), "KEY": key_file}

    def attack():
        cluster.start(f"--archive={archive}")
        write_and_destroy(cluster)
        environment["BEFORE"] = next_second()
        next_second()
        keys = texts(store.call("GET", query={"prefix": "keel/"}, bucket=LOCKED), "Key")
        base = next(key for key in keys if "/base-" in key)
        version = store.send("GET", base, bucket=LOCKED)[1]["x-amz-version-id"]
        assert store.send("DELETE", base, {"versionId": version}, bucket=LOCKED)[0] >= 400, "the lock protects a version"
        store.call("PUT", base, body=b"pay", headers={"content-md5": base64.b64encode(hashlib.md5(b"pay").digest()).decode()}, bucket=LOCKED)
        for key in keys:
            store.call("DELETE", key, bucket=LOCKED)
        # Some servers still list a folder whose objects are all hidden.
        error = cluster.fails("restore", archive, f"--key-file={key_file}", "--dry-run")
        assert "has no archive" in error or "has no manifest" in error, error

    run_blocks(shell_blocks("docs/reference/recovery.md", __file__), ["lock", "markers", "copy", "judge"],
               environment, cluster.directory, {"markers": attack})
    assert cluster.restore_beside(key_flag, "--drop-encryption", source=copy) == 30, "restored writes"
