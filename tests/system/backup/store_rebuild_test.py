"""Tests that real members whose stores are all damaged rebuild them from the archive, without an operator."""

import shutil

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, equal_hashes, rpc
from tests.support.load import Load
from tests.system.backup.calls import keelctl, wait_until_archived
from tests.system.faults.calls import KV, call, parts

# With so short a log, only the archive has the first writes.
pytestmark = pytest.mark.cluster(starts=False, extra=["--log-kept-bytes=65536", "--log-level=debug"])


def add_archive(cluster):
    archive = cluster.directory / "archive"
    archive.mkdir()
    cluster.extra.append(f"--archive={archive}")
    return archive


def put_once(member, session):
    """Sends the first write of the session, and returns its revision."""
    reply = call(member, KV + "Put", rpc.PutRequest(key=b"once", value=b"v"),
                 [("keel-session", str(session)), ("keel-sequence", "1"), ("keel-nonce", "7")])
    return rpc.PutResponse.FromString(reply).header.revision


def trim_logs(cluster):
    end = cluster.leader().last_index()
    wait_until_archived(cluster)
    for number in range(4):
        wait_for("a put succeeds", lambda: cluster.leader().put(f"large/{number}", "x" * 50_000))
    for member in cluster.members:
        wait_for(f"{member.name} has trimmed its log", lambda: member.has_trimmed(end), 60)


def delete_store(member):
    shutil.rmtree(member.data_dir / "kv")


def overwrite_store(member):
    """Spares the values, because their files are also those of the log."""
    for path in member.data_dir.glob("kv/store-*/*"):
        if path.suffix != ".values":
            path.write_bytes(b"!" * path.stat().st_size)


def identity_of(member):
    with Client([member]) as client:
        header = client.status().header
    return header.cluster_id, header.member_id


@pytest.mark.parametrize("is_encrypted", [pytest.param(False, id="alone", marks=pytest.mark.cluster(nodes=1)),
                                          pytest.param(True, id="three-encrypted")])
def test_a_cluster_without_an_intact_store_heals_itself(cluster, is_encrypted):
    add_archive(cluster)
    if is_encrypted:
        key = cluster.directory / "key"
        key.write_text("7" * 64)
        key.chmod(0o600)
        cluster.extra += [f"--encryption-key-file={key}", f"--archive-key-file={key}"]
    cluster.start()
    first = cluster.members[0]
    identities = [identity_of(member) for member in cluster.members]
    (session,) = parts(call(first, "/keel.api.Session/Open", b""), 2)
    revision = put_once(first, session)
    trim_logs(cluster)
    with Load(cluster.members, writers=2, readers=1, pause_s=0.02) as load:
        load.wait_writes(50)
        for member in cluster.members:
            member.kill()
        for member, damage in zip(cluster.members, (overwrite_store, delete_store, overwrite_store)):
            damage(member)
            member.start()
        cluster.wait_healthy(timeout_s=100)
        load.wait_writes(20, 60)
    load.demand_nothing_lost()
    assert any("a copy from the archive" in member.log() for member in cluster.members)
    assert put_once(first, session) == revision, "a retry counts once"
    assert [identity_of(member) for member in cluster.members] == identities
    wait_for("the members have the same history", lambda: equal_hashes(cluster.members, 0))
    with Client([first]) as client:
        assert client.status().header.revision < first.last_index(), "the revision has not jumped"
    wait_until_archived(cluster)


@pytest.mark.cluster(nodes=1)
def test_without_its_archive_a_member_says_what_to_do_and_heals_when_it_is_back(cluster):
    member, archive = cluster.members[0], add_archive(cluster)
    cluster.start()
    assert member.put("key", "value")
    trim_logs(cluster)
    member.kill()
    delete_store(member)
    away = archive.rename(cluster.directory / "away")
    member.start()
    wait_for("the member runs without its state", lambda: member.metric("keel_raft_state_lost") == 1)
    assert any("event=store_rebuild_failed" in line and "keelctl restore" in line for line in member.log().splitlines())
    assert "has a damaged or incomplete store" in keelctl("doctor", "--watch-for=1ms", member=member).stdout
    member.kill()
    away.rename(archive)
    cluster.start()
    member.await_values({"key": "value"})
