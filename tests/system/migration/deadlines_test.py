"""Tests counters and keys with a TTL through keelctl, the JSON gateway and etcdctl, and follows such keys through
every kind of copy. These are the promises of docs/reference/counters.md."""

import base64
import contextlib
import json
import re
import signal
import subprocess
import threading
import urllib.error
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CALL_TIMEOUT_S, PATIENT_CLIENT, PATIENT_ENVIRONMENT, end_client
from tests.support.proxy import Proxy
from tests.system.backup.calls import wait_until_archived
from tests.system.migration.clusters import ETCD, ETCDUTL, KEELCTL, endpoints, make_cluster, restore, run, save

pytestmark = pytest.mark.cluster(make=make_cluster)
HOUR_MS = 3_600_000
# Some steps must end before a key expires. On a busy machine they need one of the longer times.
SHORT_TTLS = ("1s", "4s", "16s", "64s")


def keelctl(keel, line, *more, at=None, code=0, stdin=None):
    """Runs the command on `keel`, or on the cluster or proxy with the endpoints `at`. Returns all that it printed."""
    command = [KEELCTL, f"--endpoints={at or ','.join(each.endpoint for each in keel.running())}", *line.split(), *more]
    done = subprocess.run(command, input=stdin or "", text=True, capture_output=True, timeout=120, check=False,
                          env=PATIENT_ENVIRONMENT)
    assert done.returncode == code, f"{line}: {done.stdout}{done.stderr}"
    return (done.stdout + done.stderr).strip()


def encode(text):
    return base64.b64encode(text.encode()).decode()


def post(cluster, path, request):
    """Returns the reply of the JSON gateway, or its error."""
    try:
        reply = urllib.request.urlopen(f"{cluster.running()[0].client_url}/v3/{path}", json.dumps(request).encode(), CALL_TIMEOUT_S)
    except urllib.error.HTTPError as error:
        reply = error
    with reply:
        return json.load(reply)


def read(cluster, key, **fields):
    """Returns the value and the deadline of the key, or None."""
    reply = post(cluster, "kv/range", {"key": encode(key), **fields})
    if "header" not in reply:
        raise ValueError(reply)
    return next(((base64.b64decode(kv.get("value", "")).decode(), int(kv.get("expires_at_ms", 0))) for kv in reply.get("kvs", ())), None)


def put(keel, key, value, ttl="1h"):
    """Returns the deadline, or 0 if the key has already expired."""
    keelctl(keel, f"put --ttl {ttl} {key} {value}")
    return (read(keel, key) or ("", 0))[1]


def wait_until_gone(cluster, key):
    wait_for(f"{key} is deleted", lambda: read(cluster, key) is None, 120)


def let_time_pass(keel, ttl):
    """Waits until this cluster has deleted a new key with the TTL, so that others would have deleted older ones."""
    put(keel, "clock", "x", ttl)
    wait_until_gone(keel, "clock")


def revision_of(cluster):
    return int(post(cluster, "kv/range", {"key": encode("a")})["header"]["revision"])


@contextlib.contextmanager
def running(keel, *words):
    """Runs keelctl in the background, and yields the process and the path of its output."""
    log = keel.directory / f"{words[0]}.log"
    with open(log, "wb") as out, subprocess.Popen([KEELCTL, *words], stdout=out, stderr=out, env=PATIENT_ENVIRONMENT) as process:
        try:
            yield process, log
        finally:
            process.kill()
            print(log.read_text())


