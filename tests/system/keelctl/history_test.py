"""Tests `keelctl history`, `diff` and `undo` with real members: their output, other clients that write
meanwhile, leases, large undos, the archive, users, and etcd as the server."""

import base64
import json
import pathlib
import shutil
import signal
import subprocess
import urllib.error
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT, end_client, field
from tests.support.steady_cluster import SteadyAuthCluster, SteadyCluster
from tests.support.tls_cluster import PASSWORD, USER, client_flags
from tests.system.backup.calls import wait_until_archived
from tests.system.keelctl.calls import CODES, ETCD, KEELCTL, keelctl, lines, run

pytestmark = pytest.mark.cluster(make=SteadyCluster, nodes=1)


def as_json(cluster, *arguments):
    return json.loads(run(cluster, *arguments, "-w", "json"))


def decode(text):
    return base64.b64decode(text).decode("latin-1")


def put(cluster, key, value, *more):
    return str(as_json(cluster, "put", key, value, *more)["header"]["revision"])


def put_many(cluster, pairs, per_txn=100):
    puts = [field(2, field(2, field(1, key) + field(2, value))) for key, value in pairs.items()]
    for at in range(0, len(puts), per_txn):
        cluster.members[0].call("/etcdserverpb.KV/Txn", b"".join(puts[at : at + per_txn]), 60)
    return str(as_json(cluster, "get", "x")["header"]["revision"])


def contents(cluster, prefix):
    found = as_json(cluster, "get", "--prefix", prefix).get("kvs", [])
    return {decode(one["key"]): decode(one.get("value", "")) for one in found}


def summary(changes):
    return [(decode(one["key"]), *(decode(one[side]["value"]) if side in one else None for side in ("before", "after")))
            for one in changes]


def history(cluster, *arguments):
    return summary(as_json(cluster, "history", *arguments)["changes"])


def fails(cluster, code, words, *arguments, **options):
    result = keelctl(cluster, *arguments, **options)
    assert result.returncode == code, f"keelctl {' '.join(arguments)}: {result.stderr}"
    assert words in result.stderr


def await_question(cluster, *arguments):
    """Starts an undo, and returns it when it has shown its preview."""
    process = cluster.start_client(KEELCTL, "undo", *arguments)
    while "[y/N]" not in (line := process.stdout.readline()):
        assert line, "the undo asks before it ends"
    return process


def test_history_lists_a_key_or_a_prefix(cluster):
    first = put(cluster, "app/a", "1")
    put(cluster, "app/ab", "x")
    put(cluster, "other", "x")
    second = put(cluster, "app/a", "2")
    run(cluster, "del", "--prefix", "app/")
    of_key = [("app/a", "2", None), ("app/a", "1", "2"), ("app/a", None, "1")]
    assert history(cluster, "app/a") == of_key
    for arguments in (["app/"], ["app"], ["app/a", "--prefix"]):
        assert history(cluster, *arguments) == [of_key[0], ("app/ab", "x", None), of_key[1], ("app/ab", None, "x"), of_key[2]]
    assert history(cluster, "app/a", "--from", first, "--to", second) == of_key[1:2]
    assert history(cluster, "app/a", "--limit=2", "--from=1h") == of_key[:2]
    when = as_json(cluster, "history", "app/a")["changes"][1]["time"]
    assert run(cluster, "history", "app/a", "--to", when, "--limit=1") == f"revision {second}, {when}\n~ app/a\n    - 1\n    + 2\n"
    run(cluster, "compaction", second)
    result = keelctl(cluster, "history", "app/a")
    assert result.stdout.count("revision") == 1
    assert f"begins after revision {second}, {when}" in result.stderr


