"""Tests the settings of a cluster with real members and `keelctl settings`."""

import base64
import json
import random
import shutil
import urllib.request

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CALL_TIMEOUT_S, CHEAP_PASSWORDS, STEADY_LEADER, Cluster, field
from tests.system.backup.calls import UNUSED_MEMBER, keelctl, make_leader, succeeds, wait_until_archived

pytestmark = pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER, CHEAP_PASSWORDS])
PUT = "/etcdserverpb.KV/Put"


def settings(member, *words):
    """Returns the value and the source of each setting that the command shows."""
    shown = json.loads(succeeds("settings", *map(str, words), "-w", "json", member=member))
    return {each["name"]: (each["value"], each["source"]) for each in shown}


def refusal(member, *words):
    result = keelctl("settings", *map(str, words), member=member)
    assert result.returncode == 1, result.stdout
    return result.stderr


def new_folder(cluster, name):
    (cluster.directory / name).mkdir()
    return cluster.directory / name


def hiding(folder):
    """Returns a runner for a member that has an empty directory there."""
    return ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount -t tmpfs keel-test "$0" && exec "$@"', folder]


def restart(member, *flags):
    member.kill()
    member.start(*flags)
    wait_for("the member answers", lambda: keelctl("settings", "list", member=member).returncode == 0)


def check_archived(cluster, archive, value):
    wait_for("a put", lambda: cluster.leader().put("key", value))
    wait_until_archived(cluster)
    succeeds("archive", "verify", str(archive))
    with Cluster(cluster.program, nodes=1, extra=[f"--restore-from={archive}"]) as drill:
        assert drill.members[0].has("key", value)
        assert settings(drill.members[0], "list")["archive"] == ("", "default")
    assert len(list(archive.iterdir())) == 1, "the drill has written to the archive"


def test_the_archive_starts_changes_moves_and_ends_without_a_restart(cluster):
    member, first, second = cluster.members[0], new_folder(cluster, "first"), new_folder(cluster, "second")
    assert settings(member, "set", "archive", first) == {"archive": (str(first), "cluster")}
    wait_until_archived(cluster)
    settings(member, "set", "archive-interval", "20ms")
    check_archived(cluster, first, "one")
    settings(member, "set", "archive", second)
    check_archived(cluster, second, "two")
    wait_for("the old archive has a note", lambda: list(first.glob("*/left-*")))
    with Cluster(cluster.program, nodes=1, starts=False) as forgotten:
        forgotten.members[0].start(f"--restore-from={first}")
        wait_for("the restore is refused", lambda: "has left this archive" in forgotten.members[0].log(), 60)
    succeeds("restore", str(first), "--to=2", *UNUSED_MEMBER, f"--data-dir={cluster.directory}/old")
    settings(member, "reset", "archive")
    assert member.metric("keel_archive_enabled") == 0
    settings(member, "set", "archive", first)
    check_archived(cluster, first, "three")
    assert "archive_failed" not in member.log() and "archive_gap" not in member.log()
    assert member.stop() == 0


@pytest.mark.cluster(nodes=2, starts=False)
def test_a_leader_without_the_address_and_with_a_short_retention_keeps_all_backups(cluster):
    (first, other), archive = cluster.members, new_folder(cluster, "archive")
    first.start(f"--archive={archive}", "--archive-base-interval=100ms", "--archive-interval=20ms", "--archive-rehearsal-interval=0")
    other.start()

    def await_bases(count):
        wait_for(f"{count} bases", lambda: first.put("key", "value") and len(list(archive.glob("*/*/base-*.keel"))) >= count, 60)
        return set(archive.glob("*/*/base-*.keel"))
    await_bases(5)
    restart(other, "--archive-retention=1ms", "--archive-daily-bases=0")
    make_leader(cluster, other)
    old = await_bases(5)
    assert old < await_bases(len(old) + 4)
    wait_for("the log says which value holds", lambda: "event=flag_overridden name=archive-retention" in other.log())
    wait_for("doctor says it too", lambda: "--archive-retention on n2 differs" in keelctl("doctor", "--watch-for=1ms", member=first).stdout)


@pytest.mark.cluster(nodes=3)
def test_each_reachable_voter_tries_a_new_address(cluster):
    member, odd, archive = cluster.leader(), cluster.follower(), new_folder(cluster, "archive")
    assert "mount or create it" in refusal(member, "set", "archive", archive / "missing")
    key = cluster.directory / "key"
    key.write_text("1" * 64)
    restart(odd, f"--archive-key-file={key}")
    assert f"{odd.name} cannot use this archive: all members need the same --archive-key-file" in refusal(member, "set", "archive", archive)
    odd.runner = hiding(archive)
    restart(odd)
    assert f"{odd.name} cannot use this archive: it does not see" in refusal(member, "set", "archive", archive)
    assert settings(member, "list")["archive"] == ("", "default")
    assert list(archive.glob("*/*")) == []
    odd.kill()
    result = keelctl("settings", "set", "archive", str(archive), member=member)
    assert result.returncode == 0 and f"{odd.name} does not answer" in result.stderr, result.stderr
    check_archived(cluster, archive, "value")


@pytest.mark.cluster(starts=False)
def test_a_member_without_the_key_never_writes_plain_backups(cluster):
    member, archive, key = cluster.members[0], new_folder(cluster, "archive"), cluster.directory / "key"
    key.write_text("1" * 64)
    cluster.start(f"--archive={archive}", f"--archive-key-file={key}")
    wait_until_archived(cluster)
    member.kill()
    shutil.rmtree(next(archive.iterdir()))
    cluster.start()
    wait_for("the alarm", lambda: member.metric("keel_archive_alarm") == member.metric("keel_archive_unwritable") == 1)
    assert list(archive.iterdir()) == []


