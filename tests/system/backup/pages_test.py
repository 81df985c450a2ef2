"""Runs the commands of the pages on backups and recovery exactly as they are written there."""

import os
import shutil
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT, STEADY_LEADER
from tests.support.pages import shell_blocks
from tests.system.backup.calls import KEELCTL, wait_until_archived, wait_until_voters
from tests.system.backup.pages import run_blocks


@pytest.mark.cluster(starts=False, extra=[STEADY_LEADER])
def test_the_commands_of_the_pages_save_and_restore_a_cluster(cluster, tmp_path):
    environment = dict(ENVIRONMENT, BACKUPS=tmp_path, DATA=cluster.directory, NEW_TOKEN="after-the-fire",
                       INITIAL_CLUSTER=cluster.initial, MEMBER=cluster.members[0].endpoint,
                       MEMBERS=",".join(member.endpoint for member in cluster.members),
                       PATH=f"{os.path.dirname(KEELCTL)}:{os.environ['PATH']}")
    archives = [os.path.join(tmp_path, name) for name in ("archive", "later")]
    for archive in archives:
        os.mkdir(archive)
    key_file = os.path.join(cluster.directory, "backup.key")
    environment.update(ARCHIVE=archives[0], NEWER_TOKEN="after-the-mistake", KEY_FILE=key_file)

    def fill():
        cluster.start(f"--archive={archives[0]}", f"--archive-key-file={key_file}")
        for number in range(100):
            wait_for("a put", lambda: cluster.members[0].put(f"k{number}", f"v{number}"))
        wait_until_archived(cluster)

    run_blocks(shell_blocks("docs/guides/backup.md", __file__), ["key", "archive", "save"], environment, tmp_path,
               {"archive": fill})
    run_blocks(shell_blocks("docs/reference/archive.md", __file__), ["export"], environment, tmp_path, {})

    def stop():
        for member in cluster.members:
            member.stop()

    def lose_all_data():
        for member in cluster.members:
            member.kill()
            shutil.rmtree(member.data_dir)

    def start():
        cluster.start(f"--archive={archives[1]}", f"--archive-key-file={key_file}", initial_cluster_token="after-the-fire")

    def mistake():
        start()
        wait_until_archived(cluster)
        environment.update(ARCHIVE=archives[1], MOMENT=str(time.time_ns() // 1_000_000))
        time.sleep(0.01)  # so that the next write has a later time stamp
        wait_for("the wrong put succeeds", lambda: cluster.members[0].put("k7", "mistaken"))
        wait_until_archived(cluster)
        lose_all_data()

    run_blocks(shell_blocks("docs/reference/recovery.md", __file__),
               ["verify", "restore", "check", "survivor", "reports", "save", "archive", "point"],
               environment, tmp_path, {"verify": lose_all_data, "check": start, "survivor": stop, "archive": mistake})
    cluster.start(f"--archive={archives[1]}", f"--archive-key-file={key_file}", initial_cluster_token="after-the-mistake")
    wait_until_voters(cluster)
    for number in range(100):
        assert cluster.members[number % 3].has(f"k{number}", f"v{number}"), f"k{number} does not have its old value"