def test_the_gateway_serves_pages_and_refuses_bad_requests(cluster):
    def post(path, **body):
        try:
            with urllib.request.urlopen(f"{cluster.members[0].client_url}/v3/history/{path}", json.dumps(body).encode()) as reply:
                return json.load(reply)
        except urllib.error.HTTPError as error:
            return json.load(error)
    put(cluster, "k", "first")
    put(cluster, "k", "second")
    page = post("changes", key="aw==", limit=1, value_bytes_max=3)
    newest = page["changes"][0]
    assert (summary(page["changes"]), newest["after"]["value_size"]) == ([("k", "fir", "sec")], "6")
    page = post("changes", key="aw==", page_token=page["next_page_token"], max_revision=99)
    assert (summary(page["changes"]), page.get("next_page_token")) == ([("k", None, "first")], None)
    assert [post("revision", time_ms=time_ms)["revision"] for time_ms in (5, newest["time_ms"])] == ["1", "3"]
    assert "invalid page_token" in post("changes", key="aw==", page_token="////")["message"]
    assert "must not be negative" in post("changes", key="aw==", limit=-1)["message"]
    assert "key is not provided" in post("changes")["message"]


def test_diff_shows_changed_lines_and_escapes_control_characters(cluster):
    text = "".join(f"line {number}\n" for number in range(20))
    before = put_many(cluster, {b"c/text": text.encode(), b"c/same": b"1", b"c/gone": b"", b"c/blob": bytes(range(200))})
    put(cluster, "c/same", "2")
    run(cluster, "del", "c/gone")
    after = put_many(cluster, {b"c/text": text.replace("line 9\n", "nine\n").encode(), b"c/same": b"1",
                               b"c/\x1b[2J\xff": b"\x1b]0;title\x07", b"c/blob": bytes(range(1, 201))})
    shown = run(cluster, "diff", "c/", "--from", before)
    assert '+ "c/\\x1b[2J\\xff"\n    + "\\x1b]0;title\\a"\n~ c/blob\n    - (binary, 200 B' in shown
    assert (("- c/gone\n    - (empty)\n~ c/text\n      ...\n      line 7\n      line 8\n    - line 9\n    + nine\n"
             f"      line 10\n      line 11\n      ...\n\nFrom revision {before} to {after}: 1 created, 2 changed, 1 deleted.\n")
            in shown)
    assert summary(as_json(cluster, "diff", "c/g", "--from", after, "--to", before)["changes"]) == [("c/gone", None, "")]
    fails(cluster, CODES["error"], "does not exist yet", "diff", "c/", "--from=999")
    fails(cluster, CODES["feature"], "is not a moment", "diff", "c/", "--from=2026-11-21T12:00:00")


def test_an_undo_asks_and_is_one_revision_that_watchers_see(cluster):
    good = put_many(cluster, {b"app/a": b"1", b"app/b": b"1"})
    when = as_json(cluster, "history", "app/a")["changes"][0]["time"]
    put_many(cluster, {b"app/a": b"2", b"app/c": b"2", b"apple": b"2"})
    run(cluster, "del", "app/b")
    bad = put(cluster, "app/a", "3")
    undo = ("undo", "--prefix", "app/", "--to-time", when)
    assert f"~ app/a  (undoes revision {bad}, " in run(cluster, *undo, "--dry-run")
    fails(cluster, CODES["error"], "add --yes", *undo, stdin="")
    fails(cluster, CODES["error"], "nothing was written", *undo, "--force", stdin="\n")
    fails(cluster, CODES["feature"], "not supported", *undo, "--yes", "-w", "table")
    fails(cluster, CODES["feature"], "use --to-revision", "undo", "--prefix=app/", "--to-time=1790000000", "--yes")
    fails(cluster, CODES["arguments"], "undo takes one key", "undo", "--to-revision=1", "--yes")
    watch = cluster.start_client(KEELCTL, "watch", "--prefix", "app", f"--rev={int(bad) + 1}")
    try:
        assert f"Restored 3 keys as revision {int(bad) + 1}." in run(cluster, *undo, stdin="y\n")
        assert "".join(lines(watch, 9)) == "PUT\napp/a\n1\nPUT\napp/b\n1\nDELETE\napp/c\n\n"
    finally:
        end_client(watch)
    assert f"back to {good}: no changes." in run(cluster, *undo)
    run(cluster, "undo", "app/a", "--to-revision", bad, "-y")
    assert contents(cluster, "app") == {"app/a": "3", "app/b": "1", "apple": "2"}