def check_counters(keel):
    assert [keelctl(keel, f"add n {words}") for words in ("5", "-7", "--min -3 -1", "+3 --max=0")] == ["5", "-2", "-3", "0"]
    assert 'outside its bounds (value 0, delta -1, min 0): key "n"' in keelctl(keel, "add n -1 --min 0", code=1)
    assert "outside its bounds" in keelctl(keel, "add n 1 --max 0", code=1)
    assert "not a whole 64-bit number" in keelctl(keel, "add n 1.5", code=128)
    assert "not supported" in keelctl(keel, "add n 1 -w table", code=4)
    assert "127.0.0.1:1" in keelctl(keel, "add n 1", at="127.0.0.1:1", code=2)
    assert json.loads(keelctl(keel, "add n 2 -w json"))["value"] == 2
    order = "\nadd n -1 --min 0\nadd last 1\nput order tea --ttl 1h\n\n\n"
    assert keelctl(keel, "txn", stdin=order).split() == ["SUCCESS", "1", "1", "OK"]
    assert (read(keel, "order")[0], read(keel, "order")[1] > 0) == ("tea", True)

    add = {"request_add": {"key": encode("n"), "delta": -1, "min": 0}}
    assert post(keel, "keel/txn", {"success": [add]})["responses"] == [{"response_add": {}}]
    assert post(keel, "keel/txn", {"success": [add]})["code"] == 11
    misspelled = {"request_add": {"key": encode("n"), "delta": -1, "minimum": 0}}
    assert post(keel, "keel/txn", {"success": [misspelled]})["code"] == 3
    assert keel.etcdctl("get", "n").stdout == "n\n0\n"


def check_a_lost_reply(keel):
    requests, is_armed = [], threading.Event()

    def note(data):
        if b"only-once" in data:
            requests.append(data)
            if len(requests) == 1:
                is_armed.set()

    def lose(_):
        if is_armed.is_set():
            is_armed.clear()
            wait_for("the add has taken effect", lambda: read(keel, "only-once"))
            raise OSError
    with Proxy(keel, note, lose) as proxy:
        assert keelctl(keel, "add only-once 1", at=proxy.endpoint) == "1"
    assert (len(requests) > 1, read(keel, "only-once")) == (True, ("1", 0))


def check_ttls(keel):
    for words in ("--ttl soon", "--ttl 0s", "--ttl 1h --lease 7b"):
        assert "TTL" in keelctl(keel, f"put login ann {words}", code=128)
    before_ms = int(post(keel, "keel/txn", {})["time_ms"])
    deadline = put(keel, "login", "ann")
    assert abs(deadline - before_ms - HOUR_MS) < HOUR_MS / 4, f"{deadline} is an hour after {before_ms}"
    shown = json.loads(keelctl(keel, "ttl login -w json"))
    assert (shown["expires_at_ms"], round(shown["remaining_ms"] / HOUR_MS)) == (deadline, 1)
    assert f'"expires_at_ms":{deadline}' in keelctl(keel, "get login -w json")
    assert f'"ExpiresAtMs" : {deadline}' in keelctl(keel, "get login -w fields")
    assert "(deadline 2" in keelctl(keel, "history login")
    assert (keelctl(keel, "get login"), keel.etcdctl("get", "login").stdout) == ("login\nann", "login\nann\n")
    assert re.fullmatch(r"(9h5\d|10h0)m\d+s", keelctl(keel, "ttl login 10h")), "the new time is shown"
    assert round((read(keel, "login")[1] - deadline) / HOUR_MS) == 9
    assert "OK\nlogin\nann" in keelctl(keel, "put login bob --ttl 1h --prev-kv")
    keelctl(keel, "put login --ignore-value")
    assert (keelctl(keel, "ttl login"), read(keel, "login")) == ("none", ("bob", 0))
    for words in ("missing", "missing 1h"):
        assert "key not found" in keelctl(keel, f"ttl {words}", code=1)

    start = f"--rev={revision_of(keel) + 1}"
    put(keel, "brief", "x", "1ms")
    watch = keel.start_client("etcdctl", *PATIENT_CLIENT, "watch", "brief", start)
    assert [watch.stdout.readline().strip() for _ in range(5)] == ["PUT", "brief", "x", "DELETE", "brief"]
    end_client(watch)
    watch = keel.start_client(KEELCTL, *PATIENT_CLIENT, "watch", "brief", start, "-w", "json")
    assert '"expires_at_ms":' in watch.stdout.readline()
    end_client(watch)
    assert "its TTL has run out" in keelctl(keel, f"undo brief --yes --to-revision {start[6:]}")
    assert read(keel, "brief") is None


