"""Tests keelctl apply, get --tree and render with real members."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys

import pytest
import yaml

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT, field
from tests.support.steady_cluster import SteadyAuthCluster, SteadyCluster
from tests.support.tls_cluster import PASSWORD, USER
from tests.system.keelctl.calls import ETCD, KEELCTL, keelctl, run

pytestmark = [pytest.mark.cluster(make=SteadyCluster),
              pytest.mark.usefixtures("three_client_threads")]
CONFIG = {"db": {"host": "db.example", "port": 5432}, "motd": "two\nlines\n", "none": None, "on": "no", "名字": "é",
          "servers": [{"name": "a", "tags": ["1", 2]}], "empty": {}}
# It logs its start with two variables and each HUP with its file, and exits with 7 at TERM.
PROGRAM = """
import os, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGHUP, signal.SIGTERM, signal.SIGUSR1})
print("started", os.environ.get("DB_HOST"), os.environ.get("HOME"), flush=True)
while (number := signal.sigwait({signal.SIGHUP, signal.SIGTERM, signal.SIGUSR1})) != signal.SIGTERM:
    print(signal.Signals(number).name, open(sys.argv[1]).read(), flush=True)
sys.exit(7)
"""


def write(cluster, name, content):
    path = cluster.directory / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content if isinstance(content, bytes) else (content if isinstance(content, str) else json.dumps(content)).encode())
    return str(path)


def fails(result, *parts):
    assert result.returncode > 0, f"{result.args} fails: {result.stdout}"
    for part in parts:
        assert part in result.stdout + result.stderr


def revision(cluster):
    return json.loads(run(cluster, "get", "x", "-w", "json"))["header"]["revision"]


def tree(cluster, prefix, *more):
    return json.loads(run(cluster, "get", "--tree", prefix, "-o", "json", *more))


def apply(cluster, prefix, content, *more, **options):
    return keelctl(cluster, "apply", "-f", "-", "--prefix", prefix, *more, stdin=json.dumps(content, ensure_ascii=False), **options)


def has_ended(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    except OSError:
        return True


@contextlib.contextmanager
def rendering(cluster, *arguments, wrapper=()):
    """Runs render, and yields it with a function that waits for a text in its output."""
    log = cluster.directory / "render.log"
    command = [*wrapper, *cluster.client_command(KEELCTL, "render", "--wait=1ms", *arguments)]
    with open(log, "wb") as out, subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=ENVIRONMENT) as process:
        try:
            yield process, lambda text: wait_for(f"render prints {text!r}", lambda: text in log.read_text(), 60)
        except AssertionError:
            print(log.read_text())
            raise
        finally:
            process.send_signal(signal.SIGCONT)
            process.terminate()


@pytest.mark.cluster(nodes=1)
def test_apply_previews_writes_one_revision_and_prunes(cluster):
    path = write(cluster, "app.yaml", yaml.safe_dump(CONFIG))
    lease = run(cluster, "lease", "grant", "600").split()[1]
    for words in (("app/old", "1"), ("app/db/port", "1"), ("apple", "1"), ("app/alive", "1", f"--lease={lease}")):
        run(cluster, "put", *words)
    before = revision(cluster)
    preview = run(cluster, "apply", "-f", path, "--prefix", "app", "--prune", "--dry-run")
    for part in ("- app/old", "~ app/db/port", "+ 5432", "7 created, 1 changed, 1 deleted", "not pruned: 1"):
        assert part in preview
    assert revision(cluster) == before
    run(cluster, "apply", "-f", path, "--prefix", "app")
    assert tree(cluster, "app") == {**CONFIG, "old": 1}
    run(cluster, "apply", "-f", path, "--prefix", "app", "--prune")
    assert "no changes" in run(cluster, "apply", "-f", path, "--prefix", "app", "--prune")
    assert revision(cluster) == before + 2
    assert yaml.safe_load(run(cluster, "get", "--tree", "", "-o", "yaml")) == {"app": CONFIG, "apple": 1}
    saved = keelctl(cluster, "get", "--tree", "app")
    assert "keys with a lease or TTL, left out: 1" in saved.stderr
    assert "no changes; keys with a lease or TTL, not pruned: 1" in run(cluster, "apply", "-f", "-", "--prefix", "app", "--prune", stdin=saved.stdout)
    assert run(cluster, "render", "--env=app", "--once", "--exec=echo $ALIVE") == "1\n"
    assert tree(cluster, "app/db", f"--rev={before}") == {"port": 1}
    fails(keelctl(cluster, "apply", "-f", path, "--prune"), "needs --prefix")
    fails(keelctl(cluster, "apply", "-f", "-", "--prefix", "app", "--prune", stdin=""), "no keys")
    fails(keelctl(cluster, "apply", "-f", path, "-f", write(cluster, "bad.toml", "a =")), "bad.toml: line 1")
    assert revision(cluster) == before + 2


@pytest.mark.cluster(nodes=1)
def test_prune_refuses_empty_inputs_and_an_empty_prefix(cluster):
    path = write(cluster, "conf/web.yaml", "port: 80")
    conf, prune = os.path.dirname(path), ("apply", "--prefix=app/", "--prune")
    run(cluster, "put", "app/db/host", "h")
    before = revision(cluster)
    fails(keelctl(cluster, *prune, "-f", path, "-f", "-", stdin=""), "standard input has no keys")
    (cluster.directory / "empty").mkdir()
    fails(keelctl(cluster, *prune, "-f", path, "-f", str(cluster.directory / "empty")), "empty has no keys")
    for name, text in (("db.yaml", ""), ("db.yaml", "# later\n---\n"), ("db.toml", ""), ("db.properties", "# later\n"), ("db.json", "")):
        empty = write(cluster, "conf/" + name, text)
        fails(keelctl(cluster, *prune, "-f", conf), name)
        os.remove(empty)
    fails(keelctl(cluster, "apply", "-f", conf, "--prefix", "", "--prune"), "--whole-store")
    fails(apply(cluster, "app/", {}, "--prune"), "use keelctl del --prefix")
    assert revision(cluster) == before
    write(cluster, "conf/db.yaml", "")
    run(cluster, "apply", "--prefix=app/", "-f", conf)
    write(cluster, "conf/db.yaml", "{}")
    assert "1 deleted" in run(cluster, *prune, "-f", conf)
    run(cluster, "apply", "-f", conf, "--prune", "--whole-store")
    assert tree(cluster, "") == {"web": {"port": 80}}


@pytest.mark.cluster(nodes=1)
def test_apply_notices_a_write_of_a_key_that_it_leaves_unchanged(cluster, start_proxy):
    for count, other in ((2, "k000"), (128, "k127"), (300, "k000"), (300, "k299")):
        prefix, old = f"{count}{other}/", {f"k{key:03}": 0 for key in range(count)}
        assert apply(cluster, prefix, old).returncode == 0
        def overtake(data, prefix=prefix, content={**old, other: "theirs"}):
            if b"mine" in data:
                apply(cluster, prefix, content)
        fails(apply(cluster, prefix, {**old, "k001": "mine"}, endpoints=[start_proxy(cluster, overtake)]), "another client", "nothing was written")
        assert tree(cluster, prefix) == {**old, other: "theirs"}


@pytest.mark.cluster(nodes=1)
def test_a_directory_and_binary_keys_survive_the_round_trip(cluster):
    for name, content in {"db.toml": "port = 1", "web/a.properties": "x.y=2", "web/logo.png": bytes(range(256)) * 8,
                          "list.json": [1], ".git/HEAD": "x"}.items():
        write(cluster, "conf/" + name, content)
    run(cluster, "apply", "-f", str(cluster.directory / "conf"), "--prefix", "a/")
    assert run(cluster, "get", "a/", "--prefix", "--keys-only").split() == ["a/db/port", "a/list", "a/web/a/x/y", "a/web/logo.png"]
    for key in (b"a/db", b"a/", b"a//x/", b"a/\xff\x00"):
        cluster.members[0].call("/etcdserverpb.KV/Put", field(1, key) + field(2, key))
    text = run(cluster, "get", "--tree", "a/", "-o", "yaml")
    assert yaml.safe_load(text)["web"]["logo.png"] == bytes(range(256)) * 8
    assert "no changes" in run(cluster, "apply", "-f", "-", "--prefix", "a/", "--prune", stdin=text)
    assert "8 created" in run(cluster, "apply", "-f", "-", "--prefix", "b/", stdin=text)
    fails(keelctl(cluster, "get", "--tree", "a/", "-o", "json"), "use -o yaml")
    assert apply(cluster, "c/", {"x": {"b": 1, "a": {"c": 2}}}, "--depth=1").returncode == 0
    assert run(cluster, "get", "c/x", "--print-value-only") == '{"a":{"c":2},"b":1}\n'
    run(cluster, "apply", "-f", "-", "--prefix", "d/", stdin="list: [0x1f, +1, .5, 1., 1.5]")
    assert tree(cluster, "d/") == {"list": ["0x1f", "+1", ".5", "1.", 1.5]}


@pytest.mark.cluster(nodes=1)
def test_apply_is_atomic_beside_other_writers_or_says_that_it_cannot_be(cluster):
    for count in (20, 1000):
        prefix = f"race{count}/"
        def attempt(number, prefix=prefix, count=count):
            return apply(cluster, prefix, {f"k{key}": (number + key % 2) % 3 * 1000 + number for key in range(count)}, "-w", "json")
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            results = list(pool.map(attempt, range(8)))
        # Each apply that succeeds must have seen the one before it.
        last = None
        for report in sorted((json.loads(r.stdout) for r in results if r.returncode == 0), key=lambda r: r["revisions"]):
            assert {change.get("before", {}).get("mod_revision") for change in report["changes"]} == {last}
            (last,) = report["revisions"]
        assert last is not None, "one apply succeeds"
        for result in results:
            assert result.returncode == 0 or "nothing was written" in result.stderr, result.stderr
    large = {f"k{key}": "v" * 1024 for key in range(2000)}
    fails(apply(cluster, "large/", large), "--split", "nothing was written")
    assert tree(cluster, "large/") == {}
    assert "2000 created in " in apply(cluster, "large/", large, "--split").stdout
    assert tree(cluster, "large/") == large


@pytest.mark.cluster(nodes=1)
def test_undo_takes_back_a_broken_apply_and_a_dry_undo_writes_nothing(cluster):
    assert apply(cluster, "app/", CONFIG).returncode == 0
    good = revision(cluster)
    assert apply(cluster, "app/", {"db": {"port": 70000}}, "--prune").returncode == 0
    undo = ("undo", "--prefix=app/", f"--to-revision={good}")
    assert "+ 5432" in run(cluster, *undo, "--dry-run")
    assert revision(cluster) == good + 1
    run(cluster, *undo, "--yes")
    assert tree(cluster, "app/") == CONFIG


@pytest.mark.cluster(make=SteadyAuthCluster, nodes=1)
def test_all_commands_keep_to_a_role(cluster):
    user = [f"--user={USER}:{PASSWORD}"]
    assert apply(cluster, "app/", CONFIG, *user).returncode == 0
    assert keelctl(cluster, *user, "put", "secret/a", "x").stderr.splitlines()[0] == (
        f'Error: etcdserver: permission denied: user "{USER}" may not write the key "secret/a"')
    # Without a prefix, apply reads neither the whole store nor the keys that only begin with a name.
    cluster.run_as_root("role", "grant-permission", "app", "readwrite", "zone")
    for expected in ("2 created", "no changes"):
        assert expected in apply(cluster, "", {"app": {**CONFIG, "new": 1}, "zone": 1}, *user).stdout
    for words in (["get", "--tree", ""], ["render", "--env=secret/", "--exec=env"]):
        fails(keelctl(cluster, *user, *words), "permission denied")
    with rendering(cluster, *user, f"app/db/port:{cluster.directory}/port", f"--reload=echo port=$(cat {cluster.directory}/port)") as (_, shows):
        shows("port=5432")
        run(cluster, *user, "put", "app/db/port", "6")
        shows("port=6")


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("keeld", [ETCD], ids=["etcd"])
def test_etcd_takes_apply_and_render(cluster):
    large = {f"k{key}": key for key in range(500)}
    assert apply(cluster, "app/", large).returncode == 0
    assert (tree(cluster, "app/"), revision(cluster)) == (large, 2)
    assert run(cluster, "render", "--env=app/", "--exec=echo $K7") == "7\n"


@pytest.mark.cluster(nodes=1)
def test_render_once_writes_files_and_passes_exit_codes_on(cluster):
    out = cluster.directory / "app.conf"
    target = f"app/port:{out}"
    fails(keelctl(cluster, "render", target, "--once"), 'the key "app/port" does not exist')
    run(cluster, "put", "app/port", "1")
    run(cluster, "render", target, "--once", "--mode=0640")
    assert keelctl(cluster, "render", target, "--once", "--reload=exit 3").returncode == 0, "nothing has changed"
    run(cluster, "put", "app/port", "2")
    fails(keelctl(cluster, "render", target, "--once", "--check=grep -q 1 $KEEL_FILE"), "--check refused")
    with open(out, encoding="utf-8") as opened:
        assert keelctl(cluster, "render", target, "--once", "--reload=exit 3").returncode == 3
        assert (opened.read(), out.read_text(), out.stat().st_mode & 0o777) == ("1", "2", 0o640)
    assert [name for name in os.listdir(cluster.directory) if name.startswith(".")] == []
    assert keelctl(cluster, "render", target, "--exec=exit 42").returncode == 42
    assert keelctl(cluster, "render", "--env=app", "--once", "--", "sh", "-c", "kill -$PORT $$").returncode == 130


def test_render_follows_keys_through_errors_a_failover_and_a_compaction(cluster):
    out = cluster.directory / "app.conf"
    program = f"{sys.executable} {write(cluster, 'program.py', PROGRAM)} {out}"
    apply(cluster, "env/", {"db": {"host": "one"}, "home": "/new"})
    with rendering(cluster, f"file/a:{out}", '--check=! grep junk "$KEEL_FILE"', "--env=env/", "--signal=HUP",
                   "--exec", program) as (process, shows):
        shows('"file/a" does not exist')
        run(cluster, "put", "file/a", "1")
        shows("started one /new")
        run(cluster, "put", "file/a", "junk")
        shows("--check refused")
        process.send_signal(signal.SIGUSR1)
        shows("SIGUSR1 1\n")
        run(cluster, "put", "file/a", "2")
        shows("SIGHUP 2\n")
        # The first member has render's watches. They miss a change that is then compacted.
        process.send_signal(signal.SIGSTOP)
        run(cluster, "move-leader", next(line.split(",")[0] for line in run(cluster, "member", "list").splitlines() if " n1," in line))
        cluster.members[0].kill()
        wait_for("a put after the failover", lambda: cluster.members[1].put("file/a", "3"))
        run(cluster, "put", "other", "1")
        run(cluster, "compaction", str(revision(cluster)))
        process.send_signal(signal.SIGCONT)
        shows("SIGHUP 3\n")
        run(cluster, "put", "env/db/host", "two")
        shows("started two /new")
        process.terminate()
        assert process.wait(60) == 7


@pytest.mark.cluster(nodes=1)
def test_render_never_shows_half_of_a_transaction(cluster):
    files = [f"{cluster.directory}/k{key}" for key in range(30)]
    targets = [f"k/{key}:{file}" for key, file in enumerate(files)]
    def put_all(number):
        puts = (field(2, field(2, field(1, f"k/{key}".encode()) + field(2, str(number).encode()))) for key in range(30))
        cluster.members[0].call("/etcdserverpb.KV/Txn", b"".join(puts), 30)
    put_all(0)
    with rendering(cluster, *targets, f"--reload=paste -d ' ' {' '.join(files)}") as (_, shows):
        log, number = cluster.directory / "render.log", 0
        def rendered():
            return [line.split() for line in log.read_text().splitlines() if line.replace(" ", "").isdigit()]
        while len(rendered()) < 10 and number < 20_000:
            put_all(number := number + 1)
        shows(" ".join([str(number)] * 30))
    assert {len(set(values)) for values in rendered()} == {1}


@pytest.mark.cluster(nodes=1)
def test_a_restart_ends_every_process_of_a_program_that_ignores_term(cluster):
    run(cluster, "put", "app/n", "1")
    target, pids = f"app/n:{cluster.directory}/a", cluster.directory / "pids"
    program = f"trap '' TERM; sleep 600 & echo $! >> {pids}; trap - TERM; echo run $(cat {cluster.directory}/a); wait"
    with rendering(cluster, target, "--kill-timeout=100ms", "--exec", program) as (process, shows):
        shows("run 1")
        run(cluster, "put", "app/n", "2")
        shows("run 2")
        process.terminate()
        assert process.wait(60) == 128 + signal.SIGTERM
    assert [os.path.exists(f"/proc/{pid}") for pid in pids.read_text().split()] == [False, False]


@pytest.mark.cluster(nodes=1)
def test_a_single_program_replaces_the_shell(cluster):
    script = write(cluster, "my bin/show", '#!/bin/sh\necho "$PPID $PORT"\n')
    os.chmod(script, 0o755)
    variables = {**ENVIRONMENT, "HOME": os.path.dirname(script), "BIN": script, "PORT": "1"}
    for command, port in (("PORT=80 ~/show", "80"), ('"$BIN" x', "1"), (f"'{script}' 'a;b' 2>&1\n", "1"), ('PATH="$HOME" show', "1"),
                          ('A=${B:-a b} \\\n PORT="$(echo "8 0" | cat)" "$BIN"', "8 0"), ('PORT=2; exec "$BIN"', "2")):
        with subprocess.Popen(cluster.client_command(KEELCTL, "render", "--env=app", "--once", "--exec", command),
                              stdout=subprocess.PIPE, text=True, env=variables) as process:
            assert process.communicate(timeout=60)[0] == f"{process.pid} {port}\n", command
    assert run(cluster, "render", "--env=app", "--once", "--exec=env true && (echo both)") == "both\n"
    fails(keelctl(cluster, "render", "--env=app", "--", "/none"), "/none")


@pytest.mark.cluster(nodes=1)
def test_neither_a_program_nor_a_hook_outlives_render(cluster):
    run(cluster, "put", "key", "text")
    target, pids = f"key:{cluster.directory}/a", cluster.directory / "pids"
    one, several = f"echo $$ > {pids}; echo began; exec sleep 600", f"trap '' TERM; sleep 600 & echo $! > {pids}; echo began; wait"
    for flags, number, code in ((["--exec", one], signal.SIGKILL, -9), (["--check", several], signal.SIGTERM, 0),
                                (["--reload", several], signal.SIGTERM, 0), (["--once", "--reload", several], signal.SIGINT, 5)):
        (cluster.directory / "a").unlink(missing_ok=True)
        with rendering(cluster, target, *flags) as (process, shows):
            shows("began")
            process.send_signal(number)
            assert process.wait(60) == code, str(flags)
        wait_for(f"the end of {flags}", lambda: has_ended(int(pids.read_text())))
    assert [name for name in os.listdir(cluster.directory) if name.startswith(".")] == []


@pytest.mark.cluster(nodes=1)
def test_render_repeats_a_failed_check_and_reloads_after_a_failed_sync(cluster):
    run(cluster, "put", "key", "text")
    out, flag = cluster.directory / "out", cluster.directory / "flag"
    # A directory that cannot be read takes a file, but cannot be synced. Root needs to drop its privileges for that.
    out.mkdir(0o300)
    wrapper = ["setpriv", "--inh-caps=-all", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
    with rendering(cluster, f"key:{out}/a", "--check", f"test -e {flag}",
                   "--reload", f"echo reloaded $(cat {out}/a)", wrapper=wrapper) as (_, shows):
        shows("--check refused")
        flag.touch()
        shows("Permission denied")
        shows("reloaded text")
    out.chmod(0o700)
