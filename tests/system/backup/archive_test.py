"""Tests the continuous archive of real clusters: any moment can be restored, although members fail."""

import base64
import bisect
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import threading
import time

import grpc
import pytest
from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, field
from tests.support.settings import program_path
from tests.system.backup.calls import KEELCTL, keelctl, make_leader, now_ms, succeeds, wait_until_archived, wait_until_voters

PROBE = program_path("keel-archive-probe")
pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])


def start(cluster, *more):
    cluster.archive = os.path.join(cluster.directory, "archive")
    os.mkdir(cluster.archive)
    cluster.extra += [f"--archive={cluster.archive}", "--auto-compaction-retention=0", *more]
    cluster.start()
    wait_until_archived(cluster)


class Model:
    """Knows the keys at every revision, from a watch on a member that is never killed."""

    def __init__(self, member):
        self.changes = {}
        self.process = subprocess.Popen(
            member.cluster.client_command(KEELCTL, "watch", "--prefix", "", "--rev=1", "-w", "json", endpoints=[member]),
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self):
        for line in self.process.stdout:
            for event in json.loads(line).get("Events") or []:
                kv = event["kv"]
                key = base64.b64decode(kv["key"]).decode()
                value = base64.b64decode(kv.get("value", "")).decode()
                is_put = event.get("type", 0) in (0, "PUT")
                self.changes.setdefault(int(kv["mod_revision"]), []).append((key, value if is_put else None))

    def close(self):
        self.process.kill()
        self.process.wait()
        self.thread.join()

    def at(self, revision):
        keys = {}
        for changed in sorted(self.changes):
            if changed > revision:
                break
            for key, value in self.changes[changed]:
                if value is None:
                    keys.pop(key, None)
                else:
                    keys[key] = value
        return keys


class Writer:
    """Sends random writes one after another to random members, and records the time of each request and reply."""

    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.random = random.Random(seed)
        self.writes = []  # (time sent, time acknowledged, revision, change)
        self.number = 0

    def write(self, count):
        done = 0
        while done < count:
            self.number += 1
            key = f"k{self.random.randrange(25)}"
            value = None if self.random.randrange(5) == 0 else f"v{self.number}"
            request = field(1, key.encode())
            member = self.random.choice(self.cluster.running())
            sent = now_ms()
            try:
                if value is None:
                    answer = member.call("/etcdserverpb.KV/DeleteRange", request)
                else:
                    answer = member.call("/etcdserverpb.KV/Put", request + field(2, value.encode()))
            except grpc.RpcError:
                continue
            self.writes.append((sent, now_ms(), rpc.PutResponse.FromString(answer).header.revision, (key, value)))
            done += 1


class Probe:
    """Runs keel-archive-probe, which restores the archive to many points."""

    def __init__(self, cluster):
        # The probe writes and deletes fifty directories, so keep them in memory if possible.
        memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else cluster.directory
        self.scratch = tempfile.mkdtemp(prefix="keel_points_", dir=memory)
        self.process = subprocess.Popen([PROBE, cluster.archive, self.scratch], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)

    def ask(self, line):
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.stdin.close()
        self.process.wait()
        shutil.rmtree(self.scratch, ignore_errors=True)


def kill_all(cluster):
    for member in cluster.running():
        member.kill()


def check_points(cluster, model, writer, count, seed):
    """Restores `count` random moments and revisions, and compares each result with the model."""
    prng = random.Random(seed)
    acknowledged = sorted((write[1], write[2]) for write in writer.writes)
    # A delete that finds no key makes no revision; its reply may name the revision of an earlier write.
    made = {}
    for began, _, revision, change in writer.writes:
        if change in model.changes.get(revision, []):
            made.setdefault(revision, began)
    sent = sorted((began, revision) for revision, began in made.items())
    revisions = sorted(model.changes)

    def bounds(moment):
        """Returns the lowest revision that a restore to that moment may give, and the first that is too high."""
        low = max((one[1] for one in acknowledged[:bisect.bisect_left(acknowledged, (moment, 0))]), default=0)
        high = min((one[1] for one in sent[bisect.bisect_right(sent, (moment, sys.maxsize)):]), default=sys.maxsize)
        return low, high

    with Probe(cluster) as probe:
        times = sorted(set(probe.ask("times")["times"]))
        # A restore refuses a moment before the first key.
        first_put_ms = min(moment for moment, revision in acknowledged if revision > 1)
        with_keys = [each for each in times[1:-1] if each > first_put_ms + 1]
        for number in range(count):
            if number % 3 == 0:
                wanted = prng.choice(revisions[1:])
                got = probe.ask(f"revision {wanted}")
                assert got.get("revision") == wanted, f"revision {wanted}: {got}"
            else:
                # Pick a moment within a millisecond of a commit, or any other one.
                at = prng.choice(with_keys)
                moment = at + prng.choice((-1, 0, 1)) if number % 3 == 1 else prng.randint(with_keys[0], times[-1])
                got = probe.ask(f"time {moment}")
                assert "revision" in got, f"time {moment}: {got}"
                assert got["timeMs"] <= moment, f"time {moment}: {got}"
                later = times[bisect.bisect_right(times, moment):][:1]
                assert got["timeMs"] == times[bisect.bisect_right(times, moment) - 1], (
                    f"time {moment} must include the last entry before {later}: {got}")
                low, high = bounds(moment)
                assert low <= got["revision"] < high, f"time {moment}: {got['revision']} not in [{low}, {high})"
            assert got["keys"] == model.at(got["revision"]), f"point {number}: {got} is not {model.at(got['revision'])}"
        got = probe.ask("latest")
        assert got["keys"] == model.at(revisions[-1]), f"the latest: {got}"