def test_keys_that_were_touched_since_are_left_alone_unless_forced(cluster):
    good = put_many(cluster, {b"k/changed": b"good", b"k/quiet": b"good", b"k/flicker": b"good"})
    for force in ((), ("--force",)):
        put_many(cluster, {b"k/changed": b"bad", b"k/quiet": b"bad"})
        run(cluster, "del", "k/flicker", "k/o")
        undo = await_question(cluster, "--prefix=k/", "--to-revision", good, *force)
        put_many(cluster, {b"k/changed": b"theirs", b"k/flicker": b"theirs", b"k/new": b"theirs"})
        run(cluster, "del", "k/flicker")
        said = undo.communicate("y\n", timeout=60)[0]
        assert undo.returncode == (0 if force else CODES["error"]), said
        assert ("overwritten)\n    - theirs\n    + good\n" if force else "! k/changed is left alone") in said
        assert contents(cluster, "k/") == {"k/quiet": "good", "k/new": "theirs",
                                           **({"k/changed": "good", "k/flicker": "good"} if force else {"k/changed": "theirs"})}
    bad = put_many(cluster, {b"k/changed": b"bad", b"k/quiet": b"bad"})
    put(cluster, "k/changed", "repaired")
    done = as_json(cluster, "undo", "--prefix=k/", "--to-revision", good, "--until", bad, "--yes")
    assert [(decode(one["key"]), one["reason"]) for one in done["skipped"]] == [("k/changed", "changed_since")]
    assert summary(done["written"]) == [("k/new", "theirs", None), ("k/quiet", "bad", "good")]


def test_an_undo_of_a_revision_writes_only_its_keys_even_if_forced(cluster):
    put_many(cluster, {b"a/changed": b"good", b"b/quiet": b"good", b"b/other": b"old"})
    bad = put_many(cluster, {b"a/changed": b"bad", b"b/quiet": b"bad"})
    newer = {"a/changed": "newer", "a/new": "newer", "b/other": "newer"}
    put_many(cluster, {key.encode(): value.encode() for key, value in newer.items()})
    assert run(cluster, "undo", "a/", "--revision", bad, "--yes").startswith(
        f"Undo from revision {bad} back to {int(bad) - 1}: no changes, 1 left alone.\n\n! a/changed is left alone")
    run(cluster, "undo", "--revision", bad, "--yes")
    assert contents(cluster, "") == {**newer, "b/quiet": "good"}
    said = run(cluster, "undo", "--revision", bad, "--yes", "--force")
    assert "1 changed; this overwrites later changes of 1 key." in said and "- newer\n    + good" in said
    assert contents(cluster, "") == {**newer, "a/changed": "good", "b/quiet": "good"}
    fails(cluster, CODES["arguments"], "either --revision", "undo", "a/", "--revision", bad, "--until", bad)
    fails(cluster, CODES["feature"], "at least 2", "undo", "--revision=1")
    fails(cluster, CODES["error"], "does not exist yet", "undo", "--revision=999")


def test_keys_with_leases_are_neither_created_nor_deleted(cluster):
    alive, ended = (run(cluster, "lease", "grant", "3600").split()[1] for _ in range(2))
    put(cluster, "l/dead", "old", "--lease", ended)
    put(cluster, "l/released", "old", "--lease", alive)
    good = put(cluster, "l/value", "old", "--lease", alive)
    run(cluster, "lease", "revoke", ended)
    run(cluster, "del", "l/released")
    put(cluster, "l/taken", "new", "--lease", alive)
    put(cluster, "l/value", "new", "--lease", alive)
    undo = ("undo", "--prefix=l/", "--to-revision", good, "--yes")
    assert [one["reason"] for one in as_json(cluster, *undo)["skipped"]] == ["lease_ended", "has_lease", "has_lease"]
    assert contents(cluster, "l/") == {"l/taken": "new", "l/value": "old"}
    assert "! l/dead is left alone: its lease has ended" in run(cluster, *undo, "--force")
    assert contents(cluster, "l/") == {"l/taken": "new", "l/value": "old"}
    assert "! l/dead is left alone: its lease has ended" in run(cluster, *undo, "--leases")
    assert contents(cluster, "l/") == {"l/released": "old", "l/value": "old"}
    run(cluster, "lease", "revoke", alive)
    assert contents(cluster, "l/") == {}