def check_rewrites(keel):
    deadline = put(keel, "app/a", "1")
    first = revision_of(keel)
    keelctl(keel, "add app/a 1")
    assert read(keel, "app/a") == ("2", deadline)
    keelctl(keel, "apply -f - --prefix app/", stdin="a: 4")
    assert "not pruned: 1" in keelctl(keel, "apply -f - --prefix app/ --prune", stdin="b: 1")
    assert "left out: 1" in keelctl(keel, "get --tree app/")
    assert read(keel, "app/a") == ("4", deadline)
    keelctl(keel, f"export app/ --output {keel.directory}/keys.jsonl")
    keelctl(keel, "put app/a 1")
    keelctl(keel, f"undo app/a --yes --to-revision {first}")
    assert read(keel, "app/a") == ("1", deadline)
    keelctl(keel, "del app/a")
    keelctl(keel, f"import {keel.directory}/keys.jsonl")
    assert [read(keel, "app/a"), read(keel, "app/b")] == [("4", deadline), ("1", 0)]


@pytest.mark.cluster(nodes=1, starts=False)
def test_commands_set_show_and_keep_counters_and_deadlines(keel):
    audit, (member,) = keel.directory / "audit.log", keel.members
    keel.start(f"--audit-log-path={audit}")
    check_counters(keel)
    timed = re.findall(r'^etcd_server_request_duration_seconds_count\{type="Txn",success="true"\} (\d+)', member.fetch("/metrics")[1], re.M)
    assert len(timed) == 1 and int(timed[0]) > 0, f"Keel's transactions are timed: {timed}"
    check_a_lost_reply(keel)
    check_ttls(keel)
    check_rewrites(keel)
    assert [member.metric("keel_expiring_keys"), member.metric("keel_keys_expired_total")] == [2, 1]
    line = wait_for("the order is audited", lambda: [each for each in audit.read_text().splitlines() if '"order"' in each and "/keel.api.KV/Txn" in each])[0]
    assert {each["key"] for each in json.loads(line)["keys"]} == {"n", "last", "order"}


@pytest.mark.cluster(nodes=1)
def test_etcd_gets_the_keys_without_their_deadlines(keel):
    deadline = put(keel, "login", "ann")
    file = save(keel, keel.directory / "keel.db")
    with make_cluster(ETCD, nodes=1, starts=False) as etcd:
        restore(ETCDUTL, file, etcd)
        assert read(etcd, "login") == ("ann", 0)
        for line in ("add n 1", "put --ttl 1h login bob", "ttl login"):
            assert "the server is etcd" in keelctl(keel, line, at=endpoints(etcd), code=1)
        assert [read(etcd, "n"), read(etcd, "login")] == [None, ("ann", 0)]
        # The file of etcd still has the deadline, but its replies may lack it.
        with make_cluster(keel.program, nodes=1) as back:
            keelctl(back, f"migrate --from {endpoints(etcd)} --to {endpoints(back)} --work-dir {back.directory}/work --switch")
            assert read(back, "login") == ("ann", deadline)
        keelctl(keel, "alarm disarm", at=endpoints(etcd))
        put(keel, "login", "bob")
        keelctl(keel, f"export --output {keel.directory}/keys.jsonl")
        assert "will never expire" in keelctl(keel, f"import {keel.directory}/keys.jsonl", at=endpoints(etcd))
        assert read(etcd, "login") == ("bob", 0)
    with make_cluster(keel.program, nodes=1, starts=False) as restored:
        restore(KEELCTL, file, restored)
        assert read(restored, "login") == ("ann", deadline)


def check_restore(keel, command, wanted):
    """The backup has the key `short`, whose deadline has passed."""
    with make_cluster(keel.program, nodes=1, starts=False) as restored:
        member, = restored.members
        run(KEELCTL, *command, f"--name={member.name}", f"--data-dir={member.data_dir}",
            f"--initial-cluster={restored.initial}", "--initial-cluster-token=test")
        restored.start()
        wait_until_gone(restored, "short")
        assert {key: read(restored, key, revision=revision_of(restored) - 1) for key in wanted} == wanted
        assert read(restored, "old") == wanted["old"]