@pytest.mark.cluster(nodes=3, extra=["--election-timeout=2000", "--election-timeout-min=2000"], starts=False)
@pytest.mark.parametrize("lacks", ["key", "mount"])
def test_a_leader_that_cannot_archive_yields_to_a_member_that_can(cluster, lacks):
    (able, odd, _), archive, key = cluster.members, new_folder(cluster, "archive"), cluster.directory / "key"
    key.write_text("1" * 64)
    cluster.start(f"--archive={archive}", f"--archive-key-file={key}")
    wait_until_archived(cluster)
    wait_for("the log records that", lambda: able.put("key", "value") and len(list(archive.glob("*/*/segment-*"))) > 8, 60)
    make_leader(cluster, able)
    if lacks == "mount":
        odd.runner = hiding(archive)
    restart(odd, *([f"--archive-key-file={key}"] if lacks == "mount" else []))
    wait_for("it fails its check", lambda: odd.metric("keel_archive_unwritable") == 1, 60)
    make_leader(cluster, odd)
    wait_for("another member leads", lambda: cluster.leader() is not odd, 120)
    wait_until_archived(cluster)


@pytest.mark.cluster(extra=["--quota-backend-bytes=1048576"])
def test_the_flag_of_the_quota_holds_unless_the_cluster_has_a_value(cluster):
    member, generator = cluster.members[0], random.Random(1)

    def await_alarm():
        wait_for("NOSPACE", lambda: "NOSPACE" in succeeds("alarm", "list", member=member), 60)

    def await_room():
        wait_for("a put", lambda: member.put("key", "value"), 60)
    member.call(PUT, field(1, b"large") + field(2, generator.randbytes(1_400_000)))
    await_alarm()
    wait_for("the member remembers its quota", (member.data_dir / "disk_was_low").exists)
    restart(member, "--quota-backend-bytes=0")
    await_room()
    settings(member, "set", "quota-backend-bytes", "1MiB")
    await_alarm()
    restart(member, "--quota-backend-bytes=2000000000")
    assert member.metric("etcd_server_quota_backend_bytes") == 1 << 20
    settings(member, "set", "quota-backend-bytes", 0)
    await_room()
    assert settings(member, "reset", "quota-backend-bytes") == {"quota-backend-bytes": ("2000000000", "flag")}


@pytest.mark.cluster(extra=["--max-request-bytes=1"])
def test_limits_change_for_open_connections(cluster):
    member, large = cluster.members[0], b"v" * 2_200_000
    with cluster.open_channel(member.endpoint) as channel:
        def call(path, request):
            channel.unary_unary(path)(request, timeout=CALL_TIMEOUT_S)
        with pytest.raises(grpc.RpcError, match="larger than max"):
            call(PUT, field(1, b"key") + field(2, large))
        settings(member, "set", "max-request-bytes", "3MiB")
        call(PUT, field(1, b"key") + field(2, large))
        body = json.dumps({"key": "a2V5", "value": base64.b64encode(large[:1_000_000]).decode()}).encode()
        urllib.request.urlopen(f"{member.client_url}/v3/kv/put", body, CALL_TIMEOUT_S).close()
        txn = field(2, field(1, field(1, b"key"))) + field(2, field(2, field(1, b"other")))
        for name in ("max-key-bytes", "max-txn-ops", "max-txn-read-bytes"):
            settings(member, "set", name, 1)
            with pytest.raises(grpc.RpcError):
                call("/etcdserverpb.KV/Txn", txn)
            settings(member, "reset", name)
            call("/etcdserverpb.KV/Txn", txn)


@pytest.mark.cluster(extra=["--auto-compaction-retention=0"])
def test_compaction_begins_without_a_restart(cluster):
    member = cluster.members[0]
    assert member.put("key", "value")
    settings(member, "set", "auto-compaction-retention", "100ms")
    wait_for("a compaction", lambda: member.metric("etcd_debugging_mvcc_compact_revision") == 2)


@pytest.mark.cluster(extra=["--audit-log-path=stderr"])
def test_only_root_sets_valid_values_and_the_audit_log_shows_them(cluster):
    member = cluster.members[0]
    for name, value, words in (("colour", "red", "unknown setting"), ("archive", "here", "absolute path"), ("archive", "", "reset archive"),
                               ("archive", "s3://id:hush@bucket", "AWS_SECRET_ACCESS_KEY"), ("archive-interval", 0, "above 0"),
                               ("auto-compaction-retention", 1000, "10000rev"), ("quota-backend-bytes", 8, "at least"),
                               ("quota-backend-bytes", f"{1 << 24}TiB", "a size"), ("max-request-bytes", "17MiB", "at most")):
        assert words in refusal(member, "set", name, value)
    for command in ("user add root:pw", "user grant-role root root", "user add ann:pw", "auth enable"):
        succeeds(*command.split(), member=member)
    for command in ("list", "set max-txn-ops 7", "reset max-txn-ops"):
        assert "permission denied" in refusal(member, *command.split(), "--user=ann:pw")
    settings(member, "set", "max-txn-ops", 9, "--user=root:pw")
    wait_for("the audit log", lambda: '"result":"allowed","arguments":{"name":"max-txn-ops","new_value":"9"}' in member.log())
    assert "hush" not in member.log()