def test_undo_warns_of_a_prefix_without_a_slash_and_leaves_signals_to_its_main_thread(cluster):
    good = put(cluster, "other", "x")
    put_many(cluster, {b"app/a": b"1", b"apple/a": b"1"})
    undo = ("undo", "--to-revision", good, "--dry-run")
    warning = 'also covers 1 key outside "app/", such as "apple/a"'
    assert warning in run(cluster, *undo, "--prefix=app")
    assert warning in keelctl(cluster, *undo, "--prefix=app", "-w", "json").stderr
    for prefix in ("app/", "apple", "ap", ""):
        assert "also covers" not in run(cluster, *undo, f"--prefix={prefix}"), f"no warning for {prefix!r}"
    with await_question(cluster, "--prefix=app/", "--to-revision", good) as asking:
        masks = {int(task.name): int((task / "status").read_text().split("SigBlk:")[1].split()[0], 16)
                 for task in pathlib.Path(f"/proc/{asking.pid}/task").iterdir()}
        assert [task for task, mask in masks.items() if not mask >> (signal.SIGINT - 1) & 1] == [asking.pid]


def test_a_large_undo_takes_few_revisions(cluster):
    good = put_many(cluster, {b"big/%05d" % number: b"%d" % number * 300 for number in range(0, 6000, 2)})
    wanted = contents(cluster, "big/")
    run(cluster, "del", "big/01000", "big/05000")
    put_many(cluster, {b"big/%05d" % number: b"bad" for number in range(0, 6000, 7)})
    small = as_json(cluster, "undo", "--prefix=big/01", "--to-revision", good, "--yes")
    assert (len(small["written"]), len(small["revisions"])) == (572, 1)
    assert len(as_json(cluster, "undo", "--prefix=big/", "--to-revision", good, "--yes")["revisions"]) == 2
    assert contents(cluster, "big/") == wanted, "the old contents are back"


@pytest.mark.cluster(extra=["--max-txn-ops=5"])
def test_an_interrupted_undo_says_how_to_finish_it(cluster, start_proxy):
    good = put_many(cluster, {b"k/%04d" % number: b"good" for number in range(600)}, per_txn=5)
    run(cluster, "del", "--prefix", "k/")
    # The request after the first write waits until the undo has the signal, so it cannot finish first.
    sent = []
    def interrupt(_):
        if not sent and cluster.members[0].has("k/0000", "good"):
            sent.append(signal.SIGINT)
            undo.send_signal(signal.SIGINT)
    command = cluster.client_command(KEELCTL, "undo", "--prefix=k/", "--to-revision", good, "--yes", endpoints=[start_proxy(cluster, interrupt)])
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=ENVIRONMENT) as undo:
        said = undo.communicate(timeout=60)[0]
    assert undo.returncode == 5, said
    put(cluster, "k/0599", "theirs")
    run(cluster, "undo", "--prefix=k/", "--yes", *said.split("again with")[1].split())
    assert contents(cluster, "k/") == {f"k/{number:04}": "good" if number < 599 else "theirs" for number in range(600)}, said


