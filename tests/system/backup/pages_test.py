"""Runs the commands of the pages on backups and recovery exactly as they are written there."""

import json
import os
import shutil

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT, STEADY_LEADER
from tests.support.pages import shell_blocks
from tests.support.ports import free_ports
from tests.support.site import ENVIRONMENT as SITE_ENVIRONMENT, Site
from tests.system.backup.calls import KEELCTL, succeeds, wait_until_archived, wait_until_voters
from tests.system.backup.pages import run_blocks

PATH = f"{os.path.dirname(KEELCTL)}:{os.environ['PATH']}"


def test_the_commands_of_the_guide_back_up_a_cluster_and_make_a_drill(tmp_path):
    with Site(tmp_path) as site:
        a, = site.start("a")
        (tmp_path / "archive").mkdir()
        environment = dict(SITE_ENVIRONMENT, PATH=PATH, KEELCTL_CONFIG=a.folder / "keelctl.conf", ARCHIVE=tmp_path / "archive",
                           KEY=site.recovery_key(a), BACKUPS=tmp_path, PORT=str(free_ports(2)[0]))
        run_blocks(shell_blocks("docs/guides/backup.md", __file__), ["set", "archive", "drill", "save"], environment, tmp_path,
                   {"archive": lambda: site.wait_until_archived(a, json.loads(a.ctl("put", "orders/1", "paid", "-w=json"))["header"]["revision"])})
        assert "event=ready" in (tmp_path / "drill/keeld.log").read_text()


@pytest.mark.cluster(starts=False, extra=[STEADY_LEADER])
def test_the_commands_of_the_references_restore_members_with_their_own_flags(cluster, tmp_path):
    key_file, archive = tmp_path / "backup.key", tmp_path / "archive"
    key_file.write_text("ab" * 32)
    archive.mkdir()
    environment = dict(ENVIRONMENT, PATH=PATH, BACKUPS=tmp_path, DATA=cluster.directory, NEW_TOKEN="after-the-fire", TOKEN="after-the-fire",
                       INITIAL_CLUSTER=cluster.initial, KEY_FILE=key_file, MEMBER=cluster.members[0].endpoint,
                       MEMBERS=",".join(member.endpoint for member in cluster.members))
    cluster.start()
    for number in range(100):
        wait_for("a put", lambda: cluster.members[0].put(f"k{number}", f"v{number}"))
    succeeds("snapshot", "save", f"{tmp_path}/before-upgrade.keel", f"--key-file={key_file}", member=cluster.members[0])
    run_blocks(shell_blocks("docs/reference/archive.md", __file__), ["export"], environment, tmp_path, {})

    def lose(*members):
        for member in cluster.members:
            member.kill()
        for member in members:
            shutil.rmtree(member.data_dir)

    def start():
        cluster.start(f"--archive={archive}", f"--archive-key-file={key_file}", initial_cluster_token="after-the-fire")

    run_blocks(shell_blocks("docs/reference/etcd_restores.md", __file__), ["verify", "restore", "check"], environment, tmp_path,
               {"verify": lambda: lose(*cluster.members), "check": start})
    wait_until_archived(cluster)
    lose(*cluster.others(cluster.members[1]))
    run_blocks(shell_blocks("docs/reference/recovery.md", __file__), ["look", "replace"], environment, tmp_path, {})
    start()
    wait_until_voters(cluster)
    for number in range(100):
        assert cluster.members[number % 3].has(f"k{number}", f"v{number}"), f"k{number} does not have its old value"
