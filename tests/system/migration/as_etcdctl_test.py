"""Tests the snapshots of keelctl under the name etcdctl, which it has in the image. They are the way back to etcd."""

import hashlib

import pytest

from tests.support.site import keelctl
from tests.system.migration.clusters import ETCD, ETCDUTL, KEELCTL, endpoints, make_cluster, restore, run
from tests.system.migration.contents import AS_ROOT, Client, add_users, check_logins


@pytest.fixture
def etcdctl(tmp_path):
    (tmp_path / "etcdctl").symlink_to(KEELCTL)
    return tmp_path / "etcdctl"


def has_format_of_etcd(file):
    data = file.read_bytes()
    return hashlib.sha256(data[:-32]).digest() == data[-32:] and data[16:20] == bytes.fromhex("edda0ced")


@pytest.mark.cluster(nodes=1)
def test_both_etcd_and_keel_restore_what_was_written_on_keel(keel, etcdctl):
    at, file = f"--endpoints={endpoints(keel)}", keel.directory / "keel.db"
    client = Client(keel.members[0])
    client.put(b"/registry/".ljust(4_096, b"k"), b"long")
    client.put(b"leased", lease=client.call("LeaseGrant", TTL=10_000).ID)
    run(KEELCTL, at, "table", "create", "users", "--unique=mail")
    run(KEELCTL, at, "table", "insert", "users", '{"mail": "a"}')
    add_users(client)
    keys, revision = client.keys(), client.revision()
    assert run(etcdctl, at, AS_ROOT, "snapshot", "save", file) == f"Snapshot saved at {file}\n"
    assert has_format_of_etcd(file)
    assert run(etcdctl, "snapshot", "status", file).split(", ")[:2] == run(ETCDUTL, "snapshot", "status", file).split(", ")[:2]
    with make_cluster(ETCD, nodes=1, starts=False) as etcd:
        restore(ETCDUTL, file, etcd)
        client = Client(etcd.members[0])
        assert (client.keys(), client.revision()) == (keys, revision)
        check_logins(etcd.members[0])
    with make_cluster(keel.program, nodes=1, starts=False) as other:
        restore(etcdctl, file, other)
        check_logins(other.members[0])
        assert '"mail"' in run(KEELCTL, f"--endpoints={endpoints(other)}", AS_ROOT, "table", "get", "users", "1")
    run(KEELCTL, at, AS_ROOT, "snapshot", "save", file)
    assert not has_format_of_etcd(file), "under its own name, keelctl writes Keel's format"
    run(etcdctl, "snapshot", "restore", file, f"--data-dir={keel.directory}/restored")


@pytest.mark.cluster(nodes=1)
def test_flags_that_need_the_format_of_keel_are_refused(keel, etcdctl):
    file, key = keel.directory / "keel.db", keel.directory / "key"
    key.write_text("ab" * 32)
    for flag in (f"--key-file={key}", f"--recovery-key={key}", f"--data-dir={keel.members[0].data_dir}"):
        assert "keelctl snapshot save" in run(etcdctl, f"--endpoints={endpoints(keel)}", "snapshot", "save", file, flag, succeeds=False)
        assert not list(keel.directory.glob("keel.db*"))


def test_a_cluster_with_encrypted_backups_gives_a_plain_file_only_on_request(site, etcdctl):
    a, = site.start("a")
    file = site.folder / "keel.db"
    as_etcdctl = {"program": etcdctl, "KEELCTL_CONFIG": str(a.folder / "keelctl.conf")}
    keelctl("snapshot", "save", file, fails="the backups of this cluster are encrypted, but", **as_etcdctl)
    assert not file.exists()
    keelctl("snapshot", "save", file, "--plain", **as_etcdctl)
    assert has_format_of_etcd(file)
    keelctl("snapshot", "status", file, **as_etcdctl)