@pytest.mark.cluster(nodes=1, starts=False)
def test_standbys_and_restores_keep_deadlines(keel):
    archive, file = keel.directory / "archive", keel.directory / "saved.keel"
    archive.mkdir()
    keel.start(f"--archive={archive}")
    wanted = {"old": ("x", put(keel, "old", "x"))}
    wait_for("the first base", lambda: list(archive.glob("*/*/base-*")))
    with contextlib.ExitStack() as stack:
        standbys = live, cold = [stack.enter_context(make_cluster(keel.program, nodes=1)) for _ in range(2)]
        follow = ("standby", "follow", f"--from={endpoints(keel)}")
        copiers = [stack.enter_context(running(each, *follow, f"--to={endpoints(each)}", f"--work-dir={each.directory}/work"))[0] for each in standbys]

        def catch_up():
            revision = revision_of(keel)
            for each in standbys:
                wait_for("the standby has caught up", lambda one=each: revision_of(one) >= revision, 120)
            return revision
        catch_up()
        wanted["new"] = ("x", put(keel, "new", "x"))
        for ttl in SHORT_TTLS:
            for copier in copiers:
                copier.send_signal(signal.SIGCONT)
            wanted["short"] = ("x", put(keel, "short", "x", ttl))
            keelctl(keel, f"snapshot save {file}")
            revision = catch_up()
            for copier in copiers:
                copier.send_signal(signal.SIGSTOP)
            if read(keel, "short"):
                break
        wait_until_gone(keel, "short")
        let_time_pass(keel, "500ms")
        for each in standbys:
            assert {key: read(each, key) for key in wanted} == wanted
        copiers[0].send_signal(signal.SIGCONT)
        wait_until_gone(live, "short")
        copiers[1].kill()
        keelctl(cold, "standby promote")
        wait_until_gone(cold, "short")
        assert read(cold, "new") == wanted["new"]
    check_restore(keel, ["snapshot", "restore", file, "--bump-revision=1000"], wanted)
    wait_until_archived(keel)
    check_restore(keel, ["restore", "--drill", archive, f"--to={revision}"], wanted)
    # This undo finds the old version only in the archive.
    keelctl(keel, "del new")
    keelctl(keel, f"compaction {revision_of(keel)}")
    keelctl(keel, f"undo new --yes --to-revision {revision} --archive {archive}")
    assert read(keel, "new") == wanted["new"]


@pytest.mark.cluster(nodes=1)
def test_a_fenced_cluster_expires_nothing(keel):
    with make_cluster(keel.program, nodes=1) as other:
        for ttl in SHORT_TTLS:
            put(keel, "short", "x", ttl)
            keel.members[0].call("/keel.api.Standby/Fence", bytes([8, 1, 16, 7]))  # FENCE_WRITES, for cluster 7
            if read(keel, "short"):
                break
            keelctl(keel, "switchover undo")
        let_time_pass(other, ttl)
        let_time_pass(other, "500ms")
    assert read(keel, "short"), "the key is still there"
    keelctl(keel, "switchover undo")
    wait_until_gone(keel, "short")


def test_neither_a_new_leader_nor_a_restart_extends_a_ttl(keel):
    deadline = put(keel, "long", "x")
    for is_restart in (False, True):
        leader = keel.leader()
        keelctl(keel, "put --ttl 1s short x")
        for member in keel.running() if is_restart else [leader]:
            member.kill()
        if is_restart:
            keel.start()
        wait_until_gone(keel, "short")
        assert read(keel, "long") == ("x", deadline)
        deletion = post(keel, "history/changes", {"key": encode("short"), "limit": 1})["changes"][0]
        assert "after" not in deletion and int(deletion["time_ms"]) >= int(deletion["before"]["expires_at_ms"]), f"{deletion} is not early"