@pytest.mark.cluster(starts=False)
def test_the_archive_has_what_the_cluster_has_compacted(cluster):
    archive, key = cluster.directory / "archive", cluster.directory / "key"
    archive.mkdir()
    key.write_text("5a" * 32)
    key.chmod(0o600)
    cluster.start(f"--archive={archive}", f"--archive-key-file={key}", "--archive-interval=20ms", "--archive-base-interval=200ms")
    wait_for("the first base", lambda: list(archive.glob("*/*/base-*")))
    revisions = []
    for number in range(4):
        revisions.append(put(cluster, "app/k", str(number) * 2000))
        whole = as_json(cluster, "history", "app/", f"--archive={archive}", f"--key-file={key}") if number else None
        run(cluster, "compaction", put(cluster, f"app/{number}", "new"))
        bases = set(archive.glob("*/*/base*"))
        wait_for("a new base", lambda: put(cluster, "pace", "") and set(archive.glob("*/*/base*")) - bases)
    assert [one[2][0] for one in summary(whole["changes"])] == list("3n2n1n0")
    old = (f"--archive={archive}", f"--key-file={key}")
    when = whole["changes"][4]["time"]
    undo = ("undo", "--prefix=app/", "--yes")
    fails(cluster, CODES["error"], "add --archive", *undo, "--to-time", when)
    fails(cluster, CODES["error"], "add --archive", *undo, "--to-revision", revisions[1])
    fails(cluster, CODES["error"], "encrypted", *undo, "--to-time", when, old[0])
    fails(cluster, CODES["error"], "has no archive", *undo, "--to-time", when, f"--archive={cluster.directory}")
    assert (summary(as_json(cluster, "diff", "app/", "--from", revisions[0], "--to", when, *old)["changes"])
            == [("app/0", None, "new"), ("app/k", "0" * 2000, "1" * 2000)])
    run(cluster, *undo, "--to-time", when, *old)
    assert contents(cluster, "app/") == {"app/0": "new", "app/k": "1" * 2000}


@pytest.mark.cluster(make=SteadyAuthCluster, nodes=1, starts=False)
def test_users_see_who_changed_only_the_keys_that_they_may_read(cluster):
    archive = f"--archive={cluster.directory / 'archive'}"
    (cluster.directory / "archive").mkdir()
    cluster.start(archive)
    wait_for("the first base", lambda: list(cluster.directory.glob("archive/*/*/base-*")))
    root, user = client_flags(cluster, client="root"), [f"--user={USER}:{PASSWORD}"]
    put(cluster, "secret", "s", *root)
    good = put(cluster, "app/k", "1", *root)
    run(cluster, "compaction", put(cluster, "app/k", "2", *user), *root)
    run(cluster, "undo", "--prefix=app/", "--to-revision", good, "--yes", archive, *user)
    assert [one["user"] for one in as_json(cluster, "history", "app/", archive, *user)["changes"]] == [USER, USER, "root"]
    for arguments in (["history", "secret"], ["history", ""], ["diff", "", "--from=1", "--to", good],
                      ["undo", "--prefix=secret", "--to-revision=1", "--dry-run"]):
        fails(cluster, CODES["error"], "permission denied", *arguments, archive, *user)


def test_undo_takes_a_word_that_ends_in_a_slash_for_a_prefix(cluster):
    good = put(cluster, "app/k", "1")
    put(cluster, "app/k", "2")
    fails(cluster, CODES["arguments"], "end a prefix with /", "undo", "app", "--to-revision", good, "--yes")
    assert "this undo only deletes" in run(cluster, "undo", "app/", "--to-time=1h", "--dry-run")
    run(cluster, "undo", "app/", "--to-revision", good, "--yes")
    assert contents(cluster, "app/") == {"app/k": "1"}