@pytest.mark.cluster(starts=False)
def test_any_moment_can_be_restored(cluster):
    """Restores 50 moments and revisions after killed leaders, a compaction, and the loss of a member."""
    start(cluster, "--archive-base-interval=1s")
    lost, second, third = cluster.members
    model = Model(third)
    writer = Writer(cluster, 1)
    try:
        writer.write(60)
        make_leader(cluster, lost)
        writer.write(40)
        lost.kill()
        shutil.rmtree(lost.data_dir)
        writer.write(60)
        make_leader(cluster, third)
        wait_for("the watch has caught up", lambda: max(model.changes, default=0) >= writer.writes[-1][2])
        succeeds("compaction", str(writer.writes[-1][2] - 5), member=third)
        writer.write(40)
        make_leader(cluster, second)
        writer.write(30)
        second.kill()
        second.start()
        wait_for("a new leader accepts a write", lambda: writer.write(1) is None)
        writer.write(60)
        wait_for("the archive has several bases", lambda: sum(
            member.log().count("event=archive_base") for member in cluster.members) > 1)
        wait_until_archived(cluster)
        last = writer.writes[-1][2]
        wait_for("the watch has received the last write", lambda: max(model.changes, default=0) >= last)
        kill_all(cluster)
        text = succeeds("archive", "verify", cluster.archive)
        assert "complete and consistent" in text and "gap" not in text, text
        assert " 1 full snapshots" not in text, f"there must be several bases: {text}"
        print(f"  {len(writer.writes)} writes\n  " + "\n  ".join(text.splitlines()[1:]), flush=True)
        check_points(cluster, model, writer, 50, 2)
    finally:
        model.close()


@pytest.mark.cluster(starts=False)
def test_a_cluster_returns_to_the_moment_before_a_mistake(cluster):
    """Loses all members, and restores the cluster to the moment before a mistake."""
    start(cluster)
    one = cluster.members[0]
    for number in range(20):
        wait_for("a put", lambda: one.put(f"a{number}", "before"))
    moment = now_ms()
    time.sleep(0.01)
    wait_for("a mistake", lambda: keelctl("del", "--prefix", "a", member=one).returncode == 0)
    wait_until_archived(cluster)
    kill_all(cluster)
    for member in cluster.members:
        shutil.rmtree(member.data_dir)

    def restore(member):
        return keelctl("restore", "--drill", cluster.archive, f"--to={moment}", f"--name={member.name}", f"--data-dir={member.data_dir}",
                       f"--initial-cluster={cluster.initial}", "--initial-cluster-token=again")
    assert "only one member restores" in restore(cluster.members[1]).stderr
    restored = restore(one)
    assert restored.returncode == 0 and "Then start n2 and n3" in restored.stdout, restored
    cluster.start(initial_cluster_token="again")
    wait_until_voters(cluster)
    for number in range(20):
        wait_for("a key is restored", lambda: cluster.members[number % 3].has(f"a{number}", "before"))
    wait_for("the restored cluster accepts a write", lambda: one.put("after", "restore"))
    # The new cluster has an archive of its own beside the old one.
    wait_for("the new cluster creates its archive", lambda: len(os.listdir(cluster.archive)) == 2)
    wait_until_archived(cluster)
    assert "restored from revision 21 of the cluster" in succeeds("archive", "status", cluster.archive)
    for name in os.listdir(cluster.archive):
        succeeds("archive", "verify", cluster.archive, f"--cluster-id={name}")