@pytest.mark.cluster(make=SteadyAuthCluster, nodes=1, starts=False)
def test_a_kept_prefix_outlasts_a_compaction_a_restart_and_restores(cluster):
    archive, snapshot = cluster.directory / "archive", cluster.directory / "saved.keel"
    archive.mkdir()
    cluster.start(f"--archive={archive}", "--archive-interval=20ms")
    wait_for("the first base", lambda: list(archive.glob("*/*/base-*")))
    member = cluster.members[0]
    root, user = client_flags(cluster, client="root"), [f"--user={USER}:{PASSWORD}"]
    put(cluster, "app/gone", "x", *user)
    good = put(cluster, "app/limit", "5" * 2000, *root)
    fails(cluster, CODES["error"], "permission denied", "history", "keep", "app/", "--for=365d", *user)
    assert "365d" in run(cluster, "history", "keep", "app/", "--for=365d", *root)
    put(cluster, "app/limit", "6" * 2000, "-m", " raise the 上限 by 100% ", *user)
    run(cluster, "del", "app/gone", *user)
    run(cluster, "compaction", "--physical", put(cluster, "other", "x", *root), *root)
    run(cluster, "defrag", *root)
    run(cluster, "snapshot", "save", str(snapshot), *root)
    wait_until_archived(cluster)

    def check_history():
        fails(cluster, CODES["error"], "has been compacted", "get", "app/limit", "--rev", good, *user)
        changes = as_json(cluster, "history", "app/", *user)["changes"]
        assert ([(one["user"], one.get("note")) for one in changes]
                == [(USER, None), (USER, " raise the 上限 by 100% "), ("root", None), (USER, None)])
        wanted = [("app/gone", "x", None), ("app/limit", "5" * 2000, "6" * 2000)]
        assert summary(as_json(cluster, "diff", "app/", "--from", changes[2]["time"], *user)["changes"]) == wanted

    def restore(*command):
        member.kill()
        shutil.rmtree(member.data_dir)
        run_restore = [KEELCTL, *command, f"--name={member.name}", f"--data-dir={member.data_dir}", f"--initial-cluster={cluster.initial}",
                       "--initial-cluster-token=test"]
        subprocess.run(run_restore, check=True, capture_output=True, timeout=120, env=ENVIRONMENT)

    for step in (member.kill, lambda: restore("restore", "--drill", str(archive)), lambda: restore("snapshot", "restore", str(snapshot))):
        step()
        member.start()
        cluster.wait_healthy()
        check_history()
    assert f"by {USER}: " in run(cluster, "undo", "app/", "--to-revision", good, "--yes", "-m", "too high", *user)
    assert run(cluster, "get", "app/", "--prefix", "--print-value-only", *user) == "x\n" + "5" * 2000 + "\n"
    assert f"by {USER}: too high" in run(cluster, "history", "app/", "--limit=1", *user)


def test_limits_of_kept_history_are_lowered_only_after_a_question(cluster):
    config = cluster.directory / "app.yaml"
    config.write_text("k: 0")
    assert "--keep-history 365d" in keelctl(cluster, "apply", "-f", str(config), "--prefix=app/").stderr
    config.write_text("k: 1")
    run(cluster, "history", "keep", "app/", "--for=1d")
    assert keelctl(cluster, "apply", "-f", str(config), "--prefix=app/", "--keep-history=7d", "-m", "one").stderr == ""
    assert [(one["prefix"], one["for_ms"]) for one in as_json(cluster, "history", "keep")] == [("app/", 7 * 86_400_000)]
    assert ": one\n" in run(cluster, "history", "app/")
    for value in "2345":
        last = put(cluster, "app/k", value)
    run(cluster, "compaction", "--physical", last)
    fails(cluster, CODES["error"], 'overlaps "app/"', "history", "keep", "app/db/", "--versions=1")
    fails(cluster, CODES["error"], "add --yes", "history", "keep", "app/", "--versions=2", stdin="")
    assert len(history(cluster, "app/")) == 6
    assert 'Ask for "app/"' in keelctl(cluster, "history", "").stderr
    run(cluster, "history", "keep", "app/", "--versions=2", "--yes")
    wait_for("older changes are deleted", lambda: history(cluster, "app/") == [("app/k", "4", "5"), ("app/k", "3", "4")])
    fails(cluster, CODES["error"], f"begins at revision {int(last) - 2}", "undo", "app/", "--to-revision=2", "--yes")
    run(cluster, "history", "keep", "app/", "--off", "--yes")
    assert history(cluster, "app/") == []
    for wrong in (["app/"], ["--for=1d"], ["app/", "--for=1d", "--off"], ["app/", "--versions=-1"]):
        fails(cluster, CODES["arguments"], "--for 365d", "history", "keep", *wrong)
    fails(cluster, CODES["arguments"], "1024 bytes", "put", "k", "v", "-m", "x" * 1025)


@pytest.mark.parametrize("keeld", [ETCD], ids=["etcd"])
def test_with_etcd_revisions_work_and_times_need_keel(cluster):
    good = put(cluster, "k", "1")
    run(cluster, "del", "k")
    fails(cluster, CODES["error"], "need Keel", "history", "k")
    fails(cluster, CODES["error"], "need Keel", "undo", "k", "--to-time=1m")
    run(cluster, "undo", "k", "--to-revision", good, "--yes")
    assert contents(cluster, "k") == {"k": "1"}