@pytest.mark.cluster(starts=False)
def test_without_an_archive_writes_continue_until_there_is_a_gap(cluster):
    """While the archive is unavailable, writes succeed and the alarm is on. A full log then causes a gap."""
    start(cluster, "--log-kept-bytes=2000000")
    one = cluster.members[0]
    wait_for("a put", lambda: one.put("early", "x"))
    wait_until_archived(cluster)
    away = cluster.archive + ".away"
    os.rename(cluster.archive, away)
    leader = cluster.leader()
    wait_for("a put", lambda: one.put("during", "x"))
    wait_for("the alarm is on", lambda: leader.metric("keel_archive_alarm") == 1)
    # Write more than the log may keep, so that members delete entries that were not archived.
    bulk = b"x" * 50_000

    def has_gap():
        with grpc.insecure_channel(one.endpoint) as channel:
            put = channel.unary_unary("/etcdserverpb.KV/Put")
            for number in range(40):
                request = field(1, b"bulk%d" % number) + field(2, bulk)
                try:
                    put(request, timeout=5)
                except grpc.RpcError:
                    pass
        return cluster.leader().metric("keel_archive_gaps_total") >= 1
    wait_for("members deleted entries that are not archived", has_gap, 60)
    # An earlier moment may lie before the gap, because the leader still stores the entries that it has in memory.
    during = now_ms()
    wait_for("a later millisecond", lambda: now_ms() > during + 1)
    for _ in range(10):
        assert one.put("still", "serving"), "writes must succeed without an archive"
    os.rename(away, cluster.archive)
    wait_for("there is a new base", lambda: cluster.leader().metric("keel_archive_alarm") == 0, 60)
    wait_for("a put", lambda: one.put("later", "x"))
    wait_until_archived(cluster)
    wait_for("verify reports the gap", lambda: "gap" in keelctl("archive", "verify", cluster.archive).stdout)
    kill_all(cluster)
    text = succeeds("archive", "verify", cluster.archive)
    assert "gap: indexes" in text, text
    made = os.path.join(cluster.directory, "made")
    flags = [cluster.archive, "--drill", f"--data-dir={made}", "--name=n1", f"--initial-cluster={cluster.initial}"]
    refused = keelctl("restore", f"--to={during + 1}", *flags)
    assert refused.returncode != 0 and "gap" in refused.stderr, refused.stderr
    assert not os.path.exists(made), "a refused restore must create nothing"
    succeeds("restore", *flags)


@pytest.mark.cluster(starts=False, nodes=1)
def test_a_lost_segment_is_followed_by_a_new_base(cluster):
    """The segments after the lost one are useless until then."""
    start(cluster, "--archive-rehearsal-interval=0")
    member, archive, segments = cluster.members[0], pathlib.Path(cluster.archive), []
    for number in range(3):
        wait_for("a put", lambda n=number: member.put("key", str(n)))
        wait_until_archived(cluster)
        segments.append(max(archive.glob("*/*/segment-*.kseg"), key=lambda path: (path.stat().st_mtime_ns, path.name)))
    kill_all(cluster)
    segments[1].unlink()
    restore = ("restore", "--drill", cluster.archive, f"--data-dir={cluster.directory}/made", "--name=n1", f"--initial-cluster={cluster.initial}")
    assert "missing" in keelctl(*restore).stderr
    cluster.start()
    wait_for("there is a new base", lambda: " 2 full snapshots" in succeeds("archive", "status", cluster.archive), 120)
    assert member.metric("keel_archive_lost") == 1, "losses"
    assert "LOST: one or more of the segments between" in succeeds("archive", "status", cluster.archive)
    assert "Restored revision 4 " in succeeds(*restore)


@pytest.mark.cluster(starts=False)
def test_a_lost_cluster_loses_only_the_last_moments(cluster):
    """Kills all members during writes. The archive may lack only the writes of the last moments."""
    start(cluster)
    leader = cluster.leader()
    exposures = []
    acknowledged = []  # (time, number)
    stopped = threading.Event()

    def put():
        number = 0
        while not stopped.is_set():
            if leader.put("counter", str(number)):
                acknowledged.append((now_ms(), number))
            number += 1
            stopped.wait(0.005)
    writer = threading.Thread(target=put)
    writer.start()
    try:
        wait_for("some writes", lambda: len(acknowledged) > 50, 120)
        committed = wait_for("the commit index", lambda: leader.metric("etcd_server_proposals_committed_total"))
        wait_for("the archive has them", lambda: exposures.append(leader.metric("keel_archive_exposure_seconds") or 0)
                 or (cluster.leader().metric("keel_archive_index") or 0) >= committed, 120)
        died = now_ms()
        kill_all(cluster)
    finally:
        stopped.set()
        writer.join()
    last = acknowledged[-1][1]  # writes go on until the last member is killed
    acknowledged = [one for one in acknowledged if one[0] <= died]
    with Probe(cluster) as probe:
        got = probe.ask("latest")
    restored = int(got["keys"]["counter"])
    lost = [when for when, number in acknowledged if number > restored]
    assert restored <= last + 1, f"{restored} was never written"
    assert restored > acknowledged[0][1], "the archive must contain some of the writes"
    # The test only prints the exposure, because it depends on the machine.
    print(f"  {len(acknowledged)} writes in {died - acknowledged[0][0]} ms; the exposure was {max(exposures):.3f} s at "
          f"most in {len(exposures)} samples; lost: {len(lost)}, the oldest {died - min(lost, default=died)} ms old",
          flush=True)
